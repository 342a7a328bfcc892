"""Claude Code, Codex, Gemini CLI and Copilot CLI keep working while nodes fail, restart and reload.

A run of all cases ends by comparing the results with the table in doc/reference/mcp.md, or with
--write by replacing that table.
"""

import contextlib
import pathlib
import signal

import pytest

import real_servers
from agent_deployment import TOOLS, Deployment
from agents import CLIENTS, VERSIONS
from lab import TOP, WAIT_TIMEOUT_S, Log, wait_until
from outcomes import check
from result_tables import compare_or_write
from stalls import premise

DOCUMENT = pathlib.Path(TOP, "doc", "reference", "mcp.md")
HANG_S = 40  # less than Codex's timeout for a call
OLD_S = 16.5  # the node starts the response to a silent call after 15 s
PARTITION_S = 5
VICTIMS = {"entry": "Entry node", "owner": "Owner", "both": "Node with both roles"}

outcomes = {}  # for each row of the table, the outcomes by client and kind of call

pytestmark = [pytest.mark.default_timeouts, pytest.mark.needs("third-party program")]


@pytest.fixture(scope="module")
def site():
    with Deployment().running() as deployment:
        yield deployment


def wait_for_calls(condition, calls):
    with contextlib.suppress(AssertionError):  # the caller reports which calls are missing
        wait_until(
            lambda: all(condition(call) or call.result() is not None for call in calls),
            HANG_S,
            "calls proceed",
        )


def finish(site, calls, mutating="Result"):
    """Let calls complete, and check that they have the expected outcome. Returns them."""
    for call in calls:
        call.released.set()
    wait_for_calls(lambda _: False, calls)
    for call in site.calls.values():
        if call.kind == "mutating":
            check(call.reply(), len(call.executions))
    foreign = [
        str(call)
        for call in calls
        if call.outcome() != "Result" and "completed. Duration" in (call.result() or "")
    ]
    assert not foreign, f"another call's result: {foreign}"
    failed = [
        str(call)
        for call in calls
        if call.outcome() != (mutating if call.kind == "mutating" else "Result")
    ]
    premise(not failed, "\n".join([f"{len(failed)} of {len(calls)} calls failed:", *failed]))
    return calls


def find_owner(site):
    """Make a call from every client, and return the node that executed them."""
    return site.node_at(finish(site, site.start_calls(progress=False))[0].executions[-1])


def hold_calls(site, entry, style):
    """Return calls of all clients that are in flight through entry."""
    site.send_requests_to([entry])
    before = site.requests_by_node()
    calls = site.start_calls(progress=style == "progress")
    wait_for_calls(lambda call: call.held, calls)
    requests = site.requests_by_node() - before
    site.send_requests_to(site.nodes)
    if style == "old":
        site.pass_time(OLD_S)
    premise(
        list(requests) == [entry] and requests[entry] >= len(calls),
        f"not all calls entered at {entry}: {requests}",
    )
    for call in calls:
        premise(call.held and call.result() is None, f"not in flight: {call}")
    return calls


def hold_calls_on_owner(site, choose_entry, style):
    """Return the entry node, the owner, and calls that are in flight through one and run on the other."""
    owner = find_owner(site)
    entry = choose_entry(owner)
    calls = hold_calls(site, entry, style)
    elsewhere = [str(call) for call in calls if list(map(site.node_at, call.executions)) != [owner]]
    premise(not elsewhere, f"not running on {owner}: {elsewhere}")
    return entry, owner, calls


def hold_calls_at_victim(site, role, style):
    entry, owner, calls = hold_calls_on_owner(
        site, lambda node: node if role == "both" else site.others(node)[0], style
    )
    return entry if role == "entry" else owner, calls


def kill(site, role, style):
    victim, calls = hold_calls_at_victim(site, role, style)
    victim.kill9()
    return finish(site, calls, "Result" if role == "entry" else "Outcome unknown")


