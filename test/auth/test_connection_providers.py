"""Connecting accounts at authorization servers that deviate, fail, change or lie. See doc/guides/connected-accounts.md."""

import concurrent.futures
import contextlib
import html
import json
import re
import threading
import time

import pytest

import team
from gateway import rewrite
from identity_provider import AuthRouter
from lab import wait_until
from oauth_servers import OAuthHandler, ProtectedUpstream, Rejected
from sign_in_cluster import SignInCluster

LINK = "then retry: "
OUTAGE = "Your account is still connected"


class Handler(OAuthHandler):
    def route(self, path, parameters):
        if not self.headers["User-Agent"] and path != "/authorize":
            return 403, None, {}
        if path in self.server.moved:
            return 307, None, {"Location": self.server.moved[path]}
        if path in self.server.errors:
            return *self.server.errors[path], self.server.error_headers
        status, body, headers = super().route(path, parameters)
        return *(self.server.shape(body) if path == "/token" else (status, body)), headers

    def call(self, message):
        if message.get("params", {}).get("name") == "remember":
            self.respond(403, WWW_Authenticate='Bearer error="insufficient_scope", scope="admin"')
        else:
            super().call(message)


class Upstream(ProtectedUpstream):
    """Ignores `resource`, as many servers do. `errors` has a status and a body by path."""

    def __init__(self, **options):
        super().__init__(**options)
        self.RequestHandlerClass, self.errors, self.shape = (
            Handler,
            {},
            lambda tokens: (200, tokens),
        )
        self.moved = {}  # the target of a redirect, by path
        self.error_headers = {}
        self.token_len = 0  # to which tokens are padded
        self.socket.listen(64)

    def new_secret(self, kind):
        secret = super().new_secret(kind)
        return secret.ljust(self.token_len, "x") if kind in ("access", "refresh") else secret

    def complete_response(self, response, grant, form):
        return response

    def last(self, path):
        return [parameters for requested, parameters in self.requests if requested == path][-1]


class Site:
    """One test's upstream in the shared cluster."""

    def __init__(self, lab, name, upstream):
        self.lab, self.name, self.upstream, self.links = lab, name, upstream, {}
        lab.sites.append(upstream.issuer)

    def configure(self, *others, **oauth):
        """Replace the servers file with this upstream, and with other sites that share its entry."""

        def changes(node):
            return len(
                node.log.grep(f"{self.name}: (each user must connect|configuration changed)")
            )

        before = {node: changes(node) for node in self.lab.nodes}
        entry = {"url": self.upstream.url, "state": "session", "oauth": oauth}
        rewrite(self.lab, **{site.name: entry for site in (self, *others)})
        wait_until(
            lambda: all(changes(node) > n for node, n in before.items()), 30, "the entry is loaded"
        )

    def preregister(self, secret="first-secret", **oauth):
        self.upstream.add_client(
            "app", secret, f"{self.lab.public_url}/connect/callback/{self.name}"
        )
        self.configure(issuer=self.upstream.issuer, clientId="app", clientSecret=secret, **oauth)

    def open_link(self, browser=None):
        browser = browser or self.lab.browser
        if browser not in self.links:
            self.links[browser] = re.search(
                rf'href="([^"]*/connect\?upstream={self.name}&[^"]*)"',
                browser.open("/account").body,
            )[1]
        return browser.open(html.unescape(self.links[browser]))

    def call(self, tool="whoami", node=0):
        user = team.User(self.lab.nodes[node], "alice", key=self.lab.key).initialize()
        return json.dumps(user.request("tools/call", name=f"{self.name}_{tool}"))

    def wait_answer(self, text='"text": "alice"'):
        wait_until(lambda: text in self.call(), 30, text)

    def connect(self):
        page = self.open_link()
        assert "is connected" in page.text, page
        self.wait_answer()

    def refresh(self):
        self.upstream.expire_access_tokens()
        self.wait_answer()

    def report(self, command="upstreams"):
        return " ".join(self.lab.nodes[0].run("erlmcp-admin", command).stdout.split())


@pytest.fixture(name="lab", scope="module")
def lab_fixture():
    with ProtectedUpstream() as first, SignInCluster(
        3, provider=False, first={"url": first.url}
    ) as lab:
        lab.serve("first")
        lab.key = team.create_key(lab.nodes[0], "alice")
        lab.browser = lab.sign_in("alice", key=lab.key)
        yield lab


@pytest.fixture(name="site")
def site_fixture(lab):
    with Upstream() as upstream:
        yield Site(lab, f"up{len(lab.sites)}", upstream)


