"""Runs the RB-010 commands that do not need Kubernetes in real containers.

Where the runbook sleeps, the tests poll for the condition instead.
"""

import json
import pathlib

import pytest

import guides
from engine import TOP
from lab import wait_until

COMPOSE_DIRECTORY = "rb-010"
NETWORK = "erlmcp-net"
NAMES = ["erlmcp_node1", "erlmcp_node2", "erlmcp_node3"]
ERLMCP = "/opt/erlmcp/bin/erlmcp"
# The loops of the runbook.
MEMBERS = f"""for node in {" ".join(NAMES)}; do
  echo "=== $node ==="
  docker exec $node {ERLMCP} eval "erlmcp_cluster_membership:get_members()."
done"""
COUNTS = f"""for node in {" ".join(NAMES)}; do
  docker exec $node {ERLMCP} eval "length(nodes())."
done"""
VM_ARGS = """\
# vm.args - distribution settings
## Heartbeat
-kernel net_ticktime 60

## Connection setup
-kernel inet_dist_use_interface {172,28,0,1}
-kernel inet_dist_listen_min 9100
-kernel inet_dist_listen_max 9105

## Monitoring
-kernel net_setup intensely
"""

pytestmark = [pytest.mark.default_timeouts, pytest.mark.needs("container engine")]


def test_up(boxes):
    """three containers on erlmcp-net, as the runbook sets it up"""
    boxes.expect("docker compose up -d")
    boxes.wait_serving()
    boxes.expect("docker ps | grep erlmcp | wc -l", "3\n")
    output = boxes.expect("docker network inspect erlmcp-net", "172.28.0.0/16", "bridge")
    for name in NAMES:
        assert boxes.address(name).startswith("172.28."), boxes.address(name)
    if not boxes.engine.is_podman():  # Podman does not report driver options
        options = json.loads(output)[0]["Options"]
        assert options["com.docker.network.bridge.name"] == "br-erlmcp", options
    boxes.create_session("erlmcp_node1")


def test_diagnosis(boxes):
    """diagnosis: ping, EPMD, and the same view on every node"""
    boxes.expect(
        f"docker exec erlmcp_node1 {ERLMCP} eval " "\"net_adm:ping('erlmcp@erlmcp_node2').\"",
        "pong",
    )
    boxes.expect("docker exec erlmcp_node1 epmd -names", "name erlmcp at port 9100")
    boxes.await_name("erlmcp_node1", "erlmcp_node2", "")
    boxes.expect("docker exec erlmcp_node1 ping -c 3 -i 0.2 erlmcp_node2", "3 received")
    output = boxes.expect(MEMBERS).splitlines()
    assert output[::2] == [f"=== {name} ===" for name in NAMES], output
    views = set(output[1::2])
    assert views == {"{ok,[erlmcp@erlmcp_node1,erlmcp@erlmcp_node2,erlmcp@erlmcp_node3]}"}, views


def test_automatic_healing(boxes):
    """scenario 1: a disconnected container is detected and rejoins automatically"""
    boxes.expect(COUNTS, "2\n2\n2\n")
    boxes.expect("docker network disconnect erlmcp-net erlmcp_node3")
    boxes.await_line(f"docker exec erlmcp_node1 {ERLMCP} eval 'nodes().'", "[erlmcp@erlmcp_node2]")
    boxes.await_line(f"docker exec erlmcp_node3 {ERLMCP} eval 'nodes().'", "[]")
    for seconds in (2, 20):
        code, text = boxes.run(
            f"TERM=xterm timeout {seconds} watch -n 5 'docker exec erlmcp_node1 "
            f'{ERLMCP} eval "erlmcp_cluster_membership:get_members()."\''
        )
        if "erlmcp_node1" in text:
            break
    assert code == 124 and "erlmcp_node1" in text, (code, text)
    boxes.expect("docker network connect erlmcp-net erlmcp_node3")
    boxes.await_line(COUNTS, "2\n2\n2\n")
    boxes.expect(
        f'docker exec erlmcp_node1 {ERLMCP} eval "\n[net_adm:ping(N) || N <- nodes()].\n"',
        "[pong,pong]",
    )
    boxes.wait_in_sync()


