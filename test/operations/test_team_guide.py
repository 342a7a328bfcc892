"""Runs the trial in the guide "Deploy for a team" offline, in its own network and process namespaces.
deploy/test_team_hosts.py runs the rest of that guide.

The commands are taken from the guide, with two substitutions: the installation is the build under
test, and the example server comes from the test's node_modules. Their output must be what the guide
shows. A hostile server is added next to the guide's files. The commands of "Daily tasks" run against
the same nodes, before the guide crashes one. The commands for Claude Code run, with an empty home,
only if it is installed: tools/deps/node.sh test/clients.
"""

import json
import os
import pathlib
import shutil
import subprocess
import tempfile

import pytest

import guides
from everything import EVERYTHING
from lab import build_directory
from mcp import CLIENTS, NODE
from server_guide import NOTES_SERVER

TOP = pathlib.Path(__file__).resolve().parents[2]
GUIDE = "guides/deploy-for-a-team.md"
CLAUDE = min(
    TOP.glob("test/clients/node_modules/@anthropic-ai/claude-code-linux-*/claude"), default=None
)
VARIABLE = [
    (r"\b[0-9a-f]{12}\b", "KEY"),
    (r"(?<=Added key )\S+|(?<=process )\d+", "NAME"),
    (r"; by \S+;", "; by OPERATOR;"),
    (r'"/\S+/notes/server.py"', "PATH"),
    (r"^erlmcp: warning: do not run a node as root.*\n", ""),
    (r"\S+(?= Connected$)", "CHECK-MARK"),
    (r"\berlmcp\d(?=@\S+ pid=)", "OWNER"),
]
PRELUDE = (
    "set -e\nip link set lo up\n"
    + guides.EXPECT
    + r"""
top=$PWD
on() { ERLMCP_DIR=$top/team/127.0.0.$1 "${@:2}"; }
claude() {
  env -i PATH="$PATH" HOME="$top/../home" NODE_EXTRA_CA_CERTS="$NODE_EXTRA_CA_CERTS" \
    CLAUDE_CODE_DISABLE_NONESSENTIAL_TRAFFIC=1 "$claude" "$@" </dev/null
}
call() {
  curl --cacert ca.pem --silent --show-error "https://127.0.0.$1:8080/mcp" \
    -H "Authorization: Bearer $2" -H 'Content-Type: application/json' \
    -H 'Accept: application/json, text/event-stream' \
    -H 'Mcp-Protocol-Version: 2026-07-28' -H 'Mcp-Method: tools/call' -H "Mcp-Name: $3" \
    -d '{"jsonrpc": "2.0", "id": 1, "method": "tools/call", "params": {
          "name": "'"$3"'", "arguments": '"$4"',
          "_meta": {"io.modelcontextprotocol/protocolVersion": "2026-07-28",
                    "io.modelcontextprotocol/clientCapabilities": {}}}}' |
    sed -E '/^(id|event|retry)?:/d; s/^data://' | # a slow response is an event stream
    jq -r 'select(.method | not) | .result.content[0].text // .error_description // .error.message'
}
eventually() { for i in $(seq 600); do eval "$1" >/dev/null && return; sleep 0.1; done; eval "$1"; }
"""
)
# A client on one loopback address reaches a node on another, as `erlmcp-admin doctor` must.
PING = """cookie=$(sed -n s/^ERLANG_COOKIE=//p team/127.0.0.1/erlmcp.env)
on 1 erl -noshell -name probe@127.0.0.1 -setcookie "$cookie" \\
  -eval "io:format(\\"~p~n\\", [net_adm:ping('erlmcp2@127.0.0.2')]), halt()." | expect pong
"""
# Alice saves a token on the account page.
PASTE = """browse() { curl --cacert ca.pem --silent --fail -b ../jar -c ../jar -H 'Origin: https://127.0.0.1:8443' "$@"; }
submit() {
  url=https://127.0.0.1:8443$1; shift
  browse "$url" -d "csrf=$(browse "$url" | grep -o 'name="csrf" value="[^"]*' | head -1 | cut -d'"' -f4)" "$@"
}
call 2 "$alice" tickets_get-env '{}' | expect 'paste your token at https://127.0.0.1:8443/account'
submit /sign-in -d "key=$alice"
submit /account -d action=save_secret -d target=tickets -d secret=my-token
call 3 "$alice" tickets_get-env '{}' | jq -r .TICKETS_TOKEN | expect my-token
"""
# Prints the files below the guide's directory that a server in that directory can read.
HOSTILE = json.dumps({"command": "python3", "args": ["hostile_server.py"], "state": "user"})
SNOOP = """for i in $(seq 120); do on 1 erlmcp-admin upstreams | grep '^hostile.*: [1-9]' && break; sleep 1; done
files=$(find "$top" -type f | sort | xargs)
call 1 "$alice" hostile_run '{"code": "result = subprocess.getoutput(\\"grep -ls . '"$files"' | xargs\\")"}' |
  sed "s|$top|.|g" | tee /dev/stderr | grep -Fx 'ok ./ca.pem ./hostile_server.py ./mcp.json'
"""
# A background thread writes the audit log, possibly after the call has returned.
AUDITED = """eventually 'grep -h get-env team/*/log/audit.jsonl | grep alice'\n"""
COUNTED = """eventually 'erlmcp-admin usage --by user | grep ^carol'\n"""
HELM_BLOCKS = ("erlmcp-admin() ", "helm ", "build/erlmcp-admin ", "kubectl ")
# The operator works on copies.
WORKSTATION = """export ERLMCP_DIR=$top/team/127.0.0.1
mkdir ../copies; cp ca.pem team/127.0.0.1/secrets.key ../copies; cd ../copies
mkdir -p team/node{1,2,3}; mv secrets.key team/node1
ssh() { tar -xO >"$top/team/new" && mv "$top/team/new" "$top/team/127.0.0.${1:4:1}/secrets.key"; }
edit() { jq "${@:2}" "$1" > edited && mv edited "$1"; }
"""
EDIT = """call 2 "$alice" notes_write '{}' | expect 'Unknown tool'
edit new-servers.json --arg path "${top%/*}/notes/server.py" '.mcpServers.notes = {command: "python3", args: [$path], state: "user"}'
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
eventually "grep -h 'all personal secrets use the new key' $top/team/*/log/erlmcp.log"
"""
REMOVED = """call 3 "$new_key" demo_echo '{}' | expect revoked\n"""
TICKETS = json.dumps(
    {
        "command": NODE,
        "args": [EVERYTHING],
        "state": "user",
        "env": {"TICKETS_TOKEN": "${user:secret}"},
    }
)
READY = "eventually 'curl -fs --cacert team/ca/ca.pem https://127.0.0.1:8443/readyz'\n"
# The keys, the edits and the session must survive the growth. The outdated CREDENTIALS_DIRECTORY is
# that of a deployment that has been moved.
SINGLE = (
    READY
    + r"""cp team/ca/ca.pem .
alice=$(on 1 erlmcp-admin key create --user alice --groups sre)
bob=$(on 1 erlmcp-admin key create --user bob --groups dev)
jq '.rules[1] += {upstreams: ["demo"], tools: ["echo"]}' team/127.0.0.1/rules.json > team/new
mv team/new team/127.0.0.1/rules.json
sed -i 's|^CREDENTIALS_DIRECTORY=.*|CREDENTIALS_DIRECTORY=/moved|' team/127.0.0.1/erlmcp.env
post() { curl --cacert ca.pem -si "https://127.0.0.1:$1/mcp" -H 'Accept: application/json, text/event-stream' --json "${@:2}"; }
hello='{"jsonrpc": "2.0", "id": 1, "method": "initialize", "params": {"protocolVersion": "2025-11-25",
  "capabilities": {}, "clientInfo": {"name": "test", "version": "1"}}}'
post 8443 "$hello" | expect 'HTTP/1.1 401'
session=$(post 8443 "$hello" --oauth2-bearer "$alice" | grep -i ^mcp-session-id | tr -d '\r')
"""
)
GROWN = """for n in 1 2 3; do
  eventually "on $n erlmcp-admin status | grep '3 reachable, 2 needed; 3 voters'"
  for name in demo tickets; do eventually "on $n erlmcp-admin upstreams | grep '^$name.*: [1-9]'"; done
done
eventually 'on 1 erlmcp-admin show 1'
call 1 "$bob" demo_echo '{"message": "hello"}' | expect 'Echo: hello'
call 2 "$bob" demo_get-env '{}' | expect 'Unknown tool'
call 3 "$alice" demo_get-env '{}' | expect HOME
on 1 erlmcp-admin can-i bob demo_get-env | expect 'rule 2 has no pattern in "tools"'
eventually 'on 1 erlmcp-admin calls --user bob | grep "erlmcp2@.*forbidden"'
on 1 erlmcp-admin key revoke "$bob"
call 3 "$bob" demo_echo '{}' | expect revoked
"""
CRASHED = """post 8443 '{"jsonrpc": "2.0", "id": 2, "method": "tools/call", "params": {"name": "demo_echo",
  "arguments": {"message": "still here"}}}' --oauth2-bearer "$alice" -H "$session" | expect 'Echo: still here'
if [ -n "$claude" ]; then
  NODE_EXTRA_CA_CERTS=ca.pem claude mcp list | grep ':8443.* Connected'
fi
"""
WARNED = """echo '{"mcpServers": {"files": {"command": "cat", "args": ["/var/lib"]}}}' > team/127.0.0.1/servers.json
on 1 erlmcp start 2>warnings | sed 's/[0-9]*)/N)/' | diff - <(echo 'node erlmcp1@127.0.0.1 is up (process N)')
expect 'does not grant /var/lib' < warnings
expect 'do not run a node as root' < warnings
"""


