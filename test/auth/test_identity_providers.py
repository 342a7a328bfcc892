"""Sign-in with providers that deviate, fail or are flooded, and the recipes of doc/guides/identity-providers.md."""

import concurrent.futures
import html
import json
import re
import shlex
import threading

import pytest

import guides
import scrape
from audit import Audited
from cookie_browser import CookieBrowser
from gateway import Gateway, python, rewrite
from http_upstream import Handler, HttpUpstream
from identity_vendors import VENDORS
from lab import WAIT_TIMEOUT_S, wait_until
from login_client import Client
from oauth_servers import OAuthHandler, OpenIdProvider, ProtectedUpstream, with_query
from sign_in_cluster import CLIENT_ID, CLIENT_SECRET, SignInCluster
from team import User


class Cluster(Audited, SignInCluster):
    pass


@pytest.fixture(scope="module", name="lab")
def shared_cluster():
    with Cluster(3) as lab:
        lab.settings["ERLMCP_OIDC_ALLOW"] = "group:dev,user:listed@example.com"
        yield lab.enable_audit().serve()


def intercept(monkeypatch, path, respond):
    """Answer the requests for a path with the (status, body[, headers]) that respond(parameters) returns, if any."""
    original = OAuthHandler.route

    def route(handler, requested, parameters):
        response = requested == path and respond(parameters)
        return (*response, {})[:3] if response else original(handler, requested, parameters)

    monkeypatch.setattr(OAuthHandler, "route", route)


def groups_of(client):
    """Return the groups with which a call of the client is audited."""
    lab, node = client.lab, client.browser.next_node()
    client.browser.open("/account", node)  # a confirmed read
    name = f"unknown-{len(lab.records(method='tools/call'))}"
    client.user(node).request("tools/call", name=name)
    return lab.wait_record(method="tools/call", tool=name).get("groups", [])


def wait_logged(lab, text):
    wait_until(
        lambda: any(text in node.log.text() for node in lab.nodes),
        WAIT_TIMEOUT_S,
        f"a log has {text}",
    )


def alarm(node):
    return next(
        (one["text"] for one in node.status().get("alarms", []) if one["word"] == "sign_in"), None
    )


def doctor(node):
    def finding():
        findings = json.loads(node.run("erlmcp-admin", "doctor", "--json").stdout)["findings"]
        return next(
            (one for one in findings if one["check"] == "sign-in" and "in time" not in one["text"]),
            None,
        )

    return wait_until(finding, WAIT_TIMEOUT_S, "doctor checks sign-in")


def callback_url(browser):
    return browser.open(browser.open("/account", follow=False).location, follow=False).location


def send_false_code(lab, address="203.0.113.1"):
    browser = CookieBrowser(lab)
    state = browser.open("/sign-in", follow=False).query()["state"]
    return browser.open(
        with_query("/sign-in/callback", state=state, code="false", iss=lab.provider.issuer),
        headers={"X-Forwarded-For": address},
    )


@pytest.mark.parametrize(
    "status, error, answer, kept",
    [
        (400, "invalid_grant", 400, False),
        (400, "invalid_request", 400, True),
        (400, "unauthorized_client", 503, True),
        (403, "unauthorized_client", 400, True),
        (403, "mfa_required", 400, False),
        (401, "access_denied", 503, True),
        (429, "invalid_grant", 503, True),
        (500, "invalid_grant", 503, True),
    ],
)
def test_refresh_errors(lab, monkeypatch, status, error, answer, kept):
    """only evidence about the user deletes a login, and the provider's error is logged without the token"""
    client = Client(lab, f"{error}-{status}").redeem()
    intercept(
        monkeypatch,
        "/token",
        lambda form: (
            status,
            {"error": error, "error_description": f"bad {form.get('refresh_token')}"},
        ),
    )
    assert client.try_refresh().status == answer
    monkeypatch.undo()
    assert (client.try_refresh().status == 200) == kept
    wait_logged(lab, f"HTTP {status}: {error} (bad ***")


