"""Fault injection in the storage layer that the simulator replaces. See lab.py for the harness.

The writer (writer.c: consensus with the real storage backend) or a cluster node runs under strace,
which kills it or injects an error at the Nth occurrence of a system call. Other tests fill a small
file system. No acknowledged write may be lost.

    LAB_THOROUGH=1      test many more crash points (takes minutes)
"""

import os
import shutil
import subprocess

import pytest

from disks import SmallDisks
from host import needs_strace
from lab import THOROUGH, build_directory, make_directory, wait_until
from scrape import get, readiness_agrees
from store import Cluster

CALLS = (
    "io_submit",
    "pwrite64",
    "pwritev2",
    "fsync",
    "fdatasync",
    "rename",
    "linkat",
    "ftruncate",
    "unlink",
    "fallocate",
    "openat",
)
ENTRIES_PER_RUN = 12  # each entry holds one number
RUN_TIMEOUT_S = 120


class Writer:
    """Runs the writer repeatedly on one directory and tracks the acknowledged entries."""

    def __init__(self, n_nodes=1):
        self.n_nodes = n_nodes
        self.directory = make_directory()
        self.program = os.path.join(build_directory(), "test", "lab", "writer")
        self.reset()

    def __enter__(self):
        return self

    def __exit__(self, *_):
        shutil.rmtree(self.directory, ignore_errors=True)

    def reset(self):
        """Start again with an empty directory."""
        shutil.rmtree(self.directory)
        os.mkdir(self.directory)
        self.next = 1
        self.acknowledged = set()
        self.term = 0

    def run_once(self, fault=None):
        """Run the writer with an optional strace injection, and return its exit code and output."""
        command = [
            self.program,
            self.directory,
            str(self.n_nodes),
            str(self.next),
            str(ENTRIES_PER_RUN),
        ]
        if fault and fault.startswith("io_submit"):  # strace counts the calls of each thread
            command = ["env", "UV_THREADPOOL_SIZE=1"] + command
        if fault:
            command = [
                "strace",
                "-f",
                "-qqq",
                "-o",
                "/dev/null",
                "-e",
                "trace=" + fault.split(":")[0],
                "-e",
                "signal=none",
                "-e",
                "inject=" + fault,
            ] + command
        done = subprocess.run(
            command, capture_output=True, text=True, timeout=RUN_TIMEOUT_S, check=False
        )
        self.check(done.stdout)
        self.next += ENTRIES_PER_RUN
        return done.returncode, done.stdout + done.stderr

    def check(self, text):
        """Check the recovered entries and term, and record new acknowledgments."""
        lines = [line.split(" ", 1) for line in text.splitlines() if " " in line]
        found = {int(rest) for word, rest in lines if word == "has"}
        for word, rest in lines:
            if word == "term":
                lost = self.acknowledged - found
                assert not lost, f"acknowledged entries were lost: {sorted(lost)}"
                assert not [n for n in found if n >= self.next], "entries that were never written"
                assert int(rest) > self.term, f"term {rest} after term {self.term}"
                self.term = int(rest)
            elif word == "ok":
                self.acknowledged.add(int(rest))

    def run_without_faults(self):
        code, text = self.run_once()
        assert code == 0, f"the writer failed without an injected fault: {text[-400:]}"


def died(code):
    return code in (-9, 137)


def sweep(writer, occurrences, reset_disk):
    """Kill the writer at each crash point, verify recovery, and return the number of kills."""
    kills = 0
    for call in CALLS:
        for occurrence in occurrences:
            if reset_disk:
                writer.reset()
            code, text = writer.run_once(f"{call}:signal=KILL:when={occurrence}")
            assert died(code) or code == 0, f"{call} {occurrence}: {code}, {text[-400:]}"
            kills += died(code)
            if not died(code):
                break  # the writer makes fewer calls than this
            if reset_disk:
                writer.run_without_faults()
    writer.run_without_faults()
    assert writer.acknowledged, "nothing was acknowledged, so nothing was proved"
    print(f"# {kills} kills, {len(writer.acknowledged)} numbers acknowledged on the last disk")
    return kills


