"""What operators see of homes and their copies, and removals that lose no files.

See "Home directories" in doc/guides/sandbox.md and "Removing a node" in doc/operations/membership.md.
"""

import json
import pathlib
import re
from concurrent.futures import ThreadPoolExecutor

import pytest

import team
from gateway import Gateway, rewrite
from host import previous_release
from lab import WAIT_TIMEOUT_S, wait_until
from members import Members
from sandbox_cluster import prepare_hostile_server

LOAD = "result = open('notes').read() if os.path.exists('notes') else 'none'"
RESTARTED = (
    ' Note: the server "u" was restarted since your last call. Its in-memory state was lost.'
    " It has the files in its home directory."
)
EXIT_REMOVED = 77


def cluster(n_nodes=3, **settings):
    """Return unstarted nodes, of which one can be removed."""
    lab = Gateway(n_nodes)
    _, entry = prepare_hostile_server(lab)
    rewrite(lab, u=entry(state="user"))
    lab.settings.update(settings)
    return lab


def run(user, code):
    """Return all texts of the result, which include any note."""
    response = user.request("tools/call", name="u_run", arguments={"code": code})
    assert "result" in response, response
    return " ".join(item["text"] for item in response["result"]["content"])


def save(user, text):
    assert run(user, f"open('notes', 'w').write('{text}')").startswith("ok")


def write_on(node, name):
    """Return a new user whose only home is on a node."""
    user = team.User(node, name).initialize()
    save(user, f"of {name}")
    wait_for_homes(node, name, [(node.name, "original")])
    return user


def load(user, node):
    """Return the user's notes in a new session, with any note that says that files are amiss."""
    return run(team.User(node, user.name, user.key).initialize(), LOAD).removesuffix(RESTARTED)


def homes(node, *arguments):
    return json.loads(node.admin("home", "list", *arguments, "--json").stdout)


def wait_for_homes(node, name, expected):
    """Wait until the user's homes have these nodes and statuses, and return them in that order."""

    def listed():
        found = {(home["node"], home["status"]): home for home in homes(node, name)}
        return found.keys() == set(expected) and [[found[place] for place in expected]]

    return wait_until(listed, WAIT_TIMEOUT_S, f"{name} has {expected}")[0]


def packs(lab, name):
    """Return the nodes that have a pack of the user's notes."""

    def has_pack(node):
        try:
            paths = pathlib.Path(node.data).glob("homes/.packs/*.pack")
            return any(f"of {name}".encode() in path.read_bytes() for path in paths)
        except FileNotFoundError:
            return has_pack(node)

    return [node for node in lab.nodes if has_pack(node)]


def wait_for_copy(node, name):
    def copied():
        return next((home for home in homes(node, name) if "copy_ms" in home), None)

    return wait_until(copied, WAIT_TIMEOUT_S, f"{name}'s home has a copy")


def set_aside(lab, name):
    """Return a user with the original on the first node, and another home on the second."""
    first, second, *_ = lab.nodes
    user = write_on(first, name)
    first.admin("drain")
    user.node = second
    save(user, "meanwhile")
    first.admin("drain", "--cancel")
    wait_until(
        lambda: load(user, second) == f"ok of {name}", WAIT_TIMEOUT_S, "the original is back"
    )
    return user


@pytest.fixture(name="three", scope="module")
def three_nodes():
    with cluster() as lab:
        yield lab.serve("u")


def test_listing_and_clearing(three):
    """any member lists a home with its copy, and deletes both"""
    first, second, _ = three.nodes
    alice = write_on(first, "alice")
    home = wait_for_copy(second, "alice")
    local = wait_for_copy(first, "alice")
    assert home == {**local, "id": f"{first.name}/{local['id']}"}
    assert (home["node"], home["original_node"]) == (first.name, first.name)
    assert home["copy_node"] in [node.name for node in three.others(first)]
    assert pathlib.Path(home["path"], "notes").read_text("utf-8") == "of alice"
    assert json.loads(second.admin("user", "show", "alice", "--json").stdout)["homes"] == [home]
    row = rf"{home['id']} +alice +u .* original +{first.name} +{home['copy_node']} +\d+-\d+-\d+T"
    assert re.search(row, second.admin("user", "show", "alice").stdout)
    assert re.search(r"Homes +[1-9]\d* with files, \d+ without", second.admin("status").stdout)

    assert "no such home" in second.admin("home", "clear", local["id"], code=1).stderr
    second.admin("home", "clear", home["id"])
    wait_until(lambda: not packs(three, "alice"), WAIT_TIMEOUT_S, "the copies are deleted")
    wait_for_homes(second, "alice", [])
    assert load(alice, second).startswith("ok none")


