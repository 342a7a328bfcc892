"""Unmodified stdio upstreams behind the gateway. See doc/reference/servers.md."""

import glob
import json
import os
import re
import signal
import subprocess
import tempfile

import pytest

import real_servers
from everything import EVERYTHING, compare
from gateway import ERLMCP, SERVER, Gateway, processes, python
from lab import Lab, wait_until
from mcp import CLIENTS, NODE, Client
from official_clients import check_load
from stalls import premise
from stdio_client import StdioClient


def test_upstream_is_proxied_transparently():
    """elicitation, roots and notifications are relayed, and clients do not share upstream state"""
    with Gateway(good=python("good", prefix="", forwardRoots=True)).serve("good") as lab:
        one, two = lab.stdio_client(), lab.stdio_client()
        assert one.call("remember", word="a") == "a"
        assert two.call("remember", word="b") == "b"
        assert one.call("remember", word="c") == "a c"
        assert one.call("greet") == "Hello, Ada"
        assert "file:///here" in one.call("folders")
        one.request("resources/subscribe", uri="words://good")
        assert one.call("slow") == "done"
        one.notified("resources/updated")
        assert one.call("grow") == "done"
        one.notified("tools/list_changed")
        assert ["grown" in str(client.request("tools/list")) for client in (one, two)] == [
            True,
            False,
        ]
        one.close()
        assert two.call("remember", word="d") == "b d"
        two.close()


def test_elicitation_outlives_concurrent_call():
    """a pending elicitation survives the completion of another call from the same client"""
    with Gateway(crosses=python("crosses", prefix="")).serve("crosses") as lab:
        client = lab.stdio_client()
        client.send(id="greet", method="tools/call", params={"name": "greet"})
        assert client.call("slow") == "done"
        assert (
            client.wait_message(lambda message: message.get("id") == "greet")["result"]["content"][
                0
            ]["text"]
            == "Hello, Ada"
        )
        client.close()


def test_shared_state_and_tool_filter():
    """a shared upstream has one state and cannot elicit, and filtered tools cannot be listed or called"""
    shared = python("good", state="shared", tools=["remember", "gr*", "!grow"], prefix="a.")
    with Gateway(all=shared, long=python("good", tools=["greet"], prefix="x" * 40)).serve(
        "all", "long"
    ) as lab:
        one, two = lab.stdio_client(), lab.stdio_client()
        assert [tool["name"] for tool in one.request("tools/list")["result"]["tools"]] == [
            "a.greet",
            "a.remember",
            "x" * 40 + "greet",
        ]
        assert one.call("a.remember", word="a") == "a"
        assert two.call("a.remember", word="b") == "a b"
        assert "Method not found" in one.call("a.greet")
        assert one.call("a.slow") == "Unknown tool"
        one.close()
        two.close()


def test_official_clients():
    """official clients with and without sessions get progress, elicitation and a single upstream process"""
    with Gateway(good=python("good", prefix="")).serve("good") as lab, Serve(
        "--state", "user"
    ) as local:
        for version, url in (("v1", lab.url), ("negotiating", lab.url), ("sessionless", local.url)):
            client = Client(version, url)
            assert "slow" in client.tools()
            call = client.call("slow")
            client.wait(
                lambda event, call=call: event.get("call") == call and event.get("progress") == 3
            )
            assert client.text(call) == "done"
            call = client.call("greet")
            client.wait(lambda event: "question" in event)
            client.answer(name="Ada")
            assert client.text(call) == "Hello, Ada"
            assert client.text(client.call("remember", word="a")) == "a"
            assert client.text(client.call("remember", word="b")) == "a b"
            client.close()


def test_responses_match_direct_connection():
    """server-everything responds identically through the gateway and directly"""
    if not os.path.exists(EVERYTHING):
        pytest.skip("server-everything is not installed: tools/deps/node.sh")
    with Gateway(
        all={"command": NODE, "args": [EVERYTHING], "prefix": "", "forwardRoots": True}
    ).serve("all") as lab:
        compare(lab)


