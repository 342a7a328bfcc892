"""The official conformance suite's client authorization scenarios, with the gateway as the client.

Left out: client credentials (test_company_credentials.py), DPoP and token exchange, servers without
any metadata, and basic-cimd, which expects a fixed client ID.
"""

import os
import subprocess
import sys

import pytest

from lab import TOP
from mcp import NODE, SUITE

SCENARIOS = """
    metadata-default metadata-var1 metadata-var2 metadata-var3 metadata-issuer-mismatch resource-mismatch
    2025-03-26-oauth-metadata-backcompat pre-registration authorization-server-migration
    token-endpoint-auth-basic token-endpoint-auth-post token-endpoint-auth-none
    scope-from-www-authenticate scope-from-scopes-supported scope-omitted-when-undefined scope-step-up
    scope-retry-limit offline-access-scope offline-access-not-supported
    iss-supported iss-not-advertised iss-supported-missing iss-wrong-issuer iss-unexpected iss-normalized
""".split()


@pytest.mark.skipif(
    not os.path.exists(NODE), reason="the conformance suite is not installed: tools/deps/node.sh"
)
@pytest.mark.parametrize("scenario", SCENARIOS)
def test_scenario(scenario, tmp_path):
    """the gateway passes a client authorization scenario"""
    client = os.path.join(TOP, "test", "lab", "connecting_client.py")
    done = subprocess.run(
        [
            NODE,
            SUITE,
            "client",
            "--command",
            f"{sys.executable} {client}",
            "--scenario",
            "auth/" + scenario,
            "--timeout",
            "90000",
            "-o",
            tmp_path,
        ],
        env={**os.environ, "PYTHONPATH": os.pathsep.join(sys.path)},
        stdout=subprocess.PIPE,
        stderr=subprocess.STDOUT,
        text=True,
        check=False,
        timeout=120,
    )
    assert done.returncode == 0, done.stdout
