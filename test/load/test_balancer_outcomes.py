"""No response denies a call that ran, behind HAProxy, nginx or the stdio bridge; first attempts keep their errors."""

import asyncio
import contextlib
import itertools
import json
import pathlib
import re
import threading
import types
from concurrent.futures import ThreadPoolExecutor

import pytest

import balancers
import outcomes
import team
from balancer import copy
from gateway import apply_edit
from host import OLD_FORMATS, previous_tree
from lab import WAIT_TIMEOUT_S, wait_until
from mcp import PORT
from outcomes import Reply
from stdio_client import StdioClient
from tagged import TaggedCluster, stdio

CALLS_MAX = 3
VERSION = "2025-06-18"
UNKNOWN = "Outcome unknown: "
NUMBERS = itertools.count()
both_balancers = pytest.mark.parametrize("name", ["haproxy", "nginx"])


class Relay:
    """Stands between a load balancer and the nodes, so that a test can choose the entry node and lose it."""

    fabric = types.SimpleNamespace(address=lambda host: f"127.0.0.1{host}")

    def __init__(self, lab):
        self.lab, self.directory, self.nodes = lab, lab.directory, lab.nodes
        self.entry = lab.nodes[1]
        self.writers = []
        self.sent = bytearray()
        self.loses_responses = (
            True  # of gated calls at the first entry node, so that those are resent
        )
        self.loop = asyncio.new_event_loop()
        self.server = self.loop.run_until_complete(
            asyncio.start_server(
                self.serve, [self.fabric.address(node.host) for node in self.nodes], PORT
            )
        )
        threading.Thread(target=self.loop.run_forever, daemon=True).start()

    async def serve(self, reader, writer):
        def on_request(data):
            self.sent += data
            if not self.server.is_serving():
                writer.transport.abort()
            if b'"gate"' in data and self.entry is self.nodes[1] and self.loses_responses:
                node_writer.transport.pause_reading()
                self.writers.append(writer)

        with contextlib.suppress(OSError), contextlib.closing(writer):
            node_reader, node_writer = await asyncio.open_connection(
                self.lab.fabric.address(self.entry.host), PORT
            )
            await asyncio.gather(
                copy(reader, node_writer, on_request), copy(node_reader, writer, lambda _: None)
            )

    def lose_entry(self, for_good=False):
        """Break the connections of those calls. New connections go to the first node, or are refused."""

        async def cut():
            self.entry = self.nodes[0]
            if for_good:
                self.server.close()
            while self.writers:
                self.writers.pop().transport.abort()

        asyncio.run_coroutine_threadsafe(cut(), self.loop).result()

    def close(self):
        self.lose_entry(for_good=True)


class Caller(team.User):
    """A new user, whose session's instance is on the first node. Only write() uses the load balancer."""

    def __init__(self, lab):
        super().__init__(lab.nodes[0], f"user{next(NUMBERS)}", groups="dev")
        self.lab, self.tags = lab, []
        self.initialize(VERSION).call("read", tag="warm")

    def write(self, tag="unused", tool="write", headers=None, **arguments):
        message = self.message("tools/call", name=tool, arguments={"tag": tag, **arguments}) | {
            "id": tag
        }
        connection = self.lab.connect("127.0.0.1", balancers.BALANCER_PORT)
        connection.request("POST", "/mcp", json.dumps(message), self.headers | (headers or {}))
        response = connection.getresponse()
        return Reply.from_http(response.status, response.read(), tag)

    def begin(self, send=None):
        """Start a call, and return its future once it has taken effect."""
        tag = f"{self.name}.{len(self.tags)}"
        self.tags.append(tag)
        future = ThreadPoolExecutor(1).submit(send or self.write, tag=tag, gate=True)
        wait_until(lambda: tag in self.lab.effects(), WAIT_TIMEOUT_S, f"{tag} runs")
        return future

    def release(self):
        for tag in self.tags:
            self.lab.open_gate(types.SimpleNamespace(tag=tag))

    def check_ran_once(self):
        assert [tag for tag in self.lab.effects() if tag in self.tags] == self.tags

    def wait_everywhere(self, condition):
        for self.node in reversed(self.lab.nodes):
            wait_until(condition, WAIT_TIMEOUT_S, "the change reaches every node")


def allow(lab, *tools):
    path = pathlib.Path(lab.directory, "rules.json")
    path.write_text(
        json.dumps({"rules": [{"groups": ["dev"], "upstreams": ["*"], "tools": tools}]})
    )
    apply_edit(lab.nodes, "rules", str(path))
    return str(path)


@pytest.fixture(scope="module")
def lab():
    with TaggedCluster(up=stdio("session", prefix="")) as lab, lab.on_bridge():
        lab.settings.update(
            ERLMCP_PRINCIPAL_CALLS_MAX=str(CALLS_MAX),
            ERLMCP_MCP_RULES_FILE=allow(lab, "*"),
        )
        yield lab.ready()


@contextlib.contextmanager
def behind(lab, name, **options):
    with contextlib.closing(Relay(lab)) as relay, balancers.balanced(
        relay, name, edit=balancers.patient, **options
    ):
        yield relay


@contextlib.contextmanager
def rule_withdrawn(caller):
    def may_write():
        return any(
            tool["name"] == "write" for tool in caller.request("tools/list")["result"]["tools"]
        )

    allow(caller.lab, "read")
    try:
        caller.wait_everywhere(lambda: not may_write())
        yield 200
    finally:
        allow(caller.lab, "*")
        caller.wait_everywhere(may_write)


@contextlib.contextmanager
def session_deleted(caller):
    caller.send("DELETE").read()
    caller.wait_everywhere(lambda: caller.post("ping").status == 404)
    yield 404


