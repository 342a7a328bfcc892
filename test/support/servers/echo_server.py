"""A minimal stdio MCP server for latency tests.

Both tools return a text of `size` bytes. `read` has readOnlyHint. `write` has no annotations, so
the gateway treats it as mutating.
"""

from stdio_loop import handshake, serve, text, tool

METHODS = {
    "initialize": handshake("echo", "2025-11-25"),
    "tools/list": {"tools": [tool("read", read_only=True), tool("write")]},
    "tools/call": lambda request: text("x" * request.arguments["size"]),
}

serve(METHODS, default={})
