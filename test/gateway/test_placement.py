"""Where upstream instances are placed, and relaying to them. See doc/concepts/isolation.md."""

import os
import pathlib
import random
import signal

from gateway import Gateway, processes
from lab import server_path, wait_until
from roaming_client import RoamingClient


class Cluster(Gateway):
    """Nodes with placement_server.py as their upstream, which reports the index of its node."""

    def __init__(self, broken=(), size=3, **entry):
        super().__init__(
            size,
            upstream={
                "command": "python3",
                "args": [server_path("placement_server.py")],
                "prefix": "",
                "env": {"NODE": "${NODE_INDEX}"},
                **entry,
            },
        )
        self.settings.update(ERLMCP_MCP_ALLOW_ANONYMOUS="true")
        for index, node in enumerate(self.nodes):
            node.settings["NODE_INDEX"] = str(index)
        self.has_spares = entry.get("state") != "cluster"
        self.break_upstream(*broken)

    def file_named(self, name):
        return pathlib.Path(self.directory, name)

    def break_upstream(self, *indexes):
        for index in indexes:
            self.file_named(f"broken-{index}").touch()

    def ready(self):
        self.serve().wait_fully_connected()
        client = RoamingClient(self)
        wait_until(
            lambda: all("count" in client.tools(node) for node in range(len(self.nodes))),
            30,
            "all nodes list the tools",
        )
        # A node can list a peer's tools while its own first process is not yet available as a spare.
        for index, node in enumerate(self.nodes):
            if self.has_spares and not self.file_named(f"broken-{index}").exists():
                wait_until(
                    lambda node=node: any(
                        one["working"] for one in node.wait_status()["upstreams"]
                    ),
                    30,
                    f"the upstream has started on {node}",
                )
        return self


class BridgedCluster(Cluster):
    mode = "bridge"


def test_instance_avoids_broken_node():
    """sessions that start at a node where the upstream cannot start run elsewhere, until it is repaired"""
    with Cluster(broken=(0, 1)).ready() as lab:
        for entry in range(3):
            client = RoamingClient(lab)
            assert [client.texts((entry + n) % 3, "count") for n in range(3)] == [
                ["2 1"],
                ["2 2"],
                ["2 3"],
            ]
        lab.file_named("broken-0").unlink()
        wait_until(
            lambda: RoamingClient(lab).texts(0, "count") == ["0 1"],
            60,
            "the entry node is preferred again",
        )


def test_instance_moves_when_it_cannot_start():
    """a call whose upstream fails to start runs once on another node, and no loss of state is reported"""
    with Cluster().ready() as lab:
        first = RoamingClient(lab)
        assert [RoamingClient(lab).texts(1, "count"), first.texts(0, "count")] == [
            ["1 1"],
            ["0 1"],
        ]  # uses the spares
        lab.break_upstream(0, 1)
        second = RoamingClient(lab)
        results = [second.texts(node, "count") for node in range(3)]
        assert results == [["2 1"], ["2 2"], ["2 3"]], results
        assert first.texts(2, "count") == ["0 2"], "a running instance stays"
        lab.break_upstream(2)
        (text,) = RoamingClient(lab).texts(0, "count")
        assert "exited with status 1" in text
        assert "The call did not run" in text


def test_instance_never_returns_to_failed_node():
    """an instance that fails to start on four nodes in quick succession ends up on the fifth"""
    with Cluster(size=5).ready() as lab:
        for node in range(5):
            assert RoamingClient(lab).texts(node, "count") == [f"{node} 1"]  # uses the spare
        lab.break_upstream(0, 1, 2, 3)
        results = RoamingClient(lab).texts(0, "count")
        assert results == ["4 1"], results


def check_calls_follow_instance(lab, client, entry, healthy):
    """Send calls before, while and after a held start fails. Each must run once, on the healthy node."""

    def post(number):
        return client.post(
            entry,
            {
                "id": f"call-{number}",
                "method": "tools/call",
                "params": {"name": "count", "arguments": {}},
            },
        )

    connections = [post(0)]
    wait_until(lab.file_named("holding").exists, 30, "the upstream is starting")
    lab.file_named("holding").unlink()
    connections += map(post, range(1, 200))
    responses = [client.listen(entry, connection.getresponse()) for connection in connections]
    texts = [part["text"] for response in responses for part in response["result"]["content"]]
    assert {f"{healthy} {n}" for n in range(1, 201)} <= set(texts), [
        text for text in texts if not text[0].isdigit()
    ][:3]


