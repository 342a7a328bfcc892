"""One node grows to three (doc/operations/membership.md), with a fault at each step.

Most faults need a cluster of their own and must outlast its timeouts, so CI runs only the first cases.
"""

import json
import pathlib
import shutil

import pytest

import team
from gateway import python
from lab import WAIT_TIMEOUT_S, wait_until
from members import Members

pytestmark = pytest.mark.default_timeouts

OBSERVE_S = 4  # longer than a sole voter listens to its seeds
STALE_WRITES = 200  # more entries than the growth adds to the log


class Growing(Members):
    """A node without seeds, and new ones that have not been started. None has a quorum size."""

    def __init__(self, newcomers=2, first=1, **settings):
        super().__init__(1, newcomers=newcomers, ERLMCP_QUORUM_SIZE="", **settings)
        self.old = self.node(first)
        self.initial_members, self.newcomers = [self.old], self.others(self.old)
        self.seeds = ",".join(node.name for node in self.nodes)
        self.old.settings = {"ERLMCP_SEED_NODES": ""}
        for node in self.newcomers:
            node.settings = {"ERLMCP_JOIN": "voter"}

    def make_session(self):
        if self.old is self.nodes[0]:  # the others are not running yet
            super().make_session()

    def restart_with_seeds(self, **settings):
        self.old.stop()
        self.old.settings = settings
        self.old.start()

    def add_voters(self, *nodes):
        for node in nodes:
            node.start()
        self.wait_voters()

    def wait_voters(self):
        running = [node for node in self.nodes if node.running()]
        self.wait_ready(*running)
        self.wait_roles([node.host for node in running])
        self.wait_no_change(self.old)

    def grow_to(self, voters):
        self.wait_put(self.old, 1)
        self.restart_with_seeds()
        if voters > 1:
            self.add_voters(*self.nodes[1:voters])
        else:
            self.wait_states([self.old], ("fenced",))

    def lose_disk(self, node):
        node.kill9()
        node.wipe()
        node.start()

    def assert_not_serving(self, *nodes):
        for node in nodes:
            node.wait_status()
        self.pass_time(OBSERVE_S)
        for node in nodes:
            assert node.wait_status()["state"] in ("forming", "syncing", "fenced")

    def assert_grown(self, value=1):
        self.add_voters(*(node for node in self.nodes if not node.running()))
        assert [self.read(node) for node in self.nodes] == [value] * len(self.nodes)

    def save(self, name, document):
        path = pathlib.Path(self.directory, name)
        path.write_text(json.dumps(document), "utf-8")
        return str(path)


@pytest.fixture
def cluster():
    with Growing() as cluster:
        yield cluster


def wait_tools(user, node):
    """Return the tools of the user's session, retrying while the node has no confirmed leader."""
    user.node = node

    def listing():
        response = user.post("tools/list")
        body = response.read().decode()
        assert response.status in (200, 503), body
        return '"result"' in body and body

    return wait_until(listing, WAIT_TIMEOUT_S, f"{node} lists the tools")


