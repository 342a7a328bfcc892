"""The recipes of doc/guides/connected-accounts.md, as written, in a network namespace that has only loopback."""

import contextlib
import html
import http.client
import json
import re
import urllib.parse

import pytest

import certificates
import fabric
import guides
import team
from hosted_vendors import HEADINGS
from http_upstream import Proxy
from lab import WAIT_TIMEOUT_S, wait_until
from sign_in_cluster import SignInCluster

PAGE = "guides/connected-accounts.md"


def approve(url, proxy, authority):
    """Open a vendor's authorization URL, and return where it redirects."""
    parts = urllib.parse.urlsplit(url)
    with contextlib.closing(
        http.client.HTTPSConnection(
            proxy.url.removeprefix("http://"),
            timeout=WAIT_TIMEOUT_S,
            context=authority.client_context(),
        )
    ) as connection:
        connection.set_tunnel(parts.hostname)
        connection.request("GET", f"{parts.path}?{parts.query}")
        response = connection.getresponse()
        assert response.status == 302, (url, response.read())
        return response.headers["Location"]


def test_every_recipe_has_an_imitation():
    """the page has no untested entry"""
    assert len(guides.blocks(PAGE, "json")) == len(set(HEADINGS.values()))


@pytest.mark.parametrize("imitation", HEADINGS)
def test_recipe(imitation, tmp_path):
    """a user connects, their first call succeeds, tokens are refreshed, and a revoked login yields a new link"""
    if reason := fabric.why_no_namespaces():
        pytest.skip(f"network namespaces are not available: {reason}")
    section = guides.section(PAGE).split(f"\n### {HEADINGS[imitation]}\n")[1].split("\n#")[0]
    (recipe,) = re.findall(r"```json\n(.*?)```", section, re.DOTALL)
    (name,) = servers = json.loads(recipe)
    authority = certificates.Authority(str(tmp_path))
    with fabric.private_loopback(), imitation(authority) as vendor, Proxy() as proxy, SignInCluster(
        provider=False, public_url="https://mcp.example.com", **servers
    ) as lab:
        vendor.add_client("CLIENT_ID", "app-secret", f"{lab.public_url}/connect/callback/{name}")
        del lab.settings["ERLMCP_FETCH_ALLOWED_NETWORKS"]
        lab.settings.update(
            HTTPS_PROXY=proxy.url,
            ERLMCP_FETCH_PROXY=proxy.url,
            SSL_CERT_FILE=authority.ca_file,
        )
        (node,) = lab.serve().nodes
        for secret in re.findall(r"\$\{secret:(\w+)", recipe):
            done = node.shell("sh", "-c", f"echo app-secret | erlmcp-admin secret set {secret}")
            assert done.returncode == 0, done
        lab.wait_listed(name)
        user = team.User(node, "alice")
        browser = lab.sign_in("alice", key=user.key)
        link = re.search(r'href="([^"]*/connect\?[^"]*)"', browser.open("/account").body)[1]
        page = browser.open(html.unescape(link), follow=False)
        assert page.location, page
        page = browser.open(approve(page.location, proxy, authority))
        assert "is connected" in page.text, page
        user.initialize()
        wait_until(
            lambda: f"{name}_whoami" in str(user.request("tools/list")),
            WAIT_TIMEOUT_S,
            "the tools are listed",
        )
        for refreshes in range(3):
            assert user.call(f"{name}_whoami", owner="team") == "alice"
            assert vendor.counts["refresh_token"] == refreshes
            vendor.expire_access_tokens()
        assert "OAuth:" not in node.admin("upstreams").text and not node.log.grep("unknown key")
        vendor.revoke_user("alice")
        assert "then retry: " in user.call(f"{name}_whoami", owner="team")
