"""An OpenID Connect provider and an OAuth-protected MCP upstream, which start in milliseconds.

Both approve every authorization request at once, for the user in the X-Test-User header, which
cookie_browser.CookieBrowser sends, or else for `user`. They check what strict providers check.
"""

import base64
import collections
import hashlib
import json
import secrets
import subprocess
import tempfile
import threading
import time
import urllib.parse

from http_upstream import Handler, HttpUpstream


def base64url(data):
    return base64.urlsafe_b64encode(data).rstrip(b"=").decode()


def pkce_challenge(verifier):
    return base64url(hashlib.sha256(verifier.encode()).digest())


def with_query(url, **parameters):
    """Append the parameters that are not None."""
    query = urllib.parse.urlencode(
        {name: value for name, value in parameters.items() if value is not None}
    )
    return url + ("&" if "?" in url else "?") + query


class Rejected(Exception):
    """An OAuth error code, returned with status 400."""


class AuthorizationServer(HttpUpstream):
    """Dynamic registration, PKCE, rotating refresh tokens, and revocation of a grant on their reuse.

    Tests may change `metadata`, `clients`, `token_lifetime_s` and these attributes at any time:

    down        answer every OAuth request with 503
    deny        redirect with error=access_denied
    rotate      if false, a refresh returns no new refresh token
    refreshable if false, no refresh token is issued
    decodes     if false, Basic credentials are compared without form decoding
    on_token    called with the form after a token request was processed and before the response is
                sent; it can block, or kill a node

    `counts` has the number of "register", "authorization_code", "refresh_token", "reuse" and "revoke"
    requests, `requests` the (path, parameters) of all, and `issued` every code and token.
    """

    def __init__(self, **options):
        super().__init__(**options)
        self.RequestHandlerClass = OAuthHandler
        self.issuer = self.url.removesuffix("/mcp")
        self.user = "alice"
        self.down = self.deny = False
        self.rotate = self.refreshable = self.decodes = True
        self.on_token = lambda form: None
        self.lock = threading.Lock()
        self.counts = collections.Counter()
        self.requests, self.issued, self.grants = [], [], []
        self.clients, self.codes, self.access_tokens, self.refresh_tokens = {}, {}, {}, {}
        self.metadata = {
            "issuer": self.issuer,
            "authorization_endpoint": self.issuer + "/authorize",
            "token_endpoint": self.issuer + "/token",
            "registration_endpoint": self.issuer + "/register",
            "revocation_endpoint": self.issuer + "/revoke",
            "response_types_supported": ["code"],
            "grant_types_supported": ["authorization_code", "refresh_token"],
            "code_challenge_methods_supported": ["S256"],
            "authorization_response_iss_parameter_supported": True,
            "token_endpoint_auth_methods_supported": [
                "client_secret_basic",
                "client_secret_post",
                "none",
            ],
        }
        self.documents = {"/.well-known/oauth-authorization-server": self.metadata}  # by path

    def add_client(self, client_id, secret, *redirect_uris):
        self.clients[client_id] = {
            "client_id": client_id,
            "client_secret": secret,
            "redirect_uris": redirect_uris,
        }

    def revoke_user(self, user):
        for grant in self.grants:
            grant["revoked"] |= grant["user"] == user

    def expire_access_tokens(self):
        self.access_tokens.clear()

    def user_of(self, authorization):
        """Return the user of a valid Authorization header, or None."""
        grant, expiry = self.access_tokens.get(
            (authorization or "").removeprefix("Bearer "), (None, 0)
        )
        return grant["user"] if time.time() < expiry and not grant["revoked"] else None

    def new_secret(self, kind):
        self.issued.append(f"{kind}-{secrets.token_hex(16)}")
        return self.issued[-1]

    def register(self, request):
        self.counts["register"] += 1
        client = {**request, "client_id": f"client-{len(self.clients)}"}
        if request.get("token_endpoint_auth_method") != "none":
            client.update(client_secret=self.new_secret("secret"), client_secret_expires_at=0)
        self.clients[client["client_id"]] = client
        return client

    def authorize(self, query, user):
        """Return the URL to redirect to."""
        if query.get("redirect_uri") not in self.clients.get(query.get("client_id"), {}).get(
            "redirect_uris", ()
        ):
            raise Rejected("invalid_client")
        if query.get("response_type") != "code" or query.get("code_challenge_method") != "S256":
            raise Rejected("invalid_request")
        result = {"error": "access_denied"} if self.deny else {"code": self.new_secret("code")}
        if not self.deny:
            self.codes[result["code"]] = {**query, "user": user or self.user, "revoked": False}
        return with_query(
            query["redirect_uri"], **result, state=query.get("state"), iss=self.issuer
        )

    def token(self, form):
        self.counts[form.get("grant_type")] += 1
        client = self.clients.get(form.get("client_id"))
        if not client or client.get("client_secret") != form.get("client_secret"):
            raise Rejected("invalid_client")
        refreshing = form.get("grant_type") == "refresh_token"
        grant = self.redeem_refresh_token(form) if refreshing else self.redeem_code(form)
        if grant["client_id"] != client["client_id"] or grant["revoked"]:
            raise Rejected("invalid_grant")
        response = {
            "access_token": self.new_secret("access"),
            "token_type": "Bearer",
            "expires_in": self.token_lifetime_s,
        }
        self.access_tokens[response["access_token"]] = grant, time.time() + self.token_lifetime_s
        if self.refreshable and (self.rotate or not refreshing):
            response["refresh_token"] = grant["refresh_token"] = self.new_secret("refresh")
            self.refresh_tokens[response["refresh_token"]] = grant
        return self.complete_response(response, grant, form)

    def redeem_code(self, form):
        grant = self.codes.pop(form.get("code"), None)
        if (
            not grant
            or grant["redirect_uri"] != form.get("redirect_uri")
            or grant["code_challenge"] != pkce_challenge(form.get("code_verifier", ""))
        ):
            raise Rejected("invalid_grant")
        self.grants.append(grant)
        return grant

    def redeem_refresh_token(self, form):
        grant = self.refresh_tokens.get(form.get("refresh_token"))
        if not grant:
            raise Rejected("invalid_grant")
        if grant["refresh_token"] != form["refresh_token"]:
            self.counts["reuse"] += 1
            grant["revoked"] = True
        return grant

    def revoke(self, form):
        self.counts["revoke"] += 1
        grant = (
            self.refresh_tokens.get(form.get("token"))
            or self.access_tokens.get(form.get("token"), ({},))[0]
        )
        grant["revoked"] = True
        return {}

    def complete_response(self, response, grant, form):
        return response


