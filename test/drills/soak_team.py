"""Check that the memory of a node levels off while a team uses the cluster for hours.

Users sign in, connect an account, refresh tokens, open sessions, call sandboxed and HTTP servers, and
abandon some of their calls, prompts, streams and sessions. An operator changes the configuration and
queries the nodes. The third node is killed and the leader is paused, in turn; the first two nodes are
never restarted. The load is paced, so other tests can run at the same time. Prints a sample every
minute, and exits with 1 if a resource keeps growing, a result is wrong or too many calls fail.
"""

import argparse
import collections
import contextlib
import http.client
import itertools
import json
import os
import random
import re
import sys
import threading
import time
from concurrent.futures import ThreadPoolExecutor

TEST = os.path.dirname(os.path.dirname(os.path.abspath(__file__)))
sys.path[:0] = [os.path.join(TEST, "lab"), os.path.join(TEST, "support/servers")]

import team
from audit import Audited
from gateway import python, rewrite
from login_client import Client
from oauth_servers import ProtectedUpstream
from payloads import Ledger, payload_server
from scrape import get
from sign_in_cluster import SignInCluster
from soak_resources import report, sample
from stalls import RELAXED_TIMEOUTS

SIZES = [100] * 30 + [4000] * 12 + [20000] * 6 + [100000, 500000]
TOOLS = ["own_read", "own_write", "shared_read", "shared_write", "single_read", "single_write"]
CALLS_PER_SESSION = 40
FAULT_INTERVAL_S = 120
# The helpers assert that a step succeeded, which a fault can prevent.
INTERRUPTED = (OSError, http.client.HTTPException, AssertionError, ValueError, KeyError)
# Short lifetimes, so that expiry balances creation within the warm-up.
SETTINGS = {
    "ERLMCP_MCP_SESSION_IDLE_TIMEOUT": "10m",
    "ERLMCP_UPSTREAM_IDLE_TIMEOUT": "2m",
    "ERLMCP_UPSTREAM_SANDBOX": "on",
    "ERLMCP_AUDIT_LOG_FILE_BYTES": "1M",
    **RELAXED_TIMEOUTS,
}


class Cluster(Audited, SignInCluster):
    def __init__(self, notes):
        super().__init__(3, notes={"url": notes.url})
        self.notes = notes
        self.ledger = Ledger(self)
        notes.token_lifetime_s = 120
        self.enable_audit(**SETTINGS)
        rewrite(self, **self.servers(0))

    def servers(self, generation):
        sandbox = {"write": [str(self.ledger.path)]}
        return {
            "notes": {"url": self.notes.url},
            "own": payload_server(state="user", sandbox=sandbox),
            "single": payload_server(state="cluster", sandbox=sandbox),
            "shared": payload_server(state="shared", sandbox=sandbox, timeout=100 + generation),
            "asks": python("good"),
        }


class Colleague:
    def __init__(self, lab, number, pause_s, stop):
        self.lab, self.name, self.pause_s, self.stop = lab, f"user{number}", pause_s, stop
        self.rng, self.counts = random.Random(number), collections.Counter()
        self.login = None

    def run(self):
        while not self.stop.wait(self.rng.uniform(0, 10 * self.pause_s)):
            try:
                self.sign_in()
                self.work()
                self.counts["sessions"] += 1
            except INTERRUPTED:
                self.counts["failed"] += 1
        return self.counts

    def sign_in(self):
        previous, self.login = self.login, None
        if previous and self.rng.random() < 0.8:
            self.login = previous.refresh()
            return
        if previous:
            previous.post("/oauth/revoke", None, token=previous.tokens["refresh_token"])
        self.login = Client(self.lab, self.name).redeem()
        self.counts["sign-ins"] += 1

    def work(self):
        self.login.browser.open("/account")
        user = self.login.user(self.login.browser.next_node())
        with contextlib.ExitStack() as streams:
            if has_session := self.rng.random() < 0.8:
                user.initialize(self.rng.choice(["2025-06-18", "2025-11-25"]), elicitation={})
                streams.enter_context(user.send("GET"))
                if self.rng.random() < 0.2:
                    streams.enter_context(user.post("tools/call", name="asks_greet", arguments={}))
            if "notes_connect" in str(user.request("tools/list")):
                self.connect(user.call("notes_connect"))
            for _ in range(CALLS_PER_SESSION):
                if self.stop.wait(self.rng.expovariate(1 / self.pause_s)):
                    break
                user.node = self.login.browser.next_node()
                self.counts[self.call(user)] += 1
        if has_session and self.rng.random() < 0.7:
            user.send("DELETE").close()

    def connect(self, answer):
        """Open the link in a tool's answer, and return whether there was one."""
        if link := re.search(r"then retry: (\S+)", answer):
            self.login.browser.open(link[1])
        return bool(link)

    def call(self, user):
        """Make one call, and return its outcome."""
        choice, size = self.rng.random(), self.rng.choice(SIZES)
        if choice < 0.02:
            connection = self.lab.connect(self.lab.fabric.address(user.node.host), team.PORT)
            connection.request(
                "POST",
                "/mcp",
                json.dumps(
                    user.message(
                        "tools/call", name=self.rng.choice(TOOLS), arguments={"bytes": size}
                    )
                ),
                user.headers,
            )
            connection.close()
            return "abandoned"
        if choice < 0.15:
            text = user.call("notes_whoami")
            if self.connect(text):
                return "connections"
            return (
                "succeeded"
                if text == self.name
                else "wrong"
                if re.fullmatch(r"user\d+", text)
                else "failed"
            )
        tool = self.rng.choice(TOOLS)
        tagged = self.lab.ledger.arguments(tool)
        reply = self.lab.ledger.read(
            tagged, user.post("tools/call", name=tool, arguments={"bytes": size, **tagged})
        )
        text = max(reply.text.split(" "), key=len)  # a note may precede or follow
        return (
            "succeeded" if text == "x" * size else "wrong" if text.startswith("xxx") else "failed"
        )


