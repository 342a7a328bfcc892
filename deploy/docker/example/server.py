"""A stdio MCP server whose tool reports the node that runs it. It needs nothing from the network."""

import json
import os
import socket
import sys
import threading
import time

SECONDS_MAX = 30
HELLO = {
    "name": "hello",
    "description": "Returns the name of the node that ran the call, optionally after waiting.",
    "inputSchema": {
        "type": "object",
        "properties": {"seconds": {"type": "number", "minimum": 0, "maximum": SECONDS_MAX}},
    },
    "annotations": {"readOnlyHint": True},
}  # lets erlmcp retry the call on another node


def hello(params):
    seconds = (params.get("arguments") or {}).get("seconds", 0)
    if not isinstance(seconds, (int, float)) or not 0 <= seconds <= SECONDS_MAX:
        return {
            "content": [{"type": "text", "text": f"seconds must be from 0 to {SECONDS_MAX}"}],
            "isError": True,
        }
    print(f"hello: responding in {seconds} seconds", file=sys.stderr, flush=True)
    time.sleep(seconds)
    return {"content": [{"type": "text", "text": f"Hello from {socket.gethostname()}."}]}


METHODS = {
    "initialize": lambda _: {
        "protocolVersion": "2025-11-25",
        "capabilities": {"tools": {}},
        "serverInfo": {"name": "example", "version": "1"},
    },
    "ping": lambda _: {},
    "tools/list": lambda _: {"tools": [HELLO]},
    "tools/call": hello,
}


def respond(request):
    response = {"jsonrpc": "2.0", "id": request["id"]}
    if request["method"] in METHODS:
        response["result"] = METHODS[request["method"]](request.get("params", {}))
    else:
        response["error"] = {"code": -32601, "message": "Method not found"}
    os.write(1, json.dumps(response).encode() + b"\n")


def main():
    for message in map(json.loads, sys.stdin):
        if "id" in message and "method" in message:
            threading.Thread(target=respond, args=[message], daemon=True).start()


if __name__ == "__main__":
    main()
