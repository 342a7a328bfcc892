"""Looking into running nodes with `erlmcp-admin log-level` and `erlmcp-admin in-flight`."""

import json
import pathlib
import re

import pytest

import failover
import sse
import team
from freezer import frozen, http_thread
from gateway import Gateway
from lab import server_path, wait_until
from roaming_client import Call, RoamingClient

# Only a call that takes less than a second is sent before its outcome is stored.
OWNER_STATES = "beginning running completing( sent)? done$"
ARGUMENT = "planted-argument"  # which the tools also return

pytestmark = pytest.mark.retry_on_stall


class Cluster(Gateway):
    """Three nodes with API keys and one upstream instance, whose calls do not end while self.hold exists."""

    def __init__(self, **env):
        super().__init__(
            3,
            busy={
                "command": "python3",
                "args": [server_path("busy_server.py")],
                "prefix": "",
                "state": "user",
                "env": env,
            },
        )
        self.settings.update(team.SETTINGS)
        self.hold = pathlib.Path(self.directory, "hold")

    def in_flight(self):
        return json.loads(self.nodes[0].admin("in-flight", "--json", code=None).stdout)

    def wait_running(self, count):
        wait_until(
            lambda: [call["state"] for call in self.in_flight()["calls"]].count("running") == count,
            30,
            f"{count} calls are running",
        )

    def levels(self):
        levels = json.loads(self.nodes[0].admin("log-level", "--all", "--json", code=None).stdout)[
            "levels"
        ]
        return [levels.get(node.name) for node in self.nodes]


def start_call(user, node, tool):
    user.node = node
    return user.post("tools/call", name=tool, arguments={"tag": ARGUMENT})


def finish_call(response):
    """Wait for the result, and return the request ID."""
    assert sse.last_message(response)["result"]["content"][0]["text"] == ARGUMENT
    return response.getheader("X-Request-Id")


def transitions(node, request_id):
    return re.findall(rf"\[debug\] MCP call id={request_id} from=\w+ to=(\w+)", node.log.text())


def test_log_level():
    """the level changes on one node or all, and debug traces a call on each node without its contents"""
    with Cluster().serve("busy") as lab:
        alice = team.User(lab.nodes[0], "alice").initialize()
        before = finish_call(start_call(alice, lab.nodes[0], "write"))
        assert lab.nodes[0].admin("log-level", code=None).stdout.split() == [
            lab.nodes[0].name,
            "info",
        ]
        lab.nodes[0].admin("log-level", "error")
        lab.nodes[0].admin("log-level", "notice", "--node", lab.nodes[2].name)
        for arguments in (
            ["loud"],
            ["debug", "info"],
            ["debug", "--node"],
            ["debug", "--all", "--node", "x"],
        ):
            lab.nodes[0].admin("log-level", *arguments, code=64)
        for level in ("loud", "1"):
            assert (
                lab.nodes[0].run("erlmcp", "eval", f"erlmcp_log:set_level({level}).").returncode
                == 1
            )
        assert lab.levels() == ["error", "info", "notice"]

        lab.nodes[0].admin("log-level", "debug", "--all")
        entry_states = set()
        for entry in lab.nodes:
            traced = finish_call(start_call(alice, entry, "write"))
            wait_until(
                lambda: any(
                    re.search(OWNER_STATES, " ".join(transitions(node, traced)))
                    for node in lab.nodes
                ),
                30,
                "the owner has logged the call",
            )
            wait_until(
                lambda: transitions(entry, traced)[-1:] == ["done"],
                30,
                "the entry node has logged it",
            )
            entry_states.update(transitions(entry, traced))
        assert "forwarded" in entry_states

        lab.nodes[0].admin("log-level", "info", "--all")
        after = finish_call(start_call(alice, lab.nodes[0], "write"))
        lab.nodes[0].admin("log-level", "error", "--all")
        for node in lab.nodes:
            wait_until(
                lambda: re.search(
                    "debug to info.*Log level changed from info to error", node.log.text(), re.S
                ),
                30,
                "the log is complete",
            )
            for text in (before, after, ARGUMENT, alice.key, alice.headers["Mcp-Session-Id"]):
                assert text not in node.log.text()
        assert "erlmcp_log:set_level" in lab.nodes[0].admin("calls", "--admin", code=None).stdout


