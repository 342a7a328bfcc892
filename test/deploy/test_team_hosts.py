"""Follows the guide "Deploy for a team" on hosts with systemd, until the playbook adopts the cluster.

It runs `erlmcp init` without --run, and pastes the steps that it prints. test_init_run_on_hosts.py has
the guide's own commands. Meanwhile, official clients keep calling one URL.
"""

import re
import shutil

import pytest

from busy_deployment import SERVER
from debian_package import STEP_MAX_S, package
from init_deployment import steps_in
from lab import wait_until
from playbook import skip_reason
from systemd_hosts import SystemdHosts
from team_deployment import Team, count_commands

pytestmark = [pytest.mark.default_timeouts, pytest.mark.needs("third-party program")]


def test_first_years(tmp_path):
    """one URL, key, token and rule outlast growth, a reboot, renewal, a dead first host, a restore and adoption"""
    if reason := skip_reason():
        pytest.skip(reason)
    with SystemdHosts(1) as hosts:
        team = Team(hosts, package(tmp_path))
        team.first_day()
        with team.calling():
            hosts.boot(2, 3)
            for step in team.grow, team.reboot, team.renew, team.replace_first_host:
                step()
                team.check_nothing_lost()
        team.restore()
        team.check_nothing_lost()
        with team.calling():
            team.hand_over()
        team.check_nothing_lost()


def test_chores(tmp_path):
    """the commands that init prints add servers, rotate a token, replace a host and restore"""
    if reason := skip_reason():
        pytest.skip(reason)
    with SystemdHosts(3) as hosts:
        team = Team(hosts, package(tmp_path))
        team.install_packages(1, 2, 3)
        team.point_name_at(2)
        servers = {"demo": {**SERVER, "state": "shared"}}
        team.write("mcp.json", {"mcpServers": servers})
        printed = team.shell(
            "erlmcp init team --config mcp.json --name mcp.example.com node1 node2 node3"
        )
        *steps, create_key = steps_in(printed)
        team.follow(steps)
        team.wait_healthy()
        key = re.search(r"erlmcp_\S+", team.shell(create_key))[0]
        shutil.copy(team.team / "ca/ca.pem", team.directory)
        wait_until(team.is_ready, STEP_MAX_S, "the URL works")
        set_secret, apply = re.findall(r"^- .*: (ssh .*)", printed, re.MULTILINE)

        def set_token(token):
            (team.directory / "TOKEN_FILE").write_text(token)
            team.shell(set_secret.replace("NAME", "wiki"))

        def check_token(token):
            wait_until(
                lambda: token in team.call(key, tool="wiki_token"), STEP_MAX_S, f"{token} is used"
            )
            team.wait_healthy()

        servers["wiki"] = {
            "command": "python3",
            "args": ["/srv/tickets/server.py", "--reverse"],
            "env": {"TOKEN": "${secret:wiki}"},
            "state": "shared",
        }
        servers["notes"] = servers["demo"]
        team.write("SERVERS_FILE", {"mcpServers": servers})
        pids = team.pids()
        set_token("nekot-tsrif")
        team.shell(apply)
        check_token("first-token")
        set_token("nekot-dnoces")
        check_token("second-token")

        hosts.boot(4)
        team.install_packages(4)
        hosts.power_off(1)
        steps = steps_in(team.shell("erlmcp init team --remove node1 node4"))
        assert count_commands(steps) == {"node4": 2}
        team.follow(steps)
        check_token("second-token")
        assert team.pids()[:2] == pids[1:]

        team.restore()
        check_token("second-token")
