"""`erlmcp init --run` without hosts: a trial on loopback addresses, and the checks before any change.

deploy/test_init_run_on_hosts.py does each chore on hosts with systemd.
"""

import hashlib
import json
import os
import pathlib
import re
import shutil
import subprocess

import pytest

import guides
from host import KERNEL_ABI
from lab import build_directory, server_path
from stalls import RELAXED_TIMEOUTS

PROGRAMS = pathlib.Path(build_directory(), "src/cmd").absolute()
BACKUP = pathlib.Path(__file__).absolute().parents[1] / "stored/0.11.0/erlmcp.backup"
HOSTS = ["192.0.2.1", "192.0.2.2", "192.0.2.3"]
NOTES = {
    "command": "python3",
    "args": [server_path("notebook_server.py")],
    "env": {"TOKEN": "${secret:notes}"},
    "state": "user",
    "sandbox": KERNEL_ABI > 0 and {"read": [os.path.dirname(server_path("stdio_loop.py"))]},
}
TRIAL = r"""
trap 'echo "failed: $BASH_COMMAND"' ERR
ip link set lo up
admin() { erlmcp-admin --dir "team/127.0.0.$1" "${@:2}"; }
pids() { for n; do erlmcp --dir "team/127.0.0.$n" pid; done; }
# run STATUS ARGUMENT...: as in a script, which has no terminal.
run() {
  status=0
  setsid --wait erlmcp init team --run "${@:2}" >output 2>&1 || status=$?
  cat output
  [ $status = "$1" ]
}
first_day=(--config mcp.json 127.0.0.1)

run 1 "${first_day[@]}"
expect "Put the value of notes in $PWD/notes.token" <output
expect "and continue with: erlmcp init $PWD/team --run" <output
before=$(pids 1)
echo first-token >notes.token
run 0 "${first_day[@]}"
expect 'Called notes_load through https://127.0.0.1:8443/mcp' <output
expect 'key create --user' <output
expect 'Delete notes.token' <output
[ "$(admin 1 key list --json)" = '[]' ]

secret=$(admin 1 secret list --json)
run 0 "${first_day[@]}"
[ "$(admin 1 secret list --json)" = "$secret" ]
[ "$(pids 1)" = "$before" ]

# Printed steps can be left to a later run.
erlmcp init team 127.0.0.2 127.0.0.3
run 0
expect 'Restart 127.0.0.1 once it sees a new node' <output
before=$(pids 1 2 3)

admin 1 key create --user ann --groups dev 2>warnings >/dev/null
[ -z "$(grep 'access rule' warnings)" ]
admin 1 key create --user bob --groups devs 2>warnings | expect erlmcp_
expect 'no access rule applies to this key' <warnings

run 0 --restart
[ -z "$(pids 1 2 3 | grep -xF "$before")" ]

admin 1 backup "$PWD/monday.backup"
run 1 --restore monday.backup
[ "$(grep -c 'init never erases a disk' output)" = 3 ]

kill -9 "$(pids 1)"
for attempt in 1 2; do
  run 0 --remove 127.0.0.1 127.0.0.4
  expect 'Called notes_load' <output
done
admin 4 status --json | jq -c '[.members[] | select(.voter) | .name]' |
  expect '["erlmcp2@127.0.0.2","erlmcp3@127.0.0.3","erlmcp4@127.0.0.4"]'
[ -e team/127.0.0.1/data/identity ]
"""
# Each host's answer to the survey is in a file. It lacks the programs that are listed in another.
FAKE_SSH = r"""#!/bin/bash
while [ "$1" = -o ]; do shift 2; done
echo "$*" >>"$HOSTS/commands"
[ -e "$HOSTS/$1" ] || { echo "ssh: Could not resolve hostname $1" >&2; exit 255; }
case $* in
*--dry-run* | *validate) echo "Connection to $1 closed" >&2 && exit 255 ;;
*'status --json') exec cat "$HOSTS/$1.status" ;;
esac
[ "$2" != sudo ] || cat >/dev/null
case $2 in
*' programs '*) sed 's/^/lacks-program /' "$HOSTS/$1.lacks" ;;
*) cat "$HOSTS/$1" ;;
esac
"""


