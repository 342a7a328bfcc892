"""Tests the systemd unit and the node's sd_notify messages."""

import os
import queue
import re
import shutil
import signal
import socket
import subprocess
import sys
import tempfile
import threading

import pytest

from debian_package import SERVERS
from lab import TOP

pytestmark = pytest.mark.default_timeouts

UNIT = os.path.join(TOP, "deploy", "systemd", "erlmcp.service")
DROP_IN = os.path.join(TOP, "deploy", "systemd", "erlmcp-minority-stays-down.conf")
HELLO = os.path.join(TOP, "test", "support", "sdk", "hello", "index.js")
SANDBOX = os.path.join(TOP, "test", "deploy", "sandbox.py")
CODES = os.path.join(TOP, "doc", "reference", "command-details.md")
TIMEOUT_S = 90
SHORT_WATCHDOG_US = 200000
IN_FLIGHT_MAX = 100  # messages sent before the node was paused


def text_of(path):
    with open(path, encoding="utf-8") as file:
        return file.read()


def test_unit():
    """systemd-analyze has no complaint about the unit with its drop-ins"""
    analyze = shutil.which("systemd-analyze")
    if not analyze:
        pytest.skip("systemd is not installed")
    with tempfile.TemporaryDirectory(prefix="erlmcp-unit-") as directory:
        path = os.path.join(directory, "erlmcp.service")
        program = os.path.join(os.environ["LAB_BUILD"], "src", "cmd", "erlmcp")
        with open(path, "w", encoding="utf-8") as file:
            unit = re.sub(r"^Documentation=.*\n", "", text_of(UNIT), flags=re.M)
            file.write(unit.replace("/opt/erlmcp/bin/erlmcp", program))
        os.mkdir(path + ".d")
        for drop_in in (DROP_IN, SERVERS):
            shutil.copy(drop_in, path + ".d")
        done = subprocess.run(
            [analyze, "verify", "--man=no", path], capture_output=True, text=True, check=False
        )
    about_ours = [line for line in done.stderr.splitlines() if "erlmcp" in line]
    assert done.returncode == 0 and not about_ours, done.stderr


def test_exit_codes():
    """the exit codes that prevent a restart match the reference documentation"""
    codes = text_of(CODES)
    assert re.search(r"^RestartPreventExitStatus=77 78$", text_of(UNIT), re.M)
    assert re.search(r"^RestartPreventExitStatus=76 77 78$", text_of(DROP_IN), re.M)
    for code, word in ((76, "minority"), (77, "removed"), (78, "configuration")):
        assert re.search(rf"^\| {code} \|.*{word}", codes, re.M), code


def test_start_limit():
    """systemd never gives up, and delays a restart only if the disk is full or failing"""
    unit = text_of(UNIT)
    seconds = {
        word: int(re.search(rf"^{word}=(\d+)$", unit, re.M).group(1))
        for word in ("StartLimitIntervalSec", "TimeoutStopSec")
    }
    after = re.search(r"^ExecStopPost=/bin/sh -c '(.*)'$", unit, re.M).group(1).replace("$$", "$")
    # Stub out sleep so that it prints the duration.
    slept = {
        code: subprocess.run(
            ["sh", "-c", "sleep() { echo $1; }; " + after],
            text=True,
            check=True,
            env={**os.environ, "EXIT_STATUS": code},
            capture_output=True,
        ).stdout
        for code in ("0", "70", "74", "76", "ABRT")
    }
    assert slept["0"] == slept["76"] == slept["ABRT"] == "", slept
    assert 0 < int(slept["70"]) < seconds["TimeoutStopSec"]
    assert 0 < int(slept["74"]) < seconds["TimeoutStopSec"]
    assert seconds["StartLimitIntervalSec"] == 0


