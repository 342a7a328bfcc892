"""Imitations of identity providers, set up as doc/guides/identity-providers.md describes.

`published` has the members of a vendor's /.well-known/openid-configuration that matter to a client. It is
served with every host replaced by a loopback address. The user "outsider" is not a colleague.
"""

import json
import re
import urllib.parse

from oauth_servers import OAuthHandler, OpenIdProvider, Rejected

PATHS = {
    "authorization_endpoint": "/authorize",
    "token_endpoint": "/token",
    "userinfo_endpoint": "/userinfo",
    "jwks_uri": "/jwks",
}


class VendorHandler(OAuthHandler):
    def route(self, path, parameters):
        try:
            return super().route(self.server.paths.get(path), parameters)
        except Rejected as error:
            if str(error) != "invalid_client":
                raise
            return 401, {"error": self.server.wrong_secret}, {}


class Vendor(OpenIdProvider):
    published = {}
    groups = ["mcp-users"]  # of a colleague
    wrong_secret = "invalid_client"
    unlisted_scopes = []

    def __init__(self):
        super().__init__()
        self.RequestHandlerClass = VendorHandler
        self.origin, self.scopes = self.issuer, {}
        self.metadata = self.documents["/metadata"] = json.loads(
            re.sub('https://[^/"]+', self.origin, json.dumps(self.published))
        )
        self.issuer = self.metadata["issuer"]
        self.paths = {
            self.metadata[member].removeprefix(self.origin): path for member, path in PATHS.items()
        }
        self.paths[
            urllib.parse.urlsplit(self.issuer).path + "/.well-known/openid-configuration"
        ] = "/metadata"

    def authorize(self, query, user):
        self.scopes[user] = set(query["scope"].split())
        if not self.scopes[user] <= {*self.metadata["scopes_supported"], *self.unlisted_scopes}:
            raise Rejected("invalid_scope")
        url = super().authorize(query, user)
        return (
            url
            if self.metadata.get("authorization_response_iss_parameter_supported")
            else url.partition("&iss=")[0]
        )

    def is_offline(self, query):
        return "offline_access" in query["scope"]

    def complete_response(self, response, grant, form):
        if not self.is_offline(grant):
            del response["refresh_token"]
        return super().complete_response(response, grant, form)

    def claims_of(self, user, **defaults):
        own = self.own_claims(
            user, None if user == "outsider" else self.groups, in_id_token=bool(defaults)
        )
        return super().claims_of(
            user, **{"email_verified": None, "groups": None, **defaults, **own}
        )


class Entra(Vendor):
    base = "https://login.microsoftonline.com/TENANT_ID"
    published = {
        "issuer": base + "/v2.0",
        "authorization_endpoint": base + "/oauth2/v2.0/authorize",
        "token_endpoint": base + "/oauth2/v2.0/token",
        "jwks_uri": base + "/discovery/v2.0/keys",
        "userinfo_endpoint": "https://graph.microsoft.com/oidc/userinfo",
        "scopes_supported": ["openid", "profile", "email", "offline_access"],
        "cloud_instance_name": "microsoftonline.com",
        "token_endpoint_auth_methods_supported": [
            "client_secret_post",
            "private_key_jwt",
            "client_secret_basic",
        ],
    }

    def authorize(self, query, user):
        if query.get("prompt") == "consent":  # the tenant leaves consent to administrators
            raise Rejected("consent_required")
        return super().authorize(query, user)

    def token(self, form):
        if "code" in form and form["code"] not in self.issued:  # whatever the secret
            raise Rejected("invalid_grant")
        return super().token(form)

    def own_claims(self, user, groups, in_id_token):
        return {"xms_edov": True, "roles": groups} if in_id_token else {}


