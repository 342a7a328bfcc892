"""erlmcp as the authorization server of MCP clients, from discovery to the authorization code."""

import glob
import http.server
import json
import os
import ssl
import subprocess
import sys
import threading
import time

import pytest

from audit import Audited
from certificates import Authority
from cookie_browser import CookieBrowser
from login_client import Client
from mcp import CLIENTS, NODE, PORT, SUITE
from mcp_client import HEADERS, ClientState
from oauth_servers import pkce_challenge, with_query
from sign_in_cluster import SignInCluster
from team import create_key

ORIGIN = "https://mcp.example.com"
BASE = ORIGIN + "/team"
VERIFIER = "v" * 43
CALLBACK = "http://localhost:4711/callback"
HOSTED = "https://app.example/callback?tenant=1"
CURSOR = "cursor://anysphere.cursor-mcp/oauth/callback"


class Cluster(Audited, SignInCluster):
    pass


class Browser(CookieBrowser):
    """Also plays the proxy, which removes the path prefix."""

    def request(self, method, url, *args, **options):
        url = BASE + url if url.startswith("/") else url
        return super().request(
            method, url.replace(BASE, ORIGIN, 1) if url.startswith(BASE) else url, *args, **options
        )


class Documents(http.server.ThreadingHTTPServer):
    """Serves client ID metadata documents over TLS."""

    class Handler(http.server.BaseHTTPRequestHandler):
        def do_GET(self):
            self.server.fetched.append(self.path)
            status, body = self.server.responses.get(self.path, (404, ""))
            self.send_response(status)
            self.send_header("Location", "/redirected")
            self.send_header("Content-Length", str(len(body)))
            self.end_headers()
            self.wfile.write(body.encode())

    def __init__(self, authority):
        super().__init__(("127.0.0.1", 0), self.Handler)
        context = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
        context.load_cert_chain(*authority.issue("127.0.0.1"))
        self.socket = context.wrap_socket(self.socket, server_side=True)
        self.url = f"https://127.0.0.1:{self.server_port}"
        self.responses, self.fetched = {}, []
        threading.Thread(target=self.serve_forever, args=(0.05,), daemon=True).start()

    def publish(self, path, status=200, **members):
        self.responses[path] = status, json.dumps(
            {
                "client_id": self.url + path,
                "client_name": "Editor",
                "redirect_uris": ["http://localhost/callback"],
                **members,
            }
        )
        return self.url + path


@pytest.fixture(scope="module", name="lab")
def three_nodes():
    with Cluster(3, public_url=BASE) as lab:
        authority = Authority(os.path.join(lab.directory, "ca"))
        clients = os.path.join(lab.directory, "clients.json")
        with open(clients, "w", encoding="utf-8") as file:
            json.dump(
                [
                    {
                        "client_id": "https://offline.example/client",
                        "redirect_uris": ["https://offline.example/cb"],
                    }
                ],
                file,
            )
        with Documents(authority) as lab.documents:
            lab.enable_audit(
                SSL_CERT_FILE=authority.ca_file,
                ERLMCP_ACCOUNT_CLIENT_HOSTS="app.example,127.0.0.?",
                ERLMCP_FETCH_ALLOWED_NETWORKS="127.0.0.1",
                ERLMCP_ACCOUNT_CLIENTS_FILE=clients,
            )
            yield lab.serve()
            lab.documents.shutdown()


def register(lab, *uris, **members):
    return Browser(lab).request(
        "POST",
        "/oauth/register",
        json.dumps({"redirect_uris": uris, **members}),
        {"Content-Type": "application/json"},
    )


def authorization_url(client_id, **parameters):
    return with_query(
        BASE + "/oauth/authorize",
        **{
            "client_id": client_id,
            "response_type": "code",
            "redirect_uri": CALLBACK,
            "state": "a b&c",
            "scope": "offline_access",
            "code_challenge": pkce_challenge(VERIFIER),
            "code_challenge_method": "S256",
            "resource": BASE + "/mcp",
            **parameters,
        },
    )