class OpenIdProvider(AuthorizationServer):
    """Also issues RS256 ID tokens. By default NAME has the verified address NAME@example.com and the group "dev".

    claims[NAME] overrides that user's claims; None removes one. `header` is the JOSE header.
    """

    def __init__(self, **options):
        super().__init__(**options)
        self.claims = collections.defaultdict(dict)
        self.header = {"alg": "RS256", "typ": "JWT", "kid": "first"}
        self.key = tempfile.NamedTemporaryFile()
        subprocess.run(
            ["openssl", "genrsa", "-out", self.key.name, "2048"],
            check=True,
            stderr=subprocess.DEVNULL,
        )
        modulus = subprocess.check_output(
            ["openssl", "rsa", "-in", self.key.name, "-noout", "-modulus"], text=True
        )
        self.metadata.update(
            jwks_uri=self.issuer + "/jwks",
            userinfo_endpoint=self.issuer + "/userinfo",
            subject_types_supported=["public"],
            id_token_signing_alg_values_supported=["RS256"],
            scopes_supported=["openid", "email", "profile", "offline_access"],
        )
        self.documents["/.well-known/openid-configuration"] = self.metadata
        self.documents["/jwks"] = {
            "keys": [
                {
                    "kty": "RSA",
                    "use": "sig",
                    "alg": "RS256",
                    "kid": "first",
                    "e": "AQAB",
                    "n": base64url(bytes.fromhex(modulus.partition("=")[2])),
                }
            ]
        }

    def claims_of(self, user, **defaults):
        claims = {
            "sub": f"id-of-{user}",
            "email": f"{user}@example.com",
            "email_verified": True,
            "preferred_username": user,
            "groups": ["dev"],
            **defaults,
            **self.claims[user],
        }
        return {name: value for name, value in claims.items() if value is not None}

    def sign(self, claims):
        signed = ".".join(base64url(json.dumps(part).encode()) for part in (self.header, claims))
        return (
            signed
            + "."
            + base64url(
                subprocess.check_output(
                    ["openssl", "dgst", "-sha256", "-sign", self.key.name], input=signed.encode()
                )
            )
        )

    def complete_response(self, response, grant, form):
        now = int(time.time())
        return {
            **response,
            "id_token": self.sign(
                self.claims_of(
                    grant["user"],
                    iss=self.issuer,
                    aud=grant["client_id"],
                    iat=now,
                    exp=now + 3600,
                    nonce=grant.get("nonce") if "code" in form else None,
                )
            ),
        }