def test_harmless_deviations(site):
    """a final slash, undeclared PKCE, status 201 and nested tokens need no setting"""
    site.upstream.resource_metadata["authorization_servers"] = [site.upstream.issuer + "/"]
    del site.upstream.metadata["code_challenge_methods_supported"]
    site.upstream.shape = lambda tokens: (201, {"ok": True, "authed_user": tokens})
    site.configure()
    site.connect()
    site.refresh()


def test_redirected_metadata(site):
    """metadata may redirect within its origin, but not in a loop or to another origin"""
    upstream, server_path = site.upstream, "/.well-known/oauth-authorization-server"
    upstream.moved = {path: path + "/" for path in upstream.documents}
    upstream.documents = {path + "/": document for path, document in upstream.documents.items()}
    site.configure()
    site.connect()
    with Upstream() as other:
        for target in (server_path, other.issuer + server_path):
            upstream.moved[server_path] = target
            assert "HTTP 307" in site.open_link().text
        assert not other.requests


def test_mismatch_gives_the_line_that_fixes_it(site):
    """upstreams and doctor show both issuers before anyone tries, and the suggested line works"""
    upstream = site.upstream
    upstream.resource_metadata["authorization_servers"] = [upstream.issuer + "/app"]
    upstream.documents["/.well-known/oauth-authorization-server/app"] = upstream.metadata
    site.configure()
    wait_until(
        lambda: site.report().count(f"names another issuer, {upstream.issuer}.") == 3,
        30,
        "each node reports it",
    )
    site.configure(
        **json.loads("{%s}" % re.search(r'set ("issuer": "\S+")', site.report("doctor"))[1])
    )
    site.connect()
    wait_until(lambda: "OAuth:" not in site.report(), 30, "the report is clean")


def test_operator_overrides_discovery_and_parameters(site):
    """a firewall's status is reported, named endpoints need no metadata, and parameters can be added and omitted"""
    upstream = site.upstream
    upstream.errors = {path: (403, None) for path in upstream.documents}
    site.configure(parms={})
    assert "HTTP 403" in site.open_link().text
    assert site.lab.nodes[0].log.grep('unknown key "parms" in "oauth"; did you mean "params"')
    site.preregister(
        authorizationUrl=upstream.issuer + "/authorize",
        tokenUrl=upstream.issuer + "/token",
        resource=False,
        params={"access_type": "offline"},
        tokenParams={"tenant": "t"},
    )
    site.connect()
    site.refresh()
    assert (upstream.last("/authorize")["access_type"], upstream.last("/token")["tenant"]) == (
        "offline",
        "t",
    )
    assert not any("resource" in parameters for _, parameters in upstream.requests)


@pytest.mark.parametrize(
    "member", ["authorization_servers", "authorization_endpoint", "token_endpoint"]
)
def test_upstream_cannot_choose_another_host(site, member):
    """an upstream obtains nothing from another upstream's authorization server"""
    with Upstream(host="127.0.0.2") as site.upstream, Upstream() as honest:
        site.lab.sites += [site.upstream.issuer, honest.issuer]
        site.configure()
        site.connect()
        if member == "authorization_servers":
            site.upstream.resource_metadata[member] = [honest.issuer]
        else:
            site.upstream.metadata[member] = honest.metadata[member]
        assert "another host" in site.open_link().text
        site.refresh()
        assert not honest.requests


def test_scope_is_a_ceiling(site):
    """a challenge cannot add to the configured scope"""
    site.preregister(scope="read")
    site.connect()
    page = site.lab.browser.open(re.search(LINK + r'([^\s"]+)', site.call("remember"))[1])
    assert 'asks for the scopes "admin"' in page.text
    assert [grant["scope"] for grant in site.upstream.grants] == ["read"]


def test_rotated_secret(site):
    """a rotated secret is an outage that operators see, and ends when the entry has the new one"""
    site.preregister()
    site.connect()
    site.upstream.clients["app"]["client_secret"] = "second-secret"
    site.upstream.expire_access_tokens()
    site.wait_answer(OUTAGE)
    wait_until(lambda: "HTTP 400: invalid_client" in site.report(), 30, "operators see the error")
    site.preregister("second-secret")
    site.wait_answer()


@pytest.mark.parametrize(
    "first_secret", ["first+secret/=", "first-secret"], ids=["code", "refresh"]
)
def test_undecoded_secret(site, first_secret):
    """the request that first meets a server that does not decode Basic credentials finds out, and the connection remembers"""
    site.upstream.decodes = False
    site.upstream.metadata["token_endpoint_auth_methods_supported"] = ["client_secret_basic"]
    site.preregister(first_secret)
    site.connect()
    site.preregister("second+secret/=")
    site.refresh()
    site.upstream.requests.clear()
    site.refresh()
    sent = {form["client_secret"] for path, form in site.upstream.requests if path == "/token"}
    assert sent == {"second+secret/="}


