"""An upstream that answers with generated JSON and reports the bytes that it received.

Usage: generated_server.py [sessionless]. It serves stdio; Handler serves the same tools over HTTP.

Each generated value is wrapped as ["<<",VALUE,">>"], so that its text can be found in a message
without parsing. The `seed` argument of a call determines everything that the call does.
"""

import hashlib
import http.server
import json
import os
import queue
import random
import re
import sys

sys.path.append(os.path.join(os.path.dirname(os.path.abspath(__file__)), "../../lab"))

from conversation import TIMEOUT_S, loads
from mcp_client import META, SESSIONLESS

NUMBERS = [
    "0",
    "-0",
    "-0.0",
    "19.99",
    "1.50",
    "1E+2",
    "1e400",
    "-1e-400",
    "9007199254740993",
    "18446744073709551615",
    "-9223372036854775809",
    "0.1000000000000000055511151231257827",
    "9" * 400,
]
CHARACTERS = [
    "a",
    " ",
    "text ",
    "\\ud83d",
    "\\uDE00",
    "\\ud83d\\ude00",
    "\\u0000",
    "\\/",
    "\\\\",
    '\\"',
    "\\n",
    "\\u00e4",
    "\u00e4",
    "\U0001f600",
    "\u2028",
    "\x7f",
    "\uffff",
    "}",
    "]",
    ",",
    "data: ",
    '\\"id\\":1',
]
KEYS = [
    '""',
    '"a"',
    '"a"',
    '"\\u0061"',
    '"name"',
    '"id"',
    '"result"',
    '"_meta"',
    '"\\u0000"',
    '"\\udc00"',
    '"__proto__"',
]
sys.setrecursionlimit(5000)


def generate(rng, spaces, levels=4):
    """Return the text of a random JSON value."""
    kind = rng.randrange(8 if levels else 4)
    if kind < 2:
        return '"%s"' % "".join(rng.choices(CHARACTERS, k=rng.randrange(12)))
    if kind < 4:
        return rng.choice(NUMBERS + ["true", "false", "null"])
    items = [
        rng.choice(spaces) + generate(rng, spaces, levels - 1) + rng.choice(spaces)
        for _ in range(rng.randrange(5))
    ]
    if kind == 4:
        return "[%s]" % ",".join(items)
    if kind == 5 and levels == 4:
        depth = rng.choice([31, 32, 33, 64, 65, 1100])
        return '{"c":[' * depth + ",".join(items) + "]}" * depth
    return "{%s}" % ",".join(f"{rng.choice(KEYS)}{rng.choice(spaces)}:{item}" for item in items)


def payload(rng, spaces=("", "", " ", "\t")):
    return '["<<",%s,">>"]' % generate(rng, spaces)


def payloads(text):
    """Return the text of the generated values in a message, in sorted order.

    The gateway removes line breaks, and escapes Unicode's line separator in events.
    """
    text = text.replace("\r", "").replace("\n", "").replace("\u2028", "\\u2028")
    return sorted(re.findall(r'\["<<",(.*?),">>"\]', text))


def digest(text):
    return hashlib.sha256(str(payloads(text)).encode()).hexdigest()


def definitions(*extra):
    rng = random.Random(0)
    schema = (
        '{"type":"object","properties":{"n":{"maximum":18446744073709551615,"minimum":1e-400,"multipleOf":0.010,'
        '"description":"\\u0000 \\ud83d"}},"examples":[%s]}'
        % ",".join(generate(rng, [""]) for _ in range(30))
    )
    return ",".join(
        '{"name":"%s","description":"cut \\ud83d\\u0000","inputSchema":%s,"annotations":{"readOnlyHint":%s}}'
        % (name, schema, read_only)
        for name, read_only in (("read", "true"), ("write", "false"), *extra)
    )


def notifications(rng, params):
    token = json.dumps(params.get("_meta", {}).get("progressToken"))
    for progress in sorted(
        rng.sample(["0", "0.50", "2", "3e0", "99999999999999999999"], rng.randrange(3)), key=float
    ):
        yield (
            '{"jsonrpc":"2.0","method":"notifications/progress","params":{"progressToken":%s,"progress":%s,'
            '"total":1e400,"message":"\\ud83d","_meta":{"x":%s}}}' % (token, progress, payload(rng))
        )
    if rng.randrange(3) == 0:
        yield (
            '{"jsonrpc":"2.0","method":"notifications/message","params":{"level":"error","logger":"db","data":%s}}'
            % payload(rng)
        )


