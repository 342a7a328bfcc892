"""A server's files stay with their user. See "Home directories" in doc/guides/sandbox.md."""

import contextlib
import hashlib
import json
import os
import pathlib
import re
import shutil
import subprocess
import time

import pytest

import team
from diagnostics import alarms
from gateway import Gateway, rewrite
from host import KERNEL_ABI, previous_release
from identity_provider import Provider
from lab import WAIT_TIMEOUT_S, build_directory, wait_until
from sandbox_cluster import prepare_hostile_server

ABSENT = "are absent until it can return"
UNKNOWN = "may have earlier files"
RESTORED = r"restored from a copy made at \d{4}-\d\d-\d\d \d\d:\d\d:\d\d UTC"
LOST = r"before \d{4}-\d\d-\d\d \d\d:\d\d:\d\d UTC are lost"
SET_ASIDE = "were set aside"
UNRECORDED = "could not record"
LOAD = "result = open('notes').read() if os.path.exists('notes') else 'none'"
CACHE = "os.makedirs('.cache/tool', exist_ok=True); open('.cache/tool/index', 'w')"
DAY_S = 86400
# The exit codes in src/upstream/sandbox/refusal.h.
REFUSALS = range(103, 109)
REFUSED_PROGRAM = 107

needs_landlock = pytest.mark.skipif(KERNEL_ABI < 2, reason="this kernel has no Landlock ABI 2")


def cluster(n_nodes, **more_servers):
    """Return an unstarted cluster. The server a has an instance per session, and u one per user."""
    lab = Gateway(n_nodes)
    _, entry = prepare_hostile_server(lab)
    more = {name: entry(**settings) for name, settings in more_servers.items()}
    rewrite(lab, a=entry(state="session"), u=entry(state="user"), **more)
    return lab


def run(user, code, server="a"):
    """Return all texts of the result, which include any note."""
    response = user.request("tools/call", name=f"{server}_run", arguments={"code": code})
    assert "result" in response, response
    return " ".join(item["text"] for item in response["result"]["content"])


def save(user, text, server="a"):
    assert run(user, f"open('notes', 'w').write('{text}')", server).startswith("ok")


def visit(user, node):
    """Return a new session of the user, through a node."""
    return team.User(node, user.name, user.key).initialize()


def notes(node):
    """Return the texts of all users' notes. The node may be moving or deleting a home meanwhile."""
    while True:
        try:
            paths = pathlib.Path(node.data).glob("homes/*/*/notes")
            return sorted(path.read_text() for path in paths)
        except FileNotFoundError:
            continue


def homes(node, *arguments):
    """Return the homes on a node's own disk."""
    listed = json.loads(node.admin("home", "list", *arguments, "--json").text)
    return [home for home in listed if "path" in home and home.get("node", node.name) == node.name]


def packs_with(node, text):
    paths = pathlib.Path(node.data).glob("homes/.packs/*.pack")
    found = []
    for path in paths:
        with contextlib.suppress(FileNotFoundError):
            found += [path] if text.encode() in path.read_bytes() else []
    return found


def wait_for_copy(lab, holder, text):
    wait_until(
        lambda: any(packs_with(node, text) for node in lab.others(holder)),
        WAIT_TIMEOUT_S,
        f"another node has {text}",
    )


def count_rows(node, table="homes"):
    limits = {limit["name"]: limit["in_use"] for limit in node.wait_status()["limits"]}
    return limits.get(f"table_{table}_rows", 0)


def wait_for_rows(lab, n_rows):
    wait_until(
        lambda: all(count_rows(node) >= n_rows for node in lab.nodes),
        WAIT_TIMEOUT_S,
        f"{n_rows} homes are recorded",
    )


