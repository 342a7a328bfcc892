"""A stdio MCP server for test_upstream_logs.py. The file `fault` in the directory $LAB makes it crash at
startup ("crash"), fail every call ("error") or ignore them ("hang"). With "poison", its tool list
triggers a defect of test/lab/programs/defects.c."""

import json
import os
import sys


def fault():
    with open(os.path.join(os.environ["LAB"], "fault"), encoding="utf-8") as file:
        return file.read()


def respond(request, **response):
    print(json.dumps({"jsonrpc": "2.0", "id": request["id"], **response}), flush=True)


def call(request):
    arguments = request["params"]["arguments"]
    sys.stderr.write(arguments.get("say", "") * arguments.get("times", 1))
    sys.stderr.flush()
    if "notify" in arguments:  # reversed, so that the request does not contain the method
        print(json.dumps({"jsonrpc": "2.0", "method": arguments["notify"][::-1]}), flush=True)
    if "crash" in arguments:
        raise ValueError(arguments["crash"])
    if fault() == "error":
        print("database connection refused", file=sys.stderr, flush=True)
        respond(request, error={"code": -32603, "message": "no database"})
    elif "code" in arguments:
        respond(request, error={"code": arguments["code"], "message": "as requested"})
    elif fault() != "hang":
        respond(request, result={"content": [{"type": "text", "text": "done"}]})


if fault() == "crash":
    print(os.environ["DATABASE_URL"])
for message in map(json.loads, sys.stdin):
    if message.get("method") == "initialize":
        respond(
            message,
            result={
                "protocolVersion": "2025-11-25",
                "capabilities": {"tools": {}},
                "serverInfo": {"name": "faulty", "version": "1"},
            },
        )
    elif message.get("method") == "tools/list":
        names = ["work", "POISON"] if fault() == "poison" else ["work"]
        tools = [{"name": name, "inputSchema": {"type": "object"}} for name in names]
        respond(message, result={"tools": tools})
    elif message.get("method") == "tools/call":
        call(message)
    elif "id" in message:
        respond(message, error={"code": -32601, "message": "unknown method"})
