"""Backups have users' files. See doc/operations/backups.md."""

import hashlib
import os
import pathlib
import shutil
import subprocess
import tempfile
import time
import types

import pytest

import team
from gateway import Gateway, rewrite
from lab import TOP, WAIT_TIMEOUT_S, build_directory, wait_until
from sandbox_cluster import hostile, prepare_hostile_server, sandboxed

LOAD = "result = open('notes').read() if os.path.exists('notes') else 'none'"
CHART_FILES = pathlib.Path(TOP, "deploy/helm/erlmcp/files")


def cluster(n_nodes):
    """Return an unstarted cluster with a server of each scope: u, c and s."""
    lab = Gateway(n_nodes)
    top, entry = prepare_hostile_server(lab)
    rewrite(lab, u=entry(state="user"), c=entry(state="cluster"), s=entry(state="shared"))
    (top / "bin").symlink_to(os.path.join(build_directory(), "src/cmd"))
    (top / "scripts").mkdir()
    shutil.copy(os.path.join(TOP, "scripts/scheduled-backup.sh"), top / "scripts")
    return lab


def run(user, code, server="u"):
    """Return all texts of the result, which include any note."""
    response = user.request("tools/call", name=f"{server}_run", arguments={"code": code})
    assert "result" in response, response
    return " ".join(item["text"] for item in response["result"]["content"])


def save(user, text, server="u"):
    assert run(user, f"open('notes', 'w').write('{text}')", server).startswith("ok")


def visit(user, node):
    return team.User(node, user.name, user.key).initialize()


def wait_for_notes(user, text, server="u"):
    """Return the first result that has the notes."""
    return wait_until(
        lambda: (result := run(user, LOAD, server)).startswith(f"ok {text}") and result,
        WAIT_TIMEOUT_S,
        f"{text} is read",
    )


def packs_with(directory, text):
    """Return the packs below a directory that have the text. A node may be replacing them."""
    while True:
        try:
            paths = pathlib.Path(directory).glob("*packs/*.pack")
            return [path for path in paths if text.encode() in path.read_bytes()]
        except FileNotFoundError:
            continue


def next_second():
    """A backup replaces one from the same second, because they have the same name."""
    second = int(time.time())
    wait_until(lambda: int(time.time()) > second, WAIT_TIMEOUT_S, "the next second")


def back_up(node, directory, keep=48, code=0):
    """Run the timer's script. Returns the new backup and the output."""
    directory.mkdir(exist_ok=True)
    if any(directory.glob(time.strftime("%Y%m%dT%H%M%SZ-*", time.gmtime()))):
        next_second()
    done = node.shell(
        f"{node.lab.directory}/scripts/scheduled-backup.sh",
        BACKUP_DIRECTORY=str(directory),
        BACKUP_KEEP=str(keep),
    )
    assert done.returncode == code, done
    return max(directory.glob("*.backup")), done.stdout + done.stderr


def lose_disks(lab):
    for node in lab.nodes:
        node.stop(drain=False)
    for node in lab.nodes:
        node.wipe()


def serve_again(lab):
    lab.serve("u", "c", "s")
    lab.nodes[0].admin("key", "reinstate")


def section(output, label):
    """Return the items that `restore` lists under a label."""
    for paragraph in output.split("\n\n"):
        if paragraph.startswith(f"{label}:"):
            return [line.strip() for line in paragraph.splitlines() if line.startswith(" " * 12)]
    return []


def busybox_path(directory):
    """Return a PATH with BusyBox's programs, as in the images, or the usual one without it."""
    busybox = shutil.which("busybox")
    if busybox is None:
        return os.environ["PATH"]
    (directory / "applets").mkdir(exist_ok=True)
    subprocess.run([busybox, "--install", "-s", directory / "applets"], check=True, timeout=60)
    return str(directory / "applets")


def populate(lab):
    """Give a user on each node files, and the other servers too. Returns the users."""
    users = [team.User(node, f"user{number}").initialize() for number, node in enumerate(lab.nodes)]
    for user in users:
        save(user, f"of {user.name}")
        save(user, f"shared on {user.name}", "s")
    save(users[0], "of the cluster", "c")
    return users


def check_populated(lab, users):
    for user, node in zip(users, lab.nodes):
        assert "restored" in wait_for_notes(visit(user, lab.nodes[-1]), f"of {user.name}")
        assert "restored" in wait_for_notes(visit(user, node), f"shared on {user.name}", "s")
    wait_for_notes(visit(users[0], lab.nodes[0]), "of the cluster", "c")


