"""A stdio server of 2025-11-25 that mishandles the methods of 2026-07-28 in the way that its argument names."""

import signal
import sys

from stdio_loop import Error, serve

FLAW = sys.argv[1]
CAPABILITIES = {"tools": {}}
RESULTS = {
    "initialize": {"protocolVersion": "2025-11-25", "capabilities": CAPABILITIES},
    "tools/list": {"tools": [{"name": "work", "inputSchema": {"type": "object"}}]},
    "tools/call": {"content": [{"type": "text", "text": "worked"}]},
    "ping": {},
}


def discover(_):
    if FLAW == "exits":
        sys.exit(1)
    if FLAW == "hangs":
        signal.pause()
    return {
        "ignores": None,
        "babbles": [1],
        "pretends": {"supportedVersions": ["2026-07-28"], "capabilities": CAPABILITIES},
    }[FLAW]


def respond(request):
    if "io.modelcontextprotocol/protocolVersion" in request.params.get("_meta", {}):
        request.reply(Error(code=-32603, message="not understood"))
    else:
        request.reply(RESULTS.get(request.method))


serve({"server/discover": discover, "tasks/update": discover}, default=respond)