def test_split_brain(boxes):
    """scenario 2: one side is stopped by hand, stays down, is started and converges"""
    for name in ("erlmcp_node2", "erlmcp_node3"):
        boxes.expect(f'docker exec {name} {ERLMCP} eval "init:stop()."', "ok")
    for name in ("erlmcp_node2", "erlmcp_node3"):
        wait_until(lambda name=name: boxes.down(name) == 0, 90, f"{name} is down, with code 0")
    wait_until(lambda: boxes.state("erlmcp_node1") == "fenced", 90, "a minority of one is fenced")
    code, text = boxes.run(
        f'docker exec erlmcp_node1 {ERLMCP} eval "\n'
        "mnesia:clear_table(cluster_membership).\n"
        'erlmcp_cluster_coordinator:reset_cluster_state().\n"'
    )
    assert code in (0, 1) and text.strip(), (code, text)
    print(f"# reset on a minority of one: exit {code}: {text.strip()}")
    boxes.expect("docker ps | grep erlmcp | wc -l", "1\n")
    boxes.expect("docker start erlmcp_node2", "erlmcp_node2")
    boxes.expect("docker start erlmcp_node3", "erlmcp_node3")
    boxes.await_line(COUNTS, "2\n2\n2\n")
    boxes.wait_in_sync()
    boxes.expect_sessions()


def test_validation(boxes):
    """recovery validation: health, consistency, full sync and its progress"""
    boxes.expect(
        f"""docker exec erlmcp_node1 {ERLMCP} eval "
[
  {{ok, _}} = application:ensure_all_started(erlmcp),
  {{ok, Members}} = erlmcp_cluster_membership:get_members(),
  true = length(Members) >= 2,
  health_check_passed
].
\"""",
        "health_check_passed",
    )
    boxes.expect(
        f'docker exec erlmcp_node1 {ERLMCP} eval "\n'
        'erlmcp_session_ha:validate_consistency().\n"',
        "status => consistent",
    )
    boxes.expect(
        f'docker exec erlmcp_node1 {ERLMCP} eval "\n' 'erlmcp_cluster_sync:trigger_full_sync().\n"',
        "ok",
    )
    boxes.expect(
        f'docker exec erlmcp_node1 {ERLMCP} eval "\n' 'erlmcp_cluster_sync:get_sync_status().\n"',
        "ok",
    )
    boxes.wait_in_sync()


def test_chaos(boxes):
    """chaos: node 1 is fenced while tc drops its outgoing packets, then recovers"""
    output = boxes.expect("docker exec erlmcp_node1 tc qdisc add dev eth0 root netem loss 100%")
    print(f"# {output.strip() or 'this kernel has netem'}")
    wait_until(lambda: boxes.state("erlmcp_node1") == "fenced", 90, "the isolated node is fenced")
    boxes.await_line(f"docker exec erlmcp_node2 {ERLMCP} eval 'nodes().'", "[erlmcp@erlmcp_node3]")
    wait_until(lambda: boxes.state("erlmcp_node2") == "degraded", 90, "the majority keeps serving")
    boxes.create_session("erlmcp_node3")
    boxes.expect(
        "docker exec erlmcp_node1 tc qdisc show dev eth0", "netem" if not output else "blackhole"
    )
    assert boxes.down("erlmcp_node1") is None
    boxes.expect("docker exec erlmcp_node1 tc qdisc del dev eth0 root")
    boxes.await_line(
        f'docker exec erlmcp_node1 {ERLMCP} eval "nodes()."',
        "[erlmcp@erlmcp_node2,erlmcp@erlmcp_node3]",
    )
    boxes.wait_in_sync()
    boxes.expect_sessions()


def test_tc_passthrough(boxes):
    """the tc wrapper passes other commands and errors through unchanged"""
    code, text = boxes.run("docker exec erlmcp_node1 tc qdisc add dev eth9 root netem loss 100%")
    assert code != 0 and "eth9" in text and "blackhole" not in text, text
    boxes.expect("docker exec erlmcp_node1 tc qdisc add dev eth0 root pfifo limit 100")
    boxes.expect("docker exec erlmcp_node1 tc qdisc show dev eth0", "pfifo", "limit 100p")
    boxes.expect("docker exec erlmcp_node1 tc qdisc del dev eth0 root")