def test_revoked_token_with_undecoded_secret(site):
    """a connection that never learns the encoding still gets a login link, and is revoked with both encodings"""
    site.upstream.decodes = False
    site.upstream.metadata["token_endpoint_auth_methods_supported"] = ["client_secret_basic"]
    site.preregister()
    site.connect()
    site.preregister("second+secret/=")
    site.upstream.revoke_user("alice")
    site.wait_answer(LINK)
    revoked = threading.Event()

    def revoke(form):
        if form["client_secret"] != "second+secret/=":
            raise Rejected("invalid_client")
        revoked.set()
        return {}

    site.upstream.revoke = revoke
    site.lab.nodes[0].run("erlmcp-admin", "connections", "revoke", site.name, timeout=120)
    wait_until(revoked.is_set, 60, "the server accepts the revocation")


def test_errors_that_are_not_about_the_user(site):
    """they keep the connection, and the log has their description without the token"""
    site.preregister()
    site.connect()
    for status, error, answer in (
        (401, "access_denied", OUTAGE),
        (429, "invalid_grant", OUTAGE),
        (400, "invalid_request", LINK),
    ):
        token = site.upstream.grants[0]["refresh_token"]
        site.upstream.errors["/token"] = status, {
            "error": error,
            "error_description": f"token {token} is odd",
        }
        site.upstream.expire_access_tokens()
        assert answer in site.call()
        pattern = rf"HTTP {status}: {error} \(token \*+ is odd\)"
        wait_until(
            lambda pattern=pattern: any(node.log.grep(pattern) for node in site.lab.nodes),
            30,
            pattern,
        )
        site.upstream.errors.clear()
        site.wait_answer()


def test_slow_provider(site):
    """a response that outlasts the claim and the calls is still stored, and no node sends the old token meanwhile"""
    site.configure()
    site.connect()
    released = threading.Event()
    site.upstream.on_token = lambda form: released.wait(60)
    site.upstream.expire_access_tokens()
    with concurrent.futures.ThreadPoolExecutor(3) as pool, contextlib.ExitStack() as stack:
        stack.callback(released.set)
        assert not any(
            LINK in answer for answer in pool.map(lambda node: site.call(node=node), range(3))
        )
    site.wait_answer()
    assert site.upstream.counts["refresh_token"] == 1


def test_one_public_client(site):
    """people who connect at once cause at most one registration per node, and later ones none"""
    site.configure()
    browsers = [site.lab.sign_in(f"user{i}") for i in range(12)]
    with concurrent.futures.ThreadPoolExecutor(9) as pool:
        pages = list(pool.map(site.open_link, browsers[:9]))
    registered = site.upstream.counts["register"]
    assert all(
        "is connected" in page.text
        for page in pages + [site.open_link(browser) for browser in browsers[9:]]
    )
    assert site.upstream.counts["register"] == registered <= 3
    assert site.upstream.last("/register")["token_endpoint_auth_method"] == "none"


def test_forgotten_client_is_replaced(site):
    """a refresh or a user's second attempt finds out that the server has lost the registration"""
    site.configure()
    site.connect()
    site.upstream.clients.clear()
    site.upstream.expire_access_tokens()
    site.wait_answer(LINK)
    site.connect()
    site.upstream.clients.clear()
    site.open_link()
    site.connect()
    assert site.upstream.counts["register"] == 3


def test_expiring_client_is_renewed(site):
    """where clients must have a secret, another is registered before it expires, and earlier connections keep theirs"""
    upstream, register = site.upstream, site.upstream.register
    upstream.metadata["token_endpoint_auth_methods_supported"] = ["client_secret_basic"]
    upstream.register = lambda request: {
        **register(request),
        "client_secret_expires_at": int(time.time()) + 4,
    }
    site.configure()
    site.connect()
    bob = site.lab.sign_in("bob")
    wait_until(
        lambda: site.open_link(bob) and upstream.counts["register"] > 1, 30, "the client is renewed"
    )
    site.refresh()
    assert {
        form["client_id"]
        for _, form in upstream.requests
        if "refresh_token" in form
        and upstream.refresh_tokens[form["refresh_token"]]["user"] == "alice"
    } == {"client-0"}


