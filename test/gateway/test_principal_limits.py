"""Per-principal limits (doc/guides/limits.md). fairness.py floods a cluster with default settings."""

import itertools
import json
import pathlib
import re

import sse
import team
from catalog import upstream
from gateway import Gateway
from lab import server_path, wait_until

SERVER = {"command": "python3", "args": [server_path("limits_server.py")]}
BURST = 30


def assert_limited(response, limit):
    error = sse.last_message(response)["error"]
    assert response.status == 429 and error["data"]["limit"] == limit, (response.status, error)
    assert int(response.getheader("Retry-After")) == -(-error["data"]["retryAfterMs"] // 1000) > 0
    claim = "none" if "The call did not run" in error["message"] else "unstated"
    assert response.getheader("Erlmcp-Effect") == claim, error


def until_limited(send, limit):
    """Send requests until one is rejected."""
    for _ in range(10 * BURST):
        response = send()
        if response.status != 200:
            return assert_limited(response, limit)
        response.read()
    raise AssertionError(f"{limit} is never reached")


def refusals(user, limit):
    text = user.send("GET", path="/metrics").read().decode()
    return float(
        re.search(rf'^erlmcp_limit_refusals_total{{limit="{limit}"}} (\S+)$', text, re.M)[1]
    )


def notify(user, **message):
    return user.send("POST", {"jsonrpc": "2.0", **message}).status


def check_rate(user):
    """Batches count per message, and what ends or continues a call gets through at the limit."""
    session = user.initialize(elicitation={}).headers["Mcp-Session-Id"]
    asking = user.post("tools/call", name="all__ask")
    question = next(m for m in sse.messages(asking) if m.get("method") == "elicitation/create")
    del user.headers["Mcp-Session-Id"]
    user.initialize("2025-03-26")
    replies = json.loads(user.send("POST", [user.message("ping") for _ in range(50)]).read())
    limits = [reply.get("error", {}).get("data", {}).get("limit") for reply in replies]
    assert set(limits) == {None, "principal_rate"} and limits.count(None) <= BURST, replies
    user.headers["Mcp-Session-Id"] = session
    until_limited(lambda: user.post("ping"), "principal_rate")
    assert notify(user, id=question["id"], result={"action": "decline"}) == 202
    assert b"decline" in asking.read()
    for number in range(5):
        assert notify(user, method="notifications/cancelled", params={"requestId": number}) == 202
    assert user.send("DELETE").status == 200
    wait_until(
        lambda: refusals(user, "principal_rate") > 50 - BURST, 30, "the rejections are counted"
    )


def check_calls(user, nodes):
    """Calls count on their owner, also after their client has disconnected."""
    user.initialize()
    assert user.call("all__write") == "x"
    for node in nodes[:2]:
        user.node = node
        response = user.post("tools/call", name="all__hold_write")
        assert response.status == 200 and response.readline()
        response.close()
    held = next(user.ids) - 1
    for user.node, tool in itertools.product(nodes, ("all__echo", "all__write")):
        assert user.request("tools/call", name=tool)["error"]["data"]["limit"] == "principal_calls"
    # If the owner takes 20 ms to refuse, the entry node has already started a stream.
    until_limited(lambda: user.post("tools/call", name="all__echo"), "principal_calls")
    assert notify(user, method="notifications/cancelled", params={"requestId": held}) == 202
    wait_until(
        lambda: "result" in user.request("tools/call", name="all__echo"),
        30,
        "the canceled call is released",
    )


def check_connections_and_sessions(user, nodes):
    first = user.initialize().headers.pop("Mcp-Session-Id")
    user.node = nodes[1]
    user.initialize()
    assert_limited(
        team.User(nodes[2], user.name, user.key).send_hello(),
        "principal_sessions",
    )
    assert_limited(
        team.User(nodes[2], user.name, user.key).send("GET", path="/sse"), "principal_sessions"
    )
    sessionless = team.User(user.node, user.name, user.key)
    assert sessionless.call("all__write") == "x"
    streams = [
        sessionless.post("subscriptions/listen", notifications={"toolsListChanged": True})
        for _ in range(4)
    ]
    assert [stream.status for stream in streams] == [200] * 4
    assert_limited(user.post("ping"), "principal_connections")
    assert user.send("DELETE", headers={"Mcp-Session-Id": first}).status == 200


def check_stored_bytes(user):
    """A result that was not collected is charged to its user, who can still read. A delivered one makes room."""
    assert len(user.call("all__write", size=51000)) == 51000
    with team.User(user.node, user.name, user.key).initialize().post(
        "tools/call", name="all__write", arguments={"size": 51000, "seconds": 2}
    ) as response:
        assert response.readline().startswith(b"id: ")
    wait_until(
        lambda: any(
            limit["name"] == "state_bytes" and limit["in_use"] > 51000
            for limit in user.node.wait_status()["limits"]
        ),
        30,
        "the result is stored",
    )
    assert_limited(user.post("tools/call", name="all__write"), "principal_state_bytes")
    assert_limited(
        user.send_hello(),
        "principal_state_bytes",
    )
    assert user.call("all__echo", seconds=0.1) == "x"


def test_calls_per_minute():
    """an entry limits each user's calls to its server, once no member would ignore that"""
    free = {**SERVER, "state": "user", "env": {"LAB": "${LAB}"}}
    servers = {"a": {**free, "callsPerMinute": 2}, "b": {**free, "callsPerMinute": 1}}
    with Gateway(a=free, b=free) as lab:
        lab.settings.update(team.SETTINGS, ERLMCP_STATE_VERSION_MAX="4")
        (node,) = lab.serve("a", "b").nodes
        proposal = pathlib.Path(lab.directory, "proposal.json")
        proposal.write_text(json.dumps({"mcpServers": servers}), encoding="utf-8")
        refusal = node.admin("apply", "--servers", str(proposal), code=1).output
        assert '"callsPerMinute" needs state version 5' in refusal
        node.stop()
        del lab.settings["ERLMCP_STATE_VERSION_MAX"]
        node.start()
        lab.wait_serving()
        wait_until(
            lambda: "state version"
            not in node.admin("apply", "--servers", str(proposal), code=None).output,
            60,
            "the limit is applied",
        )

        alice, bob = team.User(node, "alice"), team.User(node, "bob").initialize()
        write = alice.prepare("tools/call", name="a_write", arguments={})
        headers = {"Idempotency-Key": "once"} | alice.headers_for(write)
        assert "result" in sse.last_message(alice.send("POST", write, headers=headers))
        assert "result" in alice.request("tools/list")
        assert alice.call("a_echo") == "x"
        until_limited(lambda: alice.post("tools/call", name="a_echo"), "principal_server_rate")
        resent = alice.send("POST", write, headers=headers | {"Erlmcp-Attempt": "again"})
        assert "result" in sse.last_message(resent)
        assert alice.call("b_echo") == "x"
        assert bob.call("b_write") == "x"
        error = bob.request("tools/call", name="b_write")["error"]
        assert "The call did not run" in error["message"]
        assert f"in {error['data']['retryAfterMs']} ms" in error["message"]
        assert 0 < error["data"]["retryAfterMs"] <= 60000
        wait_until(lambda: refusals(bob, "principal_server_rate") == 2, 30, "both are counted")
        assert "each server's callsPerMinute" in node.admin("status", code=None).output
        assert not lab.log.grep("configuration changed; restarting")


def test_each_limit_affects_only_its_user():
    """each limit is enforced with a retry hint, and another user is served meanwhile"""
    with Gateway(3, all={**SERVER, "state": "user", "prefix": "all__"}) as lab:
        lab.settings.update(
            team.SETTINGS,
            ERLMCP_PRINCIPAL_RATE_MAX="1",
            ERLMCP_PRINCIPAL_BURST_MAX=str(BURST),
            ERLMCP_PRINCIPAL_CALLS_MAX="2",
            ERLMCP_PRINCIPAL_CONNECTIONS_MAX="4",
            ERLMCP_PRINCIPAL_SESSIONS_MAX="2",
            ERLMCP_PRINCIPAL_STATE_BYTES_MAX="64K",
        )
        nodes = lab.serve("all").nodes
        wait_until(
            lambda: all(
                {"name": "principal_sessions", "limit": 2}.items() <= limit.items()
                for node in nodes
                for limit in node.wait_status()["limits"]
                if limit["name"] == "principal_sessions"
            ),
            30,
            "the leader's limits apply",
        )
        check_rate(team.User(nodes[0], "rate"))
        check_calls(team.User(nodes[0], "calls"), nodes)
        check_connections_and_sessions(team.User(nodes[0], "sessions"), nodes)
        check_stored_bytes(team.User(nodes[0], "bytes"))
        other = team.User(nodes[0], "other")
        assert other.call("all__write") == other.initialize().call("all__write") == "x"


def check_subscribed_process(lab, user):
    """The process that a subscription starts leaves no room for the user's second one."""
    user.initialize().request("resources/subscribe", uri="own://a")
    wait_until(
        lambda: len(lab.log.grep("own: ready after")) >= 2, 60, "the subscription starts a process"
    )
    response = (
        team.User(user.node, user.name, user.key).initialize().request("tools/call", name="own_t")
    )
    wait_until(
        lambda: "principal_processes" in str(response)
        or lab.log.grep("own: evicting .*principal_processes"),
        30,
        "the call is rejected or evicts the first process",
    )


def check_subscribed_user_process(lab, user):
    """The same holds for the instance of a user, which no session owns."""

    def evicted():
        return re.search(
            r'^erlmcp_\w*evictions_total{[^}]*"personal"[^}]*} [1-9]',
            user.send("GET", path="/metrics").read().decode(),
            re.M,
        )

    team.User(user.node, "takes-the-spare").initialize().call("personal_t")
    starts = len(lab.log.grep("personal: ready after"))
    user.initialize().request("resources/subscribe", uri="personal://a")
    wait_until(
        lambda: len(lab.log.grep("personal: ready after")) > starts,
        60,
        "the subscription starts a process",
    )
    response = user.request("tools/call", name="own_t")
    wait_until(
        lambda: "principal_processes" in str(response) or evicted(),
        30,
        "the call is rejected or evicts the first process",
    )


def check_subscription_flood(victim, flooder):
    """On a shared instance, a user's subscriptions displace only that user's own."""

    def post(user, method, **params):
        return user.at(path="/mcp/common").post(method, **params)

    def listen(user, uris):
        return post(user, "subscriptions/listen", notifications={"resourceSubscriptions": uris})

    def flood(batch):
        return listen(flooder, [f"common://{batch}-{i}" for i in range(1023)])

    def update(uris):
        notify = [
            {"method": "notifications/resources/updated", "params": {"uri": uri}} for uri in uris
        ]
        assert "result" in sse.last_message(
            post(victim, "tools/call", name="t", arguments={"notify": notify})
        )

    def next_update(stream):
        return next(m for m in sse.messages(stream) if m["method"].endswith("updated"))["params"][
            "uri"
        ]

    dropped, both, newest = "common://dropped", "common://both", "common://newest"
    kept, displaced = listen(victim, [both, newest]), listen(flooder, [dropped, both, newest])
    for batch in range(17):
        wait_until(
            lambda batch=batch: flood(batch).status == 200, 30, "the closed streams no longer count"
        )
        update([])
    update([dropped, both])
    assert next_update(kept) == next_update(displaced) == both
    update([newest])
    assert next_update(kept) == next_update(displaced) == newest
    streams = [flood(0) for _ in range(5)]
    rejected = next(stream for stream in streams if stream.status == 429)
    assert "4096 resources" in sse.last_message(rejected)["error"]["message"]
    assert listen(victim, [dropped]).status == 200


def test_subscriptions_are_accounted_for():
    """subscriptions neither evade the process limit, nor accumulate without bound, nor displace those of others"""
    with Gateway(
        own=upstream("own", resources=["own://a"]),
        personal=upstream("personal", settings={"state": "user"}, resources=["personal://a"]),
        common=upstream(
            "common",
            settings={"state": "shared"},
            resources=["common://a"],
            resourceTemplates=["common://{name}"],
        ),
    ) as lab:
        lab.settings.update(team.SETTINGS, ERLMCP_UPSTREAM_PRINCIPAL_PROCESSES_MAX="1")
        node = lab.serve("own", "personal", "common").nodes[0]
        check_subscribed_process(lab, team.User(node, "processes"))
        check_subscribed_user_process(lab, team.User(node, "personal"))
        check_subscription_flood(team.User(node, "victim"), team.User(node, "flooder"))
