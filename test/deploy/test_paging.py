"""Tests which faults page through a real Alertmanager, and what HAProxy reports about failed requests."""

import re
import shutil

import pytest

import balancers
import fabric
from alert_rules import PROMETHEUS, rules
from alerting import MEMBER_STOPPED, Alerting
from lab import WAIT_TIMEOUT_S, Lab, wait_until
from mcp import PORT

DELIVERY_MAX_S = 180


@pytest.fixture
def lab():
    if fabric.why_no_namespaces():
        pytest.skip("network namespaces are not allowed here")
    with Lab(3) as cluster:
        cluster.start()
        yield cluster


@pytest.fixture
def alerting(lab, tmp_path):
    with Alerting(lab.fabric.command(0), tmp_path) as running:
        running.scrape(
            {f"{lab.fabric.address(node.host)}:{PORT}": {"job": "erlmcp"} for node in lab.nodes}
        )
        wait_until(
            lambda: len(running.query("erlmcp_serving == 1")) == 3,
            DELIVERY_MAX_S,
            "the nodes are scraped",
        )
        yield running


@pytest.mark.skipif(
    not shutil.which("amtool"), reason="Alertmanager is not installed: make deps-system"
)
def test_routes():
    """every critical alert pages, except the two that any stopped member causes"""
    for name, rule in rules().items():
        severity = rule["labels"]["severity"]
        receiver = fabric.run(
            "amtool",
            "config",
            "routes",
            "test",
            f"--config.file={PROMETHEUS}/alertmanager.yml",
            f"alertname={name}",
            f"severity={severity}",
        )
        assert receiver.strip() == (
            "page" if severity == "critical" and name not in MEMBER_STOPPED else "ticket"
        ), name


@pytest.mark.timing
def test_replacement(lab, alerting):
    """a member that is drained, stopped and replaced by one that cannot join yet only opens tickets"""
    node = lab.leader()
    node.stop()
    wait_until(
        lambda: MEMBER_STOPPED <= alerting.delivered("ticket"), DELIVERY_MAX_S, "tickets are opened"
    )
    assert alerting.critical() == MEMBER_STOPPED | {
        "ErlmcpMemberMissing"
    }, "a longer stop would page"
    node.wipe()
    lab.isolate(node)
    node.start()
    wait_until(
        lambda: alerting.query('count_over_time(erlmcp_cluster_info{cluster_id=""}[5m]) > 3'),
        DELIVERY_MAX_S,
        "the empty node has been evaluated",
    )
    assert alerting.critical() == MEMBER_STOPPED | {
        "ErlmcpMemberMissing"
    }, "the empty node would page"
    lab.heal()
    wait_until(lambda: not alerting.critical(), DELIVERY_MAX_S, "the alerts are resolved")
    assert not alerting.delivered("page")


@pytest.mark.timing
def test_partition(lab, alerting):
    """a fenced node pages, and so does the loss of the quorum"""
    lab.isolate(lab.nodes[0])
    wait_until(
        lambda: alerting.delivered("page") == {"ErlmcpNodeFenced"},
        DELIVERY_MAX_S,
        "the fenced node pages",
    )
    lab.nodes[1].kill9()
    wait_until(
        lambda: alerting.delivered("page") == {"ErlmcpNodeFenced", "ErlmcpNoNodeServing"},
        DELIVERY_MAX_S,
        "the outage pages",
    )


@pytest.mark.parametrize("name", ["haproxy", "haproxy-tls", "chart"])
def test_proxy_reports_failures(lab, name):
    """HAProxy counts and logs a failed request, without its query, and does not log a successful one"""
    with lab.on_bridge(), balancers.balanced(lab, name, log_format=None) as url:

        def count_errors():
            metrics = fabric.run(
                "curl",
                "-sf",
                f"http://127.0.0.1:{balancers.BALANCER_PORT + balancers.METRICS_OFFSET}/metrics",
            )
            assert 'haproxy_frontend_status{proxy="mcp"' in metrics
            return int(
                re.search(
                    r'haproxy_frontend_http_responses_total{proxy="mcp",code="5xx"} (\d+)', metrics
                )[1]
            )

        before, log = count_errors(), balancers.log(lab)
        fabric.run("curl", "-skf", url.replace("/mcp", "/health"))
        for node in lab.nodes:
            node.kill9()
        fabric.run("curl", "-sk", url + "?code=secret")
        wait_until(
            lambda: log.grep("client=127.0.0.1 method=GET path=/mcp status=503"),
            WAIT_TIMEOUT_S,
            "the failure is logged",
        )
        assert count_errors() == before + 1
        assert not log.grep("secret|path=/health|path=/metrics|ignored")
