"""Executes the command blocks of doc/runbooks in real containers."""

import os
import re
import subprocess
import sys
import tempfile
import time

import pytest

import literate
import states
from deployment import COOKIE, VERSION, ComposeDeployment
from engine import NoEngine
from stalls import report_retry

pytestmark = pytest.mark.default_timeouts

BLOCK_MAX_S = 150
WITHIN_MAX_S = 45
RETRY_MAX_S = (
    120  # load can cause a brief loss of a node or the leader; retries restore the initial state
)
RB002 = "DEPLOYMENT_RUNBOOK.md"
RB008 = "RB-008-minority-partition-handling.md"
# Variables of the test's own environment that would configure the commands behind the page's back.
SETTING = re.compile(r"COMPOSE_|ERLANG_|ERLMCP_|FORCE_SHUTDOWN|SHUTDOWN_DELAY")


class Deployment:
    """The containers of a compose file. `page` is the runbook whose variables start them."""

    def __init__(self, compose_dir, containers, network, page):
        self.boxes = ComposeDeployment(compose_dir, containers, network)
        self.containers = containers
        self.network = network
        self.page = page

    def __enter__(self):
        try:
            self.boxes.__enter__()
        except NoEngine as why:
            pytest.skip(str(why))
        self.scratch = tempfile.TemporaryDirectory(prefix="erlmcp-runbook-")
        self.environment = {
            name: value
            for name, value in self.boxes.engine.environment.items()
            if not SETTING.match(name)
        }
        self.environment.update(
            TERM="xterm", COMPOSE_HTTP_TIMEOUT=self.boxes.settings["COMPOSE_HTTP_TIMEOUT"]
        )
        self.environment["ERLANG_COOKIE"] = COOKIE  # the pages leave it to their reader
        if self.boxes.engine.is_private():
            self.boxes.expect(f"docker tag erlmcp:{VERSION} erlmcp:latest")
        else:  # erlmcp:latest belongs to the user
            self.environment["ERLMCP_VERSION"] = VERSION
        self.states = states.States(Shell(self, self.page).run, self.containers, self.network)
        return self

    def __exit__(self, *_):
        self.scratch.cleanup()
        self.boxes.__exit__()


class Shell:
    """The shell of a page's reader: it has only the page's variables, and is in the directory that the page names."""

    def __init__(self, deployment, page):
        self.deployment = deployment
        self.setup = "".join(
            block.script + "\n" for block in literate.runbooks()[page] if block.is_setup
        )
        self.directory = (
            literate.TOP if literate.names_top_directory(page) else deployment.scratch.name
        )

    def run(self, script, stop_after=0):
        """Return the exit code and output of some commands, each of which has to succeed."""
        limit = ["timeout", f"{stop_after:g}"] if stop_after else []
        done = subprocess.run(
            [*limit, "bash", "-e", "-o", "pipefail", "-c", self.setup + script],
            cwd=self.directory,
            env=self.deployment.environment,
            stdout=subprocess.PIPE,
            stderr=subprocess.STDOUT,
            text=True,
            errors="replace",
            timeout=BLOCK_MAX_S,
            check=False,
        )
        return done.returncode, done.stdout


def await_names(deployment):
    """Wait until the first container resolves the names of the others that are connected."""
    for name in deployment.containers[1:]:
        if deployment.states.attached(name):
            deployment.boxes.await_name(deployment.containers[0], name, "")


def run_block(shell, block):
    """Run a block, repeatedly if its result takes time. Return why it failed, or None."""
    start, reasons = time.monotonic(), set()
    if block.exit_code == 0 and re.search("ping -|doctor", block.script):
        await_names(shell.deployment)
    while True:
        code, output = shell.run(block.script, block.stop_after)
        why = block.mismatch(code, output)
        if not why:
            print(f"# {block.name} passed ({time.monotonic() - start:.1f} s)\n{output}", flush=True)
            return None
        if not block.within or time.monotonic() > start + WITHIN_MAX_S:
            return f"{block.where} {block.name}: {why}; output:\n{output}"
        if why not in reasons:
            print(f"# {block.name} waits: {why}", flush=True)
            reasons.add(why)
        time.sleep(0.2)


