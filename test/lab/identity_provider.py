"""oidc-provider as the identity provider of a lab, and other Node.js scripts."""

import contextlib
import json
import os
import subprocess
import time
import unittest

from mcp import CLIENTS, NODE


class Script(contextlib.AbstractContextManager):
    """A Node.js script in test/support/sdk that answers each JSON line with one."""

    def __init__(self, *arguments):
        if not os.path.exists(NODE) or not os.path.exists(
            os.path.join(CLIENTS, "node_modules", "oidc-provider")
        ):
            raise unittest.SkipTest("oidc-provider is not installed: tools/deps/node.sh")
        self.process = subprocess.Popen(
            [NODE, *arguments],
            cwd=CLIENTS,
            text=True,
            stdin=subprocess.PIPE,
            stdout=subprocess.PIPE,
        )

    def read(self):
        return json.loads(self.process.stdout.readline())

    def send(self, **command):
        print(json.dumps(command), file=self.process.stdin, flush=True)
        return self.read()

    def __exit__(self, *_):
        self.process.kill()
        self.process.communicate()


class Provider(Script):
    """oidc-provider as the identity provider of a lab."""

    def __init__(self, lab, resource, *tls):
        super().__init__("identity_provider.mjs", *tls)
        self.issuer = self.read()["issuer"]
        self.resource = resource
        lab.settings.update(
            ERLMCP_OAUTH_ISSUER=self.issuer,
            ERLMCP_OAUTH_RESOURCE=resource,
            ERLMCP_OAUTH_REQUIRED_SCOPES="mcp",
            ERLMCP_OAUTH_GROUPS_CLAIM="realm_access.roles",
        )

    def token(self, kid=None, **claims):
        return self.send(
            kid=kid,
            sign={
                "sub": "alice",
                "aud": self.resource,
                "scope": "mcp",
                "exp": time.time() + 3600,
                **claims,
            },
        )["token"]


class AuthRouter(Script):
    """An upstream at `url` behind the official SDK's authorization router. Its tool "whoami" returns the token's user."""

    def __init__(self, *arguments):
        super().__init__("auth_router.mjs", *arguments)
        started = self.read()
        self.url, self.issuer = started["url"], started["issuer"]

    def expire_access_tokens(self):
        """Return the numbers of "clients" and "refreshes" so far."""
        return self.send()
