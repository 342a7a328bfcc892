"""Clients on every node that compete for a few registers, and record a history for lincheck.

Unlike those of load.py, these clients share their keys, use compare-and-set and never retry, so the
history also shows whether a rejected write took effect. Every value is unique. Most writes follow a
read of the same key, so that a lost write is seen before it is overwritten.
"""

import asyncio
import collections
import concurrent.futures
import itertools
import random
import re

from control import Control, NoReply
from history import History, lincheck
from lab import WAIT_TIMEOUT_S, boottime, wait_until

KEYS = [f"r{number}" for number in range(8)]
CLIENTS_PER_NODE = 2
PACE_S = 0.02
FOUND = re.compile(r"\{ok,(\d+),(\d+)\}")
NOT_EXECUTED = re.compile(r"\{error,\s*\{?(fenced|no_leader|refused|conflict)")
# A node that was away for a moment needs a snapshot, and faults often interrupt one.
FREQUENT_SNAPSHOTS = {"ERLMCP_SNAPSHOT_THRESHOLD": "64", "ERLMCP_SNAPSHOT_TRAILING": "16"}


class NotLinearizable(AssertionError):
    """lincheck found a counterexample."""


class Registers:
    """Runs the clients of a store.Cluster during a `with` block, then checks their history.

    All nodes must be running at the end of the block. The history is saved in `path`. With
    filler_bytes, each node also writes values of up to that size, which span sectors and fill segments.
    """

    def __init__(self, cluster, path, filler_bytes=0):
        self.cluster = cluster
        self.path = path
        self.filler_bytes = filler_bytes
        self.history = History()
        self.numbers = itertools.count(1)
        self.acknowledged = collections.Counter()  # writes, by node
        self.unknown = collections.Counter()  # writes with an unknown outcome, by reply
        self.stopping = False
        self.thread = concurrent.futures.ThreadPoolExecutor(1)
        self.clients = None

    def __enter__(self):
        self.clients = self.thread.submit(asyncio.run, self.run_clients())
        return self

    def __exit__(self, kind, *_):
        self.stopping = True
        self.thread.shutdown()
        self.clients.result()
        if kind is None:
            self.read_final_values()
            self.check()

    def wait_writes(self, nodes=None, count=10):
        """Wait until each of these nodes (default: all) has acknowledged this many more writes."""
        goals = {node: self.acknowledged[node] + count for node in nodes or self.cluster.nodes}

        def reached():
            assert not self.clients.done(), self.clients.exception()
            for node in goals:
                node.note_query()
            return all(self.acknowledged[node] >= goal for node, goal in goals.items())

        wait_until(reached, WAIT_TIMEOUT_S, f"{list(goals)} acknowledge writes")

    def read_final_values(self):
        for node, key in itertools.product(self.cluster.nodes, KEYS):
            since = boottime()
            reply = node.eval_with_retries(self.get_expression(key))
            assert self.record_read(key, reply, since), reply

    def check(self):
        self.history.save(self.path)
        passed, output = lincheck(self.cluster.build, self.path)
        outcomes = collections.Counter(
            (one["f"], one["outcome"]) for one in self.history.operations
        )
        print(
            "#",
            ", ".join(
                f"{f} {outcome}: {count}" for (f, outcome), count in sorted(outcomes.items())
            ),
        )
        print("# unknown outcomes:", dict(self.unknown))
        if output.startswith("violated"):
            raise NotLinearizable(f"{self.path}: {output}")
        assert passed, f"{self.path}: {output}"
        assert all(outcomes[f, "ok"] for f in ("read", "write", "cas")), outcomes

    async def run_clients(self):
        steps = [self.use_register] * CLIENTS_PER_NODE + [self.write_filler] * bool(
            self.filler_bytes
        )
        await asyncio.gather(
            *(self.run_client(node, step) for node in self.cluster.nodes for step in steps)
        )

    async def run_client(self, node, step):
        control = Control(node.data)
        while not self.stopping:
            await step(node, control)
            await asyncio.sleep(random.uniform(0, 2 * PACE_S))
        control.close()

    @staticmethod
    async def evaluate(control, expression):
        """Return the node's reply. If there is none, return the equivalent error."""
        try:
            return await control.eval(expression)
        except NoReply as error:
            return "{error,unknown}" if error.sent else "{error,refused}"
        except ValueError as error:
            return (
                "{error,refused}"
                if " is loading: " in str(error)
                else f"{{error,{{unknown,{error}}}}}"
            )

    def get_expression(self, key):
        return f"erlmcp_session:get({self.cluster.session}, {key})."

    def record_read(self, key, reply, since):
        """Record a read and return (value, revision), or None if it failed."""
        if found := FOUND.fullmatch(reply):
            value, revision = map(int, found.groups())
        elif reply in ("{error,no_key}", "{error,not_found}"):
            value, revision = None, 0
        else:
            return None
        self.history.read(next(self.numbers), {key: value}, [key], since, boottime())
        return value, revision

    async def use_register(self, node, control):
        key, since = random.choice(KEYS), boottime()
        seen = self.record_read(key, await self.evaluate(control, self.get_expression(key)), since)
        if seen or random.random() < 0.1:
            await self.write(node, control, key, random.choice([seen, None]))

    async def write(self, node, control, key, expected):
        """Write a new value, on the condition that the key has the (value, revision) `expected`, if any."""
        value = next(
            self.numbers
        )  # also names the process, since an operation may stay pending forever
        f, argument = ("cas", [expected[0], value]) if expected else ("write", value)
        options = f"expected => {expected[1]}" if expected else ""
        operation = self.history.begin(value, f, key, argument, boottime())
        reply = await self.evaluate(
            control, f"erlmcp_session:put({self.cluster.session}, {key}, {value}, #{{{options}}})."
        )
        if reply.startswith(("ok", "{ok,")):
            self.history.end(operation, boottime())
            self.acknowledged[node] += 1
        elif NOT_EXECUTED.match(reply):
            self.history.end(operation, boottime(), "fail")
        else:
            self.unknown[reply[:80]] += 1

    async def write_filler(self, _node, control):
        value = f"binary:copy(<<{random.randrange(256)}>>, {random.randrange(self.filler_bytes)})"
        await self.evaluate(
            control, f"erlmcp_session:put({self.cluster.session}, filler, {value})."
        )
