"""Generate steady client load and check its consistency guarantees.

Each writer owns one key of a shared session and writes 1, 2, 3, ... to it. Readers read that
session through every node, and other clients create sessions. Writes are retried with the same
request ID until they are acknowledged. The violations are:

    stale      a read returned a value older than one acknowledged or read before it started
    lost       an acknowledged value or session is missing at the end
    duplicate  an unacknowledged session exists at the end, or two requests got the same session
"""

import asyncio
import bisect
import re
import time
import uuid
from dataclasses import dataclass

from control import Control, NoReply
from history import History

RETRY_TIMEOUT_S = 90
POLL_S = 0.02
OWN_INFO = "load_session"
KEY = re.compile(r'<<"(w\d+)">>\s*=>\s*(\d+)')
NAME = re.compile(r'<<"([0-9a-f-]{8,})">>')
REFUSED = re.compile(r"^\{error,\s*\{?(fenced|no_leader)")


def boottime():
    return time.clock_gettime(time.CLOCK_BOOTTIME)


class ConsistencyChecker:
    """Tracks the highest value acknowledged or read for each key, and records violations."""

    def __init__(self):
        self.times = {}
        self.values = {}
        self.broken = []
        self.sessions = {}

    def seen(self, key, value, now):
        """Record a lower bound for reads that start after `now`."""
        values = self.values.setdefault(key, [])
        if not values or value > values[-1]:
            values.append(value)
            self.times.setdefault(key, []).append(now)

    def floor(self, key, since):
        """Return the lowest value that a read started at this time may return."""
        at = bisect.bisect_left(self.times.get(key, []), since)
        return self.values[key][at - 1] if at else 0

    def check_read(self, data, since, now, where):
        """Check a read of all keys that started at `since`."""
        for key in self.values:
            value = data.get(key, 0)
            if value < self.floor(key, since):
                self.broken.append(
                    (
                        "stale",
                        f"{where}: {key} = {value}, " f"{self.floor(key, since)} was known before",
                    )
                )
        for key, value in data.items():
            self.seen(key, value, now)

    def session_created(self, request, name):
        if name in self.sessions.values():
            self.broken.append(("duplicate", f"{request} got {name}, which was already assigned"))
        self.sessions[request] = name

    def check_end(self, data, names, extra_sessions_max, where):
        """Check a node's final state after the load has stopped."""
        for key, values in self.values.items():
            if data.get(key, 0) < values[-1]:
                self.broken.append(
                    ("lost", f"{where}: {key} = {data.get(key, 0)}, " f"acknowledged {values[-1]}")
                )
        created = set(self.sessions.values())
        for name in created - set(names):
            self.broken.append(("lost", f"{where}: session {name}"))
        extra = len(set(names) - created)
        if extra > extra_sessions_max:
            self.broken.append(("duplicate", f"{where}: {extra} unacknowledged sessions"))

    def count(self, kind):
        return sum(1 for what, _ in self.broken if what == kind)


@dataclass
class Event:
    """One completed request."""

    node: object
    verb: str
    since: float
    until: float
    outcome: str  # ok, refused, unknown


