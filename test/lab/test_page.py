"""The pages that browsers get, in a real Chromium: what a node shows of its cluster, and the timeline of an incident.

With PICTURES=FOLDER the pictures of the documentation are written there: `make pictures`."""

import base64
import os
import re

import tap
from browser import PHONE, Browser
from lab import Lab, wait_until
from test_gateway import python
from test_gateway_nodes import Apart

PORT = 8080
URL = f"http://localhost:{PORT}/"
DESK = {"width": 1180}
TRIES = 5  # of a busy machine
WORK = "[erlmcp_session:create(#{client => N}) || N <- lists:seq(1, 300)], ok."
SCRIPTS = os.path.join(os.path.dirname(os.path.dirname(os.path.dirname(os.path.abspath(__file__)))), "src")


def headline(browser, words):
    browser.await_text(words, "h1")


def keep(browser, name, whole=True):
    """A picture for the documentation, when they are wanted."""
    folder = os.environ.get("PICTURES")
    if folder:
        os.makedirs(folder, exist_ok=True)
        browser.picture(os.path.join(folder, name + os.environ.get("PICTURES_AS", ".webp")), whole)


def check(browser, *schemes):
    """Nothing is wrong with what the page shows now, in this light."""
    for scheme in schemes:
        browser.scheme(scheme)
        found = browser.faults()
        assert not found, found
    assert browser.errors() == []


def shown_after_ms(browser):
    """For how long the node had been in its state when the page first said so."""
    return browser.run("return window.first")


def cut_and_heal(lab, node, browser):
    """Isolate a node whose page is open: the page says so and why; heal it, and the page says that, too."""
    browser.run("""
        window.first = null;
        new MutationObserver((_, self) => {
            if (!document.querySelector('h1').innerText.includes('cut off')) return;
            window.first = view.status.state_age_ms;
            self.disconnect();
        }).observe(document.getElementById('verdict'), {subtree: true, childList: true, characterData: true});""")
    lab.isolate(node)
    headline(browser, "This node is cut off, and serves nobody")
    wait_until(lambda: shown_after_ms(browser) is not None, 10, "the page notes when it said so")
    assert "hears nobody" in browser.text("#verdict") and "RB-008" in browser.text("#verdict")
    browser.await_text("not heard for", "#members")
    assert browser.text("#hearing").count("✕") == 2 and browser.text("#hearing").count("?") == 4


def test_live():
    """a cut appears on the page of the node within a second, and its end; people with a screen reader are told as well"""
    with Lab(ERLMCP_HTTP_INTERFACE="127.0.0.1", ERLMCP_MCP_OPERATOR="true") as lab:
        lab.start()
        lab.wait_all_see_all()
        node = lab.follower()
        browser = Browser(node)
        browser.size(**DESK)
        browser.open(URL)
        headline(browser, "All 3 members serve")
        browser.await_text("6 tools", "#offers")
        assert node.name in browser.text("#whose") and browser.text("#hearing").count("✓") == 6
        check(browser, "light")

        shown = []
        while not shown or (min(shown) > 1000 and len(shown) < TRIES):
            if shown:
                tap.retried("status page update", f"the partition was shown after {shown[-1]} ms")
            cut_and_heal(lab, node, browser)
            shown.append(shown_after_ms(browser))
            if len(shown) == 1:
                keep(browser, "cut")
                check(browser, "dark", "light")
            lab.heal()
            headline(browser, "All 3 members serve")
        assert min(shown) <= 1000, shown

        node.insist(WORK)
        lab.others(node)[0].kill9()
        headline(browser, "Serving without")
        wait_until(lambda: re.search(r"not heard for [2-9]\S* s", browser.text("#members")), 30, "it is lost for seconds")
        keep(browser, "live")
        browser.size(**PHONE)
        assert browser.run("return document.documentElement.scrollWidth") <= PHONE["width"]
        check(browser, "dark")
        keep(browser, "phone", whole=False)

        # The browser is honest about itself: what it shows is old.
        node.kill9()
        browser.await_text("This browser does not reach the node", "#silence")
        found = browser.faults()
        assert not found, found
        browser.errors()  # of connections that were refused, which is true
        node.start()
        wait_until(lambda: browser.text("#silence") == "", 30, "the page is live again")
        headline(browser, "Serving without")
        browser.close()


class Loopback(Apart):
    """With pages for browsers on their hosts."""

    def serve(self, *up):
        self.settings["ERLMCP_HTTP_INTERFACE"] = "127.0.0.1"
        return super().serve(*up)


