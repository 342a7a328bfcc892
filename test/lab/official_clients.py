"""Load from the official TypeScript clients, which never retry a call."""

import json
import subprocess
import threading

import outcomes
from lab import WAIT_TIMEOUT_S, wait_until
from mcp import CLIENTS, NODE
from outcomes import Reply


def check_load(counts, effects):
    """Compare the mutating calls in the output of load.mjs with their effects, and remove them from it."""
    outcomes.check_all(
        {line: Reply.from_sdk(call) for line, call in counts.pop("writes").items()}, effects
    )


class OfficialClients:
    """Runs tagged_load.mjs within a `with` block. `prefix` is a command that runs it elsewhere, such as nsenter."""

    def __init__(self, url, upstreams, keys, prefix=()):
        self.events = []
        self.process = subprocess.Popen(
            [*prefix, NODE, f"{CLIENTS}/tagged_load.mjs", url, ",".join(upstreams), *keys],
            text=True,
            stdin=subprocess.PIPE,
            stdout=subprocess.PIPE,
        )
        self.reader = threading.Thread(target=self.read)
        self.reader.start()

    def read(self):
        for line in self.process.stdout:
            self.events.append(json.loads(line))

    def __enter__(self):
        return self

    def __exit__(self, *_):
        self.process.stdin.close()
        try:
            self.process.wait(WAIT_TIMEOUT_S)
        finally:
            self.process.kill()
            self.reader.join()

    def calls(self, since=0):
        return [event for event in self.events[since:] if "tag" in event]

    def check(self, effects, attempt=outcomes.MARKED):
        outcomes.check_all(
            {call["tag"]: Reply.from_sdk(call) for call in self.calls()}, effects, attempt
        )

    def wait_served(self):
        """Wait until every worker has ended another call."""
        wait_until(
            lambda: {"connected": True} in self.events or self.process.poll(),
            WAIT_TIMEOUT_S,
            "all have connected",
        )
        assert self.process.poll() is None, "a client could not connect"
        since, workers = len(self.events), {
            event["worker"] for event in self.events if "worker" in event
        }
        wait_until(
            lambda: {call["worker"] for call in self.calls(since)} == workers,
            WAIT_TIMEOUT_S,
            "all have called",
        )
