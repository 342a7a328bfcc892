"""Stateful upstreams on three nodes: each client has one instance, regardless of its entry node."""

import json
import os
import select
import signal

import pytest

import sse
from diagnostics import alarms_of
from disks import FrozenDisks
from gateway import SERVER, BridgedGateway, Gateway, processes, python, rewrite
from lab import Log, wait_until
from mcp import CLIENTS, NODE, run_conformance
from roaming_client import RoamingClient
from stalls import premise


def parent(pid):
    with open(f"/proc/{pid}/stat", encoding="utf-8") as stat:
        return int(stat.read().split()[3])


@pytest.fixture
def lab():
    with Gateway(3, good=python("good", prefix="")).serve() as lab:
        # An instance runs on the entry node only if the upstream has started there.
        wait_until(
            lambda: all(node.log.grep("MCP server good: [0-9]+ tool") for node in lab.nodes),
            60,
            "good is up",
        )
        yield lab


def test_all_nodes_route_to_one_instance(lab):
    """calls at any node reach the same instance, and progress and elicitation are relayed between nodes"""
    one, two = RoamingClient(lab), RoamingClient(lab, "2025-06-18")
    assert one.texts(0, "remember", word="a") == ["a"]
    assert two.texts(1, "remember", word="x") == ["x"]
    for node, words in ((1, "a b"), (2, "a b c"), (0, "a b c d"), (1, "a b c d e")):
        assert one.texts(node, "remember", word=words[-1]) == [words]
    for client in (one, two):
        for node in range(3):
            client.received.clear()
            assert client.texts(node, "slow") == ["done"]
            progress = [
                message["params"]["progress"]
                for message in client.received
                if "progress" in message.get("params", {})
            ]
            assert progress == sorted(progress) and progress[-1:] == [3], (node, progress)
            assert client.texts(node, "greet") == ["Hello, Ada"]
    assert two.texts(2, "remember", word="y") == ["x y"]

    def forwarded(node, method, **params):
        with one.request(node, method, **params) as response:
            one.listen(node, response)
            return response.getheader("Erlmcp-Forwarded")

    for call in {"name": "remember", "arguments": {"word": "f"}}, {"name": "greet"}:
        answers = [forwarded(node, "tools/call", **call) for node in range(3)]
        assert sorted(answers) == ["no", "yes", "yes"], call
    assert forwarded(0, "tools/list") is None


def test_older_versions_resume(lab):
    """before 2025-11-25, every event of a call has an ID and a message, and another node resumes the stream"""
    for version in ("2025-03-26", "2025-06-18"):
        client = RoamingClient(lab, version)
        assert client.texts(0, "remember", word="a") == ["a"]
        gate = os.path.join(lab.directory, f"gate-{version}")
        with client.request(
            1, "tools/call", name="slow", arguments={"gate": gate}, _meta={"progressToken": 1}
        ) as broken:
            first = next(sse.events(broken))
        assert (
            json.loads(first["data"])["method"].startswith("notifications/") and "id" in first
        ), first
        resumed = client.at(2).resume(first["id"])
        os.mkdir(gate)
        assert client.listen(2, resumed)["result"]["content"][0]["text"] == "done"


def test_elicitation_avoids_disconnected_call():
    """after a client disconnects from one call, an elicitation is delivered on its next call"""
    with Gateway(3, crosses=python("crosses", prefix="")).serve("crosses") as lab:
        client = RoamingClient(lab)
        dropped = client.request(
            0, "tools/call", name="slow", arguments={}, _meta={"progressToken": 1}
        )
        assert any(
            b"progress" in line for line in dropped
        )  # the call is journaled and survives the disconnect
        dropped.close()
        assert client.texts(0, "greet") == ["Hello, Ada"]


