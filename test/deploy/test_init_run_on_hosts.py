"""Does each chore with one `erlmcp init --run` on three hosts with systemd, while official clients call.

The second case breaks SSH once for every command that changes a host, in turn before and after the
command has run, and repeats `init` until it succeeds.
"""

import json
import re
import shlex
import shutil

import pytest

import guides
import outputs
from busy_deployment import SERVER, STATES
from certificates import Authority
from debian_package import STEP_MAX_S, package
from lab import server_source, wait_until
from playbook import skip_reason
from systemd_hosts import SystemdHosts
from team_deployment import GUIDE, INSTALL_FILES, Team

pytestmark = [pytest.mark.default_timeouts, pytest.mark.needs("third-party program")]

SERVERS = {
    "notes": {"command": "python3", "args": ["/srv/notes/server.py"]},
    **{state: {**SERVER, "state": state} for state in STATES},
}
FAILING_SSH = r"""#!/bin/bash
case $* in
*--dry-run* | *'rm -rf'*) exec /usr/bin/ssh "$@" ;;
*install-files* | *systemctl* | *'cluster leave'* | *' restore '* | *' tar '*) ;;
*) exec /usr/bin/ssh "$@" ;;
esac
mark=$HOME/failed/$(md5sum <<<"$*" | cut -c -32)
[ ! -e "$mark" ] || exec /usr/bin/ssh "$@"
touch "$mark"
[ $(($(ls "$HOME/failed" | wc -l) % 2)) = 1 ] || /usr/bin/ssh "$@" >/dev/null
echo 'Connection closed by remote host' >&2
exit 255
"""
RUNS_MAX = 20


