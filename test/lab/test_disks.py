"""Disks that lost a part of what belongs together. Vocabulary: lab.py.

    node 1 ---- node 2        A data directory holds an identity and a log. One without the other
        \\      /              would vote or answer for what it has forgotten: such a node says so
         node 3               and does not start, whoever else is up.
"""

import os
import shutil
import subprocess
import threading
import time

from lab import Log, wait_until
from stalls import premise, steady
from test_cluster import Cluster
from test_files import SmallDisks

import tap


def log_of(node):
    return os.path.join(node.data, "raft")


def test_log_lost():
    """a member whose log is gone does not vote away what it has acknowledged"""
    with Cluster() as c:
        leader = c.leader()
        forgetful, behind = c.others(leader)
        behind.kill9()
        c.wait_put(leader, 7)
        forgetful.kill9()
        leader.kill9()
        shutil.rmtree(log_of(forgetful))
        behind.start()
        forgetful.start()
        assert forgetful.wait_exit(60) == 74
        assert forgetful.log.grep("the log is empty, but this node has stored entries")
        leader.start()
        c.wait_serving(leader, behind)
        assert c.read(behind) == 7
        forgetful.wipe()
        forgetful.start()
        c.all_show(7)


def test_identity_lost():
    """a log without its identity takes part in nothing, least of all in a new founding"""
    with Cluster() as c:
        c.wait_put(1, 7)
        for node in c.nodes:
            node.kill9()
        old, *rest = c.nodes
        os.remove(os.path.join(old.data, "identity"))
        for node in rest:
            node.wipe()
        c.start()
        assert old.wait_exit(60) == 70
        assert old.log.grep("raft holds a log, but .*identity, .*, is missing")
        old.wipe()
        old.start()
        c.wait_all_see_all()


THROTTLES = "/sys/fs/cgroup/blkio"
TRIES_MAX = 6


class SlowDisk:
    """While it lasts, a node's disk takes so many writes a second."""

    def __init__(self, node, writes):
        limit = "blkio.throttle.write_iops_device"
        if not os.path.exists(os.path.join(THROTTLES, limit)):
            raise tap.Skip("this machine cannot slow a disk down")
        self.group = os.path.join(THROTTLES, f"lab-{os.getpid()}-{node.host}")
        device = os.stat(node.data).st_dev
        os.makedirs(self.group, exist_ok=True)
        try:
            self.say(limit, f"{os.major(device)}:{os.minor(device)} {writes}")
        except OSError:
            os.rmdir(self.group)
            raise tap.Skip("this machine cannot slow this disk down") from None
        self.say("cgroup.procs", str(node.pid()))

    def say(self, file, text):
        with open(os.path.join(self.group, file), "w", encoding="ascii") as to:
            to.write(text)

    def end(self):
        """At once, and harmless when it is over."""
        if not os.path.exists(self.group):
            return
        with open(os.path.join(self.group, "cgroup.procs"), encoding="ascii") as file:
            pids = file.read().split()
        for pid in pids:
            with open(os.path.join(THROTTLES, "cgroup.procs"), "w", encoding="ascii") as to:
                to.write(pid)
        wait_until(self.gone, 60, "the group is empty")

    def gone(self):
        try:
            os.rmdir(self.group)
        except OSError:
            return False
        return True


