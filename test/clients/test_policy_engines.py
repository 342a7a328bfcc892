"""The examples in doc/guides/policy-hook.md, with real engines, Claude Code and node kills.

A case is skipped unless its engine, `opa` or `cerbos`, is in PATH.
"""

import contextlib
import json
import pathlib
import shutil
import socket
import subprocess

import pytest

import fabric
import team
from agent_deployment import HAPROXY_PORT, Deployment
from agents import ClaudeCode
from diagnostics import alarms
from lab import TOP, WAIT_TIMEOUT_S, Log, server_path, wait_until

PORT = 8181
ENGINES = {
    "opa": ("/", "run --server --skip-version-check --addr {address} examples/policy/policy.rego"),
    "cerbos": ("/access/v1/evaluation", "server --set=telemetry.disabled=true --set=server.httpListenAddr={address} "
                                        "--set=storage.driver=disk --set=storage.disk.directory=examples/policy/cerbos")}


class Site(Deployment):
    def __init__(self, path):
        super().__init__()
        self.settings["ERLMCP_UPSTREAM_SANDBOX"] = "off"  # the server shares files with the test
        self.engine_path = path

    def configure_upstreams(self):
        git = {"command": "python3", "args": [server_path("repository_server.py"), f"{self.directory}/runs"], "state": "user",
               "policy": {"url": f"http://{self.fabric.address(0)}:{PORT}{self.engine_path}", "results": True}}
        pathlib.Path(self.settings["ERLMCP_MCP_SERVERS_FILE"]).write_text(json.dumps({"mcpServers": {"git": git}}), encoding="utf-8")

    def runs(self, repo):
        """Return the PID of the node for each execution."""
        return [int(line.split()[1]) for line in Log(f"{self.directory}/runs").grep(f"^{repo} ")]


@contextlib.contextmanager
def running_engine(site, name):
    def listens():
        with socket.socket() as probe:
            return probe.connect_ex((site.fabric.address(0), PORT)) == 0
    arguments = ENGINES[name][1].format(address=f"{site.fabric.address(0)}:{PORT}").split()
    with open(f"{site.directory}/{name}.log", "wb") as log, subprocess.Popen(
            [shutil.which(name), *arguments], cwd=TOP, env={"HOME": site.directory}, stdout=log, stderr=log,
            preexec_fn=fabric.die_with_parent) as process:
        try:
            wait_until(listens, WAIT_TIMEOUT_S, f"{name} listens")
            yield
        finally:
            process.kill()


def next_result(agent):
    wait_until(agent.idle, WAIT_TIMEOUT_S, "the model has the result")
    return agent.results[-1]


def push(agent, repo):
    agent.start_turn([("git-push", {"repo": repo})])
    return next_result(agent)


def check_decisions(agent):
    assert "done: sandbox-1" in push(agent, "sandbox-1")
    assert "Denied by policy, and not executed: only sandbox-* repositories are allowed" in push(agent, "prod")
    assert "The call ran, but its result was blocked by policy: the result is marked confidential" in push(agent, "sandbox-secret")


def kill_during_call(site, agent, role):
    """Return what the model receives for a call with a confidential result, whose entry node or owner is killed."""
    repo, release = f"sandbox-secret-{role}", pathlib.Path(site.directory, role)
    push(agent, "sandbox-1")
    owner = next(node for node in site.nodes if node.process.pid == site.runs("sandbox-1")[-1])
    entry = site.others(owner)[0]
    site.send_requests_to([entry])
    agent.start_turn([("git-push", {"repo": repo, "wait": str(release)})])
    wait_until(lambda: site.runs(repo), WAIT_TIMEOUT_S, "the call runs")
    site.send_requests_to(site.nodes)
    victim = owner if role == "owner" else entry
    victim.kill9()
    release.touch()
    result = next_result(agent)
    check_decisions(agent)
    assert len(site.runs(repo)) == 1
    victim.start()
    site.wait_fully_connected()
    site.wait_in_rotation("git_push")
    return result


@pytest.mark.parametrize("name", ENGINES)
def test_engine(name):
    """a real engine denies a call and blocks a result, also while nodes are killed"""
    if not shutil.which(name):
        pytest.skip(f"{name} is not in PATH")
    with Site(ENGINES[name][0]).running() as site:
        site.wait_in_rotation("git_push")
        agent = site.agents[name] = ClaudeCode(site.directory, f"http://127.0.0.1:{HAPROXY_PORT}/mcp",
                                               {"Authorization": f"Bearer {site.key}"}).start()
        with running_engine(site, name):
            check_decisions(agent)
            assert "The call ran, but" in push(agent, "sandbox-secret-error")
            assert "The call ran, but" in kill_during_call(site, agent, "entry")
            assert "Outcome unknown" in kill_during_call(site, agent, "owner")
            assert not site.runs("prod") and "CONFIDENTIAL" not in "".join(agent.results)
            assert team.User(site.nodes[0], "bob", groups="admins").call("git_push", repo="prod") == "done: prod"
        assert "returned no decision" in push(agent, "sandbox-2") and not site.runs("sandbox-2")
        wait_until(lambda: any("policy_hook" in alarms(node) for node in site.nodes), WAIT_TIMEOUT_S, "the alarm is raised")
