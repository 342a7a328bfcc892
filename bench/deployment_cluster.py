"""What measure_deployment.py measures: three nodes, their upstreams and proxies, in two sizes."""

import asyncio
import collections
import concurrent.futures
import contextlib
import dataclasses
import datetime
import http.client
import json
import math
import os
import pathlib
import random
import re
import subprocess
import sys
import time

import aging
import balancers
import certificates
import deployment_upstream
import fabric
from compare_gateways import write_key_file
from deployment_clients import OLD_VERSION, Session
from deployment_upstream import FIRST_PORT, SPARE_TOOL, TOOL_PAIRS
from flight import Flight
from lab import STARTUP_POLL_S, WAIT_TIMEOUT_S, Lab, Log, boottime, wait_until
from matrix_clients import MCP_PORT, Http
from mcp_client import SESSION

ADDRESS = fabric.NET + str(fabric.OBSERVER)  # of the clients, the proxies and the upstreams
PUBLIC_PORT = 443  # of the first proxy
PUBLIC_CA_BUNDLE = pathlib.Path("/etc/ssl/certs/ca-certificates.crt")
SESSIONS_PER_USER = 2
SESSIONS_PER_PROXY = 2500  # their streams take 10,000 descriptors
COMMON_SERVERS = 5  # that everyone sees
OWN_SERVERS = 5  # that two rules grant to each team
KEYS_PER_COMMAND = 100
SERVER_SESSIONS = re.compile(
    r'^haproxy_server_current_sessions{proxy="nodes",server="([^"]+)"} (\d+)', re.MULTILINE
)
STARTED = boottime()


def progress(text):
    print(f"{boottime() - STARTED:4.0f} s  {text}", file=sys.stderr, flush=True)


def to_boottime(unix_s: float) -> float:
    return unix_s - time.time() + boottime()


def server_name(number):
    return f"server{number:03}"


@dataclasses.dataclass(frozen=True)
class Size:
    """At every size, a user has five groups and sees ten servers, so lists have the same length."""

    users: int
    servers: int
    rules: int

    @property
    def sessions(self):
        return self.users * SESSIONS_PER_USER

    @property
    def teams(self):
        return self.rules // 2 - 1

    def groups_of(self, user):
        return f"staff,site{user % 7},unit{user % 40},role{user % 11},team{user % self.teams}"

    def own_servers(self, team):
        return random.Random(team).sample(range(COMMON_SERVERS, self.servers), OWN_SERVERS)

    def choose_server(self, user, rng):
        """Choose by Zipf's law, which gives server 0 a third of all sessions."""
        visible = [*range(COMMON_SERVERS), *self.own_servers(user % self.teams)]
        return rng.choices(visible, [1 / rank for rank in range(1, len(visible) + 1)])[0]

    def servers_file(self):
        entries = {
            server_name(number): {"url": f"https://{ADDRESS}:{FIRST_PORT + number}/mcp"}
            for number in range(self.servers)
        }
        return json.dumps({"mcpServers": entries})

    def rules_file(self, grants_spare_tool=True):
        rules = [
            {"groups": ["operators"], "upstreams": ["*"], "operator": True},
            {
                "groups": ["staff"],
                "upstreams": [server_name(number) for number in range(COMMON_SERVERS)],
                "tools": ["*"] if grants_spare_tool else ["*", f"!{SPARE_TOOL}"],
            },
        ]
        for team in range(self.teams):
            own = [server_name(number) for number in self.own_servers(team)]
            rules += [
                {"groups": [f"team{team}"], "upstreams": own[:3]},
                {"groups": [f"team{team}"], "upstreams": own[3:], "tools": ["read*", "write*"]},
            ]
        return json.dumps({"rules": rules})


TEAM = Size(users=200, servers=10, rules=20)
COMPANY = Size(users=5000, servers=200, rules=500)


def common_settings(directory, size):
    """Write the nodes' files. Return the playbook's settings, except those that differ by node."""
    servers, rules = pathlib.Path(directory, "servers.json"), pathlib.Path(directory, "rules.json")
    servers.write_text(size.servers_file())
    rules.write_text(size.rules_file())
    return {
        "ERLMCP_SECRETS_KEY_FILE": write_key_file(directory),
        "ERLMCP_MCP_SERVERS_FILE": str(servers),
        "ERLMCP_MCP_RULES_FILE": str(rules),
        "ERLMCP_MCP_FILES_SEED_ONLY": "true",
        "ERLMCP_MCP_API_KEYS": "true",
        "ERLMCP_ACCOUNT_URL": f"https://{ADDRESS}",
        "ERLMCP_MCP_ALLOWED_HOSTS": ADDRESS,
        "ERLMCP_HTTP_TRUSTED_PROXIES": ADDRESS,
    }


