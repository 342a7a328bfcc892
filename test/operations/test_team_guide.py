"""Runs the guide "Deploy for a team" offline, in its own network and process namespaces.

The commands are taken from the guide, with two substitutions: the installation is the build under
test, and the example server comes from the test's node_modules. Their output must be what the guide
shows. A hostile server is added next to the guide's files. The commands of "Daily tasks" run against
the same nodes, before the guide crashes one.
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
VARIABLE = [
    (r"\b[0-9a-f]{12}\b", "KEY"),
    (r"(?<=Added key )\S+|(?<=process )\d+", "NAME"),
    (r"; by \S+;", "; by OPERATOR;"),
    (r'"/\S+/notes/server.py"', "PATH"),
    (r"\bteam\d(?=@\S+ pid=)", "OWNER"),
    (r"^ready: ok: .*", "ready: ok"),  # the third node may still be connecting
]
PRELUDE = (
    "set -e\nip link set lo up\n"
    + guides.EXPECT
    + """
eventually() { for i in $(seq 600); do eval "$1" >/dev/null && return; sleep 0.1; done; eval "$1"; }
"""
)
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
  grep -Fx 'ok ./ca.pem ./hostile_server.py'
"""
NOTES_SERVER = """import json, sys
RESULTS = {"initialize": {"protocolVersion": "2025-11-25", "capabilities": {"tools": {}},
                          "serverInfo": {"name": "notes", "version": "1.0"}},
           "tools/list": {"tools": [{"name": "write", "inputSchema": {"type": "object"}}]},
           "tools/call": {"content": [{"type": "text", "text": "done"}]}}
print("notes: ready", file=sys.stderr, flush=True)
for request in map(json.loads, sys.stdin):
    if "id" in request:
        print(json.dumps({"jsonrpc": "2.0", "id": request["id"], "result": RESULTS.get(request["method"], {})}), flush=True)
"""
# A background thread writes the audit log, possibly after the call has returned.
AUDITED = """eventually 'grep -h get-env secrets/node*/audit.jsonl | grep alice'\n"""
COUNTED = """eventually 'erlmcp-admin usage --by user | grep ^carol'\n"""
HELM_BLOCKS = ("erlmcp-admin() ", "helm ", "build/erlmcp-admin ", "kubectl ")
# The operator works on copies. All nodes share the files that scp replaces.
WORKSTATION = """set -a; . secrets/node1/env; set +a
team=$PWD; mkdir ../copies; cp ca.pem secrets/secrets.key ../copies; cd ../copies
scp() { cp "$1" "$team/new" && mv "$team/new" "$team/secrets/$1"; }
edit() { jq "${@:2}" "$1" > edited && mv edited "$1"; }
"""
EDIT = """call 2 "$alice" notes_write '{}' | expect 'Unknown tool'
edit new-servers.json --arg path "${team%/*}/notes/server.py" '.mcpServers.notes = {command: "python3", args: [$path], state: "user"}'
edit new-rules.json '.rules += [{groups: ["dev"], upstreams: ["notes"]}]'
"""
APPLIED = """for n in 1 2 3; do eventually "call $n $alice notes_write '{}' | grep -x done"; done
call 1 "$key" notes_write '{}' | expect done
edit new-servers.json 'del(.mcpServers.tickets)'
erlmcp-admin apply --servers new-servers.json
eventually 'erlmcp-admin upstreams && ! erlmcp-admin upstreams | grep tickets'
"""
ROTATED = """call 1 "$key" notes_write '{}' | expect revoked
for n in 1 2 3; do call $n "$new_key" notes_write '{}' | expect done; done
eventually "grep -h 'all personal secrets use the new key' $team/secrets/node*/log/erlmcp.log"
"""
REMOVED = """call 3 "$new_key" demo_echo '{}' | expect revoked\n"""


def replace_once(text, old, new):
    assert text.count(old) == 1, old
    return text.replace(old, new)


def guide_script(transcript):
    """Return the commands of both pages. Those of "Daily tasks" print to ../daily.txt."""
    script = transcript.script(
        "guides/deploy-for-a-team.md",
        before={
            "cat > servers.json": f"cp {TOP / 'test/support/servers/hostile_server.py'} .\n",
            "on 1 erlmcp-admin calls": AUDITED,
            'call 3 "$alice" tickets_get-env': PASTE,
            "kill -9": PING + SNOOP + "(. ../daily.sh) > ../daily.txt\n",
        },
    )
    programs = os.path.abspath(os.path.join(build_directory(), "src", "cmd"))
    script = replace_once(
        script, "/opt/erlmcp/bin:/opt/erlmcp/scripts", f"{programs}:{TOP / 'scripts'}"
    )
    script = script.replace(
        '"npx", "args": ["-y", "@modelcontextprotocol/server-everything"]',
        f'{json.dumps(NODE)}, "args": {json.dumps([EVERYTHING])}',
    )
    assert "npx" not in script
    # A node that learns of the revocation during a request rejects it with a different message.
    rejected = 'call 3 "$bob" demo_echo'
    script = replace_once(script, rejected, f"{rejected} '{{}}' | grep -q revoked\n{rejected}")
    # The call after the crash can succeed before the node has noticed the loss.
    status = "on 2 erlmcp-admin status"
    script = replace_once(
        script, status, f"eventually '{status} 2>&1 | grep \": degraded for\"'\n{status}"
    )
    return PRELUDE + replace_once(
        script, '{"mcpServers": {', f'{{"mcpServers": {{"hostile": {HOSTILE},'
    )


def daily_script(transcript):
    return (
        WORKSTATION
        + transcript.script(
            "operations/daily-tasks.md",
            skip=HELM_BLOCKS,
            before={
                "erlmcp-admin apply": EDIT,
                "erlmcp-admin upstreams": APPLIED,
                "erlmcp-admin calls --user carol": COUNTED,
                "erlmcp-admin user remove": ROTATED,
            },
        )
        + REMOVED
    )


def test_deploy_for_a_team():
    """the team guide leads to three nodes with TLS, two users with different rights and an audit trail, and hides its secrets"""
    if not NODE or not os.path.isdir(os.path.join(CLIENTS, "node_modules")):
        pytest.skip("server-everything is not installed: tools/deps/node.sh")
    # The nodes are daemons. They end with the process namespace, even if the script fails.
    unshare = ["unshare", "--net", "--pid", "--mount-proc", "--kill-child"]
    if subprocess.run([*unshare, "true"], capture_output=True, check=False).returncode:
        pytest.skip("namespaces are not available")
    guide, daily = guides.Transcript(VARIABLE, may_fail=["can-i"]), guides.Transcript(VARIABLE)
    with tempfile.TemporaryDirectory() as name:
        directory = pathlib.Path(name)
        (directory / "notes").mkdir()
        (directory / "notes/server.py").write_text(NOTES_SERVER)
        (directory / "daily.sh").write_text(daily_script(daily))
        (directory / "daily.txt").touch()
        done = subprocess.run(
            [*unshare, "bash", "-c", guide_script(guide)],
            cwd=directory,
            text=True,
            timeout=300,
            stdout=subprocess.PIPE,
            stderr=subprocess.STDOUT,
            env={**os.environ, "no_proxy": "*"},
            check=False,
        )
        daily_output = (directory / "daily.txt").read_text()
    print(done.stdout, daily_output)
    assert done.returncode == 0, f"the guide's commands failed with status {done.returncode}"
    guide.check(done.stdout)
    daily.check(daily_output)
