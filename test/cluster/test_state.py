"""The replicated store on three real nodes: session expiry, streams and access through any node."""

import json
import os
import re
import time

import pytest

from lab import COOKIE, NOT_SERVED, WAIT_TIMEOUT_S, Lab, wait_until
from scrape import get
from stalls import premise
from store import State


class Clocks(State):
    """A cluster in which each node's wall clock can be changed at run time (wallclock.c)."""

    def __init__(self):
        super().__init__()
        for node in self.nodes:
            self.set_clock(node, 0)
            node.settings = {
                "LD_PRELOAD": self.preloadable("libwallclock.so"),
                "WALLCLOCK": self.clock(node),
            }

    def clock(self, node):
        return os.path.join(self.directory, f"clock{node.host}")

    def set_clock(self, node, seconds):
        """Set the node's clock offset in seconds."""
        with open(self.clock(node) + ".new", "w", encoding="ascii") as file:
            file.write(str(seconds))
        os.rename(self.clock(node) + ".new", self.clock(node))


@pytest.fixture
def cluster():
    with State() as cluster:
        yield cluster


def test_wall_clocks():
    """wall clock steps and a new leader with a wrong clock do not affect session expiry"""
    with Clocks() as c:
        half_hour = "#{ttl_ms => 1800000}"
        created = int(
            c.evaluate(
                1, f"length([erlmcp_session:create(I, {half_hour}) || I <- lists:seq(1, 200)])"
            )
        )
        count = int(c.evaluate(1, "erlmcp_session:count()"))
        assert count >= created == 200
        leader = c.leader()
        for seconds in (3600, -7200, 0):
            c.set_clock(leader, seconds)
            mark = c.create_id(leader, "erlmcp_session:create(mark, #{ttl_ms => 1})")
            # Once this session expires, the leader has run an expiry pass since the clock step.
            for node in c.nodes:
                wait_until(
                    lambda n=node, m=mark: m not in c.evaluate(n, "erlmcp_session:list()"),
                    60,
                    f"{node}: the session with a 1 ms TTL expires",
                )
            assert int(c.evaluate(leader, "erlmcp_session:count()")) == count, f"{seconds} s"
            # The nodes must notice the first step before the second one ends it.
            for node in c.nodes:
                pattern = rf"ALARM.*wall clock: the clock of {leader.name} is [0-9.]+ s ahead of the cluster median"
                wait_until(
                    lambda n=node, w=pattern: n.log.grep(w),
                    60,
                    f"{node} reports which clock is wrong",
                )
        # Give the next leader a permanently wrong clock.
        for node in c.others(leader):
            c.set_clock(node, 86400)
        leader.kill9()
        c.leader_without(leader)
        short_lived = c.create_id(c.leader(), "erlmcp_session:create(brief, #{ttl_ms => 1})")
        wait_until(
            lambda: short_lived not in c.evaluate(c.leader(), "erlmcp_session:list()"),
            60,
            "the session expires",
        )
        assert int(c.evaluate(c.leader(), "erlmcp_session:count()")) == count


@pytest.mark.retry_on_stall
def test_ready_means_ready():
    """a node in a new cluster accepts writes as soon as it reports ready"""
    with Lab(3) as lab:
        lab.start(wait=False)
        for node in lab.nodes:
            wait_until(
                lambda n=node: get(n, "/readyz")[0] == 200, WAIT_TIMEOUT_S, f"{node} is ready"
            )
            output = node.eval("erlmcp_session:create(x, #{ttl_ms => 60000}).")
            premise(not NOT_SERVED.search(output), f"{node}: {output}")
            assert output.startswith("{ok,"), f"{node}: {output}"


