"""A stdio MCP server with tasks: task_server.py FORM.

FORM is "session" for the tasks of MCP 2025-11-25, or "extension" for those of 2026-07-28.

job       requires a task, and "maybe" allows one. Their arguments are
            name     what the log calls the task
            hold     keep working until it is released
            ask      request this many inputs, and return the responses
            outcome  the text of a "result" or "error" member to end with
release   ends the hold of the named task
log       returns the events of the named task: started, polled, canceled
"""

import json
import sys

from stdio_loop import RESPONSE, Error, dispatch, handshake, send, send_line, serve, text, tool

EXTENSION = sys.argv[1] == "extension"
META = "io.modelcontextprotocol/"
SUPPORT = {"job": "required", "maybe": "optional", "release": "forbidden", "log": "forbidden"}
tasks = {}
events = []


class Task:
    def __init__(self, name="", hold=False, ask=0, outcome=None):
        self.id = f"upstream-{len(tasks)}"
        self.name, self.hold, self.fixed_outcome = name, hold, outcome
        self.related = {META + "related-task": {"taskId": self.id}}
        self.open = {
            f"{self.id} {n}": {
                "method": "elicitation/create",
                "params": {
                    "message": f"{name} {n}",
                    "requestedSchema": {"type": "object", "properties": {}},
                },
            }
            for n in range(ask)
        }
        self.sent = set()
        self.answers = []
        self.waiting = []  # IDs of tasks/result requests
        self.canceled = False
        tasks[self.id] = self
        events.append((name, "started"))

    def status(self):
        if self.canceled or self.open or self.hold:
            return "cancelled" if self.canceled else "input_required" if self.open else "working"
        failed = self.outcome().startswith('"error"') or (
            not EXTENSION and '"isError":true' in self.outcome()
        )
        return "failed" if failed else "completed"

    def outcome(self):
        result = text(" ".join([self.name, *self.answers]))
        return self.fixed_outcome or '"result":' + json.dumps(
            result if EXTENSION else {**result, "_meta": self.related}
        )

    def describe(self):
        times = {"createdAt": "2026-01-01T00:00:00Z", "lastUpdatedAt": "2026-01-01T00:00:00Z"}
        timing = (
            {"ttlMs": 60000, "pollIntervalMs": 100}
            if EXTENSION
            else {"ttl": 60000, "pollInterval": 100}
        )
        message = {"statusMessage": f"holding {self.name}"} if self.status() == "working" else {}
        return {"taskId": self.id, "status": self.status(), **times, **timing, **message}

    def answer(self, key, response):
        if self.open.pop(key, None):
            self.answers.append(response.get("content", {}).get("name", "nobody"))

    def serve_waiting(self):
        for key in sorted(self.open.keys() - self.sent) if self.waiting else []:
            self.sent.add(key)
            send(
                id=key,
                method="elicitation/create",
                params={**self.open[key]["params"], "_meta": self.related},
            )
        while self.waiting and self.status() in ("completed", "failed"):
            send_line(
                '{"jsonrpc":"2.0","id":%s,%s}' % (json.dumps(self.waiting.pop()), self.outcome())
            )


def call(params):
    name, arguments = params["name"], params.get("arguments", {})
    declared = params.get("_meta", {}).get(META + "clientCapabilities", {})
    if name == "log":
        return text(" ".join(event for task, event in events if task == arguments["name"]))
    if name == "release":
        for task in tasks.values():
            task.hold = task.hold and task.name != arguments["name"]
        return text("released")
    if META + "tasks" in declared.get("extensions", {}) if EXTENSION else "task" in params:
        task = Task(**arguments).describe()
        return {**task, "resultType": "task"} if EXTENSION else {"task": task}
    if name == "maybe":
        return text("not a task")
    return Error(
        code=-32021 if EXTENSION else -32601,
        message="this tool needs a task",
        data={"requiredCapabilities": {"extensions": {META + "tasks": {}}}},
    )


def handle_task(request_id, method, params):
    task = tasks[params["taskId"]]
    if method == "tasks/result":
        task.waiting.append(request_id)
        return
    if method == "tasks/cancel":
        task.canceled = True
        events.append((task.name, "canceled"))
    for key, response in params.get("inputResponses", {}).items():
        task.answer(key, response)
    result = {} if EXTENSION and method != "tasks/get" else task.describe()
    if EXTENSION and result.get("status") == "input_required":
        result["inputRequests"] = task.open
    result = json.dumps(result)
    if method == "tasks/get":
        events.append((task.name, "polled"))
        if EXTENSION and task.status() in ("completed", "failed"):
            result = f"{result[:-1]},{task.outcome()}}}"
    send_line('{"jsonrpc":"2.0","id":%s,"result":%s}' % (json.dumps(request_id), result))


METHODS = {"tools/call": lambda request: call(request.params), "ping": {}}
if EXTENSION:
    METHODS["server/discover"] = {
        "supportedVersions": ["2026-07-28"],
        "capabilities": {"tools": {}, "extensions": {META + "tasks": {}}},
    }
    METHODS["tools/list"] = {"tools": [tool(name) for name in SUPPORT]}
else:
    METHODS["initialize"] = handshake(
        "tasks", "2025-11-25", tasks={"list": {}, "cancel": {}, "requests": {"tools": {"call": {}}}}
    )
    METHODS["tools/list"] = {
        "tools": [tool(name, execution={"taskSupport": SUPPORT[name]}) for name in SUPPORT]
    }


def handle(message):
    if not message.is_request:
        tasks[message["id"].split()[0]].answer(message["id"], message.get("result", {}))
    elif message.method.startswith("tasks/"):
        handle_task(message["id"], message.method, message.params)
    else:
        dispatch(message, METHODS)
    for task in tasks.values():
        task.serve_waiting()


serve({RESPONSE: handle}, default=handle)
