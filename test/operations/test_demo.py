"""The demo of `make run`, for a user who is not root."""

import os
import pty
import re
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
WITHOUT_NAMESPACES = ("unshare", "--map-root-user", "sh", "-ec",
                      'echo 0 >/proc/sys/user/max_user_namespaces; echo 0 >/proc/sys/user/max_net_namespaces; exec "$@"', "sh")

pytestmark = [
    pytest.mark.usefixtures("relaxed_timeouts"),
    pytest.mark.skipif(subprocess.run([*AS_USER, "true"], capture_output=True, check=False).returncode != 0,
                       reason="this host allows no user namespaces"),
]


def test_user_namespace(tmp_path):
    """the demo partitions its nodes in a user namespace, and clients and commands on the host reach them"""
    output = tmp_path / "output"
    keyboard, terminal = pty.openpty()
    os.write(keyboard, b"\n" * 20)
    with output.open("w") as file, subprocess.Popen([*AS_USER, *COMMAND], stdin=terminal, stdout=file, stderr=file) as process:
        try:
            wait_until(lambda: "Ctrl-C stops" in output.read_text() or process.poll() is not None, 300, "the demo is over")
            text = output.read_text()
            demo.check_output(text, partitions=True)
            url = re.search(r"--transport http erlmcp (\S+)", text)[1]
            assert list(Caller(url).call("forecast", city="Oslo", days=1))[-1] == ("result", "Oslo: sun for 1 days")
            command = re.search(r"^ +(\S+ erlmcp eval .*)$", text, re.MULTILINE)[1]
            assert subprocess.check_output(command, shell=True, text=True).count("erlmcp@") == 2
        finally:
            process.send_signal(signal.SIGINT)
    os.close(keyboard)
    os.close(terminal)
    assert process.returncode == 0, output.read_text()


def test_without_partitions():
    """without namespaces, the demo still shows both sides, and says how to get a real partition"""
    done = subprocess.run([*WITHOUT_NAMESPACES, *COMMAND], stdin=subprocess.DEVNULL, stdout=subprocess.PIPE,
                          stderr=subprocess.STDOUT, text=True, timeout=300, check=False)
    assert done.returncode == 0, done.stdout
    demo.check_output(done.stdout, partitions=False)
