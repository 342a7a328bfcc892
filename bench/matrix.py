"""Measure every partition shape on real clusters and write the partition report.

A cell is one shape on one system with one cluster size. It starts a cluster, runs its trials and
writes OUT/SHAPE.SYSTEM.NODES.json. With --resume, cells that already have a file are skipped. The
report (matrix_report.py) covers all files in OUT. No trial is repeated or discarded.

Exits with 1 after a safety violation, or if erlmcp did not fence, fail over or recover in a trial.
"""

import argparse
import asyncio
import collections
import concurrent.futures
import contextlib
import datetime
import json
import os
import random
import sys

TOP = os.path.dirname(os.path.dirname(os.path.abspath(__file__)))
sys.path[:0] = [os.path.join(TOP, "test", name) for name in ("lab", "drills")]

import fabric
from conditions import initial_load, machine
from drill import excused, until
from flight import earliest
from lab import boottime, build_directory
from matrix_report import (
    DELAY_MS,
    LONG_HOLD_S,
    LOSS,
    PARTIAL,
    SHAPES,
    SYSTEMS,
    Report,
    cells,
    longest_gap,
)
from matrix_systems import ErlmcpCluster, EtcdCluster
from stalls import Stalls

HOLD_S = 1.5, 3.5  # on both sides of peer_idle_timeout_ms; TCP's backoff also depends on it
PARTIAL_HOLD_S = 4  # long enough for an election, or a transfer of leadership
EVENT_MAX_S = 30  # RB-010's target for detection
RECOVERY_MAX_S = 60
WARM_UP_S = 1  # new links are not considered for leadership transfers
FLAPS = 4
FLAP_S = 0.2, 1.8  # on both sides of the detection timeout
SERVING_WINDOW_S = 0.5


def between(*sides):
    """All directions between hosts on different sides."""
    return [
        (a, b)
        for side in sides
        for other in sides
        if other is not side
        for a in side
        for b in other
    ]


class Trial:
    """One fault and its recovery. Each shape is the method of the same name.

    hosts[0] is the leader, and the followers are in random order.
    """

    def __init__(self, cluster, number, leader, rng, hold_s):
        self.cluster = cluster
        self.number = number
        self.rng = rng
        self.hold_s = hold_s  # overrides the shape's duration
        followers = [host for host in cluster.fabric.hosts() if host != leader]
        self.hosts = [leader, *rng.sample(followers, len(followers))]
        self.half = len(self.hosts) // 2
        self.start = boottime()
        self.cut = self.end = self.healed = None  # of the measured fault; the last heal
        self.minority = []
        self.problems = []

    async def leader(self):
        await self.isolate(self.hosts[:1])

    async def follower(self):
        await self.isolate(self.hosts[1:2])

    async def split(self):
        await self.isolate(self.hosts[: self.half])

    async def no_majority(self):
        await self.fault(
            between(self.hosts[: self.half], self.hosts[self.half : -1], self.hosts[-1:]),
            self.hosts,
        )

    async def bridge(self):
        await self.fault(
            between(self.hosts[: self.half], self.hosts[self.half + 1 :]), [], PARTIAL_HOLD_S
        )

    async def one_way(self):
        await self.fault(
            self.alternate([(self.hosts[0], host) for host in self.hosts[1:]]), self.hosts[:1]
        )

    async def one_way_link(self):
        await self.fault(self.alternate([tuple(self.hosts[:2])]), [], PARTIAL_HOLD_S)

    async def flapping(self):
        await self.isolate(self.hosts[:1], FLAP_S[1])
        for _ in range(FLAPS):
            await asyncio.sleep(self.rng.uniform(*FLAP_S))
            self.cluster.fabric.cut(between(self.hosts[:1], self.hosts[1:]))
            await asyncio.sleep(self.rng.uniform(*FLAP_S))
            self.heal()

    async def second(self):
        await self.isolate(self.hosts[:1], FLAP_S[1])
        successor = await self.cluster.leader(self.hosts[1:]) or self.hosts[1]
        await asyncio.sleep(self.rng.uniform(0, 0.05))
        self.hosts.sort(key=lambda host: host != successor)
        await self.isolate([successor])

    async def long(self):
        await self.isolate(self.hosts[:1], LONG_HOLD_S)

    async def loss(self):
        links = between(*([host] for host in self.hosts))
        self.cluster.fabric.shape(links, delay_ms=DELAY_MS, loss=LOSS)
        await self.fault([], [], PARTIAL_HOLD_S)
        self.cluster.fabric.shape(links, delay_ms=DELAY_MS)

    def alternate(self, pairs):
        return pairs if self.number % 2 else [(b, a) for a, b in pairs]

    async def isolate(self, minority, hold_s=None):
        await self.fault(
            between(minority, [host for host in self.hosts if host not in minority]),
            minority,
            hold_s,
        )

    async def fault(self, pairs, minority, hold_s=None):
        """Drop packets for hold_s, and until the minority is fenced and the other hosts write."""
        self.minority = minority
        self.cluster.fabric.cut(pairs)
        self.cut = boottime()
        await asyncio.sleep(self.hold_s or hold_s or self.rng.uniform(*HOLD_S))
        if not await until(
            lambda: all(self.cluster.fenced(host, self.cut) for host in minority), EVENT_MAX_S
        ):
            self.problems.append(f"the minority was not fenced within {EVENT_MAX_S} s")
        if minority != self.hosts and not await until(self.failed_over, EVENT_MAX_S):
            self.problems.append(f"no write within {EVENT_MAX_S} s")
        self.end = boottime()
        self.heal()

    def heal(self):
        self.cluster.fabric.heal()
        self.healed = boottime()

    def written(self, hosts, since):
        """When one of these hosts first acknowledged a write that started after `since`."""
        return earliest(
            end
            for host, start, end in self.cluster.writes(since)
            if host in hosts and start >= since
        )

    def failed_over(self):
        return self.written(set(self.hosts) - set(self.minority), self.cut)

    def recovered(self):
        times = [self.written([host], self.healed) for host in self.hosts]
        return all(times) and max(times)

    async def run(self, shape):
        """Return the measurements, in milliseconds, as described in the report."""

        def ms(later, earlier):
            return round((later - earlier) * 1000, 1) if later and earlier else None

        def during(at):
            return at if at and at <= self.end else None

        def outage(hosts):
            return round(
                1000
                * longest_gap(
                    self.start, [end for host, _, end in writes if host in hosts], boottime()
                ),
                1,
            )

        cluster = self.cluster
        await getattr(self, shape)()
        recovered = await until(self.recovered, RECOVERY_MAX_S)
        if not (recovered and await settle(cluster, self.healed)):
            recovered = None
            self.problems.append(f"no recovery within {RECOVERY_MAX_S} s")
        fences = {host: at for host in self.hosts if (at := during(cluster.fenced(host, self.cut)))}
        writes = cluster.writes(self.start)
        elected = during(earliest(cluster.elections(self.cut)))
        return {
            "trial": self.number,
            "hosts": self.hosts,
            "cut_at": self.cut,
            "duration": ms(self.healed, self.start),
            "detect": ms(during(cluster.detected(self.cut)), self.cut),
            "fence": ms(
                max(fences.get(host, 0) for host in self.minority)
                if self.minority
                else earliest(fences.values()),
                self.cut,
            ),
            "failover": ms(during(self.failed_over()), self.cut),
            "recover": ms(recovered, self.healed),
            "margin": ms(elected, fences.get(self.hosts[0]))
            if self.hosts[0] in self.minority
            else None,
            "outage": outage(self.hosts),
            "node_outage": max(outage([host]) for host in self.hosts),
            "fenced": len(fences),
            "writable": len(
                {
                    host
                    for host, start, end in writes
                    if start >= self.cut and self.end - SERVING_WINDOW_S <= end <= self.end
                }
            ),
            "elections": len(cluster.elections(self.start)),
            "problems": self.problems,
            **await cluster.observe(self.start, self.cut, self.end, self.minority),
        }


