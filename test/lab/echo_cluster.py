"""A cluster in front of echo_server.py, and a client that chooses the entry node of each call."""

import itertools
import json
import os
import re
import socket
import sys

from lab import WAIT_TIMEOUT_S, Lab, server_path
from mcp import PORT

SERVER = [sys.executable, server_path("echo_server.py")]
VERSION = "2025-11-25"


class Unavailable(AssertionError):
    """A node responded with 503, or ended a stream for the client to resume elsewhere."""


class EchoCluster(Lab):
    """Nodes, by default on loopback addresses, with one upstream process per session."""

    def __init__(self, n_nodes=3, mode="loopback", **settings):
        super().__init__(n_nodes, mode=mode, **settings)
        path = self.settings["ERLMCP_MCP_SERVERS_FILE"] = os.path.join(
            self.directory, "servers.json"
        )
        with open(path, "w", encoding="utf-8") as file:
            json.dump(
                {"mcpServers": {"echo": {"command": SERVER[0], "args": SERVER[1:], "prefix": ""}}},
                file,
            )

    def start(self):
        super().start()
        self.wait_listed("echo")


class Connection:
    """A keep-alive HTTP connection. http.client would cost as much CPU time as the call itself."""

    def __init__(self, address):
        self.socket = socket.create_connection((address, PORT), WAIT_TIMEOUT_S)
        self.socket.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
        self.reader = self.socket.makefile("rb")
        self.head = (
            f"POST /mcp HTTP/1.1\r\nHost: {address}:{PORT}\r\nContent-Type: application/json\r\n"
            f"Accept: application/json, text/event-stream\r\nMcp-Protocol-Version: {VERSION}\r\n"
        )

    def post(self, body, session_id):
        """Return the response's headers and body. Fails unless the status is 200."""
        session = f"Mcp-Session-Id: {session_id}\r\n" if session_id else ""
        self.socket.sendall(
            f"{self.head}{session}Content-Length: {len(body)}\r\n\r\n{body}".encode()
        )
        status = self.reader.readline()
        headers = {}
        while line := self.reader.readline().strip():
            name, _, value = line.decode().partition(": ")
            headers[name.lower()] = value
        content = self.reader.read(int(headers.get("content-length", 0)))
        if "transfer-encoding" in headers:
            while chunk := self.reader.read(int(self.reader.readline(), 16) + 2)[:-2]:
                content += chunk
        if b" 503 " in status:
            raise Unavailable(content)
        assert b" 200 " in status, (status, content)
        return headers, content

    def close(self):
        self.reader.close()
        self.socket.close()


class Client:
    """Builds requests and checks results. Subclasses provide exchange()."""

    def __init__(self):
        self.ids = itertools.count(1)

    def request(self, method, **params):
        return json.loads(
            self.exchange(
                json.dumps(
                    {"jsonrpc": "2.0", "id": next(self.ids), "method": method, "params": params}
                )
            )
        )

    def initialize(self):
        self.request(
            "initialize",
            protocolVersion=VERSION,
            capabilities={},
            clientInfo={"name": "latency", "version": "1"},
        )

    def call(self, tool, size=100):
        response = self.request("tools/call", name=tool, arguments={"size": size})
        assert response.get("result") == {"content": [{"type": "text", "text": "x" * size}]}, str(
            response
        )[:300]


class Session(Client):
    """A session whose upstream process runs on `owner`. Calls rotate over the nodes in `entries`."""

    def __init__(self, owner, entries):
        super().__init__()
        self.connections = {
            node: Connection(node.lab.fabric.address(node.host)) for node in owner.lab.nodes
        }
        self.session_id = None
        self.route([owner])
        self.initialize()
        self.call("read")  # The first call places the process on its entry node.
        self.route(entries)

    def route(self, entries):
        self.entries = itertools.cycle(entries)

    def exchange(self, request):
        headers, content = self.connections[next(self.entries)].post(request, self.session_id)
        self.session_id = self.session_id or headers["mcp-session-id"]
        if re.search(rb"retry: \d+\ndata: \n\n$", content):
            raise Unavailable(content)
        return content.rsplit(b"data: ", 1)[-1]

    def close(self):
        for connection in self.connections.values():
            connection.close()
