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
import queue
import sys
import threading
import time

from stdio_loop import NOT_FOUND, RESPONSE, dispatch, handshake, send, serve, text, tool

MODE = sys.argv[1]
requests, answers, runs = queue.Queue(), {}, []
numbers = itertools.count()
call_lock = threading.Lock() if MODE == "locked" else contextlib.nullcontext()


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


def call(request):
    params = request.params
    with call_lock:
        if params["name"] == "sleep":
            runs.extend(params["arguments"].get("names", []))
            time.sleep(params["arguments"]["seconds"])
        if params["name"] in ("sleep", "runs"):
            return text(" ".join(runs))
        return ask(params.get("inputResponses"), **params["arguments"])


TOOLS = [
    tool(name, read_only=name != "write", execution={"taskSupport": "optional"})
    for name in ("read", "write", "sleep", "runs")
]
METHODS = {
    "initialize": handshake("prompts", "2025-11-25", tasks={"requests": {"tools": {"call": {}}}}),
    "server/discover": {"supportedVersions": ["2026-07-28"], "capabilities": {"tools": {}}},
    "subscriptions/listen": NOT_FOUND,
    "tools/list": {"tools": TOOLS},
    "tools/call": call,
}
METHODS["initialize" if MODE == "sessionless" else "server/discover"] = NOT_FOUND


def work():
    while True:
        dispatch(requests.get(), METHODS, default={})


for _ in range(1 if MODE == "serial" else 32):
    threading.Thread(target=work, daemon=True).start()
serve({RESPONSE: lambda response: answers[response["id"]].put(response)}, default=requests.put)
