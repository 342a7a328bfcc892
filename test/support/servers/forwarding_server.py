"""An MCP server for test_forwarding.py with the tools `read` (read-only) and `write` (mutating).

A call appends its `name` argument to $LAB/events and waits until the file $LAB/GATE exists, if it
has a `gate`, and reports progress meanwhile if it has `progress`. Its result is the name in upper
case, repeated to `size` bytes. A cancellation appends "canceled". With `fail`, the result is a
tool error or, if that is "error", the name is the message of a JSON-RPC error.
"""

import os
import time

from stdio_loop import NOT_FOUND, Error, handshake, send, serve, text, threaded, tool

LAB = os.environ["LAB"]


def record(event):
    with open(os.path.join(LAB, "events"), "a", encoding="utf-8") as file:
        file.write(event + "\n")


def call(request, name, size=0, gate=None, progress=False, fail=None, **_):
    token = request.params["_meta"]["progressToken"]
    record(name)
    if fail == "error":
        return Error(code=-32603, message=name)
    for step in range(6000):
        if gate is None or os.path.exists(os.path.join(LAB, gate)):
            break
        if progress:
            send(method="notifications/progress", params={"progressToken": token, "progress": step})
        time.sleep(0.02)
    result = text(name.upper() * max(1, size // len(name)))
    request.reply({**result, "isError": True} if fail else result)
    record(f"{name}-done")
    return None


METHODS = {
    "server/discover": NOT_FOUND,  # silence would delay each start by five seconds
    "initialize": handshake("forwarding"),
    "tools/list": {"tools": [tool("read", read_only=True), tool("write", read_only=False)]},
    "tools/call": threaded(lambda request: call(request, **request.arguments)),
    "notifications/cancelled": lambda _: record("canceled"),
}
serve(METHODS, default=None)
