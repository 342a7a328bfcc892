"""Tests which events page, with the chart's rules and a real Prometheus and Alertmanager.

The test does the work of the Prometheus operator: it loads the rules and resolves the PodMonitors.
"""

import json

import pytest
import yaml

from alerting import MEMBER_STOPPED, Alerting
from cluster import WAIT_S, wait_for
from policies import matches
from release import CHART
from scenarios import no_failed_call


def monitoring_objects(release, kind):
    manifest = release.cluster.run(
        "helm",
        "template",
        "erlmcp",
        CHART,
        "-n",
        release.namespace,
        "--set",
        "monitoring.enabled=true,auth.allowAnonymous=true,backup.enabled=false",
        "-f",
        "-",
        stdin=json.dumps(release.default_values()),
    ).stdout
    return [one for one in yaml.safe_load_all(manifest) if one and one["kind"] == kind]


def find_targets(release, monitors):
    """Return {address and port: labels} of the running pods that these PodMonitors select."""
    targets = {}
    for pod in release.cluster.get(
        "-n", release.namespace, "pods", "--field-selector=status.phase=Running"
    )["items"]:
        ports = {
            port["name"]: port["containerPort"]
            for one in pod["spec"]["containers"]
            for port in one.get("ports", [])
        }
        for monitor in monitors:
            if "podIP" in pod["status"] and matches(
                monitor["spec"]["selector"], pod["metadata"]["labels"]
            ):
                (endpoint,) = monitor["spec"]["podMetricsEndpoints"]
                targets[f"{pod['status']['podIP']}:{ports[endpoint['port']]}"] = {
                    "job": f"{release.namespace}/{monitor['metadata']['name']}",
                    "namespace": release.namespace,
                    "pod": pod["metadata"]["name"],
                    "__metrics_path__": endpoint["path"],
                }
    return targets


def test_pages(site, tmp_path):
    """draining a node only opens tickets, and losing the proxies pages"""
    if not site.cluster.private:
        pytest.skip("scraping pods requires the private cluster")
    release = site.staging
    release.wait_ready()
    monitors = monitoring_objects(release, "PodMonitor")
    for one in monitoring_objects(release, "PrometheusRule"):
        (tmp_path / f"{one['metadata']['name']}.rules").write_text(json.dumps(one["spec"]))

    with Alerting(site.cluster.prefix, tmp_path, tmp_path / "*.rules") as alerting:

        def scrape_until(condition, what):
            def check():
                alerting.scrape(find_targets(release, monitors))
                return condition()

            wait_for(check, what)

        def healthy():
            return len(alerting.query("up == 1")) == 5 and not alerting.critical()

        scrape_until(healthy, "the members and proxies are scraped")
        node = min(
            {pod["spec"]["nodeName"] for pod in release.pods().values()}
            - {site.cluster.client_node}
        )
        with no_failed_call(site, "monitored drain"):
            try:
                # The member's volume is local, so it stays down until the node returns.
                release.kubectl("drain", node, "--delete-emptydir-data", f"--timeout={WAIT_S}s")
                scrape_until(
                    lambda: MEMBER_STOPPED <= alerting.delivered("ticket"),
                    "RB-010's alerts are delivered",
                )
                assert alerting.critical() == MEMBER_STOPPED | {
                    "ErlmcpMemberMissing"
                }, "a longer drain would page"
            finally:
                release.kubectl("uncordon", node)
            scrape_until(healthy, "the member is back")
        assert not alerting.delivered("page")

        try:
            release.kubectl("scale", "deployment", "erlmcp-haproxy", "--replicas=0")
            scrape_until(lambda: alerting.delivered("page"), "a page is delivered")
            assert alerting.delivered("page") == {"ErlmcpNoProxyRunning"}
        finally:
            release.kubectl("scale", "deployment", "erlmcp-haproxy", "--replicas=2")
        scrape_until(healthy, "the alert is resolved")