def middle(question, times):
    """How long an answer takes, half of so many times."""
    spent = []
    for _ in range(times):
        start = time.monotonic()
        question()
        spent.append(time.monotonic() - start)
    return sorted(spent)[times // 2]


def hands_over(c, leader):
    """Write until somebody else leads; did the leader go because its disk is slow?"""
    rest = c.others(leader)

    def moved():
        c.put(rest[0], 1)
        return rest[0].status().get("leader") not in (None, leader.name)
    wait_until(moved, 60, f"somebody else than {leader} leads")
    return bool(leader.log.grep("slow disk: a majority had entries on disk"))


def test_slow_leader():
    """a leader whose disk takes a third of a second for each write hands leadership over"""
    with SmallDisks() as c:
        leader = c.leader(timeout=60)
        slow = SlowDisk(leader, 3)
        try:
            for _ in range(TRIES_MAX):
                if hands_over(c, leader):
                    break
                slow.end()  # it lost the lead to a pause of this machine
                leader = c.leader(timeout=60)
                slow = SlowDisk(leader, 3)
            rest = c.others(leader)
            assert leader.log.grep("slow disk: a majority had entries on disk")
            wait_until(lambda: any("slow disk" in alarm["text"]
                                   for alarm in leader.status().get("alarms", [])), 60, "the alarm")
            now = c.leader(among=rest, timeout=60)
            write = middle(lambda: c.wait_put(now, 1), 21)
            ask = middle(lambda: now.eval("node()."), 21)
            print(f"# beside a slow follower a write takes {1000 * write:.0f} ms, "
                  f"{1000 * ask:.0f} ms of which for the program")
            assert c.leader(among=rest, timeout=60) != leader, "leadership does not come back to it"
            assert write - ask < 0.25, "a slow follower holds up nobody"
        finally:
            slow.end()
        c.wait_put(now, 9)
        c.all_show(9)


STUCK_MAX_S = 90


class FrozenDisks(SmallDisks):
    """Whoever writes to a frozen file system waits in that very call. The nodes' logs are there, too."""

    FROZEN = ""  # behind the name of a data directory: what is frozen
    rescue = threading.Timer(0, print)

    def mount(self, node):
        kind = super().mount(node)
        if "tmpfs" in kind:
            subprocess.run(["umount", node.data], timeout=60, check=False)
            raise tap.Skip("loop devices are not allowed here")
        node.log = Log(os.path.join(node.data, "node.log"))
        return kind

    def stick(self, node, stuck=True):
        if stuck:  # who waits for it cannot be killed: a test that fails has to end all the same
            self.rescue = threading.Timer(STUCK_MAX_S, self.stick, (node, False))
            self.rescue.start()
        else:
            self.rescue.cancel()
        subprocess.run(["fsfreeze", "--freeze" if stuck else "--unfreeze", node.data + self.FROZEN],
                       capture_output=True, timeout=60, check=stuck)

    def close(self):
        for node in self.nodes:
            self.stick(node, False)
            node.kill9()
            for where in (node.data, node.data + self.FROZEN):  # a device is given up a moment after its file system
                subprocess.run(["umount", "--lazy", where], capture_output=True, timeout=60, check=False)
        super().close()


class StuckDevices(FrozenDisks):
    """Each disk is a file on a second file system; when that one is frozen, the device goes on taking
    what it is sent, and answers nothing: as one that is broken, or whose server is gone."""

    FROZEN = ".host"

    def mount(self, node):
        below = node.data + ".host"
        os.mkdir(below)
        for size, image, where in ((self.MIB + 64, below + ".img", below),
                                   (self.MIB, below + "/img", node.data)):
            with open(image, "wb") as file:
                file.truncate(size << 20)
            done = subprocess.run(["sh", "-c", f"mkfs.ext4 -q -m 0 {image} && mount -o loop {image} {where}"],
                                  capture_output=True, timeout=60, check=False)
            if done.returncode != 0:
                raise tap.Skip("loop devices are not allowed here")
        return "loop devices on loop devices"


def alarms_of(asked, node):
    """The alarms of a member as another one knows them."""
    for one in asked.status().get("members", []):
        if one["name"] == node.name and one["said"]:
            return {alarm["word"]: alarm["text"] for alarm in one["said"]["alarms"]}
    return {}


def hangs(c, victim):
    """Its disk hangs: everybody is told, nobody waits for it, and it comes back."""
    rest = c.others(victim)
    c.wait_put(rest[0], 1)
    c.stick(victim)
    c.wait_put(rest[0], 2)
    for node in c.nodes:
        wait_until(lambda asked=node: "disk_hangs" in alarms_of(asked, victim), 60,
                   f"{node} knows that the disk of {victim} hangs")
        assert victim.data in alarms_of(node, victim)["disk_hangs"]
    assert c.leader(among=rest) != victim, "somebody else leads"
    c.wait_put(rest[1], 3)
    ready = victim.shell("curl", "-s", f"http://{c.fabric.address(victim.host)}:8080/readyz").stdout
    assert ready.startswith("not ready: disk_hangs"), ready
    refused = victim.run("erlmcp-admin", "doctor", timeout=20)
    assert refused.returncode == 2 and "does not answer" in " ".join(refused.stdout.split()), refused.stdout
    # An election that it would have to write down.
    now = c.leader(among=rest)
    now.restart()
    c.wait_serving(*rest)
    c.wait_put(rest[0], 4)
    assert "disk_hangs" in alarms_of(victim, victim), "it still tells"
    wait_until(lambda: "RB-009, A disk hangs" in victim.run("erlmcp-admin", "explain").stdout, 60,
               "explain names the disk")
    wait_until(lambda: "disks answer" in rest[0].run("erlmcp-admin", "whatif", f"{rest[1].name}|*").stdout, 60,
               "whatif knows that nobody would serve beside it")
    told = " ".join(victim.run("erlmcp-admin", "timeline", "--all").stdout.split())
    assert "disk hangs" in told, told
    c.stick(victim, False)
    c.all_show(4)
    wait_until(lambda: "disk_hangs" not in alarms_of(rest[0], victim), 60, "the alarm ends")
    wait_until(lambda: victim.log.grep("ALARM: disk hangs"), 60, "its log has what it could not write")
    assert not victim.log.grep("This node was paused for [0-9]{4,} ms"), "its loop never waited for the disk"


def test_leader_with_a_stuck_device():
    """a leader whose disk never answers is known to all, refuses, and another one leads"""
    with StuckDevices() as c:
        hangs(c, c.leader())


def test_follower_with_a_stuck_device():
    """the same of a follower; the others serve on, elections included"""
    with StuckDevices() as c:
        hangs(c, c.follower())


def test_frozen_file_system():
    """the same when the leader's file system is frozen, with its log on it"""
    with FrozenDisks() as c:
        hangs(c, c.leader())


def test_alone_with_a_frozen_member():
    """who is left with a member that cannot vote names that one's disk, and promises no election"""
    with FrozenDisks() as c:
        frozen = c.leader()
        left, away = c.others(frozen)
        c.stick(frozen)
        c.wait_put(left, 1)
        wait_until(lambda: "disk_hangs" in alarms_of(left, frozen) and not frozen.serving(), 60, f"{frozen} is fenced")
        away.kill9()
        wait_until(lambda: "too few disks" in " ".join(left.run("erlmcp-admin", "explain").stdout.split()), 60,
                   "explain names the disks")


def test_return_beside_a_frozen_leader():
    """that a member came back is written down, and no heartbeat waits for that"""
    with FrozenDisks() as c:
        leader = c.leader()
        away = c.others(leader)[0]
        away.kill9()
        c.stick(leader)
        away.start()
        wait_until(lambda: "disk_hangs" in alarms_of(away, leader), 60, f"{away} hears {leader}")


@steady
def test_frozen_with_nothing_to_store():
    """a frozen member that lacks no entry is no reserve: no other one may stop or leave, and a write does not end its alarm"""
    with FrozenDisks() as c:
        leader = c.leader()
        frozen, other = c.others(leader)
        c.stick(frozen)
        wait_until(lambda: "disk_hangs" in alarms_of(leader, frozen), 60, "the alarm")
        asked = leader.run("erlmcp-admin", "may-stop")
        assert asked.returncode == 1, asked
        wait_until(lambda: "stores nothing" in leader.status().get("why", ""), 60, "it does not count")
        asked = leader.run("erlmcp-admin", "cluster", "leave", other.name, "--no-wait")
        assert asked.returncode == 1, asked
        premise(f"{frozen} stores nothing" in " ".join((asked.stdout + asked.stderr).split()), asked)
        c.wait_put(leader, 1)
        assert "disk_hangs" in alarms_of(frozen, frozen)


if __name__ == "__main__":
    tap.main(globals())
