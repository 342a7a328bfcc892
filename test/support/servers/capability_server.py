"""A stdio server that adapts to its client's capabilities: capability_server.py VERSION LABEL

VERSION is 2025-11-25 or 2026-07-28. The server has an app and skills, whose files it lists as
resources only if LIST_FILES is set.
"""

import hashlib
import json
import os
import sys

from stdio_loop import NOT_FOUND, Error, await_response, send, serve, text, tool

VERSION, LABEL = sys.argv[1:]
SESSIONLESS = VERSION == "2026-07-28"
PREFIX = "io.modelcontextprotocol/"
CAPABILITIES = {"tools": {}, "resources": {}, "extensions": {PREFIX + "skills": {}}}
FILES = {
    f"skill://{name}/{file}": f"---\nname: {name}\ndescription: d\nlicense:\n---\n{file} of {LABEL}"
    for name in ("common", LABEL, "secret")
    for file in ("SKILL.md", "notes.md")
}
MARKDOWN = {"mimeType": "text/markdown"}
LOGIN = {
    "mode": "url",
    "elicitationId": "login",
    "message": "Connect",
    "url": "https://example.com/login",
}
initialized_with = {}


def json_text(value):
    return text(json.dumps(value))


def skill(name):
    return {
        "uri": f"skill://{name}/SKILL.md",
        "frontmatter": {"name": name, "description": "d", "license": None},
        "resources": [
            {
                "uri": uri,
                "size": len(body),
                "digest": "sha256:" + hashlib.sha256(body.encode()).hexdigest(),
            }
            for uri, body in FILES.items()
            if uri.startswith(f"skill://{name}/")
        ],
    }


def call(params, has_apps):
    arguments = params.get("arguments", {})
    if params["name"] == "show":
        return {
            **({"content": []} if has_apps else json_text({"time": 12})),
            "structuredContent": {"time": 12},
        }
    if params["name"] == "complete":
        send(method="notifications/elicitation/complete", params=arguments)
        return json_text(None)
    if params["name"] == "whoami":
        return json_text(
            {
                "pid": os.getpid(),
                "initialize": initialized_with,
                "call": params["_meta"].get(PREFIX + "clientCapabilities"),
            }
        )
    if "inputResponses" in params:
        return json_text({"result": params["inputResponses"]["a"]})
    if SESSIONLESS:
        return {"resultType": "input_required", "inputRequests": {"a": arguments}}
    send(id="a", **arguments)
    return json_text(await_response("a"))


def handle(request):
    method, params = request.method, request.params
    if params.get("name") == "login":
        return Error(code=-32042, message="Sign in", data={"elicitations": [LOGIN]})
    if method == "skills/get" and params["uri"] not in FILES:
        return Error(code=-32602, message="Unknown skill")
    if method == "initialize" and SESSIONLESS:
        return NOT_FOUND
    declared = params["_meta"][PREFIX + "clientCapabilities"] if SESSIONLESS else initialized_with
    has_apps = PREFIX + "ui" in declared.get("extensions", {})
    if method == "initialize":
        initialized_with.update(params["capabilities"])
        return {
            "protocolVersion": VERSION,
            "capabilities": CAPABILITIES,
            "serverInfo": {"name": LABEL, "version": "1"},
        }
    if method == "server/discover" and SESSIONLESS:
        return {"supportedVersions": [VERSION], "capabilities": CAPABILITIES}
    if method == "tools/list":
        tools = {"whoami": {}, "ask": {}, "login": {}, "complete": {}, "show": {}}
        if has_apps:
            tools.update(
                show={"_meta": {"ui": {"resourceUri": f"ui://{LABEL}/page"}}},
                refresh={"_meta": {"ui": {"visibility": ["app"]}}},
            )
        return {"tools": [tool(name, **rest) for name, rest in tools.items()]}
    if method == "tools/call":
        return call(params, has_apps)
    if method == "skills/list":
        return {
            "skills": [
                skill("common"),
                skill(LABEL),
                skill("secret"),
                {"uri": "skill://broken/SKILL.md"},
            ]
        }
    if method == "skills/get":
        return {"skill": skill(params["uri"].split("/")[2])}
    if method == "resources/list" and "LIST_FILES" in os.environ:
        return {
            "resources": [
                {"uri": uri, "name": uri.split("/")[2], "description": "d", **MARKDOWN}
                for uri in FILES
            ]
        }
    if method == "resources/read" and params["uri"] in FILES:
        return {"contents": [{"uri": params["uri"], "text": FILES[params["uri"]], **MARKDOWN}]}
    return NOT_FOUND


serve({}, default=handle)