class Google(Vendor):
    groups = []
    published = {
        "issuer": "https://accounts.google.com",
        "authorization_endpoint": "https://accounts.google.com/o/oauth2/v2/auth",
        "token_endpoint": "https://oauth2.googleapis.com/token",
        "jwks_uri": "https://www.googleapis.com/oauth2/v3/certs",
        "userinfo_endpoint": "https://openidconnect.googleapis.com/v1/userinfo",
        "scopes_supported": ["openid", "email", "profile"],
        "token_endpoint_auth_methods_supported": ["client_secret_post", "client_secret_basic"],
        "code_challenge_methods_supported": ["plain", "S256"],
    }

    def __init__(self):
        super().__init__()
        self.rotate = False

    def is_offline(self, query):
        return (query.get("access_type"), query.get("prompt")) == ("offline", "consent")

    def own_claims(self, user, groups, in_id_token):
        return {
            "email_verified": True,
            "hd": "example.org" if user == "outsider" else "example.com",
        }


class Okta(Vendor):
    base = "https://example.okta.com"
    published = {
        "issuer": base,
        "authorization_endpoint": base + "/oauth2/v1/authorize",
        "token_endpoint": base + "/oauth2/v1/token",
        "jwks_uri": base + "/oauth2/v1/keys",
        "userinfo_endpoint": base + "/oauth2/v1/userinfo",
        "scopes_supported": [
            "openid",
            "email",
            "profile",
            "address",
            "phone",
            "offline_access",
            "groups",
        ],
        "token_endpoint_auth_methods_supported": [
            "client_secret_basic",
            "client_secret_post",
            "client_secret_jwt",
            "private_key_jwt",
            "none",
        ],
        "code_challenge_methods_supported": ["S256"],
    }

    def own_claims(self, user, groups, in_id_token):
        return (
            {}
            if in_id_token
            else {
                "email_verified": True,
                "groups": groups if "groups" in self.scopes[user] else None,
            }
        )


class Keycloak(Vendor):
    wrong_secret = "unauthorized_client"
    base = "https://keycloak.example.com/realms/REALM/protocol/openid-connect"
    published = {
        "issuer": "https://keycloak.example.com/realms/REALM",
        "authorization_endpoint": base + "/auth",
        "token_endpoint": base + "/token",
        "jwks_uri": base + "/certs",
        "userinfo_endpoint": base + "/userinfo",
        "authorization_response_iss_parameter_supported": True,
        "scopes_supported": [
            "openid",
            "profile",
            "web-origins",
            "roles",
            "acr",
            "phone",
            "microprofile-jwt",
            "offline_access",
            "address",
            "email",
        ],
        "token_endpoint_auth_methods_supported": [
            "private_key_jwt",
            "client_secret_basic",
            "client_secret_post",
            "tls_client_auth",
            "client_secret_jwt",
        ],
        "code_challenge_methods_supported": ["plain", "S256"],
    }

    def own_claims(self, user, groups, in_id_token):
        return {"email_verified": True, "groups": groups}


class LemonLdap(Vendor):
    unlisted_scopes = ["offline_access", "groups"]
    base = "https://auth.example.com/oauth2"
    published = {
        "issuer": "https://auth.example.com",
        "authorization_endpoint": base + "/authorize",
        "token_endpoint": base + "/token",
        "jwks_uri": base + "/jwks",
        "userinfo_endpoint": base + "/userinfo",
        "end_session_endpoint": base + "/logout",
        "scopes_supported": ["openid", "profile", "email", "address", "phone"],
        "claims_supported": ["sub", "iss", "auth_time", "acr"],
        "token_endpoint_auth_methods_supported": ["client_secret_post", "client_secret_basic"],
        "code_challenge_methods_supported": ["plain", "S256"],
    }

    def own_claims(self, user, groups, in_id_token):
        if in_id_token:
            return {"email": None}
        return {"email_verified": True, "groups": groups if "groups" in self.scopes[user] else None}


VENDORS = {
    "Microsoft Entra ID": Entra,
    "Google": Google,
    "Okta": Okta,
    "Keycloak": Keycloak,
    "LemonLDAP::NG": LemonLdap,
}  # by heading
