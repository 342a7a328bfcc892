"""Repeatedly partition a loaded three-node cluster, or kill its leader, and measure the recovery.

Rounds alternate between isolating the leader and a follower by dropping packets (fabric.py), while
clients use all nodes (load.py). FIGURES defines the measurements, all on CLOCK_BOOTTIME. The
fencing margin is positive if the isolated leader was fenced before its successor was elected.

With --kills, the drill also counts how often the leader's exit was detected without waiting for a
timeout: doc/internals/safety.md. With --history, lincheck checks linearizability.

Exits with 1 if a client guarantee was violated, the history is not linearizable, a margin was not
positive, or the cluster did not recover. Other timings are only reported. The margin depends on
when the node recorded its fencing, which a machine stall (stalls.py) can delay. Such rounds are
retried a limited number of times.
"""

import argparse
import asyncio
import json
import os
import platform
import random
import signal
import sys

sys.path.insert(0, os.path.join(os.path.dirname(os.path.abspath(__file__)), "..", "lab"))

import fabric
from control import Control
from flight import Flight, earliest
from history import lincheck
from lab import Lab, boottime
from large_results import LargeResults
from load import Load, events_since
from stalls import Stalls, report_retry

POLL_S = 0.005
ROUND_MAX_S = 30.0  # events that take longer are reported as missing
CUT_MAX_S = 0.1  # well below the detection time
HEAL_MAX_S = 120.0
REPEATS_MAX = 5
REFUSALS_MIN = 20
VOTE_DELAY_S = 2.2  # a restarted node withholds its vote for the longest promise
PARTITION_MIN_S = 1.0, 4.0  # varied because TCP backoff depends on the duration

FIGURES = {
    "detection": "ms from the partition until a member is marked unreachable",
    "fence": "ms from the partition until the isolated node is fenced",
    "take_over": "ms from the partition to the majority's next write (leader isolated)",
    "margin": "ms from the fence to the new leader's election",
    "write_gap": "ms from the partition to the majority's next write (follower isolated)",
    "refusal": "ms a client of the fenced node waits for a rejection",
    "in_sync": "ms from the heal to the isolated node's first confirmed read",
    "killed": "ms from `kill -9` of the leader to the others' next write",
}


