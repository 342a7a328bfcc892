"""Tests the exact output of the runbook scripts with a fake node and a fake docker.

test/lab covers their behavior with real nodes and networks.
"""

import json
import os
import subprocess
import tempfile

from lab import TOP

DETECT = os.path.join(TOP, "scripts/runbooks/detect-and-shutdown-minority.sh")
CHECK = os.path.join(TOP, "scripts/check-partition.sh")
PARTITION = os.path.join(TOP, "scripts/test-network-partition.sh")

MINORITY = {
    "state": "fenced",
    "why": 'no "majority": {1 < 2}',
    "side": "minority",
    "reachable": 1,
    "needed": 2,
    "members": [{"name": "a", "state": "serving"}],
}
MAJORITY = {
    "state": "degraded",
    "why": "one lost",
    "side": "majority",
    "reachable": 2,
    "needed": 2,
    "members": [{"name": "a", "state": "fenced", "side": "minority"}],
}
FORMING = {"state": "forming", "side": "unknown", "reachable": 1, "needed": 2, "members": []}

DETECTED = (
    "⚠️  MINORITY PARTITION DETECTED\n"
    "Reachable nodes: 1 (need 2 for majority)\n"
    "MINORITY PARTITION DETECTED: Will shutdown\n"
)
CONTINUES = (
    "✅ MAJORITY PARTITION: Continue operations\n"
    "This node is part of the majority partition (2 >= 2)\n"
)


class FakeHost:
    """A directory of stub commands that replace the real ones.

    The nth status request gets the nth response. The last response repeats."""

    def __init__(self, *answers, indent=None, local=True, docker=True):
        self.directory = tempfile.TemporaryDirectory(prefix="erlmcp-scripts-")
        self.path = self.directory.name
        self.errors = ""
        os.mkdir(os.path.join(self.path, "bin"))
        os.mkdir(os.path.join(self.path, "path"))
        for number, answer in enumerate(answers):
            with open(os.path.join(self.path, f"answer{number}"), "w", encoding="utf-8") as file:
                file.write(json.dumps(answer, indent=indent))
        answer = (
            'n=$(cat "$0.n" 2>/dev/null || echo 0); echo $((n + 1)) >"$0.n"\n'
            f"while [ ! -e {self.path}/answer$n ]; do n=$((n - 1)); done\n"
            f"cat {self.path}/answer$n\n"
        )
        if local:
            self.program("bin/erlmcp-admin", answer)
            self.program("bin/erlmcp", f'echo "erlmcp $*" >>{self.path}/calls\n')
        if docker:
            self.program(
                "path/docker",
                f'echo "docker $*" >>{self.path}/calls\n'
                f'case "$*" in *status*) {answer} ;; esac\n',
            )

    def program(self, name, text):
        path = os.path.join(self.path, name)
        with open(path, "w", encoding="utf-8") as file:
            file.write("#!/bin/sh\n" + text)
        os.chmod(path, 0o755)

    def run(self, *words, **environment):
        """Exit code and standard output of a script."""
        done = subprocess.run(
            words,
            capture_output=True,
            text=True,
            timeout=60,
            check=False,
            env={
                "PATH": f"{self.path}/path:/usr/bin:/bin",
                "ERLMCP_ROOT": self.path,
                "ERLMCP_CONTAINER": "none-of-yours",
                **environment,
            },
        )
        self.errors = done.stderr
        return done.returncode, done.stdout

    def calls(self):
        try:
            with open(os.path.join(self.path, "calls"), encoding="utf-8") as file:
                return file.read()
        except FileNotFoundError:
            return ""


def equal(actual, expected):
    assert actual == expected, f"{actual!r} is not {expected!r}"


def test_detect_majority():
    """the detection script says that a majority continues"""
    for indent in (None, 2):
        equal(FakeHost(MAJORITY, indent=indent).run(DETECT), (0, CONTINUES))


def test_detect_minority_dry_run():
    """the detection script leaves a minority node running unless told to stop it"""
    world = FakeHost(MINORITY)
    code, text = world.run(
        DETECT, ERLMCP_QUORUM_SIZE="3", SHUTDOWN_DELAY="1", FORCE_SHUTDOWN="false"
    )
    equal(code, 1)
    assert text.startswith(DETECTED), text
    equal(world.calls(), "")


def test_detect_minority_stops():
    """with FORCE_SHUTDOWN=true the detection script stops a minority node"""
    world = FakeHost(MINORITY)
    code, text = world.run(DETECT, SHUTDOWN_DELAY="1", FORCE_SHUTDOWN="true")
    equal((code, text), (1, DETECTED + "Shutting down minority partition...\n"))
    equal(world.calls(), "erlmcp stop\n")


def test_detect_healing():
    """a partition that heals during the delay aborts the shutdown"""
    world = FakeHost(MINORITY, MAJORITY)
    code, text = world.run(DETECT, SHUTDOWN_DELAY="30", FORCE_SHUTDOWN="true")
    equal((code, text), (0, DETECTED + "The partition healed: shutdown aborted\n" + CONTINUES))
    equal(world.calls(), "")


def test_detect_unknown():
    """a node that is not part of a cluster, or does not answer, is unknown, not a minority"""
    equal(FakeHost(FORMING).run(DETECT), (2, ""))
    equal(FakeHost(local=False, docker=False).run(DETECT), (2, ""))
    equal(FakeHost(MINORITY).run(DETECT, SHUTDOWN_DELAY="soon")[0], 2)


