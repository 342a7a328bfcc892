"""A stdio MCP server that runs calls in parallel.

`write` (unannotated) and `read` (read-only) take `ms` milliseconds and return their `tag`, padded with
spaces to `bytes`. `write` first appends the tag to $LAB/effects.txt. A call that starts while
$LAB/hold exists never ends.
"""

import json
import os
import sys
import threading
import time

TOOLS = [{"name": "write", "inputSchema": {"type": "object"}},
         {"name": "read", "inputSchema": {"type": "object"}, "annotations": {"readOnlyHint": True}}]
output_lock = threading.Lock()


def send(**message):
    with output_lock:
        print(json.dumps({"jsonrpc": "2.0", **message}), flush=True)


def call(request):
    name, arguments = request["params"]["name"], request["params"]["arguments"]
    if name == "write":
        with open(os.path.join(os.environ["LAB"], "effects.txt"), "a", encoding="utf-8") as file:
            file.write(arguments["tag"] + "\n")
    if os.path.exists(os.path.join(os.environ["LAB"], "hold")):
        return
    time.sleep(arguments.get("ms", 0) / 1000)
    send(id=request["id"], result={"content": [{"type": "text", "text": arguments["tag"].ljust(arguments.get("bytes", 0))}]})


def serve():
    for message in map(json.loads, sys.stdin):
        method = message.get("method")
        if method == "initialize":
            send(id=message["id"], result={"protocolVersion": message["params"]["protocolVersion"],
                                           "capabilities": {"tools": {}},
                                           "serverInfo": {"name": "busy", "version": "1"}})
        elif method == "tools/list":
            send(id=message["id"], result={"tools": TOOLS})
        elif method == "tools/call":
            threading.Thread(target=call, args=(message,), daemon=True).start()
        elif method and "id" in message:
            send(id=message["id"], error={"code": -32601, "message": "Method not found"})


serve()
