"""Waits for what a rolling restart depends on: readiness and `may-stop`."""

from lab import WAIT_TIMEOUT_S, wait_until


def wait_ready(node):
    wait_until(lambda: node.status().get("serving"), WAIT_TIMEOUT_S, f"{node} is ready")


def wait_unready(node, reason, *words):
    def matches():
        health = node.status().get("health", {})
        return health.get("reason") == reason and all(word in health["message"] for word in words)

    wait_until(matches, WAIT_TIMEOUT_S, f"{node} reports {reason} with {words}")


def wait_may_stop(asked, node, code, text=""):
    def matches():
        done = asked.run("erlmcp-admin", "may-stop", node.name)
        return done.returncode == code and text in " ".join(done.stdout.split())

    wait_until(matches, WAIT_TIMEOUT_S, f"may-stop {node} exits with {code}")