class ProtectedUpstream(AuthorizationServer):
    """An MCP server at `url` that is its own authorization server. Its tool "whoami" returns the token's user."""

    def __init__(self, **options):
        super().__init__(**options)
        self.resource_metadata = {
            "resource": self.url,
            "authorization_servers": [self.issuer],
            "scopes_supported": ["notes"],
        }
        self.documents["/.well-known/oauth-protected-resource/mcp"] = self.resource_metadata
        self.challenge = (
            f'Bearer resource_metadata="{self.issuer}/.well-known/oauth-protected-resource/mcp"'
        )

    def complete_response(self, response, grant, form):
        if not grant.get("resource") == form.get("resource") == self.url:
            raise Rejected("invalid_target")
        return response


class OAuthHandler(Handler):
    def do_GET(self):
        path, _, query = self.path.partition("?")
        if path == "/mcp":
            self.serve_mcp(super().do_GET)
        else:
            self.serve_oauth(path, dict(urllib.parse.parse_qsl(query)))

    def do_POST(self):
        if self.path == "/mcp":
            self.serve_mcp(super().do_POST)
            return
        body = self.rfile.read(int(self.headers["Content-Length"])).decode()
        form = json.loads(body) if self.path == "/register" else dict(urllib.parse.parse_qsl(body))
        scheme, _, credentials = self.headers.get("Authorization", "").partition(" ")
        if scheme == "Basic":
            form["client_id"], form["client_secret"] = map(
                urllib.parse.unquote_plus if self.server.decodes else str,
                base64.b64decode(credentials).decode().split(":"),
            )
        self.serve_oauth(self.path, form)

    def serve_oauth(self, path, parameters):
        self.server.requests.append((path, parameters))
        try:
            with self.server.lock:
                status, body, headers = self.route(path, parameters)
        except Rejected as error:
            status, body, headers = 400, {"error": str(error)}, {}
        if path == "/token" and parameters.get("code") != "erlmcp-health-check":
            self.server.on_token(parameters)
        self.respond(status, body, **headers)

    def route(self, path, parameters):
        server = self.server
        if server.down:
            return 503, None, {}
        if path in server.documents:
            return 200, server.documents[path], {}
        if path == "/authorize":
            return (
                302,
                None,
                {"Location": server.authorize(parameters, self.headers["X-Test-User"])},
            )
        if path == "/userinfo":
            user = server.user_of(self.headers["Authorization"])
            return (200, server.claims_of(user), {}) if user else (401, None, {})
        if self.command == "POST" and path in ("/register", "/token", "/revoke"):
            return 201 if path == "/register" else 200, getattr(server, path[1:])(parameters), {}
        return 404, None, {}

    def serve_mcp(self, serve):
        self.user = self.server.user_of(self.headers["Authorization"])
        if self.user:
            serve()
            return
        self.rfile.read(int(self.headers.get("Content-Length", 0)))
        self.server.received.append(("unauthorized", dict(self.headers)))
        self.respond(401, {"error": "invalid_token"}, WWW_Authenticate=self.server.challenge)

    def answer(self, message, result, **headers):
        if "tools" in result:
            result = {
                "tools": [*result["tools"], {"name": "whoami", "inputSchema": {"type": "object"}}]
            }
        elif message.get("params", {}).get("name") == "whoami":
            result = {"content": [{"type": "text", "text": self.user}]}
        super().answer(message, result, **headers)
