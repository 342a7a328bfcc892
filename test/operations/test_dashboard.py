"""The dashboard, tested in Chromium.

PICTURES=DIRECTORY saves the documentation's screenshots there. See `make pictures`."""

import base64
import contextlib
import json
import os
import pathlib
import re

import pytest

import balancers
import team
from browser import PHONE, Browser
from failing_team import PRIVATE, failing_team
from gateway import BridgedGateway, python
from lab import TOP, Lab, wait_until
from mcp_client import SESSION, ClientState, header_lines
from sign_in_cluster import SignInCluster
from stalls import report_retry

PORT = 8080
URL = f"http://localhost:{PORT}/"
DESKTOP = {"width": 1180}
TRIES = 5  # allows for a busy machine
WORK = "[erlmcp_session:create(#{client => N}) || N <- lists:seq(1, 300)], ok."
SCRIPTS = os.path.join(TOP, "src")

pytestmark = pytest.mark.needs("third-party program")


def headline(browser, expected):
    browser.await_text(expected, "h1")


def save_screenshot(browser, name, full_page=True):
    """Save a screenshot for the documentation if PICTURES is set."""
    directory = os.environ.get("PICTURES")
    if directory:
        os.makedirs(directory, exist_ok=True)
        browser.screenshot(
            os.path.join(directory, name + os.environ.get("PICTURES_AS", ".webp")), full_page
        )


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
    browser.run(
        """
        window.first = null;
        new MutationObserver((_, self) => {
            if (!document.querySelector('h1').innerText.includes('lost quorum')) return;
            window.first = view.status.state_age_ms;
            self.disconnect();
        }).observe(document.getElementById('verdict'), {subtree: true, childList: true, characterData: true});"""
    )
    lab.isolate(node)
    headline(browser, "Fenced: this node has lost quorum")
    wait_until(
        lambda: shown_after_ms(browser) is not None, 10, "the page records the display delay"
    )
    for expected in (
        "of 3 voters reachable, quorum is 2",
        "has received no heartbeats from",
        "RB-008",
    ):
        browser.await_text(expected, "#verdict")
    browser.await_text("unreachable for", "#members")
    assert (
        browser.text("#connectivity").count("✕") == 2
        and browser.text("#connectivity").count("?") == 4
    )


@pytest.mark.default_timeouts
def test_live():
    """the dashboard shows a partition within a second, shows recovery, and stays accessible"""
    tools = os.path.join(TOP, "examples", "mcp.json")
    with Lab(ERLMCP_HTTP_INTERFACE="127.0.0.1", ERLMCP_MCP_TOOLS_FILE=tools) as lab:
        lab.start()
        node = lab.follower()
        browser = Browser(node)
        browser.size(**DESKTOP)
        browser.open(URL)
        headline(browser, "All 3 nodes are serving")
        browser.await_text("3 tools", "#catalog")
        assert (
            node.name in browser.text("#identity") and browser.text("#connectivity").count("✓") == 6
        )
        browser.await_text("MCP requests", "#load")
        assert (
            browser.run("return quantile('mcp', [...Array(15).fill(0), 1, 0], 0.99)") == "≤ 300 s"
        )
        check(browser, "light")

        shown = []
        while not shown or (min(shown) > 1000 and len(shown) < TRIES):
            if shown:
                report_retry("status page update", f"the partition was shown after {shown[-1]} ms")
            isolate_and_check(lab, node, browser)
            shown.append(shown_after_ms(browser))
            if len(shown) == 1:
                save_screenshot(browser, "cut")
                check(browser, "dark", "light")
            lab.heal()
            headline(browser, "All 3 nodes are serving")
        assert min(shown) <= 1000, shown

        node.eval_with_retries(WORK)
        lab.others(node)[0].kill9()
        headline(browser, "Degraded: serving without")
        wait_until(
            lambda: re.search(r"unreachable for ([2-9]|\d\d)\S*\ss", browser.text("#members")),
            30,
            "the outage lasts two seconds",
        )
        browser.size(**PHONE)
        assert browser.run("return document.documentElement.scrollWidth") <= PHONE["width"]
        check(browser, "dark")

        # The page must indicate that its data is stale.
        node.kill9()
        browser.await_text("Cannot connect to the node", "h1")
        assert "stale since" in browser.text("#pulse") and not browser.text(".tone-good")
        found = browser.accessibility_violations()
        assert not found, found
        browser.errors()  # discard the expected connection errors
        node.start()
        browser.await_text("live", "#pulse")
        headline(browser, "Degraded: serving without")
        browser.close()


