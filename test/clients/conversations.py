"""Holds one scripted conversation with real servers, directly or through three nodes."""

import collections
import contextlib
import json
import os
import shutil
import socket
import subprocess
from unittest import SkipTest

import fabric
from agents import HERE, PACKAGES
from lab import Lab, wait_until
from mcp import NODE, PORT
from recording_agents import STARTUP_TIMEOUT_S

FASTMCP = shutil.which(os.environ.get("LAB_FASTMCP", "fastmcp"))
FASTMCP_PORT = 8000
DIRECT, SEPARATE, MERGED = "direct", "separate", "merged"  # no gateway, /mcp/NAME and /mcp
HOME = "HOME_DIRECTORY"  # stands for the client's home, in arguments and in transcripts

# `expected` is a text in the result of a direct call, so that two equal failures do not pass.
Call = collections.namedtuple("Call", "server tool arguments expected")
# `requests` went to the model. `results` pairs each Call with the JSON text that the model received.
Transcript = collections.namedtuple("Transcript", "requests results")

THOUGHT = {"thought": "Compare.", "totalThoughts": 2, "nextThoughtNeeded": True}
# The calls of one turn may run in any order. The last turn restores the memory server's file.
TURNS = [
    [
        Call("everything", "echo", {"message": 'Grüße "\\\n\U0001f600'}, "Echo: Gr"),
        Call("everything", "get-sum", {"a": 0.1, "b": 0.2}, "0.30000000000000004"),
        Call("everything", "get-structured-content", {"location": "Chicago"}, "humidity"),
        Call("everything", "get-tiny-image", {}, "MCP logo"),
        Call("everything", "get-annotated-message", {"messageType": "error"}, "Operation failed"),
        Call(
            "everything",
            "trigger-long-running-operation",
            {"duration": 0.2, "steps": 2},
            "completed",
        ),
        Call(
            "memory",
            "create-entities",
            {"entities": [{"name": "Ada", "entityType": "person", "observations": []}]},
            "Ada",
        ),
        Call(
            "filesystem",
            "edit-file",
            {"path": f"{HOME}/plan.txt", "edits": [{"oldText": "draft", "newText": "final"}]},
            "+final",
        ),
        Call(
            "thinking",
            "sequentialthinking",
            {**THOUGHT, "thoughtNumber": 1},
            "thoughtHistoryLength",
        ),
        Call("fastmcp", "list-users", {}, "grace"),
        Call("fastmcp", "promote-user", {"user": {"name": "grace", "manager": "ada"}}, "grace"),
        Call("fastmcp", "select-team", {"team": "platform"}, ""),
    ],
    [
        Call("everything", "get-resource-links", {"count": 2}, "demo://resource"),
        Call(
            "everything",
            "gzip-file-as-resource",
            {"name": "a.gz", "data": "data:text/plain,a", "outputType": "resource"},
            "gz",
        ),
        Call("memory", "read-graph", {}, "Ada"),
        Call(
            "memory",
            "add-observations",
            {"observations": [{"entityName": "Nobody", "contents": []}]},
            "not found",
        ),
        Call("filesystem", "read-text-file", {"path": f"{HOME}/plan.txt"}, "final"),
        Call("filesystem", "read-text-file", {"path": f"{HOME}/missing.txt"}, "ENOENT"),
        Call("filesystem", "list-allowed-directories", {}, "Allowed directories"),
        Call(
            "thinking",
            "sequentialthinking",
            {**THOUGHT, "thoughtNumber": 2},
            "thoughtHistoryLength",
        ),
        Call("fastmcp", "selected-team", {}, "platform"),
        Call("fastmcp", "unusual-values", {}, "922337203685477"),
        Call("fastmcp", "remove-user", {}, "read-only"),
    ],
    [
        Call("memory", "delete-entities", {"entityNames": ["Ada"]}, "deleted"),
    ],
]


def official(name, *arguments, **variables):
    program = PACKAGES / "@modelcontextprotocol" / f"server-{name}" / "dist" / "index.js"
    return {"command": NODE, "args": [str(program), *arguments], "env": variables}


def is_listening(address):
    with socket.socket() as connection:
        return connection.connect_ex(address) == 0


