"""Every node follows the committed revision, whatever happened to it (doc/internals/safety.md)."""

import itertools
import json
import pathlib
import re

import sse
import team
from diagnostics import alarms
from gateway import NO_REVISION, BridgedGateway, python
from lab import wait_until
from sign_in_cluster import new_key_line, write_private
from team import User

WAIT_TIMEOUT_S = 30
TOKEN = "token-for-the-withdrawal-tests"
EVERYTHING = {"rules": [{"token": True, "upstreams": ["*"], "operator": True}]}


def cluster(**servers):
    lab = BridgedGateway(3, **servers)
    lab.settings.update(team.SETTINGS, ERLMCP_MCP_TOKEN=TOKEN, ERLMCP_UPSTREAM_SANDBOX="off")
    return lab


def apply(node, **parts):
    arguments = []
    for part, document in parts.items():
        path = pathlib.Path(node.lab.directory, f"applied-{part}.json")
        path.write_text(
            json.dumps({"mcpServers": document} if part == "servers" else document),
            encoding="utf-8",
        )
        arguments += [f"--{part}", str(path)]
    node.admin("apply", "--force", *arguments)


def serve(lab):
    lab.serve()
    wait_until(
        lambda: lab.nodes[0]
        .run("erlmcp-admin", "apply", "--force", "--servers", lab.file)
        .returncode
        == 0,
        WAIT_TIMEOUT_S,
        "the first revision",
    )


def client(node):
    return User(node, "shared", TOKEN)


def tools(user):
    return {tool["name"] for tool in user.request("tools/list").get("result", {}).get("tools", [])}


def wait_for_tool(nodes, name):
    wait_until(lambda: all(name in tools(client(node)) for node in nodes), WAIT_TIMEOUT_S, name)


def test_partitioned_node():
    """a node that missed a withdrawal serves no kind of request, not even with the shared token"""
    with cluster(words=python("good", state="shared")) as lab, lab.on_bridge():
        serve(lab)
        leader, stale = lab.leader(), lab.follower()
        apply(leader, rules=EVERYTHING)
        wait_for_tool([stale], "words_remember")
        alone, session, batching = (
            client(stale),
            client(stale).initialize(),
            client(stale).initialize("2025-03-26"),
        )
        write = {"name": "words_remember", "arguments": {"word": "granted"}}
        requests = {
            "sessionless list": lambda: alone.post("tools/list"),
            "page": lambda: alone.send("GET", path="/page/offers"),
            "sessionless call": lambda: alone.post("tools/call", **write),
            "list": lambda: session.post("tools/list"),
            "call": lambda: session.post("tools/call", **write),
            "batch": lambda: batching.send("POST", [batching.message("tools/list")]),
        }

        def granted():
            responses = ((name, send()) for name, send in requests.items())
            return {
                name
                for name, response in responses
                if response.status == 200 and re.search(rb'remember"|"content"', response.read())
            }

        assert granted() == set(requests)
        lab.isolate(stale)
        apply(leader, rules={"rules": []})
        assert not granted()
        assert alone.post("server/discover").status == 503
        lab.heal()

        def has_rejoined():
            assert not granted()
            return alone.post("tools/list").status == 200

        wait_until(has_rejoined, WAIT_TIMEOUT_S)
        assert not granted() and requests["page"]().status == 403


def test_restarted_node(tmp_path):
    """a node that was down starts no removed server, neither from its file nor from its log"""
    starts, good = tmp_path / "starts", python("good")
    old = {
        "command": "sh",
        "args": ["-c", f'echo >>{starts}; exec python3 "$@"', "sh", *good["args"]],
        "state": "shared",
    }
    with cluster(old=old) as lab, lab.on_bridge():
        serve(lab)
        leader, down = lab.leader(), lab.follower()
        wait_until(
            lambda: starts.exists() and starts.stat().st_size >= 3,
            WAIT_TIMEOUT_S,
            "every node runs it",
        )
        down.kill9()
        apply(leader, servers={"new": python("good", state="shared")})
        wait_for_tool(lab.others(down), "new_remember")
        starts.unlink()
        lab.isolate(down)
        down.start()
        down.wait_status()
        lab.pass_time(2)
        assert client(down).post("tools/list").status == 503
        lab.heal()
        assert {
            name.split("_")[0] for name in wait_until(lambda: tools(client(down)), WAIT_TIMEOUT_S)
        } & {"old", "new"} == {"new"}
        assert client(down).call("new_remember", word="a") == "a"
        assert not starts.exists()


def test_operator_role_on_a_restarted_node(tmp_path):
    """a node that knows no revision and has no quorum does not grant the operator role from its own file"""
    (tmp_path / "rules.json").write_text(json.dumps(EVERYTHING), encoding="utf-8")
    with cluster(words=python("good", **NO_REVISION)) as lab, lab.on_bridge():
        lab.settings["ERLMCP_MCP_RULES_FILE"] = str(tmp_path / "rules.json")
        leader, down = lab.serve().leader(), lab.follower()
        assert client(down).send("GET", path="/page/offers").status == 200
        wait_until(
            lambda: leader.run("erlmcp-admin", "apply", "--dry-run", "--no-rules").returncode == 0,
            WAIT_TIMEOUT_S,
        )
        down.kill9()
        apply(leader, rules={"rules": []})
        lab.isolate(down)
        down.start()
        down.wait_status()
        assert client(down).send("GET", path="/page/offers").status == 503


