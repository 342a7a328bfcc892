"""The number of round trips between members that each kind of request takes."""

import itertools
import time

import busy
import team
from gateway import Gateway
from lab import WAIT_TIMEOUT_S, wait_until
from mcp_client import SESSIONLESS

RTT_S = 0.25
# The round trips of a mutating call at the leader and at a follower. A read takes one at either.
BRIEF = 2, 3
LONGER = {"2025-11-25": (3, 5), SESSIONLESS: (4, 7)}
LONGER_MS = 1200


class DistantGateway(Gateway):
    mode = "wire"


def test_user_upstream():
    """a request is confirmed by a quorum once: not again, and not never"""
    with DistantGateway(3, user=busy.upstream(state="user", prefix="")) as lab, lab.on_bridge():
        lab.settings.update(team.SETTINGS)
        lab.serve("user")
        lab.wait_adopted()
        leader = lab.leader()
        keys = {
            node: team.create_key(node, f"user{node.host}")
            for node in (leader, lab.others(leader)[0])
        }
        lab.shape(delay_ms=RTT_S * 1000 / 2)

        def expect(target, client, node, method, **params):
            """A busy machine only adds time, so the request is repeated until it is fast enough."""
            tool_s = params.get("arguments", {}).get("ms", 0) / 1000

            def meets_target():
                start = time.monotonic()
                with client.open(node, client.message(method, **params)) as response:
                    body = response.read()
                round_trips = (time.monotonic() - start - tool_s) / RTT_S
                assert b'"result"' in body and b'"isError":true' not in body, body
                assert round_trips > 0.9, "no quorum can have confirmed this response"
                return round_trips < target + 0.8

            wait_until(
                meets_target,
                WAIT_TIMEOUT_S,
                f"{client.version} {method} {params} takes {target} round trips at {node}",
            )

        for (node, key), (version, longer) in itertools.product(keys.items(), LONGER.items()):
            client = busy.Caller(node, version, key=key)
            expect(1, client, node, "tools/call", name="read", arguments={"tag": "a", "ms": 0})
            expect(1, client, node, "tools/list")
            for targets, ms in (BRIEF, 0), (longer, LONGER_MS):
                target, arguments = targets[node is not leader], {"tag": "a", "ms": ms}
                expect(target, client, node, "tools/call", name="write", arguments=arguments)
