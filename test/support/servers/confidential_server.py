"""A stdio MCP server that puts its `tag` argument, after a prefix, into each kind of message that is stored.

`write` is unannotated and `read` is read-only. Both send a notification and an elicitation, and return
"result-TAG ANSWER". `job` is a task that stays at the status message "status-TAG".
"""

from stdio_loop import RESPONSE, handshake, send, serve, text, tool

TOOLS = [
    tool("write"),
    tool("read", read_only=True),
    tool("job", execution={"taskSupport": "required"}),
]
waiting = {}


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


def call(request):
    tag = request.arguments["tag"]
    if request.params["name"] == "job":
        request.reply({"task": task(tag)})
        return
    waiting[tag] = request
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


def finish(response):
    answer = response.get("result", {}).get("content", {}).get("answer")
    waiting.pop(response["id"]).reply(text(f"result-{response['id']} {answer}"))


serve(
    {
        "initialize": handshake("confidential", tasks={"requests": {"tools": {"call": {}}}}),
        "tools/list": {"tools": TOOLS},
        "tools/call": call,
        "tasks/get": lambda request: task(request.params["taskId"]),
        "tasks/result": None,
        RESPONSE: finish,
    }
)
