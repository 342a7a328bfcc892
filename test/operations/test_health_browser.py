"""What the status page says about failing servers and an outage, in Chromium behind HAProxy.

PICTURES=DIRECTORY saves screenshots there."""

import concurrent.futures
import contextlib
import json
import os
import pathlib
import re

import pytest

import balancers
import team
from browser import PHONE, Browser
from failing_team import failing_team, fragile
from gateway import rewrite
from lab import wait_until

LATER = ["Zendesk", "github", "jira", "mail", "notes"]
MARKUP = "`tick` RB-001\nsecond line"

# Returns the states in each node's lane at a time.
STATES_AT = """
    const timeline = lastHour();
    return Object.fromEntries(timeline.nodes.map((node) =>
        [node, statesOf(timeline, node).find((one) => one.from <= arguments[0] && arguments[0] < one.to)?.state]));"""

pytestmark = [pytest.mark.needs("third-party program"), pytest.mark.timing]


def await_match(browser, selector, pattern):
    return wait_until(
        lambda: re.search(pattern, browser.text(selector).replace("\u00a0", " ")),
        60,
        f"{selector} has {pattern}",
    )


def texts(browser, selector):
    return browser.run(
        "return [...document.querySelectorAll(arguments[0])].map((e) => e.textContent)", selector
    )


def look(browser, name):
    """Check that the page is accessible and fits a phone."""
    for device, size in (("phone", PHONE), ("desktop", {"width": 1180})):
        browser.size(**size)
        wait_until(
            lambda width=size["width"]: browser.run("return document.documentElement.scrollWidth")
            <= width,
            30,
            f"the page fits a {device}",
        )
        if directory := os.environ.get("PICTURES"):
            browser.screenshot(os.path.join(directory, f"{name}-{device}.png"))
    assert browser.accessibility_violations() == []


def get_errors(user, server, calls, text="no database"):
    for _ in range(calls):
        arguments = {"how": "error", "text": text}
        response = user.request("tools/call", name=f"{server}_quote", arguments=arguments)
        assert response["error"]["code"] == -32603


def check_request_id(lab, browser, server):
    """The banner has a request ID for the server, which `calls` finds."""
    request_id = await_match(browser, "#verdict", rf"Upstream {server} .*Request ID: (\S+)\.")[1]
    assert f" {server} " in lab.nodes[0].admin("calls", "--request-id", request_id).stdout


def check_few_errors(lab, browser):
    get_errors(lab.alice, "noisy", 1)
    await_match(browser, "h1", "no recent call to noisy has succeeded")
    await_match(browser, "#service", r"Healthy upstreams\s+10 of 11")
    get_errors(lab.bob, "noisy", 7)
    await_match(browser, "#verdict", "noisy is failing on .*: 8 of 8 calls failed")
    assert browser.text(".tone-warn")
    lab.get_tool_errors(lab.alice, 1)
    await_match(browser, "h1", "2 upstreams are unhealthy")
    await_match(browser, "#verdict", "search has had no successful call")
    await_match(browser, "#servers", r"up\s+no recent success")
    lab.alice.call("search_node")
    for _ in range(5):
        lab.bob.call("noisy_node")
    await_match(browser, "h1", "All 3 nodes are serving")


def check_waiting_calls(browser):
    await_match(browser, "#verdict", r"hung is failing on .*14 calls waiting.*Request ID: \S+")
    await_match(browser, "#verdict", "mute is failing on .*has not finished its handshake")
    await_match(browser, "#servers", r"hung\s+14 calls waiting, the oldest for \d\d s")
    await_match(browser, "#servers", r"search\s+4 calls waiting, the oldest for (2[6-9]|[3-9]\d) s")
    await_match(browser, "h1", "2 upstreams are unhealthy")  # search is only slow
    await_match(browser, "#service", r"Healthy upstreams\s+10 of 12")
    assert "–" not in texts(browser, "#servers .bad")
    look(browser, "waiting")


def check_displaced_failures(lab, browser):
    def time_out(user):
        arguments = {"how": "hang", "text": os.path.join(lab.directory, "wiki")}
        client = team.User(user.node, user.name, key=user.key)
        assert "no response within 5 s" in client.call("wiki_quote", **arguments)

    with concurrent.futures.ThreadPoolExecutor(14) as pool:
        list(pool.map(time_out, [lab.alice, lab.bob] * 7))
    get_errors(lab.alice, "noisy", 20, MARKUP)
    get_errors(lab.bob, "noisy", 20, MARKUP + " for Bob")
    await_match(browser, "#verdict", "wiki is failing on .*: 14 of 14 calls failed")
    await_match(browser, "#verdict", "noisy is failing on .*: 48 of 53 calls failed")
    check_request_id(lab, browser, "wiki")
    check_request_id(lab, browser, "noisy")
    notes = dict(zip(texts(browser, "#servers .note p > code"), texts(browser, "#servers .note a")))
    assert notes["erlmcp-admin logs wiki"] == "RB-011: Timeouts"
    assert notes["erlmcp-admin logs noisy"] == "RB-011: Running but failing"


