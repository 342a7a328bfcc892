"""HTTP upstreams that lose sessions, compress, set cookies or fail lists. See doc/concepts/isolation.md."""

import contextlib
import gzip
import http.cookies
import json
import os
import re
import uuid
import zlib

import pytest

from gateway import Gateway, rewrite
from http_upstream import Handler, HttpUpstream
from lab import WAIT_TIMEOUT_S, wait_until


class Upstream(HttpUpstream):
    def __init__(self, handler, **settings):
        super().__init__(**settings)
        self.RequestHandlerClass = type("Prompt", (handler,), {"disable_nagle_algorithm": True})
        self.unknown = None  # the status and body for an unknown session
        self.rejection = None  # those for every request
        self.runs = 0
        self.lists_fail = False


class Forgetful(Handler):
    """A call with the argument `crash` runs, and then loses its session."""

    def respond(self, code, value=None, **headers):
        if code == 401:
            value = f"bad token {self.headers['Authorization']}".encode()
        if (
            code == 404
            and not self.server.rejection
            and str(self.server.unknown[0]).startswith("event")
        ):  # the stream stays open
            error = {
                **self.server.unknown[1],
                "id": self.request_id if self.server.unknown[0] == "event" else None,
            }
            self.wfile.write(
                f"HTTP/1.1 200 OK\r\nContent-Type: text/event-stream\r\n\r\ndata: {json.dumps(error)}\n\n".encode()
            )
            return
        super().respond(
            *self.server.rejection or (self.server.unknown if code == 404 else (code, value)),
            **headers,
        )

    def answer(self, message, result, **headers):
        if message["method"] == "tools/list" and self.server.lists_fail:
            self.respond(500, b"the database is down")
        else:
            super().answer(message, result, **headers)

    def call(self, message):
        if message["params"].get("arguments", {}).get("crash"):
            self.server.runs += 1
            del self.server.sessions[self.headers["Mcp-Session-Id"]]
            self.respond(404)
        else:
            super().call(message)


class Compressing(Handler):
    """Compresses whatever the request accepts. A call's `word` selects the kind of response."""

    def respond(self, code, value=None, **headers):
        assert self.headers["Accept-Encoding"] == "identity"
        super().respond(
            code,
            value and gzip.compress(json.dumps(value).encode()),
            Content_Encoding="gzip",
            **headers,
        )

    def call(self, message):
        word = message["params"].get("arguments", {}).get("word")
        if word == "bomb":
            Handler.respond(
                self,
                200,
                gzip.compress(gzip.compress(b" " * (40 << 20), 1)),
                Content_Encoding="gzip, gzip",
            )
        elif word in ("utf-8", "none", "identity, binary"):
            result = {"content": [{"type": "text", "text": word}]}
            Handler.respond(
                self,
                200,
                {"jsonrpc": "2.0", "id": message["id"], "result": result},
                Content_Encoding=word,
            )
        elif word == "stream":  # it stays open, and exceeds the output budget
            self.wfile.write(
                b"HTTP/1.1 200 OK\r\nContent-Type: text/event-stream\r\nContent-Encoding: deflate\r\n\r\n"
            )
            stream = zlib.compressobj()
            log = {
                "method": "notifications/message",
                "params": {"level": "debug", "data": os.urandom(30000).hex()},
            }
            for event in *[log] * 30, {
                "id": message["id"],
                "result": {"content": [{"type": "text", "text": "streamed"}]},
            }:
                text = f"data: {json.dumps({'jsonrpc': '2.0', **event})}\n\n"
                self.wfile.write(stream.compress(text.encode()) + stream.flush(zlib.Z_SYNC_FLUSH))
        else:
            super().call(message)


class Sticky(Handler):
    """Sets the cookie `route` at initialize. A call sets its `cookies`, and returns those that it received."""

    extra_cookies = ()

    def end_headers(self):
        for cookie in self.extra_cookies:
            self.send_header("Set-Cookie", cookie)
        self.extra_cookies = ()
        super().end_headers()

    def answer(self, message, result, **headers):
        if message["method"] == "initialize":
            self.extra_cookies = [f"route={uuid.uuid4().hex}; HttpOnly"]
        super().answer(message, result, **headers)

    def call(self, message):
        arguments = message["params"].get("arguments", {})
        self.extra_cookies = arguments.get("cookies", ())
        (received,) = self.headers.get_all("Cookie")
        if arguments.get("fail"):
            self.respond(502, received.encode())
        else:
            self.answer(message, {"content": [{"type": "text", "text": received}]})


