"""Imitations of hosted MCP servers and their authorization servers, for doc/guides/connected-accounts.md.

Each serves all of a vendor's host names on 127.0.0.1:443, and answers only at the published URLs. Clients reach it
through http_upstream.Proxy. `published` has the members of the server metadata that matter to a client.
"""

import json
import ssl
import time
import urllib.parse

import identity_vendors
from oauth_servers import AuthorizationServer, OAuthHandler, Rejected

ENDPOINTS = {
    "authorization_endpoint": "/authorize",
    "token_endpoint": "/token",
    "registration_endpoint": "/register",
}


def well_known(name, url):
    parts = urllib.parse.urlsplit(url)
    return f"https://{parts.netloc}/.well-known/{name}{parts.path}"


class HostedHandler(OAuthHandler):
    def parse_request(self):
        parsed = super().parse_request()
        path, mark, query = self.path.partition("?")
        self.path = (
            self.server.paths.get(f"https://{self.headers['Host']}{path}", "/unknown")
            + mark
            + query
        )
        return parsed


class Hosted(AuthorizationServer):
    handler = HostedHandler
    resource, published, scopes = None, {}, []
    advertised = None  # in authorization_servers, if that is not the issuer
    metadata_url = None  # if it is not that of RFC 8414
    offline_scope = None  # needed for a refresh token

    def __init__(self, authority):
        super().__init__(port=443)
        self.RequestHandlerClass, self.issuer = self.handler, self.published["issuer"]
        resource_metadata = well_known("oauth-protected-resource", self.resource)
        self.challenge = f'Bearer resource_metadata="{resource_metadata}"'
        self.documents = {
            "/server": self.published,
            "/resource": {
                "resource": self.resource,
                "authorization_servers": [self.advertised or self.issuer],
                "scopes_supported": self.scopes,
            },
        }
        self.paths = {
            self.resource: "/mcp",
            resource_metadata: "/resource",
            self.metadata_url or well_known("oauth-authorization-server", self.issuer): "/server",
            **{
                self.published[member]: path
                for member, path in ENDPOINTS.items()
                if member in self.published
            },
        }
        self.tls = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
        self.tls.load_cert_chain(
            *authority.issue(*{urllib.parse.urlsplit(url).netloc for url in self.paths})
        )

    def get_request(self):
        connection, address = super().get_request()
        return (
            self.tls.wrap_socket(connection, server_side=True, do_handshake_on_connect=False),
            address,
        )

    def authorize(self, query, user):
        if not set(query["scope"].split()) <= {*self.scopes, self.offline_scope}:
            raise Rejected("invalid_scope")
        return super().authorize(query, user).partition("&iss=")[0]

    def accepts_resource(self, resource):
        return resource == self.resource

    def is_offline(self, query):
        return self.offline_scope in (None, *query["scope"].split())

    def complete_response(self, response, grant, form):
        if not all(self.accepts_resource(request.get("resource")) for request in (grant, form)):
            raise Rejected("invalid_target")
        if not self.is_offline(grant):
            del response["refresh_token"]
        return response


class GitHubHandler(HostedHandler):
    """Has no sessions, and mirrors `owner` in a header. Token errors have status 200, and JSON must be asked for."""

    def route(self, path, parameters):
        if path != "/token":
            return super().route(path, parameters)
        try:
            body = self.server.token(parameters)
        except Rejected as error:
            body = {
                "error": "incorrect_client_credentials"
                if str(error) == "invalid_client"
                else "bad_refresh_token"
            }
        return (
            200,
            body
            if self.headers["Accept"] == "application/json"
            else urllib.parse.urlencode(body).encode(),
            {},
        )

    def serve_mcp(self, serve):
        super().serve_mcp(self.serve_sessionless if self.command == "POST" else serve)

    def serve_sessionless(self):
        message = json.loads(self.rfile.read(int(self.headers["Content-Length"])))
        schema = {
            "type": "object",
            "properties": {"owner": {"type": "string", "x-mcp-header": "owner"}},
        }
        result = {
            "server/discover": {"supportedVersions": ["2026-07-28"], "capabilities": {"tools": {}}},
            "tools/list": {"tools": [{"name": "whoami", "inputSchema": schema}]},
            "tools/call": {"content": [{"type": "text", "text": self.user}]},
        }.get(message["method"])
        reply = {"jsonrpc": "2.0", "id": message.get("id")}
        if message["method"] == "tools/list":
            time.sleep(0.3)  # lets a call overtake the list
        if not result:
            self.respond(404, {**reply, "error": {"code": -32601, "message": "unknown method"}})
        elif self.headers["Mcp-Param-owner"] != message["params"].get("arguments", {}).get("owner"):
            self.respond(
                400,
                {**reply, "error": {"code": -32020, "message": "the header for owner is missing"}},
            )
        else:
            self.respond(
                200,
                {
                    **reply,
                    "result": {
                        **result,
                        "resultType": "complete",
                        "ttlMs": 0,
                        "cacheScope": "private",
                    },
                },
            )