def check_canceled_calls(lab, browser):
    await_match(browser, "#verdict", "hung is failing on .*: 14 of 14 calls failed")
    check_request_id(lab, browser, "hung")
    listed = lab.nodes[2].admin("calls", "--upstream", "hung", "--outcome", "error").stdout
    assert listed.count("the client gave up waiting") == 14
    shown = [item for item in texts(browser, "#failures li") if "hung / quote" in item]
    assert shown
    assert all(re.search(r"[0-9a-f]{16}-\d+$", item)[0] in listed for item in shown)


def check_lasting_alarm(lab, browser):
    def alarm():
        (only,) = lab.alice.node.wait_status()["alarms"]
        return only

    def covers_all():
        failing = sum(up["failing"] for up in lab.alice.node.wait_status()["upstreams"])
        return failing > len(LATER) and f"shows {failing - 1} more" in alarm()["text"]

    wait_until(lambda: lab.alice.node.wait_status()["alarms"], 60, "the alarm is raised")
    before = alarm()
    clearances = len(lab.log.grep("Alarm cleared"))
    for server in LATER:
        get_errors(lab.alice, server, 5)
    wait_until(covers_all, 60, "the alarm covers the further servers")
    await_match(browser, "#alarms", "Also unhealthy: .*github")
    assert "`erlmcp-admin" not in browser.text("#alarms")
    assert alarm()["since_ms"] == before["since_ms"]
    assert len(lab.log.grep("Alarm cleared")) == clearances
    names = [text.split()[0] for text in texts(browser, "#servers tbody th")]
    assert names.index("github") < names.index("Zendesk")


def check_alarm_text(lab, browser):
    """With only one server left failing, on two nodes with different errors, its text stays text."""
    await_match(browser, "#alarms", r"^1 alarm\s+.*noisy: .*`tick` RB-001 second line")
    assert texts(browser, "#alarms :is(a, code)") == ["RB-011: Running but failing"]
    assert texts(browser, "#hour :is(a, code)") == []
    assert "\\n" not in browser.text()
    wait_until(
        lambda: lab.nodes[2].admin("status", code=None).stdout.count("ALARM") == 1,
        30,
        "the command shows one alarm too",
    )
    look(browser, "alarm")


def check_history(lab, browser, url):
    def now_ms():
        return browser.run("return Date.now()")

    def is_served_by_a_restarted_node():
        browser.open(url)
        browser.await_text("live", "#pulse")
        return browser.run("return view.status.node") != survivor.name

    *killed, survivor = lab.nodes
    healthy_ms = now_ms()
    wait_until(lambda: now_ms() > healthy_ms + 1000, 10, "a second has passed")
    for node in killed:
        node.kill9()
    wait_until(
        lambda: (status := survivor.wait_status())["state"] == "fenced"
        and status["state_age_ms"] > 3000,
        60,
        "the survivor has been fenced for a while",
    )
    outage_ms = now_ms()
    for node in killed:
        node.start()
    lab.wait_ready()
    wait_until(is_served_by_a_restarted_node, 60, "the load balancer picks a restarted node")
    expected = {node.name: "gone" for node in killed} | {survivor.name: "fenced"}
    wait_until(lambda: browser.run(STATES_AT, outage_ms) == expected, 30, "the outage is shown")
    assert set(browser.run(STATES_AT, healthy_ms).values()) == {"serving"}
    assert any("→ fenced" in text for text in texts(browser, "#hour li"))
    look(browser, "history")


def test_page_shows_what_is_true_now():
    """the page flags hung and failing servers with request IDs, keeps its alarm, and shows all nodes' history"""
    servers = {name: fragile("shared") for name in ("hung", "noisy", *LATER)}
    servers["wiki"] = fragile("shared") | {"timeout": 5}
    port = balancers.BALANCER_PORT
    with failing_team("bridge", **servers) as lab, contextlib.ExitStack() as stack:
        lab.serve(*servers)
        servers = json.loads(pathlib.Path(lab.file).read_text(encoding="utf-8"))["mcpServers"]
        endpoint = stack.enter_context(
            balancers.balanced(
                lab, edit=lambda text: text.replace(f"127.0.0.1:{port}", f"0.0.0.0:{port}")
            )
        )
        browser = stack.enter_context(contextlib.closing(Browser(lab.nodes[2])))
        key = team.create_key(lab.nodes[0], "olga")
        browser.devtools("Network.enable")
        browser.devtools("Network.setExtraHTTPHeaders", headers={"Authorization": f"Bearer {key}"})
        url = f"http://{lab.fabric.address(0)}:{port}/"
        browser.open(url)
        await_match(browser, "h1", "All 3 nodes are serving")
        check_few_errors(lab, browser)

        with lab.official_clients_give_up(endpoint, "hung", 7):
            slow_calls = lab.hang("search", 2)
            lab.alice.call("search_node")
            rewrite(lab, **servers, mute={"command": "sleep", "args": ["infinity"]})
            check_waiting_calls(browser)
            check_displaced_failures(lab, browser)
        check_canceled_calls(lab, browser)
        check_lasting_alarm(lab, browser)
        look(browser, "failing")

        for _, _, connection in slow_calls:
            connection.close()
        rewrite(lab, noisy=servers["noisy"])
        check_alarm_text(lab, browser)
        check_history(lab, browser, url)
