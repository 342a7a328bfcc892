"""Incomplete data directories, and slow or stalled disks. See lab.py for the harness.

A data directory holds an identity and a log. A node that has only one of them could violate its
earlier votes and acknowledgments, so it must exit with an error at startup.
"""

import os
import random
import shutil
import signal
import subprocess
import time

import pytest

from diagnostics import alarms_of
from disks import FrozenDisks, SmallDisks
from gateway import processes
from host import KERNEL_ABI
from lab import WAIT_TIMEOUT_S, build_directory, wait_until
from scrape import readiness_agrees
from stalls import premise
from store import Cluster
from tagged import OK, Session, TaggedCluster, stdio


def log_of(node):
    return os.path.join(node.data, "raft")


@pytest.fixture
def cluster():
    with FrozenDisks() as cluster:
        yield cluster


@pytest.mark.default_timeouts
def test_log_lost():
    """a member that lost its log does not start, so its vote cannot discard acknowledged writes"""
    with Cluster() as c:
        leader = c.leader()
        without_log, behind = c.others(leader)
        behind.kill9()
        c.wait_put(leader, 7)
        without_log.kill9()
        leader.kill9()
        shutil.rmtree(log_of(without_log))
        behind.start()
        without_log.start()
        assert without_log.wait_exit(60) == 74
        assert without_log.log.grep("the log is empty, but this node previously stored entries")
        leader.start()
        c.wait_serving(leader, behind)
        assert c.read(behind) == 7
        without_log.wipe()
        without_log.start()
        c.assert_value_on_all_nodes(7)


@pytest.mark.default_timeouts
def test_identity_lost():
    """a node with a log but no identity does not start or join a new bootstrap"""
    with Cluster() as c:
        c.wait_put(1, 7)
        for node in c.nodes:
            node.kill9()
        old, *rest = c.nodes
        os.remove(os.path.join(old.data, "identity"))
        for node in rest:
            node.wipe()
        c.start(wait=False)
        assert old.wait_exit(60) == 70
        assert old.log.grep("raft contains a Raft log, but .*identity is missing")
        old.wipe()
        old.start()
        c.wait_fully_connected()


def slow_fsync(ms):
    """Return the settings that delay each fsync() of a node."""
    library = os.path.join(build_directory(), "test/lab/libslowsync.so")
    assert os.path.exists(library), f"{library} has not been built"
    directory, name = os.path.split(library)  # LD_PRELOAD cannot have a space
    return {"LD_LIBRARY_PATH": directory, "LD_PRELOAD": name, "SLOWSYNC_MS": str(ms)}


@pytest.mark.default_timeouts
def test_election_with_slow_fsync():
    """a cluster forms and replaces its leader when storing a vote takes longer than the network timeouts"""
    with Cluster(mode="loopback", **slow_fsync(40)) as c:
        leader = c.leader()
        c.wait_put(leader, 7)
        assert leader.stop() == 0
        c.wait_put(c.others(leader)[0], 8)
        leader.start()
        c.assert_value_on_all_nodes(8)
        leader = c.leader()
        leader.kill9()
        c.wait_put(c.others(leader)[0], 9)
        assert c.read(c.others(leader)[1]) == 9


@pytest.mark.default_timeouts
def test_all_disks_slow():
    """with 200 ms per fsync, the cluster survives a paused and a killed leader, and blames the disk"""
    with Cluster(mode="loopback", FORCE_SHUTDOWN="true", **slow_fsync(200)) as c:
        leader = c.leader()
        leader.pause()
        c.leader_without(leader)
        leader.cont()
        c.wait_put(leader, 8)
        assert any(node.log.grep("paused .* blocked on disk I/O while storing") for node in c.nodes)
        leader = c.leader()
        leader.kill9()
        first, second = c.others(leader)
        c.wait_put(first, 9)
        assert c.read(second) == 9
        wait_until(lambda: "slow_disk" in alarms_of(first, second), WAIT_TIMEOUT_S, "the alarm")


@pytest.mark.default_timeouts
def test_election_with_one_slow_voter():
    """the only node that can win an election waits for a voter whose disk is much slower than its own"""
    with Cluster(mode="loopback") as c:
        candidate, voter, third = c.nodes
        voter.kill9()
        c.wait_put(candidate, 7)  # the voter lacks this entry, so it cannot be elected
        third.kill9()
        candidate.restart()
        voter.settings.update(slow_fsync(110))
        voter.start()
        assert c.read(voter) == 7


