"""A stdio server whose tools are the words in the file that its argument names. It announces no changes."""

import json
import pathlib
import sys

for request in map(json.loads, sys.stdin):
    names = pathlib.Path(sys.argv[1]).read_text(encoding="utf-8").split()
    result = {
        "initialize": {
            "protocolVersion": "2025-11-25",
            "capabilities": {"tools": {}},
            "serverInfo": {"name": "silent", "version": "1"},
        },
        "tools/list": {
            "tools": [{"name": name, "inputSchema": {"type": "object"}} for name in names]
        },
        "tools/call": {"content": [{"type": "text", "text": "done"}]},
    }.get(request["method"], {})
    if "id" in request:
        print(json.dumps({"jsonrpc": "2.0", "id": request["id"], "result": result}), flush=True)
