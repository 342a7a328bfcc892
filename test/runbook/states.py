"""Puts a container deployment into the initial state that a runbook block requires.

Uses only docker commands, as an operator would, and waits for the nodes to report the state.
"""

import json
import time

SETTLE_MAX_S = 90
NOTICE_MAX_S = 90


class NotReached(Exception):
    """A state was not reached in time. The message includes the last observation."""


def await_true(predicate, seconds, what):
    """Poll until the predicate returns True. Any other value is used as the failure reason."""
    end = time.monotonic() + seconds
    while True:
        answer = predicate()
        if answer is True:
            return
        if time.monotonic() > end:
            raise NotReached(f"{what} not within {seconds} s: {answer}")
        time.sleep(0.2)


class States:
    """given=... of literate.py for the containers of one compose file."""

    def __init__(self, shell, containers, network):
        self.shell = shell
        self.containers = containers
        self.network = network

    def reach(self, given):
        """Bring the deployment into the given state."""
        kind, _, names = given.partition(":")
        chosen = [name for name in names.split(",") if name]
        unknown = [name for name in chosen if name not in self.containers]
        if unknown or kind not in (
            "healthy",
            "cut",
            "stopped",
            "shut-down",
            "miscounted",
            "as-left",
        ):
            raise NotReached(f"given={given}: no such state, or no container {unknown}")
        if kind == "as-left" or (kind == "cut" and self.check_partition(chosen) is True):
            return
        if kind == "shut-down":
            self.shut_down(*chosen)
            return
        self.healthy()
        if kind == "cut":
            self.partition(chosen)
        elif kind == "stopped":
            self.run_checked(f"docker stop {' '.join(chosen)}")
        elif kind == "miscounted":
            self.miscount(*chosen)

    def run_checked(self, command):
        code, output = self.shell(command)
        if code != 0:
            raise NotReached(f"{command}: exit code {code}: {output.strip()}")

    def status(self, name):
        """Return a node's cluster status, or {} if it does not respond."""
        _, output = self.shell(f"docker exec {name} erlmcp-admin cluster status --json")
        line = next((one for one in output.splitlines() if one.startswith("{")), "{}")
        try:
            return json.loads(line)
        except ValueError:
            return {}

    def attached(self, name):
        _, output = self.shell(f"docker inspect {name}")
        try:
            networks = json.loads(output)[0]["NetworkSettings"]["Networks"]
        except (ValueError, IndexError, KeyError, TypeError):
            return False
        return any(one == self.network for one in networks or {})

    def healthy(self):
        """Ensure that all nodes are running, connected, serving and caught up."""
        if self.check_health() is not True:
            self.run_checked("docker compose up -d")
            self.connect()

    def connect(self):
        for name in self.containers:
            if not self.attached(name):
                self.run_checked(f"docker network connect {self.network} {name}")
        await_true(self.check_health, SETTLE_MAX_S, "healthy")

    def check_health(self):
        for name in self.containers:
            status = self.status(name)
            if not status.get("serving") or status.get("reachable") != len(self.containers):
                return f"{name}: {status.get('why', 'no answer')}"
            behind = [one["name"] for one in status["members"] if (one.get("lag") or 0) > 256]
            if behind:
                return f"{name}: lagging members: {behind}"
        return True

    def partition(self, chosen):
        for name in chosen:
            self.run_checked(f"docker network disconnect {self.network} {name}")
        await_true(lambda: self.check_partition(chosen), NOTICE_MAX_S, f"{chosen} unreachable")

    def check_partition(self, chosen):
        for name in self.containers:
            wanted = (
                ("fenced", 1)
                if name in chosen
                else ("degraded", len(self.containers) - len(chosen))
            )
            status = self.status(name)
            if (status.get("state"), status.get("reachable")) != wanted:
                return f"{name}: {status.get('why', 'no answer')}"
        return not any(map(self.attached, chosen)) or f"one of {chosen} is connected"

    def shut_down(self, name):
        self.run_checked(f"FORCE_SHUTDOWN=true SHUTDOWN_DELAY=2 docker compose up -d {name}")
        self.connect()
        self.run_checked(f"docker network disconnect {self.network} {name}")
        self.run_checked(f"docker wait {name}")
        self.run_checked(f"docker network connect {self.network} {name}")

    def miscount(self, name):
        self.run_checked(f"ERLMCP_QUORUM_SIZE=7 docker compose up -d {name}")

        def fenced():
            status = self.status(name)
            return (status.get("state"), status.get("reachable")) == (
                "fenced",
                len(self.containers),
            ) or status.get("why")

        await_true(fenced, NOTICE_MAX_S, f"{name} fenced")
