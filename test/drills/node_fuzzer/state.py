"""What the parties of one round share."""

import asyncio
import collections
import random
import time
import traceback

from .mutation import generator

# The fuzzer has its own network namespace, so any port is free.
HTTP_PORT, TLS_PORT, STDIO_PORT, STDERR_PORT = 9000, 443, 9001, 9002
SITE = f"http://127.0.0.1:{HTTP_PORT}"
TLS_SITE = "https://localhost"
USERS = [f"{name}@example.com" for name in ("ann", "bob", "cy", "di")]
TRANSCRIPT_MAX = 5000
# The ways in which a connection ends early. TimeoutError is an OSError.
DISCONNECTED = (OSError, EOFError, asyncio.LimitOverrunError)


class Round:
    """`rate` is the share of messages that are mutated."""

    def __init__(self, seed, lab, rate):
        self.seed, self.lab, self.rate = seed, lab, rate
        self.counts = collections.Counter()
        self.findings = []
        self.transcript = collections.deque(maxlen=TRANSCRIPT_MAX)
        self.keys = {}  # API keys by user
        self.tokens = collections.deque(maxlen=4)  # other credentials, which may have been revoked
        self.links = collections.deque(maxlen=8)  # (user, URL) from responses, for browsers
        self.sessions = collections.deque(maxlen=12)
        self.idle_connections = collections.defaultdict(list)  # by address
        self.tasks = set()
        self.started = collections.Counter()
        self.is_over = False

    def record(self, sender, data):
        """Add bytes that are about to be sent to the transcript, and return them."""
        self.counts[f"messages from {sender}"] += 1
        self.transcript.append((time.time(), sender, data))
        return data

    def spawn(self, function, *arguments):
        """Run a coroutine function as a task, with a generator that is derived from the seed."""
        name = function.__qualname__
        self.started[name] += 1
        seed = f"{self.seed} {name} {self.started[name]}"

        async def run():
            generator.set(random.Random(seed))
            await self.attempt(function, *arguments)

        task = asyncio.create_task(run())
        self.tasks.add(task)
        task.add_done_callback(self.tasks.discard)
        return task

    async def attempt(self, function, *arguments):
        """A failed assertion is a finding. Other exceptions say nothing about the nodes."""
        try:
            await function(*arguments)
        except DISCONNECTED:
            pass
        except AssertionError as finding:
            self.findings.append(str(finding))
        except Exception as error:
            place = traceback.extract_tb(error.__traceback__)[-1]
            self.counts[f"fuzzer error: {type(error).__name__} in {place.name}:{place.lineno}"] += 1

    async def repeat(self, function, *arguments):
        while not self.is_over:
            await self.attempt(function, *arguments)
            await asyncio.sleep(0)


def member(value, *path, default=None):
    """Return a nested member, or the default if it is missing or has another type than that.

    Nodes relay one party's mutations to the others, so no party can rely on a message's shape.
    """
    for key in path:
        value = value.get(key) if isinstance(value, dict) else None
    return value if default is None or isinstance(value, type(default)) else default
