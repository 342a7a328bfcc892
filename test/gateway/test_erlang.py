"""Erlang functions as tools, including node failures.

Official clients connect to three erlmcp nodes, each of which has a link to one Erlang node.
"""

import json
import os
import shutil
import subprocess
import threading
import urllib.request

import pytest

from busy import outcome
from lab import COOKIE, TOP, wait_until
from mcp import PORT, Client, Tools

EXAMPLE = os.path.join(TOP, "examples", "calculator.erl")
NAMES = {"echo", "steps", "crash", "deep", "big", "wait", "waits"}


class Beam:
    """An Erlang node that loads the module in `file` and calls MODULE:FUNCTION(ErlmcpNode)."""

    def __init__(self, lab, file, function, *options):
        if shutil.which("erl") is None or shutil.which("erlc") is None:
            pytest.skip("Erlang is not installed")
        module = os.path.basename(file).removesuffix(".erl")
        subprocess.run(
            ["erlc", "-o", lab.directory, os.path.join(TOP, "test", "lab", "programs", file)],
            check=True,
        )
        # Run on the host of node 1 and register the tools there.
        node = lab.nodes[0]
        name = node.name.replace("erlmcp", f"{module}-{function}-")
        self.process = subprocess.Popen(
            [
                "erl",
                "-noinput",
                "-name",
                name,
                "-setcookie",
                COOKIE,
                "-pa",
                lab.directory,
                *options,
                "-eval",
                f"io:put_chars([atom_to_list({module}:{function}('{node.name}')), 10])",
            ],
            stdout=subprocess.PIPE,
            stderr=subprocess.STDOUT,
            text=True,
            env={**os.environ, **lab.fabric.settings, "ERL_CRASH_DUMP": "/dev/null"},
        )
        output = self.process.stdout.readline()
        if output != "ok\n":
            self.kill()
            raise AssertionError(output + self.process.stdout.read())

    def kill(self):
        self.process.kill()
        self.process.wait()

    def __enter__(self):
        return self

    def __exit__(self, *_):
        self.kill()


class Session:
    """A minimal MCP client of one node that lists tools and records notifications."""

    def __init__(self, lab, node):
        self.url = f"http://{lab.fabric.address(node.host)}:{PORT}/mcp"
        self.headers = {
            "Content-Type": "application/json",
            "Accept": "application/json, text/event-stream",
        }
        self.notifications = []
        self.last = 0  # ID of the last request
        with self.post("initialize", protocolVersion="2025-11-25", capabilities={}) as response:
            self.headers["Mcp-Session-Id"] = response.headers["Mcp-Session-Id"]

    def post(self, method, **params):
        message = {"jsonrpc": "2.0", "method": method, "params": params}
        if not method.startswith("notifications/"):
            self.last += 1
            message["id"] = self.last
        request = urllib.request.Request(self.url, json.dumps(message).encode(), self.headers)
        return urllib.request.urlopen(request, timeout=30)

    def names(self):
        """Return the listed tools that the Erlang node provides."""
        with self.post("tools/list") as response:
            return {tool["name"] for tool in json.load(response)["result"]["tools"]} & NAMES

    def listen(self):
        """Start recording notifications in the background."""
        stream = urllib.request.urlopen(
            urllib.request.Request(self.url, headers=self.headers), timeout=60
        )

        def read():
            with stream:
                for line in stream:
                    if line.startswith(b"data: {"):
                        self.notifications.append(json.loads(line[6:])["method"])

        threading.Thread(target=read, daemon=True).start()


def lists_tools(sessions, wanted):
    return lambda: all(session.names() == wanted for session in sessions)


@pytest.fixture
def lab():
    with Tools() as lab:
        yield lab


