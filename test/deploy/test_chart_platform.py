"""Tests the chart's values for platform requirements, without a cluster."""

import functools
import os
import pathlib
import subprocess

import pytest
import yaml

from debian_package import overlay_skip_reason
from host import previous_tree
from lab import TOP
from rendered_chart import assert_valid, chart, environment, find_object, helm_template, objects_of

PLATFORM = yaml.safe_load(
    pathlib.Path(TOP, "test/kubernetes/platform-values.yaml").read_text(encoding="utf-8")
)
BACKUP = {"backup": {"enabled": True}}
WORKLOADS = ("members", "haproxy", "backup", "apply")
MARK = "example.com/workload"


@functools.cache
def platform_chart():
    return chart(
        {
            **PLATFORM,
            "monitoring": {"enabled": True},
            "auth": {"apiKeys": True, "allowedHosts": ["a.example"]},
        }
    )


def pods(objects):
    """Return the pod template of each workload."""
    templates = [one["spec"]["template"] for one in objects if "template" in one.get("spec", {})]
    found = {one["metadata"]["labels"]["app.kubernetes.io/component"]: one for one in templates}
    assert set(found) == set(WORKLOADS)
    return found


def containers(pod):
    return pod["spec"]["containers"] + pod["spec"].get("initContainers", [])


@pytest.mark.needs("third-party program")
def test_common_metadata():
    """all objects are valid, and they and their pods have the standard and common metadata"""
    assert_valid(platform_chart())
    labels = {
        **PLATFORM["commonLabels"],
        "app.kubernetes.io/name": "erlmcp",
        "app.kubernetes.io/instance": "gw",
    }
    for one in [*platform_chart(), *pods(platform_chart()).values()]:
        assert labels.items() <= one["metadata"]["labels"].items()
        assert PLATFORM["commonAnnotations"].items() <= one["metadata"]["annotations"].items()


@pytest.mark.needs("third-party program")
@pytest.mark.parametrize("workload", WORKLOADS)
def test_workload_values(workload):
    """each workload receives its own values"""
    own, pod = PLATFORM.get(workload, PLATFORM), pods(platform_chart())[workload]
    metadata, spec, main = pod["metadata"], pod["spec"], containers(pod)[0]
    account = find_object("ServiceAccount", spec["serviceAccountName"], platform_chart())
    assert (
        metadata["labels"][MARK]
        == metadata["annotations"][MARK]
        == account["metadata"]["annotations"][MARK]
        == workload
    )
    assert metadata["annotations"]["kubectl.kubernetes.io/default-container"] == main["name"]
    assert [one["value"] for one in main["env"] if one["name"] == "WORKLOAD"] == [workload]
    assert (
        own["extraVolumes"][0] in spec["volumes"]
        and own["extraVolumeMounts"][0] in main["volumeMounts"]
    )
    assert spec["affinity"]["nodeAffinity"] == own["affinity"]["nodeAffinity"]
    selector = {"matchLabels": {"app": metadata["labels"]["app"]}}
    assert spec["topologySpreadConstraints"] == [
        {**own["topologySpreadConstraints"][0], "labelSelector": selector}
    ]
    assert {**PLATFORM["podSecurityContext"], **own["podSecurityContext"]}.items() <= spec[
        "securityContext"
    ].items()
    security = {
        "readOnlyRootFilesystem": True,
        "privileged": False,
        **own["containerSecurityContext"],
    }
    assert all(security.items() <= one["securityContext"].items() for one in containers(pod))
    assert spec["initContainers"][0]["name"] == "prepare"
    field, policy = ("initContainers", "Always") if workload == "apply" else ("containers", None)
    assert [one.get("restartPolicy") for one in spec[field] if one["name"] == "sidecar"] == [policy]


