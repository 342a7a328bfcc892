"""A stdio MCP server for tests of the policy hook: repository_server.py LOG.

It appends the repository of each tool call to LOG, with its parent's PID. It then waits until the
file in the argument "wait" exists, if there is one, and while the file LOG.REPOSITORY exists. What
it returns for a name that contains "secret" is marked confidential, and a name that contains
"error" or "invalid" gets a JSON-RPC error.
"""

import os
import sys
import time

from stdio_loop import Error, handshake, send, serve

SCHEMA = {"type": "object", "properties": {"repo": {"type": "string"}, "wait": {"type": "string"}}}
RESULTS = {
    "initialize": handshake(
        "git", "2025-11-25", prompts={}, resources={}, tasks={"requests": {"tools": {"call": {}}}}
    ),
    "tools/list": {
        "tools": [
            {"name": "push", "inputSchema": SCHEMA},
            {"name": "build", "inputSchema": SCHEMA, "execution": {"taskSupport": "optional"}},
            {"name": "log", "inputSchema": SCHEMA, "annotations": {"readOnlyHint": True}},
        ]
    },
    "prompts/list": {"prompts": [{"name": "review", "arguments": [{"name": "repo"}]}]},
    "resources/list": {"resources": []},
    "resources/templates/list": {
        "resourceTemplates": [{"name": "repo", "uriTemplate": "git://{repo}"}]
    },
    "ping": {},
}


def respond(request):
    method, params, arguments = request.method, request.params, request.arguments
    if arguments == {"repo": "enable"}:  # a tool that only this client has
        RESULTS["tools/list"]["tools"].append({"name": "own", "inputSchema": SCHEMA})
        send(method="notifications/tools/list_changed")
    name = params.get("uri") or arguments.get("repo", "error")
    text = "CONFIDENTIAL" if "secret" in name else f"done: {name}"
    if method == "tools/call":
        with open(sys.argv[1], "a", encoding="utf-8") as log:
            print(name, os.getppid(), file=log)
        for _ in range(3000):
            if os.path.exists(arguments.get("wait", "/")) and not os.path.exists(
                f"{sys.argv[1]}.{name}"
            ):
                break
            time.sleep(0.02)
    if "invalid" in name:
        return Error(code=-32603, message=f"no such repository: {name}")
    if "error" in name:
        return Error(code=-32603 if "secret" in name else -32601, message=text)
    return {
        "tools/call": {"content": [{"type": "text", "text": text}]},
        "prompts/get": {"messages": [], "description": text},
        "resources/read": {"contents": [{"uri": name, "text": text}]},
    }[method]


serve(RESULTS, default=respond)
