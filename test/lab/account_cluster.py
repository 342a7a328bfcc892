"""A cluster on which alice has something in every section of the account page."""

import json
import os
import sys

import team
from audit import Audited
from catalog import upstream
from fabric import enter_namespace
from lab import server_path
from oauth_servers import ProtectedUpstream
from sign_in_cluster import SignInCluster

RULES = [
    {"groups": ["dev"], "upstreams": ["git", "tracker", "notes"], "tools": ["*", "!force_push"]},
    {"users": ["bob"], "upstreams": ["payroll"]},
    {"users": ["olga"], "operator": True},
]
TOOL_SETS = {
    "review": {
        "upstreams": {
            "git": {"tools": ["log", "force_push"], "overrides": {"log": {"name": "history"}}}
        }
    },
    "finance": {"upstreams": {"payroll": {}}},
}


def tool(name, description):
    return {"name": name, "description": description, "inputSchema": {"type": "object"}}


class AccountCluster(Audited, SignInCluster):
    """Users sign in with the API keys in `keys`. `tracker` asks for a token, and `notes` for a login."""

    def __init__(self, n_nodes, tracker=None, **options):
        servers = {
            "git": upstream(
                "git",
                [
                    tool("log", "Show the <b>history</b> of a file."),
                    tool("force_push", "Overwrite a branch."),
                    tool("search", "Find code in any repository."),
                ],
                {"state": "user"},
            ),
            "payroll": upstream("payroll", ["salaries"], {"state": "cluster"}),
            "tracker": {
                "command": sys.executable,
                "args": ["-BS", server_path("env_server.py")],
                "state": "user",
                "env": {"TOKEN": "${user:secret}", "WHO": "${user:name}"},
                **(tracker or {}),
            },
        }
        super().__init__(n_nodes, provider=False, **options, **servers)
        notes = self.resources.enter_context(self.open_protected_upstream())
        servers["notes"] = {
            "url": notes.url,
            "title": "Team notes",
            "description": "Meeting notes and design documents.",
        }
        self.sites.append(notes.issuer)
        self.settings["ERLMCP_MCP_RULES_FILE"] = os.path.join(self.directory, "rules.json")
        for path, content in (
            (self.settings["ERLMCP_MCP_RULES_FILE"], {"rules": RULES}),
            (self.file, {"mcpServers": servers, "toolSets": TOOL_SETS}),
        ):
            with open(path, "w", encoding="utf-8") as file:
                json.dump(content, file)
        self.keys = {}

    def open_protected_upstream(self):
        if not self.fabric.can_partition:
            return ProtectedUpstream()
        with open("/proc/self/ns/net", "rb") as home:
            enter_namespace(os.path.join("/run/netns", self.fabric.namespace(self.nodes[0].host)))
            try:
                return ProtectedUpstream()
            finally:
                enter_namespace(f"/proc/self/fd/{home.fileno()}")

    def serve(self):
        self.enable_audit()
        super().serve("git", "payroll", "notes")
        self.keys = {
            "alice": team.create_key(self.nodes[0], "alice", groups="dev,on-call", expires="90d"),
            "bob": team.create_key(self.nodes[0], "bob"),
        }
        return self

    def client(self, user, node=0):
        return team.User(self.nodes[node], user, self.keys[user])