def test_expiry(cluster):
    """an idle session expires on every node, and reads keep a session alive"""
    used = cluster.create_id(1, "erlmcp_session:create(x, #{ttl_ms => 5000})")
    idle = cluster.create_id(2, "erlmcp_session:create(x, #{ttl_ms => 3000})")
    permanent = cluster.create_id(3, "erlmcp_session:create(x)")
    end = time.monotonic() + 8
    while time.monotonic() < end:
        assert cluster.evaluate(3, f"erlmcp_session:get({used})").startswith(
            "{ok,"
        ), "the session expired despite reads"
    cluster.wait_on_all_nodes(f"erlmcp_session:get({idle})", "{error,not_found}")
    assert cluster.evaluate(1, f"erlmcp_session:put({idle}, k, 1)") == "{error,not_found}"
    # Use list(), because get() would keep the session alive.
    for node in cluster.nodes:
        wait_until(
            lambda n=node: used not in cluster.evaluate(n, "erlmcp_session:list()"),
            60,
            f"{node}: the session expires after the reads stop",
        )
    assert cluster.evaluate(2, f"erlmcp_session:get({permanent})").startswith("{ok,")


def test_reading_is_cheap(cluster):
    """100 reads of a session with a TTL append only a few log entries"""
    session = cluster.create_id(1, "erlmcp_session:create(x, #{ttl_ms => 60000})")
    leader = cluster.leader()
    before = wait_until(
        lambda: leader.status().get("raft"), 60, f"{leader} reports its Raft status"
    )
    start = time.monotonic()
    for _ in range(50):
        assert cluster.evaluate(
            2, f"[erlmcp_session:get({session}), erlmcp_session:get({session})]"
        )
    elapsed = time.monotonic() - start
    after = wait_until(lambda: leader.status().get("raft"), 60, f"{leader} reports its Raft status")
    appended = after["commit"] - before["commit"]
    # Each new leader appends additional entries.
    most = elapsed + 3 + 3 * (after["term"] - before["term"])
    assert appended <= most, f"{appended} entries for 100 reads in {elapsed:.1f} s"


def test_stream_replay(cluster):
    """a stream can be replayed and trimmed on any node, including after a restart"""
    session = cluster.create_id(
        1, "erlmcp_session:create(x, #{principal => alice, ttl_ms => 60000})"
    )
    for n in range(1, 6):
        output = cluster.evaluate(n % 3 + 1, f"erlmcp_session:append({session}, 7, {{event,{n}}})")
        assert output == f"{{ok,{n}}}", output
    cluster.node(1).kill9()
    cluster.node(1).start()
    cluster.wait_serving(cluster.node(1))
    cluster.wait_on_all_nodes(
        f"erlmcp_session:replay({session}, 7, 3)", "{ok,[{4,{event,4}},{5,{event,5}}]}"
    )
    assert cluster.evaluate(1, f"erlmcp_session:trim({session}, 7, 4)") == "ok"
    cluster.wait_on_all_nodes(f"erlmcp_session:replay({session}, 7, 3)", "{error,{gone,5}}")


