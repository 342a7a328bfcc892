"""Reloads, Back, double clicks, second tabs and failing providers, in Chromium behind the supplied HAProxy.

All cases share one cluster and one browser. See test_account_browser.py for screenshots.
"""

import contextlib
import html
import http.client
import json
import re
import ssl
import threading
import urllib.parse

import pytest

import balancers
import fabric
import team
from audit import Audited
from browser import Browser
from browser_input import click, other_tab, paste, reload_until, save_screenshot
from gateway import rewrite
from lab import WAIT_TIMEOUT_S, server_path, wait_until
from login_client import REDIRECT, VERIFIER, Client
from mcp import PORT
from oauth_servers import OAuthHandler, ProtectedUpstream, pkce_challenge, with_query
from sign_in_cluster import SignInCluster

URL = f"https://localhost:{balancers.BALANCER_PORT}"
JIRA = {
    "command": "python3",
    "args": [server_path("fragile_server.py")],
    "state": "user",
    "env": {"TOKEN": "${user:secret}"},
}

pytestmark = pytest.mark.needs("third-party program")


class ProviderHandler(OAuthHandler):
    """If the server `asks`, its page has a link that approves. If it `fails`, tokens get status 500."""

    def route(self, path, parameters):
        if path == "/authorize" and self.server.asks and "approved" not in parameters:
            link = html.escape(self.path + "&approved=1")
            page = f'<!doctype html><link rel="icon" href="data:,"><a href="{link}">Continue</a>'
            return 200, page.encode(), {"Content-Type": "text/html"}
        if path == "/token" and parameters.get("code") != "erlmcp-health-check":
            self.server.sender_port = self.client_address[1]
        if path == "/token" and self.server.fails:
            return 500, None, {}
        return super().route(path, parameters)


class Site(Audited, SignInCluster):
    def sign_in_with(self, provider):
        """Restart the nodes, if necessary, so that users sign in at the provider or with keys."""
        if provider == ("ERLMCP_OIDC_ISSUER" in self.settings):
            return
        for node in self.nodes:
            node.stop()
        if provider:
            self.use_provider(self.provider.issuer)
        else:
            self.settings = {k: v for k, v in self.settings.items() if "_OIDC_" not in k}
        self.restart(*self.nodes)

    def restart(self, *nodes):
        for node in nodes:
            node.start()
        self.wait_ready()
        wait_until(lambda: send("GET", "/readyz")[0] == 200, WAIT_TIMEOUT_S, "HAProxy serves")


@pytest.fixture(name="site", scope="module")
def site_fixture():
    if reason := fabric.why_no_namespaces():
        pytest.skip(f"network namespaces are not available: {reason}")
    with contextlib.ExitStack() as stack:
        stack.enter_context(fabric.private_loopback())
        notes, wiki = (stack.enter_context(ProtectedUpstream()) for _ in range(2))
        entries = {"notes": {"url": notes.url}, "wiki": {"url": wiki.url}, "jira": JIRA}
        site = stack.enter_context(Site(3, public_url=URL, **entries))
        site.notes, site.wiki, site.entries = notes, wiki, entries
        for server in notes, wiki, site.provider:
            server.RequestHandlerClass, server.asks, server.fails = ProviderHandler, False, False
        site.enable_audit().serve("notes", "wiki")
        site.wait_logins_known(2)
        stack.enter_context(balancers.balanced(site, "haproxy-tls", edit=balancers.patient))
        site.browser = Browser(site.nodes[0], acceptInsecureCerts=True)
        stack.callback(site.browser.close)
        site.browser.size(900, 700)
        yield site


def prepare(site, request, provider):
    """Return the browser, without cookies. Each case has a user of its own, site.user."""
    site.sign_in_with(provider)
    site.user = re.sub(r"\W+", "-", request.node.name.removeprefix("test_")).strip("-")[:40]
    for server in site.notes, site.wiki, site.provider:
        server.asks = server.fails = False
        server.user = site.user
    site.browser.devtools("Network.clearBrowserCookies")
    return site.browser


