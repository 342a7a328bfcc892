"""MCP test fixtures: three nodes with tools, a load balancer and the official clients."""

import glob
import json
import os
import pathlib
import queue
import subprocess
import sys
import threading
import time
from unittest import SkipTest

from balancer import Balancer
from lab import HTTP_PORT, POLL_MAX_S, TOP, Lab, check_exits, unexpected_exits, wait_until
from stalls import premise

CLIENTS = os.path.join(TOP, "test", "support", "sdk")
NODE_LINK = os.path.join(CLIENTS, "node_modules", ".bin", "node")  # made by tools/deps/node.sh
NODE = os.path.realpath(NODE_LINK) if os.path.exists(NODE_LINK) else ""
SUITE = os.path.join(CLIENTS, "node_modules", ".bin", "conformance")
FIXTURES = os.path.join(CLIENTS, "fixtures.json")  # the catalog that the conformance suite expects
PORT = HTTP_PORT
OFFER_SESSIONLESS = {
    "ERLMCP_MCP_PREFER_SESSIONS": "false"
}  # for clients that are pinned to 2026-07-28
CONFORMANCE_SETTINGS = {"2025-11-25": {}, "2026-07-28": OFFER_SESSIONLESS}
TOOLS = {
    "slow": {
        "description": "Takes its time.",
        "annotations": {"readOnlyHint": True},
        "inputSchema": {"type": "object", "properties": {"steps": {"type": "integer"}}},
        "command": ["python3", "work.py"],
    },
    "write": {
        "description": "Writes a line, then takes its time.",
        "inputSchema": {"type": "object", "properties": {"line": {"type": "string"}}},
        "command": ["python3", "work.py"],
    },
    "greet": {
        "description": "Asks for a name.",
        "asks": True,
        "annotations": {"readOnlyHint": True},
        "inputSchema": {"type": "object"},
        "command": ["python3", "greet.py"],
    },
}
GREET = """import json, sys
sys.stdin.readline()
wanted = {"type": "object", "properties": {"name": {"type": "string"}}}
print(json.dumps({"ask": "elicitation/create", "params": {"message": "Who are you?", "requestedSchema": wanted}}),
      file=sys.stderr, flush=True)
print("Hello, " + json.loads(sys.stdin.readline())["content"]["name"])
"""
# With a `gate`, the tool waits after its first progress notification until that file exists.
WORK = """import json, os, sys, time
arguments = json.loads(sys.stdin.readline())
if "line" in arguments:
    with open("written.txt", "a") as file:
        file.write(arguments["line"] + "\\n")
for step in range(arguments.get("steps", 4)):
    time.sleep(0.25)
    print(json.dumps({"progress": step + 1}), file=sys.stderr, flush=True)
    for _ in range(3000):
        if os.path.exists(arguments.get("gate", ".")):
            break
        time.sleep(0.02)
print("x" * arguments.get("bytes", 0) or "done")
"""


class Client:
    """Drives an official SDK client through client.mjs and collects its events."""

    def __init__(self, version, *target, under=()):
        if not os.path.exists(NODE):
            raise SkipTest("the official clients are not installed: tools/deps/node.sh")
        self.events = queue.Queue()
        self.seen = []
        self.calls = 0
        self.process = subprocess.Popen(
            [*under, NODE, "client.mjs", version, *target],
            cwd=CLIENTS,
            text=True,
            stdin=subprocess.PIPE,
            stdout=subprocess.PIPE,
        )
        threading.Thread(target=self.read, daemon=True).start()
        self.session = self.wait(lambda event: "session" in event)["session"]

    def read(self):
        for line in self.process.stdout:
            self.events.put(json.loads(line))

    def next_event(self, timeout):
        """Return a new event. Raises queue.Empty after the timeout, and NodeExited if a node has crashed."""
        end = time.monotonic() + timeout
        while True:
            try:
                return self.events.get(timeout=POLL_MAX_S)
            except queue.Empty:
                check_exits(unexpected_exits(), "the client receives a message")
                if time.monotonic() > end:
                    raise

    def wait(self, predicate, timeout=60):
        """Return the first matching event, including those already received."""
        for event in self.seen:
            if predicate(event):
                return event
        while True:
            event = self.next_event(timeout)
            self.seen.append(event)
            if predicate(event):
                return event

    def call(self, name, **arguments):
        self.calls += 1
        self.process.stdin.write(
            json.dumps({"id": self.calls, "name": name, "arguments": arguments}) + "\n"
        )
        self.process.stdin.flush()
        return self.calls

    def answer(self, **content):
        """Accept the pending elicitation with this content."""
        self.process.stdin.write(
            json.dumps({"answer": {"action": "accept", "content": content}}) + "\n"
        )
        self.process.stdin.flush()

    def cancel(self, call):
        self.process.stdin.write(json.dumps({"cancel": call}) + "\n")
        self.process.stdin.flush()

    def tools(self):
        """Return the names of all tools."""
        self.process.stdin.write(json.dumps({"list": True}) + "\n")
        self.process.stdin.flush()
        return self.wait(lambda event: "tools" in event)["tools"]

    def end(self, call):
        return self.wait(lambda event: event.get("call") == call and "progress" not in event)

    def text(self, call):
        """Wait for a call and return its result text or error."""
        event = self.end(call)
        return event["result"]["content"][0]["text"] if "result" in event else event["error"]

    def answers(self, name, **arguments):
        """Return whether a call produces a result, with a five-second timeout."""
        call = self.call(name, **arguments)
        try:
            return "result" in self.wait(
                lambda event: event.get("call") == call and "progress" not in event, 5
            )
        except queue.Empty:
            return False

    def close(self):
        self.process.stdin.close()
        self.process.wait(timeout=60)