def test_concurrent_calls_follow_instance():
    """calls that arrive while an upstream fails to start do not make the waiting ones fail"""
    with Cluster().ready() as lab:
        for node in range(3):
            assert RoamingClient(lab).texts(node, "count") == [f"{node} 1"]  # uses the spare
        lab.break_upstream(0, 1)
        lab.file_named("hold-exit").touch()
        check_calls_follow_instance(lab, RoamingClient(lab), entry=0, healthy=2)


def test_concurrent_calls_follow_cluster_instance():
    """a state "cluster" instance that fails to restart reaches the only healthy node with all its calls"""
    with Cluster(state="cluster").ready() as lab:
        client = RoamingClient(lab)
        owner = int(client.texts(0, "count")[0].split()[0])
        lab.break_upstream(owner, (owner + 1) % 3)
        lab.file_named("hold-exit").touch()
        for pid in processes("placement_server.py", lab):
            os.kill(pid, signal.SIGKILL)
        wait_until(lab.file_named("holding").exists, 30, "the owner restarts the upstream")
        check_calls_follow_instance(lab, client, entry=owner, healthy=(owner + 2) % 3)


def test_call_stops_following_at_its_deadline():
    """a call does not circle the cluster with an instance whose handshake times out on every node"""
    with Cluster(state="cluster", timeout=3) as lab:
        lab.settings["ERLMCP_MCP_PARTITION_GRACE"] = "5"
        client = RoamingClient(lab.ready())
        starts = lab.file_named("silent")
        starts.touch()
        for pid in processes("placement_server.py", lab):
            os.kill(pid, signal.SIGKILL)
        wait_until(starts.read_text, 60, "the upstream is restarted")
        starts.write_text("")
        (text,) = client.texts(0, "count")
        assert "unknown" not in text, text
        assert (
            len(starts.read_text().split()) <= 6
        ), starts.read_text()  # three fit into the deadline


def test_cluster_instance_moves_without_a_call():
    """a state "cluster" upstream reaches the only node that can start it"""
    with Cluster(broken=(0, 1, 2), state="cluster") as lab:
        lab.serve().wait_fully_connected()
        wait_until(
            lambda: all(node.log.grep("DATABASE_URL") for node in lab.nodes),
            60,
            "every node fails to start it",
        )
        healthy = random.randrange(3)
        lab.file_named(f"broken-{healthy}").unlink()
        client = RoamingClient(lab)
        wait_until(
            lambda: all("count" in client.tools(node) for node in range(3)),
            60,
            "all nodes list the tools",
        )
        assert [client.texts(node, "count")[0] for node in range(3)] == [
            f"{healthy} {n}" for n in (1, 2, 3)
        ]


def test_full_node_overflows():
    """a new instance starts on another node if the entry node's processes are all busy"""
    with Cluster() as lab:
        lab.settings["ERLMCP_UPSTREAM_PROCESSES_MAX"] = "1"
        holder = RoamingClient(lab.ready())
        full = int(holder.texts(0, "count")[0].split()[0])
        held = holder.request(0, "tools/call", name="hold", arguments={})
        wait_until(lab.file_named("holding").exists, 30, "the only process of that node is busy")
        assert RoamingClient(lab).texts(full, "count") in [
            [f"{node} 1"] for node in range(3) if node != full
        ]
        lab.file_named("holding").unlink()
        assert holder.listen(0, held)["result"]["content"][0]["text"] == f"{full} 1"


def test_leader_relays_calls():
    """calls reach their instance through the leader while the entry node and the owner are partitioned"""
    with BridgedCluster() as lab, lab.on_bridge():
        owner, entry = lab.others(lab.ready().leader())
        at, via = lab.nodes.index(owner), lab.nodes.index(entry)
        client, large = RoamingClient(lab), "x" * 3_000_000
        assert client.texts(at, "count") == [f"{at} 1"]
        held = client.request(via, "tools/call", name="hold", arguments={})
        wait_until(lab.file_named("holding").exists, 30, "the call runs")
        lab.partition_oneway(owner, entry)
        lab.file_named("holding").unlink()  # the result is lost on the direct route
        assert client.listen(via, held)["result"]["content"] == [
            {"type": "text", "text": f"{at} 1"}
        ]
        lab.cut(owner, entry)
        assert client.texts(via, "count") == [f"{at} 2"]
        assert client.texts(via, "mirror", text=large) == [large]
        entry.restart()  # it now knows the owner only from the leader
        wait_until(lambda: client.is_ready(via), 30, "the entry node is ready")
        assert client.texts(via, "count") == [f"{at} 3"]
        lab.heal()
        lab.wait_fully_connected()
        assert client.texts(via, "count") == [f"{at} 4"]
