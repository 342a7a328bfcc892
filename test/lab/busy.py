"""Clients that make tagged calls to busy_server.py, so that each result and effect can be traced to its call."""

import collections
import contextlib
import http.client
import json
import os
import threading

import sse
from lab import WAIT_TIMEOUT_S, Log, server_path, wait_until
from mcp_client import SESSION, SESSIONLESS
from team import NodeClient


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
        return sse.last_message(body)["result"]["content"][0]["text"].rstrip()
    return repr(body[-400:])


class Caller:
    """A client of one protocol version. Any number of threads may use it, each with any node."""

    def __init__(self, node, version, path="/mcp", key=None):
        self.client = NodeClient(node, version, key, path)
        self.version, self.headers, self.message = version, self.client.headers, self.client.prepare
        if version != SESSIONLESS:
            self.client.initialize()

    def open(self, node, message=None, headers=None):
        """Send a message, or a GET without one. Return the response, whose body has not been read."""
        if not message:
            return self.client.at(node).send("GET", headers=headers)
        headers = self.client.headers_for(message) | (headers or {})
        return self.client.at(node).send("POST", serialize(message), headers=headers)

    def send(self, node, message, key=None):
        """Send a message with an optional Idempotency-Key. Return the HTTP status and the outcome()."""
        with self.open(node, message, key and {"Idempotency-Key": key}) as response:
            return response.status, outcome(response.read())


class Subscriber(Caller):
    """A session whose instance runs on `node`, and which subscribes to `count` of its resources."""

    def __init__(self, node, count, **options):
        super().__init__(node, SESSION, **options)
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
        # A new stream starts with a notification for each subscription, which proves no delivery.
        opening = set(self.uris) if node.release == "erlmcp" else set()

        def read(stream):
            with contextlib.suppress(OSError, http.client.HTTPException):
                for message in sse.messages(stream):
                    subject = message.get("params", {}).get("uri", message["method"])
                    if subject in opening:
                        opening.remove(subject)
                    else:
                        received.add(subject)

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