def haproxy_configuration(addresses, port, ca_file, certificate):
    """Return the configuration that the playbook installs."""
    text = balancers.playbook_configuration(addresses, MCP_PORT, port)
    text = text.replace("/etc/haproxy/erlmcp-ca.pem", ca_file)
    return text.replace("/etc/haproxy/mcp.pem", certificate)


def plain_haproxy_configuration(addresses, port):
    """Return haproxy.cfg, which has no TLS on either side."""
    text = pathlib.Path(balancers.FOLDER, "haproxy.cfg").read_text()
    text = re.sub(r"172\.28\.0\.1(\d)", lambda found: addresses[int(found[1]) - 1], text)
    return text.replace("bind :8080", f"bind :{port}")


class Deployment(Lab):
    """Use it on the bridge. The proxies and the upstreams end with the lab's namespaces."""

    short_waits = {}

    def __init__(self, size, build, tls):
        super().__init__(3, build=build, tls=tls, no_proxy="*")
        self.size = size
        self.settings.update(common_settings(self.directory, size))
        for node in self.nodes:
            node.settings["ERLMCP_AUDIT_LOG"] = str(self.path(f"audit{node.host}.jsonl"))
        self.issuer = self.authority or certificates.Authority(self.path("tls"))
        self.certificate, key = self.issuer.issue(ADDRESS)
        os.rename(key, self.certificate + ".key")  # where HAProxy looks for it
        bundle = self.path("bundle.pem")
        bundle.write_text(
            PUBLIC_CA_BUNDLE.read_text() + pathlib.Path(self.issuer.ca_file).read_text()
        )
        self.settings["SSL_CERT_FILE"] = str(bundle)
        self.tls = self.issuer.client_context()
        self.ports = range(PUBLIC_PORT, PUBLIC_PORT + math.ceil(size.sessions / SESSIONS_PER_PROXY))
        self.upstream_log = Log(self.path("upstream.log"))
        self.upstream, self.proxies, self.keys = None, [], []
        self.neighbor = None  # the process of deployment_neighbor.py, while it runs
        self.grants_spare_tool = True

    def path(self, name):
        return pathlib.Path(self.directory, name)

    def spawn(self, argv, output, errors):
        with open(output, "ab") as stdout, open(errors, "ab") as stderr:
            return subprocess.Popen(
                argv,
                stdin=subprocess.DEVNULL,
                stdout=stdout,
                stderr=stderr,
                preexec_fn=fabric.die_with_parent,
            )

    def start_upstream(self):
        arguments = ADDRESS, str(self.size.servers), self.certificate, self.certificate + ".key"
        self.upstream = self.spawn(
            [sys.executable, deployment_upstream.__file__, *arguments],
            self.path("effects"),
            self.upstream_log.path,
        )
        wait_until(lambda: self.upstream_log.grep("^listening"), WAIT_TIMEOUT_S, "upstreams listen")

    def start_proxy(self, port):
        addresses = [self.fabric.address(node.host) for node in self.nodes]
        if self.authority:
            text = haproxy_configuration(addresses, port, self.issuer.ca_file, self.certificate)
        else:
            text = plain_haproxy_configuration(addresses, port)
        text = text.replace("abns@erlmcp-route", f"abns@erlmcp-route-{port}")
        path, log = self.path(f"haproxy{port}.cfg"), balancers.log(self).path
        path.write_text(text.replace("bind :8405", f"bind :{port + balancers.METRICS_OFFSET}"))
        self.proxies.append(self.spawn(balancers.START["haproxy"](path), log, log))

        def is_ready():
            with contextlib.suppress(OSError), contextlib.closing(
                self.connect(ADDRESS, port)
            ) as connection:
                connection.request("GET", "/readyz")
                return connection.getresponse().status == 200
            return False

        wait_until(is_ready, WAIT_TIMEOUT_S, "HAProxy serves")

    def create_keys(self, users):
        """Return a key for each of these users' numbers, with one command."""
        pairs = ",".join(
            f'{{<<"user{user}">>,<<"{self.size.groups_of(user)}">>}}' for user in users
        )
        output = self.nodes[users[0] % len(self.nodes)].eval_with_retries(
            '[io:format("~s~n", [element(2, erlmcp_auth:create_key(User, #{groups => Groups}))])'
            f" || {{User, Groups}} <- [{pairs}]], ok."
        )
        keys = output.split()[:-1]
        assert len(keys) == len(users), output
        return keys

    def change_rules(self):
        """Apply a revision that takes a tool from everyone, or gives it back."""
        self.grants_spare_tool = not self.grants_spare_tool
        path = self.path("changed-rules.json")
        path.write_text(self.size.rules_file(self.grants_spare_tool))
        self.nodes[0].admin("apply", "--rules", path, "--yes")

    def deploy(self, has_history=True):
        """Start everything, create the users' keys, and by default give the cluster a history."""
        self.start_upstream()
        self.start()
        self.wait_listed(*map(server_name, range(self.size.servers)))
        wait_until(
            lambda: all(node.wait_status().get("revision") for node in self.nodes),
            WAIT_TIMEOUT_S,
            "the files are adopted",
            STARTUP_POLL_S,
        )
        progress(f"started: {self.size}")
        users = range(self.size.users)
        batches = [users[first : first + KEYS_PER_COMMAND] for first in users[::KEYS_PER_COMMAND]]
        with concurrent.futures.ThreadPoolExecutor(len(self.nodes)) as pool:
            self.keys = [key for keys in pool.map(self.create_keys, batches) for key in keys]
        progress("created the keys")
        if has_history:
            aging.age(self, self.change_rules)
            progress("the cluster has revisions, a snapshot and a failover behind it")
        for port in self.ports:
            self.start_proxy(port)

    def to_proxy(self, port=PUBLIC_PORT):
        return Http(ADDRESS, port, self.tls if self.authority else None)

    def session(self, number, http=None):
        """Return an unopened session. Without `http`, it calls its server directly."""
        rng, user = random.Random(number), number % self.size.users
        server = self.size.choose_server(user, rng)
        return Session(
            http or Http(ADDRESS, FIRST_PORT + server, self.tls),
            self.keys[user],
            upstream=server_name(server),
            pair=rng.randrange(TOOL_PAIRS),
            version=OLD_VERSION if number % 2 else SESSION,
            listens=http is not None,
        )

    def effects(self):
        """Return the token and the caller's address for each execution of a mutating call."""
        return [line.split() for line in self.path("effects").read_text().splitlines()]

    def streams_by_node(self) -> list[int]:
        """Return how many responses the proxies are relaying from each node."""
        counts = collections.Counter()
        for port in self.ports:
            exporter = http.client.HTTPConnection(ADDRESS, port + balancers.METRICS_OFFSET)
            with contextlib.closing(exporter):
                exporter.request("GET", "/metrics")
                text = exporter.getresponse().read().decode()
            for server, count in SERVER_SESSIONS.findall(text):
                counts[server] += int(count)
        assert len(counts) == len(self.nodes), f"unexpected servers in HAProxy: {counts}"
        return list(counts.values())

    def audited_calls(self, since: float) -> list[dict]:
        """Return when the nodes received each call from a time on, and how long they took."""
        calls = []
        for node in self.nodes:
            for line in Log(node.settings["ERLMCP_AUDIT_LOG"]).grep('"method":"tools/call"'):
                with contextlib.suppress(ValueError):  # a killed node may leave half a line
                    record = json.loads(line)
                    received = datetime.datetime.fromisoformat(
                        record["time"].replace("Z", "+00:00")
                    )
                    due = to_boottime(received.timestamp())
                    if due >= since and not record.get("recovered"):
                        calls.append({"due": round(due, 4), "ms": record["duration_ms"]})
        return calls

    def fenced_since(self, since):
        return [
            node
            for node in self.nodes
            if Flight(node.data).first(since, "state", to="fenced") is not None
        ]

    def removals_since(self, mark):
        """Return how often a proxy has taken a node out of rotation, after a mark in their log."""
        return len(balancers.log(self).grep(r"^Server nodes/\S+ is DOWN", mark))

    def pids(self):
        return {
            "nodes": [node.pid() for node in self.nodes if node.running()],
            "proxies": [proxy.pid for proxy in self.proxies],
            "upstreams": [self.upstream.pid],
            "clients": [os.getpid()],
        } | ({"neighbor": [self.neighbor.pid]} if self.neighbor else {})

    def logs(self):
        logs = balancers.log(self), self.upstream_log, *(node.log for node in self.nodes)
        return "".join(f"== {os.path.basename(log.path)}\n{log.text()}" for log in logs)


def run(measure, size, options, name):
    """Return the result of the coroutine measure(deployment, options). The logs go to NAME.log."""
    with Deployment(size, options.build, options.tls) as lab, lab.on_bridge():
        try:
            return asyncio.run(measure(lab, options))
        finally:
            (options.out / f"{name}.log").write_text(lab.logs())
