"""The headers, connections and errors of requests to HTTP upstreams."""

import concurrent.futures
import json
import re
import socket
import struct
import threading

import pytest

import sse
import team
from gateway import Gateway
from http_upstream import Handler, HttpUpstream
from lab import wait_until
from mcp_client import SESSIONLESS

TARGET = {"type": "object", "properties": {"team": {"type": "string", "x-mcp-header": "team"}}}
SCHEMA = {
    "type": "object",
    "properties": {"repo": {"type": "string", "x-mcp-header": "repo"}, "target": TARGET},
}
EVENTS = [
    {"name": "tick", "delivery": ["webhook", "push", "poll"], "description": "Each second"},
    {"name": "alarm", "delivery": ["push"]},
]
POOLED = 16


class StrictHandler(Handler):
    """Serves both generations without sessions, and resets the connections in the server's `stale`."""

    def do_POST(self):
        server = self.server
        message = json.loads(self.rfile.read(int(self.headers["Content-Length"])))
        method, arguments = message["method"], message.get("params", {}).get("arguments", {})
        server.received.append((method, self.headers))
        if self.connection in server.stale or method == "lost/response":
            self.connection.setsockopt(socket.SOL_SOCKET, socket.SO_LINGER, struct.pack("ii", 1, 0))
            self.rfile.close()
            self.connection.close()
            self.close_connection = True
            return
        if method == "tools/list":
            server.may_list.wait(60)
        if "gather" in arguments:
            server.barrier.wait(60)
        result = {
            "initialize": {"protocolVersion": "2025-11-25", "capabilities": {"tools": {}}},
            "server/discover": {
                "supportedVersions": [SESSIONLESS],
                "capabilities": {"tools": {}},
            },
            "tools/list": {
                "tools": [
                    {
                        "name": name,
                        "inputSchema": SCHEMA,
                        "annotations": {"readOnlyHint": name == "read"},
                    }
                    for name in ("read", "write")
                ]
            },
            "tools/call": {
                "content": [{"type": "text", "text": self.headers.get("Mcp-Param-repo", "none")}]
            },
            "events/list": {"events": EVENTS, "nextCursor": "2"},
        }.get(method)
        if "firewall" in arguments:
            self.respond(403, b"\n<html>Request blocked</html>")
        elif "id" not in message:
            self.respond(202)
        elif "private" in arguments:
            self.respond(401, WWW_Authenticate=f'Bearer resource_metadata="{server.url}"')
        elif result:
            self.answer(message, result)
        else:
            self.respond(
                404,
                {
                    "jsonrpc": "2.0",
                    "id": message["id"],
                    "error": {"code": -32601, "message": "no such method"},
                },
            )


@pytest.fixture(name="server")
def server_fixture():
    with HttpUpstream() as server:
        server.RequestHandlerClass = StrictHandler
        server.stale, server.may_list, server.barrier = (
            [],
            threading.Event(),
            threading.Barrier(POOLED),
        )
        server.may_list.set()
        yield server


def test_first_call_mirrors_arguments(server):
    """a new instance sends Mcp-Param headers before its own list has arrived"""
    with Gateway(up={"url": server.url}) as lab:
        lab.serve("up")
        server.may_list.clear()
        for name in "alice", "bob", "carol":
            assert team.User(lab.nodes[0], name).initialize().call("up_write", repo=name) == name


