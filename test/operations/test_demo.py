"""`make run`: the demo for a user who is not root, and CONFIG. The nodes have the default timeouts."""

import contextlib
import http.client
import json
import os
import pathlib
import pty
import re
import runpy
import shutil
import signal
import subprocess
import sys
import urllib.request

import pytest

import demo
from caller import Caller
from lab import TOP, WAIT_TIMEOUT_S, Lab, build_directory, wait_until
from outcomes import Reply
from ticket_client import TOOL, Call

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
TICKET = 'ticket 1: "call 1" (process 7)'

pytestmark = pytest.mark.default_timeouts
needs_user_namespace = pytest.mark.skipif(
    subprocess.run([*AS_USER, "true"], capture_output=True, check=False).returncode != 0,
    reason="this host allows no user namespaces",
)


class Job(subprocess.Popen):
    """A command in its own process group, as a shell would start it."""

    def __init__(self, directory, command, stdin=subprocess.DEVNULL, **options):
        self.output = directory / "output"
        with self.output.open("w") as file:
            super().__init__(
                command, stdin=stdin, stdout=file, stderr=file, start_new_session=True, **options
            )

    def __exit__(self, *_):
        """Press Ctrl-C, and wait for the command to exit."""
        print(self.text())
        with contextlib.suppress(ProcessLookupError):
            os.killpg(self.pid, signal.SIGINT)
        self.wait(WAIT_TIMEOUT_S)

    def text(self):
        return self.output.read_text()

    def expect(self, pattern):
        """Wait until the output matches a pattern, and return the match."""
        wait_until(lambda: self.poll() is not None or re.search(pattern, self.text()), 300, pattern)
        found = re.search(pattern, self.text())
        assert found, f"the command exited without printing {pattern}"
        return found

    def pause_after(self, pattern):
        """Pause the demo and its nodes for longer than their leases and health checks last."""
        self.expect(pattern)
        os.killpg(self.pid, signal.SIGSTOP)
        Lab.pass_time(0.9)
        os.killpg(self.pid, signal.SIGCONT)


@pytest.fixture
def terminal():
    """A terminal on which Enter has been pressed for every step."""
    keyboard, device = pty.openpty()
    os.write(keyboard, b"\n" * 20)
    yield device
    os.close(keyboard)
    os.close(device)


@needs_user_namespace
def test_user_namespace(tmp_path, terminal):
    """the demo partitions its nodes in a user namespace, survives pauses, and is reachable from the host"""
    with Job(tmp_path, [*AS_USER, *COMMAND], terminal) as job:
        for step in ("== Healthy", "== The majority", "== Healing", "kill -9"):
            job.pause_after(step)
        job.expect("Ctrl-C stops")
        demo.check_output(job.text(), partitions=True)
        assert job.text().index("status page") < job.text().index("Press Enter")
        caller = Caller(job.expect(r"--transport http erlmcp (\S+)")[1])
        wait_until(lambda: caller.call(TOOL, {"title": "mine"}).ok, WAIT_TIMEOUT_S, "a call works")
        page = job.expect(r"status page at (\S+)")[1]
        assert "<html" in wait_until(lambda: fetch(page), WAIT_TIMEOUT_S, "the page opens")
        command = job.expect(r"(?m)^ +(\S+ erlmcp eval .*)$")[1]
        wait_until(
            lambda: subprocess.getoutput(command).count("erlmcp@") == 2, WAIT_TIMEOUT_S, command
        )
    assert job.returncode == 0


def fetch(url):
    """Return the body of a successful response, or None."""
    opener = urllib.request.build_opener(urllib.request.ProxyHandler({}))
    with contextlib.suppress(OSError, http.client.HTTPException):
        with opener.open(url, timeout=WAIT_TIMEOUT_S) as response:
            return response.read().decode()
    return None


@needs_user_namespace
def test_without_partitions(tmp_path):
    """without namespaces, the demo still shows both sides, and says how to get a real partition"""
    with Job(tmp_path, [*WITHOUT_NAMESPACES, *COMMAND]) as job:
        job.pause_after("kill -9")
        assert job.wait(300) == 0
    demo.check_output(job.text(), partitions=False)


def test_violation_fails_the_run(tmp_path):
    """if the ledger has a call twice, the demo names it, keeps the logs and fails"""
    with Job(tmp_path, COMMAND) as job:
        ledger = pathlib.Path(job.expect(r"the ledger in (.+)\n")[1])
        ticket = job.expect(r'ticket \d+: "(call \d+)" \(process \d+\)')
        with ledger.open("a") as file:
            file.write(ticket[0] + "\n")
        assert job.wait(300) == 1
    logs = pathlib.Path(job.expect(r"The logs are in (.+)")[1])
    assert (logs / "node1.log").exists()
    assert (logs / "ledger").exists()
    assert f"{ticket[1]} ran 2 times" in job.text()