@pytest.fixture
def cluster():
    with SmallDisks() as cluster:
        yield cluster


def test_kill_during_bootstrap():
    """a node recovers from a crash at any system call during bootstrap"""
    needs_strace()
    with Writer() as w:
        assert sweep(w, range(1, 40 if THOROUGH else 4), reset_disk=True) > 15


def test_kill_while_writing():
    """a node keeps its term and acknowledged entries after a crash at any system call"""
    needs_strace()
    with Writer() as w:
        w.run_without_faults()
        assert sweep(w, range(1, 60 if THOROUGH else 9), reset_disk=False) > 30


def test_kill_three():
    """three nodes killed together at any system call keep terms, votes and what was acknowledged"""
    needs_strace()
    with Writer(3) as w:
        w.run_without_faults()
        occurrences = range(1, 80) if THOROUGH else (4, 19)
        assert sweep(w, occurrences, reset_disk=False) > 8


def test_failing_calls():
    """a failed write or sync stops acknowledgments and loses no data"""
    needs_strace()
    failed = 0
    with Writer() as w:
        w.run_without_faults()
        for call in ("io_submit", "pwrite64", "fsync", "fdatasync", "rename", "ftruncate"):
            for occurrence in range(1, 20 if THOROUGH else 6):
                code, text = w.run_once(f"{call}:error=EIO:when={occurrence}")
                assert code in (0, 2, 3), f"{call} {occurrence}: {code}, {text[-400:]}"
                if code == 0:
                    continue
                failed += 1
                assert (
                    "fatal: " in text or "cannot start: " in text
                ), f"{call} {occurrence}: {code}, no reason given: {text[-200:]}"
                before_failure = text.split("fatal: ")[0]
                assert text.count("ok ") == before_failure.count(
                    "ok "
                ), "acknowledged after a failure"
        w.run_without_faults()
    assert failed > 10
    print(f"# {failed} runs ended with a failed system call")


def test_failing_fill():
    """a failure to prefill a segment does not block writes"""
    needs_strace()
    with Writer() as w:
        for error in ("EIO", "EOPNOTSUPP", "ENOSPC"):
            for occurrence in (1, 65):
                code, text = w.run_once(f"pwritev2:error={error}:when={occurrence}")
                assert code == 0, f"{error} {occurrence}: {code}, {text[-400:]}"
        w.run_without_faults()
        assert len(w.acknowledged) == 7 * ENTRIES_PER_RUN, "some entries were not acknowledged"


def assert_converged(c, value):
    """Wait until all nodes serve, then check that each returns this value."""
    c.wait_serving(timeout=60)
    for node in c.nodes:
        actual = c.read(node)
        assert actual == value, f"{node} returned {actual}, expected {value}"


def accepts_write(c, value):
    """Return whether the current leader accepts a write."""
    try:
        return c.put(c.leader(timeout=60), value) == "ok"
    except RuntimeError:
        return False  # the node has just exited or is still starting


def test_full_follower(cluster):
    """a follower with a full disk blocks no writes, raises an alarm, and catches up once space is freed"""
    full = cluster.follower()
    cluster.fill(full)
    cluster.exhaust_preallocation()
    wait_until(lambda: accepts_write(cluster, 7), 60, "the others accept a write")
    wait_until(
        lambda: len(cluster.nodes_with_alarm("member_not_storing")) == 3,
        60,
        "every node raises the alarm",
    )
    for node in cluster.nodes:
        assert f"{full} cannot write to disk: one more failure stops writes" in node.status()["why"]
    # The node applies the entries that fit in memory. After that it falls behind and cannot serve reads.
    wait_until(
        lambda: cluster.write_large_values() >= 0
        and "not ready: left_behind: " in get(full, "/readyz")[1],
        300,
        "the full node is not ready",
    )
    wait_until(lambda: readiness_agrees(full, "left_behind"), 60, "all reports agree")
    left = cluster.others(full)
    for node in left:
        wait_until(lambda n=node: get(n, "/readyz")[0] == 200, 60, f"{node} is ready")
    cluster.free_space(full)
    assert_converged(cluster, 7)
    wait_until(
        lambda: not cluster.nodes_with_alarm("member_not_storing"), 60, "the alarms are cleared"
    )


