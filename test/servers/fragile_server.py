"""A stdio MCP server that a client can break, for test_user_faults.py. Like the official SDKs, it
rejects invalid capabilities; it then exits and prints them. It also exits if $LAB/broken-$NODE exists.

  node    returns $NODE
  quote   fails with its `text` argument, as a tool error or, depending on `how`, an "error" or a "crash"
"""

import json
import os
import sys

NODE = os.environ.get("NODE", "")
if os.path.exists(f"{os.environ['LAB']}/broken-{NODE}"):
    sys.exit("DATABASE_URL is not set")


def call(name, arguments):
    if name == "node":
        return {"result": {"content": [{"type": "text", "text": NODE}]}}
    if arguments.get("how") == "crash":
        sys.exit(arguments["text"])
    if arguments.get("how") == "error":
        return {"error": {"code": -32603, "message": arguments["text"]}}
    return {"result": {"content": [{"type": "text", "text": arguments["text"]}], "isError": True}}


for request in map(json.loads, sys.stdin):
    method, params, outcome = request.get("method"), request.get("params"), {"result": {}}
    if method == "initialize":
        if not all(isinstance(value, dict) for value in params["capabilities"].values()):
            sys.exit(f"invalid capabilities: {params['capabilities']}")
        outcome = {"result": {"protocolVersion": "2025-11-25", "capabilities": {"tools": {}}}}
    elif method == "tools/list":
        outcome = {
            "result": {
                "tools": [
                    {"name": name, "inputSchema": {"type": "object"}} for name in ("node", "quote")
                ]
            }
        }
    elif method == "tools/call":
        outcome = call(params["name"], params["arguments"])
    if "id" in request:
        print(json.dumps({"jsonrpc": "2.0", "id": request["id"], **outcome}), flush=True)
