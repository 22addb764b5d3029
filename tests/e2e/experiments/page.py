"""Uses the live page at an address in headless Chromium, by WebDriver: cuts a node off, goes back in time, and heals it."""
import json, os, re, signal, subprocess, sys, time, urllib.error, urllib.request

ADDRESS, NODE = sys.argv[1:]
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
    wait(f"a click on {selector}", lambda: call(find(selector) + "/click", {}) is None)


def start_driver():
    """The driver ends if the port that it chose is in use at one of its two addresses, which happens beside other tests."""
    for _ in range(5):
        driver = subprocess.Popen(["chromedriver", "--port=0"], stdout=subprocess.PIPE, text=True, start_new_session=True)
        for line in driver.stdout:
            if found := re.search(r"successfully on port (\d+)", line):
                return driver, found[1]
        driver.wait()
    sys.exit("chromedriver did not start in five attempts")


driver, port = start_driver()
try:
    base = f"http://127.0.0.1:{port}/session"
    base += "/" + call("", {"capabilities": {"alwaysMatch": {"goog:chromeOptions": {"args": FLAGS}}}})["sessionId"]
    call("/url", {"url": ADDRESS})
    shows("#servers", "leader, term")
    shows(f"#{NODE} .pod.ready", "ledger-1")
    shows(f"#{NODE} button", "cut")
    click(f"#{NODE} button")
    shows(f"#{NODE} .link.cut", "cut")
    shows(f"#{NODE} .pod.held", f"pod ledger-1 is held: node {NODE} is unreachable")
    shows("#events", "PodHeld")
    shows("#faults", "by the page")
    # Each press of the left arrow goes one frame back.
    wait("the time before the cut", lambda: call(find("#slider") + "/value", {"text": "\ue012"}) or find(f"#{NODE} .pod.ready"))
    assert call("/elements", {"using": "css selector", "value": f"#{NODE} button"}) == [], "the past has no buttons"
    click("#now")
    shows(f"#{NODE} button", "heal")
    click(f"#{NODE} button")
    shows(f"#{NODE} .pod.ready", "ledger-1")
    call("", method="DELETE")
finally:
    os.killpg(driver.pid, signal.SIGKILL)
    driver.wait()