def plant(node, name, text, age_days):
    """Give a user the home for the server a that 0.10.0 would have left, which has no rank."""
    root = pathlib.Path(node.data, "homes")
    wait_until((root / ".origin").exists, WAIT_TIMEOUT_S, "the node has homes")
    key = (root / ".origin").read_bytes() + f"1:aprincipal\nuser:{name}".encode()
    entry = root / hashlib.sha256(key).hexdigest()[:24]
    for directory in ".erlmcp-home", "home", "tmp":
        (entry / directory).mkdir(parents=True)
    (entry / "owner").symlink_to("01" + hashlib.sha256(f"user:{name}".encode()).hexdigest()[2:32])
    (entry / "home/notes").write_text(text, encoding="utf-8")
    for path in "owner", "home/notes":
        os.utime(entry / path, (time.time() - age_days * DAY_S,) * 2, follow_symlinks=False)


def state_version(node):
    status = node.eval("erlmcp_cluster_sync:get_sync_status().")
    return int(re.search(r"state_version\s+=>\s+(\d+)", status)[1])


def launch(root, *command, **policy):
    """Run the launcher as a node does. Without a command, it sweeps. sandbox.h has the items."""
    return subprocess.run(
        ["erlmcp-sandbox", *command],
        executable=os.path.join(build_directory(), "src/cmd/erlmcp"),
        env={**os.environ, "a": "2", "o": str(root), **policy},
        input="",
        capture_output=True,
        text=True,
        check=False,
        start_new_session=True,
        timeout=WAIT_TIMEOUT_S,
    )


def start(*nodes):
    for node in nodes:
        node.start()
    wait_until(
        lambda: all(node.status().get("serving") for node in nodes), WAIT_TIMEOUT_S, "they serve"
    )


def wait_for_notes(user, text, server="a"):
    """A node is ready a moment before the others know."""
    wait_until(
        lambda: run(user, LOAD, server).startswith(f"ok {text}"), WAIT_TIMEOUT_S, f"{text} is read"
    )


def remove_unknown_user(node, name):
    assert "user block --in-advance" in node.admin("user", "remove", name, code=1).stderr
    node.admin("user", "block", "--in-advance", name)
    node.admin("user", "remove", name)
    node.admin("user", "unblock", name)


def replace_holder(node, name):
    node.admin("user", "remove", name)
    node.admin("user", "unblock", name)
    return team.User(node, name).initialize()


@pytest.fixture(name="three", scope="module")
def three_nodes():
    with cluster(3, strict={"env": {"STRICT_OUTPUT": "1"}}) as lab:
        yield lab.serve("a", "u", "strict")


@needs_landlock
def test_files_of_a_server_without_users_do_not_expire(tmp_path):
    """a shared or cluster server loses only its caches, but the home of a trial is deleted"""
    upstream = "00" + "a" * 30
    script = "mkdir .cache; echo >.cache/index"
    for name, command, policy in (
        ("team", f"{script}; echo >notes", {}),
        ("trial", f"{script}; echo >notes", {"y": "1"}),
        ("caches", script, {}),
    ):
        assert launch(tmp_path, "sh", "-ec", command, i=name, O=upstream, **policy).returncode == 0
        os.utime(tmp_path / name, (time.time() - 15 * DAY_S,) * 2)
    assert launch(tmp_path).returncode == 0
    assert [path.name for path in tmp_path.glob("[!.]*")] == ["team"]
    home = tmp_path / "team" / "home"
    assert (home / "notes").exists()
    assert not (home / ".cache/index").exists()


@needs_landlock
def test_only_the_launcher_can_refuse(tmp_path):
    """a refusal has its exit code also after the supervisor has started, and a command never has"""
    root, program = tmp_path / "homes", tmp_path / "program"
    program.write_text("#!/bin/no-such-interpreter\n", encoding="utf-8")
    for mode in 0o644, 0o755:
        program.chmod(mode)
        assert launch(root, program, i="id").returncode == REFUSED_PROGRAM
    assert launch(root, "no-such-program", i="id").returncode == REFUSED_PROGRAM
    for code in REFUSALS:
        result = launch(root, "sh", "-c", f"exit {code}", i="id")
        assert result.returncode == 1
        assert f"the command exited with status {code}" in result.stderr
    for code in REFUSALS.start - 1, REFUSALS.stop, 126, 127:
        assert launch(root, "sh", "-c", f"exit {code}", i="id").returncode == code


