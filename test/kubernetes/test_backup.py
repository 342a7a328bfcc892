"""Tests scheduled backups, and the guide's procedures for lost volumes, with TLS and the restricted pod security profile."""

import contextlib
import http.client
import json
import socket
import ssl
import subprocess
import types

import pytest

import policies
import team
from cluster import WAIT_S, wait_for
from cookie_browser import CookieBrowser
from guided_release import BACK_UP, SAVER, GuidedRelease
from release import HAS_LANDLOCK, IN_CLIENT_POD, upstream
from sign_in_cluster import new_key_line

SECRET = "a-personal-token"
# Its only tool returns the user's token. Uppercase letters keep that from being redacted.
ECHO = r"""
while read -r request; do
    case $request in
    *'"initialize"'*) body='"result":{"protocolVersion":"2025-06-18","capabilities":{"tools":{}},"serverInfo":{"name":"echo"}}' ;;
    *'"tools/list"'*) body='"result":{"tools":[{"name":"token","inputSchema":{"type":"object"}}]}' ;;
    *'"tools/call"'*) body='"result":{"content":[{"type":"text","text":"'$(echo "$TOKEN" | tr a-z A-Z)'"}]}' ;;
    *) body='"error":{"code":-32601,"message":"Method not found"}' ;;
    esac
    id=$(echo "$request" | sed -n 's/.*"id":\([^,}]*\).*/\1/p')
    [ -z "$id" ] || echo "{\"jsonrpc\":\"2.0\",\"id\":$id,$body}"
done
"""


class Deployment(GuidedRelease):
    """A release with TLS and sign-in. It is also the `lab` and the `node` of the HTTP clients of test/lab."""

    def __init__(self, site, namespace, key, replicas):
        super().__init__(site, namespace, replicas)
        self.key = key
        self.host = f"erlmcp.{self.namespace}.svc"
        self.public_url = f"https://{self.host}:8080"
        self.lab, self.nodes, self.sites, self.fabric = (
            self,
            [self],
            [],
            types.SimpleNamespace(address=lambda host: host),
        )
        self.cluster.kubectl(
            "label", "namespace", self.namespace, "pod-security.kubernetes.io/enforce=restricted"
        )
        self.follow("Enabling TLS")
        self.kubectl(
            "create", "secret", "generic", "erlmcp-key", f"--from-literal=secrets.key={key}"
        )
        self.values.update(
            tls={"secretName": "erlmcp-tls", "http": True, "cluster": True},
            backup={"intervalMinutes": 1, "keep": 2},
            secrets={"files": ["erlmcp-key"]},
            upstreams={
                "echo": {
                    "command": "sh",
                    "args": ["-c", ECHO],
                    "state": "user",
                    "sandbox": HAS_LANDLOCK,
                    "env": {"TOKEN": "${user:secret}"},
                    "discovery": {"TOKEN": "none"},
                }
            },
        )
        self.values["settings"].update(
            ERLMCP_ACCOUNT_URL=self.public_url,
            ERLMCP_SECRETS_KEY_FILE="/run/secrets/erlmcp/erlmcp-key/secrets.key",
        )

    def connect(self, host, port, timeout=60):
        """Return an HTTPS connection that starts in the client pod."""
        near, far = socket.socketpair()
        with far:
            self.cluster.spawn(
                *IN_CLIENT_POD, "nc", host, port, stdin=far, stdout=far, stderr=subprocess.DEVNULL
            )
        near.settimeout(timeout)
        connection = http.client.HTTPConnection(host, port)
        connection.sock = ssl.create_default_context(
            cafile=self.directory / "tls" / "ca.pem"
        ).wrap_socket(near, server_hostname=host)
        return connection

    def listed(self, kind):
        """The list of keys or users, once pod 0 serves."""
        return eventually(lambda: self.admin(kind, "list"), f"pod 0 lists each {kind}")

    def metrics(self):
        return dict(
            map(
                str.split,
                self.execute(
                    SAVER, "wget", "-qO-", "http://127.0.0.1:8080/metrics.txt"
                ).stdout.splitlines(),
            )
        )

    def try_restore(self, pod, path):
        return self.cluster.run(
            "sh",
            "-c",
            'kubectl -n "$0" exec -i "$1" -- sh /etc/erlmcp-scripts/member.sh restore <"$2"',
            self.namespace,
            pod,
            path,
            check=False,
        )


def eventually(condition, what):
    """The proxies need a moment to find new pods."""

    def attempt():
        with contextlib.suppress(OSError, ValueError, AssertionError, http.client.HTTPException):
            return condition()
        return None

    return wait_for(attempt, what, 120)


@pytest.fixture(name="source", scope="module")
def source_fixture(site):
    """A release in which alice has a key, a session and a personal token, and mallory is blocked."""
    release = Deployment(site, "test-backup", new_key_line(), 3)
    release.upgrade()
    release.wait_ready()
    release.alice, release.mallory = (
        team.User(release, name, release.admin("key", "create", "--user", name))
        for name in ("alice", "mallory")
    )
    eventually(release.mallory.initialize, "mallory is served")
    release.admin("user", "block", "mallory")
    browser = CookieBrowser(release)
    page = eventually(lambda: browser.open("/sign-in", release), "the page loads")
    page = browser.submit(page, "Sign in", release, key=release.alice.key)
    assert browser.submit(page, "Save", release, secret=SECRET).status == 200
    release.alice.initialize()
    check_state(release, release)
    yield release
    release.remove()


