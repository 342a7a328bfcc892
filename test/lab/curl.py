"""MCP requests with curl."""

import json
import subprocess

from mcp import PORT

CURL = [
    "curl",
    "-s",
    "-H",
    "Content-Type: application/json",
    "-H",
    "Accept: application/json, text/event-stream",
]
WRITE = json.dumps(
    {
        "jsonrpc": "2.0",
        "id": 1,
        "method": "tools/call",
        "params": {
            "name": "write",
            "arguments": {"line": "kept"},
            "_meta": {
                "io.modelcontextprotocol/protocolVersion": "2026-07-28",
                "io.modelcontextprotocol/clientCapabilities": {},
            },
        },
    }
)
HEADERS = ["Content-Type: application/json", "Accept: application/json, text/event-stream"]


def curl_status_and_body(*args):
    """Run curl and return the status code and body."""
    done = subprocess.run(
        [*CURL, "-w", "\n%{http_code}", *args], check=True, stdout=subprocess.PIPE, text=True
    )
    body, _, code = done.stdout.rpartition("\n")
    return code, body


def curl_mcp(node, *args, body=None):
    """Run curl on the node's host. Return the status, headers and body."""
    headers = [word for header in HEADERS for word in ("-H", header)]
    data = ["-d", json.dumps(body)] if body else []
    url = f"http://{node.lab.fabric.address(node.host)}:{PORT}/mcp"
    output = node.shell("curl", "-s", "-i", "-m", "20", *headers, *args, *data, url).stdout.replace(
        "\r", ""
    )
    header_block, _, text = output.partition("\n\n")
    return (
        int(header_block.split()[1]),
        dict(line.split(": ", 1) for line in header_block.splitlines()[1:]),
        text,
    )


def open_session(node):
    """Create a session and return its header as curl arguments."""
    _, header_block, _ = curl_mcp(
        node,
        body={
            "jsonrpc": "2.0",
            "id": 0,
            "method": "initialize",
            "params": {"protocolVersion": "2025-11-25", "capabilities": {}},
        },
    )
    return "-H", f"Mcp-Session-Id: {header_block['Mcp-Session-Id']}"
