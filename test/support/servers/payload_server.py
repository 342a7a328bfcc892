"""A stdio upstream whose tools return a requested number of bytes, or misbehave.

read, write   return `bytes` characters; only read is read-only
hang          never responds
stall         sends `bytes` characters of a response, and never the rest

A call with the argument `ledger` first appends its `tag` to that file.
"""

import json
import sys

TOOLS = [
    {
        "name": name,
        "inputSchema": {"type": "object"},
        "annotations": {"readOnlyHint": name != "write"},
    }
    for name in ("read", "write", "hang", "stall")
]
RESULTS = {
    "initialize": {
        "protocolVersion": "2025-11-25",
        "capabilities": {"tools": {}},
        "serverInfo": {"name": "payloads", "version": "1"},
    },
    "tools/list": {"tools": TOOLS},
}


def respond(request):
    """Return the bytes to send for a request."""
    head = b'{"jsonrpc":"2.0","id":%s,"result":' % json.dumps(request["id"]).encode()
    if request["method"] != "tools/call":
        return head + json.dumps(RESULTS.get(request["method"], {})).encode() + b"}\n"
    name = request["params"]["name"]
    arguments = request["params"]["arguments"]
    if "ledger" in arguments:
        with open(arguments["ledger"], "a", encoding="utf-8") as ledger:
            ledger.write(arguments["tag"] + "\n")
    text = head + b'{"content":[{"type":"text","text":"' + b"x" * arguments.get("bytes", 0)
    return b"" if name == "hang" else text if name == "stall" else text + b'"}]}}\n'


if __name__ == "__main__":
    for message in map(json.loads, sys.stdin.buffer):
        if "id" in message and "method" in message:
            response = respond(message)
            sys.stdout.buffer.write(response)
            sys.stdout.buffer.flush()
            if response.endswith(b"x"):
                sys.stdin.buffer.read()
