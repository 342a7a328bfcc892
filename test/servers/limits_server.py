"""An upstream for tests of limits. It handles calls concurrently.

"echo" and "write" return `size` bytes after `seconds`. "hold" and "hold_write" never return. "ask"
returns the action of an elicitation.
"""

import json
import sys
import threading

TOOLS = {"echo": True, "hold": True, "ask": True, "write": False, "hold_write": False}
lock = threading.Lock()


def send(**message):
    with lock:
        print(json.dumps({"jsonrpc": "2.0", **message}), flush=True)


def finish(number, text):
    send(id=number, result={"content": [{"type": "text", "text": text}]})


def call(number, name, arguments):
    if name == "ask":
        send(
            id=f"ask{number}",
            method="elicitation/create",
            params={"message": "?", "requestedSchema": {"type": "object", "properties": {}}},
        )
    elif name in ("echo", "write") and "seconds" in arguments:
        threading.Timer(
            arguments["seconds"], finish, (number, "x" * arguments.get("size", 1))
        ).start()
    elif name in ("echo", "write"):
        finish(number, "x" * arguments.get("size", 1))


for line in sys.stdin:
    m = json.loads(line)
    method = m.get("method")
    if method == "initialize":
        send(
            id=m["id"],
            result={
                "protocolVersion": "2025-11-25",
                "capabilities": {"tools": {}},
                "serverInfo": {"name": "limits", "version": "1"},
            },
        )
    elif method == "tools/list":
        send(
            id=m["id"],
            result={
                "tools": [
                    {
                        "name": name,
                        "inputSchema": {"type": "object"},
                        "annotations": {"readOnlyHint": read_only},
                    }
                    for name, read_only in TOOLS.items()
                ]
            },
        )
    elif method == "tools/call":
        call(m["id"], m["params"]["name"], m["params"].get("arguments", {}))
    elif method is None:
        finish(int(m["id"][3:]), m.get("result", {}).get("action", "failed"))
    elif "id" in m:
        send(id=m["id"], error={"code": -32601, "message": "Method not found"})
