"""Follows a cluster that the playbook manages through an upgrade, lost and added hosts, and a restore."""

import contextlib

import pytest

import guides
from busy_deployment import BusyDeployment
from debian_package import package, previous_package
from host import previous_tree
from note_takers import WRITERS, NoteTakers, notebook, print_notes
from playbook import ANSIBLE, URL, changes, skip_reason
from systemd_hosts import SystemdHosts, name

pytestmark = [pytest.mark.default_timeouts, pytest.mark.needs("third-party program")]


class Lifecycle(BusyDeployment):
    @contextlib.contextmanager
    def taking_notes(self):
        keys = [self.create_key(user, "dev") for user in WRITERS]
        trust = self.hosts.command("NODE_EXTRA_CA_CERTS=secrets/ca.pem")
        with NoteTakers.start(f"{URL}/mcp/notebook", keys, trust) as writers:
            writers.wait_at_home()
            yield
            writers.wait_at_home()
        assert not writers.check("\n".join(self.on_all(print_notes("/var/cache/erlmcp/homes"))))

    def mistype_setting(self):
        self.variables["erlmcp_settings"] = {"TOKEN": "confidential", "OTHER": "{{ misspelled }}"}
        assert "confidential" not in self.play("-vvv", fails="Cannot evaluate erlmcp_settings")
        del self.variables["erlmcp_settings"]

    def upgrade(self, new_package):
        running = "sha256sum </proc/$(systemctl show erlmcp --property MainPID --value)/exe"
        before = self.on_all(running)
        old_package = self.variables["erlmcp_package"]
        self.variables["erlmcp_package"], self.playbook = str(new_package), ANSIBLE / "site.yml"
        assert " in place of " in self.play("--check", "--diff")
        assert self.on_all(running) == before
        with self.under_load(), self.taking_notes():
            self.play()
        assert set(self.on_all(running)).isdisjoint(before)

        downgrade = "-e", f"erlmcp_package={old_package}"
        assert changes(self.play(*downgrade, fails="erlmcp_allow_downgrade=true")) == 0
        self.play(*downgrade, "-e", "erlmcp_allow_downgrade=true", fails="has state version")
        assert set(self.on_all(running)).isdisjoint(before)

    def replace_host(self):
        """Follows the guide: direct clients away from the host's HAProxy, and stop its node."""
        dns = self.directory / "hosts"
        dns.write_text(dns.read_text().replace("192.0.2.1 mcp.example.com\n", ""))
        others = self.pids()[1:]
        [retire] = guides.blocks("guides/deploy-on-hosts.md", "sh", "Adding and removing hosts")
        with self.under_load():
            self.hosts.ssh(1, retire.replace("NODE", f"erlmcp@{name(1)}"))
            self.collect_effects(1)
            self.reinstall(1)
            self.play()
        assert self.check_one_cluster() == self.cluster_id
        assert self.pids()[1:] == others

    def restore(self):
        newest = "ls /var/backups/erlmcp/*.backup | tail -n 1"
        self.hosts.ssh(3, "systemctl is-active erlmcp-backup.timer\nsystemctl start erlmcp-backup")
        backup = self.hosts.ssh(3, f"base64 $({newest})")
        for lost in (1, 2), (3,):
            self.reinstall(*lost)
            self.play("-e", "erlmcp_bootstrap=true", fails="RB-007")
            self.hosts.ssh(1, "test ! -e /etc/erlmcp/erlmcp.env")
        self.play("-e", "erlmcp_await_restore=true")
        self.hosts.ssh(2, f"echo '{backup}' | base64 -d | erlmcp-admin restore -")
        self.on_all("systemctl start erlmcp")
        self.play()
        self.on_all("erlmcp-admin status | grep 'restored, and closed to clients'")
        self.hosts.ssh(2, "erlmcp-admin key reinstate")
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
    """upgrading, replacing a host and adding one fail no call, the upgrade loses no note, and a scheduled backup restores a lost cluster"""
    if reason := skip_reason():
        pytest.skip(reason)
    old, new = previous_package(tmp_path / "old"), package(tmp_path / "new")
    with SystemdHosts(3) as hosts:
        cluster = Lifecycle(hosts, old)
        cluster.playbook = previous_tree() / "deploy/ansible/site.yml"
        cluster.bootstrap(notebook=notebook())
        cluster.upgrade(new)
        cluster.mistype_setting()
        cluster.replace_host()
        cluster.restore()
        cluster.add_host()
