"""Fetch metrics and other HTTP paths from a node."""

import json
import time

from lab import HTTP_PORT, WAIT_TIMEOUT_S, NoResponse

PORT = HTTP_PORT
CURL_CANNOT_CONNECT = 7
OPENMETRICS = "application/openmetrics-text;version=1.0.0"


def parse(text):
    """Return the samples as {name: {labels as a sorted tuple of pairs: value}}."""
    samples = {}
    for line in text.splitlines():
        if line.startswith("#") or not line:
            continue
        head, value = line.rsplit(" ", 1)
        name, _, labels = head.partition("{")
        pairs = []
        for pair in labels.rstrip("}").split(",") if labels else []:
            key, _, quoted = pair.partition("=")
            pairs.append((key, quoted.strip('"')))
        samples.setdefault(name, {})[tuple(sorted(pairs))] = float(value)
    return samples


def get(node, path, accept="text/plain"):
    """Send a GET request from a lab node's host and return (status code, body).

    Raises NoResponse if the node is not listening, so wait_until() can poll a starting node.
    """
    done = node.shell(
        "curl",
        "-sS",
        "--noproxy",
        "*",
        "-H",
        f"Accept: {accept}",
        "-w",
        r"\n%{http_code}",
        f"http://{node.lab.fabric.address(node.host)}:{PORT}{path}",
        timeout=60,
    )
    if done.returncode == CURL_CANNOT_CONNECT:
        raise NoResponse(f"{node}: GET {path}: {done.stderr.strip()}")
    assert done.returncode == 0, done.stderr
    body, _, code = done.stdout.rpartition("\n")
    return int(code), body


class Metrics:
    """One scrape. Status 503 is retried, because a brief stall of the node causes it."""

    def __init__(self, node):
        deadline = time.monotonic() + WAIT_TIMEOUT_S
        code, self.text = get(node, "/metrics")
        while code == 503 and time.monotonic() < deadline:
            time.sleep(0.2)
            code, self.text = get(node, "/metrics")
        assert code == 200, code
        self.samples = parse(self.text)

    def value(self, name, **labels):
        """Return a sample's value, or None if it is absent."""
        return self.samples.get(name, {}).get(tuple(sorted(labels.items())))


def readiness_agrees(node, reason):
    """Return whether /readyz, /health, the metrics and both forms of `status` report the node as unready for this
    reason. The state can change between the requests, so use this with wait_until()."""
    code, line = get(node, "/readyz")
    metrics = Metrics(node)
    text, as_json = node.run("erlmcp-admin", "status"), node.run("erlmcp-admin", "status", "--json")
    status = json.loads(as_json.stdout)
    headline = (
        f"not ready: {reason}" if status["state"] in ("serving", "degraded") else status["state"]
    )
    return (
        code == (404 if reason == "draining" else 503)
        and line.startswith(f"not ready: {reason}: ")
        and json.loads(get(node, "/health")[1])["reason"] == status["health"]["reason"] == reason
        and metrics.value("erlmcp_serving") == 0
        and metrics.value("erlmcp_fenced") == (status["state"] == "fenced")
        and not status["serving"]
        and text.returncode == as_json.returncode == 2
        and text.stdout.startswith(f"{node.name}: {headline}")
    )
