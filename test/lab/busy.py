"""Clients that make tagged calls to busy_server.py, so that each result and effect can be traced to its call."""

import collections
import contextlib
import http.client
import itertools
import json
import os
import threading

from lab import WAIT_TIMEOUT_S, Log, server_path, wait_until
from mcp import PORT
from team import SESSIONLESS


def upstream(**settings):
    return {"command": "python3", "args": [server_path("busy_server.py")], **settings}


def effects(lab):
    """Return how often `write` has run with each tag."""
    return collections.Counter(Log(os.path.join(lab.directory, "effects.txt")).text().split())


def serialize(message):
    return json.dumps(message, separators=(",", ":"))


def outcome(body):
    """Return the text of the tool result in a JSON or SSE body, or the body if it has none."""
    with contextlib.suppress(ValueError, LookupError):
        return json.loads((b"\n" + body).rsplit(b"\ndata: ", 1)[-1])["result"]["content"][0][
            "text"
        ].rstrip()
    return repr(body[-400:])


class Caller:
    """A client of one protocol version. Any number of threads may use it, each with any node."""

    def __init__(self, node, version, path="/mcp", key=None):
        self.version, self.path = version, path
        self.ids = itertools.count(1)
        self.headers = {
            "Content-Type": "application/json",
            "Accept": "application/json, text/event-stream",
            "Mcp-Protocol-Version": version,
            **({"Authorization": f"Bearer {key}"} if key else {}),
        }
        if version != SESSIONLESS:
            response = self.open(
                node, self.message("initialize", protocolVersion=version, capabilities={})
            )
            assert response.status == 200, response.read()
            self.headers["Mcp-Session-Id"] = response.getheader("Mcp-Session-Id")

    def message(self, method, /, **params):
        if self.version == SESSIONLESS:
            params["_meta"] = {
                "io.modelcontextprotocol/protocolVersion": SESSIONLESS,
                "io.modelcontextprotocol/clientCapabilities": {},
            }
        return {"jsonrpc": "2.0", "id": next(self.ids), "method": method, "params": params}

    def open(self, node, message=None, headers=None):
        """Send a message, or a GET without one. Return the response, whose body has not been read."""
        headers = {**self.headers, **(headers or {})}
        if self.version == SESSIONLESS:
            headers["Mcp-Method"] = message["method"]
            if "name" in message["params"]:
                headers["Mcp-Name"] = message["params"]["name"]
        connection = node.lab.connect(node.lab.fabric.address(node.host), PORT)
        connection.request(
            "POST" if message else "GET", self.path, message and serialize(message), headers
        )
        return connection.getresponse()

    def send(self, node, message, key=None):
        """Send a message with an optional Idempotency-Key. Return the HTTP status and the outcome()."""
        with self.open(node, message, key and {"Idempotency-Key": key}) as response:
            return response.status, outcome(response.read())


class Subscriber(Caller):
    """A session whose instance runs on `node`, and which subscribes to `count` of its resources."""

    def __init__(self, node, count, **options):
        super().__init__(node, "2025-11-25", **options)
        self.node = node
        self.uris = {f"busy://{number}" for number in range(count)}
        self.update(0)
        for uri in self.uris:
            response = self.open(node, self.message("resources/subscribe", uri=uri)).read()
            assert b'"result"' in response, response

    def update(self, rounds=1):
        message = self.message(
            "tools/call", name="update", arguments={"tag": "done", "rounds": rounds}
        )
        assert self.send(self.node, message) == (200, "done")

    def listen(self, node):
        """Open a stream. Return a set that collects the updated URIs and the methods of other notifications."""
        received = set()

        def read(stream):
            with contextlib.suppress(OSError, http.client.HTTPException):
                for line in stream:
                    if line.startswith(b"data: {"):
                        message = json.loads(line[6:])
                        received.add(message.get("params", {}).get("uri", message["method"]))

        threading.Thread(target=read, args=(self.open(node),), daemon=True).start()
        return received

    def wait_updated(self, *streams):
        """Wait until each result of listen() has all URIs, and empty it."""
        wait_until(
            lambda: all(self.uris <= received for received in streams),
            WAIT_TIMEOUT_S,
            "all updates arrive",
        )
        for received in streams:
            received -= self.uris