def percentile(values, p):
    """Nearest-rank percentile of sorted values."""
    return values[max(0, -(-len(values) * p // 100) - 1)]


def summary(values):
    values = sorted(values)
    if not values:
        return {"n": 0, "min": None, "p50": None, "p99": None, "max": None}
    return {
        "n": len(values),
        "min": values[0],
        "p50": percentile(values, 50),
        "p99": percentile(values, 99),
        "max": values[-1],
    }


async def until(condition, timeout):
    """Poll a condition until it holds or the timeout expires. Return its last value."""
    end = boottime() + timeout
    while not (value := condition()) and boottime() < end:
        await asyncio.sleep(POLL_S)
    return value


def excused(margin, missing, stalls):
    """Whether a stall (seconds) explains a timeout, or the late log entry behind a negative margin."""
    late = margin is not None and margin <= 0
    return bool(stalls) and bool(late or missing) and not (late and -margin > 1000 * max(stalls))


class Drill:
    """Runs partition and kill rounds on one lab and collects the measurements."""

    def __init__(self, lab, load, seed):
        self.lab = lab
        self.load = load
        self.rng = random.Random(seed)
        self.samples = {name: [] for name in FIGURES}
        self.rounds = []
        self.exits_detected = 0  # kills detected as a process exit rather than by timeout
        self.problems = []
        self.controls = {node.host: Control(node.data) for node in lab.nodes}
        self.flights = {node.host: Flight(node.data) for node in lab.nodes}

    async def status(self, node):
        return await self.controls[node.host].status()

    async def settled(self, timeout):
        """Wait until all nodes are serving and agree on a leader. Return it, or None on timeout."""
        end = boottime() + timeout
        while boottime() < end:
            all_status = [await self.status(node) for node in self.lab.nodes]
            leaders = {status.get("leader") for status in all_status}
            if len(leaders) == 1 and all(s.get("state") == "serving" for s in all_status):
                name = leaders.pop()
                if name is not None:
                    return self.lab.node(name)
            await asyncio.sleep(0.02)
        return None

    async def run(self, cuts):
        for number in range(1, cuts + 1):
            leader = await self.settled(HEAL_MAX_S)
            if leader is None:
                self.problems.append(f"round {number}: the cluster did not recover")
                return
            # Start each round at a different point in the heartbeat interval.
            await asyncio.sleep(self.rng.uniform(0.1, 0.4))
            followers = self.lab.others(leader)
            victim = leader if number % 2 else followers[self.rng.randrange(len(followers))]
            measured = await self.round_with_retries(leader, victim)
            measured["round"] = number
            self.rounds.append(measured)
            print(one_line(measured), flush=True)

    async def kill(self, kills):
        """Repeatedly kill the leader, wait for failover and restart it."""
        for number in range(1, kills + 1):
            leader = await self.settled(HEAL_MAX_S)
            if leader is None:
                self.problems.append(f"kill {number}: the cluster did not recover")
                return
            await asyncio.sleep(VOTE_DELAY_S + self.rng.uniform(0.1, 0.4))
            rest = self.lab.others(leader)
            killed = boottime()
            leader.signal(signal.SIGKILL)
            write = await until(lambda: self.taken_over(rest, killed), ROUND_MAX_S)
            exit_detected = (
                earliest(self.flights[node.host].first(killed, "leader_dead") for node in rest)
                is not None
            )
            self.exits_detected += exit_detected
            if write is None:
                self.problems.append(f"no write within {ROUND_MAX_S} s of the death of {leader}")
            else:
                self.samples["killed"].append(round((write - killed) * 1000, 1))
                print(
                    f"kill {number:3}: {(write - killed) * 1000:.0f} ms"
                    + ("" if exit_detected else ", detected by timeout"),
                    flush=True,
                )
            await asyncio.to_thread(leader.wait_exit)
            leader.start()

    def taken_over(self, rest, killed):
        elected = self.elected(rest, killed)
        return elected and self.written(rest, killed, elected)

    async def round_with_retries(self, leader, victim):
        """Run a round, and repeat it if a machine stall invalidated its timings."""
        for left in reversed(range(REPEATS_MAX)):
            with Stalls() as stalls:
                measured, missing = await self.round(leader, victim)
            margin = measured.get("margin")
            if left == 0 or not excused(margin, missing, stalls.seen):
                break
            report_retry("drill round", f"{stalls}: margin {margin} ms, {missing}")
            new_leader = await self.settled(HEAL_MAX_S) or leader
            victim = new_leader if victim is leader else self.lab.others(new_leader)[0]
            leader = new_leader
        self.problems += missing
        for name, value in measured.items():
            if value is not None and name in self.samples:
                self.samples[name].append(value)
        self.samples["refusal"] += measured.pop("refusals")
        measured.update(victim=victim.name, leader=victim is leader)
        return measured

    async def round(self, leader, victim):
        """Run one partition. Return the measurements and the events that timed out."""
        rest = self.lab.others(victim)
        requested = boottime()
        await asyncio.to_thread(self.lab.isolate, victim)
        cut = boottime()
        # If this process was delayed, the fence can precede `cut`. Overstate the times instead.
        start = requested if cut - requested > CUT_MAX_S else cut
        times = await self.watch_partition(start, cut, leader, victim, rest)
        # No stall excuses the absence of a fence.
        if times["fence"] is None and (await self.status(victim)).get("state") in (
            "serving",
            "degraded",
        ):
            self.problems.append(f"{victim} still serves {ROUND_MAX_S} s after its isolation")
        await asyncio.to_thread(self.lab.heal)
        healed = boottime()
        back = await until(lambda: self.load.first("read", [victim], "ok", healed), HEAL_MAX_S)
        if back is None:
            self.problems.append(f"{victim} did not serve a read after the heal")
        times["back"] = back.until if back else None
        missing = [
            f"no {name} within {ROUND_MAX_S} s of isolating {victim}"
            for name in ("fence", "write")
            if times[name] is None
        ]
        return self.measure(start, healed, times, leader is victim), missing

    async def watch_partition(self, start, cut, leader, victim, rest):
        """Wait up to ROUND_MAX_S for the events of a partition that began between start and cut. Return their times."""
        times = dict.fromkeys(("fence", "leader", "write"))
        least = cut + self.rng.uniform(*PARTITION_MIN_S)

        def seen():
            if times["fence"] is None:
                times["fence"] = self.flights[victim.host].first(start, "state", to="fenced")
            if times["leader"] is None and leader is victim:
                times["leader"] = self.elected(rest, start)
            since = times["leader"] if leader is victim else cut
            if times["write"] is None and since is not None:
                times["write"] = self.written(rest, cut, since)
            refusals = self.refusals(victim, times["fence"])
            return (
                times["fence"]
                and times["write"]
                and len(refusals) >= REFUSALS_MIN
                and boottime() > least
            )

        await until(seen, ROUND_MAX_S)
        times["lost"] = earliest(
            flight.first(start, "member", up=0) for flight in self.flights.values()
        )
        times["refusals"] = self.refusals(victim, times["fence"])
        return times

    def elected(self, rest, cut):
        """Return when a node in the majority first saw a leader on its side."""
        names = [node.name for node in rest]
        return earliest(
            self.flights[node.host].first(cut, "leader", peer=name)
            for node in rest
            for name in names
        )

    def written(self, rest, cut, since):
        """Return when the majority first acknowledged a write committed after the partition."""
        for event in events_since(self.load.events, since):
            if (
                event.verb == "write"
                and event.outcome == "ok"
                and event.node in rest
                and (event.since >= cut or event.until > since > cut)
            ):
                return event.until
        return None

    def refusals(self, victim, fence):
        """Return how long clients of the fenced node waited for a rejection, in seconds."""
        if fence is None:
            return []
        return [
            event.until - event.since
            for event in events_since(self.load.events, fence)
            if event.node is victim and event.outcome == "refused" and event.since >= fence
        ]

    def measure(self, cut, healed, times, is_leader):
        def ms(later, earlier):
            return None if None in (later, earlier) else round((later - earlier) * 1000, 1)

        measured = {
            "detection": ms(times["lost"], cut),
            "fence": ms(times["fence"], cut),
            "take_over" if is_leader else "write_gap": ms(times["write"], cut),
            "in_sync": ms(times["back"], healed),
            "cut": ms(healed, cut),
        }
        if is_leader:
            measured["margin"] = ms(times["leader"], times["fence"])
        measured["refusals"] = [round(s * 1000, 1) for s in times["refusals"]]
        return measured


def one_line(measured):
    words = [
        f"{name} {value:.0f}"
        for name, value in measured.items()
        if name in FIGURES and value is not None
    ]
    role = "leader  " if measured["leader"] else "follower"
    return (
        f"round {measured['round']:3}: {role} isolated for {measured['cut'] / 1000:.1f} s, ms: "
        + ", ".join(words)
    )


def table(result):
    """Format the statistics as a table."""
    lines = [f"{'figure':<10} {'n':>5} {'min':>8} {'p50':>8} {'p99':>8} {'max':>8}   meaning"]
    for name, figures in result["figures"].items():
        numbers = " ".join(
            "       -" if figures[column] is None else f"{figures[column]:8.1f}"
            for column in ("min", "p50", "p99", "max")
        )
        lines.append(f"{name:<10} {figures['n']:>5} {numbers}   {FIGURES[name]}")
    if result["kills"]:
        lines.append(f"kills {result['kills']}, detected without a timeout " f"{result['evident']}")
    lines.append(
        f"acknowledged writes {result['acknowledged']}, reads {result['reads']}; "
        f"lost {result['lost']}, stale {result['stale']}, "
        f"duplicates {result['duplicates']}"
    )
    return "\n".join(lines)


async def drill(lab, options):
    """Run all rounds under load and return the results."""
    load = Load(lab)
    work = Drill(lab, load, options.seed)
    if await work.settled(HEAL_MAX_S) is None:
        raise AssertionError("the cluster did not start to serve")
    await load.begin()
    if options.large_results:
        load.extra_sessions_max += (
            options.large_results + 1
        )  # one session per client, and the catalog
        load.extra_sessions_max += 1  # the internal session that holds the credentials
    await work.run(options.cuts)
    await work.kill(options.kills)
    back = await work.settled(HEAL_MAX_S)
    if back is not None:
        await load.end()
    oks = [event for event in load.events if event.outcome == "ok"]
    return {
        "cuts": len(work.rounds),
        "kills": options.kills,
        "evident": work.exits_detected,
        "seed": options.seed,
        "machine": {"cpus": os.cpu_count(), "kernel": platform.release()},
        "figures": {name: summary(values) for name, values in work.samples.items()},
        "acknowledged": sum(1 for event in oks if event.verb != "read"),
        "reads": sum(1 for event in oks if event.verb == "read"),
        "lost": load.promises.count("lost"),
        "stale": load.promises.count("stale"),
        "duplicates": load.promises.count("duplicate"),
        "broken_promises": [f"{kind}: {what}" for kind, what in load.promises.broken[:100]],
        "problems": work.problems,
        "errors": load.errors,
        "rounds": work.rounds,
        "history": linearizable(lab, load, options),
    }


def linearizable(lab, load, options):
    """Save the client history and check it with lincheck."""
    if not options.history:
        return None
    load.history.save(options.history)
    good, output = lincheck(lab.build, options.history)
    print(f"lincheck: {output}")
    return {"ok": good, "verdict": output}


def verdict(result):
    """Return all safety violations and recovery failures."""
    found = result["broken_promises"] + result["problems"]
    margin = result["figures"]["margin"]["min"]
    if margin is not None and margin <= 0:
        found.append(f"a fence margin of {margin} ms: two sides could act at once")
    if result["history"] and not result["history"]["ok"]:
        found.append("the clients' history is not known to be linearizable")
    return found


def parse_options():
    parser = argparse.ArgumentParser(
        description="Partition a cluster under load and measure its recovery."
    )
    parser.add_argument("--build", help="build directory with the programs (build/release)")
    parser.add_argument("--cuts", type=int, default=20)
    parser.add_argument("--kills", type=int, default=0, help="leader kills after the partitions")
    parser.add_argument(
        "--large-results",
        type=int,
        default=0,
        metavar="CLIENTS",
        help="MCP clients whose 1 MB results are forwarded between the nodes",
    )
    parser.add_argument("--history", help="file for the clients' history; lincheck verifies it")
    parser.add_argument("--json", help="file for the result as JSON")
    parser.add_argument("--seed", type=int, default=random.SystemRandom().randrange(1 << 32))
    parser.add_argument("--mode", choices=("bridge", "wire"), default="bridge")
    parser.add_argument(
        "--tls", action="store_true", help="use HTTPS and mutual TLS between the nodes"
    )
    parser.add_argument("--keep", action="store_true", help="keep the nodes' data and logs")
    return parser.parse_args()


def main():
    options = parse_options()
    fabric.use_user_namespace()
    with Lab(
        3,
        mode=options.mode,
        build=options.build,
        seed=options.seed,
        keep=options.keep,
        tls=options.tls,
        ERLMCP_MCP_ALLOW_ANONYMOUS="true",
    ) as lab:
        if not lab.fabric.can_partition:
            print(f"drill: {lab.fabric.reason}", file=sys.stderr)
            return 1
        print(
            f"drill: {options.cuts} partitions, {options.kills} kills, seed {options.seed}"
            + (f", kept in {lab.directory}" if options.keep else ""),
            flush=True,
        )
        large = LargeResults(lab, options.large_results) if options.large_results else None
        lab.start()
        if large:
            large.start()
        result = asyncio.run(drill(lab, options))
        calls = large.stop() if large else {}
    print(table(result))
    if calls:
        print(
            "calls with 1 MB results:",
            ", ".join(f"{count} {name}" for name, count in calls.items()),
        )
    if options.json:
        os.makedirs(os.path.dirname(os.path.abspath(options.json)), exist_ok=True)
        with open(options.json, "w", encoding="utf-8") as file:
            json.dump(result, file, indent=1)
    found = verdict(result) + ["a large result was corrupted"] * ("wrong" in calls)
    for line in found:
        print(f"UNSAFE OR STUCK: {line}")
    return 1 if found else 0


if __name__ == "__main__":
    sys.exit(main())