def test_files_do_not_fork(three):
    """a session through any node finds the user's files, and one with only caches stays there"""
    first, *others = three.nodes
    alice = team.User(first, "alice").initialize()
    early = visit(alice, others[0])
    assert run(early, LOAD) == "ok none"
    save(alice, "of alice")
    for node in others:
        assert run(visit(alice, node), LOAD) == "ok of alice"
    wait_for_notes(early, "of alice")

    bob = team.User(first, "bob")
    for node in three.nodes:
        home = run(visit(bob, node), f"{CACHE}; result = os.getcwd()")
        assert home.startswith(f"ok {os.path.realpath(node.data)}/")
        assert [home["status"] for home in homes(node, "bob")] == ["only caches"]


@pytest.mark.parametrize("server", ["a", "u"])
def test_node_with_the_files_is_drained(three, server):
    """the instance moves with a note, its new home is kept, and it returns"""
    first, second, _ = three.nodes
    carol = team.User(first, f"carol-{server}").initialize()
    save(carol, "original", server)
    first.admin("drain")
    carol.node = second
    text = run(carol, LOAD, server)
    assert text.startswith("ok none")
    assert ABSENT in text
    save(carol, "meanwhile", server)
    assert ABSENT in run(carol, LOAD, server), "the first response may have been lost"
    assert ABSENT in run(visit(carol, second), LOAD, server)
    first.admin("drain", "--cancel")
    wait_for_notes(carol, "original", server)
    assert run(visit(carol, second), LOAD, server) == "ok original"
    (copy,) = [home for node in three.others(first) for home in homes(node, carol.name)]
    assert (copy["status"], copy["original_node"]) == ("set aside", first.name)
    assert pathlib.Path(copy["path"], "notes").read_text(encoding="utf-8") == "meanwhile"


def test_schema_has_no_room_for_the_note(three):
    """one call is refused with the note, and later results repeat it as text"""
    first, second, _ = three.nodes
    hal = team.User(first, "hal").initialize()
    save(hal, "of hal", "strict")
    first.admin("drain")
    hal.node = second
    refusal, repetition = (run(hal, LOAD, "strict") for _ in range(2))
    first.admin("drain", "--cancel")
    assert ABSENT in refusal
    assert repetition.startswith("ok none")
    assert ABSENT in repetition
    wait_for_notes(hal, "of hal", "strict")


def test_disk_fails_for_a_moment(three):
    """a home that cannot be read is not taken for lost"""
    first, second, _ = three.nodes
    erin = team.User(first, "erin").initialize()
    save(erin, "of erin")
    wait_for_copy(three, first, "of erin")
    (home,) = homes(first, "erin")
    rank = pathlib.Path(home["path"]).with_name("rank")
    saved = rank.rename(rank.with_name("saved"))
    rank.touch()  # reading it as a link fails
    assert run(visit(erin, second), LOAD) == "ok of erin"
    saved.replace(rank)
    assert run(visit(erin, second), LOAD) == "ok of erin"


def test_first_write_cannot_be_recorded(three):
    """a result says so if the node cannot find out whether the call has written files"""
    first = three.nodes[0]
    gus = team.User(first, "gus").initialize()
    rank = pathlib.Path(run(gus, "result = os.getcwd()").removeprefix("ok ")).with_name("rank")
    rank.touch()  # reading it as a link fails
    assert UNRECORDED in run(gus, "open('notes', 'w').write('of gus')")
    rank.unlink()
    wait_until(lambda: run(gus, LOAD) == "ok of gus", WAIT_TIMEOUT_S, "the home is recorded")


