"""Retry a test whose timing premise failed while the machine was stalled.

    @pytest.mark.retry_on_stall
    def test_no_node_is_fenced():
        ...
        premise(not fenced, fenced)

A node that gets no CPU time for longer than its lease must be fenced, so some expectations hold
only on a responsive machine. State those with premise(). State safety properties with assert,
before any premise about the same result: assertions are never retried.

Stalls are measured by a separate process that times its own sleeps and disk writes. It never
inspects the processes under test, so a node that blocks cannot excuse itself. A stall only earns
another attempt: a test that never passes fails. A hypervisor that takes a large share of the
processors in short slices delays the probe too little, so that share is measured as well.

Most tests need none of this. Unless they are marked default_timeouts, their nodes have
RELAXED_TIMEOUTS, so that a stall does not fence them in the first place.

Run as a program, this file is that probe. It prints the duration of each stall in seconds.
"""

import os
import subprocess
import sys
import tempfile
import threading
import time

import fabric
import sanitizers

CPU_INTERVAL_S = 0.01
CPU_STALL_S = 0.04  # a fifth of an election timeout
DISK_INTERVAL_S = 0.05
DISK_STALL_S = 0.025  # an election blocks on eight writes, and 200 ms of that loses the quorum
THROTTLED_SHARE = 0.2  # of all processor time
CALM_S = 2
CALM_MAX_S = 20
CALM_STALL_S = 0.15
# Long enough that a stall of 1.5 s on a busy machine is not mistaken for a partition.
# The heartbeats slow down less, so that 40 of them fit in a timeout.
RELAXED_TIMEOUTS = {
    "ERLMCP_HEARTBEAT_MS": "75",
    "ERLMCP_DETECTION_MS": "3000",
    "ERLMCP_ELECTION_MS": "3000",
    "ERLMCP_PEER_IDLE_TIMEOUT_MS": "6000",
}


class Premise(AssertionError):
    """An expectation failed that holds unless the machine stalls."""


def premise(condition, why):
    if not condition:
        raise Premise(str(why))


def stolen():
    """Seconds that a hypervisor took from all processors so far."""
    try:
        with open("/proc/stat", encoding="ascii") as file:
            return int(file.readline().split()[8]) / os.sysconf("SC_CLK_TCK")
    except (OSError, IndexError, ValueError):
        return 0.0


def report_delays(interval_s, threshold_s, operation=lambda: None):
    """Sleep and run the operation in a loop; print by how much a late iteration overran."""
    previous = time.monotonic()
    while True:
        time.sleep(interval_s)
        operation()
        now = time.monotonic()
        if (delay := now - previous - interval_s) > threshold_s:
            os.write(1, b"%.4f\n" % delay)  # one write, so lines of different threads do not mix
        previous = now


def probe_cpu(cpu):
    os.sched_setaffinity(threading.get_native_id(), {cpu})
    report_delays(CPU_INTERVAL_S, CPU_STALL_S)


def probe():
    """Probe each CPU, and the file system that holds the data directories, until terminated."""
    fabric.die_with_parent()
    sanitizers.remove_own_mark()
    with tempfile.TemporaryFile() as file:

        def sync():
            os.pwrite(file.fileno(), b"x", 0)
            os.fsync(file.fileno())

        print("ready", flush=True)
        for cpu in os.sched_getaffinity(0):
            threading.Thread(target=probe_cpu, args=(cpu,), daemon=True).start()
        report_delays(DISK_INTERVAL_S, DISK_STALL_S, sync)


class Stalls:
    """Runs the probe during a block. Afterwards, `seen` has the stall durations in seconds."""

    def __init__(self):
        self.seen = []
        self.probe = None
        self.stolen = 0.0
        self.started = 0.0
        self.throttled = False

    def __enter__(self):
        self.started = time.monotonic()
        self.stolen = stolen()
        self.probe = subprocess.Popen(
            [sys.executable, os.path.abspath(__file__)], stdout=subprocess.PIPE, bufsize=0
        )
        assert self.probe.stdout.readline() == b"ready\n", "the stall probe did not start"
        return self

    def __exit__(self, *_what):
        self.probe.terminate()
        self.seen = [float(line) for line in self.probe.communicate()[0].splitlines()]
        self.stolen = stolen() - self.stolen
        self.throttled = self.stolen > THROTTLED_SHARE * os.cpu_count() * (
            time.monotonic() - self.started
        )

    def worst(self):
        return max(self.seen, default=0.0)

    def __str__(self):
        if not self.seen:
            return f"the machine did not stall, {self.stolen:.2f} s stolen"
        return (
            f"the machine stalled {len(self.seen)} times, for up to "
            f"{self.worst() * 1000:.0f} ms, {self.stolen:.2f} s stolen"
        )


def await_calm():
    """Wait, for a bounded time, until the machine stops stalling."""
    end = time.monotonic() + CALM_MAX_S
    while time.monotonic() < end:
        with Stalls() as stalls:
            time.sleep(CALM_S)
        if stalls.worst() < CALM_STALL_S and not stalls.throttled:
            return


def retry_line(name, reason):
    """Describe a retry in the form that tools/tally.py lists."""
    return f"# RETRY {name}: {' '.join(reason.split())}"


def report_retry(name, reason):
    """For code that repeats a step by itself."""
    print(retry_line(name, reason), flush=True)


if __name__ == "__main__":
    probe()
