"""The command lines of the gateways that erlmcp is compared with."""

import json
import pathlib
import shlex
import sys

import fabric

NODE_MODULES = pathlib.Path(__file__).resolve().parent / "mcp" / "node_modules"
SCRIPTS = {"supergateway": "dist/index.js", "mcp-proxy": "dist/bin/mcp-proxy.mjs"}
HAPROXY_CONFIG = """defaults
    mode http
    timeout connect 5s
    timeout client 60s
    timeout server 60s
listen mcp
    bind {address}:{port}
    server upstream {upstream}
"""


def haproxy_command(directory: str, address: str, port: int, upstream: str) -> list[str]:
    """Write the configuration of a plain hop to upstream, which is ADDRESS:PORT, to directory."""
    path = pathlib.Path(directory, "haproxy.cfg")
    path.write_text(HAPROXY_CONFIG.format(address=address, port=port, upstream=upstream), "ascii")
    return ["haproxy", "-db", "-f", str(path)]


def node_command(name: str, *arguments: str) -> list[str]:
    node = NODE_MODULES / ".bin" / "node"
    if not node.exists():
        sys.exit(f"bench: {name} is not installed: run tools/deps/node.sh bench/mcp")
    return [str(node), str(NODE_MODULES / name / SCRIPTS[name]), *arguments]


def gateway_command(name: str, address: str, port: int, server: list[str]) -> list[str]:
    """Serve Streamable HTTP, with one process of the stdio server for each session."""
    if name == "mcp-proxy":
        options = ["--host", address, "--server", "stream", "--", *server]
    else:
        options = ["--stdio", shlex.join(["exec", *server]), "--stateful", "--logLevel", "none"]
        options += ["--outputTransport", "streamableHttp"]
    return node_command(name, "--port", str(port), *options)


def bridge_command(url: str) -> list[str]:
    """Serve stdio in front of an HTTP server."""
    return node_command("supergateway", "--streamableHttp", url, "--logLevel", "none")


def version(name: str) -> str:
    if name == "haproxy":
        return fabric.run("haproxy", "-v").split()[2].split("-")[0]
    return json.loads((NODE_MODULES / name / "package.json").read_bytes())["version"]
