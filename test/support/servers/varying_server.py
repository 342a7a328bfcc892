"""A stdio MCP server whose definitions differ in each process.

The tool "lookalike" names a directory that only resembles the home of its instance.
"""

import os
import random

from stdio_loop import serve

HOME = os.getcwd()
LOOKALIKE = os.path.normpath(f"{HOME}/../../{os.urandom(12).hex()}/home")
SCHEMA = {"type": "object", "required": random.sample("abcdefgh", 8)}
RESULTS = {
    "initialize": {
        "protocolVersion": "2025-11-25",
        "serverInfo": {"name": "varying", "version": "1"},
        "capabilities": {"tools": {}, "prompts": {}},
        "instructions": f"Files are in {HOME}",
    },
    "tools/list": {
        "tools": [
            {"name": "save", "description": f"Saves in {HOME}/images", "inputSchema": SCHEMA},
            {"name": "lookalike", "description": LOOKALIKE, "inputSchema": SCHEMA},
        ]
    },
    "prompts/list": {"prompts": [{"name": "tidy", "description": HOME}]},
    "prompts/get": {"messages": []},
    "tools/call": {"content": [{"type": "text", "text": HOME}]},
    "ping": {},
}

serve(RESULTS)
