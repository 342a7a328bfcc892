"""A stdio MCP server for test_placement.py. Its node is the one with the name $NODE. It exits at
startup if the file $LAB/broken-$NODE exists. If $LAB/hold-exit exists too, it first deletes that
file and waits like the tool `hold`. If $LAB/silent exists, it adds a line to it and never responds.

  count    mutating; returns "NODE N", where N counts this process's count calls
  mirror   read-only; returns its `text` argument
  hold     mutating; creates $LAB/holding and returns once that file is deleted
"""

import collections
import os
import sys
import time

from stdio_loop import handshake, serve, text, tool

LAB, NODE = os.environ["LAB"], os.environ["NODE"]
TOOLS = [tool(name, read_only=name == "mirror") for name in ("count", "mirror", "hold")]
calls = collections.Counter()


def hold():
    with open(f"{LAB}/holding", "w", encoding="utf-8"):
        pass
    for _ in range(6000):
        if not os.path.exists(f"{LAB}/holding"):
            return
        time.sleep(0.01)


def call(request):
    calls[request.params["name"]] += 1
    if request.params["name"] == "hold":
        hold()
    return text(request.arguments.get("text", f"{NODE} {calls['count']}"))


if os.path.exists(f"{LAB}/broken-{NODE}"):
    if os.path.exists(f"{LAB}/hold-exit"):
        os.remove(f"{LAB}/hold-exit")
        hold()
    sys.exit("DATABASE_URL is not set")

if os.path.exists(f"{LAB}/silent"):
    with open(f"{LAB}/silent", "a", encoding="utf-8") as starts:
        starts.write(f"{NODE}\n")
    sys.stdin.read()

METHODS = {"initialize": handshake("placement"), "tools/list": {"tools": TOOLS}, "tools/call": call}
serve(METHODS, default={})