def test_calls_in_flight():
    """the calls of two users are listed at their entry nodes and owners, until they end"""
    with Cluster().serve("busy") as lab:
        alice, bob = (team.User(lab.nodes[0], name).initialize() for name in ("alice", "bob"))
        assert lab.nodes[0].admin("in-flight", code=None).stdout == "No calls are in flight.\n"
        lab.hold.touch()
        started = [
            (user, node, tool, start_call(user, node, tool))
            for user, tool in ((alice, "write"), (bob, "read"))
            for node in lab.nodes
        ]
        lab.wait_running(6)
        listing, table = lab.in_flight(), lab.nodes[0].admin("in-flight", code=None)
        assert listing["errors"] == {} and table.returncode == 0
        for user, entry, tool, response in started:
            request_id = response.getheader("X-Request-Id")
            rows = [call for call in listing["calls"] if call["request_id"] == request_id]
            (owner,) = (row["node"] for row in rows if row["state"] == "running")
            assert sorted(row["node"] for row in rows) == sorted({entry.name, owner})
            assert {(row["user"], row["upstream"], row["tool"]) for row in rows} == {
                (user.name, "busy", tool)
            }
            assert re.search(
                rf"(?m)^{request_id} +{user.name} +{owner} +running +[\d.]+ \w+ +busy +{tool}$",
                table.stdout,
            )
        ages = [call["age_ms"] for call in listing["calls"]]
        assert (
            ages == sorted(ages, reverse=True) and lab.in_flight()["calls"][0]["age_ms"] > ages[0]
        )
        for text in (ARGUMENT, alice.key, alice.headers["Mcp-Session-Id"]):
            assert text not in json.dumps(listing) + table.stdout
        lab.hold.unlink()
        for *_, response in started:
            finish_call(response)
        wait_until(lambda: lab.in_flight() == {"calls": [], "errors": {}}, 30, "no call is listed")


def test_terminal_controls():
    """an upstream cannot send controls to the operator's terminal in the name of a tool"""
    name = "evil\u009b2J\u202e"
    with Cluster(ALIAS=name).serve("busy") as lab:
        alice = team.User(lab.nodes[0], "alice").initialize()
        (listed,) = (
            tool["name"]
            for tool in alice.request("tools/list")["result"]["tools"]
            if "evil" in tool["name"]
        )
        lab.hold.touch()
        response = start_call(alice, lab.nodes[0], listed)
        lab.wait_running(1)
        assert name in [call["tool"] for call in lab.in_flight()["calls"]]
        outputs = [lab.nodes[0].admin("in-flight", code=None).stdout]
        outputs += [
            lab.nodes[0].admin(command, "--json", code=None).stdout
            for command in ("in-flight", "status", "upstreams")
        ]
        assert not [output for output in outputs if re.search("[\u009b\u202e]", output)]
        lab.hold.unlink()
        finish_call(response)


def test_call_that_waits_for_input():
    """a call that waits for its client's answer is told apart from one that waits for its upstream"""
    with failover.Cluster().serve("upstream") as lab:
        client = RoamingClient(lab)
        calls = [Call(lab, client, tool) for tool in ("block", "ask")]
        assert calls[1].next_message()["method"] == "elicitation/create"
        assert re.search(
            r"running +\d.* block\n.*running \(input\) .* ask$",
            lab.nodes[0].admin("in-flight").text,
        )


def test_failed_members():
    """both commands name a blocked or dead member, and work without a quorum and without the local node"""
    with Cluster().serve("busy") as lab:
        first, second, third = lab.nodes
        with frozen(lab, http_thread(second)):
            assert lab.in_flight()["errors"] == {second.name: "its HTTP thread is not responding"}
            lab.nodes[0].admin("log-level", "notice", "--all")
        assert lab.in_flight()["errors"] == {}
        first.kill9()
        third.kill9()
        wait_until(lambda: not second.serving(), 30, "the quorum is lost")
        for arguments in (["in-flight"], ["log-level", "debug", "--all"]):
            done = lab.nodes[0].admin(*arguments, code=None)
            assert done.returncode == 1
            assert set(re.findall(r"(\S+) did not respond", done.stderr)) == {
                first.name,
                third.name,
            }
        assert lab.levels() == [None, "debug", None]
        lab.nodes[0].admin("log-level", "debug", code=2)
