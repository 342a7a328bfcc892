"""A stdio upstream that requests roots even without the capability: roots_server.py VERSION.

The tool "capabilities" returns what the gateway declared, and "roots" returns its response.
"""

import json
import sys

VERSION = sys.argv[1]
SESSIONLESS = VERSION == "2026-07-28"
declared = {}


def send(**message):
    print(json.dumps({"jsonrpc": "2.0", **message}), flush=True)


def text(value):
    return {"content": [{"type": "text", "text": json.dumps(value)}]}


def call_tool(params):
    if params["name"] == "capabilities":
        return text(
            params["_meta"]["io.modelcontextprotocol/clientCapabilities"]
            if SESSIONLESS
            else declared
        )
    if not SESSIONLESS:
        send(id="roots", method="roots/list")
        return text(
            next(message for message in map(json.loads, sys.stdin) if message.get("id") == "roots")
        )
    if "inputResponses" in params:
        return text(params["inputResponses"])
    return {"resultType": "input_required", "inputRequests": {"roots": {"method": "roots/list"}}}


def handle(method, params):
    if method == "initialize" and not SESSIONLESS:
        declared.update(params["capabilities"])
        return {"result": {"protocolVersion": VERSION, "capabilities": {"tools": {}}}}
    if method == "server/discover":
        return {"result": {"supportedVersions": [VERSION], "capabilities": {"tools": {}}}}
    if method == "tools/list":
        return {
            "result": {
                "tools": [
                    {"name": name, "inputSchema": {"type": "object"}}
                    for name in ("capabilities", "roots")
                ]
            }
        }
    if method == "tools/call":
        return {"result": call_tool(params)}
    return {"error": {"code": -32601, "message": "Method not found"}}


for request in map(json.loads, sys.stdin):
    if "id" in request:
        send(id=request["id"], **handle(request["method"], request.get("params", {})))
