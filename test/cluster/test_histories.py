"""Histories of competing clients (registers.py) under partitions, kills and freezes, checked by lincheck."""

import random
import shutil

import pytest

from lab import THOROUGH
from registers import FREQUENT_SNAPSHOTS, NotLinearizable, Registers
from store import Cluster

pytestmark = pytest.mark.default_timeouts

ROUNDS = 10 if THOROUGH else 1
UNSTABLE_S = 1.5  # several election timeouts


# Each fault returns the nodes that must serve while it lasts, or None if that depends on who leads.


def leader_in_minority(cluster, leader, followers):
    minority = [leader, *followers][: len(cluster.nodes) // 2]
    cluster.isolate(*minority)
    return cluster.others(*minority)


def follower_isolated(cluster, _leader, followers):
    cluster.isolate(followers[0])
    return cluster.others(followers[0])


def leader_cannot_receive(cluster, leader, followers):
    for follower in followers:
        cluster.partition_oneway(follower, leader)
    return followers


def leader_cannot_send(cluster, leader, followers):
    for follower in followers:
        cluster.partition_oneway(leader, follower)
    return followers


def overlapping_majorities(cluster, leader, followers):
    half = len(cluster.nodes) // 2
    cluster.cut([leader, *followers][:half], followers[-half:])


def no_majority(cluster, _leader, followers):
    for follower in followers:
        cluster.isolate(follower)


def leader_killed(_cluster, leader, followers):
    leader.kill9()
    return followers


def all_killed(cluster, _leader, _followers):
    for node in cluster.nodes:
        node.kill9()


def leader_frozen(_cluster, leader, followers):
    leader.pause()
    return followers


def leader_thaws_behind_partition(cluster, leader, followers):
    """The old leader finds requests waiting, and cannot learn that it has a successor."""
    leader.pause()
    cluster.isolate(leader)
    cluster.leader_without(leader)
    cluster.pass_time(UNSTABLE_S)
    leader.cont()
    return followers


def leader_killed_during_catch_up(cluster, leader, followers):
    cluster.isolate(followers[0])
    cluster.pass_time(UNSTABLE_S)
    cluster.heal()
    cluster.pass_time(random.uniform(0, 0.3))
    leader.kill9()
    return followers


FAULTS = [
    leader_in_minority,
    follower_isolated,
    leader_cannot_receive,
    leader_cannot_send,
    overlapping_majorities,
    no_majority,
    leader_killed,
    all_killed,
    leader_frozen,
    leader_thaws_behind_partition,
    leader_killed_during_catch_up,
]


def end_faults(cluster):
    cluster.heal()
    for node in cluster.nodes:
        node.cont()
        if not node.running():
            node.start()


@pytest.mark.parametrize("n_nodes", [3, 5])
def test_history_under_faults(n_nodes, tmp_path):
    """reads, writes and compare-and-set stay linearizable under partitions, kills and freezes"""
    with Cluster(n_nodes, **FREQUENT_SNAPSHOTS) as cluster, Registers(
        cluster, tmp_path / "history.jsonl"
    ) as clients:
        clients.wait_writes()
        for fault in random.sample(FAULTS * ROUNDS, len(FAULTS) * ROUNDS):
            leader = cluster.leader()
            print(f"# {fault.__name__}, while {leader} leads", flush=True)
            if serving := fault(
                cluster, leader, random.sample(cluster.others(leader), n_nodes - 1)
            ):
                clients.wait_writes(serving, 50)
            else:
                cluster.pass_time(UNSTABLE_S)
            end_faults(cluster)
            clients.wait_writes()
        assert any(node.log.grep("snapshot at index .* was received") for node in cluster.nodes)


def test_rollback_is_detected(tmp_path):
    """control: if all data directories are replaced with earlier copies, the history is rejected"""
    with Cluster() as cluster, pytest.raises(NotLinearizable), Registers(
        cluster, tmp_path / "history.jsonl"
    ) as clients:
        clients.wait_writes()
        all_killed(cluster, None, None)
        for node in cluster.nodes:
            shutil.copytree(node.data, node.data + ".copy", ignore=shutil.ignore_patterns("*.sock"))
        cluster.start(wait=False)
        clients.wait_writes(count=30)
        all_killed(cluster, None, None)
        for node in cluster.nodes:
            node.wipe()
            shutil.move(node.data + ".copy", node.data)
        cluster.start(wait=False)
        clients.wait_writes()