def test_refused_code(lab, monkeypatch):
    intercept(
        monkeypatch,
        "/token",
        lambda form: (400, {"error": "not_allowed", "error_description": "no offline\ntokens"}),
    )
    assert "not_allowed" in CookieBrowser(lab).open("/account").text
    wait_logged(lab, "HTTP 400: not_allowed (no offline?tokens)")


def test_one_token_per_user(lab, monkeypatch):
    """older logins use the user's newest token, never at once, and never another user's"""
    clients = [Client(lab, "dex").redeem() for _ in range(3)]
    replaced = lab.provider.grants[-3:-1]
    newest = lab.provider.grants[-1]
    Client(lab, "other").redeem()
    intercept(
        monkeypatch,
        "/token",
        lambda form: lab.provider.refresh_tokens.get(form.get("refresh_token")) in replaced
        and (400, {"error": "invalid_request"}),
    )
    lab.provider.claims["dex"]["groups"] = ["dev", "sre"]
    with concurrent.futures.ThreadPoolExecutor(3) as pool:
        for _ in range(3):
            list(pool.map(Client.refresh, clients))
    assert lab.provider.counts["reuse"] == 0 and groups_of(clients[0]) == ["dev", "sre"]
    replaced.append(newest)
    assert [client.try_refresh().json()["error"] for client in clients] == ["invalid_grant"] * 3


def test_new_login_revives_no_revoked_one(lab):
    stolen = Client(lab, "robbed").redeem()
    lab.provider.revoke_user("robbed")
    Client(lab, "robbed").redeem()
    assert stolen.try_refresh().status == 400 and stolen.statuses() == {401}


@pytest.mark.parametrize(
    "status, body",
    [(400, None), (400, {"error": "access_denied"}), (401, {"error": "invalid_grant"})],
)
def test_new_login_revives_no_rejected_one(lab, monkeypatch, status, body):
    """providers also report a revocation in ways that do not delete the login"""
    stolen = Client(lab, "mugged").redeem()
    revoked = lab.provider.grants[-1]
    intercept(
        monkeypatch,
        "/token",
        lambda form: lab.provider.refresh_tokens.get(form.get("refresh_token")) is revoked
        and (status, body),
    )
    Client(lab, "mugged").redeem()
    assert stolen.try_refresh().status == 400


def test_slow_provider(lab, monkeypatch):
    """a rotated token is awaited beyond the first claim, while the client retries on every node"""
    client, released = Client(lab, "slow").redeem(), threading.Event()
    monkeypatch.setattr(lab.provider, "on_token", lambda form: released.wait(55))
    try:
        assert [client.try_refresh(node).status for node in lab.nodes] == [503] * 3
    finally:
        released.set()
    assert client.refresh().statuses() == {200} and lab.provider.counts["reuse"] == 0


@pytest.mark.parametrize(
    "userinfo",
    [
        (200, {"sub": "id-of-thin", "email": "thin@example.com"}),
        (200, {"sub": "id-of-thin"}),
        (401, None),
    ],
)
def test_partial_claims(lab, monkeypatch, userinfo):
    """a refresh without an ID token keeps what userinfo omits, but an ID token without groups has none"""
    client = Client(lab, "thin").redeem()
    monkeypatch.setattr(lab.provider, "complete_response", lambda response, grant, form: response)
    intercept(monkeypatch, "/userinfo", lambda query: userinfo)
    assert groups_of(client.refresh()) == ["dev"]
    monkeypatch.undo()
    monkeypatch.setitem(lab.provider.claims["thin"], "groups", None)
    assert "sent no groups" in client.try_refresh().json()["error_description"]


def test_failing_userinfo(lab, monkeypatch):
    """userinfo is required only for what decides whether the user may sign in"""
    intercept(monkeypatch, "/userinfo", lambda query: (401, None))
    lab.provider.claims.update(listed={"groups": None}, unlisted={"groups": None})
    Client(lab, "listed").redeem().refresh()
    assert CookieBrowser(lab, "unlisted").open("/account").status == 500


