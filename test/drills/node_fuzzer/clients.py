"""Hostile MCP clients of every protocol version. Several tasks use each session at once."""

import asyncio
import base64
import collections
import functools
import re
import time


from mcp_client import SESSIONLESS
from . import upstreams
from .configuration import SHARED_TOKEN, UPSTREAMS
from .mutation import META, between, chance, encode, hesitate, pick, unique, usually
from .servers import FORBIDDEN
from .state import USERS, member
from .wire import PUBLIC_URL, check_json, exchange

LEGACY, BATCHING = "2024-11-05", "2025-03-26"
VERSIONS = [LEGACY, BATCHING, "2025-06-18", *["2025-11-25"] * 3, *[SESSIONLESS] * 2]
CAPABILITIES = {
    "elicitation": {"form": {}, "url": {}},
    "sampling": {"tools": {}},
    "roots": {"listChanged": True},
    "extensions": {META + "tasks": {}, META + "ui": {"mimeTypes": ["text/html;profile=mcp-app"]}},
}
CLIENT_INFO = {"name": "c", "version": "1"}
ANSWER = {"action": "accept", "content": {"a": "b"}, "roots": [{"uri": "file:///a"}], "model": "m"}
TRACE = {"traceparent": f"00-{'1' * 32}-{'2' * 16}-01", "tracestate": "a=b"}
EXTRA_HEADERS = {"X-Tenant": "t", "X-Forwarded-For": "10.0.0.1, ::1", "Origin": PUBLIC_URL, **TRACE}
URIS = [
    "doc://a",
    "doc://a",
    "doc://a0",
    "doc://linked",
    "doc://t/a/%62?b=c",
    "ui://p",
    "own://a",
    upstreams.SKILL_URI,
]
LISTS = ["tools", "tools", "prompts", "resources", "resources/templates", "skills", "tasks"]
OTHER_METHODS = [
    "ping",
    "logging/setLevel",
    "server/discover",
    "vendor/run",
    "notifications/initialized",
    "notifications/roots/list_changed",
]
# The command tool writes its arguments to stdout and stderr (doc/guides/custom-tools.md).
COMMAND_OUTPUT = [
    {"progress": 1, "total": 2, "message": "m"},
    {"log": "a", "level": "warning"},
    {"ask": {"q": upstreams.QUESTIONS[0]}},
    {"ask": "roots/list", "params": {}},
    {"changed": "resource", "uri": "own://a"},
    {"later": True},
    {"content": []},
    {"error": {"code": -32602, "message": "m"}},
]
LINK = re.compile(re.escape(PUBLIC_URL.encode()) + rb"/connect[\w?&=%./~-]*")
SESSIONS_MIN = 8
ROUND_TRIPS_PER_CALL = 10  # a call takes about this many times as long as a trivial request
TASKS_MAX = 600  # of all parties


