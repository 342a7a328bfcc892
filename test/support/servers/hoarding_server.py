"""An MCP server that makes the gateway keep its messages. It uses stdio if run, and Handler serves HTTP.

list  changes its lists to `pages` pages of `count` items of a `shape`; with `endless`, one more never arrives
ask   sends `count` elicitations of `size` bytes, and never responds
echo  returns the number of calls that the session has had; with `stray`, the response is
      recognizable to the MCP client only, and its HTTP stream stays open
"""

import contextlib
import http.server
import json
import sys
import uuid

TOOLS = [{"name": name, "inputSchema": {"type": "object"}} for name in ("list", "ask", "echo")]
TOOLS[1]["execution"] = {"taskSupport": "optional"}
SHAPES = {
    "honest": {
        "inputSchema": {
            "type": "object",
            "properties": {f"p{i}": {"type": "string"} for i in range(20)},
        }
    },
    "dense": {"_meta": {"a": [{}] * 60000}},
    "denser": {"_meta": {"a": [{}] * 170000}},
    "long": {"description": "x" * 1000000},
}


class Session:
    def __init__(self):
        self.calls = 0
        self.lists = {"pages": 1, "count": 0}

    def page(self, kind, number):
        items = [
            {
                "name": f"item{number}_{i}",
                "inputSchema": {"type": "object"},
                **SHAPES[self.lists["shape"]],
            }
            for i in range(self.lists["count"])
        ]
        result = {kind: (TOOLS if (kind, number) == ("tools", 0) else []) + items}
        if number + 1 < self.lists["pages"] or self.lists.get("endless"):
            result["nextCursor"] = str(number + 1)
        return result

    def respond(self, request):
        method, params, reply = request["method"], request.get("params", {}), {"id": request["id"]}
        if method == "initialize":
            yield {
                **reply,
                "result": {
                    "protocolVersion": "2025-11-25",
                    "capabilities": {"tools": {}, "prompts": {}},
                },
            }
        elif method.endswith("/list"):
            number = int(params.get("cursor", 0))
            if number < self.lists["pages"]:
                yield {**reply, "result": self.page(method.split("/")[0], number)}
        elif method != "tools/call":
            yield {**reply, "error": {"code": -32601, "message": "unknown method"}}
        elif params["name"] == "ask":
            for i in range(params["arguments"]["count"]):
                yield {
                    "id": f"q{i}",
                    "method": "elicitation/create",
                    "params": {
                        "message": "x" * params["arguments"]["size"],
                        "requestedSchema": {"type": "object", "properties": {}},
                    },
                }
        else:
            self.calls += 1
            if params["name"] == "list":
                self.lists = params["arguments"]
                yield {"method": "notifications/tools/list_changed"}
                yield {"method": "notifications/prompts/list_changed"}
            yield {**reply, "result": {"content": [{"type": "text", "text": str(self.calls)}]}}


def is_request(message):
    return "id" in message and "method" in message


def encode(message):
    return json.dumps({"jsonrpc": "2.0", **message}, separators=(",", ":"))


class Handler(http.server.BaseHTTPRequestHandler):
    sessions = {}
    disconnected = []

    def do_POST(self):
        request = json.loads(self.rfile.read(int(self.headers["Content-Length"])))
        name = self.headers["Mcp-Session-Id"] or uuid.uuid4().hex
        with contextlib.suppress(OSError):
            self.send_response(200 if is_request(request) else 202)
            self.send_header("Content-Type", "text/event-stream")
            self.send_header("Mcp-Session-Id", name)
            self.end_headers()
            if not is_request(request):
                return
            for message in self.sessions.setdefault(name, Session()).respond(request):
                stray = request.get("params", {}).get("arguments", {}).get("stray")
                if stray:
                    message["id"] = str(message["id"])
                self.wfile.write(f"data: {encode(message)}\n\n".encode())
                if "method" not in message and not stray:
                    return
            self.rfile.read(1)  # until the gateway disconnects
            self.disconnected.append(request["id"])

    def do_GET(self):
        self.send_error(405)

    def log_message(self, *_):
        pass


if __name__ == "__main__":
    session = Session()
    for received in filter(is_request, map(json.loads, sys.stdin)):
        for sent in session.respond(received):
            print(encode(sent), flush=True)
