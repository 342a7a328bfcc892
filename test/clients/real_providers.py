"""oidc-provider and Glewlwyd, each as the gateway's identity provider and an upstream's authorization server.

`settings` are what the gateway needs in addition to the client's ID and secret. `next_step` is
JavaScript that does what a person would on the provider's current page, given their name.
"""

import base64
import contextlib
import gzip
import hashlib
import http.cookiejar
import json
import pathlib
import re
import sqlite3
import subprocess
import urllib.request
from unittest import SkipTest

import fabric
from http_upstream import free_port
from identity_provider import Script
from lab import TOP, WAIT_TIMEOUT_S, NoResponse, wait_until
from oauth_servers import ProtectedUpstream
from sign_in_cluster import CLIENT_ID, CLIENT_SECRET


class OidcProvider(Script):
    settings = {}
    next_step = """
        for (const field of document.querySelectorAll('[name=login], [name=password]')) field.value = arguments[0];
        document.querySelector('button[type=submit]')?.click();"""

    def __init__(self, _directory, redirect_uri, _resource):
        super().__init__("sign_in_provider.mjs", CLIENT_ID, CLIENT_SECRET, redirect_uri)
        self.url = self.issuer = self.read()["issuer"]

    def add_user(self, name):
        """It accepts any name."""


