"""Compares what each client gives its model, with and without the gateway.

Each difference that these tests allow is listed under "What the model receives" in
doc/reference/mcp.md. A client starts once per route, and all tests share the transcript.
"""

import json
import re

import pytest

from agents import PACKAGES
from conversations import DIRECT, FASTMCP, HOME, MERGED, SEPARATE, Site
from recording_agents import CLIENTS, AiSdk, ClaudeCode, Codex, GeminiCli

FASTMCP_CASE = pytest.param(
    "fastmcp",
    marks=pytest.mark.skipif(
        not FASTMCP,
        reason="FastMCP is not installed: add fastmcp to PATH, or set LAB_FASTMCP to the program",
    ),
)
SERVERS = ["everything", "filesystem", "memory", "thinking", FASTMCP_CASE]

# server-everything lists these tools only if its client has the capability.
ROOTS, SAMPLING = "get_roots_list", "trigger_sampling_request"
FORM, URL = "trigger_elicitation_request", "trigger_url_elicitation"
MISSING_TOOLS = {ClaudeCode: {ROOTS, URL}, Codex: {URL}, GeminiCli: {ROOTS}, AiSdk: set()}
EXTRA_TOOLS = {
    ClaudeCode: {SAMPLING},
    Codex: {SAMPLING},
    GeminiCli: {SAMPLING, FORM},
    AiSdk: {SAMPLING, FORM},
}
CLIENTS_WITH_ROOTS = (ClaudeCode, GeminiCli)

# These also differ between two direct conversations: Codex's timings and Claude Code's file names.
VARIABLE_TEXT = re.compile(rf"Wall time: [\d.]+ seconds|{HOME}/\.claude/projects/[\w/-]+")

pytestmark = pytest.mark.needs("third-party program")


@pytest.fixture(scope="module")
def site():
    with Site().running() as running:
        yield running


@pytest.fixture(scope="module", params=CLIENTS)
def client(request):
    return request.param


@pytest.fixture(scope="module")
def transcripts(site, client):
    return {route: site.converse(client, route) for route in (DIRECT, SEPARATE, MERGED)}


@pytest.fixture(params=[SEPARATE, MERGED])
def route(request):
    return request.param


def tools_of(server, client, request):
    """Return a server's definitions in a model request, by their names without prefixes."""
    return {
        match[1].replace("-", "_"): json.dumps({**definition, "name": None})
        for name, definition in client.definitions(request).items()
        if (match := re.fullmatch(rf"mcp_+(?:team_+)?{server}_+(.+)", name))
    }


def without_merged_names(text, server):
    """Restore the names of the server and its tools where a client quotes them."""
    text = text.replace(f"mcp__team__{server}_", f"mcp__{server}__")
    return re.sub(rf"""(?<=['"]){server}_""", "", text).replace(
        "[Resource from team ", f"[Resource from {server} "
    )


@pytest.mark.parametrize("server", SERVERS)
def test_definitions(transcripts, client, route, server):
    """the model starts with the same tools, descriptions and schemas"""
    # The last direct request, because server-everything adds tools after its handshake.
    direct = tools_of(server, client, transcripts[DIRECT].requests[-1])
    proxied = tools_of(server, client, transcripts[route].requests[0])
    missing, extra = (
        (MISSING_TOOLS[client], EXTRA_TOOLS[client]) if server == "everything" else (set(), set())
    )
    if (client, route, server) == (GeminiCli, MERGED, "filesystem"):
        extra = {"write_file"}  # hidden without a prefix, like the client's own tool of that name
    assert direct
    assert (direct.keys() - proxied.keys(), proxied.keys() - direct.keys()) == (missing, extra)
    final = tools_of(server, client, transcripts[route].requests[-1])
    for name in direct.keys() - missing:
        assert direct[name] == proxied[name] == final[name], name


@pytest.mark.parametrize("server", SERVERS)
def test_results(site, transcripts, client, route, server):
    """the model receives the same results and errors"""
    for (call, direct), (_, proxied) in zip(
        transcripts[DIRECT].results, transcripts[route].results, strict=True
    ):
        if call.server != server:
            continue
        assert call.expected in direct, call
        if call.tool == "list-allowed-directories" and client in CLIENTS_WITH_ROOTS:
            direct = direct.replace(HOME, site.directory)
        if route == MERGED:
            proxied = without_merged_names(proxied, server)
        assert VARIABLE_TEXT.sub("", proxied) == VARIABLE_TEXT.sub("", direct), call


def test_binary_content(transcripts, route):
    """the model receives the same PNG and gzip data, which Gemini CLI sends beside the results"""
    direct, proxied = (
        sorted(
            re.findall(
                r"(?:iVBORw0KGgo|H4sIAAAA)[\w+/=]+", json.dumps(transcripts[each].requests[-1])
            )
        )
        for each in (DIRECT, route)
    )
    assert direct and proxied == direct


@pytest.mark.parametrize("server", ["everything", FASTMCP_CASE])
def test_instructions(transcripts, route, server):
    """the model receives the complete instructions"""
    file = PACKAGES / "@modelcontextprotocol/server-everything/dist/docs/instructions.md"
    text = {
        "everything": file.read_text(encoding="utf-8").strip(),
        "fastmcp": "Select a team before you ask for the selected team.",
    }[server]
    for each in (DIRECT, route):
        assert json.dumps(text)[1:-1] in json.dumps(transcripts[each].requests[0]), each
