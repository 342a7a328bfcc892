"""Skills for agents: an official client reads those of an upstream through the gateway."""

import json
import os
import re
import subprocess

import pytest

from gateway import Gateway
from lab import server_path
from mcp import CLIENTS, NODE, OFFER_SESSIONLESS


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


def test_skills_conform():
    """an upstream's skills pass the official client's checks, with and without a session"""
    if not os.path.exists(NODE):
        pytest.skip("the official clients are not installed: tools/deps/node.sh")
    server = {
        "command": "python3",
        "args": ["-BS", server_path("capability_server.py"), "2026-07-28", "docs"],
        "env": {"LIST_FILES": "1"},
        "state": "shared",
        "sandbox": False,
    }
    with Gateway(docs=server) as lab:
        lab.settings.update(OFFER_SESSIONLESS)
        lab.serve("docs")
        found = skills(lab.url)
        assert sorted(found) == ["common", "docs", "secret"]
        assert skills(lab.url, "2026-07-28") == found
        assert list(conformance(lab.url)) == [
            "Passed: 32/32, 0 failed, 0 warnings",
            "Passed: 6/6, 0 failed, 0 warnings",
        ]
