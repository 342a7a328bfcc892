"""The stdio MCP server of the partition matrix: matrix_upstream.py EFFECTS_FILE

Both tools return their `token` argument. `read` is read-only and responds immediately. `write` is
mutating: it appends the token to EFFECTS_FILE and responds after WRITE_S, so that a partition
usually starts between the side effect of some call and its response.
"""

import json
import sys
import time

WRITE_S = 0.05
TOOLS = [
    {"name": "read", "inputSchema": {"type": "object"}, "annotations": {"readOnlyHint": True}},
    {"name": "write", "inputSchema": {"type": "object"}},
]


def handle(method, params):
    if method == "initialize":
        return {
            "protocolVersion": "2025-11-25",
            "capabilities": {"tools": {}},
            "serverInfo": {"name": "matrix", "version": "1"},
        }
    if method == "tools/list":
        return {"tools": TOOLS}
    if method != "tools/call":
        return {}
    token = params["arguments"]["token"]
    if params["name"] == "write":
        with open(sys.argv[1], "a", encoding="ascii") as file:
            file.write(token + "\n")
        time.sleep(WRITE_S)
    return {"content": [{"type": "text", "text": token}]}


if __name__ == "__main__":
    for request in map(json.loads, sys.stdin):
        if "id" in request:
            result = handle(request["method"], request.get("params"))
            print(json.dumps({"jsonrpc": "2.0", "id": request["id"], "result": result}), flush=True)
