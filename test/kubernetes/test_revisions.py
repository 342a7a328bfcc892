"""Changes servers and rules through the chart's Job, with TLS between the members."""

import contextlib
import functools
import json
import os
import subprocess

import pytest
import yaml

import images
import policies
from cluster import HERE, WAIT_S, wait_for
from registries import NpmRegistry
from release import (
    CHART,
    CLIENT_NAMESPACE,
    IN_CLIENT_POD,
    Clients,
    Release,
    image_values,
    is_ready,
    upstream,
)
from scenarios import follow_guide

DEV, SRE = ({"groups": [group], "upstreams": ["*"]} for group in ("dev", "sre"))
TYPO = {"group": ["sre"], "upstreams": ["*"]}
REGISTRY_PORT = 4873


class Deployment(Release):
    """A release whose `values` grant everything to the group dev."""

    def __init__(self, site, namespace, **values):
        super().__init__(site.cluster, namespace, site.settings)
        self.values = {**self.default_values(), "minReadySeconds": 2, **rules(DEV), **values}

    def helm(self, *arguments, **changes):
        return self.cluster.run(
            "helm",
            *arguments,
            "erlmcp",
            CHART,
            "-n",
            self.namespace,
            "-f",
            "-",
            stdin=json.dumps({**self.values, **changes}),
            check=False,
        )

    def upgrade(self, **changes):
        done = self.helm("upgrade", "--install", **changes)
        assert done.returncode == 0, done.stderr

    def rejected(self, **changes):
        """Return what Helm prints for an upgrade that must fail."""
        done = self.helm("upgrade", **changes)
        print(done.stderr)
        assert done.returncode != 0, done.stdout
        return done.stderr

    def grants(self, group, pods=range(3)):
        """The set of the pods' decisions about a call by a member of this group."""
        return {
            self.execute(
                f"erlmcp-{number}",
                "erlmcp-admin",
                "can-i",
                "eve",
                "v1_write",
                "--groups",
                group,
                check=False,
            )
            .stdout.split()[0]
            .rstrip(":")
            for number in pods
        }

    def pod_ids(self):
        return {pod["metadata"]["uid"] for pod in self.pods().values()}

    @contextlib.contextmanager
    def no_failed_call(self, scenario):
        key = self.execute(
            "erlmcp-0", "erlmcp-admin", "key", "create", "--user", "alice", "--groups", "dev"
        ).stdout.strip()
        with Clients(self.cluster, "load", self.proxied, variables=[f"KEY={key}"]) as clients:
            clients.wait_served()
            yield
            clients.wait_served()
        assert not (failed := clients.check(scenario)), failed


def rules(*entries):
    return {"auth": {"apiKeys": True, "rules": list(entries)}}


@functools.cache
def start_registry(cluster):
    """Serve upstream.sh as the npm package notes@1.0.0 from the client pod, and return the registry's URL."""
    address = cluster.get("-n", CLIENT_NAMESPACE, "pod", "clients")["status"]["podIP"]
    with NpmRegistry() as registry:
        registry.url = f"http://{address}:{REGISTRY_PORT}/"
        registry.publish(
            {"name": "notes", "version": "1.0.0", "bin": {"notes": "notes.sh"}},
            {"notes.sh": (HERE / "upstream.sh").read_bytes()},
        )
    for path, content in {
        **registry.archives,
        "notes": json.dumps(registry.packages["notes"]).encode(),
    }.items():
        cluster.run(
            *IN_CLIENT_POD,
            "sh",
            "-c",
            f"mkdir -p /tmp/npm/archives && xxd -r -p >/tmp/npm/{path}",
            stdin=content.hex(),
        )
    cluster.spawn(
        *IN_CLIENT_POD,
        "httpd",
        "-f",
        "-p",
        REGISTRY_PORT,
        "-h",
        "/tmp/npm",
        stdin=subprocess.DEVNULL,
        stderr=subprocess.DEVNULL,
    )
    return registry.url


@pytest.fixture(name="installed", scope="module")
def installed_fixture(site):
    release = Deployment(site, "test-revisions", tls={"secretName": "erlmcp-tls", "cluster": True})
    follow_guide(release, "Enabling TLS")
    yield release
    release.remove()


