"""Clusters with an audit log, and a check of that log while nodes are killed."""

import collections
import concurrent.futures
import glob
import http.client
import json
import os
import random
import re
import threading
import time

import outcomes
from forwarding import Cluster, request
from lab import Log, wait_until
from outcomes import Reply
from roaming_client import RoamingClient


class Audited:
    """Gives each node of a lab an audit log."""

    def enable_audit(self, **settings):
        self.settings.update(settings, ERLMCP_AUDIT_LOG_ARGUMENTS="true")
        for node in self.nodes:
            node.settings["ERLMCP_AUDIT_LOG"] = os.path.join(
                self.directory, f"audit{node.host}.log"
            )
        return self

    def records(self, **fields):
        """Return the complete records in all files that have the given fields."""
        found = []
        for path in filter(os.path.isfile, glob.glob(os.path.join(self.directory, "audit*.log*"))):
            found += [
                json.loads(line) for line in Log(path).text().split("\n")[:-1] if line.endswith("}")
            ]
        return [record for record in found if fields.items() <= record.items()]

    def wait_record(self, **fields):
        return wait_until(lambda: self.records(**fields), 60, f"a record with {fields}")[0]

    def calls(self, *options, node=0, down=()):
        """Return the output of `erlmcp-admin calls` once all nodes but those in `down` respond in time."""

        def complete_listing():
            done = self.nodes[node].run("erlmcp-admin", "calls", "--json", *options)
            if not done.stdout:  # checking a user's name needs a leader
                return None
            listing = json.loads(done.stdout)
            return listing["unreachable"] == [member.name for member in down] and listing

        return wait_until(complete_listing, 60, "the running nodes list their calls")


class ThreeNodes(Audited, Cluster):
    pass


def send_calls(lab, number, stop, ids, replies):
    """Make mutating calls through random nodes. Abandon some of them, and delete some sessions."""
    client = None
    for sequence in range(10**7):
        if stop.wait(0.02):
            return
        name, node = f"call{number}x{sequence}", random.randrange(3)
        try:
            client = client or RoamingClient(lab)
            if client.headers["Mcp-Session-Id"] is None:  # the node has rejected `initialize`
                client = None
                continue
            response = request(client, node, "write", name=name)
            if response.status == 200:
                ids[name] = response.getheader("X-Request-Id")
            if random.random() < 0.8:
                replies[name] = Reply.from_http(response.status, response.read())
            response.close()
            if response.status in (400, 404) or random.random() < 0.005:
                headers, client = client.headers, None
                lab.send(node, "DELETE", None, headers).read()
        except (OSError, http.client.HTTPException):
            pass


def run_kills(kills, clients):
    """Kill nodes under load, check that each side effect has a record, and return a summary."""
    stop, ids, replies = threading.Event(), {}, {}
    with ThreeNodes().enable_audit().serve("upstream") as lab:
        with concurrent.futures.ThreadPoolExecutor(clients) as pool:
            senders = [
                pool.submit(send_calls, lab, number, stop, ids, replies)
                for number in range(clients)
            ]
            try:
                for number in range(1, kills + 1):
                    before = len(ids)
                    wait_until(
                        lambda before=before: len(ids) >= before + 5 * clients,
                        120,
                        "calls are served",
                    )
                    time.sleep(
                        random.uniform(0, 0.5)
                    )  # vary the timing relative to calls in flight
                    victims = lab.nodes if number % 10 == 0 else [random.choice(lab.nodes)]
                    for node in victims:
                        node.kill9()
                    for node in victims:
                        node.start()
                    lab.wait_serving()
            finally:
                stop.set()
        for sender in senders:
            sender.result()
        effects = collections.Counter(
            re.findall(r"^call\d+x\d+$", Log(os.path.join(lab.directory, "events")).text(), re.M)
        )
        records = collections.defaultdict(list)

        def all_recorded():
            records.clear()
            for record in lab.records():
                if "arguments" in record:  # not in that of a node that took the call over
                    records[record["arguments"]["name"]].append(record)
            return all(
                any(r["outcome"] not in ("invalid", "unavailable") for r in records[name])
                for name in effects
            )

        wait_until(all_recorded, 60, "every side effect has a record")
    outcomes.check_all(replies, effects)
    for name in effects:
        assert {r["request_id"] for r in records[name]} == {
            ids.get(name, records[name][0]["request_id"])
        }, records[name]
    only_recovered = sum(all(r.get("recovered") for r in records[name]) for name in effects)
    repeated = sum(len(records[name]) > 1 for name in effects)
    return (
        f"{kills} kills, {len(effects)} side effects, all with a record: {only_recovered} only with a recovered one, "
        f"{repeated} with more than one"
    )