def operate(lab, stop):
    """Alternate between a configuration change with the usual queries, and a fault."""
    counts, file = collections.Counter(), os.path.join(lab.directory, "next.json")
    for generation in itertools.count(1):
        if stop.wait(FAULT_INTERVAL_S / 2):
            break
        with open(file, "w", encoding="utf-8") as output:
            json.dump({"mcpServers": lab.servers(generation)}, output)
        node = lab.nodes[generation // 2 % 2]
        counts["revisions"] += node.run("erlmcp-admin", "apply", "--servers", file).returncode == 0
        for command in "status", "doctor", "upstreams", "calls", "user list":
            node.run("erlmcp-admin", *command.split())
        get(node, "/metrics")
        if stop.wait(FAULT_INTERVAL_S / 2):
            break
        if generation % 2:
            lab.nodes[2].restart()
            counts["kills"] += 1
        else:
            leader = lab.leader()
            leader.pause()
            stop.wait(8)  # long enough for an election
            leader.cont()
            counts["pauses"] += 1
    return counts


def observe(nodes, minutes, colleagues, workers):
    """Return {(node, resource): peak in each third}."""
    peaks = collections.defaultdict(lambda: [0, 0, 0])
    for minute in range(minutes):
        time.sleep(60)
        for worker in workers:
            assert not worker.done(), worker.result()
        samples = {node.name: sample(node) for node in nodes}
        for name, values in samples.items():
            for resource, value in values.items():
                thirds, third = peaks[name, resource], 3 * minute // minutes
                thirds[third] = max(thirds[third], value)
        calls = {
            outcome: sum(one.counts[outcome] for one in colleagues)
            for outcome in ("succeeded", "failed")
        }
        print(f"minute {minute + 1}:", calls, *samples.values(), flush=True)
    return peaks


def main():
    parser = argparse.ArgumentParser(
        description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter
    )
    parser.add_argument("--minutes", type=int, default=120)
    parser.add_argument("--users", type=int, default=50)
    parser.add_argument("--rate", type=float, default=15, help="calls per second")
    options = parser.parse_args()
    stop = threading.Event()
    with ProtectedUpstream() as notes, Cluster(notes) as lab, ThreadPoolExecutor(
        options.users + 1
    ) as threads:
        lab.serve("own", "shared", "asks")
        colleagues = [
            Colleague(lab, number, options.users / options.rate, stop)
            for number in range(options.users)
        ]
        workers = [
            threads.submit(operate, lab, stop),
            *(threads.submit(one.run) for one in colleagues),
        ]
        try:
            peaks = observe(lab.nodes[:2], options.minutes, colleagues, workers)
        finally:
            stop.set()
        counts = sum((worker.result() for worker in workers), collections.Counter())
        lab.ledger.check()
    return 0 if report(peaks, counts, counts.pop("kills", 0)) else 1


if __name__ == "__main__":
    sys.exit(main())
