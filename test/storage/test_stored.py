"""What earlier releases stored opens whole (test/stored, and doc/operations/upgrading.md)."""

import json
import math
import os
import pathlib
import stat
import subprocess
import tarfile
import time

import pytest

import sse
import team
from cookie_browser import CookieBrowser
from host import KERNEL_ABI, previous_tree
from lab import WAIT_TIMEOUT_S, build_directory, wait_until
from login_client import Client
from sign_in_cluster import CLIENT_ID
from stored import SETS, StoredCluster, first_home_name, table_names

each_set = pytest.mark.parametrize("name", sorted(path.name for path in SETS.iterdir()))
each_set_with_packs = pytest.mark.parametrize(
    "name", sorted(path.parent.name for path in SETS.glob("*/backups.tar.xz"))
)
needs_sandbox = pytest.mark.skipif(KERNEL_ABI < 1, reason="only a sandbox has homes")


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


def contents_of(name):
    return json.loads((SETS / name / "contents.json").read_text("utf-8"))


class Opened(StoredCluster):
    """Stopped nodes with the files of a set, whose clock continues where that set ends."""

    def __init__(self, name, n_nodes=None):
        self.contents = contents_of(name)
        super().__init__(n_nodes or self.contents.get("members", 1))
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
        # With that file, the names do not depend on the directory.
        if any(pathlib.Path(self.directory).glob("data*/homes/.origin")):
            return
        for call in self.contents["calls"]:
            name = first_home_name(self.homes, "notebook", f"user:{call['user']}")
            (self.homes / call["home"]).rename(self.homes / name)

    def check_reports(self, *commands):
        for command in commands:
            assert_kept(self.contents["reports"][command], self.report(command), command)

    def check_audit_log(self):
        """The log has grown since the list was made."""

        def read_all():
            done = self.member.admin("calls", "--limit", "1000", "--json", code=None)
            report = json.loads(done.stdout)
            return not report["unreachable"] and report

        stored = self.contents["reports"]["calls"][0]["calls"]
        found = wait_until(read_all, WAIT_TIMEOUT_S, "all members respond")["calls"]
        assert_kept(stored, found[: len(stored)])

    def check_revision(self):
        for part, stored in self.contents["revision"].items():
            shown = json.loads(self.admin("show", f"--{part}"))
            assert shown | {"baseRevision": ""} == stored | {"baseRevision": ""}

    def check_keys(self):
        for key, status in self.contents["keys"].items():
            assert team.User(self.member, "holder", key).send_hello().status == status

    def check_rows(self):
        """A node's metrics have the table key_uses once it has rewritten one of its rows."""
        if keys := self.contents.get("expiring_keys"):
            assert team.User(self.member, "holder", keys[0]).send_hello().status == 200
            wait_until(lambda: "key_uses" in self.rows(), WAIT_TIMEOUT_S, "the use is recorded")
        assert_kept(self.contents["rows"], self.rows())

    def stopped_homes(self):
        """Return the IDs of the homes that have the mark of an exceeded quota."""
        entries = pathlib.Path(self.directory).glob("data*/homes/[!.]*")
        return {entry.name for entry in entries if entry.stat().st_mode & stat.S_ISVTX}

    def check_homes(self):
        """A home that was over its quota has room here. Only an original is ever served."""
        wait_until(lambda: not self.stopped_homes(), WAIT_TIMEOUT_S, "the quotas are reviewed")
        for name, stored in self.contents.get("homes", {}).items():
            expected = [
                home | {"status": "original"} if home["status"] == "over quota" else home
                for home in stored["list"]
            ]
            assert_kept(expected, self.notebooks(name), name)
            (original,) = (home["notes"] for home in expected if home["status"] == "original")
            for node in self.nodes:
                user = team.User(node, name, stored["key"]).initialize()
                assert call_when_listed(user, "notebook_load") == original
            assert_kept(expected, self.notebooks(name), name)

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

    def check_copied_home(self, node):
        """The notes come from a pack, so the model is told how old they are."""
        copied = self.contents["copied"]
        user = team.User(node, "holder", copied["key"]).initialize()

        def load():
            response = user.request("tools/call", name="notebook_load", arguments={})
            texts = [item["text"] for item in response.get("result", {}).get("content", [])]
            return copied["notes"] in texts and texts

        assert "restored" in str(wait_until(load, WAIT_TIMEOUT_S, "the notes are back"))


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


def test_every_table_is_in_a_set():
    """some set has rows of each table that the previous release declares"""
    rows = (contents_of(path.name)["rows"] for path in SETS.iterdir())
    stored = {table for counts in rows for table, count in counts.items() if count > 0}
    assert table_names(previous_tree()) - stored == set()


@each_set
def test_data_directory(name):
    """every table, the sessions, a call's result, the audit log and the homes are as they were"""
    with Opened(name) as lab:
        contents = lab.contents
        lab.place_homes()
        assert lab.stopped_homes() == {
            home["id"]
            for stored in contents.get("homes", {}).values()
            for home in stored["list"]
            if home["status"] == "over quota"
        }
        lab.start()
        lab.check_reports(*contents["reports"].keys() - {"calls"})
        lab.check_audit_log()
        lab.check_revision()
        lab.check_rows()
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
        if KERNEL_ABI < 1:  # only a sandbox has homes
            return
        lab.check_homes()
        for call in contents["calls"]:
            user = lab.session(call["key"], call["session"])
            assert call_when_listed(user, "notebook_load") == call["user"] + "\n"


@each_set
def test_backup(name):
    """a restore has the revisions, keys, blocks, sessions, results, and shared and personal tokens"""
    with Opened(name, n_nodes=1) as lab:
        backup = str(SETS / name / "erlmcp.backup")
        lab.member.wipe()
        lab.admin("backup", "verify", backup)
        lab.admin("restore", backup)
        lab.start()
        for key in lab.contents["keys"]:
            assert team.User(lab.member, "holder", key).send_hello().status == 503
        suspended = lab.contents.get("suspended")
        lab.admin("key", "reinstate", *(["--except", ",".join(suspended)] if suspended else []))
        lab.check_reports("key list", "history")
        lab.check_revision()
        lab.check_keys()
        lab.check_results()
        lab.check_shared_secret()
        for person in lab.contents["people"]:
            user = Client(lab, person["name"]).redeem().user(lab.member).initialize()
            token = call_when_listed(user, "tracker_env").split()[1]
            assert token == f"of-{person['name']}"


@needs_sandbox
@each_set_with_packs
def test_copy_of_a_home(name):
    """a home comes back from its copy if its own member returns without its disk"""
    with Opened(name) as lab:
        lost = lab.node(lab.contents["copied"]["node"])
        lost.wipe()
        lab.start()
        lab.check_copied_home(lab.others(lost)[0])


@needs_sandbox
@each_set_with_packs
def test_packs_of_a_backup(name):
    """the members' merged backups bring a home back"""
    with Opened(name, n_nodes=1) as lab:
        unpack(SETS / name / "backups.tar.xz", lab.directory)
        lab.member.wipe()
        lab.admin("restore", f"{lab.directory}/backups/3.backup")
        lab.start()
        lab.admin("key", "reinstate")
        lab.check_copied_home(lab.member)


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
