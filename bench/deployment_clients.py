"""The clients of measure_deployment.py, and the schedule of their calls."""

import asyncio
import collections
import contextlib
import itertools
import json
import math
import random
import re
import uuid

from lab import boottime
from matrix_clients import BROKEN, Call, classify, parse_response, reply_of
from mcp_client import INITIALIZED, SESSION, Attempts, ClientState, resumption

ARGUMENTS = {"delay_ms": 150, "size": 4000}  # the tool's duration, and the bytes of its result
TOOLS = ("read", "write")
# The limits of the official TypeScript client.
CALL_MAX_S = 60
RESUMPTIONS_MAX = 2
RETRY_S = 1  # unless the server names a delay
RETRY_FIELD = re.compile(rb"^retry: (\d+)\n", re.MULTILINE)
OLD_VERSION = "2025-06-18"
CONNECTIONS = 3  # that Load opens in advance for each session, for calls that overlap
PARALLEL = 24  # enough for the nodes to batch their commits
PAUSE_S = 5  # after which a node no longer sends a mutating call on an idle connection
HEAD_BYTES = 4096  # of a list, which is too long to parse thousands of times
# Each needs a connection. With thousands, this process would fall ever further behind opening them.
open_lists = asyncio.Semaphore(200)


async def for_each(function, items):
    """Await function(item) for all items, PARALLEL at a time."""
    remaining = iter(items)

    async def work():
        for item in remaining:
            await function(item)

    await asyncio.gather(*(work() for _ in range(PARALLEL)))


class Stream:
    """A session's listening stream, which reconnects whenever it ends."""

    def __init__(self, session):
        self.session = session
        self.opened = asyncio.Event()
        self.partial = b""
        self.last_event = None

    def extend(self, data):
        """Receive a part of the response from Http.request()."""
        if not data:
            self.opened.set()
        events, separator, self.partial = (self.partial + data).rpartition(b"\n\n")
        if b"data:" not in events:
            return
        _, event, retry_s = parse_response(events + separator)
        self.last_event = event or self.last_event
        self.session.retry_s = retry_s or self.session.retry_s
        if b"notifications/tools/list_changed" in events:
            self.session.on_list_changed()

    async def run(self):
        session, failures = self.session, 0
        while True:
            headers = dict(session.headers)
            if session.version != OLD_VERSION:
                headers |= resumption(self.last_event)
            with contextlib.suppress(*BROKEN):
                await session.server.request("GET", "/mcp", headers, "", self)
            failures = 0 if self.opened.is_set() else failures + 1
            self.opened.clear()
            self.partial = b""
            session.note("reconnections")
            if failures == RESUMPTIONS_MAX:  # this one goes on, so that the load keeps its size
                session.note("streams that an official client would give up")
            await asyncio.sleep(session.retry_s)
            session.reopened_at.append(boottime())


class CallContent(bytearray):
    """The response to a call. Its reconnection delay counts from the moment that it arrives."""

    def __init__(self, session):
        super().__init__()
        self.session = session

    def extend(self, data):
        super().extend(data)
        if self.session.version != OLD_VERSION and (found := RETRY_FIELD.search(data)):
            self.session.retry_s = int(found[1]) / 1000


