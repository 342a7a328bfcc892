"""A server with "oauth" gets no request of a user without a login. See doc/guides/connected-accounts.md."""

import concurrent.futures
import json
import pathlib
import re
import threading

import pytest

import team
from gateway import Gateway, python, rewrite
from http_upstream import Handler
from lab import WAIT_TIMEOUT_S, wait_until
from oauth_servers import OAuthHandler, ProtectedUpstream
from sign_in_cluster import SignInCluster, write_private

URI = "notes://a"
RESULTS = {
    "prompts/list": {"prompts": [{"name": "greet"}]},
    "resources/list": {"resources": [{"name": "a", "uri": URI}]},
    "resources/templates/list": {"resourceTemplates": []},
}
REQUESTS = {
    "tools/call": {"name": "remember"},
    "prompts/get": {"name": "greet"},
    "resources/read": {"uri": URI},
    "completion/complete": {
        "ref": {"type": "ref/prompt", "name": "greet"},
        "argument": {"name": "a", "value": ""},
    },
}


class LenientHandler(OAuthHandler):
    """Serves requests without a token as the user "company"."""

    def serve_mcp(self, serve):
        self.user = self.server.user_of(self.headers["Authorization"]) or "company"
        serve()

    def answer(self, message, result, **headers):
        if "capabilities" in result:
            result["capabilities"].update(prompts={}, completions={}, resources={"subscribe": True})
        super().answer(message, result, **headers)

    def call(self, message):
        if message["method"] in RESULTS:
            Handler.answer(self, message, RESULTS[message["method"]])
            return
        if message.get("params", {}).get("arguments") == {"word": "wait"}:
            self.server.release.wait(WAIT_TIMEOUT_S)
        super().call({"params": {}, **message})


@pytest.fixture(name="notes")
def notes_fixture():
    with ProtectedUpstream() as notes:
        notes.RequestHandlerClass, notes.release = LenientHandler, threading.Event()
        yield notes
        notes.release.set()


def apply(lab, servers, *options):
    path = pathlib.Path(lab.directory, "proposed.json")
    path.write_text(json.dumps({"mcpServers": servers}), encoding="utf-8")
    return lab.nodes[0].run("erlmcp-admin", "apply", "--servers", str(path), "--yes", *options)


def check_requests_fail(node, key, name, cause):
    alice = team.NodeClient(node, key=key, path=f"/mcp/{name}").initialize()
    alice.request("resources/subscribe", uri=URI)
    for method, params in REQUESTS.items():
        assert cause in str(alice.request(method, **params)), (name, method)
    assert "did not run" in alice.call("remember")


def test_conflicting_entries(notes, tmp_path):
    """an entry that rules out its own login fails only its requests, and cannot be applied anew"""
    conflicts = {
        "header": {"headers": {"authorization": "Bearer company-token"}},
        "file": {"tokenFile": write_private(str(tmp_path / "token"), "company-token")},
        "named": {"headers": {"X-User": "${user:name}"}},
        "shared": {"state": "shared"},
        "single": {"state": "cluster", "oauth": True},
    }
    broken = {name: {"url": notes.url, "oauth": {}, **more} for name, more in conflicts.items()}
    broken["process"] = python("good", oauth={}, state="shared", sandbox=False)
    plain = {"plain": {"url": notes.url, "auth": "oauth"}}
    with SignInCluster(provider=False, **broken) as lab:
        node = lab.serve(*broken).nodes[0]
        key = team.create_key(node, "alice")
        report = node.shell("erlmcp", "validate")
        assert report.returncode == 78
        for name in conflicts:
            check_requests_fail(node, key, name, "cannot be combined")
        refusal = team.User(node, "alice", key).initialize().call("process_remember", word="a")
        assert "cannot be combined with a command" in refusal
        for name in broken:
            assert re.search(f"error: .*{name}: .*cannot be combined", report.stdout)
        applied = apply(lab, broken | plain)
        assert applied.returncode == 0
        assert 'ignoring unknown key "auth"' in applied.stdout + applied.stderr
        for method in *REQUESTS, "resources/subscribe":
            assert notes.times(method) == 0, method
        assert team.User(node, "alice", key).initialize().call("plain_whoami") == "company"

        for change in {"new": broken["header"]}, {"single": broken["single"] | {"title": "A"}}:
            refused = apply(lab, broken | change)
            assert refused.returncode == 1
            assert "cannot be combined" in refused.stderr
        assert apply(lab, plain).returncode == 0
        refused = node.run("erlmcp-admin", "rollback", "1", "--yes")
        assert refused.returncode == 1
        assert "cannot be combined" in refused.stderr


