"""A stdio MCP server whose tools ask for input: prompt_server.py MODE.

serial      handles one message at a time, and so answers no ping while it waits for input
locked      runs one call at a time, but answers pings
concurrent  runs all calls at once
sessionless      speaks only MCP 2026-07-28

It ignores cancellation. The tools "read" and "write" return "NAME: ANSWER". Their arguments are
  name    the text of the input request
  method  its method; the default is elicitation/create
  tries   how often to ask, if the answer is an error
  pause   seconds between an error and the next try
  wait    seconds after which the server gives up with a tool error
"runs" returns the names of the calls so far. "sleep" adds its `names`, and does the same after that
many `seconds`.
"""

import contextlib
import itertools
import json
import queue
import sys
import threading
import time

MODE = sys.argv[1]
requests, answers, runs = queue.Queue(), {}, []
numbers = itertools.count()
output_lock = threading.Lock()
call_lock = threading.Lock() if MODE == "locked" else contextlib.nullcontext()


def send(**message):
    with output_lock:
        print(json.dumps({"jsonrpc": "2.0", **message}), flush=True)


def text(value, **more):
    return {"content": [{"type": "text", "text": value}], **more}


def ask(responses, name, method="elicitation/create", tries=1, pause=0, wait=None):
    request = {
        "method": method,
        "params": {"message": name, "requestedSchema": {"type": "object", "properties": {}}},
    }
    if MODE == "sessionless" and not responses:
        return {"resultType": "input_required", "inputRequests": {"question": request}}
    runs.append(name)
    answer = {"result": responses["question"]} if responses else {}
    for _ in range(0 if responses else tries):
        number = next(numbers)
        answers[number] = queue.Queue()
        send(id=number, **request)
        try:
            answer = answers[number].get(timeout=wait)
        except queue.Empty:
            return text("gave up", isError=True)
        if "result" in answer:
            break
        time.sleep(pause)
    return text(
        f"{name}: {answer['result']['content']['name'] if 'result' in answer else 'rejected'}"
    )


def call(params):
    with call_lock:
        if params["name"] == "sleep":
            runs.extend(params["arguments"].get("names", []))
            time.sleep(params["arguments"]["seconds"])
        if params["name"] in ("sleep", "runs"):
            return text(" ".join(runs))
        return ask(params.get("inputResponses"), **params["arguments"])


def handle(message):
    method = message["method"]
    if (
        method == ("initialize" if MODE == "sessionless" else "server/discover")
        or method == "subscriptions/listen"
    ):
        send(id=message["id"], error={"code": -32601, "message": "Method not found"})
    elif method == "tools/call":
        send(id=message["id"], result=call(message["params"]))
    else:
        send(
            id=message["id"],
            result={
                "initialize": {
                    "protocolVersion": "2025-11-25",
                    "capabilities": {"tools": {}, "tasks": {"requests": {"tools": {"call": {}}}}},
                    "serverInfo": {"name": "prompts", "version": "1"},
                },
                "server/discover": {
                    "supportedVersions": ["2026-07-28"],
                    "capabilities": {"tools": {}},
                },
                "tools/list": {
                    "tools": [
                        {
                            "name": name,
                            "inputSchema": {"type": "object"},
                            "execution": {"taskSupport": "optional"},
                            "annotations": {"readOnlyHint": name != "write"},
                        }
                        for name in ("read", "write", "sleep", "runs")
                    ]
                },
            }.get(method, {}),
        )


def work():
    while True:
        handle(requests.get())


for _ in range(1 if MODE == "serial" else 32):
    threading.Thread(target=work, daemon=True).start()
for received in map(json.loads, sys.stdin):
    if "method" not in received:
        answers[received["id"]].put(received)
    elif "id" in received:
        requests.put(received)
