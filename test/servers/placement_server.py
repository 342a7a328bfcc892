"""A stdio MCP server for test_placement.py. Its node is the one with the name $NODE. It exits at
startup if the file $LAB/broken-$NODE exists. If $LAB/hold-exit exists too, it first deletes that
file and waits like the tool `hold`. If $LAB/silent exists, it adds a line to it and never responds.

  count    mutating; returns "NODE N", where N counts this process's count calls
  mirror   read-only; returns its `text` argument
  hold     mutating; creates $LAB/holding and returns once that file is deleted
"""

import json
import os
import sys
import time

LAB, NODE = os.environ["LAB"], os.environ["NODE"]


def hold():
    with open(f"{LAB}/holding", "w", encoding="utf-8"):
        pass
    for _ in range(6000):
        if not os.path.exists(f"{LAB}/holding"):
            return
        time.sleep(0.01)


if os.path.exists(f"{LAB}/broken-{NODE}"):
    if os.path.exists(f"{LAB}/hold-exit"):
        os.remove(f"{LAB}/hold-exit")
        hold()
    sys.exit("DATABASE_URL is not set")

if os.path.exists(f"{LAB}/silent"):
    with open(f"{LAB}/silent", "a", encoding="utf-8") as starts:
        starts.write(f"{NODE}\n")
    sys.stdin.read()

calls = 0
for message in map(json.loads, sys.stdin):
    method, params, result = message.get("method"), message.get("params"), {}
    if method == "initialize":
        result = {
            "protocolVersion": params["protocolVersion"],
            "capabilities": {"tools": {}},
            "serverInfo": {"name": "placement", "version": "1"},
        }
    elif method == "tools/list":
        result = {
            "tools": [
                {
                    "name": name,
                    "inputSchema": {"type": "object"},
                    "annotations": {"readOnlyHint": name == "mirror"},
                }
                for name in ("count", "mirror", "hold")
            ]
        }
    elif method == "tools/call":
        calls += params["name"] == "count"
        if params["name"] == "hold":
            hold()
        result = {
            "content": [
                {"type": "text", "text": params["arguments"].get("text", f"{NODE} {calls}")}
            ]
        }
    if "id" in message:
        print(json.dumps({"jsonrpc": "2.0", "id": message["id"], "result": result}), flush=True)
