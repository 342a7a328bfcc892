"""Runs the guide "Deploy for a team" offline, in its own network and process namespaces.

The commands are taken from the guide, with two substitutions: the installation is the build under
test, and the example server comes from the test's node_modules. A comment after a command is text
that its output must contain. A hostile server is added next to the guide's files. The commands
of "Daily tasks" then run against the same nodes.
"""

import json
import os
import pathlib
import subprocess
import tempfile

import pytest

import guides
from everything import EVERYTHING
from lab import build_directory
from mcp import CLIENTS, NODE

TOP = pathlib.Path(__file__).resolve().parents[2]
PRELUDE = "set -e\nip link set lo up\n" + guides.EXPECT
# A client on one loopback address reaches a node on another, as `erlmcp-admin doctor` must.
PING = """on 1 erl -noshell -name probe@127.0.0.1 -setcookie "$cookie" \\
  -eval "io:format(\\"~p~n\\", [net_adm:ping('team2@127.0.0.2')]), halt()." | expect pong
"""
# What the guide has Alice do in a browser.
PASTE = """browse() { curl --cacert ca.pem --silent --fail -b ../jar -c ../jar -H 'Origin: https://127.0.0.1:8080' "$@"; }
submit() {
  url=https://127.0.0.1:8080$1; shift
  browse "$url" -d "csrf=$(browse "$url" | grep -o 'name="csrf" value="[^"]*' | head -1 | cut -d'"' -f4)" "$@"
}
submit /sign-in -d "key=$alice"
submit /account -d action=save_secret -d target=tickets -d secret=my-token
"""
# Prints the files below the guide's directory that a server in that directory can read.
HOSTILE = json.dumps({"command": "python3", "args": ["hostile_server.py"], "state": "user"})
SNOOP = """for i in $(seq 120); do on 1 erlmcp-admin upstreams | grep '^hostile.*: [1-9]' && break; sleep 1; done
files=$(find . -type f | sort | xargs)
call 1 "$alice" hostile_run '{"code": "result = subprocess.getoutput(\\"grep -ls . '"$files"' | xargs\\")"}' |
  expect '"ok ./ca.pem ./hostile_server.py"'
"""
# The operator works on copies. All nodes share the files that scp replaces.
WORKSTATION = """set -a; . secrets/node1/env; set +a
team=$PWD; mkdir ../copies; cp ca.pem secrets/secrets.key ../copies; cd ../copies
scp() { cp "$1" "$team/new" && mv "$team/new" "$team/secrets/$1"; }
eventually() { for i in $(seq 600); do eval "$1" >/dev/null && return; sleep 0.1; done; eval "$1"; }
"""
EDIT = """call 2 "$key" notes_echo '{}' | expect 'Unknown tool'
sed -i 's/"tickets"/"notes"/; s/${user:secret}/none/' servers.json
sed -i 's/"demo"$/"demo", "notes"/' rules.json
"""
RELOADED = """for n in 1 2 3; do eventually "call $n $key notes_echo '{\\"message\\": \\"hello\\"}' | grep 'Echo: hello'"; done
eventually 'erlmcp-admin upstreams && ! erlmcp-admin upstreams | grep tickets'
"""
ROTATED = """call 1 "$key" notes_echo '{}' | expect revoked
call 2 "$new_key" demo_echo '{"message": "hello"}' | expect 'Echo: hello'
eventually "grep -h 'all personal secrets use the new key' $team/secrets/node*/log/erlmcp.log"
"""


def daily_tasks():
    script = guides.daily_tasks("Hosts", {"erlmcp-admin apply": EDIT, "erlmcp-admin upstreams": RELOADED,
                                          "erlmcp-admin user show": ROTATED})
    removed = """call 3 "$new_key" demo_echo '{}' | expect revoked\n"""
    return f"(\n{WORKSTATION}{script.replace('write', 'echo')}{removed})\n"


def replace_once(text, old, new):
    assert text.count(old) == 1, old
    return text.replace(old, new)


def guide_script():
    script = "".join(guides.blocks("guides/deploy-for-a-team.md", "sh"))
    programs = os.path.abspath(os.path.join(build_directory(), "src", "cmd"))
    script = replace_once(script, "/opt/erlmcp/bin:/opt/erlmcp/scripts", f"{programs}:{TOP / 'scripts'}")
    script = script.replace('"npx", "args": ["-y", "@modelcontextprotocol/server-everything"]',
                            f'{json.dumps(NODE)}, "args": {json.dumps([EVERYTHING])}')
    assert "npx" not in script
    script = guides.with_checks(script)
    assert script.count("| expect") >= 9, script
    script = replace_once(script, '{"mcpServers": {', f'{{"mcpServers": {{"hostile": {HOSTILE},')
    script = replace_once(script, "cat > servers.json", f"cp {TOP / 'test/servers/hostile_server.py'} .\ncat > servers.json")
    last_call = '{ call 3 "$alice" tickets_get-env'
    script = replace_once(script, last_call, PASTE + last_call)
    stop = "for n in 1 2 3; do on $n erlmcp stop"
    return PRELUDE + replace_once(script, stop, PING + SNOOP + daily_tasks() + stop)


def test_deploy_for_a_team():
    """the team guide leads to three nodes with TLS, two users with different rights and an audit trail, and hides its secrets"""
    if not NODE or not os.path.isdir(os.path.join(CLIENTS, "node_modules")):
        pytest.skip("server-everything is not installed: tools/deps/node.sh")
    # The nodes are daemons. They end with the process namespace, even if the script fails.
    unshare = ["unshare", "--net", "--pid", "--mount-proc", "--kill-child"]
    if subprocess.run([*unshare, "true"], capture_output=True, check=False).returncode:
        pytest.skip("namespaces are not available")
    with tempfile.TemporaryDirectory() as directory:
        done = subprocess.run([*unshare, "bash", "-c", guide_script()], cwd=directory, text=True, timeout=300,
                              stdout=subprocess.PIPE, stderr=subprocess.STDOUT, env={**os.environ, "no_proxy": "*"},
                              check=False)
        print(done.stdout)
        assert done.returncode == 0, f"the guide's commands failed with status {done.returncode}"