def test_servers():
    """MCP servers of others are there: what works, and why something does not"""
    with Loopback(1, good=python("good"), bad={"command": "sh", "args": ["-c", "echo why >&2; exit 7"]}).serve("good") as lab:
        browser = Browser(lab.nodes[0])
        browser.size(**DESK)
        browser.open(URL)
        browser.await_text("exited 7", "#servers")
        assert re.search(r"good 1\s+up", browser.text("#servers")), browser.text("#servers")
        check(browser, "light", "dark")
        keep(browser, "servers")
        browser.close()


def ask(node, path="/", *fields):
    """(status code, headers) as curl sees them on the node's host."""
    done = node.shell("curl", "-s", "-o", "/dev/null", "-D", "-", *[word for field in fields for word in ("-H", field)],
                      f"http://127.0.0.1:{PORT}{path}")
    return int(done.stdout.split()[1]), done.stdout


def test_who_may_look():
    """who may use MCP may look, with the token as a password; nobody else, and no page of another site"""
    secret = "a secret"
    basic = base64.b64encode(f"anybody:{secret}".encode()).decode()
    with Lab(1, ERLMCP_HTTP_INTERFACE="127.0.0.1", ERLMCP_MCP_TOKEN=secret) as lab:
        lab.start()
        lab.wait_serving()
        node = lab.nodes[0]
        here = "Host: localhost:8080"
        for path in ("/", "/page/live.js", "/page/events", "/page/offers"):
            code, head = ask(node, path, here)
            assert code == 401 and "WWW-Authenticate: Basic" in head, (path, head)
            assert ask(node, path, here, "Authorization: Basic " + basic[:-4])[0] == 401
            assert ask(node, path, "Host: evil.example", f"Authorization: Basic {basic}")[0] == 403
            assert ask(node, path, here, "Origin: http://evil.example", f"Authorization: Basic {basic}")[0] == 403
        code, head = ask(node, "/", here, f"Authorization: Basic {basic}")
        assert code == 200 and "default-src 'none'" in head and "unsafe" not in head, head
        assert ask(node, "/", here, f"Authorization: Bearer {secret}")[0] == 200
        # A browser sends a password along that another site's page has no right to use: not for MCP.
        assert ask(node, "/mcp", here, f"Authorization: Basic {basic}")[0] == 401


def sections():
    """All places in the runbooks that the programs and pages refer to: {runbook: places}."""
    found = set()
    for path in ("cluster/explain.h", "dashboard/live.js"):
        with open(os.path.join(SCRIPTS, path), encoding="utf-8") as file:
            found |= set(re.findall(r'"(RB-\d{3}), ([^"]+)"', file.read()))
    return {book: [place for other, place in found if other == book] for book, _ in sorted(found)}


def test_story():
    """the timeline's page tells an incident in a sentence and in a picture; runbooks have what is referred to"""
    with Lab(ERLMCP_HTTP_INTERFACE="127.0.0.1") as lab:
        lab.start()
        lab.wait_all_see_all()
        leader = lab.leader()
        lab.isolate(leader)
        lab.wait_states([leader], ["fenced"])
        node = lab.leader(among=lab.others(leader))
        other = lab.others(leader, node)[0]
        for _ in range(3):
            node.insist(WORK)
        lab.heal()
        lab.wait_all_see_all()
        other.kill9()
        lab.wait_states([node], ["degraded"])
        path = os.path.join(lab.directory, "story.html")
        done = node.run("erlmcp-admin", "timeline", "--html", path)
        assert done.returncode == 0, done.stderr
        browser = Browser(node)
        browser.size(**DESK)
        browser.open(f"file://{path}")
        short = {one: one.name.split("@")[1] for one in lab.nodes}
        said = browser.text("#summary")
        for words in (f"{short[node]} led", f"the process of {short[other]} ended", f"{short[other]} did not answer"):
            assert words in said, (words, said)
        states = browser.run("return [...new Set([...document.querySelectorAll('rect')].map((r) => r.className.baseVal))]")
        assert {"serving", "degraded", "fenced", "gone", "leads", "cut"} <= set(states), states
        few = browser.run("return document.querySelectorAll('tbody tr:not([hidden])').length")
        browser.run("document.querySelector('input').click()")
        assert browser.run("return document.querySelectorAll('tbody tr:not([hidden])').length") > few > 0
        browser.run("document.querySelector('input').click()")
        keep(browser, "timeline")
        browser.run("document.querySelector('tbody tr:not([hidden]) button').click()")
        assert browser.run("return document.querySelectorAll('.chosen').length") == 2
        check(browser, "dark", "light")

        for book, places in sections().items():
            browser.open(f"{URL}page/runbook.html?{book}")
            headline(browser, book)
            headings = browser.run("return [...document.querySelectorAll('[data-text]')].map((e) => e.dataset.text)")
            for place in places:
                assert any(heading.startswith(place) for heading in headings), (book, place, headings)
        check(browser, "light")
        browser.close()


if __name__ == "__main__":
    tap.main(globals())
