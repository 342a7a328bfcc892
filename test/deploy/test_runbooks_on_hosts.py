"""Runs the commands for hosts of RB-008 and RB-010, in the order and the partitions of their pages."""

import re

import pytest

import literate
from busy_deployment import SERVER
from debian_package import STEP_MAX_S, package
from init_deployment import InitDeployment
from lab import wait_until
from playbook import skip_reason
from systemd_hosts import CUT, REPAIR, SystemdHosts

pytestmark = [pytest.mark.default_timeouts, pytest.mark.needs("third-party program")]


class Reader(InitDeployment):
    cut_host = None

    def cut(self, number):
        """Cut this host off, or none."""
        if number == self.cut_host:
            return
        if self.cut_host:
            self.hosts.run("nft", REPAIR)
        self.cut_host = number
        if number:
            self.hosts.run("nft", CUT.format(number))
            wait_until(lambda: not self.status(number)["serving"], STEP_MAX_S, "it is fenced")

    def reach_state_of(self, block):
        if block.given.startswith("cut:"):
            self.cut(int(block.given[-1]))
        elif disconnected := re.search(r"network disconnect \S+ \S+(\d)", block.script):
            self.cut(int(disconnected[1]))
        elif block.given != "as-left" or "network connect" in block.script:
            self.cut(None)

    def exits_with(self, code, number, command):
        done = self.hosts.run("ssh", f"node{number}", "bash", stdin=command, check=False)
        print(f"node{number}$ {command}\n{done.stdout}{done.stderr}")
        return done.returncode == code

    def follow_block(self, block):
        self.reach_state_of(block)
        line = re.fullmatch(r"On (?:host (\d)|each host): `(.*)`", block.on_hosts or "")
        if not line:
            return
        command = f"timeout {block.stop_after} {line[2]}" if block.stop_after else line[2]
        for number in [int(line[1])] if line[1] else self.hosts.machines:
            wait_until(
                lambda number=number: self.exits_with(block.exit_code, number, command),
                60,
                f"{block.name} exits with {block.exit_code} on host {number}",
                poll_s=1,
            )


def test_commands_for_hosts(tmp_path):
    """each command exits as its counterpart for Docker does"""
    if reason := skip_reason():
        pytest.skip(reason)
    with SystemdHosts(3) as hosts:
        reader = Reader(hosts, package(tmp_path))
        reader.install_packages(1, 2, 3, others="iproute2 iputils-ping")
        reader.write("mcp.json", {"mcpServers": {"demo": SERVER}})
        reader.shell("erlmcp init team --run --config mcp.json node1 node2 node3")
        for page, blocks in literate.runbooks().items():
            for block in blocks if page.startswith(("RB-008", "RB-010")) else []:
                if block.runs_in_containers():
                    reader.follow_block(block)
        reader.wait_healthy()
