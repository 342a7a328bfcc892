"""Asynchronous HTTP and MCP clients for the partition matrix and measure_deployment.py."""

import asyncio
import contextlib
import json
import uuid
from dataclasses import dataclass

import sse
from lab import boottime
from mcp_client import SESSION, Attempts, ClientState
from outcomes import NO_RESPONSE, Reply

MCP_PORT = 8080
CALL_MAX_S = 30
PACE_S = 0.05
# HAProxy closes a connection that has been idle for 60 s, which fails a request sent at that moment.
IDLE_MAX_S = 55
NO_REPLY = Reply(status=NO_RESPONSE)
BROKEN = (OSError, EOFError, ValueError, IndexError)  # a connection was lost in mid-response


class Http:
    """Keep-alive connections to one server. Concurrent requests use separate connections. tls is an SSLContext."""

    def __init__(self, address, port, tls=None):
        self.address = address
        self.port = port
        self.tls = tls
        self.idle = []  # (reader, writer, time of the last use)

    async def connection(self):
        """Return the reader and writer of the newest usable idle connection, or of a new one."""
        while self.idle:
            reader, writer, used = self.idle.pop()
            is_open = not reader.at_eof() and not writer.is_closing()
            if is_open and boottime() - used < IDLE_MAX_S:
                return reader, writer
            writer.close()
        return await asyncio.open_connection(self.address, self.port, ssl=self.tls)

    async def request(self, method, path, headers, body, content):
        """Return (status, headers) and append the body to `content`, even if it is interrupted.

        For a chunked body, content.extend() gets b"" after the headers, and then each chunk.
        """
        reader, writer = await self.connection()
        headers = {"Host": f"{self.address}:{self.port}", "Content-Length": len(body), **headers}
        try:
            writer.write(
                (
                    f"{method} {path} HTTP/1.1\r\n"
                    + "".join(f"{k}: {v}\r\n" for k, v in headers.items())
                    + "\r\n"
                    + body
                ).encode()
            )
            first, *lines = (await reader.readuntil(b"\r\n\r\n")).decode().strip().split("\r\n")
            received = {
                name.lower(): value for name, _, value in (line.partition(": ") for line in lines)
            }
            content.extend(await reader.readexactly(int(received.get("content-length", 0))))
            while "transfer-encoding" in received and (
                chunk := (await reader.readexactly(int(await reader.readline(), 16) + 2))[:-2]
            ):
                content.extend(chunk)
        except BaseException:
            writer.close()
            raise
        if received.get("connection") == "close":
            writer.close()
        else:
            self.idle.append((reader, writer, boottime()))
        return int(first.split()[1]), received


@dataclass
class Call:
    """One tools/call, including its retries. Times are seconds of CLOCK_BOOTTIME."""

    tool: str
    token: str
    home: int  # the host that was tried first
    since: float
    until: float = None
    host: int = None  # the host that was tried last
    attempts: int = 0
    outcome: str = None  # ok, error, unknown, or wrong: the result of another call
    detail: str = ""
    reply: Reply = NO_REPLY


def parse_response(content):
    """Return the JSON-RPC response in a JSON or SSE body, and the last event ID and retry delay."""
    text = content.decode(errors="replace")
    response, fields = None, {}
    for event in sse.events(text) if sse.is_stream(text) else [{"data": text}]:
        fields.update(event)
        with contextlib.suppress(ValueError):
            message = json.loads(fields.pop("data", ""))
            if "result" in message or "error" in message:
                response = message
    return response, fields.get("id"), int(fields.get("retry", 0)) / 1000


def classify(response, token):
    """Return the outcome of a call and its error text."""
    result = response.get("result")
    if result and not result.get("isError"):
        return (
            "ok" if any(item.get("text") == token for item in result["content"]) else "wrong"
        ), ""
    text = result["content"][0]["text"] if result else response["error"]["message"]
    return ("unknown" if "outcome unknown" in text.lower() else "error"), text


def reply_of(status, content, request_id, resumed):
    """Describe a response for outcomes.py. status is None if its connection broke."""
    if resumed and status not in (None, 200):
        return NO_REPLY  # a failed resumption says nothing about the call
    return Reply.from_http(status or 200, content, request_id)


class LoopingClient(ClientState):
    """A session that calls one tool in a loop, with the retries of the documented load balancers.

    Each call starts at the home node. After a 503 or a lost connection, it is resent to the next
    node with the same Idempotency-Key, until every node was tried. An interrupted event stream is
    resumed with Last-Event-ID instead.
    """

    def __init__(self, addresses, home, tool):
        super().__init__(SESSION, application="matrix")
        self.servers = {host: Http(address, MCP_PORT) for host, address in addresses.items()}
        self.order = sorted(addresses, key=lambda host: (host - home) % len(addresses))
        self.tool = tool
        self.calls = []
        self.stopping = False

    async def initialize(self):
        """Create the session. Return whether that succeeded."""
        body, status = json.dumps(self.hello()), None
        with contextlib.suppress(*BROKEN):
            status, headers = await self.servers[self.order[0]].request(
                "POST", "/mcp", self.headers, body, bytearray()
            )
        if status == 200:
            assert "mcp-session-id" in headers
            self.join(headers)
        return status == 200

    async def run(self):
        while not self.stopping:
            call = Call(self.tool, uuid.uuid4().hex, self.order[0], boottime())
            self.calls.append(call)
            try:
                call.outcome, call.detail, call.reply = await asyncio.wait_for(
                    self.send(call), CALL_MAX_S
                )
            except asyncio.TimeoutError:
                call.outcome, call.detail = "error", f"no response within {CALL_MAX_S} s"
            call.until = boottime()
            await asyncio.sleep(PACE_S)

    async def send(self, call):
        message = self.message("tools/call", name=self.tool, arguments={"token": call.token})
        request, rejections = Attempts(self, message, call.token), 0
        while rejections < len(self.order):
            call.host = self.order[call.attempts % len(self.order)]
            call.attempts += 1
            server, content, status = self.servers[call.host], bytearray(), None
            verb, body, headers = request.next()
            with contextlib.suppress(*BROKEN):
                status, _ = await server.request(verb, "/mcp", headers, body, content)
            response, event, retry_s = parse_response(content)
            reply = reply_of(status, content, message["id"], bool(request.last_event))
            if response and status != 503:
                return *classify(response, call.token), reply
            if status not in (None, 200, 503):
                return "error", f"HTTP {status}", reply
            request.advance(event)
            if status == 200 and request.last_event:
                await asyncio.sleep(retry_s or PACE_S)
            else:
                rejections += 1
        return "error", "every node returned 503 or closed the connection", reply
