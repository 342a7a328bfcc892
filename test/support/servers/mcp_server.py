"""A stdio MCP server with selectable behavior: mcp_server.py KIND [FILE].

good      has tools that keep state, report progress, request input and add a tool
writes    like good, with a tool that appends lines to FILE
notes     like good, but records each call in FILE and has a tool that logs
crosses   waits for both "slow" and "greet", then sends an elicitation; completes "slow"
          during the elicitation, or last if "slow" arrived first
crashes   exits on every call
silent    never responds to a call and ignores SIGTERM
garbage   writes output that is not JSON-RPC
floods    sends log messages continuously
updates   reports a different version on each start
forks     starts a child that ignores SIGTERM and SIGHUP
"""

import json
import os
import signal
import subprocess
import sys
import threading
import time

from stdio_loop import await_response, send, serve, text, tool

KIND = sys.argv[1]
TOOLS = ["remember", "slow", "greet", "grow", "folders"]
READS = ("slow", "folders", "greet", "look")
if KIND == "notes":
    TOOLS.append("look")
if KIND == "writes":
    TOOLS.append("write")
words = []
subscribed = []
held = {}  # request IDs by tool name


def end_slow():
    send(id=held.pop("slow"), result=text("done"))


def request_input(method, params):
    """Send a request to the client and return its result or error."""
    send(id="q", method=method, params=params)
    if list(held) == ["greet", "slow"]:
        end_slow()
    response = await_response("q")
    return response.get("result", response.get("error"))


def wait_for_file(path):
    deadline = time.monotonic() + 60
    while not os.path.exists(path) and time.monotonic() < deadline:
        time.sleep(0.02)


def call(name, arguments, meta):
    """Run a tool and return its result text."""
    if KIND == "crashes":
        print("out of luck", file=sys.stderr, flush=True)
        os._exit(3)
    if KIND == "silent":
        signal.pause()
    if KIND == "notes":
        with open(sys.argv[2], "a", encoding="utf-8") as file:
            file.write(name + "\n")
    if name == "look":
        for level in ("info", "error"):
            send(method="notifications/message", params={"level": level, "data": "looked"})
    if name == "remember":
        words.append(arguments["word"])
        return " ".join(words)
    if name == "write":
        with open(sys.argv[2], "a", encoding="utf-8") as file:
            file.write(arguments["line"] + "\n")
    if name == "slow":
        for step in range(1, 4):
            send(
                method="notifications/progress",
                params={
                    "progressToken": meta["progressToken"],
                    "progress": step,
                    "total": 3,
                    "message": str(os.getpid()),
                },
            )
            time.sleep(0.1)
        if "gate" in arguments:
            wait_for_file(arguments["gate"])
    if name == "greet":
        answer = request_input(
            "elicitation/create",
            {
                "message": "Who are you?",
                "requestedSchema": {"type": "object", "properties": {"name": {"type": "string"}}},
            },
        )
        return "Hello, " + answer.get("content", {}).get("name", str(answer))
    if name == "grow":
        TOOLS.append("grown")
        send(method="notifications/tools/list_changed")
    if name == "folders":
        return json.dumps(request_input("roots/list", {}))
    for uri in subscribed:
        send(method="notifications/resources/updated", params={"uri": uri})
    return "done"


def answer(request):
    method, params = request.method, request.params
    if method == "initialize":
        return {
            "protocolVersion": params["protocolVersion"],
            "serverInfo": {"name": KIND, "version": str(os.getpid() if KIND == "updates" else 1)},
            "capabilities": {"tools": {"listChanged": True}, "resources": {"subscribe": True}},
        }
    if method == "tools/list":
        return {"tools": [tool(name, read_only=name in READS) for name in TOOLS]}
    if method == "resources/list":
        return {"resources": [{"name": "words", "uri": f"words://{KIND}"}]}
    if method == "resources/subscribe":
        subscribed.append(params["uri"])
    if method == "tools/call":
        return text(call(params["name"], request.arguments, params["_meta"]))
    return {}


def cross(request):
    held[request.params["name"]] = request["id"]
    token = request.params["_meta"]["progressToken"]
    send(method="notifications/progress", params={"progressToken": token, "progress": 1})
    if len(held) == 2:
        send(id=held["greet"], result=text(call("greet", {}, {})))
        if "slow" in held:
            end_slow()
        held.clear()


def flood():
    while True:
        print("talk", file=sys.stderr)
        send(method="notifications/message", params={"level": "info", "data": "x" * 1000})


def main():
    if KIND == "silent":
        signal.signal(signal.SIGTERM, signal.SIG_IGN)
    if KIND == "forks":
        subprocess.Popen(
            ["sh", "-c", "trap '' TERM HUP; sleep 600; true"], stdin=subprocess.DEVNULL
        )
    if KIND == "floods":
        threading.Thread(target=flood, daemon=True).start()
    while KIND == "garbage":
        print("All is well.")
    serve({"tools/call": cross} if KIND == "crosses" else {}, default=answer)
    if KIND == "silent":
        signal.pause()


main()
