"""Retries, skips, the summary, and the assignment of tests to tiers."""

import json
import os
import pathlib
import re
import select
import signal
import subprocess
import sys
import tempfile
import threading
import time
from unittest import mock

import pytest

import scrape
import stalls
from lab import TOP, Lab, build_directory, wait_until
from stall_plugin import ATTEMPTS

STALLING_CASE = """
import pytest, stalls
from unittest import mock
stalls.Stalls = mock.MagicMock()
stalls.Stalls().__enter__().configure_mock(seen={seen}, throttled={throttled})
stalls.await_calm = mock.Mock()
attempt = mock.Mock(side_effect={outcomes})

@pytest.fixture
def counted(tmp_path):
    with open("{log}", "a") as log:
        log.write("x")

@pytest.mark.retry_on_stall
def test_case(counted):
    attempt()
"""
PREMISE = "stalls.Premise('too slow')"


@pytest.fixture
def run_stalled(run_pytest, tmp_path):
    """A function that returns how often a test's fixture was set up, and the summary, given what the probe sees."""

    def run(outcomes, seen, throttled=False):
        log = tmp_path / "attempts"
        log.write_text("")
        summary = run_pytest(
            STALLING_CASE.format(outcomes=outcomes, seen=seen, throttled=throttled, log=log)
        )[1]
        return len(log.read_text()), summary

    return run


def test_persistent_failure(run_stalled):
    """a premise that always fails is a failure, however long the machine stalls"""
    attempts, lines = run_stalled(PREMISE, [5.0])
    assert (attempts, lines[-1]) == (ATTEMPTS, "0 passed, 1 failed"), lines
    attempts, lines = run_stalled(f"[{PREMISE}, pytest.skip.Exception('gone')]", [5.0])
    assert (attempts, lines[-1]) == (2, "0 passed, 1 failed"), lines


def test_no_retry(run_stalled):
    """an assertion is never retried, and a premise is not retried without a stall"""
    for error, seen in (("AssertionError('unsafe')", [5.0]), (PREMISE, [])):
        attempts, lines = run_stalled(f"[{error}, None]", seen)
        assert (attempts, lines[-1]) == (1, "0 passed, 1 failed"), lines


def test_retry_is_listed(run_stalled):
    """a retry is listed above the summary line"""
    attempts, lines = run_stalled(f"[{PREMISE}, None]", [0.1])
    assert (attempts, lines[-1]) == (2, "1 passed, 0 failed"), lines
    assert (
        lines[-2].startswith("retried: part, program: test_case") and "too slow" in lines[-2]
    ), lines


def test_retry_when_throttled(run_stalled):
    """a premise is retried if a hypervisor took much of the processor time"""
    assert run_stalled(f"[{PREMISE}, None]", [], throttled=True)[0] == 2
    for seconds, throttled in (0.0, False), (1e6, True):
        with mock.patch("stalls.stolen", side_effect=[0.0, seconds]), stalls.Stalls() as observed:
            pass
        assert observed.throttled == throttled


def test_probe_reports_stall():
    """the probe reports an interval in which it could not run"""
    with stalls.Stalls() as observed:

        def pause_is_reported():
            observed.probe.send_signal(signal.SIGSTOP)
            time.sleep(0.2)
            observed.probe.send_signal(signal.SIGCONT)
            return select.select([observed.probe.stdout], [], [], 0.2)[0]

        wait_until(pause_is_reported, 30, "the probe reports")
    assert observed.seen


def test_blocked_child():
    """a child process in uninterruptible sleep is not a machine stall"""
    # posix_spawn() suspends its caller, in state D, until the new process has opened the FIFO.
    program = (
        "import os, sys; print(flush=True); os.posix_spawn('/bin/true', ['true'], {},"
        "file_actions=[(os.POSIX_SPAWN_OPEN, 0, sys.argv[1], os.O_RDONLY, 0)])"
    )

    def is_ignored():
        with tempfile.TemporaryDirectory() as directory, stalls.Stalls() as observed:
            fifo = pathlib.Path(directory, "fifo")
            os.mkfifo(fifo)
            with subprocess.Popen(
                [sys.executable, "-c", program, fifo], stdout=subprocess.PIPE
            ) as child:
                child.stdout.readline()
                threading.Timer(1, fifo.write_bytes, [b""]).start()
            time.sleep(0.1)  # a probe that watched the child would report now
        return observed.worst() < 0.5

    wait_until(is_ignored, 30, "the probe ignores the blocked child")  # real stalls can coincide


def test_wait_for_closed_port():
    """a wait continues while a node does not listen yet, and its timeout names the cause"""
    with Lab(1, mode="loopback") as lab, pytest.raises(
        AssertionError, match="timed out .*Failed to connect"
    ):
        wait_until(lambda: scrape.get(lab.nodes[0], "/readyz"), 0)


