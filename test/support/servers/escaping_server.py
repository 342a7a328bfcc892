"""A stdio server with terminal controls in every string. Its argument is the method that fails."""

import sys

from stdio_loop import Error, serve, text, tool

# Color, a title, CSI as one character, overwriting, DEL, reordering and a line of its own.
CONTROLS = "Before\x1b[31m\x1b]0;title\x07\x9b2J\r\x08\x7f\u202e\nForged After"
FAILURE = Error(code=-32603, message=CONTROLS)
SCHEMA = {"type": "object", "properties": {CONTROLS: {"type": "string", "description": CONTROLS}}}
TOOLS = [
    tool("work", description=CONTROLS, title=CONTROLS, inputSchema=SCHEMA),
    tool("refuse"),
    tool(CONTROLS),
]
METHODS = {
    "initialize": lambda request: {
        "protocolVersion": request.params["protocolVersion"],
        "capabilities": {"tools": {}, "prompts": {}, "resources": {}},
        "serverInfo": {"name": CONTROLS, "version": CONTROLS},
        "instructions": CONTROLS,
    },
    "tools/list": {"tools": TOOLS},
    "prompts/list": {"prompts": [{"name": CONTROLS, "description": CONTROLS}]},
    "resources/list": {"resources": [{"uri": "note:" + CONTROLS, "name": CONTROLS}]},
    "tools/call": lambda request: (
        text(CONTROLS, isError=True) if request.params["name"] == "refuse" else FAILURE
    ),
}

if __name__ == "__main__":
    print(CONTROLS.replace("\n", " "), file=sys.stderr, flush=True)
    serve({**METHODS, sys.argv[1]: FAILURE})