def test_capabilities(boxes):
    """tc and ping work through file capabilities alone; a copy of tc is denied"""
    # Podman passes the container's capabilities to every process, so drop them first.
    bare = (
        "docker exec erlmcp_node1 setpriv --inh-caps=-cap_12,-cap_13 "
        "--ambient-caps=-cap_12,-cap_13 /usr/bin/dash -c"
    )
    boxes.expect(f"{bare} 'grep CapEff /proc/self/status'", "0000000000000000")
    boxes.expect(f"{bare} 'tc qdisc add dev eth0 root pfifo limit 100'")
    boxes.expect(f"{bare} 'tc qdisc del dev eth0 root'")
    boxes.await_name("erlmcp_node1", "erlmcp_node2", "")
    boxes.expect(f"{bare} 'ping -c 1 erlmcp_node2'", "1 received")
    # Docker mounts /tmp with noexec.
    copy = "/opt/erlmcp/data/tc"
    code, text = boxes.run(
        f"{bare} 'cp /usr/sbin/tc {copy} && {copy} qdisc add dev eth0 root pfifo'"
    )
    boxes.expect(f"docker exec erlmcp_node1 rm {copy}")
    assert code != 0 and "not permitted" in text, text


def test_script(boxes):
    """the automated test script passes with the runbook's container names"""
    boxes.expect(
        "./scripts/test-network-partition.sh",
        "Starting network partition test...",
        "Introducing partition...",
        "Restoring network...",
        "Test complete",
        "Before partition: 2",
        "During partition: 1",
        "After partition: 2",
    )
    boxes.wait_in_sync()
    boxes.expect_sessions()


def test_vm_args_and_new_addresses(boxes, tmp_path):
    """with the runbook's vm.args, every node sees two peers after each in turn has returned at a new address"""
    (tmp_path / "vm.args").write_text(VM_ARGS)
    compose = pathlib.Path(TOP, boxes.settings["COMPOSE_FILE"]).read_text()
    (tmp_path / COMPOSE_DIRECTORY).mkdir()  # the directory names the Compose project
    changed = tmp_path / COMPOSE_DIRECTORY / "docker-compose.yml"
    changed.write_text(
        compose.replace(
            'volumes: ["', f'volumes: ["{tmp_path}/vm.args:/opt/erlmcp/etc/vm.args:ro", "'
        )
    )
    boxes.expect("docker compose up -d", COMPOSE_FILE=str(changed))
    boxes.wait_in_sync()
    try:
        for name in NAMES:
            assert boxes.lines(name, "dist_interface 172.28.0.1 "), "the node has read the file"
            before = boxes.address(name)
            boxes.expect(f"docker network disconnect erlmcp-net {name}")
            boxes.await_line(f"docker exec {name} {ERLMCP} eval 'nodes().'", "[]")
            # Docker would reuse the old address, unless another container has taken it.
            boxes.expect(
                f"docker run -d --rm --name holder-{name} --network erlmcp-net --entrypoint sleep erlmcp:test 900"
            )
            boxes.expect(f"docker network connect erlmcp-net {name}")
            assert boxes.address(name) not in ("", before)
            boxes.await_name(NAMES[NAMES.index(name) - 1], name, boxes.address(name))
            boxes.await_line(COUNTS, "2\n2\n2\n")
        for name in NAMES:
            boxes.expect(
                f"docker exec {name} erlmcp-admin doctor | cat",
                f"listens on {boxes.address(name)}, port 9100",
            )
        boxes.wait_in_sync()
        boxes.expect_sessions()
    finally:
        boxes.run("docker rm -f " + " ".join(f"holder-{name}" for name in NAMES))
    boxes.expect("docker compose up -d")
    boxes.wait_in_sync()


@pytest.mark.thorough
def test_restore(boxes, tmp_path):
    """the manual's commands restore a backup into empty volumes, and clients wait for the operator"""
    admin = f"docker exec {NAMES[0]} erlmcp-admin"
    request = boxes.engine.on_host("curl -sS http://127.0.0.1:8081/mcp")
    boxes.expect("docker compose up -d")
    boxes.wait_in_sync()
    boxes.create_session(NAMES[0])
    boxes.expect(f"{admin} backup /opt/erlmcp/data/monday.backup")
    boxes.expect(f"docker cp {NAMES[0]}:/opt/erlmcp/data/monday.backup {tmp_path}/FILE")
    tmp_path.chmod(0o755)
    (tmp_path / "FILE").chmod(0o644)
    boxes.expect("docker compose down -v")

    (commands,) = guides.blocks("operations/backups.md", "sh", "Restoring a backup")
    for command in commands.replace("$PWD", str(tmp_path)).splitlines():
        boxes.expect(command)
    boxes.wait_serving()
    boxes.expect(request, "restored from a backup")
    boxes.expect(f"{admin} key reinstate", "opened the restored cluster")
    assert "restored from a backup" not in boxes.expect(request)
    boxes.wait_in_sync()
    boxes.expect_sessions()