@pytest.fixture(name="browser")
def browser_fixture(site, request):
    return prepare(site, request, provider=True)


@pytest.fixture(name="key_browser")
def key_browser_fixture(site, request):
    return prepare(site, request, provider=False)


def send(method, url, body=None, **headers):
    """Send a request to HAProxy, and return the status and the body."""
    context = ssl.create_default_context()
    context.check_hostname, context.verify_mode = False, ssl.CERT_NONE
    connection = http.client.HTTPSConnection(
        "127.0.0.1", balancers.BALANCER_PORT, timeout=WAIT_TIMEOUT_S, context=context
    )
    with contextlib.closing(connection):
        headers["Content-Type"] = "application/x-www-form-urlencoded"
        connection.request(method, url.removeprefix(URL), body, headers)
        response = connection.getresponse()
        return response.status, response.read().decode()


def send_unseen(browser, method, url, body=None):
    """Send the first of two clicks: it runs, but the browser ignores its response and cookies."""
    cookies = browser.devtools("Network.getCookies", urls=[URL])["cookies"]
    header = "; ".join(f"{cookie['name']}={cookie['value']}" for cookie in cookies)
    assert send(method, url, body, Cookie=header)[0] == 303


def double_click(browser, selector):
    url, body = browser.run(
        """const button = document.querySelector(arguments[0]);
        button.closest("details")?.setAttribute("open", "");
        const fields = new URLSearchParams(new FormData(button.form, button));
        return [new URL(button.form.getAttribute("action"), location).href, fields.toString()];""",
        selector,
    )
    send_unseen(browser, "POST", url, body)
    click(browser, selector)


def fill(browser, selector, text):
    click(browser, selector)
    browser.devtools("Input.insertText", text=text)


def go(browser, where):
    browser.request("POST", f"{browser.session}/{where}")


def check_result(site, name, text, selector="main"):
    """The page has this text, is no response to a form or a callback, and survives a reload."""
    browser = site.browser
    browser.await_text(text, selector)
    assert re.fullmatch(rf"{URL}/account(\?result=\w+)?", browser.run("return location.href"))
    before = browser.text("h1"), browser.text("[role]")
    go(browser, "refresh")
    assert text in browser.text(selector)
    assert (browser.text("h1"), browser.text("[role]")) == before
    save_screenshot(browser, "result-" + name)


def open_account(site):
    site.browser.open(URL + "/account")
    site.browser.await_text(f"Signed in as {site.user}")


def enter_key(browser, key):
    browser.open(URL + "/account")
    click(browser, "[name=key]")
    paste(browser, key)


def connect(browser, name):
    click(browser, f"[aria-label='Connect {name}']")


def revocation_of(key):
    return f"form:has([value='{key.split('_')[1]}']) .danger"


def last_callback(server):
    """Return the URL to which a provider would send the browser for its latest request."""
    query = [parameters for path, parameters in server.requests if path == "/authorize"][-1]
    return server.authorize(query, None)


def redemptions(server, since):
    return [
        parameters
        for path, parameters in server.requests[since:]
        if path == "/token" and parameters.get("code") != "erlmcp-health-check"
    ]


# --- With a provider ---


def test_back_to_the_provider(site, browser):
    site.provider.asks = True
    browser.open(URL + "/account")
    click(browser, "a")
    browser.await_text("Signed in as")
    go(browser, "back")
    click(browser, "a")
    check_result(site, "back", f"Signed in as {site.user}")