def test_skips(summarize, monkeypatch):
    """skipped cases and programs are listed and counted, and fail a release run"""
    for output, result, passed in (
        ("ok 1 - a\nok 2 - b # SKIP no tool", "OK", 1),
        ("ok 1 # SKIP no tool", "OK", 0),
        ("1..0 # SKIP no tool", "SKIP", 0),
        ("no tool", "SKIP", 0),
    ):
        code, lines = summarize(output, result)
        assert (code, lines[-1]) == (0, f"{passed} passed, 0 failed, 1 skipped"), lines
        assert lines[-2].startswith("skipped: ") and "no tool" in lines[-2], lines
        with monkeypatch.context() as environment:
            environment.setenv("LAB_NO_SKIPS", "1")
            code, lines = summarize(output, result)
        assert (code, lines[-1]) == (1, f"{passed} passed, 1 failed"), lines


@pytest.mark.parametrize(
    "source",
    [
        "def test_case(): pytest.skip('no tool')",
        "def test_case(): raise unittest.SkipTest('no tool')",
        "@pytest.mark.skipif(True, reason='no tool')\ndef test_case(): pass",
        "pytest.skip('no tool', allow_module_level=True)",
    ],
    ids=["case", "helper", "marker", "file"],
)
def test_skips_fail_pytest(run_pytest, monkeypatch, source):
    """most release tests run pytest without tally.py, so pytest itself has to fail"""
    monkeypatch.setenv("LAB_NO_SKIPS", "1")
    output, lines = run_pytest(f"import pytest, unittest\n{source}")
    assert "skip not allowed: Skipped: no tool" in output
    assert "skipped" not in output.splitlines()[-1]
    assert lines[-1] == "0 passed, 1 failed"


@pytest.mark.parametrize(
    "required, reason, expected",
    [
        ("1", "the official clients are not installed: tools/deps/node.sh", 1),
        ("", "the official clients are not installed: tools/deps/node.sh", 0),
        ("1", "commit 1a2b of release 0.7.0 is missing from this copy of the repository", 0),
        ("1", "this kernel has no Landlock ABI 2", 0),
    ],
)
def test_failed_installation(summarize, monkeypatch, required, reason, expected):
    """in CI, a failed installation is an error, unlike a shallow clone or an old kernel"""
    monkeypatch.setenv("REQUIRE_INSTALLED", required)
    assert summarize(f"ok 1 - case # SKIP {reason}")[0] == expected


def test_pytest_outcomes(run_pytest):
    """each pytest case counts once, whatever it prints, and a helper without pytest can skip it"""
    output, lines = run_pytest(
        """
import pytest, stalls, unittest
def test_passes(): stalls.report_retry("step", "late")
def test_fails(): print("ok 1\\nok 2"); assert 1 == 2
def test_skips(): raise unittest.SkipTest("no tool")
def test_has_no_fixture(missing): pass
"""
    )
    assert lines[-1] == "1 passed, 2 failed, 1 skipped", output
    assert lines[3:5] == [
        "retried: part, program: step: late",
        "skipped: part, program: test_skips: no tool",
    ]
    assert "test_fails: test_case.py:4: assert 1 == 2" in lines[5]
    assert run_pytest("import missing_module")[1][-1] == "0 passed, 1 failed"


def test_cpu_time(summarize):
    """the summary has the CPU time of a test's children, and a test keeps its exit code"""
    script = "import time\nwhile time.process_time() < 1: pass"
    done = subprocess.run(
        [f"{TOP}/tools/timed.sh", "sh", "-c", '"$@"; exit 3', "sh", sys.executable, "-c", script],
        stderr=subprocess.PIPE,
        text=True,
        check=False,
    )
    assert done.returncode == 3
    lines = summarize("the cause\n" + done.stderr, "FAIL")[1]
    assert lines[0] == "part:     1 s of CPU time  part"
    assert lines[3].endswith("fail: the cause")


MARKED_CASES = """
import pytest
def test_plain(): pass
@pytest.mark.timing
def test_slow(): pass
@pytest.mark.needs("virtual machine")
def test_machine(): pass
@pytest.mark.timing
@pytest.mark.needs("container engine")
def test_slow_container(): pass
@pytest.mark.old_formats
def test_old(): pass
@pytest.mark.thorough
def test_long(): pass
"""