class Session(ClientState):
    """Behaves like an official client: it resumes a broken response, but never resends a call.

    It calls one pair of tools of one upstream. If it listens, it holds a stream, and lists the tools
    whenever it is told that they have changed.

    Like the TypeScript SDK, a client of 2025-11-25 keeps only the last reconnection delay that any
    of its streams has named. A call can thus shorten the idle stream's delay, or inherit it.
    """

    def __init__(self, server, key, upstream="", pair=0, version=SESSION, listens=True):
        super().__init__(version, key, application="deployment")
        self.server = server
        self.upstream, self.pair = upstream, pair
        self.listens = listens
        self.ignores_changes = False
        self.stream = None
        self.retry_s = RETRY_S
        self.listening = self.listing = None  # tasks
        self.is_stale = False
        self.counts = collections.Counter()
        self.noted_at = 0
        self.reopened_at = []  # each attempt to reopen the stream

    async def post(self, content, message):
        return await self.server.request("POST", "/mcp", self.headers, json.dumps(message), content)

    def note(self, what):
        self.counts[what] += 1
        self.noted_at = boottime()

    def is_quiet_since(self, since):
        return self.noted_at < since and self.stream.opened.is_set() and not self.listing

    def on_list_changed(self):
        self.note("notifications")
        if self.ignores_changes:
            return
        self.is_stale = True
        self.listing = self.listing or asyncio.create_task(self.refresh_tools())

    async def refresh_tools(self):
        while self.is_stale:
            async with open_lists:
                self.is_stale = False
                self.note("lists" if await self.list_tools() else "failed lists")
        self.listing = None

    async def list_tools(self):
        """Return the length of the list in bytes, or 0 after a failure."""
        content = bytearray()
        with contextlib.suppress(*BROKEN):
            status, _ = await self.post(content, self.message("tools/list"))
            if status == 200 and b'"tools"' in content[:HEAD_BYTES]:
                return len(content)
        return 0

    async def close(self):
        if self.listening:
            self.listening.cancel()
            self.listening = None
        if "Mcp-Session-Id" in self.headers:
            await self.server.request("DELETE", "/mcp", self.headers, "", bytearray())
            del self.headers["Mcp-Session-Id"]

    async def initialize(self):
        """Make the handshake, and open the stream."""
        content = bytearray()
        status, headers = await self.post(content, self.hello())
        assert status == 200, f"cannot open a session: {status} {content.decode()}"
        if "mcp-session-id" in headers:
            self.join(headers)
        await self.post(content, INITIALIZED)
        if self.listens:
            await self.open_stream()

    async def open_stream(self) -> None:
        """Open the stream, or replace it with one that the proxy routes afresh."""
        previous, self.stream = self.stream, Stream(self)
        if self.listening and self.listening.cancel():
            self.stream.last_event = previous.last_event
        self.listening = asyncio.create_task(self.stream.run())
        await asyncio.wait_for(self.stream.opened.wait(), CALL_MAX_S)

    async def open(self, connections=1):
        """Replace the session. Its first calls open connections, and the upstream's session."""
        await self.close()
        await self.initialize()
        for outcome, detail, _ in await asyncio.gather(
            *(self.call("read", "first", {}) for _ in range(connections))
        ):
            assert outcome == "ok", f"the first call of a session failed: {detail}"

    async def call(self, tool, token, arguments):
        """Return the outcome of a call, its error text and its Reply."""
        name = f"{self.upstream}_{tool}{self.pair}"
        message = self.message("tools/call", name=name, arguments={"token": token, **arguments})
        request, retry_s, failures = Attempts(self, message), RETRY_S, 0
        while failures < RESUMPTIONS_MAX:
            content, status = CallContent(self), None
            verb, body, headers = request.next()
            with contextlib.suppress(*BROKEN):
                status, _ = await self.server.request(verb, "/mcp", headers, body, content)
            response, event, delay_s = parse_response(content)
            reply = reply_of(status, content, message["id"], bool(request.last_event))
            if response and status in (None, 200):
                return *classify(response, token), reply
            streamed = status == 200 or status is None and bool(content)
            failures = 0 if streamed else failures + 1
            request.advance(event)
            retry_s = delay_s or retry_s
            if not request.last_event:
                break
            await asyncio.sleep(retry_s if self.version == OLD_VERSION else self.retry_s)
        return (
            "error",
            ("cannot resume: " if request.last_event else "")
            + (f"HTTP {status}" if status else "the connection was closed"),
            reply,
        )


class Load:
    """Calls of random sessions and tools that arrive as a Poisson process, whether or not earlier ones have ended.

    A call is timed from when it was due, so a delay of this process or of a connection counts as latency.
    A call that is due while open_max others are open is left out.
    """

    def __init__(self, sessions, rate, open_max=math.inf, tools=TOOLS, arguments=ARGUMENTS):
        self.sessions = sessions
        self.rate = rate
        self.open_max = open_max
        self.tools = tools
        self.arguments = arguments
        self.open = 0
        self.random = random.Random(1)  # every path gets the same sequence
        self.calls = []  # of all runs

    async def open_sessions(self):
        await for_each(lambda session: session.open(CONNECTIONS), self.sessions)

    async def send(self, session, call):
        try:
            call.outcome, call.detail, call.reply = await asyncio.wait_for(
                session.call(call.tool, call.token, self.arguments), CALL_MAX_S
            )
        except asyncio.TimeoutError:
            call.outcome, call.detail = "error", f"no response within {CALL_MAX_S} s"
        call.until = boottime()
        self.open -= 1

    async def run(self, scenario):
        """Start calls until the awaitable `scenario` has finished. Return them when all have ended."""
        scenario = asyncio.ensure_future(scenario)
        first, tasks, due = len(self.calls), [], boottime()
        while not scenario.done():
            due += self.random.expovariate(self.rate)
            session, call = self.random.choice(self.sessions), Call(
                self.random.choice(self.tools), uuid.uuid4().hex, None, due
            )
            if due > boottime():
                await asyncio.sleep(due - boottime())
            if self.open >= self.open_max:
                continue
            self.open += 1
            self.calls.append(call)
            tasks.append(asyncio.create_task(self.send(session, call)))
        await asyncio.gather(scenario, *tasks)
        return self.calls[first:]

    async def run_with_pauses(self, seconds):
        """Call the upstreams in turn, so that each is idle for PAUSE_S before. Return the calls."""
        sessions = {session.upstream: session for session in self.sessions}.values()
        await asyncio.sleep(PAUSE_S)
        first, end = len(self.calls), boottime() + seconds
        for session in itertools.cycle(sessions):
            if boottime() > end:
                break
            self.open += 1
            self.calls.append(Call("write", uuid.uuid4().hex, None, boottime()))
            await self.send(session, self.calls[-1])
            await asyncio.sleep(PAUSE_S / len(sessions))
        return self.calls[first:]
