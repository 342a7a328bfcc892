"""Each home has a second copy. See "Home directories" in doc/guides/sandbox.md."""

import itertools
import pathlib
import shutil
import threading
from concurrent.futures import ThreadPoolExecutor

import pytest

import team
from gateway import Gateway, rewrite
from lab import WAIT_TIMEOUT_S, wait_until
from sandbox_cluster import prepare_hostile_server


def run(user, server, code):
    """Return the first text of the result."""
    response = user.request("tools/call", name=f"{server}_run", arguments={"code": code})
    assert "result" in response, response
    return response["result"]["content"][0]["text"]


def packs(node, text):
    """Return the contents of the node's packs that have a text. It may be deleting some meanwhile."""
    while True:
        try:
            paths = pathlib.Path(node.data).glob("homes/.packs/*.pack")
            return {pack for path in paths if text.encode() in (pack := path.read_bytes())}
        except FileNotFoundError:
            continue


def wait_for_copy(lab, original, text):
    """Return the node that has the same pack with a text as the original's node."""

    def find():
        own = packs(original, text)
        return next((node for node in lab.others(original) if own & packs(node, text)), None)

    return wait_until(find, WAIT_TIMEOUT_S, f"{text} has a copy")


@pytest.fixture(name="lab", scope="module")
def three_nodes():
    with Gateway(3) as lab:
        _, entry = prepare_hostile_server(lab)
        rewrite(lab, u=entry(state="user"), s=entry(state="shared"), c=entry(state="cluster"))
        yield lab.serve("u", "s", "c")


def test_copy_is_made_and_made_again(lab):
    """a pack of many chunks has one copy, also after that is lost, and a shared home's has none"""
    first = lab.nodes[0]
    alice = team.User(first, "alice").initialize()
    assert run(alice, "s", "open('notes', 'w').write('of one node')").startswith("ok")
    code = "open('notes', 'wb').write(os.urandom(1 << 20) + b'of alice')"
    assert run(alice, "u", code).startswith("ok")
    holder = wait_for_copy(lab, first, "of alice")
    wait_until(
        lambda: first.status().get("homes") == {"count": 1, "uncopied": 0, "too_large": 0},
        WAIT_TIMEOUT_S,
        "the status counts the copy",
    )
    assert [node for node in lab.others(first) if packs(node, "of alice")] == [holder]
    wait_until(lambda: packs(first, "of one node"), WAIT_TIMEOUT_S, "the shared home is packed")

    holder.stop()
    shutil.rmtree(pathlib.Path(holder.data, "homes"))
    holder.start()
    lab.wait_ready()
    wait_for_copy(lab, first, "of alice")
    assert not any(packs(node, "of one node") for node in lab.others(first))


def test_handover_under_load(lab):
    """calls that never pause wait for the move of their home, and none of them fails or is lost"""
    first = lab.nodes[0]
    is_done = threading.Event()

    def append(user, server):
        for count in itertools.count(1):
            is_last = is_done.is_set()
            code = "open('log', 'a').write('x'); result = os.path.getsize('log')"
            assert run(user, server, code) == f"ok {count}"
            if is_last:
                return

    def find_logs(node):
        return list(pathlib.Path(node.data).glob("homes/*/*/log"))

    def has_both_logs():
        return sum(len(find_logs(node)) for node in lab.nodes) == 2

    users = {server: team.User(first, f"user-of-{server}").initialize() for server in "uc"}
    with ThreadPoolExecutor() as pool:
        writers = [pool.submit(append, user, server) for server, user in users.items()]
        try:
            wait_until(has_both_logs, WAIT_TIMEOUT_S, "both homes have files")
            for node in [node for node in lab.nodes if find_logs(node)]:
                assert "has handed over" in first.admin("home", "hand-over", node.name).stdout
        finally:
            is_done.set()
        for writer in writers:
            writer.result()
