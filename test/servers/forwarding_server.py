"""An MCP server for test_forwarding.py with the tools `read` (read-only) and `write` (mutating).

A call appends its `name` argument to $LAB/events and waits until the file $LAB/GATE exists, if it
has a `gate`, and reports progress meanwhile if it has `progress`. Its result is the name in upper
case, repeated to `size` bytes. A cancellation appends "canceled". With `fail`, the result is a
tool error or, if that is "error", the name is the message of a JSON-RPC error.
"""

import json
import os
import sys
import threading
import time

LAB = os.environ["LAB"]
OUTPUT = threading.Lock()


def record(event):
    with open(os.path.join(LAB, "events"), "a", encoding="utf-8") as file:
        file.write(event + "\n")


def send(**message):
    with OUTPUT:
        print(json.dumps({"jsonrpc": "2.0", **message}), flush=True)


def call(request_id, token, name, size=0, gate=None, progress=False, fail=None, **_):
    record(name)
    if fail == "error":
        return send(id=request_id, error={"code": -32603, "message": name})
    for step in range(6000):
        if gate is None or os.path.exists(os.path.join(LAB, gate)):
            break
        if progress:
            send(method="notifications/progress", params={"progressToken": token, "progress": step})
        time.sleep(0.02)
    send(
        id=request_id,
        result={
            "content": [{"type": "text", "text": name.upper() * max(1, size // len(name))}],
            **({"isError": True} if fail else {}),
        },
    )
    record(f"{name}-done")


for request in map(json.loads, sys.stdin):
    method, params = request.get("method"), request.get("params")
    if method == "initialize":
        send(
            id=request["id"],
            result={
                "protocolVersion": params["protocolVersion"],
                "capabilities": {"tools": {}},
                "serverInfo": {"name": "forwarding", "version": "1"},
            },
        )
    elif method == "tools/list":
        send(
            id=request["id"],
            result={
                "tools": [
                    {
                        "name": tool,
                        "inputSchema": {"type": "object"},
                        "annotations": {"readOnlyHint": tool == "read"},
                    }
                    for tool in ("read", "write")
                ]
            },
        )
    elif method == "notifications/cancelled":
        record("canceled")
    elif method == "tools/call":
        threading.Thread(
            target=call,
            args=[request["id"], params["_meta"]["progressToken"]],
            kwargs=params["arguments"],
            daemon=True,
        ).start()