def test_one_becomes_three():
    """keys, sessions and rules survive growth, partitions and the loss of the first node's disk"""
    with Growing(**team.SETTINGS) as c, c.on_bridge():
        assert "ERLMCP_JOIN=voter" in c.old.admin("doctor", code=None).output
        servers = c.save("servers.json", {"mcpServers": {"words": python("good")}})
        rules = c.save("rules.json", {"rules": [{"users": ["ann"], "upstreams": ["*"]}]})
        c.old.admin("apply", "--force", "--servers", servers, "--rules", rules)
        ann, bob = (team.User(c.old, name).initialize() for name in ("ann", "bob"))

        def check_users(node):
            wait_until(lambda: "remember" in wait_tools(ann, node), WAIT_TIMEOUT_S, "ann's tools")
            assert "remember" not in wait_tools(bob, node)

        for node in c.newcomers:
            node.start()
            c.wait_sees(c.old, node)
        c.expect_rejection(c.old, "has no seeds", "join", c.nodes[1].name)
        check_users(c.old)

        c.isolate(c.old)
        c.restart_with_seeds()
        c.wait_states([c.old], ("fenced",))
        advice = " ".join(c.old.admin("status", code=None).output.split())
        assert "or its data is an old copy" in advice
        assert "safe only if no other node has ever joined" in advice
        c.wait_states(c.newcomers, ("forming",))
        assert "create a second one" in c.nodes[1].wait_status()["health"]["remedy"]
        names = ",".join(node.name for node in c.newcomers)
        c.expect_rejection(2, "ERLMCP_JOIN", "bootstrap", "--members", names)

        c.heal()
        c.wait_voters()
        c.wait_put(2, 1)
        for node in c.newcomers:
            c.wait_no_change(node)
        c.isolate(c.old)
        c.wait_refused(c.old)
        check_users(c.nodes[2])

        c.lose_disk(c.old)
        c.wait_states([c.old], ("forming",))
        c.heal()
        c.assert_grown()
        check_users(c.old)


def rules_for(*users):
    return {"rules": [{"users": list(users), "upstreams": ["*"]}]}


def give_files(cluster, node, rules, **server):
    servers = {"mcpServers": {"words": python("good", **server)}}
    node.settings.update(
        ERLMCP_MCP_SERVERS_FILE=cluster.save(f"servers{node.host}.json", servers),
        ERLMCP_MCP_RULES_FILE=cluster.save(f"rules{node.host}.json", rules),
    )


def withdraw_from_bob(cluster, **server):
    """Start the first node with rules that deny Bob, and the others with older ones. Return both users."""
    give_files(cluster, cluster.old, rules_for("ann"), **server)
    cluster.old.restart()
    cluster.wait_ready(cluster.old)
    users = [team.User(cluster.old, name).initialize() for name in ("ann", "bob")]
    for node in cluster.newcomers:
        give_files(cluster, node, rules_for("ann", "bob"), **server)
        node.start()
    cluster.restart_with_seeds(**{**cluster.old.settings, "ERLMCP_SEED_NODES": cluster.seeds})
    return users


def is_listed_for(user, node):
    user.node = node
    try:
        return "remember" in user.post("tools/list").read().decode()
    except OSError:  # the node is still starting
        return False


@pytest.mark.parametrize("first", [1, 3])
def test_new_nodes_never_serve_their_older_files(first):
    """the first node's files become revision 1, also if its name is not the first"""
    with Growing(first=first, **team.SETTINGS) as c, c.on_bridge():
        ann, bob = withdraw_from_bob(c)

        def all_serve_ann():
            assert not any(is_listed_for(bob, node) for node in c.nodes)
            return all(is_listed_for(ann, node) for node in c.nodes)

        wait_until(all_serve_ann, WAIT_TIMEOUT_S, "all nodes serve Ann")
        for node in c.newcomers:
            wait_until(
                lambda n=node: "older than the revision" in n.wait_status().get("files", ""),
                WAIT_TIMEOUT_S,
                f"{node} does not take its rules for an edit",
            )
            assert node.status()["revision"] == 1
            assert not node.log.grep("erlmcp-admin apply")


