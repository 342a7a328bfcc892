"""Pins for upstreams at which each user logs in: doc/guides/pinning.md."""

import json
import re

import pytest

from connection_cluster import PUBLIC_URL, Cluster, Person, ProjectsHandler
from lab import wait_until
from oauth_servers import ProtectedUpstream


@pytest.mark.parametrize("shares", [True, False])
def test_pins_cover_each_login(shares):
    """a definition that only one user's login reveals is withheld from that user, and the others keep theirs"""
    with ProtectedUpstream() as web:
        web.RequestHandlerClass = ProjectsHandler
        entry = {"url": web.url, "oauth": {"shareDescriptions": shares}}
        with Cluster(1, provider=False, public_url=PUBLIC_URL, web=entry) as lab:
            node = (
                lab.enable_audit(ERLMCP_FETCH_ALLOWED_NETWORKS="127.0.0.1/32").serve("web").nodes[0]
            )
            alice, bob = Person(lab, "alice"), Person(lab, "bob")
            wait_until(lambda: "web_connect" in alice.tools(), 30, "the connect tool is listed")
            alice.connect("web")
            assert alice.call("web_whoami") == "alice"
            node.admin("pin", "web", "--file", lab.file + ".pins")
            with open(lab.file + ".new", "w", encoding="utf-8") as file:
                json.dump(
                    {
                        "mcpServers": {
                            "web": {**entry, "pins": {"file": lab.file + ".pins", "enforce": True}}
                        }
                    },
                    file,
                )
            node.admin("apply", "--servers", file.name)
            bob.connect("web")
            assert re.search(
                "differs from its pins|Unknown tool",
                str(bob.request("tools/call", name="web_search")),
            )
            assert bob.call("web_whoami") == "bob" and alice.call("web_whoami") == "alice"
            assert "project-of-bob" not in str(
                [bob.request("tools/list"), bob.request("server/discover")]
            )
            wait_until(lambda: "web_search" in alice.tools(), 30, "the pinned definition is listed")
            assert alice.call("web_search", project="a") == "a"