def test_user_removal(three):
    """`user remove` deletes the copy too, and says how long backups keep the files"""
    first, second, _ = three.nodes
    write_on(first, "bob")
    wait_for_copy(first, "bob")
    assert "by default for 48 hours" in first.admin("user", "remove", "bob").stdout
    wait_until(lambda: not packs(three, "bob"), WAIT_TIMEOUT_S, "the copies are deleted")
    wait_for_homes(second, "bob", [])
    pathlib.Path(first.data, "last-backup").write_text("6 3600\n", "ascii")
    assert "for about 6.0 h" in first.admin("user", "remove", "bob").stdout


def test_promotion(three):
    """one command makes a home that is set aside the original"""
    first, second, third = three.nodes
    carol = set_aside(three, "carol")
    (aside,) = [home for home in homes(first, "carol") if home["status"] == "set aside"]
    (holder,) = [node for node in (second, third) if node.name == aside["node"]]
    first.admin("home", "promote", aside["id"])
    wait_until(lambda: load(carol, first).startswith("ok meanwhile"), WAIT_TIMEOUT_S, "it is used")
    places = [(holder.name, "original"), (first.name, "set aside")]
    promoted, former = wait_for_homes(first, "carol", places)
    assert pathlib.Path(former["path"], "notes").read_text("utf-8") == "of carol"
    assert "original already" in first.admin("home", "promote", promoted["id"], code=1).stderr
    assert "promote_home" in first.admin("calls").text


def test_member_is_replaced():
    """it needs no option, and both a home that is set aside and a note without a copy survive"""
    with cluster(4) as lab:
        newcomer = lab.nodes.pop()
        first = lab.serve("u").nodes[0]
        seeds = ",".join(node.name for node in lab.nodes)
        newcomer.settings = {"ERLMCP_SEED_NODES": seeds, "ERLMCP_QUORUM_SIZE": "3"}
        lab.nodes.append(newcomer)
        newcomer.start()
        ida = set_aside(lab, "ida")
        (aside,) = [home for home in homes(first, "ida") if home["status"] == "set aside"]
        (leaver,) = [node for node in lab.nodes if node.name == aside["node"]]
        dave = write_on(leaver, "dave")
        wait_until(
            lambda: all(Members.sees(node, newcomer) for node in lab.others(newcomer)),
            WAIT_TIMEOUT_S,
            "the new node is connected",
        )
        save(dave, "the latest")
        first.admin("cluster", "replace", leaver.name, newcomer.name)
        assert leaver.wait_exit() == EXIT_REMOVED
        leaver.wipe()
        assert load(dave, first) == "ok the latest"
        assert load(ida, first) == "ok of ida"

        def find_successor():
            return next((h for h in homes(first, "ida") if h["status"] == "set aside"), None)

        successor = wait_until(find_successor, WAIT_TIMEOUT_S, "the home is set aside elsewhere")
        first.admin("home", "promote", successor["id"])
        wait_until(lambda: load(ida, first).startswith("ok meanwhile"), WAIT_TIMEOUT_S, "its use")


@pytest.mark.thorough
@pytest.mark.parametrize("path", ["itself", "function"])
def test_running_member_leaves(path):
    """a note that has no copy yet survives the removal and the disk, without a warning to the model"""
    with cluster() as lab:
        first, _, leaver = lab.serve("u").nodes
        dave = write_on(leaver, "dave")
        save(dave, "the latest")
        if path == "function":
            assert first.eval(f"erlmcp_cluster_membership:leave('{leaver.name}').")[:3] == "{ok"
        else:
            leaver.admin("cluster", "leave", leaver.name)
        assert leaver.wait_exit() == EXIT_REMOVED
        leaver.wipe()
        assert load(dave, first) == "ok the latest"


def test_handover_can_be_followed_and_canceled():
    """a removal says what it waits for until it is canceled, and `home hand-over` removes nobody"""
    with cluster() as lab:
        first, _, leaver = lab.serve("u").nodes
        erin = write_on(leaver, "erin")
        gate = pathlib.Path(homes(leaver, "erin")[0]["path"], "gate")
        with ThreadPoolExecutor() as pool:
            code = "open('gate', 'w')\nwhile os.path.exists('gate'): __import__('time').sleep(0.05)"
            call = pool.submit(run, erin, code)
            wait_until(gate.exists, WAIT_TIMEOUT_S, "the call runs")
            waiting = first.admin("cluster", "leave", leaver.name, "--no-wait").stdout
            assert f"{leaver.name} hands over its users' files: waiting for 1 " in waiting
            assert "hands over" in first.admin("status").stdout
            assert "hands over" in first.eval("erlmcp_cluster_membership:change().")
            assert "canceled" in first.admin("cluster", "cancel").stdout
            assert first.eval("erlmcp_cluster_membership:change().") == "none"
            gate.unlink()
            assert call.result().startswith("ok")
        assert "has handed over" in first.admin("home", "hand-over", leaver.name).stdout
        leaver.kill9()
        lab.wait_failover(leaver)
        assert load(erin, first) == "ok of erin"
        assert "did not respond" in first.admin("home", "hand-over", leaver.name, code=2).stdout