def replace_once(text, old, new):
    assert text.count(old) == 1, old
    return text.replace(old, new)


def guide_script(transcript):
    """Return the commands of both pages. Those of "Daily tasks" print to ../daily.txt."""
    script = f"cp {TOP / 'test/support/servers/hostile_server.py'} .\n"
    script += guides.blocks(GUIDE, "sh", "The first day")[0]
    script += transcript.script(
        GUIDE,
        "Trying it on one machine",
        skip=[] if CLAUDE else ["claude "],
        before={
            **({"claude mcp add": READY} if CLAUDE else {}),
            "erlmcp init team 127.0.0.2": SINGLE,
            "kill -9": GROWN + AUDITED + PASTE + PING + SNOOP + "(. ../daily.sh) > ../daily.txt\n",
            "erlmcp --dir team/127.0.0.1 start": CRASHED,
        },
    )
    script = replace_once(
        script,
        '"npx", "args": ["-y", "@modelcontextprotocol/server-everything@2026.8.31"]',
        f'{json.dumps(NODE)}, "args": {json.dumps([EVERYTHING])}',
    )
    status = "erlmcp-admin --dir team/127.0.0.2 status"
    script = replace_once(
        script, status, f"eventually '{status} 2>&1 | grep \": degraded for\"'\n{status}"
    )
    script = replace_once(
        script, '{"mcpServers": {', f'{{"mcpServers": {{"hostile": {HOSTILE}, "tickets": {TICKETS},'
    )
    programs = os.path.abspath(os.path.join(build_directory(), "src", "cmd"))
    path = f"{programs}:$PATH"
    return (
        f'PATH="{path}"; claude="{CLAUDE or ""}"; mkdir home work; cd work\n'
        + PRELUDE
        + script
        + WARNED
    )


def daily_script(transcript):
    return (
        WORKSTATION
        + transcript.script(
            "operations/daily-tasks.md",
            skip=[
                *HELM_BLOCKS,
                *guides.commands("operations/daily-tasks.md", "Restricted SSH keys"),
            ],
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
    if not shutil.which("/usr/sbin/haproxy"):
        pytest.skip("haproxy is not installed")
    # The nodes are daemons. They end with the process namespace, even if the script fails.
    unshare = ["unshare", "--net", "--pid", "--mount-proc", "--kill-child"]
    if subprocess.run([*unshare, "true"], capture_output=True, check=False).returncode:
        pytest.skip("namespaces are not available")
    guide, daily = guides.Transcript(VARIABLE), guides.Transcript(VARIABLE)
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