@pytest.mark.retry_on_stall
def test_calls_wait_for_confirmation():
    """neither a read-only nor a mutating call reaches its upstream before a quorum confirms the session"""
    with Gateway(3) as lab:
        calls = Log(os.path.join(lab.directory, "calls"))
        with open(lab.file, "w", encoding="utf-8") as file:
            json.dump(
                {
                    "mcpServers": {
                        "notes": python("notes", args=[SERVER, "notes", calls.path], prefix="")
                    }
                },
                file,
            )
        lab.serve("notes")
        for version in ("2025-11-25", "2025-06-18"):
            client = RoamingClient(lab, version)
            assert client.texts(0, "remember", word="a") == ["a"]
            client.request(1, "logging/setLevel", level="warning").read()
            mark = calls.mark()
            for node in lab.nodes[1:]:
                node.pause()
            posts = [
                client.post(
                    0,
                    {
                        "id": name,
                        "method": "tools/call",
                        "params": {"name": name, "arguments": {"word": "b"}},
                    },
                )
                for name in ("remember", "look")
            ]
            write, look = posts
            readable = select.select([post.sock for post in posts], [], [], 0.2)[0]
            assert not calls.grep(".", since=mark)
            early = [post.getresponse().status for post in posts if post.sock in readable]
            assert all(status == 503 for status in early), f"responses without a quorum: {early}"
            premise(not early, "the node was fenced before its peers resumed")
            for node in lab.nodes[1:]:
                node.cont()
            assert client.listen(0, look.getresponse())["result"]["content"][0]["text"] == "done"
            assert client.listen(0, write.getresponse())["result"]["content"][0]["text"] == "a b"
            assert [
                one["params"]["level"]
                for one in client.received
                if one.get("method") == "notifications/message"
            ] == ["error"]
            assert sorted(calls.grep(".", since=mark)) == ["look", "remember"]


def frozen_gateway(**settings):
    """Return three nodes with one upstream, on file systems that can be frozen."""
    lab = FrozenDisks(mode="loopback")
    lab.settings.update(
        settings, ERLMCP_MCP_SERVERS_FILE=os.path.join(lab.directory, "servers.json")
    )
    with open(lab.settings["ERLMCP_MCP_SERVERS_FILE"], "w", encoding="utf-8") as file:
        json.dump({"mcpServers": {"good": python("good", prefix="")}}, file)
    return lab


def test_operations_with_frozen_disk():
    """evaluation and reload work while a frozen disk blocks all storage threads, and no stale backup is written"""
    with frozen_gateway(UV_THREADPOOL_SIZE="1") as lab:
        lab.wait_listed("good")
        frozen = lab.follower()
        wait_until(lambda: frozen.wait_status().get("revision"), 60, "the file is adopted")
        lab.freeze_disk(frozen)
        lab.wait_put(lab.others(frozen)[0], 1)
        wait_until(
            lambda: "disk_hangs" in alarms_of(frozen, frozen), 60, "the disk alarm is raised"
        )
        assert frozen.eval("1 + 1.") == "2"
        backup = os.path.join(lab.directory, "backup")
        assert "no backup was written" in frozen.admin("backup", backup, code=1).output
        with open(lab.settings["ERLMCP_MCP_SERVERS_FILE"], "w", encoding="utf-8") as file:
            file.write("{")
        wait_until(
            lambda: "edit_not_applied" in alarms_of(frozen, frozen), 30, "the changed file is read"
        )
        lab.freeze_disk(frozen, False)


@pytest.mark.retry_on_stall
def test_owner_with_frozen_disk():
    """a reachable owner with a frozen disk rejects requests, and its instance fails over"""
    with frozen_gateway() as lab:
        lab.wait_listed("good")
        client, frozen = RoamingClient(lab), lab.follower()
        frozen_index, other = lab.nodes.index(frozen), lab.nodes.index(lab.others(frozen)[0])
        assert client.texts(frozen_index, "remember", word="a") == ["a"]
        lab.freeze_disk(frozen)

        def refuses():  # true once the node's in-memory backlog is full
            lab.write_large_values()
            return "disk not accepting writes on this node" in str(lab.get(frozen))

        wait_until(refuses, 60, f"{frozen} refuses")
        assert client.request(frozen_index, "tools/list").status == 503
        texts = client.texts(other, "remember", word="b")
        assert texts[0] == "b" and texts[1].startswith(
            'Note: the server "good" was restarted'
        ), texts
        lab.freeze_disk(frozen, False)
        wait_until(lambda: client.is_ready(frozen_index), 60, f"{frozen} has caught up")
        assert client.texts(frozen_index, "remember", word="c") == ["b c"]


