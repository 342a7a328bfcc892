"""MCP client behavior when nodes are partitioned, paused or restarted."""

import json
import os
import subprocess

import pytest

import sse
from curl import curl_mcp, open_session
from lab import WAIT_TIMEOUT_S, wait_until
from mcp import CLIENTS, NODE, PORT, Client, Tools


def call(number, name, **arguments):
    return {
        "jsonrpc": "2.0",
        "id": number,
        "method": "tools/call",
        "params": {"name": name, "arguments": arguments},
    }


def check_failover(inject_fault, repair):
    """Check that a slow call completes after its owner becomes unreachable."""
    with Tools(mode="bridge") as lab:
        for version in ("v1", "v2"):
            client = Client(version, lab.url)
            call_id = client.call("slow", steps=6)
            client.wait(lambda event: event.get("progress") == 1)
            victim = lab.worker()
            inject_fault(lab, victim)
            text = client.text(call_id)
            client.close()
            assert text == "done", f"{version}: {text}"
            repair(lab, victim)
            lab.wait_serving()
            wait_until(
                lambda: all(server.up for server in lab.balancer.servers), 30, "all nodes are ready"
            )


@pytest.mark.partitions
@pytest.mark.default_timeouts
def test_owner_partitioned():
    """official clients receive the result from another node when the owner is partitioned"""
    check_failover(lambda lab, node: lab.isolate(node), lambda lab, node: lab.heal())


@pytest.mark.default_timeouts
def test_owner_paused():
    """official clients receive the result from another node when the owner is paused"""
    check_failover(lambda lab, node: node.pause(), lambda lab, node: node.cont())


def test_elicitation_survives_rolling_restart():
    """a pending elicitation and its session survive a rolling restart"""
    with Tools() as lab:
        client = Client("v1", lab.url)
        call_id = client.call("greet")
        client.wait(lambda event: "question" in event)
        for node, server in zip(lab.nodes, lab.balancer.servers):
            node.restart()
            lab.wait_serving()
            wait_until(lambda server=server: server.up, 30, "the node is ready")
        client.answer(name="Ada")
        text = client.text(call_id)
        again = client.text(client.call("slow", steps=1))
        client.close()
    assert text == "Hello, Ada" and again == "done", (text, again)


def test_idle_streams_slow_down_without_quorum():
    """the delay of an idle stream grows with the outage, but not that of a call's stream"""

    def delay_ms(last_event):
        status, _, text = curl_mcp(node, *session, "-H", f"Last-Event-ID: {last_event}")
        assert status == 200, text
        return int(next(sse.events(text))["retry"])

    with Tools() as lab:
        node = lab.nodes[0]
        session = open_session(node)
        for other in lab.others(node):
            other.kill9()
        wait_until(lambda: delay_ms("00000000-0") > 2000, WAIT_TIMEOUT_S, "the delay has grown")
        assert delay_ms("80000001-1") == 200


def test_one_delay_serves_calls_and_idle_streams():
    """the TypeScript SDK resumes a call within a second, and otherwise waits for its turn"""
    if not os.path.exists(NODE):
        pytest.skip("the official clients are not installed: tools/deps/node.sh")
    with Tools() as lab:
        urls = [f"http://{lab.fabric.address(node.host)}:{PORT}/mcp" for node in lab.nodes]
        gate = os.path.join(lab.directory, "gate")
        output = subprocess.check_output(
            [NODE, "broken_streams.mjs", gate, *urls], cwd=CLIENTS, env={}, timeout=180
        )
        seen = json.loads(output)
        assert seen["idle"] > 1000  # it is behind 144 others, which return at 60 per second
        assert seen["call_beside_ended_call"] == 400
        assert seen["call_after_idle_stream_reopened"] == 400
        assert seen["result"] == "done"
        assert seen["idle_after_calls"] > 1000
        assert sorted(lab.written()) == ["beside", "once"]


@pytest.mark.partitions
@pytest.mark.default_timeouts
def test_fenced_node_keeps_streams_resumable():
    """a fenced node rejects new calls with a reason and keeps existing streams resumable"""
    with Tools(mode="bridge") as lab:
        node = lab.nodes[1]
        session = open_session(node)
        _, _, text = curl_mcp(node, *session, body=call(1, "slow", steps=2))
        first = next(sse.events(text))
        assert (
            first["data"].strip() == "" and first["id"]
        ), f"the stream must start with a priming event that has an ID: {text}"
        resume = ("-H", f"Last-Event-ID: {first['id'].strip()}")
        lab.isolate(node)
        wait_until(lambda: node.state() == "fenced", 10, "the node is fenced")
        status, _, text = curl_mcp(node, *session, body=call(2, "slow"))
        assert status == 503 and "cannot reach a majority" in text, text
        ids = set()
        for _ in range(6):
            status, _, text = curl_mcp(node, *session, *resume)
            output = next(sse.events(text))
            assert (
                status == 200 and output["data"].strip() == "" and int(output["retry"]) >= 200
            ), text
            ids.add(output["id"])
        assert len(ids) == 6, f"some clients give up after five events with one id: {ids}"
        lab.heal()
        lab.wait_serving()
        other = lab.nodes[2]
        status, _, text = curl_mcp(other, *session, *resume)
        assert status == 200 and '"text":"done"' in text, text
        assert curl_mcp(other, *session, body=call(3, "slow", steps=1))[0] == 200


def test_idempotency_key_after_delivery():
    """a call resent with its Idempotency-Key after delivery returns the same result on every node"""
    with Tools() as lab:
        session = open_session(lab.nodes[0])
        for written, key in enumerate(("first", "second"), 1):
            for node in lab.nodes:
                _, _, text = curl_mcp(
                    node,
                    *session,
                    "-H",
                    f"Idempotency-Key: {key}",
                    body=call(1, "write", line=str(written), steps=0),
                )
                assert '"text":"done' in text, text
                assert len(lab.written()) == written, lab.written()