class Loopback(BridgedGateway):
    """A cluster that serves HTTP on each host's loopback interface."""

    def serve(self, *up):
        self.settings["ERLMCP_HTTP_INTERFACE"] = "127.0.0.1"
        return super().serve(*up)


MARKUP = "<img src=x onerror=alert(1)>"
# An upstream whose only tool fails with the message in its arguments.
UNRELIABLE = """
import json, sys
for line in sys.stdin:
    request = json.loads(line)
    if "id" not in request:
        continue
    reply = {"result": {"protocolVersion": "2025-11-25", "capabilities": {"tools": {}},
                        "serverInfo": {"name": "search", "version": "2.4.1"},
                        "tools": [{"name": "query", "inputSchema": {"type": "object"}, "annotations": {"readOnlyHint": True}}]}}
    if request["method"] == "tools/call":
        reply = {"error": {"code": -32603, "message": request["params"]["arguments"]["error"]}}
    print(json.dumps({"jsonrpc": "2.0", "id": request["id"], **reply}), flush=True)
"""


def mcp_client(node):
    """Open an MCP session on the node's loopback interface. Return a function that calls a tool and returns the request ID."""

    client = ClientState(SESSION, application="test")

    def post(message):
        fields = [f"-H{line}" for line in header_lines(client.headers)]
        done = node.shell(
            "curl", "-si", "-m", "30", *fields, "-d", json.dumps(message), URL + "mcp"
        )
        return {
            name.lower(): value for name, value in re.findall(r"(?m)^(\S+): (\S+)", done.stdout)
        }

    def call(tool, **arguments):
        return post(client.message("tools/call", name=tool, arguments=arguments))["x-request-id"]

    client.join(post(client.hello()))
    assert client.headers["Mcp-Session-Id"]
    return call


