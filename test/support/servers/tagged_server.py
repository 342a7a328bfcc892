"""An MCP server that records what it runs, for tagged.py.

    tagged_server.py              on standard input and output
    tagged_server.py HOST PORT    Streamable HTTP with sessions

The tool `read` is read-only and `write` has no annotations. Both append their `tag` argument to the
file $EFFECTS, and return "TAG NODE", where NODE is $NODE. Calls run concurrently, and cancellations
are ignored. Optional arguments, in the order in which they act:

  ask        send an elicitation whose message is the tag; its answer must repeat the tag
  gate       wait until a file named after the tag exists next to $EFFECTS
  seconds    wait this long
  progress   meanwhile, send progress whose message is the tag
"""

import itertools
import json
import os
import sys
import threading
import time

from stdio_loop import RESPONSE, Message, dispatch, handshake, serve, threaded, tool

EFFECTS = os.environ["EFFECTS"]
WAIT_MAX_S = 300
PROGRESS_INTERVAL_S = 0.25

question_ids = itertools.count(1)
questions = {}  # (session, ID) of an elicitation: (event, list that receives the response)


def elicit(session, tag, send):
    """Return the tag that the client answered with, or the own tag if there is no answer."""
    number, answered, responses = next(question_ids), threading.Event(), []
    questions[session, number] = answered, responses
    send(
        id=number,
        method="elicitation/create",
        params={
            "message": tag,
            "requestedSchema": {"type": "object", "properties": {"tag": {"type": "string"}}},
        },
    )
    answered.wait(WAIT_MAX_S)
    return responses[0].get("result", {}).get("content", {}).get("tag", tag) if responses else tag


def run_tool(session, params, send):
    arguments = params["arguments"]
    tag, answer = arguments["tag"], arguments["tag"]
    with open(EFFECTS, "a", encoding="utf-8") as file:
        file.write(tag + "\n")
    if arguments.get("ask"):
        answer = elicit(session, tag, send)
    end = time.monotonic() + WAIT_MAX_S
    while (
        arguments.get("gate") and time.monotonic() < end and not os.path.exists(f"{EFFECTS}-{tag}")
    ):
        time.sleep(0.01)
    end = time.monotonic() + arguments.get("seconds", 0)
    token = params.get("_meta", {}).get("progressToken")
    for step in itertools.count(1):
        if (left := end - time.monotonic()) <= 0:
            break
        time.sleep(min(left, PROGRESS_INTERVAL_S))
        if arguments.get("progress") and token is not None:
            send(
                method="notifications/progress",
                params={"progressToken": token, "progress": step, "message": tag},
            )
    text = tag if answer == tag else f"{tag}-was-answered-with-{answer}"
    return {"content": [{"type": "text", "text": f"{text} {os.environ.get('NODE', '-')}"}]}


def accept_answer(session, response):
    if question := questions.pop((session, response.get("id")), None):
        question[1].append(response)
        question[0].set()


def methods_of(session):
    return {
        "initialize": handshake("tagged"),
        "tools/list": {"tools": [tool("read", read_only=True), tool("write")]},
        "tools/call": lambda request: run_tool(session, request.params, request.send),
        RESPONSE: lambda response: accept_answer(session, response),
    }


def serve_stdio():
    methods = methods_of(None)
    serve({**methods, "tools/call": threaded(methods["tools/call"])})


def serve_http(host, port):
    import http.server  # pylint: disable=import-outside-toplevel; it would slow down every stdio process

    sessions = set()

    class Handler(http.server.BaseHTTPRequestHandler):
        def respond(self, status, **headers):
            self.send_response_only(status)
            for name, value in {**headers, "Connection": "close"}.items():
                self.send_header(name.replace("_", "-"), value)
            self.end_headers()

        def send(self, **message):
            self.wfile.write(f"data: {json.dumps({'jsonrpc': '2.0', **message})}\n\n".encode())

        def do_POST(self):
            message = json.loads(self.rfile.read(int(self.headers["Content-Length"])))
            session = self.headers["Mcp-Session-Id"]
            if message.get("method") == "initialize":
                sessions.add(session := os.urandom(8).hex())
            if session not in sessions:
                self.respond(400 if session is None else 404, Content_Length="0")
                return
            if "method" in message and "id" in message:
                self.respond(200, Content_Type="text/event-stream", Mcp_Session_Id=session)
            else:
                self.respond(202, Content_Length="0")
            dispatch(Message(message, self.send), methods_of(session))

        def do_GET(self):
            self.respond(405, Content_Length="0")

        def do_DELETE(self):
            sessions.discard(self.headers["Mcp-Session-Id"])
            self.respond(200, Content_Length="0")

    class Server(http.server.ThreadingHTTPServer):
        request_queue_size = 256

        def server_bind(self):  # without the reverse lookup of the base class
            http.server.socketserver.TCPServer.server_bind(self)

        def handle_error(self, request, client_address):
            if not isinstance(
                sys.exc_info()[1], (OSError, json.JSONDecodeError)
            ):  # a node was killed
                super().handle_error(request, client_address)

    server = Server((host, port), Handler)
    print("ready", flush=True)
    server.serve_forever()


if len(sys.argv) > 1:
    serve_http(sys.argv[1], int(sys.argv[2]))
else:
    serve_stdio()
