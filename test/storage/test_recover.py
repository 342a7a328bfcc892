"""Disaster recovery with erlmcp-admin: backup, restore, recover and resolve.

Commands run on the node's host. Every rejection must state the cause and the fix.
"""

import os
import pathlib
import re
import shutil
import subprocess
import threading

import pytest

from disks import SmallDisks
from lab import TOP, wait_until
from recovery import files_of, fill, sessions
from store import Cluster, with_request_id

CHECK = os.path.join(TOP, "scripts", "check-partition.sh")


def expect_rejection(node, reason, *args):
    output = node.admin(*args, code=1).output
    assert reason in output, f"{args}: {output}"
    return output


def join_node(first, node):
    """Wait until `node` connects to `first`, then retry the join until it succeeds."""
    wait_until(
        lambda: any(
            m["name"] == node.name and m["hears_us"] for m in first.status().get("members", [])
        ),
        60,
        f"{first} sees {node}",
    )
    last = []

    def try_join():
        done = first.admin("cluster", "join", node.name, code=None)
        last[:] = done.returncode, done.output
        return last[0] == 0

    try:
        wait_until(try_join, 60)
    except AssertionError:
        raise AssertionError(f"{first}: join {node}: {last}") from None


def wait_all_writes_stored(node):
    """Wait until this node's own disk has all acknowledged writes. The other two may have committed them."""
    sessions(node)  # a confirmed read makes the node apply them
    node.wait_stored()


def confirmed_backup(node, file):
    """Create a backup confirmed by a quorum and return the command's output."""

    def attempt():  # a busy machine can briefly leave the cluster without a leader
        done = node.admin("backup", file, code=None)
        return done.returncode == 0 and done.output

    return wait_until(attempt, 90, f"a majority confirms the backup of {node}")


def check_recovering(node, voters=1):
    """Check that the node serves with fewer voters than ERLMCP_QUORUM_SIZE and warns about it."""

    def poll():
        status = node.status()
        return status.get("serving") and status

    status = wait_until(poll, 60, f"{node} serves")
    assert status["quorum"]["regrowing"] and status["quorum"]["size"] == 3, status["quorum"]
    assert f"recovered with {voters} of 3 voters" in status["quorum"]["warning"], status["quorum"]
    assert "they rejoin" in status["quorum"]["warning"]
    assert any(
        a["text"].startswith("recovered with too few voters") and "they rejoin" in a["text"]
        for a in status["alarms"]
    ), status["alarms"]
    wait_until(lambda: node.shell("sh", CHECK).returncode == 0, 60, f"{node} passes the check")


def is_fully_recovered(node):
    """Return whether ERLMCP_QUORUM_SIZE is enforced again."""
    quorum = node.status().get("quorum", {})
    return quorum.get("regrowing") is False and quorum.get("warning") is None


def rejoin_empty(c, first, *others):
    """Wipe the other nodes, join them to the new cluster of `first`, and wait until all serve."""
    for node in others:
        node.wipe()
        node.start()
        join_node(first, node)
    c.wait_fully_connected(timeout=60)
    for node in c.nodes:
        wait_until(lambda n=node: is_fully_recovered(n), 60, f"{node} reports full recovery")


@pytest.fixture
def cluster():
    with Cluster() as cluster:
        yield cluster


def restore_from_pipe(node, file):
    command = 'cat "$1" | "$0" restore -'
    done = node.shell("sh", "-c", command, node.lab.program("erlmcp-admin"), file)
    assert done.returncode == 0, done.stderr
    return done.stdout