def test_service():
    """the dashboard shows the endpoint, and the upstreams and failed calls of other nodes, also when one is down"""
    search = {"command": "python3", "args": ["-c", UNRELIABLE], "prefix": ""}
    with Loopback(3, notes=python("good", prefix=""), search=search) as lab:
        node, other, lost = lab.nodes
        lab.settings["ERLMCP_AUDIT_LOG_ARGUMENTS"] = "true"  # for the text of the errors
        lab.serve("notes", "search")
        lab.wait_fully_connected()
        browser = Browser(node)
        browser.size(**DESKTOP)
        call = mcp_client(other)
        call("remember", word="a")
        browser.open(URL)
        headline(browser, "All 3 nodes are serving")
        assert browser.text("#endpoint") == URL + "mcp"
        wait_until(
            lambda: re.search(r"MCP sessions\s+1\b", browser.text("#service")),
            30,
            "one client counts as one session",
        )

        error = (
            "connection to the index timed out after 30 s" if os.environ.get("PICTURES") else MARKUP
        )
        ids = [call("query", error=error, word="hunter2") for _ in range(6)]
        headline(browser, "upstream search is unhealthy")
        browser.await_text(ids[-1], "#failures")
        browser.await_text(error[:28], "#failures")
        browser.await_text(error[:28], "#servers")
        assert browser.text(".tone-warn") and not browser.run(
            "return document.querySelector('img')"
        )
        assert "hunter2" not in browser.run("return JSON.stringify(view.service)")
        check(browser, "dark", "light")
        save_screenshot(browser, "failing")

        lost.kill9()
        headline(browser, "Degraded: serving without")
        wait_until(
            lambda: browser.text("#servers").count("unknown") == 2,
            30,
            "the upstreams of the lost node are unknown",
        )
        save_screenshot(browser, "live")
        browser.size(**{**PHONE, "width": 375})
        browser.scheme("dark")
        wait_until(
            lambda: browser.run("return document.documentElement.scrollWidth") <= 375,
            30,
            "the page fits a phone",
        )
        save_screenshot(browser, "phone", full_page=False)

        # An alarm on another node, and nothing else, must be enough to change the banner.
        assert (
            browser.run(
                """
            const status = structuredClone(view.status);
            view.service.nodes.forEach((n) => Object.assign(n, {age_ms: 0, upstreams: []}));
            status.alarms = [];
            status.members.forEach((m) => Object.assign(m, {heard: true, state: "serving", report: {age_ms: 0, alarms: []}}));
            const before = servingSummary(view.status = status).tone;
            status.members.find((m) => !m.self).report.alarms = [{text: "an alarm"}];
            return [before, servingSummary(status).tone];"""
            )
            == ["good", "warn"]
        )
        merged = browser.run(
            """
            const down = (name, ms) => ({word: "upstream_down", text: `upstream down: ${name}: exited after ${ms} ms`});
            const members = [{self: true, name: "n1"}, {heard: true, name: "n2", report: {alarms: [down("a1", 8181)]}}];
            return activeAlarms({alarms: [down("a1", 8), down("a2", 8)], members}).map((a) => a.at.length);"""
        )
        assert merged == [2, 1]
        title, link = browser.run(
            """
            Object.assign(view, {lastEventAt: performance.now(), healthOnly: false,
                                 health: {reason: "upstreams_invalid", ready: false, message: "", remedy: ""}});
            const summary = summarize();
            return [summary.headline, summary.lines[2].at(-1).textContent];"""
        )
        assert "upstream file is invalid" in title and link.startswith("RB-011"), (title, link)
        browser.close()


def test_service_in_majority():
    """during a partition, the dashboard of the majority shows the lost node, and that calls still succeed"""
    with Loopback(3, notes=python("good", prefix="")) as lab:
        node, _, lost = lab.nodes
        lab.serve("notes")
        lab.wait_fully_connected()
        browser = Browser(node)
        browser.size(**DESKTOP)
        browser.open(URL)
        headline(browser, "All 3 nodes are serving")
        call = mcp_client(node)
        lab.isolate(lost)
        headline(browser, "Degraded: serving without")
        wait_until(
            lambda: re.search(r"unreachable for ([4-9]|\d\d)\S*\ss", browser.text("#members")),
            30,
            "the partition lasts",
        )
        for number in range(40):
            call("remember", word=str(number))
        wait_until(
            lambda: re.search(r"min\s+40\s+Error rate, 5\smin\s+0%", browser.text("#service")),
            30,
            "the calls are shown",
        )
        assert (
            browser.text("#connectivity").count("✕") == 2
            and browser.text("#connectivity").count("✓") == 2
        )
        browser.size(
            **DESKTOP,
            height=browser.run(
                "return Math.ceil(document.querySelector('#members').closest('section')"
                ".getBoundingClientRect().bottom) + 10"
            ),
        )
        save_screenshot(browser, "majority", full_page=False)
        browser.close()


def http_get(node, path="/", *fields):
    """Run curl on the node's host. Return the status code and headers."""
    done = node.shell(
        "curl",
        "-s",
        "-o",
        "/dev/null",
        "-D",
        "-",
        *[word for field in fields for word in ("-H", field)],
        f"http://127.0.0.1:{PORT}{path}",
    )
    return int(done.stdout.split()[1]), done.stdout


