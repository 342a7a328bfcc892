"""A cluster that requires a bearer token."""

import http.client
import json
import pathlib
import re

from lab import Lab, wait_until
from mcp import PORT

TOKEN = "token-for-the-limit-tests"
TIMEOUT_S = 30


class Cluster(Lab):
    """Nodes that require a token, with a minimal client for the first one."""

    def __init__(self, n_nodes=1):
        super().__init__(n_nodes, mode="loopback", ERLMCP_MCP_TOKEN=TOKEN)
        self.first = self.nodes[0]
        self.session = None

    def serve(self, tools=None, **servers):
        for key, content in ("TOOLS_FILE", {"tools": tools}), (
            "SERVERS_FILE",
            {"mcpServers": servers},
        ):
            if any(content.values()):
                path = pathlib.Path(self.directory, key + ".json")
                path.write_text(json.dumps(content), encoding="utf-8")
                self.settings["ERLMCP_MCP_" + key] = str(path)
        self.start()
        for name in servers:
            wait_until(
                lambda name=name: self.first.log.grep(f"MCP server {name}: 1 tool,"),
                30,
                f"{name} is up",
            )
        self.session = self.post(
            "initialize", {"protocolVersion": "2025-11-25", "capabilities": {}}
        ).getheader("Mcp-Session-Id")

    def send(self, verb, path, body=None, headers=None):
        headers = {
            "Authorization": "Bearer " + TOKEN,
            "Content-Type": "application/json",
            "Accept": "application/json, text/event-stream",
            **(headers or {}),
        }
        connection = http.client.HTTPConnection(
            self.fabric.address(self.first.host), PORT, timeout=TIMEOUT_S
        )
        connection.request(verb, path, body, headers)
        return connection.getresponse()

    def post(self, method, params, path="/mcp", headers=None):
        return self.send(
            "POST",
            path,
            json.dumps({"jsonrpc": "2.0", "method": method, "params": params, "id": 7}),
            headers,
        )

    def rpc(self, method, **params):
        response = self.post(method, params, headers={"Mcp-Session-Id": self.session})
        return json.loads(
            next_event(response)
            if "stream" in response.getheader("Content-Type")
            else response.read()
        )

    def call(self, name, **arguments):
        return self.rpc("tools/call", name=name, arguments=arguments)

    def peak_mib(self):
        status = pathlib.Path(f"/proc/{self.first.pid()}/status").read_text(encoding="utf-8")
        return int(re.search(r"VmHWM:\s*(\d+)", status)[1]) >> 10


def next_event(stream):
    """Return the data of the next non-empty event."""
    return next(
        line[5:].strip().decode()
        for line in stream
        if line.startswith(b"data:") and line[5:].strip()
    )
