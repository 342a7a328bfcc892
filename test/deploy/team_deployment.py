"""A team that sets up and maintains hosts as doc/guides/deploy-for-a-team.md says."""

import collections
import contextlib
import json
import re
import shlex
import shutil


import guides
from busy_deployment import SERVER, STATES
from certificates import Authority
from debian_package import STEP_MAX_S
from init_deployment import InitDeployment, steps_in
from lab import wait_until
from official_clients import OfficialClients
from playbook import URL

GUIDE = "guides/deploy-for-a-team.md"
INSTALL_FILES = "sudo /opt/erlmcp/scripts/install-files.sh"
RULES = {
    "rules": [
        {"groups": ["sre"], "upstreams": ["*"], "operator": True},
        {"groups": ["dev"], "upstreams": list(STATES)},
    ]
}
# Its one tool returns its token. With an argument, it reverses it, so that it is not redacted.
TOKEN_SERVER = """import json, os, sys
TOKEN = os.environ.get("TOKEN", "")[::-1 if sys.argv[1:] else 1]
RESULTS = {"initialize": {"protocolVersion": "2025-11-25", "capabilities": {"tools": {}},
                          "serverInfo": {"name": "tickets", "version": "1.0"}},
           "tools/list": {"tools": [{"name": "token", "inputSchema": {"type": "object"}}]},
           "tools/call": {"content": [{"type": "text", "text": TOKEN}]}}
for request in map(json.loads, sys.stdin):
    if "id" in request:
        print(json.dumps({"jsonrpc": "2.0", "id": request["id"], "result": RESULTS.get(request["method"], {})}), flush=True)
"""
SERVERS = {
    **{state: {**SERVER, "state": state} for state in STATES},
    "tickets": {
        "command": "python3",
        "args": ["/srv/tickets/server.py"],
        "env": {"TOKEN": "${user:secret}"},
        "state": "user",
    },
}


def count_commands(steps):
    """Return the number of commands for each host, apart from those that copy files there."""
    return collections.Counter(
        host
        for step in steps
        if not step.startswith("tar ")
        for host in re.findall(r"ssh (\S+)", step)
    )


