"""The overload and the runaway agent of measure_deployment.py.

The nodes get a CPU quota, so that they are saturated long before the clients and HAProxy are.
"""

import asyncio
import contextlib
import os
import pathlib
import sys

import balancers
import deployment_report
from deployment_clients import ARGUMENTS, Load
from lab import WAIT_TIMEOUT_S, boottime, wait_until

CGROUPS = pathlib.Path("/sys/fs/cgroup")
PERIOD_US = 50000
FACTORS = (2, 5)  # multiples of the capacity
OPEN_MAX = 2000  # calls; further ones are not sent
SATURATING_CALLS = 200  # that are kept open to measure the capacity
SATURATING_RATE = 3000
TEAM_RATE = 30  # calls per second beside the runaway agent
AGENT_FACTOR = 2  # its rate, as a multiple of the capacity
ALARM = "requests are queuing"


@contextlib.contextmanager
def cpu_quota(pid, millicores):
    """Limit a process with a cgroup of either version. It ends up in the root cgroup."""
    quota_us = PERIOD_US * millicores // 1000
    if (CGROUPS / "cgroup.controllers").exists():
        root, files = CGROUPS, {"cpu.max": f"{quota_us} {PERIOD_US}"}
    else:
        root, files = CGROUPS / "cpu", {
            "cpu.cfs_period_us": PERIOD_US,
            "cpu.cfs_quota_us": quota_us,
        }
    group = root / f"erlmcp-bench-{os.getpid()}-{pid}"
    group.mkdir()
    try:
        for name, value in {**files, "cgroup.procs": pid}.items():
            (group / name).write_text(str(value))
        yield
    finally:
        for member in (group / "cgroup.procs").read_text().split():
            (root / "cgroup.procs").write_text(member)
        group.rmdir()


async def run_phase(lab, seconds, *loads):
    """Run the loads together. Return the calls of the first, and what happened to the nodes."""
    wait_until(
        lambda: not any(ALARM in str(node.wait_status()["alarms"]) for node in lab.nodes),
        WAIT_TIMEOUT_S,
        "the alarms of the previous phase are cleared",
    )
    since, balancer_mark = boottime(), balancers.log(lab).mark()
    marks = {node: node.log.mark() for node in lab.nodes}
    calls, *_ = await asyncio.gather(*(load.run(asyncio.sleep(seconds)) for load in loads))
    completed = sum(call.outcome == "ok" and call.until < since + seconds for call in calls)
    return {
        "calls": deployment_report.records(calls),
        "completed_per_s": completed / seconds,
        "removed": lab.removals_since(balancer_mark),
        "fenced": len(lab.fenced_since(since)),
        "alarms": sum(bool(node.log.grep(ALARM, mark)) for node, mark in marks.items()),
    }


async def measure(lab, gateway, agent, options):
    """Return the phases by title, and add their calls to the Load `gateway`. agent is another Session."""
    phases = {}

    async def run(title, *loads):
        print(title, file=sys.stderr, flush=True)
        phases[title] = await run_phase(lab, options.overload_seconds, *loads)
        for load in loads:
            gateway.calls += load.calls
        return phases[title]["completed_per_s"]

    await gateway.open_sessions()
    await agent.open()
    sessions = gateway.sessions
    with contextlib.ExitStack() as quotas:
        try:
            for node in lab.nodes:
                quotas.enter_context(cpu_quota(node.pid(), options.millicores))
        except OSError as error:
            print(f"bench: skipping overload: cannot set a CPU quota: {error}", file=sys.stderr)
            return None
        for _ in range(2):  # the first run only opens the connections
            capacity = await run("Capacity", Load(sessions, SATURATING_RATE, SATURATING_CALLS))
        await run(f"{TEAM_RATE} calls per second", Load(sessions, TEAM_RATE))
        runaway = Load(
            [agent], AGENT_FACTOR * capacity, OPEN_MAX, ("write",), {**ARGUMENTS, "delay_ms": 0}
        )
        await run("The same, beside a runaway agent", Load(sessions, TEAM_RATE), runaway)
        for factor in FACTORS:
            await run(f"{factor} times the capacity", Load(sessions, factor * capacity, OPEN_MAX))
    return {"millicores": options.millicores, "seconds": options.overload_seconds, "phases": phases}
