"""MCP servers on standard input and output, good and bad: mcp_server.py KIND [FILE].

  good      remembers words, takes its time, asks, and gets another tool
  writes    as good, and a tool of it writes lines to the file
  notes     as good, notes each call in the file, and has a tool that logs
  crosses   waits for both "slow" and "greet"; asks, and ends "slow" before it hears the answer, or at last if that came first
  crashes   at each call
  silent    never answers a call, and does not end when it is asked to
  garbage   says nothing that MCP has
  floods    talks without end
  updates   has another version each time it starts
  forks     has a child that outlives everything but a kill
"""

import json
import os
import signal
import subprocess
import sys
import threading
import time

KIND = sys.argv[1]
TOOLS = ["remember", "slow", "greet", "grow", "folders"]
READS = ("slow", "folders", "greet", "look")
if KIND == "notes":
    TOOLS.append("look")
if KIND == "writes":
    TOOLS.append("write")
words = []
subscribed = []
put_off = []  # lines that came while it waited for an answer
held = {}  # ids of calls, by their names


def say(**message):
    print(json.dumps({"jsonrpc": "2.0", **message}), flush=True)


def end_slow():
    say(id=held.pop("slow"), result={"content": [{"type": "text", "text": "done"}]})


def ask(method, params):
    """A question to the client; its answer."""
    say(id="q", method=method, params=params)
    if list(held) == ["greet", "slow"]:
        end_slow()
    while True:
        line = sys.stdin.readline()
        message = json.loads(line)
        if message.get("id") == "q":
            return message.get("result", message.get("error"))
        put_off.append(line)


def call(name, arguments, meta):
    """The text that a tool says."""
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
            say(method="notifications/message", params={"level": level, "data": "looked"})
    if name == "remember":
        words.append(arguments["word"])
        return " ".join(words)
    if name == "write":
        with open(sys.argv[2], "a", encoding="utf-8") as file:
            file.write(arguments["line"] + "\n")
    if name == "slow":
        for step in range(1, 4):
            say(method="notifications/progress",
                params={"progressToken": meta["progressToken"], "progress": step, "total": 3, "message": str(os.getpid())})
            time.sleep(0.1)
    if name == "greet":
        answer = ask("elicitation/create", {"message": "Who are you?", "requestedSchema": {
            "type": "object", "properties": {"name": {"type": "string"}}}})
        return "Hello, " + answer.get("content", {}).get("name", str(answer))
    if name == "grow":
        TOOLS.append("grown")
        say(method="notifications/tools/list_changed")
    if name == "folders":
        return json.dumps(ask("roots/list", {}))
    for uri in subscribed:
        say(method="notifications/resources/updated", params={"uri": uri})
    return "done"


def answer(method, params):
    if method == "initialize":
        return {"protocolVersion": params["protocolVersion"], "serverInfo": {"name": KIND, "version": str(os.getpid() if KIND == "updates" else 1)},
                "capabilities": {"tools": {"listChanged": True}, "resources": {"subscribe": True}}}
    if method == "tools/list":
        return {"tools": [{"name": name, "inputSchema": {"type": "object"},
                           "annotations": {"readOnlyHint": name in READS}} for name in TOOLS]}
    if method == "resources/list":
        return {"resources": [{"name": "words", "uri": f"words://{KIND}"}]}
    if method == "resources/subscribe":
        subscribed.append(params["uri"])
    if method == "tools/call":
        text = call(params["name"], params.get("arguments"), params["_meta"])
        return {"content": [{"type": "text", "text": text}]}
    return {}


def flood():
    while True:
        print("talk", file=sys.stderr)
        say(method="notifications/message", params={"level": "info", "data": "x" * 1000})


def main():
    if KIND == "silent":
        signal.signal(signal.SIGTERM, signal.SIG_IGN)
    if KIND == "forks":
        subprocess.Popen(["sh", "-c", "trap '' TERM HUP; sleep 600; true"], stdin=subprocess.DEVNULL)
    if KIND == "floods":
        threading.Thread(target=flood, daemon=True).start()
    while KIND == "garbage":
        print("All is well.")
    while line := put_off.pop(0) if put_off else sys.stdin.readline():
        message = json.loads(line)
        if KIND == "crosses" and message.get("method") == "tools/call":
            held[message["params"]["name"]] = message["id"]
            say(method="notifications/progress", params={"progressToken": message["params"]["_meta"]["progressToken"], "progress": 1})
            if len(held) == 2:
                say(id=held["greet"], result=answer("tools/call", {"name": "greet", "_meta": {}}))
                if "slow" in held:
                    end_slow()
                held.clear()
        elif "id" in message and "method" in message:
            say(id=message["id"], result=answer(message["method"], message.get("params", {})))
    if KIND == "silent":
        signal.pause()


main()
