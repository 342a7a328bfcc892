"""Background load for the drill: read-only calls with 1 MB results, sent to all nodes in turn."""

import collections
import http.client
import itertools
import json
import os
import threading

from forwarding import MEGABYTE, SERVER, text_of
from lab import wait_until
from roaming_client import RoamingClient


class LargeResults:
    """Create it before the lab starts. Calls may fail during faults, but no result may be wrong."""

    def __init__(self, lab, clients):
        self.lab = lab
        self.counts = [collections.Counter() for _ in range(clients)]
        self.stopping = threading.Event()
        self.threads = [
            threading.Thread(target=self.run, args=[counts], daemon=True) for counts in self.counts
        ]
        lab.settings["ERLMCP_MCP_SERVERS_FILE"] = os.path.join(lab.directory, "servers.json")
        with open(lab.settings["ERLMCP_MCP_SERVERS_FILE"], "w", encoding="utf-8") as file:
            json.dump(
                {
                    "mcpServers": {
                        "large": {
                            "command": "python3",
                            "args": [SERVER],
                            "prefix": "",
                            "env": {"LAB": lab.directory},
                        }
                    }
                },
                file,
            )

    def run(self, counts):
        with self.lab.on_bridge():
            client = RoamingClient(self.lab)
            for node in itertools.cycle(range(len(self.lab.nodes))):
                if self.stopping.wait(0.02):
                    return
                client.received.clear()
                try:
                    message = client.listen(
                        node,
                        client.request(
                            node,
                            "tools/call",
                            name="read",
                            arguments={"name": "x", "size": MEGABYTE},
                        ),
                    )
                except (OSError, http.client.HTTPException, AssertionError, ValueError):
                    message = {}
                if "result" not in message or message["result"].get("isError"):
                    counts["failed"] += 1
                else:
                    counts["intact" if text_of(message) == "X" * MEGABYTE else "wrong"] += 1

    def start(self):
        self.lab.wait_serving()
        for thread in self.threads:
            thread.start()
        wait_until(
            lambda: all(counts["intact"] for counts in self.counts), 60, "large results arrive"
        )

    def stop(self):
        """Return the number of calls by outcome: intact, failed and wrong."""
        self.stopping.set()
        for thread in self.threads:
            thread.join()
        return sum(self.counts, collections.Counter())
