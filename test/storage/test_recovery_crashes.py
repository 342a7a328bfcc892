"""Crash safety of operations that replace a data directory, tested by killing them at system calls.

    erlmcp-admin cluster recover --yes      creates a cluster from one node's data
    erlmcp-admin restore FILE               creates a cluster from a backup
    erlmcp-admin cluster resolve            makes discarded nodes set their data aside

A single rename commits the change. A crash before it leaves the old data. After it, repeating the
command or starting the node completes the change. A node never starts with mixed data or without
an identity.

    LAB_THOROUGH=1      try every kill point (takes minutes)
"""

import os
import re
import shutil
import subprocess

import pytest

from host import needs_strace
from lab import THOROUGH, WAIT_TIMEOUT_S, wait_until
from recovery import fill, sessions
from store import Cluster

pytestmark = pytest.mark.default_timeouts

# The commit happens within the first few calls to rename, fsync, mkdir and rmdir. strace counts
# per thread, so the tests keep the state small to stop other threads from reaching the count first.
KILL_POINTS = {
    "rename": range(1, 30),
    "fsync": range(1, 30),
    "mkdir": range(1, 30),
    "rmdir": range(1, 30),
    "fdatasync": (1,),
    "unlink": (1, 4, 16),
    "openat": (20, 60, 120, 180),
    "pwrite64": (1, 3),
    "write": (1, 3),
    "io_submit": (1,),
    "link": (1,),
}


def copy(source, target):
    """Copy a directory, preserving sparse files."""
    shutil.rmtree(target, ignore_errors=True)
    subprocess.run(["cp", "-a", "--sparse=always", source, target], check=True)


def cluster_of(directory):
    """Return the cluster ID from the identity file, or None if the file is missing."""
    try:
        with open(os.path.join(directory, "identity"), "rb") as file:
            return file.read()[18:26].hex()
    except FileNotFoundError:
        return None


def has_log(directory):
    return os.path.exists(os.path.join(directory, "raft", "metadata1"))


def run_and_kill(node, call, occurrence, *args):
    """Kill the command at the given occurrence of a system call. Return False if it finished first."""
    command = node.lab.fabric.command(
        node.host,
        "strace",
        "-f",
        "-qqq",
        "-o",
        "/dev/null",
        "-e",
        f"trace={call}",
        "-e",
        "signal=none",
        "-e",
        f"inject={call}:signal=KILL:when={occurrence}",
        node.lab.program("erlmcp-admin"),
        *args,
    )
    code = subprocess.run(
        command, capture_output=True, timeout=180, check=False, env=node.environment()
    ).returncode
    assert code in (0, -9, 137), code
    return code != 0


def is_committed(node):
    return any(name.startswith("rescue.ready-") for name in os.listdir(node.data))


def sweep(node, args, before, check_result, in_place):
    """At each kill point, check that the data is either old or new and that the change can be completed.

    `before` is the original directory, `check_result` verifies the completed change, and `in_place`
    is true if the original directory holds a usable node. Return the number of kills."""
    old = cluster_of(before)
    kills = committed = starts = 0
    for call, sample in KILL_POINTS.items():
        for occurrence in range(1, 400) if THOROUGH else sample:
            copy(before, node.data)
            if not run_and_kill(node, call, occurrence, *args):
                break
            kills += 1
            now = cluster_of(node.data)
            if is_committed(node):
                committed += 1
            elif now != old:
                assert now is not None and has_log(
                    node.data
                ), f"{call} {occurrence}: {now}, and no log"
            else:
                assert has_log(node.data) == has_log(
                    before
                ), f"{call} {occurrence}: the log is gone"
            if (is_committed(node) or now != old) and kills % 3 == 0:
                # Starting the node also completes the change.
                node.start()
                node.lab.wait_serving(node)
                node.kill9()
                starts += 1
            else:
                output = node.admin(*args).output if now == old or is_committed(node) else ""
                assert now != old or is_committed(node) or output or not in_place, output
            assert cluster_of(node.data) not in (None, old), f"{call} {occurrence}: no new cluster"
            assert not is_committed(node) and not os.path.exists(
                os.path.join(node.data, "rescue.new")
            )
            check_result(call, occurrence)
    print(f"# {kills} kills, {committed} after the commit, {starts} completed at startup")
    return kills