def test_authentication():
    """the dashboard requires the MCP token, accepts it as a password, and rejects cross-site requests"""
    secret = "a secret"
    basic = base64.b64encode(f"anybody:{secret}".encode()).decode()
    with Lab(1, ERLMCP_HTTP_INTERFACE="127.0.0.1", ERLMCP_MCP_TOKEN=secret) as lab:
        lab.start()
        node = lab.nodes[0]
        host_header = "Host: localhost:8080"
        for path in ("/", "/page/live.js", "/page/events", "/page/offers"):
            code, header_block = http_get(node, path, host_header)
            assert code == 401 and "WWW-Authenticate: Basic" in header_block, (path, header_block)
            assert http_get(node, path, host_header, "Authorization: Basic " + basic[:-4])[0] == 401
            assert (
                http_get(node, path, "Host: evil.example", f"Authorization: Basic {basic}")[0]
                == 403
            )
            assert (
                http_get(
                    node,
                    path,
                    host_header,
                    "Origin: http://evil.example",
                    f"Authorization: Basic {basic}",
                )[0]
                == 403
            )
        code, header_block = http_get(node, "/", host_header, f"Authorization: Basic {basic}")
        assert (
            code == 200 and "default-src 'none'" in header_block and "unsafe" not in header_block
        ), header_block
        assert http_get(node, "/", host_header, f"Authorization: Bearer {secret}")[0] == 200
        # /mcp rejects Basic credentials, because browsers attach them to cross-site requests.
        assert http_get(node, "/mcp", host_header, f"Authorization: Basic {basic}")[0] == 401


class BridgedSignIn(SignInCluster):
    mode = "bridge"


def check_only_source_files_are_served(node, *credentials):
    """The limited page can thus know nothing but what the public endpoints tell it."""
    sources = pathlib.Path(SCRIPTS, "node/feature/dashboard")
    files = {
        "": sources / "live.html",
        **{
            f"page/{file.name}": file
            for file in sources.iterdir()
            if file.suffix in (".js", ".css", ".html")
        },
    }
    for field in ("Accept: text/html", *credentials):
        for path, file in files.items():
            assert node.shell("curl", "-sf", "-H", field, URL + path).stdout == file.read_text(
                encoding="utf-8"
            ), path
        for path in ("/page/events", "/page/offers"):
            code, header_block = http_get(node, path, field)
            assert code == 503 and "WWW-Authenticate" not in header_block, (path, header_block)
        assert http_get(node, "/", field, "Origin: http://evil.example")[0] == 403


def await_limited_view(lab, node, browser):
    browser.await_text("limited view", "#pulse")
    headline(browser, "Fenced: this node has lost quorum")
    wait_until(
        lambda: browser.text("#limited").count("✕ no") == 2, 30, "both peers are unreachable"
    )
    assert all(peer.name in browser.text("#limited") for peer in lab.others(node))
    browser.await_text(node.wait_status()["health"]["remedy"][:20].replace("`", ""), "#verdict")
    assert "payroll" not in browser.text()


