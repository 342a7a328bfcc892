"""A stdio server of 2025-11-25 that mishandles server/discover in the way that its argument names."""

import json
import signal
import sys

FLAW = sys.argv[1]
CAPABILITIES = {"tools": {}}
RESULTS = {
    "initialize": {"protocolVersion": "2025-11-25", "capabilities": CAPABILITIES},
    "tools/list": {"tools": [{"name": "work", "inputSchema": {"type": "object"}}]},
    "tools/call": {"content": [{"type": "text", "text": "worked"}]},
    "ping": {},
}


def discover():
    if FLAW == "exits":
        sys.exit(1)
    if FLAW == "hangs":
        signal.pause()
    return {
        "ignores": None,
        "babbles": {"result": [1]},
        "pretends": {"result": {"supportedVersions": ["2026-07-28"], "capabilities": CAPABILITIES}},
    }[FLAW]


for line in sys.stdin:
    request = json.loads(line)
    if request["method"] == "server/discover":
        response = discover()
    elif "io.modelcontextprotocol/protocolVersion" in request.get("params", {}).get("_meta", {}):
        response = {"error": {"code": -32603, "message": "not understood"}}
    else:
        response = {"result": RESULTS.get(request["method"])}
    if response and "id" in request:
        print(json.dumps({"jsonrpc": "2.0", "id": request["id"], **response}), flush=True)
