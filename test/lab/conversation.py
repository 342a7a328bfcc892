"""MCP clients that send JSON as text and record every message as received, for differential tests."""

import http.client
import itertools
import json
import queue
import subprocess
import threading
import time
import urllib.parse

TIMEOUT_S = 90
SESSIONLESS = "2026-07-28"
META = "io.modelcontextprotocol/"
CAPABILITIES = {"sampling": {}, "elicitation": {}, "roots": {"listChanged": True}}


def loads(text):
    """Parse JSON, keeping numbers that Python cannot hold."""
    return json.loads(text, parse_int=lambda digits: int(digits) if len(digits) < 100 else digits)


def default_input(request):
    if request["method"] == "roots/list":
        return '"result":' + json.dumps({"roots": [{"uri": "file:///here", "name": "here"}]})
    return '"result":' + json.dumps({"action": "accept", "content": {"name": "Ada"}})


class Conversation:
    """A session. Subclasses provide exchange(text), which sends a message and yields incoming lines."""

    def __init__(self, version, capabilities):
        self.version = version
        self.capabilities = capabilities
        self.ids = itertools.count(1)
        self.provide_input = (
            default_input  # answers a server's request with a result or error member
        )
        if version != SESSIONLESS:
            self.request(
                "initialize",
                protocolVersion=version,
                capabilities=capabilities,
                clientInfo={"name": "test", "version": "1"},
            )
            self.notify('{"jsonrpc":"2.0","method":"notifications/initialized"}')

    def transcript(self, text):
        """Send a request or batch. Return the lines received, ending with the last response."""
        sent = loads(text)
        pending = len(sent) if isinstance(sent, list) else 1
        lines = []
        for line in self.exchange(text):
            lines.append(line)
            parsed = loads(line)
            for message in parsed if isinstance(parsed, list) else [parsed]:
                if "method" not in message:
                    pending -= 1
                elif "id" in message:
                    self.notify(
                        '{"jsonrpc":"2.0","id":%s,%s}'
                        % (json.dumps(message["id"]), self.provide_input(message))
                    )
            if pending == 0:
                return lines
        raise AssertionError(f"no response to {text[:200]}; received {str(lines)[:500]}")

    def request(self, method, **params):
        request = {"jsonrpc": "2.0", "id": next(self.ids), "method": method, "params": params}
        return loads(self.transcript(json.dumps(request))[-1])

    def __enter__(self):
        return self

    def __exit__(self, *_):
        self.close()


class Direct(Conversation):
    """A conversation with a stdio server. Like the official clients, it skips lines that are not JSON."""

    def __init__(self, command, version="2025-11-25", capabilities=CAPABILITIES, **settings):
        self.process = subprocess.Popen(
            command,
            stdin=subprocess.PIPE,
            stdout=subprocess.PIPE,
            stderr=subprocess.DEVNULL,
            **settings,
        )
        self.lines = queue.Queue()
        threading.Thread(target=self.read, daemon=True).start()
        super().__init__(version, capabilities)

    def read(self):
        for line in self.process.stdout:
            if line.startswith((b"{", b"[")):
                self.lines.put(line.decode(errors="replace").rstrip("\r\n"))
        self.lines.put(None)

    def notify(self, text):
        self.process.stdin.write(text.replace("\n", "").replace("\r", "").encode() + b"\n")
        self.process.stdin.flush()

    def exchange(self, text):
        self.notify(text)
        return iter(lambda: self.lines.get(timeout=TIMEOUT_S), None)

    def close(self):
        self.process.stdin.close()
        self.process.terminate()
        self.process.wait(timeout=TIMEOUT_S)


class RoundRobin(Conversation):
    """A conversation over Streamable HTTP that sends each message to the next of the given URLs."""

    def __init__(self, urls, version="2025-11-25", capabilities=CAPABILITIES):
        self.urls = itertools.cycle(map(urllib.parse.urlsplit, urls))
        self.headers = {
            "Content-Type": "application/json",
            "Accept": "application/json, text/event-stream",
            "MCP-Protocol-Version": version,
        }
        super().__init__(version, capabilities)

    def send(self, verb, text=None):
        headers = dict(self.headers)
        if self.version == SESSIONLESS:
            message = loads(text)
            name = message["params"].get("name") or message["params"].get("taskId", "")
            headers.update({"Mcp-Method": message["method"], "Mcp-Name": name})
        url = next(self.urls)
        connection = http.client.HTTPConnection(url.netloc, timeout=TIMEOUT_S)
        connection.request(verb, url.path, text and text.encode(), headers)
        response = connection.getresponse()
        if response.getheader("Mcp-Session-Id"):
            self.headers["Mcp-Session-Id"] = response.getheader("Mcp-Session-Id")
        return response

    def notify(self, text):
        with self.send("POST", text) as response:
            assert response.status == 202, response.read()

    def exchange(self, text):
        with self.send("POST", text) as response:
            if "event-stream" not in response.getheader("Content-Type", ""):
                yield response.read().decode()
                return
            deadline = time.monotonic() + TIMEOUT_S
            for line in response:
                assert time.monotonic() < deadline, f"no response to {text[:200]}"
                if line.startswith(b"data:") and line[5:].strip():
                    yield line[5:].strip().decode()

    def close(self):
        if "Mcp-Session-Id" in self.headers:
            self.send("DELETE").close()


def first_difference(expected, actual):
    """Describe where two values start to differ."""
    one, other = str(expected), str(actual)
    at = next((i for i, (a, b) in enumerate(zip(one, other)) if a != b), min(len(one), len(other)))
    return f"direct ...{one[max(0, at - 80):at + 160]!a}\ngateway ...{other[max(0, at - 80):at + 160]!a}"


def assert_same(expected, actual):
    """Compare two dictionaries of observations, by step."""
    different = [
        f"{step}:\n{first_difference(expected[step], actual[step])}"
        for step in expected
        if expected[step] != actual[step]
    ]
    assert not different, f"{len(different)} of {len(expected)} steps differ\n" + "\n".join(
        different[:5]
    )
