"""A stdio server of both generations that, like mcp-go 1.0, reads nothing after subscriptions/listen.

Its tool "work" adds a tool with the name in its argument "add".
"""

import signal

from stdio_loop import send, serve, text, tool

CAPABILITIES = {"tools": {"listChanged": True}}
tools = [tool("work")]


def call(request):
    if "add" in request.arguments:
        tools.append(tool(request.arguments["add"]))
        send(method="notifications/tools/list_changed")
    return text("worked")


serve(
    {
        "initialize": {"protocolVersion": "2025-11-25", "capabilities": CAPABILITIES},
        "server/discover": {"supportedVersions": ["2026-07-28"], "capabilities": CAPABILITIES},
        "subscriptions/listen": lambda _: signal.pause(),
        "ping": {},
        "tools/list": {"tools": tools},
        "tools/call": call,
    }
)
