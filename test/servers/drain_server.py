"""A mutating tool for the draining tests, as an MCP server or, with an argument, as one program call.

`write` appends its `line` to $LAB/written.txt, takes `steps` quarters of a second, and then waits
until the file $LAB/GATE exists if it has a `gate`. It returns "done". `read` only takes its `steps`.

If $LAB/linger exists when its input ends, the server waits to be killed. A server that starts while
another one lingers creates $LAB/overlap.
"""

import fcntl
import json
import os
import signal
import sys
import threading
import time

TOOL = {
    "name": "write",
    "description": "Writes a line, then takes its time.",
    "inputSchema": {"type": "object"},
}
READ_TOOL = {
    **TOOL,
    "name": "read",
    "description": "Takes its time.",
    "annotations": {"readOnlyHint": True},
}
output_lock = threading.Lock()


def write(arguments):
    with open(os.path.join(os.environ["LAB"], "written.txt"), "a", encoding="utf-8") as file:
        file.write(f"{arguments['line']} {os.getppid()}\n")
    time.sleep(arguments.get("steps", 0) / 4)
    while "gate" in arguments and not os.path.exists(
        os.path.join(os.environ["LAB"], arguments["gate"])
    ):
        time.sleep(0.02)
    return "done"


def read(arguments):
    time.sleep(arguments.get("steps", 0) / 4)
    return "done"


def reply(request, **result):
    with output_lock:
        print(json.dumps({"jsonrpc": "2.0", "id": request["id"], "result": result}), flush=True)


def call(request):
    tool = read if request["params"]["name"] == "read" else write
    reply(request, content=[{"type": "text", "text": tool(request["params"]["arguments"])}])


def linger():
    path = os.path.join(os.environ["LAB"], "linger")
    if os.path.exists(path):
        signal.signal(signal.SIGTERM, signal.SIG_IGN)
        with open(path, encoding="utf-8") as file:
            fcntl.flock(file, fcntl.LOCK_EX)
            time.sleep(60)


def detect_overlap():
    try:
        with open(os.path.join(os.environ["LAB"], "linger"), encoding="utf-8") as file:
            fcntl.flock(file, fcntl.LOCK_SH | fcntl.LOCK_NB)
    except FileNotFoundError:
        pass
    except BlockingIOError:
        os.mkdir(os.path.join(os.environ["LAB"], "overlap"))


def serve():
    for message in map(json.loads, sys.stdin):
        method = message.get("method")
        if method == "initialize":
            reply(
                message,
                protocolVersion=message["params"]["protocolVersion"],
                capabilities={"tools": {}},
                serverInfo={"name": "drain", "version": "1"},
            )
        elif method == "tools/list":
            reply(message, tools=[TOOL, READ_TOOL])
        elif method == "tools/call":
            threading.Thread(target=call, args=(message,), daemon=True).start()
        elif method and "id" in message:
            with output_lock:
                print(
                    json.dumps(
                        {
                            "jsonrpc": "2.0",
                            "id": message["id"],
                            "error": {"code": -32601, "message": "Method not found"},
                        }
                    ),
                    flush=True,
                )


if len(sys.argv) > 1:
    print(write(json.loads(sys.stdin.readline())))
else:
    detect_overlap()
    serve()
    linger()
