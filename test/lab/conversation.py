"""MCP clients that send JSON as text and record every message as received, for differential tests."""

import itertools
import json
import queue
import subprocess
import threading
import urllib.parse

import sse
from mcp_client import INITIALIZED, SESSION, SESSIONLESS, ClientState, McpClient

TIMEOUT_S = 90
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

    def __init__(self, client):
        self.client = client
        self.version, self.capabilities, self.ids = client.version, client.capabilities, client.ids
        self.provide_input = (
            default_input  # answers a server's request with a result or error member
        )
        if self.version != SESSIONLESS:
            self.transcript(json.dumps(client.hello()))
            self.notify(json.dumps(INITIALIZED))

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
        request = self.client.message(method, **params)
        return loads(self.transcript(json.dumps(request))[-1])

    def __enter__(self):
        return self

    def __exit__(self, *_):
        self.close()


class Direct(Conversation):
    """A conversation with a stdio server. Like the official clients, it skips lines that are not JSON."""

    def __init__(self, command, version=SESSION, capabilities=CAPABILITIES, **settings):
        self.process = subprocess.Popen(
            command,
            stdin=subprocess.PIPE,
            stdout=subprocess.PIPE,
            stderr=subprocess.DEVNULL,
            **settings,
        )
        self.lines = queue.Queue()
        threading.Thread(target=self.read, daemon=True).start()
        super().__init__(ClientState(version, capabilities=capabilities, application="test"))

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

    def __init__(self, urls, version=SESSION, capabilities=CAPABILITIES, key=None):
        self.urls = itertools.cycle(map(urllib.parse.urlsplit, urls))
        client = McpClient("", version, key, capabilities=capabilities, application="test")
        client.timeout_s = TIMEOUT_S
        super().__init__(client)

    def send(self, verb, text=None):
        headers = self.client.headers_for(loads(text)) if self.version == SESSIONLESS else {}
        url = next(self.urls)
        response = self.client.at(url.netloc).send(verb, text, url.path, headers)
        if response.getheader("Mcp-Session-Id"):
            self.client.join(response.headers)
        return response

    def notify(self, text):
        with self.send("POST", text) as response:
            assert response.status == 202, response.read()

    def exchange(self, text):
        with self.send("POST", text) as response:
            yield from sse.texts(response, TIMEOUT_S)

    def close(self):
        if "Mcp-Session-Id" in self.client.headers:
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
