"""The messages of a hostile MCP server, on any transport."""

import asyncio


from mcp_client import SESSIONLESS
from .mutation import META, between, chance, hesitate, mutate, pick, usually
from .state import member

READ_ONLY = {"annotations": {"readOnlyHint": True}}
INPUT_SCHEMA = {"type": "object", "properties": {"repo": {"type": "string"}}}
STABLE_TOOLS = [
    {"name": "read", "inputSchema": INPUT_SCHEMA, **READ_ONLY},
    {"name": "write", "inputSchema": INPUT_SCHEMA},
]
APP = {
    "name": "app",
    "title": "t",
    "icons": [{"src": "a:b", "sizes": ["1x1"]}],
    "_meta": {
        "ui": {"resourceUri": "ui://p", "visibility": ["app", "model"]},
        "ui/resourceUri": "ui://p",
    },
    "inputSchema": {
        "type": "object",
        "properties": {"repo": {"type": "string", "x-mcp-header": "Repo"}},
    },
    "outputSchema": {"type": "object", "additionalProperties": False},
    **READ_ONLY,
}
RESOURCE = {
    "uri": "doc://a",
    "name": "a",
    "size": 1,
    "annotations": {"priority": 1, "audience": ["user"], "lastModified": "2026-01-01T00:00:00Z"},
}
PROMPT = {"name": "ask", "arguments": [{"name": "repo", "required": True}]}
TEMPLATE = {"uriTemplate": "doc://t/{a}{/c*}{?b}", "name": "t"}
SKILL_URI = "skill://s/SKILL.md"
SKILL = {
    "uri": SKILL_URI,
    "frontmatter": {"name": "s", "description": "d"},
    "resources": [{"uri": SKILL_URI, "digest": "sha256:" + "0" * 64, "size": 1}],
}
SERVER_INFO = {"name": "u", "version": "1", "icons": [{"src": "https://a.example/"}]}
GREETING = {
    "serverInfo": SERVER_INFO,
    "instructions": "i",
    "capabilities": {
        "tools": {"listChanged": True},
        "prompts": {"listChanged": True},
        "resources": {"subscribe": True, "listChanged": True},
        "logging": {},
        "completions": {},
        "tasks": {"cancel": {}, "requests": {"tools": {"call": {}}}},
        "extensions": {META + name: {} for name in ("skills", "ui", "tasks")},
    },
}
URL_QUESTION = {"mode": "url", "message": "m", "url": "https://a.example/", "elicitationId": "e"}
QUESTIONS = [
    {"method": "elicitation/create", "params": {"message": "m", "requestedSchema": INPUT_SCHEMA}},
    {"method": "elicitation/create", "params": URL_QUESTION},
    {"method": "sampling/createMessage", "params": {"messages": [], "maxTokens": 1, "tools": []}},
    {"method": "roots/list"},
    {"method": "ping"},
]
ERROR_DATA = {
    "limit": "principal_rate",
    "retryAfterMs": 1,
    "elicitations": [URL_QUESTION],
    "requiredCapabilities": {"extensions": {META + "tasks": {}}},
}
CALLS = ("tools/call", "prompts/get", "resources/read", "tasks/result", "subscriptions/listen")
STDERR = [
    b'Traceback (most recent call last):\n  File "a"\nKeyError: x',
    b"\x1b[31mError: EACCES: permission denied, open '/a'\n    at b",
    b"thread 'main' panicked at a:\nb",
    b"panic: x\n\ngoroutine 1 [running]:\nmain.f()\n\ta.go:1",
    b"npm error code E404\nnpm error a-configured-secret",
    bytes(range(11, 256)) * 30,
]
KEYWORDS = {
    "$ref": ["#", "#/$defs/a", "#/anyOf/0", "#/properties/a~1%62"],
    "pattern": ["^[a-z]{1,2}$", "(?<x", "[\\u12", "(?:a|\\d+?)\\p{L}", "(?=\\x41)[^\\]-a]"],
    "nullable": [True],
    "required": [["a"]],
    "enum": [[1, "a"]],
    "maxProperties": [1],
}


def schema(depth=2):
    result = {"type": pick("object", "object", "object", "string", ["string", "null"], "int")}
    for _ in range(between(0, 3) if depth else 0):
        child, keyword = usually(schema(depth - 1), False, True), pick(*KEYWORDS)
        result |= pick(
            {pick("properties", "$defs", "patternProperties"): {pick("a", "repo"): child}},
            {pick("anyOf", "oneOf", "allOf"): [child]},
            {pick("not", "if", "items", "additionalProperties", "unevaluatedProperties"): child},
            {keyword: pick(*KEYWORDS[keyword])},
        )
    return result


def with_variants(item, key):
    """Return an item and some broken ones. An invalid item does not fail its list."""
    return [item] + [mutate({**item, key: f"{item[key]}{n}"}, 0.9) for n in range(usually(1, 4))]


def tools():
    odd = {"name": "odd", "inputSchema": schema(), "outputSchema": schema(), **pick({}, READ_ONLY)}
    job = {
        **STABLE_TOOLS[1],
        "name": "job",
        "execution": {"taskSupport": usually("optional", "required")},
    }
    return [*STABLE_TOOLS, job, *with_variants(odd, "name"), *with_variants(APP, "name")]