def partition(site, role, style):
    victim, calls = hold_calls_at_victim(site, role, style)
    owner = site.node_at(calls[0].executions[0])
    mark = victim.log.mark()
    site.isolate(victim)
    site.pass_time(PARTITION_S)
    site.heal()
    premise(victim.log.grep("(?i)fenced", mark), f"{victim} was not fenced")
    if role != "entry":
        return finish(site, calls)
    site.wait_fully_connected()
    moved = [
        str(call)
        for call in finish(site, calls) + finish(site, site.start_calls(progress=False))
        if set(map(site.node_at, call.executions)) != {owner}
    ]
    premise(not moved, f"{victim} rejoined, and the instance left {owner}: {moved}")
    return calls


def rolling_restart(site):
    """Stop each node while it has calls in flight, and keep calling until it serves again."""
    calls = []
    for node in site.nodes:
        _, _, held = hold_calls_on_owner(
            site, lambda _, node=node: node, "silent" if node.host == 2 else "progress"
        )
        mark = node.log.mark()
        node.signal(signal.SIGTERM)
        wait_until(
            lambda node=node, mark=mark: node.log.grep("Draining: waiting", mark),
            WAIT_TIMEOUT_S,
            f"{node} drains",
        )
        calls += finish(site, held) + finish(site, site.start_calls(progress=True))
        assert node.wait_exit() == 0
        node.start()
        calls += finish(site, site.start_calls(progress=True))
        site.restore()
    return calls


def reload(site):
    """Add an upstream with the default state during calls, and call again afterward."""
    _, held = hold_calls_at_victim(site, "owner", "progress")
    name = f"notes{len(site.calls)}"  # new in each attempt
    site.configure_upstreams(**{name: real_servers.program("@modelcontextprotocol/server-memory")})
    wait_until(
        lambda: all(node.log.grep(f"MCP server {name}: [0-9]+ tools") for node in site.nodes),
        WAIT_TIMEOUT_S,
        "all nodes have the new upstream",
    )
    return finish(site, held) + finish(site, site.start_calls(progress=False))


def scenarios():
    """Yield the parameters of test_calls(), in the order of the table's rows."""
    for role, victim in VICTIMS.items():
        for style in ("silent", "progress", "old"):
            yield pytest.param(f"{victim} killed", kill, (role, style), id=f"kill_{role}_{style}")
    for role, victim in VICTIMS.items():
        for style in ("silent", "progress"):
            yield pytest.param(
                f"{victim} isolated for 5 s",
                partition,
                (role, style),
                id=f"partition_{role}_{style}",
            )
    yield pytest.param("Rolling restart", rolling_restart, (), id="rolling_restart")
    yield pytest.param("Upstream added", reload, (), id="reload")


@pytest.mark.retry_on_stall
@pytest.mark.parametrize("row, scenario, arguments", list(scenarios()))
def test_calls(site, row, scenario, arguments):
    """calls that are in flight during the scenario have the expected outcome"""
    site.restore()
    for agent in site.agents.values():
        premise(
            agent.find_tool(TOOLS["mutating"]),
            f"{agent.title} has no tools: {Log(agent.log).text()[-2000:]}",
        )
    for call in scenario(site, *arguments):
        outcomes.setdefault(row, {}).setdefault((type(call.agent), call.kind), set()).add(
            call.outcome()
        )


def describe(results, client):
    read_only, mutating = (" or ".join(sorted(results[client, kind])) for kind in TOOLS)
    return read_only if read_only == mutating else f"{read_only} / {mutating}"


def test_table(site, pytestconfig):
    """the documentation has the table of these results"""
    rows = [
        ["Scenario", *(f"{client.title} {VERSIONS[client.package]}" for client in CLIENTS)],
        ["Protocol version", *map(site.version_used_by, CLIENTS)],
        *(
            [row, *(describe(results, client) for client in CLIENTS)]
            for row, results in outcomes.items()
        ),
    ]
    compare_or_write(pytestconfig, DOCUMENT, rows)