def run_procedure(shell, blocks):
    """Run a block and those that continue from it. After a failure, start again from the initial state."""
    failures = []

    def attempt():
        if failures:
            report_retry(blocks[0].name, failures[-1].splitlines()[0])
        try:
            shell.deployment.states.reach(blocks[0].given)
            failures.append(next(filter(None, (run_block(shell, block) for block in blocks)), None))
        except states.NotReached as why:
            failures.append(str(why))
        return failures[-1] or True

    states.await_true(attempt, RETRY_MAX_S, blocks[0].name)


def run_runbooks(deployment, names):
    """Run the blocks of these runbooks, stopping each runbook at its first failure."""
    failures = []
    for name in names:
        procedures = []
        for block in filter(literate.Block.runs_in_containers, literate.runbooks()[name]):
            if block.given != "as-left":
                procedures.append([])
            procedures[-1].append(block)
        try:
            for blocks in procedures:
                run_procedure(Shell(deployment, name), blocks)
        except (AssertionError, states.NotReached, subprocess.TimeoutExpired) as why:
            failures.append(f"{name}: {why}")
    assert not failures, "\n".join(failures)


def check_validation(deployment, names):
    """While the last node is cut off, no step that validates a recovery may print what its page shows."""
    steps = [
        (name, block)
        for name in names
        for block in literate.runbooks()[name]
        if block.runs_in_containers() and block.validates
    ]
    assert steps
    deployment.states.reach(f"cut:{deployment.containers[-1]}")
    for name, block in steps:
        code, output = Shell(deployment, name).run(block.script)
        print(f"# {block.name} with a node cut off: exit code {code}\n{output}", flush=True)
        assert block.mismatch(
            code, output
        ), f"{block.where}: {block.name} does not reveal the partition:\n{output}"


@pytest.mark.needs("container engine")
def test_rb008():
    """RB-008 from top to bottom, in its own containers"""
    names = ["erlmcp", "erlmcp-node2", "erlmcp-node3"]
    with Deployment("rb-008", names, "erlmcp-network", RB008) as deployment:
        run_runbooks(deployment, [RB008])
        check_validation(deployment, [RB008])


@pytest.mark.needs("container engine")
def test_others():
    """RB-010 and the other runbooks from top to bottom, in the containers of RB-010"""
    names = [f"erlmcp_node{number}" for number in (1, 2, 3)]
    pages = [name for name in literate.runbooks() if name != RB008]
    with Deployment("rb-010", names, "erlmcp-net", RB002) as deployment:
        run_runbooks(deployment, pages)
        check_validation(deployment, pages)


def test_table():
    """the runbooks execute every specified command"""
    assert literate.runbooks(), "no runbooks found"
    done = subprocess.run(
        [sys.executable, os.path.join(os.path.dirname(__file__), "coverage.py")],
        capture_output=True,
        text=True,
        check=False,
    )
    assert done.returncode == 0, done.stderr


def test_alerts_on_kubernetes():
    """every section that an alert links to has commands that test/kubernetes executes, under any names"""
    blocks, links = literate.pod_blocks(), literate.alert_links()
    assert len(links) > 8, links
    missing = [
        (path, anchor)
        for path, anchor in links
        if not any(
            "kubectl " in block.script and anchor in ("", *block.sections) for block in blocks[path]
        )
    ]
    assert not missing, f"add a block with a pods directive (see literate.py) to {missing}"
    fixed = [
        block.where
        for found in blocks.values()
        for block in found
        if re.search(r"-n (?!\$NS|kube-system)|erlmcp-(\d|prod)|app=erlmcp", block.script)
    ]
    assert not fixed, f"use $NS, $APP and $POD in {fixed}"


def test_links():
    """every link in the documents resolves"""
    missing = literate.broken_links()
    assert not missing, missing


def test_sections():
    """every runbook section referenced in the source exists"""
    assert len(literate.named_sections()) > 10, "too few runbook references found"
    missing = literate.missing_sections()
    assert not missing, missing
