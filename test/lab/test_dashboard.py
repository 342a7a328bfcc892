"""The dashboard and the incident timeline, tested in Chromium.

PICTURES=DIRECTORY saves the documentation's screenshots there. See `make pictures`."""

import base64
import os
import re

import tap
from browser import PHONE, Browser
from lab import Lab, wait_until
from test_gateway import python
from test_gateway_nodes import BridgedGateway

PORT = 8080
URL = f"http://localhost:{PORT}/"
DESKTOP = {"width": 1180}
TRIES = 5  # allows for a busy machine
WORK = "[erlmcp_session:create(#{client => N}) || N <- lists:seq(1, 300)], ok."
SCRIPTS = os.path.join(os.path.dirname(os.path.dirname(os.path.dirname(os.path.abspath(__file__)))), "src")


def headline(browser, expected):
    browser.await_text(expected, "h1")


def save_screenshot(browser, name, whole=True):
    """Save a screenshot for the documentation if PICTURES is set."""
    directory = os.environ.get("PICTURES")
    if directory:
        os.makedirs(directory, exist_ok=True)
        browser.screenshot(os.path.join(directory, name + os.environ.get("PICTURES_AS", ".webp")), whole)


def check(browser, *schemes):
    """Check the page for accessibility violations in each color scheme, and for browser errors."""
    for scheme in schemes:
        browser.scheme(scheme)
        found = browser.accessibility_violations()
        assert not found, found
    assert browser.errors() == []


def shown_after_ms(browser):
    """Return the delay between the node's state change and its display on the page."""
    return browser.run("return window.first")


def isolate_and_check(lab, node, browser):
    """Isolate the node and check that its open dashboard shows the partition and its cause."""
    browser.run("""
        window.first = null;
        new MutationObserver((_, self) => {
            if (!document.querySelector('h1').innerText.includes('lost quorum')) return;
            window.first = view.status.state_age_ms;
            self.disconnect();
        }).observe(document.getElementById('verdict'), {subtree: true, childList: true, characterData: true});""")
    lab.isolate(node)
    headline(browser, "Not serving: this node has lost quorum")
    wait_until(lambda: shown_after_ms(browser) is not None, 10, "the page records the display delay")
    assert "can reach no peers" in browser.text("#verdict") and "RB-008" in browser.text("#verdict")
    browser.await_text("unreachable for", "#members")
    assert browser.text("#hearing").count("✕") == 2 and browser.text("#hearing").count("?") == 4


def test_live():
    """the dashboard shows a partition within a second, shows recovery, and stays accessible"""
    with Lab(ERLMCP_HTTP_INTERFACE="127.0.0.1", ERLMCP_MCP_ADMIN_TOOLS="true") as lab:
        lab.start()
        lab.wait_fully_connected()
        node = lab.follower()
        browser = Browser(node)
        browser.size(**DESKTOP)
        browser.open(URL)
        headline(browser, "All 3 members are serving")
        browser.await_text("6 tools", "#offers")
        assert node.name in browser.text("#whose") and browser.text("#hearing").count("✓") == 6
        check(browser, "light")

        shown = []
        while not shown or (min(shown) > 1000 and len(shown) < TRIES):
            if shown:
                tap.retried("status page update", f"the partition was shown after {shown[-1]} ms")
            isolate_and_check(lab, node, browser)
            shown.append(shown_after_ms(browser))
            if len(shown) == 1:
                save_screenshot(browser, "cut")
                check(browser, "dark", "light")
            lab.heal()
            headline(browser, "All 3 members are serving")
        assert min(shown) <= 1000, shown

        node.eval_with_retries(WORK)
        lab.others(node)[0].kill9()
        headline(browser, "Serving without")
        wait_until(lambda: re.search(r"unreachable for [2-9]\S* s", browser.text("#members")), 30, "the outage lasts two seconds")
        save_screenshot(browser, "live")
        browser.size(**PHONE)
        assert browser.run("return document.documentElement.scrollWidth") <= PHONE["width"]
        check(browser, "dark")
        save_screenshot(browser, "phone", whole=False)

        # The page must indicate that its data is stale.
        node.kill9()
        browser.await_text("Cannot connect to the node", "#silence")
        found = browser.accessibility_violations()
        assert not found, found
        browser.errors()  # discard the expected connection errors
        node.start()
        wait_until(lambda: browser.text("#silence") == "", 30, "the page is live again")
        headline(browser, "Serving without")
        browser.close()


class Loopback(BridgedGateway):
    """A cluster that serves HTTP on each host's loopback interface."""

    def serve(self, *up):
        self.settings["ERLMCP_HTTP_INTERFACE"] = "127.0.0.1"
        return super().serve(*up)