@pytest.fixture(name="release")
def release_fixture(installed):
    installed.upgrade()
    installed.wait_ready()
    return installed


def test_rules_in_force(release):
    """when an upgrade or a rollback returns, its rules are in force on every pod, and none was replaced"""
    before = release.pod_ids()
    release.upgrade(**rules(DEV, SRE))
    assert release.grants("sre") == {"yes"}
    release.cluster.run("helm", "rollback", "erlmcp", "-n", release.namespace)
    assert release.grants("sre") == {"no"} and release.pod_ids() == before


def test_typo_in_rules(release):
    """a typo in the rules fails the upgrade and no call, also if it is forced or all pods start with that file"""
    before = release.pod_ids()
    with release.no_failed_call("typo in the rules"):
        assert "rule 2: unknown key" in release.rejected(**rules(DEV, TYPO), forceApply=True)
        release.values["podAnnotations"] = {"restarted": "once"}
        assert "rule 2: unknown key" in release.rejected(**rules(DEV, TYPO))
    assert not before & release.pod_ids()
    assert "rule 2: unknown key" in follow_guide(release, "A rejected change")[1]


def test_mistyped_version(release):
    """one upgrade changes the image, a secret and a server; a mistyped package version then fails the upgrade and no call"""

    def servers(version):
        return {
            "v1": upstream(0),
            "v2": {
                **upstream(0, "shared"),
                "command": "npx",
                "args": ["-y", f"notes@{version}"],
                "expand": True,
                "env": {"npm_config_registry": "${REGISTRY}"},
            },
        }

    cluster = release.cluster
    cluster.load(images.write("nodejs", os.environ["LAB_BUILD"], cluster.directory))
    release.kubectl(
        "create",
        "secret",
        "generic",
        "registry",
        f"--from-literal=REGISTRY={start_registry(cluster)}",
    )
    release.values.update(
        image=image_values("nodejs"), secrets={"env": ["registry"]}, upstreams=servers("1.0.0")
    )
    with release.no_failed_call("new image and package, and a mistyped version"):
        before = release.status()["revision"]
        release.upgrade()
        error = release.rejected(upstreams=servers("1.0.9"))
        assert "notes@1.0.9" in error and "erlmcp@erlmcp-" in error
        assert release.status()["revision"] == before + 1
    # These pods cannot start the server of the current revision, which must not stop their rollout.
    release.values.update(release.default_values(), secrets={})
    release.upgrade()
    assert release.status()["revision"] == before + 2
    release.wait_ready()


def test_job_policies(release):
    """the network policies admit the Job's pod"""
    job = yaml.safe_load(
        release.cluster.run("helm", "get", "hooks", "erlmcp", "-n", release.namespace).stdout
    )
    pod = {"apiVersion": "v1", "kind": "Pod", **job["spec"]["template"]}
    pod["metadata"]["name"] = "job"
    container = pod["spec"]["containers"][0]
    # The policies can be enforced only for a pod that already has an address.
    command, container["command"] = container["command"], ["tini", "--", "sleep", str(WAIT_S)]
    release.cluster.apply(release.namespace, pod)
    release.kubectl("wait", "--for=condition=Ready", "pod/job", f"--timeout={WAIT_S}s")
    with policies.enforced(release.cluster):
        release.execute("job", *command)
    release.kubectl("delete", "pod", "job")


def test_lost_host(release):
    """while a host is lost, the chart replaces pods only on request, and rules can still change"""
    hosts = [release.pods()[f"erlmcp-{number}"]["spec"]["nodeName"] for number in range(3)]
    lost = int(hosts[0] == release.cluster.client_node)
    others, before = {0, 1, 2} - {lost}, release.pod_ids()
    table = """table ip lost {
        chain received { type filter hook prerouting priority -300; iifname eth0 drop; }
        chain sent { type filter hook postrouting priority 300; oifname eth0 drop; }
    }\n"""
    with release.cluster.filtering([hosts[lost]], "ip lost", table):
        wait_for(
            lambda: not is_ready(release.pods()[f"erlmcp-{lost}"]), "Kubernetes notices the loss"
        )
        assert f"not ready: erlmcp-{lost}" in release.rejected(podAnnotations={"a": "b"})
        assert (
            release.helm(
                "upgrade", "--dry-run=server", podAnnotations={"a": "b"}, forceRollout=True
            ).returncode
            == 0
        )
        release.upgrade(**rules(DEV, SRE))
        assert release.grants("sre", others) == {"yes"}
        release.upgrade(forceApply=True)
        assert release.grants("sre", others) == {"no"}
    release.wait_ready()
    assert release.pod_ids() == before


