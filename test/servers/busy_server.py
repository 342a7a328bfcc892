"""A stdio MCP server that runs calls in parallel.

`write` (unannotated) and `read` (read-only) take `ms` milliseconds and return their `tag`, padded with
spaces to `bytes`. `write` first appends the tag to $LAB/effects.txt. No call ends while $LAB/hold
exists. `update` reports all subscribed resources as updated, `rounds` times at ten rounds per second.
A call first sends `progress` notifications, and one for each value in `keepalives`, five per second.
With $RECORD, $LAB/subscriptions.txt gets a line for
each change of subscriptions or roots. $ALIAS names another tool that works like `read`.
"""

import json
import os
import sys
import threading
import time

TOOLS = [
    {"name": "write", "inputSchema": {"type": "object"}},
    {"name": "update", "inputSchema": {"type": "object"}},
    {"name": "read", "inputSchema": {"type": "object"}, "annotations": {"readOnlyHint": True}},
]
if "ALIAS" in os.environ:
    TOOLS.append({**TOOLS[-1], "name": os.environ["ALIAS"]})
RECORDED = ("resources/subscribe", "resources/unsubscribe", "notifications/roots/list_changed")
output_lock = threading.Lock()
subscribed = []


def send(**message):
    with output_lock:
        print(json.dumps({"jsonrpc": "2.0", **message}), flush=True)


def call(request):
    name, arguments = request["params"]["name"], request["params"]["arguments"]
    if name == "write":
        with open(os.path.join(os.environ["LAB"], "effects.txt"), "a", encoding="utf-8") as file:
            file.write(arguments["tag"] + "\n")
    while os.path.exists(os.path.join(os.environ["LAB"], "hold")):
        time.sleep(0.2)
    for number in range(arguments.get("rounds", 0)):
        time.sleep(0.1 if number else 0)
        for uri in list(subscribed):
            send(method="notifications/resources/updated", params={"uri": uri})
    for number in range(arguments.get("progress", 0)):
        send(
            method="notifications/progress",
            params={
                "progressToken": request["params"]["_meta"]["progressToken"],
                "progress": number + 1,
            },
        )
    for number, value in enumerate(arguments.get("keepalives", [])):
        send(
            method="notifications/progress",
            params={
                "progressToken": request["params"]["_meta"]["progressToken"],
                "progress": value,
                "message": str(number),
            },
        )
        time.sleep(0.2)
    time.sleep(arguments.get("ms", 0) / 1000)
    send(
        id=request["id"],
        result={
            "content": [{"type": "text", "text": arguments["tag"].ljust(arguments.get("bytes", 0))}]
        },
    )


def serve():
    for message in map(json.loads, sys.stdin):
        method = message.get("method")
        if "RECORD" in os.environ and method in RECORDED:
            with open(
                os.path.join(os.environ["LAB"], "subscriptions.txt"), "a", encoding="utf-8"
            ) as file:
                print(method, message.get("params", {}).get("uri"), file=file)
        if method == "initialize":
            send(
                id=message["id"],
                result={
                    "protocolVersion": message["params"]["protocolVersion"],
                    "capabilities": {"tools": {}, "resources": {"subscribe": True}},
                    "serverInfo": {"name": "busy", "version": "1"},
                },
            )
        elif method == "tools/list":
            send(id=message["id"], result={"tools": TOOLS})
        elif method == "resources/list":
            send(id=message["id"], result={"resources": []})
        elif method == "resources/templates/list":
            send(
                id=message["id"],
                result={"resourceTemplates": [{"name": "any", "uriTemplate": "busy://{number}"}]},
            )
        elif method == "resources/subscribe":
            subscribed.append(message["params"]["uri"])
            send(id=message["id"], result={})
        elif method == "resources/unsubscribe":
            subscribed[:] = [uri for uri in subscribed if uri != message["params"]["uri"]]
            send(id=message["id"], result={})
        elif method == "tools/call":
            threading.Thread(target=call, args=(message,), daemon=True).start()
        elif method and "id" in message:
            send(id=message["id"], error={"code": -32601, "message": "Method not found"})


serve()
