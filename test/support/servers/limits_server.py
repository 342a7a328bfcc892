"""An upstream for tests of limits. It handles calls concurrently.

"echo" and "write" return `size` bytes after `seconds`. "hold" and "hold_write" never return. "ask"
returns the action of an elicitation.
"""

import threading

from stdio_loop import RESPONSE, handshake, send, serve, text, tool

TOOLS = {"echo": True, "hold": True, "ask": True, "write": False, "hold_write": False}


def finish(response):
    send(
        id=int(response["id"][3:]), result=text(response.get("result", {}).get("action", "failed"))
    )


def call(request):
    name, arguments = request.params["name"], request.arguments
    if name == "ask":
        send(
            id=f"ask{request['id']}",
            method="elicitation/create",
            params={"message": "?", "requestedSchema": {"type": "object", "properties": {}}},
        )
    elif name in ("echo", "write"):
        result = text("x" * arguments.get("size", 1))
        if "seconds" in arguments:
            threading.Timer(arguments["seconds"], request.reply, [result]).start()
        else:
            request.reply(result)


serve(
    {
        "initialize": handshake("limits", "2025-11-25"),
        "tools/list": {"tools": [tool(name, read_only) for name, read_only in TOOLS.items()]},
        "tools/call": call,
        RESPONSE: finish,
    }
)
