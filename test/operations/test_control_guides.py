"""Runs the guides to rules, revisions, pins, the policy hook, the audit log and `validate`, and compares their output.

Each case has its own namespaces, with three nodes and accounts for the operators Ann and Bob. The files
that the reader edits are taken from the pages.
"""

import json
import os
import pathlib
import shlex
import shutil
import subprocess
import tempfile

import pytest

import guides
from host import KERNEL_ABI
from lab import TOP, build_directory, server_path
from mcp import NODE

UNSHARE = ["unshare", "--net", "--pid", "--mount-proc", "--kill-child"]
MODULES = pathlib.Path(TOP, "test/clients/node_modules")
VERSIONS = (
    MODULES / "server-everything-previous",
    MODULES / "@modelcontextprotocol/server-everything",
)
VARIABLE = [
    (r"^Commit this change\? \[y/N\] y\n", ""),  # only on a terminal
    (r"\b[0-9a-f]{12}\b", "KEY"),
    (r'"duration_ms":[\d.]+', "DURATION"),
    (r"\S+/(?=rules\.json`)", ""),
    (r"(?s)Failed to connect.*?Check\s+the\s+engine", "CURL-ERROR"),
]
PRELUDE = r"""set -e
ip link set lo up
top=$PWD; mkdir bin etc work; cd work
ln -s "$GIT_SERVER" ../bin/git-mcp-server
export PATH=$top/bin:$PATH
{ cat /etc/passwd; echo ann:x:62001:62001::/:/bin/sh; echo bob:x:62002:62002::/:/bin/sh; } > ../passwd
mount --bind ../passwd /etc/passwd
log_in() { printf "$(id -u "$1")" > /proc/self/loginuid; }
eventually() { for i in $(seq 300); do eval "$1" >/dev/null 2>&1 && return; sleep 0.2; done; eval "$1"; }
start() {
  export ERLANG_COOKIE=$(openssl rand -hex 32) ERLMCP_SEED_NODES=erlmcp@127.0.0.1,erlmcp@127.0.0.2,erlmcp@127.0.0.3 \
    ERLMCP_MCP_SERVERS_FILE=$top/etc/servers.json ERLMCP_MCP_API_KEYS=true ERLMCP_UPSTREAM_SANDBOX=off
  [ ! -e ../etc/rules.json ] || export ERLMCP_MCP_RULES_FILE=$top/etc/rules.json
  for n in 3 2 1; do
    export ERLMCP_NODE_NAME=erlmcp@127.0.0.$n ERLMCP_HTTP_INTERFACE=127.0.0.$n ERLMCP_DIST_INTERFACE=127.0.0.$n \
      ERLMCP_DATA_DIR=$top/data$n ERLMCP_LOG_DIR=$top/log$n ERLMCP_AUDIT_LOG=$top/audit$n.jsonl
    erlmcp start
  done
  eventually 'erlmcp-admin history | grep "^1 " && [ "$(erlmcp-admin upstreams | grep -c " up ")" = 3 ]'
  log_in ann
  carol=$(erlmcp-admin key create --user carol --groups contractors)
  dan=$(erlmcp-admin key create --user dan --groups dev)
}
call() {
  curl --silent --write-out '\n' http://127.0.0.1:8080/mcp -H "Authorization: Bearer $1" -H 'Content-Type: application/json' \
    -H 'Accept: application/json, text/event-stream' -H 'Mcp-Protocol-Version: 2026-07-28' -H 'Mcp-Method: tools/call' \
    -H "Mcp-Name: $2" -d '{"jsonrpc": "2.0", "id": 1, "method": "tools/call", "params": {"name": "'"$2"'", "arguments": '"$3"',
      "_meta": {"io.modelcontextprotocol/protocolVersion": "2026-07-28", "io.modelcontextprotocol/clientCapabilities": {}}}}'
}
"""
GIT = {"mcpServers": {"git": {"command": "git-mcp-server", "state": "user"}}}
REVISIONS = "operations/revisions.md"
# What the two ways to undo a change print. The page describes them without an example.
SHOWN = """$ erlmcp-admin show --rules > new-rules.json
// rules of revision 3
"""
REVERSED = """$ erlmcp-admin apply --rules new-rules.json
rule 3 removed: {"groups": ["contractors"], "upstreams": ["git"]}
rule 3 added: {"groups": ["contractors"], "upstreams": ["git"], "tools": ["log", "push"]}
group contractors:
  loses git_delete_branch, full access to git
Commit this change? [y/N] y
applied: revision 4 is in force
$ erlmcp-admin can-i carol git_delete_branch
no: carol with key b75e756e0d13 in groups contractors may not use git_delete_branch
  it is "delete_branch" of upstream "git"
  rule 3 has no pattern in "tools" that matches "delete_branch" (the name without the upstream's prefix)
  3 other rules do not apply to this caller
"""
ROLLED_BACK = """$ erlmcp-admin rollback
rollback from revision 5 to 4
rule 3 removed: {"groups": ["contractors"], "upstreams": ["git"]}
rule 3 added: {"groups": ["contractors"], "upstreams": ["git"], "tools": ["log", "push"]}
rule 4 added: {"groups": ["support"], "upstreams": ["git"], "tools": ["log"]}
group contractors:
  loses git_delete_branch, full access to git
group support:
  gains git_log
Commit this change? [y/N] y
applied: revision 6 is in force
$ erlmcp-admin history
REVISION  TIME                      CHANGED        BY
6         2026-12-31T07:07:18.742Z  rules          ann via control socket, rollback to 4
5         2026-12-31T07:07:18.540Z  rules          bob via control socket
4         2026-12-31T07:07:18.238Z  rules          ann via control socket
3         2026-12-31T07:07:17.537Z  rules          ann via control socket
2         2026-12-31T07:07:17.233Z  rules          bob via control socket
1         2026-12-31T07:07:16.436Z  servers,rules  erlmcp@127.0.0.1 via file
"""
SUPPORT = {"groups": ["support"], "upstreams": ["git"], "tools": ["log"]}