class Site(Lab):
    """The gateway and the direct clients use the same entries: stdio for official servers, HTTP for FastMCP."""

    def __init__(self):
        if not ((PACKAGES / "@ai-sdk").exists() and os.path.exists(NODE)):
            raise SkipTest("the clients are not installed: make test-system AREA=clients")
        if reason := fabric.why_no_namespaces():
            raise SkipTest(f"network namespaces are not available: {reason}")
        super().__init__(3, ERLMCP_MCP_ALLOW_ANONYMOUS="true")
        self.settings["ERLMCP_MCP_SERVERS_FILE"] = os.path.join(self.directory, "servers.json")
        self.servers = {
            "everything": official("everything"),
            "filesystem": official("filesystem", self.directory),
            "memory": official(
                "memory", MEMORY_FILE_PATH=os.path.join(self.directory, "memory.jsonl")
            ),
            "thinking": official("sequential-thinking"),
        }

    @contextlib.contextmanager
    def running(self):
        """The calling thread and the clients are in a namespace that reaches only the nodes."""
        with (
            self
        ), self.on_bridge(), self.running_fastmcp() if FASTMCP else contextlib.nullcontext():
            with open(self.settings["ERLMCP_MCP_SERVERS_FILE"], "w", encoding="utf-8") as file:
                json.dump({"mcpServers": self.servers}, file)
            self.start()
            wait_until(
                lambda: all(
                    self.nodes[0].log.grep(f"MCP server {name}: [0-9]+ tool")
                    for name in self.servers
                ),
                STARTUP_TIMEOUT_S,
                "all upstreams have listed their tools",
            )
            yield self

    @contextlib.contextmanager
    def running_fastmcp(self):
        host = self.fabric.address(0)
        self.servers["fastmcp"] = {"type": "http", "url": f"http://{host}:{FASTMCP_PORT}/mcp"}
        with open(os.path.join(self.directory, "fastmcp.log"), "wb") as log, subprocess.Popen(
            [
                FASTMCP,
                "run",
                HERE / "fastmcp_server.py",
                "--no-banner",
                "--transport",
                "http",
                "--host",
                host,
                "--port",
                str(FASTMCP_PORT),
            ],
            env={"HOME": self.directory, "PYTHONDONTWRITEBYTECODE": "1"},
            stdout=log,
            stderr=log,
            preexec_fn=fabric.die_with_parent,
        ) as process:
            try:
                wait_until(
                    lambda: is_listening((host, FASTMCP_PORT)), STARTUP_TIMEOUT_S, "FastMCP listens"
                )
                yield
            finally:
                process.kill()

    def client_entries(self, route):
        url = f"http://{self.fabric.address(self.nodes[0].host)}:{PORT}/mcp"
        return {
            DIRECT: self.servers,
            MERGED: {"team": {"type": "http", "url": url}},
            SEPARATE: {name: {"type": "http", "url": f"{url}/{name}"} for name in self.servers},
        }[route]

    def converse(self, client, route):
        """Start a client, take it through TURNS and return the Transcript."""
        calls = []
        with contextlib.closing(
            client(self.directory, self.client_entries(route)).start()
        ) as agent:
            wait_until(
                lambda: agent.tools or agent.process.poll() is not None,
                STARTUP_TIMEOUT_S,
                f"{client.title} starts",
            )
            agent.write_file("plan.txt", "draft\n" + "a line\n" * 200)
            for turn in TURNS:
                turn = [call for call in turn if call.server in self.servers]
                missing = [call.tool for call in turn if not agent.find_tool(call.tool)]
                assert (
                    not missing
                ), f"{client.title} ({route}) lacks {missing}: {agent.log.read_text(encoding='utf-8')}"
                agent.start_turn(
                    [
                        (
                            call.tool,
                            json.loads(json.dumps(call.arguments).replace(HOME, str(agent.home))),
                        )
                        for call in turn
                    ]
                )
                wait_until(
                    agent.idle, STARTUP_TIMEOUT_S, f"{client.title} ({route}) finishes its calls"
                )
                calls += turn
        requests, results = json.loads(
            json.dumps([agent.requests, agent.results]).replace(str(agent.home), HOME)
        )
        return Transcript(requests, list(zip(calls, results)))