class Operator(Team):
    def __init__(self, hosts, deb, is_ssh_failing):
        super().__init__(hosts, deb)
        self.is_ssh_failing = is_ssh_failing
        (self.directory / "failing").mkdir()
        (self.directory / "failing/ssh").write_text(FAILING_SSH)
        (self.directory / "failing/ssh").chmod(0o755)

    def prepare(self, *numbers):
        super().prepare(*numbers)
        source = shlex.quote(server_source("notebook_server.py"))
        for number in numbers:
            self.hosts.ssh(number, f"mkdir /srv/notes; printf %s {source} >/srv/notes/server.py")

    def attempt(self, command):
        """Run a command without a terminal. Return whether it has succeeded, and its output."""
        output = self.shell(f"setsid --wait {command} && echo SUCCESS", check=False)
        return output.endswith("SUCCESS\n"), output.removesuffix("SUCCESS\n")

    def refused(self, command):
        succeeded, output = self.attempt(command)
        assert not succeeded
        return output

    def chore(self, command):
        """Run a command until it succeeds, which needs one run unless SSH fails. Return its output."""
        shutil.rmtree(self.directory / "failed", ignore_errors=True)
        (self.directory / "failed").mkdir()
        prefix = 'env "PATH=$HOME/failing:$PATH" ' if self.is_ssh_failing else ""
        for _ in range(RUNS_MAX):
            succeeded, output = self.attempt(prefix + command)
            if succeeded:
                break
            assert "Connection closed by remote host" in output
            assert "and continue with: erlmcp init" in output
        assert succeeded
        assert any((self.directory / "failed").iterdir()) == self.is_ssh_failing
        return output

    def follow_guide(self, heading):
        command, shown = guides.exchanges(guides.blocks(GUIDE, "console", heading)[0])[0]
        printed = self.chore(command).replace(str(self.directory), "/srv")
        if not self.is_ssh_failing:
            printed = re.sub(r"erlmcp: warning: .*\n", "", printed)
            assert outputs.difference(shown, printed.replace("notes_load", "demo_get-env")) is None
        self.check_repeating(command)
        return printed

    def check_repeating(self, command):
        pids = self.pids()
        succeeded, output = self.attempt(command)
        assert succeeded
        assert "install-files" not in output
        assert self.pids() == pids

    def check_nothing_lost(self):
        for key, note in (self.alice, "of Alice"), (self.bob, "of Bob"):
            wait_until(
                lambda key=key, note=note: note in self.call(key, tool="notes_load"),
                STEP_MAX_S,
                f"the note {note} is there",
            )

    def first_day(self):
        self.write("mcp.json", {"mcpServers": SERVERS})
        self.install_packages(1, 2)
        command = "erlmcp init team --run --config mcp.json node1 node2 node3 node9"
        output = self.refused(command)
        for obstacle in "node3 lacks the package erlmcp", "lacks /srv/notes/", "cannot reach node9":
            assert obstacle in output
        assert not self.team.exists()

        self.install_packages(3)
        self.point_name_at(2)
        printed = self.follow_guide("The first day")
        assert "Called notes_load through https://mcp.example.com/mcp" in printed
        self.alice = self.shell(re.search(r"ssh .* key create .*", printed)[0]).strip()
        self.bob = self.create_key("bob", "dev")
        shutil.copy(self.team / "ca/ca.pem", self.directory)
        for key, note in (self.alice, "of Alice"), (self.bob, "of Bob"):
            assert "saved" in self.call(key, tool="notes_save", line=note)

    def check_all_restarted(self, pids):
        assert not set(pids) & set(self.pids())

    def change_a_setting(self):
        pids = self.pids()
        self.shell("sed -i '$a ERLMCP_DRAIN_TIMEOUT=soon' team/node?/erlmcp.env")
        assert "ERLMCP_DRAIN_TIMEOUT" in self.refused("erlmcp init team --run")
        assert self.pids() == pids
        self.shell("sed -i s/=soon/=4m/ team/node?/erlmcp.env")
        self.chore("erlmcp init team --run")
        self.check_all_restarted(pids)
        environment = "cat /proc/$(erlmcp pid)/environ | grep -az ^ERLMCP_DRAIN | tr -d '\\0'"
        assert set(self.on_all(environment)) == {"ERLMCP_DRAIN_TIMEOUT=4m"}
        self.check_repeating("erlmcp init team --run")

    def lose_the_output(self):
        """HAProxy gets its new files even if nobody reads the installer's output any longer."""
        newest = "pgrep -n -x haproxy"
        before = self.hosts.ssh(1, newest)
        self.shell("echo '# edited' >>team/haproxy/haproxy.cfg")
        self.shell(f"tar -C team -cf - haproxy/haproxy.cfg | ssh node1 '{INSTALL_FILES} | true'")
        wait_until(lambda: self.hosts.ssh(1, newest) != before, STEP_MAX_S, "HAProxy is reloaded")

    def restart(self):
        self.lose_the_output()
        pids = self.pids()
        self.chore("erlmcp init team --run --restart")
        self.check_all_restarted(pids)

    def renew(self):
        self.shell("cp -a team outdated")
        authority = Authority(self.team / "ca")
        for path in self.team.glob("node?/node.pem"):
            path.write_text(authority.redate(str(path), days=365, left=30))
        pids, installed = self.pids(), self.on_all("cat /etc/erlmcp/node.key")
        self.follow_guide("Renewing the certificates")
        assert self.pids() == pids
        renewed = [(self.team / f"node{n}/node.key").read_text().strip() for n in (1, 2, 3)]
        assert self.on_all("cat /etc/erlmcp/node.key") == renewed
        assert not set(renewed) & set(installed)
        assert "node1 has a newer /etc/erlmcp/node.pem" in self.refused(
            "erlmcp init outdated --run"
        )

    def replace_first_host(self):
        self.hosts.boot(4)
        self.install_packages(4)
        pids = self.pids()[1:3]
        self.point_name_at(1)
        output = self.refused("erlmcp init team --run --remove node1 node4")
        assert "no longer leads to node1" in output
        self.point_name_at(2)
        self.follow_guide("Replacing a host")
        self.collect_effects(1)
        self.hosts.destroy(1)
        assert self.pids()[:2] == pids
        self.wait_healthy()

    def restore(self):
        self.shell("mkdir backups")
        for number in self.hosts.machines:
            self.hosts.ssh(number, "systemctl start erlmcp-backup")
            self.shell(
                f"ssh node{number} sudo tar -C /var/backups/erlmcp -cf - . | tar -C backups -x"
            )
        backup = max((self.directory / "backups").glob("*.backup"))
        command = f"erlmcp init team --run --restore {backup}"
        assert self.refused(command).count("init never erases a disk") == 3

        self.hosts.wipe(2, 3, 4)
        self.install_packages(2, 3, 4)
        assert "name a backup with --restore" in self.refused("erlmcp init team --run")
        shutil.copy(backup, self.directory / "alone.backup")
        output = self.refused("erlmcp init team --run --restore alone.backup")
        assert "lacks some users' files" in output

        output = self.chore(command)
        self.check_repeating(command)
        assert all(key["suspended"] for key in self.list_keys())
        self.on_all("test ! -e /var/backups/erlmcp-restore")
        self.shell(re.search(r"ssh .* key reinstate", output)[0])
        assert "Called notes_load" in self.attempt("erlmcp init team --run")[1]

    def list_keys(self):
        return json.loads(self.hosts.ssh(2, "erlmcp-admin key list --json"))


@pytest.mark.parametrize("is_ssh_failing", [False, True], ids=["steady", "failing-ssh"])
def test_chores(tmp_path, is_ssh_failing):
    """each chore takes one command, fails no call, loses no note, and can be repeated"""
    if reason := skip_reason():
        pytest.skip(reason)
    with SystemdHosts(3) as hosts:
        team = Operator(hosts, package(tmp_path), is_ssh_failing)
        team.first_day()
        with team.calling():
            for chore in team.change_a_setting, team.restart, team.renew, team.replace_first_host:
                chore()
                team.check_nothing_lost()
        team.restore()
        team.check_nothing_lost()
