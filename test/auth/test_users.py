"""Who a name stands for: the case of addresses, renamed accounts, another provider, and `user list`."""

import json
import os
import time
from concurrent.futures import ThreadPoolExecutor

import pytest

import team
from audit import Audited
from cookie_browser import CookieBrowser
from host import previous_release
from lab import WAIT_TIMEOUT_S, server_path, wait_until
from login_client import Client
from oauth_servers import OpenIdProvider, ProtectedUpstream
from sign_in_cluster import CLIENT_ID, CLIENT_SECRET, SignInCluster, write_private

TRACKER = {
    "command": "python3",
    "args": [server_path("env_server.py")],
    "state": "user",
    "env": {"TOKEN": "${user:secret}", "WHO": "${user:name}"},
}
RULES = {
    "groups": {"staff": ["*@Example.COM", "robot"]},
    "rules": [{"groups": ["staff"], "users": ["!Eve.Jones@example.com"], "upstreams": ["*"]}],
}


class Cluster(Audited, SignInCluster):
    def __init__(self, n_nodes, **options):
        self.notes = ProtectedUpstream()
        super().__init__(n_nodes, **options, notes={"url": self.notes.url}, tracker=TRACKER)
        self.resources.enter_context(self.notes)
        self.enable_audit()

    def failure(self, *arguments):
        done = self.nodes[0].run("erlmcp-admin", *arguments)
        assert done.returncode == 1, done
        return done.stdout + done.stderr

    def users(self):
        return {
            row["user"]: row
            for row in json.loads(self.nodes[0].admin("user", "list", "--json").text)
        }

    def store_secrets(self, account):
        """Sign in, paste a token and connect `notes`. Returns the browser."""
        browser = self.sign_in(account)
        browser.submit(
            browser.open("/account"), "Save", having="tracker", secret=f"pasted-by-{account}"
        )
        links = wait_until(
            lambda: [link for link in browser.open("/account").links if "upstream=notes" in link],
            WAIT_TIMEOUT_S,
        )
        assert "is connected" in browser.open(links[0]).text
        return browser

    def check_secrets(self, credential, account):
        user = team.User(self.nodes[-1], account, credential).initialize()
        wait_until(
            lambda: "tracker_env" in str(user.request("tools/list")),
            WAIT_TIMEOUT_S,
            "the tools appear",
        )
        assert user.call("tracker_env").endswith(f" pasted-by-{account}")
        wait_until(
            lambda: (
                user.request("tools/call", name="notes_connect"),
                "notes_whoami" in str(user.request("tools/list")),
            )[1],
            WAIT_TIMEOUT_S,
            "the connection's tools appear",
        )
        assert user.call("notes_whoami") == account

    def restart(self, **settings):
        (node,) = self.nodes
        node.stop(timeout=60)
        node.release = "erlmcp"
        node.settings.update(settings)
        node.start()
        self.wait_serving()
        wait_until(
            lambda: CookieBrowser(self).open("/sign-in", follow=False).status < 400,
            WAIT_TIMEOUT_S,
            "sign-in is ready",
        )

    def jwt(self, account, **claims):
        return self.provider.sign(
            {
                **self.provider.claims_of(account),
                "iss": self.provider.issuer,
                "aud": self.public_url + "/mcp",
                "scope": "mcp",
                "exp": int(time.time()) + 3600,
                **claims,
            }
        )

    def refusal(self, account):
        page = CookieBrowser(self, account).open("/sign-in")
        assert page.status == 403, page
        return page.text

    def is_revoked(self, account):
        return [grant["revoked"] for grant in self.notes.grants if grant["user"] == account]


@pytest.fixture(scope="module", name="lab")
def shared_cluster():
    with Cluster(3) as lab:
        lab.settings.update(
            ERLMCP_MCP_RULES_FILE=write_private(
                os.path.join(lab.directory, "rules.json"), json.dumps(RULES)
            ),
            ERLMCP_OAUTH_ISSUER=lab.provider.issuer,
            ERLMCP_OAUTH_RESOURCE=lab.public_url + "/mcp",
            ERLMCP_OAUTH_USER_CLAIM="email",
        )
        yield lab.serve("tracker", "notes")


def status(lab, credential):
    return team.User(lab.nodes[-1], "anyone", credential).post("tools/list").status


