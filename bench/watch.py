"""Compare latency and memory during a snapshot or backup with the rest of a run.

Combines the load generator's --trace output, snapshot durations from the node logs, and memory
samples. Everything runs on one machine, so the timestamps are comparable.
"""

import array
import datetime
import re
import threading
import time

SAMPLE_INTERVAL_S = 0.02  # for resident memory
BEFORE_S = 0.5  # baseline memory is the peak over this period before an operation

SNAPSHOT = re.compile(
    r"(\S+)Z \[info\] Snapshot: the state at index \d+ in ([\d.]+) s: "
    r"(\d+) of (\d+) chunks new, ([\d.]+) of ([\d.]+) MiB; longest step "
    r"([\d.]+) ms, at most ([\d.]+) MiB kept"
)


class Memory(threading.Thread):
    """Samples the nodes' resident memory during a `with` block."""

    def __init__(self, nodes):
        super().__init__(daemon=True)
        self.nodes = nodes
        self.samples = []  # time, KiB of each node
        self.ended = threading.Event()

    def run(self):
        while not self.ended.wait(SAMPLE_INTERVAL_S):
            try:
                self.samples.append((time.time(), [node.rss_kib() for node in self.nodes]))
            except (OSError, AttributeError):
                continue  # a node that is being restarted

    def __enter__(self):
        self.start()
        return self

    def __exit__(self, *_what):
        self.ended.set()
        self.join()

    def largest(self, node, begin, end):
        """Return the peak between two times in MiB, or 0 if there are no samples."""
        at = self.nodes.index(node)
        return (
            max((kib[at] for when, kib in self.samples if begin <= when <= end), default=0) / 1024
        )


def snapshots(nodes, since):
    """Return a dictionary for each snapshot that finished after `since`."""
    found = []
    for node in nodes:
        for match in map(SNAPSHOT.match, node.log.text().splitlines()):
            if not match:
                continue
            end = datetime.datetime.fromisoformat(match.group(1) + "+00:00").timestamp()
            if end > since:
                found.append(
                    {
                        "node": node,
                        "begin": end - float(match.group(2)),
                        "end": end,
                        "chunks_new": int(match.group(3)),
                        "chunks": int(match.group(4)),
                        "mib_new": float(match.group(5)),
                        "mib": float(match.group(6)),
                        "step_ms": float(match.group(7)),
                        "kept_mib": float(match.group(8)),
                    }
                )
    return found


def responses(path):
    """Yield (arrival time, latency in ms) from a --trace file. Rejections are skipped because, with
    --retry, the final response's latency includes them.
    """
    words = array.array("Q")
    with open(path, "rb") as file:
        words.frombytes(file.read())
    for at in range(0, len(words), 2):
        took_us, what = words[at + 1] & 0xFFFFFFFF, words[at + 1] >> 32
        if what < 256:
            yield words[at] / 1e9 + took_us / 1e6, took_us / 1e3


def union(windows):
    """Pairs of begin and end without overlaps, in order."""
    merged = []
    for begin, end in sorted(windows):
        if merged and begin <= merged[-1][1]:
            merged[-1][1] = max(merged[-1][1], end)
        else:
            merged.append([begin, end])
    return merged


def split(path, windows):
    """Return statistics for the requests that overlapped a window, and for all others."""
    windows = union(windows)
    inside, outside = [], []
    first, last = None, None
    for received, took_ms in responses(path):
        sent = received - took_ms / 1e3
        first = sent if first is None else min(first, sent)
        last = received if last is None else max(last, received)
        during = any(begin <= received and sent <= end for begin, end in windows)
        (inside if during else outside).append(took_ms)
    if first is None:
        return summarize([], 0), summarize([], 0)
    within = sum(max(0, min(end, last) - max(begin, first)) for begin, end in windows)
    return summarize(inside, within), summarize(outside, last - first - within)


def summarize(times_ms, seconds):
    """Return throughput and latency percentiles."""
    times_ms.sort()

    def point(share):
        return times_ms[min(len(times_ms) - 1, int(share * len(times_ms)))] if times_ms else 0

    return {
        "n": len(times_ms),
        "seconds": seconds,
        "per_s": len(times_ms) / seconds if seconds > 0 else 0,
        "p50_ms": point(0.5),
        "p99_ms": point(0.99),
        "p999_ms": point(0.999),
        "max_ms": point(1),
        "over_50ms": sum(ms > 50 for ms in times_ms),
    }


def row(name, f):
    """A line of a table of distributions."""
    return (
        f"| {name} | {f['seconds']:.1f} | {f['per_s']:,.0f} | {f['p50_ms']:.2f} | "
        f"{f['p99_ms']:.1f} | {f['p999_ms']:.1f} | {f['max_ms']:.1f} | {f['over_50ms']} |"
    )


HEAD = [
    "| | seconds | responses per second | p50 ms | p99 ms | p99.9 ms | longest ms | "
    "above 50 ms |",
    "|---|---|---|---|---|---|---|---|",
]
