"""Claude Code, Codex, Gemini CLI and Copilot CLI, each driven by a scripted model on loopback.

The model does not respond until the test supplies the tool calls of its next turn, so one client
process lives through all scenarios. Start an agent only in a network namespace.
"""

import contextlib
import http.server
import json
import os
import pathlib
import signal
import subprocess
import tempfile
import threading

import fabric
from mcp import NODE

HERE = pathlib.Path(__file__).resolve().parent
PACKAGES = HERE / "node_modules"
VERSIONS = json.loads((HERE / "package.json").read_text(encoding="utf-8"))["dependencies"]


class Handler(http.server.BaseHTTPRequestHandler):
    """Passes each request to the server's `respond`, which returns a content type and a body."""

    def do_GET(self):
        body = self.rfile.read(int(self.headers.get("Content-Length", 0)))
        kind, text = self.server.respond(
            self.client_address[0], self.path, json.loads(body or "{}")
        )
        with contextlib.suppress(OSError):  # the peer may have been killed
            self.send_response(200)
            self.send_header("Content-Type", kind)
            self.send_header("Content-Length", str(len(text.encode())))
            self.end_headers()
            self.wfile.write(text.encode())

    do_POST = do_HEAD = do_GET

    def log_message(self, *_):
        pass


class Server(http.server.ThreadingHTTPServer):
    request_queue_size = 64

    def __init__(self, address, respond):
        super().__init__((address, 0), Handler)
        self.respond = respond
        self.url = f"http://{address}:{self.server_port}"
        threading.Thread(target=self.serve_forever, daemon=True).start()


def named_events(*events):
    return "text/event-stream", "".join(
        f"event: {event['type']}\ndata: {json.dumps(event)}\n\n" for event in events
    )


def kill_group(process):
    with contextlib.suppress(ProcessLookupError):
        os.killpg(process.pid, signal.SIGKILL)
    process.wait()


class Agent:
    """A client process and its model. Subclasses supply the command line and the model's API."""

    title = package = ""

    def __init__(self, directory, url, headers):
        self.home = pathlib.Path(tempfile.mkdtemp(prefix="home-", dir=directory))
        self.log = self.home.with_suffix(".log")
        self.changed = threading.Condition()
        self.calls = []
        self.results = []  # what the model has received for each call
        self.tools = []
        self.model = Server("127.0.0.1", self.respond)
        self.command, variables = self.configure(url, headers)
        self.environment = {
            "HOME": str(self.home),
            "TMPDIR": str(self.home),
            "PATH": f"{os.path.dirname(NODE)}:/usr/bin:/bin",
            "LANG": "C.UTF-8",
            **variables,
        }
        self.process = None

    def start(self):
        """Start the client, or restart it with a new conversation, and return self."""
        if self.process:
            kill_group(self.process)
        self.calls, self.results, self.tools = [], [], []
        with open(self.log, "ab") as log:
            self.process = subprocess.Popen(
                self.command,
                cwd=self.home,
                stdin=subprocess.DEVNULL,
                stdout=log,
                stderr=log,
                start_new_session=True,
                env=self.environment,
                preexec_fn=fabric.die_with_parent,
            )
        return self

    def write_file(self, name, text):
        (self.home / name).parent.mkdir(exist_ok=True)
        (self.home / name).write_text(text, encoding="utf-8")

    def next_calls(self, tools, results):
        """Record a model request and wait for the calls that follow it: (ID, full name, arguments)."""
        with self.changed:
            self.tools = tools
            self.results += map(json.dumps, results[len(self.results) :])
            self.changed.wait_for(lambda: len(self.calls) > len(results))
            return [
                (f"call_{number:05}", self.find_tool(suffix), arguments)
                for number, (suffix, arguments) in enumerate(self.calls)
                if number >= len(results)
            ]

    def find_tool(self, suffix):
        """Return the client's name for a tool, or None. Clients add prefixes and replace hyphens."""
        return next((name for name in self.tools if name.replace("_", "-").endswith(suffix)), None)

    def start_turn(self, calls):
        """Have the model request these calls, each a tool and its arguments, at once."""
        with self.changed:
            self.calls += calls
            self.changed.notify_all()

    def idle(self):
        return len(self.results) == len(self.calls)

    def close(self):
        if self.process:
            kill_group(self.process)
        self.model.shutdown()
        self.model.server_close()


