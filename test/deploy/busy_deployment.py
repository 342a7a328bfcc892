"""A cluster that the playbook manages, with official clients whose calls must not fail."""

import base64
import collections
import contextlib
import json
import shlex

from host import KERNEL_ABI
from lab import server_source
from official_clients import OfficialClients
from playbook import URL, Deployment

STATES = ("session", "shared")
SERVER = {
    "command": "python3",
    "args": ["/srv/lab/server.py"],
    "env": {"LAB": "/srv/lab"},
    "sandbox": KERNEL_ABI > 0 and {"write": ["/srv/lab"]},
}
# Installs busy_server.py with a file in which it records each call. The node's user does not exist yet.
PREPARE_HOST = r"""
install -d -m 777 /srv/lab
printf %s {server} >/srv/lab/server.py
install -m 666 /dev/null /srv/lab/effects.txt
rm -f /var/lib/man-db/auto-update
"""


class BusyDeployment(Deployment):
    def prepare(self, *numbers):
        server = shlex.quote(server_source("busy_server.py"))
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
    def under_load(self, authority="secrets/ca.pem"):
        """Require that every call during the block succeeds and runs exactly once."""
        self.effects = collections.Counter()
        with OfficialClients(
            f"{URL}/mcp",
            STATES,
            self.keys,
            self.hosts.command(f"NODE_EXTRA_CA_CERTS={authority}"),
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

    def allow(self, *groups):
        self.write("rules.json", {"rules": [{"groups": [g], "upstreams": ["*"]} for g in groups]})

    def bootstrap(self, **other_servers):
        self.prepare(1, 2, 3)
        servers = {state: {**SERVER, "state": state} for state in STATES}
        self.write("servers.json", {"mcpServers": servers | other_servers})
        self.allow("dev")
        output = self.play("-e", "erlmcp_bootstrap=true", "-vvv", "--diff")
        self.keys = [self.create_key(user, "dev") for user in ("ann", "bob")]
        self.cluster_id = self.check_one_cluster()
        self.check_secrets_hidden(output)
