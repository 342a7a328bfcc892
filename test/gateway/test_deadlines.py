"""Calls end even if they wait for something that looks healthy to the failure detector."""

import contextlib
import http.client
import json
import pathlib

import pytest

import failover
from forwarding import ENTRY, OWNER, THIRD, Cluster, request, start_gated, text_of
from freezer import frozen, http_thread
from lab import wait_until
from roaming_client import Call, RoamingClient, assert_error
from stalls import Premise


def set_timeout(lab, seconds):
    path = pathlib.Path(lab.file)
    servers = json.loads(path.read_text(encoding="utf-8"))
    servers["mcpServers"]["upstream"]["timeout"] = seconds
    path.write_text(json.dumps(servers), encoding="utf-8")
    return lab


def fill_session(node, session):
    """Store the largest value that fits, so that not one byte is left."""
    size = 0
    for bit in range(19, -1, -1):
        output = node.eval_with_retries(
            f'erlmcp_session:put(<<"{session}">>, filler, binary:copy(<<"x">>, {size | 1 << bit})).'
        )
        size |= (output == "ok") << bit


@pytest.mark.retry_on_stall
def test_blocked_owner():
    """calls are taken over from an owner that sends heartbeats while its HTTP thread is blocked"""
    with Cluster(ERLMCP_MCP_PARTITION_GRACE="6").serve("upstream") as lab:
        client = lab.client()
        read, write = (start_gated(lab, client, tool, tool) for tool in ("read", "write"))
        with frozen(lab, http_thread(lab.nodes[OWNER])):
            lab.open_gate()
            assert text_of(
                client.listen(THIRD, request(client, THIRD, "write", name="later", size=200))
            ).startswith("LATER")
            assert any(part["text"] == "READ" for part in read.next_message()["result"]["content"])
            assert "Outcome unknown" in text_of(write.next_message())
        assert text_of(
            client.listen(OWNER, request(client, OWNER, "write", name="last", size=200))
        ).startswith("LAST")
        assert [lab.count(name) for name in ("write", "later", "last")] == [1, 1, 1]


@pytest.mark.retry_on_stall
def test_blocked_entry_node():
    """a node whose main loop is blocked closes its streams, and the client gets its result elsewhere"""
    with Cluster().serve("upstream") as lab:
        call = start_gated(lab, lab.client(), "write", "write")
        with frozen(lab, lab.nodes[ENTRY].pid()):
            lab.open_gate()
            with contextlib.suppress(Premise, http.client.IncompleteRead, ConnectionError):
                raise RuntimeError(f"an unconfirmed message was sent: {call.next_message()}")
            lab.wait_failover(lab.nodes[ENTRY])
            call.resume(THIRD)
            assert text_of(call.next_message()) == "WRITE"
        assert lab.count("write") == 1


@pytest.mark.retry_on_stall
def test_call_held_by_a_drain():
    """a call that a node holds near the end of its drain for longer than its timeout is rejected, and never runs"""
    with set_timeout(Cluster(ERLMCP_MCP_PARTITION_GRACE="1", ERLMCP_DRAIN_TIMEOUT="30"), 5).serve(
        "upstream"
    ) as lab:
        client = lab.client()
        running = Call(lab, client, "write", ENTRY, name="running", gate="open", progress=True)
        lab.wait_event("running")
        assert lab.nodes[OWNER].run("erlmcp-admin", "drain", "--no-wait").returncode == 0
        wait_until(lambda: lab.leader() != lab.nodes[OWNER], 30, "another node leads")
        running.resume(ENTRY)  # a change of leader may have closed the stream
        assert_error(
            client.listen(THIRD, request(client, THIRD, "write", name="held")),
            -32000,
            "did not run",
        )
        lab.open_gate()
        assert text_of(running.next_message()) == "RUNNING"
        assert text_of(
            client.listen(THIRD, request(client, THIRD, "write", name="moved", size=200))
        ).startswith("MOVED")
        assert lab.count("held") == 0


@pytest.mark.retry_on_stall
def test_takeover_in_a_full_session():
    """a call ends if its owner fails and its session has no room for the takeover"""
    with Cluster(ERLMCP_MCP_PARTITION_GRACE="1", ERLMCP_SESSION_BYTES_MAX="1M").serve(
        "upstream"
    ) as lab:
        lab.client()
        client = RoamingClient(lab)  # it has no earlier journal to evict
        call = Call(lab, client, "write", OWNER, name="write", gate="open")
        lab.wait_event("write")
        fill_session(lab.nodes[ENTRY], client.headers["Mcp-Session-Id"])
        lab.nodes[OWNER].kill9()
        lab.wait_failover(lab.nodes[OWNER])
        call.resume(ENTRY)
        text = text_of(call.next_message())
        assert text.startswith("Outcome unknown") and "session_bytes_max" in text, text


@pytest.mark.retry_on_stall
def test_unanswered_elicitation_after_two_failures():
    """a call that keeps its last attempt for its user's answer still times out"""
    with set_timeout(failover.Cluster(), 5).serve("upstream") as lab:
        call = Call(lab, RoamingClient(lab), "ask")
        assert call.next_message()["method"] == "elicitation/create"
        for attempt in (1, 2):
            lab.wait_count("ask", attempt)
            lab.crash()
            call.resume()
        assert "asked the user for input and got no answer within the timeout of 5 s" in text_of(
            call.next_message()
        )
