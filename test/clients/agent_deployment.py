"""Three nodes with server-everything behind the shipped HAProxy configuration, and their clients."""

import collections
import contextlib
import csv
import itertools
import json
import os
import shutil
import socket
import subprocess
import threading
from unittest import SkipTest

import balancers
import fabric
import team
from agents import CLIENTS, HERE, PACKAGES, Server
from everything import EVERYTHING
from gateway import apply_edit
from lab import WAIT_TIMEOUT_S, Lab, Log, wait_until
from mcp import NODE
from outcomes import NO_RESPONSE, Reply

TOOLS = {
    "read-only": "everything-trigger-long-running-operation",
    "mutating": "everything-mutating-operation",
}
CALLS_PER_TURN = {"read-only": 3, "mutating": 1}  # clients do not overlap mutating calls
HAPROXY_PORT = 8080
# The only additions to the configuration: a way to choose the entry node, and a log of the protocol
# version in each client's `initialize` request.
HAPROXY_ADDITIONS = {
    "global\n": "\tstats socket {directory}/haproxy.sock level admin\n",
    "frontend mcp\n": "\thttp-request capture req.hdr(Test-Client) len 32\n"
    "\thttp-request capture req.body,json_query('$.params.protocolVersion') len 32\n",
}


class Call:
    """A call of the long-running operation, whose unique duration also appears in its result."""

    numbers = itertools.count(1)

    def __init__(self, agent, index, kind, progress):
        self.agent, self.index, self.kind, self.progress = agent, index, kind, progress
        self.duration = f"0.4{next(self.numbers):04}1"
        self.executions = []  # the address of the node of each
        self.held = False
        self.released = threading.Event()

    def __str__(self):
        return f"{self.agent.title}, {self.kind} call {self.duration} on {self.executions}: {self.result()}"

    def result(self):
        return self.agent.results[self.index] if self.index < len(self.agent.results) else None

    def try_again(self):
        """Have the model request the same call again. The next result replaces the current one."""
        self.index = len(self.agent.calls)
        self.agent.start_turn([self.request()])

    def request(self):
        steps = 4 if self.progress else 1
        return TOOLS[self.kind], {"duration": float(self.duration), "steps": steps}

    def reply(self):
        """An agent hides the HTTP status, and describes a broken connection in its own words."""
        return Reply(self.result() or "", self.outcome() == "Result", NO_RESPONSE)

    def outcome(self):
        if self.result() is None:
            return "Hang"
        if f"completed. Duration: {self.duration} seconds" in self.result():
            return "Result"
        return "Outcome unknown" if "Outcome unknown" in self.result() else "Failure"


