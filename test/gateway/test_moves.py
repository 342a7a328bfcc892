"""Calls that are running while their upstream instance or their client moves to another node. See tagged.py."""

import contextlib

from lab import WAIT_TIMEOUT_S, wait_until
from mcp_client import SESSIONLESS
from tagged import AWAY_S, OK, Session, TaggedCluster, stdio

ATTEMPTS_MAX = 10


@contextlib.contextmanager
def cluster(state):
    """Yield a lab and a session. The upstream's timeout and the grace period outlast every wait, so
    neither can end a call that was lost."""
    with TaggedCluster(up=stdio(state)) as lab, lab.on_bridge():
        lab.settings.update(ERLMCP_MCP_PARTITION_GRACE="300", ERLMCP_DRAIN_TIMEOUT="2")
        yield lab, Session(lab.ready(), "alice")
        lab.check()


def move_by_isolating(lab, session, owner, target):
    """Isolate the owner until a call at the target has started a new instance. Returns its node."""
    lab.isolate(owner)
    lab.entries = [target]
    moved = wait_until(
        lambda: (node := session.start("up", "read").node()) != owner and node,
        WAIT_TIMEOUT_S,
        "the instance moves",
    )
    lab.heal()
    lab.entries = lab.nodes
    lab.wait_ready()
    return moved


def start_and_move_away(lab, session, **arguments):
    """Start a mutating call on an instance that has state, and move the instance while it runs.
    Returns the call, the node that still runs it, and the new owner."""
    first = session.start("up", "write").node()
    call = session.start("up", "write", entry=first, **arguments)
    lab.wait_running(call)
    if arguments.get("ask"):
        wait_until(lambda: call.questions, WAIT_TIMEOUT_S, "the client is asked")
    return call, first, move_by_isolating(lab, session, first, lab.others(first)[0])


def move_back(lab, session, owner, first):
    for _ in range(ATTEMPTS_MAX):  # a stall can make another node the better choice
        if owner != first:
            owner = move_by_isolating(lab, session, owner, first)
    assert owner == first, f"the instance did not return to {first}"


def test_instance_returns_during_a_call():
    """a call does not get the result of a later one after its instance has moved away and back"""
    with cluster("session") as (lab, session):
        call, first, second = start_and_move_away(lab, session, gate=True)
        move_back(lab, session, second, first)
        for _ in range(4):  # a new process reuses the request IDs of the old one
            assert session.start("up", "read", entry=first).wait(30) == OK
        lab.open_gate(call)
        call.wait()


def test_instance_returns_during_an_elicitation():
    """a call that waits for input ends after its instance has moved away and back"""
    with cluster("session") as (lab, session):
        session.may_answer.clear()
        call, first, second = start_and_move_away(lab, session, ask=True)
        move_back(lab, session, second, first)
        session.may_answer.set()
        call.wait()


def test_instance_is_drained_back_during_an_elicitation():
    """a node survives the answer to an elicitation of an instance that draining has brought back to it"""
    with cluster("session") as (lab, session):
        session.may_answer.clear()
        call, first, second = start_and_move_away(lab, session, ask=True)
        (third,) = lab.others(first, second)
        for node in (third, second):
            assert node.run("erlmcp-admin", "drain", "--no-wait").returncode == 0
        second.run("erlmcp-admin", "drain")  # times out if it relays the call
        session.may_answer.set()
        call.wait()


def check_call_to_cluster_instance(interrupt):
    """Interrupt the owner of a running call while its client is away, and resend the call afterward."""
    with cluster("cluster") as (lab, session):
        owner = session.start("up", "write").node()
        call = lab.wait_running(
            session.start("up", "write", entry=owner, resumes=False, retry_s=AWAY_S, gate=True)
        )
        interrupt(lab, session, owner)
        lab.entries = lab.others(owner)
        call.hurried.set()
        lab.open_gate(call)
        call.wait()


def test_cluster_instance_moves_during_an_isolation():
    """a call to a state "cluster" upstream ends if it is resent after its isolated owner has returned"""
    check_call_to_cluster_instance(
        lambda lab, session, owner: move_by_isolating(lab, session, owner, lab.others(owner)[0])
    )


def test_cluster_instance_moves_after_an_outage():
    """a call to a state "cluster" upstream ends if all links fail and its owner returns last"""

    def outage(lab, session, owner):
        second, third = lab.others(owner)
        lab.isolate(owner)
        lab.cut(second, third)
        lab.wait_states((), ("fenced",))
        lab.fabric.join(lab.between(second, third))
        move_by_isolating(lab, session, owner, second)

    check_call_to_cluster_instance(outage)


def test_entry_node_loses_its_quorum():
    """a user's call with an Idempotency-Key is resent, not forbidden, if its node can no longer check the API key"""
    with cluster("user") as (lab, session):
        entry = lab.others(session.start("up", "write").node())[0]
        lab.entries = lab.others(entry)
        call = lab.wait_running(
            Session(lab, "alice", SESSIONLESS).start("up", "write", entry=entry, gate=True)
        )
        entry.pause()
        lab.isolate(entry)
        lab.pass_time(3.5)  # after which the node may have missed a revocation
        entry.cont()
        wait_until(lambda: call.attempts, WAIT_TIMEOUT_S, "the node responds")
        lab.open_gate(call)
        assert call.wait() == OK, call.describe()
