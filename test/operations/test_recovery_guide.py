"""Runs the example in doc/operations/recovery.md, in which two of three disks are lost.

The hosts are loopback addresses in the test's own namespaces. Shell functions replace ssh, sudo and
systemctl, so the test does not cover the service's user or unit.
"""

import os
import subprocess

import pytest

import guides
from lab import build_directory

HOSTS = """set -e
ip link set lo up
printf '127.0.0.%s node%s\\n' 1 1 2 2 3 3 >hosts && mount --bind hosts /etc/hosts
export ERLMCP_SEED_NODES=erlmcp@node1,erlmcp@node2,erlmcp@node3 ERLANG_COOKIE=cookie ERLMCP_MCP_API_KEYS=true
echo '{"rules": [{"groups": ["sre"], "upstreams": ["*"], "operator": true}]}' >rules.json
export ERLMCP_MCP_RULES_FILE=$PWD/rules.json
ssh() (
  export ERLMCP_NODE_NAME=erlmcp@$1 ERLMCP_DATA_DIR=$PWD/$1/data ERLMCP_LOG_DIR=$PWD/$1/log
  export ERLMCP_HTTP_INTERFACE=127.0.0.${1#node} ERLMCP_DIST_INTERFACE=127.0.0.${1#node}
  mkdir -p "$1"
  if [ "$1" = node2 ] && [ -e lost ]; then export ERLMCP_JOIN=voter; fi
  shift; "$@"
)
sudo() { if [ "$1" = -u ]; then shift 2; fi; "$@"; }
systemctl() { if [ "${!#}" = erlmcp ]; then erlmcp "$1" >/dev/null; fi; }
await() {
  for i in $(seq 300); do ssh "$1" erlmcp-admin status "${@:3}" | grep "$2" >/dev/null && return; sleep 0.2; done
  echo "$1 does not show: $2"; ssh "$1" erlmcp-admin status; return 1
}
"""
# Bob's key is revoked before the loss, so the page's list of keys must not have it.
LOSS = """for host in node1 node2 node3; do ssh $host systemctl start erlmcp; done
for host in node1 node2 node3; do await $host "$host: serving"; done
await node1 '^Config   revision 1'
ssh node1 erlmcp-admin key create --user alice --groups sre --expires 90d
bob=$(ssh node1 erlmcp-admin key create --user bob --groups dev --expires 90d)
ssh node1 erlmcp-admin key revoke "$(echo "$bob" | cut -d_ -f2)"
ssh node1 erlmcp-admin key create --user carol --groups dev --expires 90d
ssh node1 erlmcp-admin key list
for host in node2 node3; do ssh $host erlmcp stop; done
rm -r node2 node3 && touch lost
await node1 'node1: fenced'
for host in node2 node3; do ssh $host systemctl start erlmcp; done
await node1 'ALARM majority of disks lost'
"""
WAITS = {"ssh node1 sudo erlmcp-admin user list": "await node1 'node1: serving'\n"}
# node2 has ERLMCP_JOIN, as under the playbook, and node3 does not.
REJOINED = "await node1 '3 voters, quorum'; await node1 'All members can reach'\n"
VARIABLE = [
    (r"\S+/raft\.aside-\d+", "OLD-LOG"),
    (r"\d+ sessions and", "COUNT"),
    (r"^[0-9a-f]{12} (.*?) +\S+Z +\S+Z$", r"KEY \1"),
    (r"(^KEY .*\n)+", lambda keys: "".join(sorted(keys[0].splitlines(keepends=True)))),
]


def test_two_lost_disks(tmp_path):
    """the recovery guide leads from two lost disks to three voters that have the survivor's keys"""
    # The nodes are daemons. They end with the process namespace, even if the script fails.
    unshare = ["unshare", "--net", "--pid", "--mount-proc", "--kill-child"]
    if subprocess.run([*unshare, "true"], capture_output=True, check=False).returncode:
        pytest.skip("namespaces are not available")
    transcript = guides.Transcript(VARIABLE, may_fail=["status"])
    example = transcript.script(
        "operations/recovery.md", "Recovering from quorum loss", before=WAITS
    )
    joined = "for host in node2 node3; do ssh $host sudo systemctl start erlmcp; done\n"
    example = example.replace(joined, joined + REJOINED)
    path = f"{build_directory()}/src/cmd:{os.environ['PATH']}"
    done = subprocess.run(
        [*unshare, "bash", "-c", HOSTS + LOSS + example],
        cwd=tmp_path,
        text=True,
        timeout=300,
        stdout=subprocess.PIPE,
        stderr=subprocess.STDOUT,
        check=False,
        env={**os.environ, "PATH": path},
    )
    print(done.stdout)
    assert done.returncode == 0, f"the guide's commands failed with status {done.returncode}"
    transcript.check(done.stdout)
