"""Well-known MCP servers from npm, and calls with deterministic results."""

import json
import os
import subprocess

from stdio_client import StdioClient
from mcp import CLIENTS, NODE

PACKAGES = os.path.join(CLIENTS, "node_modules")


def program(package, *args, **settings):
    """An entry of `mcpServers`."""
    return {
        "command": NODE,
        "args": [os.path.join(PACKAGES, package, "dist", "index.js"), *args],
        "prefix": "",
        **settings,
    }


def servers(directory):
    """Create the servers' data files in a directory and return their entries by name."""
    with open(os.path.join(directory, "notes.txt"), "w", encoding="utf-8") as file:
        file.write("one\ntwo\nthree\n")
    with open(os.path.join(directory, "memory.jsonl"), "w", encoding="utf-8") as file:
        file.write(
            json.dumps(
                {
                    "type": "entity",
                    "name": "Ada",
                    "entityType": "person",
                    "observations": ["counts"],
                }
            )
            + "\n"
        )
    return {
        "everything": program("@modelcontextprotocol/server-everything"),
        "files": program(
            "@modelcontextprotocol/server-filesystem",
            directory,
            readOnly=["read_*", "list_*", "search_files"],
        ),
        "memory": program(
            "@modelcontextprotocol/server-memory",
            state="cluster",
            env={"MEMORY_FILE_PATH": os.path.join(directory, "memory.jsonl")},
        ),
        "thinking": program("@modelcontextprotocol/server-sequential-thinking"),
        "time": program("time-mcp", state="shared", readOnly=["*"]),
    }


def calls(directory):
    """Return (server, tool, arguments) for read-only calls that can run in any order."""
    return [
        ("everything", "echo", {"message": "hi"}),
        ("everything", "get-sum", {"a": 1, "b": 2.5}),
        ("everything", "get-structured-content", {"location": "Chicago"}),
        ("everything", "trigger-long-running-operation", {"duration": 0.3, "steps": 3}),
        ("files", "read_text_file", {"path": os.path.join(directory, "notes.txt")}),
        ("files", "read_text_file", {"path": os.path.join(directory, "notes.txt"), "tail": 1}),
        ("files", "list_directory", {"path": os.path.join(directory, "empty")}),
        ("files", "read_text_file", {"path": "/etc/hostname"}),
        ("memory", "search_nodes", {"query": "Ada"}),
        ("memory", "open_nodes", {"names": ["Ada"]}),
        ("time", "days_in_month", {"date": "2024-02-01"}),
        (
            "time",
            "convert_time",
            {
                "sourceTimezone": "Asia/Tokyo",
                "targetTimezone": "Europe/Paris",
                "time": "2026-01-02 03:04:05",
            },
        ),
    ]


def answers(directory, entries):
    """Call the servers directly and return a list of {"params": ..., "result": ...}."""
    results = []
    for name, entry in entries.items():
        direct = StdioClient(
            entry["command"],
            *entry["args"],
            stderr=subprocess.DEVNULL,
            env={**os.environ, **entry.get("env", {})},
        )
        for server, tool, arguments in calls(directory):
            if server == name:
                params = {"name": tool, "arguments": arguments}
                results.append(
                    {"params": params, "result": direct.request("tools/call", **params)["result"]}
                )
        direct.process.kill()
        direct.process.wait()
    return results


def installed():
    return os.path.exists(program("time-mcp")["args"][0])
