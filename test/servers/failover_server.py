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

DONE = {"content": [{"type": "text", "text": "done"}]}


def record(event):
    with open(os.path.join(os.environ["LAB"], "events"), "a", encoding="utf-8") as file:
        file.write(event + "\n")


def elicitation(tool):
    return {
        "message": str(os.getpid()) if tool == "ask_pid" else "Continue?",
        "requestedSchema": {"type": "object", "properties": {}},
    }


def send(**message):
    print(json.dumps({"jsonrpc": "2.0", **message}), flush=True)


def serve():
    for message in map(json.loads, sys.stdin):
        method, params = message.get("method"), message.get("params")
        if method == "initialize":
            send(
                id=message["id"],
                result={
                    "protocolVersion": params["protocolVersion"],
                    "capabilities": {"tools": {}},
                    "serverInfo": {"name": "failover", "version": "1"},
                },
            )
        elif method == "tools/list":
            send(
                id=message["id"],
                result={
                    "tools": [
                        {
                            "name": name,
                            "inputSchema": {"type": "object"},
                            "annotations": {"readOnlyHint": True},
                        }
                        for name in ("echo", "block", "ask", "ask_pid")
                    ]
                },
            )
        elif method == "notifications/cancelled":
            record("canceled")
        elif method == "tools/call":
            record(params["name"])
            if params["name"] == "echo":
                send(id=message["id"], result=DONE)
            elif params["name"] != "block":  # the elicitation reuses the ID of its call
                send(
                    id=message["id"],
                    method="elicitation/create",
                    params=elicitation(params["name"]),
                )
        elif "result" in message:
            send(id=message["id"], result=DONE)


def run_program(tool):
    record(tool)
    if tool != "block":
        print(
            json.dumps({"ask": "elicitation/create", "params": elicitation(tool)}),
            file=sys.stderr,
            flush=True,
        )
    sys.stdin.read()


if len(sys.argv) > 1:
    run_program(sys.argv[1])
else:
    serve()