class Tools(Lab):
    """Three nodes behind a load balancer, which listens at `url` on this host's loopback interface."""

    def __init__(self, mode="loopback", tools=None, **settings):
        super().__init__(3, mode=mode, ERLMCP_MCP_ALLOW_ANONYMOUS="true", **settings)
        self.file = tools or os.path.join(self.directory, "mcp.json")
        if not tools:
            with open(self.file, "w", encoding="utf-8") as file:
                json.dump({"tools": TOOLS}, file)
        for name, program in (("work.py", WORK), ("greet.py", GREET)):
            with open(os.path.join(self.directory, name), "w", encoding="utf-8") as file:
                file.write(program)
        for node in self.nodes:
            node.settings["ERLMCP_MCP_TOOLS_FILE"] = self.file
        try:
            self.serve()
        except BaseException:
            self.show_logs()
            self.close()
            raise

    def serve(self):
        self.start()
        self.balancer = Balancer(
            "127.0.0.1:0",
            [f"{self.fabric.address(node.host)}:{PORT}" for node in self.nodes],
            self.fabric.namespace(0) if self.fabric.can_partition else None,
            relaxed="ERLMCP_DETECTION_MS" in self.nodes[0].environment(),
        ).start()
        wait_until(
            lambda: all(server.up for server in self.balancer.servers), 30, "all nodes are ready"
        )
        self.url = f"http://127.0.0.1:{self.balancer.port}/mcp"

    def written(self):
        try:
            with open(os.path.join(self.directory, "written.txt"), encoding="utf-8") as file:
                return file.read().split()
        except FileNotFoundError:
            return []

    def open_gate(self, name="open"):
        pathlib.Path(self.directory, name).touch()

    def worker(self):
        """Wait until a node is running a command tool and return that node."""

        def find():
            return next((node for node in self.nodes if node.running() and node.children()), None)

        return wait_until(find, 30, "a command tool is running")


def run_conformance(lab, requirements):
    """Run the official conformance suite, rotating its requests over the nodes."""
    if not os.path.exists(NODE):
        raise SkipTest("the official conformance suite is not installed: tools/deps/node.sh")
    servers = [f"{lab.fabric.address(node.host)}:{PORT}" for node in lab.nodes]
    with subprocess.Popen(
        [sys.executable, os.path.join(CLIENTS, "round_robin_proxy.py"), "127.0.0.1:0", *servers],
        stdout=subprocess.PIPE,
        text=True,
    ) as rotator:
        port = rotator.stdout.readline().strip()
        done = subprocess.run(
            [
                NODE,
                SUITE,
                "server",
                "--url",
                f"http://localhost:{port}/mcp",
                "--requirements",
                requirements,
                "-o",
                lab.directory,
            ],
            stdout=subprocess.PIPE,
            stderr=subprocess.STDOUT,
            text=True,
            check=False,
            timeout=300,
        )
        rotator.kill()
    summary = done.stdout[done.stdout.find("=== SUMMARY") :]
    print(summary)
    failures = {}
    for path in glob.glob(os.path.join(lab.directory, "*", "checks.json")):
        with open(path, encoding="utf-8") as file:
            failures.update(
                {
                    check["id"]: check.get("errorMessage")
                    for check in json.load(file)
                    if check["status"] == "FAILURE"
                }
            )
    print(*(f"{name}: {message}" for name, message in failures.items()), sep="\n")
    # The suite reports this when a command tool has not responded within 500 ms.
    premise(
        list(failures.values())
        != ["Logging target endpoint context dropped or failed to yield frame structures"],
        failures,
    )
    assert done.returncode == 0 and ", 0 failed" in summary.split("Total:")[1], summary