def test_lists_after_list_changed():
    """once any node has announced the tools of a new server, every node lists them"""
    with cluster(words=python("good")) as lab, lab.on_bridge():
        for delay, node in enumerate(lab.nodes):
            node.settings["START_DELAY"] = str(delay * 3)
        serve(lab)
        servers = json.loads(pathlib.Path(lab.file).read_text(encoding="utf-8"))["mcpServers"]
        first = lab.nodes[0]
        users = [client(node).initialize() for node in reversed(lab.nodes)]
        wait_until(lambda: all("words_remember" in tools(user) for user in users), WAIT_TIMEOUT_S)
        for name in "abc":
            lab.pass_time(1)  # for the notifications of the previous change
            stream = client(first).initialize().send("GET")
            servers[name] = {
                "command": "sh",
                "args": [
                    "-c",
                    'sleep ${START_DELAY}.5; exec python3 "$@"',
                    "sh",
                    *python("good")["args"],
                ],
            }
            apply(first, servers=servers)
            assert any(b"tools/list_changed" in line for line in stream)
            assert all(f"{name}_remember" in tools(user) for user in users)


def first_event_id(user):
    """Return the ID of a new stream's priming event, or else that of its initial notifications.

    A client that reconnects without an ID can be notified even if nothing has changed.
    """
    with user.send("GET") as stream:
        return next(sse.ids(stream))


def test_revision_while_disconnected():
    """a client whose stream was down during a change is notified when it reconnects, at any node"""
    with cluster(words=python("good", state="shared")) as lab, lab.on_bridge():
        serve(lab)
        wait_for_tool(lab.nodes, "words_remember")
        first, second, _ = lab.nodes
        users = [client(first).initialize(version) for version in ("2025-11-25", "2025-03-26")]
        last_ids = [first_event_id(user) for user in users]
        apply(second, rules={"rules": []})
        for user, last_id in zip(users, last_ids):
            user.node = second
            stream = user.resume(last_id)
            assert any(b"tools/list_changed" in line for line in itertools.islice(stream, 10))


def test_keys_and_history():
    """servers and their history are encrypted once there is a key, follow it, and can be replaced without it"""
    with cluster(words=python("good", state="shared")) as lab, lab.on_bridge():
        serve(lab)
        first, key_file = lab.nodes[0], str(pathlib.Path(lab.directory, "secrets.key"))
        padding = {
            f"off{i}": {"command": "true", "args": ["x " * 2000] * 2, "disabled": True}
            for i in range(20)
        }
        for number in range(2, 26):
            apply(
                lab.nodes[number % 3],
                servers={f"s{number}": python("good", state="shared"), **padding},
            )

        def use_keys(text, restart=False):
            write_private(key_file, text)
            for node in lab.nodes if restart else []:
                node.kill9()
                node.settings["ERLMCP_SECRETS_KEY_FILE"] = key_file
            if restart:
                lab.start()

        old, new = new_key_line(), new_key_line()
        first.settings["ERLMCP_SECRETS_KEY_FILE"] = write_private(key_file, old)
        first.kill9()
        first.start()
        wait_until(lambda: first.log.grep("all revisions use the new key"), WAIT_TIMEOUT_S)
        wait_for_tool(lab.nodes, "s25_remember")  # also on the nodes that have no key yet
        mark = first.log.mark()
        use_keys(old + new)
        wait_until(lambda: first.log.grep("all revisions use the new key", mark), WAIT_TIMEOUT_S)
        use_keys(old, restart=True)
        wait_until(lambda: "cannot decrypt the servers" in str(alarms(first)), WAIT_TIMEOUT_S)
        assert "only without a revision" in str(alarms(first))
        assert client(first).post("tools/list").status == 503
        apply(first, rules=EVERYTHING)
        use_keys(new)
        wait_for_tool(lab.nodes, "s25_remember")
        assert first.run("erlmcp-admin", "rollback", "3").returncode != 0
        first.admin("rollback", "12")
        wait_for_tool(lab.nodes, "s12_remember")

        use_keys(new_key_line(), restart=True)
        lost = wait_until(
            lambda: re.search(r'"(lost .{8})"', alarms(first).get("secrets_key", "")),
            WAIT_TIMEOUT_S,
        )[1]
        use_keys(f"{new_key_line()}{lost}\n")
        wait_until(
            lambda: not any("secrets_key" in alarms(node) for node in lab.nodes), WAIT_TIMEOUT_S
        )
        apply(first, servers={"repaired": python("good", state="shared")})
        wait_for_tool(lab.nodes, "repaired_remember")