def test_case_of_an_address(lab):
    """keys, tokens, rules, blocks and queries ignore the case of an address, and of no other name"""
    lab.store_secrets("alice")
    credentials = team.create_key(lab.nodes[0], "ALICE@example.com"), lab.jwt(
        "alice", email="Alice@Example.com"
    )
    for credential in credentials:
        lab.check_secrets(credential, "alice")
    assert status(lab, lab.jwt("mallory", email="aLice@example.com")) == 401
    wait_until(
        lambda: "env" in lab.nodes[0].admin("calls", "--user", "alicE@example.com").text,
        WAIT_TIMEOUT_S,
        "the calls are found",
    )
    for name, allowed in {
        "eve.jones@example.com": False,
        "EVE.JONES@example.com": False,
        "robot": True,
        "Robot": False,
    }.items():
        assert (
            "tracker_env" in str(team.User(lab.nodes[0], name).request("tools/list"))
        ) == allowed, name
        assert lab.nodes[0].admin("can-i", name, "tracker_env", code=0 if allowed else 1).output
    lab.nodes[0].admin("user", "block", "AlIcE@example.com")
    assert {status(lab, credential) for credential in credentials} == {403}
    assert "user unblock aLICE@example.com" in lab.failure(
        "key", "create", "--user", "aLICE@example.com"
    )
    assert "is blocked" in lab.failure("can-i", "Alice@example.com", "tracker_env")
    lab.nodes[0].admin("user", "unblock", "alice@EXAMPLE.com")
    assert {status(lab, credential) for credential in credentials} == {200}


def test_list_and_unknown_names(lab):
    """everyone is listed with their last use, and a misspelled name changes nothing"""
    lab.store_secrets("lisa")
    key = team.create_key(lab.nodes[0], "script", expires="90d")
    lisa, script = (lab.users()[name] for name in ("lisa@example.com", "script"))
    assert (lisa["connections"], lisa["secrets"], script["last_used_ms"]) == (1, 1, None) and lisa[
        "last_used_ms"
    ]
    assert status(lab, key) == status(lab, lab.jwt("john")) == 200
    wait_until(
        lambda: lab.users()["script"]["last_used_ms"] and "john@example.com" in lab.users(),
        WAIT_TIMEOUT_S,
        "uses are recorded",
    )
    for command in ("show", "block", "remove"):
        assert "there is no user lisa" in lab.failure("user", command, "lisa")
    assert "lisa" not in lab.users() and list(lab.users()) == sorted(lab.users())
    lab.nodes[0].admin("user", "block", "--in-advance", "Newcomer@example.com")
    assert "blocked" in lab.refusal("newcomer") and status(lab, "wrong") == 401
    lab.wait_record(tool="sign-in", user="newcomer@example.com")
    lab.wait_record(outcome="unauthenticated")
    assert all(
        row["user"] and row["tool"] != "sign-in"
        for row in json.loads(lab.nodes[0].admin("usage", "--by", "user,tool", "--json").stdout)[
            "rows"
        ]
    )
    assert "USER UPSTREAM TOOL CALLS" in " ".join(
        lab.nodes[0].admin("usage", "--by", "user,tool").text.split()
    )
    assert lab.wait_record(detail=f"key {key.split('_')[1]}, script, expires 90d")["operator"]


def test_all_names_of_an_account(lab):
    """blocking and removing reach a former name, but nobody else"""
    lab.store_secrets("rita")
    key, other = (team.create_key(lab.nodes[0], name) for name in ("rita@example.com", "rita"))
    lab.provider.claims["rita"]["email"] = "rita.smith@example.com"
    lab.store_secrets("rita")
    assert "rita@example.com" in lab.nodes[0].admin("user", "show", "rita.smith@example.com").text
    for command, expected in (("block", 403), ("unblock", 200), ("remove", 401)):
        output = lab.nodes[0].admin("user", command, "Rita.Smith@example.com").text
        assert "rita@example.com" in output and (status(lab, key), status(lab, other)) == (
            expected,
            200,
        ), output
    assert "connections 2, secrets 2" in output and lab.is_revoked("rita") == [True, True]


@pytest.mark.timing
def test_many_users(lab):
    """2,000 users are listed, and one of them can be removed"""

    def create(first):
        lab.nodes[0].eval(
            "".join(
                f'erlmcp_auth:create_key(<<"User{i}@example.org">>), '
                for i in range(first, first + 50)
            )
            + "ok."
        )

    with ThreadPoolExecutor(2) as pool:
        list(pool.map(create, range(0, 2000, 50)))
    assert lab.nodes[0].admin("user", "list").text.count("@example.org") == 2000
    assert "keys 1," in lab.nodes[0].admin("user", "remove", "user1234@example.org").text