@pytest.fixture(name="lab", scope="module")
def lab_fixture():
    with contextlib.ExitStack() as stack, Gateway() as lab:
        lab.web = web = {
            name: stack.enter_context(Upstream(handler, secret=secret))
            for name, handler, secret in (
                ("own", Forgetful, None),
                ("all", Forgetful, None),
                ("token", Forgetful, "hush"),
                ("lists", Forgetful, None),
                ("kept", Forgetful, None),
                ("login", Handler, "hush"),
                ("zip", Compressing, "hush"),
                ("sticky", Sticky, None),
                ("common", Sticky, None),
            )
        }
        web["lists"].lists_fail = True
        extra = {
            "all": {"state": "shared"},
            "common": {"state": "shared"},
            "sticky": {"headers": {"Cookie": "fixed=1"}},
        }
        for name in "token", "zip":
            extra[name] = {
                "oauth": {
                    "tokenUrl": web[name].url.replace("/mcp", "/token"),
                    "clientId": "me",
                    "clientSecret": "hush",
                }
            }
        rewrite(
            lab,
            **{name: {"url": server.url, **extra.get(name, {})} for name, server in web.items()},
        )
        yield lab.serve("own", "kept", "all", "token", "zip", "sticky", "common")


@pytest.fixture(name="client")
def client_fixture(lab):
    with contextlib.closing(lab.stdio_client()) as client:
        yield client


def status(lab):
    return " ".join(lab.nodes[0].run("erlmcp-admin", "upstreams").stdout.split())


def test_failing_list(lab):
    """an upstream whose tools cannot be listed is shown as failed, with the cause"""
    pattern = (
        r"lists 1: 0 tools.{0,60} failed .{0,60}tools/list failed: HTTP 500: the database is down"
    )
    wait_until(lambda: re.search(pattern, status(lab)), WAIT_TIMEOUT_S, "the failure is shown")
    lab.web["lists"].lists_fail = False  # the next attempt overlaps with the other tests


def test_lost_sessions(lab, client):
    """a lost session is replaced whatever the status and text, and a call that ran is not resent"""
    error = {"jsonrpc": "2.0", "id": None, "error": {"code": -32000, "message": "Unknown session"}}
    for name in "own", "all":
        web = lab.web[name]
        for web.unknown in (
            (401, b"Unauthorized: Session not found"),
            (400, b"Invalid session ID\n"),
            (403, None),
            (410, b"<h1>Gone</h1>"),
            (500, {"detail": "KeyError"}),
            (200, error),
            ("event", error),
            ("event without ID", error),
        ):
            assert client.call(f"{name}_read", word="a").startswith("a")
            web.sessions.clear()
            assert client.call(f"{name}_read", word="b").startswith("b"), web.unknown
            assert (
                len(web.sessions) == 1 or name == "own"
            ), "the session of the check was not deleted"
            web.runs = 0
            text = client.call(f"{name}_remember", crash=True)
            assert web.runs == 1 and "session has expired" in text and "Outcome unknown" in text, (
                web.unknown,
                text,
            )


def test_errors_keep_the_session(lab, client):
    """rejected credentials and server errors are quoted without secrets, and cost neither the session nor a loop"""
    web = lab.web["kept"]
    assert client.call("kept_remember", word="a") == "a"
    for web.rejection in (401, b"Your login session has ended\n"), (500, b"out of disk"):
        web.received.clear()
        text = client.call("kept_remember")
        assert (
            f"HTTP {web.rejection[0]}" in text and web.rejection[1].decode().strip() in text
        ), text
        assert "expired" not in text and web.times("tools/call") == 1, text
        assert web.times("initialize") <= 2, "more than one check for the call and one for a list"
    web.rejection = None
    assert client.call("kept_remember", word="b") == "a b"

    web = lab.web["token"]
    assert client.call("token_remember", word="a") == "a"
    web.tokens = type("Revoked", (set,), {"add": lambda *_: None})()
    text = client.call("token_read")
    assert (
        "rejected the configured credentials. Response: bad token Bearer [redacted]" in text
    ), text
    wait_until(
        lambda: lab.log.grep("MCP server login: HTTP 401: the upstream needs credentials"),
        WAIT_TIMEOUT_S,
        "it is logged",
    )


