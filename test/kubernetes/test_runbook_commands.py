"""Executes the Kubernetes commands of the runbooks. literate.py describes their directives."""

import contextlib
import json
import pathlib
import time

import pytest

import literate
from cluster import TOP, wait_for
from release import Release, is_ready, upstream

RB010 = "doc/runbooks/RB-010-network-partition-recovery.md"
RETRY_S = 90
PARTITION = """table bridge runbook {{
    chain sent {{ type filter hook prerouting priority -300; ip saddr {address} ip daddr {{ {peers} }} drop; }}
    chain received {{ type filter hook postrouting priority 0; ip daddr {address} ip saddr {{ {peers} }} drop; }}
}}
"""


class Operator:
    """A shell with the runbooks' variables for a release, and the faults that their blocks assume."""

    def __init__(self, release, app, directory):
        self.release = release
        self.cluster = release.cluster
        self.app = app
        self.pod = f"{app}-0"
        self.directory = directory
        self.fault = contextlib.ExitStack()
        (directory / "scripts").symlink_to(TOP / "scripts")

    def readiness(self):
        return [is_ready(pod) for pod in self.release.pods(self.app).values()]

    def cut(self):
        """Silently drop all packets between $POD and the other members. The kubelet still reaches it."""
        others = self.release.pods(self.app)
        pod = others.pop(self.pod)
        table = PARTITION.format(
            address=pod["status"]["podIP"],
            peers=", ".join(one["status"]["podIP"] for one in others.values()),
        )
        self.fault.enter_context(
            self.cluster.filtering([pod["spec"]["nodeName"]], "bridge runbook", table)
        )
        wait_for(
            lambda: self.readiness() == [False, True, True], "only the isolated pod is unready"
        )

    def stop(self):
        """Replace all pods with ones whose image does not exist."""
        self.release.kubectl("set", "image", f"sts/{self.app}", "erlmcp=localhost/missing:none")
        self.fault.callback(self.release.kubectl, "rollout", "undo", f"sts/{self.app}")
        self.release.kubectl("delete", "pod", "-l", f"app={self.app}", "--grace-period=1")

    def is_healthy(self):
        return (
            self.readiness() == [True] * 3
            and [
                one["voter"] and (one["self"] or one["heard"])
                for one in self.release.status(self.pod).get("members", [])
            ]
            == [True] * 3
        )

    def names_resolve(self):
        """DNS can return a pod's former address after its replacement has rejoined."""

        def resolves(name, pod):
            host = f"{name}.{pod['spec']['subdomain']}.{self.release.namespace}.svc.cluster.local."
            return (
                pod["status"].get("podIP")
                in self.release.execute(self.pod, "nslookup", host, check=False).stdout.split()
            )

        return all(resolves(name, pod) for name, pod in self.release.pods(self.app).items())

    def reach(self, given):
        if given == "as-left":
            return
        self.fault.close()
        if given != "repaired":
            wait_for(self.is_healthy, "all members are ready")
        if given not in ("repaired", "healthy"):
            {"cut": self.cut, "stopped": self.stop}[given]()

    def run(self, block):
        """Return the exit code and output of a block. Only its last command may have an exit code other than 0."""
        *leading, last = literate.commands_of(block.script)
        script = "\n".join(["exec 2>&1", "trap 'exit 99' ERR", *leading, "trap - ERR", last])
        done = self.cluster.run(
            "env",
            "-C",
            self.directory,
            f"NS={self.release.namespace}",
            f"APP={self.app}",
            f"POD={self.pod}",
            "bash",
            "-o",
            "pipefail",
            "-c",
            script,
            check=False,
        )
        return done.returncode, self.with_shown_names(done.stdout)

    def with_shown_names(self, output):
        """The pages show the output for NS=mcp and APP=erlmcp. Tables truncate names, so APP must be as long."""
        return output.replace(self.release.namespace, "mcp").replace(self.app, "erlmcp")

    def check_validation(self, blocks):
        """Before the fault is repaired, no step that validates the recovery may print what its page shows."""
        for block in blocks:
            assert not block.validates or block.mismatch(
                *self.run(block)
            ), f"{block.where} does not reveal the fault"

    def follow(self, blocks):
        with self.fault:
            for block in blocks:
                start = time.monotonic()
                if block.given == "repaired":
                    self.check_validation(blocks)
                self.reach(block.given)
                end = time.monotonic() + (RETRY_S if block.within else 0)
                while why := block.mismatch(*(result := self.run(block))):
                    assert time.monotonic() < end, f"{block.where}: {why}\n{result[1]}"
                    time.sleep(0.5)
                print(
                    f"# {block.name} passed ({time.monotonic() - start:.1f} s)\n{result[1]}",
                    flush=True,
                )


@contextlib.contextmanager
def network_plugin_restarted(cluster):
    """The private cluster's network plugin has no pods. This one, which is never scheduled, takes their place."""
    cluster.undo("delete", "pod", "-n", "kube-system", "calico-node-test", "--ignore-not-found")
    cluster.kubectl(
        "run",
        "-n",
        "kube-system",
        "calico-node-test",
        "--image=none",
        "--labels=k8s-app=calico-node",
        '--overrides={"spec": {"schedulerName": "none"}}',
    )
    try:
        yield
    finally:
        remaining = cluster.kubectl(
            "delete", "pod", "-n", "kube-system", "calico-node-test", "--ignore-not-found"
        )
    assert not remaining, "the runbook did not delete the network plugin's pod"


@pytest.mark.short
def test_rb010_as_specified(site):
    """with values-rb-010.yaml, every kubectl command of RB-010's specification works as written"""
    rows = json.loads(pathlib.Path(literate.__file__).with_name("specification.json").read_text())
    commands = [row["command"] for row in rows if row["command"].startswith("kubectl")]
    assert len(commands) == 9
    site.prod.wait_ready()
    with network_plugin_restarted(site.cluster):
        for command in commands:
            done = site.cluster.run("bash", "-c", command, check=False)
            if '"Network:"' in command:  # only some network plugins add that section
                assert not done.stderr, done
            else:
                assert done.returncode == 0 and done.stdout, done


@pytest.mark.short
def test_rb010_partition(site, tmp_path):
    """RB-010 leads through a pod's partition from detection to validation, and no container restarts"""

    def containers():
        return [
            pod["status"]["containerStatuses"][0]["containerID"]
            for pod in site.staging.pods().values()
        ]

    site.staging.wait_ready()
    before = containers()
    with network_plugin_restarted(site.cluster):
        Operator(site.staging, "erlmcp", tmp_path).follow(literate.pod_blocks()[RB010])
    assert containers() == before


def test_other_runbooks(site, tmp_path):
    """the Kubernetes commands of all other runbooks work on a release with other names"""
    release = Release(
        site.cluster,
        "test-runbooks",
        {**site.settings, "ERLMCP_AUDIT_LOG": "/opt/erlmcp/data/audit.log"},
    )
    release.install(
        name="acmegw", backup={"enabled": True}, upstreams={"tickets": upstream(0, "shared")}
    )
    operator = Operator(release, "acmegw", tmp_path)
    for path, blocks in literate.pod_blocks().items():
        if blocks and path != RB010:
            operator.reach("healthy")
            wait_for(operator.names_resolve, "DNS has the members' current addresses")
            operator.follow(blocks)
    assert (tmp_path / "incident.backup").stat().st_size > 0
    release.remove()