def test_well_known_servers():
    """the filesystem, memory, time and thinking servers return the same results through the gateway"""
    if not real_servers.installed():
        pytest.skip("the servers are not installed: tools/deps/node.sh")
    with tempfile.TemporaryDirectory() as directory:
        os.mkdir(os.path.join(directory, "empty"))
        entries = real_servers.servers(directory)
        expected, actual = real_servers.answers(directory, entries), []
        with Gateway(**entries).serve(*entries) as lab:
            proxied = lab.stdio_client()
            for call in expected:
                actual.append(
                    {**call, "result": proxied.request("tools/call", **call["params"])["result"]}
                )
            proxied.close()
    assert actual == expected, [
        (one, other) for one, other in zip(actual, expected) if one != other
    ]


def test_upstream_failures_are_isolated():
    """each faulty upstream produces a specific error, and a healthy upstream is unaffected"""
    bad = {
        "crashes": python("crashes"),
        "silent": python("silent", timeout=1),
        "garbage": python("garbage"),
        "floods": python("floods"),
        "missing": {"command": "there-is-no-such-program"},
        "leaves": {"command": "sh", "args": ["-c", "echo why >&2; exit 7"]},
    }
    with Gateway(good=python("good"), **bad).serve("good", "crashes", "silent") as lab:
        client = lab.stdio_client()
        assert client.call("good_remember", word="a") == "a"
        for _ in range(4):
            text = client.call("crashes_remember", word="a")
            assert re.search(r"crashes: exited with status 3 after [0-9]+ ms", text), text
            assert "out of luck" not in text
        assert "Outcome unknown" in client.call("silent_remember", word="a")
        assert client.call("silent_slow") == "silent: no response within 1 s"
        assert client.call("good_remember", word="b") == "a b"
        for name, reason in (
            ("missing", "there-is-no-such-program: no such program"),
            ("leaves", "exited with status 7 after [0-9]+ ms: why"),
            ("garbage", "server output is not valid JSON-RPC"),
        ):
            wait_until(
                lambda name=name, reason=reason: lab.log.grep(f"MCP server {name}: .*{reason}"),
                10,
                f"{name}: {reason}",
            )
        assert client.call("good_remember", word="c") == "a b c"
        client.close()


def test_upstream_restart_is_reported_to_client():
    """a read-only call is retried after its process is killed, and the state loss is reported once"""
    with Gateway(good=python("good", prefix="")).serve("good") as lab:
        client = lab.stdio_client()
        assert client.call("remember", word="a") == "a"
        gate = os.path.join(lab.directory, "gate")
        client.number += 1
        client.send(
            id=client.number,
            method="tools/call",
            params={"name": "slow", "arguments": {"gate": gate}, "_meta": {"progressToken": 1}},
        )
        client.notified("progress")
        for pid in processes(SERVER, lab):
            os.kill(pid, signal.SIGKILL)
        os.mkdir(gate)
        result = client.wait_message(lambda message: message.get("id") == client.number)["result"]
        assert [part["text"][:37] for part in result["content"]] == [
            "done",
            'Note: the server "good" was restarted',
        ], result
        assert client.call("remember", word="b") == "b"
        client.close()


def test_a_session_outlives_its_node():
    """a read-only call fails over within the same session when its owner is killed"""
    with Gateway(3, good=python("good", prefix="")).serve("good") as lab:
        client = lab.stdio_client()
        client.send(
            id="slow", method="tools/call", params={"name": "slow", "_meta": {"progressToken": 1}}
        )
        with open(
            f"/proc/{client.notified('progress')['params']['message']}/stat", encoding="utf-8"
        ) as stat:
            parent = int(stat.read().split()[3])
        next(node for node in lab.nodes if node.pid() == parent).kill9()
        result = client.wait_message(lambda message: message.get("id") == "slow")["result"]
        assert result["content"][0]["text"] == "done", result
        client.close()