async def settle(cluster, since):
    """Wait until the cluster is healthy and return its leader, or None on timeout."""
    end = boottime() + RECOVERY_MAX_S
    hosts = set(cluster.fabric.hosts())
    while boottime() < end:
        if {
            host for host, start, _ in cluster.writes(since) if start >= since
        } == hosts and await cluster.healthy(since):
            if leader := await cluster.leader(hosts):
                return leader
        await asyncio.sleep(0.02)
    return None


async def run_trials(cluster, cell, numbers, options):
    """Run these trials on one cluster. Return them and the audit of the clients' operations."""
    rng = random.Random(f"{options.seed} {cell.name} {numbers}")
    await cluster.begin()
    links = between(*([host] for host in cluster.fabric.hosts()))
    cluster.fabric.shape(links, delay_ms=DELAY_MS if SYSTEMS[cell.system].delayed else 0)
    await asyncio.sleep(WARM_UP_S)
    trials = []
    for number in numbers:
        with Stalls() as stalls:
            await asyncio.sleep(rng.uniform(0, 0.1))  # vary the phase of the heartbeats
            leader = await settle(cluster, boottime())
            assert leader, f"{cell.name}: the cluster is not healthy before trial {number}"
            trial = await Trial(cluster, number, leader, rng, options.hold).run(cell.shape)
        trial.update(
            stalls=[round(1000 * stall) for stall in stalls.seen], load=round(os.getloadavg()[0], 1)
        )
        margin = trial["margin"]
        if (
            "mcp" in trial
            and margin is not None
            and margin <= 0
            and not excused(margin, [], stalls.seen)
        ):
            trial["violations"].append(
                f"the leader was fenced {-margin} ms after its successor was elected"
            )
        trials.append(trial)
        print(
            f"{cell.name} {number}:",
            *(
                f"{name} {trial[name]:.0f}"
                for name in ("detect", "fence", "failover", "recover", "outage")
                if trial[name] is not None
            ),
            *trial["problems"],
            *trial["violations"],
            flush=True,
        )
        if trial["recover"] is None:
            return trials, None  # the audit needs a working cluster
    cluster.fabric.shape(links)  # without the delay: the audit makes thousands of sequential reads
    return trials, await cluster.end()


