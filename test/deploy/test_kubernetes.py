"""Tests the Helm chart without a cluster."""

import copy
import json
import os
import shutil
import subprocess
import sys
import tempfile

import pytest
import yaml

import literate
import manifests
from balancers import render_chart
from rendered_chart import (
    CHART,
    assert_valid,
    chart,
    container_of,
    environment,
    find_object,
    helm_template,
    helm_upgrade,
    objects_of,
    rb010_chart,
)

TOOLS = os.path.join(manifests.TOP, "tools")
EVERYTHING = {
    "replicas": 5,
    "clusterDomain": "k8s.example",
    "antiAffinity": "preferred",
    "image": {"repository": "example/erlmcp", "tag": "9-nodejs", "pullSecrets": ["pull"]},
    "upstreams": {"tickets": {"url": "https://tickets.example/mcp"}},
    "tools": {"tools": {"date": {"command": ["date"]}}},
    "secrets": {"env": ["tokens"], "files": ["keys"]},
    "auth": {"apiKeys": True, "tokenSecret": "token", "allowedHosts": ["mcp.example"], "rules": []},
    "tls": {"secretName": "certificate", "http": True, "cluster": True},
    "settings": {"ERLMCP_STATE_BYTES_MAX": 100000000, "ERLMCP_MCP_PREFER_SESSIONS": True},
    "nodeSelector": {"pool": "a"},
    "tolerations": [{"operator": "Exists"}],
    "podAnnotations": {"a": "b"},
    "extraVolumes": [{"name": "more", "emptyDir": {}}],
    "extraVolumeMounts": [{"name": "more", "mountPath": "/more"}],
    "service": {"type": "LoadBalancer", "annotations": {"a": "b"}},
    "backup": {"enabled": True, "storageClass": "remote"},
    "awaitRestore": True,
    "monitoring": {"enabled": True, "labels": {"release": "prometheus"}},
}


def settings(stateful=None):
    """Return the values of the node configuration that results from a StatefulSet."""
    given = environment(stateful or find_object("StatefulSet", "erlmcp"))
    program = os.path.join(os.environ["LAB_BUILD"], "src", "cmd", "erlmcp")
    done = subprocess.run(
        [program, "config", "--json"],
        check=False,
        capture_output=True,
        text=True,
        env={**os.environ, **given},
    )
    assert done.returncode == 0, done.stdout + done.stderr
    return {key: one["value"] for key, one in json.loads(done.stdout)["values"].items()}


def test_generated():
    """the values reference and the chart's version and rules are up to date"""
    done = subprocess.run(
        [sys.executable, "-B", os.path.join(TOOLS, "chart.py"), "--check"],
        capture_output=True,
        text=True,
        check=False,
    )
    assert done.returncode == 0, done.stderr


@pytest.mark.needs("third-party program")
def test_schemas():
    """the objects are valid by Kubernetes' own schemas"""
    assert_valid(rb010_chart())


@pytest.mark.needs("third-party program")
def test_schemas_reject_invalid():
    """schema validation detects an unknown field, a wrong type and a missing field"""
    budget = find_object("PodDisruptionBudget", "erlmcp")
    for change in ({"maxUnavailabel": 1}, {"selector": "app"}, {"selector": {"matchLabels": 1}}):
        invalid = {**budget, "spec": {**budget["spec"], **change}}
        assert manifests.schema_errors(invalid, "V1PodDisruptionBudget"), change
    stateful = copy.deepcopy(find_object("StatefulSet", "erlmcp"))
    del stateful["spec"]["serviceName"]
    assert manifests.schema_errors(stateful, "V1StatefulSet")