def test_bad_input(cluster):
    """each kind of invalid input returns a specific error on any node"""
    s = cluster.create_id(1, "erlmcp_session:create(x, #{principal => alice})")
    output = cluster.evaluate(2, f"erlmcp_session:put({s}, k, 1, #{{expected => 0}})")
    revision = re.match(r"{ok,(\d+)}$", output).group(1)
    missing_id = '<<"' + "0" * 32 + '">>'
    big = "lists:duplicate(2, binary:copy(<<0>>, 9000000))"
    for call, expected in (
        (
            f"erlmcp_session:put({s}, k, 2, #{{expected => 0}})",
            f"{{error,{{conflict,{revision}}}}}",
        ),
        (f"erlmcp_session:put({s}, k, 2, #{{epoch => 7}})", "{error,{stale_epoch,"),
        (f"erlmcp_session:put({s}, k, 2, #{{principal => bob}})", "{error,foreign}"),
        (f"erlmcp_session:put({s}, k, {big})", "{error,{limit,"),
        (f"erlmcp_session:unset({s}, other)", "{error,no_key}"),
        (f"erlmcp_session:get({missing_id})", "{error,not_found}"),
        (f"erlmcp_session:put({missing_id}, k, 1)", "{error,not_found}"),
        (f"erlmcp_session:get({s}, other)", "{error,no_key}"),
        (f"erlmcp_session:append({s}, 1, {big})", "{error,{limit,"),
        (f"erlmcp_session:replay({s}, 1, 0)", "{error,no_stream}"),
        (f"erlmcp_session:create(x, #{{ttl_ms => {10**15}}})", "{error,{limit,"),
        ("erlmcp_session:create(x, #{sequence => 1})", "{error,{invalid,"),
    ):
        output = cluster.evaluate(3, call)
        assert output.startswith(expected), f"{call}: {output}"
    assert cluster.evaluate(1, f"erlmcp_session:get({s}, k)") == f"{{ok,1,{revision}}}"
    # Values too large to propose are counted on the node that rejected them.
    done = cluster.node(3).run("erlmcp-admin", "cluster", "status", "--json")
    refused = {limit["name"]: limit["refused"] for limit in json.loads(done.stdout)["limits"]}
    assert refused["value_bytes"] == 1 and refused["event_bytes"] == 1, refused
    done = cluster.node(3).run("erlmcp-admin", "cluster", "status")
    assert re.search(
        "Limits\n +value_bytes +at most 16777216; rejected .*: 1\n", done.stdout
    ), done.stdout


def test_real_erlang():
    """a real Erlang node creates and updates a session over RPC"""
    erl = "/usr/bin/erl"
    if not os.path.exists(erl):
        pytest.skip("Erlang is not installed")
    code = """R = fun(M, F, A) -> rpc:call('%s', M, F, A) end,
        {ok, S} = R(erlmcp_session, create, [#{client => x}, #{ttl_ms => 60000,
                    principal => alice, capabilities => #{roots => true}}]),
        {ok, R1} = R(erlmcp_session, put, [S, k, {a, 1}, #{expected => 0}]),
        {error, {conflict, R1}} = R(erlmcp_session, put, [S, k, 2, #{expected => R1 + 1}]),
        {ok, {a, 1}, R1} = R(erlmcp_session, get, [S, k]),
        {error, {stale_epoch, _}} = R(erlmcp_session, put, [S, k, 3, #{epoch => 1}]),
        {ok, #{capabilities := #{roots := true}}} = R(erlmcp_session, get, [S]),
        io:put_chars("all matched"), halt()."""
    with State() as c:
        output = []

        def served():
            done = c.nodes[0].shell(
                erl,
                "-noshell",
                "-hidden",
                "-name",
                f"probe@{c.fabric.address(1)}",
                "-setcookie",
                COOKIE,
                "-eval",
                " ".join((code % c.nodes[1].name).split()),
            )
            output[:] = [done.stdout + done.stderr]
            return not NOT_SERVED.search(output[0])

        wait_until(served, 60, "every RPC is served")
        assert output == ["all matched"], output[0]


def test_unsupported_function():
    """an unsupported function suggests commands for a real Erlang shell, and they work"""
    if not os.path.exists("/usr/bin/erl"):
        pytest.skip("Erlang is not installed")
    with Lab(1) as lab:
        lab.start()
        node = lab.nodes[0]
        done = node.run("erlmcp", "eval", 'string:trim(" a").')
        assert done.returncode == 1 and "undefined function string:trim/1" in done.stderr, done
        command, call = re.search(r"^ +(erl .*)\n +1> (.*)\.$", done.stderr, re.MULTILINE).groups()
        big = f"rpc:call('{node.name}', erlmcp_session, create, [1 bsl 64])"
        done = node.shell(
            "env",
            f"ERLANG_COOKIE={COOKIE}",
            "sh",
            "-c",
            f'/usr/bin/{command} -noshell -eval "$0"',
            f'io:format("~0p ~0p", [{call}, {big}]), halt().',
            timeout=WAIT_TIMEOUT_S,
        )
        assert done.stdout.startswith("[] {badrpc,{'EXIT',{{integer_too_large,"), done
