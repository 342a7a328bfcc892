"""Tests deploy/docker/mcp-servers: three Node.js image containers with an upstream fetched by npx.

They run as non-root with read-only root file systems. The test provides the npm registry.
"""

import atexit
import email
import json
import os
import re
import shutil
import subprocess
import sys
import tempfile

import pytest

import sse
from deployment import make_image
from engine import TOP
from fabric import die_with_parent
from lab import wait_until
from mcp_client import SESSION, ClientState, header_lines

COMPOSE_DIRECTORY = "mcp-servers"
NAMES = ["mcp1", "mcp2", "mcp3"]
NETWORK = "erlmcp-mcp"
REGISTRY = os.path.join(TOP, "test", "containers", "registry.py")
REGISTRY_PORT = 4873

pytestmark = pytest.mark.needs("container engine")


class Client(ClientState):
    """An MCP client whose requests go to any of the published ports, as behind a balancer."""

    def __init__(self, boxes):
        self.boxes = boxes
        super().__init__(SESSION, application="test")
        head, _ = self.exchange(0, self.hello())
        self.join(email.message_from_string(head.partition("\n")[2]))

    def send(self, node, method, **params):
        return self.exchange(node, self.message(method, **params))

    def exchange(self, node, message):
        """Send a request and return the response headers and the JSON-RPC result."""
        body, headers = json.dumps(message), header_lines(self.headers)
        words = [word for header in headers for word in ("-H", f"'{header}'")]
        line = f"curl -s -i -m 60 {' '.join(words)} -d '{body}' http://127.0.0.1:{8080 + node}/mcp"
        done = subprocess.run(
            ["sh", "-c", self.boxes.engine.on_host(line)],
            capture_output=True,
            text=True,
            check=False,
        )
        head, _, text = done.stdout.replace("\r", "").partition("\n\n")
        return head, next(sse.messages(text), {}).get("result", {})

    def call(self, node, tool, **arguments):
        """Call a tool and return its text content."""
        _, result = self.send(node, "tools/call", name=tool, arguments=arguments)
        return " ".join(part.get("text", "") for part in result.get("content", []))


def serve_packages(boxes):
    """Start the npm registry on the container host and return its URL."""
    line = boxes.engine.on_host(f"{sys.executable} {REGISTRY} {REGISTRY_PORT}")
    subprocess.Popen(line.split(), preexec_fn=die_with_parent)
    network = json.loads(boxes.expect(f"docker network inspect {NETWORK}"))[0]
    found = re.search(r'"gateway": "([0-9.]+)"', json.dumps(network), re.I)
    return f"http://{found.group(1)}:{REGISTRY_PORT}/"


def servers_config(boxes):
    """Return an servers.json with one upstream that npx fetches."""
    server = {
        "command": "npx",
        "args": ["-y", "hello-mcp"],
        "env": {"npm_config_registry": "${file:/etc/erlmcp/registry}"},
    }
    return json.dumps({"mcpServers": {"from_npm": server}})


def wait_for_tool(boxes, *names):
    for name in names:
        wait_until(
            lambda name=name: boxes.lines(name, "MCP server from_npm: 1 tool"),
            180,
            f"{name} has the tool",
        )


def test_up(boxes):
    """three running nodes apply the servers file and fetch the new upstream with npx"""
    make_image(boxes.engine, "nodejs")
    directory = tempfile.mkdtemp(prefix="erlmcp-servers-")
    atexit.register(shutil.rmtree, directory)
    os.chmod(directory, 0o755)
    path = os.path.join(directory, "servers.json")
    with open(path, "w", encoding="utf-8") as file:
        file.write('{"mcpServers": {}}')
    boxes.settings["MCP_SERVERS"] = directory
    boxes.expect("docker compose up -d")
    boxes.wait_serving()
    boxes.registry = serve_packages(boxes)
    with open(os.path.join(directory, "registry"), "w", encoding="utf-8") as file:
        file.write(boxes.registry)
    with open(path + ".new", "w", encoding="utf-8") as file:
        file.write(servers_config(boxes))
    os.rename(path + ".new", path)
    boxes.expect("docker exec mcp1 erlmcp-admin apply --servers /etc/erlmcp/servers.json")
    wait_for_tool(boxes, *NAMES)


def test_calls(boxes):
    """calls through any node reach the same non-root upstream process"""
    client = Client(boxes)
    output = [client.call(node, "from_npm_hello") for node in (0, 1, 2)]
    prefix = re.match("user 10001 at mcp[123], call ", output[0])
    assert prefix and output == [f"{prefix.group(0)}{number}" for number in (1, 2, 3)], output
    for name in NAMES:
        assert boxes.inspect(name)["HostConfig"]["ReadonlyRootfs"]


def test_doctor(boxes):
    """the sandbox withstands doctor's attacks in the container"""
    boxes.expect(
        "docker exec mcp1 erlmcp-admin doctor --json || true",
        "a test process in the sandbox failed to read a file",
    )


def test_owner_failure(boxes):
    """a client fails over when the owner of its upstream process is killed"""
    client = Client(boxes)
    owner = re.search("mcp([123])", client.call(0, "from_npm_hello"))
    boxes.expect(f"docker kill {owner.group(0)}")
    next_one = int(owner.group(1)) % 3
    wait_until(
        lambda: "user 10001 at mcp" in client.call(next_one, "from_npm_hello"),
        60,
        "the client is served",
    )