def test_table_replaces_the_search(three):
    """once all members have reported, they are no longer asked about a home without a row"""
    first = three.nodes[0]
    ivy = team.User(first, "ivy").initialize()
    entry = pathlib.Path(run(ivy, "result = os.getcwd()").removeprefix("ok ")).parent
    claim = entry.parent / ".claims" / entry.name
    claim.parent.mkdir(exist_ok=True)

    def keeps_a_wrong_claim():
        """A search would delete it."""
        claim.unlink(missing_ok=True)
        claim.symlink_to(f"0 1 {first.name}")
        assert run(visit(ivy, first), LOAD) == "ok none"
        return claim.is_symlink()

    wait_until(keeps_a_wrong_claim, WAIT_TIMEOUT_S, "no search")


def test_node_with_the_files_is_down(three):
    """a new session is told, also after the others restart, and a removal reaches the node later"""
    first, second, third = three.nodes
    dave, alex = (team.User(first, name).initialize() for name in ("dave", "alex"))
    save(dave, "of dave")
    save(alex, "of the first alex")
    for text in "of dave", "of the first alex":
        wait_for_copy(three, first, text)
    fay = team.User(first, "fay").initialize()
    for _ in range(20):
        assert run(fay, LOAD) == "ok none"
    save(fay, "at the last moment")
    for node in three.nodes:
        node.kill9()
    start(second, third)
    assert ABSENT in run(visit(fay, second), LOAD)
    session = visit(dave, second)
    text = run(session, LOAD)
    assert text.startswith("ok none")
    assert ABSENT in text
    assert "restarted" not in text
    save(session, "second choice")
    wait_for_notes(visit(dave, third), "second choice")

    second.admin("user", "remove", "alex")
    second.admin("user", "unblock", "alex")
    alex = team.User(second, "alex").initialize()
    assert run(alex, LOAD) == "ok none"
    save(alex, "of the next alex")

    start(first)
    wait_for_notes(session, "of dave")
    wait_until(lambda: "of the first alex" not in notes(first), WAIT_TIMEOUT_S, "the deletion")
    assert run(visit(alex, first), LOAD) == "ok of the next alex"
    assert "second choice" in notes(second)


def test_disk_is_lost_and_turns_up():
    """users get their copy or hear of the loss, and the original wins unless they have written since"""
    with cluster(3) as lab:
        first, second, third = lab.serve("a", "u").nodes
        ann, bob, cyd, dee = (team.User(first, name) for name in ("ann", "bob", "cyd", "dee"))
        for user, server in (ann, "a"), (bob, "u"), (cyd, "a"), (dee, "a"):
            save(user.initialize(), f"notes of {user.name}", server)
        for user in ann, bob, cyd, dee:
            wait_for_copy(lab, first, f"notes of {user.name}")
        for node in lab.nodes:
            node.kill9()
        for path in packs_with(second, "notes of dee") + packs_with(third, "notes of dee"):
            path.unlink()
        root = pathlib.Path(first.data, "homes")
        kept = root.rename(pathlib.Path(lab.directory, "kept"))
        start(*lab.nodes)
        lab.wait_ready()

        ann, bob, dee = (visit(user, third) for user in (ann, bob, dee))
        wait_for_notes(ann, "notes of ann")
        for session in ann, visit(ann, first):
            text = run(session, LOAD)
            assert text.startswith("ok notes of ann")
            assert re.search(RESTORED, text), "the first response may have been lost"
        wait_for_notes(bob, "notes of bob", "u")
        assert re.search(RESTORED, run(bob, LOAD, "u"))
        save(bob, "later", "u")
        for _ in range(2):
            text = run(dee, LOAD)
            assert text.startswith("ok none")
            assert re.search(LOST, text)

        first.stop(drain=False)
        shutil.rmtree(root)
        kept.rename(root)
        start(first)
        wait_until(lambda: "turned up" in run(ann, LOAD), WAIT_TIMEOUT_S, "the original returns")
        assert run(ann, "result = os.getcwd()").startswith(f"ok {root.resolve()}/")
        wait_until(lambda: SET_ASIDE in run(bob, LOAD, "u"), WAIT_TIMEOUT_S, "both are kept")
        assert run(bob, LOAD, "u").startswith("ok later")
        assert "notes of bob" in notes(first)
        wait_for_notes(dee, "notes of dee")
        wait_until(
            lambda: run(visit(cyd, second), LOAD) == "ok notes of cyd", WAIT_TIMEOUT_S, "no note"
        )