def test_backup_and_restore(cluster):
    """an online backup contains all acknowledged writes and can bootstrap a new cluster"""
    cluster.wait_put(1, 7)
    fill(cluster.nodes[1], 300)
    file = os.path.join(cluster.directory, "backup")
    output = confirmed_backup(cluster.nodes[2], file)
    assert re.search(r"301 sessions and call journals at index \d+", output), output
    assert "will not be overwritten" in expect_rejection(
        cluster.nodes[2], "already exists", "backup", file
    )
    assert sessions(cluster.nodes[0]) == 301
    assert "301 sessions" in cluster.nodes[0].admin("backup", "verify", file).output
    expect_rejection(cluster.nodes[0], "a node is running in", "restore", file)
    for node in cluster.nodes:
        node.stop(timeout=60)
    expect_rejection(
        cluster.nodes[0],
        "already exists: restore requires an empty data directory",
        "restore",
        file,
    )
    first, *others = cluster.nodes
    first.wipe()
    others[0].start()
    others[0].wait_status()
    expect_rejection(first, f"while {others[0].name} runs as a member", "restore", file)
    others[0].kill9()
    others[0].wipe()
    others[0].start()  # an empty node is no obstacle
    others[0].wait_status()
    assert f"{others[0].name} does not" not in first.admin("restore", file, "--dry-run").output
    others[0].kill9()
    assert "Nothing was changed" in first.admin("restore", file, "--dry-run").output
    assert not os.path.exists(os.path.join(first.data, "identity"))
    output = restore_from_pipe(first, file)
    assert "backup is intact" in output
    assert f"{others[1].name} does not respond" in output
    assert "can bring back withdrawn permissions" in output, output
    assert "repeat any `erlmcp-admin secret set`" in output, output
    assert "serves once 2 of its 3 seeds have joined" in output, output
    first.start()

    # A member that has its data is rejected; empty ones rejoin without a command.
    empty, old = others
    old.start()
    wait_until(lambda: first.log.grep("foreign cluster id"), 60, "the old member is reported")
    assert first.status()["quorum"]["configured"] == 1
    old.kill9()
    old.wipe()
    empty.start()
    check_recovering(first, voters=2)
    assert sessions(first) == 301
    assert cluster.read(first) == 7
    old.start()
    cluster.wait_fully_connected(timeout=60)
    for node in cluster.nodes:
        wait_until(lambda n=node: is_fully_recovered(n), 60, f"{node} reports full recovery")
    assert "already a voter" in first.admin("cluster", "join", old.name).output
    cluster.wait_put(2, 8)
    cluster.assert_value_on_all_nodes(8)


@pytest.mark.default_timeouts
def test_fetch_and_salvage(cluster):
    """a backup is complete and needs a quorum; a salvaged one has the writes that a restarted survivor has not applied"""
    survivor, *others = cluster.nodes
    cluster.wait_serving()
    session = survivor.eval_with_retries("{ok, Id} = erlmcp_session:create(x), Id.").strip()
    for key in "abcdefgh":  # several reads of the export
        survivor.eval_with_retries(f'erlmcp_session:put({session}, {key}, <<"{key * 50000}">>).')
    fill(survivor, 20)
    expected = f"{sessions(survivor)} sessions"
    file = os.path.join(cluster.directory, "fetched")
    wait_until(
        lambda: others[0].admin("backup", "fetch", file, survivor.name, code=None).returncode == 0,
        60,
        "the backup is fetched",
    )
    assert (
        expected in survivor.admin("backup", "verify", file).output
        and os.path.getsize(file) > 400000
    )
    assert not files_of(survivor, prefix="export")
    expect_rejection(others[0], "already exists", "backup", "fetch", file, survivor.name)
    in_pod = survivor.shell(
        cluster.program("erlmcp-admin"), "restore", file, KUBERNETES_SERVICE_HOST="10.0.0.1"
    )
    assert "kubernetes-backups.md" in in_pod.stderr and "erlmcp stop" not in in_pod.stderr, in_pod

    wait_all_writes_stored(survivor)
    for node in cluster.nodes:
        node.kill9()
    checkpoint = os.path.join(survivor.data, "raft", "state", "committed")
    if os.path.exists(checkpoint):
        os.remove(checkpoint)  # as if all writes had been made in the last second
    survivor.start()
    survivor.wait_status()
    expect_rejection(
        others[0], "did not send a backup", "backup", "fetch", file + "2", survivor.name
    )
    assert not [name for name in os.listdir(cluster.directory) if name.startswith("fetched2")]
    assert "backup salvage" in expect_rejection(survivor, "no majority", "backup", file + "3")
    assert not os.path.exists(file + "3")
    salvaged = survivor.admin("backup", "salvage", file + "4").output
    assert expected in salvaged and 2 <= int(
        re.search(r"up to index \d+ in term (\d+)", salvaged)[1]
    ), salvaged