def test_upstreams_exit_with_their_node():
    """stopping or killing a node ends its upstreams and their children, even those that ignore signals"""
    for end, code in (("stop", 0), ("kill9", -signal.SIGKILL)):
        with Gateway(silent=python("silent"), forks=python("forks")).serve(
            "silent", "forks"
        ) as lab:
            assert len(processes("trap", lab)) == 1 and len(processes(SERVER, lab)) == 2
            client = lab.stdio_client()
            client.send(id=9, method="tools/call", params={"name": "silent_slow"})
            client.send(
                id=10,
                method="tools/call",
                params={"name": "forks_slow", "_meta": {"progressToken": 1}},
            )
            client.notified("progress")
            assert (
                lab.nodes[0].stop(drain=False) if end == "stop" else lab.nodes[0].kill9()
            ) == code
            wait_until(
                lambda lab=lab: not processes("", lab), 10, f"all processes have exited after {end}"
            )
            client.process.kill()
            client.process.wait()


class Serve(subprocess.Popen):
    """Runs `erlmcp serve` with the test upstream, and checks that it cleans up on exit."""

    def __init__(self, *words):
        self.directory = tempfile.TemporaryDirectory()
        self.written = os.path.join(self.directory.name, "written.txt")
        super().__init__(
            [ERLMCP, "serve", *words, "--", "python3", SERVER, "writes", self.written],
            text=True,
            env={**os.environ, "TMPDIR": self.directory.name},
            stdout=subprocess.PIPE,
            stderr=subprocess.PIPE,
        )
        self.url = self.stdout.readline().split()[-1]
        line = self.wait_message("6 tools")
        assert re.match(r"[0-9T:.-]+Z \[notice\] MCP server ", line), line

    def wait_message(self, words):
        """Return the next stderr line that contains `words`, skipping others such as stall warnings."""
        for line in self.stderr:
            print(line, end="")  # for the report of a failure
            if words in line:
                return line
        raise AssertionError(f"serve exited before it printed {words!r}")

    def admin(self, *words):
        """Return the output of erlmcp-admin, which is given only TMPDIR to find this instance."""
        return subprocess.run(
            [ERLMCP + "-admin", *words],
            text=True,
            capture_output=True,
            check=False,
            env={**os.environ, "TMPDIR": self.directory.name},
        ).stdout

    def lines(self):
        """Return the lines that the upstream has written."""
        try:
            with open(self.written, encoding="utf-8") as file:
                return file.read().split()
        except FileNotFoundError:
            return []

    def left(self):
        """Return the remaining processes (found by their output file argument) and temporary directories."""
        found = subprocess.run(
            ["pgrep", "-f", self.written], stdout=subprocess.PIPE, text=True, check=False
        ).stdout.split()
        return found + [name for name in os.listdir(self.directory.name) if name != "written.txt"]

    def __exit__(self, *what):
        os.set_blocking(self.stderr.fileno(), False)
        print((self.stderr.buffer.read() or b"").decode(errors="replace"))
        self.kill()
        super().__exit__(*what)
        wait_until(lambda: not self.left(), 30, "no processes or directories remain")
        self.directory.cleanup()


def test_serve_command():
    """`erlmcp serve -- COMMAND` with one or three nodes prints its URL, serves unprefixed tools and cleans up"""
    for words in ((), ("--nodes", "3")):
        with Serve(*words) as serve:
            client = StdioClient(ERLMCP, "stdio", "--connect", serve.url)
            assert (result := client.call("remember", word="a")) == "a", result
            client.close()
            nodes = 3 if words else 1
            wait_until(
                lambda serve=serve, nodes=nodes: serve.admin("upstreams").count("\n  serve-")
                == nodes,
                60,
                "erlmcp-admin finds every node",
            )
            serve.send_signal(signal.SIGINT)
            assert serve.wait(timeout=30) == 0


@pytest.mark.parametrize("nodes", ["1", "3"])
def test_serve_with_an_invalid_file(tmp_path, nodes):
    """`erlmcp serve` prints no URL if the nodes reject the servers file"""
    (tmp_path / "servers.json").write_text("{")
    done = subprocess.run(
        [ERLMCP, "serve", "--nodes", nodes, "--config", tmp_path / "servers.json"],
        text=True,
        capture_output=True,
        timeout=60,
        check=False,
    )
    assert done.returncode == 78
    assert "servers.json, line 1" in done.stderr
    assert done.stdout == ""


