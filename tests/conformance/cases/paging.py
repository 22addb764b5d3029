"""Lists in pages, and reads at a resourceVersion."""

import urllib.parse

from kit import SECRET, case, labelled, secret

PAGE = "items[].metadata.name metadata.continue metadata.remainingItemCount"


def five(t):
    return t.make(*(secret(name, labelled({"x": "odd" if name in "ace" else "even"})) for name in "cadbe"))


def after(page):
    return "&continue=" + urllib.parse.quote(page["metadata.continue"], safe="")


@case
def pages(t):
    five(t)
    page = t.get(SECRET + "?limit=2", PAGE)
    for _ in range(2):
        page = t.get(SECRET + "?limit=2" + after(page), PAGE)


@case
def a_limit_that_fits(t):
    five(t)
    for limit in (5, 500, 0):
        t.get(f"{SECRET}?limit={limit}", PAGE)


@case
def pages_show_one_moment(t):
    five(t)
    first = t.get(SECRET + "?limit=2", PAGE)
    t.make(secret("cc"))
    t.must("DELETE", SECRET + "/d")
    t.note("same resourceVersion", t.get(SECRET + "?limit=9" + after(first), PAGE).rv == first.rv)


@case
def bad_continue(t):
    made = five(t)
    t.get(SECRET + "?limit=2&continue=nonsense")
    t.get(f"{SECRET}?resourceVersion={made.rv}" + after(t.must("GET", SECRET + "?limit=2")))


@case
def exact_and_not_older(t):
    old = t.make(secret("a"))
    new = t.make(secret("b"))
    t.note("that version", t.get(f"{SECRET}?resourceVersion={old.rv}&resourceVersionMatch=Exact", PAGE).rv == old.rv)
    t.get(f"{SECRET}?resourceVersion={new.rv}&resourceVersionMatch=NotOlderThan", PAGE)


@case
def a_limit_makes_the_version_exact(t):
    old = t.make(secret("a"))
    t.make(secret("b"))
    t.get(f"{SECRET}?limit=500&resourceVersion={old.rv}", PAGE)


@case
def version_from_the_future(t):
    t.make(secret("a"))
    t.get(SECRET + "/a?resourceVersion=999999999999")
