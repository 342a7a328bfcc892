"""Nodes whose rules, keys or settings are not their peers'. test_rollout.py covers upstreams that do not start."""

import concurrent.futures
import json
import os

import pytest

import busy
from cookie_browser import CookieBrowser
from host import previous_release
from lab import WAIT_TIMEOUT_S, wait_until
from login_client import Client
from oauth_servers import ProtectedUpstream
from rollout import wait_may_stop, wait_ready, wait_unready
from scrape import get
from sign_in_cluster import CLIENT_ID, SignInCluster, new_key_line, write_private

RULES = {"rules": [{"users": ["*"], "upstreams": ["*"]}]}
NOTES = busy.upstream(env={"TOKEN": "${TOKEN}"})
TYPO = {"rules": [{"user": ["*"], "upstreams": ["*"]}]}


class Cluster(SignInCluster):
    def __init__(self, n_nodes=3, notes=NOTES, **options):
        super().__init__(n_nodes, notes=notes, **options)
        self.settings.update(TOKEN="token", ERLMCP_MCP_RULES_FILE=self.put("rules.json", RULES))
        self.original = {node: dict(node.settings) for node in self.nodes}

    def put(self, name, content):
        return write_private(
            os.path.join(self.directory, name),
            content if isinstance(content, str) else json.dumps(content),
        )

    def ready(self, revision=True):
        self.follows_files = not revision
        for node in self.serve().nodes:
            wait_ready(node)
        wait_until(
            lambda: not revision or self.nodes[0].status().get("revision"),
            WAIT_TIMEOUT_S,
            "the files are adopted",
        )
        return self

    def replace(self, *nodes, **settings):
        for node in nodes:
            node.kill9()
        for node in nodes:
            node.release, node.settings = "erlmcp", {**self.original[node], **settings}
            node.start()

    def apply(self, *words):
        done = self.nodes[0].run("erlmcp-admin", "apply", *words)
        assert done.returncode == 0, done


def alarm(node, word):
    return next(
        (one["text"] for one in node.status().get("alarms", []) if one["word"] == word), None
    )


@pytest.mark.parametrize("upgrade", [False, True])
def test_invalid_rules(upgrade):
    """before the first revision, a typo in the rules stops a rollout, unless every node has lost its rules"""
    with Cluster() as lab:
        # Files that differ are not adopted as a revision.
        other = lab.put("other.json", {"mcpServers": {"notes": {**NOTES, "timeout": 99}}})
        for settings in lab.nodes[1].settings, lab.original[lab.nodes[1]]:
            settings["ERLMCP_MCP_SERVERS_FILE"] = other
        for node in lab.nodes if upgrade else []:
            node.release = previous_release()
        first, _, last = lab.ready(revision=False).nodes
        lab.put("rules.json", TYPO)
        lab.replace(last)
        wait_unready(last, "held_back", "the access rules work on")
        assert (get(first, "/readyz")[0], get(last, "/readyz")[0]) == (200, 503)
        wait_may_stop(last, first, 1, last.name)
        wait_may_stop(last, last, 0)
        lab.put("rules.json", RULES)
        wait_ready(last)
        lab.put("rules.json", TYPO)
        lab.replace(*lab.nodes)
        for node in lab.nodes:
            wait_ready(node)
            assert alarm(node, "access_denied")


def test_secrets_key():
    """a wrong or missing key holds back only a starting node, and encryption can be turned off"""
    with Cluster(provider=False) as lab:
        del lab.settings["ERLMCP_ACCOUNT_URL"]
        first, _, last = lab.ready().nodes
        for path, cause in (
            (lab.put("wrong.key", new_key_line()), "lacks key"),
            (lab.key_file + ".absent", "cannot use"),
            ("", "is set on"),
        ):
            lab.replace(last, ERLMCP_SECRETS_KEY_FILE=path)
            wait_unready(last, "held_back", "the secrets key works on", cause)
        for node in reversed(lab.nodes):
            lab.replace(node, ERLMCP_SECRETS_KEY_FILE="", ERLMCP_UPSTREAMS_OPTIONAL="@node")
            wait_ready(node)
        wait_until(lambda: not alarm(first, "secrets_key"), WAIT_TIMEOUT_S, "encryption is off")
        lab.apply("--force", "--servers", lab.file)
        wait_until(
            lambda: not any(alarm(node, "access_denied") for node in lab.nodes),
            WAIT_TIMEOUT_S,
            "all load the servers",
        )


