"""The operations suite of compare_gateways.py. All gateways run at once and take turns at each
operation, so that a change in the machine's speed affects them alike.
"""

import contextlib
import copy
import http.client
import json
import os
import pathlib
import secrets
import shutil
import socket
import subprocess
import sys
import tempfile
import time
from collections.abc import Iterator
from typing import Any

import fabric
import peers
import team
from lab import wait_until
from operation_clients import Client, HttpClient, Incomplete, StdioClient, cpu_s
from operation_report import BRIDGE_PATH, COUNTS, HAPROXY, OPERATIONS, PEERS, Operation, result_of
from systems import Erlmcp

SERVERS = {"stdio": "stdio", "http": "HTTP"}  # their names and titles
UPSTREAM_ADDRESS = fabric.NET + str(fabric.OBSERVER)
UPSTREAM_PORT = 8000
MCP_PORT = 8080
PEER_HOST = 1
PEER_PORTS = {"supergateway": 8001, "mcp-proxy": 8002, HAPROXY: 8003}
SECONDS = 0.3  # per operation, path and round
WARM_UP_FACTOR = 10  # how much longer than that the peers' JIT compiler gets
SMALL = result_of("small", None, "text", 1000, calls_max=10_000)
LARGE = result_of("large", None, "text", 1_000_000)


def write_private(path: pathlib.Path, text: str) -> str:
    path.touch(0o600)
    path.write_text(text, encoding="utf-8")
    return str(path)


class Testbed:
    """Three nodes, the peers and HAProxy, in front of servers whose lists have `items` items.

    Use it in the clients' network namespace, after start_cluster().
    """

    cluster: Erlmcp

    def __init__(self, resources: contextlib.ExitStack, items: int) -> None:
        self.resources, self.items = resources, items
        self.directory = pathlib.Path(resources.enter_context(tempfile.TemporaryDirectory()))
        # The sandbox may have no access to the source tree, or to this interpreter.
        self.code = pathlib.Path(resources.enter_context(tempfile.TemporaryDirectory()))
        self.code.chmod(0o755)
        self.script = shutil.copy(
            pathlib.Path(__file__).with_name("operation_server.py"), self.code
        )
        self.python = shutil.which("python3", path=os.defpath) or sys.executable
        self.url = f"http://{UPSTREAM_ADDRESS}:{UPSTREAM_PORT}/mcp"

    def server_command(self, name: str) -> list[str]:
        return [self.python, "-BS", str(self.script), name, str(self.items)]

    def spawn(self, host: int, command: list[str]) -> "subprocess.Popen[bytes]":
        process = self.resources.enter_context(
            subprocess.Popen(
                self.cluster.lab.fabric.command(host, *command),
                stdin=subprocess.PIPE,
                stdout=subprocess.PIPE,
                stderr=subprocess.DEVNULL,
                env={"PATH": os.environ["PATH"], "HOME": str(self.directory)},
                preexec_fn=fabric.die_with_parent,
            )
        )
        self.resources.callback(process.kill)
        return process

    def start_cluster(self, build: str) -> None:
        """The nodes have API keys, a rule, a secrets key, an audit log and the sandbox."""
        command, *args = self.server_command("stdio")
        servers = {
            "stdio": {"command": command, "args": args, "sandbox": {"read": [str(self.code)]}},
            "http": {"url": self.url, "type": "http"},
        }
        files = {
            "ERLMCP_MCP_SERVERS_FILE": json.dumps({"mcpServers": servers}),
            "ERLMCP_MCP_RULES_FILE": json.dumps(
                {"rules": [{"groups": ["dev"], "upstreams": ["*"]}]}
            ),
            "ERLMCP_SECRETS_KEY_FILE": secrets.token_urlsafe(32) + "\n",
        }
        settings = {name: write_private(self.directory / name, files[name]) for name in files}
        settings |= team.SETTINGS | {"ERLMCP_PRINCIPAL_RATE_MAX": "1000000", "no_proxy": "*"}
        self.cluster = self.resources.enter_context(Erlmcp(3, build, audit=True, **settings))
        self.spawn(0, [*self.server_command("http"), UPSTREAM_ADDRESS, str(UPSTREAM_PORT)])
        self.cluster.lab.wait_listed(*SERVERS)

    def peer_clients(self) -> dict[str, Client]:
        address = self.cluster.lab.fabric.address(PEER_HOST)
        clients: dict[str, Client] = {}
        for name, port in PEER_PORTS.items():
            if name == HAPROXY:
                upstream = f"{UPSTREAM_ADDRESS}:{UPSTREAM_PORT}"
                command = peers.haproxy_command(str(self.directory), address, port, upstream)
            else:
                command = peers.gateway_command(name, address, port, self.server_command("stdio"))
            client = clients[name] = HttpClient([self.spawn(PEER_HOST, command).pid], "stdio")
            wait_until(lambda port=port: is_listening(address, port), 60, f"{name} listens")
            client.connect(address, port)
            client.initialize()
        return clients

    def bridge_clients(self) -> dict[str, Client]:
        commands = {
            BRIDGE_PATH: [self.cluster.lab.program("erlmcp"), "stdio", "--connect", self.url],
            "supergateway": peers.bridge_command(self.url),
        }
        clients: dict[str, Client] = {}
        for path, command in commands.items():
            clients[path] = StdioClient(self.spawn(PEER_HOST, command), "http")
            clients[path].initialize()
        return clients

    def erlmcp_clients(self, user: str, is_merged: bool) -> dict[str, Client]:
        """Return a session for each server, at its owner and at the next node."""
        lab, clients = self.cluster.lab, dict[str, Client]()
        key = team.create_key(lab.nodes[0], user, groups="dev")
        for server, title in SERVERS.items():
            prefix, path = (f"{server}_", "/mcp") if is_merged else ("", f"/mcp/{server}")
            first = HttpClient(self.cluster.pids(), server, prefix, path)
            first.headers["Authorization"] = f"Bearer {key}"
            first.connect(lab.fabric.address(lab.nodes[0].host), MCP_PORT)
            first.initialize()
            routes = [copy.copy(first) for _ in lab.nodes]
            for route, node in zip(routes, lab.nodes):
                route.connect(lab.fabric.address(node.host), MCP_PORT)
            owner = find_owner(routes[0])
            clients[f"{title}, owner"] = routes[owner]
            clients[f"{title}, other node"] = routes[(owner + 1) % len(routes)]
        return clients


