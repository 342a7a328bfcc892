"""Random but valid settings, servers and rules."""

import hashlib
import json
import os
import pathlib

import certificates
from audit import Audited
from lab import server_path
from sign_in_cluster import SignInCluster

from .mutation import chance, pick, serialize, usually
from .state import SITE, STDERR_PORT, STDIO_PORT, TLS_SITE, USERS
from .upstreams import PROMPT, STABLE_TOOLS

UPSTREAMS = ["guarded", "modern", "both", "legacy", "account", "company", "stdio", "stdio2"]
SHARED_TOKEN = "the-shared-token-of-the-fuzzer"
PROBE_USER = "probe"  # sends nothing until the final check, so that it is within every limit
SETTINGS = {
    # Starved nodes should keep their quorum.
    "DETECTION_MS": 2000,
    "ELECTION_MS": 2000,
    "PEER_IDLE_TIMEOUT_MS": 4000,
    "DRAIN_TIMEOUT": 2,
    "MCP_PARTITION_GRACE": 3,
    "MCP_TOKEN": SHARED_TOKEN,
    "UPSTREAMS_OPTIONAL": "*,@node",
    "UPSTREAM_STARTS_MAX": 8,
    "HTTP_TRUSTED_PROXIES": "127.0.0.0/8",
    "FETCH_ALLOWED_NETWORKS": "127.0.0.0/8,::1/128",
    "ACCOUNT_CLIENT_HOSTS": "localhost",
    "PRINCIPAL_RATE_MAX": 100000,
    "PRINCIPAL_CALLS_MAX": 1000,
}
# A round has few of these, so that most of its requests get past the limits.
RARE_SETTINGS = {
    "PRINCIPAL_RATE_MAX": 20,
    "PRINCIPAL_CALLS_MAX": 6,
    "PRINCIPAL_CONNECTIONS_MAX": 8,
    "PRINCIPAL_STATE_BYTES_MAX": "1M",
    "UPSTREAM_PROCESSES_MAX": 6,
    "SNAPSHOT_THRESHOLD": 500,
    "AUDIT_LOG_FILE_BYTES": "1M",
    "LOG_FORMAT": "json",
    "LOG_LEVEL": "debug",
    "MCP_PREFER_SESSIONS": "false",
}
ARRAY_KEYWORDS = [
    {"contains": {"const": 1.5}, "maxContains": 1, "minItems": 1},
    {
        "prefixItems": [
            {"exclusiveMinimum": 0},
            {"additionalProperties": {"minLength": 1}, "dependentRequired": {"a": ["k"]}},
        ]
    },
    {"if": {"maxItems": 2}, "then": {"not": {"const": []}}, "else": {"oneOf": [{"$ref": "#"}]}},
]
COMMAND_TOOLS = {
    "tools": {
        "echo": {
            "command": [
                "sh",
                "-c",
                'read -r line; printf "%s\\n" "$line" >&2; sleep 0.1; printf %s "$line"',
            ],
            "inputSchema": {"type": "object", "properties": {"progress": {"minimum": 0}}},
            "execution": {"taskSupport": "optional"},
            "asks": True,
            "later": True,
        },
        "probe": {"command": ["echo", "alive"], "inputSchema": {"type": "object"}},
    },
    "prompts": {
        "own": {
            "text": "{{repo}}",
            "arguments": PROMPT["arguments"],
            "completions": {"repo": ["docs"]},
        }
    },
    "resources": {"own://a": {"name": "a", "text": "t"}},
}


def pin(definition):
    text = json.dumps(definition, sort_keys=True, separators=(",", ":"))
    return ["sha256:" + hashlib.sha256(text.encode()).hexdigest()]


def transport(name, is_personal):
    values = {"API_TOKEN": "a-configured-secret"}
    if is_personal and name != "account":
        values["WHO"] = pick("${user:name}", "${user:name}", "${user:secret}")
    if name.startswith("stdio"):
        return {
            "command": server_path("relay_server.sh"),
            "args": [str(STDIO_PORT), str(STDERR_PORT)],
            "env": values,
        }
    if "WHO" in values and chance(0.3):
        values["WHO"] = "${user:jwt}"
    entry = {"url": f"{SITE}/{name}", "headers": values, "forwardHeaders": ["X-Tenant"]}
    if chance(0.7):
        entry["type"] = "sse" if name == "legacy" else "http"
    if name == "account":
        del entry["headers"]
        entry["oauth"] = pick(
            {}, {"scope": "a"}, {"issuer": SITE, "clientId": "c", "clientSecret": "s"}
        )
    elif name == "company":
        entry["url"] = f"{usually(SITE, TLS_SITE)}/{name}"
        entry["oauth"] = {"tokenUrl": SITE + "/oauth/token", "clientId": "c", "clientSecret": "s"}
    return entry