def test_home_of_a_cluster_server():
    """the server starts elsewhere at once with a note, returns, and gets the copy after a loss"""
    with cluster(3, c={"state": "cluster"}) as lab:
        lab.serve("a", "u", "c")
        alice = team.User(lab.nodes[0], "alice").initialize()
        save(alice, "of the team", "c")
        (holder,) = [node for node in lab.nodes if notes(node)]
        other, _ = lab.others(holder)
        wait_for_copy(lab, holder, "of the team")
        holder.stop(drain=False)
        lab.wait_serving(*lab.others(holder))
        alice = visit(alice, other)
        for _ in range(2):
            text = run(alice, LOAD, "c")
            assert text.startswith("ok none")
            assert ABSENT in text
        start(holder)
        wait_for_notes(alice, "of the team", "c")
        assert run(alice, LOAD, "c") == "ok of the team"

        holder.stop(drain=False)
        shutil.rmtree(os.path.join(holder.data, "homes"))
        start(holder)
        wait_for_notes(alice, "of the team", "c")
        assert re.search(RESTORED, run(alice, LOAD, "c"))


def test_homes_on_shared_storage():
    """any node serves a home that all of them have, without a note"""
    with cluster(3) as lab:
        lab.settings["ERLMCP_UPSTREAM_HOME_DIR"] = os.path.join(lab.directory, "shared")
        first, second, third = lab.serve("a", "u").nodes
        alice = team.User(first, "alice").initialize()
        save(alice, "of alice")
        wait_for_rows(lab, 1)
        first.stop()
        session = visit(alice, second)
        assert run(session, LOAD) == "ok of alice"
        save(session, "later")
        start(first)
        for node in first, third:
            assert run(visit(alice, node), LOAD) == "ok later"


def test_upgrade_imports_homes():
    """the homes of 0.11.0 are recorded without being used, and what it set aside stays so"""
    with cluster(3) as lab:
        first, second, third = lab.nodes
        current = first.release
        for node in lab.nodes:
            node.release = previous_release()
        lab.serve("a", "u")
        alice, bob = team.User(first, "alice").initialize(), team.User(third, "bob").initialize()
        save(alice, "of alice")
        save(bob, "of bob", "u")
        first.stop()
        save(visit(alice, second), "meanwhile")
        for node in lab.nodes:
            if node.running():
                node.stop(drain=False)
            # Without its claims, only the table can know of a home on a node that is away.
            shutil.rmtree(os.path.join(node.data, "homes/.claims"), ignore_errors=True)
            node.release = current
            start(node)
        wait_for_rows(lab, 2)
        lab.wait_ready()
        assert run(visit(alice, second), LOAD) == "ok of alice"
        assert notes(second) == ["meanwhile"]
        third.stop()
        bob = visit(bob, first)
        assert ABSENT in run(bob, LOAD, "u")
        start(third)
        wait_for_notes(bob, "of bob", "u")


