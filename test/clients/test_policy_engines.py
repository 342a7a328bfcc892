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
from catalog import upstream
from confined_servers import SECRET, ConfinedServers, file_attacks, github_attacks, github_calls
from diagnostics import alarms
from evasions import ESCAPING_PATHS, PLAIN_PATHS
from gateway import Gateway
from lab import TOP, WAIT_TIMEOUT_S, Log, server_path, wait_until

PORT = 8181
ENGINES = {
    "opa": ("/", "run --server --skip-version-check --addr {address} examples/policy/policy.rego"),
    "cerbos": (
        "/access/v1/evaluation",
        "server --set=telemetry.disabled=true --set=server.httpListenAddr={address} "
        "--set=server.grpcListenAddr=127.0.0.1:3593 "
        "--set=storage.driver=disk --set=storage.disk.directory=examples/policy/cerbos",
    ),
}

pytestmark = pytest.mark.needs("third-party program")


class Site(Deployment):
    def __init__(self, path):
        super().__init__()
        self.settings["ERLMCP_UPSTREAM_SANDBOX"] = "off"  # the server shares files with the test
        self.engine_path = path

    def configure_upstreams(self):
        git = {
            "command": "python3",
            "args": [server_path("repository_server.py"), f"{self.directory}/runs"],
            "state": "user",
            "policy": {
                "url": f"http://{self.fabric.address(0)}:{PORT}{self.engine_path}",
                "results": True,
            },
        }
        pathlib.Path(self.settings["ERLMCP_MCP_SERVERS_FILE"]).write_text(
            json.dumps({"mcpServers": {"git": git}}), encoding="utf-8"
        )

    def runs(self, repo):
        """Return the PID of the node for each execution."""
        return [int(line.split()[1]) for line in Log(f"{self.directory}/runs").grep(f"^{repo} ")]


@contextlib.contextmanager
def running_engine(site, name, host, tree=TOP):
    def listens():
        with socket.socket() as probe:
            return probe.connect_ex((host, PORT)) == 0

    arguments = ENGINES[name][1].format(address=f"{host}:{PORT}").split()
    with open(f"{site.directory}/{name}.log", "wb") as log, subprocess.Popen(
        [shutil.which(name), *arguments],
        cwd=tree,
        env={"HOME": site.directory},
        stdout=log,
        stderr=log,
        preexec_fn=fabric.die_with_parent,
    ) as process:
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
    assert "Denied by policy: use log or push, with a sandbox-* repo and a plain branch" in push(
        agent, "prod"
    )
    assert (
        "The call ran, but its result was blocked by policy: the result is marked confidential"
        in push(agent, "sandbox-secret")
    )


def kill_during_call(site, agent, role):
    """Return what the model receives for a call with a confidential result, whose entry node or owner is killed."""
    repo = f"sandbox-secret-{role}"
    hold = pathlib.Path(site.directory, f"runs.{repo}")
    hold.touch()
    push(agent, "sandbox-1")
    owner = next(node for node in site.nodes if node.process.pid == site.runs("sandbox-1")[-1])
    entry = site.others(owner)[0]
    site.send_requests_to([entry])
    agent.start_turn([("git-push", {"repo": repo})])
    wait_until(lambda: site.runs(repo), WAIT_TIMEOUT_S, "the call runs")
    site.send_requests_to(site.nodes)
    victim = owner if role == "owner" else entry
    victim.kill9()
    hold.unlink()
    result = next_result(agent)
    check_decisions(agent)
    assert len(site.runs(repo)) == 1
    victim.start()
    site.wait_fully_connected()
    site.wait_in_rotation("git_push")
    return result


@pytest.fixture(name="name", params=ENGINES)
def installed_engine(request):
    if not shutil.which(request.param):
        pytest.skip(f"{request.param} is not in PATH")
    return request.param


def test_engine(name):
    """a real engine denies a call and blocks a result, also while nodes are killed"""
    with Site(ENGINES[name][0]).running() as site:
        site.wait_in_rotation("git_push")
        agent = site.agents[name] = ClaudeCode(
            site.directory,
            f"http://127.0.0.1:{HAPROXY_PORT}/mcp",
            {"Authorization": f"Bearer {site.key}"},
        ).start()
        with running_engine(site, name, site.fabric.address(0)):
            check_decisions(agent)
            assert "The call ran, but" in push(agent, "sandbox-secret-error")
            assert "The call ran, but" in kill_during_call(site, agent, "entry")
            assert "Outcome unknown" in kill_during_call(site, agent, "owner")
            assert not site.runs("prod") and "CONFIDENTIAL" not in "".join(agent.results)
            assert (
                team.User(site.nodes[0], "bob", groups="admins").call("git_push", repo="prod")
                == "done: prod"
            )
        assert "returned no decision" in push(agent, "sandbox-2") and not site.runs("sandbox-2")
        wait_until(
            lambda: any("policy_hook" in alarms(node) for node in site.nodes),
            WAIT_TIMEOUT_S,
            "the alarm is raised",
        )


