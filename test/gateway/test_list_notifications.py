"""Which clients are notified that their lists have changed: doc/concepts/catalog.md."""

import json
import pathlib
import re

import pytest

import sse
import team
from catalog import upstream
from gateway import Gateway
from lab import WAIT_TIMEOUT_S, wait_until

WITHOUT_PRIMING = "2025-06-18"
LISTS = "tools", "prompts", "resources"
SERVERS = {
    "wiki": upstream("wiki", ["t"], {"state": "cluster"}, prompts=["p"], resources=["wiki://r"]),
    "mail": upstream("mail", ["t"], {"state": "user"}),
    "shell": upstream("shell", ["t"]),
    "other": upstream("other", ["t"], {"state": "cluster"}),
}


def apply(lab, part, document):
    path = pathlib.Path(lab.directory, "applied.json")
    path.write_text(json.dumps(document), encoding="utf-8")
    lab.nodes[0].admin("apply", f"--{part}", str(path), "--force")


def apply_rules(lab, *more):
    rules = [
        {"users": ["ann"], "upstreams": ["wiki", "mail", "shell"]},
        {"users": ["bob", "eve"], "upstreams": ["other"]},
        {"groups": ["mailers"], "upstreams": ["mail"]},
        {"users": ["root"], "operator": True},
    ]
    apply(lab, "rules", {"rules": [*rules, *more]})


@pytest.fixture(name="lab", scope="module")
def used_cluster():
    with Gateway(3, **SERVERS) as lab:
        lab.settings.update(team.SETTINGS)
        apply_rules(lab.serve(*SERVERS))
        yield lab


class Client(team.User):
    """A session that resumes its stream, each time at the next node."""

    def __init__(self, lab, name, version="2025-11-25", path="/mcp"):
        super().__init__(lab.nodes[0], name)
        self.path = path
        self.initialize(version)
        self.last_id = None

    def listen(self):
        nodes = [node for node in self.node.lab.nodes if node.running() or node is self.node]
        self.node = nodes[(nodes.index(self.node) + 1) % len(nodes)]
        return self.resume(self.last_id)

    def read_notifications(self, stream=None):
        """Read a stream, by default a new one, until the node has announced all that it had queued."""
        stream = stream or self.listen()
        last_in_queue = team.User(self.node, self.name, self.key).initialize(WITHOUT_PRIMING)
        with last_in_queue.send("GET") as control:
            assert any(b"list_changed" in line for line in control)
        self.send("GET").close()  # this replaces the stream, which therefore ends
        body = stream.read()
        self.last_id = [self.last_id, *sse.ids(body)][-1]
        return [
            name for text in sse.texts(body) for name in LISTS if f"{name}/list_changed" in text
        ]

    def count_notifications(self, stream=None):
        return self.read_notifications(stream).count("tools")

    def wait_listed(self, tool):
        for self.node in self.node.lab.nodes:
            wait_until(lambda: tool in str(self.request("tools/list")), WAIT_TIMEOUT_S, tool)

    def settle(self):
        """Consume the notifications about earlier changes, which reach the nodes one by one."""
        wait_until(
            lambda: not any(self.count_notifications() for _ in self.node.lab.nodes),
            WAIT_TIMEOUT_S,
            "no node notifies the client",
        )
        return self


class Forgetful(Client):
    """A session that reopens its stream without an event ID."""

    def __init__(self, lab, name, version=WITHOUT_PRIMING, path="/mcp"):
        super().__init__(lab, name, version, path)
        self.read_notifications()  # of its first stream

    def listen(self):
        self.last_id = None
        return super().listen()

    def settle(self, name="tools"):
        """Fetch a list whenever it is announced, until no node announces it."""

        def is_told():
            if name not in self.read_notifications():
                return False
            for method in (
                [name, "resources/templates", "skills"] if name == "resources" else [name]
            ):
                assert "result" in self.request(f"{method}/list")
            return True

        wait_until(
            lambda: not any(is_told() for _ in self.node.lab.nodes),
            WAIT_TIMEOUT_S,
            f"no node announces the {name}",
        )
        return self

    def wait_told(self, name="tools"):
        """Only fetching the list ends the notifications, because any of them can be lost."""
        wait_until(lambda: name in self.read_notifications(), WAIT_TIMEOUT_S, "it is announced")
        wait_until(lambda: name in self.read_notifications(), WAIT_TIMEOUT_S, "and again")
        self.settle(name)


