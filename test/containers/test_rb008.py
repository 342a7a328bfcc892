"""Runs the RB-008 commands in real containers, with the runbook's container names.

Where the runbook sleeps, the tests poll for the condition instead.
"""

import os
import re
import tarfile

import pytest

from lab import wait_until

COMPOSE_DIRECTORY = "rb-008"
NETWORK = "erlmcp-network"
NAMES = ["erlmcp", "erlmcp-node2", "erlmcp-node3"]
DETECT = "./scripts/runbooks/detect-and-shutdown-minority.sh"
IMAGE_MAX = 40e6

pytestmark = [pytest.mark.default_timeouts, pytest.mark.needs("container engine")]


def test_image(boxes):
    """the image is small, runs as non-root and uses file capabilities instead of setuid"""
    assert os.path.getsize(boxes.archive) < IMAGE_MAX
    size = int(boxes.expect("docker image inspect -f '{{.Size}}' erlmcp:test"))
    assert size < IMAGE_MAX, size
    with tarfile.open(boxes.archive) as archive:
        capable = {
            info.name for info in archive if "SCHILY.xattr.security.capability" in info.pax_headers
        }
        assert not [info.name for info in archive if info.mode & 0o6000], "setuid programs"
    assert capable == {"usr/bin/ping", "usr/sbin/tc"}, capable
    inside = (
        "id -u; for tool in epmd netstat ping tc erl erlmcp erlmcp-admin sh tini; do "
        "command -v $tool || echo missing; done"
    )
    output = boxes.expect(f"docker run --rm --entrypoint /bin/sh erlmcp:test -c '{inside}'").split()
    assert output[0] == "10001" and "missing" not in output and len(output) == 10, output


def test_up(boxes):
    """docker compose up -d starts exactly three erlmcp containers, which form a cluster"""
    code, text = boxes.run("docker compose up -d", ERLANG_COOKIE="")
    assert code != 0 and "ERLANG_COOKIE" in text, text
    boxes.expect("docker compose up -d")
    boxes.wait_serving()
    boxes.expect("docker ps | grep erlmcp | wc -l", "3\n")
    for name in NAMES:
        boxes.create_session(name)


def test_clients(boxes):
    """each node has a published HTTP port, and an MCP session works on all of them"""
    post = "curl -si -X POST -H 'Content-Type: application/json' "
    hello = (
        '{"jsonrpc":"2.0","id":1,"method":"initialize","params":{"protocolVersion":"2025-11-25",'
        '"capabilities":{},"clientInfo":{"name":"curl","version":"1"}}}'
    )
    boxes.expect(boxes.engine.on_host("curl -s http://127.0.0.1:8080/health"), '"ready":true')
    output = boxes.expect(
        boxes.engine.on_host(f"{post} http://127.0.0.1:8080/mcp -d '{hello}'"), '"serverInfo"'
    )
    session = re.search(r"(?i)mcp-session-id: \S+", output).group(0)
    ping = '{"jsonrpc":"2.0","id":2,"method":"ping"}'
    for port in (8080, 8081, 8082):
        boxes.expect(
            boxes.engine.on_host(f"{post} -H '{session}' http://127.0.0.1:{port}/mcp -d '{ping}'"),
            '"result":{}',
        )


def test_detection(boxes):
    """manual detection: names, connections, a ping by erl, the status"""
    boxes.expect("docker exec erlmcp epmd -names", "name erlmcp at port 9100")
    boxes.await_line(
        "docker exec erlmcp netstat -an | grep ESTABLISHED | grep -c :9100 | " "grep '[2-9]'"
    )
    boxes.expect('docker exec erlmcp netstat -an | grep -E "(4369|ESTABLISHED)"', ":4369")
    boxes.expect(
        "docker exec erlmcp erl -noshell -name detector@127.0.0.1 -setcookie "
        '"$ERLANG_COOKIE" \\\n  -eval "net_adm:ping(\'erlmcp@127.0.0.1\'), halt()."'
    )
    boxes.expect(
        "docker exec erlmcp erl -noshell -name detector@127.0.0.1 -setcookie "
        '"$ERLANG_COOKIE" -eval "io:format(\'~p\', '
        "[net_adm:ping('erlmcp@127.0.0.1')]), halt().\"",
        "pong",
    )
    boxes.expect("docker exec erlmcp erlmcp-admin cluster status", "serving", "3 reachable")
    boxes.expect('docker logs erlmcp | grep "Node.*connected"', "erlmcp-node2", "erlmcp-node3")
    boxes.expect("docker network inspect erlmcp-network", "erlmcp-network")
    boxes.expect("docker exec erlmcp wget -qO- http://127.0.0.1:8080/readyz")
    boxes.await_name("erlmcp", "erlmcp-node2", boxes.address("erlmcp-node2"))


