"""tools/stress.py repeats and pauses a command."""

import subprocess
import sys

import pytest

from lab import TOP

NOTICES_PAUSE = """
import sys, time
previous = time.monotonic()
for _ in range(3000):
    time.sleep(0.01)
    now = time.monotonic()
    if now - previous > 0.3:
        sys.exit(0)
    previous = now
sys.exit("there was no pause")
"""


def stress(*arguments):
    done = subprocess.run(
        [f"{TOP}/tools/stress.py", *arguments], capture_output=True, text=True, check=False
    )
    if "cannot create a cgroup" in done.stderr:
        pytest.skip("this user can create no cgroup")
    return done


def test_command_is_paused():
    done = stress("--runs=2", "--load=0", "--gap=0.5", sys.executable, "-c", NOTICES_PAUSE)
    assert done.returncode == 0, done
    assert "run 2 of 2 passed" in done.stderr


def test_first_failure_ends_the_runs(tmp_path):
    done = stress("--load=1", "mkdir", tmp_path / "once")
    assert done.returncode == 1
    assert "run 2 of 10 failed" in done.stderr
