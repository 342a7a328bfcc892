"""The chart's admission policy, with stand-ins for the members whose readiness the test decides.

The cluster's own controller shows that the policy lets rollouts, rollbacks and scaling through.
The controller of Kubernetes 1.37 also deletes every outdated pod that is unavailable, so the test
attempts those deletions in its name.
"""

import json

import pytest

from cluster import wait_for
from release import CHART, is_ready

NAMESPACE = "test-guard"
CONTROLLER = "system:serviceaccount:kube-system:statefulset-controller"
GATE = "example.com/up"


class Members:
    def __init__(self, cluster):
        self.cluster = cluster

    def kubectl(self, *arguments, **options):
        return self.cluster.kubectl("-n", NAMESPACE, *arguments, **options)

    def declare(self, version, replicas=3, strategy="RollingUpdate"):
        pod = {
            "containers": [{"name": "member", "image": "localhost/pause:test"}],
            "readinessGates": [{"conditionType": GATE}],
        }
        labels = {"app": "erlmcp"}
        spec = {
            "replicas": replicas,
            "podManagementPolicy": "Parallel",
            "updateStrategy": {"type": strategy},
            "selector": {"matchLabels": labels},
            "template": {"metadata": {"labels": {**labels, "version": version}}, "spec": pod},
        }
        if strategy == "RollingUpdate":
            spec["updateStrategy"]["rollingUpdate"] = {"partition": 0}
        kind = {"apiVersion": "apps/v1", "kind": "StatefulSet"}
        self.cluster.apply(NAMESPACE, {**kind, "metadata": {"name": "erlmcp"}, "spec": spec})

    def pods(self):
        found = self.cluster.get("pods", "-n", NAMESPACE)["items"]
        return {int(pod["metadata"]["name"][-1]): pod for pod in found}

    def wait_version(self, number, version):
        def has_version():
            pod = self.pods().get(number)
            return pod is not None and pod["metadata"]["labels"]["version"] == version

        wait_for(has_version, f"pod {number} has version {version}")

    def set_ready(self, number, ready):
        patch = json.dumps({"status": {"conditions": [{"type": GATE, "status": str(ready)}]}})
        self.kubectl("patch", "pod", f"erlmcp-{number}", "--subresource=status", "-p", patch)
        wait_for(lambda: bool(is_ready(self.pods()[number])) == ready, f"pod {number} changes")

    def bring_up(self, version, *numbers):
        for number in numbers:
            self.wait_version(number, version)
            self.set_ready(number, True)

    def may_delete(self, number, *options):
        command = ["kubectl", "-n", NAMESPACE, "delete", "pod", f"erlmcp-{number}"]
        done = self.cluster.run(*command, "--dry-run=server", *options, check=False)
        assert done.returncode == 0 or "the rollout waits until" in done.stderr, done.stderr
        return done.returncode == 0

    def wait_replaceable(self, *numbers):
        wait_for(
            lambda: {n for n in range(3) if self.may_delete(n, "--as", CONTROLLER)} == set(numbers),
            f"the controller may delete exactly the pods {numbers}",
        )


@pytest.fixture(name="members")
def guarded_members(site):
    cluster = site.cluster
    if not cluster.private:
        pytest.skip("the stand-ins need the private cluster's image")
    cluster.create_namespace(NAMESPACE)
    policy = cluster.run(
        *("helm", "template", "erlmcp", CHART, "-n", NAMESPACE),
        *("--set", "rolloutGuard=true,auth.allowAnonymous=true"),
        *("--show-only", "templates/rollout-guard.yaml"),
    ).stdout
    cluster.kubectl("apply", "-f", "-", stdin=policy)
    yield Members(cluster)
    cluster.kubectl("delete", "namespace", NAMESPACE)
    cluster.kubectl("delete", "-f", "-", stdin=policy)


def test_held_rollout_stays_held(members):
    """no unready pod is replaced while another is held back, and everything else proceeds"""
    members.declare("first")
    members.bring_up("first", 0, 1, 2)

    members.declare("bad")
    members.wait_version(2, "bad")
    members.set_ready(1, False)
    members.set_ready(0, False)
    members.wait_replaceable(2)
    assert members.may_delete(0), "an operator can still delete it"
    members.set_ready(1, True)  # it is now ready, but not available for minReadySeconds
    members.set_ready(0, True)
    members.wait_replaceable(2)

    members.declare("first")
    members.bring_up("first", 2)
    members.declare("second")
    members.bring_up("second", 2, 1, 0)

    members.declare("second", replicas=5)
    members.bring_up("second", 3, 4)
    members.declare("second")
    wait_for(lambda: len(members.pods()) == 3, "the additional pods are gone")

    # Kubernetes 1.37 starts with a pod that is already unready, whatever its ordinal.
    members.declare("bad", strategy="OnDelete")
    members.kubectl("delete", "pod", "erlmcp-0")
    members.wait_version(0, "bad")
    members.set_ready(2, False)
    assert not members.may_delete(2, "--as", CONTROLLER)
    members.set_ready(2, True)
    members.wait_replaceable(0)
