#!/usr/bin/env python3
"""The stdio MCP server in the examples of the guides to access control. It changes nothing.

The result for a repository whose name contains "secret" is marked confidential.
"""

import json
import sys


def tool(name, *arguments, **more):
    return {
        "name": name,
        "inputSchema": {
            "type": "object",
            "properties": dict.fromkeys(arguments, {"type": "string"}),
        },
        **more,
    }


RESULTS = {
    "initialize": {
        "protocolVersion": "2025-11-25",
        "serverInfo": {"name": "git", "version": "1"},
        "capabilities": {"tools": {}},
    },
    "tools/list": {
        "tools": [
            tool("log", "repo", annotations={"readOnlyHint": True}),
            tool("push", "repo", "branch"),
            tool("delete_branch", "repo", "branch"),
        ]
    },
    "ping": {},
}


def respond(method, params):
    if method == "tools/call":
        text = "CONFIDENTIAL" if "secret" in params["arguments"]["repo"] else "done"
        return {"result": {"content": [{"type": "text", "text": text}]}}
    return (
        {"result": RESULTS[method]}
        if method in RESULTS
        else {"error": {"code": -32601, "message": "Method not found"}}
    )


for request in map(json.loads, sys.stdin):
    if "id" in request and "method" in request:
        print(
            json.dumps(
                {
                    "jsonrpc": "2.0",
                    "id": request["id"],
                    **respond(request["method"], request.get("params")),
                }
            ),
            flush=True,
        )
