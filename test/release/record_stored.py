"""Records the sets in test/stored. A set that exists is never replaced.

    pytest test/release/record_stored.py

Run it just before a release that changes a format. All keys in a set are made up. The set with
three members mounts a small disk for the homes, so it needs root.
"""

import contextlib
import io
import json
import lzma
import pathlib
import re
import shutil
import subprocess
import tarfile
import time

import pytest

import team
from host import previous_release, previous_tree
from lab import TOP, WAIT_TIMEOUT_S, build_directory, wait_until
from login_client import Client
from recovery import files_of
from stored import SETS, StoredCluster, script, table_names

PROGRAM = pathlib.Path(build_directory(), "src/cmd/erlmcp")
REPORTS = ["key list", "user list", "secret list", "history"]
RULES = {"rules": [{"users": ["*"], "upstreams": ["*"]}]}
DAY_S = 86400
HOMES_BYTES = 4 << 20


def version_of(program):
    return subprocess.check_output([program, "--version"], text=True).split()[1]


def stop(lab):
    for node in lab.nodes:
        if node.running():
            assert node.stop(drain=False) == 0


def run_as(lab, release, **settings):
    stop(lab)
    for node in lab.nodes:
        node.release = release
        node.settings.update(settings)
    lab.serve("notebook")


def start_in_the_past(lab, release):
    """Return keys that are about to expire once the clock is back at the present."""
    lab.settings["HOME"] = lab.directory  # the data directory records it
    lab.shift_clock(-55 * DAY_S)
    run_as(lab, release)
    return [lab.admin("key", "create", "--user", "kim", "--expires", "60d").strip() for _ in (1, 2)]


def return_to_the_present(lab):
    stop(lab)
    lab.shift_clock(0)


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
    assert user + "\n" in (home["notes"] for home in lab.notebooks(user))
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


def record_cleared_home(lab):
    """Delete a home that has a row, so that the deletion is recorded."""
    save_note(lab.member, create_key(lab, "hugo"), "to be cleared")
    home = wait_until(
        lambda: next((home for home in lab.notebooks("hugo") if "original_node" in home), None),
        WAIT_TIMEOUT_S,
        "the home has a row",
    )
    lab.admin("user", "block", "hugo")
    wait_until(
        lambda: lab.node(home["node"]).admin("home", "clear", home["id"], code=None).returncode
        == 0,
        WAIT_TIMEOUT_S,
        "the home is no longer in use",
    )
    wait_until(lambda: not lab.notebooks("hugo"), WAIT_TIMEOUT_S, "the home is deleted")


def record_shared_secret(lab):
    """Add a server whose token the cluster stores, and return that token."""
    token = "of-everyone"
    admin = lab.program(lab.member.release + "-admin")
    done = lab.member.shell("sh", "-c", f'echo {token} | "$0" secret set wiki', admin)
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


def fill_every_table(lab, contents):
    wait_until(lambda: lab.rows()["record_keepers"], WAIT_TIMEOUT_S, "the state is upgraded")
    for key in contents["expiring_keys"]:
        assert team.User(lab.member, "kim", key).send_hello().status == 200
    contents["shared_secret"] = record_shared_secret(lab)
    contents["keys"][record_removal(lab)] = 401
    record_cleared_home(lab)
    contents["revoked_at_mail"] = record_revocation(lab, fill(lab, contents))
    rules = pathlib.Path(lab.directory, "rules.json")
    rules.write_text(json.dumps(RULES))
    lab.admin("apply", "--force", "--rules", str(rules))
    wait_until(
        lambda: {name for name, rows in lab.rows().items() if rows} == table_names(TOP),
        WAIT_TIMEOUT_S,
        "every table has a row",
    )
    assert lab.rows()["key_uses"] >= len(contents["expiring_keys"])