def test_requests_of_2026_07_28(server):
    """empty and nested arguments and polls have their headers, and only polling is offered for events"""
    with Gateway(up={"url": server.url}) as lab:
        alice = team.User(lab.serve("up").nodes[0], "alice")
        client = team.User(lab.nodes[0], "bob").at(path="/mcp/up").initialize()

        def sent(method):
            return [headers for name, headers in server.received if name == method][-1]

        client.call("write", repo="", target={"team": "core"})
        assert sent("tools/call")["Mcp-Param-repo"] == "=?base64??="
        assert sent("tools/call")["Mcp-Param-team"] == "core"

        def check(arguments, **headers):
            message = alice.prepare("tools/call", name="up_write", arguments=arguments)
            marks = {f"Mcp-Param-{name}": value for name, value in headers.items()}
            response = alice.send("POST", message, headers={**alice.headers_for(message), **marks})
            return sse.last_message(response).get("error", {}).get("code")

        assert (
            check({"repo": "", "target": {"team": "core"}}, repo="=?base64??=", team="core") is None
        )
        assert check({"repo": None, "target": None}) is None
        assert check({"target": {"team": "core"}}, team="other") == -32020
        assert check({"target": {"team": "core"}}) == -32020

        client.post("events/poll", name="tick").read()
        assert sent("events/poll")["Mcp-Name"] == "tick"
        listed = client.request("events/list")["result"]
        assert listed == {"events": [{**EVENTS[0], "delivery": ["poll"]}], "nextCursor": "2"}

        blocked = client.call("write", firewall=True)
        assert "HTTP 403: the response is a web page, so a firewall" in blocked
        assert "credentials" not in blocked


class StringIdHandler(StrictHandler):
    def answer(self, message, result):
        super().answer({**message, "id": str(message["id"])}, result)


def test_ids_as_strings(server):
    """a server that answers the request 1 with the ID "1" works, as it does on stdio"""
    server.RequestHandlerClass = StringIdHandler
    with Gateway(up={"url": server.url}) as lab:
        alice = team.User(lab.serve("up").nodes[0], "alice").initialize()
        assert alice.call("up_write", repo="docs") == "docs"


class OverlapHandler(StrictHandler):
    """Once a second call has arrived, the first one logs. The second waits for the test."""

    def answer(self, message, result):
        order = message.get("params", {}).get("arguments", {}).get("order")
        if order == "second":
            self.server.has_second.set()
            self.server.may_end.wait(60)
        if order != "first":
            super().answer(message, result)
            return
        self.server.has_first.set()
        self.server.has_second.wait(60)
        events = [
            {"method": "notifications/message", "params": {"level": "error", "data": "mine"}},
            {"id": message["id"], "result": result},
        ]
        body = "".join(f"data: {json.dumps({'jsonrpc': '2.0', **each})}\n\n" for each in events)
        self.respond(200, body.encode(), **{"Content-Type": "text/event-stream"})


def test_log_stays_with_its_call(server):
    """a log message in the response to an older call does not move to the session's newest one"""
    server.RequestHandlerClass = OverlapHandler
    server.has_first, server.has_second, server.may_end = (threading.Event() for _ in range(3))
    with Gateway(up={"url": server.url}) as lab, concurrent.futures.ThreadPoolExecutor() as pool:
        client = team.User(lab.serve("up").nodes[0], "alice").initialize()

        def logs_of(order):
            response = client.post("tools/call", name="up_read", arguments={"order": order})
            *logs, last = sse.messages(response)
            assert last["result"]["content"][0]["text"] == "none"
            return [log["params"]["data"] for log in logs]

        first = pool.submit(logs_of, "first")
        assert server.has_first.wait(60)
        second = pool.submit(logs_of, "second")
        concurrent.futures.wait([first])
        server.may_end.set()
        assert first.result() == ["mine"]
        assert second.result() == []


def test_configured_headers(server):
    """every header is sent once, and those of the protocol are reported and ignored"""
    reserved = [
        "mcp-protocol-VERSION",
        "accept",
        "Content-Type",
        "Content-Length",
        "Mcp-Session-Id",
        "MCP-Method",
        "Mcp-Name",
        "Mcp-Param-repo",
        "Last-Event-ID",
    ]
    kept = {"user-agent": "mine", "Mcp-Api-Key": "key", "X-Team": "a"}
    with Gateway(
        up={"url": server.url, "headers": {**dict.fromkeys(reserved, "1"), **kept, "x-team": "b"}}
    ) as lab:
        assert (
            team.User(lab.serve("up").nodes[0], "alice").initialize().call("up_read", repo="r")
            == "r"
        )
        report = lab.nodes[0].run("erlmcp", "validate")
        assert all(
            f'ignoring "{name}"' in report.stdout + report.stderr for name in reserved
        ), report
    for _, headers in server.received:
        assert (
            len(headers) == len({name.lower() for name in headers}) and "1" not in headers.values()
        )
        assert {name: headers[name] for name in kept} == kept