@pytest.mark.parametrize("refreshable", [True, False])
def test_sign_in_updates_groups_of_clients(lab, monkeypatch, refreshable):
    monkeypatch.setattr(lab.provider, "refreshable", refreshable)
    user = f"mover{refreshable:d}"
    client, bystander = Client(lab, user).redeem().refresh(), Client(lab, "bystander").redeem()
    lab.provider.claims[user]["groups"] = ["dev", "new"]
    lab.sign_in(user)
    assert groups_of(client) == ["dev", "new"] and groups_of(bystander) == ["dev"]
    lab.provider.claims[user]["groups"] = ["dev"]
    assert groups_of(client.refresh()) == (["dev"] if refreshable else ["dev", "new"])


@pytest.mark.parametrize("refreshable", [True, False])
def test_user_show_has_latest_groups(lab, monkeypatch, refreshable):
    """`user show` lists the groups of the latest sign-in, or of a later refresh that asked the provider"""
    monkeypatch.setattr(lab.provider, "refreshable", refreshable)
    user = f"demoted{refreshable:d}"

    def shown_groups():
        done = lab.nodes[0].admin("user", "show", f"{user}@example.com", "--json")
        return json.loads(done.stdout)["groups"]

    client = Client(lab, user).redeem()
    lab.provider.claims[user]["groups"] = ["dev", "sre"]
    lab.sign_in(user)
    wait_until(lambda: shown_groups() == ["dev", "sre"], WAIT_TIMEOUT_S, "the sign-in is shown")
    lab.provider.claims[user]["groups"] = ["dev", "qa"]
    client.refresh()
    expected = ["dev", "qa"] if refreshable else ["dev", "sre"]
    wait_until(lambda: shown_groups() == expected, WAIT_TIMEOUT_S, f"the groups are {expected}")


def test_user_show_has_groups_of_all_clients(lab):
    """`user show` lists a withdrawn group for as long as the calls of any client get it"""

    def wait_for_groups(*expected):
        def shown():
            done = lab.nodes[0].admin("user", "show", "twice@example.com", "--json")
            return set(json.loads(done.stdout)["groups"])

        wait_until(lambda: shown() == set(expected), WAIT_TIMEOUT_S, f"the groups are {expected}")

    first, second = Client(lab, "twice").redeem(), Client(lab, "twice").redeem()
    lab.provider.claims["twice"]["groups"] = ["dev", "sre"]
    lab.sign_in("twice")
    lab.provider.claims["twice"]["groups"] = ["dev", "qa"]
    first.refresh()
    assert groups_of(second) == ["dev", "sre"]
    wait_for_groups("dev", "qa", "sre")
    second.refresh()
    wait_for_groups("dev", "qa")


def test_overlapping_sign_ins(lab):
    browser = CookieBrowser(lab)
    urls = [callback_url(browser) for _ in range(4)]
    assert [browser.open(urls[i]).status for i in (1, 3, 0, 2)] == [200] * 4
    assert not [name for name in browser.cookies if "sign-in" in name]


def test_false_codes():
    """floods from one address, many addresses and the office itself leave room for the people that the node can recognize"""

    def signs_in(browser, address):
        return (
            browser.open(callback_url(browser), headers={"X-Forwarded-For": address}).status == 200
        )

    def flood(addresses):
        assert (
            sum("too many attempts" in send_false_code(lab, address).text for address in addresses)
            >= 10
        )

    with Cluster(1) as lab:
        lab.settings["ERLMCP_HTTP_TRUSTED_PROXIES"] = "10.0.0.0/8,127.0.0.0/8"
        client, office = Client(lab.serve(), "alice").redeem(), "198.51.100.1"
        assert all(signs_in(CookieBrowser(lab, f"user{n}"), office) for n in range(25))
        flood([f"203.0.113.{n % 4}" for n in range(60)])
        assert signs_in(CookieBrowser(lab, "remote"), "198.51.100.2")
        flood([f"203.0.113.{n}" for n in range(100)])
        assert signs_in(CookieBrowser(lab, "newcomer"), office)
        flood([office] * 60)
        del client.browser.cookies["__Host-erlmcp-session"]
        assert signs_in(client.browser, office) and client.refresh()


