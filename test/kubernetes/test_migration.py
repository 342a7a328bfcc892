"""Moves a deployment of 0.3.0's plain manifests, with the previous release's image, to the chart, as the guide describes."""

import json
import os

import pytest

import images
from cluster import TOP, WAIT_S
from host import previous_tree
from release import Clients, Release, image_values, upstream
from scenarios import guide_script, wait_for_doctor
from stalls import premise

UPSTREAMS = {"v1": upstream(0), "v2": upstream(0, "shared")}
PINNED = {"ERLMCP_MCP_PREFER_SESSIONS": "false"}  # the v2 clients support one protocol version


def apply_manifests(release, base, directory):
    """Apply the manifests as a user would: with a kustomization for the images, upstreams and settings."""

    def patch(kind, name, changes):
        return {
            "target": {"kind": kind, "name": name},
            "patch": json.dumps(
                [{"op": "add", "path": path, "value": value} for path, value in changes]
            ),
        }

    container = "/spec/template/spec/containers/0"
    variables = [
        (f"{container}/env/-", {"name": name, "value": value})
        for name, value in {**release.settings, **PINNED, "ERLMCP_LOG_LEVEL": "info"}.items()
    ]
    (directory / "kustomization.yaml").write_text(
        json.dumps(
            {
                "namespace": release.namespace,
                "resources": [os.path.relpath(base, directory)],
                "patches": [
                    patch(
                        "StatefulSet",
                        "erlmcp",
                        [(f"{container}/image", images.reference("previous")), *variables],
                    ),
                    patch(
                        "Deployment",
                        "erlmcp-haproxy",
                        [(f"{container}/image", images.reference("haproxy"))],
                    ),
                    patch(
                        "ConfigMap",
                        "erlmcp-config",
                        [("/data/mcp.json", json.dumps({"mcpServers": UPSTREAMS}))],
                    ),
                ],
            }
        )
    )
    release.kubectl(
        "create",
        "secret",
        "generic",
        "erlmcp-cookie",
        "--from-literal=cookie=a-cookie-for-the-kubernetes-tests",
    )
    release.cluster.kubectl("apply", "-k", directory)


@pytest.mark.retry_on_stall
def test_migration(site, tmp_path):
    """the migration fails no call, keeps the cluster, sessions and blocks, and leaves no old setting behind"""
    tree = previous_tree(installable=True, version="0.4.0")
    base = previous_tree(version="0.3.0") / "deploy" / "kubernetes" / "base"
    site.cluster.load(images.write("previous", tree, site.cluster.directory))
    release = Release(site.cluster, f"test-migration-{os.urandom(2).hex()}", site.settings)
    apply_manifests(release, base, tmp_path)
    release.wait_ready()
    release.execute("erlmcp-0", "erlmcp-admin", "user", "block", "mallory")
    cluster_id = release.status()["cluster_id"]

    (tmp_path / "deploy").symlink_to(TOP / "deploy")
    (tmp_path / "values.yaml").write_text(
        json.dumps(
            {
                "image": image_values("erlmcp"),
                "haproxy": {"image": image_values("haproxy")},
                "upstreams": UPSTREAMS,
                "settings": {**site.settings, **PINNED},
            }
        )
    )
    script = guide_script("Migrating from the plain manifests").replace(
        "erlmcp-prod", release.namespace
    )
    # The v1 clients never open a second session, so they are served only if theirs survives.
    with Clients(site.cluster, "load", release.proxied) as clients:
        clients.wait_served()
        site.cluster.run("env", "-C", tmp_path, "bash", "-ec", script, timeout=2 * WAIT_S)
        release.wait_ready()
        clients.wait_served()
    failed = clients.check("migration")

    for pod in release.pods().values():
        container = pod["spec"]["containers"][0]
        assert container["image"] == images.reference(
            "erlmcp"
        ) and "ERLMCP_LOG_LEVEL" not in json.dumps(container["env"])
    assert release.status()["cluster_id"] == cluster_id
    assert "mallory" in release.execute("erlmcp-1", "erlmcp-admin", "user", "list").stdout
    wait_for_doctor(release)
    site.cluster.run(
        "helm",
        "upgrade",
        "erlmcp",
        TOP / "deploy" / "helm" / "erlmcp",
        "-n",
        release.namespace,
        "--reuse-values",
    )
    release.remove()
    premise(not failed, failed)
