"""Follows a cluster that the playbook manages through an upgrade, lost and added hosts, and a restore."""

import base64
import collections
import contextlib
import json
import pathlib
import shlex
import subprocess

import pytest

from debian_package import STEP_MAX_S, package
from host import KERNEL_ABI, previous_tree
from lab import server_path, wait_until
from official_clients import OfficialClients
from playbook import URL, Deployment, skip_reason
from systemd_hosts import SystemdHosts, name

STATES = ("session", "shared")
SERVER = {
    "command": "python3",
    "args": ["/srv/lab/server.py"],
    "env": {"LAB": "/srv/lab"},
    "sandbox": KERNEL_ABI > 0 and {"write": ["/srv/lab"]},
}
# Installs busy_server.py with a file in which it records each call, and makes the timer fire sooner.
PREPARE_HOST = r"""
mkdir -p /srv/lab /etc/systemd/system/erlmcp.service.d /etc/systemd/system/erlmcp-backup.timer.d
printf %s {server} >/srv/lab/server.py
install -m 666 /dev/null /srv/lab/effects.txt
printf '[Service]\nReadWritePaths=/srv/lab\n' >/etc/systemd/system/erlmcp.service.d/lab.conf
printf '[Timer]\nOnActiveSec=1\nRandomizedDelaySec=0\nAccuracySec=1\n' >/etc/systemd/system/erlmcp-backup.timer.d/soon.conf
rm -f /var/lib/man-db/auto-update
"""

pytestmark = pytest.mark.needs("third-party program")


def previous_package(directory):
    tree = previous_tree(installable=True)
    subprocess.run(
        [next(tree.glob("tools/**/package.sh")), tree / "build", directory],
        cwd=tree,
        check=True,
        timeout=STEP_MAX_S,
    )
    return next(directory.glob("erlmcp_*.deb"))


class Lifecycle(Deployment):
    def prepare(self, *numbers):
        server = shlex.quote(pathlib.Path(server_path("busy_server.py")).read_text())
        for number in numbers:
            self.hosts.ssh(number, PREPARE_HOST.format(server=server))

    def reinstall(self, *numbers):
        self.hosts.wipe(*numbers)
        self.prepare(*numbers)

    def collect_effects(self, *numbers):
        for number in numbers:
            self.effects.update(
                self.hosts.ssh(number, "cat /srv/lab/effects.txt; : >/srv/lab/effects.txt").split()
            )

    @contextlib.contextmanager
    def under_load(self):
        """Require that every call during the block succeeds and runs exactly once."""
        self.effects = collections.Counter()
        with OfficialClients(
            f"{URL}/mcp",
            STATES,
            self.keys,
            self.hosts.command("NODE_EXTRA_CA_CERTS=secrets/ca.pem"),
        ) as clients:
            clients.wait_served()
            yield
            clients.wait_served()
        self.collect_effects(*self.hosts.machines)
        failed = [call for call in clients.calls() if "error" in call]
        print(f"# {len(clients.calls())} calls, {len(failed)} failed")
        clients.check(self.effects)
        assert not failed, failed
        assert self.effects == collections.Counter(call["tag"] for call in clients.calls())

    def check_one_cluster(self):
        """Require that all hosts serve in the same cluster, and return its ID."""
        statuses = [json.loads(text) for text in self.on_all("erlmcp-admin status --json")]
        for status in statuses:
            assert status["serving"] and status["cluster_id"] == statuses[0]["cluster_id"], status
            assert status["quorum"]["configured"] == len(statuses), status
        return statuses[0]["cluster_id"]

    def check_secrets_hidden(self, output):
        logs = output + "".join(
            self.on_all("journalctl --all --output export | tr -cd '[:print:]\\n'")
        )
        for path in (self.directory / "secrets/cookie", *self.directory.glob("secrets/*.key")):
            assert path.stat().st_mode & 0o077 == 0, path
            assert max(path.read_text().splitlines(), key=len) not in logs, path
            assert base64.b64encode(path.read_bytes()).decode() not in logs, path

    def mistype_setting(self):
        self.variables["erlmcp_settings"] = {"TOKEN": "confidential", "OTHER": "{{ misspelled }}"}
        assert "confidential" not in self.play("-vvv", fails="Cannot evaluate erlmcp_settings")
        del self.variables["erlmcp_settings"]

    def bootstrap(self):
        self.prepare(1, 2, 3)
        self.write(
            "servers.json", {"mcpServers": {state: {**SERVER, "state": state} for state in STATES}}
        )
        self.write("rules.json", {"rules": [{"groups": ["dev"], "upstreams": ["*"]}]})
        output = self.play("-e", "erlmcp_bootstrap=true", "-vvv", "--diff")
        self.keys = [self.create_key(user, "dev") for user in ("ann", "bob")]
        self.cluster_id = self.check_one_cluster()
        self.check_secrets_hidden(output)

    def upgrade(self, new_package):
        running = "sha256sum </proc/$(systemctl show erlmcp --property MainPID --value)/exe"
        before = self.on_all(running)
        self.variables["erlmcp_package"] = str(new_package)
        with self.under_load():
            self.play()
        assert set(self.on_all(running)).isdisjoint(before)

    def replace_host(self):
        """Follows the guide: direct clients away from the host's HAProxy, and stop its node."""
        dns = self.directory / "hosts"
        dns.write_text(dns.read_text().replace("192.0.2.1 mcp.example.com\n", ""))
        others = self.pids()[1:]
        with self.under_load():
            self.hosts.ssh(1, "erlmcp-admin may-stop --wait 300; systemctl stop erlmcp")
            self.collect_effects(1)
            self.reinstall(1)
            self.play()
        assert self.check_one_cluster() == self.cluster_id
        assert self.pids()[1:] == others

    def restore(self):
        newest = "ls /var/backups/erlmcp/*.backup | tail -n 1"
        wait_until(lambda: self.hosts.ssh(3, newest), STEP_MAX_S, "the timer has saved a backup")
        backup = self.hosts.ssh(3, f"base64 $({newest})")
        for lost in (1, 2), (3,):
            self.reinstall(*lost)
            self.play("-e", "erlmcp_bootstrap=true", fails="RB-007")
            self.hosts.ssh(1, "test ! -e /etc/erlmcp/erlmcp.env")
        self.play("-e", "erlmcp_await_restore=true")
        self.hosts.ssh(
            2,
            f"echo '{backup}' | base64 -d >FILE\n"
            "sudo install -o erlmcp -m 600 FILE /var/tmp/erlmcp.backup\n"
            "sudo -u erlmcp erlmcp-admin restore /var/tmp/erlmcp.backup && sudo systemctl start erlmcp",
        )
        self.play()
        with self.under_load():  # with the keys from before the loss
            self.cluster_id = self.check_one_cluster()

    def add_host(self):
        self.hosts.boot(4)
        self.prepare(4)
        self.members[name(4)] = None
        with self.under_load():
            self.play()
        assert self.check_one_cluster() == self.cluster_id
        self.on_all(f"grep 'server {name(4)} ' /etc/haproxy/haproxy.cfg")


def test_lifecycle(tmp_path):
    """upgrading, replacing a host and adding one fail no call, and the timer's backup restores a lost cluster"""
    if reason := skip_reason():
        pytest.skip(reason)
    old, new = previous_package(tmp_path / "old"), package(tmp_path / "new")
    with SystemdHosts(3) as hosts:
        cluster = Lifecycle(hosts, old)
        cluster.bootstrap()
        cluster.mistype_setting()
        cluster.upgrade(new)
        cluster.replace_host()
        cluster.restore()
        cluster.add_host()