def test_identity_provider():
    """a provider that fails only for a new node holds it back, and one that fails for all does not"""
    with Cluster() as lab:
        lab.settings.update(
            ERLMCP_OAUTH_ISSUER=lab.provider.issuer, ERLMCP_OAUTH_RESOURCE=lab.public_url + "/mcp"
        )
        first, _, last = lab.ready().nodes
        lab.replace(last, ERLMCP_OAUTH_ISSUER="http://127.0.0.1:1")
        wait_unready(last, "held_back", "access tokens work on")
        lab.replace(last, ERLMCP_OIDC_CLIENT_SECRET="mistyped")
        wait_unready(last, "held_back", "sign-in works on")
        lab.provider.add_client(CLIENT_ID, "rotated", lab.public_url + "/sign-in/callback")
        wait_ready(last)
        assert first.status()["serving"]


@pytest.mark.parametrize("needs_login", [False, True])
def test_entry_that_does_not_load(needs_login):
    """an entry that lacks its variable holds a node back, unless the node's seed file changes or removes it"""
    oauth = {"clientId": "gateway", "clientSecret": "${TOKEN}"}
    with ProtectedUpstream() as web, Cluster(
        notes={"url": web.url, "oauth": {**oauth, "issuer": web.issuer}} if needs_login else NOTES
    ) as lab:
        lab.settings["ERLMCP_MCP_FILES_SEED_ONLY"] = "true"
        last = lab.ready().nodes[-1]
        assert [
            one["last_error"] for one in last.status()["upstreams"] if one["state"] == "failed"
        ] == []
        del lab.settings["TOKEN"]
        lab.replace(last)
        wait_unready(last, "upstream_missing", "upstream notes works on", "TOKEN")
        for name in "notes", "other":
            lab.replace(
                last,
                ERLMCP_MCP_SERVERS_FILE=lab.put(
                    "next.json", {"mcpServers": {name: busy.upstream()}}
                ),
            )
            wait_ready(last)


@pytest.mark.timing
def test_settings_differ():
    """every member names the odd node and its settings, but not their values, nor paths or lists in another order"""
    with Cluster() as lab:
        lab.settings["ERLMCP_AUDIT_LOG"] = "stdout"
        first, second, last = lab.nodes
        second.settings.update(
            ERLMCP_AUDIT_LOG=os.path.join(lab.directory, "audit.log"),
            ERLMCP_OIDC_SCOPES="profile, email",
        )
        last.settings.update(
            ERLMCP_AUDIT_LOG="",
            ERLMCP_OIDC_ALLOW="user:ann",
            ERLMCP_MCP_TOKEN="a-secret-of-sufficient-length",
        )
        for node in lab.ready().nodes:
            text = wait_until(
                lambda node=node: alarm(node, "settings_differ"), 60 + WAIT_TIMEOUT_S, "the alarm"
            )
            assert f": {last.name} differs in audit_log, oidc_allow, mcp_token. " in text
            assert (
                json.loads(get(last, "/health")[1])["uptime_ms"] >= 60000
            ), "a rolling restart would raise it"
        lab.replace(last)
        wait_ready(last)
        wait_until(lambda: not alarm(first, "settings_differ"), WAIT_TIMEOUT_S, "the alarm clears")


