"""A hostile identity provider, which is also the authorization server of upstreams.

It keeps no state and checks nothing. A code or token is USER~NONCE, so browsers make up their codes.
"""

import os
import subprocess
import time
import urllib.parse

from login_client import REDIRECT
from oauth_servers import base64url
from sign_in_cluster import CLIENT_ID

from .mutation import chance, encode, pick, unique, usually
from .state import SITE, TLS_SITE

ENDPOINTS = ("authorization", "token", "registration", "revocation", "userinfo")
METADATA = {
    "issuer": SITE,
    "jwks_uri": SITE + "/oauth/jwks",
    **{f"{name}_endpoint": f"{SITE}/oauth/{name}" for name in ENDPOINTS},
    "response_types_supported": ["code"],
    "code_challenge_methods_supported": ["S256"],
    "scopes_supported": ["openid", "email", "offline_access"],
    "token_endpoint_auth_methods_supported": ["client_secret_basic", "client_secret_post", "none"],
}
CLIENT = {
    "redirect_uris": [REDIRECT],
    "client_name": "n",
    "grant_types": ["authorization_code", "refresh_token"],
    "token_endpoint_auth_method": "none",
}


def openssl(*arguments, data=None):
    return subprocess.run(
        ["openssl", *arguments], input=data, capture_output=True, check=True
    ).stdout


def claims(user):
    return {"sub": user, "email": user, "email_verified": True, "groups": [usually("dev", "ops")]}


class Authority:
    def __init__(self, state):
        self.state = state
        self.key_file = os.path.join(state.lab.directory, "provider.key")
        openssl("genrsa", "-out", self.key_file, "2048")
        modulus = (
            openssl("rsa", "-in", self.key_file, "-noout", "-modulus").decode().partition("=")[2]
        )
        self.key = {"kty": "RSA", "kid": "k", "e": "AQAB", "n": base64url(bytes.fromhex(modulus))}

    def sign(self, user, **extra):
        """Return a JWT. It is mutated first, so that its signature is always valid."""
        now = int(time.time())
        payload = {**claims(user), "iss": SITE, "iat": now, "exp": now + usually(600, 3), **extra}
        header = encode({"alg": "RS256", "typ": "JWT", "kid": "k"}, self.state.rate / 8)
        signed = f"{base64url(header)}.{base64url(encode(payload, self.state.rate / 2))}"
        signature = openssl("dgst", "-sha256", "-sign", self.key_file, data=signed.encode())
        return f"{signed}.{base64url(signature)}"

    def issue_tokens(self, form):
        if chance(0.04):
            error = pick("invalid_grant", "invalid_client", "invalid_target", "slow_down")
            return usually(400, 401, 200), {"error": error, "error_description": "d"}
        user, _, nonce = form.get("code", form.get("refresh_token", "")).partition("~")
        tokens = {name: f"{user}~{unique()}" for name in ("access_token", "refresh_token")}
        tokens["access_token"] = tokens["access_token"].replace("@", "+")  # RFC 6750, 2.1
        if user:
            tokens["id_token"] = self.sign(
                user, aud=CLIENT_ID, **({"nonce": nonce} if "code" in form else {})
            )
        elif "refresh_token" in form:
            self.state.counts["refreshes of connected accounts"] += 1
        return 200, {**tokens, "token_type": "Bearer", "expires_in": pick(1, 5, 600), "scope": "a"}

    def respond(self, path, request):
        """Return a status and a JSON value."""
        if "oauth-protected-resource" in path:
            resource = SITE + path.partition("oauth-protected-resource")[2]
            return 200, {
                "resource": resource,
                "authorization_servers": [SITE],
                "scopes_supported": ["a"],
            }
        if path.startswith("/.well-known/"):
            return 200, METADATA
        if path.startswith("/oauth/client/"):
            self.state.counts["client documents fetched"] += 1
            return 200, {**CLIENT, "client_id": TLS_SITE + path}
        if path == "/oauth/jwks":
            return 200, {"keys": [self.key]}
        if path == "/oauth/registration":
            secret = {"client_secret": unique(), "client_secret_expires_at": 0}
            return 201, {"client_id": unique(), **pick({}, secret)}
        if path == "/oauth/token":
            return self.issue_tokens(dict(urllib.parse.parse_qsl(request.body.decode("latin1"))))
        if path == "/oauth/userinfo":
            token = request.headers.get("authorization", "").removeprefix("Bearer ")
            return 200, claims(token.partition("~")[0].replace("+", "@"))
        return 200, {}