class Session:
    def __init__(self, state):
        self.state = state
        self.user, self.upstream, self.version = pick(*USERS), pick(*UPSTREAMS), pick(*VERSIONS)
        self.token = state.keys[self.user] if chance(0.8) else pick(SHARED_TOKEN, *state.tokens)
        self.path = pick("/mcp", "/mcp", "/mcp/set", "/mcp/" + self.upstream)
        self.id = None
        self.event_ids = collections.deque(["1-1"], maxlen=4)
        self.task_ids = collections.deque(["t"], maxlen=4)
        self.sent = collections.deque([(self.request("ping", {}), {})], maxlen=4)
        self.has_endpoint = asyncio.Event()

    async def open(self):
        if self.version == LEGACY:
            self.state.spawn(self.get, "/sse", {}, 20)
            await asyncio.wait_for(self.has_endpoint.wait(), 2)
        if self.version != SESSIONLESS:
            params = {
                "protocolVersion": self.version,
                "capabilities": usually(CAPABILITIES, {}),
                "clientInfo": CLIENT_INFO,
            }
            response = await self.post(self.request("initialize", params))
            self.id = response.headers.get("mcp-session-id")
        if self.id or self.version in (LEGACY, SESSIONLESS):
            self.state.sessions.append(self)

    def headers(self):
        token = self.state.keys[pick(*USERS)] if chance(0.01) else self.token
        return {
            "Authorization": f"Bearer {token}",
            "Content-Type": "application/json",
            "Accept": "application/json" if chance(0.02) else "application/json, text/event-stream",
            "Mcp-Protocol-Version": self.version,
            **({"Mcp-Session-Id": self.id} if self.id else {}),
            **pick({}, EXTRA_HEADERS),
        }

    def request(self, method, params):
        meta = {**pick({}, {"progressToken": pick(1, "p")}), **usually({}, TRACE)}
        if self.version == SESSIONLESS:
            meta[META + "protocolVersion"] = self.version
            meta[META + "clientCapabilities"] = usually(CAPABILITIES, {})
            meta[META + "clientInfo"] = CLIENT_INFO
            meta[META + "logLevel"] = "debug"
        message = {"jsonrpc": "2.0", "method": method, "params": {**params, "_meta": meta}}
        if not method.startswith("notifications/"):
            message["id"] = usually(pick(between(1, 2**30), unique()), between(1, 9))
        return message

    async def get(self, path, headers, patience_s):
        on_line = functools.partial(self.on_line, None)
        await exchange(self.state, "GET", path, self.headers() | headers, b"", on_line, patience_s)

    async def post(self, message, extra_headers=None):
        headers = self.headers() | (extra_headers or {})
        method, params = member(message, "method"), member(message, "params", default={})
        if self.version == SESSIONLESS and method:
            headers["Mcp-Method"] = method
            headers["Mcp-Param-Repo"] = usually("docs", "=?base64?ZG9jcw==?=")
            headers |= {
                "Mcp-Name": params[key] for key in ("name", "uri", "taskId") if key in params
            }
        body, on_line = encode(message, self.state.rate), functools.partial(self.on_line, message)
        response = await exchange(self.state, "POST", self.path, headers, body, on_line, pick(1, 4))
        if response.body and "json" in response.headers.get("content-type", ""):
            self.on_message(message, response.body)
        if response.status in (401, 403, 404) and chance(0.2) and self in self.state.sessions:
            self.state.sessions.remove(self)
        return response

    def on_line(self, request, line):
        if line.startswith(b"id:"):
            self.event_ids.append(line[3:].strip().decode())
        elif line.startswith(b"data: sse/"):
            self.path = "/" + line[5:].strip().decode()
            self.has_endpoint.set()
        elif line.startswith(b"data: {"):
            self.on_message(request, line[5:])

    def on_message(self, request, data):
        message = check_json(data)
        result = member(message, "result", default={})
        if link := LINK.search(data):
            self.state.links.append((self.user, link[0].decode()))
        if "content" in result:
            self.state.counts["tool errors" if result.get("isError") else "tool results"] += 1
        if upstreams.is_request(message):
            outcome = usually({"result": ANSWER}, {"error": {"code": 1, "message": "no"}})
            self.answer({"jsonrpc": "2.0", "id": message["id"], **outcome})
        if task_id := member(result.get("task", result), "taskId", default=""):
            self.state.counts["task states"] += 1
            self.task_ids.append(task_id)
        if cursor := result.get("nextCursor"):
            self.sent.append((self.request("tools/list", {"cursor": cursor}), {}))
        answers = dict.fromkeys(member(result, "inputRequests", default={}), ANSWER)
        if task_id and answers:
            self.answer(
                self.request("tasks/update", {"taskId": task_id, "inputResponses": answers})
            )
        elif "requestState" in result and upstreams.is_request(request):
            added = {"inputResponses": answers, "requestState": result["requestState"]}
            self.answer(self.request(request["method"], request["params"] | added))

    def answer(self, message):
        self.sent.append((message, {}))
        if chance(0.85) and not self.state.is_over:
            self.state.counts["answers to input requests"] += 1
            self.state.spawn(self.post, message)

    def name(self, *names):
        if self.path == "/mcp/" + self.upstream:
            return pick(*names)
        return f"{pick(self.upstream, pick(*UPSTREAMS))}_{pick(*names)}"

    def tool_call(self):
        name = self.name(
            *["read", "write"] * 4, "job", "job", "odd", "app", pick("odd0", "app0", "connect")
        )
        arguments = {
            "repo": usually("docs", FORBIDDEN),
            "n": [1.5, {"k": "v" * usually(1, 3000, 3000, 100000)}],
        }
        if self.path == "/mcp" and chance(0.05):
            name, arguments = "echo", pick(*COMMAND_OUTPUT)
        elif self.path == "/mcp/set" and chance(0.05):
            name = "renamed"
        task = {"task": {"ttl": 5000}} if chance(0.7 if name.endswith("job") else 0.05) else {}
        return self.request("tools/call", {"name": name, "arguments": arguments, **task})

    def any_message(self):
        if chance(0.55):
            return self.tool_call()
        uri = usually(pick(*URIS), f"ui://{self.upstream}/p")
        prompt = usually(self.name("ask", "ask", "ask0"), "own")
        reference = pick(
            {"type": "ref/prompt", "name": prompt},
            {"type": "ref/resource", "uri": upstreams.TEMPLATE["uriTemplate"]},
        )
        task = {"taskId": pick(*self.task_ids), "inputResponses": {"q": ANSWER}}
        interests = {
            "toolsListChanged": True,
            "resourceSubscriptions": [uri],
            "taskIds": [task["taskId"]],
        }
        method, params = pick(
            ("prompts/get", {"name": prompt, "arguments": {"repo": "docs"}}),
            (usually("resources/read", "skills/get"), {"uri": uri}),
            (pick("resources/subscribe", "resources/unsubscribe"), {"uri": uri}),
            (pick(*LISTS) + "/list", usually({}, {"cursor": "1"})),
            ("completion/complete", {"ref": reference, "argument": {"name": "repo", "value": "d"}}),
            *[("tasks/" + pick("get", "get", "result", "cancel", "update"), task)]
            * len(self.task_ids),
            (pick(*OTHER_METHODS), {"level": "debug"}),
            ("subscriptions/listen", {"notifications": interests}),
        )
        return self.request(method, params)

    async def send_new(self):
        attempt = {"Erlmcp-Attempt": pick(1, 2), "X-Request-Id": unique()}
        sent = self.any_message(), {
            **pick({}, {"Idempotency-Key": unique()}),
            **usually({}, attempt),
        }
        self.sent.append(sent)
        if chance(0.1):
            self.state.spawn(self.interfere, *sent)
        await self.post(*sent)

    async def interfere(self, message, headers):
        """Repeat or cancel a request that is probably running."""
        await hesitate()
        cancellation = self.request("notifications/cancelled", {"requestId": message.get("id")})
        await self.post(pick(message, cancellation), headers)

    async def resume(self):
        """Open a stream, perhaps from an earlier event or from a forged restart ID."""
        body = encode(self.any_message(), self.state.rate)
        body += b" " * (-len(body) % 3)
        event_id = pick(*self.event_ids, f"r-{unique()}-{base64.b64encode(body).decode()}_1")
        path = "/sse" if self.version == LEGACY else self.path
        await self.get(path, usually({"Last-Event-Id": event_id}, {}), usually(0.3, 3))

    async def step(self):
        if chance(0.005):
            await exchange(
                self.state, pick("DELETE", "DELETE", "OPTIONS", "PUT"), self.path, self.headers()
            )
        elif self.version != SESSIONLESS and chance(0.08):
            await self.resume()
        elif chance(0.08):
            await self.post(*pick(*self.sent))
        elif chance(0.4 if self.version == BATCHING else 0.005):
            odd = self.sent[-1][0], self.request("initialize", {})
            await self.post([usually(self.any_message(), *odd) for _ in range(between(0, 6))])
        else:
            await self.send_new()


async def use_any_session(state):
    if len(state.sessions) < SESSIONS_MIN or chance(0.02):
        await Session(state).open()
    else:
        await pick(*state.sessions).step()


async def step(state):
    """Leave a request behind if it waits for an upstream, but keep to the pace of the nodes."""
    timeout_s = 0.05 if len(state.tasks) < TASKS_MAX else None
    _, pending = await asyncio.wait([state.spawn(use_any_session, state)], timeout=timeout_s)
    if pending:
        started = time.monotonic()
        await exchange(state, "GET", "/.well-known/oauth-protected-resource", {})
        round_trip_s = time.monotonic() - started
        await asyncio.wait(pending, timeout=ROUND_TRIPS_PER_CALL * round_trip_s)


async def use_account(state, user):
    """Use an account that was just connected, for long enough that its token may expire."""
    session = Session(state)
    session.user, session.token = user, state.keys[user]
    session.upstream, session.path = "account", "/mcp/account"
    await session.open()
    for _ in range(6):
        await session.post(session.tool_call())
        await asyncio.sleep(0.5)