def test_all_disks_of_three_members(tmp_path):
    """the hosts' backups bring every home back, also in another directory"""
    with cluster(3) as lab:
        first, *others = lab.serve("u", "c", "s").nodes
        users = populate(lab)
        backups = [back_up(node, tmp_path / node.name)[0] for node in lab.nodes]
        (packs,) = backups[0].parent.glob("*.packs")
        directories = f"{packs}/", *(backup.parent for backup in backups[1:])
        options = [word for directory in directories for word in ("--packs", directory)]
        lose_disks(lab)
        first.settings["ERLMCP_UPSTREAM_HOME_DIR"] = f"{first.data}/moved"

        output = first.admin("restore", backups[-1], *options).stdout
        assert section(output, "others") == [node.name for node in others]
        assert section(output, "missing") == []
        for node in others:
            node.admin("restore", backups[-1], *options, "--packs-only")
        serve_again(lab)
        check_populated(lab, users)


def test_scripts_of_the_chart(tmp_path):
    """the backup pod fetches all members' packs, keeps those of one that is down, and restores"""
    with cluster(3) as lab:
        first, *_, last = lab.serve("u", "c", "s").nodes
        users = populate(lab)
        (tmp_path / "backups").mkdir()
        (tmp_path / "cookie").write_text(first.environment()["ERLANG_COOKIE"])
        path = f"{lab.programs}:{busybox_path(tmp_path)}"

        def in_backup_pod(arguments):
            return first.shell(
                "sh",
                "-c",
                f"sh {CHART_FILES}/backup.sh {arguments}",
                PATH=path,
                TMPDIR=str(tmp_path),
                ERLMCP_DATA_DIR=str(tmp_path / "none"),
                BACKUP_DIRECTORY=str(tmp_path / "backups"),
                BACKUP_COOKIE_FILE=str(tmp_path / "cookie"),
                BACKUP_KEEP="1",
            )

        def in_member_pod(node, arguments):
            done = node.shell(
                "sh",
                "-c",
                f"sh {CHART_FILES}/member.sh {arguments}",
                PATH=path,
                POD_NAME=f"erlmcp-{lab.nodes.index(node)}",
                ERLMCP_JOIN="voter",
                ERLMCP_UPSTREAM_HOME_DIR=f"{node.data}/homes",
            )
            assert done.returncode == 0, done

        assert (done := in_backup_pod("now")).returncode == 0, done
        last.stop(drain=False)
        next_second()
        done = wait_until(
            lambda: (done := in_backup_pod("now")).stdout and done, WAIT_TIMEOUT_S, "a backup"
        )
        assert done.returncode == 1
        assert f"cannot list the packs of {last.name}: it does not respond" in done.stderr
        assert "erlmcp_backup_failed 1" in (tmp_path / "www/metrics.txt").read_text()
        backup = done.stdout.strip()
        assert list(map(str, tmp_path.glob("backups/*.backup"))) == [backup]
        assert in_backup_pod(f"files {backup} >{tmp_path}/files.tar").returncode == 0
        assert "no backup named" in in_backup_pod("files none").stderr
        lose_disks(lab)

        for node in lab.nodes:
            os.mkdir(node.data, 0o700)
            in_member_pod(node, f"files <{tmp_path}/files.tar")
        in_member_pod(first, f"restore <{backup}")
        for part in pathlib.Path(f"{first.data}.restored").iterdir():
            part.rename(pathlib.Path(first.data, part.name))
        assert not list(pathlib.Path(lab.directory).glob("*.files*"))
        serve_again(lab)
        check_populated(lab, users)


@pytest.fixture(name="history", scope="module")
def history_fixture(tmp_path_factory):
    """A stopped node and two of its backups. In between, ann has written, and cy was replaced.

    Each backup follows the writes at once, so it must have their homes packed itself.
    """
    directory = tmp_path_factory.mktemp("history") / "backups"
    with cluster(1) as lab:
        (node,) = lab.serve("u", "c", "s").nodes
        users = {name: team.User(node, name).initialize() for name in ("ann", "bob", "cy")}
        for name, user in users.items():
            save(user, f"first of {name}")
        older, _ = back_up(node, directory)
        assert [name for name in users if not packs_with(directory, f"first of {name}")] == []
        save(users["ann"], "second of ann")
        node.admin("user", "remove", "cy")
        node.admin("user", "unblock", "cy")
        users["cy"] = team.User(node, "cy").initialize()
        wait_until(
            lambda: not packs_with(f"{node.data}/homes", "first of cy"), WAIT_TIMEOUT_S, "removal"
        )
        newer, _ = back_up(node, directory)
        yield types.SimpleNamespace(
            lab=lab, node=node, directory=directory, older=older.name, newer=newer.name, **users
        )


