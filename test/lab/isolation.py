"""`erlmcp serve` and an HTTP client for the tests of client isolation."""

import contextlib
import os
import pathlib
import re
import subprocess
import tempfile

import sse
from gateway import ERLMCP
from lab import TOP, wait_until
from mcp_client import META, SESSION, McpClient

AGENTS = os.path.join(TOP, "test", "support", "agents")
PLAYWRIGHT = os.path.join(AGENTS, "node_modules", "@playwright", "mcp", "cli.js")


class Application(McpClient):
    """A client with the same clientInfo as all others. Without a session, it asks for all logs."""

    def __init__(self, url, version, capabilities):
        super().__init__(url, version, capabilities=capabilities, application="same-application")
        self.meta[META + "logLevel"] = "debug"


class HttpClient(Application):
    """Approves every elicitation with its name, and records elicitations and log messages."""

    def __init__(self, url, version, name="client"):
        super().__init__(url, version, {"elicitation": {}})
        self.approval = {"action": "accept", "content": {"name": name}}
        self.received = []
        if version == SESSION:
            self.join(self.send_hello().headers)

    def read_result(self, response):
        for message in sse.messages(response):
            assert "error" not in message, message
            if "result" in message:
                return message["result"]
            if message.get("method") == "notifications/message":
                self.received.append(f"log {message['params']['data']}")
            elif message.get("method") == "elicitation/create":
                self.received.append(f"prompt {message['params']['message']}")
                self.respond(message, self.approval).close()
        raise AssertionError("the response ended without a result")

    def call(self, name, **arguments):
        result = self.read_result(self.post("tools/call", name=name, arguments=arguments))
        if prompts := result.get("inputRequests"):
            self.received += [
                f"prompt {prompt['params']['message']}" for prompt in prompts.values()
            ]
            result = self.read_result(
                self.post(
                    "tools/call",
                    name=name,
                    arguments=arguments,
                    requestState=result["requestState"],
                    inputResponses=dict.fromkeys(prompts, self.approval),
                )
            )
        return result["content"][0]["text"]


@contextlib.contextmanager
def serve(*arguments, cwd=None):
    """Run `erlmcp serve` and yield its URL once the upstream's tools are listed."""
    with tempfile.NamedTemporaryFile() as log, subprocess.Popen(
        [ERLMCP, "serve", "--port", "0", *arguments],
        cwd=cwd,
        text=True,
        stdout=subprocess.PIPE,
        stderr=log,
    ) as process:

        def read_log():
            return pathlib.Path(log.name).read_text(encoding="utf-8")

        try:
            url = process.stdout.readline().split()[-1]
            wait_until(
                lambda: re.search(": [0-9]+ tools?, ", read_log()), 120, "the upstream has started"
            )
            wait_until(lambda: lists_tools(url), 30, "the tools are listed")
            yield url
        finally:
            process.terminate()
            print(read_log())


def lists_tools(url):
    client = HttpClient(url, SESSION)
    return client.headers["Mcp-Session-Id"] and b"inputSchema" in client.post("tools/list").read()
