"""What the tests of the guides "Add a server" and "Daily tasks" share, on one machine and on hosts."""

import json

import guides

PAGE = "guides/add-a-server.md"
RULES = [
    {"groups": ["sre"], "upstreams": ["*"], "operator": True},
    {"groups": ["dev"], "upstreams": ["demo"]},
]
VARIABLE = [
    (r"^Commit this change.*\n", ""),  # only a terminal is asked
    (r"^waiting for the members.*\n", ""),
    (r"\b(team|erlmcp)\d?@[\w.]+", "NODE"),
    (r"\d{4}-\d\d-\d\dT\d\d:\d\dZ", "MINUTE"),
    (r"\d+ MiB", "MEMORY"),
    (r"https?://\S+/account", "ACCOUNT"),
]
# The server of the examples in "Daily tasks".
NOTES_SERVER = """import json, sys
RESULTS = {"initialize": {"protocolVersion": "2025-11-25", "capabilities": {"tools": {}},
                          "serverInfo": {"name": "notes", "version": "1.0"}},
           "tools/list": {"tools": [{"name": "write", "inputSchema": {"type": "object"}}]},
           "tools/call": {"content": [{"type": "text", "text": "done"}]}}
print("notes: ready", file=sys.stderr, flush=True)
for request in map(json.loads, sys.stdin):
    if "id" in request:
        print(json.dumps({"jsonrpc": "2.0", "id": request["id"], "result": RESULTS.get(request["method"], {})}), flush=True)
"""


def add_entries(heading, servers, rules, moved=()):
    """Add the entries and rules of a section to those documents. `moved` has (old, new) for its text."""
    for block in guides.blocks(PAGE, "json", heading):
        for shown, actual in moved:
            block = block.replace(shown, actual)
        if block.startswith('"'):
            servers["mcpServers"].update(json.loads(f"{{{block}}}"))
        else:
            rules["rules"].append(json.loads(block))