def test_scripts(boxes):
    """the detection script works from the host and inside the container"""
    boxes.expect(
        DETECT,
        "✅ MAJORITY PARTITION: Continue operations",
        "This node is part of the majority partition (3 >= 2)",
    )
    boxes.expect(
        "ERLMCP_QUORUM_SIZE=3 \\\nSHUTDOWN_DELAY=1 \\\nFORCE_SHUTDOWN=false \\\n" + DETECT,
        "MAJORITY PARTITION",
    )
    boxes.expect(
        "docker exec erlmcp /opt/erlmcp/scripts/runbooks/" "detect-and-shutdown-minority.sh",
        "MAJORITY PARTITION",
    )


def test_partition(boxes):
    """in a partition the minority is fenced and the majority continues; the node rejoins at a new address"""
    before = boxes.address("erlmcp-node2")
    boxes.expect("docker network disconnect erlmcp-network erlmcp-node2")
    boxes.await_line(
        'docker logs erlmcp-node2 | grep "MINORITY PARTITION"', "⚠️  MINORITY PARTITION DETECTED"
    )
    boxes.expect("docker logs erlmcp-node2", "Reachable nodes: 1 (need 2 for majority)")
    boxes.expect("docker ps | grep erlmcp | wc -l", "3\n")
    wait_until(lambda: boxes.state("erlmcp-node2") == "fenced", 90, "node 2 is fenced")
    code, text = boxes.run(
        DETECT, ERLMCP_CONTAINER="erlmcp-node2", SHUTDOWN_DELAY="1", FORCE_SHUTDOWN="false"
    )
    assert code == 1 and "MINORITY PARTITION DETECTED: Will shutdown" in text, text
    boxes.await_line(DETECT, "This node is part of the majority partition (2 >= 2)")
    boxes.create_session("erlmcp-node3")
    assert not boxes.address("erlmcp-node2"), "a container without a network has no address"

    seen = len(boxes.lines("erlmcp-node2", "Node.*connected"))
    # Force an address change by letting another container take the lowest free address, the old one.
    # Docker does not allow static addresses on this network. Round-robin engines change it anyway.
    boxes.expect(
        "docker run -d --rm --name bystander --network erlmcp-network "
        "--entrypoint sleep erlmcp:test 60"
    )
    boxes.expect("docker network connect erlmcp-network erlmcp-node2")
    wait_until(
        lambda: len(boxes.lines("erlmcp-node2", "Node.*connected")) >= seen + 2,
        90,
        "node 2 reports both connections",
    )
    boxes.expect('docker logs erlmcp-node2 | grep "Node.*connected"')
    boxes.wait_in_sync()
    after = boxes.address("erlmcp-node2")
    boxes.expect("docker rm -f bystander")
    assert after and after != before, (before, after)
    boxes.await_name("erlmcp", "erlmcp-node2", after)


def test_crash(boxes):
    """a killed node restarts automatically"""
    started_at = boxes.started_at("erlmcp-node3")
    boxes.run("docker exec erlmcp-node3 sh -c 'kill -9 $(pidof erlmcp)'")
    wait_until(
        lambda: boxes.down("erlmcp-node3") is None
        and boxes.started_at("erlmcp-node3") != started_at,
        120,
        "the container restarts",
    )
    boxes.wait_in_sync()
    boxes.expect("docker ps | grep erlmcp | wc -l", "3\n")


def test_stop(boxes):
    """init:stop() and docker stop shut down cleanly, and the container stays down until started"""
    boxes.expect("docker exec erlmcp-node3 erlmcp eval 'init:stop().'")
    wait_until(lambda: boxes.down("erlmcp-node3") == 0, 90, "the container is down, with code 0")
    boxes.expect("docker ps -a | grep erlmcp-node3", "Exited (0)")
    boxes.expect("docker start erlmcp-node3")
    boxes.wait_serving()
    boxes.expect("docker stop erlmcp-node2")
    assert boxes.down("erlmcp-node2") == 0, "SIGTERM reaches the node, which stops cleanly"
    assert boxes.lines("erlmcp-node2", "Stopping: SIGTERM"), "the node logs the reason"
    assert boxes.down("erlmcp-node3") is None
    boxes.expect("docker compose up -d")
    boxes.wait_in_sync()


def test_orphans(boxes):
    """PID 1 reaps orphaned processes"""
    boxes.expect("docker exec erlmcp sh -c '(sleep 0.1 &) ; exit 0'")
    wait_until(
        lambda: "sleep" not in boxes.expect("docker exec erlmcp ps -o stat,comm"),
        60,
        "the orphan is reaped",
    )
    first = boxes.expect("docker exec erlmcp ps -o pid,comm").splitlines()
    assert any(re.match(r" *1 tini", line) for line in first), first


