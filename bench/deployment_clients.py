"""The users of measure_deployment.py, and the schedule of their calls."""

import asyncio
import contextlib
import itertools
import json
import math
import random
import uuid

from lab import boottime
from matrix_clients import BROKEN, VERSION, Call, classify, parse_response, reply_of

ARGUMENTS = {"delay_ms": 150, "size": 4000}  # the tool's duration, and the bytes of its result
TOOLS = ("read", "write")
# The limits of the official TypeScript client.
CALL_MAX_S = 60
RESUMPTIONS_MAX = 2
CONNECTIONS = 3  # that a user opens in advance, for calls that overlap
OPENING_MAX = 10  # users that open their sessions at the same time


class User:
    """A session that behaves like an official client: it resumes a broken stream, but never resends a call."""

    def __init__(self, server, key):
        self.server = server
        self.headers = {
            "Authorization": f"Bearer {key}",
            "Content-Type": "application/json",
            "Accept": "application/json, text/event-stream",
        }
        self.ids = itertools.count(1)

    async def post(self, content, **message):
        return await self.server.request(
            "POST", "/mcp", self.headers, json.dumps({"jsonrpc": "2.0", **message}), content
        )

    async def open_session(self):
        """Replace the session, and make the first calls, which open connections and the upstream's session."""
        if "Mcp-Session-Id" in self.headers:
            await self.server.request("DELETE", "/mcp", self.headers, "", bytearray())
            del self.headers["Mcp-Session-Id"]
        content = bytearray()
        status, headers = await self.post(
            content,
            id=0,
            method="initialize",
            params={
                "protocolVersion": VERSION,
                "capabilities": {},
                "clientInfo": {"name": "deployment", "version": "1"},
            },
        )
        assert status == 200, f"cannot open a session: {status} {content.decode()}"
        self.headers.update(
            {"Mcp-Session-Id": headers["mcp-session-id"], "Mcp-Protocol-Version": VERSION}
        )
        await self.post(content, method="notifications/initialized")
        for outcome, detail, _ in await asyncio.gather(
            *(self.call("read", "first", {}) for _ in range(CONNECTIONS))
        ):
            assert outcome == "ok", f"the first call of a session failed: {detail}"

    async def call(self, tool, token, arguments):
        """Return the outcome of a call, its error text and its Reply."""
        request_id = next(self.ids)
        last_event, retry_s, failures = None, 0, 0
        while failures < RESUMPTIONS_MAX:
            content, status = bytearray(), None
            with contextlib.suppress(*BROKEN):
                if last_event:
                    status, _ = await self.server.request(
                        "GET", "/mcp", {**self.headers, "Last-Event-ID": last_event}, "", content
                    )
                else:
                    status, _ = await self.post(
                        content,
                        id=request_id,
                        method="tools/call",
                        params={"name": tool, "arguments": {"token": token, **arguments}},
                    )
            response, event, delay_s = parse_response(content)
            reply = reply_of(status, content, request_id, bool(last_event))
            if response and status in (None, 200):
                return *classify(response, token), reply
            streamed = status == 200 or status is None and bool(content)
            failures = 0 if streamed else failures + 1
            last_event, retry_s = event or last_event, delay_s or retry_s
            if not last_event:
                break
            await asyncio.sleep(retry_s or 1)
        return (
            "error",
            ("cannot resume: " if last_event else "")
            + (f"HTTP {status}" if status else "the connection was closed"),
            reply,
        )


class Load:
    """Calls of random users and tools that arrive as a Poisson process, whether or not earlier ones have ended.

    A call is timed from when it was due, so a delay of this process or of a connection counts as latency.
    A call that is due while open_max others are open is left out.
    """

    def __init__(self, users, rate, open_max=math.inf, tools=TOOLS, arguments=ARGUMENTS):
        self.users = users
        self.rate = rate
        self.open_max = open_max
        self.tools = tools
        self.arguments = arguments
        self.open = 0
        self.random = random.Random(1)  # every path gets the same sequence
        self.calls = []  # of all runs

    async def open_sessions(self):
        for first in range(0, len(self.users), OPENING_MAX):
            await asyncio.gather(
                *(user.open_session() for user in self.users[first : first + OPENING_MAX])
            )

    async def send(self, user, call):
        try:
            call.outcome, call.detail, call.reply = await asyncio.wait_for(
                user.call(call.tool, call.token, self.arguments), CALL_MAX_S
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
            user, call = self.random.choice(self.users), Call(
                self.random.choice(self.tools), uuid.uuid4().hex, None, due
            )
            if due > boottime():
                await asyncio.sleep(due - boottime())
            if self.open >= self.open_max:
                continue
            self.open += 1
            self.calls.append(call)
            tasks.append(asyncio.create_task(self.send(user, call)))
        await asyncio.gather(scenario, *tasks)
        return self.calls[first:]