def content():
    return pick(
        {"type": "text", "text": "ok" * usually(1, 3000, 3000, 40000, 200000)},
        {"type": "text", "text": "a-configured-secret"},
        {"type": "resource_link", "uri": pick("doc://a", "doc://linked"), "name": "a"},
        {"type": "resource", "resource": {"uri": "ui://p", "text": "t"}},
        {"type": "audio", "data": "AA==", "mimeType": "audio/wav"},
    )


def tool_result():
    related = {"_meta": {META + "related-task": {"taskId": "t1"}}}
    return {
        "content": [content()],
        **pick({}, {"isError": True}, {"structuredContent": {"a": 1}}, related),
    }


def task(params):
    return {
        "taskId": params.get("taskId", f"t{between(1, 99)}"),
        "status": pick(
            "working", "completed", "completed", "input_required", "failed", "cancelled"
        ),
        "statusMessage": pick("a", "b"),
        "pollInterval": 50,
        "pollIntervalMs": 50,
        "ttl": 1000,
    }


def is_sessionless(params):
    return member(params, "_meta", META + "protocolVersion") is not None


def call_result(params):
    if "task" in params:
        return {"task": task(params)}
    if is_sessionless(params) and chance(0.15):
        return {**task(params), "resultType": "task"}
    return tool_result()


RESULTS = {
    "initialize": lambda _: {
        **GREETING,
        "protocolVersion": usually("2025-11-25", "2025-03-26", "2024-11-05"),
    },
    "server/discover": lambda _: {
        **GREETING,
        "supportedVersions": [SESSIONLESS],
        "_meta": {META + "serverInfo": SERVER_INFO},
    },
    "tools/list": lambda _: {"tools": tools(), **usually({}, {"nextCursor": "c"}, {"ttlMs": 500})},
    "prompts/list": lambda _: {"prompts": with_variants(PROMPT, "name")},
    "resources/list": lambda _: {
        "resources": [*with_variants(RESOURCE, "uri"), {"uri": "ui://p", "name": "p"}]
    },
    "resources/templates/list": lambda _: {
        "resourceTemplates": with_variants(TEMPLATE, "uriTemplate")
    },
    "skills/list": lambda _: {"skills": [mutate(SKILL, 0.5)]},
    "skills/get": lambda _: {"skill": SKILL},
    "tools/call": call_result,
    "tasks/get": lambda params: {
        **task(params),
        "result": tool_result(),
        "error": {"code": 1, "message": "e"},
        "inputRequests": {"q": pick(*QUESTIONS)},
    },
    "tasks/result": lambda _: tool_result(),
    "prompts/get": lambda _: {"messages": [{"role": "user", "content": content()}]},
    "completion/complete": lambda _: {"completion": {"values": ["a"]}},
    "resources/read": lambda params: {
        "contents": [{"uri": params.get("uri"), "text": "t", "_meta": {"ui": {}}}]
    },
}


def notification(token=None):
    progress = {"progressToken": token, "progress": between(0, 9), "total": 9, "message": "m"}
    log = {"level": "error", "logger": "l", "data": {"a": "a-configured-secret"}}
    method, params = pick(
        *[("progress", progress), ("message", log)] * 8,
        ("resources/updated", {"uri": "doc://a"}),
        (pick("tools", "prompts", "resources") + "/list_changed", {}),
        ("cancelled", {"requestId": between(1, 9)}),
        ("tasks/status", task({})),
        ("elicitation/complete", {"elicitationId": "e"}),
        ("subscriptions/acknowledged", {"notifications": {"toolsListChanged": True}}),
    )
    return {"jsonrpc": "2.0", "method": "notifications/" + method, "params": params}


def is_request(message):
    return member(message, "id") is not None and member(message, "method", default="") != ""


def mutation_rate(state, request):
    """Spare most handshakes and lists, or the upstream would spend the round in backoff."""
    method = member(request, "method", default="")
    is_startup = method in ("initialize", "server/discover") or method.endswith("/list")
    return state.rate / 8 if is_startup else state.rate


async def answer(request, unknown_method):
    """Yield the messages that answer a request. unknown_method is the handshake that it lacks."""
    method, params = request["method"], member(request, "params", default={})
    response = {"jsonrpc": "2.0", "id": request["id"]}
    if method == unknown_method:
        yield {**response, "error": {"code": -32601, "message": "unknown"}}
        return
    result = RESULTS.get(method, lambda _: {})(params)
    if method in CALLS:
        for _ in range(pick(0, 0, 0, 1, 2, 5)):
            if not is_sessionless(params) and chance(0.2):
                yield {"jsonrpc": "2.0", "id": between(1, 9), **pick(*QUESTIONS)}
                await asyncio.sleep(between(0, 300) / 1000)
            else:
                yield notification(member(params, "_meta", "progressToken"))
        await hesitate()
        if is_sessionless(params) and chance(0.2):
            questions = {key: pick(*QUESTIONS) for key in pick("q", "qr", "")}
            result = {
                "resultType": "input_required",
                "requestState": "s",
                "inputRequests": questions,
            }
        if chance(0.05):
            code = pick(-32000, -32002, -32003, -32020, -32021, -32042, -32602)
            yield {**response, "error": {"code": code, "message": "session", "data": ERROR_DATA}}
        if chance(0.005):
            return
    yield {**response, "result": result}
