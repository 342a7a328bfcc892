"""One node grows to three (doc/operations/membership.md), with a fault at each step.

Most faults need a cluster of their own and must outlast its timeouts, so CI runs only the first case.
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
    """A node without seeds, and two new ones that have not been started. None has a quorum size."""

    def __init__(self, **settings):
        super().__init__(1, newcomers=2, ERLMCP_QUORUM_SIZE="", **settings)
        self.old = self.nodes[0]
        self.old.settings = {"ERLMCP_SEED_NODES": ""}
        for node in self.newcomers:
            node.settings = {"ERLMCP_JOIN": "voter"}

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
        self.add_voters(*self.nodes[1:voters])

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
        assert [self.read(node) for node in self.nodes] == [value] * 3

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

        c.isolate(c.old)
        for node in c.newcomers:
            node.start()
        c.restart_with_seeds()
        c.wait_ready(c.old)
        check_users(c.old)
        assert "ERLMCP_JOIN=voter" in c.old.admin("status", code=None).output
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


@pytest.mark.timing
def test_no_outage_after_restart(cluster):
    """the first node is never fenced, and no node reports lost disks"""
    cluster.grow_to(1)
    cluster.assert_grown()
    assert not cluster.old.log.grep("fenced|MINORITY")
    for node in cluster.nodes:
        assert not node.log.grep("disks lost")


@pytest.mark.timing
@pytest.mark.parametrize("voters", [1, 2, 3])
def test_partition(cluster, voters):
    """only a side with a majority of the current voters serves, and growth resumes afterward"""
    cluster.grow_to(voters)
    cluster.isolate(cluster.old)
    for node in cluster.nodes[voters:]:
        node.start()
    serving = {1: [cluster.old], 2: [], 3: cluster.newcomers}[voters]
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


def restore_copy_from_before_growth(cluster):
    copy = cluster.old.data + ".copy"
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
def test_old_copy_with_witnesses(cluster):
    """a disk on which the first node is still the only voter is discarded before it serves"""
    restore_copy_from_before_growth(cluster)
    mark = cluster.old.log.mark()
    cluster.old.start()
    wait_rejoined(cluster)
    assert not cluster.old.log.grep("1 reachable, 1 needed", mark)


@pytest.mark.timing
@pytest.mark.parametrize("majority", ["running", "restarted"])
def test_old_copy_without_witnesses(cluster, majority):
    """such a disk serves while it is cut off, but its longer log never reaches the majority"""
    restore_copy_from_before_growth(cluster)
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
def test_old_copy_with_quorum_size(cluster):
    """an explicit quorum size fences such a disk even while it is cut off"""
    restore_copy_from_before_growth(cluster)
    cluster.isolate(cluster.old)
    cluster.restart_with_seeds(ERLMCP_QUORUM_SIZE="3")
    cluster.assert_not_serving(cluster.old)
    cluster.heal()
    wait_rejoined(cluster)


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
