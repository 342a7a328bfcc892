"""A minimal client for payload_server.py."""

import contextlib
import http.client
import http.server
import itertools
import json
import pathlib
import sys

import outcomes
from lab import server_path
from mcp import PORT
from outcomes import Reply

MB = 1000000
IDS = itertools.count(1)


def payload_server(**settings):
    return {
        "command": sys.executable,
        "args": ["-BS", server_path("payload_server.py")],
        **settings,
    }


class Ledger:
    """The executions of `write` and the responses to it, for outcomes.py."""

    def __init__(self, lab):
        self.path = pathlib.Path(lab.directory, "effects.txt")
        self.path.touch()
        self.replies = {}

    def arguments(self, tool):
        """Return the additional arguments of a new call."""
        return {"ledger": str(self.path), "tag": str(next(IDS))} if tool.endswith("write") else {}

    def read(self, arguments, response):
        """Read the HTTP response to the call with these arguments, and return its Reply."""
        reply = Reply.from_http(response.status, response.read())
        if arguments:
            self.replies[arguments["tag"]] = (
                Reply(ok=True) if reply.ok else reply
            )  # results are large
        return reply

    def check(self):
        outcomes.check_all(self.replies, self.path.read_text(encoding="utf-8").split())


def send(node, verb, path, body=None, headers=None):
    """Send a request and return its connection."""
    connection = http.client.HTTPConnection(node.lab.fabric.address(node.host), PORT, timeout=60)
    connection.request(verb, path, body, {"Content-Type": "application/json", **(headers or {})})
    return connection


def post(node, session, method, params, path="/mcp"):
    body = json.dumps({"jsonrpc": "2.0", "id": next(IDS), "method": method, "params": params})
    return send(node, "POST", path, body, {"Mcp-Session-Id": session} if session else None)


def finish(connection):
    """Return the whole response body as text."""
    with contextlib.closing(connection):
        return connection.getresponse().read().decode()


def initialize(node, version="2024-11-05", **params):
    """Return the ID of a new session, or None, and the response body. The default version cannot
    resume, so its read-only calls end with their connections."""
    with contextlib.closing(
        post(node, None, "initialize", {"protocolVersion": version, "capabilities": {}, **params})
    ) as c:
        response = c.getresponse()
        return response.getheader("Mcp-Session-Id"), response.read().decode()


def call(node, session, name, **arguments):
    return post(node, session, "tools/call", {"name": name, "arguments": arguments})
