#!/usr/bin/env python3
"""The stdio MCP server in the examples of the guides to access control. It changes nothing.

The result for a repository whose name contains "secret" is marked confidential.
"""

from stdio_loop import handshake, serve, text


def tool(name, *arguments, **more):
    return {
        "name": name,
        "inputSchema": {
            "type": "object",
            "properties": dict.fromkeys(arguments, {"type": "string"}),
        },
        **more,
    }


def call(request):
    return text("CONFIDENTIAL" if "secret" in request.arguments["repo"] else "done")


METHODS = {
    "initialize": handshake("git", "2025-11-25"),
    "tools/list": {
        "tools": [
            tool("log", "repo", annotations={"readOnlyHint": True}),
            tool("push", "repo", "branch"),
            tool("delete_branch", "repo", "branch"),
        ]
    },
    "tools/call": call,
    "ping": {},
}
serve(METHODS)
