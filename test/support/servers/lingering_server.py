"""A stdio server of MCP 2026-07-28 that abuses the state of unfinished calls.

task   creates a task with a `status` and an ID of `size` bytes, and ignores its cancellation;
       if it requires input, its request has 7,500 members
flood  sends `count` notifications at once, and returns the process ID

With --sessions, it speaks MCP 2025-11-25, and has only the first tool.
"""

import os
import sys

from stdio_loop import handshake, serve, text, tool

QUESTION = {
    "method": "elicitation/create",
    "params": {"message": "?", "requestedSchema": {"type": "object", "properties": {}}},
}


def call(request):
    name, arguments = request.params["name"], request.arguments
    if name == "task":
        return {
            "resultType": "task",
            "taskId": arguments["status"].ljust(arguments["size"], "t"),
            "status": arguments["status"],
        }
    sys.stdout.write('{"jsonrpc":"2.0","method":"x"}\n' * arguments["count"])
    return text(str(os.getpid()))


def get_task(request):
    if not request.params["taskId"].startswith("input_required"):
        return {"status": "working"}
    return {
        "status": "input_required",
        "pollIntervalMs": 30000,
        "inputRequests": {"question": {**QUESTION, **dict.fromkeys(range(7500))}},
    }


METHODS = {
    "server/discover": {
        "supportedVersions": ["2026-07-28"],
        "capabilities": {"tools": {}, "extensions": {"io.modelcontextprotocol/tasks": {}}},
    },
    "tools/list": {"tools": [tool("task"), tool("flood")]},
    "tools/call": call,
    "tasks/get": get_task,
}
if "--sessions" in sys.argv:
    METHODS = {
        "initialize": handshake(
            "lingering", "2025-11-25", tasks={"requests": {"tools": {"call": {}}}}
        ),
        "tools/list": {"tools": [tool("task", execution={"taskSupport": "required"})]},
        "tools/call": lambda request: {"task": call(request)},
    }

serve({**METHODS, "tasks/cancel": None})