@pytest.mark.parametrize(
    "tier, cases",
    [
        ("ci", ["plain"]),
        ("timing", ["slow"]),
        ("thorough", ["long"]),
        ("", ["plain", "slow", "machine", "slow_container", "old"]),
    ],
)
def test_selection(run_pytest, monkeypatch, tier, cases):
    """a case is in CI unless it says what it needs"""
    monkeypatch.setenv("LAB_CASES", tier)
    monkeypatch.setenv("LAB_THOROUGH", "1" if tier == "thorough" else "")
    output, lines = run_pytest(MARKED_CASES)
    assert re.findall(r"^ok - test_(\w+)", output, re.MULTILINE) == cases
    assert lines[-1] == f"{len(cases)} passed, 0 failed"


def test_excluded_file(run_pytest, monkeypatch):
    """a file without cases for CI counts as nothing, but an empty file and an unknown facility are failures"""
    monkeypatch.setenv("LAB_CASES", "ci")
    source = "import pytest\npytestmark = pytest.mark.needs({!r})\ndef test_case(): pass"
    assert run_pytest(source.format("virtual machine"))[1][-2:] == [
        "cases of other tiers: 1 virtual machine",
        "0 passed, 0 failed",
    ]
    assert run_pytest(source.format("luck"))[1][-1] == "0 passed, 1 failed"
    assert run_pytest("")[1][-1] == "0 passed, 1 failed"


def run_tool(name, *arguments, **environment):
    return subprocess.run(
        [f"{TOP}/tools/{name}", *arguments],
        stdout=subprocess.PIPE,
        text=True,
        check=False,
        env={**os.environ, **environment},
    )


def test_incomplete_runs(summarize, tmp_path):
    """a timeout, a failed build and a tier without results are failures"""
    assert (
        subprocess.run([sys.executable, f"{TOP}/tools/tally.py", tmp_path], check=False).returncode
        == 1
    )
    assert summarize("ok 1 - a", "TIMEOUT")[1][-1] == "1 passed, 1 failed"
    (tmp_path / "asan").touch()  # no build directory can be created
    done = run_tool("test.sh", "check", BUILD=str(tmp_path))
    assert (
        done.returncode == 1
        and "failed: check: " in done.stdout
        and done.stdout.endswith("0 passed, 1 failed\n")
    )


def meson(*arguments):
    return subprocess.run(
        ["meson", *arguments], stdout=subprocess.PIPE, text=True, check=True
    ).stdout


def outside_tiers(*tiers):
    """Return the Meson tests that none of these tiers selects, as `meson introspect` describes them."""
    tests = json.loads(meson("introspect", "--tests", build_directory()))
    for tier in tiers:
        for name, _, _, _, *arguments in map(
            str.split, run_tool("test.sh", "--plan", tier).stdout.splitlines()
        ):
            if name in (
                "clang",
                "clang-sim",
                "threads",
                "fuzz",
            ):  # these repeat tests on another build
                continue
            included, excluded = (
                {
                    "erlmcp:" + word.partition("=")[2]
                    for word in arguments
                    if word.startswith(option)
                }
                for option in ("--suite=", "--no-suite=")
            )
            tests = [
                test
                for test in tests
                if excluded.intersection(test["suite"])
                or (included and included.isdisjoint(test["suite"]))
            ]
    return tests


def omitted_from(*tiers):
    """Return the names of the Meson tests that none of these tiers runs. CI has its own entry for a serial file."""
    tests = json.loads(meson("introspect", "--tests", build_directory()))
    outside = {test["name"] for test in outside_tiers(*tiers)}
    selected = {test["name"] for test in tests} - outside
    covered = {name.removesuffix(" in CI") for name in selected}
    return {name for name in outside if name.removesuffix(" in CI") not in covered}


def test_every_test_has_a_tier():
    """the tiers together select every Meson test"""
    assert omitted_from("lint")
    assert not omitted_from("test", "lint", "system")


def test_ci_omits_no_file():
    """CI leaves out only these Meson tests"""
    assert omitted_from("test", "lint", "ci") == {
        "kubernetes",
        "one mutant",
        "seeds from 17",
        "seeds from 29",
    }


def test_every_area_has_a_job():
    """the workflow of the system tests lists every area"""
    usage = subprocess.run(
        [f"{TOP}/tools/test.sh", "system", "none"], capture_output=True, text=True, check=False
    )
    areas = usage.stderr.partition("the areas are:")[2].split()
    workflow = pathlib.Path(TOP, ".github/workflows/system.yml").read_text()
    assert sorted(re.findall(r"\w+", re.search(r"area: \[(.*?)]", workflow, re.S)[1])) == sorted(
        areas
    )


def test_every_file_is_registered():
    """every test_*.py file, or its directory, is registered with Meson"""
    registered = {
        pathlib.Path(build_directory(), word).resolve()
        for test in json.loads(meson("introspect", "--tests", build_directory()))
        for word in test["cmd"]
    }
    missing = {
        file
        for file in pathlib.Path(TOP).glob("test/*/test_*.py")
        if not {file, file.parent} & registered
    }
    assert not missing, missing
