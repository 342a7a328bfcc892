"""Logs that lost synced entries: missing segments and disks restored from a copy. See lab.py for the harness."""

import pathlib
import shutil
import struct

import pytest

from host import previous_release
from lab import WAIT_TIMEOUT_S, wait_until
from store import Cluster

OLD, NEW = 1, 2
DATA_LOSS = "is corrupted|rolled-back disk"


def files(node, pattern):
    return sorted(pathlib.Path(node.data, "raft").glob(pattern))


def closed_segments(node):
    return files(node, "[0-9]*-[0-9]*")


def wait_checkpoint(node):
    """Wait until the node's commit checkpoint covers what it has applied."""
    applied = node.wait_status()["raft"]["applied"]
    wait_until(
        lambda: any(
            struct.unpack_from("<Q", path.read_bytes(), 16)[0] >= applied
            for path in files(node, "state/committed")
        ),
        WAIT_TIMEOUT_S,
        f"{node} saves a checkpoint",
    )


def write_closed_and_open_segment(c):
    """Leave NEW in every node's last closed segment, followed by more entries in the open one."""
    for value in OLD, NEW:
        c.wait_put(1, value)
        c.assert_value_on_all_nodes(value)
        for node in c.nodes:
            node.wait_stored()
        kill(*c.nodes)
        c.start()  # closes the open segments
    for value in range(10):
        c.wait_put(1, value, key="other")
    c.assert_value_on_all_nodes(NEW)


def kill(*nodes):
    """Kill the nodes without letting one react to the death of another."""
    for node in nodes:
        node.pause()
    for node in nodes:
        node.kill9()


def lose_closed_segment(node):
    closed_segments(node)[-1].unlink()
    return "the preceding segment, with entries .* is missing"


def empty_open_segments(node):
    for path in files(node, "open-*"):
        path.write_bytes(b"")
    return "lacks entry .* which this node had stored"


@pytest.mark.parametrize(
    "role, damage", [("leader", lose_closed_segment), ("follower", empty_open_segments)]
)
@pytest.mark.default_timeouts
def test_loss_during_outage(role, damage):
    """a member notices lost entries by itself when all members restart, and only that member is replaced"""
    with Cluster(mode="loopback") as c:
        write_closed_and_open_segment(c)
        victim = getattr(c, role)()
        wait_checkpoint(victim)
        kill(*c.nodes)
        message = damage(victim)
        c.start(wait=False)
        c.assert_value_on_all_nodes(NEW)
        assert victim.log.grep(message)
        assert not [node for node in c.others(victim) if node.log.grep(DATA_LOSS)]


@pytest.mark.default_timeouts
def test_segment_put_back():
    """a single node does not start without a segment, and has all its data once the file is back"""
    with Cluster(1, mode="loopback") as c:
        write_closed_and_open_segment(c)
        node = c.node(1)
        node.kill9()
        segment = closed_segments(node)[-1]
        content = segment.read_bytes()
        message = lose_closed_segment(node)
        node.start()
        assert node.wait_exit() == 74
        assert node.log.grep(message)
        segment.write_bytes(content)
        node.start()
        c.assert_value_on_all_nodes(NEW)
        assert c.read(node, key="other") == 9


@pytest.mark.default_timeouts
def test_salvage_without_end_of_log(tmp_path):
    """a single node that lost the end of its log does not start, and `backup salvage` keeps the rest"""
    with Cluster(1, mode="loopback") as c:
        write_closed_and_open_segment(c)
        node = c.node(1)
        wait_checkpoint(node)
        node.kill9()
        empty_open_segments(node)
        node.start()
        assert node.wait_exit() == 74
        assert node.log.grep("Keep the data directory.*backup salvage")
        backup = str(tmp_path / "backup")
        assert node.run("erlmcp-admin", "backup", "salvage", backup).returncode == 0
        node.wipe()
        assert node.run("erlmcp-admin", "restore", backup).returncode == 0
        node.start()
        c.assert_value_on_all_nodes(NEW)


@pytest.mark.default_timeouts
def test_every_log_moved_aside():
    """if all members lose the end of their logs, the documented remedy keeps the rest"""
    with Cluster(mode="loopback") as c:
        write_closed_and_open_segment(c)
        for node in c.nodes:
            wait_checkpoint(node)
        kill(*c.nodes)
        for node in c.nodes:
            empty_open_segments(node)
        c.start(wait=False)
        wait_until(
            lambda: all(
                "recover a log that was moved aside"
                in node.run("erlmcp-admin", "explain", "--json").stdout
                for node in c.nodes
            ),
            WAIT_TIMEOUT_S,
            "the nodes give the remedy",
        )
        for program in ("erlmcp", "erlmcp-admin"):
            assert "recover a log that was moved aside" in " ".join(
                c.node(1).run(program, "status").stdout.split()
            )
        kill(*c.nodes)
        node = c.node(1)
        data = pathlib.Path(node.data)
        for name in "raft", "identity":
            (data / name).rename(data / f"{name}.empty")
            max(data.glob(f"{name}.aside-*")).rename(data / name)
        assert node.run("erlmcp-admin", "cluster", "recover", "--yes").returncode == 0
        node.start()
        c.wait_serving(node)
        assert c.read(node) == NEW


def copy_disk_and_write(c, node):
    """Copy the node's log while the value is OLD, then write NEW. Return a function that restores the copy."""
    log, copy = pathlib.Path(node.data, "raft"), pathlib.Path(node.data, "copy")
    c.wait_put(node, OLD)
    node.pause()
    shutil.copytree(log, copy)
    node.cont()
    c.wait_put(node, NEW)
    wait_checkpoint(node)

    def restore():
        shutil.rmtree(log)
        copy.rename(log)

    return restore


def test_rolled_back_leader():
    """followers notice that the leader's disk was rolled back"""
    with Cluster(mode="loopback") as c:
        leader = c.leader()
        restore = copy_disk_and_write(c, leader)
        c.assert_value_on_all_nodes(
            NEW
        )  # the heartbeats that confirm the leader's read report its log
        leader.kill9()
        restore()
        leader.start()
        wait_until(
            lambda: leader.log.grep("rolled-back disk"), WAIT_TIMEOUT_S, "the rollback is reported"
        )
        c.assert_value_on_all_nodes(NEW)


@pytest.mark.default_timeouts
def test_rollback_during_outage():
    """a rolled-back and an outdated member wait for the intact one, although it may vote only after them"""
    with Cluster(mode="loopback", ERLMCP_ELECTION_MAX_MS="3000") as c:
        victim = c.leader()
        intact, outdated = c.others(victim)
        outdated.kill9()
        restore = copy_disk_and_write(c, victim)
        kill(victim, intact)
        restore()
        victim.start()
        outdated.start()
        c.pass_time(2)  # a third of the time for which they abstain
        intact.start()
        c.assert_value_on_all_nodes(NEW)


@pytest.mark.default_timeouts
def test_alternating_releases():
    """logs that both releases have written to are not mistaken for damaged ones"""
    previous = previous_release()
    with Cluster(mode="loopback", ERLMCP_STATE_VERSION_MAX="4") as c:
        current = c.node(1).release
        for value, release in enumerate((previous, current, previous, current)):
            c.wait_put(1, value)
            if release == previous:
                wait_checkpoint(c.node(1))
            kill(*c.nodes)
            for node in c.nodes:
                node.release = release
            c.start(wait=False)
            c.assert_value_on_all_nodes(value)
        assert not [node for node in c.nodes if node.log.grep(DATA_LOSS)]
