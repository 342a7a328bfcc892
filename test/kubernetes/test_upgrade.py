"""Upgrades the previous release's chart and image to this one, as doc/operations/upgrading.md describes."""

import json
import re

import pytest

import images
from cluster import TOP, WAIT_S, wait_for
from host import previous_tree
from release import CHART, CLIENT_NAMESPACE, HAS_LANDLOCK, IN_CLIENT_POD, Clients, Release, image_values, upstream
from scenarios import follow_guide, wait_for_doctor
from stalls import premise

GUIDE = TOP / "doc" / "operations" / "upgrading.md"


def validate_with_new_image(release):
    """Run the guide's commands and return the CompletedProcess."""
    script = next(block for block in re.findall(r"```sh\n(.*?)```", GUIDE.read_text(), re.S) if "kubectl" in block)
    script = re.sub(r"\bmcp\b", release.namespace, script).replace("REGISTRY/erlmcp:VERSION", images.reference("erlmcp"))
    return release.cluster.run("bash", "-ec", script, check=False)


def previous_values(site):
    """Values with an upstream that names a service on its own host, and clients that are pinned to a protocol version."""
    ledger = {"to": [{"namespaceSelector": {"matchLabels": {"kubernetes.io/metadata.name": CLIENT_NAMESPACE}}}]}
    check = {"intervalSeconds": 2, "timeoutSeconds": 10, "failures": 6} if site.settings else {}  # with --relaxed
    return {"image": image_values("previous"), "haproxy": {"image": image_values("haproxy"), "check": check},
            "upstreams": {"v1": {**upstream(0), "env": {"CACHE": "redis://localhost:6379"}}, "v2": upstream(0, "shared")},
            "auth": {"apiKeys": True, "rules": [{"groups": ["dev"], "upstreams": ["*"]}]},
            "tls": {"secretName": "erlmcp-tls", "http": True, "cluster": True},
            "resources": {"requests": {"cpu": "100m", "memory": "1Gi"}, "limits": {"memory": "1Gi"}},
            "networkPolicy": {"egress": [ledger]},
            "settings": {**site.settings, "ERLMCP_AUDIT_LOG": "stdout", "ERLMCP_MCP_PREFER_SESSIONS": "false"}}


@pytest.mark.retry_on_stall
@pytest.mark.parametrize("reuse", [False, True], ids=["values_file", "reuse_values"])
def test_helm_upgrade(site, reuse):
    """the new validate runs in an old pod, and `helm upgrade` fails no call and keeps sessions, keys and blocks"""
    tree = previous_tree(installable=True)
    site.cluster.load(images.write("previous", tree, site.cluster.directory))
    release = Release(site.cluster, f"test-upgrade-{len(list(site.cluster.directory.glob('*upgrade-*')))}", site.settings)
    directory, _ = follow_guide(release, "Enabling TLS")
    site.cluster.run(*IN_CLIENT_POD, "tee", "/tmp/ca.pem", stdin=(directory / "tls" / "ca.pem").read_text())
    url, trust = release.proxied.replace("http:", "https:"), "NODE_EXTRA_CA_CERTS=/tmp/ca.pem"

    def helm(chart, values, *options):
        site.cluster.run("helm", "upgrade", "--install", "erlmcp", chart, "-n", release.namespace, "--wait",
                         f"--timeout={WAIT_S}s", *options, "-f", "-", stdin=json.dumps(values))
        release.wait_ready()

    def admin(*arguments):
        return release.execute("erlmcp-0", "erlmcp-admin", *arguments).stdout.strip()

    def outcomes(key):
        with Clients(site.cluster, "single", url, key, variables=[trust]) as clients:
            pass
        return [event.get("status") or event.get("error", "done") for event in clients.events
                if event["event"] in ("ended", "rejected")]

    values = previous_values(site)
    helm(tree / "deploy" / "helm" / "erlmcp", values)
    alice, blocked = (admin("key", "create", "--user", user, "--groups", "dev") for user in ("alice", "bob"))
    admin("user", "block", "bob")
    report = validate_with_new_image(release)
    assert report.returncode == 0, report
    assert not HAS_LANDLOCK or '"127.0.0.1:6379" to sandbox.network' in report.stdout, report

    changes = {"image": image_values("erlmcp"),
               "upstreams": {"v1": {**values["upstreams"]["v1"],
                                    "sandbox": HAS_LANDLOCK and {"network": ["default", "127.0.0.1:6379"]}}}}
    for section, members in changes.items():
        values[section] = {**values[section], **members}
    wait_for(lambda: outcomes(alice) == ["done"] * 2, "the proxies reach the members", 90)
    # The v1 clients never open a second session, so they are served only if theirs survives.
    with Clients(site.cluster, "load", url, variables=[trust, f"KEY={alice}"]) as clients:
        clients.wait_served()
        helm(CHART, *((changes, "--reuse-values") if reuse else (values,)))
        clients.wait_served()
    failed = clients.check("upgrade")
    assert {pod["spec"]["containers"][0]["image"] for pod in release.pods().values()} == {images.reference("erlmcp")}
    assert outcomes(alice) == ["done"] * 2 and outcomes(blocked) == [403] * 2
    assert release.status()["revision"]
    wait_for_doctor(release)
    release.remove()
    premise(not failed, failed)
