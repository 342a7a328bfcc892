"""The lifetime of a call: cancellation of its provider, its memory, and the failover limit."""

import json

import pytest

from failover import Cluster
from gateway import processes
from lab import wait_until
from mcp_client import HEADERS, ClientState
from roaming_client import Call, RoamingClient, assert_error

META = "io.modelcontextprotocol/"


@pytest.fixture
def lab():
    with Cluster().serve("upstream") as lab:
        yield lab


@pytest.mark.retry_on_stall
def test_changed_elicitation_cancels_the_provider(lab):
    """a restarted call sends a different elicitation: it fails, its provider is canceled, and the node stays up"""
    client = RoamingClient(lab)
    calls = [Call(lab, client, tool) for tool in ("ask_pid", "program_ask_pid")]
    for call in calls:
        assert call.next_message()["method"] == "elicitation/create"
    lab.crash()
    for call in calls:
        call.resume()
    responses = [call.next_message() for call in calls]
    lab.wait_count("canceled", 1)
    wait_until(lambda: not processes("ask_pid", lab), 30, "the program is stopped")
    for response in responses:
        assert_error(response, -32603, "requested different input")
    assert client.texts(0, "echo")[0] == "done"
    assert lab.nodes[0].stop(drain=False) == 0


def test_shutdown_with_pending_elicitations(lab):
    """a node with running calls and pending elicitations stops cleanly, and without leaks in a sanitizer build"""
    client = RoamingClient(lab)
    calls = []
    for _ in range(6):  # calls are canceled in random order
        calls += [Call(lab, client, "block"), Call(lab, client, "ask")]
        assert calls[-1].next_message()["method"] == "elicitation/create"
    assert lab.nodes[0].stop(drain=False) == 0


def test_invalid_meta_is_rejected_and_not_leaked():
    """a _meta that is not an object is rejected with -32602 before the tool runs, and memory does not grow"""
    with Cluster() as lab:
        # AddressSanitizer otherwise keeps freed memory resident.
        node = lab.nodes[0]
        node.settings["ASAN_OPTIONS"] = (
            node.environment().get("ASAN_OPTIONS", "") + ":quarantine_size_mb=1"
        )
        client = RoamingClient(lab.serve("upstream"))

        def call(meta):
            return client.listen(
                0, client.request(0, "tools/call", name="echo", arguments={}, _meta=meta)
            )

        assert "result" in call({}) and "result" in call(None)
        before = node.rss_kib()
        responses = [call(meta) for meta in [7, True] + ["x" * 2**20, ["x" * 2**20]] * 24]
        growth = node.rss_kib() - before
        assert growth < 24 * 1024, f"48 MiB of requests grew the node by {growth} KiB"
        for response in responses:
            assert_error(response, -32602, "_meta")
        assert lab.count("echo") == 2


@pytest.mark.retry_on_stall
def test_forwarded_call_gets_three_attempts():
    """a forwarded call loses three nodes in turn: it runs three times, then fails permanently at every node"""
    with Cluster(3).serve("upstream") as lab:
        lab.wait_ready()
        client = RoamingClient(lab)
        assert client.texts(0, "echo") == ["done"]  # places the upstream on node 0
        call = Call(lab, client, "block", node=1)
        for owner in range(3):
            lab.wait_count("block", owner + 1)
            lab.crash(owner)
            call.resume((owner + 1) % 3)
        before_error = call.last_event
        for node in range(3):
            call.last_event = before_error
            call.resume(node)
            assert_error(call.next_message(), -32603, "after 3 attempts")
        assert lab.count("block") == 3


@pytest.mark.retry_on_stall
def test_attempt_without_journal_counts(lab):
    """a call that is restarted from its event ID still runs only three times"""
    client = RoamingClient(lab)
    call = Call(lab, client, "block", journaled=False)
    assert call.has_restart_id()
    for attempt in (1, 2, 3):
        lab.wait_count("block", attempt)
        lab.crash()
        lab.wait_ready()
        call.resume()
        call.next_data()
    assert_error(call.next_message(), -32603, "after 3 attempts")
    assert lab.count("block") == 3


@pytest.mark.retry_on_stall
def test_task_gets_three_attempts():
    """a task loses its node three times: it runs three times, then its status is failed"""
    with Cluster() as lab:
        del lab.settings[
            "ERLMCP_MCP_SERVERS_FILE"
        ]  # a per-session upstream would exclude sessionless clients
        lab.serve().wait_ready()

        def request(method, key, name):
            meta = {
                META + "protocolVersion": "2026-07-28",
                META + "clientCapabilities": {"extensions": {META + "tasks": {}}},
            }
            body = json.dumps(
                {"jsonrpc": "2.0", "id": 1, "method": method, "params": {key: name, "_meta": meta}}
            )
            headers = HEADERS | ClientState().headers_for(
                {"method": method, "params": {"name": name}}
            )
            return json.load(lab.send(0, "POST", body, headers))["result"]

        task = request("tools/call", "name", "program_block")["taskId"]

        def poll():
            return request("tasks/get", "taskId", task)

        for attempt in (1, 2, 3):
            wait_until(
                lambda n=attempt: poll()["status"] == "working" and lab.count("block") == n,
                30,
                f"attempt {attempt}",
            )
            lab.crash()
        wait_until(
            lambda: poll()["status"] == "failed" or lab.count("block") > 3, 30, "the task ends"
        )
        assert lab.count("block") == 3
        assert_error(poll(), -32603, "after 3 attempts")


@pytest.mark.retry_on_stall
def test_last_attempt_waits_for_the_user(lab):
    """three restarts end a running call, while a call that waits for its user keeps its last attempt and completes"""
    client = RoamingClient(lab)
    waiting, running = Call(lab, client, "ask"), Call(lab, client, "program_block")
    elicitation = waiting.next_message()
    for attempt in (1, 2, 3):
        lab.wait_count("block", attempt)
        lab.wait_count("ask", min(attempt, 2))
        lab.crash()
        waiting.resume()
        running.resume()
    assert_error(running.next_message(), -32603, "after 3 attempts")
    client.send(0, {"id": elicitation["id"], "result": {"action": "accept", "content": {}}}).read()
    assert waiting.next_message()["result"]["content"][0]["text"] == "done"
    assert (lab.count("ask"), lab.count("block")) == (3, 3)
