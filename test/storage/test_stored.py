"""What earlier releases stored opens whole (test/stored, and doc/operations/upgrading.md)."""

import json
import math
import os
import pathlib
import subprocess
import tarfile
import time

import pytest

import sse
import team
from cookie_browser import CookieBrowser
from host import KERNEL_ABI
from lab import WAIT_TIMEOUT_S, build_directory, wait_until
from login_client import Client
from sign_in_cluster import CLIENT_ID
from stored import SETS, StoredCluster, first_home_name

each_set = pytest.mark.parametrize("name", sorted(path.name for path in SETS.iterdir()))


def unpack(archive, directory):
    with tarfile.open(archive) as file:
        file.extraction_filter = lambda member, _: member  # keep the modes
        for member in file:
            member.uid, member.gid = os.getuid(), os.getgid()
        file.extractall(directory)


def assert_kept(stored, found, where=""):
    """Compare JSON values. A later release may add members to objects."""
    if isinstance(stored, dict):
        for name, value in stored.items():
            assert name in found, f"{where}/{name}"
            assert_kept(value, found[name], f"{where}/{name}")
    elif isinstance(stored, list):
        assert len(found) == len(stored), (where, stored, found)
        for index, (value, other) in enumerate(zip(stored, found)):
            assert_kept(value, other, f"{where}/{index}")
    else:
        assert found == stored, where


class Opened(StoredCluster):
    """A stopped node with the files of a set, whose clock continues where that set ends."""

    def __init__(self, name):
        super().__init__()
        self.contents = json.loads((SETS / name / "contents.json").read_text("utf-8"))
        unpack(SETS / name / "node.tar.xz", self.directory)
        self.mail.down = True  # so that the pending revocation stays
        for token, user in self.contents["connections"].items():
            self.notes.access_tokens[token] = {"user": user, "revoked": False}, math.inf
        for token, user in self.contents["sign_ins"].items():
            grant = {"user": user, "revoked": False, "client_id": CLIENT_ID, "refresh_token": token}
            self.provider.refresh_tokens[token] = grant
            self.provider.claims[user] = {"iat": self.contents["time"]}  # by the node's clock
        if KERNEL_ABI < 1:
            self.settings["ERLMCP_UPSTREAM_SANDBOX"] = "off"
        self.shift_clock(self.contents["time"] - time.time())

    def place_homes(self):
        """Give each home the name that its release would have chosen in this directory."""
        if (self.homes / ".origin").exists():  # then the names do not depend on the directory
            return
        for call in self.contents["calls"]:
            name = first_home_name(self.homes, "notebook", f"user:{call['user']}")
            (self.homes / call["home"]).rename(self.homes / name)

    def check_reports(self, *commands):
        for command in commands:
            assert_kept(self.contents["reports"][command], self.report(command), command)

    def check_audit_log(self):
        """The log has grown since the list was made."""
        stored = self.contents["reports"]["calls"][0]["calls"]
        assert_kept(stored, self.report("calls --limit 1000")[0]["calls"][: len(stored)])

    def check_revision(self):
        for part, stored in self.contents["revision"].items():
            shown = json.loads(self.admin("show", f"--{part}"))
            assert shown | {"baseRevision": ""} == stored | {"baseRevision": ""}

    def check_keys(self):
        for key, status in self.contents["keys"].items():
            assert team.User(self.member, "holder", key).send_hello().status == status

    def session(self, credential, session_id):
        user = team.User(self.member, "holder", credential)
        user.headers["Mcp-Session-Id"] = session_id
        return user

    def check_results(self):
        """A call that is sent again gets its stored result."""
        for call in self.contents["calls"]:
            user = self.session(call["key"], call["session"])
            response = user.send("POST", call["message"], headers={"Idempotency-Key": "once"})
            assert sse.last_message(response)["result"]["content"] == [
                {"type": "text", "text": f"saved {call['user']}"}
            ]

    def check_shared_secret(self):
        if token := self.contents.get("shared_secret"):
            user = team.User(self.member, "holder", self.contents["calls"][0]["key"]).initialize()
            assert call_when_listed(user, "wiki_env").split()[1] == token


