"""An MCP client that logs in at the authorization server of a SignInCluster."""

import json

from cookie_browser import CookieBrowser
from oauth_servers import pkce_challenge, with_query
from team import User

REDIRECT = "http://127.0.0.1:9/callback"
VERIFIER = "v" * 43


class Client:
    """An MCP client that has received a code. With `key`, its user signs in with that API key."""

    def __init__(self, lab, user, path="/mcp", key=None):
        self.lab, self.browser = lab, CookieBrowser(lab, user)
        self.id = self.browser.request(
            "POST",
            "/oauth/register",
            json.dumps({"redirect_uris": [REDIRECT], "token_endpoint_auth_method": "none"}),
            {"Content-Type": "application/json"},
        ).json()["client_id"]
        page = self.browser.submit(
            self.browser.open(
                with_query(
                    "/oauth/authorize",
                    response_type="code",
                    client_id=self.id,
                    redirect_uri=REDIRECT,
                    resource=lab.public_url + path,
                    code_challenge=pkce_challenge(VERIFIER),
                    code_challenge_method="S256",
                )
            ),
            "Allow",
        )
        self.code = (self.browser.submit(page, "Sign in", key=key) if key else page).query()["code"]
        self.tokens = {}

    def post(self, path, node, **fields):
        return CookieBrowser(self.lab).post(
            path, {"client_id": self.id, **fields}, node or self.browser.next_node()
        )

    def try_redeem(self, node=None, **fields):
        return self.post(
            "/oauth/token",
            node,
            **{
                "grant_type": "authorization_code",
                "code": self.code,
                "code_verifier": VERIFIER,
                "redirect_uri": REDIRECT,
                **fields,
            },
        )

    def try_refresh(self, node=None):
        return self.post(
            "/oauth/token",
            node,
            grant_type="refresh_token",
            refresh_token=self.tokens["refresh_token"],
        )

    def keep(self, response):
        assert response.status == 200 and response.headers["Cache-Control"] == "no-store", response
        self.tokens = response.json()
        return self

    def redeem(self):
        return self.keep(self.try_redeem())

    def refresh(self):
        return self.keep(self.try_refresh())

    def user(self, node, token=None):
        return User(node, "client", token or self.tokens["access_token"])

    def statuses(self, token=None):
        return {
            self.user(node, token).post("tools/list").status
            for node in self.lab.nodes
            if node.running()
        }
