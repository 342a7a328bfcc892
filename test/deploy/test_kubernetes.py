"""Tests that the Kubernetes manifests match the schemas and allow only the required traffic."""

import glob
import json
import os
import re
import shutil
import subprocess
import sys

import manifests
import yaml

sys.path.insert(0, os.path.join(manifests.TOP, "test", "lab"))
sys.path.insert(0, os.path.join(manifests.TOP, "test", "runbook"))

import literate  # noqa: E402 (needs sys.path)
import tap  # noqa: E402

OVERLAYS = sorted(glob.glob(os.path.join(manifests.KUBERNETES, "overlays", "*")))
KUBECTL_MIN = (1, 21)  # first version whose kustomize supports patches and directory resources
PROD = os.path.join(manifests.KUBERNETES, "overlays", "prod")
RB010 = os.path.join(literate.RUNBOOKS, "RB-010-network-partition-recovery.md")


def find_object(kind, name, objects=None):
    return next(one for one in objects or manifests.render(PROD)
                if one["kind"] == kind and one["metadata"]["name"] == name)


def settings():
    """Return the node configuration that results from the ConfigMap, and the ConfigMap data."""
    given = find_object("ConfigMap", "erlmcp-settings")["data"]
    program = os.path.join(os.environ["LAB_BUILD"], "src", "cmd", "erlmcp")
    done = subprocess.run([program, "config", "--json"], check=True, capture_output=True, text=True,
                          env={**os.environ, **given})
    return json.loads(done.stdout), given


def value_of(config, key):
    return config["values"][key]["value"]


def port_of(name):
    container = find_object("StatefulSet", "erlmcp")["spec"]["template"]["spec"]["containers"][0]
    return next(one["containerPort"] for one in container["ports"] if one["name"] == name)


def test_schemas():
    """every object of every overlay is valid by Kubernetes' own schemas"""
    assert len(OVERLAYS) >= 3, OVERLAYS
    for overlay in OVERLAYS:
        for one in manifests.render(overlay):
            found = manifests.schema_errors(one, manifests.MODELS[one["kind"]], one["kind"])
            assert not found, (overlay, found)


def test_schemas_reject_invalid():
    """schema validation detects an unknown field, a wrong type and a missing field"""
    budget = find_object("PodDisruptionBudget", "erlmcp")
    for change in ({"maxUnavailabel": 1}, {"selector": "app"}, {"selector": {"matchLabels": 1}}):
        invalid = {**budget, "spec": {**budget["spec"], **change}}
        assert manifests.schema_errors(invalid, "V1PodDisruptionBudget"), change
    stateful = find_object("StatefulSet", "erlmcp")
    del stateful["spec"]["serviceName"]
    assert manifests.schema_errors(stateful, "V1StatefulSet")


def version_of(kubectl):
    """(1, 20) for kubectl 1.20."""
    done = subprocess.run([kubectl, "version", "--client", "-o", "json"], capture_output=True,
                          text=True, check=True)
    version = json.loads(done.stdout)["clientVersion"]
    return int(version["major"]), int(version["minor"].rstrip("+"))


def test_kubectl():
    """kubectl renders the same objects"""
    kubectl = shutil.which("kubectl")
    if not kubectl:
        raise tap.Skip("no kubectl here: rendered by test/deploy/manifests.py only")
    if version_of(kubectl) < KUBECTL_MIN:
        raise tap.Skip("this kubectl is older than 1.21")
    for overlay in OVERLAYS:
        done = subprocess.run([kubectl, "kustomize", overlay], capture_output=True, text=True,
                              check=False)
        assert done.returncode == 0, done.stderr
        # kustomize appends a hash to the name of the settings ConfigMap.
        theirs = list(yaml.safe_load_all(re.sub("(name: erlmcp-settings)-[a-z0-9]{10}$", r"\1", done.stdout, flags=re.M)))
        ours = manifests.render(overlay)
        assert len(theirs) == len(ours)
        for one in ours:
            assert one in theirs, (overlay, one)


def allowed(direction):
    """Return the set of (peer, protocol, port) that the policies allow."""
    found = set()
    for policy in manifests.render(PROD):
        if policy["kind"] != "NetworkPolicy":
            continue
        assert policy["spec"]["podSelector"] == {"matchLabels": {"app": "erlmcp"}}
        for rule in policy["spec"].get(direction, []):
            for peer in rule.get("to" if direction == "egress" else "from", [{}]):
                labels = peer.get("podSelector", {}).get("matchLabels", {})
                spaces = peer.get("namespaceSelector", {}).get("matchLabels", {})
                who = "anybody" if not peer else "members" if labels == {"app": "erlmcp"} and not spaces else \
                    ",".join([*spaces.values(), *labels])
                found |= {(who, port["protocol"], port["port"]) for port in rule["ports"]}
    return found