def native(pattern):
    """Return the executable that the package's launcher would run."""
    return str(min(PACKAGES.glob(pattern)))


class ClaudeCode(Agent):
    title, package = "Claude Code", "@anthropic-ai/claude-code"

    def configure(self, url, headers):
        self.write_file(
            "mcp.json",
            json.dumps({"mcpServers": {"team": {"type": "http", "url": url, "headers": headers}}}),
        )
        return (
            [
                native("@anthropic-ai/claude-code-linux-*/claude"),
                "-p",
                "Go.",
                "--mcp-config",
                "mcp.json",
                "--strict-mcp-config",
                "--allowedTools",
                "mcp__team",
            ],
            {
                "ANTHROPIC_BASE_URL": self.model.url,
                "ANTHROPIC_API_KEY": "unused",
                "ENABLE_TOOL_SEARCH": "false",
                "CLAUDE_CODE_DISABLE_NONESSENTIAL_TRAFFIC": "1",
            },
        )

    def respond(self, _peer, path, request):
        if "count_tokens" in path or not request.get("tools"):
            return "application/json", '{"input_tokens": 1}'
        blocks = [
            block
            for message in request["messages"]
            if isinstance(message["content"], list)
            for block in message["content"]
        ]
        results = sorted(
            (block for block in blocks if block["type"] == "tool_result"),
            key=lambda block: block["tool_use_id"],
        )
        calls = self.next_calls(
            [tool["name"] for tool in request["tools"]], [block["content"] for block in results]
        )
        usage = {"input_tokens": 1, "output_tokens": 1}
        return named_events(
            {
                "type": "message_start",
                "message": {
                    "id": f"msg_{len(results)}",
                    "type": "message",
                    "role": "assistant",
                    "model": request["model"],
                    "content": [],
                    "usage": usage,
                },
            },
            *(
                {"index": index, **event}
                for index, (call, name, arguments) in enumerate(calls)
                for event in (
                    {
                        "type": "content_block_start",
                        "content_block": {
                            "type": "tool_use",
                            "id": call,
                            "name": name,
                            "input": {},
                        },
                    },
                    {
                        "type": "content_block_delta",
                        "delta": {
                            "type": "input_json_delta",
                            "partial_json": json.dumps(arguments),
                        },
                    },
                    {"type": "content_block_stop"},
                )
            ),
            {"type": "message_delta", "delta": {"stop_reason": "tool_use"}, "usage": usage},
            {"type": "message_stop"},
        )


class Codex(Agent):
    title, package = "Codex", "@openai/codex"

    def configure(self, url, headers):
        self.write_file(
            ".codex/config.toml",
            "\n".join(
                [
                    'model = "scripted"',
                    'model_provider = "scripted"',
                    "[model_providers.scripted]",
                    'name = "scripted"',
                    f'base_url = "{self.model.url}"',
                    'wire_api = "responses"',
                    "[mcp_servers.team]",
                    f'url = "{url}"',
                    "required = true",
                    'default_tools_approval_mode = "approve"',
                    "[mcp_servers.team.http_headers]",
                    *(f'{name} = "{value}"' for name, value in headers.items()),
                    "",
                ]
            ),
        )
        return [
            native("@openai/codex-linux-*/vendor/*/bin/codex"),
            "exec",
            "--skip-git-repo-check",
            "Go.",
        ], {}

    def respond(self, _peer, _path, request):
        if not request.get("tools"):
            return "application/json", "{}"
        tools = [
            f"{group['name']} {tool['name']}"
            for group in request["tools"]
            for tool in group.get("tools", [])
        ]
        results = sorted(
            (item for item in request["input"] if item.get("type") == "function_call_output"),
            key=lambda item: item["call_id"],
        )
        response = {"id": f"resp_{len(results)}"}
        return named_events(
            {"type": "response.created", "response": response},
            *(
                {
                    "type": "response.output_item.done",
                    "item": {
                        "type": "function_call",
                        "call_id": call,
                        "namespace": name.split()[0],
                        "name": name.split()[1],
                        "arguments": json.dumps(arguments),
                    },
                }
                for call, name, arguments in self.next_calls(
                    tools, [item["output"] for item in results]
                )
            ),
            {"type": "response.completed", "response": response},
        )