def test_first_install(site):
    """a mistyped package version fails the first installation, and every repetition until it is corrected"""

    def servers(version):
        return {
            "v1": {
                **upstream(0),
                "command": "npx",
                "args": ["-y", f"notes@{version}"],
                "expand": True,
                "env": {"npm_config_registry": "${REGISTRY}"},
            }
        }

    site.cluster.load(images.write("nodejs", os.environ["LAB_BUILD"], site.cluster.directory))
    release = Deployment(
        site,
        "test-first",
        image=image_values("nodejs"),
        secrets={"env": ["registry"]},
        haproxy={"enabled": False},
        upstreams=servers("1.0.9"),
    )
    release.kubectl(
        "create",
        "secret",
        "generic",
        "registry",
        f"--from-literal=REGISTRY={start_registry(site.cluster)}",
    )
    done = release.helm("install")
    assert done.returncode != 0 and "notes@1.0.9" in done.stderr, done
    assert "notes@1.0.9" in release.rejected()
    release.upgrade(upstreams=servers("1.0.0"), allowLockout=True)
    assert release.grants("dev") == {"yes"}
    release.remove()


class Rendered(Deployment):
    """A release that is deployed with `helm template` and `kubectl apply`."""

    def __init__(self, site, namespace):
        super().__init__(
            site, namespace, cookie={"existingSecret": "cookie"}, haproxy={"enabled": False}
        )
        self.kubectl(
            "create",
            "secret",
            "generic",
            "cookie",
            "--from-literal=cookie=a-cookie-for-the-kubernetes-tests",
        )

    def render(self, **changes):
        return self.helm("template", **changes).stdout

    def submit(self, manifests):
        """Return the name of the Job."""
        names = self.kubectl("apply", "-o", "name", "-f", "-", stdin=manifests).split()
        return next(name for name in names if name.startswith("job"))

    def sync(self, manifests):
        """Return whether the Job succeeds."""
        job = self.submit(manifests)
        result = wait_for(
            lambda: {"succeeded", "failed"}
            & self.cluster.get("-n", self.namespace, job)["status"].keys(),
            "it ends",
        )
        print(self.kubectl("logs", job))
        return result == {"succeeded"}


def test_reverted_manifests(site):
    """the same renderings A, B and A leave A in force, whether or not the revert waits for B's Job"""
    release = Rendered(site, "test-reverted")
    narrow, wide = release.render(), release.render(**rules(DEV, SRE))
    for manifests, decision in (narrow, "no"), (wide, "yes"), (narrow, "no"):
        assert release.sync(manifests) and release.grants("sre") == {decision}

    job = release.submit(wide)
    wait_for(
        lambda: "running"
        in release.kubectl(
            "get",
            "pods",
            "-l",
            f"job-name={job.partition('/')[2]}",
            "-o",
            "jsonpath={..initContainerStatuses..state}",
        ),
        "it has mounted B",
    )
    release.submit(narrow)
    wait_for(
        lambda: "has other files" in release.kubectl("logs", job, check=False),
        "it notices the revert",
        120,
    )
    assert release.grants("sre") == {"no"}
    release.remove()


def test_rendered_manifests(site):
    """with `helm template | kubectl apply`, the Job handles a reverted change, a typo and no rules"""
    release = Rendered(site, "test-rendered")

    def sync(**changes):
        return release.sync(release.render(**changes))

    assert sync() and release.status()["revision"]
    assert sync(**rules(DEV, SRE)) and release.grants("sre") == {"yes"}
    assert sync() and release.grants("sre") == {"no"}
    assert not sync(**rules(TYPO)) and release.grants("dev") == {"yes"}
    assert sync(auth={"apiKeys": True}) and release.grants("sre") == {"yes"}
    release.remove()