def change_rules(lab, _):
    apply_rules(lab, {"users": ["ann"], "upstreams": ["other"]})
    return "other_t"


def change_server(lab, _):
    servers = {**SERVERS, "shell": upstream("shell", ["t", "applied"])}
    apply(lab, "servers", {"mcpServers": servers})
    return "shell_applied"


def enable_tool(server):
    def change(_, client):
        client.call(f"{server}_t", enable="new")
        return f"{server}_new"

    return change


CHANGES = {
    "catalog": enable_tool("wiki"),
    "user": enable_tool("mail"),
    "session": enable_tool("shell"),
    "rules": change_rules,
    "server": change_server,
}


@pytest.mark.parametrize("change", CHANGES)
def test_only_affected_clients(lab, change):
    """a change that a client has missed is announced when it resumes, and to no other user"""
    names = "ann", "bob", "bob", "eve"
    ann, bob, bob_listening, eve = (Client(lab, name).settle() for name in names)
    stream = bob_listening.listen()
    ann.wait_listed(CHANGES[change](lab, ann))
    wait_until(ann.count_notifications, WAIT_TIMEOUT_S, "the change is announced")
    ann.settle()
    # One resuming client in 8,000 is notified because it shares a hash bucket with the recipient.
    assert 0 in (bob.count_notifications(), eve.count_notifications())
    assert bob_listening.count_notifications(stream) == 0


def test_without_usable_id(lab):
    """a client is notified anyway if its event ID has no version of its lists"""
    client = Client(lab, "bob", WITHOUT_PRIMING).settle()
    for client.last_id in "00000000-0_1f3a9c02", "00000000-0-1e300":
        assert client.count_notifications() == 1
    assert client.count_notifications() == 0


def apply_servers(lab, tools=("t",), **servers):
    tool_sets = {"chosen": {"upstreams": {"other": {"tools": list(tools)}}}}
    apply(lab, "servers", {"mcpServers": SERVERS | servers, "toolSets": tool_sets})


def pin_nothing(lab, _):
    apply_servers(lab, wiki=SERVERS["wiki"] | {"pins": {"tools": {}, "enforce": True}})


def join_group(lab, client):
    key = team.create_key(lab.nodes[0], client.name, groups="mailers")
    client.headers["Authorization"] = f"Bearer {key}"


def extend(name, item):
    return lambda _, client: client.call("wiki_t", extend={name: [item]})


# Each has the client's user and path, the list, and the change.
CHANGES_WITHOUT_ID = {
    "tool": ("ann", "/mcp", "tools", lambda _, client: client.call("wiki_t", enable="next")),
    "prompt": ("ann", "/mcp", "prompts", extend("prompts", {"name": "new"})),
    "resource": ("ann", "/mcp", "resources", extend("resources", {"name": "n", "uri": "wiki://n"})),
    "user": ("ann", "/mcp", "tools", lambda _, client: client.call("mail_t", enable="next")),
    "session": ("ann", "/mcp", "tools", lambda _, client: client.call("shell_t", enable="next")),
    "rules": ("ann", "/mcp", "tools", change_rules),
    "group": ("eve", "/mcp", "tools", join_group),
    "server": ("ann", "/mcp", "tools", lambda lab, _: apply_servers(lab, shell=SERVERS["other"])),
    "pin": ("ann", "/mcp", "tools", pin_nothing),
    "tool set": ("eve", "/mcp/chosen", "tools", lambda lab, _: apply_servers(lab, tools=["u"])),
}