def test_trial(tmp_path):
    """one command starts, continues, restarts and changes a cluster, and repeating it does no harm"""
    if not shutil.which("/usr/sbin/haproxy"):
        pytest.skip("haproxy is not installed")
    # The nodes are daemons. They end with the process namespace, even if the script fails.
    unshare = ["unshare", "--net", "--pid", "--mount-proc", "--kill-child"]
    if subprocess.run([*unshare, "true"], capture_output=True, check=False).returncode:
        pytest.skip("namespaces are not available")
    (tmp_path / "mcp.json").write_text(json.dumps({"mcpServers": {"notes": NOTES}}))
    # A run stops at a step that an election interrupts, so a stall must not cause one.
    settings = RELAXED_TIMEOUTS | {"PATH": f"{PROGRAMS}:/usr/bin:/usr/sbin", "no_proxy": "*"}
    # The new node then joins while the killed one's last report still counts as recent.
    settings |= {"ERLMCP_DETECTION_MS": "12000", "ERLMCP_PEER_IDLE_TIMEOUT_MS": "24000"}
    done = subprocess.run(
        [*unshare, "bash", "-ec", guides.EXPECT + TRIAL],
        cwd=tmp_path,
        env=os.environ | settings,
        stdout=subprocess.PIPE,
        stderr=subprocess.STDOUT,
        text=True,
        timeout=600,
        check=False,
    )
    print(done.stdout)
    assert done.returncode == 0, " ".join(done.stdout.split())[-600:]


class FakeHosts:
    def __init__(self, directory):
        self.directory, self.hosts = directory, directory / "hosts"
        self.hosts.mkdir()
        (self.hosts / "ssh").write_text(FAKE_SSH)
        (self.hosts / "ssh").chmod(0o755)
        version = subprocess.check_output([PROGRAMS / "erlmcp", "version"], text=True).strip()
        self.packages = ["haproxy", f"version {version}"]

    def add(self, host, *facts, lacks=()):
        (self.hosts / host).write_text("".join(f"{fact}\n" for fact in facts))
        (self.hosts / f"{host}.lacks").write_text("".join(f"{name}\n" for name in lacks))

    def deploy(self):
        """Write a deployment, and make its three hosts look as if they ran it."""
        (self.directory / "mcp.json").write_text('{"mcpServers": {}}')
        assert self.init("--config", "mcp.json", *HOSTS).returncode == 0
        for host in HOSTS:
            self.run_node(host)

    def run_node(self, host, state=("active", "enabled"), serves=True):
        team = self.directory / "team"
        sums = [
            f"actual /etc/{place}/{path.name} {hashlib.md5(path.read_bytes()).hexdigest()}"
            for place, source in (("erlmcp", host), ("haproxy", "haproxy"))
            for path in (team / source).iterdir()
            if path.is_file()
        ]
        self.add(host, *self.packages, "data", f"node erlmcp@{host}", *state, *sums)
        members = [{"name": f"erlmcp@{one}", "member": True} for one in HOSTS]
        status = {"serving": serves, "members": members}
        (self.hosts / f"{host}.status").write_text(json.dumps(status))

    def planned_restarts(self, *arguments):
        """Return the hosts in the order of their restarts. The first of those fails."""
        steps = self.directory / "team/steps.txt"
        steps.unlink()
        assert self.init("--run", *arguments).returncode == 1
        return re.findall(r"ssh (\S+) sudo systemctl restart erlmcp", steps.read_text())

    def init(self, *arguments):
        return subprocess.run(
            [PROGRAMS / "erlmcp", "init", "team", *arguments],
            cwd=self.directory,
            env={**os.environ, "PATH": f"{self.hosts}:/usr/bin", "HOSTS": str(self.hosts)},
            capture_output=True,
            text=True,
            timeout=120,
            start_new_session=True,
            check=False,
        )

    def obstacles(self, *arguments):
        done = self.init("--run", *arguments)
        assert done.returncode == 1, done.stderr
        assert "nothing was changed" in done.stderr
        return [line[2:] for line in done.stderr.splitlines() if line.startswith("- ")]


def test_all_obstacles_at_once(tmp_path):
    """each host's obstacles are named together, and nothing is written"""
    servers = {
        "wiki": {"command": "npx", "args": ["-y", "wiki@1.0.0"]},
        "crm": {"command": "python3", "args": ["/srv/my crm/it's.py"]},
        "off": {"command": "uvx", "disabled": True},
    }
    (tmp_path / "mcp.json").write_text(json.dumps({"mcpServers": servers}))
    fake = FakeHosts(tmp_path)
    fake.add("bare", "lacks-sudo", lacks=["npx", "uvx"])
    fake.add("old", "haproxy", "version erlmcp 0.9.3", lacks=["/srv/my crm/it's.py"])
    fake.add("used", *fake.packages, "data", "node erlmcp@used")
    fake.add("good", *fake.packages)
    found = fake.obstacles("--config", "mcp.json", "gone", "bare", "old", "used", "good")
    expected = [
        "cannot reach gone with SSH: ssh: Could not resolve hostname gone.",
        "bare needs sudo",
        "bare lacks the package erlmcp",
        "bare lacks the package haproxy",
        "old has erlmcp 0.9.3, but this is",
        "used has the data of an earlier node",
        "bare lacks npx, which the server wiki needs",
        "old lacks /srv/my crm/it's.py, which the server crm needs",
    ]
    assert [line[: len(start)] for line, start in zip(found, expected, strict=True)] == expected
    assert not (tmp_path / "team").exists()
    assert "'/srv/my crm/it'\\''s.py'" in (fake.hosts / "commands").read_text()