def restore(history, backup, *options):
    """Restore onto an empty disk, and return the output."""
    if history.node.running():
        history.node.stop(drain=False)
    history.node.wipe()
    return history.node.admin("restore", backup, *options).stdout


def restored_texts(history):
    texts = ("first of ann", "second of ann", "first of bob", "first of cy")
    return [text for text in texts if packs_with(f"{history.node.data}/homes", text)]


def test_single_node(history, tmp_path):
    """the packs beside the file bring the homes back, but not those of a removed user"""
    assert len(packs_with(history.directory, "first of bob")) == 1
    output = restore(history, history.directory / history.newer)
    assert section(output, "missing") == section(output, "withheld") == []
    serve_again(history.lab)
    wait_for_notes(visit(history.ann, history.node), "second of ann")
    wait_for_notes(visit(history.bob, history.node), "first of bob")
    # The record of an instance outlasts its user's removal, so a note about a restart follows.
    assert run(visit(history.cy, history.node), LOAD).startswith("ok none")

    # The disk survives the next loss, with a home that has had no time to be packed.
    save(visit(history.bob, history.node), "kept by bob")
    history.node.stop(drain=False)
    for part in pathlib.Path(history.node.data).iterdir():
        if part.name != "homes":
            part.rename(tmp_path / part.name)
    history.node.admin("restore", history.directory / history.newer)
    serve_again(history.lab)
    wait_for_notes(visit(history.bob, history.node), "kept by bob")


def test_later_removal(history):
    """an older backup gets its own packs, except those of a user whom a newer one has removed"""
    output = restore(history, history.directory / history.older)
    assert section(output, "withheld") == ["cy (u)"]
    assert section(output, "missing") == []
    assert restored_texts(history) == ["first of ann", "first of bob"]


def test_later_removal_on_the_disk(history, tmp_path):
    """a home that was made after a removal is evidence of it, too"""
    copy = shutil.copytree(history.directory, tmp_path / "backups")
    (copy / history.newer).unlink()
    assert section(restore(history, copy / history.older), "withheld") == []
    (pack,) = packs_with(copy, "first of cy")
    fields = dict(line.split(" ", 1) for line in pack.read_text()[:2048].splitlines() if line)
    history.node.wipe()
    entry = pathlib.Path(history.node.data, "homes", fields["entry"])
    entry.mkdir(parents=True)
    (entry / "owner").symlink_to(fields["owner"])
    (entry / "removal").symlink_to(str(int(time.time() * 1000)))
    output = history.node.admin("restore", copy / history.older).stdout
    assert section(output, "withheld") == ["cy (u)"]
    assert restored_texts(history) == ["first of ann", "first of bob"]


def test_damaged_and_missing_packs(history, tmp_path):
    """a damaged pack gives way to an older one, and a user without any is named"""
    copy = shutil.copytree(history.directory, tmp_path / "backups")
    for pack in packs_with(copy, "second of ann"):
        pack.write_bytes(pack.read_bytes().replace(b"second of ann", b"sec0nd of ann"))
    for pack in packs_with(copy, "first of bob"):
        pack.unlink()
    output = restore(history, copy / history.newer)
    assert any(line.endswith(".pack: damaged") for line in section(output, "unusable"))
    assert [line.split(" as of ")[0] for line in section(output, "instead")] == ["ann (u)"]
    assert section(output, "missing") == ["bob (u)"]
    assert restored_texts(history) == ["first of ann"]

    output = restore(history, copy / history.newer, "--packs", copy, "--packs", history.directory)
    assert section(output, "instead") == section(output, "missing") == []
    assert restored_texts(history) == ["second of ann", "first of bob"]


def test_backup_without_packs(history, tmp_path):
    """the users are named, a dry run stores nothing, and a mistyped directory is an error"""
    alone = shutil.copy(history.directory / history.newer, tmp_path)
    assert section(restore(history, alone), "missing") == ["ann (u)", "bob (u)"]
    assert "2 packs" in restore(history, alone, "--packs", history.directory, "--dry-run")
    assert restored_texts(history) == []
    refusal = history.node.admin("restore", alone, "--packs", tmp_path / "typo", code=1)
    assert "typo: No such file or directory" in refusal.stderr