def test_backup_while_writing(cluster):
    """a backup taken during writes is valid and contains all previously acknowledged writes"""
    fill(cluster.nodes[0], 200)
    stop = threading.Event()
    counts = []

    def write():
        while not stop.is_set():
            fill(cluster.nodes[1], 5)
            counts.append(1)

    writer = threading.Thread(target=write)
    writer.start()
    try:
        for i in range(5):
            file = os.path.join(cluster.directory, f"backup{i}")
            before = 201 + 5 * len(counts)
            confirmed_backup(cluster.nodes[2], file)
            after = 201 + 5 * (len(counts) + 1)
            got = int(
                re.search(
                    r"(\d+) sessions", cluster.nodes[2].admin("backup", "verify", file).output
                ).group(1)
            )
            assert before <= got <= after, f"{before} <= {got} <= {after}"
    finally:
        stop.set()
        writer.join()
    assert counts, "no write completed during the backups"


class Disks64(SmallDisks):
    MIB = 64


@pytest.mark.timing
def test_log_compaction_on_small_disks():
    """snapshots let a cluster accept more writes than its 64 MiB disks can hold"""
    with Disks64() as c:
        written = 0
        while written < 1200:
            written += c.write_large_values()
        print(f"# {written} values of 60 kB, {written * 60 // 1000} MB")
        c.wait_put(1, 5)
        c.assert_value_on_all_nodes(5)
        for node in c.nodes:
            wait_until(lambda n=node: n.status().get("alarms") == [], 60, f"{node} has no alarm")
        # A backup to a full disk fails without leaving files or interrupting service.
        victim = c.follower()
        c.fill(victim)
        file = os.path.join(victim.data, "backup")
        output = victim.admin("backup", file, code=1).output
        assert "No space left" in output, output
        assert not files_of(victim, prefix="backup"), "the failed backup left a file"
        c.free_space(victim)
        c.wait_put(2, 6)
        c.assert_value_on_all_nodes(6)


def damage(path, at, to):
    with open(path, "rb") as file:
        content = bytearray(file.read())
    content[at] ^= 0x40
    with open(to, "wb") as file:
        file.write(content)


