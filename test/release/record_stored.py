"""Records this version's sets in test/stored. A set that exists is never replaced.

    pytest test/release/record_stored.py

Run it just before a release that changes a format. All keys in a set are made up.
"""

import io
import json
import pathlib
import re
import shutil
import subprocess
import tarfile
import time

import pytest

import team
from host import previous_release
from lab import WAIT_TIMEOUT_S, build_directory, wait_until
from login_client import Client
from recovery import files_of
from stored import SETS, StoredCluster, script

PROGRAM = pathlib.Path(build_directory(), "src/cmd/erlmcp")
REPORTS = ["key list", "user list", "secret list", "history", "calls"]
RULES = {"rules": [{"users": ["*"], "upstreams": ["*"]}]}


def version_of(program):
    return subprocess.check_output([program, "--version"], text=True).split()[1]


def run_as(lab, release, **settings):
    node = lab.member
    if node.running():
        assert node.stop() == 0
    node.release, node.settings = release, settings
    lab.serve("notebook")


def call_when_listed(user, pattern):
    listed = wait_until(lambda: re.search(pattern, str(user.request("tools/list"))), WAIT_TIMEOUT_S)
    return user.call(listed[0])


def record_keys(lab, prefix):
    """Return keys, each with the status that it gets."""
    keys = {
        name: lab.admin("key", "create", "--user", prefix + name, "--groups", "dev,sre").strip()
        for name in ("ann", "bob", "eve")
    }
    assert team.User(lab.member, "ann", keys["ann"]).initialize().call("notebook_load") == ""
    lab.admin("key", "revoke", keys["bob"])
    lab.admin("user", "block", prefix + "eve")
    return {keys["ann"]: 200, keys["bob"]: 401, keys["eve"]: 403}


def record_person(lab, name):
    """Sign in with a browser and a client, save a token, and connect an account."""
    browser, client = lab.sign_in(name), Client(lab, name).redeem()
    user = client.user(lab.member).initialize()
    (form,) = (
        form
        for form in browser.open("/account").forms
        if {"save_secret", "tracker"} <= set(form["fields"].values())
    )
    assert browser.post(form["action"], {**form["fields"], "secret": f"of-{name}"}).status == 200
    for upstream in "notes", "mail":
        link = re.search(r"retry: (\S+)", call_when_listed(user, f"{upstream}_(connect|whoami)"))
        assert "is connected" in browser.open(link[1]).text
    return browser, {
        "name": name,
        "cookies": browser.cookies,
        "client_id": client.id,
        "tokens": client.tokens,
        "session": user.headers["Mcp-Session-Id"],
    }


def record_call(lab, user, key):
    """Write a file in the user's home, with a call whose result is stored."""
    client = team.User(lab.member, user, key).initialize()
    message = client.message("tools/call", name="notebook_save", arguments={"line": user})
    assert b"saved" in client.send("POST", message, headers={"Idempotency-Key": "once"}).read()
    assert user + "\n" in (path.read_text() for path in lab.homes.rglob("notes"))
    return {
        "user": user,
        "key": key,
        "session": client.headers["Mcp-Session-Id"],
        "message": message,
    }


def fill(lab, contents, prefix=""):
    keys = record_keys(lab, prefix)
    browser, person = record_person(lab, prefix + "carol")
    contents["keys"].update(keys)
    contents["people"].append(person)
    contents["calls"].append(record_call(lab, prefix + "ann", next(iter(keys))))
    return browser


def record_removal(lab):
    """Remove a user who has a home, release the name, and return that user's key."""
    key = lab.admin("key", "create", "--user", "dave").strip()
    assert team.User(lab.member, "dave", key).initialize().call("notebook_load") == ""
    lab.admin("user", "remove", "dave")
    lab.admin("user", "unblock", "dave")
    return key


def record_shared_secret(lab):
    """Add a server whose token the cluster stores, and return that token."""
    token = "of-everyone"
    done = lab.member.shell("sh", "-c", f"echo {token} | erlmcp-admin secret set wiki")
    assert done.returncode == 0, done
    file = pathlib.Path(lab.file)
    servers = json.loads(file.read_text())
    servers["mcpServers"]["wiki"] = script("env_server.py", env={"TOKEN": "${secret:wiki}"})
    file.write_text(json.dumps(servers))
    lab.admin("apply", "--force", "--servers", lab.file)
    return token