def call_when_listed(user, tool):
    wait_until(lambda: tool in str(user.request("tools/list")), WAIT_TIMEOUT_S, f"{tool} is listed")
    return user.call(tool)


def check_person(lab, person):
    """The browser's session, the client's login and session, the token and the connection work."""
    name = person["name"]
    browser = CookieBrowser(lab, name)
    browser.cookies.update(person["cookies"])
    assert f"{name}@example.com" in browser.open("/account", follow=False).text

    user = lab.session(person["tokens"]["access_token"], person["session"])
    assert call_when_listed(user, "tracker_env") == f"{name}@example.com of-{name}"
    assert call_when_listed(user, "notes_whoami") == name

    refreshed = CookieBrowser(lab).post(
        "/oauth/token",
        {
            "client_id": person["client_id"],
            "grant_type": "refresh_token",
            "refresh_token": person["tokens"]["refresh_token"],
        },
    )
    assert refreshed.status == 200


@each_set
def test_data_directory(name):
    """every table, the sessions, a call's result, the audit log and the homes are as they were"""
    with Opened(name) as lab:
        contents = lab.contents
        lab.place_homes()
        lab.start()
        lab.check_reports(*contents["reports"].keys() - {"calls"})
        lab.check_audit_log()
        lab.check_revision()
        assert_kept(contents["rows"], lab.rows())
        lab.check_keys()
        lab.check_results()
        lab.check_shared_secret()
        for person in contents["people"]:
            check_person(lab, person)
        wait_until(
            lambda: any(
                form.get("token") == contents["revoked_at_mail"] for _, form in lab.mail.requests
            ),
            WAIT_TIMEOUT_S,
            "the pending revocation is sent",
        )
        for call in contents["calls"] if KERNEL_ABI >= 1 else []:  # only a sandbox has homes
            user = lab.session(call["key"], call["session"])
            assert call_when_listed(user, "notebook_load") == call["user"] + "\n"


@each_set
def test_backup(name):
    """a restore has the revisions, keys, blocks, sessions, results, and shared and personal tokens"""
    with Opened(name) as lab:
        backup = str(SETS / name / "erlmcp.backup")
        lab.member.wipe()
        lab.admin("backup", "verify", backup)
        lab.admin("restore", backup)
        lab.start()
        for key in lab.contents["keys"]:
            assert team.User(lab.member, "holder", key).send_hello().status == 401
        lab.admin("key", "reinstate")
        lab.check_reports("key list", "history")
        lab.check_revision()
        lab.check_keys()
        lab.check_results()
        lab.check_shared_secret()
        for person in lab.contents["people"]:
            user = Client(lab, person["name"]).redeem().user(lab.member).initialize()
            token = call_when_listed(user, "tracker_env").split()[1]
            assert token == f"of-{person['name']}"


@pytest.mark.parametrize(
    "archive", sorted(SETS.glob("*/init.tar.xz")), ids=lambda path: path.parent.name
)
def test_directory_of_init(tmp_path, archive):
    """its settings are read as they were meant, and a new host gets its CA, cookie and key"""

    def erlmcp(*arguments):
        command = [pathlib.Path(build_directory(), "src/cmd/erlmcp"), *arguments]
        done = subprocess.run(command, cwd=tmp_path, capture_output=True, text=True, check=False)
        assert done.returncode == 0, done
        return done.stdout

    def settings(host):
        lines = (tmp_path / "team" / host / "erlmcp.env").read_text("utf-8").splitlines()
        return {line for line in lines if line.startswith(("ERLANG_COOKIE", "ERLMCP_ACCOUNT_URL"))}

    unpack(archive, tmp_path)
    first = tmp_path / "team/192.0.2.1"
    shared = {name: (first / name).read_bytes() for name in ("ca.pem", "secrets.key", "rules.json")}
    before = settings("192.0.2.1")
    assert len(before) == 2
    shown = erlmcp("--dir", first, "config")
    for value in "erlmcp@192.0.2.1", "https://mcp.example.com", str(first / "rules.json"):
        assert value in shown

    erlmcp("init", "team", "192.0.2.4")
    for host in "192.0.2.1", "192.0.2.4":
        assert settings(host) == before
        for name, content in shared.items():
            assert (tmp_path / "team" / host / name).read_bytes() == content