def test_alarm(monkeypatch):
    """a wrong secret raises the alarm without any user, as failing rechecks do; false codes neither raise nor clear it"""
    with Cluster(1) as lab:
        lab.provider.clients[CLIENT_ID]["client_secret"] = "rotated"
        node = lab.serve().nodes[0]
        assert "oidc_client_secret: HTTP 400: invalid_client" in wait_until(
            lambda: alarm(node), WAIT_TIMEOUT_S, "the alarm is raised"
        )
        intercept(
            monkeypatch,
            "/token",
            lambda form: form.get("code") == "false" and (400, {"error": "invalid_grant"}),
        )
        assert (
            send_false_code(lab).status == 403
            and alarm(node)
            and doctor(node)["level"] == "failure"
        )
        lab.provider.clients[CLIENT_ID]["client_secret"] = CLIENT_SECRET
        assert doctor(node)["level"] == "ok"
        wait_until(lambda: not alarm(node), WAIT_TIMEOUT_S, "the alarm is cleared")
        intercept(
            monkeypatch,
            "/token",
            lambda form: form.get("code") == "false" and (401, {"error": "invalid_client"}),
        )
        assert {send_false_code(lab).status for _ in range(5)} == {500}
        client = Client(lab, "alice").redeem()
        assert not alarm(node)
        monkeypatch.setitem(lab.provider.claims["alice"], "aud", "another")
        assert {client.try_refresh().status for _ in range(3)} == {503}
        assert "another client" in wait_until(
            lambda: alarm(node), WAIT_TIMEOUT_S, "the alarm is raised"
        )
        monkeypatch.undo()
        client.refresh()
        wait_until(lambda: not alarm(node), WAIT_TIMEOUT_S, "the alarm is cleared")
        metrics = scrape.Metrics(node)
        assert [
            metrics.value(f"erlmcp_{name}_total", outcome=outcome)
            for name in ("sign_ins", "login_rechecks")
            for outcome in ("ok", "refused", "unavailable")
        ] == [1, 1, 5, 1, 0, 3]


def test_options():
    """a wrong issuer is explained, and options replace discovery and change the requests"""
    with Cluster(1) as lab:
        issuer = lab.provider.issuer
        lab.provider.metadata["issuer"] = issuer + "/other"
        node = lab.serve().nodes[0]
        assert f'"{issuer}": set oidc_issuer = {issuer}/other' in doctor(node)["text"]
        node.stop()
        lab.settings["ERLMCP_OIDC_OPTIONS"] = '{"params": {"code_challenge": null}}'
        assert node.run("erlmcp", "validate").returncode != 0
        lab.settings["ERLMCP_OIDC_OPTIONS"] = json.dumps(
            {
                "authorizationUrl": issuer + "/authorize",
                "tokenUrl": issuer + "/token",
                "jwksUrl": issuer + "/jwks",
                "parms": {},
                "params": {"prompt": None, "scope": "openid email", "hint": "a b"},
                "tokenParams": {"policy": "p"},
            }
        )
        assert "parms" in node.run("erlmcp", "validate", "--json").stdout
        Client(lab.serve(), "alice").redeem().refresh()
        query, form = (dict(lab.provider.requests)[path] for path in ("/authorize", "/token"))
        assert (query.get("prompt"), query["scope"], query["hint"], form["policy"]) == (
            None,
            "openid email",
            "a b",
            "p",
        )
        wait_logged(lab, 'unknown key "parms"')


def test_provider_that_does_not_decode_the_secret():
    """the probe finds the encoding that works, so that a user's code is sent only once"""
    with Cluster(1) as lab:
        lab.provider.decodes = False
        lab.provider.clients[CLIENT_ID]["client_secret"] = "a+secret/="
        lab.settings["ERLMCP_OIDC_CLIENT_SECRET"] = "a+secret/="
        assert doctor(lab.serve().nodes[0])["level"] == "ok"
        client = Client(lab, "alice").redeem().refresh()
        codes = [form.get("code") for _, form in lab.provider.requests]
        assert sum(code in lab.provider.issued for code in codes) == 1
        lab.provider.revoke_user("alice")
        assert client.try_refresh().status == 400