def test_restart_beside_serve():
    """`erlmcp restart` neither starts a second node beside `erlmcp serve` nor replaces one of its nodes"""
    with Serve() as serve, tempfile.TemporaryDirectory() as home:

        def run(*words):
            return subprocess.run(
                [ERLMCP, *words],
                text=True,
                capture_output=True,
                check=False,
                cwd=home,
                env={"TMPDIR": serve.directory.name, "HOME": home, "ERLMCP_ROOT": home},
            )

        (data_dir,) = glob.glob(os.path.join(serve.directory.name, "erlmcp-serve-*", "1"))
        pid = run("pid").stdout
        try:
            for words in ("restart",), ("restart", "--data-dir", data_dir), ("stop",):
                result = run(*words)
                assert result.returncode != 0 and "Ctrl-C" in result.stderr, (words, result)
            assert pid.strip().isdigit() and run("pid").stdout == pid
        finally:
            run("stop")


def test_restart_in_directory_named_like_serve():
    """a permanent node is not mistaken for `erlmcp serve` because of the name of its data directory"""
    with Lab(1, mode="loopback") as lab:
        node = lab.nodes[0]
        node.data = os.path.join(lab.directory, "erlmcp-serve-production")
        try:
            for command in "start", "restart":
                result = node.run("erlmcp", command)
                assert result.returncode == 0, (command, result)
        finally:
            node.run("erlmcp", "stop")


@pytest.mark.retry_on_stall
@pytest.mark.default_timeouts
def test_session_clients_survive_node_failures():
    """killing each node of `erlmcp serve --nodes 3` under load causes no client errors or duplicate execution"""
    kill_nodes_under_load("session", "--negotiate")


@pytest.mark.retry_on_stall
@pytest.mark.default_timeouts
def test_sessionless_clients_survive_node_failures():
    """each node of `erlmcp serve --nodes 3 --state user` is killed while half of the clients use 2026-07-28"""
    kill_nodes_under_load("user", "--no-elicitation")  # prompts of overlapping clients are rejected


def kill_nodes_under_load(state, load_option):
    if not os.path.exists(NODE):
        pytest.skip("the official clients are not installed: tools/deps/node.sh")
    clients = 6
    with Serve("--nodes", "3", "--state", state) as serve, subprocess.Popen(
        [NODE, "load.mjs", serve.url, str(clients), load_option],
        cwd=CLIENTS,
        text=True,
        stdin=subprocess.PIPE,
        stdout=subprocess.PIPE,
    ) as load:
        actual = iter(
            serve.stdout.readline, "The node restarts automatically and keeps its data.\n"
        )
        pids = [int(line.split()[2]) for line in actual if "kill -9" in line]

        def kill(number):
            os.kill(pids[number - 1], signal.SIGKILL)
            serve.wait_message(f"node {number} exited (Killed); restarting")
            serve.wait_message(f"node {number} is back: kill -9 ")

        wait_until(serve.lines, 30, "clients call")
        kill(1)
        written = len(serve.lines())
        kill(2)
        # A call that loses three nodes fails by design, so let those that lost the first one finish.
        wait_until(
            lambda: len({line.split("-")[0] for line in serve.lines()[written:]}) == clients,
            60,
            "every client has made a mutating call since the first kill",
        )
        kill(3)
        load.stdin.close()
        counts, lines = json.loads(load.stdout.read()), serve.lines()
        check_load(counts, lines)
        assert len(pids) == 3 and all(
            "Call failed after 3 attempts" in error for error in counts["errors"]
        ), counts
        assert all("outcome unknown" in error for error in counts["failed"]), counts
        assert (
            counts["write"] - counts["unknown"]
            <= len(lines)
            <= counts["write"] + len(counts["failed"])
        ), (counts, lines)
        premise(not counts["errors"], counts)  # a node that a stall fences also costs an attempt