@pytest.mark.timing
def test_recover_killed():
    """recover is atomic and can be completed after a kill at any system call"""
    needs_strace()
    with Cluster(ERLMCP_SNAPSHOT_THRESHOLD="16", ERLMCP_SNAPSHOT_TRAILING="1") as c:
        first = c.nodes[0]
        for _ in range(21):
            c.wait_put(1, 7)
        for node in c.nodes:
            node.kill9()
        before = os.path.join(c.directory, "before")
        copy(first.data, before)

        def check_result(call, occurrence):
            aside = [name for name in os.listdir(first.data) if ".aside-" in name]
            stamps = {name.split("-")[-1] for name in aside}
            assert len(aside) == 2 and len(stamps) == 1, f"{call} {occurrence}: {aside}"
            log = os.path.join(first.data, next(name for name in aside if name.startswith("raft")))
            kept = subprocess.run(
                ["diff", "-r", log, os.path.join(before, "raft")],
                capture_output=True,
                text=True,
                check=False,
            )
            assert kept.returncode == 0, f"{call} {occurrence}: {kept.stdout}"

        assert sweep(first, ("cluster", "recover", "--yes"), before, check_result, True) > 25
        first.start()
        c.wait_serving(first)
        assert sessions(first) == 1 and c.read(first) == 7


def test_restore_killed():
    """restore is atomic and can be completed after a kill at any system call"""
    needs_strace()
    with Cluster(1) as c:
        node = c.nodes[0]
        node.settings["ERLMCP_QUORUM_SIZE"] = "3"
        fill(node, 2)
        file = os.path.join(c.directory, "backup")
        node.admin("backup", file)
        node.kill9()
        before = os.path.join(c.directory, "before")
        os.mkdir(before)
        assert sweep(node, ("restore", file), before, lambda call, occurrence: None, False) > 20
        node.start()
        c.wait_serving(node)
        assert sessions(node) == 3


def test_discard_killed():
    """a node killed while setting its data aside either restarts unchanged or rejoins"""
    needs_strace()
    with Cluster() as c:
        victim = c.follower()
        cluster = re.search(
            r'<<"(\w+)">>', victim.eval("element(1, element(2, " "erlmcp_recovery:summary())).")
        ).group(1)
        outcomes = set()
        for call, occurrence in (
            ("rename", 1),
            ("rename", 2),
            ("rename", 3),
            ("fsync", 1),
            ("fsync", 3),
        ):
            c.wait_fully_connected()
            tracer = subprocess.Popen(
                [
                    "strace",
                    "-f",
                    "-qqq",
                    "-o",
                    "/dev/null",
                    "-p",
                    str(victim.pid()),
                    "-e",
                    f"trace={call}",
                    "-e",
                    f"inject={call}:signal=KILL:when={occurrence}",
                ],
                stderr=subprocess.DEVNULL,
            )
            wait_until(lambda: traced(victim), WAIT_TIMEOUT_S, "strace attaches")

            def discard_data():
                victim.run("erlmcp", "eval", f'erlmcp_recovery:give_up(<<"{cluster}">>).')
                return not victim.running()

            wait_until(discard_data, WAIT_TIMEOUT_S, f"{call} {occurrence}: it is killed")
            tracer.wait()
            lost = os.path.exists(os.path.join(victim.data, "lost-disk"))
            outcomes.add((lost, cluster_of(victim.data) is not None, has_log(victim.data)))
            victim.start()
            c.wait_serving(victim)
        c.wait_fully_connected()
        c.wait_put(victim, 9)
        assert c.read(c.leader()) == 9
        assert (True, True, False) in outcomes, "never killed between log and identity"
        print(f"# marked as lost, identity, log: {sorted(outcomes)}")


def traced(node):
    with open(f"/proc/{node.pid()}/status", encoding="ascii") as file:
        return re.search(r"TracerPid:\s+[1-9]", file.read())