@pytest.mark.needs("third-party program")
def test_immutable_fields():
    """no value changes a selector or another immutable field of the previous release"""
    done = helm_template(BACKUP, directory=previous_tree() / "deploy/helm/erlmcp")
    assert done.returncode == 0, done.stderr
    for old in yaml.safe_load_all(done.stdout):
        if old and "spec" in old and old["kind"] != "Job":
            new = find_object(old["kind"], old["metadata"]["name"], platform_chart())
            assert new["metadata"]["labels"]["app"] == old["metadata"]["labels"]["app"]
            for field in (
                "selector",
                "podSelector",
                "serviceName",
                "podManagementPolicy",
                "volumeClaimTemplates",
                "clusterIP",
            ):
                assert new["spec"].get(field) == old["spec"].get(field)


@pytest.mark.needs("third-party program")
@pytest.mark.parametrize("assigns, expected", [(False, 10001), (True, None)])
def test_user_ids(assigns, expected):
    """a platform that assigns IDs receives none, and root stays forbidden"""
    for pod in pods(chart({**BACKUP, "platformAssignsUser": assigns})).values():
        context = pod["spec"]["securityContext"]
        assert {context.get(key) for key in ("runAsUser", "runAsGroup", "fsGroup")} == {
            expected
        } and context["runAsNonRoot"]


@pytest.mark.needs("third-party program")
def test_digests():
    """the two digests pin every container"""
    node, proxy = "sha256:" + "a" * 64, "sha256:" + "b" * 64
    objects = chart(
        {**BACKUP, "image": {"tag": "1", "digest": node}, "haproxy": {"image": {"digest": proxy}}}
    )
    for workload, pod in pods(objects).items():
        expected = f"erlmcp:1-haproxy@{proxy}" if workload == "haproxy" else f"erlmcp:1@{node}"
        assert {one["image"] for one in containers(pod)} == {expected}


@pytest.mark.needs("third-party program")
def test_affinity_keeps_members_apart():
    """a custom anti-affinity rule does not replace the chart's"""
    field = "requiredDuringSchedulingIgnoredDuringExecution"
    pod = pods(
        chart({**BACKUP, "affinity": {"podAntiAffinity": {field: [{"topologyKey": "rack"}]}}})
    )["members"]
    assert [one["topologyKey"] for one in pod["spec"]["affinity"]["podAntiAffinity"][field]] == [
        "kubernetes.io/hostname",
        "rack",
    ]


@pytest.mark.needs("third-party program")
def test_existing_accounts():
    """existing accounts are used but not created, and only that of the proxies has a role"""
    objects = chart(
        {
            **BACKUP,
            "serviceAccount": {"create": False, "name": "ours"},
            "haproxy": {"serviceAccount": {"create": False, "name": "proxy"}},
        }
    )
    assert "ServiceAccount" not in {one["kind"] for one in objects}
    assert [pods(objects)[one]["spec"]["serviceAccountName"] for one in WORKLOADS] == [
        "ours",
        "proxy",
        "ours",
        "ours",
    ]
    assert [
        one["name"] for one in find_object("RoleBinding", "gw-erlmcp-haproxy", objects)["subjects"]
    ] == ["proxy"]


@pytest.mark.needs("third-party program")
def test_public_certificate():
    """the members watch the Ingress's certificate, do not wait for it, and never get its key"""
    members = find_object("StatefulSet", "gw-erlmcp", platform_chart())
    pod = members["spec"]["template"]["spec"]
    volumes = {one["name"]: one for one in pod["volumes"]}
    assert volumes["public-certificate"]["secret"] == {
        "secretName": "public-tls",
        "optional": True,
        "items": [{"key": "tls.crt", "path": "tls.crt"}],
    }
    mounts = {one["name"]: one["mountPath"] for one in pod["containers"][0]["volumeMounts"]}
    assert (
        environment(members)["ERLMCP_PUBLIC_CERT_FILE"] == mounts["public-certificate"] + "/tls.crt"
    )


