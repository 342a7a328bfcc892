"""`erlmcp serve` and an HTTP client for the tests of client isolation."""

import contextlib
import http.client
import itertools
import json
import os
import pathlib
import re
import subprocess
import tempfile
from urllib.parse import urlsplit

from gateway import ERLMCP
from lab import TOP, wait_until

SESSION, SESSIONLESS = "2025-11-25", "2026-07-28"
CLIENT_INFO = {"name": "same-application", "version": "1"}
CAPABILITIES = {"elicitation": {}}
META = {
    f"io.modelcontextprotocol/{key}": value
    for key, value in {
        "protocolVersion": SESSIONLESS,
        "clientInfo": CLIENT_INFO,
        "clientCapabilities": CAPABILITIES,
        "logLevel": "debug",
    }.items()
}
AGENTS = os.path.join(TOP, "test", "agents")
PLAYWRIGHT = os.path.join(AGENTS, "node_modules", "@playwright", "mcp", "cli.js")


class HttpClient:
    """Approves every elicitation with its name, and records elicitations and log messages."""

    def __init__(self, url, version, name="client"):
        self.url, self.version = urlsplit(url), version
        self.approval = {"action": "accept", "content": {"name": name}}
        self.headers = {
            "Content-Type": "application/json",
            "Accept": "application/json, text/event-stream",
            "Mcp-Protocol-Version": version,
        }
        self.ids = itertools.count(1)
        self.last_id = None
        self.received = []
        if version == SESSION:
            with self.request(
                "initialize",
                protocolVersion=version,
                capabilities=CAPABILITIES,
                clientInfo=CLIENT_INFO,
            ) as response:
                self.headers["Mcp-Session-Id"] = response.headers["Mcp-Session-Id"]

    def post(self, headers=None, **message):
        connection = http.client.HTTPConnection(self.url.netloc, timeout=60)
        connection.request(
            "POST",
            self.url.path,
            json.dumps({"jsonrpc": "2.0", **message}),
            {**self.headers, **(headers or {})},
        )
        return connection.getresponse()

    def request(self, method, **params):
        headers = {}
        if self.version == SESSIONLESS:
            params["_meta"] = META
            headers = {"Mcp-Method": method, "Mcp-Name": params.get("name", "")}
        self.last_id = next(self.ids)
        return self.post(headers, id=self.last_id, method=method, params=params)

    def read_result(self, response):
        for line in response:
            line = line.removeprefix(b"data: ")
            message = json.loads(line) if line.startswith(b"{") else {}
            assert "error" not in message, message
            if "result" in message:
                return message["result"]
            if message.get("method") == "notifications/message":
                self.received.append(f"log {message['params']['data']}")
            elif message.get("method") == "elicitation/create":
                self.received.append(f"prompt {message['params']['message']}")
                self.post(id=message["id"], result=self.approval).close()
        raise AssertionError("the response ended without a result")

    def call(self, name, **arguments):
        result = self.read_result(self.request("tools/call", name=name, arguments=arguments))
        if prompts := result.get("inputRequests"):
            self.received += [
                f"prompt {prompt['params']['message']}" for prompt in prompts.values()
            ]
            result = self.read_result(
                self.request(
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
    return (
        client.headers["Mcp-Session-Id"] and b"inputSchema" in client.request("tools/list").read()
    )
