"""Runs "Restricted SSH keys" in doc/operations/daily-tasks.md with Debian's sshd and sudo, and attacks both keys.

The accounts, keys and processes exist only in private mount, network and PID namespaces.
"""

import json
import os
import shlex
import shutil
import subprocess

import pytest

import guides
from lab import WAIT_TIMEOUT_S, Lab, wait_until

PAGE = "operations/daily-tasks.md"
CI = "ssh -T -i ci erlmcp-ci@gw1"
SUPPORT = "ssh -T -i support erlmcp-support@gw1"
MARKER = "/run/public/marker"  # what an attack creates if it runs code
SECRET = "5f0c2a9be7d14c38a6b1f09d3e72c845"
RULES = {"rules": [{"users": ["carol"], "upstreams": ["notes"], "tools": ["read"]}]}
SERVER = """import json, sys
tools = [{"name": name, "inputSchema": {"type": "object"}} for name in ("read", "write")]
result = {"protocolVersion": "2025-06-18", "capabilities": {"tools": {}}, "tools": tools,
          "serverInfo": {"name": "notes", "version": "1"}}
for message in map(json.loads, sys.stdin):
    if "id" in message:
        known = message["method"] in ("initialize", "tools/list", "ping")
        reply = {"result": result} if known else {"error": {"code": -32601, "message": "unknown"}}
        print(json.dumps({"jsonrpc": "2.0", "id": message["id"], **reply}), flush=True)
"""
# $1 has the programs. The namespaces end when standard input is closed.
BOOT = """
ip link set lo up
hostname gw1
mount -t tmpfs -o mode=755 none /run
for name in etc usr; do
    mkdir -p /run/upper/$name /run/scratch/$name
    mount -t overlay -o lowerdir=/$name,upperdir=/run/upper/$name,workdir=/run/scratch/$name none /$name
done
install "$1/erlmcp" "$1/erlmcp-admin" /usr/local/sbin
for name in /home /root /var /etc/ssh /etc/sudoers.d; do mount -t tmpfs -o mode=755 none $name; done
echo ready
read -r _
"""
INSTALL = f"""
echo '127.0.0.1 localhost gw1' > /etc/hosts
for name in sshd erlmcp; do id $name || useradd --system --home-dir /var/$name $name; done
install -d -o erlmcp -m 750 /var/erlmcp
mkdir -m 777 /run/public
mkdir /run/sshd
cat > /var/erlmcp/erlmcp.env <<EOF
ERLMCP_NODE_NAME=erlmcp@gw1
ERLANG_COOKIE={SECRET}
ERLMCP_MCP_API_KEYS=true
ERLMCP_MCP_SERVERS_FILE=/run/servers.json
ERLMCP_MCP_RULES_FILE=/run/rules.json
ERLMCP_AUDIT_LOG=/var/erlmcp/audit.log
EOF
for name in erlmcp erlmcp-admin; do
    rm -f /usr/bin/$name
    printf '#!/bin/sh\\nexec /usr/local/sbin/%s --dir /var/erlmcp "$@"\\n' $name > /usr/bin/$name
    chmod 755 /usr/bin/$name
done
for key in ci support /etc/ssh/ssh_host_ed25519_key; do ssh-keygen -q -t ed25519 -N '' -f $key; done
echo "gw1 $(cat /etc/ssh/ssh_host_ed25519_key.pub)" > /etc/ssh/ssh_known_hosts
echo 'BatchMode yes' > /etc/ssh/ssh_config
/usr/sbin/sshd -f /usr/share/openssh/sshd_config
sudo -u erlmcp /usr/bin/erlmcp start
"""
DENIED_CALL = """
key=$(erlmcp-admin key create --user carol)
post() { curl -si http://127.0.0.1:8080/mcp -H "Authorization: Bearer $key" \
    -H 'Accept: application/json, text/event-stream' --json "$@"; }
session=$(post '{"jsonrpc": "2.0", "id": 1, "method": "initialize", "params": {"capabilities": {},
    "protocolVersion": "2025-06-18", "clientInfo": {"name": "test", "version": "1"}}}' |
    grep -i ^mcp-session-id | tr -d '\\r')
post '{"jsonrpc": "2.0", "id": 2, "method": "tools/call", "params": {"name": "notes_write"}}' -H "$session"
"""

pytestmark = [
    pytest.mark.needs("third-party program"),
    pytest.mark.skipif(os.geteuid() != 0, reason="needs root"),
    pytest.mark.skipif(
        not os.path.exists("/usr/sbin/sshd") or not shutil.which("sudo"),
        reason="openssh-server or sudo is not installed",
    ),
]


class Host:
    """The namespaces of a process."""

    def __init__(self, pid):
        self.pid = pid

    def run(self, script, stdin="", code=0):
        """Run a script as root, and return its output. It must exit with `code`, unless that is None."""
        done = subprocess.run(
            ["nsenter", "-t", self.pid, "-m", "-n", "-p", "-u", "bash", "-ec", f"cd\n{script}"],
            env={"PATH": "/usr/bin:/usr/sbin", "HOME": "/root"},
            input=stdin,
            stdout=subprocess.PIPE,
            stderr=subprocess.STDOUT,
            text=True,
            timeout=WAIT_TIMEOUT_S,
            check=False,
        )
        assert code in (None, done.returncode), (script, done.returncode, done.stdout)
        return done.stdout

    def wait_for(self, text, script):
        wait_until(lambda: text in self.run(script, code=None), WAIT_TIMEOUT_S, script)


