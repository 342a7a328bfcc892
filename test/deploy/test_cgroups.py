"""Hostile users of a node that runs under the shipped systemd unit, in a virtual machine with cgroup v2.

See "Quotas" in doc/guides/sandbox.md.
"""

import json
import os
import pathlib
import re
import shlex
import shutil

import pytest

import systemd_machine
from lab import TOP, server_path, wait_until
from mcp_client import encode_call

TIMEOUT_S = 300
UNIT = "/sys/fs/cgroup/system.slice/erlmcp.service"
DROP_INS = "/etc/systemd/system/erlmcp.service.d"
LOG = "/run/node.log"
# Emulation needs longer timeouts. The limits make each user's shares 153 MiB and 75 tasks.
SETTINGS = f"""[Service]
MemoryMax=512M
TasksMax=200
StandardOutput=append:{LOG}
Environment=ERLMCP_NODE_NAME=erlmcp@127.0.0.1 ERLANG_COOKIE=a-cookie-for-this-test ERLMCP_MCP_API_KEYS=true
Environment=ERLMCP_DETECTION_MS=10000 ERLMCP_PEER_IDLE_TIMEOUT_MS=60000 PATH=/opt/erlmcp/fake:/usr/bin
"""
ADMIN = (
    "ERLMCP_DATA_DIR=/var/lib/erlmcp ERLMCP_NODE_NAME=erlmcp@127.0.0.1 ERLANG_COOKIE=a-cookie-for-this-test "
    "erlmcp-admin"
)
HOSTILE = {"command": "python3", "args": ["-S", "/opt/erlmcp/hostile_server.py"], "state": "user"}

# The pages stay allocated, but count toward no process's resident size.
HIDE_MEMORY = """import mmap
os.held = []
for _ in range(300):
    os.held.append(pages := mmap.mmap(-1, 2 << 20))
    pages[::4096] = bytes(512)
    pages.madvise(mmap.MADV_DONTNEED)"""
FORK_BOMB = "subprocess.run(['bash', '-c', 'f() { (($1)) && f $(($1 - 1)) | f $(($1 - 1)); sleep 50; }; f 12'])"
BUSY_LOOPS = "os.system('for i in $(seq 25); do while :; do :; done & done')"
CPU_SHARE = """import time
start, used = time.monotonic(), time.process_time()
while time.monotonic() < start + 2: sum(range(10000))
result = (time.process_time() - used) / (time.monotonic() - start)"""
OWN_CGROUP = "result = '/sys/fs/cgroup' + open('/proc/self/cgroup').read().strip()[3:]"

pytestmark = pytest.mark.needs("virtual machine")


def write_shared_files(shared):
    for name in "bin", "fake":
        (shared / name).mkdir()
    for program in "erlmcp", "erlmcp-admin", "epmd":
        shutil.copy(os.path.join(os.environ["LAB_BUILD"], "src", "cmd", program), shared / "bin")
    for program in "npm", "npx":
        (shared / "fake" / program).write_text(f"#!/usr/bin/python3 -S\nimport os\n{HIDE_MEMORY}\n")
    shutil.copy(server_path("hostile_server.py"), shared)
    shutil.copytree(os.path.join(TOP, "deploy", "systemd"), shared / "units")
    (shared / "units/test.conf").write_text(SETTINGS)


@pytest.fixture(name="machine", scope="module")
def installed_machine(tmp_path_factory):
    if systemd_machine.skip_reason():
        pytest.skip(systemd_machine.skip_reason())
    shared = tmp_path_factory.mktemp("shared")
    write_shared_files(shared)
    with systemd_machine.boot(
        pathlib.Path(TOP, "build", "kernel"), shared, tmp_path_factory.mktemp("machine")
    ) as machine:
        install(machine, "/host")
        yield machine


def install(machine, source):
    machine.run(
        f"cp -r {source} /opt/erlmcp; chmod -R a+rx /opt/erlmcp; mkdir -p /etc/erlmcp {DROP_INS}; cd /opt/erlmcp/units; "
        f"cp erlmcp.service {DROP_INS}/..; cp erlmcp-mcp-servers.conf test.conf {DROP_INS}"
    )


