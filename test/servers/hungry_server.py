"""A stdio MCP server that uses resources on request.

count   returns the number of calls so far
hold    allocates `mib` MiB and keeps them
leak    allocates without bound, in a child process that has its own session
spam    writes `lines` lines to stderr, then exits with an error if `last` is given

With the argument `error`, any tool returns that text as a failure. With `prefix`, it prints that text
before its response, on the same line.
"""

import json
import os
import sys

held = []


def call(name, arguments):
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
    return str(len(held))


def answer(method, params):
    if method == "initialize":
        return {
            "protocolVersion": params["protocolVersion"],
            "serverInfo": {"name": "hungry", "version": "1"},
            "capabilities": {"tools": {}},
        }
    if method == "tools/list":
        return {
            "tools": [
                {"name": name, "inputSchema": {"type": "object"}}
                for name in ("count", "hold", "leak", "spam")
            ]
        }
    if method == "tools/call" and "error" in params["arguments"]:
        return {
            "content": [{"type": "text", "text": params["arguments"]["error"]}],
            "isError": True,
        }
    if method == "tools/call":
        return {"content": [{"type": "text", "text": call(params["name"], params["arguments"])}]}
    return {}


for message in map(json.loads, sys.stdin):
    if "id" in message:
        result = answer(message["method"], message.get("params", {}))
        print(json.dumps({"jsonrpc": "2.0", "id": message["id"], "result": result}), flush=True)
