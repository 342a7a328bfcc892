#!/usr/bin/env python3
"""Repeat a command beside busy loops, and pause it at random moments, as a noisy hypervisor would.

    LAB_BUILD=build/asan tools/stress.py pytest test/gateway/test_pins.py -k expire

Stops at the first run that fails, and exits with 1. The pauses are listed on standard error, in
UTC like the nodes' logs.

The command runs in a new cgroup, which is frozen, so that a test's own SIGSTOP and SIGCONT keep
working. Unlike a hypervisor, the freezer interrupts system calls: a blocking send() can return early.
"""

import argparse
import contextlib
import datetime
import os
import pathlib
import random
import signal
import subprocess
import sys
import tempfile
import time

SHORTEST_PAUSE_SHARE = 0.2  # of the longest
REMOVAL_ATTEMPTS = 200
REMOVAL_INTERVAL_S = 0.05
# It ends with its parent, even if that is killed.
BUSY_LOOP = ["sh", "-c", "while kill -0 $PPID; do :; done"]


class Cgroup:
    """A new cgroup below that of this process, in version 1 or 2 of the hierarchy."""

    def __init__(self):
        lines = pathlib.Path("/proc/self/cgroup").read_text().splitlines()
        own = dict(line.split(":", 2)[1:] for line in lines)
        if "freezer" in own:
            parent = "/sys/fs/cgroup/freezer" + own["freezer"]
            self.control, self.frozen, self.thawed = "freezer.state", "FROZEN", "THAWED"
        else:
            parent = "/sys/fs/cgroup" + own.get("", "")
            self.control, self.frozen, self.thawed = "cgroup.freeze", "1", "0"
        self.path = pathlib.Path(tempfile.mkdtemp(prefix="erlmcp-stress-", dir=parent))

    def start(self, command):
        return subprocess.Popen(
            command,
            stdin=subprocess.DEVNULL,
            preexec_fn=lambda: (self.path / "cgroup.procs").write_text("0"),
        )

    def pause(self, seconds):
        try:
            (self.path / self.control).write_text(self.frozen)
            time.sleep(seconds)
        finally:
            (self.path / self.control).write_text(self.thawed)

    def close(self):
        """Kill the remaining processes, and remove the cgroup."""
        for _ in range(REMOVAL_ATTEMPTS):
            pids = map(int, (self.path / "cgroup.procs").read_text().split())
            for pid in filter(None, pids):  # a process of another PID namespace is listed as 0
                with contextlib.suppress(ProcessLookupError):
                    os.kill(pid, signal.SIGKILL)
            with contextlib.suppress(OSError):
                self.path.rmdir()
                return
            time.sleep(REMOVAL_INTERVAL_S)
        log(f"cannot remove {self.path}, which is still in use")


def log(message):
    print(f"stress: {message}", file=sys.stderr, flush=True)


def run_with_pauses(cgroup, options):
    """Run the command once, and return its exit status."""
    try:
        process = cgroup.start(options.command)
    except OSError as error:
        sys.exit(f"stress: cannot run {options.command[0]}: {error.strerror}")
    gap_s = random.uniform(0, options.gap)
    while True:
        with contextlib.suppress(subprocess.TimeoutExpired):
            return process.wait(gap_s)
        pause_s = random.uniform(SHORTEST_PAUSE_SHARE, 1) * options.pause
        log(f"pause of {pause_s:.2f} s at {datetime.datetime.now(datetime.timezone.utc).time()}")
        cgroup.pause(pause_s)
        gap_s = random.uniform(0.5, 1.5) * options.gap


def parse_options():
    parser = argparse.ArgumentParser(
        description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter
    )
    cores = len(os.sched_getaffinity(0))
    parser.add_argument("--runs", type=int, default=10, help="repetitions (10)")
    parser.add_argument("--load", type=int, default=cores, help="busy loops (one per core)")
    parser.add_argument("--gap", type=float, default=5, help="mean seconds between pauses (5)")
    parser.add_argument("--pause", type=float, default=1.5, help="longest pause in seconds (1.5)")
    parser.add_argument("command", nargs=argparse.REMAINDER)
    options = parser.parse_args()
    if not options.command:
        parser.error("the command is missing")
    return options


def main():
    options = parse_options()
    for number in signal.SIGINT, signal.SIGTERM, signal.SIGHUP:
        signal.signal(number, lambda received, _: sys.exit(128 + received))
    try:
        cgroup = Cgroup()
    except OSError as error:
        sys.exit(
            f"stress: cannot create a cgroup: {error}. "
            "Run this as root, or under `systemd-run --user --scope -p Delegate=yes`"
        )
    with contextlib.closing(cgroup):
        for _ in range(options.load):
            cgroup.start(BUSY_LOOP)
        for run in range(1, options.runs + 1):
            if status := run_with_pauses(cgroup, options):
                sys.exit(f"stress: run {run} of {options.runs} failed with status {status}")
            log(f"run {run} of {options.runs} passed")


if __name__ == "__main__":
    main()