def test_reload_changes_state_setting(lab):
    """sessions continue and close cleanly across reloads between the `state` values"""
    kept = RoamingClient(lab)
    for number, state in enumerate(
        ("shared", "cluster", "session", "cluster", "shared", "session"), 1
    ):
        deleted = RoamingClient(lab)
        assert deleted.texts(0, "remember", word="a")[0].endswith("a")
        rewrite(lab, good=python("good", prefix="", state=state))
        wait_until(
            lambda number=number: all(
                len(node.log.grep('"state" changed')) == number for node in lab.nodes
            ),
            30,
            f"all nodes apply state {state}",
        )
        assert kept.texts(0, "remember", word="b")[0] == "b"
        connection = deleted.at(0).transmit("DELETE")
        assert connection.getresponse().status < 300
        assert kept.texts(0, "remember", word="c") == ["b c"]
        assert kept.texts(1, "remember", word="d")[0] == (
            "d" if state == "shared" else "b c d"
        ), state
    assert [node.stop() for node in lab.nodes] == [0, 0, 0]


@pytest.mark.retry_on_stall
def test_owner_failure(lab):
    """after its owner is killed, an instance restarts on one other node and the restart is reported once"""
    client = RoamingClient(lab)
    assert client.texts(0, "remember", word="a") == ["a"]
    assert client.texts(1, "remember", word="b") == ["a b"]
    lab.nodes[0].kill9()
    texts = client.texts(1, "remember", word="c")
    assert texts[0] == "c" and texts[1].startswith('Note: the server "good" was restarted'), texts
    assert client.texts(2, "remember", word="d") == ["c d"]
    lab.nodes[0].start()
    lab.wait_serving()
    assert client.texts(0, "remember", word="e") == ["c d e"]


@pytest.mark.retry_on_stall
def test_subscriptions_outlive_the_node(lab):
    """a resource subscription survives failover and is delivered on a stream at a third node"""
    client = RoamingClient(lab)
    client.listen(1, client.request(1, "resources/subscribe", uri="words://good"))
    assert client.texts(0, "slow") == ["done"]
    owner = next(
        node
        for node in lab.nodes
        for pid in processes("mcp_server.py", lab)
        if parent(pid) == node.pid() and client.has_progress_from(pid)
    )
    owner.kill9()
    survivors = [number for number, node in enumerate(lab.nodes) if node is not owner]
    with client.stream(survivors[0]) as stream:
        assert any(b"resources/updated" in line for line in stream), "for the time without a stream"
        assert client.texts(survivors[1], "slow")[0] == "done"
        assert any(b"resources/updated" in line for line in stream)


@pytest.mark.retry_on_stall
def test_cluster_singleton():
    """state "cluster" runs one process for all clients and nodes, which fails over when its owner is killed"""
    with Gateway(3, good=python("good", prefix="", state="cluster")).serve() as lab:
        one, two = RoamingClient(lab), RoamingClient(lab)
        for node in range(3):
            wait_until(
                lambda node=node: "remember" in one.tools(node), 60, f"node {node} lists the tools"
            )
        assert one.texts(0, "remember", word="a") == ["a"]
        assert two.texts(1, "remember", word="b") == ["a b"]
        assert one.texts(2, "remember", word="c") == ["a b c"]
        (process,) = processes("mcp_server.py", lab)
        owner = next(node for node in lab.nodes if node.pid() == parent(process))
        owner.kill9()
        wait_until(
            lambda: len(processes("mcp_server.py", lab)) == 1, 60, "another node runs the upstream"
        )
        survivors = [number for number, node in enumerate(lab.nodes) if node is not owner]
        assert one.texts(survivors[0], "remember", word="d") == ["d"]
        assert two.texts(survivors[1], "remember", word="e") == ["d e"]
        owner.start()
        for number, node in enumerate(lab.nodes):
            lab.wait_serving()
            node.kill9()
            node.start()
            wait_until(lambda number=number: one.is_ready(number), 60, f"node {number} is ready")
            assert "remember" in one.tools(number)


