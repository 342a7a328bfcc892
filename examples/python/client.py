"""An MCP client with failover, using only the standard library.

    client.py [URL,URL,URL [TOOL [ARGUMENTS]]]

Connects, lists the tools and calls one. If a node fails, the request is resent to the next node.
The cluster deduplicates it by session and request ID.
"""

import http.client
import json
import sys
import time
from urllib.parse import urlsplit

VERSION = "2025-11-25"
RETRY_TIMEOUT_S = 30  # total across all nodes


class Client:
    """An MCP session, valid on every node."""

    def __init__(self, urls):
        self.urls = [urlsplit(url) for url in urls]
        self.headers = {
            "Content-Type": "application/json",
            "Accept": "application/json, text/event-stream",
        }
        self.last_id = 0
        self.rpc(
            "initialize",
            {
                "protocolVersion": VERSION,
                "capabilities": {},
                "clientInfo": {"name": "example", "version": "1"},
            },
        )
        self.send({"jsonrpc": "2.0", "method": "notifications/initialized"})

    def rpc(self, method, params):
        """Send a request and return the result from the first node that responds."""
        self.last_id += 1
        return self.send({"jsonrpc": "2.0", "id": self.last_id, "method": method, "params": params})

    def send(self, message):
        end = time.monotonic() + RETRY_TIMEOUT_S
        while True:
            try:
                return self.send_once(message)
            except (OSError, http.client.HTTPException) as error:
                if time.monotonic() > end:
                    raise
                print(f"{self.urls[0].netloc}: {error}; trying the next node", file=sys.stderr)
                self.urls.append(self.urls.pop(0))
                time.sleep(0.2)

    def send_once(self, message):
        """Send to the first node in the list. Raise OSError if it is unavailable."""
        connection = http.client.HTTPConnection(
            self.urls[0].hostname, self.urls[0].port, timeout=60
        )
        connection.request("POST", self.urls[0].path, json.dumps(message), self.headers)
        response = connection.getresponse()
        if response.status == 503:
            raise ConnectionError("service unavailable")
        if response.getheader("Mcp-Session-Id"):
            self.headers.update(
                {
                    "Mcp-Session-Id": response.getheader("Mcp-Session-Id"),
                    "Mcp-Protocol-Version": VERSION,
                }
            )
        if "id" not in message:
            return None
        for line in response:  # one line of JSON, or an SSE stream with JSON in its data fields
            text = line.decode().removeprefix("data:").strip()
            payload = json.loads(text) if text.startswith("{") else {}
            if "error" in payload:
                raise RuntimeError(payload["error"]["message"])
            if "result" in payload:
                return payload["result"]
        raise ConnectionError("incomplete response")


def main(
    urls="http://127.0.0.1:8080/mcp", tool="forecast", arguments='{"city": "Bern", "days": 3}'
):
    client = Client(urls.split(","))
    print("tools:", *(entry["name"] for entry in client.rpc("tools/list", {})["tools"]), flush=True)
    result = client.rpc("tools/call", {"name": tool, "arguments": json.loads(arguments)})
    print("result:", result["content"][0]["text"])


if __name__ == "__main__":
    main(*sys.argv[1:])
