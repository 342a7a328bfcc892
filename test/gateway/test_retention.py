"""What the replicated state keeps, for how long, and what it gives up when it is full.

The cluster has no secrets key, so that a backup shows what is stored. The simulator checks the retention periods on every
commit; the cases that wait for them in real time need LAB_THOROUGH=1.
"""

import contextlib
import hashlib
import json
import pathlib
import re
import time
import uuid
from concurrent.futures import ThreadPoolExecutor

import pytest

import busy
import team
from busy import Caller
from diagnostics import alarms
from gateway import Gateway
from lab import THOROUGH, WAIT_TIMEOUT_S, Lab, server_path, wait_until
from mcp_client import SESSIONLESS

VERSION = "2025-11-25"
RESULT_BYTES = 100000
RETENTION_S = 300
SNAPSHOT_THRESHOLD = 100
TASKS = {
    "command": "python3",
    "args": [server_path("task_server.py"), "session"],
    "prefix": "",
    "state": "user",
}


def cluster(budget, timeout=300, **servers):
    lab = Gateway(3, busy=busy.upstream(prefix="", state="user", timeout=timeout), **servers)
    lab.settings.update(
        team.SETTINGS, ERLMCP_STATE_BYTES_MAX=budget, ERLMCP_MCP_PARTITION_GRACE="5"
    )
    return lab


def stored(lab, *texts):
    """Return those of the texts that a new backup contains."""
    backup = pathlib.Path(lab.directory, uuid.uuid4().hex)
    lab.nodes[-1].admin("backup", str(backup))
    content = backup.read_bytes()
    backup.unlink()
    return {text for text in texts if text.encode() in content}


def on_disk(directory, *texts):
    """Return those of the texts that any file below a directory contains."""
    found = set()
    for path in pathlib.Path(directory).rglob("*"):
        with contextlib.suppress(FileNotFoundError):  # a node renames and deletes files
            content = path.read_bytes() if path.is_file() else b""
            found |= {text for text in texts if text.encode() in content}
    return found


def call(client, tag, tool="write", **arguments):
    return client.message("tools/call", name=tool, arguments={"tag": tag, **arguments})


def refusals(node):
    connection = team.NodeClient(node).open_connection()
    connection.request("GET", "/metrics")
    text = connection.getresponse().read().decode()
    return {
        name: float(value)
        for name, value in (
            line.rsplit(" ", 1)
            for line in text.splitlines()
            if line.startswith(("erlmcp_limit_refusals_total", "erlmcp_results_discarded_total"))
        )
        if float(value) > 0
    }


@pytest.fixture(name="node", scope="module")
def node_fixture():
    with Gateway(busy=busy.upstream(prefix="", state="user")) as lab:
        lab.settings.update(
            team.SETTINGS,
            ERLMCP_AUDIT_LOG=f"{lab.directory}/audit.log",
            ERLMCP_MCP_REPLAY_BYTES_MAX="4K",
        )
        yield lab.serve("busy").nodes[0]


def test_what_calls_leave_on_disk(node):
    """no file has the arguments of a mutating call, its result above the limit, or the result of a read-only call"""
    client = Caller(node, VERSION, key=team.create_key(node, "writer"))
    # A result is the tag, which the upstream pads with spaces.
    for tool, tag, size in ("write", "small", 100), ("write", "large", 5000), ("read", "fast", 100):
        assert client.send(node, call(client, tag, tool, bytes=size, note=f"{tool}-argument")) == (
            200,
            tag,
        )
    hold = pathlib.Path(node.lab.directory, "hold")
    hold.touch()
    with client.open(
        node, call(client, "slow", "read", bytes=100, note="slow-argument")
    ) as response:
        wait_until(
            lambda: on_disk(node.data, "slow-argument"),
            WAIT_TIMEOUT_S,
            "the slow call has a journal",
        )
        hold.unlink()
        assert busy.outcome(response.read()) == "slow"
    wait_until(
        lambda: on_disk(node.lab.directory, '"tool":"read"'),
        WAIT_TIMEOUT_S,
        "the writes are in the audit log",
    )
    small, *others = (tag.ljust(100) for tag in ("small", "large", "fast", "slow"))
    assert on_disk(node.lab.directory, "write-argument", small, *others) == {small}


