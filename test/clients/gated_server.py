"""Runs server-everything, and lets the test observe and hold its long-running operation.

    gated_server.py URL COMMAND...

The operation is also offered without annotations, as `mutating-operation`. Its duration identifies
the call. Each execution is announced with GET URL/DURATION, which returns when the call may go on.
A call with one step is announced before it starts, so it stays silent. Any other is announced
before it starts and again, with ?progress, before its result is passed on.
"""

import json
import subprocess
import sys
import threading
import urllib.request

READ_ONLY, MUTATING = "trigger-long-running-operation", "mutating-operation"
URL = sys.argv[1]
server = subprocess.Popen(sys.argv[2:], stdin=subprocess.PIPE, stdout=subprocess.PIPE, text=True)
locks = {server.stdin: threading.Lock(), sys.stdout: threading.Lock()}
with_progress = {}  # durations by request ID


def send(stream, message, gate=None):
    if gate is not None:
        urllib.request.urlopen(f"{URL}/{gate}", timeout=600).close()
    with locks[stream]:
        print(json.dumps(message), file=stream, flush=True)


def send_later(stream, message, gate):
    threading.Thread(target=send, args=(stream, message, gate), daemon=True).start()


def relay_output():
    for message in map(json.loads, server.stdout):
        tools = message.get("result", {}).get("tools", [])
        tools += [
            {"name": MUTATING, "description": "Has an effect.", "inputSchema": tool["inputSchema"]}
            for tool in tools
            if tool["name"] == READ_ONLY
        ]
        if "method" not in message and message.get("id") in with_progress:
            send_later(sys.stdout, message, f"{with_progress.pop(message['id'])}?progress")
        else:
            send(sys.stdout, message)


threading.Thread(target=relay_output, daemon=True).start()
for request in map(json.loads, sys.stdin):
    params = request.get("params") or {}
    if request.get("method") == "tools/call" and params["name"] in (READ_ONLY, MUTATING):
        params["name"] = READ_ONLY
        if params["arguments"]["steps"] > 1:
            with_progress[request["id"]] = params["arguments"]["duration"]
        send_later(server.stdin, request, params["arguments"]["duration"])
    else:
        send(server.stdin, request)
server.terminate()
