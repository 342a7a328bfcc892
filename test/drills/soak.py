"""Check that a lossy network causes no spurious fencing.

Runs three nodes under load with 5% frame loss and 5 to 25 ms of delay in each direction. Counts
fencing, leader changes, failed requests and consistency violations (load.py). Exits with 1 if a
node was fenced or a violation occurred.
"""

import argparse
import asyncio
import os
import random
import sys

sys.path.insert(0, os.path.join(os.path.dirname(os.path.abspath(__file__)), "..", "lab"))

from control import Control
from flight import Flight
from lab import Lab, boottime
from load import Load

START_MAX_S = 60.0


async def serving(lab):
    """Wait until every node is serving."""
    controls = [Control(node.data) for node in lab.nodes]
    end = boottime() + START_MAX_S
    while boottime() < end:
        states = [(await control.status()).get("state") for control in controls]
        if all(state in ("serving", "degraded") for state in states):
            for control in controls:
                control.close()
            return
        await asyncio.sleep(0.02)
    raise AssertionError(f"not all nodes serve within {START_MAX_S} s: {states}")


def count(lab, since, event, **fields):
    """Count the matching flight recorder events on all nodes since a given time."""
    total = 0
    for node in lab.nodes:
        flight = Flight(node.data)
        flight.refresh()
        total += sum(
            1
            for record in flight.records
            if record["at"] >= since
            and record["event"] == event
            and all(record.get(k) == v for k, v in fields.items())
        )
    return total


async def soak(lab, options):
    """Run the load on a lossy network and return the statistics."""
    await serving(lab)
    load = Load(lab, writers=1, readers=1, pace_s=0.02)
    await load.begin()
    lab.shape(loss=options.loss, delay_ms=5, jitter_ms=options.jitter)
    since = boottime()
    while boottime() < since + options.minutes * 60:
        await asyncio.sleep(1)
    result = {
        "fenced": count(lab, since, "state", to="fenced"),
        "unreachable": count(lab, since, "member", up=0),
        "leaders": count(lab, since, "leader"),
    }
    lab.shape()
    await serving(lab)
    await load.end()
    latencies = sorted(event.until - event.since for event in load.events if event.outcome == "ok")
    result["succeeded"] = len(latencies)
    result["failed"] = len(load.events) - len(latencies)
    result["p50 ms"] = round(latencies[len(latencies) // 2] * 1000)
    result["p99 ms"] = round(latencies[len(latencies) * 99 // 100] * 1000)
    result["violations"] = len(load.promises.broken)
    for kind, what in load.promises.broken[:20]:
        print(f"UNSAFE: {kind}: {what}")
    return result


def main():
    parser = argparse.ArgumentParser(description="Run a cluster under load on a lossy network.")
    parser.add_argument("--build", help="build directory with the programs (build/release)")
    parser.add_argument("--minutes", type=float, default=10)
    parser.add_argument("--loss", type=float, default=0.05)
    parser.add_argument("--jitter", type=float, default=20, help="milliseconds")
    parser.add_argument("--seed", type=int, default=random.SystemRandom().randrange(1 << 32))
    options = parser.parse_args()
    with Lab(3, mode="wire", build=options.build, seed=options.seed) as lab:
        if not lab.fabric.can_partition:
            print("soak: this machine allows no network namespaces", file=sys.stderr)
            return 1
        print(
            f"soak: {options.minutes:g} minutes, {options.loss * 100:g} % loss, "
            f"{options.jitter:g} ms jitter, seed {options.seed}",
            flush=True,
        )
        lab.start()
        result = asyncio.run(soak(lab, options))
    for name, value in result.items():
        print(f"{name:<16} {value}")
    return 1 if result["fenced"] or result["violations"] else 0


if __name__ == "__main__":
    sys.exit(main())
