"""The conditions under which a benchmark runs, and those under which it may publish.

The machine must be idle when a run begins. From then on, the benchmark's own load hides that of
others, so it watches a control: something that it can measure, and that erlmcp should not affect.
"""

import os
import platform
import subprocess
import sys
import tempfile
import time

LOAD_MAX = 0.5  # one busy process approaches 1
IDLE_WAIT_S = 300  # enough for a load average of 50 to decay
POLL_S = 5  # the kernel updates it no more often
SPREAD_MAX_MS = 10  # from the median to the p99 of the control's calls
OTHER_PROCESSORS_MAX = 0.3  # the kernel and the benchmark's own commands take about 0.05
STALLED_SHARE_MAX = 0.1  # of the trials; an idle machine stalls in about one of 70
STOP_OTHER_WORK = "Stop all other work on this machine and measure again, or omit --publish"


def machine():
    """Describe the hardware and kernel."""
    with open("/proc/cpuinfo", encoding="utf-8") as file:
        models = [line.split(":", 1)[1].strip() for line in file if line.startswith("model name")]
    with open("/proc/meminfo", encoding="ascii") as file:
        memory = int(file.readline().split()[1])
    source = subprocess.run(
        ["df", "--output=fstype", tempfile.gettempdir()],
        capture_output=True,
        text=True,
        check=False,
    ).stdout.split()
    return {
        "cpus": len(models),
        "cpu": models[0],
        "memory_gib": round(memory / 2**20, 1),
        "kernel": platform.release(),
        "file_system": source[-1] if source else "?",
    }


def refuse(cause, fix=STOP_OTHER_WORK):
    sys.exit(f"bench: not published: {cause}. {fix}.")


def initial_load(will_publish):
    """Return the load average at which a run begins.

    A run that will publish first waits for an idle machine, because a build or another benchmark
    has often just ended. It exits if the machine stays busy.
    """
    load = os.getloadavg()[0]
    if not will_publish or load <= LOAD_MAX:
        return load
    print(
        f"bench: waiting up to {IDLE_WAIT_S} s for the load average to fall from {load:.2f} to {LOAD_MAX}",
        file=sys.stderr,
        flush=True,
    )
    for _ in range(IDLE_WAIT_S // POLL_S):
        time.sleep(POLL_S)
        load = os.getloadavg()[0]
        if load <= LOAD_MAX:
            break
    require_idle(load)
    return load


def require_idle(load):
    if load > LOAD_MAX:
        refuse(f"the machine was busy, with a load average of {load:.2f}; the limit is {LOAD_MAX}")


def require_steady(control, median_ms, p99_ms):
    """control names calls that all take the same time, unless the machine delays them."""
    if p99_ms - median_ms > SPREAD_MAX_MS:
        refuse(
            f"the control was disturbed: the p99 of {control} was {p99_ms - median_ms:.1f} ms above "
            f"their median; the limit is {SPREAD_MAX_MS} ms"
        )


def require_alone(phase, processors, cpus):
    """processors is the result of CpuMeter.processors(). The rest went to others, or was stolen."""
    others = cpus - sum(processors.values())
    if others > OTHER_PROCESSORS_MAX:
        refuse(
            f"the machine was busy: other work took {others:.2f} processors during {phase}; "
            f"the limit is {OTHER_PROCESSORS_MAX}"
        )


def require_no_violations(violations):
    """The README shows only some kinds of them, so its figures would hide the others."""
    if violations:
        refuse(
            f"calls that violated a guarantee: {len(violations)}",
            "Find the cause before you measure again",
        )


def require_few_stalls(stalled, trials):
    """The control is the probe of test/lab/stalls.py."""
    if stalled > STALLED_SHARE_MAX * trials:
        refuse(
            f"the control was disturbed: the machine stalled in {stalled} of {trials} trials; "
            f"the limit is {STALLED_SHARE_MAX:.0%}"
        )
