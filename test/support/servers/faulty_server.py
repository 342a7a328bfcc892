"""A stdio MCP server for test_upstream_logs.py. The file `fault` in the directory $LAB makes it crash at
startup ("crash"), fail every call ("error") or ignore them ("hang"). With "poison", its tool list
triggers a defect of test/lab/programs/defects.c."""

import os
import sys

from stdio_loop import Error, handshake, send, serve, text, tool


def fault():
    with open(os.path.join(os.environ["LAB"], "fault"), encoding="utf-8") as file:
        return file.read()


def list_tools(_):
    names = ["work", "POISON"] if fault() == "poison" else ["work"]
    return {"tools": [tool(name) for name in names]}


def call(request):
    arguments = request.arguments
    sys.stderr.write(arguments.get("say", "") * arguments.get("times", 1))
    sys.stderr.flush()
    if "notify" in arguments:  # reversed, so that the request does not contain the method
        send(method=arguments["notify"][::-1])
    if "crash" in arguments:
        raise ValueError(arguments["crash"])
    if fault() == "error":
        print("database connection refused", file=sys.stderr, flush=True)
        return Error(code=-32603, message="no database")
    if "code" in arguments:
        return Error(code=arguments["code"], message="as requested")
    return None if fault() == "hang" else text("done")


if fault() == "crash":
    print(os.environ["DATABASE_URL"])
serve(
    {"initialize": handshake("faulty", "2025-11-25"), "tools/list": list_tools, "tools/call": call}
)