class Glewlwyd(contextlib.AbstractContextManager):
    # It does not send email_verified, so users are named and admitted by other claims.
    settings = {
        "ERLMCP_OIDC_USER_CLAIM": "username",
        "ERLMCP_OIDC_ALLOW": "group:dev",
        "ERLMCP_OIDC_SCOPES": "openid",
        "ERLMCP_ACCOUNT_CLIENT_HOSTS": "none",
    }  # clients then register dynamically
    next_step = """
        const button = (text) => [...document.querySelectorAll('button')].find((b) => b.offsetParent && b.innerText.includes(text));
        const unchecked = document.querySelectorAll('input[type=checkbox]:not(:checked):enabled');
        if (document.querySelector('#password')) {
            for (const field of document.querySelectorAll('#username:enabled, #password')) {
                Object.getOwnPropertyDescriptor(HTMLInputElement.prototype, 'value').set.call(field, arguments[0]);
                field.dispatchEvent(new Event('input', {bubbles: true}));
            }
            document.querySelector('#loginbut').click();
        } else if (unchecked.length) {
            unchecked.forEach((box) => box.click());
        } else {
            (button('Continue') ?? button('Grant access'))?.click();
        }"""

    def __init__(self, directory, redirect_uri, resource):
        self.directory = pathlib.Path(directory)
        self.root = pathlib.Path(TOP, "build", "glewlwyd")
        if not (self.root / "usr/bin/glewlwyd").exists():
            raise SkipTest("Glewlwyd is not installed: tools/deps/glewlwyd.sh")
        self.url = f"http://127.0.0.1:{free_port()}"
        self.issuer = self.url + "/api/oidc"
        self.opener = urllib.request.build_opener(
            urllib.request.ProxyHandler({}),
            urllib.request.HTTPCookieProcessor(http.cookiejar.CookieJar()),
        )
        with open(self.directory / "glewlwyd.log", "wb") as log:
            self.process = subprocess.Popen(
                [self.root / "usr/bin/glewlwyd", "-c", self.write_files()],
                stdout=log,
                stderr=log,
                preexec_fn=fabric.die_with_parent,
            )
        # The package's documented initial account.
        wait_until(
            lambda: self.api("POST", "auth/", username="admin", password="password"),
            WAIT_TIMEOUT_S,
            "Glewlwyd runs",
        )
        self.configure(redirect_uri, resource)

    def __exit__(self, *_):
        self.process.kill()
        self.process.wait()

    def write_files(self):
        database, webapp, path = (
            self.directory / name for name in ("glewlwyd.db", "webapp", "glewlwyd.conf")
        )
        with contextlib.closing(sqlite3.connect(database)) as connection:
            connection.executescript(
                (self.root / "usr/share/dbconfig-common/data/glewlwyd/install/sqlite3").read_text(
                    "utf-8"
                )
            )
            # It stores a client that registers as public as confidential, and then rejects its requests.
            connection.executescript(
                """CREATE TRIGGER public_clients AFTER INSERT ON g_client_property
                WHEN NEW.gcp_name = 'token_endpoint_auth_method' AND NEW.gcp_value = 'none'
                BEGIN UPDATE g_client SET gc_confidential = 0 WHERE gc_id = NEW.gc_id; END;"""
            )
        subprocess.run(
            ["cp", "-rL", "/usr/share/glewlwyd/webapp", webapp],
            stderr=subprocess.DEVNULL,
            check=False,
        )
        subprocess.run(["rm", "-rf", webapp / "config.json"], check=True)
        settings = pathlib.Path("/etc/glewlwyd/config-2.7.json/config.json").read_text("utf-8")
        (webapp / "config.json").write_text(
            settings.replace("http://localhost:4593", self.url), "utf-8"
        )
        text = gzip.decompress(
            (self.root / "usr/share/doc/glewlwyd/glewlwyd.conf.sample.gz").read_bytes()
        ).decode()
        text = text.replace("/usr/lib/glewlwyd", str(self.root / "usr/lib/glewlwyd"))
        text = text.replace("/usr/share/glewlwyd/webapp", str(webapp)).replace(
            "/var/cache/glewlwyd/glewlwyd.db", str(database)
        )
        text = re.sub(
            r"(?m)^(port|external_url|cookie_domain|cookie_secure|user_middleware_module_path) *=.*",
            "",
            text,
        )
        (self.directory / "empty").mkdir()
        path.write_text(
            f'port={self.url.rpartition(":")[2]}\nexternal_url="{self.url}"\ncookie_secure=0\n'
            f'user_middleware_module_path="{self.directory / "empty"}"\n{text}',
            "utf-8",
        )
        return path

    def api(self, method, path, /, **body):
        request = urllib.request.Request(
            f"{self.url}/api/{path}",
            json.dumps(body).encode(),
            {"Content-Type": "application/json"},
            method=method,
        )
        try:
            return self.opener.open(request).status
        except OSError as error:
            raise NoResponse(f"{path}: {error}") from error

    def configure(self, redirect_uri, resource):
        key = subprocess.check_output(["openssl", "genrsa", "2048"], text=True)
        public = subprocess.check_output(
            ["openssl", "rsa", "-pubout"], input=key, text=True, stderr=subprocess.DEVNULL
        )
        self.api(
            "PUT",
            "mod/user/database",
            name="database",
            module="database",
            display_name="db",
            order_rank=0,
            readonly=False,
            parameters={
                "use-glewlwyd-connection": True,
                "data-format": {"groups": {"multiple": True, "read": True, "write": True}},
            },
        )
        self.api("PUT", "mod/user/database/reset")
        self.api(
            "POST",
            "scope/",
            name="notes",
            display_name="Notes",
            password_required=True,
            password_max_age=0,
            scheme={},
        )
        self.api(
            "POST",
            "client/",
            client_id=CLIENT_ID,
            name="erlmcp",
            confidential=True,
            enabled=True,
            password=CLIENT_SECRET,
            client_secret=CLIENT_SECRET,
            scope=["openid"],
            authorization_type=["code", "refresh_token"],
            token_endpoint_auth_method=["client_secret_basic"],
            redirect_uri=[redirect_uri],
        )
        claims = [
            {
                "name": name,
                "user-property": name,
                "type": "string",
                "mandatory": True,
                "on-demand": False,
                "scope": [],
            }
            for name in ("username", "groups")
        ]
        self.api(
            "POST",
            "mod/plugin/",
            module="oidc",
            name="oidc",
            display_name="OIDC",
            parameters={
                "iss": self.issuer,
                "jwt-type": "rsa",
                "jwt-key-size": "256",
                "key": key,
                "cert": public,
                "jwks-show": True,
                "access-token-duration": 3600,
                "refresh-token-duration": 86400,
                "code-duration": 600,
                "refresh-token-rolling": True,
                "allow-non-oidc": True,
                "auth-type-code-enabled": True,
                "auth-type-refresh-enabled": True,
                **{
                    f"auth-type-{kind}-enabled": False
                    for kind in ("token", "id-token", "none", "password", "client")
                },
                "subject-type": "public",
                "allowed-scope": ["openid", "notes"],
                "pkce-allowed": True,
                "claims": claims,
                "register-client-allowed": True,
                "register-client-auth-scope": [],
                "register-client-credentials-scope": ["notes"],
                "resource-allowed": True,
                "resource-scope": {"notes": [resource]},
                "resource-client-property": "resource",
                "resource-scope-and-client-property": False,
                "additional-parameters": [
                    {"user-parameter": "username", "token-parameter": "username"}
                ],
            },
        )

    def add_user(self, name):
        self.api(
            "POST",
            "user/",
            username=name,
            password=name,
            scope=["openid", "notes", "g_profile"],
            groups=["dev"],
        )


def decode(text):
    return base64.urlsafe_b64decode(text + "==")


class Notes(ProtectedUpstream):
    """An upstream that accepts only the RS256 access tokens that a real provider has issued for it."""

    def trust(self, issuer):
        self.resource_metadata["authorization_servers"] = [issuer]
        fetch = urllib.request.build_opener(urllib.request.ProxyHandler({})).open
        key = json.load(
            fetch(json.load(fetch(issuer + "/.well-known/openid-configuration"))["jwks_uri"])
        )["keys"][0]
        self.exponent, self.modulus = (int.from_bytes(decode(key[name]), "big") for name in "en")

    def user_of(self, authorization):
        if (authorization or "").count(".") != 2:
            return None
        signed, _, signature = authorization.removeprefix("Bearer ").rpartition(".")
        padded = pow(
            int.from_bytes(decode(signature), "big"), self.exponent, self.modulus
        ).to_bytes(512, "big")
        claims = json.loads(decode(signed.partition(".")[2]))
        valid = (
            padded.endswith(hashlib.sha256(signed.encode()).digest()) and claims["aud"] == self.url
        )
        return claims["username"] if valid else None
