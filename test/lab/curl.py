"""MCP requests with curl."""

import json
import subprocess

from mcp import PORT
from mcp_client import HEADERS, ClientState, header_lines

CURL = ["curl", "-s", *(f"-H{line}" for line in header_lines(HEADERS))]
SESSIONLESS_CLIENT = ClientState()
WRITE = json.dumps(
    SESSIONLESS_CLIENT.prepare("tools/call", name="write", arguments={"line": "kept"})
)


def sessionless_options(message):
    """Return the options that a sessionless request needs in addition to CURL."""
    return [f"-H{line}" for line in header_lines(SESSIONLESS_CLIENT.headers_for(message))]


WRITE_HEADERS = sessionless_options(json.loads(WRITE))


def curl_status_and_body(*args):
    """Run curl and return the status code and body."""
    done = subprocess.run(
        [*CURL, "-w", "\n%{http_code}", *args], check=True, stdout=subprocess.PIPE, text=True
    )
    body, _, code = done.stdout.rpartition("\n")
    return code, body


def curl_mcp(node, *args, body=None):
    """Run curl on the node's host. Return the status, headers and body."""
    data = ["-d", json.dumps(body)] if body else []
    url = f"http://{node.lab.fabric.address(node.host)}:{PORT}/mcp"
    output = node.shell(*CURL, "-i", "-m", "20", *args, *data, url).stdout.replace("\r", "")
    header_block, _, text = output.partition("\n\n")
    return (
        int(header_block.split()[1]),
        dict(line.split(": ", 1) for line in header_block.splitlines()[1:]),
        text,
    )


def open_session(node):
    """Create a session and return its header as curl arguments."""
    _, header_block, _ = curl_mcp(node, body=ClientState().hello())
    return "-H", f"Mcp-Session-Id: {header_block['Mcp-Session-Id']}"
