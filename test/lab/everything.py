"""Run the official server-everything, and compare its responses with those through the gateway."""

import contextlib
import json
import os
import subprocess
from unittest import SkipTest

from http_upstream import free_port, running
from mcp import CLIENTS, NODE
from stdio_client import StdioClient

EVERYTHING = os.path.join(
    CLIENTS, "node_modules", "@modelcontextprotocol", "server-everything", "dist", "index.js"
)


def normalize_list(answer):
    """Sort a list result, and remove the declaration of the gateway's note (doc/reference/mcp.md)."""
    ((_, entries),) = answer["result"].items()
    for entry in entries:
        entry.get("outputSchema", {}).get("properties", {}).pop("erlmcpNote", None)
    return sorted(json.dumps(entry, sort_keys=True) for entry in entries)


def everything(conversation):
    """Collect the responses of server-everything to deterministic requests."""
    answers = {
        what: normalize_list(conversation.request(what))
        for what in ("tools/list", "prompts/list", "resources/list", "resources/templates/list")
    }
    tools = {
        "echo": {"message": "hi"},
        "get-annotated-message": {"messageType": "error", "includeImage": True},
        "get-resource-links": {"count": 2},
        "get-structured-content": {"location": "Chicago"},
        "get-sum": {"a": 1, "b": 2.5},
        "get-tiny-image": {"a": "b"},
        "gzip-file-as-resource": {"name": "a.gz", "data": "data:text/plain,hello"},
        "trigger-elicitation-request": {},
        "trigger-long-running-operation": {"duration": 0.2, "steps": 2},
        "get-roots-list": {},
    }
    requests = [
        ("tools/call", {"name": name, "arguments": arguments}) for name, arguments in tools.items()
    ]
    requests += [
        ("tools/call", {"name": "echo", "arguments": {"message": 1}}),
        ("resources/read", {"uri": "demo://resource/static/document/features.md"}),
        ("resources/read", {"uri": "demo://resource/session/a.gz"}),
        ("prompts/get", {"name": "args-prompt", "arguments": {"city": "Bern"}}),
        (
            "completion/complete",
            {
                "ref": {"type": "ref/prompt", "name": "completable-prompt"},
                "argument": {"name": "department", "value": "S"},
            },
        ),
    ]
    for method, params in requests:
        answer = conversation.request(method, **params)
        answers[f"{method} {json.dumps(params)}"] = answer.get("result", answer.get("error"))
    return answers


def compare(lab):
    """Check that server-everything responds identically through the gateway and directly."""
    direct, proxied = StdioClient(NODE, EVERYTHING, stderr=subprocess.DEVNULL), lab.stdio_client()
    expected, actual = everything(direct), everything(proxied)
    direct.process.kill()
    direct.process.wait()
    proxied.close()
    different = [request for request in expected if expected[request] != actual[request]]
    for request in different:
        print(
            f"{request}: {json.dumps(expected[request])[:800]}\n... {json.dumps(actual[request])[:800]}"
        )
    assert not different, different


@contextlib.contextmanager
def official(kind):
    """Run server-everything with the given transport and yield its port."""
    if not os.path.exists(EVERYTHING):
        raise SkipTest("server-everything is not installed: tools/deps/node.sh")
    port = free_port()
    with running([NODE, EVERYTHING, kind], port, PORT=str(port)):
        yield port
