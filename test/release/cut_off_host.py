"""Cuts a host off under real clients, in a deployment that has only what `erlmcp init` printed.

The public name has one address for each host. node1 has Debian 12's HAProxy 2.6, and node2 has
Debian 13's HAProxy 3. tools/release/gate.ini has the command, which adds directories to the path.
"""

import contextlib
import itertools
import re
import shutil

import pytest

import fabric
from agents import PACKAGES, ClaudeCode, Codex
from debian_package import STEP_MAX_S, package
from init_deployment import steps_in
from lab import wait_until
from playbook import URL, skip_reason
from systemd_hosts import CUT, REPAIR, SystemdHosts
from team_deployment import SERVERS, Team

pytestmark = pytest.mark.default_timeouts

TAGS = (f"agent-{number}" for number in itertools.count())
# The operator's machine is the bridge itself, so only traffic between hosts is forwarded.


@pytest.fixture(scope="module", name="team")
def fixture_team(tmp_path_factory):
    if reason := skip_reason():
        pytest.skip(reason)
    if not PACKAGES.exists():
        pytest.skip("the clients are not installed: tools/deps/node.sh test/clients")
    with SystemdHosts(3) as hosts:
        team = Team(hosts, package(tmp_path_factory.mktemp("package")))
        team.install_packages(1, 2, 3)
        team.write("mcp.json", {"mcpServers": {n: SERVERS[n] for n in ("session", "shared")}})
        *steps, create_key = steps_in(
            team.shell(
                "erlmcp init team --config mcp.json --name mcp.example.com node1 node2 node3"
            )
        )
        team.follow(steps)
        team.wait_healthy()
        team.alice = re.search(r"erlmcp_\S+", team.shell(create_key))[0]
        team.bob = team.create_key("bob", "dev")
        shutil.copy(team.team / "ca/ca.pem", team.directory)
        yield team


def list_first(team, first):
    """Put a host's address before the others of the public name."""
    lines = [line for line in team.known_hosts.splitlines() if "mcp.example.com" not in line]
    lines += [f"192.0.2.{n} mcp.example.com" for n in sorted((1, 2, 3), key=lambda n: n != first)]
    (team.directory / "hosts").write_text("\n".join(lines) + "\n")


def start_agent(team, client):
    """Start a coding agent on the operator's machine."""
    operator, authority = team.hosts.operator.pid, str(team.directory / "ca.pem")
    with fabric.in_namespace(f"/proc/{operator}/ns/net"):
        agent = client(team.directory, f"{URL}/mcp/shared", {"Authorization": f"Bearer {team.bob}"})
        agent.environment.update(NODE_EXTRA_CA_CERTS=authority, CODEX_CA_CERTIFICATE=authority)
        agent.command[:0] = "nsenter", f"--target={operator}", "--mount", f"--wdns={agent.home}"
        agent.start()
    wait_until(lambda: agent.find_tool("write"), STEP_MAX_S, f"{agent.title} lists the tool")
    return agent


def is_served(agent):
    tag = next(TAGS)
    agent.start_turn([("write", {"tag": tag, "ms": 0})])
    wait_until(agent.idle, STEP_MAX_S, f"{agent.title} has a result")
    print(f"# {agent.title}: {agent.results[-1]}")
    return tag in agent.results[-1]


def check_served(team, agents):
    for _ in range(3):
        team.clients.wait_served()
        for agent in agents:
            assert is_served(agent), agent.title


@pytest.mark.parametrize("number", [1, 2], ids=["haproxy-2", "haproxy-3"])
def test_clients_leave_the_host(team, number):
    """calls succeed during the cut and after a reload, and the host serves again after the repair"""
    hosts = team.hosts

    def readiness():
        curl = "curl", "-sS", "-m", "60", "--cacert", "ca.pem", f"{URL}/readyz"
        return hosts.run(*curl, "--resolve", f"mcp.example.com:443:192.0.2.{number}", check=False)

    def count_closures():
        log = hosts.ssh(number, "journalctl --unit haproxy --output cat")
        return len(re.findall(r"\[WARNING\].*Paused frontend mcp", log))

    print(hosts.ssh(number, "haproxy -v | head -n 1"))
    assert hosts.ssh(number, "stat -c '%U %a' /etc/haproxy/cut-off.lua") == "root 600"
    hosts.ssh(number, "runuser -u erlmcp -- test ! -w /etc/haproxy")
    list_first(team, number)
    wait_until(lambda: "ready: ok" in readiness().stdout, STEP_MAX_S, "the host serves")
    with contextlib.ExitStack() as stack:
        stack.enter_context(team.calling())
        agents = [
            stack.enter_context(contextlib.closing(start_agent(team, client)))
            for client in (ClaudeCode, Codex)
        ]
        check_served(team, agents)
        peers = hosts.run("ss", "-Htn", "state", "established", "dport = :443").stdout
        assert set(re.findall(r"(\d+)\]?:443\b", peers)) == {str(number)}

        with team.outage():
            hosts.run("nft", CUT.format(number))
            wait_until(lambda: readiness().returncode == 7, STEP_MAX_S, "the port closes")
        check_served(team, agents)

        # The new process listens for a moment before it runs the script.
        with team.outage():
            closures = count_closures()
            hosts.ssh(number, "systemctl reload haproxy")
            wait_until(lambda: count_closures() > closures, STEP_MAX_S, "the port closes again")
        check_served(team, agents)
        assert readiness().returncode == 7

    hosts.run("nft", REPAIR)
    wait_until(lambda: "ready: ok" in readiness().stdout, STEP_MAX_S, "the host serves again")
    team.wait_healthy()
