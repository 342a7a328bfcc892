"""Restart all nodes in turn with SIGTERM while official MCP clients make slow mutating calls.

    rolling.py [--restarts N] [--seconds N] [--clients N] [--state STATE] [--balancer nginx] [--build DIR]
               [--isolate SECONDS]

Clients connect through HAProxy or nginx (deploy/balancers) and alternate between a command tool and
a tool of an upstream server. Half of them use SDK v1 and half SDK v2, which is sessionless unless
STATE is `session`. The run fails if a call returns an error, has an unknown outcome or runs twice,
or if a node reaches drain_timeout. With --isolate, each node is partitioned instead of restarted.
"""

import argparse
import contextlib
import json
import os
import subprocess
import sys
from unittest import SkipTest

sys.path.insert(0, os.path.join(os.path.dirname(os.path.abspath(__file__)), "..", "lab"))

from balancers import balanced
from gateway import Gateway
from lab import WAIT_TIMEOUT_S, Log, build_directory, server_path, wait_until
from mcp import CLIENTS, NODE
from official_clients import check_load
from roaming_client import RoamingClient

SERVER = server_path("drain_server.py")


class Cluster(Gateway):
    """Offers the tool of drain_server.py as the upstream's `write` and as the command `program_write`."""

    short_waits = {}

    def __init__(self, n_nodes=3, state="session", mode="loopback", **settings):
        self.mode = mode
        super().__init__(
            n_nodes, upstream={"command": "python3", "args": [SERVER], "prefix": "", "state": state}
        )
        tool = {
            "description": "Writes a line.",
            "inputSchema": {"type": "object"},
            "command": ["python3", SERVER, "call"],
            "env": {"LAB": self.directory},
        }
        self.settings.update(
            settings, ERLMCP_MCP_TOOLS_FILE=os.path.join(self.directory, "programs.json")
        )
        with open(self.settings["ERLMCP_MCP_TOOLS_FILE"], "w", encoding="utf-8") as file:
            json.dump({"tools": {"program_write": tool}}, file)

    def readyz(self, node):
        """Return the node's status code for /readyz, or 0 if it does not respond."""
        done = node.shell(
            "curl",
            "-s",
            "-o",
            os.devnull,
            "-w",
            "%{http_code}",
            f"http://{self.fabric.address(node.host)}:8080/readyz",
        )
        return int(done.stdout)

    def poll_readiness(self):
        """Wait for /readyz, after which the nodes expect a load balancer when they stop."""
        wait_until(
            lambda: all(self.readyz(node) == 200 for node in self.nodes),
            WAIT_TIMEOUT_S,
            "all nodes are ready",
        )

    def up(self):
        self.start()
        self.poll_readiness()
        client = RoamingClient(self)
        wait_until(
            lambda: all("write" in client.tools(number) for number in range(len(self.nodes))),
            WAIT_TIMEOUT_S,
            "every node lists the upstream's tool",
        )
        return self

    def written(self):
        """Return each line that the tool has written, with the PID of the node that ran it."""
        lines = Log(os.path.join(self.directory, "written.txt")).text().splitlines()
        return [(line, int(pid)) for line, pid in map(str.split, lines)]


def run(restarts, seconds, clients, state="session", balancer="haproxy", isolate=0):
    """Return the number of calls and a list of everything that went wrong."""
    if not os.path.exists(NODE):
        raise SkipTest("the official clients are not installed: tools/deps/node.sh")
    network = {"mode": "bridge", "ERLMCP_MCP_ALLOW_ANONYMOUS": "true"} if isolate else {}
    with Cluster(
        state=state, **network
    ) as lab, lab.on_bridge() if isolate else contextlib.nullcontext(), balanced(
        lab.up(), balancer
    ) as url, subprocess.Popen(
        [
            NODE,
            "load.mjs",
            url,
            str(clients),
            "--write-steps",
            str(round(seconds * 4)),
            *(["--negotiate"] if state == "session" else []),
        ],
        cwd=CLIENTS,
        text=True,
        stdin=subprocess.PIPE,
        stdout=subprocess.PIPE,
    ) as load:
        wait_until(lambda: len(lab.written()) >= clients, WAIT_TIMEOUT_S, "the clients are calling")
        for _ in range(restarts):
            for node in lab.nodes:
                if isolate:
                    lab.isolate(node)
                    lab.pass_time(isolate)
                    lab.heal()
                else:
                    assert node.stop() == 0
                    node.start()
                lab.wait_ready()
                lab.pass_time(isolate)  # the load balancer notices that the node is back
        load.stdin.close()
        counts = json.loads(load.stdout.read())
        check_load(counts, [line for line, _ in lab.written()])
        problems = counts["errors"] + counts["failed"] + ["outcome unknown"] * counts["unknown"]
        problems += [line for node in lab.nodes for line in node.log.grep("Not waiting for")]
        if problems:
            lab.show_logs()
    return counts["write"], problems


def main():
    parser = argparse.ArgumentParser(description=__doc__.splitlines()[0])
    parser.add_argument("--restarts", type=int, default=10)
    parser.add_argument("--seconds", type=float, default=8)
    parser.add_argument("--clients", type=int, default=12)
    parser.add_argument("--state", default="session")
    parser.add_argument("--balancer", default="haproxy")
    parser.add_argument("--isolate", type=float, default=0)
    parser.add_argument("--build")
    options = parser.parse_args()
    os.environ["LAB_BUILD"] = build_directory(options.build)
    calls, problems = run(
        options.restarts,
        options.seconds,
        options.clients,
        options.state,
        options.balancer,
        options.isolate,
    )
    print(
        *problems, f"{options.restarts} rounds, {calls} calls, {len(problems)} problems", sep="\n"
    )
    sys.exit(bool(problems))


if __name__ == "__main__":
    main()