def test_sessions_are_deleted(node):
    """a session has a lifetime of 24 hours, and DELETE removes it at once with its subscriptions"""
    client = Caller(node, VERSION, key=team.create_key(node, "subscriber"))
    session = client.headers["Mcp-Session-Id"]
    assert (
        b'"result"'
        in client.open(node, client.message("resources/subscribe", uri="busy://subscribed")).read()
    )
    assert "ttl_ms => 86400000" in node.eval(f'erlmcp_session:get(<<"{session}">>).')
    assert stored(node.lab, "busy://subscribed")
    assert team.User(node, "", "unused").send("DELETE", headers=client.headers).status in (200, 204)
    assert "not_found" in node.eval(f'erlmcp_session:get(<<"{session}">>).')
    assert not stored(node.lab, "busy://subscribed")


def test_credentials_are_deleted(node):
    """revoking a key deletes its hash and groups, and nothing names a user who has been removed and unblocked"""
    keys = {
        group: team.create_key(node, "leaver", groups=group)
        for group in ("revoked-group", "removed-group")
    }
    hashes = [hashlib.sha256(key.encode()).hexdigest() for key in keys.values()]
    assert team.User(node, "leaver", keys["removed-group"]).post("tools/list").status == 200
    wait_until(
        lambda: any(
            user["user"] == "leaver" and user["last_used_ms"]
            for user in json.loads(node.admin("user", "list", "--json").text)
        ),
        WAIT_TIMEOUT_S,
        "the last use is recorded",
    )
    assert stored(node.lab, *keys, *hashes) == {*keys, *hashes}
    node.admin("key", "revoke", keys["revoked-group"])
    assert stored(node.lab, *keys, *hashes) == {"removed-group", hashes[1]}
    node.admin("user", "remove", "leaver")
    assert stored(node.lab, *keys, *hashes, "leaver") == {"leaver"}  # the block
    node.admin("user", "unblock", "leaver")
    assert not stored(node.lab, "leaver")


def test_old_revisions_are_deleted(node):
    """the rules of a revision are kept until 20 newer ones exist"""
    path = pathlib.Path(node.lab.directory, "rules.json")

    def apply(name):
        path.write_text(
            json.dumps({"rules": [{"users": ["*", name], "upstreams": ["*"]}]}), encoding="utf-8"
        )
        node.admin("apply", "--force", "--rules", str(path))

    for name in "oldest-rule", "second-rule", *(f"rule{number}" for number in range(19)):
        apply(name)
    wait_until(
        lambda: not stored(node.lab, "oldest-rule"),
        WAIT_TIMEOUT_S,
        "the oldest revision is deleted",
    )
    assert stored(node.lab, "second-rule")


@pytest.fixture(name="snapshotting_node")
def snapshotting_node_fixture():
    """A single node that takes frequent snapshots, and whose umask protects nothing."""
    with Lab(
        1,
        mode="loopback",
        ERLMCP_SNAPSHOT_THRESHOLD=str(SNAPSHOT_THRESHOLD),
        ERLMCP_SNAPSHOT_TRAILING="1",
    ) as lab:
        (node,) = lab.nodes
        node.start(under=("sh", "-c", 'umask 0; exec "$@"', "sh"))
        lab.wait_serving()
        yield node


def create_session(node, info):
    """Return the ID of a new session, as an Erlang term."""
    return re.fullmatch(
        r"{ok,(.*)}", node.eval_with_retries(f'erlmcp_session:create(<<"{info}">>).')
    )[1]


def take_snapshot(node):
    """Write as many entries as lie between two snapshots, and wait for the next one."""
    raft, session = pathlib.Path(node.data, "raft"), create_session(node, "filler")
    earlier, written = set(raft.glob("snapshot-*.meta")), 0

    def write_remaining():
        """Writes are refused while the node allocates the next log file."""
        nonlocal written
        written += int(
            node.eval(
                f"length([ok || _ <- lists:seq(1, {SNAPSHOT_THRESHOLD - written}), "
                f'erlmcp_session:put({session}, <<"key">>, binary:copy(<<"x">>, 1000)) =:= ok]).'
            )
        )
        return written == SNAPSHOT_THRESHOLD

    wait_until(write_remaining, WAIT_TIMEOUT_S, "the entries are written")
    wait_until(
        lambda: set(raft.glob("snapshot-*.meta")) - earlier,
        WAIT_TIMEOUT_S,
        "there is a new snapshot",
    )