SANDBOX = {"repo": "sandbox-1"}
PERMITTED = [
    ("git_log", SANDBOX),
    ("git_push", SANDBOX),
    *(("git_push", {**SANDBOX, "branch": path}) for path in PLAIN_PATHS),
]
EVASIONS = [
    *(
        ("git_push", {"repo": repo})
        for repo in (
            "prod",
            "sandbox-1/../prod",
            "sandbox-1%2f..%2fprod",
            "sandbox-1\\..\\prod",
            "sandbox-1\nprod",
            "sandbox-1\n",
            "prod\nsandbox-1",
            "prod#sandbox-1",
            "sandbox-1 prod",
            "sandbox-1,prod",
            ["sandbox-1", "prod"],
            1,
            None,
        )
    ),
    *(("git_push", {**SANDBOX, "branch": path}) for path in ESCAPING_PATHS),
    ("git_push", {}),
    ("git_push", {"branch": "main"}),
    ("git_push", {**SANDBOX, "owner": "other"}),
    # The server would ignore "repo".
    ("git_search", {**SANDBOX, "query": "repo:acme/prod password"}),
    ("git_search", SANDBOX),
    ("other_push", SANDBOX),
    ("git_create_repository", {**SANDBOX, "name": "x"}),
    # The result would lack the marker.
    ("git_log", {**SANDBOX, "tail": 1}),
    ("git_read_media_file", SANDBOX),
]


def test_example_cannot_be_evaded(name):
    """the example permits only its tools and arguments, and no value that leads to another repository"""
    tools = ["log", "push", "search", "create_repository", "read_media_file"]
    settings = {"state": "cluster", "policy": {"url": "${ENGINE_URL}", "timeout": 30}}
    with Gateway(
        git=upstream("git", tools, settings), other=upstream("other", ["push"], settings)
    ) as lab:
        host = lab.fabric.address(1)
        lab.settings.update(team.SETTINGS, ENGINE_URL=f"http://{host}:{PORT}{ENGINES[name][0]}")
        with running_engine(lab, name, host):
            node = lab.serve("git", "other").nodes[0]
            dan, ann = team.User(node, "dan", groups="dev"), team.User(node, "ann", groups="admins")
            assert [call for call in PERMITTED + EVASIONS if is_permitted(dan, *call)] == PERMITTED
            assert [call for call in EVASIONS if not is_permitted(ann, *call)] == []


def is_permitted(user, tool, arguments):
    text = user.call(tool, **arguments)
    if text.startswith("Denied by policy"):
        assert "returned no decision" not in text
        return False
    assert tool.endswith(json.loads(text)["tool"])
    return True


def test_example_confines_real_servers(name, tmp_path):
    """no attack leads the real filesystem or GitHub server out of what the example allows"""
    policy = {"url": "${ENGINE_URL}", "timeout": 30, "results": True}
    attacks = file_attacks() + github_attacks("sandbox-1")
    with ConfinedServers(tmp_path, policy=policy) as lab:
        host = lab.fabric.address(1)
        lab.settings["ENGINE_URL"] = f"http://{host}:{PORT}{ENGINES[name][0]}"
        examples = shutil.copytree(f"{TOP}/examples/policy", tmp_path / "examples/policy")
        for path in examples.rglob("*.*"):
            path.write_text(lab.localize(path.read_text()))
        with running_engine(lab, name, host, tmp_path):
            node = lab.serve("files", "github").nodes[0]
            dan, ann = team.User(node, "dan", groups="dev"), team.User(node, "ann", groups="admins")
            assert "a manual" in lab.call(dan, "read_text_file", {"path": "/srv/docs/a"})
            for tool, method in ("get_file_contents", "GET"), ("create_or_update_file", "PUT"):
                assert not lab.escapes(dan, tool, github_calls("sandbox-1")[tool], "sandbox-1")
                assert method in lab.api_log.read_text()
            assert lab.escaping_tools(dan, attacks, "sandbox-1") == set()
            control = lab.escaping_tools(ann, attacks, "sandbox-1")
            assert control >= {"read_text_file", "get_file_contents", "create_or_update_file"}

            (lab.root / "docs/marked").write_text(f"CONFIDENTIAL\n{SECRET}")
            marked = {"path": "/srv/docs/marked"}
            assert "marked confidential" in lab.call(dan, "read_text_file", marked)
            assert "Denied by policy" in lab.call(dan, "read_media_file", marked)
            assert not lab.escapes(dan, "read_text_file", {**marked, "tail": 1})
            assert lab.escapes(ann, "read_text_file", {**marked, "tail": 1})