def test_reset_connections(server):
    """when all pooled connections are reset, handshakes and read-only calls are resent, and a mutating call is not"""
    with Gateway(up={"url": server.url}) as lab, concurrent.futures.ThreadPoolExecutor(
        POOLED
    ) as pool:
        alice = team.User(lab.serve("up").nodes[0], "alice").initialize()

        def fill_and_reset():
            server.stale = []
            assert set(pool.map(lambda _: alice.call("up_read", gather=True), range(POOLED))) == {
                "none"
            }
            server.stale = list(server.connections)
            server.received.clear()

        fill_and_reset()
        assert alice.call("up_read", repo="r") == "r"
        fill_and_reset()
        assert team.User(lab.nodes[0], "bob").initialize().call("up_read", repo="r") == "r"
        fill_and_reset()
        assert "Outcome unknown" in alice.call("up_write") and server.times("tools/call") == 1


def test_unknown_methods(server):
    """/mcp/NAME keeps the status of an unknown method, and sends such a request only once"""
    with Gateway(up={"url": server.url}) as lab:
        alice = team.User(lab.serve("up").nodes[0], "alice")

        def post(method):
            return alice.at(path="/mcp/up").post(method)

        response = post("no/such")
        assert (response.status, sse.last_message(response)["error"]["code"]) == (404, -32601)
        assert (
            b"Outcome unknown" in post("lost/response").read()
            and server.times("lost/response") == 1
        )


def test_event_subscriptions_are_refused(server):
    """a webhook subscription or an event stream does not reach the upstream, but a poll for events does"""
    with Gateway(up={"url": server.url}) as lab:
        alice = team.User(lab.serve("up").nodes[0], "alice")
        for client in (alice.at(path="/mcp/up"), alice.at(path="/mcp/up").initialize()):
            for method in ("events/subscribe", "Events/Subscribe", "events/stream"):
                error = sse.last_message(client.post(method))["error"]
                assert "refuses webhook subscriptions" in error["message"]
                assert server.times(method) == 0
            polls = server.times("events/poll")
            client.post("events/poll").read()
            assert server.times("events/poll") > polls


def test_login_only_for_calls(server):
    """the error of a server that lists its tools to anyone names the setting that requires a login"""
    with Gateway(up={"url": server.url}) as lab:
        assert '"oauth": {}' in team.User(lab.serve("up").nodes[0], "alice").call(
            "up_read", private=True
        )


def test_rejected_call_counts_once():
    """a call that each node tries in turn, because of HTTP 401, is one failure in the totals"""
    with HttpUpstream() as server, HttpUpstream() as other, Gateway(
        3,
        up={"url": server.url},
        **{f"other{i}": {"url": other.url} for i in range(10)},  # enough for a table of totals
    ) as lab:
        node = lab.serve("up").nodes[0]
        server.secret = "changed"
        assert "HTTP 401" in team.User(node, "alice").initialize().call("up_read")

        def attempts():
            upstreams = [up for one in lab.nodes for up in one.status()["upstreams"]]
            return sum(up["recent_failures"] for up in upstreams)

        def shows_one_failure():
            return re.search(r"^up .* 1 +1$", node.admin("upstreams", code=None).stdout, re.M)

        wait_until(lambda: attempts() > 1, 60, "several nodes have tried the call")
        wait_until(shows_one_failure, 60, "the totals have one call and one failure")