@pytest.mark.default_timeouts(False)
def test_new_node_waits_if_files_cannot_be_adopted():
    """with a literal secret and no key, it votes, but stays unready until its files are the same"""
    with Growing(newcomers=1, **team.SETTINGS) as c, c.on_bridge():
        ann, bob = withdraw_from_bob(c, env={"TOKEN": "literal-secret"})
        (new,) = c.newcomers

        def assert_waits():
            wait_until(
                lambda: "has literal values" in new.wait_status().get("files", ""),
                WAIT_TIMEOUT_S,
                "the new node says why it waits",
            )
            wait_until(
                lambda: new.wait_status()["health"]["reason"] == "awaiting_files",
                WAIT_TIMEOUT_S,
                "the new node is unready for that reason",
            )
            assert not is_listed_for(bob, new)
            assert not new.children()

        assert_waits()
        wait_until(lambda: is_listed_for(ann, c.old), WAIT_TIMEOUT_S, "the first node serves")
        servers = new.settings["ERLMCP_MCP_SERVERS_FILE"]
        assert "--rules" in new.admin("apply", "--force", "--servers", servers, code=1).output
        new.restart()
        assert_waits()
        c.wait_alarm(new, "this new node serves nothing")
        wait_until(
            lambda: f"{new.name} is new" in c.old.wait_status().get("files", ""),
            WAIT_TIMEOUT_S,
            "the first node names the new one",
        )

        c.save(f"rules{new.host}.json", rules_for("ann"))
        wait_until(lambda: is_listed_for(ann, new), WAIT_TIMEOUT_S, "the new node serves")
        assert not is_listed_for(bob, new)
        c.wait_alarm(new, "this new node serves nothing", raised=False)

        # It has served now, so it follows its files like any member, also after a restart.
        new.stop()
        c.save(f"rules{new.host}.json", rules_for("ann", "bob"))
        new.start()
        wait_until(lambda: is_listed_for(bob, new), WAIT_TIMEOUT_S, "it follows its edit")


@pytest.mark.default_timeouts(False)
def test_new_node_keeps_no_entry_of_its_older_file():
    """an entry that is invalid in the members' file does not leave the new node's own in force"""
    with Growing(newcomers=1, **team.SETTINGS) as c, c.on_bridge():
        (new,) = c.newcomers
        servers = {"mcpServers": {"notes": python("good"), "words": python("good", state="?")}}
        for node in c.nodes:
            give_files(c, node, rules_for("ann"))
        c.save(f"servers{c.old.host}.json", servers)
        c.old.restart()
        c.wait_ready(c.old)
        ann = team.User(c.old, "ann").initialize()
        new.start()
        c.restart_with_seeds(**{**c.old.settings, "ERLMCP_SEED_NODES": c.seeds})
        wait_until(
            lambda: new.wait_status()["health"]["reason"] == "awaiting_files",
            WAIT_TIMEOUT_S,
            "the new node waits",
        )
        c.save(f"servers{new.host}.json", servers)
        wait_until(lambda: is_listed_for(ann, new), WAIT_TIMEOUT_S, "the new node serves")
        assert "words_" not in wait_tools(ann, new)


def test_first_apply_keeps_the_files_as_revision_1():
    """`rollback` undoes it, and no alarm advises that after a restore"""
    with Growing(newcomers=0, **team.SETTINGS) as c, c.on_bridge():
        give_files(c, c.old, rules_for("ann", "bob"))
        c.old.restart()
        c.wait_ready(c.old)
        bob = team.User(c.old, "bob")
        c.old.admin("apply", "--force", "--rules", c.save("new.json", rules_for("ann")))
        assert not is_listed_for(bob, c.old)
        backup = pathlib.Path(c.directory, "backup")
        c.old.admin("backup", f"{c.old.data}/backup")
        shutil.move(f"{c.old.data}/backup", backup)
        c.old.admin("rollback")
        wait_until(lambda: is_listed_for(bob, c.old), WAIT_TIMEOUT_S, "Bob has his access back")

        c.old.stop()
        c.old.wipe()
        c.old.admin("restore", str(backup))
        c.old.start()
        wait_until(
            lambda: "older than the revision" in c.old.wait_status().get("files", ""),
            WAIT_TIMEOUT_S,
            "the node does not take its rules for an edit",
        )


@pytest.mark.parametrize(
    "secret", [{"env": {"TOKEN": "literal-secret"}}, {"args": ["--token=literal-secret"]}]
)
def test_first_apply_does_not_store_replaced_secrets(secret):
    with Growing(newcomers=0) as c:
        give_files(c, c.old, rules_for("ann"), **secret)
        c.old.restart()
        c.wait_ready(c.old)
        c.old.admin("apply", "--force", "--servers", c.save("new.json", {"mcpServers": {}}))
        assert len(json.loads(c.old.admin("history", "--json").text)) == 1