def server(name):
    is_personal = name == "account" or chance(0.6)
    entry = transport(name, is_personal)
    entry["state"] = pick(*["user"] * 4, "session") if is_personal else pick("shared", "cluster")
    entry.update(
        timeout=pick(3, 6), idleTimeout=usually(30, 2), startupWait=1, trustHints=chance(0.8)
    )
    entry["forwardRoots"] = is_personal and chance(0.7)
    if name == "guarded" or chance(0.2):
        entry["policy"] = {"url": SITE + "/policy", "results": chance(0.7), "timeout": 3}
    if chance(0.3):
        entry["pins"] = {
            "enforce": chance(0.5),
            "tools": {tool["name"]: pin(tool) for tool in STABLE_TOOLS},
        }
    if chance(0.2):
        entry.update(disabledTools=["app?"], resources=["!doc://a0"], readOnly=["odd*"])
    return entry


def servers_file(servers):
    chosen = {name: {"tools": ["*"], "prompts": ["*"], "resources": ["*"]} for name in servers}
    chosen[pick(*servers)]["overrides"] = {"odd": {"name": "renamed", "description": "d"}}
    return {"mcpServers": servers, "toolSets": {"set": {"upstreams": chosen}}}


def rules_file():
    items = {
        "anyOf": [
            {"type": "number", "maximum": 9, "multipleOf": 0.5},
            {"type": "object", "maxProperties": 2},
        ]
    }
    arguments = {
        "properties": {
            "repo": pick({"pattern": "^do.s$"}, {"pattern": "^\\S+$"}, {"enum": ["docs"]}),
            "n": {"uniqueItems": True, "items": items, **pick(*ARRAY_KEYWORDS)},
        },
        "required": ["repo"],
    }
    most = {"users": ["*"], "upstreams": ["*", "!" + pick(*UPSTREAMS)]}
    return {
        "rules": [
            {"users": [PROBE_USER, *USERS[:2]], "upstreams": ["*", "@node"], "operator": True},
            {"token": True, "groups": ["ops"], "upstreams": ["*"]},
            {**most, "prompts": ["*"], "resources": ["*", "!doc://linked"]},
            {**most, "tools": ["*"], "arguments": arguments},
        ]
    }


class Cluster(Audited, SignInCluster):
    """Users sign in with "keys" or at a "provider". With "jwt", that also issues access tokens."""

    def __init__(self, n_nodes, sign_in):
        super().__init__(n_nodes, provider=False)
        self.enable_audit()
        authority = certificates.Authority(os.path.join(self.directory, "tls"))
        self.site_certificate = authority.issue("localhost")
        self.servers = {name: server(name) for name in UPSTREAMS}
        self.rare_settings = {name: value for name, value in RARE_SETTINGS.items() if chance(0.1)}
        settings = SETTINGS | self.rare_settings
        settings["MCP_SERVERS_FILE"] = self.save("servers", servers_file(self.servers))
        settings["MCP_RULES_FILE"] = self.save("rules", rules_file())
        settings["MCP_TOOLS_FILE"] = self.save("tools", COMMAND_TOOLS)
        if sign_in != "keys":
            self.use_provider(SITE)
        if sign_in == "jwt":
            settings.update(
                OAUTH_ISSUER=SITE,
                OAUTH_RESOURCE=self.public_url + "/mcp",
                OAUTH_USER_CLAIM="email",
                OAUTH_REQUIRED_SCOPES="mcp",
            )
        self.settings.update({"ERLMCP_" + name: str(value) for name, value in settings.items()})
        self.settings["SSL_CERT_FILE"] = authority.ca_file
        if chance(0.5):
            self.settings["OTEL_EXPORTER_OTLP_ENDPOINT"] = SITE
            self.settings["OTEL_EXPORTER_OTLP_PROTOCOL"] = pick("http/json", "http/protobuf")

    def save(self, name, document):
        path = pathlib.Path(self.directory, name + ".json")
        path.write_bytes(serialize(document))
        return str(path)
