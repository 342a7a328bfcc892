"""Runs the commands of "Connecting your client" with the real clients, in empty homes.

opencode is not among the installed clients; it is tested if it is in PATH.
"""

import contextlib
import re
import shlex
import shutil

import pytest

import guides
import team
from agents import Agent, ClaudeCode, Codex, CopilotCli, GeminiCli
from client_logins import Terminal, log_in_gemini_cli
from lab import WAIT_TIMEOUT_S, wait_until
from real_providers import OidcProvider
from sign_in_deployment import PUBLIC_URL, deploy

URL = PUBLIC_URL + "/mcp"

pytestmark = pytest.mark.needs("third-party program")


class Opencode(Agent):
    respond = None  # it is never prompted

    def configure(self, _url, _headers):
        return [shutil.which("opencode")], {
            "OPENCODE_DISABLE_MODELS_FETCH": "1",
            "OPENCODE_DISABLE_AUTOUPDATE": "1",
        }


CLIENTS = {
    "claude": ClaudeCode,
    "codex": Codex,
    "gemini": GeminiCli,
    "copilot": CopilotCli,
    **({"opencode": Opencode} if shutil.which("opencode") else {}),
}
CASES = [
    *((program, "Signing in") for program in CLIENTS if program != "copilot"),
    *((program, "Using an API key") for program in CLIENTS),
]


@pytest.fixture(scope="module")
def site():
    with deploy(OidcProvider, **team.SETTINGS) as deployment:
        yield deployment


@pytest.mark.parametrize("program, section", CASES)
def test_commands(site, program, section):
    """the documented commands connect the client"""
    commands = "".join(guides.blocks("guides/connecting.md", "sh", section))
    command = re.search(rf"^{program} .*", commands, re.MULTILINE)[0].replace(
        " erlmcp", " team"
    )  # the agents' name for it
    with contextlib.closing(
        CLIENTS[program](site.directory, "https://unused.invalid", {})
    ) as agent:
        executable = shlex.join(agent.command[: 2 if program == "gemini" else 1])
        agent.write_file(f"bin/{program}", f'#!/bin/sh\nexec {executable} "$@"\n')
        (agent.home / "bin" / program).chmod(0o755)
        agent.environment.update(
            {
                "CODEX_CA_CERTIFICATE"
                if program == "codex"
                else "NODE_EXTRA_CA_CERTS": site.front.ca_file
            },
            URL=URL,
            ERLMCP_KEY=team.create_key(site.nodes[0], "key-holder"),
        )
        with site.person(
            program
        ) if section == "Signing in" else contextlib.nullcontext() as browse:
            with Terminal(agent, "sh", "-c", command) as terminal:
                if browse and program != "gemini":
                    browse(terminal.url())
                terminal.succeed()
            if browse and program == "gemini":
                log_in_gemini_cli(agent, URL, browse)
        site.steps.clear()
        # In Codex and Copilot CLI, `mcp list` does not connect.
        connect = {"codex": agent.command, "copilot": ["sh", "-c", "copilot -p Go."]}.get(
            program, ["sh", "-c", f"{program} mcp list"]
        )
        with Terminal(agent, *connect):
            wait_until(
                lambda: any(step.startswith("POST /mcp 200 initialize") for step in site.steps),
                WAIT_TIMEOUT_S,
                "the client opens a session",
            )
