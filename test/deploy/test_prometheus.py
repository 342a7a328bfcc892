"""Monitors a lab cluster with a real Prometheus to test partition alerts and all dashboard panels."""

import glob
import json
import math
import os
import shutil
import subprocess
import sys
import urllib.parse

import pytest

import fabric
from lab import TOP, Lab, boottime, server_path, wait_until
from roaming_client import RoamingClient

pytestmark = pytest.mark.default_timeouts

RULES = os.path.join(TOP, "deploy", "prometheus", "rules", "*.yml")
DASHBOARDS = sorted(glob.glob(os.path.join(TOP, "deploy", "grafana", "*.json")))
UPSTREAM = server_path("forwarding_server.py")
HTTP_PORT = 8080
FOR_S = 30  # the `for` duration of SplitBrainDetected in RB-010
NOTICE_MAX_S = 90  # detection, a scrape, an evaluation take seconds; a busy machine takes longer
VARIABLES = {"$job": ".*", "$instance": ".*", "$__rate_interval": "30s"}


class MonitoredCluster:
    """A cluster, and a Prometheus on the observer's host that scrapes it each second."""

    def __init__(self):
        if fabric.why_no_namespaces():
            pytest.skip("network namespaces are not allowed here")
        if not shutil.which("prometheus"):
            pytest.skip("prometheus is not installed")
        self.lab = Lab(3)
        servers = os.path.join(self.lab.directory, "servers.json")
        with open(servers, "w", encoding="utf-8") as file:
            json.dump(
                {
                    "mcpServers": {
                        "s": {
                            "command": "python3",
                            "args": [UPSTREAM],
                            "prefix": "",
                            "timeout": 1,
                            "env": {"LAB": self.lab.directory},
                        }
                    }
                },
                file,
            )
        self.lab.settings.update(ERLMCP_MCP_SERVERS_FILE=servers, ERLMCP_MCP_ALLOW_ANONYMOUS="true")
        self.process = None

    def __enter__(self):
        try:
            self.lab.write_node_scripts()
            self.lab.start()
            self.start_prometheus()
        except BaseException:
            self.close()
            raise
        return self

    def __exit__(self, *_):
        self.close()

    def close(self):
        if self.process:
            self.process.terminate()
            self.process.wait(90)
        self.lab.close()

    def start_prometheus(self):
        targets = [f"{self.lab.fabric.address(node.host)}:{HTTP_PORT}" for node in self.lab.nodes]
        config = {
            "global": {"scrape_interval": "1s", "evaluation_interval": "1s"},
            "rule_files": [RULES],
            "scrape_configs": [{"job_name": "erlmcp", "static_configs": [{"targets": targets}]}],
        }
        directory = os.path.join(self.lab.directory, "prometheus")
        os.mkdir(directory)
        path = os.path.join(directory, "prometheus.yml")
        with open(path, "w", encoding="utf-8") as file:
            json.dump(config, file)  # JSON is YAML
        with open(os.path.join(directory, "log"), "wb") as log:
            self.process = subprocess.Popen(
                self.lab.fabric.command(
                    0,
                    "prometheus",
                    f"--config.file={path}",
                    f"--storage.tsdb.path={directory}/data",
                    "--web.listen-address=127.0.0.1:9090",
                ),
                stdout=log,
                stderr=log,
                preexec_fn=fabric.die_with_parent,
            )
        wait_until(
            lambda: len(self.query("up == 1")) == len(targets),
            NOTICE_MAX_S,
            "all nodes are scraped",
        )

    def get(self, path):
        """Return a Prometheus API response, or {} if there is none."""
        text = self.lab.fabric.on(
            0, "curl", "-s", "-m", "5", "http://127.0.0.1:9090" + path, check=False
        )
        try:
            return json.loads(text)
        except ValueError:
            return {}

    def query(self, expression):
        """The values of an expression now: [(labels, value)]."""
        response = self.get("/api/v1/query?" + urllib.parse.urlencode({"query": expression}))
        assert response.get("status") in ("success", None), (expression, response)
        result = response.get("data", {}).get("result", [])
        return [(one["metric"], float(one["value"][1])) for one in result]

    def alerts(self, name):
        """Return the set of an alert's states (pending, firing), empty if it is inactive."""
        found = self.get("/api/v1/alerts").get("data", {}).get("alerts", [])
        return {one["state"] for one in found if one["labels"]["alertname"] == name}


