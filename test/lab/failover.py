"""A cluster in front of failover_server.py."""

import http.client
import json
import os

from gateway import Gateway
from lab import Log, server_path, wait_until
from mcp import PORT

SERVER = server_path("failover_server.py")


class Cluster(Gateway):
    """Offers the tools of failover_server.py as an upstream, and as programs named program_TOOL."""

    def __init__(self, n_nodes=1):
        super().__init__(n_nodes, upstream={"command": "python3", "args": [SERVER], "prefix": ""})
        tools = {
            f"program_{name}": {
                "description": name,
                "inputSchema": {"type": "object"},
                "asks": True,
                "annotations": {"readOnlyHint": True},
                "execution": {"taskSupport": "optional"},
                "command": ["python3", SERVER, name],
                "env": {"LAB": self.directory},
            }
            for name in ("block", "ask_pid")
        }
        self.settings["ERLMCP_MCP_TOOLS_FILE"] = os.path.join(self.directory, "programs.json")
        with open(self.settings["ERLMCP_MCP_TOOLS_FILE"], "w", encoding="utf-8") as file:
            json.dump({"tools": tools}, file)

    def count(self, event):
        return Log(os.path.join(self.directory, "events")).text().split().count(event)

    def wait_count(self, event, count):
        wait_until(lambda: self.count(event) == count, 30, f"{count} times {event}")

    def send(self, node, method, body, headers, path="/mcp"):
        connection = http.client.HTTPConnection(
            self.fabric.address(self.nodes[node].host), PORT, timeout=30
        )
        connection.request(method, path, body, headers)
        return connection.getresponse()

    def crash(self, node=0):
        self.nodes[node].restart()
        self.wait_ready()