@pytest.mark.needs("third-party program")
def test_all_values():
    """with every feature enabled, the objects are valid and the node accepts its settings"""
    objects = chart(EVERYTHING)
    assert_valid(objects)
    assert {one["metadata"]["namespace"] for one in objects} == {"staging"}
    assert "erlmcp-prod" not in json.dumps(
        [one for one in objects if one["kind"] != "PrometheusRule"]
    )
    config = settings(find_object("StatefulSet", "gw-erlmcp", objects))
    assert config["node_name"] == "erlmcp@gw-erlmcp-0.gw-erlmcp-members.staging.svc.k8s.example"
    assert config["mcp_api_keys"] is True and config["mcp_allow_anonymous"] is False
    assert config["http_tls_key_file"] and config["dist_tls_ca_file"]
    assert int(config["state_bytes_max"]) == 100000000
    # An empty list of rules denies everything; it must not disable access control.
    assert config["mcp_rules_file"]
    assert json.loads(
        find_object("ConfigMap", "gw-erlmcp-config", objects)["data"]["rules.json"]
    ) == {"rules": []}
    assert (
        container_of(find_object("Deployment", "gw-erlmcp-haproxy", objects))["image"]
        == "example/erlmcp:9-haproxy"
    )
    assert (
        "ssl verify required"
        in find_object("ConfigMap", "gw-erlmcp-haproxy", objects)["data"]["haproxy.cfg"]
    )


@pytest.mark.needs("third-party program")
def test_sign_in():
    """either setting of sign-in turns off anonymous access, and members without upstreams can reach the provider"""
    for variable in ("ERLMCP_OIDC_ISSUER", "ERLMCP_ACCOUNT_URL"):
        objects = chart(
            {"auth": {"allowAnonymous": True}, "settings": {variable: "https://example.com"}}
        )
        assert "ERLMCP_MCP_ALLOW_ANONYMOUS" not in json.dumps(
            find_object("StatefulSet", "gw-erlmcp", objects)
        )
    assert find_object("NetworkPolicy", "gw-erlmcp-upstreams", objects)["spec"]["egress"]


@pytest.mark.needs("third-party program")
@pytest.mark.parametrize(
    "values",
    [
        {},
        {"auth": {"rules": []}},
        {"networkPolicy": {"enabled": False}},
        {"service": {"type": "LoadBalancer"}},
        {"ingress": {"enabled": True, "host": "mcp.example.com"}},
    ],
)
def test_anonymous_only_on_request(values):
    """values without a credential are rejected, unless they allow anonymous clients"""
    done = helm_template(values, anonymous=False)
    assert done.returncode != 0
    assert "auth.apiKeys=true" in done.stderr
    assert "auth.allowAnonymous=true" in done.stderr
    assert "ERLMCP_MCP_ALLOW_ANONYMOUS" in json.dumps(chart(values))


@pytest.mark.needs("third-party program")
@pytest.mark.parametrize(
    "values",
    [
        {"auth": {"apiKeys": True}},
        {"auth": {"tokenSecret": "token"}},
        {"auth": {"oauth": {"issuer": "https://a.example", "resource": "https://b.example"}}},
        {"settings": {"ERLMCP_ACCOUNT_URL": "https://example.com"}},
    ],
)
def test_credentials(values):
    """any one kind of credential is enough"""
    done = helm_template(values, anonymous=False)
    assert done.returncode == 0, done.stderr
    assert "ERLMCP_MCP_ALLOW_ANONYMOUS" not in done.stdout


@pytest.mark.needs("third-party program")
def test_groups():
    """groups are written to the rules file, and rejected without rules"""
    auth = {
        "groups": {"sre": ["ann@example.com"]},
        "rules": [{"groups": ["sre"], "upstreams": ["*"]}],
    }
    assert (
        json.loads(
            find_object("ConfigMap", "gw-erlmcp-config", chart({"auth": auth}))["data"][
                "rules.json"
            ]
        )
        == auth
    )
    assert "auth.rules" in helm_template({"auth": {"groups": auth["groups"]}}).stderr


def job_of(objects):
    return next(one for one in objects if one["kind"] == "Job")