def test_team_at_the_official_router(lab):
    """30 people connect at the SDK's router, which allows 20 registrations an hour, and its limit on refreshes disconnects nobody"""
    with AuthRouter() as router:
        site = Site(lab, "router", router)
        site.configure()
        users = [team.User(lab.nodes[i % 3], f"colleague{i}") for i in range(30)]
        for user in users:
            browser = lab.sign_in(user.name, key=user.key)
            page = browser.submit(site.open_link(browser), "Log in", login=user.name)
            assert "is connected" in page.text, page
            user.initialize()
            wait_until(
                lambda user=user: "router_whoami" in str(user.request("tools/list")),
                30,
                "the tools are listed",
            )
            assert user.call("router_whoami") == user.name
        assert router.expire_access_tokens() == {"clients": 1, "refreshes": 0}
        answers = {
            user.name: str(user.request("tools/call", name="router_whoami")) for user in users
        }
        delayed = [answer for name, answer in answers.items() if f"'text': '{name}'" not in answer]
        assert len(delayed) == 10 and all(
            OUTAGE in answer for answer in delayed
        ), delayed  # it allows 50 token requests


def test_false_codes_leave_the_rate_limit_to_others(site):
    """one user's false codes and abandoned attempts cause only a few token requests"""
    site.configure()
    bob, authorize = site.lab.sign_in("bob"), site.upstream.authorize
    site.upstream.authorize = lambda query, user: authorize(query, user).replace(
        "code=", "code=false"
    )
    assert [site.open_link(bob).status for _ in range(40)][-1] == 429
    assert site.upstream.counts["authorization_code"] <= 18
    site.upstream.authorize = authorize
    site.connect()


DEAD_TOKEN = 403, {"error": "unauthorized_client", "error_description": "refresh_token is invalid"}


@pytest.mark.parametrize("client", ["registered", "configured"])
def test_dead_token_blamed_on_the_client(site, client):
    """as at Atlassian: the user is asked to connect again, and the shared client stays"""
    if client == "configured":
        site.preregister()
    else:
        site.configure()
    site.connect()
    site.upstream.errors["/token"] = DEAD_TOKEN
    site.upstream.expire_access_tokens()
    assert LINK in site.call()
    site.upstream.errors.clear()
    site.connect()
    assert site.upstream.counts["register"] == (client == "registered")


def test_revocation_spares_other_connections(site):
    """a token that shares its application with another connection is revoked together with that"""
    provider, lab = site.upstream, site.lab
    mail, drive = site, Site(lab, site.name + "drive", provider)
    callbacks = [f"{lab.public_url}/connect/callback/{each.name}" for each in (mail, drive)]
    provider.add_client("app", "first-secret", *callbacks)
    provider.revoke = lambda form: provider.revoke_user("alice") or {}  # as at Google
    mail.configure(drive, issuer=provider.issuer, clientId="app", clientSecret="first-secret")
    mail.connect()
    drive.connect()

    lab.browser.submit(lab.browser.open("/account"), "Disconnect", having=mail.name)
    wait_until(
        lambda: all(node.log.grep(f"connection to {mail.name} waits") for node in lab.nodes),
        30,
        "every node holds the revocation back",
    )
    assert LINK in mail.call()
    assert '"text": "alice"' in drive.call()

    lab.browser.submit(lab.browser.open("/account"), "Disconnect", having=drive.name)
    wait_until(
        lambda: len({form["token"] for path, form in provider.requests if path == "/revoke"}) == 2,
        30,
        "both tokens are revoked",
    )


def test_provider_asks_to_wait(site):
    """a call waits out a short Retry-After, and reports a long one without asking again"""

    def token_requests():
        return sum(path == "/token" for path, _ in upstream.requests)

    upstream = site.upstream
    site.configure()
    site.connect()
    upstream.errors["/token"], upstream.error_headers = (429, {}), {"Retry-After": "2"}
    upstream.on_token = lambda form: upstream.errors.clear()
    upstream.expire_access_tokens()
    assert '"text": "alice"' in site.call()

    upstream.errors["/token"], upstream.error_headers = (429, {}), {"Retry-After": "600"}
    upstream.expire_access_tokens()
    before = token_requests()
    wait_until(lambda: re.search(r"retry in 59[0-7] s", site.call()), 30, "the delay counts down")
    assert token_requests() == before + 1


def test_long_tokens(site):
    """tokens of 8 kB work, and the error for longer ones names the limit"""
    site.configure()
    site.upstream.token_len = 8192
    site.connect()
    site.refresh()
    site.refresh()
    site.upstream.shape = lambda tokens: (200, {**tokens, "refresh_token": "x" * 16385})
    assert "a token of more than 16 KiB" in site.open_link().text


def test_long_challenge(site):
    """the scopes in a challenge of several kilobytes are requested"""
    scope = " ".join(f"https://notes.example/scopes/{number}" for number in range(100))
    site.upstream.challenge += f', scope="{scope}"'
    site.configure()
    wait_until(
        lambda: "is connected" in site.open_link().text
        and site.upstream.last("/authorize")["scope"] == scope,
        30,
        "the challenge's scopes are requested",
    )
