"""A cluster in front of echo_server.py, and a client that chooses the entry node of each call."""

import itertools
import json
import os
import re
import socket
import sys

import sse
from lab import WAIT_TIMEOUT_S, Lab, server_path
from mcp import PORT
from mcp_client import SESSION, ClientState, header_lines

SERVER = [sys.executable, server_path("echo_server.py")]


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
        self.head = f"POST /mcp HTTP/1.1\r\nHost: {address}:{PORT}\r\n"

    def post(self, body, headers):
        """Return the response's headers and body. Fails unless the status is 200."""
        fields = "\r\n".join(header_lines(headers))
        self.socket.sendall(
            f"{self.head}{fields}\r\nContent-Length: {len(body)}\r\n\r\n{body}".encode()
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


class Session(ClientState):
    """A session whose upstream process runs on `owner`. Calls rotate over the nodes in `entries`."""

    def __init__(self, owner, entries):
        super().__init__(SESSION, application="latency")
        self.connections = {
            node: Connection(node.lab.fabric.address(node.host)) for node in owner.lab.nodes
        }
        self.route([owner])
        self.exchange(self.hello())
        self.call("read")  # The first call places the process on its entry node.
        self.route(entries)

    def route(self, entries):
        self.entries = itertools.cycle(entries)

    def exchange(self, message):
        headers, content = self.connections[next(self.entries)].post(
            json.dumps(message), self.headers
        )
        if message["method"] == "initialize":
            assert "mcp-session-id" in headers
            self.join(headers)
        if re.search(rb"retry: \d+\ndata: \n\n$", content):
            raise Unavailable(content)
        return sse.last_message(content)

    def request(self, method, **params):
        return self.exchange(self.message(method, **params))

    def call(self, tool, size=100):
        response = self.request("tools/call", name=tool, arguments={"size": size})
        expected = {"content": [{"type": "text", "text": "x" * size}]}
        assert response.get("result") == expected, str(response)[:300]

    def close(self):
        for connection in self.connections.values():
            connection.close()
