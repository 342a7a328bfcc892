"""Signing in and browser sessions (doc/guides/sign-in.md). Each step of a browser goes to another node."""

import concurrent.futures
import json
import os
import threading
import time

import pytest

import team
from audit import Audited
from cookie_browser import CookieBrowser
from lab import WAIT_TIMEOUT_S, wait_until
from mcp import PORT
from oauth_servers import ProtectedUpstream, with_query
from sign_in_cluster import CLIENT_SECRET, SignInCluster, write_private

SESSION = "__Host-erlmcp-session"
RULES = {
    "groups": {"sre": ["*@example.com", "!guest@*", "keyholder"], "partners": ["pat@example.org"]},
    "rules": [{"groups": ["sre"], "upstreams": ["*"], "operator": True}],
}


class Cluster(Audited, SignInCluster):
    """The status page shows whether a browser is signed in, since most users are operators."""

    def serve(self):
        self.settings["ERLMCP_MCP_RULES_FILE"] = write_private(
            os.path.join(self.directory, "rules.json"), json.dumps(RULES)
        )
        self.enable_audit()
        return super().serve()


@pytest.fixture(scope="module", name="lab")
def provider_cluster():
    with Cluster(3) as lab:
        lab.settings.update(
            ERLMCP_OIDC_ALLOW="domain:example.com, group:Outside Staff, group:partners, user:Una@example.org",
            ERLMCP_OAUTH_ISSUER=lab.provider.issuer,
            ERLMCP_OAUTH_RESOURCE=lab.public_url + "/mcp",
            ERLMCP_OAUTH_USER_CLAIM="preferred_username",
            ERLMCP_OAUTH_SUBJECT_CLAIM="uid",
            ERLMCP_HTTP_TRUSTED_PROXIES="10.0.0.0/8,127.0.0.0/8",
        )
        yield lab.serve()


def signed_in(browser):
    statuses = {
        browser.open("/page/offers", node=node, follow=False).status for node in browser.lab.nodes
    }
    assert statuses in ({200}, {403}), statuses
    return statuses == {200}


def attempt(lab, user, **claims):
    """Return the browser and the response to its callback."""
    lab.provider.claims[user] = claims
    browser = CookieBrowser(lab, user)
    return browser, browser.open(callback_url(browser), follow=False)


def callback_url(browser):
    return browser.open(browser.open("/", follow=False).location, follow=False).location


def assert_rejected(browser, page, text, status=403):
    page = browser.follow(page)
    assert page.status == status and text in page.text and SESSION not in browser.cookies, page


def open_events(browser):
    connection = browser.lab.connect(browser.lab.fabric.address(browser.next_node().host), PORT)
    connection.request(
        "GET", "/page/events", headers={"Cookie": f"{SESSION}={browser.cookies[SESSION]}"}
    )
    stream = connection.getresponse()
    assert stream.status == 200
    return stream


def test_status_page(lab):
    """an operator signs in and returns to the page; the cookie is worthless at /mcp, and nothing logs it"""
    browser = CookieBrowser(lab, "alice")
    page = browser.open("/?tab=nodes")
    assert (page.status, page.url) == (200, lab.public_url + "/?tab=nodes") and list(
        browser.cookies
    ) == [SESSION, "__Host-erlmcp-known"]
    request = browser.history[0].query()
    assert (
        request["scope"] == "openid email profile"
        and len({request["state"], request["nonce"], request["code_challenge"]}) == 3
    )
    assert "Groups: dev, sre" in browser.open("/account").text
    cookie = browser.cookies[SESSION]
    for path in ("/mcp", "/sse", "/mcp/any"):
        assert browser.request("GET", path).status == 401
        assert (
            browser.request("GET", path, headers={"Authorization": "Bearer " + cookie}).status
            == 401
        )
    direct = CookieBrowser(lab).open("/", headers={"Host": "127.0.0.1"})
    assert direct.links == [lab.public_url + "/", lab.public_url + "/?key"]
    direct = CookieBrowser(lab).open("/?key", headers={"Host": "127.0.0.1"})
    assert direct.status == 401 and direct.headers["WWW-Authenticate"].startswith("Basic")
    assert lab.wait_record(tool="sign-in", user="alice@example.com", outcome="ok")["groups"] == [
        "dev"
    ]
    written = json.dumps(lab.records()) + "".join(node.log.text() for node in lab.nodes)
    assert not [
        secret for secret in (cookie, CLIENT_SECRET, *lab.provider.issued) if secret in written
    ]
    browser.cookies[SESSION] = cookie[:-2] + ("AA" if cookie[-2:] != "AA" else "BA")
    assert not signed_in(browser)
    guest, _ = attempt(lab, "guest")
    assert (
        guest.open("/").url.startswith(lab.public_url + "/account?")
        and "operator role" in guest.open("/page/live.html").text
    )


