"""The models of the coding agents learn that a server has lost its state."""

import re

import pytest

import real_servers
from agent_deployment import HAPROXY_PORT, Deployment
from agents import CLIENTS
from lab import WAIT_TIMEOUT_S, wait_until

THOUGHT = {"thought": "a", "thoughtNumber": 1, "totalThoughts": 9, "nextThoughtNeeded": True}

pytestmark = [pytest.mark.default_timeouts, pytest.mark.needs("third-party program")]


class ThinkingDeployment(Deployment):
    def configure_upstreams(self, **others):
        super().configure_upstreams(
            thinking=real_servers.program("@modelcontextprotocol/server-sequential-thinking"),
            **others,
        )


def think(agent):
    """Return the length of the server's history, and whether state was lost, as the model sees them."""
    agent.start_turn([("sequentialthinking", THOUGHT)])
    wait_until(agent.idle, WAIT_TIMEOUT_S, f"{agent.title} has a result")
    length = re.search(r"thoughtHistoryLength\D+(\d+)", agent.results[-1])
    assert length, f"{agent.title}: {agent.results[-1]}"
    return int(length[1]), "state was lost" in agent.results[-1]


def test_node_killed():
    """after the node under server-sequential-thinking is killed, each model is told once"""
    with ThinkingDeployment().running() as site:
        owner = site.nodes[0]
        site.wait_in_rotation("sequentialthinking")
        site.send_requests_to([owner])
        for client in CLIENTS:
            agent = site.agents[client] = client(
                site.directory,
                f"http://127.0.0.1:{HAPROXY_PORT}/mcp",
                {"Authorization": f"Bearer {site.key}"},
            ).start()
            wait_until(lambda agent=agent: agent.tools, WAIT_TIMEOUT_S, f"{client.title} starts")
            assert [think(agent), think(agent)] == [(1, False), (2, False)], agent.title
        site.send_requests_to(site.others(owner))
        owner.kill9()
        seen = {agent.title: [think(agent), think(agent)] for agent in site.agents.values()}
        assert seen == {client.title: [(1, True), (2, False)] for client in CLIENTS}
