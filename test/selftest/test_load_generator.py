"""The load generator of the benchmarks (bench/load.c) reports the delays that a stalled server causes."""

import json
import os
import pathlib
import re
import signal
import subprocess
import time

import pytest

from lab import WAIT_TIMEOUT_S, build_directory, wait_until

pytestmark = pytest.mark.default_timeouts

PROGRAM = os.path.join(build_directory(), "bench", "erlmcp-bench")
RATE = 200
STALL_S = 1.5


def serving_upstream(generator):
    """Return the PID of the generator's upstream once that has responded to some calls."""
    for pid in (
        pathlib.Path(f"/proc/{generator.pid}/task/{generator.pid}/children").read_text().split()
    ):
        if int(re.search(r"syscw: (\d+)", pathlib.Path(f"/proc/{pid}/io").read_text())[1]) > 10:
            return int(pid)
    return None


@pytest.mark.parametrize("seconds", [3, STALL_S], ids=["within the measurement", "beyond its end"])
def test_stall_shows_in_p99(seconds):
    """the requests that are due during a stall are sent afterwards, and timed from when they were due"""
    with subprocess.Popen(
        [
            PROGRAM,
            "--rate",
            str(RATE),
            "--warm-up",
            "0",
            "--seconds",
            str(seconds),
            "mcp-stdio",
            "unused",
            "0",
        ],
        stdout=subprocess.PIPE,
    ) as generator:
        upstream = wait_until(
            lambda: serving_upstream(generator), WAIT_TIMEOUT_S, "the upstream responds"
        )
        os.kill(upstream, signal.SIGSTOP)
        try:
            time.sleep(STALL_S)
        finally:
            os.kill(upstream, signal.SIGCONT)
        latency = json.loads(generator.communicate(timeout=WAIT_TIMEOUT_S)[0])["latency"]
    assert latency["p99_us"] > 0.8 * STALL_S * 1e6, latency
    assert latency["n"] >= 0.95 * RATE * seconds, latency