def test_signing_out_holds(site, browser):
    """neither Back, a reload, an abandoned sign-in nor another site's link signs the user in again"""
    site.provider.asks = True
    browser.open(URL + "/account")
    abandoned = last_callback(site.provider)
    site.provider.asks = False
    open_account(site)
    double_click(browser, "[action$=sign-out] button")
    check_result(site, "signed-out", "You are signed out")
    signed_out = browser.run("return location.href")
    go(browser, "back")
    assert "You are signed out" in browser.text()
    go(browser, "refresh")
    assert "You are signed out" in browser.text()
    browser.open(abandoned)
    assert "You are not signed in" in browser.text()
    browser.open(site.provider.issuer + "/jwks")
    browser.run("location = arguments[0]", URL + "/sign-in")
    browser.await_text("You are signed out")
    click(browser, "main a")
    browser.await_text("Signed in as")
    browser.open(signed_out)
    assert "Signed in as" in browser.text()
    assert "signed out" not in browser.text()


def test_two_connections(site, browser):
    """two tabs connect at once, and a repeated callback says the same without asking the provider"""
    site.notes.asks = site.wiki.asks = True
    open_account(site)
    connect(browser, "notes")
    browser.await_text("Continue")
    with other_tab(browser, URL + "/account"):
        connect(browser, "wiki")
        browser.await_text("Continue")
        wiki_callback = last_callback(site.wiki)
    click(browser, "a")
    check_result(site, "connected", "notes is connected")
    browser.open(wiki_callback)
    check_result(site, "connected-second", "wiki is connected")
    assert browser.text("#accounts").count(" through ") == 2
    since = len(site.wiki.requests)
    browser.open(wiki_callback)
    assert "wiki is connected" in browser.text(".notice")
    assert redemptions(site.wiki, since) == []


def test_results_follow_the_state(site, browser):
    """a result disappears once it is false, and no URL brings one up"""
    open_account(site)
    link = browser.run("return document.querySelector(`[aria-label='Connect notes']`).href")
    connect(browser, "notes")
    browser.await_text("notes is connected")
    connected = browser.run("return location.href")
    elsewhere = site.sign_in(site.user)
    elsewhere.submit(elsewhere.open("/account"), "Disconnect")
    go(browser, "refresh")
    assert browser.text("[role]") == ""
    connect(browser, "notes")
    browser.await_text("notes is connected")
    for url in connected, elsewhere.history[-1].url, URL + "/account?result=Call+555":
        browser.open(url)
        assert browser.text("[role]") == ""
    browser.open(URL + "/connect/callback/notes?error=call_555&state=x")
    assert "notes is connected" in browser.text("[role]")
    assert "This link changed nothing" in browser.text("[role]")
    assert "no pending attempt" in site.nodes[0].admin("calls", "--outcome", "invalid").stdout
    site.notes.asks = True
    browser.open(link)
    browser.await_text("Continue")
    browser.open(URL + "/connect/callback/notes?code=x&state=x")
    assert "does not belong to this browser's latest attempt" in browser.text("[role]")


@pytest.mark.parametrize("fault", ["500", "hang"])
@pytest.mark.parametrize("flow", ["sign-in", "connect"])
def test_failing_provider(site, browser, monkeypatch, flow, fault):
    """the provider gets the code once, and the user gets the cause"""
    server, released = site.provider if flow == "sign-in" else site.notes, threading.Event()
    if flow == "connect":
        open_account(site)
    since = len(server.requests)
    server.fails = fault == "500"
    if fault == "hang":
        monkeypatch.setattr(server, "on_token", lambda form: released.wait(WAIT_TIMEOUT_S))
    try:
        if flow == "connect":
            connect(browser, "notes")
        else:
            browser.open(URL + "/account")
        cause = {
            ("sign-in", "500"): "the identity provider's token endpoint failed",
            ("sign-in", "hang"): "Signing in failed: the identity provider",
            ("connect", "500"): "redeeming the code failed: HTTP 500",
            ("connect", "hang"): "redeeming the code failed",
        }[flow, fault]
        check_result(site, f"{flow}-{fault}", cause, ".error")
    finally:
        released.set()
    assert "invalid_grant" not in browser.text()
    assert len(redemptions(server, since)) == 1


