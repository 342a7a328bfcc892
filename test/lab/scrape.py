"""Fetch metrics and other HTTP paths from a node. get() runs this file on the node's host."""

import http.client
import json
import os
import sys

PORT = 8080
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
    """Send a GET request to a lab node and return (status code, body)."""
    done = node.shell(sys.executable, os.path.abspath(__file__),
                      node.lab.fabric.address(node.host), path, accept, timeout=60)
    assert done.returncode == 0, done.stderr
    code, _, body = done.stdout.partition("\n")
    return int(code), body


class Metrics:
    """One scrape."""

    def __init__(self, node):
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
    headline = f"not ready: {reason}" if status["state"] in ("serving", "degraded") else status["state"]
    return (code == (404 if reason == "draining" else 503) and line.startswith(f"not ready: {reason}: ")
            and json.loads(get(node, "/health")[1])["reason"] == status["health"]["reason"] == reason
            and metrics.value("erlmcp_serving") == 0 and metrics.value("erlmcp_fenced") == (status["state"] == "fenced")
            and not status["serving"] and text.returncode == as_json.returncode == 2
            and text.stdout.startswith(f"{node.name}: {headline}"))


def main(address, path, accept):
    connection = http.client.HTTPConnection(address, PORT, timeout=50)
    connection.request("GET", path, headers={"Accept": accept})
    response = connection.getresponse()
    print(response.status)
    sys.stdout.write(response.read().decode())


if __name__ == "__main__":
    main(*sys.argv[1:])