def example(page, number=0):
    return guides.blocks(page, "json")[number]


def rules():
    return json.loads(example("guides/access-control.md"))["rules"]


def save(path, content):
    """Return a command that writes text, a document or a list of rules to a file."""
    content = {"rules": content} if isinstance(content, list) else content
    return f"printf %s {shlex.quote(content if isinstance(content, str) else json.dumps(content))} > {path}\n"


def cluster(servers=GIT, with_rules=True):
    return (
        save("../etc/servers.json", servers)
        + (save("../etc/rules.json", rules()) if with_rules else "")
        + "start\n"
    )


def apply_as(operator, new_rules):
    return (
        save("other.json", new_rules)
        + f"log_in {operator}; erlmcp-admin apply --rules other.json; log_in ann\n"
    )


def run(transcript, script):
    probe = "printf 1 > /proc/self/loginuid && printf 2 > /proc/self/loginuid"
    if subprocess.run([*UNSHARE, "bash", "-c", probe], capture_output=True, check=False).returncode:
        pytest.skip("namespaces or login IDs are not available")
    environment = {
        **os.environ,
        "no_proxy": "*",
        "GIT_SERVER": server_path("git_server.py"),
        "PATH": f"{build_directory()}/src/cmd:{os.environ['PATH']}",
    }
    with tempfile.TemporaryDirectory() as directory:  # the nodes end with the process namespace
        done = subprocess.run(
            [*UNSHARE, "bash", "-c", PRELUDE + guides.EXPECT + script],
            cwd=directory,
            env=environment,
            text=True,
            stdin=subprocess.DEVNULL,
            stdout=subprocess.PIPE,
            stderr=subprocess.STDOUT,
            timeout=240,
            check=False,
        )
    print(done.stdout)
    assert done.returncode == 0
    transcript.check(done.stdout)


@pytest.fixture(name="transcript")
def new_transcript():
    return guides.Transcript(VARIABLE, may_fail=["can-i", "diff", "--diff", "status", "validate"])


def test_access_control(transcript):
    """the first rules have the effects that the guide shows"""
    script = transcript.script(
        "guides/access-control.md", before={"erlmcp-admin apply": save("new-rules.json", rules())}
    )
    run(
        transcript,
        cluster(with_rules=False)
        + script
        + "call $dan git_delete_branch '{}' | expect 'Unknown tool'\n",
    )


def test_argument_rules(transcript):
    """the guide confines a tool to one repository"""
    if not shutil.which("jq"):
        pytest.skip("jq is not installed")
    page = "guides/argument-rules.md"
    denial = json.dumps(guides.blocks(page, "text")[0].strip())[1:-1]
    run(
        transcript,
        cluster()
        + transcript.script(
            page, before={"erlmcp-admin apply": save("new-rules.json", example(page))}
        )
        + """call $carol git_push '{"repo": "docs", "branch": "fix/typo"}' | expect '"done"'
call $carol git_push '{"repo": "docs", "branch": "--repo=prod"}' | expect 'Access denied'
call $carol git_push '{"repo": "docs", "branch": "main", "repository": "prod"}' | expect 'Access denied'\n"""
        + f"""call $carol git_push '{{"repo": "prod", "branch": "main"}}' | expect {shlex.quote(denial)}\n""",
    )


