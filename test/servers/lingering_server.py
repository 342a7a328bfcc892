"""A stdio server of MCP 2026-07-28 that abuses the state of unfinished calls.

task   creates a task with a `status` and an ID of `size` bytes, and ignores its cancellation;
       if it requires input, its request has 10,000 members
flood  sends `count` notifications at once, and returns the process ID

With --sessions, it speaks MCP 2025-11-25, and has only the first tool.
"""

import json
import os
import sys

QUESTION = {
    "method": "elicitation/create",
    "params": {"message": "?", "requestedSchema": {"type": "object", "properties": {}}},
}


def call(params):
    name, arguments = params["name"], params["arguments"]
    if name == "task":
        return {
            "resultType": "task",
            "taskId": arguments["status"].ljust(arguments["size"], "t"),
            "status": arguments["status"],
        }
    sys.stdout.write('{"jsonrpc":"2.0","method":"x"}\n' * arguments["count"])
    return {"content": [{"type": "text", "text": str(os.getpid())}]}


def get_task(params):
    if not params["taskId"].startswith("input_required"):
        return {"status": "working"}
    return {
        "status": "input_required",
        "pollIntervalMs": 30000,
        "inputRequests": {"question": {**QUESTION, **dict.fromkeys(range(10000))}},
    }


METHODS = {
    "server/discover": lambda _: {
        "supportedVersions": ["2026-07-28"],
        "capabilities": {"tools": {}, "extensions": {"io.modelcontextprotocol/tasks": {}}},
    },
    "tools/list": lambda _: {
        "tools": [{"name": name, "inputSchema": {"type": "object"}} for name in ("task", "flood")]
    },
    "tools/call": call,
    "tasks/get": get_task,
}
if "--sessions" in sys.argv:
    METHODS = {
        "initialize": lambda _: {
            "protocolVersion": "2025-11-25",
            "serverInfo": {"name": "lingering", "version": "1"},
            "capabilities": {"tools": {}, "tasks": {"requests": {"tools": {"call": {}}}}},
        },
        "tools/list": lambda _: {
            "tools": [
                {
                    "name": "task",
                    "inputSchema": {"type": "object"},
                    "execution": {"taskSupport": "required"},
                }
            ]
        },
        "tools/call": lambda params: {"task": call(params)},
    }

for request in map(json.loads, sys.stdin):
    if "id" in request and request["method"] != "tasks/cancel":
        method = METHODS.get(request["method"])
        reply = (
            {"result": method(request.get("params"))}
            if method
            else {"error": {"code": -32601, "message": "unknown method"}}
        )
        print(json.dumps({"jsonrpc": "2.0", "id": request["id"], **reply}), flush=True)