@pytest.mark.parametrize("flow", ["sign-in", "connect"])
def test_node_dies_with_the_code(site, browser, monkeypatch, flow):
    """HAProxy resends the callback, but the next node withholds the code"""
    server, killed = site.provider if flow == "sign-in" else site.notes, []

    def kill_the_sender(_):
        sender = fabric.run("ss", "-Htnp", f"sport = {server.sender_port}")
        killed.extend(node for node in site.nodes if f"pid={node.process.pid}," in sender)
        killed[0].kill9()

    if flow == "connect":
        open_account(site)
    since = len(server.requests)
    monkeypatch.setattr(server, "on_token", kill_the_sender)
    try:
        if flow == "connect":
            connect(browser, "notes")
        else:
            browser.open(URL + "/account")
        check_result(site, f"{flow}-crash", "a node of the gateway stopped responding", ".error")
    finally:
        site.restart(*killed)
    assert len(redemptions(server, since)) == 1


@pytest.mark.usefixtures("browser")
def test_failing_refresh(site):
    """HAProxy resends a token request after its 503, but the provider is asked once"""
    client = Client(site, site.user).redeem()
    form = {"grant_type": "refresh_token", "refresh_token": client.tokens["refresh_token"]}
    body = urllib.parse.urlencode({**form, "client_id": client.id})
    site.provider.fails, since = True, len(site.provider.requests)
    status, text = send("POST", "/oauth/token", body)
    assert status == 503
    assert json.loads(text)["error"] == "temporarily_unavailable"
    assert len(redemptions(site.provider, since)) == 1
    site.provider.fails = False
    assert send("POST", "/oauth/token", body)[0] == 200


def test_words_for_colleagues(site, browser):
    """a refusal names no setting until asked, and a node's own port leads to the gateway"""
    site.provider.claims[site.user] = {"email": "eve@example.org"}
    browser.open(URL + "/account")
    check_result(site, "not-admitted", "this gateway does not admit your account")
    assert "oidc_allow" not in browser.text()
    click(browser, "summary")
    assert "oidc_allow" in browser.text()
    del site.provider.claims[site.user]
    browser.open(f"http://{site.fabric.address(site.nodes[0].host)}:{PORT}/")
    browser.await_text("This is the address of a single node")
    save_screenshot(browser, "own-port")
    click(browser, ".primary")
    browser.await_text(f"Signed in as {site.user}")


def test_advice_about_connections(site, browser):
    """an outage is no reason to disconnect, and a removed server is not connected"""
    open_account(site)
    connect(browser, "wiki")
    browser.await_text("wiki is connected")
    user = Client(site, site.user).redeem().user(site.nodes[0])
    wait_until(lambda: "wiki_whoami" in str(user.request("tools/list")), 30, "it has tools")
    site.wiki.fails = True
    site.wiki.expire_access_tokens()
    assert "retry later" in str(user.request("tools/call", name="wiki_whoami"))
    reload_until(browser, "retry later", "#failures")
    assert "disconnect" not in browser.text("#failures")
    rewrite(site, notes=site.entries["notes"], jira=JIRA)
    reload_until(browser, "the server was removed", "#accounts")
    assert "Connected 2" not in browser.text("#accounts")
    assert browser.text("[role]") == ""
    save_screenshot(browser, "removed-server")


# --- With API keys ---