def finish(lab, contents, made):
    """Describe what the cluster has, stop it, and write its files to the directory `made`."""
    contents["rows"] = lab.rows()
    contents["connections"] = {
        token: grant["user"] for token, (grant, _) in lab.notes.access_tokens.items()
    }
    contents["sign_ins"] = {
        token: grant["user"] for token, grant in lab.provider.refresh_tokens.items()
    }
    commands = REPORTS + [f"user show {one['name']}@example.com" for one in contents["people"]]
    contents["reports"] = {command: lab.report(command) for command in commands}
    contents["reports"]["calls"] = lab.report("calls --limit 1000")
    contents["revision"] = {
        part: json.loads(lab.admin("show", f"--{part}")) for part in ("servers", "rules")
    }
    lab.admin("backup", f"{lab.directory}/erlmcp.backup")  # the audit log records this path
    shutil.copyfile(f"{lab.directory}/erlmcp.backup", made / "erlmcp.backup")
    stop(lab)
    contents["time"] = int(time.time()) + 1
    (made / "contents.json").write_text(json.dumps(contents, indent=1) + "\n")
    top = pathlib.Path(lab.directory)
    directories = sorted(path.name for path in [*top.glob("data*"), *top.glob("audit*")])
    pack(made / "node.tar.xz", top, [*directories, "secrets.key", "servers.json"])


def publish(made, target):
    for path in made.iterdir():
        content = lzma.decompress(path.read_bytes()) if path.suffix == ".xz" else path.read_bytes()
        for directory in TOP, build_directory(), previous_tree(), pathlib.Path.home():
            assert f"{directory}/".encode() not in content, path.name
    shutil.copytree(made, target)


def new_set(name):
    if (SETS / name).exists():
        pytest.skip(f"{name} is recorded")
    return SETS / name


@pytest.mark.parametrize("inherited", [False, True], ids=["own", "inherited"])
def test_record(tmp_path, inherited):
    """The own set ends in a snapshot. The inherited one is a log that the previous release began."""
    previous = previous_release("erlmcp-admin")
    version = version_of(PROGRAM)
    target = new_set(f"{version}-from-{version_of(previous)}" if inherited else version)
    contents = {"keys": {}, "people": [], "calls": []}
    with StoredCluster() as lab:
        contents["expiring_keys"] = start_in_the_past(lab, previous if inherited else "erlmcp")
        return_to_the_present(lab)
        if inherited:
            run_as(lab, previous)
            fill(lab, contents, "old-")
        snapshots = {"ERLMCP_SNAPSHOT_THRESHOLD": "16", "ERLMCP_SNAPSHOT_TRAILING": "1"}
        run_as(lab, "erlmcp", **({} if inherited else snapshots))
        fill_every_table(lab, contents)
        assert bool(files_of(lab.member, "raft", prefix="snapshot-")) != inherited
        finish(lab, contents, tmp_path)
        if not inherited:
            record_init(tmp_path / "init.tar.xz", pathlib.Path(lab.directory))
    publish(tmp_path, target)


def create_key(lab, user):
    return lab.admin("key", "create", "--user", user).strip()


def save_note(node, key, line):
    user = team.User(node, "holder", key).initialize()
    assert f"saved {line}" in user.call("notebook_save", line=line)


def wait_for_home(lab, user, status):
    def find():
        return next((home for home in lab.notebooks(user) if home["status"] == status), None)

    return wait_until(find, WAIT_TIMEOUT_S, f"a home of {user} is {status}")


def restore_on_small_disks(lab, backup, mounts):
    """Replace each data directory, but keep its homes, which get a disk that is easy to fill."""
    for node in lab.nodes:
        homes = pathlib.Path(node.data, "homes")
        homes.mkdir(exist_ok=True)
        kept = homes.rename(f"{lab.directory}/kept{node.host}")
        node.wipe()
        if node is lab.member:
            lab.admin("restore", backup)
        homes.mkdir(parents=True)
        options = f"size={HOMES_BYTES},mode=700"
        subprocess.run(["mount", "-t", "tmpfs", "-o", options, "none", homes], check=True)
        mounts.callback(subprocess.run, ["umount", "--lazy", homes], check=True)
        subprocess.run(["cp", "-aT", kept, homes], check=True)