class GitHub(Hosted):
    handler = GitHubHandler
    resource = "https://api.githubcopilot.com/mcp/"
    scopes = "repo read:org read:user user:email read:packages write:packages read:project project gist notifications".split()
    published = {
        "issuer": "https://github.com/login/oauth",
        "authorization_endpoint": "https://github.com/login/oauth/authorize",
        "token_endpoint": "https://github.com/login/oauth/access_token",
        "code_challenge_methods_supported": ["S256"],
        "grant_types_supported": ["authorization_code", "refresh_token"],
    }


class Atlassian(Hosted):
    resource = "https://mcp.atlassian.com/v2/mcp"
    advertised = "https://auth.atlassian.com/VCeDsk8ZHncYF1g234fKtc4lNipbBhu3"
    metadata_url = well_known("oauth-authorization-server", advertised)
    offline_scope = "offline_access"
    products = "jira confluence goals projects bitbucket loom talent jira-align teams artifacts capacity-planning focus assets".split()
    scopes = [
        "read:me",
        "read:account",
        "offline_access",
        "email",
        "read:all:twg",
        "write:all:twg",
        *(
            f"{action}:{product}:agent-interface"
            for product in products
            for action in ("read", "write")
        ),
        *(
            f"search:{product}:agent-interface"
            for product in ("jira", "confluence", "rovo", "code")
        ),
        "delete:jira:agent-interface",
        "manage:jira:agent-interface",
    ]
    published = {
        "issuer": advertised,
        "authorization_endpoint": "https://auth.atlassian.com/authorize",
        "token_endpoint": "https://auth.atlassian.com/oauth/token",
        "registration_endpoint": advertised + "/dcr/register",
        "token_endpoint_auth_methods_supported": [
            "none",
            "client_secret_post",
            "client_secret_basic",
            "private_key_jwt",
        ],
        "code_challenge_methods_supported": ["S256"],
        "client_id_metadata_document_supported": True,
    }


class EarlierAtlassian(Atlassian):
    """In July 2026, the issuer in the metadata had no path."""

    published = {**Atlassian.published, "issuer": "https://auth.atlassian.com"}


def on_one_host(origin, **members):
    return {
        "issuer": origin,
        **{member: origin + path for member, path in ENDPOINTS.items()},
        "revocation_endpoint": origin + "/token",
        "grant_types_supported": ["authorization_code", "refresh_token"],
        "token_endpoint_auth_methods_supported": [
            "client_secret_basic",
            "client_secret_post",
            "none",
        ],
        **members,
    }


class Notion(Hosted):
    resource, scopes = "https://mcp.notion.com/mcp", ["default"]
    published = on_one_host(
        "https://mcp.notion.com", code_challenge_methods_supported=["plain", "S256"]
    )


class Linear(Hosted):
    resource, scopes = "https://mcp.linear.app/mcp", ["read", "write"]
    published = on_one_host(
        "https://mcp.linear.app",
        code_challenge_methods_supported=["S256"],
        scopes_supported=["read", "write", "openid", "email"],
        client_id_metadata_document_supported=True,
    )


class GoogleHandler(HostedHandler):
    """Only calls need a token."""

    def serve_mcp(self, serve):
        serve()

    def call(self, message):
        self.user = self.server.user_of(self.headers["Authorization"])
        if self.user:
            super().call(message)
        else:
            self.respond(401, WWW_Authenticate=self.server.challenge)


class Google(Hosted):
    handler = GoogleHandler
    resource, advertised = "https://gmailmcp.googleapis.com/mcp/v1", "https://accounts.google.com/"
    scopes = ["https://mail.google.com/", "https://www.googleapis.com/auth/gmail.readonly"]
    published, is_offline = identity_vendors.Google.published, identity_vendors.Google.is_offline

    def __init__(self, authority):
        super().__init__(authority)
        self.rotate = False


class Entra(Hosted):
    resource, scopes = "https://reports.example.com/mcp", ["api://SERVER_APP_ID/.default"]
    published = identity_vendors.Entra.published
    metadata_url = published["issuer"] + "/.well-known/openid-configuration"
    offline_scope = "offline_access"

    def accepts_resource(self, resource):
        return resource in (None, "api://SERVER_APP_ID")


HEADINGS = {
    GitHub: "GitHub",
    Atlassian: "Atlassian",
    EarlierAtlassian: "Atlassian",
    Notion: "Notion",
    Linear: "Linear",
    Google: "Google",
    Entra: "A server protected by Entra ID",
}