def test_homes_without_ranks():
    """of several homes from 0.10.0, the largest is used unless 0.11.0 chooses, and all are kept"""
    with cluster(3) as lab:
        first, second, third = lab.nodes
        third.release = previous_release()
        lab.serve("a", "u")
        alice, amy, ann, ben, _ = (
            team.User(first, name) for name in ("alice", "amy", "ann", "ben", "gone")
        )
        for user, older, newer in (amy, first, third), (ann, third, first):
            plant(older, user.name, "older and larger", 2)
            plant(newer, user.name, "newer", 1)
            assert run(visit(user, older), LOAD) == "ok newer"
        plant(first, "alice", "of alice", 3)
        plant(second, "alice", "less", 2)
        plant(third, "alice", "", 1)
        # This makes 0.11.0 store a rank, as its sweep does, but it compares nothing.
        assert [home["status"] for home in homes(third, "alice")] == ["has files"]
        plant(third, "ben", "of ben", 1)
        plant(third, "zoe", "of zoe", 1)
        plant(first, "gone", "of a removed user", 1)
        first.admin("user", "remove", "gone")
        wait_until(lambda: "of a removed user" not in notes(first), WAIT_TIMEOUT_S, "the deletion")

        third.stop(drain=False)
        third.release = first.release
        start(third)
        wait_until(
            lambda: all(state_version(node) >= 5 for node in lab.nodes),
            WAIT_TIMEOUT_S,
            "the upgrade is complete",
        )
        lab.wait_ready()
        for session in [visit(alice, node) for node in reversed(lab.nodes)]:
            wait_for_notes(session, "of alice")
        for user, older in (amy, first), (ann, third):
            wait_for_notes(visit(user, older), "newer")
            assert run(visit(user, older), LOAD) == "ok newer"
        (copy,) = homes(second, "alice")
        assert (copy["server"], copy["status"]) == ("a", "set aside")
        assert "less" in notes(second)
        assert any(node.log.grep("user:amy has files on several nodes") for node in lab.nodes)

        # The home of ben was recorded without being used. That of zoe had no known user then.
        wait_for_rows(lab, 4)
        zoe = team.User(first, "zoe")
        third.stop()
        sessions = {"of ben": (visit(ben, first), ABSENT), "of zoe": (visit(zoe, first), UNKNOWN)}
        for session, note in sessions.values():
            text = run(session, LOAD)
            assert text.startswith("ok none")
            assert note in text
            assert run(session, LOAD, "u") == "ok none"
        start(third)
        for text, (session, _) in sessions.items():
            wait_for_notes(session, text)


def test_files_outlast_a_holiday_and_a_move():
    """only caches and homes without files expire, the directory can move, and a restore deletes nothing"""
    with cluster(1) as lab:
        (node,) = lab.serve("a", "u").nodes
        backup = os.path.join(lab.directory, "backup")
        node.admin("backup", backup)
        alice, bob, eve = (team.User(node, name).initialize() for name in ("alice", "bob", "eve"))
        save(alice, "of alice")
        for user in alice, bob:
            run(user, CACHE + "; open(os.environ['TMPDIR'] + '/scratch', 'w')")
        run(alice, "os.makedirs('precious/mod'); open('precious/mod/file', 'w')")
        (of_alice,) = homes(node, "alice")
        precious = os.path.join("../../..", of_alice["id"], "home", "precious")
        run(eve, f"os.mkdir('go'); os.symlink('{precious}', 'go/pkg')")
        node.stop(drain=False)

        moved = pathlib.Path(lab.directory, "moved")
        shutil.move(os.path.join(node.data, "homes"), moved)
        lab.settings["ERLMCP_UPSTREAM_HOME_DIR"] = str(moved)
        for entry in moved.glob("[!.]*"):
            os.utime(entry, (time.time() - 15 * DAY_S,) * 2)
        node.wipe()
        node.admin("restore", backup)
        lab.serve("a", "u")
        node.admin("key", "reinstate")
        wait_until(
            lambda: not [*moved.glob("*/home/.cache/tool"), *moved.glob("*/tmp/scratch")]
            and not homes(node, "bob"),
            WAIT_TIMEOUT_S,
            "the caches expire",
        )
        alice = team.User(node, "alice").initialize()
        assert run(alice, "open('precious/mod/file');" + LOAD) == "ok of alice"


