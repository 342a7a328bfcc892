"""Which clients are notified that their lists have changed: doc/concepts/catalog.md."""

import json
import pathlib

import pytest

import sse
import team
from catalog import upstream
from gateway import Gateway
from lab import WAIT_TIMEOUT_S, wait_until

WITHOUT_PRIMING = "2025-06-18"
SERVERS = {
    "wiki": upstream("wiki", ["t"], {"state": "cluster"}),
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

    def __init__(self, lab, name, version="2025-11-25"):
        super().__init__(lab.nodes[0], name)
        self.initialize(version)
        self.last_id = None

    def listen(self):
        nodes = self.node.lab.nodes
        self.node = nodes[(nodes.index(self.node) + 1) % len(nodes)]
        return self.resume(self.last_id)

    def count_notifications(self, stream=None):
        """Read a stream, by default a new one, until the node has announced all that it had queued."""
        stream = stream or self.listen()
        last_in_queue = team.User(self.node, self.name, self.key).initialize(WITHOUT_PRIMING)
        with last_in_queue.send("GET") as control:
            assert any(b"list_changed" in line for line in control)
        self.send("GET").close()  # this replaces the stream, which therefore ends
        body = stream.read()
        self.last_id = [self.last_id, *sse.ids(body)][-1]
        return sum("tools/list_changed" in text for text in sse.texts(body))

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
    """a client is notified anyway if its event ID has no version of its lists, or if it sends none"""
    client = Client(lab, "bob", WITHOUT_PRIMING).settle()
    for client.last_id in None, "00000000-0_1f3a9c02", "00000000-0-1e300":
        assert client.count_notifications() == 1
    assert client.count_notifications() == 0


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
