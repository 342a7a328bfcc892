"""Tests the Kubernetes manifests with emulated pods: startup, pod loss, updates and scale.sh.

Scheduling and Services need a real cluster and are not covered.
"""

import atexit
import json
import os
import shutil
import subprocess
import sys
import tempfile

import deployment as fixture
import pods as kubernetes
from engine import TOP
import tap
from pods import NETWORK, SUBNET, Pods, docker

sys.path.append(os.path.join(TOP, "test", "runbook"))
import literate  # noqa: E402 (needs sys.path)

NAMES = ["erlmcp-0", "erlmcp-1", "erlmcp-2"]
IMAGE = f"erlmcp:{fixture.VERSION}"
HTTP = 8080
PORTS = {4369, HTTP, 9100}
RB010 = os.path.join(TOP, "doc", "runbooks", "RB-010-network-partition-recovery.md")
SCALE = os.path.join(TOP, "deploy", "kubernetes", "scale.sh")
DIRECTORY = tempfile.mkdtemp(prefix="erlmcp-pods-")
atexit.register(shutil.rmtree, DIRECTORY)


def clean_up():
    Pods(DIRECTORY, None).remove()
    docker("network", "rm", NETWORK, check=False)


def make_kubectl():
    path = os.path.join(DIRECTORY, "kubectl")
    with open(path, "w", encoding="utf-8") as file:
        file.write(f"#!/bin/sh\nexec /usr/bin/python3 {kubernetes.__file__} {DIRECTORY} \"$@\"\n")
    os.chmod(path, 0o755)


def scale(members):
    done = subprocess.run([SCALE, str(members)], capture_output=True, text=True, check=False, timeout=300,
                          env={**os.environ, "PATH": f"{DIRECTORY}:{os.environ['PATH']}"})
    assert done.returncode == 0 and done.stdout.endswith(f"{members} members\n"), done.stdout + done.stderr


def logged_problems(boxes):
    """Return the warnings and errors in the pods' logs, except stalls caused by machine load."""
    return [line for name in boxes.names for line in boxes.lines(name, '"level":"(warning|error)"') if "was paused" not in line]


def test_start(boxes):
    """three pods bootstrap without warnings, doctor passes, and the RB-010 host names resolve"""
    os.environ.update(boxes.engine.environment)
    atexit.register(clean_up)
    docker("network", "create", "--subnet", f"{SUBNET}.0/24", NETWORK)
    pods = Pods(DIRECTORY, "prod", IMAGE, host=boxes.engine.process.pid if boxes.engine.is_private() else None)
    for name in pods.names():
        pods.start(name)
    pods.wait_ready()
    boxes.wait_in_sync()
    assert not logged_problems(boxes), logged_problems(boxes)
    assert all(pods.probe(name, probe) for name in NAMES for probe in ("startup", "liveness"))
    make_kubectl()
    for name in NAMES[1:]:
        host = f"{name}.erlmcp-prod.erlmcp-prod.svc.cluster.local"
        boxes.await_name("erlmcp-0", host, "1 received")
        boxes.expect(f"{DIRECTORY}/kubectl exec -n erlmcp-prod erlmcp-0 -- ping -c 3 {host}", "3 received")
    code, output = boxes.run("docker exec erlmcp-0 erlmcp-admin doctor")
    assert code == 0, output
    boxes.create_session("erlmcp-0")


def blocked_ports(labels):
    """Return the member ports blocked for a pod with these labels in another namespace."""
    pods = Pods(DIRECTORY, None)
    if not pods.policies:
        raise tap.Skip("network policies require the private Podman")
    target = pods.state["pods"]["erlmcp-0"]["address"]
    address = pods.allocate_address("client", labels, "elsewhere")
    for port in PORTS:
        output = docker("run", "--rm", "--network", NETWORK, *address, "--entrypoint", "/bin/sh", IMAGE, "-c",
                      f"timeout 2 wget -q -O /dev/null http://{target}:{port}/livez && echo yes", check=False).stdout
        assert port != HTTP or ("yes" in output) == ((target, port) not in pods.refused()), output
    refused = {port for where, port in pods.refused() if where == target}
    pods.policies.apply(list(pods.state["pods"].values()))  # clears the record of blocked connections
    return refused


def test_policies(_boxes):
    """network policies allow member traffic, limit clients to HTTP and block other pods"""
    Pods(DIRECTORY, None).check_refused()
    assert blocked_ports({}) == PORTS
    assert blocked_ports({"app": "other"}) == PORTS
    assert blocked_ports({"erlmcp-client": "true"}) == PORTS - {HTTP}


def test_rb010(_boxes):
    """the RB-010 kubectl commands work; the emergency policy opens all ports until it is deleted"""
    for block in [one for one in literate.blocks_of(RB010) if one.in_pods]:
        output = ""
        for command in literate.commands_of(block.script):
            done = subprocess.run(["bash", "-c", command], capture_output=True, text=True, check=False, timeout=60,
                                  env={**os.environ, "PATH": f"{DIRECTORY}:{os.environ['PATH']}"})
            output += done.stdout + done.stderr
            if "networkpolicy" in command.lower():
                assert blocked_ports({}) == (set() if "kubectl apply" in command else PORTS), command
        assert not block.mismatch(done.returncode, output), (block.name, block.mismatch(done.returncode, output), output)


def test_loss(boxes):
    """when a pod is lost the others stay ready, and it rejoins with its volume"""
    pods = Pods(DIRECTORY, None)
    docker("rm", "-f", "erlmcp-1")
    pods.wait_ready("erlmcp-0", "erlmcp-2")
    boxes.create_session("erlmcp-2")
    pods.start("erlmcp-1")
    pods.wait_ready()
    boxes.wait_in_sync()
    boxes.expect_sessions()


def test_scale(boxes):
    """scale.sh removes and adds a member, rolls out ERLMCP_QUORUM_SIZE and preserves sessions"""
    for members in (2, 3):
        scale(members)
        boxes.names = [f"erlmcp-{number}" for number in range(members)]
        output = json.loads(boxes.expect("docker exec erlmcp-0 erlmcp-admin cluster status --json", '"serving"'))
        assert sum(one["voter"] for one in output["members"]) == members, output
        assert output["quorum"]["size"] == members and not output["quorum"]["mismatch"], output["quorum"]
        boxes.expect_sessions()
    Pods(DIRECTORY, None).check_refused()


def test_ipv6(boxes):
    """the same manifests bootstrap a cluster on an IPv6-only network, and doctor passes"""
    clean_up()
    directory = os.path.join(DIRECTORY, "ipv6")
    os.mkdir(directory)
    docker("network", "create", "--subnet", "fd78::/64", NETWORK)
    pods = Pods(directory, "prod", f"erlmcp:{fixture.VERSION}")
    for name in pods.names():
        pods.start(name)
    pods.wait_ready()
    boxes.wait_in_sync()
    assert not logged_problems(boxes), logged_problems(boxes)
    boxes.expect("docker exec erlmcp-0 erlmcp-admin doctor", "resolved to fd78::3 in", "0 warnings, 0 failures")


if __name__ == "__main__":
    fixture.run_tests("rb-008", NAMES, NETWORK, globals())