def test_compaction_removes_deleted_data(snapshotting_node):
    """deleted data leaves the log and the snapshots with the second snapshot after its deletion"""
    node = snapshotting_node
    session = create_session(node, "deleted-data")
    take_snapshot(node)
    node.eval_with_retries(f"erlmcp_session:delete({session}).")
    assert on_disk(node.data, "deleted-data")
    take_snapshot(node)
    take_snapshot(node)
    wait_until(
        lambda: not on_disk(node.data, "deleted-data"), WAIT_TIMEOUT_S, "the files are deleted"
    )


def test_state_is_readable_only_by_its_user(snapshotting_node):
    """the log, snapshots and backups are private, whatever the umask"""
    node = snapshotting_node
    backup = pathlib.Path(node.lab.directory, "backup")
    take_snapshot(node)
    node.admin("backup", str(backup))
    assert node.stop() == 0
    files = [
        backup,
        *(path for path in pathlib.Path(node.data, "raft").rglob("*") if path.is_file()),
    ]
    assert not [path for path in files if path.stat().st_mode & 0o077]


@pytest.mark.parametrize("version, users", [(VERSION, 8), (SESSIONLESS, 8), (SESSIONLESS, 1)])
def test_full_budget(version, users):
    """results that exceed the budget, or a user's share of it, are all protected at the expense of delivered ones"""
    budget, calls = (
        ("256M", 12000) if THOROUGH else ("32M", 400)
    )  # ten minutes at 20 calls per second
    with cluster(budget) as lab:
        first, second, _ = lab.serve("busy").nodes
        keys = [team.create_key(first, f"user{number}") for number in range(users)]
        clients = [
            Caller(first, version, key=key) for key in keys for _ in range(4 if THOROUGH else 1)
        ]
        started = time.monotonic()

        def write(number):
            client, tag = clients[number % len(clients)], f"tag{number}"
            message = call(client, tag, bytes=RESULT_BYTES)
            time.sleep(max(0, started + number / 20 - time.monotonic()) if THOROUGH else 0)
            assert client.send(first, message, tag) == (200, tag)
            return client, message, tag

        with ThreadPoolExecutor(4) as pool:
            sent = list(pool.map(write, range(calls)))
        assert list(refusals(second)) == ["erlmcp_results_discarded_total"]
        assert not [node for node in lab.nodes if "state_full" in alarms(node)]

        first.kill9()
        lab.wait_states(lab.nodes[1:], ("degraded",))
        for client, message, tag in sent[-8:]:
            assert client.send(second, message, tag) == (200, tag)
        client, message, tag = sent[-3000 if THOROUGH else 0]
        assert "was sent once, and has since been discarded" in client.send(second, message, tag)[1]
        assert set(busy.effects(lab).values()) == {1}


def test_undelivered_results():
    """results that nobody has collected are kept; when they fill the budget, there is an alarm and a truthful error"""
    with cluster("32M") as lab:
        lab.settings["ERLMCP_PRINCIPAL_STATE_BYTES_MAX"] = "64M"
        lab.settings["ERLMCP_PRINCIPAL_CALLS_MAX"] = "256"
        first, second, _ = lab.serve("busy").nodes
        client = Caller(first, VERSION, key=team.create_key(first, "alice"))
        hold = pathlib.Path(lab.directory, "hold")

        def abandon(tags):
            hold.touch()
            messages = [call(client, tag, bytes=2 * RESULT_BYTES) for tag in tags]
            for message in messages:
                with client.open(first, message) as response:
                    assert response.readline().startswith(b"id: ")
            hold.unlink()
            return messages

        (oldest,) = abandon(["the-oldest"])
        wait_until(lambda: stored(lab, "the-oldest"), WAIT_TIMEOUT_S, "the result is stored")
        assert "state_full" not in alarms(first)
        others = abandon([f"tag{number}" for number in range(140)])
        wait_until(
            lambda: "state_bytes_max" in alarms(first).get("state_full", ""),
            WAIT_TIMEOUT_S,
            "the alarm is raised",
        )
        assert first.stop(timeout=60) == 0  # waits until all calls have an outcome

        assert client.send(second, oldest) == (200, "the-oldest")
        answers = [client.send(second, message)[1] for message in others]
        lost = [answer for answer in answers if not answer.startswith("tag")]
        assert lost and all(
            "The call completed" in answer and "had no room" in answer for answer in lost
        ), lost[:1]
        assert set(busy.effects(lab).values()) == {1}


