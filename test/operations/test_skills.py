"""Skills for agents: an official client reads the runbooks from an installed release."""

import json
import os
import posixpath
import re
import subprocess
import tempfile

import pytest

from lab import TOP, build_directory
from mcp import CLIENTS, NODE, OFFER_SESSIONLESS, Tools


def skills(url, *version):
    """Read all skills as {name: {uri: text}}. The client verifies each file's size and digest."""
    done = subprocess.run(
        [NODE, "skills.mjs", url, *version],
        cwd=CLIENTS,
        check=False,
        text=True,
        timeout=120,
        stdout=subprocess.PIPE,
        stderr=subprocess.STDOUT,
    )
    assert done.returncode == 0, done.stdout
    return {skill["name"]: skill["files"] for skill in map(json.loads, done.stdout.splitlines())}


def conformance(url):
    """Run the official skills scenarios, which belong to no protocol revision, and yield their summaries."""
    for scenario in ("sep-2640-skills-enumeration", "sep-2640-skills-manifest"):
        done = subprocess.run(
            [
                NODE,
                "node_modules/.bin/conformance",
                "server",
                "--url",
                url,
                "--spec-version",
                "2026-07-28",
                "--force",
                "--scenario",
                scenario,
            ],
            cwd=CLIENTS,
            text=True,
            check=False,
            stdout=subprocess.PIPE,
            stderr=subprocess.STDOUT,
            timeout=120,
        )
        yield re.search(r"Passed: .*|$", done.stdout).group(0) or done.stdout


def test_runbooks():
    """the admin tools include the runbooks as a skill, with valid links, with and without a session"""
    if not os.path.exists(NODE):
        pytest.skip("the official clients are not installed: tools/deps/node.sh")
    with tempfile.TemporaryDirectory(prefix="erlmcp-skills-") as root:
        subprocess.run(
            [os.path.join(TOP, "tools", "install.sh"), build_directory(), root, "/opt"],
            check=True,
            stdout=subprocess.DEVNULL,
        )
        with Tools(
            ERLMCP_MCP_ADMIN_TOOLS="true",
            ERLMCP_ROOT=os.path.join(root, "opt"),
            **OFFER_SESSIONLESS,
        ) as lab:
            found = skills(lab.url)
            assert skills(lab.url, "2026-07-28") == found
            assert list(conformance(lab.url)) == [
                "Passed: 32/32, 0 failed, 0 warnings",
                "Passed: 6/6, 0 failed, 0 warnings",
            ]
    assert list(found) == ["erlmcp-runbooks"], found
    files = found["erlmcp-runbooks"]
    followed = [uri for uri in files if "/runbooks/" in uri or uri.endswith("SKILL.md")]
    assert len(followed) > 8, followed
    for uri in followed:
        for link in re.findall(r"\]\(([^):#]+\.md)", files[uri]):
            path = posixpath.normpath(
                posixpath.join(posixpath.dirname(uri[len("skill:/") :]), link)
            )
            assert f"skill:/{path}" in files, f"{uri} refers to {link}"