def record_revocation(lab, browser):
    """Disconnect an account while its provider is down, and return its refresh token."""
    lab.mail.down = True
    browser.submit(browser.open("/account"), "Disconnect", having="mail")
    return lab.mail.grants[-1]["refresh_token"]


def pack(target, directory, names):
    """Write an archive that says nothing about the machine that made it."""

    def anonymize(member):
        member.uid = member.gid = 0
        member.uname = member.gname = ""
        return member

    archive = io.BytesIO()
    with tarfile.open(fileobj=archive, mode="w:xz") as file:
        for name in names:
            file.add(pathlib.Path(directory, name), name, filter=anonymize)
    target.write_bytes(archive.getvalue())


def record_init(target, directory):
    hosts = ["--name", "mcp.example.com", "192.0.2.1", "192.0.2.2", "192.0.2.3"]
    (directory / "mcp.json").write_text('{"mcpServers": {"a": {"command": "cat"}}}')
    command = [PROGRAM, "init", "team", "--config", "mcp.json", *hosts]
    subprocess.run(command, cwd=directory, check=True)
    (directory / "team/steps.txt").unlink()  # commands with this machine's paths; nothing reads it
    pack(target, directory, ["team"])


@pytest.mark.parametrize("inherited", [False, True], ids=["own", "inherited"])
def test_record(tmp_path, inherited):
    """The own set ends in a snapshot. The inherited one is a log that the previous release began."""
    previous = previous_release("erlmcp-admin")
    version = version_of(PROGRAM)
    target = SETS / (f"{version}-from-{version_of(previous)}" if inherited else version)
    if target.exists():
        pytest.skip(f"{target.name} is recorded")
    made = tmp_path / "set"
    made.mkdir()
    contents = {"keys": {}, "people": [], "calls": []}
    with StoredCluster() as lab:
        lab.settings["HOME"] = lab.directory  # the data directory records it
        if inherited:
            run_as(lab, previous)
            fill(lab, contents, "old-")
        snapshots = {"ERLMCP_SNAPSHOT_THRESHOLD": "16", "ERLMCP_SNAPSHOT_TRAILING": "1"}
        run_as(lab, "erlmcp", **({} if inherited else snapshots))
        wait_until(lambda: lab.rows()["record_keepers"], WAIT_TIMEOUT_S, "the state is upgraded")
        contents["shared_secret"] = record_shared_secret(lab)
        contents["keys"][record_removal(lab)] = 401
        contents["revoked_at_mail"] = record_revocation(lab, fill(lab, contents))
        (tmp_path / "rules.json").write_text(json.dumps(RULES))
        lab.admin("apply", "--force", "--rules", str(tmp_path / "rules.json"))
        wait_until(lambda: all(lab.rows().values()), WAIT_TIMEOUT_S, "every table has a row")
        assert bool(files_of(lab.member, "raft", prefix="snapshot-")) != inherited

        contents["rows"] = lab.rows()
        contents["connections"] = {
            token: grant["user"] for token, (grant, _) in lab.notes.access_tokens.items()
        }
        contents["sign_ins"] = {
            token: grant["user"] for token, grant in lab.provider.refresh_tokens.items()
        }
        commands = REPORTS + [f"user show {one['name']}@example.com" for one in contents["people"]]
        contents["reports"] = {command: lab.report(command) for command in commands}
        contents["revision"] = {
            part: json.loads(lab.admin("show", f"--{part}")) for part in ("servers", "rules")
        }
        lab.admin("backup", f"{lab.directory}/erlmcp.backup")  # the audit log records this path
        shutil.copyfile(f"{lab.directory}/erlmcp.backup", made / "erlmcp.backup")
        assert lab.member.stop() == 0
        contents["time"] = int(time.time()) + 1
        pack(made / "node.tar.xz", lab.directory, ["data1", "audit", "secrets.key", "servers.json"])
        if not inherited:
            record_init(made / "init.tar.xz", pathlib.Path(lab.directory))
    (made / "contents.json").write_text(json.dumps(contents, indent=1) + "\n")
    shutil.copytree(made, target)
