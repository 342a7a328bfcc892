"""Calls do not wait for heartbeats. test_commit_index.c covers this in virtual time."""

import contextlib
import itertools
import time

import pytest

from echo_cluster import EchoCluster, Session
from lab import WAIT_TIMEOUT_S, wait_until

pytestmark = pytest.mark.default_timeouts

HEARTBEAT_MS = 500
TIMERS = {"ERLMCP_HEARTBEAT_MS": str(HEARTBEAT_MS), "ERLMCP_ELECTION_MS": str(5 * HEARTBEAT_MS)}
CALLS = 7  # more than the gateway's 100 ms timer could release in one heartbeat interval


def calls_outpace_heartbeats(session, tool):
    """Never true if each call waits for a timer. A busy machine only delays it."""
    start = time.monotonic()
    for _ in range(CALLS):
        session.call(tool)
    return time.monotonic() - start < HEARTBEAT_MS / 1000


def check_all_pairs(voters):
    with EchoCluster(voters + 1, ERLMCP_QUORUM_SIZE=str(voters), **TIMERS) as lab:
        lab.start()
        standby = lab.follower()
        demotion = lab.leader().run("erlmcp-admin", "cluster", "demote", standby.name)
        assert demotion.returncode == 0, demotion
        assert sum(member["voter"] for member in lab.leader().wait_status()["members"]) == voters
        for owner in lab.nodes:
            with contextlib.closing(Session(owner, [owner])) as session:
                for entry, tool in itertools.product(lab.nodes, ("read", "write")):
                    session.route([entry])
                    wait_until(
                        lambda session=session, tool=tool: calls_outpace_heartbeats(session, tool),
                        WAIT_TIMEOUT_S,
                        f"{CALLS} {tool} calls via {entry} to {owner} fit in one heartbeat interval",
                    )


def test_three_voters():
    """no call waits for a heartbeat: three voters and a standby, every entry node and owner"""
    check_all_pairs(3)


def test_five_voters():
    """no call waits for a heartbeat: five voters and a standby, every entry node and owner"""
    check_all_pairs(5)