def new_url(lab, **parameters):
    return authorization_url(register(lab, CALLBACK, HOSTED).json()["client_id"], **parameters)


def initialize(lab, path, token=None):
    hello = json.dumps(ClientState(application="test").hello())
    return Browser(lab).request(
        "POST", path, hello, {**HEADERS, "Authorization": token and "Bearer " + token}
    )


def redeem(lab, client_id, page):
    return (
        Browser(lab)
        .post(
            "/oauth/token",
            {
                "grant_type": "authorization_code",
                "code": page.query()["code"],
                "client_id": client_id,
                "code_verifier": VERIFIER,
                "redirect_uri": CALLBACK,
            },
        )
        .json()["access_token"]
    )


@pytest.mark.parametrize("path", ["/mcp", "/mcp/notes", "/sse"])
def test_challenge_leads_to_the_authorization_server(lab, path):
    browser = Browser(lab)
    challenge = browser.open(path, headers={"Accept": "text/event-stream"})
    url = f"{ORIGIN}/.well-known/oauth-protected-resource/team{path}"
    assert (challenge.status, challenge.headers["WWW-Authenticate"]) == (
        401,
        f'Bearer resource_metadata="{url}"',
    )
    resource = browser.open(url).json()
    assert (resource["resource"], resource["authorization_servers"]) == (BASE + path, [BASE])
    page = browser.open(ORIGIN + "/.well-known/oauth-authorization-server/team")
    assert page.headers["Access-Control-Allow-Origin"] == "*"
    assert {
        "issuer": BASE,
        "authorization_endpoint": BASE + "/oauth/authorize",
        "code_challenge_methods_supported": ["S256"],
        "client_id_metadata_document_supported": True,
    }.items() <= page.json().items()
    assert browser.open(ORIGIN + "/.well-known/oauth-authorization-server/other").status == 404


def test_only_endpoints_without_cookies_allow_other_origins(lab):
    headers = {"Origin": "https://other.example", "Access-Control-Request-Method": "POST"}
    for path in (
        "/oauth/register",
        "/oauth/token",
        "/oauth/revoke",
        "/.well-known/oauth-authorization-server",
    ):
        page = Browser(lab).request("OPTIONS", path, headers=headers)
        assert (
            page.status in (200, 204) and page.headers["Access-Control-Allow-Origin"] == "*"
        ), page
    assert (
        "Access-Control-Allow-Origin"
        not in Browser(lab).open(new_url(lab), headers=headers).headers
    )


def test_login_uses_any_node_and_binds_the_resource(lab):
    for path, status in ("/mcp", 200), ("/mcp/notes", 401):
        client_id = register(lab, "http://localhost:1/callback").json()["client_id"]
        browser, before = Browser(lab), len(lab.provider.requests)
        consent = browser.open(authorization_url(client_id, resource=BASE + path))
        assert BASE + path in consent.text and CALLBACK in consent.text
        assert not [
            request for request in lab.provider.requests[before:] if request[0] == "/authorize"
        ]
        page = browser.submit(consent, "Allow")
        assert page.location.startswith(CALLBACK + "?") and (
            page.query()["state"],
            page.query()["iss"],
        ) == ("a b&c", BASE)
        assert initialize(lab, "/mcp", redeem(lab, client_id, page)).status == status
        assert "Allow access?" in browser.open(new_url(lab)).text  # consent is never remembered


def test_registration_keeps_only_safe_redirects(lab):
    unsafe = [
        "http://app.example/cb",
        "https://evil.example/cb",
        "https://app.example.evil.example/",
        "javascript:alert(1)",
        "https://app.example@evil.example/",
        "https://evil.example\\@app.example/",
        "https://evil.example\\.app.example/",
        "http://localhost.evil.example/",
        "http://localhost:80@evil.example/",
        "https://app.example/cb#x",
        "/cb",
        "https://app%2eexample/",
        "http://localhost/\r\nSet-Cookie: a=b",
        "cursor://other/cb",
        "http://0x7f.1/",
        7,
    ]
    page = register(lab, *unsafe)
    assert (page.status, page.json()["error"]) == (400, "invalid_redirect_uri")
    safe = [CURSOR, HOSTED, "http://[::1]:1/cb", "http://127.0.0.1/callback/suffix"]
    page = register(
        lab,
        unsafe[0],
        *safe,
        token_endpoint_auth_method="client_secret_basic",
        client_name="a" + "é" * 99,
    )
    assert page.status == 201
    assert {
        "redirect_uris": safe,
        "token_endpoint_auth_method": "none",
        "client_name": "a" + "é" * 39,
    }.items() <= page.json().items()
    assert register(lab, *[CALLBACK + "x" * 400] * 3).json()["error"] == "invalid_client_metadata"


