"""A cluster that requires a bearer token."""

import json
import pathlib
import re

import sse
from lab import Lab, wait_until
from mcp import PORT
from mcp_client import McpClient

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
        self.session = self.client().send_hello().getheader("Mcp-Session-Id")

    def client(self):
        client = McpClient(f"http://{self.fabric.address(self.first.host)}:{PORT}/mcp", key=TOKEN)
        client.timeout_s = TIMEOUT_S
        return client

    def send(self, verb, path, body=None, headers=None):
        return self.client().send(verb, body, path, headers)

    def post(self, method, params, path="/mcp", headers=None):
        return self.send(
            "POST",
            path,
            json.dumps({"jsonrpc": "2.0", "method": method, "params": params, "id": 7}),
            headers,
        )

    def rpc(self, method, **params):
        response = self.post(method, params, headers={"Mcp-Session-Id": self.session})
        return json.loads(next(sse.texts(response)))

    def call(self, name, **arguments):
        return self.rpc("tools/call", name=name, arguments=arguments)

    def peak_mib(self):
        status = pathlib.Path(f"/proc/{self.first.pid()}/status").read_text(encoding="utf-8")
        return int(re.search(r"VmHWM:\s*(\d+)", status)[1]) >> 10
