"""Users with API keys, for tests.

    with Gateway(3, good=python("good", prefix="")) as lab:
        lab.settings.update(team.SETTINGS)
        node = lab.serve("good").nodes[0]
        alice = team.User(node, "alice", groups="dev").initialize()
        alice.call("remember", word="a")

Sessionless requests need upstreams whose "state" is not per session.
"""

import itertools
import json

from mcp import PORT

SETTINGS = {"ERLMCP_MCP_API_KEYS": "true"}
SESSIONLESS = "2026-07-28"


def create_key(node, user, **options):
    """Return a new key. The options are groups, scopes and expires."""
    return node.admin(
        "key",
        "create",
        "--user",
        user,
        *(word for name, value in options.items() for word in (f"--{name}", value)),
    ).text


def last_message(response):
    """Return the last JSON-RPC message of a JSON or SSE response."""
    return json.loads((b"\n" + response.read()).rsplit(b"\ndata: ", 1)[-1])


class User:
    """A client with its own key. Requests are sessionless until initialize(), and go to self.node."""

    def __init__(self, node, name, key=None, **options):
        self.node = node
        self.name = name
        self.key = key or create_key(node, name, **options)
        self.headers = {
            "Authorization": f"Bearer {self.key}",
            "Content-Type": "application/json",
            "Accept": "application/json, text/event-stream",
        }
        self.ids = itertools.count(1)

    def open_connection(self):
        return self.node.lab.connect(self.node.lab.fabric.address(self.node.host), PORT)

    def send(self, verb, body=None, path="/mcp", headers=None):
        """Send an HTTP request and return the response, whose body has not been read."""
        connection = self.open_connection()
        connection.request(
            verb,
            path,
            None if body is None else json.dumps(body),
            {**self.headers, **(headers or {})},
        )
        return connection.getresponse()

    def message(self, method, /, **params):
        return {"jsonrpc": "2.0", "id": next(self.ids), "method": method, "params": params}

    def post(self, method, /, **params):
        """Send a JSON-RPC request and return the HTTP response."""
        headers = {}
        if "Mcp-Session-Id" not in self.headers and method != "initialize":
            params["_meta"] = {
                "io.modelcontextprotocol/protocolVersion": SESSIONLESS,
                "io.modelcontextprotocol/clientCapabilities": {},
                **params.get("_meta", {}),
            }
            target = params.get("name") or params.get("uri") or params.get("taskId")
            headers = {
                "Mcp-Protocol-Version": SESSIONLESS,
                "Mcp-Method": method,
                **({"Mcp-Name": target} if target else {}),
            }
        return self.send("POST", self.message(method, **params), headers=headers)

    def request(self, method, /, **params):
        """Return the JSON-RPC response, whatever the HTTP status."""
        return last_message(self.post(method, **params))

    def initialize(self, version="2025-11-25", **capabilities):
        """Open a session for the following requests, and return self."""
        response = self.post("initialize", protocolVersion=version, capabilities=capabilities)
        assert response.status == 200, (response.status, response.read())
        self.headers["Mcp-Session-Id"] = response.getheader("Mcp-Session-Id")
        return self

    def call(self, tool, /, **arguments):
        """Call a tool, which must return a result, and return its text."""
        response = self.request("tools/call", name=tool, arguments=arguments)
        assert "result" in response, response
        return response["result"]["content"][0]["text"]
