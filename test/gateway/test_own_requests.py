"""The gateway's own requests do not break an upstream, and a refusal of one is not final."""

import json
import queue
import sys

import pytest

import sse
import team
from gateway import Gateway
from http_upstream import Handler, HttpUpstream
from lab import WAIT_TIMEOUT_S, server_path, wait_until

STATES = ["user", "shared", "cluster"]
URI = "memo://a"
CAPABILITIES = {"tools": {"listChanged": True}, "resources": {"subscribe": True}}


def wait_listed(client, name):
    wait_until(
        lambda: name in [tool["name"] for tool in client.request("tools/list")["result"]["tools"]],
        2 * WAIT_TIMEOUT_S,
        f"{name} is listed",
    )


def test_serial_dual_server():
    """a stdio server that blocks on subscriptions/listen keeps working, and its changes arrive"""
    server = {"command": sys.executable, "args": [server_path("serial_dual_server.py")]}
    with Gateway(**{state: {**server, "state": state, "timeout": 10} for state in STATES}) as lab:
        lab.settings.update(team.SETTINGS)
        sessionless = team.User(lab.serve(*STATES).nodes[0], "alice")
        clients = [sessionless, team.User(lab.nodes[0], "bob").initialize()]
        for state in STATES:
            for number, client in enumerate(clients):
                assert client.call(f"{state}_work", add=f"new{number}") == "worked"
                wait_listed(client, f"{state}_new{number}")


class DualHandler(Handler):
    """A dual server without sessions. Its proxy refuses the methods in the server's `refused`."""

    def do_POST(self):
        message = json.loads(self.rfile.read(int(self.headers["Content-Length"])))
        method, server = message["method"], self.server
        is_refused = method in server.refused
        server.received.append((f"refused {method}" if is_refused else method, {}))
        if is_refused:
            error = {"code": -32000, "message": "try again later"}
            self.respond(503, {"jsonrpc": "2.0", "id": message["id"], "error": error})
        elif "id" not in message:
            self.respond(202)
        elif method == "subscriptions/listen":
            self.listen(message["params"]["notifications"])
        else:
            self.answer(message, self.result_of(method))

    def result_of(self, method):
        tools = [{"name": name, "inputSchema": {"type": "object"}} for name in self.server.tools]
        return {
            "initialize": {"protocolVersion": "2025-11-25", "capabilities": CAPABILITIES},
            "server/discover": {"supportedVersions": ["2026-07-28"], "capabilities": CAPABILITIES},
            "tools/list": {"tools": tools},
            "resources/list": {"resources": [{"uri": URI, "name": "a"}]},
        }.get(method, {})

    def listen(self, wanted):
        """Announce an update of each resource, and stay open until the test ends the stream."""
        ended = queue.Queue()
        self.server.streams.append(ended)
        self.close_connection = True
        self.send_response(200)
        self.send_header("Content-Type", "text/event-stream")
        self.end_headers()
        self.notify("subscriptions/acknowledged", notifications=wanted)
        for uri in wanted["resourceSubscriptions"]:
            self.notify("resources/updated", uri=uri)
        ended.get()

    def notify(self, name, **params):
        message = {"jsonrpc": "2.0", "method": f"notifications/{name}", "params": params}
        self.wfile.write(f"data: {json.dumps(message)}\n\n".encode())


@pytest.fixture(name="web")
def dual_server():
    with HttpUpstream() as web:
        web.RequestHandlerClass = DualHandler
        web.tools, web.refused, web.streams = ["old"], set(), []
        yield web


def test_subscription_survives_a_deployment(web):
    """after a proxy has refused subscriptions/listen, updates and the new tools arrive"""
    with Gateway(web={"url": web.url, "state": "shared"}) as lab:
        lab.settings.update(team.SETTINGS)
        alice = team.User(lab.serve("web").nodes[0], "alice").initialize()
        stream = alice.send("GET")
        methods = (message.get("method") for message in sse.messages(stream, 2 * WAIT_TIMEOUT_S))
        alice.request("resources/subscribe", uri=URI)
        assert "notifications/resources/updated" in methods

        web.refused = {"subscriptions/listen"}
        for ended in web.streams:
            ended.put(None)
        # The transport repeats a request for three seconds, at most seven times.
        wait_until(
            lambda: web.times("refused subscriptions/listen") > 7,
            WAIT_TIMEOUT_S,
            "the request is sent again after it has failed",
        )
        web.tools, web.refused = ["new"], set()
        assert "notifications/resources/updated" in methods
        wait_listed(alice, "web_new")


@pytest.mark.thorough
def test_refused_discovery_is_repeated(web):
    """a server whose outage begins during the handshake is later found to be dual"""
    web.refused = {"server/discover", "resources/list"}
    with Gateway(web={"url": web.url, "state": "shared"}) as lab:
        lab.serve("web")
        web.refused = {"resources/list"}  # a failed list is retried sooner than it would expire
        wait_until(lambda: web.streams, 2 * WAIT_TIMEOUT_S, "the gateway listens for changes")
