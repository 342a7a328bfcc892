"""Wherever a case fails, its logs are kept, and the summary says how to repeat it."""

import pathlib
import subprocess

import pytest

from lab import TOP

CLUSTER = """
import pytest
from lab import Lab

def started(error=None):
    lab = Lab(1, mode="loopback")
    with open(lab.nodes[0].log.path, "w") as log:
        log.write("the cause\\n" + "later\\n" * 100)
    lab.start()
    if error:
        raise error
    return lab
"""
FAILURES = {
    "body": """
def test_case():
    with started():
        raise KeyError()
""",
    "startup": """
def test_case():
    with started(KeyError()):
        pass
""",
    "after_closing": """
def test_case():
    with started():
        pass
    raise KeyError()
""",
    "setup": """
@pytest.fixture(scope="module")
def lab():
    with started(KeyError()):
        yield
def test_case(lab): pass
""",
    "teardown": """
@pytest.fixture
def lab():
    with started():
        yield
    raise KeyError()
def test_case(lab): pass
""",
    "shared_cluster": """
@pytest.fixture(scope="module")
def site():
    with started():
        yield
def test_case(site): raise KeyError()
def test_later(site): pass
""",
}


@pytest.fixture(autouse=True)
def logs(tmp_path, monkeypatch):
    monkeypatch.setenv("LAB_LOGS", str(tmp_path / "logs"))
    return tmp_path / "logs"


def hint(summary, kind):
    (line,) = (line for line in summary if line.startswith(f"  {kind}: "))
    return line.partition(": ")[2]


@pytest.mark.parametrize("place", FAILURES)
def test_logs_are_kept(run_pytest, place):
    output, summary = run_pytest(CLUSTER + FAILURES[place])
    directory = pathlib.Path(TOP, hint(summary, "logs"))
    (log,) = directory.glob("*/node1.log")
    assert log.read_text().startswith("the cause\n")
    assert "KeyError" in (directory / "report.txt").read_text()
    assert "processes still ran" not in output


def test_success_keeps_nothing(run_pytest, logs):
    output, summary = run_pytest(CLUSTER + "def test_case():\n    with started(): pass")
    assert summary[-1] == "1 passed, 0 failed", output
    assert not list(logs.iterdir())


def test_command_repeats_the_case(run_pytest, monkeypatch):
    _, summary = run_pytest(
        """
import pytest
@pytest.mark.parametrize("text", ["good", "it's $bad"])
def test_case(text): assert text == "good"
"""
    )
    monkeypatch.setenv("PYTHONPATH", f"{TOP}/test/lab")  # the file is not below pytest.ini
    done = subprocess.run(
        hint(summary, "repeat"), shell=True, cwd=TOP, capture_output=True, text=True, check=False
    )
    assert " 1 failed in " in done.stdout, done


def test_command_repeats_a_program(summarize, tmp_path):
    (tmp_path / "testlog-part.build").write_text("build/asan\n")
    _, summary = summarize("ok 1 - a", "TIMEOUT")
    assert hint(summary, "repeat") == "meson test -C build/asan -v program"