def check_state(release, source):
    source.alice.node = source.mallory.node = release
    eventually(
        lambda: source.alice.call("echo_token") == SECRET.upper(),
        "alice's key, session and token work",
    )
    assert eventually(
        lambda: source.mallory.post("ping").status in (401, 403), "mallory is rejected"
    )
    assert "mallory" in release.listed("user")


def test_schedule(source):
    """backups are taken on schedule, and only the newest are kept"""
    first = wait_for(source.backups, "there is a backup")[0]
    later = wait_for(
        lambda: [name for name in source.backups() if name > first], "there is a later backup"
    )[-1]
    # A backup replaces one from the same second, because they have the same name.
    newest = wait_for(
        lambda: (name := source.back_up()) > later and name, "there is a third backup"
    )
    names = source.backups()
    assert len(names) == 2 and newest in names and first not in names
    assert (
        source.metrics()["erlmcp_backup_failed"] == "0"
        and int(source.metrics()["erlmcp_backup_timestamp_seconds"]) > 0
    )


def test_policies(site, source):
    """the network policies admit the backup pod, and would not without the one for that purpose"""
    source.back_up()
    with policies.enforced(site.cluster):
        source.back_up()
    source.kubectl("delete", "networkpolicy", "erlmcp-backup-source")
    with policies.enforced(site.cluster):
        assert source.execute(SAVER, *BACK_UP, check=False).returncode == 1
    source.upgrade()


def test_members_down(source):
    """a backup succeeds while a member hangs; without a quorum, it reports its failure and saves nothing"""

    def signal(name, *pods):
        for pod in pods:
            source.execute(pod, "sh", "-c", f"kill -{name} $(pidof erlmcp)", check=False)

    try:
        signal("STOP", "erlmcp-0")
        source.back_up()
        signal("STOP", "erlmcp-1")
        wait_for(lambda: not source.status("erlmcp-2")["serving"], "the last member is fenced")
        before = source.backups()
        assert source.execute(SAVER, *BACK_UP, check=False).returncode == 1
        assert source.metrics()["erlmcp_backup_failed"] == "1" and source.backups() == before
    finally:
        signal("CONT", "erlmcp-0", "erlmcp-1")
    wait_for(lambda: source.metrics()["erlmcp_backup_failed"] == "0", "the backup is retried")


def test_all_volumes_lost(source):
    """backups survive an uninstall and an empty cluster, and the guide restores one with the current servers"""
    lost = source.cluster_id()
    good = source.back_up()
    source.cluster.run("helm", "uninstall", "erlmcp", "-n", source.namespace)
    source.kubectl("delete", "pvc", "-l", "app=erlmcp")
    source.upgrade()
    assert source.cluster_id() != lost and "alice" not in source.admin("key", "list")
    for _ in range(3):
        source.back_up()
    assert good in source.follow("Choosing a backup", file=good)
    large = source.directory / "large.backup"  # exceeds the buffers between kubectl and the pod
    large.write_bytes(bytes(16 << 20))
    assert "belongs to a cluster" in source.try_restore("erlmcp-0", large).stderr
    source.values["upstreams"]["newer"] = upstream(0)
    source.restore()
    assert "newer" in json.dumps(source.status()["upstreams"])
    check_state(source, source)


def test_majority_lost(source):
    """a survivor that has restarted yields the writes that followed the last backup"""
    source.wait_ready()
    backup = source.back_up()
    source.admin("key", "create", "--user", "late")
    wait_for(
        lambda: "late"
        in source.execute("erlmcp-2", "erlmcp-admin", "key", "list", check=False).stdout,
        "pod 2 has the key",
    )
    source.lose_volumes(0, 1)
    source.kubectl("delete", "pod", "erlmcp-2", "--grace-period=1")
    wait_for(lambda: all(source.status(f"erlmcp-{number}") for number in range(3)), "all pods run")
    source.follow("Choosing a backup", file=backup)
    source.follow("Losing volumes")
    source.restore()
    check_state(source, source)
    assert "late" in source.listed("key")


def test_elsewhere(site, source):
    """a copied file restores five members with other names, cookie and CA; restarts, a lost volume and a rollout do not repeat that"""
    source.back_up()
    source.follow("Backups")
    target = Deployment(site, "test-restored", source.key, 5)
    file = (source.directory / "erlmcp.backup").rename(target.directory / "erlmcp.backup")
    (source.directory / "files.tar").rename(target.directory / "files.tar")
    restored = target.restore()
    check_state(target, source)
    target.admin("key", "create", "--user", "later")
    assert "only pod 0" in target.try_restore("erlmcp-1", file).stderr

    def rollout():
        target.upgrade()  # without awaitRestore
        target.kubectl("rollout", "status", "statefulset/erlmcp", f"--timeout={WAIT_S}s")

    for change in (
        lambda: target.kubectl("delete", "pod", "erlmcp-0"),
        lambda: target.lose_volumes(0),
        rollout,
    ):
        change()
        assert target.cluster_id() == restored and "later" in target.listed("key")
    check_state(target, source)
    target.remove()
