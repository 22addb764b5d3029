"""Uses the live page in headless Chromium, by WebDriver. Arguments: its address, a story, the node of ledger-1."""
import json, os, re, signal, subprocess, sys, time, urllib.error, urllib.request

ADDRESS, STORY, NODE = sys.argv[1:]
CARD = f'[data-name="{NODE}"]'
PATIENCE = 120
FLAGS = ["--headless", "--disable-gpu", "--disable-quic", "--no-first-run", "--disable-background-networking",
         "--disable-component-update", "--disable-sync", "--disable-dev-shm-usage", "--no-proxy-server",
         "--host-resolver-rules=MAP * ~NOTFOUND, EXCLUDE 127.0.0.1"] + ["--no-sandbox"] * (os.geteuid() == 0)
OPENER = urllib.request.build_opener(urllib.request.ProxyHandler({}))


def call(path, body=None, method=None):
    data = None if body is None else json.dumps(body).encode()
    with OPENER.open(urllib.request.Request(base + path, data, method=method), timeout=PATIENCE) as answer:
        return json.load(answer)["value"]


def find(selector):
    found = call("/element", {"using": "css selector", "value": selector})
    return "/element/" + next(iter(found.values()))


def wait(what, condition):
    """An element may be missing, or replaced between two calls."""
    until = time.monotonic() + PATIENCE
    while time.monotonic() < until:
        try:
            if condition():
                return
        except urllib.error.HTTPError:
            pass
        time.sleep(0.1)
    sys.exit(f"not seen: {what}\n" + call(find("body") + "/text"))


def shows(selector, text):
    wait(f"{text!r} in {selector}", lambda: text in call(find(selector) + "/text"))


def click(selector):
    """The header and the last answer cover the edges of the window."""
    scroll = {"script": "document.querySelector(arguments[0]).scrollIntoView({block: 'center'})", "args": [selector]}
    wait(f"a click on {selector}", lambda: call("/execute/sync", scroll) or call(find(selector) + "/click", {}) is None)


def is_absent(selector):
    return call("/elements", {"using": "css selector", "value": selector}) == []


def press(command):
    click(f'button[data-command="{command}"]')


def pod(name):
    return f'[data-name="pod/{name}"]'


def hold(node):
    card = f'[data-name="{node}"]'
    press(f"partition {node}")
    shows(f"{card} .link.cut", "cut")
    shows(f"{card} .pod.held", f"is held: node {node} is unreachable")


def take_exit(word, answer="accept"):
    click(f'{pod("ledger-1")} button[data-exit*="{word}"]')
    wait("a question", lambda: "You assert" in call("/alert/text"))
    call(f"/alert/{answer}", {})


def go_back_to(what, selector):
    """Each press of the left arrow goes one frame back."""
    wait(what, lambda: call(find("#slider") + "/value", {"text": "\ue012"}) or find(selector))


def heal():
    """Cuts a node off, goes back in time, and heals it. Pods share the host's network, and volumes are directories."""
    for impossible in ["partition pod/ledger-1", f"power-loss {NODE}"]:
        assert is_absent(f'button[data-command="{impossible}"]'), impossible
    assert is_absent("button[data-cut-from]")
    assert is_absent(".buttons ~ div .pod"), "the state comes before the buttons"
    hold(NODE)
    shows("#summary", "Faults: 1.")
    shows("#events", "PodHeld")
    click('#events li[data-heading*="is held"]')
    shows("#difference[open] #fields", "status.conditions[")
    click("#difference button")
    shows("#faults", "by the page")
    go_back_to("the time before the cut", f"{CARD} .pod.ready")
    assert is_absent(f"{CARD} button"), "the past has no buttons"
    click("#now")
    press(f"heal {NODE}")
    shows(f"{CARD} .pod.ready", "ledger-1")


def exits():
    """Goes from a cut to two copies by both exits that rest on a person's word, and ends each former copy by the third."""
    node = NODE
    for word, fact in [("forceDelete", "It was declared dead"), ("removeNode", "Its node was removed")]:
        card = f'[data-name="{node}"]'
        hold(node)
        take_exit(word, "dismiss")
        take_exit(word)
        shows(f"{card} .pod.former", fact)
        shows(f"{pod('ledger-1')}.ready.twice", f"May run twice: a former copy is on {node}.")
        shows("#problem", "may run twice")
        click(f"{card} .pod.former button")
        wait("the end of the former copy", lambda: is_absent(".pod.former, .pod.twice"))
        click("#faults button")
        shows("#faults", "none")
        node = call(find(f'section:has({pod("ledger-1")})') + "/attribute/data-name")


def pods():
    """Cuts one pod off from another, and pauses it. The pod `unready` never passes its probe."""
    shows(f"{pod('unready')}.unready", "Running, not ready")
    click(f"{pod('ledger-0')} button[data-cut-from]")
    press("partition pod/ledger-0 --from pod/ledger-1")
    shows(pod("ledger-0"), "cut from pod/ledger-1")
    shows(pod("ledger-1"), "cut from pod/ledger-0")
    shows("#faults .drawing:has(.wire.in.out) .side:last-child", "pod/ledger-1")
    press("heal pod/ledger-0")
    wait("the end of the cut", lambda: is_absent(".drawing"))
    press("pause pod/ledger-0")
    shows(f"{pod('ledger-0')}.idle h4", "paused")
    press("resume pod/ledger-0")
    shows(f"{pod('ledger-0')}.ready h4", "Running")
    call(find("#command") + "/value", {"text": "<b>bold</b>\ue007"})
    shows("#answer.bad", "<b>bold</b>")


def replaced():
    """The test replaces the cluster when the page has shown it."""
    print("shown", flush=True)
    shows("#problem", "The cluster was replaced")
    shows("#time", "not running")
    assert is_absent(".card, .pod")
    go_back_to("the former cluster", f"{CARD} .pod")
    assert is_absent(f"{CARD} button"), "the past has no buttons"


def start_driver():
    """The driver ends if the port that it chose is in use at one of its two addresses, which happens beside other tests."""
    for _ in range(5):
        driver = subprocess.Popen(["chromedriver", "--port=0"], stdout=subprocess.PIPE, text=True, start_new_session=True)
        for line in driver.stdout:
            if found := re.search(r"successfully on port (\d+)", line):
                return driver, found[1]
        driver.wait(timeout=60)
    sys.exit("chromedriver did not start in five attempts")


driver, port = start_driver()
try:
    base = f"http://127.0.0.1:{port}/session"
    base += "/" + call("", {"capabilities": {"alwaysMatch": {"goog:chromeOptions": {"args": FLAGS}}}})["sessionId"]
    call("/url", {"url": ADDRESS})
    shows("#servers", "leader, term")
    shows(f"{CARD} .pod.ready", "ledger-1")
    {"heal": heal, "exits": exits, "pods": pods, "replaced": replaced}[STORY]()
    call("", method="DELETE")
finally:
    os.killpg(driver.pid, signal.SIGKILL)
    driver.wait(timeout=60)
