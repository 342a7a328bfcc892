"""The company of measure_deployment.py: its costs beside a team's, and events that hit everyone."""

import argparse
import asyncio
import collections
import contextlib
import dataclasses
import gc
import random
import signal
import statistics
import sys
import uuid
from collections.abc import Iterator

import balancers
import deployment_cluster
import deployment_company_report as report
import deployment_neighbor
from conditions import machine, require_alone
from deployment_clients import ARGUMENTS, TOOLS, Load, Session, for_each
from deployment_cluster import COMPANY, TEAM, Size, progress
from deployment_report import records
from deployment_snapshots import take_snapshots
from deployment_upstream import TOOL_NAMES
from deployment_usage import CpuMeter, footprint
from host import previous_release
from lab import boottime, wait_until
from matrix_clients import BROKEN
from matrix_systems import audit_calls

RATE = 30  # calls per second
IDLE_S = 15  # the period of the streams' keep-alive comments
USUAL_S = 5
PACED_S = 15
SAMPLES = {"call": 1000, "handshake": 300, "list": 400}
LEAD_S = 10  # of load before an event, so that recent calls have shortened some clients' delays
IMBALANCE_MAX = 1.1  # of the streams at one node, relative to the average
DOWN_S = 20  # of a killed node
REJOIN_S = 2  # HAProxy checks a node once a second
QUIET_S = 5  # without a notification, a list or a closed stream, after which an event is over
SETTLE_MAX_S = 400  # one node may have to notify all streams
POLL_S = 0.5


# Each event returns the time from which the recovery counts, and the node that it hit, if any.


def apply(lab):
    lab.change_rules()
    return boottime(), None


def list_changed(lab):
    lab.upstream.send_signal(signal.SIGUSR1)
    return boottime(), None


def kill(lab):
    leader, since = lab.leader(), boottime()
    leader.kill9()
    lab.pass_time(DOWN_S)
    leader.start()
    lab.wait_ready(leader)
    return since, leader


def partition(lab):
    leader, since = lab.leader(), boottime()
    lab.isolate(leader)
    lab.pass_time(report.PARTITION_S)
    lab.heal()
    lab.wait_ready(leader)
    return since, leader


def restart(lab):
    for node in lab.nodes:
        code = node.stop(timeout=SETTLE_MAX_S)
        assert code == 0, f"{node} exited with {code}"
        node.start()
        lab.wait_ready(node)
        ready = boottime()
        lab.pass_time(REJOIN_S)
    return ready, None


def upgrade(lab):
    for node in lab.nodes:
        node.release = "erlmcp"
        del node.settings["SSL_CERT_FILE"]
    return restart(lab)


EVENTS = {
    event.__name__: event for event in (upgrade, apply, list_changed, kill, partition, restart)
}


def use_previous_release(lab):
    for node in lab.nodes:
        node.release = previous_release()


async def settle(sessions, notifications=0):
    """Wait until each session has had that many notifications, and is quiet. False on timeout."""
    end = boottime() + SETTLE_MAX_S
    while boottime() < end:
        since = boottime() - QUIET_S
        are_told = all(session.counts["notifications"] >= notifications for session in sessions)
        if are_told and all(session.is_quiet_since(since) for session in sessions):
            return True
        await asyncio.sleep(POLL_S)
    return False


def ignore_changes(sessions, ignored=True):
    """A new stream of OLD_VERSION is told to list, because it looks like one that has reconnected."""
    for session in sessions:
        session.ignores_changes = ignored


async def open_with_retry(session):
    """Opening thousands of sessions saturates the machine, which can fence a node for a moment."""
    try:
        await session.open()
    except (AssertionError, *BROKEN) as error:
        progress(f"opening a session again after {error!r}")
        await asyncio.sleep(REJOIN_S)
        await session.open()


