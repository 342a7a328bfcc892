"""A cluster in front of upstream servers."""

import json
import os

from lab import Lab, build_directory, server_path, wait_until
from mcp import PORT
from stdio_client import StdioClient

ERLMCP = os.path.join(build_directory(), "src", "cmd", "erlmcp")
SERVER = server_path("mcp_server.py")
# Entry settings with which each node keeps serving its own files, unless the cluster has a secrets key.
NO_REVISION = {"env": {"VALUE": "literal"}}


def python(kind, **settings):
    return {"command": "python3", "args": [SERVER, kind], **settings}


class Gateway(Lab):
    """A cluster configured with the given upstreams."""

    mode = "loopback"  # its clients are on this host

    def __init__(self, n_nodes=1, /, **servers):
        super().__init__(n_nodes, mode=self.mode)
        self.file = os.path.join(self.directory, "servers.json")
        self.settings.update(ERLMCP_MCP_SERVERS_FILE=self.file, LAB=self.directory)
        for server in servers.values():
            server["env"] = {**server.get("env", {}), "LAB": "${LAB}"}
        with open(self.file, "w", encoding="utf-8") as file:
            json.dump({"mcpServers": servers}, file)
        self.url = ",".join(f"http://{self.fabric.address(node.host)}:{PORT}/mcp" for node in self.nodes)
        self.log = self.nodes[0].log

    def serve(self, *up):
        """Start the nodes and wait until the named upstreams have listed their tools."""
        self.start()
        self.wait_serving()
        for name in up:
            wait_until(lambda name=name: self.log.grep(f"MCP server {name}: [0-9]+ tool"), 30, f"{name} is up")
        return self

    def wait_adopted(self):
        wait_until(lambda: all(node.wait_status().get("revision") for node in self.nodes), 60, "the files are adopted")

    def stdio_client(self):
        return StdioClient(ERLMCP, "stdio", "--connect", self.url)


def processes(word, lab):
    """Return the PIDs of the lab's upstream processes whose command line contains `word`."""
    found = []
    for pid in filter(str.isdigit, os.listdir("/proc")):
        try:
            with open(f"/proc/{pid}/environ", encoding="utf-8") as environ, \
                    open(f"/proc/{pid}/cmdline", encoding="utf-8") as command:
                if f"LAB={lab.directory}" in environ.read().split("\0") and word in command.read():
                    found.append(int(pid))
        except OSError:
            pass
    return found


class BridgedGateway(Gateway):
    """A gateway cluster with one host per node, so that admin commands work as in production."""

    mode = "bridge"


def rewrite(lab, **servers):
    """Replace the servers file by renaming, as editors do."""
    with open(lab.file + ".new", "w", encoding="utf-8") as file:
        json.dump({"mcpServers": servers}, file)
    os.replace(lab.file + ".new", lab.file)