class Team(InitDeployment):
    def __init__(self, hosts, deb):
        super().__init__(hosts, deb)
        self.effects, self.excused, self.clients = collections.Counter(), set(), None
        self.known_hosts = (self.directory / "hosts").read_text()

    def prepare(self, *numbers):
        super().prepare(*numbers)
        for number in numbers:
            self.hosts.ssh(
                number,
                f"mkdir /srv/tickets; printf %s {shlex.quote(TOKEN_SERVER)} >/srv/tickets/server.py",
            )

    def point_name_at(self, number):
        lines = [line for line in self.known_hosts.splitlines() if "mcp.example.com" not in line]
        (self.directory / "hosts").write_text(
            "\n".join([*lines, f"192.0.2.{number} mcp.example.com\n"])
        )

    def init(self, arguments=""):
        """Return the steps that `erlmcp init` prints for the hosts."""
        return steps_in(self.shell(f"erlmcp init team {arguments}"))

    @contextlib.contextmanager
    def outage(self):
        """Allow calls to fail from now until each client has been served after the block."""
        start = len(self.clients.events)
        yield
        end = len(self.clients.events)
        workers = {event["worker"] for event in self.clients.events if "worker" in event}
        wait_until(
            lambda: workers
            == {call["worker"] for call in self.clients.calls(end) if "error" not in call},
            STEP_MAX_S,
            "all clients are served again",
        )
        self.excused |= {call["tag"] for call in self.clients.calls(start)}

    def check_nothing_lost(self):
        wait_until(
            lambda: "my-token" in self.call(self.alice, tool="tickets_token"),
            STEP_MAX_S,
            "Alice's key and token work",
        )
        assert "Unknown tool" in self.call(self.bob, tool="tickets_token")

    def first_day(self):
        self.install_packages(1)
        self.write("mcp.json", {"mcpServers": SERVERS})
        self.point_name_at(1)
        *steps, create_key = self.init("--config mcp.json --name mcp.example.com node1")
        self.follow(steps)
        wait_until(lambda: self.status(1).get("serving"), STEP_MAX_S, "the node serves")
        self.alice = re.search(r"erlmcp_\S+", self.shell(create_key))[0]
        self.bob = self.create_key("bob", "dev")
        shutil.copy(self.team / "ca/ca.pem", self.directory)
        # The deployment's copies stay outdated.
        self.hosts.ssh(1, f"echo '{json.dumps(RULES)}' >/etc/erlmcp/rules.json")
        self.hosts.ssh(1, "echo >>/etc/haproxy/ca.pem")
        assert self.shell(steps[0], check=False).count("changed on this host") == 2
        wait_until(lambda: "ready: ok" in self.curl("/readyz"), STEP_MAX_S, "the URL works")
        self.save_token(self.alice, "tickets", "my-token")

    def grow(self):
        self.install_packages(2, 3)
        *steps, restart = self.init("node2 node3")
        assert "is not a known member" in self.shell(restart.replace("--wait 60", ""), check=False)
        self.follow(steps)
        with self.outage():
            self.follow([restart])
        self.wait_healthy()

    def reboot(self):
        self.hosts.reboot(2)
        self.wait_healthy()
        self.hosts.ssh(
            2, "systemctl is-active --quiet haproxy\nsystemctl is-active erlmcp-backup.timer"
        )

    def renew(self):
        authority = Authority(self.team / "ca")
        shutil.copy(self.team / "haproxy/mcp.pem.key", self.team / "haproxy/mcp.key")
        for path in self.team / "haproxy/mcp.pem", *self.team.glob("node?/node.pem"):
            path.write_text(authority.redate(str(path), days=365, left=10))
        (self.team / "haproxy/mcp.key").unlink()
        for number in self.hosts.machines:
            host = f"node{number}"
            shutil.copy(self.team / "haproxy/mcp.pem", self.team / host / "public.pem")
            files = f"haproxy/mcp.pem {host}/node.pem {host}/public.pem"
            self.shell(f"tar -C team -chf - {files} | ssh {host} {INSTALL_FILES}")
        wait_until(
            lambda: "public_cert_file" in json.dumps(self.status(1)["alarms"]),
            STEP_MAX_S,
            "the balancer's certificate raises an alarm",
        )
        pids = self.pids()
        self.follow(self.init())
        self.wait_healthy()
        assert self.pids() == pids
        for number in self.hosts.machines:
            check = (
                f"openssl s_client -connect node{number}:443 </dev/null 2>/dev/null |"
                f" openssl x509 -noout -checkend {300 * 86400}"
            )
            # HAProxy's old process accepts connections for another second.
            wait_until(
                lambda check=check: "will not expire" in self.shell(check, check=False),
                STEP_MAX_S,
                f"node{number} presents the new certificate",
            )

    def replace_first_host(self):
        self.hosts.boot(4)
        self.install_packages(4)
        with self.outage():
            self.hosts.power_off(1)
            self.point_name_at(2)
        self.effects.update(
            self.hosts.run("cat", "disks/1/upper/srv/lab/effects.txt").stdout.split()
        )
        pids = self.pids()[:2]
        self.follow(self.init("--remove node1 node4"))
        self.wait_healthy()
        assert self.pids()[:2] == pids
        self.on_all("! grep node1 /etc/haproxy/haproxy.cfg /etc/erlmcp/erlmcp.env")

    def restore(self):
        self.hosts.ssh(3, "systemctl start erlmcp-backup")
        self.shell(
            "ssh node3 \"sudo sh -c 'cat \\$(ls /var/backups/erlmcp/*.backup | tail -n 1)'\" >backup"
        )
        self.hosts.wipe(2, 3, 4)
        self.install_packages(2, 3, 4)
        steps = steps_in(self.shell("erlmcp init team --restore backup"))
        assert count_commands(steps) == {"node2": 3, "node3": 1, "node4": 1}
        self.follow(steps[:-1])
        # The alarm `restored` lasts until the review.
        wait_until(lambda: self.is_ready("alarm"), STEP_MAX_S, "the URL works")
        assert "restored from a backup" in self.curl("/mcp")
        self.follow(steps[-1:])
        self.wait_healthy()

    def is_ready(self, reason="ok"):
        return f"ready: {reason}" in self.shell(
            f"curl -sS -m 60 --cacert ca.pem {URL}/readyz", check=False
        )

    def hand_over(self):
        self.members.clear()
        self.members.update({f"node{number}": None for number in self.hosts.machines})
        self.variables["erlmcp_extra_files"] = []
        self.shell(
            guides.blocks("guides/deploy-on-hosts.md", "sh", "Adopting an existing cluster")[0]
        )
        servers = self.directory / "servers.json"
        servers.write_text(servers.read_text().replace("<masked>", "/srv/lab"))
        cluster_id = self.check_one_cluster()
        self.play()
        assert self.check_one_cluster() == cluster_id
        self.on_all("test ! -e /etc/erlmcp/node.key")
        self.wait_healthy()

    @contextlib.contextmanager
    def calling(self):
        """Require that no call fails outside of an outage(), and that none runs twice."""
        self.effects, self.excused = collections.Counter(), set()
        trust = self.hosts.command("NODE_EXTRA_CA_CERTS=ca.pem")
        with OfficialClients(f"{URL}/mcp", STATES, [self.alice, self.bob], trust) as self.clients:
            self.clients.wait_served()
            yield
            self.clients.wait_served()
        self.collect_effects(*self.hosts.machines)
        failed = [call for call in self.clients.calls() if "error" in call]
        print(f"# {len(self.clients.calls())} calls, {len(failed)} failed: {failed}")
        self.clients.check(self.effects)
        assert [call for call in failed if call["tag"] not in self.excused] == []
