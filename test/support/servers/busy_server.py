"""A stdio MCP server that runs calls in parallel.

`write` (unannotated) and `read` (read-only) take `ms` milliseconds and return their `tag`, padded with
spaces to `bytes`. `write` first appends the tag to $LAB/effects.txt. No call ends while $LAB/hold
exists. `update` reports all subscribed resources as updated, `rounds` times at ten rounds per second.
A call first sends `progress` notifications, and one for each value in `keepalives`, five per second.
With $RECORD, $LAB/subscriptions.txt gets a line for
each change of subscriptions or roots. $ALIAS names another tool that works like `read`.
"""

import os
import time

from stdio_loop import handshake, send, serve, text, threaded, tool

TOOLS = [tool("write"), tool("update"), tool("read", read_only=True)]
if "ALIAS" in os.environ:
    TOOLS.append({**TOOLS[-1], "name": os.environ["ALIAS"]})
subscribed = []


def call(request):
    name, arguments = request.params["name"], request.arguments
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
                "progressToken": request.params["_meta"]["progressToken"],
                "progress": number + 1,
            },
        )
    for number, value in enumerate(arguments.get("keepalives", [])):
        send(
            method="notifications/progress",
            params={
                "progressToken": request.params["_meta"]["progressToken"],
                "progress": value,
                "message": str(number),
            },
        )
        time.sleep(0.2)
    time.sleep(arguments.get("ms", 0) / 1000)
    return text(arguments.get("tag", "").ljust(arguments.get("bytes", 0)))


def record(message):
    if "RECORD" in os.environ:
        with open(f"{os.environ['LAB']}/subscriptions.txt", "a", encoding="utf-8") as file:
            print(message.method, message.params.get("uri"), file=file)


def subscribe(request):
    record(request)
    subscribed.append(request.params["uri"])
    return {}


def unsubscribe(request):
    record(request)
    subscribed[:] = [uri for uri in subscribed if uri != request.params["uri"]]
    return {}


serve(
    {
        "initialize": handshake("busy", resources={"subscribe": True}),
        "tools/list": {"tools": TOOLS},
        "tools/call": threaded(call),
        "resources/list": {"resources": []},
        "resources/templates/list": {
            "resourceTemplates": [{"name": "any", "uriTemplate": "busy://{number}"}]
        },
        "resources/subscribe": subscribe,
        "resources/unsubscribe": unsubscribe,
        "notifications/roots/list_changed": record,
    }
)