@pytest.mark.needs("third-party program")
def test_revision_replaces_no_pod():
    """servers, rules and who may sign in change without a rollout, and the Job waits for any other change"""
    auth = {"rules": [{"groups": ["dev"], "upstreams": ["*"]}], "signIn": ["domain:example.com"]}
    first, revised, restarted = (
        chart({"auth": {"rules": []}, **values})
        for values in (
            {},
            {
                "auth": auth,
                "upstreams": EVERYTHING["upstreams"],
                "forceApply": True,
                "forceRollout": True,
            },
            {"secrets": {"files": ["keys"]}},
        )
    )
    assert find_object("StatefulSet", "gw-erlmcp", first) == find_object(
        "StatefulSet", "gw-erlmcp", revised
    )
    assert (
        json.loads(find_object("ConfigMap", "gw-erlmcp-config", revised)["data"]["rules.json"])
        == auth
    )
    assert settings()["mcp_files_seed_only"] is True
    assert (
        environment(job_of(first))["APPLY_POD_TEMPLATE"]
        != environment(job_of(restarted))["APPLY_POD_TEMPLATE"]
        == environment(find_object("StatefulSet", "gw-erlmcp", restarted))["POD_TEMPLATE_CHECKSUM"]
    )
    assert "auth.rules" in helm_template({"auth": {"signIn": []}}).stderr


@pytest.mark.needs("third-party program")
def test_rendered_job():
    """each rendering has a new Job, whose name fits into a label"""
    names = {job_of(chart({"name": "n" * 45}))["metadata"]["name"] for _ in range(2)}
    assert len(names) == 2 and all(len(name) <= 63 for name in names)


# Responds to `explain` with the file named after the pod, and to `apply` with the next line of `codes`.
FAKE_ADMIN = """#!/bin/sh
case $1 in
history) cat history ;;
explain) pod=${2%%.*} && cat "${pod##*-}" ;;
apply) echo "$*" >>calls && [ ! -e next ] || mv next checksum; exit "$(sed -n "$(wc -l <calls)p" codes)" ;;
esac
"""


@pytest.mark.needs("third-party program")
@pytest.mark.parametrize(
    "values, members, codes, succeeds, text",
    [
        ({}, "ready ready ready", [0], True, "--no-rules"),
        ({"auth": {"rules": []}}, "ready ready ready", [1], False, "rules.json"),
        ({}, "ready ready ready", [3, 5, 0], True, "erlmcp@gw-erlmcp-2.gw-erlmcp-members.staging."),
        ({}, "ready ready ready", [2, 4, 3], False, "did not confirm"),
        ({}, "ready ready ready", [5], False, "a later upgrade"),
        ({}, "outdated ready held", [], False, 'gw-erlmcp-2 unready "no npx"'),
        ({}, "down down ready", [], False, "did not finish"),
        ({}, "down held held", [0], True, "--node erlmcp@gw-erlmcp-1."),
        ({}, "ready ready ready", [0], True, "--check-all"),
        ({"allowLockout": True}, "ready ready ready", [0], True, "--allow-lockout"),
        ({"forceApply": True}, "outdated outdated down", [0], True, "--force"),
        ({"awaitRestore": True}, "empty empty empty", [], True, "await a restore"),
        ({"awaitRestore": True}, "ready empty empty", [], False, "did not finish"),
        ({}, "empty empty empty", [], False, "did not finish"),
    ],
)
def test_apply_script(tmp_path, values, members, codes, succeeds, text):
    """the Job applies only after the rollout, retries what may pass, and reports the rest"""
    objects = chart(values)
    variables = environment(job_of(objects))
    files = {
        **find_object("ConfigMap", "gw-erlmcp-config", objects)["data"],
        "calls": "",
        "erlmcp-admin": FAKE_ADMIN,
        "sleep": "#!/bin/sh\n",
        "codes": "".join(f"{code}\n" for code in codes),
    }
    files["history"] = (
        '[{"via":"file"}]' if text == "--check-all" else '[{"via":"control socket"},{"via":"file"}]'
    )
    if text == "a later upgrade":
        files["next"] = "another checksum"
    for number, state in enumerate(members.split()):
        files[str(number)] = (
            ""
            if state == "down"
            else json.dumps(
                {
                    "pod": {
                        "checksum": "old"
                        if state == "outdated"
                        else variables["APPLY_POD_TEMPLATE"],
                        "ready": state in ("ready", "outdated"),
                        "empty": state == "empty",
                        "message": "no npx",
                    }
                },
                separators=(",", ":"),
            )
        )
    for name, content in files.items():
        (tmp_path / name).write_text(content)
        (tmp_path / name).chmod(0o755)
    done = subprocess.run(
        ["sh", os.path.join(CHART, "files", "apply.sh")],
        cwd=tmp_path,
        capture_output=True,
        text=True,
        env={
            **variables,
            "PATH": f"{tmp_path}:{os.environ['PATH']}",
            "APPLY_DIRECTORY": str(tmp_path),
            "APPLY_GRACE_SECONDS": "0",
            "APPLY_TIMEOUT_SECONDS": "0",
        },
        check=False,
        timeout=60,
    )
    calls = (tmp_path / "calls").read_text()
    assert (done.returncode == 0, len(calls.splitlines())) == (succeeds, len(codes)), done
    assert text in calls + done.stdout + done.stderr and ("--force" in calls) == (
        "forceApply" in values
    )
    assert all(
        (option in calls) == (option == text) for option in ("--check-all", "--allow-lockout")
    )


