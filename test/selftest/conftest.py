"""Run a test file through pytest and tally.py, as `make test` does."""

import json
import shutil
import subprocess
import sys

import pytest

from lab import TOP


@pytest.fixture
def summarize(tmp_path):
    """A function that returns the exit code and the lines of tally.py for the output of one test program."""

    def run(output, result="OK"):
        (tmp_path / "testlog-part.json").write_text(
            json.dumps({"name": "program", "result": result, "duration": 1, "stdout": output})
        )
        done = subprocess.run(
            [sys.executable, f"{TOP}/tools/tally.py", tmp_path],
            stdout=subprocess.PIPE,
            text=True,
            check=False,
        )
        return done.returncode, done.stdout.splitlines()

    return run


@pytest.fixture
def run_pytest(tmp_path, summarize):
    """A function that runs source code as a test file. It returns pytest's output and the lines of tally.py."""

    def run(source):
        (tmp_path / "test_case.py").write_text(source)
        shutil.copy(f"{TOP}/test/conftest.py", tmp_path)
        done = subprocess.run(
            [
                sys.executable,
                "-B",
                "-m",
                "pytest",
                "--tap",
                "-c",
                f"{TOP}/pytest.ini",
                tmp_path / "test_case.py",
            ],
            stdout=subprocess.PIPE,
            text=True,
            check=False,
        )
        return done.stdout, summarize(done.stdout, "FAIL" if done.returncode else "OK")[1]

    return run