@pytest.mark.parametrize(
    "uri",
    [
        CALLBACK + "/",
        CALLBACK + "/../x",
        CALLBACK + "?x",
        "http://127.0.0.1:4711/callback",
        None,
        "http://localhost:1@evil.example/callback",
        "https://app.example:444/callback?tenant=1",
    ],
)
def test_unregistered_redirect_gets_a_page(lab, uri):
    page = Browser(lab).open(new_url(lab, redirect_uri=uri))
    assert (page.status, page.location) == (
        400,
        None,
    ) and "redirect_uri is not registered" in page.text
    lab.wait_record(
        reason="redirect_uri is not registered for this client, or its host is not in account_client_hosts"
    )


@pytest.mark.parametrize(
    "parameters, error",
    [
        ({"code_challenge": None}, "invalid_request"),
        ({"code_challenge_method": "plain"}, "invalid_request"),
        ({"code_challenge": "short"}, "invalid_request"),
        ({"response_type": "token"}, "unsupported_response_type"),
        ({"resource": "https://evil.example/team/mcp"}, "invalid_target"),
        ({"resource": BASE + "mate/mcp"}, "invalid_target"),
        ({"resource": BASE + "/account"}, "invalid_target"),
        ({"resource": ORIGIN}, "invalid_target"),
    ],
)
def test_invalid_request_redirects_only_to_loopback(lab, parameters, error):
    query = Browser(lab).open(new_url(lab, **parameters)).query()
    assert {
        "error": error,
        "state": "a b&c",
        "iss": BASE,
    }.items() <= query.items() and "code" not in query
    page = Browser(lab).open(new_url(lab, redirect_uri=HOSTED, **parameters))
    assert (page.status, page.location) == (400, None)


def test_consent_page_escapes_resists_framing_and_can_be_denied(lab):
    name, browser = '<a href="//evil.example">', Browser(lab)
    consent = browser.open(
        authorization_url(
            register(lab, HOSTED, client_name=name).json()["client_id"], redirect_uri=None
        )
    )
    assert (
        name in consent.text
        and not consent.links
        and "frame-ancestors 'none'" in consent.headers["Content-Security-Policy"]
    )
    assert browser.submit(consent, "Deny").location.startswith(HOSTED + "&error=access_denied&")


def test_consent_counts_only_in_the_browser_that_gave_it(lab):
    attacker, victim = Browser(lab, "mallory"), Browser(lab)
    theirs, own = attacker.open(new_url(lab, redirect_uri=HOSTED)), victim.open(new_url(lab))
    assert Browser(lab).submit(theirs, "Allow").status == 403
    assert victim.submit(theirs, "Allow").status == 403
    assert victim.submit(own, "Allow", request=theirs.forms[0]["fields"]["request"]).status == 403
    assert victim.submit(own, "Allow", request="A" * 200).status == 403
    assert victim.submit(own, "Allow", headers={"Sec-Fetch-Site": "cross-site"}).status == 403
    # The attacker consents, and sends the provider's link to a victim who has a login under way.
    assert victim.submit(own, "Allow", follow=False).status == 303
    page = victim.open(attacker.submit(theirs, "Allow", follow=False).location)
    assert page.status >= 400 and page.location is None, page


