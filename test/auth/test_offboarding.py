"""`erlmcp-admin user show` and `user remove`. See doc/guides/sign-in.md."""

import contextlib
import json
import os
from concurrent.futures import ThreadPoolExecutor

import team
from audit import Audited
from gateway import processes, python
from lab import WAIT_TIMEOUT_S, Log, wait_until
from oauth_servers import ProtectedUpstream, pkce_challenge, with_query
from sign_in_cluster import SignInCluster, write_private

CALLBACK, VERIFIER = "http://127.0.0.1:1/callback", "v" * 43
LABELED = {
    "env": {"WHO": "${user:name}", "TOKEN": "${user:secret}"},
    "discovery": {"WHO": "nobody", "TOKEN": "none"},
}
SECTIONS = ("keys", "clients", "connections", "secrets")
RULES = {
    "groups": {"dev": ["bob@*"], "oncall": ["bob@*", "carol@*"]},
    "rules": [{"users": ["*"], "upstreams": ["*"]}],
}


class Cluster(Audited, SignInCluster):
    pass


class Person:
    """Has a browser session, an API key, a client that has logged in, two personal tokens and a connection."""

    def __init__(self, lab, account):
        self.name = account + "@example.com"
        self.browser = browser = lab.sign_in(account)
        self.key = team.create_key(lab.nodes[0], self.name, groups="dev,sre")
        self.client_id = browser.request(
            "POST",
            "/oauth/register",
            json.dumps({"redirect_uris": [CALLBACK], "client_name": "Editor\x1b[2J"}),
            {"Content-Type": "application/json"},
        ).json()["client_id"]
        page = browser.submit(
            browser.open(
                with_query(
                    "/oauth/authorize",
                    client_id=self.client_id,
                    response_type="code",
                    redirect_uri=CALLBACK,
                    code_challenge=pkce_challenge(VERIFIER),
                    code_challenge_method="S256",
                    resource=lab.public_url + "/mcp",
                )
            ),
            "Allow",
        )
        self.tokens = self.post_token(
            grant_type="authorization_code",
            code=page.query()["code"],
            code_verifier=VERIFIER,
            redirect_uri=CALLBACK,
        ).json()
        for upstream in ("good", "silent"):
            browser.submit(
                browser.open("/account"), "Save", having=upstream, secret=f"pasted-by-{account}"
            )
        self.client = team.User(lab.nodes[1], self.name, self.tokens["access_token"]).initialize()
        browser.open(
            next(link for link in browser.open("/account").links if "upstream=notes" in link)
        )
        wait_until(
            lambda: "notes_whoami" in str(self.client.request("tools/list")),
            WAIT_TIMEOUT_S,
            "the tools appear",
        )
        assert self.client.call("notes_whoami") == account

    def post_token(self, **form):
        return self.browser.post("/oauth/token", {"client_id": self.client_id, **form})


def show(node, user):
    return json.loads(node.admin("user", "show", "--json", user).text)


def processes_of(user, lab):
    def belongs(pid):
        with contextlib.suppress(ProcessLookupError):
            return f"WHO={user}\0" in Log(f"/proc/{pid}/environ").text()

    return list(filter(belongs, processes("mcp_server", lab)))


def test_remove():
    """removing a user ends their credentials and processes on every node, even during a call, and spares others"""
    with ProtectedUpstream() as notes, Cluster(
        3,
        good=python("good", **LABELED),
        notes={"url": notes.url},
        silent=python("silent", state="user", **LABELED),
    ) as lab:
        lab.settings["ERLMCP_MCP_RULES_FILE"] = write_private(
            os.path.join(lab.directory, "rules.json"), json.dumps(RULES)
        )
        first, second, third = lab.enable_audit().serve("good", "silent", "notes").nodes
        alice, bob = Person(lab, "alice"), Person(lab, "bob")
        assert bob.client.call("good_remember", word="b") == "b"
        sessions = [
            team.User(node, alice.name, key).initialize()
            for node, key in zip(lab.nodes, (alice.key, alice.key, alice.tokens["access_token"]))
        ]
        assert [session.call("good_remember", word="a") for session in sessions] == ["a"] * 3
        shown = show(third, alice.name.title())
        assert (shown["blocked"], shown["groups"]) == (False, ["dev", "sre"]), shown
        assert [len(shown[section]) for section in SECTIONS] == [1, 1, 1, 2], shown
        text = second.admin("user", "show", alice.name).text
        assert "Editor" in text and "notes" in text and "\x1b" not in text, text
        assert not any(
            secret in text + str(shown) for secret in (alice.key, "pasted-by", *notes.issued)
        )
        assert show(first, bob.name.title())["groups"] == ["dev", "sre", "oncall"]

        with ThreadPoolExecutor() as pool:
            pool.submit(
                lambda: sessions[2].post("tools/call", name="silent_remember", arguments={}).read()
            )
            wait_until(
                lambda: len(processes_of(alice.name, lab)) == 4,
                WAIT_TIMEOUT_S,
                "the user has four processes",
            )
            counts = "keys 1, clients 1, connections 1, secrets 2"
            assert counts in first.admin("user", "remove", alice.name.title()).text
        assert {session.post("tools/list").status for session in sessions} == {401}
        wait_until(
            lambda: not processes_of(alice.name, lab),
            WAIT_TIMEOUT_S,
            "the user's processes have stopped",
        )
        wait_until(
            lambda: [grant["revoked"] for grant in notes.grants] == [True, False],
            WAIT_TIMEOUT_S,
            "the grant is revoked",
        )
        assert (bob.client.call("good_remember", word="c"), bob.client.call("notes_whoami")) == (
            "b c",
            "bob",
        )
        assert [len(show(first, bob.name)[section]) for section in SECTIONS] == [1, 1, 1, 2]
        assert show(second, alice.name) == {
            "user": alice.name,
            "blocked": True,
            "groups": [],
            "homes": [],
            **dict.fromkeys(SECTIONS, []),
        }
        assert counts in lab.wait_record(tool="erlmcp_auth:remove_user")["detail"]
        lab.wait_record(tool="erlmcp_auth:show_user", detail=alice.name)
        assert "keys 0" in third.admin("user", "remove", alice.name).text

        first.admin("user", "unblock", alice.name)  # revives nothing
        assert {session.post("tools/list").status for session in sessions} == {401}
        assert (
            alice.post_token(
                grant_type="refresh_token", refresh_token=alice.tokens["refresh_token"]
            ).json()["error"]
            == "invalid_grant"
        )
        assert alice.browser.open("/account", follow=False).location
        assert "/account" in team.User(third, alice.name).initialize().call(
            "good_remember", word="new"
        )

        backup = os.path.join(lab.directory, "backup")  # has the other user's grant
        first.admin("backup", backup)
        for node in lab.nodes:
            node.stop()
        first.wipe()
        assert "for upstreams (1)" in first.admin("restore", backup).text