def test_state(lab):
    """only the browser that began a sign-in can finish it, once, and only with the provider's response"""
    attacker, victim = CookieBrowser(lab, "mallory"), CookieBrowser(lab, "bob")
    stolen = callback_url(attacker)
    assert_rejected(victim, victim.open(stolen), "not started in this browser")
    own = callback_url(victim)
    assert_rejected(victim, victim.open(stolen), "not started in this browser")
    victims, attackers = victim.history[-3].query(), attacker.history[-1].query()
    callback = lab.public_url + "/sign-in/callback"
    for changed, text in (
        ({"code": attackers["code"]}, "no longer accepts"),
        ({"iss": "https://other.example"}, "expected issuer"),
        ({"iss": None}, "expected issuer"),
        ({"code": None, "error": "access_denied"}, "canceled"),
    ):
        assert_rejected(victim, victim.open(with_query(callback, **{**victims, **changed})), text)
    pending = dict(victim.cookies)
    assert victim.open(own).status == 200
    victim.cookies = pending
    assert_rejected(victim, victim.open(own), "no longer accepts")
    assert lab.wait_record(tool="sign-in", outcome="unauthenticated")["address"]


@pytest.mark.parametrize(
    "claims, text",
    [
        ({"nonce": "other"}, "nonce differs"),
        ({"nonce": None}, "nonce differs"),
        ({"aud": "other"}, "another client"),
        ({"aud": ["erlmcp", "other"]}, "another client"),
        ({"azp": "other"}, "another client"),
        ({"exp": 1000}, "expired"),
        ({"iss": "https://other.example"}, "iss claim"),
        ({"sub": None}, "no sub"),
        ({"email_verified": False}, "as unverified"),
        ({"email_verified": None}, "xms_edov"),
        ({"hd": "example.org"}, "no verified email"),
        ({"email": "eve@notexample.com"}, "oidc_allow"),
        ({"email": "<b>@example.com.evil.example"}, "<b>@"),
        ({"groups": None, "_claim_names": {"groups": "src1"}}, "app roles"),
    ],
    ids=str,
)
def test_rejected_claims(lab, claims, text):
    assert_rejected(*attempt(lab, "eve", **claims), text)


@pytest.mark.parametrize(
    "user, claims",
    [
        ("una", {"email": "UNA@example.org"}),
        ("otto", {"email": "otto@example.org", "groups": ["Outside Staff"]}),
        ("pat", {"email": "pat@example.org", "groups": None, "hd": "example.org"}),
        ("erin", {"email_verified": None, "xms_edov": True}),
    ],
)
def test_allowed(lab, user, claims):
    """by address, by a claimed group, by a group of the rules file as with Google, and as with Entra"""
    browser, page = attempt(lab, user, **claims)
    assert page.status == 303 and SESSION in browser.cookies, page


def test_signature_and_userinfo(lab, monkeypatch):
    """a forged ID token is rejected, and userinfo completes a bare one only for the same subject"""
    sign = lab.provider.sign
    monkeypatch.setattr(
        lab.provider,
        "sign",
        lambda claims: sign(claims).rpartition(".")[0] + "." + sign({}).rpartition(".")[2],
    )
    assert_rejected(*attempt(lab, "ida"), "signature")
    bare = {"email": None, "email_verified": None, "groups": None}
    monkeypatch.setattr(
        lab.provider, "sign", lambda claims: sign({**claims, **bare, "sub": "other"})
    )
    assert_rejected(*attempt(lab, "ida"), "another account")
    monkeypatch.setattr(
        lab.provider,
        "sign",
        lambda claims: sign({key: claims[key] for key in claims.keys() - bare}),
    )
    assert signed_in(attempt(lab, "ida")[0])
    assert lab.wait_record(tool="sign-in", user="ida@example.com", outcome="ok")["groups"] == [
        "dev"
    ]


def test_provider_changes(lab, monkeypatch):
    """an outage leaves the sign-in pending, and a new signing key is fetched"""
    browser = CookieBrowser(lab, "dora")
    url = callback_url(browser)
    monkeypatch.setattr(lab.provider, "down", True)
    assert_rejected(browser, browser.open(url), "token endpoint failed", 500)
    lab.provider.down = False
    keys = lab.provider.documents["/jwks"]["keys"]
    keys.append({**keys[0], "kid": "second"})
    monkeypatch.setitem(lab.provider.header, "kid", "second")
    assert browser.open(url).status == 200


