"""The owner of a call fails at exact points of the call's life, which hold points select."""

import pytest

from forwarding import ENTRY, OWNER, THIRD, Cluster, request, text_of
from roaming_client import Call

pytestmark = pytest.mark.retry_on_stall
# Each point, and how often a mutating call has run when it gets there.
POINTS = {"after_begin_commit": 0, "before_outcome_write": 1}


@pytest.fixture
def lab():
    with Cluster(ERLMCP_MCP_PARTITION_GRACE="10").serve("upstream") as lab:
        yield lab


def test_released_call_completes(lab):
    """a node keeps serving while it holds a call, and the call completes once it is released"""
    client = lab.client()
    for point, runs in POINTS.items():
        with lab.nodes[OWNER].hold(point) as held:
            connection = client.post(
                ENTRY,
                {
                    "id": point,
                    "method": "tools/call",
                    "params": {"name": "write", "arguments": {"name": point}},
                },
            )
            held.wait_reached()
            assert "write" in client.tools(OWNER)
            assert lab.count(point) == runs
        assert text_of(client.listen(ENTRY, connection.getresponse())) == point.upper()
        assert lab.count(point) == 1


def test_owner_fails_after_begin(lab):
    """a mutating call whose owner is killed between BEGIN and dispatch never runs, even if it is sent again"""
    client = lab.client()
    client.headers["Idempotency-Key"] = "once"
    with lab.nodes[OWNER].hold("after_begin_commit") as held:
        connection = client.post(
            OWNER,
            {
                "id": client.number + 1,
                "method": "tools/call",
                "params": {"name": "write", "arguments": {"name": "begun"}},
            },
        )
        held.wait_reached()
        lab.nodes[OWNER].kill9()
    connection.close()
    lab.wait_failover(lab.nodes[OWNER])
    assert text_of(client.listen(THIRD, request(client, THIRD, "write", name="begun"))).startswith(
        "Outcome unknown"
    )
    assert lab.count("begun") == 0


@pytest.mark.parametrize(
    "tool, text, runs", [("write", "Outcome unknown", 1), ("read", "FINISHED", 2)]
)
def test_owner_fails_before_outcome(lab, tool, text, runs):
    """a call whose owner is killed before it writes the result runs again only if it is read-only"""
    client = lab.client()
    call = Call(lab, client, tool, ENTRY, name="finished", gate="open")
    with lab.nodes[OWNER].hold("before_outcome_write") as held:
        lab.open_gate()
        held.wait_reached()
        lab.nodes[OWNER].kill9()
    lab.wait_failover(lab.nodes[OWNER])
    call.resume(THIRD)
    assert any(part["text"].startswith(text) for part in call.next_message()["result"]["content"])
    assert lab.count("finished") == runs