@pytest.mark.needs("third-party program")
@pytest.mark.parametrize(
    "members, unfinished, refused",
    [
        ("ready ready ready", False, ""),
        ("ready lost ready", False, "gw-1"),
        ("ready ready lost", False, "gw-2"),
        ("missing deleted ready", False, "gw-0, gw-1"),
        ("ready lost lost", True, ""),
        ("lost ready lost", True, "gw-0, gw-2"),
        ("lost missing lost", False, ""),
    ],
)
def test_rollout_check(tmp_path, members, unfinished, refused):
    """a rollout is refused while a member is down, unless it corrects an unfinished one or no member is ready"""
    (tmp_path / "templates").mkdir()
    for name in "Chart.yaml", "templates/_helpers.tpl":
        shutil.copy(os.path.join(CHART, name), tmp_path / name)
    (tmp_path / "templates" / "check.yaml").write_text(
        '{{ include "erlmcp.checkRollout" .Values }}'
    )
    pods = [
        {}
        if state == "missing"
        else {
            "metadata": {"deletionTimestamp": "now"} if state == "deleted" else {},
            "status": {
                "phase": "Running",
                "conditions": [
                    {"type": "ContainersReady", "status": "True"},
                    {"type": "Ready", "status": str(state != "lost")},
                ],
            },
        }
        for state in members.split()
    ]
    status = {"currentRevision": "a", "updateRevision": "b" if unfinished else "a"}
    done = helm_template(
        {"name": "gw", "statefulSet": {"status": status}, "pods": pods}, directory=tmp_path
    )
    assert (
        f"(not ready: {refused})" in done.stderr if refused else done.returncode == 0
    ), done.stderr


@pytest.mark.needs("third-party program")
def test_backup_alerts(tmp_path):
    """backups that fail, are old or report nothing raise an alert, and current ones do not"""
    promtool = shutil.which("promtool") or pytest.skip("promtool is not installed")
    rules = find_object("PrometheusRule", "gw-erlmcp-backup", chart(EVERYTHING))["spec"]
    (tmp_path / "rules.yml").write_text(json.dumps(rules))
    pod = '{namespace="staging", pod="gw-erlmcp-backup-0"}'

    def case(series, time, *firing):
        return {
            "interval": "1m",
            "input_series": [
                {"series": f"erlmcp_backup_{name}{pod}", "values": values}
                for name, values in series.items()
            ],
            "promql_expr_test": [
                {
                    "expr": 'count by (alertname) (ALERTS{alertstate="firing"})',
                    "eval_time": time,
                    "exp_samples": [
                        {"labels": f'{{alertname="{name}"}}', "value": 1} for name in firing
                    ],
                }
            ],
        }

    current, old = {"timestamp_seconds": "0+60x200", "failed": "0x200"}, {
        "timestamp_seconds": "60x200"
    }
    cases = [
        case(current, "3h"),
        case(old, "2h"),
        case(old, "140m", "ErlmcpBackupStale"),
        case({}, "20m", "ErlmcpBackupStale"),
        case({**current, "failed": "1x5 0x20"}, "11m"),
        case({**current, "failed": "1x20"}, "11m", "ErlmcpBackupFailed"),
    ]
    (tmp_path / "tests.yml").write_text(json.dumps({"rule_files": ["rules.yml"], "tests": cases}))
    done = subprocess.run(
        [promtool, "test", "rules", tmp_path / "tests.yml"],
        capture_output=True,
        text=True,
        check=False,
    )
    assert done.returncode == 0, done.stdout + done.stderr


