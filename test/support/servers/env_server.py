"""A stdio upstream whose tool "env" returns $TOKEN and $WHO. It exits at startup if TOKEN is "bad"."""

import os
import sys

from stdio_loop import serve, text, tool

TOKEN = os.environ.get("TOKEN", "")
if TOKEN.startswith("bad"):
    sys.exit(f"rejected {TOKEN}")
if "UPPERCASE" in os.environ:
    TOKEN = TOKEN.upper()
RESULTS = {
    "initialize": {"protocolVersion": "2025-11-25", "capabilities": {"tools": {}}},
    "tools/list": {"tools": [tool("env", description=f"listed with {TOKEN}")]},
    "tools/call": text(f"{os.environ.get('WHO')} {TOKEN}"),
}

serve(RESULTS)