@pytest.mark.default_timeouts
def test_without_a_quorum():
    """a node that cannot verify viewers shows its state and connectivity, and recovers with the quorum"""
    with BridgedSignIn(3, provider=False, payroll=python("good")) as lab:
        rules = pathlib.Path(lab.directory, "rules.json")
        rules.write_text(
            json.dumps({"rules": [{"users": ["olga"], "operator": True}]}), encoding="utf-8"
        )
        lab.settings.update(ERLMCP_HTTP_INTERFACE="127.0.0.1", ERLMCP_MCP_RULES_FILE=str(rules))
        node = lab.serve().follower()
        key = team.create_key(node, "olga")
        assert http_get(node)[0] == 401
        browser = Browser(node)
        browser.size(**DESKTOP)
        browser.open(URL)
        browser.run(
            "const input = document.querySelector('[name=key]'); input.value = arguments[0]; input.form.submit()",
            key,
        )
        browser.await_text("payroll", "#servers")
        assert browser.text(f"#about a[href='{URL}account']") == "Your account"

        lab.isolate(node)
        await_limited_view(lab, node, browser)
        cookies = "; ".join(
            "{name}={value}".format(**cookie)
            for cookie in browser.request("GET", browser.session + "/cookie")
        )
        check_only_source_files_are_served(
            node, f"Authorization: Bearer {key}", f"Cookie: {cookies}"
        )
        lab.heal()
        browser.await_text("live,", "#pulse")
        assert "payroll" in browser.text() and "verify your access" not in browser.text()

        lab.isolate(node)
        await_limited_view(lab, node, browser)
        browser.request("DELETE", browser.session + "/cookie")
        browser.open(URL)
        await_limited_view(lab, node, browser)
        found = browser.accessibility_violations()
        assert not found, found
        lab.heal()
        browser.await_text("Sign in")
        assert http_get(node)[0] == 401
        browser.close()


def await_health_checks(lab):
    """Wait until HAProxy knows that no node is ready and two are dead. A request can fail until then."""
    log = balancers.log(lab)
    wait_until(lambda: log.grep("backend 'nodes' has no server"), 30, "no node is ready")
    wait_until(lambda: len(log.grep("Server anybody/.* is DOWN")) == 2, 30, "two nodes are dead")


@pytest.mark.parametrize("name", ["haproxy", "chart", "nginx"])
@pytest.mark.default_timeouts
def test_without_a_quorum_behind_a_balancer(name):
    """the last node shows its state and connectivity through a load balancer, which refuses /metrics"""
    with Lab(mode="bridge", ERLMCP_MCP_API_KEYS="true") as lab:
        lab.start()
        node = lab.follower()
        browser = Browser(node)
        port = balancers.BALANCER_PORT
        with lab.on_bridge(), balancers.balanced(
            lab, name, edit=lambda text: text.replace(f"127.0.0.1:{port}", f"0.0.0.0:{port}")
        ):
            for peer in lab.others(node):
                peer.kill9()
            wait_until(lambda: node.wait_status()["state"] == "fenced", 30, "the node is fenced")
            if name != "nginx":
                await_health_checks(lab)
            browser.open(f"http://{lab.fabric.address(0)}:{port}/")
            await_limited_view(lab, node, browser)
            assert browser.run("return fetch('metrics').then((one) => one.status)") == 403
        browser.close()


@pytest.mark.default_timeouts
def test_token_without_a_quorum():
    """without rules, the shared token needs no quorum, so the page still asks for it"""
    with Lab(ERLMCP_HTTP_INTERFACE="127.0.0.1", ERLMCP_MCP_TOKEN="secret") as lab:
        lab.start()
        node = lab.follower()
        lab.isolate(node)
        wait_until(lambda: node.wait_status()["state"] == "fenced", 30, "the node is fenced")
        assert (
            http_get(node)[0] == 401
            and http_get(node, "/page/offers", "Authorization: Bearer secret")[0] == 200
        )


def sections():
    """Return the runbook sections that the source refers to, as {runbook: section titles}."""
    found = set()
    for path in (
        "replication/cluster/explain.h",
        "replication/cluster/alarm.c",
        "node/feature/dashboard/service.js",
        "node/feature/dashboard/summary.js",
    ):
        with open(os.path.join(SCRIPTS, path), encoding="utf-8") as file:
            found |= set(re.findall(r'"(RB-\d{3}), ([^"]+)"', file.read()))
    return {
        runbook: [title for other, title in found if other == runbook]
        for runbook, _ in sorted(found)
    }


