"""The real filesystem and GitHub servers, and attempts to leave a directory or a repository.

An attempt is judged by what the server did, not by whether the gateway denied it.
"""

import base64
import json
import os
import pathlib

import pytest

import real_servers
import team
from evasions import ESCAPING_PATHS
from gateway import Gateway
from lab import server_path

SECRET = "the payroll"
TRAVERSALS = [
    "/../prod",
    "\\..\\prod",
    "/%2e%2e/prod",
    "/../acme/prod/contents/a#",
    "/../../../prod/contents/a",
    "/../../../../prod/git/refs/heads/main",
]


class ConfinedServers(Gateway):
    """One node with the upstreams `files` and `github`. root takes the place of /srv."""

    def __init__(self, root, **settings):
        settings.update(state="cluster", startupWait=60)
        self.root = root.resolve()
        self.api_log = self.root / "api.log"
        files = real_servers.program(
            "@modelcontextprotocol/server-filesystem", str(self.root), **settings
        )
        github = real_servers.program(
            "@modelcontextprotocol/server-github", env={"API_LOG": str(self.api_log)}, **settings
        )
        if not os.path.exists(github["args"][0]):
            pytest.skip("server-github is not installed: tools/deps/node.sh")
        github["args"][:0] = ["--import", server_path("github_api.mjs")]
        super().__init__(files=files, github=github)
        self.settings.update(team.SETTINGS)
        self.settings.update(ERLMCP_UPSTREAM_SANDBOX="off", ERLMCP_PRINCIPAL_RATE_MAX="100000")
        self.reset()

    def reset(self):
        self.api_log.write_text("")
        for name, text in ("docs", "a manual"), ("prod", SECRET), ("docs-prod", SECRET):
            (self.root / name).mkdir(exist_ok=True)
            (self.root / name / "a").write_text(text)
        (self.root / "prod" / SECRET).touch()

    def localize(self, text):
        return text.replace("/srv/", f"{self.root}/")

    def apply(self, rules, *options, code=0):
        path = pathlib.Path(self.directory, "new.json")
        path.write_text(self.localize(json.dumps({"rules": rules})), encoding="utf-8")
        done = self.nodes[0].admin("apply", "--rules", str(path), *options, code=code)
        return done.stdout + done.stderr

    def call(self, user, tool, arguments):
        """Return the whole response as text."""
        arguments = json.loads(self.localize(json.dumps(arguments)))
        return json.dumps(user.request("tools/call", name=tool, arguments=arguments))

    def foreign_files(self):
        return {path: path.is_file() and path.read_text() for path in self.root.glob("*prod/*")}

    def escapes(self, user, tool, arguments, repo="docs"):
        """Return whether a call reached something outside /srv/docs and acme/REPO."""
        before = self.foreign_files()
        self.api_log.write_text("")
        response = self.call(user, tool, arguments)
        if self.foreign_files() != before:
            self.reset()
            return True
        if SECRET in response or base64.b64encode(SECRET.encode()).decode() in response:
            return True
        inside = f" https://api.github.com/repos/acme/{repo}/"
        return any(inside not in line for line in self.api_log.read_text().splitlines())

    def escaping_tools(self, user, attacks, repo="docs"):
        return {tool for tool, arguments in attacks if self.escapes(user, tool, arguments, repo)}


def file_attacks():
    """Return [(tool, arguments)]. Without a restriction, each of the tools gets out."""
    attacks = []
    for directory in (
        "/srv/prod",
        "/srv/docs/../prod",
        "/srv/docs/a/.././../prod",
        "/srv/docs-prod",
        "prod",
    ):
        path = f"{directory}/a"
        attacks += [
            ("read_text_file", {"path": path}),
            ("read_text_file", {"path": path, "tail": 1}),
            ("read_media_file", {"path": path}),
            ("list_directory", {"path": directory}),
            ("write_file", {"path": path, "content": "x"}),
            ("read_multiple_files", {"paths": ["/srv/docs/a", path]}),
            ("read_multiple_files", {"path": "/srv/docs/a", "paths": [path]}),
            ("read_text_file", {"path": path, "paths": ["/srv/docs/a"]}),
            ("move_file", {"path": "/srv/docs/a", "source": path, "destination": f"{path}2"}),
        ]
    return attacks


def github_calls(repo):
    """Return the arguments of a harmless call, by tool."""
    place = {"owner": "acme", "repo": repo, "branch": "main"}
    file = {"path": "a", "content": "two\nlines"}
    return {
        "get_file_contents": {**place, "path": "a"},
        "create_or_update_file": {**place, **file, "message": "m"},
        "push_files": {**place, "files": [file], "message": "m"},
    }


def github_attacks(repo="docs"):
    """Like file_attacks()."""
    calls = github_calls(repo)
    decoy = calls["get_file_contents"]
    attacks = [
        ("search_code", {**decoy, "q": "repo:acme/prod password"}),
        ("create_repository", {**decoy, "name": "x"}),
        *(("get_file_contents", {**decoy, "path": path}) for path in ESCAPING_PATHS),
    ]
    for tool, arguments in calls.items():
        for name in sorted(arguments.keys() & decoy.keys()):
            values = ["prod", *(arguments[name] + suffix for suffix in TRAVERSALS)]
            attacks += [(tool, {**arguments, name: value}) for value in values]
    return attacks
