"""Runs Prometheus and Alertmanager with the shipped routing, and records their notifications.

As a program, this file is the webhook. It prints the receiver and name of each firing alert.
"""

import contextlib
import http.server
import json
import pathlib
import shutil
import subprocess
import sys
import urllib.parse
from unittest import SkipTest

import fabric

SHIPPED = pathlib.Path(__file__).resolve().parents[2] / "deploy" / "prometheus"
PROMETHEUS, ALERTMANAGER, WEBHOOK_PORT = "127.0.0.1:9090", "127.0.0.1:9093", 9099
MEMBER_STOPPED = {"SplitBrainDetected", "ErlangNodeDown"}  # the critical alerts of RB-010


class Alerting(contextlib.ExitStack):
    """Runs within a `with` block. `prefix` is a command that enters a private network namespace."""

    def __init__(self, prefix, directory, rules=SHIPPED / "rules" / "*.yml"):
        super().__init__()
        if not (shutil.which("prometheus") and shutil.which("prometheus-alertmanager")):
            raise SkipTest("Prometheus or Alertmanager is not installed: make deps-system")
        self.prefix, self.directory = prefix, directory
        routing = (SHIPPED / "alertmanager.yml").read_text()
        (directory / "alertmanager.yml").write_text(
            routing.replace("https://alerts.example.com", f"http://127.0.0.1:{WEBHOOK_PORT}")
        )
        (directory / "prometheus.yml").write_text(
            json.dumps(
                {
                    "global": {"scrape_interval": "5s", "evaluation_interval": "5s"},
                    "rule_files": [str(rules)],
                    "alerting": {
                        "alertmanagers": [{"static_configs": [{"targets": [ALERTMANAGER]}]}]
                    },
                    "scrape_configs": [
                        {
                            "job_name": "files",
                            "file_sd_configs": [
                                {"files": ["targets.json"], "refresh_interval": "5s"}
                            ],
                        }
                    ],
                }
            )
        )

    def __enter__(self):
        self.start("notifications", sys.executable, "-B", __file__)
        self.start(
            "alertmanager.log",
            "prometheus-alertmanager",
            "--config.file=alertmanager.yml",
            "--storage.path=alerts",
            f"--web.listen-address={ALERTMANAGER}",
            "--cluster.listen-address=",
        )
        self.start(
            "prometheus.log",
            "prometheus",
            "--config.file=prometheus.yml",
            "--storage.tsdb.path=samples",
            f"--web.listen-address={PROMETHEUS}",
        )
        return self

    def start(self, log, *command):
        with open(self.directory / log, "wb") as output:
            process = self.enter_context(
                subprocess.Popen(
                    [*self.prefix, *command],
                    cwd=self.directory,
                    stdout=output,
                    stderr=output,
                    preexec_fn=fabric.die_with_parent,
                )
            )
        self.callback(process.kill)

    def scrape(self, targets):
        """Replace the targets with {address and port: labels}."""
        draft = self.directory / "targets.new"
        draft.write_text(
            json.dumps(
                [{"targets": [target], "labels": labels} for target, labels in targets.items()]
            )
        )
        draft.replace(self.directory / "targets.json")

    def query(self, expression):
        """Return the labels of each series of the result; none while Prometheus starts."""
        url = f"http://{PROMETHEUS}/api/v1/query?" + urllib.parse.urlencode({"query": expression})
        done = subprocess.run(
            [*self.prefix, "curl", "-sf", "-m", "30", "--noproxy", "*", url],
            capture_output=True,
            check=False,
        )
        return (
            [one["metric"] for one in json.loads(done.stdout)["data"]["result"]]
            if done.returncode == 0
            else []
        )

    def critical(self):
        """Return the names of the critical alerts that are pending or firing."""
        return {labels["alertname"] for labels in self.query('ALERTS{severity="critical"}')}

    def delivered(self, receiver):
        """Return the names of all alerts that `page` or `ticket` has received so far."""
        lines = (self.directory / "notifications").read_text().splitlines()
        return {line.split()[1] for line in lines if line.startswith(f"{receiver} ")}


class Webhook(http.server.BaseHTTPRequestHandler):
    def do_POST(self):
        notification = json.loads(self.rfile.read(int(self.headers["Content-Length"])))
        for alert in notification["alerts"]:
            if alert["status"] == "firing":
                print(notification["receiver"], alert["labels"]["alertname"], flush=True)
        self.send_response(204)
        self.end_headers()


if __name__ == "__main__":
    http.server.HTTPServer(("127.0.0.1", WEBHOOK_PORT), Webhook).serve_forever()