def expressions():
    """(dashboard, panel, expression) of every query of every panel."""
    for path in DASHBOARDS:
        with open(path, encoding="utf-8") as file:
            for panel in json.load(file)["panels"]:
                for target in panel.get("targets", []):
                    text = target["expr"]
                    for name, value in VARIABLES.items():
                        text = text.replace(name, value)
                    yield os.path.basename(path), panel["title"], text


def generate_traffic(lab):
    """Run reads and writes on every node to populate the metrics."""
    for node in lab.nodes:
        node.eval_with_retries(
            "{ok, Id} = erlmcp_session:create(watched), "
            "ok = erlmcp_session:put(Id, key, value), erlmcp_session:get(Id, key)."
        )


def check_dashboards(monitor):
    """Assert that every panel query returns a value other than NaN."""
    found = list(expressions())
    assert len(found) > 40, len(found)

    def empty_panels():
        with monitor.lab.on_bridge():  # a call that succeeds and one that times out
            client = RoamingClient(monitor.lab)
            for gate in (None, "never"):
                client.request(
                    0, "tools/call", name="read", arguments={"name": "x", "gate": gate}
                ).read()
        return [
            (where, title, text)
            for where, title, text in found
            if all(math.isnan(value) for _, value in monitor.query(text))
        ]

    generate_traffic(monitor.lab)
    try:
        wait_until(lambda: not empty_panels(), NOTICE_MAX_S)
    except AssertionError:
        raise AssertionError(f"no data for {empty_panels()}") from None


@pytest.mark.timing
def test_incident():
    """a partition fires SplitBrainDetected after 30 s, healing resolves it, and all panels have data"""
    with MonitoredCluster() as monitor:
        victim = monitor.lab.leader()
        wait_until(lambda: not monitor.alerts("SplitBrainDetected"), NOTICE_MAX_S, "no alert")
        monitor.lab.isolate(victim)
        since = boottime()
        wait_until(
            lambda: monitor.alerts("SplitBrainDetected"), NOTICE_MAX_S, "the alert is pending"
        )
        wait_until(
            lambda: "firing" in monitor.alerts("SplitBrainDetected"),
            FOR_S + NOTICE_MAX_S,
            "the alert fires",
        )
        assert boottime() - since >= FOR_S - 1, "the alert fired too early"
        wait_until(
            lambda: monitor.query("erlmcp_fenced == 1") and monitor.query("erlang_up == 0"),
            NOTICE_MAX_S,
            "the node is fenced and unreachable",
        )
        wait_until(
            lambda: "firing" in monitor.alerts("ErlmcpNodeFenced"),
            NOTICE_MAX_S,
            "the fenced node is reported",
        )
        monitor.lab.heal()
        wait_until(
            lambda: not monitor.alerts("SplitBrainDetected"),
            NOTICE_MAX_S + FOR_S,
            "the alert is resolved",
        )
        wait_until(
            lambda: not monitor.alerts("ErlmcpNodeFenced"),
            NOTICE_MAX_S,
            "ErlmcpNodeFenced is resolved",
        )
        check_dashboards(monitor)


def test_dashboards():
    """the dashboards match the output of tools/dashboards.py"""
    done = subprocess.run(
        [sys.executable, os.path.join(TOP, "tools", "dashboards.py"), "--check"],
        capture_output=True,
        text=True,
        check=False,
    )
    assert done.returncode == 0, done.stderr