def serve_sandboxed(directory, *units):
    """Run `erlmcp serve` under the units' seccomp filters. Return its log line about a Node.js upstream."""
    serve = subprocess.Popen(
        [
            sys.executable,
            SANDBOX,
            *units,
            "--",
            os.path.join(os.environ["LAB_BUILD"], "src", "cmd", "erlmcp"),
            "serve",
            "--upstream-sandbox",
            "on",
            "--",
            "node",
            HELLO,
        ],
        text=True,
        stdout=subprocess.DEVNULL,
        stderr=subprocess.PIPE,
        env={**os.environ, "TMPDIR": directory},
    )
    try:
        return next(
            line
            for line in serve.stderr
            if re.search("MCP server .*(tool|exited|terminated)", line)
        )
    finally:
        serve.terminate()
        serve.wait(TIMEOUT_S)


def test_mcp_servers():
    """MCP servers for Node.js run under the unit, without a drop-in"""
    if not shutil.which("systemd-analyze") or not shutil.which("node"):
        pytest.skip("systemd or Node.js is not installed")
    with tempfile.TemporaryDirectory(prefix="erlmcp-sandbox-") as directory:
        assert "1 tool" in serve_sandboxed(directory, UNIT)


class Manager:
    """A fake service manager: a notification socket and a node that reports to it."""

    def __init__(self, directory):
        path = os.path.join(directory, "notify")
        self.socket = socket.socket(socket.AF_UNIX, socket.SOCK_DGRAM)
        self.socket.bind(path)
        self.messages = queue.Queue()
        # Read continuously, because the node drops notifications if the socket queue is full.
        threading.Thread(target=self.listen, daemon=True).start()
        program = os.path.join(os.environ["LAB_BUILD"], "src", "cmd", "erlmcp")
        ports = {
            "ERL_EPMD_PORT": "24369",
            "ERLMCP_DIST_LISTEN_MIN": "29100",
            "ERLMCP_DIST_LISTEN_MAX": "29110",
            "ERLMCP_HTTP_PORT": "0",
        }
        self.node = subprocess.Popen(
            [program, "foreground"],
            stdout=subprocess.DEVNULL,
            env={
                **os.environ,
                **ports,
                "NOTIFY_SOCKET": path,
                "ERLANG_COOKIE": "a-cookie-for-this-test",
                "WATCHDOG_USEC": str(SHORT_WATCHDOG_US),
                "ERLMCP_DATA_DIR": directory + "/data",
                "ERLMCP_NODE_NAME": "notify@127.0.0.1",
            },
        )

    def listen(self):
        try:
            while True:
                self.messages.put(self.socket.recv(4096).decode())
        except OSError:
            pass  # closed

    def until(self, wanted):
        """Wait for a message with this prefix."""
        while not self.messages.get(timeout=TIMEOUT_S).startswith(wanted):
            pass

    def is_silent(self):
        """Drain in-flight messages and return whether none follows for five watchdog intervals."""
        try:
            for _ in range(IN_FLIGHT_MAX):
                self.messages.get(timeout=SHORT_WATCHDOG_US * 5 / 1e6)
            return False
        except queue.Empty:
            return True

    def close(self):
        self.node.send_signal(signal.SIGCONT)
        self.node.terminate()
        self.node.wait(TIMEOUT_S)
        self.socket.shutdown(socket.SHUT_RDWR)
        self.socket.close()


def test_notify():
    """a node sends READY, STATUS, WATCHDOG and STOPPING, and nothing while it is paused"""
    with tempfile.TemporaryDirectory(prefix="erlmcp-notify-") as directory:
        manager = Manager(directory)
        try:
            manager.until("READY=1")
            manager.until("STATUS=serving: ")
            manager.until("WATCHDOG=1")
            manager.node.send_signal(signal.SIGSTOP)
            assert manager.is_silent()
            manager.node.send_signal(signal.SIGCONT)
            manager.until("WATCHDOG=1")
            manager.node.terminate()
            manager.until("STOPPING=1")
            assert manager.node.wait(TIMEOUT_S) == 0
        finally:
            manager.close()
