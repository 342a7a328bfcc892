"""A cluster in front of forwarding_server.py, whose instance runs on a known node."""

import http.client
import os
import pathlib

from gateway import Gateway
from lab import Log, server_path, wait_until
from mcp import PORT
from roaming_client import Call, RoamingClient

SERVER = server_path("forwarding_server.py")
OWNER, ENTRY, THIRD = range(3)
MEGABYTE = 1 << 20


class Cluster(Gateway):
    """Three nodes that offer the tools of forwarding_server.py, or of another upstream."""

    def __init__(self, mode="loopback", upstream=None, **settings):
        self.mode = mode
        super().__init__(
            3, upstream=upstream or {"command": "python3", "args": [SERVER], "prefix": ""}
        )
        self.settings.update(settings, ERLMCP_MCP_ALLOW_ANONYMOUS="true")

    def send(self, node, method, body, headers, path="/mcp"):
        connection = http.client.HTTPConnection(
            self.fabric.address(self.nodes[node].host), PORT, timeout=60
        )
        connection.request(method, path, body, headers)
        return connection.getresponse()

    def client(self, version="2025-11-25"):
        """Return a client whose upstream instance runs on OWNER."""
        self.wait_fully_connected()
        wait_until(
            lambda: all(
                self.send(node, "GET", None, {}, "/readyz").status == 200 for node in range(3)
            ),
            30,
            "all nodes are ready",
        )
        client = RoamingClient(self, version)
        assert (
            text_of(client.listen(OWNER, request(client, OWNER, "read", name="first"))) == "FIRST"
        )
        return client

    def count(self, event):
        return Log(os.path.join(self.directory, "events")).text().split().count(event)

    def wait_event(self, event):
        wait_until(lambda: self.count(event), 30, event)

    def open_gate(self):
        pathlib.Path(self.directory, "open").touch()

    def stored(self, text):
        """Return whether any file of any node contains the text."""
        for path in pathlib.Path(self.directory).glob("*/**/*"):
            try:
                if path.is_file() and text.encode() in path.read_bytes():
                    return True
            except FileNotFoundError:
                pass
        return False


def request(client, node, tool, **arguments):
    return client.request(node, "tools/call", name=tool, arguments=arguments)


def text_of(message):
    """Return the tool's text. A notice of a restarted upstream may follow or precede it."""
    return max((part["text"] for part in message["result"]["content"]), key=len)


def start_gated(lab, client, tool, name, size=0):
    """Start a call through ENTRY that runs until the gate opens."""
    call = Call(lab, client, tool, ENTRY, name=name, size=size, gate="open")
    lab.wait_event(name)
    return call