def test_leader_failure_with_full_follower(cluster):
    """losing the leader while a follower's disk is full stops service, and diagnostics give the fix"""
    full = cluster.follower()
    cluster.fill(full)
    cluster.exhaust_preallocation()
    wait_until(
        lambda: len(cluster.nodes_with_alarm("member_not_storing")) == 3,
        60,
        "every node raises the alarm",
    )
    leader = cluster.leader()
    leader.kill9()
    other = cluster.others(full, leader)[0]
    wait_until(
        lambda: "not ready: too_few_store: " in get(other, "/readyz")[1],
        60,
        "the new leader reports why it is not ready",
    )
    wait_until(lambda: readiness_agrees(other, "too_few_store"), 60, "all reports agree")
    assert (
        f"{full} cannot write to disk: writes are blocked, 1 writable, 2 needed"
        in other.status()["why"]
    )
    assert "Free space" in other.run("erlmcp-admin", "explain").stdout
    cluster.free_space(full)
    cluster.wait_serving(full, other, timeout=60)


def test_full_majority(cluster):
    """a full leader disk loses no data, and a majority of full disks rejects writes until space is freed"""
    cluster.fill(cluster.leader())
    cluster.exhaust_preallocation()
    wait_until(lambda: accepts_write(cluster, 7), 60, "writes succeed with one full disk")
    for node in cluster.nodes:
        cluster.fill(node)
    wait_until(cluster.refused, 300, "writes are rejected")
    wait_until(
        lambda: len(cluster.nodes_with_alarm()) >= 2, 60, "at least two nodes raise disk_full"
    )
    actual = cluster.read(cluster.leader(timeout=60))
    assert actual == 7, f"the read returned {actual}, expected 7"
    for node in cluster.nodes:
        assert node.running(), f"{node} exited"
        cluster.free_space(node)
    wait_until(lambda: accepts_write(cluster, 8), 60, "writes succeed again")
    assert_converged(cluster, 8)
    wait_until(lambda: not cluster.nodes_with_alarm(), 60, "the alarms are cleared")


def exits_on_write(c, node):
    """Send a write to the node and return whether it has exited."""
    try:
        if node.running():
            c.put(node, 6)
    except (RuntimeError, subprocess.TimeoutExpired):
        pass  # the node exited during the write
    return not node.running()


def test_failed_sync_of_a_member():
    """a member whose sync fails logs the cause, exits and can rejoin, while the others keep serving"""
    needs_strace()
    with Cluster() as c:
        leader = c.leader()
        tracer = subprocess.Popen(
            [
                "strace",
                "-f",
                "-qqq",
                "-o",
                "/dev/null",
                "-e",
                "trace=io_submit",
                "-e",
                "signal=none",
                "-e",
                "inject=io_submit:error=EIO",
                "-p",
                str(leader.pid()),
            ],
            stdout=subprocess.DEVNULL,
            stderr=subprocess.DEVNULL,
        )
        rest = c.others(leader)
        try:
            wait_until(lambda: exits_on_write(c, leader), 60, f"{leader} exits")
        finally:
            tracer.terminate()
            tracer.wait()
        assert leader.wait_exit() == 74
        assert leader.log.grep("cannot write the log: .*i/o error")
        c.wait_put(rest[0], 7)
        leader.start()
        assert_converged(c, 7)
