"""A stdio upstream with URI templates that are expensive to match, and results of any size."""

import json

from stdio_loop import send_line, serve

TEMPLATES = [
    "log://{year}-{month}-{day}",
    "x://" + "{v}" * 20 + "!",
    *(f"many://{{a}}-{i}-{{b}}" for i in range(500)),
]


def upstream_reply(request):
    """The test upstream's response. As in the TypeScript SDK, the ID follows the result."""
    arguments = request.get("params", {}).get("arguments", {})
    results = {
        "initialize": {
            "protocolVersion": "2025-11-25",
            "capabilities": {"tools": {}, "resources": {}},
        },
        "tools/list": {
            "tools": [
                {
                    "name": "get",
                    "inputSchema": {"type": "object"},
                    "annotations": {"readOnlyHint": True},
                }
            ]
        },
        "resources/templates/list": {
            "resourceTemplates": [{"name": "t", "uriTemplate": t} for t in TEMPLATES]
        },
        "resources/read": {"contents": []},
        "tools/call": {
            "content": [
                {"type": "resource_link", "name": "r", "uri": uri}
                for uri in arguments.get("links", [])
            ],
            "structuredContent": {
                "id": '"}\\',
                "rows": [arguments.get("row")] * arguments.get("rows", 0),
            },
        },
    }
    return json.dumps(
        {"result": results.get(request["method"], {}), "jsonrpc": "2.0", "id": request["id"]}
    )


if __name__ == "__main__":
    serve({}, default=lambda request: send_line(upstream_reply(request)))
