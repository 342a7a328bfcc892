"""A stdio MCP server whose lists come from a file: catalog_server.py FILE.

FILE is a JSON object with "label", any of "tools", "resources", "resourceTemplates" and "prompts",
and optionally "gate" (a file to wait for before the handshake), "ignore" (methods that get no
response), "cursor" (returned with every page of tools), "content" (added to that of each tool
result) and "read" (added to the result of resources/read). Every result names the label.
"""

import json
import os
import pathlib
import sys
import time

from stdio_loop import send, serve

SPEC = json.loads(pathlib.Path(sys.argv[1]).read_text(encoding="utf-8"))
LISTS = {
    "tools/list": "tools",
    "resources/list": "resources",
    "prompts/list": "prompts",
    "resources/templates/list": "resourceTemplates",
}
state = {"capabilities": None, "tool_lists": 0}


def call_tool(name, arguments):
    """The arguments select side effects: "enable", "disable", "extend", "publish", "links", "meta", "logs" and "notify".

    "result" is the JSON text of a result to return instead of the usual one.
    """
    meta = {"_meta": arguments["meta"]} if "meta" in arguments else {}
    if "enable" in arguments:
        SPEC["tools"].append(
            {"name": arguments["enable"], "inputSchema": {"type": "object"}, **meta}
        )
    if "disable" in arguments:
        SPEC["tools"] = [tool for tool in SPEC["tools"] if tool["name"] != arguments["disable"]]
    if "enable" in arguments or "disable" in arguments:
        send(method="notifications/tools/list_changed")
    for kind, items in arguments.get("extend", {}).items():
        SPEC[kind] += items
        send(method=f"notifications/{kind}/list_changed")
    if "publish" in arguments:
        SPEC["resources"].append({"name": "private", "uri": arguments["publish"]})
        send(method="notifications/resources/list_changed")
    for number in range(arguments.get("logs", 0)):
        send(method="notifications/message", params={"level": "error", "data": f"{number:1000}"})
    for notification in arguments.get("notify", []):
        send(**notification)
    if "result" in arguments:
        return json.loads(arguments["result"])
    text = json.dumps(
        {"label": SPEC["label"], "tool": name, "pid": os.getpid(), "node": os.getppid(), **state}
    )
    links = [
        {"type": "resource_link", "name": "link", "uri": uri} for uri in arguments.get("links", [])
    ]
    return {"content": [{"type": "text", "text": text}, *links, *SPEC.get("content", [])], **meta}


def respond(request):
    method, params = request.method, request.params
    if method == "initialize":
        while "gate" in SPEC and not os.path.exists(SPEC["gate"]):
            time.sleep(0.02)
        state["capabilities"] = params["capabilities"]
        return {
            "protocolVersion": params["protocolVersion"],
            "serverInfo": {"name": SPEC["label"], "version": "1"},
            "capabilities": {key: {} for key in ("tools", "resources", "prompts") if key in SPEC},
            "instructions": f"Use {SPEC['label']}.",
        }
    if method in LISTS:
        state["tool_lists"] += method == "tools/list"
        page = {"nextCursor": SPEC["cursor"]} if "cursor" in SPEC and method == "tools/list" else {}
        return {LISTS[method]: SPEC.get(LISTS[method], []), **page}
    if method == "tools/call":
        return call_tool(params["name"], params.get("arguments", {}))
    if method == "resources/read":
        return {
            "contents": [{"uri": params["uri"], "text": f"{SPEC['label']} {params['uri']}"}],
            **SPEC.get("read", {}),
        }
    if method == "prompts/get":
        return {"messages": [], "description": f"{SPEC['label']} {params['name']}"}
    return {"label": SPEC["label"], "method": method, "params": params}


serve(dict.fromkeys(SPEC.get("ignore", []), None), default=respond)