def test_false_codes(lab, monkeypatch):
    """the callbacks of one sign-in occupy only a few of a node's slots, and others can still sign in"""
    attacker, victim, node, released = (
        CookieBrowser(lab, "mallory"),
        CookieBrowser(lab, "vera"),
        lab.nodes[0],
        threading.Event(),
    )
    false, own = callback_url(attacker).replace("code=", "code=false"), callback_url(victim)
    monkeypatch.setattr(
        lab.provider,
        "on_token",
        lambda form: form["code"].startswith("false") and released.wait(WAIT_TIMEOUT_S),
    )
    with concurrent.futures.ThreadPoolExecutor(33) as pool:
        try:
            flood = [
                pool.submit(
                    attacker.request,
                    "GET",
                    false,
                    headers={"X-Forwarded-For": "203.0.113.1"},
                    node=node,
                )
                for _ in range(33)
            ]
            # Once all but the five that the limit admits are refused, no other sets a cookie.
            wait_until(lambda: sum(sent.done() for sent in flood) >= 28, WAIT_TIMEOUT_S)
            assert_rejected(
                attacker,
                attacker.request(
                    "GET", false, headers={"X-Forwarded-For": "203.0.113.1"}, node=node
                ),
                "from this address",
                429,
            )
            assert (
                victim.request(
                    "GET", own, headers={"X-Forwarded-For": "203.0.113.2"}, node=node
                ).status
                == 303
            )
        finally:
            released.set()


def test_name_belongs_to_first_account(lab):
    """neither another account nor another subject's access token gets a user's name, until the user is removed"""

    def status_with_token(subject, **claims):
        token = lab.provider.sign(
            {
                "iss": lab.provider.issuer,
                "aud": lab.public_url + "/mcp",
                "sub": subject,
                "scope": "mcp",
                "exp": int(time.time()) + 3600,
                "preferred_username": "nina@example.com",
                **claims,
            }
        )
        return (
            CookieBrowser(lab)
            .open("/page/offers", headers={"Authorization": "Bearer " + token})
            .status
        )

    assert status_with_token("id-of-mallory") == 200
    team.create_key(lab.nodes[0], "nina@example.com")
    assert status_with_token("id-of-mallory") == 401
    nina, _ = attempt(lab, "nina")
    assert signed_in(nina)
    assert_rejected(
        *attempt(lab, "successor", email="Nina@example.com"), "belongs to another account"
    )
    assert (status_with_token("id-of-nina"), status_with_token("id-of-mallory")) == (200, 401)
    assert status_with_token("nina@example.com", uid="id-of-nina") == 200  # as Okta issues it
    assert status_with_token("id-of-nina", uid="id-of-mallory") == 401
    lab.nodes[0].admin("user", "remove", "nina@example.com")
    lab.nodes[0].admin("user", "unblock", "nina@example.com")
    assert signed_in(attempt(lab, "successor", email="nina@example.com")[0]) and not signed_in(nina)


@pytest.mark.parametrize(
    "commands", [["block"], ["remove"], ["remove", "remove"], ["remove", "block"]], ids="-".join
)
def test_renamed_account_stays_blocked(lab, commands):
    user = "-".join(commands)
    assert signed_in(attempt(lab, user)[0])
    for command in commands:
        lab.nodes[0].admin("user", command, user + "@example.com")
    assert_rejected(*attempt(lab, user, email=f"new-{user}@example.com"), "blocked")
    lab.nodes[0].admin("user", "unblock", user + "@example.com")
    assert signed_in(attempt(lab, user, email=f"new-{user}@example.com")[0])


def test_block_ignores_the_case_of_an_address(lab):
    browser = lab.sign_in("olga")
    lab.nodes[0].admin("user", "block", "Olga@Example.com")
    assert not signed_in(browser)
    assert_rejected(*attempt(lab, "olga"), "blocked")