def test_every_form_twice(site, key_browser):
    """every form is submitted twice, and every result is reloaded"""
    browser = key_browser
    key, spare = (team.create_key(site.nodes[0], site.user) for _ in range(2))
    client = Client(site, site.user, key=key).redeem()
    browser.open(URL + "/account")
    fill(browser, "[name=key]", key[:-5])
    double_click(browser, "button")
    check_result(site, "truncated-key", "that API key is incomplete")
    click(browser, "main a")
    fill(browser, "[name=key]", key)
    double_click(browser, "button")
    check_result(site, "signed-in", f"Signed in as {site.user}")

    for token, text in (("\u00e9", "The token was not saved"), ("mine", "Your token is saved")):
        fill(browser, "[name=secret]", token)
        double_click(browser, ".entry button")
        check_result(site, "token-" + text.split()[-2], text, "[role]")
    site.notes.asks = True
    connect(browser, "notes")
    browser.await_text("Continue")
    callback = last_callback(site.notes)
    send_unseen(browser, "GET", callback)
    browser.open(callback)
    check_result(site, "connected-twice", " through ", "#accounts")
    assert browser.text(".error") == ""
    for name, button, text in (
        ("deleted", "form:has([value=delete_secret]) .danger", "Your token is deleted"),
        ("disconnected", "form:has([value=disconnect]) .danger", "The account is disconnected"),
        ("client", "#clients .danger", "The client is signed out"),
        ("other-key", revocation_of(spare), "The key is revoked"),
    ):
        double_click(browser, button)
        check_result(site, name, text, ".notice")
    assert client.statuses() == {401}

    for decision, answer in ("deny", "error=access_denied"), ("allow", "code="):
        browser.open(
            with_query(
                URL + "/oauth/authorize",
                response_type="code",
                client_id=client.id,
                redirect_uri=REDIRECT.replace(":9/", f":{site.notes.server_address[1]}/"),
                code_challenge=pkce_challenge(VERIFIER),
                code_challenge_method="S256",
            )
        )
        go(browser, "refresh")
        double_click(browser, f"[value={decision}]")
        wait_until(lambda a=answer: a in browser.request("GET", browser.session + "/url"), 30)

    open_account(site)
    double_click(browser, "[action$=sign-out] button")
    check_result(site, "signed-out-key", "You are signed out")
    enter_key(browser, key)
    browser.await_text("Signed in as")
    double_click(browser, revocation_of(key))
    check_result(site, "own-key", "The key is revoked")
    assert "You are signed out" in browser.text("h1")


def test_keys_and_their_clients(site, key_browser):
    """keys show their creation and use, a client goes with its key, and failures are named"""
    browser = key_browser
    key, lost, unused = (team.create_key(site.nodes[0], site.user) for _ in range(3))
    Client(site, site.user, key=lost).redeem()
    enter_key(browser, key)
    browser.await_text("Signed in 2", "#clients")

    def row(secret):
        return f"#keys .item:has([value='{secret.split('_')[1]}'])"

    reload_until(browser, "Last used around 2", row(lost))
    assert re.search(r"Created 2.* No use recorded yet", browser.text(row(unused)))
    save_screenshot(browser, "keys")
    click(browser, row(lost) + " summary")
    click(browser, revocation_of(lost))
    browser.await_text("No client has signed in", "#clients")

    user = team.User(site.nodes[0], site.user, key)
    assert team.User(site.nodes[0], site.user, lost).post("tools/list").status == 401
    assert user.send("POST", user.hello(), "/mcp/misspelled").status == 404
    go(browser, "refresh")
    assert "an address that does not exist" in browser.text("#failures")
    assert "revoked key, are not listed" in browser.text("#failures")
    user.request("tools/call", name="jria_search", arguments={})
    reload_until(browser, "jria_search", "#failures b")


def test_saving_without_a_quorum(site, key_browser):
    """this case stops the shared cluster"""
    browser = key_browser
    enter_key(browser, team.create_key(site.nodes[0], site.user))
    browser.await_text("Signed in as")
    for node in site.nodes[1:]:
        node.kill9()
    wait_until(lambda: not site.nodes[0].serving(), WAIT_TIMEOUT_S, "the quorum is lost")
    click(browser, "[name=secret]")
    paste(browser, "mine")
    browser.await_text("what you entered was not saved", timeout=WAIT_TIMEOUT_S)
    save_screenshot(browser, "no-quorum")
