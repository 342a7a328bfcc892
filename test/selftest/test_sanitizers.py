"""A sanitizer report from a node fails a lab test whose own assertions pass."""

import os
import resource
import secrets
import subprocess

import pytest

import sanitizers
from lab import build_directory

CASE = """
import os
from lab import Lab, wait_until

def test_case():
    with Lab(1, mode="loopback", DEFECT={!r}) as lab:
        node, = lab.nodes
        node.release = os.path.join(lab.build, "test", "selftest", "defective_node")
        node.start()
        wait_until(lambda: node.log.grep("ready") or not node.running(), 60, "the node has started")
"""
# The defect is in a daemon, and occurs after the body of the test has returned.
LATE_CASE = """
import subprocess, pytest, sanitizers
from lab import build_directory

def start_daemon(command):
    subprocess.run(["setsid", "--fork", "sh", "-c", command], check=True)

def start_late_defect():
    start_daemon(f"sleep 1; DEFECT=use-after-free exec '{build_directory()}/test/selftest/defective_node'")
"""
needs_leak_checks = pytest.mark.skipif(
    "detect_leaks=0" in os.environ.get("ASAN_OPTIONS", ""),
    reason="no test checks for memory leaks, because LeakSanitizer needs ptrace",
)
needs_marks = pytest.mark.skipif(
    resource.getrlimit(sanitizers.RLIMIT_LOCKS)[1] != resource.RLIM_INFINITY,
    reason="tests cannot find their daemons, because this host limits file locks",
)


def failure(summary):
    (line,) = (line for line in summary if line.startswith("failed: "))
    return line


def test_no_defect(run_pytest):
    """a node without a defect passes"""
    output, summary = run_pytest(CASE.format("none"))
    assert summary[-1] == "1 passed, 0 failed", output


@pytest.mark.parametrize(
    "defect, text",
    [
        pytest.param("leak", "detected memory leaks", id="leak", marks=needs_leak_checks),
        pytest.param("use-after-free", "heap-use-after-free", id="use_after_free"),
        pytest.param("overflow", "UndefinedBehaviorSanitizer", id="undefined_behavior"),
    ],
)
def test_defect(run_pytest, defect, text):
    """a leak in a node that still runs at the end, a crash that the test does not notice, and an overflow fail it"""
    output, summary = run_pytest(CASE.format(defect))
    assert (
        summary[-1] == "0 passed, 1 failed" and "SanitizerError" in output and text in output
    ), output


@needs_marks
def test_late_report(run_pytest):
    """a report that comes after the test has returned fails that test, and not the next one"""
    output, summary = run_pytest(
        LATE_CASE + "def test_first(): start_late_defect()\ndef test_second(): pass"
    )
    assert summary[-1] == "1 passed, 1 failed", output
    assert "test_first" in failure(summary)
    assert "heap-use-after-free" in failure(summary)


def test_late_report_with_shared_fixture(run_pytest):
    """a process may outlive a test that shares a fixture, but its report still fails the file"""
    output, summary = run_pytest(
        LATE_CASE
        + """
@pytest.fixture(scope="module")
def cluster():
    nodes = []
    yield nodes
    nodes[0].communicate()

def test_first(cluster):
    command = f"read line; DEFECT=use-after-free exec '{build_directory()}/test/selftest/defective_node'"
    cluster.append(subprocess.Popen(["sh", "-c", command], stdin=subprocess.PIPE))

def test_second(cluster): pass
"""
    )
    assert summary[-1] == "1 passed, 1 failed", output
    assert "heap-use-after-free" in failure(summary)


def test_stall_probe_is_not_awaited(run_pytest):
    """the probe still runs when the last test of a file ends"""
    output, summary = run_pytest(
        "import pytest\ndef test_first(): pass\n@pytest.mark.retry_on_stall\ndef test_last(): pass"
    )
    assert summary[-1] == "2 passed, 0 failed", output


@needs_marks
def test_process_left_running(run_pytest):
    """a process that does not exit is killed and fails its test, even if it has cleared its environment"""
    output, summary = run_pytest(
        LATE_CASE
        + """
def test_case():
    sanitizers.EXIT_TIMEOUT_S = 1
    start_daemon("exec env -i sleep 600")
"""
    )
    assert summary[-1] == "0 passed, 1 failed", output
    assert "sleep 600" in failure(summary)


@needs_marks
def test_process_in_execve():
    """a process that is replacing its program has no command line, but has not exited"""
    mark = secrets.randbits(62)
    limits = mark, resource.RLIM_INFINITY
    script = '[ $1 = 0 ] || exec sh -c "$0" "$0" $(($1 - 1))'
    with subprocess.Popen(
        ["sh", "-c", script, script, "1000000"],
        preexec_fn=lambda: resource.setrlimit(sanitizers.RLIMIT_LOCKS, limits),
    ) as process:
        try:
            for _ in range(300):
                assert process.pid in sanitizers.marked_processes({mark})
        finally:
            process.kill()


def test_fixed_address():
    """sanitized programs are not position-independent, which would crash them with vm.mmap_rnd_bits=32"""
    elf_type_offset, executable = 16, 2
    with open(os.path.join(build_directory(), "src", "cmd", "erlmcp"), "rb") as program:
        assert program.read(elf_type_offset + 1)[elf_type_offset] == executable
