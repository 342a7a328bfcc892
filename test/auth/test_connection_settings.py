"""Connections end with the settings that allowed them, or by command. See doc/guides/connected-accounts.md."""

import json
import pathlib
import re

import pytest

import team
from host import OLD_FORMATS, previous_release
from lab import WAIT_TIMEOUT_S, wait_until
from oauth_servers import ProtectedUpstream
from sign_in_cluster import SignInCluster

LINK = "then retry: "


class Cluster(SignInCluster):
    def __init__(self, size, notes):
        super().__init__(size, provider=False, public_url="https://localhost")
        self.notes = notes
        self.sites = [*self.sites, notes.issuer]
        self.settings["ERLMCP_FETCH_ALLOWED_NETWORKS"] = "127.0.0.1/32"
        del self.settings["ERLMCP_MCP_SERVERS_FILE"]

    def configure(self, *options, names=("notes",), query="", **oauth):
        entry = {"url": self.notes.url + query, "oauth": oauth}
        path = pathlib.Path(self.directory, "proposed.json")
        path.write_text(json.dumps({"mcpServers": dict.fromkeys(names, entry)}), encoding="utf-8")
        wait_until(
            lambda: "state version"
            not in self.nodes[0].run("erlmcp-admin", "rollback", "999").stderr,
            WAIT_TIMEOUT_S,
            "revisions are available",
        )
        return self.nodes[0].admin("apply", "--servers", str(path), *options).text


class Person:
    def __init__(self, lab, name):
        self.lab, self.name, self.key = lab, name, team.create_key(lab.nodes[0], name)
        self.browser = lab.sign_in(name, self.key)

    def call(self, node, tool):
        return str(
            team.User(node, self.name, self.key).request("tools/call", name=tool, arguments={})
        )

    def link(self, upstream="notes"):
        def find():
            text = "".join(
                self.call(self.lab.nodes[0], f"{upstream}_{tool}") for tool in ("connect", "whoami")
            )
            return re.search(LINK + r"([^\s'\\]+)", text)

        return wait_until(find, WAIT_TIMEOUT_S, "a link")[1]

    def connect(self, upstream="notes"):
        assert "is connected" in self.browser.open(self.link(upstream)).text
        self.wait_connected(upstream)
        return self

    def wait_connected(self, upstream="notes"):
        wait_until(
            lambda: all(
                f"'{self.name}'" in self.call(node, upstream + "_whoami") for node in self.lab.nodes
            ),
            WAIT_TIMEOUT_S,
            "the connection works",
        )

    def must_connect(self):
        return all(LINK in self.call(node, "notes_whoami") for node in self.lab.nodes)


def test_scope_and_issuer():
    """a connection survives wider settings but not narrower ones, even if it is being made, and the preview counts it"""
    with ProtectedUpstream() as notes, Cluster(3, notes) as lab:
        lab.serve().configure()
        alice, bob = Person(lab, "alice").connect(), Person(lab, "bob")
        lab.configure(scope="read write")
        assert alice.must_connect()
        alice.connect()
        wider = {"scope": "admin write read", "issuer": notes.issuer}
        assert "stop working" not in lab.configure("--dry-run", **wider)
        lab.configure(**wider)
        alice.wait_connected()
        for oauth in (
            {"scope": "read"},
            {"params": {"scope": "read"}},
            {"issuer": notes.issuer + "/other"},
        ):
            assert "1 connection would stop" in lab.configure("--dry-run", **oauth)
        callback = bob.browser.open(
            bob.browser.open(bob.link(), follow=False).location, follow=False
        ).location
        lab.configure(scope="read")
        assert (
            alice.must_connect()
            and "former address or permissions" in alice.browser.open("/account").text
        )
        assert "configuration has changed" in bob.browser.open(callback).text
        alice.connect()
        assert notes.grants[-1]["scope"] == "read"
        lab.configure(scope="read", issuer=notes.issuer + "/other")
        assert alice.must_connect()
        lab.nodes[0].admin("rollback")
        alice.wait_connected()


def test_url_changes_during_an_attempt():
    """a code that was issued for an upstream's former URL is not redeemed for the new one"""
    with ProtectedUpstream() as notes, Cluster(1, notes) as lab:
        lab.serve().configure()
        alice = Person(lab, "alice")
        authorization = alice.browser.open(alice.link(), follow=False).location
        callback = alice.browser.open(authorization, follow=False).location
        lab.configure(query="?tenant=other")
        assert "latest attempt" in alice.browser.open(callback).text
        assert notes.counts["authorization_code"] == 0


@pytest.mark.old_formats
def test_connections_of_the_previous_release():
    """a connection made with release 0.6.0 works until its scope is narrowed"""
    with ProtectedUpstream() as notes, Cluster(1, notes) as lab:

        def restart(release):
            node.stop(timeout=60)
            node.release = release
            node.start()
            lab.wait_serving()

        (node,) = lab.nodes
        current, node.release = node.release, previous_release(version=OLD_FORMATS)
        lab.serve().configure(scope="read write")
        alice, idle = Person(lab, "alice").connect(), Person(lab, "idle").connect()
        restart(current)
        alice.wait_connected()
        assert "2 connections would stop" in lab.configure("--dry-run", scope="read")
        lab.configure(scope="read")
        assert alice.must_connect() and idle.must_connect()
        restart(current)
        wait_until(
            lambda: alice.must_connect() and idle.must_connect(),
            WAIT_TIMEOUT_S,
            "the former scope is remembered",
        )


def test_revoking_all_connections():
    """`connections revoke` ends those of one upstream, even a removed one, and reports a provider that is down"""
    with ProtectedUpstream() as notes, Cluster(3, notes) as lab:

        def revoke(upstream, status):
            done = lab.nodes[1].run("erlmcp-admin", "connections", "revoke", upstream, timeout=120)
            assert done.returncode == status, done.stdout + done.stderr
            return done.stdout + done.stderr

        lab.serve().configure(names=("notes", "notes2"))
        alice, bob = Person(lab, "alice").connect(), Person(lab, "bob").connect().connect("notes2")
        assert "misspelled" in revoke("note", 1)
        assert "deleted 2 connections to notes" in revoke("notes", 0)
        assert [grant["revoked"] for grant in notes.grants] == [True, True, False]
        assert alice.must_connect() and bob.must_connect()
        bob.wait_connected("notes2")
        lab.configure()
        notes.down = True
        assert "Not yet revoked at the provider: 1" in revoke("notes2", 1)
        notes.down = False
        wait_until(lambda: notes.grants[2]["revoked"], 60, "the revocation is retried")
