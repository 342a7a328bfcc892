"""The demo of `make run`, for a user who is not root."""

import os
import pty
import re
import runpy
import signal
import subprocess

import pytest

import demo
from caller import Caller
from lab import TOP, build_directory, wait_until

COMMAND = (os.path.join(TOP, "scripts", "run-demo"), build_directory())
# An ordinary user without capabilities, who still owns the files of whoever runs the tests.
AS_USER = ("unshare", "--map-user=1000", "--map-group=1000")
# These limits belong to the new user namespace, not to the host.
WITHOUT_NAMESPACES = (
    "unshare",
    "--map-root-user",
    "sh",
    "-ec",
    'echo 0 >/proc/sys/user/max_user_namespaces; echo 0 >/proc/sys/user/max_net_namespaces; exec "$@"',
    "sh",
)

pytestmark = [
    pytest.mark.default_timeouts,
    pytest.mark.skipif(
        subprocess.run([*AS_USER, "true"], capture_output=True, check=False).returncode != 0,
        reason="this host allows no user namespaces",
    ),
]


def test_user_namespace(tmp_path):
    """the demo partitions its nodes in a user namespace, and clients and commands on the host reach them"""
    output = tmp_path / "output"
    keyboard, terminal = pty.openpty()
    os.write(keyboard, b"\n" * 20)
    with output.open("w") as file, subprocess.Popen(
        [*AS_USER, *COMMAND], stdin=terminal, stdout=file, stderr=file
    ) as process:
        try:
            wait_until(
                lambda: "Ctrl-C stops" in output.read_text() or process.poll() is not None,
                300,
                "the demo is over",
            )
            text = output.read_text()
            demo.check_output(text, partitions=True)
            url = re.search(r"--transport http erlmcp (\S+)", text)[1]
            assert list(Caller(url).call("forecast", city="Oslo", days=1))[-1] == (
                "result",
                "Oslo: sun for 1 days",
            )
            command = re.search(r"^ +(\S+ erlmcp eval .*)$", text, re.MULTILINE)[1]
            assert subprocess.check_output(command, shell=True, text=True).count("erlmcp@") == 2
        finally:
            process.send_signal(signal.SIGINT)
    os.close(keyboard)
    os.close(terminal)
    assert process.returncode == 0, output.read_text()


@pytest.mark.parametrize(
    "change, subject",
    [
        ({"detection_s": 30}, "Detecting a partition"),
        ({"manual_recovery_s": 300}, "Recovering by a restart"),
        ({"minority_rejected": False}, "The isolated node"),
        ({"majority_accepted": False}, "The other two nodes"),
        ({"shutdown_s": 2}, "Shutdown, if enabled"),
        ({"exit_code": 1}, "Shutdown, if enabled"),
        ({"writes_seen": 1}, "A node that rejoins"),
    ],
)
def test_missed_target(capsys, change, subject):
    """the summary marks a missed target, and only that one"""
    script = runpy.run_path(COMMAND[0])
    good = {
        "detection_s": 29,
        "manual_recovery_s": 299,
        "minority_rejected": True,
        "majority_accepted": True,
        "failover_s": 1,
        "shutdown_s": 3,
        "exit_code": 76,
        "writes_seen": 2,
    }
    script["show_summary"](script["Results"](**good | change))
    assert re.findall(r"RB-\d+ +(.+?)  .*MISSED", capsys.readouterr().out) == [subject]


def test_without_partitions():
    """without namespaces, the demo still shows both sides, and says how to get a real partition"""
    done = subprocess.run(
        [*WITHOUT_NAMESPACES, *COMMAND],
        stdin=subprocess.DEVNULL,
        stdout=subprocess.PIPE,
        stderr=subprocess.STDOUT,
        text=True,
        timeout=300,
        check=False,
    )
    assert done.returncode == 0, done.stdout
    demo.check_output(done.stdout, partitions=False)
