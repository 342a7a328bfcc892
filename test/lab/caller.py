"""A small MCP client that resumes broken streams, as the official clients do.

Used by `make run`, which must work without the official SDKs.
"""

import http.client
import json
import time
from urllib.parse import urlsplit

VERSION = "2025-11-25"


class Caller:
    """An MCP session. call() yields (kind, value), where kind is "progress", "lost" or "result"."""

    def __init__(self, url):
        self.url = urlsplit(url)
        self.headers = {
            "Content-Type": "application/json",
            "Accept": "application/json, text/event-stream",
        }
        self.number = 0
        response = self.post(
            "initialize",
            {
                "protocolVersion": VERSION,
                "capabilities": {},
                "clientInfo": {"name": "tour", "version": "1"},
            },
        )
        self.headers["Mcp-Session-Id"] = self.session = response.getheader("Mcp-Session-Id")
        self.headers["Mcp-Protocol-Version"] = VERSION
        response.read()

    def connect(self):
        return http.client.HTTPConnection(self.url.hostname, self.url.port, timeout=60)

    def post(self, method, params):
        self.number += 1
        connection = self.connect()
        connection.request(
            "POST",
            self.url.path,
            json.dumps({"jsonrpc": "2.0", "id": self.number, "method": method, "params": params}),
            self.headers,
        )
        return connection.getresponse()

    def resume(self, last):
        connection = self.connect()
        connection.request("GET", self.url.path, headers={**self.headers, "Last-Event-ID": last})
        return connection.getresponse()

    def call(self, tool, **arguments):
        response = self.post(
            "tools/call", {"name": tool, "arguments": arguments, "_meta": {"progressToken": 1}}
        )
        last, retry_s = None, 1.0
        while True:
            try:
                for line in response:
                    name, _, value = line.decode().rstrip("\n").partition(": ")
                    if name == "id":
                        last = value
                    elif name == "retry":
                        retry_s = int(value) / 1000
                    elif name == "data" and value:
                        message = json.loads(value)
                        if "result" in message:
                            yield "result", message["result"]["content"][0]["text"]
                            return
                        if message["method"] == "notifications/progress":
                            yield "progress", message["params"]["progress"]
            except (OSError, http.client.HTTPException):
                pass
            yield "lost", retry_s
            time.sleep(retry_s)  # from the SSE retry field
            response = self.resume(last)
