"""A stdio MCP server whose calls end when the test releases them: gated_server.py DIRECTORY.

A call appends a line to DIRECTORY/TAG.runs, where TAG is its argument "tag". It sends as many log
messages as "logs" says, each padded to "log_bytes", and then the progress values 1 to 3. With "asks",
it next waits for the answer to an elicitation. It returns "run N" for the Nth line once TAG.open
exists. A cancellation creates TAG.canceled.
"""

import os
import pathlib
import sys
import threading
import time

from stdio_loop import RESPONSE, handshake, send, serve, text, threaded, tool

CLOSED_SCHEMA = {
    "type": "object",
    "properties": {"run": {"type": "integer"}},
    "additionalProperties": False,
}
TOOLS = [tool("write", outputSchema=CLOSED_SCHEMA), tool("read", read_only=True)]
QUESTION = {"message": "Proceed?", "requestedSchema": {"type": "object", "properties": {}}}
tags = {}  # by request ID
answered = threading.Event()


def file_of(tag, suffix):
    return pathlib.Path(sys.argv[1], f"{tag}.{suffix}")


def call(request):
    arguments = request.arguments
    tag = tags[request["id"]] = arguments["tag"]
    with open(file_of(tag, "runs"), "ab", buffering=0) as file:
        file.write(b"\n")
        run = file.tell()
    for number in range(arguments.get("logs", 0)):
        data = str(number).ljust(arguments.get("log_bytes", 0))
        send(method="notifications/message", params={"level": "info", "data": data})
    if token := request.params.get("_meta", {}).get("progressToken"):
        for step in 1, 2, 3:
            send(method="notifications/progress", params={"progressToken": token, "progress": step})
    if arguments.get("asks"):
        send(id="question", method="elicitation/create", params=QUESTION)
        answered.wait()
    while not os.path.exists(file_of(tag, "open")):
        time.sleep(0.05)
    return text(f"run {run}", structuredContent={"run": run})


def cancel(message):
    file_of(tags[message.params["requestId"]], "canceled").touch()


serve(
    {
        "initialize": handshake("gated", "2025-11-25", logging={}),
        "tools/list": {"tools": TOOLS},
        "tools/call": threaded(call),
        "notifications/cancelled": cancel,
        "logging/setLevel": {},
        "ping": {},
        RESPONSE: lambda _: answered.set(),
    }
)