def test_bad_backups():
    """a truncated, corrupt, unrecognized or missing backup is rejected with the location and reason"""
    with Cluster(1) as c:
        node = c.nodes[0]
        fill(node, 50)
        file = os.path.join(c.directory, "backup")
        other = os.path.join(c.directory, "other")
        node.admin("backup", file)
        size = os.path.getsize(file)
        for args in (("backup", "verify", other), ("restore", other)):
            expect_rejection(node, "No such file", *args)
        damage(file, size // 2, other)
        output = expect_rejection(node, "use another backup", "backup", "verify", other)
        assert re.search(r"other: byte \d+: \w", output), output
        with open(file, "rb") as whole, open(other, "wb") as cut:
            cut.write(whole.read(size - 100))
        output = expect_rejection(node, "truncated", "restore", other)
        assert f"byte {size - 100}" in output and "use another backup" in output, output
        damage(file, 8, other)
        expect_rejection(node, "newer release", "restore", other)
        with open(other, "w", encoding="ascii") as text:
            text.write("root:x:0:0")
        expect_rejection(node, "not a backup file", "backup", "verify", other)
        open(other, "wb").close()
        expect_rejection(node, "the file is empty", "backup", "verify", other)
        expect_rejection(node, "cannot be created", "backup", "/nowhere/backup")


NOBODY = 65534


def test_data_directory_of_another_user():
    """offline commands leave another user's data directory alone, and a node that cannot read its files keeps them"""
    if os.geteuid() != 0:
        pytest.skip("changing the owner of a file needs root")
    with Cluster(1) as c:
        node = c.nodes[0]
        file = os.path.join(c.directory, "backup")
        node.admin("backup", file)
        node.stop(timeout=60)
        subprocess.run(["chown", "-R", str(NOBODY), node.data], check=True)
        for args in (
            ("cluster", "recover"),
            ("cluster", "recover", "--yes"),
            ("backup", "salvage", file + "2"),
        ):
            expect_rejection(node, "sudo -u nobody", *args)
        for command in "start", "restart", "foreground":
            assert "cannot run the node as root" in node.run("erlmcp", command).stderr
        os.chmod(c.directory, 0o711)
        assert "cannot read and write" not in node.admin("doctor", "--json", code=None).stdout
        home = pathlib.Path(node.data, "homes/copied/home")
        home.mkdir(parents=True)
        for directory in home.parents[1], home.parent:
            os.chown(directory, NOBODY, -1)
        assert f"read and write {home}" in node.admin("doctor", "--json", code=None).stdout
        os.chown(home, NOBODY, -1)
        assert "cannot read and write" not in node.admin("doctor", "--json", code=None).stdout
        os.chown(os.path.join(node.data, "raft/state"), 0, 0)
        assert "cannot read and write" in node.admin("doctor", "--json", code=None).stdout

        subprocess.run(["chown", "-R", "0", node.data], check=True)
        os.chown(node.data, NOBODY, -1)  # like the volume of a container that runs as root
        assert "cannot read and write" not in node.admin("doctor", "--json", code=None).stdout
        os.chown(node.data, 0, -1)
        os.chmod(os.path.join(node.data, "identity"), 0)
        done = node.shell(
            "setpriv",
            "--bounding-set=-dac_override,-dac_read_search",
            c.program("erlmcp"),
            "foreground",
        )
        output = done.stdout + done.stderr
        assert (
            done.returncode != 0
            and "Permission denied" in output
            and "chown" in output
            and "aside" not in output
        ), output

        shutil.rmtree(node.data)
        os.mkdir(node.data)
        os.chown(node.data, NOBODY, -1)
        node.admin("restore", file)  # which only root can read
        assert {path.stat().st_uid for path in pathlib.Path(node.data).rglob("*")} == {NOBODY}
        shutil.rmtree(node.data)
        os.mkdir(node.data)
        os.chown(node.data, NOBODY, -1)

        # Links in the directory must not lead root to overwrite one of its own files.
        contents = pathlib.Path(file).read_bytes()
        for name in "identity", "lock":
            os.symlink(file, os.path.join(node.data, name))
        expect_rejection(node, "sudo -u nobody", "cluster", "recover")
        os.chown(node.data, 0, -1)
        expect_rejection(node, "symbolic link", "cluster", "recover")
        assert pathlib.Path(file).read_bytes() == contents

        # The same user can place links in a directory of root's that it writes through a group.
        shutil.rmtree(node.data)
        os.mkdir(node.data)
        os.chown(node.data, 0, NOBODY)
        os.chmod(node.data, 0o770)
        expect_rejection(node, "chmod go-w", "restore", file)
        assert not os.listdir(node.data)


def test_recover_while_empty_nodes_run(cluster):
    """recover asks to stop members that have lost their data, and lists each of them once"""
    cluster.wait_put(1, 7)
    first = cluster.leader()
    lost, emptied = cluster.others(first)
    # A leader that has not yet noticed the first loss adds the empty node as a standby.
    lost.pause()
    emptied.kill9()
    emptied.wipe()
    emptied.start()
    emptied.wait_status()
    cluster.pass_time(1.5)
    lost.kill9()
    first.kill9()
    output = expect_rejection(
        first, "erlmcp-admin: cannot recover while a majority", "cluster", "recover"
    )
    assert [output.count(f"  {node.name} ") for node in cluster.nodes] == [1, 1, 1], output
    assert "certainly committed" not in output, output


def test_recover(cluster):
    """the last of three members recovers as a new cluster and rejects the old members"""
    first, second, third = cluster.nodes
    wait_until(
        lambda: first.eval(f"erlmcp_session:touch({cluster.session}).") == "ok",
        60,
        "the first node serves the session",
    )
    cluster.wait_put(1, 7)
    fill(first, 100)
    wait_all_writes_stored(first)
    expect_rejection(first, "a node is running in", "cluster", "recover")
    first.stop(timeout=60)
    output = expect_rejection(
        first, "Otherwise recovery is not needed", "cluster", "recover", "--yes"
    )
    assert "2 of 3" in output or "3 of 3" in output, output
    second.kill9()
    third.kill9()
    output = first.admin("cluster", "recover").output
    assert (
        "Nothing was changed" in output and output.count("NOT RESPONDING: presumed lost") == 2
    ), output
    assert "1 of 3 voters are available, quorum is 2" in output and "101 sessions" in output, output
    output = first.admin("cluster", "recover", "--yes").output
    aside = re.search(r"kept in (\S+raft\.aside-\d+)", output)
    assert aside and os.path.isdir(aside.group(1)), output
    first.start()
    cluster.wait_serving(first)
    check_recovering(first)
    assert sessions(first) == 101 and cluster.read(first) == 7
    # The other two nodes return and form a quorum of the old cluster.
    second.start()
    third.start()
    cluster.wait_serving(second, third)
    for node in cluster.nodes:
        wait_until(
            lambda n=node: n.log.grep("SPLIT.BRAIN|split.brain|another cluster"),
            60,
            f"{node} raises the alarm",
        )
    cluster.wait_put(first, 8)
    assert cluster.read(first) == 8
    assert cluster.read(second) == 7
    resolve(cluster, first, second, third)
    cluster.assert_value_on_all_nodes(8)
    assert sessions(third) == 102


def write_differently(c, first, second):
    """Write different stream events to the two clusters."""
    both = [
        id
        for id in re.findall(r'<<"(\w{32})">>', first.eval_with_retries("erlmcp_session:list()."))
        if id not in c.session
    ][:3]
    for node, word in ((first, "this"), (second, "that")):
        for call in (
            f'erlmcp_session:append(<<"{both[0]}">>, 1, {word})',
            f'erlmcp_session:append(<<"{both[1]}">>, 2, {word})',
        ):
            assert node.eval_with_retries(with_request_id(call) + ".").startswith("{ok,"), call
    # Identical events at different log indexes must not count as a difference.
    for node in (first, second):
        output = node.eval_with_retries(
            with_request_id(f'erlmcp_session:append(<<"{both[2]}">>, 1, same)') + "."
        )
        assert output == "{ok,1}", output
    return both


def run_resolve(first, *args):
    """Retry `cluster resolve` until both clusters respond, and return its output."""
    last = []

    def poll():
        done = first.admin(*args, code=None)
        last[:] = done.returncode, done.output
        return last[0] == 0 or not re.search("is not responding|did not respond within", last[1])

    wait_until(poll, 60, f"{args} is answered")
    assert last[0] == 0, f"{args}: {last}"
    return last[1]


def resolve(c, first, second, third):
    """Resolve a split brain: list the differences, then discard one cluster."""
    differ = write_differently(c, first, second)
    fill(first, 1)
    fill(second, 2)
    # resolve compares applied state. A confirmed read brings that up to date.
    assert sessions(first) == 102 and sessions(second) == 103
    args = ("cluster", "resolve", second.name, "--keep", "THIS")
    output = run_resolve(first, *args)
    assert re.search(r"sessions only in THIS +1\n", output), output
    assert re.search(r"sessions only in THAT +2\n", output), output
    assert re.search(r"sessions that differ +3\n( +\w{32}\n){3}\n", output), output
    assert all(id in output for id in differ[:2]) and differ[2] not in output, output
    assert "Nothing was changed" in output, output
    c.wait_serving(second, third)
    expect_rejection(
        first, "there is nothing to resolve", "cluster", "resolve", first.name, "--keep", "THIS"
    )
    first.admin("cluster", "resolve", second.name, code=64)
    output = run_resolve(first, *args, "--yes")
    assert output.count("is moving its data aside") == 2, output
    for node in (second, third):
        wait_until(lambda n=node: n.state() == "forming", 60, f"{node} waits to be admitted")
        assert files_of(node, prefix="raft.aside-")
        join_node(first, node)


@pytest.mark.default_timeouts
def test_resolve_unrelated_clusters(cluster):
    """resolve rejects unrelated clusters, and the other cluster keeps serving its data"""
    first, second = cluster.nodes[0], cluster.nodes[1]
    for node in (first, second):
        node.kill9()
        node.wipe()
        node.settings.update({"ERLMCP_SEED_NODES": "", "ERLMCP_QUORUM_SIZE": ""})
        node.start()
    cluster.wait_serving(first, second)
    fill(second, 5)
    for args in ((), ("--yes",)):
        output = expect_rejection(
            first, "are unrelated", "cluster", "resolve", second.name, "--keep", "THIS", *args
        )
        assert first.name in output and second.name in output and "cluster leave" in output, output
    assert second.serving() and sessions(second) == 5


@pytest.mark.default_timeouts
def test_quorum_size_after_recovery(cluster):
    """a recovered cluster waives its configured size only until it has reached that size again"""
    first, second, third = cluster.nodes
    cluster.wait_put(1, 7)
    wait_all_writes_stored(first)
    for node in cluster.nodes:
        node.kill9()
    first.admin("cluster", "recover", "--yes")
    first.start()
    cluster.wait_serving(first)
    first.restart()
    cluster.wait_serving(first)
    check_recovering(first)
    second.wipe()
    second.start()
    join_node(first, second)
    # The second node learns of the recovery and retains that across a restart.
    wait_until(
        lambda: second.status().get("quorum", {}).get("regrowing"),
        60,
        "the second node reports the recovery",
    )
    second.restart()
    cluster.wait_serving(first, second)
    check_recovering(second, 2)
    cluster.wait_put(second, 8)
    # Two voters: both are needed.
    second.kill9()
    cluster.wait_fenced(first)
    second.start()
    cluster.wait_serving(first, second)
    rejoin_empty(cluster, first, third)
    cluster.assert_value_on_all_nodes(8)
    # After full recovery, a single node must not serve, even after a restart.
    third.kill9()
    second.kill9()
    cluster.wait_fenced(first)
    first.restart()
    wait_until(lambda: first.state() in ("syncing", "fenced"), 60, "the first node is up")
    cluster.pass_time(2)
    status = wait_until(first.status, 60, "the first node responds")
    assert not status["serving"] and not status["quorum"]["regrowing"], status
    second.start()
    third.start()
    cluster.assert_value_on_all_nodes(8)


def fill_logs(c):
    """Write entries to every log, followed by a separate disk write even on nodes that lagged."""
    fill(c.nodes[0], 40)
    for value in (1, 2):
        c.wait_put(c.nodes[0], value)
        for node in c.nodes:
            assert c.read(node) == value
            wait_all_writes_stored(node)


def damage_log(node):
    """Corrupt a byte in the middle of an open segment, so that valid entries follow it."""
    for path in files_of(node, "raft", prefix="open-"):
        with open(path, "rb") as file:
            used = len(file.read().rstrip(b"\0"))
        if used > 1000:
            damage(path, used // 2, path)
            return path
    raise AssertionError("no open segment with entries")


@pytest.mark.default_timeouts
def test_damaged_log(cluster):
    """a member with a corrupt log preserves it, does not vote, and rejoins automatically"""
    victim = cluster.follower()
    fill_logs(cluster)
    before = wait_until(
        lambda: victim.status().get("cluster_id"), 60, f"{victim} belongs to a cluster"
    )
    victim.kill9()
    path = damage_log(victim)
    cluster.wait_put(cluster.others(victim)[0], 3)
    victim.settings["ERLMCP_DAMAGED_LOG"] = "stop"
    victim.start()
    assert victim.wait_exit(60) == 74
    assert os.path.exists(path), "the corrupt segment must not be moved"
    del victim.settings["ERLMCP_DAMAGED_LOG"]
    victim.start()
    cluster.assert_value_on_all_nodes(3)
    assert victim.log.grep(r"corrupted: .*open-\d+: damaged at byte \d+.*move it aside")
    assert files_of(victim, prefix="raft.aside-") and files_of(victim, prefix="identity.aside-")
    with open(os.path.join(victim.data, "flight.log"), encoding="utf-8") as flight:
        assert '"set_aside"' in flight.read()
    assert wait_until(lambda: victim.status().get("cluster_id"), 60, f"{victim} responds") == before
    wait_until(
        lambda: not files_of(victim, prefix="lost-disk"),
        60,
        "the node is admitted and removes its lost-disk marker",
    )
    victim.restart()
    cluster.assert_value_on_all_nodes(3)


@pytest.mark.default_timeouts
def test_damaged_state():
    """a corrupt snapshot chunk is reported, set aside and fetched again"""
    with Cluster(ERLMCP_SNAPSHOT_THRESHOLD="16", ERLMCP_SNAPSHOT_TRAILING="1") as c:
        fill(c.nodes[0], 60)
        victim = c.follower()
        wait_until(
            lambda: [
                f
                for f in files_of(victim, "raft", prefix="snapshot-")
                if os.path.exists(f + ".meta")
            ],
            60,
            "both files of a snapshot are written",
        )
        victim.kill9()
        for path in files_of(victim, "raft", "state", prefix="chunk-"):
            if not path.endswith(".tmp"):  # a .tmp file is an interrupted write
                damage(path, 20, path)
        c.wait_put(c.others(victim)[0], 4)
        victim.start()
        c.assert_value_on_all_nodes(4)
        assert victim.log.grep(r"corrupted: chunk-\d+-\S+: .*offset")


@pytest.mark.default_timeouts
def test_all_damaged(cluster):
    """if all three logs are corrupt, the nodes wait for an operator instead of bootstrapping"""
    fill_logs(cluster)
    for node in cluster.nodes:
        node.kill9()
        damage_log(node)
    for node in cluster.nodes:
        node.start()
    for node in cluster.nodes:
        wait_until(
            lambda n=node: n.log.grep("is kept in .*raft.aside"), 60, f"{node} sets its data aside"
        )
        wait_until(lambda n=node: n.state() == "forming", 60, f"{node} waits")
    cluster.pass_time(2)
    for node in cluster.nodes:
        state = wait_until(node.state, 60, f"{node} responds")
        assert state == "forming", f"{node}: {state}"
        output = node.admin(
            "cluster", "bootstrap", "--members", ",".join(n.name for n in cluster.nodes), code=1
        ).output
        assert "after log corruption" in output, output


def test_scheduled_backup_needs_quorum(cluster, tmp_path):
    """without a quorum, the timer's script neither deletes the last good backup nor reports a new one"""
    (tmp_path / "bin").symlink_to(
        os.path.abspath(os.path.join(os.environ["LAB_BUILD"], "src", "cmd"))
    )
    for name in "scripts", "backups":
        (tmp_path / name).mkdir()
    script = shutil.copy(os.path.join(TOP, "scripts", "scheduled-backup.sh"), tmp_path / "scripts")
    node, *others = cluster.nodes
    env = {
        "PATH": os.defpath,
        "ERLMCP_DATA_DIR": node.data,
        "BACKUP_DIRECTORY": tmp_path / "backups",
        "BACKUP_KEEP": "1",
    }

    def back_up():
        return subprocess.run(
            [script], env=env, capture_output=True, text=True, check=False, timeout=60
        )

    def saved():
        return os.listdir(tmp_path / "backups"), os.path.getmtime(
            os.path.join(node.data, "last-backup")
        )

    wait_until(lambda: back_up().returncode == 0, 60, "a backup")
    before = saved()
    for other in others:
        other.stop(timeout=60)
    done = back_up()
    assert done.returncode == 1 and "no majority confirmed" in done.stderr, done
    assert saved() == before and len(before[0]) == 1