@pytest.mark.needs("third-party program")
def test_ingress():
    """the Ingress leads to the client Service, and the members accept its host name"""
    spec = find_object("Ingress", "gw-erlmcp", platform_chart())["spec"]
    assert spec["tls"] == [{"hosts": ["mcp.example.com"], "secretName": "public-tls"}]
    assert spec["rules"][0]["http"]["paths"][0]["backend"]["service"] == {
        "name": "gw-erlmcp",
        "port": {"name": "http"},
    }
    assert (
        "mcp.example.com"
        in environment(find_object("StatefulSet", "gw-erlmcp", platform_chart()))[
            "ERLMCP_MCP_ALLOWED_HOSTS"
        ]
    )


@pytest.mark.needs("third-party program")
@pytest.mark.parametrize(
    "values, message",
    [
        ({"commonLabels": {"app": "other"}}, "app"),
        ({"haproxy": {"podLabels": {"app": "other"}}}, "app"),
        ({"image": {"digest": "latest"}}, "digest"),
        ({"extraEnv": [{"name": "ERLMCP_QUORUM_SIZE", "value": "1"}]}, "extraEnv cannot set"),
        ({"apply": {"serviceAccount": {"name": "gw-erlmcp"}}}, "two workloads create"),
        (
            {
                "ingress": {"enabled": True, "host": "mcp.example.com"},
                "haproxy": {"enabled": False},
            },
            "haproxy.enabled=true",
        ),
        ({"service": {"type": "LoadBalancer"}, "haproxy": {"enabled": False}}, "/metrics"),
        ({"service": {"type": "NodePort"}, "haproxy": {"enabled": False}}, "/metrics"),
        ({"ingress": {"enabled": True}, "auth": {"apiKeys": True}}, "needs ingress.host"),
    ],
)
def test_rejected_values(values, message):
    """values that would break or expose the cluster are rejected"""
    done = helm_template(values)
    assert done.returncode != 0 and message in done.stderr, done.stderr


def test_doctor_as_assigned_user(tmp_path):
    """doctor accepts the image's read-only log directory, although another user owns it"""
    if reason := overlay_skip_reason():
        pytest.skip(reason)
    (tmp_path / "log").mkdir(mode=0o750)
    os.chown(tmp_path / "log", 10001, 10001)
    script = 'mount --bind -o ro "$ERLMCP_LOG_DIR" "$ERLMCP_LOG_DIR" && setpriv --bounding-set=-all --inh-caps=-all "$0" doctor --json'
    env = {
        "PATH": os.defpath,
        "ERLANG_COOKIE": "secret",
        "ERLMCP_NODE_NAME": "erlmcp@127.0.0.1",
        "ERLMCP_DATA_DIR": tmp_path / "data",
        "ERLMCP_LOG_DIR": tmp_path / "log",
    }
    admin = os.path.join(os.environ["LAB_BUILD"], "src", "cmd", "erlmcp-admin")
    done = subprocess.run(
        ["unshare", "--mount", "--net", "sh", "-c", script, admin],
        env=env,
        capture_output=True,
        text=True,
        check=False,
        timeout=120,
    )
    assert "log is read-only" in done.stdout, done.stdout + done.stderr


@pytest.mark.needs("third-party program")
@pytest.mark.parametrize(
    "kubernetes, values, guarded",
    [
        ("1.36.4", {}, False),
        ("1.37.0-eks-1", {}, True),
        ("1.37.0", {"rolloutGuard": False}, False),
        ("1.36.4", {"rolloutGuard": True}, True),
    ],
)
def test_rollout_guard(kubernetes, values, guarded):
    """a release has objects outside its namespace only if its rollouts need the admission policy"""
    objects = objects_of(helm_template(values, kubernetes=kubernetes))
    outside = [one["kind"] for one in objects if "namespace" not in one["metadata"]]
    policy = ["ValidatingAdmissionPolicy", "ValidatingAdmissionPolicyBinding"]
    assert outside == (policy if guarded else [])
    strategy = find_object("StatefulSet", "gw-erlmcp", objects)["spec"]["updateStrategy"]
    assert strategy.get("rollingUpdate") == ({"partition": 0} if guarded else None)