def test_detect_timeout():
    """a query that times out is reported as such, and is no reason to stop the node"""
    for timeout in ("exit 124", "echo it is suspended or overloaded >&2; exit 2"):
        world = FakeHost(MINORITY)
        world.program(
            "bin/erlmcp-admin", f'mkdir "$0.once" && exec cat {world.path}/answer0\n{timeout}'
        )
        for output in (DETECTED, ""):
            equal(world.run(DETECT, SHUTDOWN_DELAY="1", FORCE_SHUTDOWN="true"), (2, output))
            assert "on this host timed out" in world.errors
        equal(world.calls(), "")


def test_detect_slow_quorum():
    """the script does not stop a node whose quorum is slow or is holding an election"""
    for change in ({"quorum_stalled": True}, {"side": "unknown", "reachable": 2}):
        world = FakeHost(MINORITY, {**MINORITY, **change})
        equal(world.run(DETECT, SHUTDOWN_DELAY="1", FORCE_SHUTDOWN="true"), (2, DETECTED))
        equal(world.calls(), "")


def test_detect_paused_peers():
    """the script does not announce an unconditional shutdown while the peers are only paused"""
    world = FakeHost({**MINORITY, "quorum_stalled": True})
    code, text = world.run(DETECT, SHUTDOWN_DELAY="0", FORCE_SHUTDOWN="true")
    equal(code, 2)
    assert "Will shutdown only if its paused or slow peers disconnect" in text
    assert "it stays fenced until they resume" in world.errors
    equal(world.calls(), "")


def test_detect_container():
    """without a local node, the script queries and stops the container"""
    world = FakeHost(MINORITY, local=False)
    code, text = world.run(
        DETECT, ERLMCP_CONTAINER="box", SHUTDOWN_DELAY="0", FORCE_SHUTDOWN="true"
    )
    equal((code, text), (1, DETECTED + "Shutting down minority partition...\n"))
    equal(
        world.calls(),
        "docker exec box /opt/erlmcp/bin/erlmcp-admin cluster status --json\n" "docker stop box\n",
    )


def test_detect_pod():
    """with ERLMCP_POD, the script queries only that pod and stops nothing"""
    world = FakeHost(MAJORITY)
    world.program(
        "path/kubectl", f"echo kubectl $* >>{world.path}/calls; echo '{json.dumps(MINORITY)}'"
    )
    code, text = world.run(DETECT, ERLMCP_POD="gw-1", ERLMCP_NAMESPACE="mcp", FORCE_SHUTDOWN="true")
    assert code == 1 and text.startswith(DETECTED + "Not stopping the pod"), text
    equal(world.calls(), "kubectl exec -n mcp gw-1 -- erlmcp-admin cluster status --json\n")
    world.program("path/kubectl", "exit 1")
    equal(world.run(DETECT, ERLMCP_POD="gw-1"), (2, ""))


def test_quorum_size_is_only_stricter():
    """ERLMCP_QUORUM_SIZE can raise the required majority but never lower it"""
    equal(FakeHost(MAJORITY).run(DETECT, ERLMCP_QUORUM_SIZE="5")[0], 1)
    equal(FakeHost(MINORITY).run(DETECT, ERLMCP_QUORUM_SIZE="1")[0], 1)


def test_health_check():
    """the health check is one line and an exit code"""
    equal(FakeHost(MAJORITY).run(CHECK), (0, "healthy: degraded (2 reachable, quorum is 2)\n"))
    equal(
        FakeHost(MINORITY).run(CHECK),
        (1, "unhealthy: minority partition, fenced (1 reachable, quorum is 2)\n"),
    )
    equal(FakeHost(FORMING).run(CHECK), (1, "unhealthy: forming (1 reachable, quorum is 2)\n"))
    code, text = FakeHost(local=False, docker=False).run(CHECK)
    equal((code, text.count("\n")), (1, 1))


def test_help():
    """each script prints its usage with --help"""
    for script in (DETECT, CHECK, PARTITION):
        code, text = FakeHost().run(script, "--help")
        equal(code, 0)
        assert text.startswith("usage: " + os.path.basename(script)), text


def test_partition_script():
    """RB-010's test sees a node vanish and return"""
    world = FakeHost(docker=False)
    world.program(
        "path/docker",
        f"""
        echo "docker $1 $2" >>{world.path}/calls
        case "$1 $2" in
        'network disconnect') touch {world.path}/cut ;;
        'network connect') rm {world.path}/cut ;;
        *) [ -e {world.path}/cut ] && echo 1 || echo 2 ;;
        esac""",
    )
    code, text = world.run(PARTITION)
    equal(code, 0)
    for line in (
        "Test complete",
        "Before partition: 2",
        "During partition: 1",
        "After partition: 2",
    ):
        assert line in text, text


def test_partition_script_failure():
    """RB-010's test fails if the partition is not detected, and restores the network"""
    world = FakeHost(docker=False)
    world.program(
        "path/docker",
        f"""
        echo "docker $1 $2" >>{world.path}/calls
        case "$1" in exec) echo 2 ;; esac""",
    )
    code, text = world.run(PARTITION, DETECTION_MAX="1")
    equal(code, 1)
    assert "Test complete" not in text
    equal(world.calls().splitlines()[-1], "docker network connect")
