"""The official conformance suite's client scenarios, with one gateway as the client of all of them.

test/release/connect_conformance.py has the scenarios for authorization.
"""

import fcntl
import http.server
import json
import os
import subprocess
import threading
import urllib.error
import urllib.request

import pytest

import sse
import team
from gateway import Gateway
from http_upstream import Handler
from lab import wait_until
from mcp import NODE, OFFER_SESSIONLESS, SUITE
from mcp_client import sessionless_meta

NOT_APPLICABLE = {
    "elicitation-sep1034-client-defaults": "the user's client fills in a form, not the gateway",
    "http-invalid-tool-headers": "the user's client gets the marks, and decides what to hide",
    "sep-2640-client-no-prefetch": "the user's client loads skills",
    "sep-2640-client-verify-digest": "the user's client verifies the files of a skill",
    "sep-2640-client-verify-size": "likewise",
    "sep-2640-client-verify-frontmatter": "likewise",
    "sse-retry": "it asserts a delay, which test/unit/mcp/client/test_http.c does without a clock",
}
SESSION_SCENARIOS = ("initialize", "tools_call", "json-schema-2020-12-preservation")
SESSIONLESS_SCENARIOS = (
    "request-metadata",
    "sep-2322-client-request-state",
    "http-standard-headers",
    "http-custom-headers",
    "json-schema-ref-no-deref",
)
SCENARIOS = SESSION_SCENARIOS + SESSIONLESS_SCENARIOS
# The suite runs this as each scenario's client. It reports the scenario, and waits for the test.
REPORTER = """\
case $MCP_CONFORMANCE_SCENARIO in auth/*) exit ;; esac
cd "${0%/*}"
printf '%s\\n' "$1" "${MCP_CONFORMANCE_CONTEXT:-null}" >"$MCP_CONFORMANCE_SCENARIO.part"
mv "$MCP_CONFORMANCE_SCENARIO.part" "$MCP_CONFORMANCE_SCENARIO.started"
exec flock --shared running true
"""


class WithoutInitialize(Handler):
    """Relays /NAME to a scenario, but rejects initialize, as a server of only 2026-07-28 does.

    The gateway opens with initialize. These scenarios would accept that, and then judge the
    requests of the session by the rules of 2026-07-28.
    """

    def do_POST(self):
        body = self.rfile.read(int(self.headers["Content-Length"]))
        message = json.loads(body)
        if message.get("method") == "initialize":
            error = {"code": -32022, "message": "Unsupported protocol version"}
            self.respond(400, {"jsonrpc": "2.0", "id": message["id"], "error": error})
            return
        headers = {name: value for name, value in self.headers.items() if name != "Host"}
        request = urllib.request.Request(self.server.urls[self.path[1:]], body, headers)
        try:
            response = urllib.request.build_opener(urllib.request.ProxyHandler({})).open(request)
        except urllib.error.HTTPError as error:
            response = error
        with response:
            self.respond(response.status, response.read())


def call_with_input(client, tool):
    call = {"name": tool, "arguments": {}, "_meta": sessionless_meta({"elicitation": {}})}
    result = client.request("tools/call", **call)["result"]
    if result.get("resultType") != "input_required":
        return
    answer = {"action": "accept", "content": {"confirmed": True}}
    responses = dict.fromkeys(result["inputRequests"], answer)
    client.request(
        "tools/call", **call, inputResponses=responses, requestState=result["requestState"]
    )


def play(scenario, user, context):
    """Do what the scenario expects of the user."""
    client = user.at(path=f"/mcp/{scenario}")
    if scenario != "sep-2322-client-request-state":
        client = client.initialize()
    tools = client.request("tools/list").get("result", {}).get("tools", [])
    if scenario == "tools_call":
        assert client.call("add_numbers", a=2, b=3) == "The sum of 2 and 3 is 5"
    elif scenario == "json-schema-2020-12-preservation":
        client.call(tools[1]["name"], schema=tools[0]["inputSchema"])
    elif scenario == "sep-2322-client-request-state":
        for tool in tools:
            call_with_input(client, tool["name"])
    elif scenario == "http-custom-headers":
        for call in context["toolCalls"]:
            assert "result" in sse.last_message(client.post("tools/call", **call))
    elif scenario == "http-standard-headers":
        client.call(tools[0]["name"])
        for resource in client.request("resources/list")["result"]["resources"]:
            client.request("resources/read", uri=resource["uri"])
        for prompt in client.request("prompts/list")["result"]["prompts"]:
            client.request("prompts/get", name=prompt["name"])


def play_all(directory):
    def has_started(name):
        return (directory / f"{name}.started").exists()

    wait_until(lambda: all(map(has_started, SCENARIOS)), 120, "the scenarios have started")
    reports = {name: (directory / f"{name}.started").read_text().splitlines() for name in SCENARIOS}
    with http.server.ThreadingHTTPServer(("127.0.0.1", 0), WithoutInitialize) as relay:
        relay.urls = {name: report[0] for name, report in reports.items()}
        threading.Thread(target=relay.serve_forever, daemon=True).start()
        servers = {name: {"url": relay.urls[name]} for name in SESSION_SCENARIOS}
        for name in SESSIONLESS_SCENARIOS:
            servers[name] = {"url": f"http://127.0.0.1:{relay.server_port}/{name}"}
        with Gateway(**servers) as lab:
            lab.settings.update(OFFER_SESSIONLESS)
            user = team.User(lab.serve().nodes[0], "alice")
            for name in SCENARIOS:
                play(
                    name,
                    team.User(lab.nodes[0], user.name, key=user.key),
                    json.loads(reports[name][1]),
                )
        relay.shutdown()


@pytest.fixture(name="results", scope="module")
def run_suite(tmp_path_factory):
    """Return the directory in which the suite has left its checks."""
    if not os.path.exists(NODE):
        pytest.skip("the conformance suite is not installed: tools/deps/node.sh")
    directory = tmp_path_factory.mktemp("conformance")
    (directory / "report.sh").write_text(REPORTER)
    command = [NODE, SUITE, "client", "--suite", "all", "--timeout", "600000", "-o", directory]
    with open(directory / "running", "wb") as running, open(directory / "log", "wb") as log:
        fcntl.flock(running, fcntl.LOCK_EX)
        with subprocess.Popen(
            [*command, "--command", f"sh {directory}/report.sh"], stdout=log, stderr=log
        ):
            try:
                play_all(directory)
            finally:
                fcntl.flock(running, fcntl.LOCK_UN)
    return directory


@pytest.mark.parametrize("scenario", SCENARIOS)
def test_scenario(results, scenario):
    """the gateway passes a client scenario"""
    (report,) = results.glob(f"{scenario}-*/checks.json")
    checks = json.loads(report.read_text())
    assert [check for check in checks if check["status"] in ("FAILURE", "WARNING")] == []
    assert any(check["status"] == "SUCCESS" for check in checks)


def test_no_scenario_is_forgotten(results):
    """each scenario of the suite is either run or explained"""
    assert {path.stem for path in results.glob("*.started")} == {*SCENARIOS, *NOT_APPLICABLE}
