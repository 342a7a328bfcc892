"""Tests that the proxies withdraw one whose host is lost from the Service, and never the last one."""

import contextlib
import json

import pytest

import policies
from cluster import wait_for
from release import IN_CLIENT_POD, is_ready

PROXIES = "erlmcp-haproxy"
TOKEN = "/run/secrets/kubernetes-api/token"


def cut(site, node, match=""):
    """Silently drop the matching packets that a node exchanges with other hosts."""
    return site.cluster.filtering(
        [node],
        "inet cut",
        f"""table inet cut {{
        chain received {{ type filter hook prerouting priority -300; iifname eth0 {match} drop; }}
        chain sent {{ type filter hook postrouting priority 300; oifname eth0 {match} drop; }}
    }}\n""",
    )


def watcher_log(release, pod):
    return release.kubectl("logs", pod["metadata"]["name"], "-c", "watcher")


def ready_addresses(endpoint_slice):
    return {
        one["addresses"][0]
        for one in endpoint_slice["endpoints"] or []
        if one["conditions"]["ready"]
    }


@contextlib.contextmanager
def service_history(release):
    """Yield a function that returns each set of ready addresses that the client Service has had in the block."""
    path = release.cluster.directory / "endpoints"
    url = (
        f"/apis/discovery.k8s.io/v1/namespaces/{release.namespace}/endpointslices"
        "?watch=true&resourceVersion=0&labelSelector=kubernetes.io/service-name=erlmcp"
    )

    def history():
        return [
            ready_addresses(json.loads(line)["object"])
            for line in path.read_text().split("\n")[:-1]
        ]

    with open(path, "w", encoding="utf-8") as file, release.cluster.spawn(
        "kubectl", "get", "--raw", url, stdout=file
    ) as watch:
        try:
            wait_for(
                lambda: history() and len(history()[-1]) == 2, "both proxies are in the Service"
            )
            start = len(history()) - 1
            yield lambda: history()[start:]
        finally:
            watch.kill()


@pytest.fixture
def proxies(site):
    """Both proxies, once they watch each other. The first is not on the clients' host."""
    site.staging.wait_ready()
    pods = sorted(
        site.staging.pods(PROXIES).values(),
        key=lambda pod: pod["spec"]["nodeName"] == site.cluster.client_node,
    )
    assert pods[0]["spec"]["nodeName"] != pods[1]["spec"]["nodeName"]
    for pod, other in (pods, pods[::-1]):
        wait_for(
            lambda pod=pod, other=other: other["metadata"]["name"]
            in watcher_log(site.staging, pod).rpartition("Watching:")[2],
            "the proxies watch each other",
        )
    return pods


@pytest.mark.parametrize(
    "match", ["", "ip saddr 10.244.0.0/16 ip daddr 10.244.0.0/16"], ids=["host", "pod_network"]
)
def test_lost_proxy(site, proxies, match):
    """a proxy that is cut off leaves the Service before Kubernetes notices, cannot remove the other, and returns"""
    lost, survivor = proxies
    node, remaining = lost["spec"]["nodeName"], {survivor["status"]["podIP"]}
    with service_history(site.staging) as history:
        with policies.enforced(site.cluster), cut(site, node, match):
            wait_for(lambda: remaining in history(), "the proxy is withdrawn")
            assert is_ready(site.cluster.get("node", node)), "Kubernetes noticed first"
            if not match:
                # Each connection would have an even chance of reaching the lost proxy.
                script = f"for i in $(seq 20); do timeout 3 nc erlmcp.{site.staging.namespace}.svc 8080 </dev/null; done"
                wait_for(
                    lambda: site.cluster.run(
                        *IN_CLIENT_POD, "sh", "-ec", script, check=False
                    ).returncode
                    == 0,
                    "new connections succeed",
                )
                assert is_ready(
                    site.cluster.get("node", node)
                ), "new connections failed until Kubernetes noticed"
            else:
                wait_for(
                    lambda: len(history()[-1]) == 2,
                    "the kubelet restores the proxy that is cut off",
                )
                wait_for(
                    lambda: watcher_log(site.staging, lost).count("no member on a third host") >= 2,
                    "that proxy has declined to withdraw the other",
                )
        wait_for(lambda: len(history()[-1]) == 2, "the proxy returns")
        assert all(remaining <= addresses for addresses in history()), history()


def test_proxies_separated(site, proxies):
    """two proxies that cannot reach each other never empty the Service, and both end up in it"""
    pair = "{ " + ", ".join(pod["status"]["podIP"] for pod in proxies) + " }"
    with service_history(site.staging) as history:
        with cut(site, proxies[0]["spec"]["nodeName"], f"ip saddr {pair} ip daddr {pair}"):
            wait_for(
                lambda: all(
                    watcher_log(site.staging, pod).endswith("no other proxy\n") for pod in proxies
                ),
                "each proxy has dealt with the other",
            )
            wait_for(
                lambda: len(history()) > 2 and len(history()[-1]) == 2, "the kubelets restore both"
            )
        assert all(history()), history()


def test_proxy_token(site, proxies):
    """only the watcher has a token, which can neither read secrets nor change a pod's spec"""
    release, proxy = site.staging, proxies[0]["metadata"]["name"]
    for pod in (proxy, "erlmcp-0"):
        assert not release.execute(pod, "find", "/run/", "-name", "token").stdout
    token = release.kubectl("exec", proxy, "-c", "watcher", "--", "cat", TOKEN)
    for verb, resource, expected in (
        ("list", "pods", "yes"),
        ("patch", "pods", "no"),
        ("delete", "pods", "no"),
        ("get", "secrets", "no"),
        ("patch", "services", "no"),
    ):
        assert (
            release.kubectl(
                f"--token={token}", "auth", "can-i", verb, resource, check=False
            ).strip()
            == expected
        )