def test_minority_shutdown(boxes):
    """with FORCE_SHUTDOWN=true a minority node stops, stays down and rejoins when started"""
    forced = {"FORCE_SHUTDOWN": "true", "SHUTDOWN_DELAY": "2"}
    boxes.expect("docker compose up -d erlmcp-node2", **forced)
    boxes.wait_in_sync()
    container_id = boxes.inspect("erlmcp-node2")["Id"]
    shut_down_minority(boxes)
    boxes.await_line("docker ps | grep erlmcp | wc -l", "2\n")
    # This policy never restarts a container that exited with status 0.
    assert boxes.inspect("erlmcp-node2")["HostConfig"]["RestartPolicy"]["Name"] == "on-failure"
    assert boxes.down("erlmcp-node2") == 0 and not boxes.inspect("erlmcp-node2")["RestartCount"]
    boxes.expect("docker ps -a | grep erlmcp", "Exited (0)")
    boxes.expect("docker exec erlmcp erlmcp-admin cluster status", "degraded", "2 reachable")
    boxes.expect("docker network connect erlmcp-network erlmcp-node2")
    boxes.expect("docker start erlmcp-node2")
    boxes.wait_in_sync()

    # Compose puts the container back on its network by itself.
    shut_down_minority(boxes)
    boxes.expect("docker compose up -d erlmcp-node2", **forced)
    boxes.wait_in_sync()
    assert (
        boxes.inspect("erlmcp-node2")["Id"] == container_id
    ), "the container was restarted, not recreated"
    boxes.expect("docker exec erlmcp epmd -names", "name erlmcp")
    boxes.expect('docker logs erlmcp | grep "Node.*connected"', "erlmcp-node2")
    boxes.expect("docker exec erlmcp erlmcp-admin cluster status", "serving")
    boxes.expect("docker compose up -d")
    boxes.wait_in_sync()


def shut_down_minority(boxes):
    """Partition node 2 and wait until it shuts down as RB-008 describes."""
    before = len(boxes.lines("erlmcp-node2", "."))
    boxes.expect("docker network disconnect erlmcp-network erlmcp-node2")
    wait_until(lambda: boxes.down("erlmcp-node2") == 0, 90, "the minority's container is down")
    output = "\n".join(boxes.lines("erlmcp-node2", ".")[before:])
    for words in (
        "MINORITY PARTITION DETECTED",
        "Reachable nodes: 1 (need 2 for majority)",
        "Shutting down minority partition...",
    ):
        assert words in output, f"no {words!r} in {output}"


def test_exit_codes(boxes):
    """a command or a start that fails keeps its exit code"""
    for options, command, wanted, words in (
        ("", "validate", 0, "valid"),
        ("-e ERLMCP_QUORUM_SIZE=many", "validate", 78, "ERLMCP_QUORUM_SIZE"),
        ("-e ERLMCP_QUORUM_SIZE=many", "", 78, "ERLMCP_QUORUM_SIZE"),
        ("-e ERLMCP_DATA_DIR=/etc", "", 70, "/etc"),
        ("", "no-such-command", 64, "no-such-command"),
    ):
        # With --rm, Podman does not pass the exit code to the docker command.
        code, text = boxes.run(
            f"docker run --name once -e ERLANG_COOKIE {options} erlmcp:test {command}"
        )
        boxes.expect("docker rm once")
        assert code == wanted and words in text, (options, command, code, text)


def test_health(boxes):
    """the RB-008 health check fails during a partition and recovers afterward"""
    check = boxes.inspect("erlmcp")["Config"]["Healthcheck"]
    second = 10**9
    assert check["Test"] == ["CMD", "/opt/erlmcp/scripts/check-partition.sh"], check
    assert (check["Interval"], check["Timeout"], check["Retries"], check["StartPeriod"]) == (
        30 * second,
        10 * second,
        3,
        60 * second,
    ), check
    boxes.await_health("erlmcp", "healthy")
    if not boxes.engine.is_podman():  # Podman omits health from `docker ps`
        boxes.expect("docker ps | grep erlmcp", "(healthy)")
    boxes.expect("docker exec erlmcp /opt/erlmcp/scripts/check-partition.sh", "healthy: serving")
    boxes.expect("docker network disconnect erlmcp-network erlmcp")
    code = wait_until(
        lambda: boxes.run("docker exec erlmcp /opt/erlmcp/scripts/" "check-partition.sh")[0],
        60,
        "the check fails",
    )
    assert code == 1
    boxes.await_health("erlmcp", "unhealthy")
    assert boxes.down("erlmcp") is None, "an unhealthy container keeps running"
    boxes.expect("docker network connect erlmcp-network erlmcp")
    boxes.await_health("erlmcp", "healthy")
    boxes.wait_in_sync()


def test_final_consistency(boxes):
    """after all scenarios, every node is ready and has every acknowledged session"""
    assert len(boxes.sessions) == 4
    boxes.wait_in_sync()
    boxes.expect_sessions()
    for port in (8080, 8081, 8082):
        boxes.expect(
            boxes.engine.on_host(f"curl -s http://127.0.0.1:{port}/health"), '"ready":true'
        )