def test_without_sign_in(notes):
    """without account_url, the entry is refused, and fails its calls if it is forced"""
    servers = {"notes": {"url": notes.url, "oauth": {}}}
    with Gateway(notes={"url": notes.url}) as lab:
        lab.settings.update(team.SETTINGS)
        node = lab.serve("notes").nodes[0]
        alice = team.User(node, "alice").initialize()
        assert alice.call("notes_whoami") == "company"
        refused = apply(lab, servers)
        assert refused.returncode == 1
        assert "set account_url" in refused.stderr
        assert apply(lab, servers, "--force").returncode == 0
        assert "sign-in is off" in alice.call("notes_whoami")
        check_requests_fail(node, alice.key, "notes", "sign-in is off")
        assert notes.times("tools/call") == 1
        assert node.log.grep("notes: its calls will fail")
        report = node.shell("erlmcp", "validate", "--online").stdout
        assert re.search("error: revision 2.*notes: .*sign-in is off", report)
        wait_until(
            lambda: "sign-in is off" in node.run("erlmcp-admin", "upstreams").stdout,
            WAIT_TIMEOUT_S,
            "operators see the cause",
        )


def test_busy_session_gains_login(notes):
    """a session that was opened without a login takes no more calls, even before the first revision"""
    entry = {"url": notes.url, "state": "user"}
    with (
        concurrent.futures.ThreadPoolExecutor() as pool,
        SignInCluster(provider=False, notes=entry, invalid={}) as lab,
    ):
        node = lab.following_files().serve("notes").nodes[0]
        alice = team.User(node, "alice").initialize()
        browser = lab.sign_in("alice", alice.key)
        earlier = pool.submit(alice.call, "notes_remember", word="wait")
        wait_until(lambda: notes.times("tools/call"), WAIT_TIMEOUT_S, "the call runs")
        rewrite(lab, notes=entry | {"oauth": {}}, invalid={})  # which prevents a revision
        wait_until(lambda: node.log.grep("configuration changed"), WAIT_TIMEOUT_S, "the reload")
        alice.request("resources/subscribe", uri=URI)
        link = re.search(r"then retry: (\S+)", alice.call("notes_whoami"))[1]
        assert "is connected" in browser.open(link).text
        assert alice.call("notes_whoami") == "alice"
        notes.release.set()
        assert earlier.result() == "wait"
        for method, headers in notes.received:
            assert method != "resources/subscribe" or "Authorization" in headers


def test_invalid_edit_adds_login(notes):
    """an invalid entry that asks for logins ends the use of the previous entry's shared key"""
    shared = {"url": notes.url, "headers": {"Authorization": "Bearer company-token"}}
    with SignInCluster(provider=False, notes=shared, invalid={}) as lab:
        node = lab.following_files().serve("notes").nodes[0]
        alice = team.User(node, "alice").initialize()
        assert alice.call("notes_whoami") == "company"
        rewrite(lab, notes=shared | {"oauth": None, "state": "typo"}, invalid={})
        wait_until(lambda: node.log.grep("notes: .*state"), WAIT_TIMEOUT_S, "the first reload")
        assert alice.call("notes_whoami") == "company"
        rewrite(lab, notes={"url": notes.url, "oauth": {"issuer": "no URL"}}, invalid={})
        wait_until(lambda: node.log.grep("notes: .*issuer"), WAIT_TIMEOUT_S, "the second reload")
        alice.request("tools/call", name="notes_whoami")
        assert notes.times("tools/call") == 2