def test_singleton_never_runs_twice():
    """a stalled owner's process is stopped before its replacement starts, and is not restarted when the owner resumes"""
    with Gateway(3, good=python("good", prefix="", state="cluster")).serve() as lab:
        client = RoamingClient(lab)
        for node in range(3):
            wait_until(
                lambda node=node: "remember" in client.tools(node),
                60,
                f"node {node} lists the tools",
            )
        (first,) = processes("mcp_server.py", lab)
        owner = next(node for node in lab.nodes if node.pid() == parent(first))
        survivors = [number for number, node in enumerate(lab.nodes) if node is not owner]
        assert client.texts(survivors[0], "remember", word="a") == ["a"]
        seen = []

        def another():
            seen.append(processes("mcp_server.py", lab))
            return seen[-1] and seen[-1] != [first]

        os.kill(owner.pid(), signal.SIGSTOP)
        wait_until(another, 60, "another node runs the upstream")
        assert client.texts(survivors[1], "remember", word="b") == ["b"]
        os.kill(owner.pid(), signal.SIGCONT)
        wait_until(
            lambda: owner.log.grep("good: restarting because this node paused for [0-9]+ ms"),
            60,
            "the log names the pause",
        )
        lab.wait_serving()
        assert client.texts(lab.nodes.index(owner), "remember", word="c") == ["b c"]
        assert all(len(pids) <= 1 for pids in seen + [processes("mcp_server.py", lab)]), seen


def test_gateway_preserves_conformance():
    """a conforming upstream passes the conformance suite with requests spread across the nodes"""
    server = {
        "command": NODE,
        "args": [os.path.join(CLIENTS, "conforming.mjs"), "stdio"],
        "prefix": "",
    }
    if not os.path.exists(NODE):
        pytest.skip("the official SDK is not installed: tools/deps/node.sh")
    with Gateway(3, conforming=server).serve("conforming") as lab:
        run_conformance(lab, "2025-11-25")


def test_upstream_status_is_reported():
    """`erlmcp-admin upstreams` and the metrics report upstream health on each node"""
    bad, missing = {"command": "sh", "args": ["-c", "echo why >&2; exit 7"]}, {
        "command": "no-such-program"
    }
    with BridgedGateway(3, good=python("good"), bad=bad, missing=missing).serve("good") as lab:
        result = wait_until(
            lambda: (
                lambda run: run
                if run.stdout.count("failed") == 6 and "starting" not in run.stdout
                else None
            )(lab.nodes[0].run("erlmcp-admin", "upstreams")),
            60,
            "all nodes report the failures",
        )
        assert result.returncode == 1
        assert (
            result.stdout.count(" up ") == 3 and "good 1: 5 tools" in result.stdout
        ), result.stdout
        assert (
            "exited with status 7 after" in result.stdout and "why" in result.stdout
        ), result.stdout
        assert (
            result.stdout.count("no-such-program: no such program in this node's PATH") == 3
        ), result.stdout
        wait_until(
            lambda: "ALARM upstream down: "
            in lab.nodes[1].run("erlmcp-admin", "cluster", "status").stdout,
            30,
            "the alarm is raised",
        )
        metrics = lab.nodes[1].run("erlmcp-admin", "metrics", "upstream").stdout
        assert (
            'erlmcp_upstream_up{server="good"} 1' in metrics
            and 'erlmcp_upstream_up{server="bad"} 0' in metrics
        ), metrics


def test_version_mismatch_is_reported():
    """the log and `erlmcp-admin upstreams` report upstream versions that differ between nodes"""
    with BridgedGateway(3, updates=python("updates")).serve("updates") as lab:
        wait_until(
            lambda: any(
                node.log.grep(
                    r"MCP server updates: upstream version mismatch \([0-9]+ and [0-9]+\)"
                )
                for node in lab.nodes
            ),
            60,
            "the mismatch is logged",
        )
        wait_until(
            lambda: "Versions differ between nodes"
            in lab.nodes[0].run("erlmcp-admin", "upstreams").stdout,
            60,
            "the command reports the mismatch",
        )