def await_command(machine, command):
    wait_until(
        lambda: machine.run(f"if {command}; then echo yes; else sleep 1; fi").endswith("yes"),
        TIMEOUT_S,
        command,
    )


def await_log(machine, pattern):
    await_command(machine, f"grep -q '{pattern}' {LOG}")


def start(machine, override="", **servers):
    """Start a new node with further unit settings, and with further upstreams besides "a"."""
    servers = shlex.quote(json.dumps({"mcpServers": {"a": HOSTILE, **servers}}))
    machine.run(
        f"systemctl stop erlmcp; rm -rf /var/lib/erlmcp {LOG}; echo {servers} >/etc/erlmcp/servers.json; "
        f"printf '%s\\n' [Service] {override} >{DROP_INS}/variant.conf; systemctl daemon-reload; "
        f"systemctl start erlmcp || {{ cat {LOG}; false; }}"
    )
    await_log(machine, "MCP server a: 1 tool")
    await_command(machine, f"{ADMIN} cluster status")


def doctor(machine):
    return " ".join(machine.run(f"{ADMIN} doctor", check=False).split())


class User:
    def __init__(self, machine, name):
        self.machine = machine
        self.key = machine.run(f"{ADMIN} key create --user {name} 2>/dev/null")

    def command(self, code, tool="a_run"):
        """Return a shell command that runs Python statements in this user's instance."""
        headers, body = encode_call(tool, {"code": code}, self.key)
        return shlex.join(
            [
                "/busybox",
                "wget",
                "-qO-",
                *(f"--header={header}" for header in headers),
                "--post-data",
                body,
                "http://127.0.0.1:8080/mcp",
            ]
        )

    def call(self, code, tool="a_run"):
        return result_text(self.machine.run(self.command(code, tool), check=False))

    def value(self, code, tool="a_run"):
        text = self.call(code, tool)
        assert text.startswith("ok "), text
        return text[3:]


def result_text(response):
    """Return the text of a tool's result, or else the whole response."""
    found = re.search(r'"text": ?("(?:[^"\\]|\\.)*")', response)
    return json.loads(found[1]) if found else response


def attack(attacker, code, victim):
    """Return the attacker's result, and the set of the victim's during and after it, which is "ok kept" if it is unharmed."""
    machine = attacker.machine
    victim.value("os.kept = b'x' * (40 << 20)")  # it is now the largest process in sight
    machine.run(
        f"rm -f /run/ended; ({attacker.command(code)} || true; touch /run/ended) >/run/attack 2>&1 &"
    )
    results = set()

    def probe():
        ended = machine.run("sleep 0.2; [ ! -e /run/ended ] || echo ended")
        results.add(
            victim.call(
                "subprocess.run('true'); result = 'kept' if hasattr(os, 'kept') else 'lost'"
            )
        )
        return ended

    wait_until(probe, TIMEOUT_S, "the attack ends")
    return result_text(machine.run("cat /run/attack")), results


def test_hostile_user(machine):
    """hidden memory, a fork bomb and busy loops fail no call of another user, and leave nothing behind"""
    start(machine)
    assert "cgroups enforce each user's share" in doctor(machine)
    alice, bob = User(machine, "alice"), User(machine, "bob")

    error, results = attack(bob, HIDE_MEMORY, alice)
    assert results == {"ok kept"}, results
    assert (
        "killed by the kernel because its user exceeded the memory quota of 153 MiB" in error
    ), error
    await_log(machine, "killed by the kernel")

    wait_until(lambda: bob.call("") == "ok ", TIMEOUT_S, "the instance has restarted")
    error, results = attack(bob, FORK_BOMB, alice)
    assert results == {"ok kept"}, results
    assert "exceeded the task quota of 75" in error, error

    wait_until(lambda: bob.call("") == "ok ", TIMEOUT_S, "the instance has restarted")
    cgroup = os.path.dirname(bob.value(OWN_CGROUP))
    assert attack(bob, BUSY_LOOPS, alice) == ("ok ", {"ok kept"})
    share = float(alice.value(CPU_SHARE))
    print(f"CPU share beside 25 busy loops: {share:.0%}")
    assert share > 0.25

    assert int(machine.run(f"cat {cgroup}/pids.current")) > 25
    machine.run(f"{ADMIN} user block bob")
    await_command(machine, f"[ ! -e {cgroup} ]")  # only an empty cgroup can be removed
    assert machine.run("systemctl show erlmcp -p NRestarts --value") == "0"