def test_restore_loses_a_removal():
    """the files of a name's later holder are withheld, and outlast a repetition of the removal"""
    with cluster(1) as lab:
        (node,) = lab.serve("a", "u").nodes
        backup, kept = (os.path.join(lab.directory, name) for name in ("backup", "kept"))
        gina, _, _ = (team.User(node, name) for name in ("gina", "ida", "joe"))
        joe = replace_holder(node, "joe")
        save(joe, "of joe")
        node.admin("backup", backup)
        for name in "gina", "ida":
            save(replace_holder(node, name), f"of the next {name}")
        save(team.User(node, "hank").initialize(), "of hank")
        node.stop(drain=False)
        shutil.move(os.path.join(node.data, "homes"), kept)
        node.wipe()
        node.admin("restore", backup)
        shutil.move(kept, os.path.join(node.data, "homes"))
        lab.serve("a", "u")
        node.admin("key", "reinstate")

        assert run(visit(joe, node), LOAD) == "ok of joe"
        gina = visit(gina, node)
        assert run(gina, LOAD) == "ok none"
        save(gina, "of the first gina")
        for name in "gina", "ida", "ida", "joe":
            replace_holder(node, name)
        remove_unknown_user(node, "hank")
        withheld = ["of the next gina", "of the next ida"]
        wait_until(lambda: notes(node) == withheld, WAIT_TIMEOUT_S, "the deletions")
        for name in "gina", "ida":
            (home,) = homes(node, name)
            assert home["status"] == "withheld"
            assert run(team.User(node, name).initialize(), LOAD) == "ok none"
        node.admin("home", "clear", home["id"])
        assert notes(node) == ["of the next gina"]


def test_only_a_pack_shows_a_lost_removal():
    """after a restore, nobody gets the pack or the home of a name's earlier holder"""

    def save_and_stop(users, prefix):
        for user in users:
            save(user, f"{prefix} {user.name}")
        wait_until(
            lambda: all(packs_with(node, f"{prefix} {user.name}") for user in users),
            WAIT_TIMEOUT_S,
            "the packs",
        )
        node.stop(drain=False)

    with cluster(1) as lab:
        (node,) = lab.serve("a", "u").nodes
        root = pathlib.Path(node.data, "homes")
        backup, kept = (pathlib.Path(lab.directory, name) for name in ("backup", "kept"))
        users = [team.User(node, name).initialize() for name in ("gina", "ida")]
        save_and_stop(users, "of the first")
        shutil.copytree(root, kept, symlinks=True)
        lab.serve("a", "u")
        (of_gina,) = homes(node, "gina")
        shutil.rmtree(kept / of_gina["id"])
        node.admin("backup", backup)
        save_and_stop([replace_holder(node, user.name) for user in users], "of the next")
        for pack in packs_with(node, "of the next"):
            shutil.copy(pack, kept / ".packs")
        node.wipe()
        node.admin("restore", backup)
        shutil.move(kept, root)
        lab.serve("a", "u")
        node.admin("key", "reinstate")
        wait_until(lambda: count_rows(node, "home_deletions") == 2, WAIT_TIMEOUT_S, "the report")

        for user in users:
            session = visit(user, node)
            text = run(session, LOAD)
            assert text.startswith("ok none")
            assert re.search(LOST, text)
            save(session, "new")
            assert run(visit(user, node), LOAD).startswith("ok new")
        assert notes(node) == ["new", "new", "of the first ida"]


def test_removal_after_the_clock_was_set_back():
    """a second removal of a name counts although the clock shows an earlier time"""
    with cluster(1) as lab:
        clock = pathlib.Path(lab.directory, "clock")
        lab.settings.update(LD_PRELOAD=lab.preloadable("libwallclock.so"), WALLCLOCK=str(clock))
        (node,) = lab.serve("a", "u").nodes
        team.User(node, "kim")
        save(replace_holder(node, "kim"), "of the second kim")
        node.stop(drain=False)
        clock.write_text("-600", encoding="ascii")
        lab.serve("a", "u")
        assert run(replace_holder(node, "kim"), LOAD) == "ok none"
        wait_until(lambda: not notes(node), WAIT_TIMEOUT_S, "the deletion")


