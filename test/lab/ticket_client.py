"""The client of `make run`: it calls examples/tickets.py, and compares the replies with its ledger."""

import collections
import dataclasses
import itertools
import random
import re
import threading

import outcomes
from caller import Caller

TOOL = "tickets_create"
THREADS = 3  # a call on an isolated node blocks its thread until the node returns
INTERVAL_MAX_S = 0.6  # between the calls of one thread
LEDGER_LINE = re.compile(r'^ticket \d+: "(?P<title>.*)" \(process (?P<pid>\d+)\)$', re.MULTILINE)


def outcome(reply):
    if reply.ok:
        return "succeeded"
    return "refused" if reply.denies() else "unknown"


def read_ledger(path):
    """Return the matches of LEDGER_LINE for each title."""
    entries = collections.defaultdict(list)
    for entry in LEDGER_LINE.finditer(path.read_text()):
        entries[entry["title"]].append(entry)
    return entries


@dataclasses.dataclass
class Call:
    """What the client received for a call, and the ledger's lines for it."""

    title: str
    reply: outcomes.Reply
    lines: list

    def violation(self):
        """Describe how the reply contradicts the ledger, or return None."""
        if kind := outcomes.violation(self.reply, len(self.lines)):
            return f"{self.title} {outcomes.describe(kind, self.reply, len(self.lines))}"
        # A note about a restart of the server may follow the result.
        if self.reply.ok and not self.reply.text.startswith(self.lines[0]):
            return f"{self.title} received another call's result: {self.reply.text}"
        return None


class TicketClient:
    """One MCP session, which creates tickets in the background until stop()."""

    def __init__(self, url, ledger):
        self.caller = Caller(url)
        self.ledger = ledger
        self.numbers = itertools.count(1)
        self.sent = []  # titles
        self.replies = {}
        self.stopping = threading.Event()
        self.threads = [
            threading.Thread(target=self.keep_calling, daemon=True) for _ in range(THREADS)
        ]
        for thread in self.threads:
            thread.start()

    def next_title(self):
        return f"call {next(self.numbers)}"

    def create(self, title, delay=0, **options):
        """Call the tool with the options of Caller.call(). Record and return the reply."""
        self.sent.append(title)
        self.replies[title] = self.caller.call(TOOL, {"title": title, "delay": delay}, **options)
        return self.replies[title]

    def start_create(self, title, delay):
        """Run create() in the background."""
        self.threads.append(threading.Thread(target=self.create, args=(title, delay), daemon=True))
        self.threads[-1].start()

    def keep_calling(self):
        while not self.stopping.wait(random.uniform(0, INTERVAL_MAX_S)):
            self.create(self.next_title())

    def stop(self):
        """Stop calling, and wait for the outstanding replies."""
        self.stopping.set()
        for thread in self.threads:
            thread.join()

    def calls(self):
        """Return every Call, after stop(). Raises KeyError if a thread died during its call."""
        entries = read_ledger(self.ledger)
        return [
            Call(title, self.replies[title], [entry[0] for entry in entries[title]])
            for title in self.sent
        ]
