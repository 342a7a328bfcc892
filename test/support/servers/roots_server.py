"""A stdio upstream that requests roots even without the capability: roots_server.py VERSION.

The tool "capabilities" returns what the gateway declared, and "roots" returns its response.
"""

import json
import sys

from stdio_loop import NOT_FOUND, await_response, send, serve, text, tool

VERSION = sys.argv[1]
SESSIONLESS = VERSION == "2026-07-28"
declared = {}


def json_text(value):
    return text(json.dumps(value))


def call(request):
    params = request.params
    if params["name"] == "capabilities":
        return json_text(
            params["_meta"]["io.modelcontextprotocol/clientCapabilities"]
            if SESSIONLESS
            else declared
        )
    if not SESSIONLESS:
        send(id="roots", method="roots/list")
        return json_text(await_response("roots"))
    if "inputResponses" in params:
        return json_text(params["inputResponses"])
    return {"resultType": "input_required", "inputRequests": {"roots": {"method": "roots/list"}}}


def initialize(request):
    declared.update(request.params["capabilities"])
    return {"protocolVersion": VERSION, "capabilities": {"tools": {}}}


serve(
    {
        "initialize": NOT_FOUND if SESSIONLESS else initialize,
        "server/discover": {"supportedVersions": [VERSION], "capabilities": {"tools": {}}},
        "tools/list": {"tools": [tool("capabilities"), tool("roots")]},
        "tools/call": call,
    }
)
