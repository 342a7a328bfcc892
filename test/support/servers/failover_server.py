"""Tools for test_calls.py. Each run and each cancellation is appended to the file $LAB/events.

  failover_server.py           an MCP server on standard input and output
  failover_server.py TOOL      one call of a program tool

The tools are read-only:
  echo      returns at once
  block     never returns
  ask       sends the same elicitation on every run, and returns once it is answered
  ask_pid   like ask, but the elicitation differs on every run
"""

import json
import os
import sys

from stdio_loop import NOT_FOUND, RESPONSE, handshake, send, serve, text, tool

TOOLS = [tool(name, read_only=True) for name in ("echo", "block", "ask", "ask_pid")]


def record(event):
    with open(os.path.join(os.environ["LAB"], "events"), "a", encoding="utf-8") as file:
        file.write(event + "\n")


def elicitation(name):
    return {
        "message": str(os.getpid()) if name == "ask_pid" else "Continue?",
        "requestedSchema": {"type": "object", "properties": {}},
    }


def call(request):
    name = request.params["name"]
    record(name)
    if name == "echo":
        request.reply(text("done"))
    elif name != "block":  # the elicitation reuses the ID of its call
        send(id=request["id"], method="elicitation/create", params=elicitation(name))


def finish(response):
    if "result" in response:
        send(id=response["id"], result=text("done"))


def run_program(name):
    record(name)
    if name != "block":
        print(
            json.dumps({"ask": "elicitation/create", "params": elicitation(name)}),
            file=sys.stderr,
            flush=True,
        )
    sys.stdin.read()


if len(sys.argv) > 1:
    run_program(sys.argv[1])
else:
    serve(
        {
            "server/discover": NOT_FOUND,  # silence would delay each start by five seconds
            "initialize": handshake("failover"),
            "tools/list": {"tools": TOOLS},
            "tools/call": call,
            "notifications/cancelled": lambda _: record("canceled"),
            RESPONSE: finish,
        },
        default=None,
    )
