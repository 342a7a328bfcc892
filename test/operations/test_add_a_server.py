"""Runs the guide "Add a server" on three nodes, offline.

The entries and rules are taken from the page. A local registry serves the packages, which load the
real servers from the test's node_modules, and the page's paths are moved into a temporary directory.
"""

import json
import pathlib
import re
import shutil

import pytest

import guides
import outputs
import team
from gateway import python
from host import KERNEL_ABI
from http_upstream import HttpUpstream
from lab import WAIT_TIMEOUT_S, wait_until
from real_servers import PACKAGES, installed
from registries import NpmRegistry
from server_guide import PAGE, RULES, VARIABLE, add_entries
from sign_in_cluster import SignInCluster


def publish(registry, name):
    package = f"@modelcontextprotocol/{name}"
    registry.publish(
        {"name": package, "version": "2026.8.31", "bin": {name: "main.mjs"}},
        {
            "main.mjs": f'#!/usr/bin/env node\nimport "{PACKAGES}/{package}/dist/index.js";\n'.encode()
        },
    )


class Reader:
    """Follows the page on the first node. `moved` maps its paths and URLs to those of the test."""

    def __init__(self, lab, directory, moved):
        self.lab, self.directory, self.moved = lab, directory, moved

    def run(self, heading, first, last):
        """Run a section's blocks, from the one that starts with `first` to the one that starts with `last`."""
        transcript = guides.Transcript(VARIABLE)
        script = transcript.excerpt(PAGE, heading, first, last)
        done = self.lab.nodes[0].shell("bash", "-ec", f"cd {self.directory}\n{script}", timeout=200)
        assert done.returncode == 0, done
        transcript.check(done.stdout)

    def edit(self, heading):
        """Add the entries and rules of a section to the reader's copies."""
        files = self.directory / "new-servers.json", self.directory / "new-rules.json"
        servers, rules = (json.loads(file.read_text()) for file in files)
        add_entries(heading, servers, rules, self.moved.items())
        for file, document in zip(files, (servers, rules)):
            file.write_text(json.dumps(document))

    def wait_up(self, name):
        pattern = rf"^{name} .*: [1-9].*\n(  \S.*\n)??(  \S+ +up .*\n(      .*\n)*){{3}}"
        wait_until(
            lambda: re.search(
                pattern, self.lab.nodes[0].run("erlmcp-admin", "upstreams").stdout, re.M
            ),
            WAIT_TIMEOUT_S,
            f"{name} is up on all nodes",
        )


def add_package(reader, carol):
    heading = "Adding an npx package"
    reader.run(heading, "erlmcp-admin show", "erlmcp-admin show")
    reader.edit(heading)
    reader.run(heading, "erlmcp-admin apply", "erlmcp-admin apply")
    reader.wait_up("notes")
    reader.run(heading, "erlmcp-admin upstreams", "erlmcp-admin upstreams")
    note = pathlib.Path(reader.moved["/srv/notes"], "note")
    note.write_text("hello")
    assert carol.call("notes_read_text_file", path=str(note)) == "hello"


def add_personal_tokens(reader, carol):
    heading = "Using personal tokens"
    reader.run(heading, "erlmcp-admin show", "erlmcp-admin show")
    reader.edit(heading)
    reader.run(heading, "erlmcp-admin apply", "erlmcp-admin apply")
    reader.wait_up("crm")
    (shown,) = guides.blocks(PAGE, "text", heading)
    assert outputs.difference(shown, carol.call("crm_get-env"), variable=VARIABLE) is None
    browser = reader.lab.sign_in(key=carol.key)
    browser.submit(browser.open("/account"), "Save", having="crm", secret="token-of-carol")
    assert json.loads(carol.call("crm_get-env"))["CRM_TOKEN"] == "token-of-carol"
    reader.run(heading, "erlmcp-admin upstreams", "erlmcp-admin user show")


def add_shared_tokens(reader, search):
    for name in "wiki", "search":
        (reader.directory / f"{name}.token").write_text(f"token-of-{name}\n")
    reader.run("Using a shared token", "erlmcp-admin secret", "erlmcp-admin secret")
    command = f"erlmcp-admin secret set search <{reader.directory}/search.token"
    assert reader.lab.nodes[0].shell("sh", "-c", command).returncode == 0
    search.tokens.add("token-of-search")
    reader.edit("Using a shared token")
    node = reader.lab.nodes[0]
    node.admin("apply", "--servers", str(reader.directory / "new-servers.json"))
    alice = team.User(node, "alice", groups="sre")
    wait_until(
        lambda: all(
            name in str(alice.request("tools/list")) for name in ("wiki_get-env", "search_remember")
        ),
        WAIT_TIMEOUT_S,
        "the tools are listed",
    )
    assert json.loads(alice.call("wiki_get-env"))["WIKI_TOKEN"] == "token-of-wiki"
    assert alice.call("search_remember", word="hello") == "hello"


@pytest.mark.skipif(KERNEL_ABI < 2, reason="needs Landlock")
def test_add_a_server(tmp_path):
    """the guide adds an npx package and servers with personal and shared tokens, and shows their real output"""
    if not installed() or not shutil.which("npx"):
        pytest.skip("npx or the example servers are not installed: tools/deps/node.sh")
    with NpmRegistry() as registry, HttpUpstream(secret="required") as search, SignInCluster(
        3, provider=False, demo=python("good")
    ) as lab:
        publish(registry, "server-filesystem")
        publish(registry, "server-everything")
        (tmp_path / "notes").mkdir()
        (tmp_path / "rules.json").write_text(json.dumps({"rules": RULES}))
        # The sandbox grants the directories in PATH, so the packages can load the real servers.
        lab.settings.update(
            ERLMCP_MCP_RULES_FILE=str(tmp_path / "rules.json"),
            ERLMCP_UPSTREAM_SANDBOX="on",
            PATH=f"{lab.nodes[0].environment()['PATH']}:{PACKAGES}",
            npm_config_registry=registry.url,
            no_proxy="*",
        )
        reader = Reader(
            lab.serve(),
            tmp_path,
            {
                "/srv/notes": str(tmp_path / "notes"),
                "https://search.example.com/mcp": search.url,
            },
        )
        carol = team.User(lab.nodes[1], "carol", groups="dev")
        add_package(reader, carol)
        add_personal_tokens(reader, carol)
        add_shared_tokens(reader, search)