@pytest.mark.needs("third-party program")
def test_invalid_values():
    """values that are misspelled, unsafe or contradictory are rejected by name"""
    for values, word in (
        ({"replica": 5}, "replica"),
        ({"replicas": 2}, "replicas"),
        ({"upstreams": {"files": {"program": "x"}}}, "files"),
        ({"settings": {"ERLMCP_QUORUM_SIZE": 5}}, "ERLMCP_QUORUM_SIZE"),
        ({"tls": {"http": True}}, "tls.secretName"),
        ({"tls": {"secretName": "x"}}, "tls.http"),
        ({"auth": {"allowAnonymous": False}}, "auth.apiKeys"),
        # as after `helm upgrade --reuse-values` from a chart without these defaults
        ({"backup": {"enabled": True, "keep": None}}, "backup.keep"),
        ({"networkPolicy": {"apiServer": None}}, "networkPolicy.apiServer"),
    ):
        done = helm_template(values)
        assert done.returncode != 0 and word in done.stderr, (values, done.stderr)


@pytest.mark.needs("third-party program")
def test_handover_before_scaling_down(tmp_path):
    """a hook moves users' files off exactly the pods that stop, and only one that is down may stay silent"""
    stateful = find_object("StatefulSet", "gw-erlmcp", chart(EVERYTHING))
    status = {"conditions": [{"type": "Ready", "status": "True"}]}
    pods = [
        {"kind": "Pod", "metadata": {"name": f"gw-erlmcp-{number}"}, "status": status}
        for number in range(5)
    ]

    def hooks(running=5, **values):
        objects = objects_of(helm_upgrade({**EVERYTHING, **values}, [stateful, *pods[:running]]))
        return [one for one in objects if one["metadata"]["name"] == "gw-erlmcp-hand-over"]

    assert not hooks(replicas=5)
    assert not hooks(replicas=3, skipHandover=True)
    (all_ready,), (one_down,) = hooks(replicas=3), hooks(4, replicas=3)
    assert all_ready["metadata"]["annotations"]["helm.sh/hook"] == "pre-upgrade"
    assert all_ready["spec"]["template"]["metadata"]["labels"]["app"] == "gw-erlmcp-apply"
    stub = tmp_path / "erlmcp-admin"
    stub.write_text('#!/bin/sh\necho "$*"\nexit "$CODE"\n')
    stub.chmod(0o755)
    nodes = [f"erlmcp@gw-erlmcp-{n}.gw-erlmcp-members.staging.svc.k8s.example" for n in (3, 4)]
    for job, code, expected, advice in (
        (all_ready, 0, 0, ""),
        (all_ready, 1, 1, "skipHandover=true"),
        (all_ready, 2, 1, "skipHandover=true"),
        (one_down, 1, 1, "skipHandover=true"),
        (one_down, 2, 0, "cluster leave NODE"),
    ):
        done = subprocess.run(
            container_of(job)["command"][2:],
            env={**environment(job), "PATH": str(tmp_path), "CODE": str(code)},
            capture_output=True,
            text=True,
            check=False,
        )
        assert done.returncode == expected, done
        assert done.stdout.splitlines()[0].split() == ["home", "hand-over", *nodes]
        assert advice in done.stdout


