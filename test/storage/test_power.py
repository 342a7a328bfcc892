"""Power failures and device write errors under ext4 (power.py), while clients record a history."""

import glob
import os
import random
import signal

import pytest

from lab import THOROUGH, WAIT_TIMEOUT_S, wait_until
from power import VolatileDisks
from registers import FREQUENT_SNAPSHOTS, NotLinearizable, Registers

# The cases wait for dozens of elections, and some faults are meant to interrupt one.
pytestmark = pytest.mark.default_timeouts

ROUNDS = 3 if THOROUGH else 1
FILLER_BYTES = 40000
# The probability that an unflushed sector is lost.
TORN = 0.5
DROPPED = 1


def incarnations(cluster):
    return {
        member["name"]: member["raft_id"] for member in cluster.leader().wait_status()["members"]
    }


def assert_recovers(cluster, clients, members):
    """All nodes serve again from their own data: none has mistaken a torn write for a damaged disk."""
    clients.wait_writes()
    assert not glob.glob(f"{cluster.directory}/data*/*aside*")
    assert incarnations(cluster) == members


def assert_consistent(cluster):
    wait_until(
        lambda: cluster.leader()
        .eval("erlmcp_session_ha:validate_consistency().")
        .startswith("{ok,"),
        WAIT_TIMEOUT_S,
        "the replicas are consistent",
    )


def all_nodes(cluster, _clients):
    return cluster.nodes


def all_with_lagging_follower(cluster, clients):
    """Only two disks have the latest writes."""
    follower = cluster.follower()
    cluster.isolate(follower)
    clients.wait_writes(cluster.others(follower), 40)
    return cluster.nodes


def all_with_deposed_leader(cluster, clients):
    """One log ends with entries that must be truncated."""
    leader = cluster.leader()
    cluster.isolate(leader)
    clients.wait_writes(cluster.others(leader))
    return cluster.nodes


def all_during_recovery(cluster, _clients):
    """The power fails again while the nodes repair their logs or elect a leader."""
    cluster.power_cycle(cluster.nodes, TORN)
    cluster.pass_time(random.choice([0.1, 0.5, 3]) * random.random())
    return cluster.nodes


def leader_only(cluster, _clients):
    return [cluster.leader()]


def majority(cluster, _clients):
    """The remaining node remembers what the others have reported."""
    return random.sample(cluster.nodes, 2)


@pytest.mark.parametrize("settings", [{}, FREQUENT_SNAPSHOTS], ids=["log", "snapshots"])
def test_power_failures(settings, tmp_path):
    """power failures lose no acknowledged write, and need no operator"""
    scenarios = [
        all_nodes,
        all_with_lagging_follower,
        all_with_deposed_leader,
        all_during_recovery,
        leader_only,
        majority,
    ]
    with VolatileDisks(**settings) as cluster, Registers(
        cluster, tmp_path / "history.jsonl", FILLER_BYTES
    ) as clients:
        members = incarnations(cluster)
        clients.wait_writes()
        for scenario in scenarios * ROUNDS:
            nodes = scenario(cluster, clients)
            lost = cluster.power_cycle(nodes, random.choice([TORN, TORN, DROPPED]))
            print(f"# {scenario.__name__}: {lost} sectors lost", flush=True)
            cluster.heal()
            assert_recovers(cluster, clients, members)
        assert_consistent(cluster)


def test_write_errors(tmp_path):
    """a node exits when its device fails a write, and a power failure after that loses nothing"""
    with (
        VolatileDisks(**FREQUENT_SNAPSHOTS) as cluster,
        Registers(cluster, tmp_path / "history.jsonl", FILLER_BYTES) as clients,
    ):
        members = incarnations(cluster)
        for choose in [cluster.leader, cluster.follower] * ROUNDS:
            victim = choose()
            # Without the third node, every commit depends on the failing disk.
            absent = cluster.others(victim, cluster.leader())[0]
            cluster.isolate(absent)
            clients.wait_writes(cluster.others(absent))
            cluster.disks[victim].fail_writes.touch()
            assert victim.wait_exit() == os.EX_IOERR
            cluster.power_cycle(cluster.nodes, TORN)
            # The victim's disk alone must now supply what it has acknowledged.
            cluster.heal()
            cluster.isolate(victim, absent)
            clients.wait_writes([victim, absent])
            cluster.heal()
            assert_recovers(cluster, clients, members)
        assert_consistent(cluster)


def test_write_error_while_stopping(tmp_path):
    """a node also reports a write that fails after it has begun to close its log"""
    with VolatileDisks() as cluster, Registers(cluster, tmp_path / "history.jsonl") as clients:
        leader, victim = cluster.leader(), cluster.follower()
        disk = cluster.disks[victim]
        clients.wait_writes([victim])
        disk.halt()
        clients.wait_writes(cluster.others(victim))
        mark = leader.log.mark()
        victim.signal(signal.SIGTERM)
        victim.signal(signal.SIGINT)  # skips draining
        wait_until(
            lambda: leader.log.grep(f"{victim.name}' lost", mark), WAIT_TIMEOUT_S, "its links close"
        )
        disk.power_off()
        assert victim.wait_exit() == os.EX_IOERR
        assert victim.log.grep("FATAL: cannot write the log")
        disk.detach()
        disk.attach()
        victim.start()
        cluster.wait_serving()


def test_ignored_flushes_are_detected(tmp_path):
    """control: with disks that ignore flushes, a power failure loses writes, and the history shows it"""
    with (
        VolatileDisks() as cluster,
        pytest.raises(NotLinearizable),
        Registers(cluster, tmp_path / "history.jsonl") as clients,
    ):
        clients.wait_writes()
        cluster.ignore_flushes.touch()
        clients.wait_writes(count=30)
        cluster.power_cycle(cluster.nodes, DROPPED)
        clients.wait_writes()