def withhold_home(lab, user, key):
    """Start an instance of the name's first holder on the node that has the next holder's files."""
    (home,) = lab.notebooks(user)
    owner = lab.node(home["node"])
    for node in lab.others(owner):
        lab.admin("drain", node=node)
    save_note(owner, key, f"of the first {user}")
    for node in lab.others(owner):
        lab.admin("drain", "--cancel", node=node)
    wait_for_home(lab, user, "withheld")


def set_home_aside(lab, user, key):
    save_note(lab.member, key, "original")
    owner = lab.node(wait_for_home(lab, user, "original")["node"])
    lab.admin("drain", node=owner)
    save_note(lab.others(owner)[0], key, "meanwhile")
    lab.admin("drain", "--cancel", node=owner)
    client = team.User(owner, user, key).initialize()
    wait_until(lambda: client.call("notebook_load") == "original\n", WAIT_TIMEOUT_S, "it returns")
    wait_for_home(lab, user, "set aside")


def exceed_quota(lab, user, key):
    save_note(lab.member, key, "too much")
    home = wait_for_home(lab, user, "original")
    pathlib.Path(home["path"], "ballast").write_bytes(bytes(HOMES_BYTES * 3 // 5))
    wait_for_home(lab, user, "over quota")


def record_copy(lab, user):
    """Write a file, and wait until another member has the pack of its home."""
    key, line = create_key(lab, user), f"only {user} wrote this"
    save_note(lab.member, key, line)
    owner = wait_for_home(lab, user, "original")["node"]
    wait_until(lambda: "copy_node" in lab.notebooks(user)[0], WAIT_TIMEOUT_S, "it has a copy")
    return {"key": key, "node": owner, "notes": line + "\n"}


def record_scheduled_backups(lab, target):
    """Merge a backup of each member with its packs, as the manual asks operators to."""
    directory = pathlib.Path(lab.directory, "backups")
    directory.mkdir()
    for node in lab.nodes:
        backup = str(directory / f"{node.host}.backup")
        lab.admin("backup", backup, node=node)
        lab.admin("backup", "packs", backup, node=node)
    pack(target, lab.directory, ["backups"])


def test_record_members(tmp_path):
    """Three members after a restore, which suspends keys and withholds a home."""
    target = new_set(f"{version_of(PROGRAM)}-members")
    contents = {"members": 3, "keys": {}, "people": [], "calls": [], "suspended": ["sam"]}
    with StoredCluster(3) as lab, contextlib.ExitStack() as mounts:
        contents["expiring_keys"] = start_in_the_past(lab, "erlmcp")
        return_to_the_present(lab)
        run_as(lab, "erlmcp")
        contents["keys"][create_key(lab, "sam")] = 401
        keys = {user: create_key(lab, user) for user in ("gina", "ida", "olga")}
        backup = f"{lab.directory}/earlier.backup"
        lab.admin("backup", backup)
        lab.admin("user", "remove", "gina")
        lab.admin("user", "unblock", "gina")
        save_note(lab.member, create_key(lab, "gina"), "of the next gina")
        stop(lab)

        restore_on_small_disks(lab, backup, mounts)
        run_as(lab, "erlmcp")
        lab.admin("key", "reinstate", "--except", "sam")
        fill_every_table(lab, contents)
        withhold_home(lab, "gina", keys["gina"])
        set_home_aside(lab, "ida", keys["ida"])
        contents["copied"] = record_copy(lab, "paul")
        record_scheduled_backups(lab, tmp_path / "backups.tar.xz")
        exceed_quota(lab, "olga", keys["olga"])
        contents["homes"] = {
            user: {
                "key": key,
                "list": [
                    {name: home[name] for name in ("id", "node", "status", "notes")}
                    for home in lab.notebooks(user)
                ],
            }
            for user, key in keys.items()
        }
        finish(lab, contents, tmp_path)
    publish(tmp_path, target)