@pytest.mark.needs("third-party program")
@pytest.mark.parametrize(
    "size, n_bytes, given",
    [
        ("10Gi", 10 << 30, {}),
        ("1.5G", 1500_000_000, {"ERLMCP_AUDIT_LOG_FILES": 3}),
        ("1Ti", 1 << 40, {}),
    ],
)
def test_default_audit_log(size, n_bytes, given):
    """the audit log and its two overflow logs are on the member's volume, and take up to a fifth of it"""
    objects = chart({"persistence": {"size": size}, "settings": given})
    config = settings(find_object("StatefulSet", "gw-erlmcp", objects))
    assert config["audit_log"] == "/opt/erlmcp/data/audit.log"
    fitting = n_bytes // 5 // (3 * (int(config["audit_log_files"]) + 1))
    assert 0 <= min(fitting, 100 << 20) - int(config["audit_log_file_bytes"]) < 1024


@pytest.mark.needs("third-party program")
def test_replicas_only():
    """scaling changes nothing but spec.replicas and the Job, so it restarts no pod and has one owner"""
    three, five = (
        chart({"replicas": count, "cookie": {"existingSecret": "x"}}) for count in (3, 5)
    )
    assert find_object("StatefulSet", "gw-erlmcp", five)["spec"]["replicas"] == 5
    find_object("StatefulSet", "gw-erlmcp", five)["spec"]["replicas"] = 3
    assert [one["kind"] for one, other in zip(three, five, strict=True) if one != other] == ["Job"]


@pytest.mark.needs("third-party program")
def test_without_haproxy():
    """without HAProxy, the client Service selects the members"""
    objects = chart({"haproxy": {"enabled": False}})
    assert find_object("Service", "gw-erlmcp", objects)["spec"]["selector"] == {"app": "gw-erlmcp"}
    assert "gw-erlmcp-haproxy" not in json.dumps(objects)


@pytest.mark.needs("third-party program")
def test_without_watcher():
    """without the watcher, no pod has access to the Kubernetes API"""
    text = json.dumps(chart({"haproxy": {"watcher": False}}))
    assert not [word for word in ("serviceAccountToken", "pods/status", "6443") if word in text]


@pytest.mark.needs("third-party program")
def test_haproxy():
    """HAProxy accepts its configuration, which is the one that the tests of load balancers use"""
    text = find_object("ConfigMap", "erlmcp-haproxy")["data"]["haproxy.cfg"]
    assert [
        line for line in text.splitlines() if "hard-stop-after" not in line
    ] == render_chart().splitlines()
    haproxy = shutil.which("haproxy", path="/usr/sbin")
    if not haproxy:
        pytest.skip("haproxy is not installed")
    with tempfile.NamedTemporaryFile("w", prefix="erlmcp-haproxy-") as file:
        file.write(
            text.replace("libc,none", "none").replace(
                "parse-resolv-conf", "nameserver local 127.0.0.1:53"
            )
        )
        file.flush()
        done = subprocess.run(
            [haproxy, "-c", "-f", file.name],
            capture_output=True,
            text=True,
            check=False,
            env={
                **environment(find_object("Deployment", "erlmcp-haproxy")),
                "ANY_ADDRESS": "127.0.0.1",
            },
        )
    assert done.returncode == 0, done.stdout + done.stderr


def allowed(app, direction):
    """Return the set of (peer, protocol, port) that the policies allow for the pods of an app."""
    found = set()
    for policy in rb010_chart():
        if policy["kind"] != "NetworkPolicy" or policy["spec"]["podSelector"] != {
            "matchLabels": {"app": app}
        }:
            continue
        for rule in policy["spec"].get(direction, []):
            for peer in rule.get("to" if direction == "egress" else "from", [{}]):
                labels = peer.get("podSelector", {}).get("matchLabels", {})
                spaces = peer.get("namespaceSelector", {}).get("matchLabels", {})
                source = (
                    "anybody"
                    if not peer
                    else labels["app"]
                    if "namespaceSelector" not in peer
                    else ",".join([*spaces.values(), *labels])
                )
                found |= {(source, port["protocol"], port["port"]) for port in rule["ports"]}
    return found


