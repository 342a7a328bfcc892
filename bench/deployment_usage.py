"""The CPU time, memory and descriptors that the processes of a Deployment use."""

import collections
import contextlib
import os
import re

from host import read
from lab import boottime

TICKS_PER_S = os.sysconf("SC_CLK_TCK")


def process_cpu_s(pid):
    user, system = read(f"/proc/{pid}/stat").rpartition(")")[2].split()[11:13]
    return (int(user) + int(system)) / TICKS_PER_S


def machine_idle_s():
    idle, waiting = read("/proc/stat").split()[4:6]
    return (int(idle) + int(waiting)) / TICKS_PER_S


class CpuMeter:
    """Measures from its creation. A process that exits counts up to the last sample()."""

    def __init__(self, lab):
        self.lab = lab
        self.since, self.idle_s = boottime(), machine_idle_s()
        self.latest = {}
        self.sample()
        self.first = dict(self.latest)

    def sample(self):
        for kind, pids in self.lab.pids().items():
            for pid in pids:
                with contextlib.suppress(FileNotFoundError, ProcessLookupError):
                    self.latest[kind, pid] = process_cpu_s(pid)

    def elapsed_s(self):
        return boottime() - self.since

    def processors(self):
        """Return how many processors each kind of process has used, and how many were idle."""
        self.sample()
        seconds = collections.Counter()
        for (kind, pid), latest in self.latest.items():
            seconds[kind] += latest - self.first.get((kind, pid), 0)
        seconds["idle"] = machine_idle_s() - self.idle_s
        return {kind: round(value / self.elapsed_s(), 4) for kind, value in seconds.items()}


def footprint(lab):
    """Return the highest peak memory and current number of descriptors of each kind of process."""

    def peak_mib(pid):
        return int(re.search(r"VmHWM:\s*(\d+)", read(f"/proc/{pid}/status"))[1]) >> 10

    return {
        kind: {
            "mib": max(map(peak_mib, pids)),
            "descriptors": max(len(os.listdir(f"/proc/{pid}/fd")) for pid in pids),
        }
        for kind, pids in lab.pids().items()
    }
