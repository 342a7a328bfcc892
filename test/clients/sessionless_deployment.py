"""Clients that prefer MCP 2026-07-28, behind both HAProxy and nginx, in front of the same nodes."""

import contextlib
import itertools
import json
import os
import pathlib

import agents
import balancers
import mcp
from agent_deployment import HAPROXY_PORT, Deployment
from lab import Log

PORTS = {"HAProxy": HAPROXY_PORT, "nginx": balancers.BALANCER_PORT}
SDK = pathlib.Path(mcp.CLIENTS)
VERSIONS = {
    **json.loads((SDK / "package.json").read_text(encoding="utf-8"))["dependencies"],
    **agents.VERSIONS,
}


class Codex(agents.Codex):
    def configure(self, url, headers):
        command, variables = super().configure(url, headers)
        return [*command, "--enable", "mcp_2026_07_28"], variables


class TypeScriptSdk(agents.Agent):
    title, package = "TypeScript SDK", "@modelcontextprotocol/client"

    def configure(self, url, headers):
        return [mcp.NODE, str(SDK / "agent.mjs"), self.model.url, url, json.dumps(headers)], {}

    def respond(self, _peer, _path, request):
        calls = self.next_calls(request["tools"], request["results"])
        return "application/json", json.dumps(
            [{"name": name, "arguments": arguments} for _, name, arguments in calls]
        )


CLIENTS = [agents.ClaudeCode, Codex, TypeScriptSdk]


class SessionlessDeployment(Deployment):
    """Each client runs twice, once per load balancer, and makes only mutating calls."""

    def __init__(self):
        super().__init__()
        self.settings.update(mcp.OFFER_SESSIONLESS)
        os.chmod(self.directory, 0o711)  # nginx's worker looks for entry_file() as another user
        self.nginx_log = Log(f"{self.directory}/nginx-requests.log")

    @contextlib.contextmanager
    def running(self):
        with super().running(), balancers.balanced(self, "nginx", edit=self.edit_nginx):
            yield self

    def configure_haproxy(self):
        """Log the protocol version of every request, because there may be no `initialize`."""
        path = pathlib.Path(super().configure_haproxy())
        text = path.read_text(encoding="utf-8").replace(
            "req.body,json_query('$.params.protocolVersion')", "req.hdr(MCP-Protocol-Version)"
        )
        path.write_text(text, encoding="utf-8")
        return str(path)

    def entry_file(self, node):
        return pathlib.Path(self.directory, f"entry{node.host}")

    def edit_nginx(self, text):
        """Add a log of requests, and send the first attempt to a node whose entry_file() exists."""
        log = (
            "log_format requests '{$http_test_client|$http_mcp_protocol_version} "
            "$http_mcp_method $upstream_addr';"
            f"access_log {self.nginx_log.path} requests;"
        )
        choice = "set $entry nodes;" + "".join(
            f"if (-f {self.entry_file(node)}) {{ set $entry node{node.host}; }}"
            for node in self.nodes
        )
        return (
            text.replace("access_log off;", log)
            .replace("location / {", choice + "location / {")
            .replace("proxy_pass http://nodes;", "proxy_pass http://$entry;", 1)
        )

    def send_requests_to(self, nodes):
        """nginx can prefer only one node. For any other list, it uses all of them."""
        super().send_requests_to(nodes)
        for node in self.nodes:
            self.entry_file(node).unlink(missing_ok=True)
        if len(nodes) == 1:
            self.entry_file(nodes[0]).touch()

    def latest_version(self, client, balancer):
        """Return the protocol version of the client's latest completed request."""
        log = self.nginx_log if balancer == "nginx" else self.proxy_log
        return log.grep(rf"{client.__name__}\|20")[-1].partition("|")[2].partition("}")[0]

    def agent_keys(self):
        return [(route, "mutating") for route in itertools.product(CLIENTS, PORTS)]

    def new_agent(self, route):
        client, balancer = route
        agent = super().new_agent(client, PORTS[balancer])
        agent.balancer = balancer
        agent.title += f" behind {balancer}"
        return agent
