"""Tests the way from a checkout to a running deployment: `make dist`, a real registry, and the guide."""

import contextlib
import json
import os
import re
import shutil
import subprocess

import pytest

from cluster import TOP, wait_for
from release import Release
from scenarios import guide_script

REGISTRY = "localhost:5000"


@contextlib.contextmanager
def registry(cluster, directory):
    """Serve one registry on the loopback interface of the control plane and of every node.

    The control plane, where the guide's commands run, gets HTTPS. containerd uses HTTP for localhost.
    """
    cluster.run(TOP / "scripts" / "make-certificates.sh", directory / "tls", "localhost")
    tls = {
        "certificate": str(directory / "tls" / "localhost.pem"),
        "key": str(directory / "tls" / "localhost.key"),
    }
    places = [([], {"tls": tls})] + [
        ([cluster.directory / "cluster" / "on", node["metadata"]["name"].removeprefix("node")], {})
        for node in cluster.get("nodes")["items"]
    ]
    with contextlib.ExitStack() as stack:
        for number, (enter, options) in enumerate(places):
            config = directory / f"registry-{number}.json"
            config.write_text(
                json.dumps(
                    {
                        "version": "0.1",
                        "log": {"level": "error", "accesslog": {"disabled": True}},
                        "storage": {"filesystem": {"rootdirectory": str(directory / "storage")}},
                        "http": {"addr": "127.0.0.1:5000", **options},
                    }
                )
            )
            # Signals do not pass through `on`, so the registry ends with its standard input.
            script = 'docker-registry serve "$0" 2>"$0.log" & read -r _; kill $!'
            stack.enter_context(
                cluster.spawn(*enter, "sh", "-c", script, config, stdin=subprocess.PIPE)
            )
            wait_for(
                lambda enter=enter: cluster.run(*enter, "ss", "-Hltn", "sport = 5000").stdout,
                "the registry listens",
            )
        yield


def test_push_and_install(site):
    """the guide's commands push all images and the chart of a snapshot, and the cluster pulls and runs them"""
    cluster = site.cluster
    if not (cluster.private and shutil.which("skopeo") and shutil.which("docker-registry")):
        pytest.skip(
            "needs the private cluster, and tools/deps/ensure.sh tools/deps/packages-registry.txt"
        )
    release = Release(cluster, "test-registry", site.settings)
    directory = cluster.directory / "checkout"
    directory.mkdir()
    (directory / "deploy").symlink_to(TOP / "deploy")
    build = os.path.abspath(os.environ["LAB_BUILD"])
    (directory / "Makefile").write_text(
        f"dist:\n\t{TOP}/tools/release/dist.sh {build} $(CURDIR)/build/dist\n"
    )

    def follow(heading):
        script = re.sub(r"\bmcp\b", release.namespace, guide_script(heading)).replace(
            "REGISTRY", REGISTRY
        )
        cluster.run(
            "env", "-C", directory, f"SSL_CERT_FILE={directory}/tls/ca.pem", "bash", "-ec", script
        )

    def images():
        pods = [*release.pods().values(), *release.pods("erlmcp-haproxy").values()]
        return {container["image"] for pod in pods for container in pod["spec"]["containers"]}

    with registry(cluster, directory):
        follow("Building and pushing the images")
        version = (directory / "build" / "dist" / "VERSION").read_text().strip()
        assert (
            "-dev" in version
            or f"v{version}" in cluster.run("git", "-C", TOP, "tag", "--points-at").stdout.split()
        )
        follow("Installing")
        release.wait_ready()
        image = f"{REGISTRY}/erlmcp:{version}"
        assert images() == {image, f"{image}-haproxy"}
        packaged = cluster.run(
            "env",
            f"SSL_CERT_FILE={directory}/tls/ca.pem",
            "helm",
            "template",
            f"oci://{REGISTRY}/charts/erlmcp",
            "--version",
            version,
            f"--set=image.repository={REGISTRY}/erlmcp",
            "--set=auth.apiKeys=true",
        )
        assert set(re.findall(r'image: "(.*)"', packaged.stdout)) == images()
        release.kubectl(
            "run",
            "npx",
            f"--image={image}-nodejs",
            "--restart=Never",
            "--command",
            "--",
            "npx",
            "--version",
        )
        release.kubectl(
            "wait", "pod/npx", "--for=jsonpath={.status.phase}=Succeeded", "--timeout=300s"
        )
    release.remove()
