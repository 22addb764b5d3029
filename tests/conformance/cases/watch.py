"""Watches. That nothing else came is shown by a last object, `end`, whose event must be the next."""

import json

from kit import NAMESPACE, SECRET, STS, TABLE, case, labelled, namespace, pick, secret

INITIAL = "sendInitialEvents=true&resourceVersionMatch=NotOlderThan&allowWatchBookmarks=true"
VERSIONED = "metadata.name metadata.resourceVersion"


def from_now(t, path, query="", **options):
    return t.watch(path, f"resourceVersion={t.must('GET', path).rv}{query}", **options)


@case
def life_of_an_object(t):
    watch = from_now(t, SECRET)
    t.create(secret("a"), VERSIONED)
    t.patch(SECRET + "/a", labelled("{x: a}"), VERSIONED)
    t.must("DELETE", SECRET + "/a")
    watch.take(3, VERSIONED + " kind apiVersion metadata.labels metadata.uid")


@case
def without_version_all_is_added_first(t):
    t.make(secret("a"), secret("b"))
    t.change(SECRET + "/a", labelled("{x: a}"))
    watch = t.watch(SECRET)
    t.note("first events", sorted([e["type"], pick(e, "object.metadata.name")] for e in (watch.next(), watch.next())))
    t.make(secret("end"))
    watch.take(1)


@case
def resumes_after_a_version(t):
    t.must("GET", SECRET)
    first = t.make(secret("a"))
    t.make(secret("b"))
    t.change(SECRET + "/a", labelled("{x: a}"))
    t.must("DELETE", SECRET + "/b")
    events = t.watch(SECRET, f"resourceVersion={first.rv}").take(3, VERSIONED)
    t.watch(SECRET, f"resourceVersion={pick(events[1], 'object.metadata.resourceVersion')}").take(1, VERSIONED)


@case
def no_event_without_a_change(t):
    t.make(secret("a", labelled("{x: a}")))
    watch = from_now(t, SECRET)
    t.change(SECRET + "/a", labelled("{x: a}"))
    t.change(SECRET + "/a?dryRun=All", labelled("{x: b}"))
    t.make(secret("end"))
    watch.take(1)


@case
def entering_and_leaving_a_selector(t):
    watch = from_now(t, SECRET, "&labelSelector=x=in")
    t.make(secret("a", labelled("{x: out}")))
    for value in ("in", "gone"):
        t.patch(SECRET + "/a", labelled({"x": value}), "metadata.resourceVersion")
    t.must("DELETE", SECRET + "/a")
    t.make(secret("end", labelled("{x: in}")))
    watch.take(3, VERSIONED + " metadata.labels")


@case
def one_name(t):
    watch = from_now(t, SECRET, "&fieldSelector=metadata.name=b")
    t.make(secret("a"), secret("b"))
    t.must("DELETE", SECRET + "/a")
    t.must("DELETE", SECRET + "/b")
    watch.take(2)


@case
def with_a_finalizer(t):
    t.make(secret("a", "metadata: {finalizers: [example.com/hold]}"))
    watch = from_now(t, SECRET)
    t.must("DELETE", SECRET + "/a")
    t.change(SECRET + "/a", "metadata: {finalizers: null}")
    t.make(secret("end"))
    watch.take(3, "metadata.name metadata.deletionTimestamp metadata.finalizers")


@case
def initial_events_end_with_a_bookmark(t):
    made = t.make(secret("a"))
    watch = t.watch(SECRET, INITIAL)
    mark = watch.take(2, "kind apiVersion metadata.name metadata.annotations", bookmarks=True)[1]
    t.note("the bookmark is not older", int(pick(mark, "object.metadata.resourceVersion")) >= int(made.rv))
    t.make(secret("end"))
    watch.take(1)


@case
def initial_events_of_nothing(t):
    t.watch(STS, INITIAL).take(1, "kind apiVersion metadata.annotations", bookmarks=True)


@case
def resumes_from_a_bookmark(t):
    t.make(secret("a"))
    mark = t.watch(SECRET, INITIAL).take(2, bookmarks=True)[1]
    t.make(secret("end"))
    t.watch(SECRET, f"resourceVersion={pick(mark, 'object.metadata.resourceVersion')}").take(1)


@case
def later_bookmarks_are_optional_but_never_go_back(t):
    watch = from_now(t, SECRET, "&allowWatchBookmarks=true&timeoutSeconds=6")
    t.make(secret("a"), secret("b"))
    items = list(iter(lambda: watch.next(bookmarks=True), None))
    versions = [int(pick(item, "object.metadata.resourceVersion")) for item in items]
    t.note("in order", versions == sorted(versions))
    t.note("the other events", [item["type"] for item in items if item["type"] != "BOOKMARK"])


@case
def an_old_version_is_expired_or_served_whole(t):
    t.make(secret("a"))
    t.must("DELETE", SECRET + "/a")
    answer = t.ask("GET", SECRET + "?watch=true&resourceVersion=1&timeoutSeconds=3")
    lines = [json.loads(line) for line in answer.text.splitlines()] if answer.code == 200 else [{"object": answer.body}]
    told = [
        pick(line, "type") if pick(line, "object.kind") != "Status" else pick(line, "object.code") for line in lines
    ]
    t.note("one of the two", told in ([410], ["ADDED", "DELETED"]) or told)


@case
def bad_initial_events(t):
    t.watch(SECRET, "sendInitialEvents=true")
    t.watch(SECRET, "resourceVersionMatch=NotOlderThan")
    t.get(f"{SECRET}?{INITIAL}")


@case
def timeout_ends_the_stream_without_bookmarks(t):
    from_now(t, SECRET, "&timeoutSeconds=1").take(1, bookmarks=True)


@case
def the_stream_is_chunked(t):
    t.note("Transfer-Encoding", from_now(t, SECRET).response.headers["Transfer-Encoding"])


@case
def as_a_table(t):
    watch = from_now(t, SECRET, headers=TABLE)
    t.make(secret("a"), secret("b"))
    watch.take(2, "kind columns rows[].cells")


@case
def other_namespaces_are_not_seen(t):
    t.make(namespace("z-$NS"))
    here, everywhere = from_now(t, SECRET), from_now(t, "/api/v1/secrets", "&labelSelector=case=$NS")
    t.must("POST", NAMESPACE + "/z-$NS/secrets", secret("a", labelled("{case: $NS}")))
    t.make(secret("end", labelled("{case: $NS}")))
    here.take(1)
    everywhere.take(2, "metadata.name metadata.namespace")