@pytest.mark.needs("third-party program")
def test_ports():
    """the policies allow exactly the ports that the members and proxies use"""
    config = settings()
    low, high = (int(config[f"dist_listen_{end}"]) for end in ("min", "max"))
    assert (low, high) == (9100, 9100)
    between = {("erlmcp", "TCP", int(config["epmd_port"])), ("erlmcp", "TCP", low)}
    dns = {("anybody", protocol, port) for protocol in ("UDP", "TCP") for port in (53, 5353)}
    assert allowed("erlmcp", "egress") == between | dns
    http = int(config["http_port"])
    assert {"name": "http", "containerPort": http} in container_of(
        find_object("StatefulSet", "erlmcp")
    )["ports"]
    assert allowed("erlmcp-apply", "egress") == between | dns and not allowed(
        "erlmcp-apply", "ingress"
    )
    assert allowed("erlmcp-backup", "egress") == between | dns
    assert allowed("erlmcp", "ingress") == between | {
        (client, "TCP", port)
        for client in ("erlmcp-apply", "erlmcp-backup")
        for _, _, port in between
    } | {
        (source, "TCP", http)
        for source in ("erlmcp-client", "erlmcp-haproxy", "monitoring,app.kubernetes.io/name")
    }
    probes, api = ("erlmcp-haproxy", "TCP", 8081), {
        ("anybody", "TCP", port) for port in (443, 6443)
    }
    metrics = ("monitoring,app.kubernetes.io/name", "TCP", 8405)
    assert allowed("erlmcp-haproxy", "ingress") == {("erlmcp-client", "TCP", http), probes, metrics}
    assert allowed("erlmcp-haproxy", "egress") == dns | api | {("erlmcp", "TCP", http), probes}


@pytest.mark.needs("third-party program")
def test_clients():
    """the client Service routes to ready proxies, and auth.allowAnonymous reaches the node"""
    service = find_object("Service", "erlmcp")["spec"]
    assert service["selector"] == {"app": "erlmcp-haproxy"} and not service.get(
        "publishNotReadyAddresses"
    )
    assert [(one["port"], one["targetPort"]) for one in service["ports"]] == [(8080, "http")]
    assert settings()["mcp_allow_anonymous"] is True


def test_emergency():
    """RB-010's emergency policies are valid and open everything for the members and the proxies"""
    for command, app in zip(
        literate.rb010_commands("kubectl-emergency")[1:], ("erlmcp", "erlmcp-haproxy"), strict=True
    ):
        policy = yaml.safe_load(command.split("<<EOF\n", 1)[1].removesuffix("EOF"))
        assert not manifests.schema_errors(policy, "V1NetworkPolicy")
        spec = policy["spec"]
        assert spec["ingress"] == [{}] and spec["egress"] == [{}]
        assert spec["podSelector"]["matchLabels"] == {"app": app}
        assert policy["metadata"] == {"name": f"{app}-allow-all", "namespace": "erlmcp-prod"}


@pytest.mark.needs("third-party program")
def test_names():
    """the pods' names are those of the seed nodes and of RB-010's commands"""
    stateful = find_object("StatefulSet", "erlmcp")
    service = find_object("Service", stateful["spec"]["serviceName"])
    assert service["spec"]["clusterIP"] == "None" and service["spec"]["publishNotReadyAddresses"]
    space = stateful["metadata"]["namespace"]
    hosts = [
        f"erlmcp-{number}.{service['metadata']['name']}.{space}.svc.cluster.local"
        for number in range(3)
    ]
    assert environment(stateful)["ERLMCP_SEED_NODES"].split(",") == [
        f"erlmcp@{host}" for host in hosts
    ]
    text = "".join(literate.rb010_commands("kubectl-ping"))
    assert all(host in text for host in hosts[1:])
    ports = {one["name"]: one["port"] for one in service["spec"]["ports"]}
    assert ports == {"epmd": 4369, "distribution": 9100}


@pytest.mark.needs("third-party program")
def test_probes():
    """a fenced pod becomes unready, and nothing kills it for being fenced"""
    container = find_object("StatefulSet", "erlmcp")["spec"]["template"]["spec"]["containers"][0]
    paths = {
        name: container[f"{name}Probe"]["httpGet"]["path"]
        for name in ("startup", "liveness", "readiness")
    }
    assert paths == {"startup": "/livez", "liveness": "/livez", "readiness": "/readyz"}
    assert container["readinessProbe"]["failureThreshold"] == 3