def test_compression(client):
    """compressed tokens, JSON and event streams are decoded, within the size limit"""
    assert client.call("zip_remember", word="a") == "a"
    assert client.call("zip_remember", word="stream") == "streamed"
    for label in "utf-8", "none", "identity, binary":
        assert (
            client.call("zip_remember", word=label) == label
        ), "an unknown encoding is not ignored"
    assert "exceeds 12 MiB" in client.call("zip_remember", word="bomb")
    assert client.call("zip_remember", word="b") == "a b"


def test_cookies(lab, client):
    """cookies are replaced, expired, bounded, redacted, and kept from other clients"""

    def exchange(sender, name, *cookies):
        text = sender.call(f"{name}_remember", cookies=cookies)
        return {key: morsel.value for key, morsel in http.cookies.SimpleCookie(text).items()}

    first = exchange(client, "sticky", "a=1", "b=1", "c=1; Path=/other", "d=1; Domain=example.com")
    assert set(first) == {"route", "fixed"}
    assert exchange(client, "sticky", "a=2", "b=; Max-Age=0") == {**first, "a": "1", "b": "1"}
    assert exchange(client, "sticky") == {**first, "a": "2"}
    text = client.call("sticky_remember", fail=True)
    assert "route=[redacted]" in text and first["route"] not in lab.log.text(), text
    for batch in range(3):
        exchange(client, "sticky", *(f"n{batch}x{i}=1" for i in range(40)))
    received = exchange(client, "sticky")
    assert 40 < len(received) <= 51 and received["route"] == first["route"]
    with contextlib.closing(lab.stdio_client()) as other:
        second = exchange(other, "sticky")
        assert set(second) == set(first) and second["route"] != first["route"]
        exchange(client, "common", "user=alice", "route=renewed")
        assert exchange(other, "common") == {"route": "renewed"}
    wait_until(
        lambda: any(
            method == "DELETE" and second["route"] in headers["Cookie"]
            for method, headers in lab.web["sticky"].received
        ),
        WAIT_TIMEOUT_S,
        "DELETE has the cookie",
    )


def test_list_recovers(lab):
    """the failure of a list is no longer shown once the list can be fetched"""
    lab.web["lists"].lists_fail = False
    wait_until(lambda: "the database is down" not in status(lab), WAIT_TIMEOUT_S, "it recovers")


class LosingSubscriptions(Handler):
    """Closes the connection of the first subscription, and answers four more like a proxy without a backend."""

    def answer(self, message, result, **headers):
        if message["method"] == "initialize":
            result["capabilities"]["resources"] = {"subscribe": True}
        super().answer(message, result, **headers)

    def call(self, message):
        if message["method"] != "resources/subscribe":
            self.answer(
                message, {"resources": [{"uri": "note://a", "name": "a"}], "resourceTemplates": []}
            )
            return
        self.server.runs += 1
        if self.server.runs == 1:
            self.close_connection = True
        elif self.server.runs <= 5:
            self.respond(502, b"Bad Gateway")
        else:
            self.answer(message, {})


def test_lost_subscription():
    """an acknowledged subscription is sent again until the upstream has accepted it"""
    with Upstream(LosingSubscriptions) as web, Gateway(web={"url": web.url, "prefix": ""}).serve(
        "web"
    ) as gateway, contextlib.closing(gateway.stdio_client()) as client:
        (resource,) = wait_until(
            lambda: client.request("resources/list")["result"]["resources"],
            WAIT_TIMEOUT_S,
            "it is listed",
        )
        assert client.request("resources/subscribe", uri=resource["uri"])["result"] == {}
        wait_until(lambda: web.runs > 5, WAIT_TIMEOUT_S, "an attempt is accepted")