def test_missing_refresh_token_is_reported():
    """every node warns, also after a restart, for as long as such a login exists"""

    def wait_finding(node, text):
        wait_until(lambda: text in str(doctor(node)), WAIT_TIMEOUT_S, f"doctor says {text}")

    with Cluster(3) as lab:
        Client(lab.serve(), "alice").redeem()
        lab.provider.refreshable = False
        client = Client(lab, "bob").redeem()
        wait_logged(lab, "add offline_access to oidc_scopes")
        for node in lab.nodes:
            wait_finding(node, "no refresh token for 1 login,")
        restarted = lab.nodes[0]
        restarted.stop()
        restarted.start()
        lab.wait_serving()
        wait_finding(restarted, "add offline_access to oidc_scopes")
        assert doctor(restarted)["level"] == "warning"
        token = client.tokens["refresh_token"]
        wait_until(
            lambda: client.post("/oauth/revoke", lab.nodes[1], token=token).status == 200,
            WAIT_TIMEOUT_S,
            "the login is revoked",
        )
        wait_finding(restarted, "the identity provider responds")


def test_issuer_with_a_slash():
    with Cluster(1) as lab:
        lab.settings["ERLMCP_OIDC_ISSUER"] += "/"
        Client(lab.serve(), "alice").redeem().refresh()


@pytest.mark.parametrize("heading", VENDORS)
def test_recipe(heading):
    """the settings on the page admit a colleague with their groups and no outsider, and notice a wrong secret or a leaver"""
    recipe = dict(
        line.split("=", 1)
        for line in shlex.split(guides.blocks("guides/identity-providers.md", "sh", heading)[0])
    )
    with VENDORS[heading]() as vendor, Cluster(1, provider=False) as lab:
        assert recipe["ERLMCP_OIDC_ISSUER"] == vendor.published["issuer"]
        lab.settings.update(
            {name: re.sub("https://[^/]+", vendor.origin, value) for name, value in recipe.items()}
        )
        lab.sites.append(vendor.origin)
        vendor.add_client("CLIENT_ID", "SECRET", lab.public_url + "/sign-in/callback")
        node = lab.enable_audit().serve().nodes[0]
        assert doctor(node)["level"] == "ok"
        client = Client(lab, "alice").redeem().refresh().refresh()
        assert groups_of(client) == vendor.groups and vendor.counts["refresh_token"] == 2
        assert CookieBrowser(lab, "outsider").open("/account").status == 403
        vendor.clients["CLIENT_ID"]["client_secret"] = "rotated"
        assert "oidc_client_secret" in doctor(node)["text"] and client.try_refresh().status == 503
        vendor.clients["CLIENT_ID"]["client_secret"] = "SECRET"
        client.refresh()
        vendor.revoke_user("alice")
        assert client.try_refresh().status == 400 and client.statuses() == {401}


def test_provider_asks_to_wait(lab, monkeypatch):
    """the client receives the delay, the node does not ask again, and other users are not held up"""
    client, other = Client(lab, "walt").redeem(), Client(lab, "olga").redeem()
    node = lab.nodes[0]
    refused = []

    def refuse(form):
        if "refresh_token" not in form:
            return None
        refused.append(form)
        return 429, {}, {"Retry-After": "600"}

    intercept(monkeypatch, "/token", refuse)
    for _ in range(2):
        response = client.try_refresh(node)
        assert response.status == 503
        assert 1 < int(response.headers["Retry-After"]) <= 600
    assert len(refused) == 1
    monkeypatch.undo()
    other.keep(other.try_refresh(node))