async def open_sessions(lab):
    """The sessions of a proxy share their idle connections, to save this process's descriptors."""
    proxies = [lab.to_proxy(port) for port in lab.ports]
    count = lab.size.sessions
    sessions = [
        lab.session(number, proxies[number * len(proxies) // count]) for number in range(count)
    ]
    meter = CpuMeter(lab)
    ignore_changes(sessions)
    await for_each(open_with_retry, sessions)
    progress(f"opened {count} sessions; processors: {meter.processors()}")
    assert await settle(sessions), "the new sessions do not come to rest"
    ignore_changes(sessions, False)
    return sessions


async def balance_streams(lab: deployment_cluster.Deployment, sessions: list[Session]) -> list[int]:
    """A node that has returned has no streams, so the others' failure would hit half of them."""
    counts = lab.streams_by_node()
    if max(counts) > IMBALANCE_MAX * statistics.mean(counts):
        ignore_changes(sessions)
        await for_each(Session.open_stream, sessions)
        assert await settle(sessions), "the reopened streams do not come to rest"
        ignore_changes(sessions, False)
        await asyncio.to_thread(  # a proxy notices a closed stream at its next keep-alive
            wait_until,
            lambda: sum(lab.streams_by_node()) <= len(sessions),
            SETTLE_MAX_S,
            "the proxies have closed the replaced streams",
            REJOIN_S,
        )
        progress(f"balanced the streams from {counts} to {lab.streams_by_node()}")
    return lab.streams_by_node()


async def measure_snapshots(lab: deployment_cluster.Deployment, load: Load) -> dict:
    """Return when the snapshots ran, and the calls that were open meanwhile."""
    taking = asyncio.ensure_future(asyncio.to_thread(take_snapshots, lab))
    calls, periods = await load.run(taking), taking.result()
    progress(f"snapshots took {', '.join(f'{end - start:.1f} s' for start, end in periods)}")
    return {
        "periods": periods,
        "calls": records(
            call
            for call in calls
            if any(call.since <= end and call.until >= start for start, end in periods)
        ),
    }


async def measure_costs(lab, sessions):
    """Return the nodes' idle load, and the CPU time that each kind of request adds to it."""
    rng, list_bytes = random.Random(1), []

    async def call(session):
        arguments = {**ARGUMENTS, "delay_ms": 0}
        outcome, detail, _ = await session.call(rng.choice(TOOLS), uuid.uuid4().hex, arguments)
        assert outcome == "ok", f"a call failed without a fault: {detail}"

    async def list_tools(session):
        list_bytes.append(await session.list_tools())
        assert list_bytes[-1], "a list failed without a fault"

    async def cost_ms(request, chosen):
        meter = CpuMeter(lab)
        await for_each(request, chosen)
        return 1000 * (meter.processors()["nodes"] - idle) * meter.elapsed_s() / len(chosen)

    async def paced_call_ms():
        meter = CpuMeter(lab)
        calls = await Load(sessions, RATE).run(asyncio.sleep(PACED_S))
        assert all(call.outcome == "ok" for call in calls), "a call failed without a fault"
        return 1000 * (meter.processors()["nodes"] - idle) * meter.elapsed_s() / len(calls)

    meter = CpuMeter(lab)
    await asyncio.sleep(IDLE_S)
    idle = meter.processors()["nodes"]
    numbers = rng.choices(range(len(sessions)), k=SAMPLES["handshake"])
    newcomers = [lab.session(number, sessions[number].server) for number in numbers]
    ignore_changes(newcomers)
    costs = {
        **dataclasses.asdict(lab.size),
        "sessions": len(sessions),
        "tools": lab.size.servers * len(TOOL_NAMES),
        "proxies": len(lab.proxies),
        "footprint": footprint(lab),
        "idle": 100 * idle / len(lab.nodes),
        "paced_call": await paced_call_ms(),
        "call": await cost_ms(call, rng.choices(sessions, k=SAMPLES["call"])),
        "list": await cost_ms(list_tools, rng.choices(sessions, k=SAMPLES["list"])),
        "handshake": await cost_ms(Session.initialize, newcomers),
        "list_kb": max(list_bytes) / 1000,
    }
    await for_each(Session.close, newcomers)
    progress(f"costs: {costs}")
    return costs


async def observe(lab, sessions, event, meter):
    """Run an event, and wait until the clients have been quiet for a while. Return its result."""
    await asyncio.sleep(LEAD_S)
    running = asyncio.ensure_future(asyncio.to_thread(event, lab))
    while not running.done():
        meter.sample()
        await asyncio.sleep(POLL_S)
    since, victim = running.result()
    # A node that has returned is still catching up when the clients are quiet.
    recovery_s = report.CROWDED_RECOVERY_S if lab.neighbor or victim else report.RECOVERY_S
    watched_s = recovery_s + report.WINDOW_S
    await asyncio.sleep(max(QUIET_S, since + watched_s - boottime()))
    notifications = 1 if event in (apply, list_changed) else 0
    return since, victim, await settle(sessions, notifications)


@contextlib.contextmanager
def busy_neighbor(lab: deployment_cluster.Deployment) -> Iterator[None]:
    log = lab.path("neighbor.log")
    with lab.spawn([sys.executable, deployment_neighbor.__file__], log, log) as lab.neighbor:
        try:
            yield
        finally:
            lab.neighbor.kill()
    lab.neighbor = None


async def measure_event(lab, load, name, streams):
    gc.collect()
    for session in load.sessions:
        session.counts.clear()
        session.reopened_at.clear()
    meter, mark = CpuMeter(lab), balancers.log(lab).mark()
    observed = asyncio.ensure_future(observe(lab, load.sessions, EVENTS[name], meter))
    calls = await load.run(observed)
    since, victim, settled = observed.result()
    effects = lab.effects()
    runs, ran_on = collections.Counter(token for token, _ in effects), dict(effects)
    counts = collections.Counter()
    for session in load.sessions:
        counts.update(session.counts)
    return {
        "name": name,
        "crowded": lab.neighbor is not None,
        "at": since,
        "seconds": meter.elapsed_s(),
        "settled": settled,
        "victim": victim and lab.fabric.address(victim.host),
        "streams": streams,
        "reopened_per_s": report.most_in_one_second(
            [at for session in load.sessions for at in session.reopened_at]
        ),
        "calls": records(calls),
        "audited": lab.audited_calls(since),
        "ran_twice": sum(runs[call.token] > 1 for call in calls),
        "unknown_on": [ran_on.get(call.token) for call in calls if call.outcome == "unknown"],
        "told": sum(session.counts["notifications"] > 0 for session in load.sessions),
        "clients": counts,
        "processors": meter.processors(),
        "footprint": footprint(lab),
        "fenced": len(lab.fenced_since(meter.since)),
        "removed": lab.removals_since(mark),
    }


def plan_events(options: argparse.Namespace) -> list[tuple[str, bool]]:
    """Return the name of each run, and whether it has a busy neighbor. An upgrade happens once."""
    runs = {name: 1 if name == "upgrade" else options.runs for name in options.events}
    alone = [(name, False) for name in options.events for _ in range(runs[name])]
    return alone + [(name, True) for name in options.crowded]


async def measure_team(lab, _options):
    lab.deploy()
    return await measure_costs(lab, await open_sessions(lab))


async def measure_company(lab, options):
    if "upgrade" in options.events:
        use_previous_release(lab)
    lab.deploy()
    load = Load(await open_sessions(lab), RATE)
    result = {"rate": RATE, "events": [], **ARGUMENTS}
    if options.costs:
        result["company"] = await measure_costs(lab, load.sessions)
    meter = CpuMeter(lab)
    result["usual_ms"] = report.median_ms(records(await load.run(asyncio.sleep(USUAL_S))))
    if options.publish:
        require_alone("the calls without an event", meter.processors(), machine()["cpus"])
    progress(f"the usual median is {result['usual_ms']:.0f} ms")
    if options.costs:
        result["snapshots"] = await measure_snapshots(lab, load)
    for name, is_crowded in plan_events(options):
        streams = await balance_streams(lab, load.sessions)
        with busy_neighbor(lab) if is_crowded else contextlib.nullcontext():
            result["events"].append(await measure_event(lab, load, name, streams))
        progress(report.describe_event(result["events"][-1], result["usual_ms"]))
        if options.publish:
            report.require_clean_event(result["events"][-1], machine()["cpus"])
    result["violations"] = audit_calls(load.calls, [token for token, _ in lab.effects()])
    return result


def measure(options):
    size = Size(options.users or COMPANY.users, options.servers, options.rules)
    result = {"users": size.users}
    if options.costs:
        result["team"] = deployment_cluster.run(measure_team, TEAM, options, "company-baseline")
    return result | deployment_cluster.run(measure_company, size, options, "company")