class Load:
    """The clients of a lab's nodes. Use: await begin(), ..., await end().

    With shares_store, the final check ignores the sessions that other clients created.
    """

    def __init__(self, lab, writers=2, readers=2, pace_s=0.005, shares_store=False):
        self.lab = lab
        self.shares_store = shares_store
        self.pace_s = pace_s
        self.n_writers = writers
        self.n_readers = readers
        self.promises = ConsistencyChecker()
        self.history = History()
        self.keys = []
        self.events = []
        self.errors = {}
        self.session = None
        self.stopping = False
        self.extra_sessions_max = 0
        self.tasks = []

    async def begin(self):
        """Create the shared session and start all clients."""
        control = Control(self.lab.nodes[0].data)
        reply = await self.eval_with_retries(
            control,
            "erlmcp_session:create(shared, #{request_id => " f'<<"{uuid.uuid4().hex}">>}}).',
        )
        control.close()
        self.session = NAME.search(reply).group(1)
        number = 0
        for node in self.lab.nodes:
            for _ in range(self.n_writers):
                number += 1
                self.keys.append(f"w{number}")
                self.tasks.append(asyncio.create_task(self.write(node, f"w{number}")))
            for n in range(self.n_readers):
                self.tasks.append(asyncio.create_task(self.read(node, f"r{node.host}-{n}")))
            self.tasks.append(asyncio.create_task(self.create_sessions(node)))

    async def end(self):
        """Wait for requests in flight, then check each node's final state."""
        self.stopping = True
        for result in await asyncio.gather(*self.tasks, return_exceptions=True):
            if isinstance(result, Exception):
                raise result
        for node in self.lab.nodes:
            control = Control(node.data)
            since = boottime()
            data = self.data_of(await self.eval_with_retries(control, self.get()))
            self.history.read(f"end{node.host}", data, self.keys, since, boottime())
            names, after = [], "first"
            while after != "done":
                output = await self.eval_with_retries(control, f"erlmcp_session:list({after}).")
                page, following = output.rsplit("]", 1)
                names += NAME.findall(page)
                after = "done" if "done" in following else following.strip(",} \n")
            names.remove(self.session)
            if self.shares_store:
                created = set(self.promises.sessions.values())
                for name in sorted(created.intersection(names))[:1]:
                    assert await self.is_own_session(
                        control, name
                    ), "cannot recognize the load's sessions"
                names = [
                    name
                    for name in names
                    if name in created or await self.is_own_session(control, name)
                ]
            control.close()
            self.promises.check_end(data, names, self.extra_sessions_max, node.name)

    async def is_own_session(self, control, name):
        """Whether create_sessions() created this session. Sessions of other clients may have expired."""
        return OWN_INFO in await self.eval_with_retries(
            control, f'erlmcp_session:get(<<"{name}">>).', final="{error,not_found}"
        )

    @staticmethod
    async def eval_with_retries(control, expression, final=None):
        """Evaluate an expression, retrying errors such as a temporary lack of a leader, but not `final`."""
        end = boottime() + RETRY_TIMEOUT_S
        while True:
            try:
                reply = await control.eval(expression)
            except (NoReply, ValueError) as error:
                reply = f"{{error,{error}"
            if reply == final or not reply.startswith("{error"):
                return reply
            assert boottime() < end, f"{expression}: {reply}"
            await asyncio.sleep(POLL_S)

    def get(self):
        return f'erlmcp_session:get(<<"{self.session}">>).'

    @staticmethod
    def data_of(reply):
        return {key: int(value) for key, value in KEY.findall(reply)}

    async def attempt(self, control, node, verb, expression):
        """Send one request and record it. Return (reply or None, start time)."""
        since = boottime()
        reply = None
        try:
            reply = await control.eval(expression)
            if reply.startswith("{error"):
                outcome = "refused" if REFUSED.match(reply) else "unknown"
            else:
                outcome = "ok"
        except NoReply as error:
            outcome, reply = ("unknown" if error.sent else "refused"), str(error)
        except ValueError as error:
            outcome, reply = "unknown", str(error)
        if outcome != "ok":
            kind = reply[:60]
            self.errors[kind] = self.errors.get(kind, 0) + 1
            reply = None
        self.events.append(Event(node, verb, since, boottime(), outcome))
        return reply, since

    async def write(self, node, key):
        control = Control(node.data)
        value = 0
        while not self.stopping:
            value += 1
            operation = self.history.begin(key, "write", key, value, boottime())
            await self.retry_until_ok(
                control,
                node,
                "write",
                f'erlmcp_session:put(<<"{self.session}">>, <<"{key}">>, {value}, '
                f'#{{request_id => <<"{key}-{value}">>}}).',
            )
            now = boottime()
            self.history.end(operation, now)
            self.promises.seen(key, value, now)
            await asyncio.sleep(self.pace_s)
        control.close()

    async def read(self, node, name):
        control = Control(node.data)
        while not self.stopping:
            reply, since = await self.attempt(control, node, "read", self.get())
            if reply is not None:
                now = boottime()
                data = self.data_of(reply)
                self.promises.check_read(data, since, now, node.name)
                self.history.read(name, data, self.keys, since, now)
            await asyncio.sleep(self.pace_s)
        control.close()

    async def create_sessions(self, node):
        control = Control(node.data)
        number = 0
        while not self.stopping:
            number += 1
            request = uuid.uuid4().hex
            reply = await self.retry_until_ok(
                control,
                node,
                "make",
                f'erlmcp_session:create({OWN_INFO}, #{{request_id => <<"{request}">>}}).',
            )
            self.promises.session_created(request, NAME.search(reply).group(1))
            await asyncio.sleep(20 * self.pace_s)
        control.close()

    async def retry_until_ok(self, control, node, verb, expression):
        """Retry a request until it succeeds."""
        while True:
            reply, _ = await self.attempt(control, node, verb, expression)
            if reply is not None:
                return reply
            await asyncio.sleep(self.pace_s)

    def first(self, verb, nodes, outcome, since):
        """Return the first matching event that started at or after `since`, or None."""
        for event in events_since(self.events, since):
            if (
                event.verb == verb
                and event.node in nodes
                and event.outcome == outcome
                and event.since >= since
            ):
                return event
        return None


def events_since(events, since):
    """Return the events that completed after the given time, in completion order."""
    at = bisect.bisect_left(events, since, key=lambda event: event.until)
    return events[at:]
