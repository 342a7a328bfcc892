"""Gateway call latency in the recommended deployment: round robin over three nodes.

Prints two Markdown tables in about a minute: round robin next to a direct connection to the same
upstream, and idle latency by owner and entry node. The client rotates over the nodes itself, so
the figures exclude a load balancer's own overhead. Any failed call aborts the run. Requires only
a build directory, and no root privileges.
"""

import argparse
import collections
import contextlib
import itertools
import os
import statistics
import subprocess
import sys
import time
from concurrent.futures import ThreadPoolExecutor

sys.path.insert(0, os.path.join(os.path.dirname(os.path.dirname(os.path.abspath(__file__))), "test", "lab"))

from echo_cluster import SERVER, Client, EchoCluster, Session

TOOLS = {"read": "read-only", "write": "unannotated"}
LOADED_CLIENTS = 15  # five sessions per owner
IDLE_PAUSE_S = 0.005  # lets one call's trailing commits finish before the next call starts
ROUND_ROBIN_CALLS = 90  # per owner
PAIR_CALLS = 21  # per pair of owner and entry node
PAIR_COLUMNS = [("read", 100), ("write", 100), ("read", 100_000)]


class Direct(Client):
    """The control: the same client and upstream over stdio, without a gateway."""

    def __init__(self):
        super().__init__()
        self.process = subprocess.Popen(SERVER, stdin=subprocess.PIPE, stdout=subprocess.PIPE)
        self.initialize()

    def exchange(self, request):
        os.write(self.process.stdin.fileno(), request.encode() + b"\n")
        return self.process.stdout.readline()

    def close(self):
        self.process.communicate()


def timed_call(client, tool, size=100):
    start = time.perf_counter()
    client.call(tool, size)
    return (time.perf_counter() - start) * 1000


def idle(client, tool, calls, size=100):
    samples = []
    for _ in range(calls):
        time.sleep(IDLE_PAUSE_S)
        samples.append(timed_call(client, tool, size))
    return samples


def summarize(samples):
    samples = sorted(samples)
    return {"mean_ms": statistics.mean(samples), "p50_ms": samples[len(samples) // 2],
            "p99_ms": samples[len(samples) * 99 // 100]}


def loaded(clients, tool, seconds):
    start = time.monotonic()

    def run(client):
        samples = []
        while time.monotonic() < start + seconds:
            samples.append(timed_call(client, tool))
        return samples
    with ThreadPoolExecutor(len(clients)) as pool:
        samples = sum(pool.map(run, clients), [])
    return {"per_s": len(samples) / (time.monotonic() - start), **summarize(samples)}


def measure_round_robin(lab, seconds):
    def session(number):
        return Session(lab.nodes[number % len(lab.nodes)], lab.nodes)
    paths = [("direct (stdio)", "read", lambda _number: Direct()),
             *((f"round robin, {title}", tool, session) for tool, title in TOOLS.items())]
    idle_rows, loaded_rows = [], []
    for path, tool, connect in paths:
        with contextlib.ExitStack() as stack:
            clients = [stack.enter_context(contextlib.closing(connect(n))) for n in range(LOADED_CLIENTS)]
            samples = sum((idle(client, tool, ROUND_ROBIN_CALLS) for client in clients[:len(lab.nodes)]), [])
            idle_rows.append({"load": "idle", "path": path, **summarize(samples)})
            loaded_rows.append({"load": f"{LOADED_CLIENTS} clients", "path": path, **loaded(clients, tool, seconds)})
    return idle_rows + loaded_rows


def measure_pairs(lab):
    leader = lab.leader()
    follower, other = lab.others(leader)
    pairs = {("leader", "the owner"): (leader, leader), ("follower", "the owner"): (follower, follower),
             ("leader", "follower"): (leader, follower), ("follower", "leader"): (follower, leader),
             ("follower", "other follower"): (follower, other)}
    medians = collections.defaultdict(list)
    for (tool, size), (roles, (owner, entry)) in itertools.product(PAIR_COLUMNS, pairs.items()):
        with contextlib.closing(Session(owner, [entry])) as session:
            medians[roles].append(statistics.median(idle(session, tool, PAIR_CALLS, size)))
    if lab.leader() is not leader:
        raise RuntimeError("the leader changed during the measurement; repeat it on an idle machine")
    return [{"owner": owner, "entry": entry, "p50_ms": row} for (owner, entry), row in medians.items()]


def measure(build, seconds=5):
    with EchoCluster(build=build) as lab:
        lab.start()
        lab.wait_for_tools()
        return {"pairs": measure_pairs(lab), "round_robin": measure_round_robin(lab, seconds)}


def table_lines(result):
    lines = ["| Load | Path | Calls/s | Mean ms | p50 ms | p99 ms |", "|---|---|---|---|---|---|"]
    for row in result["round_robin"]:
        rate = f"{row['per_s']:,.0f}" if "per_s" in row else ""
        lines.append(f"| {row['load']} | {row['path']} | {rate} | "
                     f"{row['mean_ms']:.2f} | {row['p50_ms']:.2f} | {row['p99_ms']:.2f} |")
    lines += ["", "Median on an idle cluster, in ms:", "",
              "| Owner | Entry node | Read-only | Unannotated | Read-only, 100 kB |", "|---|---|---|---|---|"]
    for row in result["pairs"]:
        lines.append(f"| {row['owner']} | {row['entry']} | " + " | ".join(f"{ms:.1f}" for ms in row["p50_ms"]) + " |")
    return lines + [""]


def main():
    parser = argparse.ArgumentParser(description=__doc__.splitlines()[0])
    parser.add_argument("--build", help="build directory (default: build/release)")
    parser.add_argument("--seconds", type=float, default=5, help="duration of each loaded measurement")
    options = parser.parse_args()
    print("\n".join(table_lines(measure(options.build, options.seconds))))


if __name__ == "__main__":
    main()
