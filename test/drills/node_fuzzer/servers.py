"""Everything that nodes connect to: upstreams, the policy engine, OAuth servers and a collector."""

import asyncio
import contextlib
import functools
import ssl

from . import upstreams
from .configuration import UPSTREAMS
from .mutation import (
    between,
    chance,
    damage,
    encode,
    hesitate,
    mutate,
    pick,
    serialize,
    unique,
    usually,
)
from .state import HTTP_PORT, SITE, STDERR_PORT, STDIO_PORT, TLS_PORT, member
from .wire import LINE_MAX, Message, check_json, format_head

FORBIDDEN = "forbidden-repository"  # the policy engine denies every call that contains this
UNKNOWN_METHODS = {"/modern": "initialize", "/both": None}
REASONS = [
    {"reason": "r"},
    {"reason_user": {"en": "r"}},
    {"cerbos.response": {"results": [{"outputs": [{"val": {"reason": "r"}}]}]}},
]


def challenge(path):
    return f'Bearer resource_metadata="{SITE}/.well-known/oauth-protected-resource{path}"'


class Servers:
    def __init__(self, state, authority):
        self.state, self.authority = state, authority
        self.listeners = []
        self.legacy_streams = {}

    async def listen(self):
        tls = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
        tls.load_cert_chain(*self.state.lab.site_certificate)
        for serve, port, context in (
            (self.serve_http, HTTP_PORT, None),
            (self.serve_http, TLS_PORT, tls),
            (self.serve_stdio, STDIO_PORT, None),
            (self.serve_stderr, STDERR_PORT, None),
        ):
            accept = functools.partial(self.accept, serve)
            self.listeners.append(
                await asyncio.start_server(accept, "127.0.0.1", port, ssl=context, limit=LINE_MAX)
            )

    def close(self):
        for listener in self.listeners:
            listener.close()

    def accept(self, serve, reader, writer):
        self.state.spawn(serve, reader, writer).add_done_callback(lambda _: writer.close())

    def send(self, writer, sender, data):
        if writer.is_closing():
            raise ConnectionResetError
        writer.write(self.state.record(sender, data))

    async def serve_stdio(self, reader, writer):
        unknown_method = pick("server/discover", "server/discover", None)
        while not chance(self.state.rate / 30):
            request = check_json(await reader.readuntil(b"\n"))
            if upstreams.is_request(request):
                self.state.spawn(self.answer_stdio, writer, request, unknown_method)

    async def answer_stdio(self, writer, request, unknown_method):
        rate = upstreams.mutation_rate(self.state, request)
        async for message in upstreams.answer(request, unknown_method):
            self.send(writer, "stdio upstreams", encode(message, rate) + b"\n")

    async def serve_stderr(self, reader, writer):
        while not reader.at_eof():
            self.send(writer, "stderr", damage(pick(*upstreams.STDERR), 0.5) + b"\n")
            await asyncio.sleep(between(0, 30) / 10)

    async def serve_http(self, reader, writer):
        while not writer.is_closing():
            request = Message()
            await request.read_head(reader)
            await request.read_body(reader)
            path = request.words[1].partition("?")[0]
            if path == "/policy":
                await self.serve_policy(writer, request)
            elif path.startswith(("/.well-known/", "/oauth/", "/v1/traces")):
                await self.serve_oauth(writer, path, request)
            elif path[1:] in UPSTREAMS:
                await self.serve_mcp(writer, path, request)
            else:  # a mutated URL
                self.reply(writer, "OAuth servers", 404)

    def reply(self, writer, sender, status, body=b"", headers=None):
        fields = {
            "Content-Type": "application/json",
            "Content-Length": len(body),
            **(headers or {}),
        }
        self.send(writer, sender, format_head(f"HTTP/1.1 {status} X", fields) + body)

    def maybe_fail(self, writer, sender, path, rate):
        """Now and then, end the connection, with or without an HTTP error."""
        if not chance(rate / 8):
            return
        if chance(0.8):
            error = pick("insufficient_scope", "invalid_token")
            headers = {
                "Location": path,
                "Retry-After": "1",
                "Set-Cookie": "a=b; Max-Age=9; Path=/",
                "WWW-Authenticate": f'{challenge(path)}, error="{error}", scope="a b"',
                "Connection": "close",
            }
            status = pick(202, 204, 302, 307, 400, 401, 401, 403, 404, 405, 413, 429, 500, 503)
            body = encode(
                {"jsonrpc": "2.0", "id": 1, "error": {"code": 1, "message": "session"}}, 0.5
            )
            self.reply(
                writer, sender, status, usually(body, b"<title>a</title>"), mutate(headers, 0.5)
            )
        raise ConnectionAbortedError

    async def serve_policy(self, writer, request):
        check_json(request.body)
        await hesitate()
        self.maybe_fail(writer, "the policy engine", "/policy", self.state.rate)
        context = mutate(pick(*REASONS), 0.3)
        if FORBIDDEN.encode() in request.body:
            body = serialize({"decision": False, "context": context})
        else:
            body = encode({"decision": chance(0.95), "context": context}, self.state.rate / 2)
        self.reply(writer, "the policy engine", 200, body)

    async def serve_oauth(self, writer, path, request):
        # Nodes keep these documents for longer than a round lasts.
        is_cached = path.startswith(("/.well-known/", "/oauth/jwks"))
        rate = self.state.rate / 5 if is_cached else self.state.rate / 2
        await hesitate()
        self.maybe_fail(writer, "OAuth servers", path, rate)
        status, value = self.authority.respond(path, request)
        self.reply(writer, "OAuth servers", status, encode(value, rate))

    async def serve_mcp(self, writer, path, request):
        message = check_json(request.body) if request.body else None
        rate = upstreams.mutation_rate(self.state, message)
        if path == "/account" and "authorization" not in request.headers:
            self.reply(writer, "HTTP upstreams", 401, headers={"WWW-Authenticate": challenge(path)})
            return
        if member(message, "method") == "tools/call":
            self.state.counts[f"calls that reached {path}"] += 1
            is_denied = (
                path == "/guarded" and member(message, "params", "arguments", "repo") == FORBIDDEN
            )
            assert not is_denied, f"a call ran although the policy denies it: {request.body[:2000]}"
        self.maybe_fail(writer, "HTTP upstreams", path, rate)
        if request.words[0] == "GET":
            await self.serve_stream(writer, path)
        elif not upstreams.is_request(message):
            self.reply(writer, "HTTP upstreams", 202)
        elif path != "/legacy":
            await self.answer_post(writer, path, message, rate)
        elif stream := self.legacy_streams.get(request.words[1]):
            self.reply(writer, "HTTP upstreams", 202)
            self.state.spawn(
                self.send_events, stream, upstreams.answer(message, "server/discover"), rate
            )
        else:
            self.reply(writer, "HTTP upstreams", 404)

    async def answer_post(self, writer, path, request, rate):
        messages = upstreams.answer(request, UNKNOWN_METHODS.get(path, "server/discover"))
        headers = {}
        if request["method"] == "initialize" and path != "/both":
            headers = mutate({"Mcp-Session-Id": unique(), "Set-Cookie": f"a={unique()}"}, rate)
        if headers or chance(0.4):
            sent = [{}] + [message async for message in messages]
            self.reply(writer, "HTTP upstreams", 200, encode(sent[-1], rate), headers)
        else:
            with self.event_stream(writer):
                await self.send_events(writer, messages, rate)

    @contextlib.contextmanager
    def event_stream(self, writer):
        headers = {"Content-Type": "text/event-stream", "Transfer-Encoding": "chunked"}
        writer.write(format_head("HTTP/1.1 200 OK", headers))
        yield
        writer.write(b"0\r\n\r\n")

    def send_event(self, writer, fields, data):
        event = b"%sdata: %s\n\n" % (fields, data)
        self.send(writer, "HTTP upstreams", b"%x\r\n%s\r\n" % (len(event), event))

    async def send_events(self, writer, messages, rate):
        async for message in messages:
            fields = pick(b"", b"", b"id: 1\r\nretry: 10\r\n")
            if chance(rate):
                fields = damage(b"id: 99999999999999999999\nretry: 99999999999999999999") + b"\n"
            self.send_event(writer, fields, encode(message, rate))

    async def serve_stream(self, writer, path):
        endpoint = f"/legacy?{unique()}"
        with self.event_stream(writer), contextlib.ExitStack() as cleanup:
            if path == "/legacy":
                self.legacy_streams[endpoint] = writer
                cleanup.callback(self.legacy_streams.pop, endpoint)
                self.send_event(writer, b"event: endpoint\n", damage(endpoint.encode(), 0.02))
            for _ in range(between(1, 12)):
                await asyncio.sleep(between(0, 6))
                self.send_event(writer, b"", encode(upstreams.notification(), self.state.rate))