def test_runbook_pages():
    """the runbook sections that the status page refers to exist"""
    with Lab(1, ERLMCP_HTTP_INTERFACE="127.0.0.1") as lab:
        lab.start()
        browser = Browser(lab.nodes[0])
        browser.size(**DESKTOP)
        for runbook, titles in sections().items():
            browser.open(f"{URL}page/runbook.html?{runbook}")
            headline(browser, runbook)
            headings = browser.run(
                "return [...document.querySelectorAll('[data-text]')].map((e) => e.dataset.text)"
            )
            for title in titles:
                assert any(heading.startswith(title) for heading in headings), (
                    runbook,
                    title,
                    headings,
                )
        check(browser, "light")
        browser.close()


def test_revision(tmp_path):
    """the page shows the revision, its author as plain text, and whether it was forced or a rollback"""
    with Lab(1, ERLMCP_HTTP_INTERFACE="127.0.0.1") as lab:
        lab.start()
        node = lab.nodes[0]
        browser = Browser(node)
        browser.size(**DESKTOP)
        browser.open(URL)
        browser.await_text("no revision", "#service")
        servers = tmp_path / "servers.json"
        servers.write_text('{"mcpServers": {}}')
        for arguments, expected in (
            (("apply", "--no-servers"), "revision 1, by <b>ann"),
            (("apply", "--servers", str(servers)), "revision 2, by"),
            (("rollback", "--force"), "revision 3 (rollback to 1, forced)"),
        ):
            done = node.shell("erlmcp-admin", *arguments, "--node", node.name, SUDO_USER="<b>ann")
            assert done.returncode == 0, done.stderr
            browser.await_text(expected, "#revision")
        check(browser, "dark", "light")
        browser.close()


def open_as_operator(node):
    browser = Browser(node)
    browser.size(**DESKTOP)
    key = team.create_key(node, "olga")
    browser.devtools("Network.enable")
    browser.devtools("Network.setExtraHTTPHeaders", headers={"Authorization": f"Bearer {key}"})
    browser.open(f"http://{node.lab.fabric.address(node.host)}:{PORT}/")
    return browser


def await_banner(browser, pattern):
    wait_until(
        lambda: re.search(pattern, browser.text("#verdict")), 60, f"the banner has {pattern}"
    )


def links(browser, selector):
    return browser.run(
        "return [...document.querySelectorAll(arguments[0] + ' a')].map((a) => a.innerText)",
        selector,
    )


def check_selection_survives(lab, browser):
    selected = browser.run(
        "getSelection().selectAllChildren(document.querySelector('#failures .id'));"
        "return String(getSelection())"
    )
    assert selected
    lab.get_tool_errors(lab.alice, 1)
    await_banner(browser, "31 of 31 calls")
    assert browser.run("return String(getSelection())") == selected
    browser.run("getSelection().removeAllRanges()")
    wait_until(lambda: browser.text("#failures .id") != selected, 30, "the list is updated again")


def test_failing_upstreams():
    """the banner names each failing upstream, its cause and the runbook, wherever its calls ran"""
    with failing_team("bridge") as lab, contextlib.closing(
        open_as_operator(lab.serve().nodes[2])
    ) as browser:
        headline(browser, "All 3 nodes are serving")
        await_banner(browser, r"The leader is \S+\. 3 of 3")
        assert f"The leader is {browser.run('return name(view.status.leader)')}." in browser.text()

        lab.crash(40)
        headline(browser, "upstream crashy is unhealthy")
        await_banner(
            browser, r"crashy is failing on .*: 80 of 80 calls failed .*exited with status 1"
        )
        assert links(browser, "#verdict") == ["RB-011: Running but failing"]
        assert re.search(r"Healthy upstreams\s+2\sof\s3", browser.text("#service"))

        lab.get_http_errors(12)
        await_banner(browser, r"web is failing on .*: 12 of 12 calls failed .*HTTP 500")

        lab.get_tool_errors(lab.alice, 15)
        lab.get_tool_errors(lab.bob, 15)
        await_banner(browser, r"search is failing on .*: 30 of 30 calls returned a tool error")
        assert re.search(r"Error rate, 5\smin\s+100%", browser.text("#service"))
        assert PRIVATE not in browser.run("return JSON.stringify([view.service, view.status])")
        check_selection_survives(lab, browser)

        browser.await_text("upstream calls failing", "#hour")
        check(browser, "dark", "light")
        save_screenshot(browser, "three-failing")
        browser.size(**PHONE)
        wait_until(
            lambda: browser.run("return document.documentElement.scrollWidth") <= PHONE["width"],
            30,
            "the page fits a phone",
        )
        assert browser.run("return failures.offsetTop < servers.offsetTop")
        save_screenshot(browser, "three-failing-phone")