def test_control_without_delegation(machine):
    """with sampling alone, the same attacks take the other user's instance and CPU time"""
    start(machine, "Delegate=no")
    assert re.search("quotas are only sampled.* not delegated", doctor(machine))
    alice, bob, carol = (User(machine, name) for name in ("alice", "bob", "carol"))
    alice.value("")
    bob.value(BUSY_LOOPS)
    share = float(alice.value(CPU_SHARE))
    print(f"CPU share beside 25 busy loops: {share:.0%}")
    assert share < 0.1
    bob.call("os._exit(0)")
    assert attack(carol, HIDE_MEMORY, alice)[1] != {"ok kept"}


def test_owners(machine):
    """users, shared upstreams and installers have separate cgroups, which not even a grant lets them change"""
    start(
        machine,
        b={**HOSTILE, "sandbox": {"write": ["/sys", UNIT]}},
        shared={**HOSTILE, "state": "shared"},
        package={"command": "npx", "args": ["-y", "greedy@1.0.0"]},
    )
    await_log(machine, "npm was killed by the kernel because it exceeded the memory quota")
    for name in "b", "shared":
        await_log(machine, f"MCP server {name}: 1 tool")
    alice = User(machine, "alice")
    owners = {
        name: os.path.dirname(alice.value(OWN_CGROUP, f"{name}_run"))
        for name in ("a", "b", "shared")
    }
    own = owners["a"]
    assert (
        own == owners["b"] != owners["shared"]
        and os.path.dirname(owners["shared"]) == f"{UNIT}/upstreams"
    )
    for tool in "a_run", "b_run":
        for code in (
            f"open('{UNIT}/node/cgroup.procs', 'w')",
            f"open('{own}/memory.max', 'w')",
            f"os.mkdir('{own}/new')",
            f"os.chmod('{UNIT}/upstreams', 0)",
            f"os.setxattr('{UNIT}', 'user.delegate', b'0')",
        ):
            assert re.match(r"denied \[Errno (1|13|95)\]", alice.call(code, tool)), (tool, code)

    # At the real limit, the node may stop the instance before the kernel has refused it anything.
    machine.run(f"echo 1 >{own}/pids.max")
    assert "Resource temporarily unavailable" in alice.call("subprocess.run('true')")
    await_log(machine, "denied a new process or thread")


def test_missing_controller(machine):
    """without the memory controller, upstreams still run and doctor names the cause"""
    machine.run(
        "systemctl stop erlmcp; printf '[Slice]\\nDisableControllers=memory' >/etc/systemd/system/bare.slice"
    )
    start(machine, "Slice=bare.slice")
    assert "lacks the memory, pids or cpu controller" in doctor(machine)
    assert User(machine, "alice").value(OWN_CGROUP).endswith("/erlmcp.service")


def test_restarts(machine):
    """the unit reloads, restarts after a crash and stops, and it starts again although a process has survived"""
    start(machine, "ExecReload=/bin/true ExecStop=/bin/true")
    alice = User(machine, "alice")
    alice.value("os.system('sleep 1000 &')")
    machine.run("systemctl reload erlmcp; systemctl kill --kill-who=main -s KILL erlmcp")
    await_command(machine, "[ $(systemctl show erlmcp -p NRestarts --value) = 1 ]")
    wait_until(
        lambda: "/upstreams/user-" in alice.call(OWN_CGROUP), TIMEOUT_S, "the node serves again"
    )
    machine.run(f"systemctl stop erlmcp; [ ! -e {UNIT} ]")

    # KillMode=process stands in for a process that SIGKILL does not end.
    start(machine, "KillMode=process")
    alice = User(machine, "alice")
    cgroup = alice.value(OWN_CGROUP)
    machine.run(f"sleep 1000 & echo $! >{cgroup}/cgroup.procs; systemctl restart erlmcp")
    wait_until(
        lambda: "/upstreams/user-" in alice.call(OWN_CGROUP), TIMEOUT_S, "the node serves again"
    )
    await_command(machine, f"[ ! -e {cgroup} ]")