def test_dead_member_is_removed():
    """a temporary removal leaves the files absent, and the final one says what becomes of them"""
    with cluster() as lab:
        first, _, dead = lab.serve("u").nodes
        fay = write_on(dead, "fay")
        wait_for_copy(first, "fay")
        write_on(dead, "gus")
        dead.kill9()
        lab.wait_failover(dead)
        first.admin("cluster", "leave", dead.name, "--temporary")
        assert "absent" in load(fay, first)
        wait_until(
            lambda: (dead.name, "away") in [(h["node"], h["status"]) for h in homes(first, "fay")],
            WAIT_TIMEOUT_S,
            "the original is listed",
        )
        has_copy = any("copy_ms" in home for home in homes(first, "gus"))
        report = first.admin("cluster", "leave", dead.name).stdout
        assert re.search(r"fay +u +go back to \d+-\d+-\d+T\d+:\d+Z", report)
        assert report.index("fay") < report.index("gus")
        assert re.search(r"gus +u +" + ("go back" if has_copy else "are lost"), report)
        wait_until(lambda: load(fay, first).startswith("ok of fay"), WAIT_TIMEOUT_S, "the copy")
        assert "not a member" in first.admin("cluster", "leave", dead.name, code=1).stderr


def test_removal_during_an_upgrade():
    """without the table, a member with users' files leaves only if their loss is accepted"""
    with cluster(ERLMCP_STATE_VERSION_MAX="4") as lab:
        first, _, leaver = lab.serve("u").nodes
        hank = team.User(leaver, "hank").initialize()
        save(hank, "of hank")
        refusal = first.admin("cluster", "leave", leaver.name, code=1).stderr
        assert re.search(r"hank +u ", refusal)
        assert "--accept-data-loss" in refusal
        assert "{error,{refused," in first.eval(
            f"erlmcp_cluster_membership:leave('{leaver.name}')."
        )
        assert load(hank, first) == "ok of hank"
        report = first.admin("cluster", "leave", leaver.name, "--accept-data-loss").stdout
        assert f"files on {leaver.name} are lost" in report
        assert leaver.wait_exit() == EXIT_REMOVED


def test_previous_release_leaves():
    """a member that cannot hand homes over is asked for them, and leaves if it has none"""
    with cluster() as lab:
        first, _, leaver = lab.nodes
        leaver.release = previous_release()
        lab.serve("u")
        save(team.User(first, "jo").initialize(), "of jo")
        save(team.User(leaver, "kim", team.create_key(first, "kim")).initialize(), "of kim")
        refusal = first.admin("cluster", "leave", leaver.name, code=1).stderr
        assert re.search(r"kim +u ", refusal)
        assert "--accept-data-loss" in refusal
        first.admin("user", "remove", "kim")
        leaver.admin("drain")
        first.admin("cluster", "leave", leaver.name)
        assert leaver.wait_exit() == EXIT_REMOVED


@pytest.mark.thorough
def test_listing_of_a_full_table():
    """`home list` has each of 50,000 homes, with what the table says about it"""
    with cluster(1) as lab:
        (node,) = lab.nodes
        pathlib.Path(node.data).mkdir(0o700)
        for number in range(50000):
            entry = pathlib.Path(node.data, "homes", f"a{number:023x}")
            (entry / "home").mkdir(parents=True)
            (entry / "home/notes").touch()
            facts = {"owner": f"01{number:030x}", "user": f"u{number}", "server": "u"}
            for name, value in {**facts, "removal": "0", "rank": "1"}.items():
                (entry / name).symlink_to(value)
        lab.serve("u")

        def has_all_rows():
            (rows,) = [row for row in node.status()["limits"] if row["name"] == "table_homes_rows"]
            return rows["in_use"] == 50000

        wait_until(has_all_rows, 600, "the homes are on record", poll_s=1)
        listed = json.loads(node.admin("home", "list", "--json", timeout=600).stdout)
        statuses = [home["status"] for home in listed if "user" in home]
        assert statuses == ["original"] * 50000