@contextlib.contextmanager
def user_blocked(caller):
    caller.node.admin("user", "block", caller.name)
    caller.wait_everywhere(lambda: caller.post("ping").status == 403)
    yield 403


@contextlib.contextmanager
def key_revoked(caller):
    caller.node.admin("key", "revoke", caller.key)
    caller.wait_everywhere(lambda: caller.post("ping").status == 401)
    yield 401


CHANGES = [key_revoked, user_blocked, session_deleted, rule_withdrawn]


@both_balancers
def test_resends_do_not_count_against_themselves(lab, name):
    """calls that fill the user's limit get their results after their entry node is killed"""
    caller = Caller(lab)
    with behind(lab, name) as relay:
        calls = [caller.begin() for _ in range(CALLS_MAX)]
        # A health check that reached the dead node would start the resends, which would find it too.
        relay.entry = lab.nodes[0]
        lab.nodes[1].kill9()
        try:
            relay.lose_entry()
            wait_until(
                lambda: relay.sent.count(b'"gate"') >= 2 * CALLS_MAX,
                WAIT_TIMEOUT_S,
                "the calls are resent",
            )
        finally:
            lab.nodes[1].start()
            lab.wait_ready()
        caller.release()
        assert [call.result().text.split()[0] for call in calls] == caller.tags
    caller.check_ran_once()


@both_balancers
@pytest.mark.parametrize("change", CHANGES)
def test_rejected_resend(lab, name, change):
    """a rejected resend has an unknown outcome, and the client's next call gets the plain error"""
    caller = Caller(lab)
    with behind(lab, name) as relay:
        call = caller.begin()
        with change(caller) as status:
            relay.lose_entry()
            reply, following = call.result(), caller.write()
    caller.release()
    assert reply.text.startswith(UNKNOWN)
    outcomes.check(reply, runs=1)
    assert following.status == status
    outcomes.check(following, lab.effects().count("unused"), outcomes.DENIED)
    caller.check_ran_once()


@both_balancers
@pytest.mark.parametrize("change", [session_deleted, user_blocked])
def test_access_ends_during_call(lab, name, change):
    """without any resend, a call that loses its session or user ends with its ID, and is not denied"""
    caller = Caller(lab)
    with behind(lab, name) as relay:
        relay.loses_responses = False
        call = caller.begin()
        with change(caller):
            caller.release()
            reply = call.result()
    assert (reply.status, reply.id) == (200, "own")
    assert reply.text.startswith(UNKNOWN)
    caller.check_ran_once()


@both_balancers
def test_balancer_loses_all_nodes(lab, name):
    """the load balancer's own error admits that the call may have run"""
    caller = Caller(lab)
    with behind(lab, name) as relay:
        call = caller.begin()
        relay.lose_entry(for_good=True)
        assert call.result().text.startswith(UNKNOWN)
    caller.release()
    caller.check_ran_once()


@both_balancers
@pytest.mark.parametrize("sender", ["own key", "previous configuration"])
def test_unmarked_attempts_keep_their_status(lab, name, sender):
    """sign-in and reinitialization work although the node cannot tell that an attempt is the first"""
    folder = (
        balancers.FOLDER
        if sender == "own key"
        else previous_tree(version=OLD_FORMATS) / "deploy/balancers"
    )
    headers = {"Idempotency-Key": "mine"} if sender == "own key" else {}
    caller = Caller(lab)
    with behind(lab, name, folder=folder):
        assert "Unknown tool" in caller.write(tool="missing", headers=headers).text
        for change in session_deleted, key_revoked:
            with change(caller) as status:
                assert caller.write(headers=headers).status == status


@contextlib.contextmanager
def bridged(lab, address):
    """Yield a new user and a function that calls `write` through that user's stdio bridge."""
    caller = Caller(lab)
    with contextlib.closing(
        StdioClient(
            lab.program("erlmcp"),
            "stdio",
            "--connect",
            f"http://{address}/mcp",
            env={"ERLMCP_MCP_TOKEN": caller.key},
        )
    ) as client:
        try:
            yield caller, lambda **arguments: client.call("write", **arguments)
        finally:
            caller.release()
    caller.check_ran_once()


def check_bridge(lab, change):
    with contextlib.closing(Relay(lab)) as relay, bridged(
        lab, f"{relay.fabric.address(1)}:{PORT}"
    ) as (caller, write):
        call = caller.begin(write)
        caller.headers["Mcp-Session-Id"] = re.search(r"Mcp-Session-Id: (\S+)", relay.sent.decode())[
            1
        ]
        with change(caller):
            relay.lose_entry()
            assert call.result(WAIT_TIMEOUT_S).startswith(UNKNOWN)
            assert call.result().count(UNKNOWN) == 1
            if change is not session_deleted:
                outcomes.check(
                    Reply(write(tag="unused")), lab.effects().count("unused"), outcomes.DENIED
                )


@pytest.mark.parametrize("change", CHANGES)
def test_bridge(lab, change):
    """the bridge neither repeats nor denies a call whose resend is rejected"""
    check_bridge(lab, change)


@pytest.mark.parametrize("change", [key_revoked, rule_withdrawn])
def test_bridge_behind_previous_configuration(lab, change):
    """the bridge's mark proves nothing once a load balancer may have copied it into a resend"""
    with behind(
        lab, "haproxy", folder=previous_tree(version=OLD_FORMATS) / "deploy/balancers"
    ) as relay, bridged(lab, f"127.0.0.1:{balancers.BALANCER_PORT}") as (caller, write):
        call = caller.begin(write)
        with change(caller):
            relay.lose_entry()
            outcomes.check(Reply(call.result(WAIT_TIMEOUT_S)), runs=1)