class Deployment(Lab):
    """Each client runs twice, once per kind of call.

    All are one user, so they share one upstream process and one fault hits all of their calls.
    """

    def __init__(self):
        if not (PACKAGES.exists() and os.path.exists(NODE) and shutil.which("haproxy")):
            raise SkipTest(
                "the clients or HAProxy are not installed: make test-system AREA=clients"
            )
        if reason := fabric.why_no_namespaces():
            raise SkipTest(f"network namespaces are not available: {reason}")
        super().__init__(3, ERLMCP_UPSTREAM_SANDBOX="auto", **team.SETTINGS)
        self.settings["ERLMCP_MCP_SERVERS_FILE"] = os.path.join(self.directory, "servers.json")
        self.proxy_log = Log(os.path.join(self.directory, "haproxy.log"))
        self.agents = {}
        self.calls = {}
        self.gate = self.key = None

    @contextlib.contextmanager
    def running(self):
        """The calling thread and the clients are in a namespace that reaches only the nodes."""
        with self, self.on_bridge():
            self.gate = Server(self.fabric.address(0), self.hold)
            self.configure_upstreams()
            self.start()
            self.key = team.create_key(self.nodes[0], "alice")
            with open(self.proxy_log.path, "wb") as log, subprocess.Popen(
                balancers.START["haproxy"](self.configure_haproxy()),
                stdin=subprocess.DEVNULL,
                stdout=log,
                stderr=subprocess.DEVNULL,
                preexec_fn=fabric.die_with_parent,
            ) as haproxy:
                try:
                    yield self
                finally:
                    for agent in self.agents.values():
                        agent.close()
                    haproxy.terminate()

    def configure_upstreams(self, **others):
        everything = {
            "command": "python3",
            "args": [str(HERE / "gated_server.py"), self.gate.url, NODE, EVERYTHING],
            "state": "user",
        }
        path = self.settings["ERLMCP_MCP_SERVERS_FILE"]
        with open(f"{path}.new", "w", encoding="utf-8") as file:
            json.dump({"mcpServers": {"everything": everything, **others}}, file)
        os.replace(f"{path}.new", path)
        apply_edit(self.nodes, "servers", path)

    def hold(self, peer, path, _body):
        """Respond to gated_server.py."""
        duration, _, stage = path[1:].partition("?")
        call = self.calls[duration]
        if not stage:
            call.executions.append(peer)
        if stage or not call.progress:
            call.held = True
            call.released.wait()
        return "text/plain", ""

    # HAProxy

    def configure_haproxy(self):
        path = balancers.configure(self, "haproxy", HAPROXY_PORT, log_format="%hr")
        text = Log(path).text()
        for section, lines in HAPROXY_ADDITIONS.items():
            text = text.replace(section, section + lines.format(directory=self.directory))
        with open(path, "w", encoding="utf-8") as file:
            file.write(text)
        return path

    def haproxy(self, command):
        with socket.socket(socket.AF_UNIX) as connection:
            connection.connect(os.path.join(self.directory, "haproxy.sock"))
            connection.sendall(command.encode() + b"\n")
            return connection.makefile().read()

    def proxy_servers(self):
        return [
            row
            for row in csv.DictReader(self.haproxy("show stat").splitlines())
            if row["svname"].startswith("node")
        ]

    def requests_by_node(self):
        counts = collections.Counter()
        for row in self.proxy_servers():
            counts[self.node(int(row["svname"][-1]))] += int(row["stot"])
        return counts

    def send_requests_to(self, nodes):
        for node in self.nodes:
            self.haproxy(
                f"set server nodes/node{node.host} state {'ready' if node in nodes else 'drain'}"
            )

    def wait_in_rotation(self, tool):
        wait_until(
            lambda: os.path.exists(os.path.join(self.directory, "haproxy.sock")),
            WAIT_TIMEOUT_S,
            "HAProxy runs",
        )
        self.send_requests_to(self.nodes)
        wait_until(
            lambda: [
                row["status"] for row in self.proxy_servers() if row["# pxname"] == "nodes"
            ].count("UP")
            == 3
            and all(self.lists(node, tool) for node in self.nodes),
            WAIT_TIMEOUT_S,
            "all nodes are in rotation",
        )

    def version_used_by(self, client):
        return self.proxy_log.grep(rf"{client.__name__}\|20")[-1].strip("{}").partition("|")[2]

    # Clients

    def agent_keys(self):
        """Return the agents to run, each as the argument of new_agent() and a kind of call."""
        return itertools.product(CLIENTS, TOOLS)

    def new_agent(self, client, port=HAPROXY_PORT):
        return client(
            self.directory,
            f"http://127.0.0.1:{port}/mcp",
            {"Authorization": f"Bearer {self.key}", "Test-Client": client.__name__},
        )

    def restore(self):
        """Undo all faults, and start the clients that are not running or still wait for a call."""
        self.heal()
        for call in self.calls.values():
            call.released.set()
        for node in self.nodes:
            if not node.running():
                node.start()
        self.wait_fully_connected()
        self.wait_in_rotation("everything_echo")
        for client, kind in self.agent_keys():
            agent = self.agents.get((client, kind))
            if agent is not None and not (agent.idle() and agent.find_tool(TOOLS[kind])):
                self.agents.pop((client, kind)).close()
            if (client, kind) not in self.agents:
                agent = self.agents[client, kind] = self.new_agent(client).start()
                wait_until(
                    lambda agent=agent: agent.tools or agent.process.poll() is not None,
                    WAIT_TIMEOUT_S,
                    f"{agent.title} starts",
                )

    def lists(self, node, tool):
        with contextlib.closing(team.User(node, "alice", self.key).post("tools/list")) as response:
            return tool.encode() in response.read()

    def start_calls(self, progress):
        """Have every client start its calls. The upstream holds each until it is released."""
        calls = []
        for (_, kind), agent in self.agents.items():
            turn = [
                Call(agent, len(agent.calls) + number, kind, progress)
                for number in range(CALLS_PER_TURN[kind])
            ]
            self.calls.update((call.duration, call) for call in turn)
            agent.start_turn([call.request() for call in turn])
            calls += turn
        return calls

    def node_at(self, address):
        return next(node for node in self.nodes if self.fabric.address(node.host) == address)
