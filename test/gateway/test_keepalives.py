"""Progress that an upstream uses as a keepalive. See doc/reference/mcp.md."""

import json

import pytest

import sse
from gateway import Gateway
from lab import wait_until, server_path
from roaming_client import RoamingClient


@pytest.fixture(name="lab")
def cluster():
    with Gateway(
        3, busy={"command": "python3", "args": [server_path("busy_server.py")], "prefix": ""}
    ).serve() as lab:
        wait_until(
            lambda: all(node.log.grep("MCP server busy: [0-9]+ tool") for node in lab.nodes),
            60,
            "busy is up",
        )
        yield lab


def progress_of(client, node, values):
    """Make a call that reports these values, and yield the params of each notification."""
    stream = client.request(
        node,
        "tools/call",
        name="read",
        arguments={"tag": "a", "keepalives": values},
        _meta={"progressToken": 7},
    )
    last_id = None
    for _ in range(1000):
        event = next(sse.events(stream), {})
        last_id = event.get("id", last_id)
        if not event:  # a node closes its streams during a long election
            wait_until(lambda: client.is_ready(node), 30, "the node is ready")
            assert last_id is not None
            stream = client.at(node).resume(last_id)
        assert event.get("event") == ("message" if event.get("data") else None), event
        message = json.loads(event.get("data") or "{}")
        if "id" in message:
            assert "result" in message, message
            return
        if message:
            assert message["params"]["progressToken"] == 7
            yield message["params"]
    raise AssertionError("the stream has no response")


@pytest.mark.parametrize("reported", [[0] * 20, list(range(20))], ids=["constant", "counter"])
def test_keepalives(lab, reported):
    """every notification arrives with a higher value; after a failover, keepalives go on and no message repeats"""
    client = RoamingClient(lab)
    values = [params["progress"] for params in progress_of(client, 0, [-1, 0, 0, 5, 5, 2, 6])]
    assert values == sorted(set(values)) == pytest.approx([0, 0, 0, 5, 5, 5, 6], abs=1e-6)

    received = []
    for params in progress_of(client, 1, reported):
        received.append(params)
        if params.get("message") == "11":
            lab.nodes[0].process.kill()
    values = [params["progress"] for params in received]
    messages = [int(params["message"]) for params in received if "message" in params]
    assert (
        values == sorted(set(values)) and messages == sorted(set(messages)) and messages[-1] == 19
    ), received
    assert len(received) > len(messages), "no keepalive arrived while the call caught up"
