"""Run the commands in the Testing sections of RB-008 and RB-010 on real nodes.

The runbooks use Docker. A stub maps exec, logs, ps and network commands to lab hosts (fabric.py).
"""

import os
import subprocess

import pytest

import fabric
from lab import TOP, Lab, wait_until

pytestmark = pytest.mark.default_timeouts

# The runbooks must work with any cookie, so these cases run with the weak_cookie alarm active.
WEAK_COOKIE = "secret"

DOCKER = r"""#!/bin/sh
# Docker stub for the runbooks. A container's name ends with its node number.
number() { echo "$1" | sed 's/^[^0-9]*$/1/; s/.*[^0-9]//'; }
verb=$1
shift
case $verb in
exec)
	host=$(number "$1")
	program=$2
	shift 2
	case $program in
	/opt/erlmcp/bin/*) program=${program##*/} ;;
	/opt/erlmcp/*) program=@TOP@${program#/opt/erlmcp} ;;
	esac
	exec "@LAB@/node$host" "$program" "$@"
	;;
logs) cat "@LAB@/node$(number "$1").log" ;;
ps)
	for host in 1 2 3; do
		"@LAB@/node$host" erlmcp ping >/dev/null 2>&1 && echo "erlmcp-node$host Up"
	done
	;;
network)
	case $1 in
	disconnect) word=down ;;
	connect) word=up ;;
	esac
	exec "@LAB@/node$(number "$3")" ip link set eth0 $word
	;;
*) exit 1 ;;
esac
"""


class FakeDockerLab(Lab):
    """Three serving nodes that appear as containers to commands passed to run()."""

    def __init__(self, **settings):
        if fabric.why_no_namespaces():
            pytest.skip("network namespaces are not allowed here")
        super().__init__(3, ERLANG_COOKIE=WEAK_COOKIE, **settings)

    def __enter__(self):
        try:
            self.write_node_scripts()
            os.mkdir(os.path.join(self.directory, "bin"))
            path = os.path.join(self.directory, "bin", "docker")
            with open(path, "w", encoding="utf-8") as file:
                file.write(DOCKER.replace("@LAB@", self.directory).replace("@TOP@", TOP))
            os.chmod(path, 0o755)
            self.start()
        except BaseException:
            self.show_logs()
            self.close()
            raise
        return self

    def run(self, command, timeout=120, **settings):
        """Run a runbook command. Return its exit code and output."""
        path = os.path.join(self.directory, "bin") + ":/usr/sbin:/usr/bin:/sbin:/bin"
        done = subprocess.run(
            ["sh", "-c", command],
            capture_output=True,
            text=True,
            check=False,
            timeout=timeout,
            cwd=TOP,
            env={"PATH": path, "ERLANG_COOKIE": WEAK_COOKIE, **settings},
        )
        return done.returncode, done.stdout + done.stderr

    def expect(self, command, *expected, **settings):
        """Retry a runbook command until it succeeds and prints all expected strings."""
        last = []

        def succeeded():
            last[:] = self.run(command, **settings)
            return last[0] == 0 and all(word in last[1] for word in expected)

        try:
            wait_until(succeeded, 60)
        except AssertionError:
            raise AssertionError(f"{command}: exit {last[0]}, not {expected}: {last[1]}") from None


@pytest.fixture
def lab():
    with FakeDockerLab() as lab:
        yield lab


def test_rb008_detection(lab):
    """RB-008, manual detection: names, connections, and a ping with bin/erl"""
    lab.expect("docker exec erlmcp epmd -names", "name erlmcp at port 91")
    lab.expect("docker exec erlmcp netstat -an | grep ESTABLISHED", "tcp")
    lab.expect(
        "docker exec erlmcp erl -noshell -name detector@127.0.0.1 -setcookie "
        '"$ERLANG_COOKIE" -eval "net_adm:ping(\'erlmcp@127.0.0.1\'), halt()."'
    )
    lab.expect("docker exec erlmcp erlmcp-admin cluster status", "serving")


def test_rb008_partition(lab):
    """RB-008, simulate a network partition: minority noticed, majority continues, rejoin"""
    lab.expect("docker network disconnect erlmcp-network erlmcp-node2")
    line = 'docker logs erlmcp-node2 | grep "MINORITY PARTITION"'
    wait_until(lambda: lab.run(line)[0] == 0, 60, line)
    lab.expect("docker ps | grep erlmcp", "erlmcp-node1", "erlmcp-node3")
    wait_until(lambda: lab.nodes[1].state() == "fenced", 60, "node 2 is fenced")
    script = "./scripts/runbooks/detect-and-shutdown-minority.sh"
    code, text = lab.run(
        script,
        ERLMCP_CONTAINER="erlmcp-node2",
        ERLMCP_QUORUM_SIZE="3",
        SHUTDOWN_DELAY="1",
        FORCE_SHUTDOWN="false",
    )
    assert code == 1 and "MINORITY PARTITION DETECTED: Will shutdown" in text, text
    lab.expect(
        script,
        "✅ MAJORITY PARTITION: Continue operations",
        "This node is part of the majority partition (2 >= 2)",
        ERLMCP_CONTAINER="erlmcp-node1",
    )
    code, text = lab.run("docker exec erlmcp-node2 /opt/erlmcp/scripts/check-partition.sh")
    assert code == 1 and text.startswith("unhealthy"), text
    mark = lab.nodes[1].log.mark()
    lab.expect("docker network connect erlmcp-network erlmcp-node2")
    wait_until(
        lambda: lab.nodes[1].log.grep("Node.*connected", since=mark),
        60,
        "node 2 reports its connections",
    )
    lab.wait_fully_connected(timeout=60)
    lab.expect("docker exec erlmcp-node2 /opt/erlmcp/scripts/check-partition.sh", "healthy")


def test_rb010_diagnosis(lab):
    """RB-010, diagnosis and validation: every node gives the same view"""
    for number in (1, 2, 3):
        at = f"docker exec erlmcp_node{number} /opt/erlmcp/bin/erlmcp eval"
        lab.expect(f'{at} "length(nodes())."', "2")
        lab.expect(f'{at} "[net_adm:ping(N) || N <- nodes()].\n"', "[pong,pong]")
        lab.expect(f'{at} "erlmcp_cluster_membership:get_members()."', "{ok,[")


def test_rb010_script(lab):
    """RB-010, automated test: the script passes"""
    lab.expect(
        "./scripts/test-network-partition.sh",
        "Starting network partition test...",
        "Introducing partition...",
        "Restoring network...",
        "Test complete",
        "Before partition: 2",
        "During partition: 1",
        "After partition: 2",
    )
