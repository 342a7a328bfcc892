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
import time

from stdio_loop import RESPONSE, Message, dispatch, handshake, serve, text, threaded, tool

DIRECTORY = pathlib.Path(sys.argv[1])
words = []
answers = {}


def hold(send, gate, ask):
    (DIRECTORY / f"{gate}.started").touch()
    deadline = time.monotonic() + 60
    while not (DIRECTORY / gate).exists() and time.monotonic() < deadline:
        time.sleep(0.01)
    send(method="notifications/message", params={"level": "error", "data": gate})
    outcome = "done"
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
        outcome = (
            f"approved by {answer['result']['content']['name']}"
            if "result" in answer
            else "rejected"
        )
    (DIRECTORY / f"{gate}.finished").touch()
    return outcome


def call(request):
    if request.params["name"] == "hold":
        return text(hold(request.send, **request.arguments))
    words.append(request.arguments["word"])
    return text(" ".join(words))


METHODS = {
    "initialize": handshake("isolation", "2025-11-25"),
    "tools/list": {"tools": [tool("remember"), tool("hold")]},
    "tools/call": call,
    RESPONSE: lambda response: answers[response["id"]].put(response),
}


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
        dispatch(Message(message, self.send_event), METHODS)


if len(sys.argv) > 2:
    http.server.ThreadingHTTPServer(("127.0.0.1", int(sys.argv[2])), Handler).serve_forever()
serve({**METHODS, "tools/call": threaded(call)})
