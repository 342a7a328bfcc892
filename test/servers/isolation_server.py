"""An MCP server that runs calls concurrently: isolation_server.py DIRECTORY [PORT].

Without a port it uses stdio. With one it uses Streamable HTTP, and creates sessions only while
DIRECTORY/sessions exists. It ignores cancellation. Tools:

  remember(word)   returns all words that this process has received
  hold(gate, ask)  creates DIRECTORY/GATE.started, waits for DIRECTORY/GATE, logs GATE, sends an
                   elicitation if `ask` is set, and creates DIRECTORY/GATE.finished
"""

import http.server
import json
import pathlib
import queue
import sys
import threading
import time

DIRECTORY = pathlib.Path(sys.argv[1])
words = []
answers = {}
output_lock = threading.Lock()


def hold(send, gate, ask):
    (DIRECTORY / f"{gate}.started").touch()
    deadline = time.monotonic() + 60
    while not (DIRECTORY / gate).exists() and time.monotonic() < deadline:
        time.sleep(0.01)
    send(method="notifications/message", params={"level": "error", "data": gate})
    text = "done"
    if ask:
        answers[gate] = queue.Queue()
        send(
            id=gate,
            method="elicitation/create",
            params={
                "message": gate,
                "requestedSchema": {"type": "object", "properties": {"name": {"type": "string"}}},
            },
        )
        answer = answers[gate].get(timeout=60)
        text = (
            f"approved by {answer['result']['content']['name']}"
            if "result" in answer
            else "rejected"
        )
    (DIRECTORY / f"{gate}.finished").touch()
    return text


def call_tool(send, name, arguments):
    if name == "hold":
        return hold(send, **arguments)
    words.append(arguments["word"])
    return " ".join(words)


def handle(message, send):
    method, params = message.get("method"), message.get("params")
    if method is None:
        answers[message["id"]].put(message)
    elif method == "initialize":
        send(
            id=message["id"],
            result={
                "protocolVersion": "2025-11-25",
                "capabilities": {"tools": {}},
                "serverInfo": {"name": "isolation", "version": "1"},
            },
        )
    elif method == "tools/list":
        send(
            id=message["id"],
            result={
                "tools": [
                    {"name": name, "inputSchema": {"type": "object"}}
                    for name in ("remember", "hold")
                ]
            },
        )
    elif method == "tools/call":
        text = call_tool(send, params["name"], params["arguments"])
        send(id=message["id"], result={"content": [{"type": "text", "text": text}]})
    elif "id" in message:
        send(id=message["id"], error={"code": -32601, "message": "Method not found"})


def send_line(**message):
    with output_lock:
        print(json.dumps({"jsonrpc": "2.0", **message}), flush=True)


class Handler(http.server.BaseHTTPRequestHandler):
    def log_message(self, *_):
        pass

    def send_event(self, **message):
        self.wfile.write(f"data: {json.dumps({'jsonrpc': '2.0', **message})}\n\n".encode())

    def do_GET(self):
        self.send_error(405)

    def do_POST(self):
        message = json.loads(self.rfile.read(int(self.headers["Content-Length"])))
        is_request = "id" in message and "method" in message
        self.send_response(200 if is_request else 202)
        if is_request:
            self.send_header("Content-Type", "text/event-stream")
        if (DIRECTORY / "sessions").exists():
            self.send_header("Mcp-Session-Id", "session")
        self.end_headers()
        handle(message, self.send_event)


if len(sys.argv) > 2:
    http.server.ThreadingHTTPServer(("127.0.0.1", int(sys.argv[2])), Handler).serve_forever()
for line in sys.stdin:
    threading.Thread(target=handle, args=(json.loads(line), send_line), daemon=True).start()
