"""Agents that connect to several servers and record every request to their model."""

import json
import shutil

import agents
from mcp import NODE

STARTUP_TIMEOUT_S = 120


class Recording(agents.Agent):
    """`servers` has the form of `mcpServers`. Subclasses write it to the client's configuration.

    Their `definitions(request)` returns the MCP tools in a model request, by the client's name for each.
    """

    def __init__(self, directory, servers):
        self.requests = []
        super().__init__(directory, "", {})
        self.model.respond = self.record
        self.use_servers(servers)

    def record(self, peer, path, request):
        if request.get("tools") and "count_tokens" not in path:
            self.requests.append(request)
        return self.respond(peer, path, request)

    def find_tool(self, suffix):
        """Ignore the client's own tools, some of which have the names of the filesystem server's."""
        return next(
            (
                name
                for name in self.tools
                if name.startswith("mcp_") and name.replace("_", "-").endswith(suffix)
            ),
            None,
        )

    def use_servers(self, servers):
        self.write_file("mcp.json", json.dumps({"mcpServers": servers}))

    @staticmethod
    def definitions(request):
        return {tool["name"]: tool for tool in request["tools"] if tool["name"].startswith("mcp_")}


class ClaudeCode(Recording, agents.ClaudeCode):
    def use_servers(self, servers):
        super().use_servers(servers)
        self.command += [f"mcp__{name}" for name in servers]  # continues --allowedTools
        self.environment["MCP_TIMEOUT"] = str(STARTUP_TIMEOUT_S * 1000)


class Codex(Recording, agents.Codex):
    def use_servers(self, servers):
        lines = [
            (self.home / ".codex/config.toml")
            .read_text(encoding="utf-8")
            .partition("[mcp_servers.")[0]
        ]
        for name, entry in servers.items():
            lines += [
                f"[mcp_servers.{name}]",
                "required = true",
                'default_tools_approval_mode = "approve"',
                f"startup_timeout_sec = {STARTUP_TIMEOUT_S}",
                *(
                    f"{key} = {json.dumps(entry[key])}"
                    for key in ("url", "command", "args")
                    if key in entry
                ),
                *(
                    f"env.{key} = {json.dumps(value)}"
                    for key, value in entry.get("env", {}).items()
                ),
            ]
        self.write_file(".codex/config.toml", "\n".join(lines))

    @staticmethod
    def definitions(request):
        return {
            f"{group['name']}_{tool['name']}": tool
            for group in request["tools"]
            for tool in group.get("tools", [])
            if group["name"].startswith("mcp_")
        }


class GeminiCli(Recording, agents.GeminiCli):
    def use_servers(self, servers):
        settings = json.loads((self.home / ".gemini/settings.json").read_text(encoding="utf-8"))
        settings["mcpServers"] = {name: {**entry, "trust": True} for name, entry in servers.items()}
        self.write_file(".gemini/settings.json", json.dumps(settings))

    @staticmethod
    def definitions(request):
        return Recording.definitions(
            {
                "tools": [
                    tool for group in request["tools"] for tool in group["functionDeclarations"]
                ]
            }
        )


class CopilotCli(Recording, agents.CopilotCli):
    """Allows only a server named "team", and has no `definitions`, so it is not in CLIENTS."""

    find_tool = agents.Agent.find_tool  # its names for MCP tools do not start with "mcp_"


class AiSdk(Recording):
    """Pinned to a version that ignores SSE events without an `event` line."""

    title, package = "AI SDK", "@ai-sdk/mcp"

    def configure(self, _url, _headers):
        project = self.home.with_suffix(".project")
        project.mkdir()
        (project / "node_modules").symlink_to(agents.PACKAGES)
        return [NODE, shutil.copy(agents.HERE / "ai_sdk_agent.mjs", project), self.model.url], {}

    def respond(self, _peer, _path, request):
        results = sorted(
            (
                part
                for message in request["prompt"]
                if message["role"] == "tool"
                for part in message["content"]
            ),
            key=lambda part: part["toolCallId"],
        )
        calls = self.next_calls(
            [tool["name"] for tool in request["tools"]], [part["output"] for part in results]
        )
        return "application/json", json.dumps(
            [
                {
                    "type": "tool-call",
                    "toolCallId": call,
                    "toolName": name,
                    "input": json.dumps(arguments),
                }
                for call, name, arguments in calls
            ]
        )


CLIENTS = [ClaudeCode, Codex, GeminiCli, AiSdk]