def test_removal_and_clearing():
    """a removal deletes only that user's files, and an operator can delete an unused home"""
    with cluster(1) as lab:
        (node,) = lab.serve("a", "u").nodes
        alex, bob = (team.User(node, name).initialize() for name in ("alex", "bob"))
        for user in alex, bob:
            save(user, f"of {user.name}")
            save(user, f"of {user.name}", "u")
        node.admin("user", "remove", "alex")
        wait_until(lambda: notes(node) == ["of bob"] * 2, WAIT_TIMEOUT_S, "the deletion")
        node.admin("user", "unblock", "alex")
        alex = team.User(node, "alex").initialize()
        assert run(alex, LOAD) == "ok none"
        assert run(alex, LOAD, "u").startswith("ok none")
        save(alex, "of the next alex")

        home = next(home["id"] for home in homes(node, "bob") if home["server"] == "u")
        assert "a server is using it" in node.admin("home", "clear", home, code=1).stderr
        assert "no such home" in node.admin("home", "clear", "..", code=1).stderr
        node.stop(drain=False)
        lab.serve("a", "u")
        assert f"{home}  bob" in node.admin("home", "list").text
        node.admin("home", "clear", home)
        assert notes(node) == ["of bob", "of the next alex"]
        assert "clear_home" in node.admin("calls").text
        assert run(visit(alex, node), LOAD) == "ok of the next alex"


def test_removal_of_a_token_holder():
    """the files of a user with a JWT are deleted, but not for the removal of a former name"""

    def holder(name, subject):
        user = team.User(node, name, provider.token(sub=subject, nickname=name)).initialize()
        wait_until(
            lambda: name in node.admin("user", "list").text, WAIT_TIMEOUT_S, "a recorded use"
        )
        return user

    with cluster(1) as lab, Provider(lab, "https://gw.example/mcp") as provider:
        lab.settings["ERLMCP_OAUTH_USER_CLAIM"] = "nickname"
        (node,) = lab.serve("a", "u").nodes
        save(holder("maiden", "1"), "of the renamed")
        renamed = holder("married", "1")
        save(holder("leaver", "2"), "of the leaver")
        node.admin("user", "remove", "maiden")
        node.admin("user", "remove", "leaver")
        wait_until(lambda: "of the leaver" not in notes(node), WAIT_TIMEOUT_S, "the deletion")
        assert run(renamed, LOAD) == "ok of the renamed"

        holder("former", "3")
        save(holder("current", "3"), "of another renamed")
        node.admin("user", "remove", "current")
        wait_until(lambda: notes(node) == ["of the renamed"], WAIT_TIMEOUT_S, "the deletion")


@pytest.mark.timing
def test_table_is_full():
    """50,000 homes are imported, and beyond the limit an alarm is raised while users keep their files"""
    rows_max = 55000
    with cluster(1) as lab:
        (node,) = lab.serve("a", "u").nodes
        node.stop(drain=False)
        for number in range(rows_max + 1):
            entry = pathlib.Path(node.data, "homes", f"1{number:023x}")
            entry.mkdir()
            facts = {
                "owner": f"01{number // 10:030x}",
                "server": f"server-{number % 10}",
                "user": f"user-{number // 10}@example.com",
                "removal": "0",
                "rank": "1",
            }
            for name, value in facts.items():
                (entry / name).symlink_to(value)
        lab.serve("a", "u")
        wait_until(lambda: "homes_full" in alarms(node), 10 * WAIT_TIMEOUT_S, "the alarm")
        wait_for_rows(lab, rows_max)
        alice = team.User(node, "alice").initialize()
        save(alice, "of alice")
        assert run(visit(alice, node), LOAD) == "ok of alice"