@pytest.mark.timing
def test_settings_are_compared_with_the_previous_release():
    """removed settings neither differ nor shift those that follow them in a report"""
    with Cluster() as lab:
        first, second, last = lab.nodes
        first.release = second.release = previous_release()
        last.settings["ERLMCP_PRINCIPAL_CALLS_MAX"] = "77"
        for node in lab.ready().nodes:
            text = wait_until(
                lambda node=node: alarm(node, "settings_differ"), 60 + WAIT_TIMEOUT_S, "the alarm"
            )
            assert f": {last.name} differs in principal_calls_max. " in text


def test_sign_in_list():
    """signIn replaces oidc_allow, at once and on every node, and a rollback restores the logins"""
    with Cluster() as lab:
        alice, bob = Client(lab.ready(), "alice").redeem(), Client(lab, "bob").redeem()
        accepted = alice.statuses()
        stream = bob.user(lab.nodes[1]).initialize().send("GET")
        for wrong in "domain:example.com", ["example.com"], ["domain:*"], [1], None:
            done = lab.nodes[0].run(
                "erlmcp-admin",
                "apply",
                "--force",
                "--rules",
                lab.put("next.json", {**RULES, "signIn": wrong}),
            )
            assert done.returncode == 1 and "signIn" in done.stdout + done.stderr, done
        lab.apply(
            "--rules",
            lab.put(
                "next.json",
                {**RULES, "groups": {"staff": ["alice@example.com"]}, "signIn": ["group:staff"]},
            ),
        )
        assert (alice.refresh().statuses(), bob.statuses()) == (accepted, {401})
        assert stream.status == 200
        stream.read()
        assert bob.try_refresh().json()["error"] == "invalid_grant"
        assert bob.browser.open("/account").status == 403
        assert lab.nodes[0].run("erlmcp-admin", "rollback").returncode == 0
        assert bob.refresh().statuses() == accepted != {401}


@pytest.mark.parametrize("broken, allow", [(TYPO, "domain:example.com"), (RULES, "")])
def test_missing_list_ends_no_login(broken, allow):
    """unloadable rules, or the lack of any list, admit nobody and keep the logins"""
    with Cluster(1) as lab:
        good = {**RULES, "signIn": ["user:alice@example.com"]}
        lab.settings["ERLMCP_OIDC_ALLOW"] = allow
        lab.put("rules.json", good)
        (node,) = lab.ready(revision=False).nodes
        alice = Client(lab, "alice").redeem()
        lab.put("rules.json", broken)
        lab.replace(node)
        wait_until(lambda: alarm(node, "access_denied"), WAIT_TIMEOUT_S, "the alarm")
        assert alice.statuses() == {alice.try_refresh().status} == {503}
        assert CookieBrowser(lab, "bob").open("/sign-in").status == 500
        lab.put("rules.json", good)
        wait_until(lambda: not alarm(node, "access_denied"), WAIT_TIMEOUT_S, "the rules load")
        alice.refresh().user(node).initialize()
        done = node.run("erlmcp-admin", "apply", "--rules", lab.put("next.json", RULES))
        assert ('add "signIn"' in done.stderr) == (done.returncode != 0) == (not allow), done


def test_sign_in_list_on_a_lagging_node():
    """a node that learns of a withdrawal only after it has authenticated a request rejects that request"""
    with Cluster() as lab, concurrent.futures.ThreadPoolExecutor(8) as pool:
        bob = Client(lab.ready(), "bob").redeem()
        leader, lagging = lab.leader(), lab.follower()
        without_bob = lab.put("next.json", {**RULES, "signIn": ["user:alice@example.com"]})
        for _ in range(3):
            wait_until(
                lambda: bob.statuses() == {200}, WAIT_TIMEOUT_S, "every node admits the user"
            )
            user = bob.user(lagging).initialize()
            lagging.pause()
            assert (
                leader.run("erlmcp-admin", "apply", "--force", "--rules", without_bob).returncode
                == 0
            )
            requests = [pool.submit(user.post, "ping") for _ in range(8)]
            lab.pass_time(0.2)
            lagging.cont()
            assert {request.result().status for request in requests} <= {401, 503}
            lab.apply("--rules", lab.put("next_again.json", RULES))