def test_metadata_document_is_cached_and_fetches_are_limited(lab):
    browser, node = Browser(lab), lab.nodes[2]
    url = authorization_url(lab.documents.publish("/editor.json"))
    consent = browser.open(url, node)
    assert "Editor" in consent.text and lab.documents.url + "/editor.json" in consent.text
    assert (
        initialize(
            lab,
            "/mcp",
            redeem(lab, lab.documents.url + "/editor.json", browser.submit(consent, "Allow")),
        ).status
        == 200
    )
    assert any(
        browser.open(authorization_url(f"https://127.0.0.9:1/{n}"), node).status == 429
        for n in range(100)
    )
    assert (
        browser.open(url, node).status == 200 and lab.documents.fetched.count("/editor.json") == 1
    )


def test_client_with_a_login_is_fetched_during_a_flood(lab):
    browser, client_id = Browser(lab), lab.documents.publish("/known.json")
    redeem(
        lab,
        client_id,
        browser.submit(browser.open(authorization_url(client_id), lab.nodes[1]), "Allow"),
    )
    browser.open("/account", lab.nodes[2], follow=False)  # a confirmed read, so it has the login
    assert any(
        browser.open(authorization_url(f"https://127.0.0.9:1/{n}"), lab.nodes[2]).status == 429
        for n in range(100)
    )
    assert browser.open(authorization_url(client_id), lab.nodes[2]).status == 200


def test_repeated_resource(lab):
    assert Browser(lab).open(with_query(new_url(lab), resource=BASE + "/mcp")).status == 200
    assert (
        Browser(lab).open(with_query(new_url(lab), resource=BASE + "/sse")).query()["error"]
        == "invalid_target"
    )


def test_unacceptable_metadata_documents(lab):
    documents = lab.documents
    for client_id, cause in {
        documents.publish("/other", client_id="https://app.example/client"): "differs from its URL",
        documents.publish(
            "/secret", token_endpoint_auth_method="client_secret_post"
        ): "token_endpoint_auth_method",
        documents.publish(
            "/evil", redirect_uris=["https://evil.example/"]
        ): "redirect_uris must include",
        documents.publish("/large", padding="x" * 20000): "too large",
        documents.publish("/moved", 302): "HTTP status 302",
        documents.url.replace("127.0.0.1", "127.0.0.9") + "/internal": "internal address",
        "https://127.0.0.1:1/unreachable": "account_client_hosts=none",
        documents.url.replace("127.0.0.1", "localhost") + "/unlisted": "client_id is unknown",
        documents.url.replace("https", "http") + "/plain": "client_id is unknown",
        documents.url + "/a/../dots": "client_id is unknown",
        "dcr_e30": "client_id is unknown",
    }.items():
        page = Browser(lab).open(authorization_url(client_id), lab.nodes[0])
        assert page.status >= 400 and cause in page.text, client_id
    assert "/redirected" not in documents.fetched


def test_local_copy_needs_no_fetch(lab):
    page = Browser(lab).open(
        authorization_url(
            "https://offline.example/client", redirect_uri="https://offline.example/cb"
        )
    )
    assert page.status == 200, page


def test_login_with_an_api_key_and_without_internet_access():
    with SignInCluster(1, provider=False, public_url=ORIGIN) as lab:
        lab.settings["ERLMCP_ACCOUNT_CLIENT_HOSTS"] = "none,vscode://acme.editor,*://any"
        browser = CookieBrowser(lab.serve())
        assert not browser.open("/.well-known/oauth-authorization-server").json()[
            "client_id_metadata_document_supported"
        ]
        assert register(lab, "https://claude.ai/api/mcp/auth_callback").status == 400
        assert register(lab, "vscode://acme.editor/callback/1").status == 201
        for uri in (
            "vscode://acme.editor2/",
            "vscode://acme.editor@evil/",
            "vscode://acme.editor/#",
            "javascript://any",
            "http://any",
        ):
            assert register(lab, uri).status == 400, uri
        assert (
            "mcp logout"
            in browser.open(
                authorization_url("https://claude.ai/client").replace(BASE, ORIGIN)
            ).text
        )
        url = new_url(lab, resource=None).replace(BASE, ORIGIN)
        page = browser.submit(
            browser.submit(browser.open(url), "Allow"),
            "Sign in",
            key=create_key(lab.nodes[0], "alice"),
        )
        assert "code" in page.query()
        assert "code" in browser.submit(browser.open(url), "Allow").query()  # now with a session


