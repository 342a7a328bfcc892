"""A stdio MCP server that puts its `tag` argument, after a prefix, into each kind of message that is stored.

`write` is unannotated and `read` is read-only. Both send a notification and an elicitation, and return
"result-TAG ANSWER". `job` is a task that stays at the status message "status-TAG".
"""

import json
import sys

SCHEMA = {"type": "object"}
TOOLS = [
    {"name": "write", "inputSchema": SCHEMA},
    {"name": "read", "inputSchema": SCHEMA, "annotations": {"readOnlyHint": True}},
    {"name": "job", "inputSchema": SCHEMA, "execution": {"taskSupport": "required"}},
]
CAPABILITIES = {"tools": {}, "tasks": {"requests": {"tools": {"call": {}}}}}
waiting = {}


def send(**message):
    print(json.dumps({"jsonrpc": "2.0", **message}), flush=True)


def task(tag):
    return {
        "taskId": tag,
        "status": "working",
        "statusMessage": f"status-{tag}",
        "ttl": 60000,
        "pollInterval": 1000,
        "createdAt": "2025-01-01T00:00:00Z",
        "lastUpdatedAt": "2025-01-01T00:00:00Z",
    }


def call(request, tag):
    if request["params"]["name"] == "job":
        send(id=request["id"], result={"task": task(tag)})
        return
    waiting[tag] = request["id"]
    send(
        method="notifications/elicitation/complete", params={"elicitationId": f"notification-{tag}"}
    )
    send(
        id=tag,
        method="elicitation/create",
        params={
            "message": f"question-{tag}",
            "requestedSchema": {"type": "object", "properties": {}},
        },
    )


for received in map(json.loads, sys.stdin):
    method, params = received.get("method"), received.get("params", {})
    if method == "initialize":
        send(
            id=received["id"],
            result={
                "protocolVersion": params["protocolVersion"],
                "capabilities": CAPABILITIES,
                "serverInfo": {"name": "confidential", "version": "1"},
            },
        )
    elif method == "tools/list":
        send(id=received["id"], result={"tools": TOOLS})
    elif method == "tools/call":
        call(received, params["arguments"]["tag"])
    elif method == "tasks/get":
        send(id=received["id"], result=task(params["taskId"]))
    elif method is None:
        answer = received.get("result", {}).get("content", {}).get("answer")
        send(
            id=waiting.pop(received["id"]),
            result={"content": [{"type": "text", "text": f"result-{received['id']} {answer}"}]},
        )
    elif "id" in received and method != "tasks/result":
        send(id=received["id"], error={"code": -32601, "message": "Method not found"})
