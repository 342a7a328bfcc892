"""A cluster with sign-in turned on.

    with ProtectedUpstream() as notes, SignInCluster(3, notes={"url": notes.url}) as lab:
        browser = lab.serve().sign_in("alice")       # a CookieBrowser; the user is alice@example.com
        page = browser.open("/account")

lab.provider is an oauth_servers.OpenIdProvider. With provider=False, users sign in with API keys.
"""

import contextlib
import os
import re
import secrets
import urllib.parse

import team
from cookie_browser import CookieBrowser
from gateway import Gateway
from lab import WAIT_TIMEOUT_S, wait_until
from mcp import PORT
from oauth_servers import OpenIdProvider, base64url

CLIENT_ID, CLIENT_SECRET = "erlmcp", "secret-of-the-gateway"


def write_private(path, text):
    """Replace a file by renaming, and return its path."""
    with open(
        os.open(path + ".new", os.O_WRONLY | os.O_CREAT, 0o600), "w", encoding="utf-8"
    ) as file:
        file.write(text)
    os.replace(path + ".new", path)
    return path


def new_key_line():
    return base64url(secrets.token_bytes(32)) + "\n"


class SignInCluster(Gateway):
    """Nothing listens at public_url by default: a CookieBrowser sends its requests to the nodes.

    Browsers follow redirects to `sites`: the provider and the hosts of the HTTP upstreams.
    """

    def __init__(
        self, n_nodes=1, /, provider=True, public_url=f"http://localhost:{PORT}", **servers
    ):
        super().__init__(n_nodes, **servers)
        self.public_url = public_url
        self.sites = [
            "{0.scheme}://{0.netloc}".format(urllib.parse.urlsplit(server["url"]))
            for server in servers.values()
            if "url" in server
        ]
        self.key_file = write_private(os.path.join(self.directory, "secrets.key"), new_key_line())
        self.settings.update(
            team.SETTINGS,
            ERLMCP_ACCOUNT_URL=public_url,
            ERLMCP_SECRETS_KEY_FILE=self.key_file,
            ERLMCP_FETCH_ALLOWED_NETWORKS="127.0.0.0/8",
        )
        self.resources = contextlib.ExitStack()
        self.provider = self.resources.enter_context(OpenIdProvider()) if provider else None
        if provider:
            self.provider.add_client(CLIENT_ID, CLIENT_SECRET, public_url + "/sign-in/callback")
            self.use_provider(self.provider.issuer)

    def use_provider(self, issuer):
        self.sites.append(issuer)
        self.settings.update(
            ERLMCP_OIDC_ISSUER=issuer,
            ERLMCP_OIDC_CLIENT_ID=CLIENT_ID,
            ERLMCP_OIDC_CLIENT_SECRET=CLIENT_SECRET,
            ERLMCP_OIDC_ALLOW="domain:example.com",
        )

    def wait_logins_known(self, count):
        """Wait until every node knows of that many upstreams that they need a login."""
        # If a revision is adopted at the same moment, its reload makes the change and logs that.
        pattern = r'MCP server (\S+): (?:each user must connect|"state" changed)'
        wait_until(
            lambda: all(
                len(set(re.findall(pattern, node.log.text()))) >= count for node in self.nodes
            ),
            WAIT_TIMEOUT_S,
            "every node knows which upstreams need a login",
        )

    def sign_in(self, user="alice", key=None):
        """Return a new browser that is signed in. Without a provider, it uses `key` or a new API key."""
        browser = CookieBrowser(self, user)
        page = browser.open("/sign-in")
        if not self.provider:
            page = browser.submit(
                page, "Sign in", key=key or team.create_key(browser.next_node(), user)
            )
        assert browser.cookies and page.url.endswith("/account"), page
        return browser

    def close(self):
        super().close()
        self.resources.close()
