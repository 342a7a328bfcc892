"""A stdio MCP server that uses resources on request.

count   returns the number of calls so far
hold    allocates `mib` MiB and keeps them
leak    allocates without bound, in a child process that has its own session
spam    writes `lines` lines to stderr, then exits with an error if `last` is given

With the argument `error`, any tool returns that text as a failure. With `prefix`, it prints that text
before its response, on the same line.
"""

import os
import sys

from stdio_loop import handshake, serve, text, tool

held = []


def call(request):
    name, arguments = request.params["name"], request.arguments
    if "error" in arguments:
        return text(arguments["error"], isError=True)
    held.append(b"x" * (arguments.get("mib", 0) << 20))
    if name == "leak" and os.fork() == 0:
        os.setsid()
        for _ in range(512):  # 4 GiB, in case nothing stops it
            held.append(b"x" * (8 << 20))
        os._exit(0)
    if name == "leak":
        os.wait()
    for number in range(arguments.get("lines", 0)):
        print(f"{number:100}", file=sys.stderr)
    print(arguments.get("prefix", ""), end="")
    if "last" in arguments:
        sys.exit(arguments["last"])
    return text(str(len(held)))


TOOLS = [tool(name) for name in ("count", "hold", "leak", "spam")]
METHODS = {"initialize": handshake("hungry"), "tools/list": {"tools": TOOLS}, "tools/call": call}
serve(METHODS, default={})