def call(line, params, ask):
    """Yield the notifications of a call, then the rest of its response. ask() requests input, if possible."""
    arguments = params["arguments"]
    rng = random.Random(arguments["seed"])
    received = digest(line)
    if arguments.get("input"):
        request = '"method":"%s","params":{"message":"m","x":%s,"x":%s}' % (
            arguments["input"],
            payload(rng),
            payload(rng),
        )
        if ask is not None:
            received = digest(line + (yield from ask(request)))
        elif "inputResponses" not in params:
            yield '"result":{"resultType":"input_required","inputRequests":{"q":{%s}}}' % request
            return
    yield from notifications(rng, params)
    if rng.randrange(4) == 0:
        yield '"error":{"code":-32042,"message":"%s \\ud83d","data":%s,"x":%s}' % (
            received,
            payload(rng),
            payload(rng),
        )
        return
    # Surrogate escapes stand for bytes that are not UTF-8.
    text = rng.choice(
        ["", "", "\udcff", "\udcf0\udc9f\udc98 \udced\udca0\udc80"]
    ) + "long \\n" * arguments.get("repeat", 0)
    yield (
        '"result":{"content":[{"type":"text","text":"%s %s"}],"structuredContent":{"v":%s},"x":%s,"x":%s,"_meta":{"y":%s}}'
        % (received, text, payload(rng), payload(rng), payload(rng), payload(rng))
    )


def respond(line, mode, ask):
    """Yield the messages that answer a request. The mode "dual" serves both generations, each with a tool of its own."""
    request = loads(line)
    method, params = request["method"], request.get("params", {})
    arguments = params.get("arguments", {})
    has_version = META + "protocolVersion" in params.get("_meta", {})
    sessionless = mode == "sessionless" or (mode == "dual" and has_version)
    capabilities = '"capabilities":{"tools":{},"logging":{}}'
    if "raw" in arguments:  # sent as it is, with the ID filled in
        yield from (
            text.replace("ID", json.dumps(request["id"])).replace(
                "PAD", "x" * arguments.get("pad", 0)
            )
            for text in arguments["raw"]
        )
        return
    if "echo" in arguments:
        parts = ['"result":' + json.dumps({"content": [{"type": "text", "text": line}]})]
    elif method == "tools/call":
        parts = call(line, params, None if sessionless else ask)
    elif method == "initialize" and not sessionless:
        parts = ['"result":{"protocolVersion":"%s",%s}' % (params["protocolVersion"], capabilities)]
    elif method == "server/discover" and sessionless:
        parts = [
            '"result":{"resultType":"complete","supportedVersions":["%s"],%s}'
            % (SESSIONLESS, capabilities)
        ]
    elif method == "tools/list":
        parts = [
            '"result":{"tools":[%s]}'
            % definitions(*[("new" if sessionless else "old", "true")] * (mode == "dual"))
        ]
    else:
        parts = ['"error":{"code":-32601,"message":"Method not found"}']
    assert sessionless or not has_version or method == "server/discover"
    for part in parts:
        yield part if part.startswith("{") else '{%s,"jsonrpc":"2.0","id":%s}' % (
            part,
            json.dumps(request["id"]),
        )


def encode(text):
    return text.encode(errors="surrogateescape")


class Handler(http.server.BaseHTTPRequestHandler):
    """The path is the mode of respond(). Calls that send one message get plain JSON."""

    input_responses = queue.Queue()

    def ask(self, request):
        yield '{"jsonrpc":"2.0","id":"q",%s}' % request
        return self.input_responses.get(timeout=TIMEOUT_S)

    def begin(self, status, content_type):
        self.send_response(status)
        self.send_header("Content-Type", content_type)
        if self.path != "/sessionless":
            self.send_header("Mcp-Session-Id", "session")
        self.end_headers()

    def do_POST(self):
        line = self.rfile.read(int(self.headers["Content-Length"])).decode()
        message = loads(line)
        if "method" not in message:
            self.input_responses.put(line)
        if "method" not in message or "id" not in message:
            self.begin(202, "application/json")
            return
        assert not (
            self.headers["MCP-Protocol-Version"] == SESSIONLESS and self.headers["Mcp-Session-Id"]
        )
        messages = respond(line, self.path[1:], self.ask)
        first = next(messages)
        try:
            if not first.startswith('{"jsonrpc":"2.0","method"') and '"id":"q"' not in first[:30]:
                self.begin(200, "application/json")
                self.wfile.write(encode(first.replace('["<<",', '["<<",\r\n')))
                return
            self.begin(200, "text/event-stream")
            self.wfile.write(encode(f"data: {first}\n\n"))
            for text in messages:
                self.wfile.write(encode("data: %s\n\n" % text.replace('["<<",', '["<<",\ndata: ')))
        except ConnectionError:
            pass  # the gateway stops reading an oversized response

    def log_message(self, *_):
        pass


def serve_stdio(mode):
    def ask(request):
        yield '{"jsonrpc":"2.0","id":"q",%s}' % request
        while "method" in loads(line := sys.stdin.buffer.readline().decode()):
            deferred.append(line)
        return line

    deferred = []
    while line := deferred.pop(0) if deferred else sys.stdin.buffer.readline().decode():
        if {"id", "method"} <= loads(line).keys():
            for text in respond(line, mode, ask):
                sys.stdout.buffer.write(encode(text) + b"\n")
                sys.stdout.buffer.flush()


if __name__ == "__main__":
    serve_stdio("".join(sys.argv[1:]))