@pytest.mark.usefixtures("relaxed_timeouts")
def test_previous_cookie():
    """during a rotation, an Erlang node with the old cookie registers tools and is called"""
    quiet = ("-kernel", "logger_level", "critical")  # it logs each attempt with the new cookie
    with Tools(ERLANG_COOKIE="new", ERLMCP_PREVIOUS_COOKIE=COOKIE) as rotating, Beam(
        rotating, "beam.erl", "start", *quiet
    ):
        session = Session(rotating, rotating.nodes[1])
        wait_until(lists_tools([session], NAMES), 30, "another node has the tools")
        client = Client("v1", session.url)
        assert client.text(client.call("steps", steps=1)) == "done"
        client.close()


@pytest.mark.usefixtures("relaxed_timeouts")
def test_tools_follow_erlang_node_lifetime(lab):
    """tools registered at one node are available at all, survive its failure, and are removed when the Erlang node exits"""
    sessions = [Session(lab, node) for node in lab.nodes]
    sessions[2].listen()
    with Beam(lab, "beam.erl", "start") as beam:
        wait_until(lists_tools(sessions, NAMES), 30, "all nodes have the tools")
        wait_until(
            lambda: "notifications/tools/list_changed" in sessions[2].notifications,
            30,
            "the client is notified of the new tools",
        )
        Beam(lab, "beam.erl", "stay").kill()
        client = Client("v1", sessions[1].url)
        assert client.text(client.call("echo", steps=3)) == '#{<<"steps">> => 3}'
        crash = client.end(client.call("crash"))["result"]
        assert (
            crash["isError"]
            and "error: {no_such_city,bern} (request ID" in crash["content"][0]["text"]
        ), crash
        call = client.call("steps", steps=8)
        client.wait(lambda event: event.get("call") == call and event.get("progress") == 1)
        lab.nodes[0].kill9()
        assert client.text(call) == "done"
        assert client.text(client.call("steps", steps=1)) == "done"
        assert lists_tools(sessions[1:], NAMES)()
        big = client.end(client.call("big"))["result"]
        assert big["isError"] and "does not fit in 64 bits" in big["content"][0]["text"], big
        deep = client.end(client.call("deep"))["result"]
        assert (
            deep["isError"] and "exit: system_limit (request ID" in deep["content"][0]["text"]
        ), deep
        call = client.call("steps", steps=100)
        client.wait(lambda event: event.get("call") == call and event.get("progress") == 1)
        observer = Session(
            lab, lab.nodes[2]
        )  # the earlier stream may have closed during the election
        observer.listen()
        beam.kill()
        assert client.end(call)["result"]["isError"]
        wait_until(lists_tools(sessions[1:], set()), 30, "the tools are removed from all nodes")
        wait_until(
            lambda: "notifications/tools/list_changed" in observer.notifications,
            30,
            "the client is notified of the removal",
        )
        client.close()


@pytest.mark.usefixtures("relaxed_timeouts")
def test_cancellation_kills_erlang_process(lab):
    """canceling a call kills its process on the Erlang node"""
    session = Session(lab, lab.nodes[2])
    with Beam(lab, "beam.erl", "start"):
        wait_until(lists_tools([session], NAMES), 30, "the node has the tools")

        def waits():
            with session.post("tools/call", name="waits", arguments={}) as response:
                return outcome(response.read()) == "true"  # a slow response is an event stream

        with session.post("tools/call", name="wait", arguments={}):
            call = session.last
            wait_until(waits, 30, "the call is running")
            session.post("notifications/cancelled", requestId=call).close()
        wait_until(lambda: not waits(), 30, "the call has stopped")


@pytest.mark.usefixtures("relaxed_timeouts")
def test_the_example_works(lab):
    """examples/calculator.erl provides the tools that it documents"""
    with Beam(lab, EXAMPLE, "start"):
        client = Client("v1", lab.url)
        wait_until(
            lambda: client.text(client.call("sum", a=1, b=2.5)) == "3.5", 30, "the sum is returned"
        )
        assert client.text(client.call("primes", to=7)) == "[2,3,5,7]"
        client.close()