def test_long_tokens(lab, monkeypatch):
    """a user with 200 groups and a refresh token of 16 KiB is rechecked, and more is an error"""
    new_secret, length = lab.provider.new_secret, {"refresh": 16384}
    monkeypatch.setattr(
        lab.provider, "new_secret", lambda kind: new_secret(kind).ljust(length.get(kind, 0), "x")
    )
    lab.provider.claims["lena"]["groups"] = ["dev", *(f"{number:064}" for number in range(200))]
    client = Client(lab, "lena").redeem().refresh().refresh()
    lab.provider.revoke_user("lena")
    assert client.try_refresh().status == 400
    length["refresh"] += 1
    assert "a token of more than 16 KiB" in CookieBrowser(lab, "lena").open("/sign-in").text


def test_provider_redirects_its_documents(monkeypatch):
    """sign-in follows redirects of the metadata, the keys and the userinfo within the origin"""
    paths = {"/.well-known/openid-configuration", "/jwks", "/userinfo"}
    route = OAuthHandler.route

    def redirect(handler, path, parameters):
        if path in paths:
            return 302, None, {"Location": "/moved" + path}
        return route(handler, path.removeprefix("/moved"), parameters)

    monkeypatch.setattr(OAuthHandler, "route", redirect)
    with SignInCluster(1) as lab:
        lab.provider.claims["alice"]["groups"] = None  # so that the userinfo is needed
        lab.serve().sign_in("alice")
        assert {"/moved" + path for path in paths} <= {path for path, _ in lab.provider.requests}


def test_disconnecting_keeps_logins_of_the_same_application():
    """a connection that shares its client with sign-in is deleted, but not revoked"""
    with ProtectedUpstream() as notes, SignInCluster(1, notes={"url": notes.url}) as lab:
        provider = lab.provider
        callbacks = [
            lab.public_url + path for path in ("/sign-in/callback", "/connect/callback/mail")
        ]
        provider.add_client(CLIENT_ID, CLIENT_SECRET, *callbacks)
        oauth = {"issuer": provider.issuer, "clientId": CLIENT_ID, "clientSecret": CLIENT_SECRET}
        browser = lab.serve().sign_in("alice")
        rewrite(lab, mail={"url": notes.url, "oauth": oauth})

        def connect():
            link = re.search(
                r'href="([^"]*/connect\?upstream=mail[^"]*)"', browser.open("/account").body
            )
            return link and "is connected" in browser.open(html.unescape(link[1])).text

        wait_until(connect, 30, "the account is connected")
        browser.submit(browser.open("/account"), "Disconnect", having="mail")
        wait_logged(lab, "sign-in uses the same application")
        assert provider.counts["revoke"] == 0


def test_long_access_token():
    """a JWT with 256 groups runs a write on the node that has its session, and on another"""
    with SignInCluster(3, provider=False, words=python("words")) as lab, OpenIdProvider() as idp:
        resource = lab.public_url + "/mcp"
        lab.settings.update(ERLMCP_OAUTH_ISSUER=idp.issuer, ERLMCP_OAUTH_RESOURCE=resource)
        del lab.settings["ERLMCP_ACCOUNT_URL"]
        lab.serve("words")
        groups = [f"{number:036}" for number in range(256)]
        token = idp.sign(
            idp.claims_of(
                "alice", iss=idp.issuer, aud=resource, exp=2**33, scope="mcp", groups=groups
            )
        )
        assert len(token) > 12000
        user = User(lab.nodes[0], "alice", token).initialize()
        for user.node in lab.nodes:
            result = user.request("tools/call", name="words_remember", arguments={"word": "a"})
            assert not result["result"].get("isError"), result


def test_token_endpoint_asks_a_client_to_wait(monkeypatch):
    """the client credentials grant of an upstream reports Retry-After, and tries no other method"""
    requests = []

    def refuse(handler, form):
        requests.append(form)
        handler.respond(403, {"message": "rate limit exceeded"}, Retry_After="600")

    monkeypatch.setattr(Handler, "issue_token", refuse)
    with HttpUpstream(secret="secret") as web:
        token_url = web.url.replace("/mcp", "/token")
        oauth = {"tokenUrl": token_url, "clientId": "gateway", "clientSecret": "secret"}
        with Gateway(web={"url": web.url, "oauth": oauth}) as lab:
            lab.start()
            wait_logged(lab, "the provider asks to wait 600 s")
            assert len(requests) == 1