@pytest.mark.parametrize(
    "reply, runs, subjects",
    [
        (Reply(TICKET + " Note: the server was restarted", ok=True), 1, []),
        (Reply("Outcome unknown"), 0, []),
        (Reply(TICKET, ok=True), 0, ["that succeeded"]),
        (Reply(TICKET.replace("call 1", "call 2"), ok=True), 1, ["that succeeded"]),
        (Reply("fenced", status=503), 1, ["that were refused"]),
        (Reply("Outcome unknown"), 2, ["of unknown outcome", "that ran twice"]),
    ],
)
def test_ledger_rows(capsys, reply, runs, subjects):
    """the summary marks each way in which a reply can contradict the ledger"""
    script = runpy.run_path(COMMAND[0])
    script["show_summary"](script["Results"](calls=[Call("call 1", reply, [TICKET] * runs)]))
    assert re.findall(r"Calls (.+?)  .*VIOLATED", capsys.readouterr().out) == subjects


@pytest.mark.parametrize(
    "change, subject",
    [
        ({"detection_s": 30}, "Detecting a partition"),
        ({"manual_recovery_s": 300}, "Recovering by a restart"),
        ({"minority_rejected": False}, "The isolated node"),
        ({"majority_accepted": False}, "The other two nodes"),
        ({"shutdown_s": 2}, "Shutdown, if enabled"),
        ({"exit_code": 1}, "Shutdown, if enabled"),
        ({"rejoins_served": 1}, "A node that rejoins"),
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
        "rejoins_served": 2,
    }
    script["show_summary"](script["Results"](**good | change))
    assert re.findall(r"RB-\d+ +(.+?)  .*MISSED", capsys.readouterr().out) == [subject]


@pytest.fixture
def make_run(tmp_path):
    """Return a function that starts `make run` in tmp_path, with no programs in PATH.

    The build under test is already there. The scripts that the Makefile calls only print their names.
    """
    tools = ("jobs.sh", "build.sh", "deps/ensure.sh", "deps/static-libraries.sh")
    for name in ("scripts/run-demo", *(f"tools/{tool}" for tool in tools)):
        script = tmp_path / name
        script.parent.mkdir(exist_ok=True)
        script.write_text(f"#!/bin/sh\necho ran {name}\n")
        script.chmod(0o755)
    for name in ("build", "home"):
        (tmp_path / name).mkdir()
    (tmp_path / "build/demo").symlink_to(build_directory())
    command = (shutil.which("make"), "-f", os.path.join(TOP, "Makefile"), "run", "BUILD=build")
    settings = {"PATH": "/nonexistent", "HOME": str(tmp_path / "home"), "ERLMCP_HTTP_PORT": "0"}

    def start(*arguments, **variables):
        environment = {**os.environ, "MAKEFLAGS": "", **settings, **variables}
        return Job(tmp_path, [*command, *arguments], cwd=tmp_path, env=environment)

    return start


def test_config(tmp_path, make_run):
    """CONFIG serves its servers on three nodes, calls no tool, and has remedies for npx and uvx"""
    ledger = tmp_path / "ledger"
    servers = {
        "tickets": {"command": sys.executable, "args": [f"{TOP}/examples/tickets.py", str(ledger)]},
        "node": {"command": "npx", "args": ["example@1.0.0"]},
        "python": {"command": "uvx", "args": ["example@1.0.0"]},
    }
    (tmp_path / "mcp.json").write_text(json.dumps({"mcpServers": servers}))
    with make_run("CONFIG=mcp.json") as job:
        job.expect("3 nodes are serving")
        job.expect("npx: no such program .*; install Node.js")
        job.expect("uvx: no such program .*; install uv")
        job.expect("MCP server tickets: 1 tool")
        assert not ledger.exists()
        caller = Caller(job.expect(r"Serving MCP at (\S+)")[1])
        wait_until(lambda: caller.call(TOOL, {"title": "mine"}).ok, WAIT_TIMEOUT_S, "a call works")
        node = job.expect(r"kill -9 (\d+) ")[1]
    assert not os.path.exists(f"/proc/{node}")


@pytest.mark.parametrize("name", ["missing.json", "home", ""])
def test_config_missing(make_run, name):
    """a CONFIG that is not a file is reported before anything is installed or built"""
    with make_run(f"CONFIG={name}") as job:
        assert job.wait(WAIT_TIMEOUT_S) != 0
    assert f"CONFIG={name} is not a readable file" in job.text()
    assert "ran tools/" not in job.text()


@pytest.mark.parametrize("directory", ["~", "home", "{}/home"])
def test_config_invalid(tmp_path, make_run, directory):
    """each form of a path reaches erlmcp, which reports where the JSON is invalid"""
    name = "Ann's $5 servers.json"
    (tmp_path / "home" / name).write_text("{\n!")
    with make_run(f"CONFIG={directory.format(tmp_path)}/{name}") as job:
        assert job.wait(WAIT_TIMEOUT_S) != 0
    assert f"{name}, line 2" in job.text()


def test_config_in_environment(make_run):
    """another program's CONFIG variable does not replace the demo"""
    with make_run(CONFIG="Release") as job:
        assert job.wait(WAIT_TIMEOUT_S) == 0
    assert "ran scripts/run-demo" in job.text()