THROTTLES = "/sys/fs/cgroup/blkio"
TRIES_MAX = 6


class SlowDisk:
    """Limits a node's disk to the given number of writes per second until end() is called."""

    def __init__(self, node, writes):
        limit = "blkio.throttle.write_iops_device"
        if not os.path.exists(os.path.join(THROTTLES, limit)):
            pytest.skip("this machine cannot slow a disk down")
        self.group = os.path.join(THROTTLES, f"lab-{os.getpid()}-{node.host}")
        device = os.stat(node.data).st_dev
        os.makedirs(self.group, exist_ok=True)
        try:
            self.write_control(limit, f"{os.major(device)}:{os.minor(device)} {writes}")
        except OSError:
            os.rmdir(self.group)
            pytest.skip("this machine cannot slow this disk down")
        self.write_control("cgroup.procs", str(node.pid()))

    def write_control(self, file, text):
        with open(os.path.join(self.group, file), "w", encoding="ascii") as to:
            to.write(text)

    def end(self):
        """Remove the limit. Idempotent."""
        if not os.path.exists(self.group):
            return
        with open(os.path.join(self.group, "cgroup.procs"), encoding="ascii") as file:
            pids = file.read().split()
        for pid in pids:
            with open(os.path.join(THROTTLES, "cgroup.procs"), "w", encoding="ascii") as to:
                to.write(pid)
        wait_until(self.try_remove, 60, "the group is empty")

    def try_remove(self):
        try:
            os.rmdir(self.group)
        except OSError:
            return False
        return True


