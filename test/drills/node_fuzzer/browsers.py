"""Hostile browsers and OAuth clients: sign-in, consent, tokens, the account page and connections."""

import asyncio
import html
import re
import urllib.parse

from login_client import REDIRECT, VERIFIER
from oauth_servers import pkce_challenge

from . import clients
from .authority import CLIENT
from .mutation import between, chance, encode, mutate, pick, unique, usually
from .state import SITE, TLS_SITE, USERS, member
from .wire import PUBLIC_URL, exchange, parse

PAGES = """/ /metrics /health /readyz /page/status /sign-in /sign-out /sign-in/callback?state=a
    /connect?upstream=account /connect/client/account /.well-known/jwks.json
    /.well-known/oauth-authorization-server /.well-known/oauth-protected-resource/mcp/set""".split()
FORM = re.compile(r"(?s)<form([^>]*)>(.*?)</form>")
REFRESH = re.compile(r'http-equiv="refresh" content="0; ?url=(.*?)"')
UNDOING = re.compile("deny|revoke|disconnect|sign-out|remove|delete")
STEPS = 25


def attributes(tag):
    return {name: html.unescape(value) for name, value in re.findall(r'(\w+)="(.*?)"', tag)}


def is_wanted(markup):
    """Rarely undo anything. Never revoke an API key, which clients need for the whole round."""
    return "revoke_key" not in markup and (not UNDOING.search(markup) or chance(0.15))


class Browser:
    def __init__(self, state):
        self.state, self.user = state, pick(*USERS)
        self.cookies = {}
        self.client = {}  # the parameters that identify the OAuth client
        self.url, self.text, self.location = PUBLIC_URL, "", None

    def form(self, fields):
        """Mutate fewer forms than other messages, because a login needs five intact ones."""
        return urllib.parse.urlencode(mutate(fields, self.state.rate / 2), errors="surrogatepass")

    async def open(self, url, body=None, subtype="x-www-form-urlencoded"):
        self.url = urllib.parse.urljoin(self.url, url).partition("#")[0]
        headers = {
            "Cookie": "; ".join(map("=".join, self.cookies.items())),
            "Origin": PUBLIC_URL,
            "Content-Type": "application/" + subtype,
            "Accept": "text/html",
        }
        method, path = "GET" if body is None else "POST", self.url.removeprefix(PUBLIC_URL)
        if chance(0.03):  # as after a double click
            self.state.spawn(exchange, self.state, method, path, headers, body or b"")
        response = await exchange(self.state, method, path, headers, body or b"")
        for field, value in response.fields:
            if field == "set-cookie":
                name, _, self.cookies[name] = value.partition(";")[0].partition("=")
        self.text = response.body.decode(errors="replace")
        refresh = REFRESH.search(self.text)
        self.location = html.unescape(refresh[1]) if refresh else response.headers.get("location")
        if response.status == 200 and path.startswith("/account"):
            self.state.counts["account pages"] += 1
        if response.status in (200, 303) and path.startswith("/connect/callback/"):
            self.state.counts["callbacks for connected accounts"] += 1
            self.state.spawn(clients.use_account, self.state, self.user)
        return response

    async def post(self, url, fields):
        return await self.open(url, self.form(fields).encode())

    async def start_login(self):
        self.client = {"client_id": f"{TLS_SITE}/oauth/client/{between(1, 200)}"}
        if chance(0.7):
            client = {**CLIENT, "token_endpoint_auth_method": usually("none", "client_secret_post")}
            response = await self.open("/oauth/register", encode(client, self.state.rate), "json")
            registered = member(parse(response.body), default={})
            self.client = {
                key: registered[key] for key in ("client_id", "client_secret") if key in registered
            }
        query = {
            "response_type": "code",
            "client_id": self.client.get("client_id"),
            "redirect_uri": REDIRECT,
            "state": "s",
            "resource": PUBLIC_URL + usually("/mcp", "/mcp/set"),
            "code_challenge_method": "S256",
            "code_challenge": pkce_challenge(VERIFIER),
        }
        await self.open("/oauth/authorize?" + self.form(query))

    async def redeem(self, code):
        """Redeem a code and refresh the tokens, sometimes with a grant that is used up."""
        grants = [
            {
                "grant_type": "authorization_code",
                "code": code,
                "code_verifier": VERIFIER,
                "redirect_uri": REDIRECT,
            }
        ]
        for _ in range(between(1, 4)):
            grant = usually(grants[-1], *grants)
            tokens = parse((await self.post("/oauth/token", self.client | grant)).body)
            if not member(tokens, "refresh_token"):
                continue
            self.state.counts["logins" if "code" in grant else "refreshes of logins"] += 1
            self.state.tokens.append(tokens["access_token"])
            grants.append({"grant_type": "refresh_token", "refresh_token": tokens["refresh_token"]})
            if chance(0.1):
                token = tokens[pick("access_token", "refresh_token")]
                await self.post("/oauth/revoke", {**self.client, "token": token})

    async def follow_redirect(self):
        location, self.location = self.location, None
        query = dict(urllib.parse.parse_qsl(location.partition("?")[2]))
        if location.startswith(REDIRECT) and "code" in query:
            await self.redeem(query["code"])
        elif location.startswith(SITE):
            code = f"{self.user}~{query['nonce']}" if "nonce" in query else "~" + unique()
            result = usually({"code": code}, {"error": "access_denied", "error_description": "d"})
            fields = self.form({**result, "state": query.get("state"), "iss": SITE})
            await self.open(f"{query.get('redirect_uri', '/')}?{fields}")
        elif location.startswith(PUBLIC_URL) or "://" not in location:
            await self.open(location)

    async def submit(self, tag, markup):
        buttons = list(filter(is_wanted, re.findall("<button[^>]*>", markup)))
        controls = map(attributes, [*re.findall("<input[^>]*>", markup), pick(*buttons or [""])])
        typed = self.state.keys[self.user]  # it serves as a personal token too
        fields = {
            control["name"]: control.get("value", typed)
            for control in controls
            if "name" in control
        }
        action = attributes(tag).get("action", "")
        if attributes(tag).get("method") == "post":
            await self.post(action, fields)
        else:
            await self.open(f"{action}?{self.form(fields)}")

    async def step(self):
        forms = FORM.findall(self.text)
        if "/oauth/authorize" not in self.url:
            forms = [form for form in forms if is_wanted("".join(form))]
        links = [url for user, url in self.state.links if user == self.user or chance(0.05)]
        links += map(html.unescape, re.findall(r'href="([^"]*connect\?[^"]*)"', self.text))
        if self.location:
            await self.follow_redirect()
        elif forms and chance(0.6 if "/account" in self.url else 0.95):
            await self.submit(*pick(*forms))
        elif links and chance(0.4):
            await self.open(pick(*links))
        elif chance(0.4) and "ERLMCP_OAUTH_ISSUER" not in self.state.lab.settings:
            await self.start_login()
        else:
            await self.open(PUBLIC_URL + pick("/account", "/account", pick(*PAGES)))


async def visit(state, authority):
    if "ERLMCP_OAUTH_ISSUER" in state.lab.settings:
        state.tokens.append(authority.sign(pick(*USERS), aud=PUBLIC_URL + "/mcp", scope="mcp"))
    browser = Browser(state)
    for _ in range(STEPS):
        await browser.step()
        await asyncio.sleep(0.02)
