"""Cases with official MCP clients, which have short timers of their own."""

import json
import os
import subprocess

import pytest

from lab import wait_until
from mcp import CLIENTS, CONFORMANCE_SETTINGS, FIXTURES, NODE, Client, Tools, run_conformance

STEPS = 4
INSPECTOR = os.path.join(CLIENTS, "node_modules", ".bin", "mcp-inspector")


@pytest.fixture
def lab():
    with Tools() as lab:
        yield lab


def call_and_kill_owner(version, tool, **arguments):
    """Kill the owner during a call. Return the result text and the lines that the tool wrote."""
    with Tools() as lab:
        client = Client(version, lab.url)
        call = client.call(tool, gate="open", **arguments)
        client.wait(lambda event: event.get("progress") == 1)
        victim = lab.worker()
        victim.kill9()
        lab.open_gate()
        text = client.text(call)
        again = client.text(client.call("slow", steps=1))
        written = lab.written()
        client.close()
    assert again == "done", again
    return text, written


def test_read_only_call_survives_owner_crash():
    """a read-only call completes in the same session after its owner is killed"""
    for version in ("v1", "v2"):
        text, _ = call_and_kill_owner(version, "slow", steps=STEPS)
        assert text == "done", f"{version}: {text}"


def test_inspector_survives_owner_crash():
    """the Inspector CLI prints the result after the call's owner is killed"""
    with Tools() as lab, subprocess.Popen(
        [
            NODE,
            INSPECTOR,
            "--cli",
            lab.url,
            "--transport",
            "http",
            "--method",
            "tools/call",
            "--tool-name",
            "slow",
            "--tool-arg",
            f"steps={STEPS}",
            "gate=open",
        ],
        text=True,
        stdout=subprocess.PIPE,
        stderr=subprocess.STDOUT,
    ) as inspector:
        # This load balancer does not retry, so the client needs an event ID to resume from.
        wait_until(lambda: lab.balancer.call_resumable, 30, "the response stream has started")
        lab.worker().kill9()
        lab.open_gate()
        output = inspector.communicate(timeout=60)[0]
    assert inspector.returncode == 0 and json.loads(output)["content"][0]["text"] == "done", output


def test_mutating_call_never_runs_twice():
    """a mutating call whose owner is killed runs once and reports an unknown outcome"""
    text, written = call_and_kill_owner("v1", "write", line="once")
    assert text.startswith("Outcome unknown"), text
    assert written == ["once"], written


def test_call_survives_owner_restart(lab):
    """a call completes on another node when its owner restarts"""
    client = Client("v1", lab.url)
    call = client.call("slow", steps=STEPS, gate="open")
    client.wait(lambda event: event.get("progress") == 1)
    lab.worker().restart()
    lab.open_gate()
    assert client.text(call) == "done"
    client.close()


def test_legacy_sse_client_fails_over(lab):
    """a 2024-11-05 client can call through any node and reconnects when its node dies"""
    client = Client("sse", lab.url)
    for _ in range(4):
        assert client.text(client.call("slow", steps=1)) == "done"
    for node, server in zip(lab.nodes, lab.balancer.servers):
        node.kill9()
        wait_until(lambda server=server: not server.up, 30, "the balancer marks the node down")
        node.start()
        wait_until(lambda server=server: server.up, 30, "the balancer marks the node up")
    # In-flight calls are lost with the stream, because the client reconnects without a session ID.
    wait_until(lambda: client.answers("slow", steps=1), 60, "calls succeed again")
    client.process.kill()


@pytest.mark.timing
@pytest.mark.retry_on_stall
def test_requests_without_sessions_conform():
    """the official 2026-07-28 conformance suite passes with all extensions and round-robin balancing"""
    with Tools(tools=FIXTURES, **CONFORMANCE_SETTINGS["2026-07-28"]) as lab:
        run_conformance(lab, "2026-07-28")