def median_duration(operation, times):
    """Run the operation repeatedly and return its median duration in seconds."""
    spent = []
    for _ in range(times):
        start = time.monotonic()
        operation()
        spent.append(time.monotonic() - start)
    return sorted(spent)[times // 2]


def transfers_leadership(c, leader):
    """Write until the leader changes, and return whether its slow disk was the cause."""
    rest = c.others(leader)

    def moved():
        c.put(rest[0], 1)
        return rest[0].status().get("leader") not in (None, leader.name)

    wait_until(moved, 60, f"a node other than {leader} is leader")
    return bool(leader.log.grep("slow disk: a majority stored entries"))


@pytest.mark.default_timeouts
def test_slow_leader():
    """a leader whose disk is limited to three writes per second transfers leadership"""
    with SmallDisks() as c:
        leader = c.leader(timeout=60)
        slow = SlowDisk(leader, 3)
        try:
            for _ in range(TRIES_MAX):
                if transfers_leadership(c, leader):
                    break
                slow.end()  # a machine stall caused this leader change
                leader = c.leader(timeout=60)
                slow = SlowDisk(leader, 3)
            rest = c.others(leader)
            assert leader.log.grep("slow disk: a majority stored entries")
            wait_until(
                lambda: any(
                    "slow disk" in alarm["text"] for alarm in leader.status().get("alarms", [])
                ),
                60,
                "the alarm",
            )
            now = c.leader(among=rest, timeout=60)
            write = median_duration(lambda: c.wait_put(now, 1), 21)
            ask = median_duration(lambda: now.eval("node()."), 21)
            print(
                f"# with a slow follower a write takes {1000 * write:.0f} ms, "
                f"including {1000 * ask:.0f} ms of CLI overhead"
            )
            assert c.leader(among=rest, timeout=60) != leader, "the slow node became leader again"
            assert write - ask < 0.25, "the slow follower delayed writes"
        finally:
            slow.end()
        c.wait_put(now, 9)
        c.assert_value_on_all_nodes(9)


class StuckDevices(FrozenDisks):
    """Backs each disk with a file on a second file system. Freezing that one simulates a failed
    device, which accepts requests but never completes them."""

    FROZEN = ".host"

    def mount(self, node):
        below = node.data + ".host"
        os.mkdir(below)
        for size, image, where in (
            (self.MIB + 64, below + ".img", below),
            (self.MIB, below + "/img", node.data),
        ):
            with open(image, "wb") as file:
                file.truncate(size << 20)
            done = subprocess.run(
                ["sh", "-c", f"mkfs.ext4 -q -m 0 {image} && mount -o loop {image} {where}"],
                capture_output=True,
                timeout=60,
                check=False,
            )
            if done.returncode != 0:
                pytest.skip("loop devices are not allowed here")
        return "loop devices on loop devices"


def check_disk_stall(c, victim):
    """Stall the victim's disk and check the alarms, continued service and recovery."""
    rest = c.others(victim)
    c.wait_put(rest[0], 1)
    c.freeze_disk(victim)
    c.wait_put(rest[0], 2)
    for node in c.nodes:
        wait_until(
            lambda asked=node: "disk_hangs" in alarms_of(asked, victim),
            60,
            f"{node} knows that the disk of {victim} hangs",
        )
        assert victim.data in alarms_of(node, victim)["disk_hangs"]
    assert c.leader(among=rest) != victim, "the stalled node is still leader"
    c.wait_put(rest[1], 3)
    ready = victim.shell("curl", "-s", f"http://{c.fabric.address(victim.host)}:8080/readyz").stdout
    assert ready.startswith("not ready: disk_hangs"), ready
    wait_until(lambda: readiness_agrees(victim, "disk_hangs"), 60, "all reports agree")
    refused = victim.run("erlmcp-admin", "doctor", timeout=20)
    assert refused.returncode == 2 and "is not responding" in " ".join(
        refused.stdout.split()
    ), refused.stdout
    # Force an election, which requires the victim to persist a new term.
    now = c.leader(among=rest)
    now.restart()
    c.wait_serving(*rest)
    c.wait_put(rest[0], 4)
    assert "disk_hangs" in alarms_of(victim, victim), "the alarm is no longer reported"
    wait_until(
        lambda: "RB-009, A disk hangs" in victim.run("erlmcp-admin", "explain").stdout,
        60,
        "explain names the disk",
    )
    timeline = " ".join(victim.run("erlmcp-admin", "timeline").stdout.split())
    assert "disk hangs" in timeline, timeline
    c.freeze_disk(victim, False)
    c.assert_value_on_all_nodes(4)
    wait_until(lambda: "disk_hangs" not in alarms_of(rest[0], victim), 60, "the alarm is cleared")
    wait_until(
        lambda: victim.log.grep("ALARM: disk hangs"), 60, "the buffered log lines are written"
    )
    assert not victim.log.grep(
        "This node was paused for [0-9]{4,} ms"
    ), "the event loop blocked on the disk"


@pytest.mark.default_timeouts
def test_leader_with_a_stuck_device():
    """a leader with a stalled device raises a cluster-wide alarm, rejects requests and is replaced"""
    with StuckDevices() as c:
        check_disk_stall(c, c.leader())


@pytest.mark.default_timeouts
def test_follower_with_a_stuck_device():
    """a follower with a stalled device blocks neither writes nor elections"""
    with StuckDevices() as c:
        check_disk_stall(c, c.follower())


@pytest.mark.default_timeouts
def test_frozen_file_system(cluster):
    """a leader is replaced when the file system with its data and log file is frozen"""
    check_disk_stall(cluster, cluster.leader())


@pytest.mark.default_timeouts
def test_alone_with_a_frozen_member(cluster):
    """`explain` blames the disk when the only remaining peer cannot persist a vote"""
    frozen = cluster.leader()
    survivor, killed = cluster.others(frozen)
    cluster.freeze_disk(frozen)
    cluster.wait_put(survivor, 1)
    wait_until(
        lambda: "disk_hangs" in alarms_of(survivor, frozen) and not frozen.serving(),
        60,
        f"{frozen} is fenced",
    )
    killed.kill9()
    wait_until(
        lambda: "too few disks" in " ".join(survivor.run("erlmcp-admin", "explain").stdout.split()),
        60,
        "explain names the disks",
    )


@pytest.mark.default_timeouts
def test_rejoin_with_a_frozen_leader(cluster):
    """recording a member's return on a frozen disk does not block heartbeats"""
    leader = cluster.leader()
    killed = cluster.others(leader)[0]
    killed.kill9()
    cluster.freeze_disk(leader)
    killed.start()
    wait_until(
        lambda: "disk_hangs" in alarms_of(killed, leader),
        60,
        f"{killed} receives the alarm of {leader}",
    )


@pytest.mark.retry_on_stall
@pytest.mark.default_timeouts
def test_frozen_with_nothing_to_store(cluster):
    """a frozen but up-to-date member adds no failure tolerance, and a write does not clear its alarm"""
    leader = cluster.leader()
    frozen, other = cluster.others(leader)
    cluster.freeze_disk(frozen)
    wait_until(lambda: "disk_hangs" in alarms_of(leader, frozen), 60, "the alarm")
    asked = leader.run("erlmcp-admin", "may-stop")
    assert asked.returncode == 1, asked
    wait_until(
        lambda: "cannot write to disk" in leader.status().get("why", ""),
        60,
        "the status reports the frozen member",
    )
    asked = leader.run("erlmcp-admin", "cluster", "leave", other.name, "--no-wait")
    assert asked.returncode == 1, asked
    premise(
        f"{frozen} cannot write its log" in " ".join((asked.stdout + asked.stderr).split()), asked
    )
    cluster.wait_put(leader, 1)
    assert "disk_hangs" in alarms_of(frozen, frozen)


class FrozenGateway(TaggedCluster, FrozenDisks):
    """Has sandboxed upstreams, whose home directories are in the data directory by default."""

    def __init__(self, **servers):
        if KERNEL_ABI < 2:
            pytest.skip("this kernel has no Landlock ABI 2")
        super().__init__(**servers)
        self.settings["ERLMCP_UPSTREAM_SANDBOX"] = "on"
        for server in servers.values():
            server.setdefault("sandbox", {"write": [os.path.dirname(self.effects_file)]})
        self.write_servers()


class FrozenHomes(FrozenGateway):
    """Has only the home directories on the disks, so a frozen node stays a healthy member."""

    def __init__(self, **servers):
        super().__init__(**servers)
        for node in self.nodes:
            node.settings.update(
                ERLMCP_DATA_DIR=node.data + ".raft",
                ERLMCP_UPSTREAM_HOME_DIR=node.data + "/homes",
            )


@pytest.mark.default_timeouts
def test_first_call_on_a_frozen_disk():
    """a session whose first call reaches a node with a frozen data directory continues on another node"""
    with FrozenGateway(up=stdio("session")) as c, c.on_bridge():
        c.wait_ready()
        session, frozen = Session(c, "alice"), c.follower()
        c.entries = c.others(frozen)
        c.freeze_disk(frozen)
        # The outcome is unknown if the node stops applying entries before it has moved the instance.
        session.start("up", "write", entry=frozen).wait(30)
        assert session.start("up", "read").node() != frozen
        c.check()


def test_no_instance_starts_on_a_frozen_disk():
    """a node that has raised disk_hangs places new instances elsewhere, even if it could start them"""
    with FrozenGateway(up=stdio("session", sandbox=False)) as c, c.on_bridge():
        c.wait_ready()
        session, frozen = Session(c, "alice"), c.follower()
        c.entries = c.others(frozen)
        c.freeze_disk(frozen)
        wait_until(lambda: "disk_hangs" in alarms_of(frozen, frozen), 60, "the alarm")
        assert session.start("up", "write", entry=frozen).node() != frozen


def test_home_directories_on_a_frozen_disk():
    """calls whose upstream cannot create its home directory run on another node"""
    with FrozenHomes(
        up=stdio("session"), own=stdio("user", env={"NAME": "${user:name}"})
    ) as c, c.on_bridge():
        c.wait_ready()
        sessions = [Session(c, user) for user in ("alice", "alice", "bob")]
        frozen = c.follower()
        c.entries = c.others(frozen)
        c.freeze_disk(frozen)
        calls = [
            session.start(name, tool, entry=frozen)
            for session in sessions[:2]
            for name in c.servers
            for tool in ("write", "read")
        ]
        for _ in range(600):  # more calls keep arriving for the blocked instance, at any node
            calls.append(sessions[0].start("up", "write", entry=random.choice(c.nodes)))
            c.pass_time(0.05)
            if calls[0].response:
                break
        assert {call.wait(30) for call in calls} == {OK}, [
            call.describe() for call in calls if call.outcome() != OK
        ]
        assert frozen not in {call.node() for call in calls}
        assert sessions[2].start("up", "write", entry=frozen).node() != frozen
        c.freeze_disk(frozen, False)
        wait_until(
            lambda: Session(c, "bob").start("up", "write", entry=frozen).node() == frozen
            or c.pass_time(1),
            WAIT_TIMEOUT_S,
            "the node starts instances again",
        )
        c.check()


def test_cluster_upstream_restarts_on_a_frozen_disk():
    """a state "cluster" instance moves if its restart blocks on a frozen disk"""
    with FrozenHomes(up=stdio("cluster")) as c, c.on_bridge():
        c.wait_ready()
        session = Session(c, "alice")
        frozen = session.start("up", "write").node()
        c.entries = c.others(frozen)
        c.freeze_disk(frozen)
        for pid in processes("tagged_server.py", c):
            os.kill(pid, signal.SIGKILL)
        session.start("up", "read").wait(30)
        assert session.start("up", "write").node() != frozen
        c.check()
