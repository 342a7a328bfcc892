"""A write of a client that uses MCP 2026-07-28 runs once when a node fails, behind HAProxy and nginx.

A run of all cases ends by comparing the results with the table in doc/reference/mcp.md, or with
--write by replacing that table.
"""

import pathlib

import pytest

import real_servers
from lab import TOP, WAIT_TIMEOUT_S, wait_until
from outcomes import check
from result_tables import compare_or_write
from sessionless_deployment import CLIENTS, VERSIONS, SessionlessDeployment
from stalls import premise

DOCUMENT = pathlib.Path(TOP, "doc", "reference", "mcp.md")
SHORT_S = 5
OLD_S = 16.5  # the node starts the response to a write after 15 s
NOTE = "It was not run again"
# What a client reports when its stream breaks, and the name of that in the table.
LOSSES = {
    "The outcome is unknown": "Warning",
    "Transport closed": "Error",
    "Request timed out": "Timeout",
}

cells = {}  # for each row of the table, the texts by client, from both load balancers

pytestmark = [
    pytest.mark.default_timeouts,
    pytest.mark.needs("third-party program"),
]


@pytest.fixture(scope="module")
def site():
    with SessionlessDeployment().running() as deployment:
        yield deployment


def record(row, texts):
    """Set a row of the table, given a text for each agent."""
    cells[row] = {
        client: {text for agent, text in texts.items() if isinstance(agent, client)}
        for client in CLIENTS
    }


def check_version(site, row, is_sessionless):
    versions = {
        agent: site.latest_version(type(agent), agent.balancer) for agent in site.agents.values()
    }
    for agent, version in versions.items():
        assert (version == "2026-07-28") == is_sessionless, f"{agent.title} uses {version}"
    record(row, versions)


def finish(calls, outcome):
    """Let calls complete, and check that each has run once and has this outcome."""
    for call in calls:
        call.released.set()
    wait_until(lambda: all(call.result() for call in calls), WAIT_TIMEOUT_S, "all calls end")
    for call in calls:
        print(call)
        check(call.reply(), len(call.executions))
    for call in calls:
        premise(call.outcome() == outcome, call)
    return calls


def hold_calls(site, role):
    """Return the node in this role, and writes that have reported progress and are still running."""
    site.restore()
    owner = site.node_at(finish(site.start_calls(progress=False), "Result")[0].executions[0])
    check_version(site, "Protocol version", is_sessionless=True)
    entry = owner if role == "both" else site.others(owner)[0]
    site.send_requests_to([entry])
    before = site.requests_by_node()
    calls = site.start_calls(progress=True)
    wait_until(lambda: all(call.held for call in calls), WAIT_TIMEOUT_S, "all calls run")
    requests = site.requests_by_node() - before
    site.send_requests_to(site.nodes)
    premise(list(requests) == [entry], f"not all calls entered at {entry}: {requests}")
    for call in calls:
        premise(list(map(site.node_at, call.executions)) == [owner], f"not on {owner}: {call}")
    return owner if role == "owner" else entry, calls


def fail(site, node, fault):
    if fault == "killed":
        node.kill9()
    else:
        site.isolate(node)


def try_again_after_loss(calls):
    """Have each model repeat its call as soon as that has failed. Return what each saw, by agent."""
    seen = {}

    def all_have_failed():
        for call in calls:
            if call.agent not in seen and call.result():
                print(call)
                seen[call.agent] = call.result()
                call.try_again()
        return len(seen) == len(calls)

    wait_until(all_have_failed, WAIT_TIMEOUT_S, "all clients report the loss")
    return seen


def describe_loss(text):
    return next((name for words, name in LOSSES.items() if words in text), text)


@pytest.mark.retry_on_stall
@pytest.mark.parametrize("fault", ["killed", "isolated"])
def test_short_write(site, fault):
    """the load balancer resends a write that has reported progress, and the client notices nothing"""
    entry, calls = hold_calls(site, "entry")
    mark = site.nginx_log.mark()
    fail(site, entry, fault)
    site.pass_time(SHORT_S)
    finish(calls, "Result")
    resent = site.nginx_log.grep(rf"tools/call {site.fabric.address(entry.host)}:\d+ : ", mark)
    premise(len(resent) == len(CLIENTS), f"nginx did not resend all calls: {resent}")
    for call in calls:
        assert NOTE not in call.result()
    record(f"5 s, entry node {fault}", {call.agent: call.outcome() for call in calls})


@pytest.mark.retry_on_stall
@pytest.mark.parametrize(
    "role, fault, outcome",
    [
        ("entry", "killed", "Result"),
        ("entry", "isolated", "Result"),
        ("both", "killed", "Outcome unknown"),
    ],
)
def test_long_write_tried_again(site, role, fault, outcome):
    """a model that repeats a write whose stream broke gets the outcome of the first execution"""
    entry, calls = hold_calls(site, role)
    site.pass_time(OLD_S)
    fail(site, entry, fault)
    seen = try_again_after_loss(calls)
    finish(calls, outcome)
    for call in calls:
        assert NOTE in call.result()
    victim = "entry node" if role == "entry" else "node with both roles"
    record(
        f"Over 15 s, {victim} {fault}",
        {agent: f"{describe_loss(text)}, then {outcome}" for agent, text in seen.items()},
    )


@pytest.mark.retry_on_stall
def test_long_write_loses_owner(site):
    """the open stream reports that the outcome is unknown"""
    owner, calls = hold_calls(site, "owner")
    # An election can fence the entry node for a moment, which would break its streams too.
    if site.leader() == owner:
        successor = site.others(owner)[0]
        successor.admin("cluster", "transfer-leader", successor.name)
    site.pass_time(OLD_S)
    owner.kill9()
    finish(calls, "Outcome unknown")
    record("Over 15 s, owner killed", {call.agent: call.outcome() for call in calls})


def test_fallback_to_sessions(site):
    """clients open a session if the endpoint has an upstream with the default state"""
    site.restore()
    site.configure_upstreams(notes=real_servers.program("@modelcontextprotocol/server-memory"))
    site.wait_listed("notes")
    while site.agents:
        site.agents.popitem()[1].close()
    site.restore()
    for agent in site.agents.values():
        agent.start_turn([("read-graph", {})])
    for agent in site.agents.values():
        wait_until(agent.idle, WAIT_TIMEOUT_S, f"{agent.title} has a result")
        print(agent.title, agent.results[-1])
        assert "entities" in agent.results[-1]
    finish(site.start_calls(progress=True), "Result")
    check_version(site, "Protocol version with a `session` upstream", is_sessionless=False)


def test_table(pytestconfig):
    """the documentation has the table of these results"""
    rows = [
        ["Write in 2026-07-28", *(f"{each.title} {VERSIONS[each.package]}" for each in CLIENTS)],
        *(
            [row, *(" or ".join(sorted(texts[client])) for client in CLIENTS)]
            for row, texts in cells.items()
        ),
    ]
    compare_or_write(pytestconfig, DOCUMENT, rows)
