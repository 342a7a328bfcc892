"""Real clients and Chromium go from a pasted URL to a call on an upstream that needs each user's login."""

import contextlib
import itertools
import re

import pytest

from agents import ClaudeCode, Codex
from client_logins import LOGINS
from lab import THOROUGH, WAIT_TIMEOUT_S, Log, wait_until
from real_providers import Glewlwyd, OidcProvider
from sign_in_deployment import PUBLIC_URL, deploy

URL = PUBLIC_URL + "/mcp"
numbers = itertools.count(1)

pytestmark = pytest.mark.needs("third-party program")


@pytest.fixture(
    scope="module",
    params=[
        pytest.param((OidcProvider, False), id="OidcProvider"),
        pytest.param((OidcProvider, True), id="AuthRouter"),
        pytest.param((Glewlwyd, False), id="Glewlwyd", marks=pytest.mark.thorough),
    ],
)
def site(request):
    with deploy(*request.param) as deployment:
        yield deployment


def call(agent, tool):
    agent.start_turn([(tool, {})])
    wait_until(agent.idle, WAIT_TIMEOUT_S, f"{agent.title} has the result of {tool}")
    return agent.results[-1]


def start(agent):
    agent.start()
    wait_until(
        lambda: agent.tools or agent.process.poll() is not None,
        WAIT_TIMEOUT_S,
        f"{agent.title} starts",
    )
    assert agent.tools, Log(agent.log).text()[-2000:]


@pytest.mark.parametrize(
    "killing",
    [False, True] if THOROUGH else [False],
    ids=lambda killing: "kills" if killing else "calm",
)
@pytest.mark.parametrize("client", LOGINS if THOROUGH else [Codex])
def test_from_url_to_call(site, client, killing):
    """a new user logs in, follows the link in the first result, and calls the upstream as themselves"""
    name = f"colleague{next(numbers)}"
    site.real_provider.add_user(name)
    site.killing = killing
    site.steps.clear()
    with site.person(name) as browse, contextlib.closing(client(site.directory, URL, {})) as agent:
        agent.environment.update(
            NODE_EXTRA_CA_CERTS=site.front.ca_file, CODEX_CA_CERTIFICATE=site.front.ca_file
        )
        LOGINS[client](agent, URL, browse)
        start(agent)
        result = call(agent, "notes-whoami" if agent.find_tool("notes-whoami") else "notes-connect")
        print(result)
        # Claude Code shows an elicitation to the person rather than the model, and only on a terminal.
        links = (
            site.elicited_urls
            if client is ClaudeCode
            else re.findall(re.escape(PUBLIC_URL) + r"/[\w/?=&%-]+", result)
        )
        browse(links[-1])
        if not agent.find_tool("notes-whoami"):
            call(
                agent, "notes-connect"
            )  # as the page says; it lists the tools if the node that began to was killed
            wait_until(
                lambda: any(node.log.grep("MCP server notes: 3 tools") for node in site.nodes),
                WAIT_TIMEOUT_S,
                "tools",
            )
            start(agent)  # not every client follows changes of the list
        assert name in call(agent, "notes-whoami")
    print(len(site.steps), "steps")
