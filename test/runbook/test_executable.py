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
from deployment import ComposeDeployment
from engine import NoEngine
from stalls import report_retry

BLOCK_MAX_S = 150
RETRY_MAX_S = 90  # load can cause a brief loss of a node or the leader; retries restore the initial state
RB008 = "RB-008-minority-partition-handling.md"


class Deployment:
    """The containers of a compose file, and a shell with docker for an operator."""

    def __init__(self, compose_dir, containers, network):
        self.boxes = ComposeDeployment(compose_dir, containers, network)
        self.containers = containers
        self.network = network
        self.scratch = None

    def __enter__(self):
        try:
            self.boxes.__enter__()
        except NoEngine as why:
            pytest.skip(str(why))
        self.scratch = tempfile.TemporaryDirectory(prefix="erlmcp-runbook-")
        self.environment = {**self.boxes.engine.environment, **self.boxes.settings,
                            "ERLMCP_QUORUM_SIZE": "3", "TERM": "xterm"}
        return self

    def __exit__(self, *_):
        self.scratch.cleanup()
        self.boxes.__exit__()


def bash(deployment, script, timeout=BLOCK_MAX_S):
    """Exit code and output of some lines of a runbook, each of which has to succeed."""
    done = subprocess.run(["bash", "-e", "-o", "pipefail", "-c", script], cwd=literate.TOP,
                          env=deployment.environment, stdout=subprocess.PIPE, stderr=subprocess.STDOUT,
                          text=True, errors="replace", timeout=timeout, check=False)
    return done.returncode, done.stdout


def run_once(deployment, block):
    script = block.script
    if block.stop_after:
        path = os.path.join(deployment.scratch.name, "block")
        with open(path, "w", encoding="utf-8") as file:
            file.write(script)
        script = f"timeout {block.stop_after:g} bash -e -o pipefail {path}"
    return bash(deployment, script)


def reach(deployment, state, block):
    """Set up a block's initial state and wait until the host names it uses resolve."""
    state.reach(block.given)
    if block.given == "healthy" and re.search("ping |doctor", block.script):
        for name in deployment.containers[1:]:
            deployment.boxes.await_name(deployment.containers[0], name, "")


def run_block(deployment, state, block):
    """Run a block from its initial state, retrying until it passes or times out."""
    seen = []

    def attempt():
        if seen and not block.within:
            report_retry(block.name, str(block.mismatch(*seen)))
        if not seen or block.given != "as-left":
            reach(deployment, state, block)
        code, output = run_once(deployment, block)
        seen[:] = [code, output]
        return block.mismatch(code, output) or True
    try:
        timeout = 0 if block.given == "as-left" and not block.within else RETRY_MAX_S
        states.await_true(attempt, timeout, block.name)
    except states.NotReached as why:
        raise AssertionError(f"{block.where}: {why}; output:\n{seen[1]}") from why


def run_runbooks(deployment, names):
    """Run the blocks of these runbooks, stopping each runbook at its first failure."""
    state = states.States(lambda command: bash(deployment, command), deployment.containers, deployment.network)
    failures = []
    for name in names:
        for block in literate.runbooks()[name]:
            if block.skip_reason or block.in_pods:
                print(f"# {block.name} not run here: {block.skip_reason or 'requires pods'}", flush=True)
                continue
            try:
                since = time.monotonic()
                run_block(deployment, state, block)
                print(f"# {block.name} passed ({time.monotonic() - since:.1f} s)", flush=True)
            except (AssertionError, states.NotReached, subprocess.TimeoutExpired) as why:
                failures.append(f"{block.where} {block.name}: {why}")
                break
    assert not failures, "\n".join(failures)


def test_rb008():
    """RB-008 from top to bottom, in its own containers"""
    names = ["erlmcp", "erlmcp-node2", "erlmcp-node3"]
    with Deployment("rb-008", names, "erlmcp-network") as deployment:
        run_runbooks(deployment, [RB008])


def test_others():
    """RB-010 and the other runbooks from top to bottom, in the containers of RB-010"""
    names = [f"erlmcp_node{number}" for number in (1, 2, 3)]
    with Deployment("rb-010", names, "erlmcp-net") as deployment:
        run_runbooks(deployment, [name for name in literate.runbooks() if name != RB008])


def test_table():
    """the runbooks execute every specified command"""
    assert literate.runbooks(), "no runbooks found"
    done = subprocess.run([sys.executable, os.path.join(os.path.dirname(__file__), "coverage.py")],
                          capture_output=True, text=True, check=False)
    assert done.returncode == 0, done.stderr


def test_alerts_on_kubernetes():
    """every section that an alert links to has commands that test/kubernetes executes, under any names"""
    blocks, links = literate.pod_blocks(), literate.alert_links()
    assert len(links) > 8, links
    missing = [(path, anchor) for path, anchor in links
               if not any("kubectl " in block.script and anchor in ("", *block.sections) for block in blocks[path])]
    assert not missing, f"add a block with a pods directive (see literate.py) to {missing}"
    fixed = [block.where for found in blocks.values() for block in found
             if re.search(r"-n (?!\$NS|kube-system)|erlmcp-(\d|prod)|app=erlmcp", block.script)]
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