class GeminiCli(Agent):
    title, package = "Gemini CLI", "@google/gemini-cli"

    def configure(self, url, headers):
        self.write_file(
            ".gemini/settings.json",
            json.dumps(
                {
                    "mcpServers": {
                        "team": {"type": "http", "url": url, "headers": headers, "trust": True}
                    },
                    "security": {"auth": {"selectedType": "gemini-api-key"}},
                    "model": {"disableLoopDetection": True},
                    "privacy": {"usageStatisticsEnabled": False},
                }
            ),
        )
        return (
            [
                NODE,
                str(PACKAGES / self.package / "bundle" / "gemini.js"),
                "-m",
                "gemini-2.5-flash",
                "-p",
                "Go.",
            ],
            {
                "GOOGLE_GEMINI_BASE_URL": self.model.url,
                "GEMINI_API_KEY": "unused",
                "GEMINI_CLI_TRUST_WORKSPACE": "true",
                "GEMINI_CLI_NO_RELAUNCH": "true",
            },
        )

    def respond(self, _peer, path, request):
        if "streamGenerateContent" not in path:
            return "application/json", '{"totalTokens": 1}'
        parts = [part for content in request["contents"] for part in content["parts"]]
        calls = self.next_calls(
            [tool["name"] for group in request["tools"] for tool in group["functionDeclarations"]],
            [part["functionResponse"]["response"] for part in parts if "functionResponse" in part],
        )
        content = {
            "role": "model",
            "parts": [
                {"functionCall": {"name": name, "args": arguments}} for _, name, arguments in calls
            ],
        }
        return (
            "text/event-stream",
            f"data: {json.dumps({'candidates': [{'content': content, 'finishReason': 'STOP'}]})}\n\n",
        )


class CopilotCli(Agent):
    title, package = "Copilot CLI", "@github/copilot"

    def configure(self, url, headers):
        server = {"type": "http", "url": url, "headers": headers, "tools": ["*"]}
        self.write_file("mcp.json", json.dumps({"mcpServers": {"team": server}}))
        return (
            [
                native("@github/copilot-linux-*/copilot"),
                "-p",
                "Go.",
                "--additional-mcp-config",
                "@mcp.json",
                "--allow-tool=team",
                "--stream=off",
            ],
            {
                "COPILOT_OFFLINE": "true",
                "COPILOT_PROVIDER_BASE_URL": self.model.url,
                "COPILOT_MODEL": "scripted",
            },
        )

    def respond(self, _peer, _path, request):
        if not request.get("tools"):
            return "application/json", "{}"
        results = sorted(
            (message for message in request["messages"] if message["role"] == "tool"),
            key=lambda message: message["tool_call_id"],
        )
        calls = self.next_calls(
            [tool["function"]["name"] for tool in request["tools"]],
            [message["content"] for message in results],
        )
        tool_calls = [
            {
                "id": call,
                "type": "function",
                "function": {"name": name, "arguments": json.dumps(arguments)},
            }
            for call, name, arguments in calls
        ]
        message = {"role": "assistant", "content": None, "tool_calls": tool_calls}
        return "application/json", json.dumps(
            {
                "id": f"completion_{len(results)}",
                "object": "chat.completion",
                "created": 0,
                "model": request["model"],
                "choices": [{"index": 0, "message": message, "finish_reason": "tool_calls"}],
            }
        )


CLIENTS = [ClaudeCode, Codex, GeminiCli, CopilotCli]
