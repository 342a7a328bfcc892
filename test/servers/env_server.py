"""A stdio upstream whose tool "env" returns $TOKEN and $WHO. It exits at startup if TOKEN is "bad"."""

import json
import os
import sys

TOKEN = os.environ.get("TOKEN", "")
if TOKEN.startswith("bad"):
    sys.exit(f"rejected {TOKEN}")
if "UPPERCASE" in os.environ:
    TOKEN = TOKEN.upper()
RESULTS = {
    "initialize": {"protocolVersion": "2025-11-25", "capabilities": {"tools": {}}},
    "tools/list": {
        "tools": [
            {
                "name": "env",
                "description": f"listed with {TOKEN}",
                "inputSchema": {"type": "object"},
            }
        ]
    },
    "tools/call": {"content": [{"type": "text", "text": f"{os.environ.get('WHO')} {TOKEN}"}]},
}

for request in map(json.loads, sys.stdin):
    if "id" in request:
        result = RESULTS.get(request["method"])
        outcome = (
            {"result": result}
            if result
            else {"error": {"code": -32601, "message": "Method not found"}}
        )
        print(json.dumps({"jsonrpc": "2.0", "id": request["id"], **outcome}), flush=True)