def test_ports():
    """the policies allow exactly the ports that a node of this configuration uses"""
    config, given = settings()
    low, high = (int(value_of(config, f"dist_listen_{end}")) for end in ("min", "max"))
    assert (low, high) == (9100, 9100), given
    between = {("members", "TCP", int(value_of(config, "epmd_port"))), ("members", "TCP", low)}
    dns = {("anybody", protocol, port) for protocol in ("UDP", "TCP") for port in (53, 5353)}
    assert allowed("egress") == between | dns
    http = int(value_of(config, "http_port"))
    assert port_of("http") == http
    clients = {("erlmcp-client", "TCP", http),
               ("monitoring,app.kubernetes.io/name", "TCP", http)}
    assert allowed("ingress") == between | clients


def test_clients():
    """one Service routes MCP clients to ready members, and anonymous access is enabled"""
    service = find_object("Service", "erlmcp")["spec"]
    assert service["selector"] == {"app": "erlmcp"} and not service.get("publishNotReadyAddresses")
    assert [(one["port"], one["targetPort"]) for one in service["ports"]] == [(8080, "http")]
    assert settings()[0]["values"]["mcp_allow_anonymous"]["value"] is True


def test_emergency():
    """RB-010's emergency policy is valid and opens everything for the pods"""
    block = next(one for one in literate.blocks_of(RB010) if "kubectl apply" in one.script)
    text = block.script.split("<<EOF\n", 1)[1].split("\nEOF", 1)[0]
    policy = yaml.safe_load(text)
    assert not manifests.schema_errors(policy, "V1NetworkPolicy")
    spec = policy["spec"]
    assert spec["ingress"] == [{}] and spec["egress"] == [{}]
    assert spec["podSelector"]["matchLabels"] == {"app": "erlmcp"}
    assert policy["metadata"] == {"name": "erlmcp-allow-all", "namespace": "erlmcp-prod"}


def test_names():
    """the pods' names are those of the seed nodes and of RB-010's commands"""
    stateful = find_object("StatefulSet", "erlmcp")
    service = find_object("Service", stateful["spec"]["serviceName"])
    assert service["spec"]["clusterIP"] == "None" and service["spec"]["publishNotReadyAddresses"]
    space = stateful["metadata"]["namespace"]
    hosts = [f"erlmcp-{number}.{service['metadata']['name']}.{space}.svc.cluster.local"
             for number in range(3)]
    _, given = settings()
    assert given["ERLMCP_SEED_NODES"].split(",") == [f"erlmcp@{host}" for host in hosts]
    with open(RB010, encoding="utf-8") as file:
        text = file.read()
    assert all(host in text for host in hosts[1:])
    ports = {one["name"]: one["port"] for one in service["spec"]["ports"]}
    assert ports == {"epmd": 4369, "distribution": 9100}


def test_replica_counts():
    """each overlay's replica count matches its seed nodes and ERLMCP_QUORUM_SIZE"""
    for overlay in OVERLAYS:
        objects = manifests.render(overlay)
        replicas = find_object("StatefulSet", "erlmcp", objects)["spec"]["replicas"]
        given = find_object("ConfigMap", "erlmcp-settings", objects)["data"]
        hosts = [f"erlmcp@erlmcp-{number}.erlmcp-prod.erlmcp-prod.svc.cluster.local" for number in range(replicas)]
        assert given["ERLMCP_SEED_NODES"].split(",") == hosts
        assert given["ERLMCP_QUORUM_SIZE"] == str(replicas)


def test_probes():
    """a fenced pod becomes unready, and nothing kills it for being fenced"""
    container = find_object("StatefulSet", "erlmcp")["spec"]["template"]["spec"]["containers"][0]
    paths = {name: container[f"{name}Probe"]["httpGet"]["path"]
             for name in ("startup", "liveness", "readiness")}
    assert paths == {"startup": "/livez", "liveness": "/livez", "readiness": "/readyz"}
    assert container["readinessProbe"]["failureThreshold"] == 1


def started_with(pod, founders="3"):
    """Run the pod's command with a stub for erlmcp and return the resulting join mode."""
    container = find_object("StatefulSet", "erlmcp")["spec"]["template"]["spec"]["containers"][0]
    shell, flag, script = container["command"]
    script = script.replace("exec /opt/erlmcp/bin/erlmcp foreground", 'echo "join=$ERLMCP_JOIN"')
    done = subprocess.run([shell, flag, script], capture_output=True, text=True, check=True,
                          env={"POD_NAME": pod, "FOUNDERS": founders})
    return done.stdout.strip()


def test_scaling_up():
    """pods added after the initial members join the cluster and never bootstrap one"""
    assert started_with("erlmcp-0") == "join=" and started_with("erlmcp-2") == "join="
    assert started_with("erlmcp-3") == "join=voter" and started_with("erlmcp-10") == "join=voter"


if __name__ == "__main__":
    tap.main(globals())