def test_servers():
    """the dashboard shows each upstream's state and the reason for a failure"""
    with Loopback(1, good=python("good"), bad={"command": "sh", "args": ["-c", "echo why >&2; exit 7"]}).serve("good") as lab:
        browser = Browser(lab.nodes[0])
        browser.size(**DESKTOP)
        browser.open(URL)
        browser.await_text("exited with status 7", "#servers")
        assert re.search(r"good 1\s+up", browser.text("#servers")), browser.text("#servers")
        check(browser, "light", "dark")
        save_screenshot(browser, "servers")
        browser.close()


def http_get(node, path="/", *fields):
    """Run curl on the node's host. Return the status code and headers."""
    done = node.shell("curl", "-s", "-o", "/dev/null", "-D", "-", *[word for field in fields for word in ("-H", field)],
                      f"http://127.0.0.1:{PORT}{path}")
    return int(done.stdout.split()[1]), done.stdout


def test_authentication():
    """the dashboard requires the MCP token, accepts it as a password, and rejects cross-site requests"""
    secret = "a secret"
    basic = base64.b64encode(f"anybody:{secret}".encode()).decode()
    with Lab(1, ERLMCP_HTTP_INTERFACE="127.0.0.1", ERLMCP_MCP_TOKEN=secret) as lab:
        lab.start()
        lab.wait_serving()
        node = lab.nodes[0]
        here = "Host: localhost:8080"
        for path in ("/", "/page/live.js", "/page/events", "/page/offers"):
            code, header_block = http_get(node, path, here)
            assert code == 401 and "WWW-Authenticate: Basic" in header_block, (path, header_block)
            assert http_get(node, path, here, "Authorization: Basic " + basic[:-4])[0] == 401
            assert http_get(node, path, "Host: evil.example", f"Authorization: Basic {basic}")[0] == 403
            assert http_get(node, path, here, "Origin: http://evil.example", f"Authorization: Basic {basic}")[0] == 403
        code, header_block = http_get(node, "/", here, f"Authorization: Basic {basic}")
        assert code == 200 and "default-src 'none'" in header_block and "unsafe" not in header_block, header_block
        assert http_get(node, "/", here, f"Authorization: Bearer {secret}")[0] == 200
        # /mcp rejects Basic credentials, because browsers attach them to cross-site requests.
        assert http_get(node, "/mcp", here, f"Authorization: Basic {basic}")[0] == 401


def sections():
    """Return the runbook sections that the source refers to, as {runbook: section titles}."""
    found = set()
    for path in ("cluster/explain.h", "dashboard/live.js"):
        with open(os.path.join(SCRIPTS, path), encoding="utf-8") as file:
            found |= set(re.findall(r'"(RB-\d{3}), ([^"]+)"', file.read()))
    return {book: [title for other, title in found if other == book] for book, _ in sorted(found)}


def test_timeline():
    """the timeline page summarizes and charts an incident, and referenced runbook sections exist"""
    with Lab(ERLMCP_HTTP_INTERFACE="127.0.0.1") as lab:
        lab.start()
        lab.wait_fully_connected()
        leader = lab.leader()
        lab.isolate(leader)
        lab.wait_states([leader], ["fenced"])
        node = lab.leader(among=lab.others(leader))
        other = lab.others(leader, node)[0]
        for _ in range(3):
            node.eval_with_retries(WORK)
        lab.heal()
        lab.wait_fully_connected()
        other.kill9()
        lab.wait_states([node], ["degraded"])
        path = os.path.join(lab.directory, "story.html")
        done = node.run("erlmcp-admin", "timeline", "--html", path)
        assert done.returncode == 0, done.stderr
        browser = Browser(node)
        browser.size(**DESKTOP)
        browser.open(f"file://{path}")
        short = {one: one.name.split("@")[1] for one in lab.nodes}
        output = browser.text("#summary")
        for expected in (f"{short[node]} became leader", f"{short[other]} exited", f"{short[other]} did not respond"):
            assert expected in output, (expected, output)
        states = browser.run("return [...new Set([...document.querySelectorAll('rect')].map((r) => r.className.baseVal))]")
        assert {"serving", "degraded", "fenced", "gone", "leads", "cut"} <= set(states), states
        few = browser.run("return document.querySelectorAll('tbody tr:not([hidden])').length")
        browser.run("document.querySelector('input').click()")
        assert browser.run("return document.querySelectorAll('tbody tr:not([hidden])').length") > few > 0
        browser.run("document.querySelector('input').click()")
        save_screenshot(browser, "timeline")
        browser.run("document.querySelector('tbody tr:not([hidden]) button').click()")
        assert browser.run("return document.querySelectorAll('.chosen').length") == 2
        check(browser, "dark", "light")

        for book, titles in sections().items():
            browser.open(f"{URL}page/runbook.html?{book}")
            headline(browser, book)
            headings = browser.run("return [...document.querySelectorAll('[data-text]')].map((e) => e.dataset.text)")
            for title in titles:
                assert any(heading.startswith(title) for heading in headings), (book, title, headings)
        check(browser, "light")
        browser.close()


if __name__ == "__main__":
    tap.main(globals())
