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
import time

from stdio_loop import handshake, serve, text, threaded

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


def call(request):
    run = read if request.params["name"] == "read" else write
    return text(run(request.arguments))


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


if len(sys.argv) > 1:
    print(write(json.loads(sys.stdin.readline())))
else:
    detect_overlap()
    serve(
        {
            "initialize": handshake("drain"),
            "tools/list": {"tools": [TOOL, READ_TOOL]},
            "tools/call": threaded(call),
        }
    )
    linger()
