"""Calls whose upstream instance runs on another node: large results, resumption and late results."""

import concurrent.futures
import json
import time

import pytest

import sse
from audit import ThreeNodes
from forwarding import ENTRY, MEGABYTE, OWNER, THIRD, Cluster, request, start_gated, text_of
from lab import wait_until
from mcp_client import HEADERS
from roaming_client import Call, RoamingClient
from stalls import premise


@pytest.fixture
def lab():
    with Cluster().serve("upstream") as lab:
        yield lab


def test_large_results(lab):
    """large results are forwarded intact, and only small results of mutating calls are written to disk"""
    client = lab.client()

    def call(number, tool="read", name="bigread", size=MEGABYTE):
        node = (ENTRY, THIRD)[number % 2]
        response = client.send(
            node,
            {
                "id": 1000 + number,
                "method": "tools/call",
                "params": {
                    "name": tool,
                    "arguments": {"name": name, "size": size, "secret": f"argument-of-{tool}"},
                },
            },
        )
        assert text_of(client.listen(node, response)) == name.upper() * (size // len(name))

    with concurrent.futures.ThreadPoolExecutor(4) as pool:
        list(pool.map(call, range(40)))
    call(40, "write", "bigwrite")
    call(41, "write", "smallwrite", 100)
    slow = start_gated(lab, client, "read", "slowread", 100)
    lab.open_gate()
    assert text_of(slow.next_message()).startswith("SLOWREAD")
    assert lab.stored("SMALLWRITE")
    for text in ("BIGREAD", "SLOWREAD", "BIGWRITE", "argument-of-write"):
        assert not lab.stored(text), text


@pytest.mark.retry_on_stall
def test_same_request_at_every_node(lab):
    """a mutating call that reaches all nodes at once runs once, and each of them returns its result"""
    client = lab.client()
    for name in (f"call{number}" for number in range(20)):
        client.headers["Idempotency-Key"] = name
        connections = [
            client.post(
                node,
                {
                    "id": name,
                    "method": "tools/call",
                    "params": {"name": "write", "arguments": {"name": name}},
                },
            )
            for node in range(3)
        ]
        texts = [
            text_of(client.listen(node, connection.getresponse()))
            for node, connection in enumerate(connections)
        ]
        assert lab.count(name) == 1
        assert texts == [name.upper()] * 3, texts


@pytest.mark.retry_on_stall
def test_resumption_of_unreplicated_results(lab):
    """a result that was not replicated is fetched from its owner; without the owner, only a read-only call runs again"""
    client = lab.client()
    calls = {
        name: start_gated(lab, client, name[:-1], name, MEGABYTE)
        for name in ("read1", "write1", "read2", "write2")
    }
    lab.open_gate()
    for name, call in calls.items():
        first_event = call.last_event
        assert text_of(call.next_message()).startswith(name.upper())
        call.last_event = first_event  # as if the response had been lost
    for name, node in (("read1", THIRD), ("write1", THIRD), ("write1", OWNER)):
        first_event = calls[name].last_event
        calls[name].resume(node)
        assert len(text_of(calls[name].next_message())) > MEGABYTE - 10
        calls[name].last_event = first_event
    lab.nodes[OWNER].kill9()
    lab.wait_failover(lab.nodes[OWNER])
    calls["write2"].resume(THIRD)
    assert "completed, but its result is unavailable" in text_of(calls["write2"].next_message())
    calls["read2"].resume(THIRD)
    assert text_of(calls["read2"].next_message()).startswith("READ2")
    assert [lab.count(name) for name in calls] == [1, 1, 2, 1]


@pytest.mark.retry_on_stall
def test_late_result():
    """a mutating call finishes on its isolated owner, and its result arrives when the partition heals"""
    with Cluster("bridge", ERLMCP_MCP_PARTITION_GRACE="120").serve(
        "upstream"
    ) as lab, lab.on_bridge():
        client = lab.client()
        late = start_gated(lab, client, "write", "late")
        lab.isolate(lab.nodes[OWNER])
        lab.wait_failover(lab.nodes[OWNER])
        # This call waits until the owner has been unreachable for 2 s, and then moves the instance.
        moved = client.listen(THIRD, request(client, THIRD, "write", name="moved"))
        assert "MOVED" in json.dumps(moved), moved
        lab.open_gate()
        lab.wait_event("late-done")
        lab.heal()
        late.resume(THIRD)
        assert text_of(late.next_message()) == "LATE"
        assert (lab.count("late"), lab.count("moved")) == (1, 1)


@pytest.mark.retry_on_stall
def test_grace_period_ends():
    """a mutating call ends with an unknown outcome after the grace period, and a later result does not replace that"""
    with Cluster("bridge", ERLMCP_MCP_PARTITION_GRACE="1").serve(
        "upstream"
    ) as lab, lab.on_bridge():
        client = lab.client()
        call = start_gated(lab, client, "write", "lost")
        first_event = call.last_event
        lab.isolate(lab.nodes[OWNER])
        lab.wait_failover(lab.nodes[OWNER])
        call.resume(THIRD)
        assert text_of(call.next_message()).startswith("Outcome unknown")
        lab.open_gate()
        lab.wait_event("lost-done")
        # The grace period is shorter than the owner's lease, which could otherwise expire after the heal.
        lab.wait_states([lab.nodes[OWNER]], ("fenced",))
        lab.heal()
        lab.wait_serving()
        call.last_event = first_event
        call.resume(OWNER)
        assert text_of(call.next_message()).startswith("Outcome unknown")
        assert lab.count("lost") == 1


@pytest.mark.retry_on_stall
def test_rejoining_owner_finishes_its_calls():
    """an owner that rejoins after the grace period cancels no mutating call, and logs the outcome or that it has none"""
    with ThreeNodes("bridge", ERLMCP_MCP_PARTITION_GRACE="1").enable_audit().serve(
        "upstream"
    ) as lab, lab.on_bridge():
        owner = lab.nodes[OWNER]
        client = lab.client()
        calls = [
            start_gated(lab, client, "write", "late"),
            Call(lab, client, "write", ENTRY, name="stuck", gate="never"),
        ]
        lab.wait_event("stuck")
        late_id, stuck_id = (call.stream.getheader("X-Request-Id") for call in calls)
        first_events = [call.last_event for call in calls]

        def assert_unknown_at(node):
            for call, event in zip(calls, first_events):
                call.last_event = event
                call.resume(node)
                assert text_of(call.next_message()).startswith("Outcome unknown")

        lab.isolate(owner)
        lab.wait_failover(owner)
        assert_unknown_at(THIRD)
        assert "MOVED" in json.dumps(
            client.listen(THIRD, request(client, THIRD, "write", name="moved"))
        )
        lab.wait_states([owner], ("fenced",))
        lab.heal()
        lab.wait_serving()
        assert_unknown_at(OWNER)
        lab.open_gate()
        lab.wait_record(request_id=late_id, outcome="ok")
        assert lab.count("canceled") == 0
        assert_unknown_at(OWNER)
        assert owner.stop(drain=False) == 0
        lab.wait_record(
            request_id=stuck_id, reason="the node stopped or lost its quorum during the call"
        )


@pytest.mark.timing
@pytest.mark.retry_on_stall
def test_partition_of_thirty_seconds():
    """with the default grace period, RB-010's chaos test leaves no outcome unknown"""
    lab = Cluster("bridge")
    lab.short_waits = {}
    with lab.serve("upstream"), lab.on_bridge():
        call = start_gated(lab, lab.client(), "write", "late")
        lab.isolate(lab.nodes[OWNER])
        heal_at = time.monotonic() + 30
        lab.wait_failover(lab.nodes[OWNER])
        call.resume(THIRD)
        lab.open_gate()
        lab.pass_time(max(0, heal_at - time.monotonic()))
        lab.heal()
        text = text_of(call.next_message())
        premise(text == "LATE", text)
        assert lab.count("late") == 1


def test_cancellation_without_journal(lab):
    """a forwarded call without a journal is canceled through any node, and when its client disconnects"""
    client = lab.client(
        "2024-11-05"
    )  # cannot resume streams, so its read-only calls are never journaled
    for count, node in enumerate((OWNER, ENTRY, THIRD, None), 1):
        connection = client.post(
            ENTRY,
            {
                "id": 100 + count,
                "method": "tools/call",
                "params": {"name": "read", "arguments": {"name": f"call{count}", "gate": "never"}},
            },
        )
        lab.wait_event(f"call{count}")
        if node is not None:
            client.send(
                node, {"method": "notifications/cancelled", "params": {"requestId": 100 + count}}
            ).read()
            assert "cancelled" in json.load(connection.getresponse())["error"]["message"]
        connection.close()
        wait_until(
            lambda count=count: lab.count("canceled") == count,
            30,
            "the upstream receives the cancellation",
        )


def test_session_deleted_as_its_first_call_starts(lab):
    """a call that loses its session while its instance is being placed gets 404, not an invitation to retry"""
    lab.client()
    for node in list(range(3)) * 4:
        client = RoamingClient(lab)
        deletion = client.at(node).open_connection()
        deletion.request("DELETE", "/mcp", headers=client.headers)
        response = request(client, node, "read", name="late")
        assert response.status != 503 or b"not found" not in response.read()


def test_stop_during_legacy_sse_call(lab):
    """a node that stops without waiting for an HTTP+SSE call exits cleanly, and leaks nothing in a sanitizer build"""
    lab.client()
    with lab.send(ENTRY, "GET", None, HEADERS, "/sse") as stream:
        path, _ = sse.endpoint(stream)

        def post(number, method, **params):
            message = {"jsonrpc": "2.0", "id": number, "method": method, "params": params}
            assert lab.send(ENTRY, "POST", json.dumps(message), HEADERS, path).status == 202

        post(1, "initialize", protocolVersion="2024-11-05", capabilities={})
        next(line for line in stream if b"serverInfo" in line)
        for tool in "write", "read":
            post(tool, "tools/call", name=tool, arguments={"name": tool, "gate": "open"})
            lab.wait_event(tool)
        assert lab.nodes[ENTRY].stop(drain=False) == 0