def test_sessions_end(lab):
    """signing out ends one session and a block ends all, with their streams, on every node and for good"""
    laptop, phone = lab.sign_in("sam"), lab.sign_in("sam")
    stream, cookies = open_events(laptop), dict(laptop.cookies)
    assert laptop.post("/sign-out", {"csrf": "0" * 64}).status == 403 and signed_in(laptop)
    # Another site's form, in a browser that withholds the cookies but sends no Sec-Fetch-Site.
    laptop.post("/sign-out", {}, headers={"Cookie": None, "Origin": "https://other.example"})
    assert signed_in(laptop)
    assert (
        "signed out" in laptop.submit(laptop.open("/account"), "Sign out").text
        and SESSION not in laptop.cookies
    )
    stream.read()
    laptop.cookies = cookies
    assert not signed_in(laptop) and signed_in(phone)
    lab.wait_record(tool="sign-out", user="sam@example.com", outcome="ok")
    lab.nodes[0].admin("user", "block", "sam@example.com")
    assert not signed_in(phone)
    assert_rejected(*attempt(lab, "sam"), "blocked")
    lab.nodes[0].admin("user", "unblock", "sam@example.com")
    assert not signed_in(phone)


def test_no_quorum(lab):
    """a node without a quorum neither accepts nor discards a session; this case stops the shared cluster"""
    browser = lab.sign_in("quinn")
    for node in lab.nodes[1:]:
        node.kill9()
    wait_until(lambda: not lab.nodes[0].serving(), WAIT_TIMEOUT_S, "the node has lost its quorum")
    assert [browser.open(path).status for path in ("/", "/page/events", "/account")] == [
        200,
        503,
        503,
    ]
    assert SESSION in browser.cookies


def test_api_key():
    """without a provider, a valid key from this browser's form signs in, until it is revoked"""
    with Cluster(1, provider=False) as lab:
        node = lab.serve().nodes[0]
        key, browser, other = (
            team.create_key(node, "keyholder"),
            CookieBrowser(lab),
            CookieBrowser(lab),
        )
        form = browser.open("/")
        other.open("/")
        assert_rejected(
            other, other.submit(form, "Sign in", key=key), "not started in this browser"
        )
        assert_rejected(browser, browser.submit(form, "Sign in", key="password"), "not an API key")
        assert_rejected(
            browser, browser.submit(form, "Sign in", key=key[:-8] + "00000000"), "wrong"
        )
        lab.wait_record(tool="sign-in", outcome="unauthenticated", key_id=key.split("_")[1])
        assert browser.submit(form, "Sign in", key=key).url == lab.public_url + "/" and signed_in(
            browser
        )
        stream = open_events(browser)
        node.admin("key", "revoke", key)
        stream.read()
        assert not signed_in(browser) and key not in json.dumps(lab.records())

        node.stop()
        lab.settings.update(
            ERLMCP_OAUTH_ISSUER="https://issuer.example",
            ERLMCP_OAUTH_RESOURCE=lab.public_url + "/mcp",
        )
        node.start()
        assert node.process.wait(WAIT_TIMEOUT_S) != 0 and node.log.grep(
            "oauth_issuer needs oidc_issuer"
        )


def test_name_of_key_holder():
    """an account whose name is not its verified address cannot take over the name of an API key"""
    with Cluster(1) as lab:
        lab.settings.update(
            ERLMCP_OIDC_USER_CLAIM="preferred_username",
            ERLMCP_OIDC_GROUPS_CLAIM="roles",
            ERLMCP_OIDC_ALLOW="group:sre,user:listed",
        )
        lab.serve()
        for name in ("admin", "listed"):
            team.create_key(lab.nodes[0], name)
        entra = {"email_verified": None, "groups": None, "hasgroups": True, "roles": ["sre"]}
        assert_rejected(*attempt(lab, "admin", **entra), "belongs to an API key")
        assert signed_in(attempt(lab, "listed", **entra)[0]) and signed_in(
            attempt(lab, "newcomer", **entra)[0]
        )


def test_different_user_claims():
    """validate and the page for another user's link name the settings that give one person two names"""
    advice = "oauth_user_claim and oidc_user_claim"
    with ProtectedUpstream() as upstream, Cluster(1, notes={"url": upstream.url}) as lab:
        lab.settings.update(
            ERLMCP_OAUTH_ISSUER=lab.provider.issuer, ERLMCP_OAUTH_RESOURCE=lab.public_url + "/mcp"
        )
        node = lab.serve().nodes[0]
        assert advice in node.run("erlmcp", "validate").stdout
        assert advice not in node.run("erlmcp", "validate", "--oauth-user-claim", "email").stdout
        browser = attempt(lab, "alice")[0]
        wait_until(
            lambda: advice in browser.open("/connect?upstream=notes&for=other").text,
            30,
            "the page has the advice",
        )