def test_hosts_of_another_directory(tmp_path):
    """a directory that was written anew does not replace the secrets of running hosts"""
    (tmp_path / "mcp.json").write_text('{"mcpServers": {}}')
    fake = FakeHosts(tmp_path)
    assert fake.init("--config", "mcp.json", "192.0.2.1").returncode == 0
    sums = [f"actual /etc/erlmcp/{name} {'0' * 32}" for name in ("secrets.key", "ca.pem")]
    fake.add("192.0.2.1", *fake.packages, "data", "node erlmcp@192.0.2.1", *sums)
    secrets, authority = fake.obstacles()
    assert "another secrets.key" in secrets
    assert "another ca.pem" in authority


def test_key_of_a_host_without_data(tmp_path):
    """neither a new directory nor a restore replaces a key that the backups may need"""
    (tmp_path / "mcp.json").write_text('{"mcpServers": {}}')
    fake = FakeHosts(tmp_path)
    fake.add("192.0.2.1", *fake.packages, f"actual /etc/erlmcp/secrets.key {'0' * 32}")
    (first_day,) = fake.obstacles("--config", "mcp.json", "192.0.2.1")
    assert "backups may need it" in first_day
    assert fake.init("--config", "mcp.json", "192.0.2.1").returncode == 0
    assert fake.obstacles("--restore", BACKUP) == [first_day]


def test_restore_needs_its_dry_run(tmp_path):
    """if the check for missing files fails, the restore does not go ahead without it"""
    (tmp_path / "mcp.json").write_text('{"mcpServers": {}}')
    fake = FakeHosts(tmp_path)
    assert fake.init("--config", "mcp.json", "192.0.2.1").returncode == 0
    key = hashlib.md5((tmp_path / "team/192.0.2.1/secrets.key").read_bytes()).hexdigest()
    fake.add("192.0.2.1", *fake.packages, f"actual /etc/erlmcp/secrets.key {key}")
    done = fake.init("--run", "--restore", BACKUP)
    assert done.returncode == 1
    assert "cannot check whether the backup is complete" in done.stderr
    assert (fake.hosts / "commands").read_text().splitlines()[-1].endswith("--dry-run")


def test_empty_hosts_of_an_old_directory(tmp_path):
    """after pasted steps and the loss of all disks, no empty cluster is formed"""
    (tmp_path / "mcp.json").write_text('{"mcpServers": {}}')
    fake = FakeHosts(tmp_path)
    assert fake.init("--config", "mcp.json", "192.0.2.1").returncode == 0
    os.utime(tmp_path / "team/.imported", (0, 0))
    fake.add("192.0.2.1", *fake.packages)
    [obstacle] = fake.obstacles()
    assert "name a backup with --restore" in obstacle


def test_removal_of_a_stopped_node(tmp_path):
    """a host whose disk still works is not removed without a handover"""
    fake = FakeHosts(tmp_path)
    fake.deploy()
    fake.run_node(HOSTS[2], state=())
    [obstacle] = fake.obstacles("--remove", HOSTS[2])
    assert "its node is stopped" in obstacle
    assert f"cluster leave erlmcp@{HOSTS[2]}" in obstacle


def test_restart_with_one_edit(tmp_path):
    """--restart covers all nodes, also if only one has a new setting"""
    fake = FakeHosts(tmp_path)
    fake.deploy()
    with open(tmp_path / "team" / HOSTS[1] / "erlmcp.env", "a", encoding="utf-8") as file:
        file.write("ERLMCP_DRAIN_TIMEOUT=4m\n")
    assert fake.planned_restarts("--restart") == HOSTS


def test_node_without_service_restarts_first(tmp_path):
    """no other node may stop while a bad setting keeps one from serving"""
    fake = FakeHosts(tmp_path)
    fake.deploy()
    fake.run_node(HOSTS[2], serves=False)
    assert fake.planned_restarts("--restart") == [HOSTS[2], *HOSTS[:2]]


def test_port_that_the_balancer_lacks(tmp_path):
    """no node is restarted on a port to which HAProxy sends nothing"""
    fake = FakeHosts(tmp_path)
    fake.deploy()
    with open(tmp_path / "team" / HOSTS[0] / "erlmcp.env", "a", encoding="utf-8") as file:
        file.write("ERLMCP_HTTP_PORT=808\n")
    [obstacle] = fake.obstacles()
    assert "put port 808 in its server lines" in obstacle


def test_second_name_of_a_host(tmp_path):
    """a member is not taken for a new host with old data"""
    fake = FakeHosts(tmp_path)
    fake.deploy()
    (fake.hosts / "getent").write_text(f"#!/bin/sh\necho {HOSTS[0]} STREAM\n")
    (fake.hosts / "getent").chmod(0o755)
    done = fake.init("--run", "alias.example.com")
    assert done.returncode == 64
    assert f"have the address {HOSTS[0]}" in done.stderr