@pytest.mark.skipif(os.geteuid() != 0, reason="only root can become another user")
def test_backups_that_only_root_can_read(history):
    """root reads the packs, and the node's user gets them"""
    nobody = 65534
    with tempfile.TemporaryDirectory(dir="/tmp") as data:
        os.chown(data, nobody, nobody)
        backup = history.directory / history.newer
        history.node.admin("--data-dir", data, "restore", backup, "--packs-only")
        (pack,) = packs_with(f"{data}/homes", "second of ann")
        assert {path.stat().st_uid for path in (pack, pack.parent, pack.parents[1])} == {nobody}


def test_server_cannot_read_backups(tmp_path):
    """a grant of a directory above BACKUP_DIRECTORY leaves that out"""
    (tmp_path / "public").write_text("public", "ascii")
    (tmp_path / "backups/0.packs").mkdir(parents=True)
    (tmp_path / "backups/0.packs/0.pack").write_text("private", "ascii")

    def servers(top):
        return {"u": hostile(top, sandbox={"read": [str(tmp_path)]})}

    with sandboxed(servers) as lab:
        lab.settings["BACKUP_DIRECTORY"] = str(tmp_path / "backups")
        user = team.User(lab.serve("u").nodes[0], "ann").initialize()
        assert run(user, f"result = open('{tmp_path}/public').read()") == "ok public"
        assert "Permission denied" in run(
            user, f"result = open('{tmp_path}/backups/0.packs/0.pack').read()"
        )


def plant_pack(node, contents):
    """Replace the pack of one home, much sooner than a node would. pack_file.h has the format."""
    source, time_ms = "a" * 24, time.time_ns() // 1000000
    fields = (
        f"source {source}\nserver u\nuser ann\nowner 01{'b' * 30}\nnode {node.name}\ndisk 1\n"
        f"entry {'c' * 24}\nremoval 0\nrank 1\nkind aside\ngeneration 0\ntime {time_ms}\n"
        "stopped 1\nfingerprint 0\n"
    )
    covered = fields.encode().ljust(2048 - 86, b"\n") + contents
    digest = hashlib.sha256(covered).hexdigest()
    store = pathlib.Path(node.data, "homes/.packs")
    store.mkdir(parents=True, exist_ok=True)
    for previous in store.glob(f"{source}-*"):
        previous.unlink()
    path = store / f"{source}-{time_ms}-{digest[:8]}.pack"
    path.write_bytes(f"erlmcp-pack 1\nsha256 {digest}\n".encode() + covered)
    return path


def test_retention_and_room(tmp_path):
    """packs leave with their backups, give way to newer ones, and never cost the backup itself"""
    directory, mib = tmp_path / "backups", 1 << 20
    directory.mkdir()
    with cluster(1) as lab:
        (node,) = lab.serve("u", "c", "s").nodes
        stamp = pathlib.Path(node.data, "last-backup")

        def write(text, padding=0):
            plant_pack(node, text.encode() + bytes(padding))

        def kept(*texts):
            return [text for text in texts if packs_with(directory, text)]

        for text in "version 1", "version 2", "version 3":
            write(text)
            back_up(node, directory, keep=2)
        assert kept("version 1", "version 2", "version 3") == ["version 2", "version 3"]
        assert len(list(directory.glob("*.packs/*.list"))) == 2
        assert stamp.read_text().split()[0] == "2"

        (pack,) = packs_with(directory, "version 3")
        os.truncate(pack, 100)
        assert "1 of them new" in back_up(node, directory)[1]
        assert packs_with(directory, "version 3") == [pack]

        damaged = plant_pack(node, b"version 4")
        damaged.write_bytes(damaged.read_bytes() + b"!")
        assert "it is damaged" in back_up(node, directory, keep=1, code=1)[1]
        assert kept("version 2", "version 3", "version 4") == ["version 3"]

        mount = ["mount", "-t", "tmpfs", "-o", "size=16m", "none", directory]
        if subprocess.run(mount, check=False, timeout=60).returncode != 0:
            pytest.skip("no file system can be mounted here")
        try:
            for text in "large 1", "large 2", "large 3":
                write(text, 5 * mib // 2)
                _, output = back_up(node, directory)
            assert "deleted 1 packs of earlier backups" in output
            assert kept("large 1", "large 2", "large 3") == ["large 2", "large 3"]

            write("too large", 8 * mib)
            before = stamp.stat().st_mtime_ns
            backup, output = back_up(node, directory, keep=1, code=1)
            assert "only half of the room" in output
            assert stamp.stat().st_mtime_ns == before
            assert list(directory.glob("*.backup")) == [backup]
            node.admin("backup", "verify", backup)
            assert kept("large 2", "large 3", "too large") == ["large 3"]
        finally:
            subprocess.run(["umount", directory], check=True, timeout=60)
