"""The upstream of the operations suite: operation_server.py SCHEME ITEMS [ADDRESS PORT]

It speaks stdio, or Streamable HTTP if it has an address. Each list has ITEMS items. The tools
"read" and "write" return a result of a `kind` and `size`, after `logs` log messages, `progress`
notifications and `delay_ms`. The resource SCHEME://text/SIZE is a text. Results are prepared once.
"""

import base64
import functools
import json
import random
import socket
import sys
import threading
import time
from collections.abc import Iterator
from typing import Any

WORDS = "the of request value returns index buffer if else error name path user größe 请求".split()
SCHEME, ITEMS = sys.argv[1], int(sys.argv[2])


def encode(value: object) -> bytes:
    return json.dumps(value, separators=(",", ":"), ensure_ascii=False).encode()


@functools.cache
def text(size: int) -> str:
    """Like source code, it has quotes, tabs and short lines. Its JSON has about `size` bytes."""
    chooser = random.Random(size)
    lines = []
    while size > 0:
        words = chooser.choices([*WORDS, '"name"'], k=chooser.randrange(2, 12))
        lines.append("\t" * chooser.randrange(3) + " ".join(words) + "\n")
        size -= len(encode(lines[-1])) - 2
    return "".join(lines)


def rows(size: int) -> dict[str, object]:
    chooser = random.Random(size)
    return {
        "rows": [
            {
                "id": chooser.randrange(10**7),
                "title": " ".join(chooser.choices(WORDS, k=4)),
                "open": chooser.random() < 0.5,
                "score": round(chooser.random() * 100, 2),
                "user": {"login": chooser.choice(WORDS), "id": chooser.randrange(10**5)},
                "labels": chooser.choices(WORDS, k=2),
            }
            for _ in range(size // 130 + 1)
        ]
    }


def files(count: int) -> list[dict[str, str]]:
    return [{"uri": f"{SCHEME}://file/{n}", "name": f"file{n}.txt"} for n in range(count)]


@functools.cache
def tool_result(kind: str, size: int) -> bytes:
    """The size of "links" is their number. Like the Python SDK, it always includes isError."""
    result: dict[str, object]
    if kind == "image":
        data = base64.b64encode(random.Random(size).randbytes(size * 3 // 4)).decode()
        result = {"content": [{"type": "image", "mimeType": "image/png", "data": data}]}
    elif kind == "structured":
        result = {"content": [], "structuredContent": rows(size)}
    elif kind == "links":
        result = {"content": [{"type": "resource_link", **file} for file in files(size)]}
    else:
        result = {"content": [{"type": "text", "text": text(size)}]}
    return encode(result | {"isError": False})


@functools.cache
def resource_result(uri: str) -> bytes:
    return encode({"contents": [{"uri": uri, "text": text(int(uri.rpartition("/")[2]))}]})


def tool(name: str) -> dict[str, object]:
    field = {"type": "string", "description": text(60)}
    return {
        "name": name,
        "description": text(350),
        "annotations": {"readOnlyHint": name != "write"},
        "inputSchema": {
            "type": "object",
            "properties": dict.fromkeys(("owner", "repo", "path", "query"), field),
        },
    }


@functools.cache
def fixed_result(method: str) -> bytes | None:
    result: object = {}
    if method == "initialize":
        result = {
            "protocolVersion": "2025-11-25",
            "capabilities": {"tools": {}, "resources": {}, "logging": {}},
            "serverInfo": {"name": SCHEME, "version": "1"},
        }
    elif method == "tools/list":
        names = ["read", "write", *(f"{WORDS[n % 13]}_item_{n}" for n in range(ITEMS - 2))]
        result = {"tools": list(map(tool, names))}
    elif method == "resources/list":
        result = {"resources": files(ITEMS)}
    elif method == "resources/templates/list":
        result = {"resourceTemplates": [{"uriTemplate": SCHEME + "://text/{size}", "name": "text"}]}
    elif method not in ("ping", "logging/setLevel"):
        return None
    return encode(result)


def notifications(params: dict[str, Any]) -> Iterator[bytes]:
    start = b'{"jsonrpc":"2.0","method":"notifications/'
    log = start + b'message","params":{"level":"error","data":"line %d: ' + b"x" * 100 + b'"}}'
    progress = start + b'progress","params":{"progressToken":%s,"progress":%d}}'
    token = encode(params.get("_meta", {}).get("progressToken"))
    for number in range(params["arguments"].get("logs", 0)):
        yield log % number
    for number in range(params["arguments"].get("progress", 0)):
        yield progress % (token, number + 1)


def respond(body: bytes) -> list[bytes]:
    """Return the messages that answer one, which are none unless it is a request."""
    message = json.loads(body)
    if "id" not in message or "method" not in message:
        return []
    params, preceding = message.get("params", {}), []
    result: bytes | None
    if message["method"] == "tools/call":
        arguments = params["arguments"]
        preceding = list(notifications(params))
        result = tool_result(arguments.get("kind", "text"), arguments.get("size", 100))
        if "delay_ms" in arguments:
            time.sleep(arguments["delay_ms"] / 1000)
    elif message["method"] == "resources/read":
        result = resource_result(params["uri"])
    else:
        result = fixed_result(message["method"])
    start = b'{"jsonrpc":"2.0","id":' + encode(message["id"])
    if result is None:
        return [start + b',"error":{"code":-32601,"message":"Method not found"}}']
    return [*preceding, start + b',"result":' + result + b"}"]


def http_response(messages: list[bytes]) -> bytes:
    """The session holds no state, but it makes erlmcp keep it on one node, like a process."""
    if not messages:
        return b"HTTP/1.1 202 Accepted\r\nContent-Length: 0\r\n\r\n"
    kind, body = b"application/json", messages[0]
    if len(messages) > 1:
        kind, body = b"text/event-stream", b"".join(b"data: %s\n\n" % one for one in messages)
    head = b"HTTP/1.1 200 OK\r\nMcp-Session-Id: s\r\nContent-Type: %s\r\nContent-Length: %d\r\n\r\n"
    return head % (kind, len(body)) + body


def serve_connection(connection: socket.socket) -> None:
    connection.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
    with connection, connection.makefile("rb") as stream:
        while request_line := stream.readline():
            length = 0
            while header := stream.readline().strip().lower():
                if header.startswith(b"content-length:"):
                    length = int(header.partition(b":")[2])
                elif header.startswith(b"expect:"):
                    connection.sendall(b"HTTP/1.1 100 Continue\r\n\r\n")
            if request_line.startswith(b"POST "):
                connection.sendall(http_response(respond(stream.read(length))))
            else:
                connection.sendall(b"HTTP/1.1 405 Method Not Allowed\r\nContent-Length: 0\r\n\r\n")


def main() -> None:
    if len(sys.argv) > 3:
        listener = socket.create_server((sys.argv[3], int(sys.argv[4])))
        while True:
            threading.Thread(target=serve_connection, args=[listener.accept()[0]]).start()
    for line in sys.stdin.buffer:
        for message in respond(line):
            sys.stdout.buffer.write(message + b"\n")
            sys.stdout.buffer.flush()


if __name__ == "__main__":
    main()