def run_cell(cell, options, load_average):
    """Measure one cell and write its file. Return its safety violations."""
    system = SYSTEMS[cell.system]
    kind = EtcdCluster if system.is_etcd else ErlmcpCluster
    started = boottime()
    numbers = range(1, options.trials + 1)
    # erlmcp delays a leadership transfer if recent ones did not end a partial partition, so such
    # trials would not be independent on one cluster.
    separate = cell.system == "erlmcp" and cell.shape in PARTIAL
    trials, audit, violations = [], collections.Counter(), []
    for batch in [[number] for number in numbers] if separate else [numbers]:
        with contextlib.closing(
            kind(cell.nodes, options.build, options.seed, options.keep)
        ) as cluster:
            with cluster.fabric.as_observer():
                measured, counts = asyncio.run(run_trials(cluster, cell, batch, options))
            version = cluster.version()
        if options.keep and not system.is_etcd:
            print(f"{cell.name}: data and logs are in {cluster.directory}", flush=True)
        trials += measured
        if counts is None:
            audit = None
            break
        violations += counts.pop("violations")
        audit.update(counts)
    result = {
        **cell._asdict(),
        "version": version,
        "seed": options.seed,
        "date": datetime.date.today().isoformat(),
        "machine": machine(),
        "load_average": load_average,  # before the first cell of this run
        "jobs": options.jobs,
        "nice": os.nice(0),
        "seconds": round(boottime() - started),
        "audit": audit,
        "violations": violations,
        "trials": trials,
    }
    path = os.path.join(options.out, f"{cell.name}.json")
    with open(path + ".new", "w", encoding="utf-8") as file:
        json.dump(result, file, indent=1)
    os.replace(path + ".new", path)
    return Report([result]).violations()


def parse_options():
    def names(known):
        def parse(text):
            if unknown := set(text.split(",")) - set(known):
                raise argparse.ArgumentTypeError(
                    f"unknown: {', '.join(sorted(unknown))}; choose from {', '.join(known)}"
                )
            return text.split(",")

        return {
            "type": parse,
            "default": list(known),
            "help": f"any of {','.join(known)} (default: all)",
        }

    parser = argparse.ArgumentParser(
        description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter
    )
    parser.add_argument("--build", help="build directory with the programs (build/release)")
    parser.add_argument(
        "--out", default=os.path.join(TOP, "build", "matrix"), help="directory of the results"
    )
    parser.add_argument("--shapes", **names(SHAPES))
    parser.add_argument("--systems", **names(SYSTEMS))
    parser.add_argument("--nodes", **names(["3", "5"]))
    parser.add_argument("--trials", type=int, default=10)
    parser.add_argument(
        "--hold", type=float, metavar="SECONDS", help="duration of each fault (default: by shape)"
    )
    parser.add_argument("--jobs", type=int, default=3, help="cells that run at the same time")
    parser.add_argument("--seed", type=int, default=random.SystemRandom().randrange(1 << 32))
    parser.add_argument(
        "--resume", action="store_true", help="skip the cells that have a result in OUT"
    )
    parser.add_argument(
        "--keep", action="store_true", help="keep the data and logs of erlmcp's nodes"
    )
    parser.add_argument(
        "--publish",
        action="store_true",
        help="update doc/concepts/partition-report.md; needs an idle machine",
    )
    options = parser.parse_args()
    if options.trials < 1 or options.jobs < 1:
        parser.error("--trials and --jobs must be at least 1")
    options.build = build_directory(options.build)
    return options


def main():
    options = parse_options()
    if reason := fabric.why_no_namespaces():
        sys.exit(f"matrix: partitions require network namespaces: {reason}")
    os.makedirs(options.out, exist_ok=True)
    selected = [
        cell
        for cell in cells()
        if cell.shape in options.shapes
        and cell.system in options.systems
        and str(cell.nodes) in options.nodes
    ]
    if not selected:
        sys.exit("matrix: none of these shapes is measured on these systems and cluster sizes")
    if options.resume:
        selected = [
            cell
            for cell in selected
            if not os.path.exists(os.path.join(options.out, f"{cell.name}.json"))
        ]
    if options.publish and options.resume:
        Report.read(options.out).require_quiet_machine()
    load_average = initial_load(options.publish and bool(selected))
    # Namespaces are named after the process, so concurrent cells need separate processes.
    with concurrent.futures.ProcessPoolExecutor(
        options.jobs, initializer=fabric.die_with_parent
    ) as pool:
        try:
            for done in concurrent.futures.as_completed(
                [pool.submit(run_cell, cell, options, load_average) for cell in selected]
            ):
                if done.result():
                    break  # a safety violation
        finally:
            pool.shutdown(cancel_futures=True)
    report = Report.read(options.out)
    report.write(options.out)
    print(f"matrix: wrote {os.path.join(options.out, 'partition-report.md')}")
    failures = report.violations() + report.problems()
    for line in failures:
        print(f"UNSAFE OR STUCK: {line}")
    if options.publish:
        report.publish(os.path.join(TOP, "doc", "concepts"))
    return 1 if failures else 0


if __name__ == "__main__":
    sys.exit(main())