def test_revisions(transcript):
    """changes by hand and from a script, and an edit that is not applied, print what the guide shows"""
    run(
        transcript,
        cluster()
        + transcript.script(
            REVISIONS,
            "Making a change",
            before={"erlmcp-admin apply": save("new-rules.json", rules()[:2])},
        )
        + transcript.script(REVISIONS, "Testing servers")
        + save("new-rules.json", [*rules()[:2], SUPPORT])
        + transcript.script(REVISIONS, "Scripts and CI")
        + save("../etc/rules.json", rules()[:1])
        + "eventually 'erlmcp-admin status | grep ALARM'\n"
        + transcript.script(REVISIONS, "Editing files"),
    )


def test_undoing_a_change(transcript):
    """the history names the account that logged in, and both ways to undo a change keep the other changes"""
    mistake = [*rules()[:2], {"groups": ["contractors"], "upstreams": ["git"]}]
    script = transcript.script(REVISIONS, "Finding and undoing a change")
    for preparation, console in (
        ("", SHOWN),
        (save("new-rules.json", [*rules(), SUPPORT]), REVERSED),
        (apply_as("bob", mistake), ROLLED_BACK),
    ):
        script += preparation
        script += "".join(transcript.record(*one) for one in guides.exchanges(console))
    run(
        transcript,
        cluster() + apply_as("bob", mistake) + apply_as("ann", [*mistake, SUPPORT]) + script,
    )


@pytest.mark.needs("third-party program")
def test_policy_hook(transcript):
    """the example with OPA denies a call and blocks a result, and its failure raises the alarm"""
    if not shutil.which("opa"):
        pytest.skip("opa is not installed")
    page = "guides/policy-hook.md"
    opa = (
        f"(cd {TOP}; HOME=$top exec {guides.blocks(page, 'sh')[0].strip()}) 2>/dev/null & opa=$!\n"
    )
    push = """call $dan git_push '{"repo": "%s"}'\n"""
    run(
        transcript,
        cluster()
        + transcript.script(
            page,
            skip=["opa run", "cerbos server"],
            before={
                "curl": opa + "eventually 'curl --fail http://127.0.0.1:8181/health'\n",
                "erlmcp-admin apply": save("new-servers.json", example(page)),
                "erlmcp-admin calls": "".join(
                    push % repo for repo in ("sandbox-1", "prod", "sandbox-secret")
                )
                + "eventually 'erlmcp-admin calls | grep blocked'\n",
                "erlmcp-admin status": "kill $opa; wait $opa || true\n"
                + push % "sandbox-1"
                + "eventually 'erlmcp-admin status | grep ALARM'\n",
            },
        ),
    )


@pytest.mark.needs("third-party program")
def test_pinning(transcript):
    """an upgrade of server-everything is withheld until it is pinned"""
    if not VERSIONS[0].exists():
        pytest.skip("the servers are not installed: tools/deps/node.sh test/clients")
    page = "guides/pinning.md"

    def servers(version, pinned=True):
        entry = json.loads(example(page))["mcpServers"]["everything"]
        entry.update(command=NODE, args=[f"{version}/dist/index.js"])
        return {
            "mcpServers": {
                "everything": {
                    key: value for key, value in entry.items() if pinned or key != "pins"
                }
            }
        }

    echo = """call $dan everything_echo '{"message": "hello"}' | grep '%s'"""
    script = transcript.script(
        page,
        before={
            "erlmcp-admin apply": save("new-servers.json", servers(VERSIONS[0])),
            "erlmcp-admin status": save("new-servers.json", servers(VERSIONS[1]))
            + "erlmcp-admin apply --servers new-servers.json\n"
            + f"eventually 'erlmcp-admin status | grep ALARM'\neventually {shlex.quote(echo % 'Unknown tool')}\n",
        },
    )
    run(
        transcript,
        cluster(servers(VERSIONS[0], pinned=False), with_rules=False)
        + script
        + f"eventually {shlex.quote(echo % 'Echo: hello')}\n",
    )


def test_audit_log(transcript):
    """calls and usage print what the guide shows"""
    calls = """call $dan git_log '{"repo": "docs"}'; call $carol git_push '{"repo": "docs"}'
call $carol git_delete_branch '{"repo": "docs"}'
eventually 'erlmcp-admin usage | grep -E "^git +2 +3 "'\n"""
    run(transcript, cluster() + calls + transcript.script("operations/audit-log.md"))


def test_validating(transcript):
    """validate finds the mistakes in the guide's file, and none in the corrected one"""
    if KERNEL_ABI <= 0:
        pytest.skip("the kernel has no Landlock")
    first, second, online = guides.blocks(REVISIONS, "console", "Validating the configuration")
    script = "mount -t tmpfs none /srv; mkdir /srv/notes\n"
    for number, block in enumerate([first, second]):
        script += save("servers.json", example(REVISIONS, number)) + transcript.record(
            *guides.exchanges(block)[0]
        )
    run(transcript, script + cluster() + transcript.record(*guides.exchanges(online)[0]))