def test_external_issuer_remains_the_only_authorization_server():
    with SignInCluster(1) as lab:
        client = Client(lab.serve(), "bob").redeem()
        assert client.statuses() == {200}
        lab.nodes[0].stop()
        lab.settings.update(
            ERLMCP_OAUTH_ISSUER=lab.provider.issuer,
            ERLMCP_OAUTH_RESOURCE=lab.public_url + "/mcp",
            ERLMCP_OAUTH_USER_CLAIM="email",
        )
        browser = CookieBrowser(lab.serve())
        assert (
            client.statuses() == {401} and client.try_refresh().json()["error"] == "invalid_grant"
        )
        assert browser.open("/.well-known/oauth-protected-resource").json()[
            "authorization_servers"
        ] == [lab.provider.issuer]
        assert (
            browser.open("/.well-known/oauth-authorization-server").status
            == browser.open("/oauth/authorize").status
            == 404
        )

        # Entra's access tokens can have any address, and no email_verified.
        lab.sign_in("alice")
        for subject, accepted in ("id-of-alice", True), ("id-of-mallory", False):
            token = lab.provider.sign(
                {
                    "iss": lab.provider.issuer,
                    "aud": lab.public_url + "/mcp",
                    "sub": subject,
                    "scope": "mcp",
                    "exp": int(time.time()) + 3600,
                    "email": "alice@example.com",
                }
            )
            assert (
                browser.open("/mcp", headers={"Authorization": "Bearer " + token}).status != 401
            ) == accepted, subject


@pytest.mark.thorough
@pytest.mark.skipif(
    not os.path.exists(NODE),
    reason="the official conformance suite is not installed: tools/deps/node.sh",
)
def test_conformance_suite():
    with SignInCluster(3) as lab:
        servers = [f"{lab.fabric.address(node.host)}:{PORT}" for node in lab.nodes]
        rotator = subprocess.Popen(
            [
                sys.executable,
                os.path.join(CLIENTS, "round_robin_proxy.py"),
                "127.0.0.1:0",
                *servers,
            ],
            stdout=subprocess.PIPE,
            text=True,
        )
        lab.resources.enter_context(rotator)
        lab.resources.callback(rotator.kill)
        lab.public_url = lab.settings[
            "ERLMCP_ACCOUNT_URL"
        ] = f"http://localhost:{rotator.stdout.readline().strip()}"
        lab.provider.clients["erlmcp"]["redirect_uris"] = [lab.public_url + "/sign-in/callback"]
        browser = CookieBrowser(lab.serve())
        client = browser.request(
            "POST", "/oauth/register", '{"redirect_uris": ["http://127.0.0.1/callback"]}'
        ).json()
        with http.server.HTTPServer(("127.0.0.1", 0), None) as unused:
            port = unused.server_port
        lab.sites.append(f"http://127.0.0.1:{port}")
        suite = subprocess.Popen(
            [
                NODE,
                SUITE,
                "authorization",
                "--url",
                lab.public_url,
                "--client-id",
                client["client_id"],
                "--port",
                str(port),
                "-o",
                lab.directory,
            ],
            stdout=subprocess.PIPE,
            text=True,
        )
        lab.resources.enter_context(suite)
        lab.resources.callback(suite.kill)
        browser.submit(
            browser.open(
                next(line.strip() for line in suite.stdout if line.startswith(lab.public_url))
            ),
            "Allow",
        )
        print(suite.communicate(timeout=60)[0])
        checks = {}
        for path in glob.glob(os.path.join(lab.directory, "**", "checks.json"), recursive=True):
            with open(path, encoding="utf-8") as file:
                checks.update(
                    {
                        check["id"]: check.get("errorMessage", check["status"])
                        for check in json.load(file)
                    }
                )
        assert checks == dict.fromkeys(
            [
                "authorization-server-metadata",
                "authorization-server-metadata-cimd",
                "authorization-code-grant",
            ],
            "SUCCESS",
        )