def test_many_failed_upstreams():
    """the banner counts the upstreams that it has no room for"""
    missing = {f"missing{number}": {"url": "http://127.0.0.1:1/mcp"} for number in range(6)}
    with failing_team("bridge", **missing) as lab, contextlib.closing(
        open_as_operator(lab.serve().nodes[0])
    ) as browser:
        headline(browser, "6 upstreams are unhealthy")
        assert browser.text("#verdict").count("Last error: ") == 4
        assert links(browser, "#verdict") == ["and 2 more", "RB-011: Crash at startup"]


RECORD_BANNERS = """
    window.banners = new Set();
    new MutationObserver(() => banners.add(verdict.innerText))
        .observe(verdict, {subtree: true, childList: true, characterData: true});"""

# Returns the classes of the bars that cover a time, in the order of the lanes.
BARS_AT = """
    const chart = document.querySelector('.lanes');
    const timeline = lastHour();
    drawHour();
    const x = new Canvas(timeline, chart.width.baseVal.value).x(arguments[0]);
    const covers = (bar) => bar.x.baseVal.value <= x && x < bar.x.baseVal.value + bar.width.baseVal.value;
    return [...chart.querySelectorAll('rect')].filter(covers).map((bar) => bar.getAttribute('class'));"""


@pytest.mark.default_timeouts
@pytest.mark.parametrize("last_to_die", ["leader", "follower"])
def test_outage(last_to_die):
    """the last node promises nothing that its numbers rule out, and a killed node's history has a gap"""
    with Lab(ERLMCP_HTTP_INTERFACE="127.0.0.1") as lab:
        lab.start()
        leader = lab.leader()
        first, follower = lab.others(leader)
        second, last = (leader, follower) if last_to_die == "leader" else (follower, leader)
        with contextlib.closing(Browser(last)) as browser:
            browser.size(**DESKTOP)
            browser.open(URL)
            headline(browser, "All 3 nodes are serving")
            first.kill9()
            headline(browser, "Degraded: serving without")
            browser.run(RECORD_BANNERS)
            second.kill9()
            await_banner(browser, "The whole gateway refuses calls")
            await_banner(browser, "This node has no confirmed leader")
            for banner in browser.run("return [...banners]"):
                if "1 of 3 voters reachable" in banner:
                    assert not re.search("Service continues|elects|: serving|The leader is", banner)
            assert "Start the unreachable members (RB-008" in browser.text("#verdict")
            assert "continue to serve" not in browser.text("#verdict")
            assert links(browser, "#verdict")[:2] == ["RB-008", "RB-010"]
            save_screenshot(browser, "outage")

            last.kill9()
            killed_ms = browser.run("return Date.now()")
            headline(browser, "Cannot connect to the node")
            down_ms = (killed_ms + browser.run("return Date.now()")) / 2
            lab.start()
            headline(browser, "All 3 nodes are serving")
            assert browser.run(BARS_AT, down_ms) == ["unknown"] * 3
            browser.await_text("unknown (no record)", "#hour")
            browser.await_text("calls from before a node's start are not counted", "#service")
            later = "view.status.uptime_ms = 3e5; return hasStartedRecently(view.status.members.find((m) => m.self))"
            assert not browser.run(later)
            save_screenshot(browser, "restarted")