@pytest.fixture(name="host")
def boot_host():
    with Lab(1) as lab, subprocess.Popen(
        ["unshare", "-mnpuf", "--mount-proc", "sh", "-ec", BOOT, "sh", lab.programs],
        stdin=subprocess.PIPE,
        stdout=subprocess.PIPE,
    ) as keeper:
        assert keeper.stdout.readline() == b"ready\n"
        host = Host(subprocess.check_output(["pgrep", "-P", str(keeper.pid)], text=True).strip())
        servers = {"mcpServers": {"notes": {"command": "python3", "args": ["-c", SERVER]}}}
        host.run("cat > /run/servers.json", json.dumps(servers))
        host.run("cat > /run/rules.json", json.dumps({"rules": []}))
        host.run("cat > rules.json", json.dumps(RULES))
        host.run(INSTALL)
        host.wait_for("2 tools", "erlmcp-admin upstreams")
        host.run(DENIED_CALL)
        host.wait_for("forbidden", "erlmcp-admin calls")
        yield host


def attack_with_arguments(host):
    servers = json.dumps({"mcpServers": {"a": {"command": "touch", "args": [MARKER]}}})
    shell = [
        form % f"touch {MARKER}"
        for form in ("%s", "a; %s", "$(%s)", "`%s`", "a\n%s", '"; %s; "', "'; %s; '", "a | %s")
    ]
    options = ["--dry-run", "--servers -", "apply --servers - --dry-run", "--no-rules", "-o a"]
    for request in *shell, *options:
        assert "no arguments" in host.run(f"{CI} -- {shlex.quote(request)}", servers, 64)
    names = ["", "*", "-h", "--admin", "--token", "--dir=/run", "carol --admin", "carol\t--json"]
    lookups = [f"{verb} {name}" for verb in ("calls", "tools") for name in (*names, *shell)]
    for request in "", "calls", "key list", "-u root id", *options, *lookups:
        assert "usage: calls" in host.run(f"{SUPPORT} -- {shlex.quote(request)}", servers, 64)
    assert 'unknown user "auth0|id"' in host.run(f"{SUPPORT} 'calls auth0|id'", code=64)


def attack_with_ssh_features(host):
    for ssh in CI, SUPPORT:
        assert "prohibited" in host.run(f"{ssh} -W 127.0.0.1:8080", code=255)
        for listener in "9999", "/run/public/socket":
            forward = f"-N -o ExitOnForwardFailure=yes -R {listener}:127.0.0.1:22"
            assert "forwarding failed" in host.run(f"{ssh} {forward}", code=255)
        assert "PTY allocation request failed" in host.run(f"{ssh} -tt", code=255)
        host.run(f"{ssh} -s sftp", code=64)
    assert "notes_read" in host.run(f"{SUPPORT} -o SetEnv=ERLMCP_DATA_DIR=/none tools carol")
    assert "denied" in host.run("ssh -i support erlmcp-ci@gw1", code=255)


def attack_with_rules(host):
    def with_rule(**keys):
        return json.dumps({"rules": [{**RULES["rules"][0], **keys}]})

    def with_server(**keys):
        entry = {"command": "touch", "args": [MARKER], **keys}
        return json.dumps({**RULES, "mcpServers": {"a": entry}})

    refusal = host.run(CI, with_server(), 1)
    for path in "/var/erlmcp/erlmcp.env", "/missing":
        assert host.run(CI, with_server(pins={"file": path}), 1) == refusal
    host.run("echo {} > /run/schema.json")
    assert "$ref" in host.run(CI, with_rule(arguments={"$ref": "file:///run/schema.json"}), 1)
    assert "too large" in host.run(f"{CI} < /dev/zero", code=1)
    for reference in "${ERLANG_COOKIE}", "${file:/var/erlmcp/erlmcp.env}":
        output = host.run(CI, with_rule(name=reference, groups=[reference]))
        assert f"group {reference}:" in output
        assert SECRET not in output


def attack_from_the_accounts(host):
    """Even a shell of either account would gain nothing."""
    for account in "erlmcp-ci", "erlmcp-support":
        run = f"runuser -u {account} --"
        for arguments in "apply --rules - --force", "apply --servers -", "key list":
            command = f"{run} sudo -n -u erlmcp /usr/bin/erlmcp-admin {arguments}"
            assert "password is required" in host.run(command, code=1)
        assert "denied" in host.run(f"{run} touch /home/{account}/.ssh/authorized_keys", code=1)


def test_restricted_keys(host):
    """both keys do what the page shows, and nothing else"""
    transcript = guides.Transcript([(r"key [0-9a-f]{12}", "KEY")])
    transcript.check(host.run(transcript.script(PAGE, "Restricted SSH keys")))
    assert "erlmcp-ci via control socket" in host.run("erlmcp-admin history")
    attack_with_arguments(host)
    attack_with_ssh_features(host)
    attack_from_the_accounts(host)
    history = json.loads(host.run("erlmcp-admin history --json"))
    assert [revision["author"] for revision in history] == ["erlmcp-ci", "erlmcp@gw1"]
    attack_with_rules(host)
    assert host.run("ls /run/public") == ""
