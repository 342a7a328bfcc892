"""An MCP client for stdio servers."""

import json
import re
import subprocess

# Those of a spare instance, which can therefore be given to this client.
CAPABILITIES = {
    "sampling": {},
    "elicitation": {},
    "roots": {"listChanged": True},
    "extensions": {
        "io.modelcontextprotocol/ui": {"mimeTypes": ["text/html;profile=mcp-app"]},
        "io.modelcontextprotocol/skills": {},
    },
}


def without_request_id(text):
    """Remove the request ID that ends the gateway's own error messages."""
    return re.sub(r" \(request ID: \S+\)$", "", text)


class StdioClient:
    """Starts a stdio server and initializes a session with it."""

    def __init__(self, *command, **settings):
        self.process = subprocess.Popen(
            command, stdin=subprocess.PIPE, stdout=subprocess.PIPE, text=True, **settings
        )
        self.number = 0
        self.root = "file:///here"  # returned for roots/list
        self.received = []
        self.request(
            "initialize",
            protocolVersion="2025-11-25",
            capabilities=CAPABILITIES,
            clientInfo={"name": "test", "version": "1"},
        )
        self.send(method="notifications/initialized")

    def send(self, **message):
        self.process.stdin.write(json.dumps({"jsonrpc": "2.0", **message}) + "\n")
        self.process.stdin.flush()

    def request(self, method, **params):
        """Send a request and return its response, handling input requests in the meantime."""
        self.number += 1
        self.send(id=self.number, method=method, params=params)
        return self.wait_message(
            lambda message: message.get("id") == self.number and "method" not in message
        )

    def wait_message(self, predicate):
        """Return the first matching message, including those already received."""
        for message in self.received:
            if predicate(message):
                return message
        while True:
            line = self.process.stdout.readline()
            if not line.startswith("{"):
                assert line, "the server closed its standard output"
                continue  # some servers print a banner
            message = json.loads(line)
            self.received.append(message)
            if message.get("method") == "roots/list":
                self.send(id=message["id"], result={"roots": [{"uri": self.root, "name": "here"}]})
            elif "id" in message and "method" in message:
                self.send(id=message["id"], result={"action": "accept", "content": {"name": "Ada"}})
            if predicate(message):
                return message

    def notified(self, what):
        return self.wait_message(lambda message: message.get("method") == f"notifications/{what}")

    def call(self, name, **arguments):
        """Call a tool and return its result text or error, without the request ID."""
        response = self.request("tools/call", name=name, arguments=arguments)
        if "error" in response:
            return without_request_id(response["error"]["message"])
        return "\n".join(without_request_id(part["text"]) for part in response["result"]["content"])

    def close(self):
        self.process.stdin.close()
        self.process.wait(timeout=30)