def test_member_without_seeds_is_reported(cluster):
    """0.8.0 let a cluster grow although its first node had no seeds"""
    cluster.grow_to(2)
    cluster.restart_with_seeds(ERLMCP_SEED_NODES="")
    cluster.wait_serving(cluster.old)
    assert "would create a second cluster" in cluster.old.status()["quorum"]["warning"]
    assert "has no seeds" in cluster.old.admin("doctor", code=2).output


@pytest.mark.timing
def test_no_minority_if_new_nodes_start_first(cluster):
    """the first node never reports a minority, and no node reports lost disks"""
    cluster.wait_put(cluster.old, 1)
    for node in cluster.newcomers:
        node.start()
        cluster.wait_sees(cluster.old, node)
    cluster.restart_with_seeds()
    cluster.assert_grown()
    assert not cluster.old.log.grep("MINORITY")
    for node in cluster.nodes:
        assert not node.log.grep("disks lost")


@pytest.mark.timing
@pytest.mark.parametrize("voters", [1, 2, 3])
def test_partition(cluster, voters):
    """only a side with two voters serves, and growth resumes afterward"""
    cluster.grow_to(voters)
    cluster.isolate(cluster.old)
    for node in cluster.nodes[voters:]:
        node.start()
    serving = {1: [], 2: [], 3: cluster.newcomers}[voters]
    cluster.assert_not_serving(*cluster.others(*serving))
    for node in serving:
        cluster.wait_put(node, 2)
    cluster.heal()
    cluster.assert_grown(2 if serving else 1)


@pytest.mark.timing
@pytest.mark.parametrize("voters, victim", [(1, 1), (2, 1), (2, 2)])
def test_needed_disk_lost(cluster, voters, victim):
    """with fewer than three voters, a lost disk stops the cluster, and no empty one replaces it"""
    cluster.grow_to(voters)
    cluster.lose_disk(cluster.node(victim))
    for node in cluster.nodes[voters:]:
        node.start()
    cluster.assert_not_serving(*cluster.nodes)


@pytest.mark.timing
@pytest.mark.parametrize("voters, victim", [(1, 2), (2, 3), (3, 1), (3, 3)])
def test_spare_disk_lost(cluster, voters, victim):
    """a waiting node, or any of three voters, can lose its disk"""
    cluster.grow_to(voters)
    node = cluster.node(victim)
    cluster.isolate(node)
    if not node.running():
        node.start()
        node.wait_status()
    cluster.lose_disk(node)
    cluster.assert_not_serving(node)
    cluster.heal()
    cluster.assert_grown()


def recover(cluster):
    cluster.grow_to(2)
    cluster.nodes[1].kill9()
    cluster.nodes[1].wipe()
    cluster.old.stop()
    cluster.old.admin("cluster", "recover", "--yes")
    cluster.old.start()
    cluster.wait_serving(cluster.old)


def restore_copy_from_before_growth(cluster, recovered=False):
    copy = cluster.old.data + ".copy"
    if recovered:
        recover(cluster)
    else:
        cluster.grow_to(1)
    cluster.old.pause()
    shutil.copytree(
        cluster.old.data,
        copy,
        ignore=lambda top, names: [name for name in names if pathlib.Path(top, name).is_socket()],
    )
    cluster.old.cont()
    cluster.assert_grown()
    cluster.old.kill9()
    cluster.wait_put(2, 2)
    cluster.old.wipe()
    shutil.move(copy, cluster.old.data)


def wait_rejoined(cluster):
    """The first node detects either the rollback, or a log conflict, which needs an operator."""

    def has_rejoined():
        if cluster.old.status().get("health", {}).get("reason") == "log_conflict":
            cluster.old.admin("cluster", "readmit", code=None)
        return cluster.old.serving()

    wait_until(has_rejoined, WAIT_TIMEOUT_S, "the first node rejoins")
    cluster.assert_grown(2)