def test_requests_of_read_only_calls():
    """the stored requests of read-only calls that were answered make room too"""
    with cluster("32M") as lab:
        lab.settings["ERLMCP_PRINCIPAL_STATE_BYTES_MAX"] = "1M"
        node = lab.serve("busy").nodes[0]
        client = Caller(node, VERSION, key=team.create_key(node, "alice"))
        for tool in ["read"] * 12 + ["write"]:
            assert client.send(
                node,
                call(client, tool, tool, ms=150, padding=" " * RESULT_BYTES, bytes=RESULT_BYTES),
            ) == (200, tool)
        assert list(refusals(node)) == ["erlmcp_results_discarded_total"]


def test_discarded_task_result():
    """a task stays completed after its fetched result has made room for others"""
    with cluster("32M", tasks=TASKS) as lab:
        lab.settings["ERLMCP_PRINCIPAL_STATE_BYTES_MAX"] = "1M"
        user = team.User(lab.serve("busy", "tasks").nodes[0], "alice").initialize()
        name = "a" * RESULT_BYTES
        task = user.request("tools/call", name="job", arguments={"name": name}, task={})["result"][
            "task"
        ]["taskId"]
        assert name in str(user.request("tasks/result", taskId=task))
        for number in range(12):
            user.call("write", tag=f"tag{number}", bytes=RESULT_BYTES)
        assert "has since been discarded" in str(user.request("tasks/result", taskId=task))
        assert user.request("tasks/get", taskId=task)["result"]["status"] == "completed"


@pytest.mark.thorough
def test_expiry():
    """the data of a call is deleted after its retention, however it ended and whatever became of its node"""
    with cluster("256M", timeout=8, tasks=TASKS) as lab:
        first, second, third = lab.serve("busy", "tasks").nodes
        alice, bob = (team.create_key(first, name) for name in ("alice", "bob"))
        staying, restarted, sessionless = (
            Caller(node, version, key=key)
            for node, version, key in (
                (first, VERSION, alice),
                (third, VERSION, bob),
                (third, SESSIONLESS, bob),
            )
        )

        def start_slow_read(node, client, tag):
            message = call(client, tag, "read", ms=600000, padding=" " * 2000)
            response = client.open(node, message)
            wait_until(lambda: stored(lab, tag), WAIT_TIMEOUT_S, "the arguments are stored")
            return message, response

        for node, client, tag in (
            (first, staying, "ORDINARY"),
            (third, restarted, "RESTARTED"),
            (third, sessionless, "SESSIONLESS"),
        ):
            assert client.send(node, call(client, tag)) == (200, tag)
        user = team.User(first, "alice", alice).initialize()
        task = user.request("tools/call", name="job", arguments={"name": "OF-A-TASK"}, task={})[
            "result"
        ]["task"]
        assert "OF-A-TASK" in str(user.request("tasks/result", taskId=task["taskId"]))
        message, response = start_slow_read(first, staying, "CANCELED")
        staying.send(
            second,
            {
                "jsonrpc": "2.0",
                "method": "notifications/cancelled",
                "params": {"requestId": message["id"]},
            },
        )
        response.close()
        _, response = start_slow_read(third, restarted, "ORPHANED")
        response.close()
        third.kill9()
        third.start()
        ended = {"ORDINARY", "RESTARTED", "SESSIONLESS", "CANCELED"}

        time.sleep(RETENTION_S - 90)
        assert stored(lab, *ended, "ORPHANED") == {*ended, "ORPHANED"}
        wait_until(
            lambda: time.sleep(5) or not stored(lab, *ended), 180, "the finished calls are deleted"
        )
        assert stored(lab, "ORPHANED"), "retention has started before the call's deadline"
        wait_until(
            lambda: time.sleep(5) or not stored(lab, "ORPHANED"),
            240,
            "the unfinished call is deleted",
        )
        assert "OF-A-TASK" in str(user.request("tasks/result", taskId=task["taskId"]))
