"""A stdio MCP server that keeps a ledger of tickets. `make run` puts it behind three nodes.

    tickets.py LEDGER

It knows nothing about erlmcp, and does not detect repeated requests. Each execution of its
tool appends one line to the file LEDGER, which therefore shows how often a call ran.
"""

import fcntl
import json
import os
import sys
import time

METHOD_NOT_FOUND, INVALID_PARAMS = -32601, -32602
CREATE_TICKET = {
    "name": "create",
    "description": "Appends a ticket to the ledger, and returns its line.",
    "inputSchema": {
        "type": "object",
        "properties": {
            "title": {"type": "string"},
            "delay": {"type": "number", "description": "Seconds to wait before responding."},
        },
        "required": ["title"],
    },
}
FIXED_RESULTS = {
    "initialize": {
        "protocolVersion": "2025-11-25",
        "capabilities": {"tools": {}},
        "serverInfo": {"name": "tickets", "version": "1"},
    },
    "ping": {},
    "tools/list": {"tools": [CREATE_TICKET]},
}


def create_ticket(path, title, delay=0):
    delay = max(delay, 0)
    with open(path, "a+", encoding="utf-8") as ledger:
        fcntl.flock(ledger, fcntl.LOCK_EX)  # several copies of the server share the file
        ledger.seek(0)
        line = f"ticket {len(ledger.readlines()) + 1}: {json.dumps(title)} (process {os.getpid()})"
        ledger.write(line + "\n")
    time.sleep(delay)
    return line


def handle(path, method, params):
    """Return the "result" or "error" member of the response to a request."""
    if method in FIXED_RESULTS:
        return {"result": FIXED_RESULTS[method]}
    if method != "tools/call":
        return {"error": {"code": METHOD_NOT_FOUND, "message": f"unknown method {method}"}}
    if params.get("name") != CREATE_TICKET["name"]:
        return {"error": {"code": INVALID_PARAMS, "message": "unknown tool"}}
    try:
        line = create_ticket(path, **params.get("arguments", {}))
    except TypeError as error:
        return {"error": {"code": INVALID_PARAMS, "message": str(error)}}
    return {"result": {"content": [{"type": "text", "text": line}]}}


def main():
    if len(sys.argv) != 2:
        sys.exit(__doc__)
    for message in map(json.loads, sys.stdin):
        if "id" in message:
            response = handle(sys.argv[1], message["method"], message.get("params", {}))
            print(json.dumps({"jsonrpc": "2.0", "id": message["id"], **response}), flush=True)


if __name__ == "__main__":
    main()