def test_changes_without_id(lab):
    """a client without an event ID is told of each change until it lists, and another user never is"""
    apply_rules(lab)
    apply_servers(lab)
    bystanders = [Forgetful(lab, name).settle() for name in ("bob", "eve")]
    for user, path, name, change in CHANGES_WITHOUT_ID.values():
        client = Forgetful(lab, user, path=path).settle(name)
        change(lab, client)
        client.wait_told(name)
        assert [] in (bystander.read_notifications() for bystander in bystanders)
    apply_servers(lab)


@pytest.mark.parametrize("version", [WITHOUT_PRIMING, "2025-11-25"])
def test_undone_change_without_id(lab, version):
    """a client that has listed between a change and its reversal is told, although nothing differs"""
    apply_rules(lab)
    client = Forgetful(lab, "bob", version).settle()
    apply_rules(lab, {"users": ["bob"], "upstreams": ["mail"]})
    client.wait_told()
    apply_rules(lab)
    client.wait_told()


def test_one_write_for_a_change(lab):
    """lists and streams write nothing to a session whose lists are as it has last fetched them"""
    apply_rules(lab)
    client = Forgetful(lab, "bob").settle()
    apply_rules(lab, {"users": ["bob"], "upstreams": ["mail"]})
    client.wait_told()
    session = client.headers["Mcp-Session-Id"]

    def revision():
        stored = client.node.eval(f'erlmcp_session:get(<<"{session}">>).')
        return re.search(r"revision => (\d+)", stored)[1]

    before = revision()
    for _ in lab.nodes:
        assert "result" in client.request("tools/list")
        assert client.count_notifications() == 0
    assert revision() == before


def test_lost_node_without_id(lab):
    """after its stream's node has died, a client is told only of a change that it has not fetched"""
    apply_rules(lab)
    ann, bob = (Forgetful(lab, name).settle() for name in ("ann", "bob"))
    victim = lab.nodes[1]
    with ann.at(victim).send("GET") as stream, bob.at(victim).send("GET"):
        change_rules(lab, ann)
        assert any(b"list_changed" in line for line in stream)
        victim.kill9()
    lab.leader_without(victim)
    ann.wait_told()
    assert bob.count_notifications() == 0
    victim.start()
    lab.wait_ready()
    lab.wait_listed(*SERVERS)


def test_restore_without_id(tmp_path):
    """a restored session does not know what its client has fetched since the backup"""
    with Gateway(1, **SERVERS) as lab:
        lab.settings.update(team.SETTINGS)
        apply_rules(lab.serve(*SERVERS))
        node, client = lab.nodes[0], Forgetful(lab, "bob").settle()
        node.admin("backup", tmp_path / "backup")
        node.stop()
        node.wipe()
        node.admin("restore", tmp_path / "backup")
        lab.serve(*SERVERS)
        node.admin("key", "reinstate")
        client.wait_told()


def test_reconnection_delay_without_priming(lab):
    """a client that gets no priming event learns its reconnection delay from its first notification"""
    with Client(lab, "bob", WITHOUT_PRIMING).listen() as stream:
        event = next(event for event in sse.events(stream, WAIT_TIMEOUT_S) if "id" in event)
    assert "list_changed" in event["data"]
    assert int(event["retry"]) > 0


def test_first_stream(lab):
    """a session's first stream announces only a revision that is newer than the session"""
    earlier = Client(lab, "bob")
    apply_rules(lab, {"users": ["bob"], "upstreams": ["wiki"]})
    assert earlier.count_notifications() == 1
    assert Client(lab, "bob").count_notifications() == 0


@pytest.mark.parametrize("offset_s", [3600, -3600])
def test_first_stream_with_wrong_clock(tmp_path, offset_s):
    """the leader's clock does not decide whether a revision is newer than a session"""
    with Gateway(3, **SERVERS) as lab:
        lab.settings.update(team.SETTINGS)
        for node in lab.nodes:
            node.settings.update(
                LD_PRELOAD=lab.preloadable("libwallclock.so"), WALLCLOCK=str(tmp_path / node.name)
            )
        apply_rules(lab.serve(*SERVERS))
        (tmp_path / lab.leader().name).write_text(str(offset_s))
        test_first_stream(lab)