def test_revocations_are_retried(lab):
    """a revocation that fails is reported, and is retried by the command and by the other nodes; this case kills a node"""
    browser = lab.store_secrets("dora")
    for account in ("paul", "quinn"):
        lab.store_secrets(account)
    lab.notes.down = True
    assert lab.notes.issuer in lab.failure("user", "remove", "paul@example.com")
    assert [lab.users()["paul@example.com"][count] for count in ("connections", "revocations")] == [
        0,
        1,
    ]
    failure = "cannot revoke a deleted connection to notes: HTTP 503"
    wait_until(lambda: any(node.log.grep(failure) for node in lab.nodes), WAIT_TIMEOUT_S, failure)
    lab.notes.down = False
    lab.nodes[0].admin("user", "remove", "paul@example.com")
    assert lab.is_revoked("paul") == [True]

    lab.notes.down = True
    browser.submit(browser.open("/account"), "Disconnect")
    assert "not yet revoked" in lab.failure("user", "remove", "quinn@example.com")
    lab.nodes[0].kill9()
    lab.notes.down = False
    wait_until(
        lambda: lab.is_revoked("quinn") == lab.is_revoked("dora") == [True], 120, "both are revoked"
    )


@pytest.mark.parametrize(
    "version", ["", pytest.param("0.10.0", marks=pytest.mark.old_formats)], ids=["previous", "old"]
)
@pytest.mark.parametrize("provider", [True, False], ids=["account", "key"])
def test_capitalized_secrets(provider, version):
    """what was sealed for a capitalized address is readable with any spelling, until the user is removed"""
    with Cluster(1, provider=provider) as lab:
        account = "Ann@Example.com"
        lab.nodes[0].release = previous_release(version=version)
        if provider:
            lab.settings["ERLMCP_OIDC_USER_CLAIM"] = "preferred_username"
            lab.provider.claims[account]["email"] = "ann@example.com"
        lab.serve("tracker", "notes").store_secrets(account)
        old_key = team.create_key(lab.nodes[0], account)
        lab.restart()
        lab.check_secrets(old_key, account)
        for key_id in lab.users()["ann@example.com"]["keys"]:
            lab.nodes[0].admin("key", "revoke", key_id)
        lab.check_secrets(team.create_key(lab.nodes[0], "ann@example.com"), account)
        if provider:
            lab.provider.claims[account]["preferred_username"] = "ANN@example.com"
            lab.check_secrets(
                Client(lab, account).redeem().refresh().tokens["access_token"], account
            )
        assert (
            "connections 1, secrets 1"
            in lab.nodes[0].admin("user", "remove", "ann@example.com").text
        )
        assert lab.is_revoked(account) == [True]


def test_refresh_tokens_stay_with_their_issuer():
    """another provider never receives the refresh token of a login, which works again if the change is reverted"""
    with Cluster(1) as lab, OpenIdProvider() as new:
        client = Client(lab.serve("tracker"), "alice").redeem()
        new.add_client(CLIENT_ID, CLIENT_SECRET)
        lab.restart(ERLMCP_OIDC_ISSUER=new.issuer)
        assert client.try_refresh().json()["error"] == "invalid_grant"
        assert new.counts["refresh_token"] == 0
        lab.restart(ERLMCP_OIDC_ISSUER=lab.provider.issuer)
        client.refresh()


def test_change_of_issuer():
    """people keep their secrets after a change of the final slash or of the provider, and nobody else gets them"""
    with Cluster(1) as lab, OpenIdProvider() as new:
        old = lab.provider
        lab.serve("tracker", "notes").store_secrets("alice")
        client = Client(lab, "alice").redeem()
        for account in ("rita", "leaver"):
            lab.sign_in(account)
            old.claims[account]["email"] = f"new-{account}@example.com"
        lab.nodes[0].admin("user", "block", "leaver@example.com")
        old.claims["mallory"]["email"] = new.claims["mallory"]["email"] = "alice@example.com"

        old.issuer = old.metadata["issuer"] = old.issuer + "/"
        lab.restart(ERLMCP_OIDC_ISSUER=old.issuer)
        assert "another account" in lab.refusal("mallory") and "blocked" in lab.refusal("leaver")
        lab.sign_in("alice")
        lab.sign_in("rita")
        lab.check_secrets(client.refresh().tokens["access_token"], "alice")

        new.add_client(CLIENT_ID, CLIENT_SECRET, lab.public_url + "/sign-in/callback")
        new.claims["alice"]["sub"] = "another-id"
        lab.sites.append(new.issuer)
        lab.restart(ERLMCP_OIDC_ISSUER=new.issuer)
        assert "oidc_previous_issuer" in lab.refusal("alice")
        lab.restart(ERLMCP_OIDC_PREVIOUS_ISSUER=old.issuer)
        lab.check_secrets(Client(lab, "alice").redeem().tokens["access_token"], "alice")
        assert client.statuses() == {401} and "blocked" in lab.refusal("leaver")
        assert "another account" in lab.refusal("mallory") and "another account" in lab.refusal(
            "rita"
        )
        lab.sign_in("new-rita")
        assert (
            " rita@example.com" in lab.nodes[0].admin("user", "remove", "new-rita@example.com").text
        )