@pytest.mark.timing
@pytest.mark.parametrize("recovered", [False, True])
def test_old_copy_with_witnesses(cluster, recovered):
    """a disk on which the first node is still the only voter neither serves nor fences the others"""
    restore_copy_from_before_growth(cluster, recovered)
    mark = cluster.old.log.mark()
    cluster.old.start()
    wait_rejoined(cluster)
    assert not cluster.old.log.grep("1 reachable, 1 needed", mark)


@pytest.mark.timing
@pytest.mark.parametrize("majority", ["running", "restarted"])
def test_old_copy_without_witnesses(cluster, majority):
    """that of a recovered node serves while it is cut off, but its longer log never reaches the majority"""
    restore_copy_from_before_growth(cluster, recovered=True)
    stopped = cluster.newcomers if majority == "restarted" else []
    for node in stopped:
        node.kill9()
    cluster.isolate(cluster.old)
    cluster.old.start()
    cluster.wait_serving(cluster.old)
    cluster.old.eval(
        f"[erlmcp_session:put({cluster.session}, k, N) || N <- lists:seq(1, {STALE_WRITES})]."
    )
    value = cluster.read(cluster.old)
    assert value == STALE_WRITES
    cluster.heal()
    for node in stopped:
        node.start()
    wait_until(lambda: cluster.get(cluster.old) != value, WAIT_TIMEOUT_S, "the old value is gone")
    for node in cluster.newcomers:
        assert cluster.read(node) == 2
        cluster.wait_put(node, 3, key="later")
    cluster.restart_with_seeds()
    wait_rejoined(cluster)
    assert [cluster.read(node, key="later") for node in cluster.nodes] == [3] * 3


@pytest.mark.timing
def test_old_copy_of_single_node_is_fenced(cluster):
    """that of a single node does not serve even while it is cut off"""
    restore_copy_from_before_growth(cluster)
    cluster.isolate(cluster.old)
    cluster.old.start()
    cluster.assert_not_serving(cluster.old)
    cluster.heal()
    wait_rejoined(cluster)


def wait_logged_at(node, pattern, mark):
    """Return the timestamp of the first such line, in a form that sorts by time."""
    lines = wait_until(lambda: node.log.grep(pattern, mark), WAIT_TIMEOUT_S, f"{node}: {pattern}")
    return lines[0].split()[0]


def check_fenced_first(cluster, member):
    """Cut off the member and the leader, each by itself. Both must be fenced before the election."""
    cluster.wait_fully_connected()
    minority = {member, cluster.leader()}
    marks = {node: node.log.mark() for node in cluster.nodes}
    cluster.fabric.cut(
        [pair for node in minority for pair in cluster.between(node, cluster.others(node))]
    )
    majority = cluster.others(*minority)
    winner = wait_until(
        lambda: (leader := cluster.leader(among=majority)) in majority and leader,
        WAIT_TIMEOUT_S,
        "the majority has a new leader",
    )
    elected_at = wait_logged_at(winner, f"Leader of term .*: {winner.name}", marks[winner])
    for node in minority:
        assert wait_logged_at(node, "-> fenced", marks[node]) < elected_at
    cluster.heal()


@pytest.mark.timing
@pytest.mark.parametrize("recovered", [False, True])
def test_every_member_is_fenced_first(recovered):
    """the first node that joined comes first, because an election would renew its lease"""
    with Growing(newcomers=4) as c:
        if recovered:
            recover(c)
            c.add_voters(c.nodes[1])
        else:
            c.grow_to(2)
        c.add_voters(*c.nodes[2:])
        for member in [*c.newcomers, c.old]:
            check_fenced_first(c, member)


@pytest.mark.timing
def test_own_name_as_only_seed(cluster):
    """empty nodes that are their own only seeds stay fenced, also when one gets the other as a seed"""
    nodes = cluster.nodes[:2]
    for node in nodes:
        node.settings = {"ERLMCP_SEED_NODES": node.name}
        cluster.lose_disk(node)
    cluster.assert_not_serving(*nodes)
    cluster.restart_with_seeds()
    cluster.assert_not_serving(*nodes)