def is_listening(address: str, port: int) -> bool:
    with socket.socket() as probe:
        return probe.connect_ex((address, port)) == 0


def find_owner(client: Client) -> int:
    """Return the index of the node that runs the upstream, given a client of the first node.

    Only that node and the owner have work with a large result.
    """
    client.measure(LARGE, 0)
    before = [cpu_s([pid]) for pid in client.pids]
    for _ in range(10):
        client.prepare(LARGE)()
    first, *others = (cpu_s([pid]) - used for pid, used in zip(client.pids, before))
    return 1 + others.index(max(others)) if max(others) > first / 2 else 0


def measure_idle_share(clients: list[Client]) -> None:
    """The clients all use the same processes."""
    started, used = time.monotonic(), cpu_s(clients[0].pids)
    time.sleep(1)
    share = (cpu_s(clients[0].pids) - used) / (time.monotonic() - started)
    for client in clients:
        client.idle_share = share


def sample(operation: Operation, clients: dict[str, Client], seconds: float) -> Iterator[Any]:
    """A peer that cannot perform the operation has no sample. erlmcp must be able to."""
    for path, client in clients.items():
        try:
            value = client.measure(operation, seconds)
        except (Incomplete, OSError, http.client.HTTPException) as failure:
            message = f"{operation.title}; {path}: {failure}"
            if path not in PEERS:
                sys.exit(f"bench: {message}")
            print(message, file=sys.stderr, flush=True)
        else:
            yield {"operation": operation.title, "path": path, "value": value}


def run_rounds(
    testbed: Testbed, operations: list[Operation], rounds: int, seconds: float
) -> Iterator[Any]:
    others, bridges = testbed.peer_clients(), testbed.bridge_clients()
    for client in *others.values(), *bridges.values():
        client.measure(SMALL, WARM_UP_FACTOR * seconds)
    for number in range(rounds):
        # Stored results count toward their user's limit for five minutes.
        merged = testbed.erlmcp_clients(f"caller{number}", is_merged=True)
        separate = testbed.erlmcp_clients(f"lister{number}", is_merged=False)
        measure_idle_share([*merged.values(), *separate.values()])
        for operation in operations:
            ours = separate if operation.method.endswith("/list") else merged
            clients = bridges if operation.through_bridge else ours | others
            yield from sample(operation, clients, seconds)
        print(f"operations: round {number + 1} with {testbed.items} items", file=sys.stderr)


def measure(build: str, result: dict[str, Any], seconds: float | None, words: str) -> None:
    """Add the samples of the operations whose titles contain `words` to result["operations"]."""
    titles = {operation.title for operation in OPERATIONS if words in operation.title}
    titles |= {each.beyond for each in OPERATIONS if each.title in titles and each.beyond}
    for items in COUNTS:
        operations = [each for each in OPERATIONS if each.items == items and each.title in titles]
        if not operations:
            continue
        with contextlib.ExitStack() as resources:
            testbed = Testbed(resources, items)
            testbed.start_cluster(build)
            result["versions"]["erlmcp"] = testbed.cluster.version()
            result["versions"] |= {name: peers.version(name.lower()) for name in PEER_PORTS}
            with testbed.cluster.lab.fabric.as_observer():
                for one in run_rounds(testbed, operations, result["rounds"], seconds or SECONDS):
                    result["operations"].append(one)
