"""Access rules, the operator role and can-i: doc/guides/access-control.md."""

import concurrent.futures
import hmac
import itertools
import json
import os
import pathlib
import re
import sys

import pytest

import sse
import team
from audit import Audited
from catalog import upstream
from diagnostics import alarms
from gateway import NO_REVISION, Gateway, apply_edit
from lab import wait_until
from rollout import wait_unready

TASKS = {
    "io.modelcontextprotocol/clientCapabilities": {
        "extensions": {"io.modelcontextprotocol/tasks": {}}
    }
}
OPERATORS = {"name": "ops", "groups": ["sre"], "upstreams": ["*"], "operator": True}
READERS = {
    "users": ["bob"],
    "upstreams": ["files"],
    "tools": ["!write"],
    "prompts": ["open"],
    "resources": ["file:///pub/*"],
}
OWN_TOOLS = {"users": ["bob"], "upstreams": ["@node"], "tools": ["job", "peek"]}
WAIT = {
    "description": "Waits for a file.",
    "inputSchema": {"type": "object"},
    "command": [
        "sh",
        "-c",
        "echo '{\"progress\": 1}' >&2; until [ -e go ]; do sleep 0.05; done; echo payload",
    ],
}


class AuditedGateway(Audited, Gateway):
    pass


def write_rules(node, *rules, text=None):
    path = node.settings["ERLMCP_MCP_RULES_FILE"]
    with open(path + ".new", "w", encoding="utf-8") as file:
        file.write(text or json.dumps({"rules": rules}))
    os.rename(path + ".new", path)


def names(user, method="tools/list", member="name"):
    result = user.request(method)["result"]
    return [item[member] for items in result.values() if isinstance(items, list) for item in items]


def error(response):
    return response["error"]["code"], re.sub(r" \(request ID.*", "", response["error"]["message"])


def can_i(node, *arguments):
    done = node.run("erlmcp-admin", "can-i", *arguments)
    return done.returncode, done.stdout


def check_lists_and_calls(bob):
    assert names(bob) == ["files_read", "job", "peek"]
    assert names(bob, "prompts/list") == ["files_open"]
    assert names(bob, "resources/list", "uri") == ["file:///pub/a"]
    assert names(bob, "resources/templates/list", "uriTemplate") == ["file:///pub/{+path}"]
    assert json.loads(bob.call("files_read"))["tool"] == "read"
    unknown = error(bob.request("tools/call", name="nothing"))
    for name in "files_write", "vault_read", "hidden", "erlmcp_status":
        response = bob.post("tools/call", name=name)
        assert response.status == 200 and error(sse.last_message(response)) == unknown, name
    assert error(bob.request("prompts/get", name="files_secret")) == error(
        bob.request("prompts/get", name="nothing")
    )
    assert "result" in bob.request("resources/read", uri="file:///pub/b")
    for uri in (
        "file:///etc/x",
        "file:///pub/../etc/x",
        "file:///pub/%2e%2e/x",
        "erlmcp://files/file:///etc/x",
        "vault://key",
        "erlmcp://vault/file:///pub/a",
    ):
        assert error(bob.request("resources/read", uri=uri))[1] == "Resource not found", uri
    for ref, allowed in (
        ({"name": "files_open"}, True),
        ({"name": "files_secret"}, False),
        ({"uri": "file:///{+path}"}, False),
        ({"type": "ref/resource", "name": "files_open", "uri": "file:///{+path}"}, False),
    ):
        response = bob.request(
            "completion/complete", ref=ref, argument={"name": "path", "value": ""}
        )
        assert ("result" in response) == allowed, (ref, response)


def check_endpoints(node, key):
    bob = team.User(node, "bob", key)
    hello = bob.hello("2025-03-26")
    denied, unknown = (bob.send("POST", hello, f"/mcp/{name}") for name in ("vault", "nothing"))
    assert denied.status == unknown.status == 404 and error(json.load(denied)) == error(
        json.load(unknown)
    )
    instructions = json.load(bob.send("POST", hello))["result"]["instructions"]
    assert "Use files" in instructions and "vault" not in instructions
    bob.headers["Mcp-Session-Id"] = bob.send("POST", hello, "/mcp/files").getheader(
        "Mcp-Session-Id"
    )
    batch = [bob.message("tools/call", name=name) for name in ("read", "write", "WRITE")] + [
        bob.message("custom/write")
    ]
    responses = read_batch(bob.send("POST", batch, "/mcp/files"))
    assert ["result" in response for response in responses] == [
        True,
        False,
        False,
        False,
    ], responses


def read_batch(response):
    responses = (
        json.load(response)
        if "json" in response.getheader("Content-Type")
        else list(sse.messages(response))
    )
    return sorted(responses, key=lambda message: message["id"])


def check_legacy_sse(node, key):
    """Returns the ID of the first event of a stream that holds the results of two calls."""
    bob = team.User(node, "bob", key)
    with bob.send("GET", path="/sse") as stream:
        path, first_event = sse.endpoint(stream)

        def request(method, **params):
            assert bob.send("POST", bob.message(method, **params), path).status == 202
            return next(message for message in sse.messages(stream) if "id" in message)

        assert (
            "Use files"
            in request("initialize", protocolVersion="2024-11-05", capabilities={})["result"][
                "instructions"
            ]
        )
        assert len(request("tools/list")["result"]["tools"]) == 3
        assert error(request("tools/call", name="files_write"))[1] == "Unknown tool"
        assert "result" in request("tools/call", name="files_read")
        assert "result" in request("resources/read", uri="file:///pub/a")
    return first_event


def check_legacy_replay(lab, key, first_event, revisions):
    """Only the first node's rules still allow the calls of check_legacy_sse()."""

    def replay(node, path, headers):
        with team.User(node, "bob", key).send("GET", path=path, headers=headers) as stream:
            return list(
                itertools.islice((m for m in sse.messages(stream) if m.get("id", 0) > 3), 2)
            )

    old, new = lab.nodes[:2]
    for path, headers in ("/sse", {"Last-Event-ID": first_event}), (
        "/mcp",
        {"Mcp-Session-Id": first_event.split("_", 1)[1]},
    ):
        tool, resource = replay(new, path, headers)
        assert (
            tool["result"].get("isError")
            and "Access denied" in tool["result"]["content"][0]["text"]
        ), tool
        assert "Access denied" in error(resource)[1]
        tool, resource = replay(old, path, headers)
        if revisions:
            assert tool["result"]["isError"] and "error" in resource
        else:
            assert (
                json.loads(tool["result"]["content"][0]["text"])["tool"] == "read"
                and "result" in resource
            )
    lab.wait_record(method="(SSE-GET)", user="bob", upstream="files", outcome="forbidden")


def check_listen(lab, key):
    """Some nodes forward the subscriptions, in few Raft entries. Denied URIs are audited."""

    def commit_index():
        return wait_until(lambda: lab.nodes[0].status().get("raft"), 60)["commit"]

    def check_node(bob, uris):
        assert "255 bytes" in error(next(listen(bob, [uris[-1] + "x"])))[1]
        stream = listen(bob, uris)
        notify = [
            {"method": "notifications/resources/updated", "params": {"uri": uri}}
            for uri in (uris[0], uris[-1])
        ]
        with concurrent.futures.ThreadPoolExecutor(1) as pool:
            update = pool.submit(next, (m for m in stream if m["method"].endswith("updated")))
            wait_until(
                lambda: bob.call("files_read", notify=notify)
                and concurrent.futures.wait([update], 0.5).done,
                60,
            )
        assert update.result()["params"]["uri"] == uris[-1]

    before = commit_index()
    for i, node in enumerate(lab.nodes):
        allowed = [f"file:///pub/{i}-{n}-".ljust(255 if n == 199 else 90, "x") for n in range(200)]
        check_node(team.User(node, "bob", key), ["file:///etc/x", *allowed])
    assert commit_index() - before < 400
    lab.wait_record(
        method="subscriptions/listen", user="bob", upstream="files", outcome="forbidden"
    )


def listen(user, uris):
    response = user.post("subscriptions/listen", notifications={"resourceSubscriptions": uris})
    return (
        iter([json.load(response)])
        if "json" in response.getheader("Content-Type")
        else sse.messages(response)
    )


def check_subscriptions(bob):
    stream = sse.messages(bob.send("GET"))
    uris = ["file:///etc/x", "file:///pub/a"]
    for uri in uris:
        assert bob.request("resources/subscribe", uri=uri)["result"] == {}
    bob.call(
        "files_read",
        notify=[
            {"method": "notifications/resources/updated", "params": {"uri": uri}} for uri in uris
        ],
    )
    assert (
        next(m for m in stream if m["method"] == "notifications/resources/updated")["params"]["uri"]
        == uris[1]
    )


def check_operators_and_can_i(node, alice, bob):
    assert "members" in alice.call("erlmcp_status")
    for path in "/", "/page/events", "/page/offers":
        assert (alice.send("GET", path=path).status, bob.send("GET", path=path).status) == (
            200,
            403,
        ), path
    assert node.lab.wait_record(method="(PAGE)", user="bob", outcome="forbidden")["address"]
    assert bob.send("GET", path="/", headers={"Authorization": "Bearer wrong"}).status == 401
    node.lab.wait_record(method="(PAGE)", outcome="unauthenticated")
    for arguments, code, text in [
        (["alice", "erlmcp_status"], 0, "rule 1 (ops) grants the operator role"),
        (["bob", "files_write"], 1, 'rule 2 excludes it with "!write"'),
        (["carol", "vault_read", "--groups", "dev,sre"], 0, 'it is "read" of upstream "vault"'),
        (["bob", "--resource", "file:///pub/../x"], 1, "dot segment"),
        (["--anonymous", "--prompt", "files_open"], 1, "no rule applies"),
    ]:
        result = can_i(node, *arguments)
        assert result[0] == code and text in result[1], (arguments, result)


def start_call(user, tool):
    """Start a call, disconnect and return the ID of its first event. The request is too large for a restart ID."""
    with user.post(
        "tools/call", name=tool, _meta={"progressToken": 1, "padding": "x" * 2000}
    ) as response:
        return next(sse.ids(response))


def check_revocation(lab, bob, revisions):
    """The second node's file loses bob's grants. Without revisions, the first node keeps them."""
    old, new = lab.nodes[:2]
    sessionless = team.User(old, "bob", bob.key)
    task = sessionless.request("tools/call", name="job", _meta=TASKS)["result"]["taskId"]
    events = [start_call(bob, tool) for tool in ("job", "peek")]
    with open(os.path.join(lab.directory, "go"), "w", encoding="utf-8"):
        pass
    wait_until(
        lambda: sessionless.request("tasks/get", taskId=task, _meta=TASKS)["result"]["status"]
        == "completed",
        60,
    )
    bob.node = sessionless.node = new
    new_stream = sse.messages(bob.send("GET"))
    write_rules(new, OPERATORS)
    apply_edit([new], "rules", new.settings["ERLMCP_MCP_RULES_FILE"])
    assert next(m for m in new_stream if m["method"] == "notifications/tools/list_changed")
    assert names(bob) == []
    assert error(sessionless.request("tasks/get", taskId=task, _meta=TASKS))[1] == "task not found"
    for event in events:
        bob.node = new
        result = sse.last_message(bob.resume(event))["result"]
        assert result["isError"] and "Access denied" in result["content"][0]["text"], result
        bob.node = old
        assert (b"Access denied" if revisions else b"payload") in bob.resume(event).read()


@pytest.mark.parametrize("revisions", [True, False])
def test_rules_are_enforced_on_every_path(revisions):
    """callers list and reach only what the current rules of both the entry node and the owner grant"""
    files = upstream(
        "files",
        ["read", "write"],
        {"state": "user"},
        prompts=["open", "secret"],
        read={"cacheScope": "public"},
        resources=["file:///pub/a", "file:///etc/x"],
        resourceTemplates=["file:///pub/{+path}", "file:///{+path}"],
    )
    vault = upstream(
        "vault",
        ["read"],
        {"state": "cluster", **({} if revisions else NO_REVISION)},
        resources=["vault://key"],
    )
    with AuditedGateway(3, files=files, vault=vault).enable_audit() as lab:
        tools = os.path.join(lab.directory, "tools.json")
        with open(tools, "w", encoding="utf-8") as file:
            json.dump(
                {
                    "tools": {
                        "job": {**WAIT, "execution": {"taskSupport": "optional"}},
                        "hidden": WAIT,
                        "erlmcp_status": {**WAIT, "command": ["echo", "members"]},
                        "peek": {**WAIT, "annotations": {"readOnlyHint": True}},
                    }
                },
                file,
            )
        lab.settings.update(team.SETTINGS, ERLMCP_MCP_TOOLS_FILE=tools)
        first, second, third = lab.nodes
        for i, node in enumerate(lab.nodes):
            node.settings["ERLMCP_MCP_RULES_FILE"] = os.path.join(lab.directory, f"rules{i}.json")
        for node in first, second:
            write_rules(node, OPERATORS, READERS, OWN_TOOLS)
        lab.start(wait=False)
        lab.wait_ready(first, second)
        wait_unready(third, "held_back")  # it has no rules file
        lab.wait_listed("files", "vault")

        alice = team.User(third, "alice", groups="sre").initialize()
        assert names(alice) == [] and "all access is denied" in alarms(third)["rules_invalid"]
        alice.node = first
        bob = team.User(first, "bob")
        assert bob.request("tools/list")["result"]["cacheScope"] == "private"
        assert (
            bob.request("resources/read", uri="file:///pub/a")["result"]["cacheScope"] == "private"
        )
        check_lists_and_calls(bob)
        check_lists_and_calls(bob.initialize())
        check_endpoints(first, bob.key)
        legacy_event = check_legacy_sse(first, bob.key)
        check_operators_and_can_i(first, alice, bob)

        write_rules(
            first, text='{"rules": [{"users": ["*"], "upstreams": ["*"], "tool": ["read"]}]}'
        )
        wait_until(
            lambda: 'rule 1: unknown key "tool"' in alarms(first).get("rules_invalid", ""), 60
        )
        assert names(bob) == ["files_read", "job", "peek"]
        wait_until(lambda: "rules_differ" in alarms(first), 60)

        write_rules(third, OPERATORS, READERS, OWN_TOOLS)
        write_rules(first, OPERATORS, READERS, OWN_TOOLS)
        wait_until(
            lambda: not any(
                word.startswith("rules") for node in lab.nodes for word in alarms(node)
            ),
            60,
        )
        if revisions:
            lab.wait_adopted()
            check_lists_and_calls(bob)
        check_subscriptions(bob)
        check_listen(lab, bob.key)
        check_revocation(lab, bob, revisions)
        check_legacy_replay(lab, bob.key, legacy_event, revisions)
        if revisions:  # the owner cannot have other rules
            return

        owner = next(
            node for node in lab.nodes if node.pid() == json.loads(alice.call("vault_read"))["node"]
        )
        alice.node = owner
        page = alice.send("GET", path="/page/events")
        write_rules(owner)
        assert page.status == 200 and page.read()
        wait_until(lambda: can_i(owner, "alice", "vault_read")[0] == 1, 60)
        alice.node = lab.others(owner)[0]
        assert (
            "access denied by the rules of the node"
            in error(alice.request("tools/call", name="vault_read"))[1]
        )


def sign_task_id(backup, user, own_task, position):
    """Sign a journal's position for a user, with the keys in a backup. Their own task confirms the keys."""

    def candidates(row):
        return [
            backup[at : at + 32]
            for name in re.finditer(row, backup)
            for at in range(name.end(), name.end() + 64)
        ]

    def sign(name_key, secret, text):
        principal = hmac.digest(
            name_key, b'{"principal":"user:%s"}' % user.name.encode(), "sha256"
        )[:8]
        binding = int.from_bytes(principal, sys.byteorder).to_bytes(8, "big")
        return f"{text}.{hmac.digest(hmac.digest(name_key, secret, 'sha256'), binding + text.encode(), 'sha256')[:16].hex()}"

    return next(
        sign(*keys, position)
        for keys in itertools.product(candidates(b"secret/name"), candidates(b"secret"))
        if sign(*keys, own_task.split(".")[0]) == own_task
    )


def test_forged_task_id():
    """a user who has read a backup can sign task IDs, but cannot reach another user's task with them"""
    with Gateway(1) as lab:
        tools, backup = pathlib.Path(lab.directory, "tools.json"), pathlib.Path(
            lab.directory, "backup"
        )
        tools.write_text(
            json.dumps({"tools": {"job": {**WAIT, "execution": {"taskSupport": "optional"}}}}),
            encoding="utf-8",
        )
        lab.settings.update(team.SETTINGS, ERLMCP_MCP_TOOLS_FILE=str(tools))
        node = lab.serve().nodes[0]
        alice, mallory = team.User(node, "alice"), team.User(node, "mallory")
        task, own_task = (
            user.request("tools/call", name="job", _meta=TASKS)["result"]["taskId"]
            for user in (alice, mallory)
        )
        node.admin("backup", str(backup))
        for position, reason in (task.split(".")[0], "has expired"), ("", "not found"):
            forged = sign_task_id(backup.read_bytes(), mallory, own_task, position)
            for method in "tasks/get", "tasks/cancel":
                response = mallory.request(method, taskId=forged, _meta=TASKS)
                assert reason in response.get("error", {}).get("message", ""), response
        pathlib.Path(lab.directory, "go").touch()
        wait_until(
            lambda: alice.request("tasks/get", taskId=task, _meta=TASKS)["result"]["status"]
            == "completed",
            60,
        )


def test_legacy_replay_follows_the_rules():
    """HTTP+SSE replays lists, instructions and completions only as far as the current rules allow"""
    files = upstream(
        "files",
        ["a", "b", "c"],
        prompts=["open", "secret"],
        resources=["file:///pub/a", "file:///etc/x"],
        resourceTemplates=["file:///pub/{+path}", "file:///{+path}"],
    )
    with Gateway(files=files, vault=upstream("vault", ["read"])) as lab:
        node = lab.nodes[0]
        tools = os.path.join(lab.directory, "tools.json")
        with open(tools, "w", encoding="utf-8") as file:
            json.dump(
                {
                    "prompts": {
                        "trip": {
                            "arguments": [{"name": "city"}],
                            "text": "Go.",
                            "completions": {"city": ["Bern"]},
                        }
                    }
                },
                file,
            )
        node.settings.update(
            team.SETTINGS,
            ERLMCP_MCP_TOOLS_FILE=tools,
            ERLMCP_MCP_RULES_FILE=os.path.join(lab.directory, "rules.json"),
        )
        write_rules(node, {"users": ["bob"], "upstreams": ["*"]})
        lab.serve("files", "vault")
        bob = team.User(node, "bob")
        lists = {
            "tools/list": "name",
            "prompts/list": "name",
            "resources/list": "uri",
            "resources/templates/list": "uriTemplate",
        }
        requests = [
            bob.hello("2024-11-05"),
            *map(bob.message, lists),
            bob.message(
                "completion/complete",
                ref={"type": "ref/prompt", "name": "trip"},
                argument={"name": "city", "value": ""},
            ),
        ]
        original = []
        with bob.send("GET", path="/sse") as stream:
            path, first_event = sse.endpoint(stream)
            for request in requests:
                assert bob.send("POST", request, path).status == 202
                original.append(
                    next(message for message in sse.messages(stream) if "id" in message)
                )
        assert all(
            word in json.dumps(original)
            for word in ("Use vault", "vault_read", "files_secret", "Bern")
        ), original

        def replays():
            for path, headers in ("/sse", {"Last-Event-ID": first_event}), (
                "/mcp",
                {"Mcp-Session-Id": first_event.split("_", 1)[1]},
            ):
                with bob.send("GET", path=path, headers=headers) as stream:
                    yield list(
                        itertools.islice(
                            (m for m in sse.messages(stream) if "id" in m), len(requests)
                        )
                    )

        assert list(replays()) == [original] * 2

        write_rules(node, {**READERS, "tools": ["b", "c"]})
        apply_edit([node], "rules", node.settings["ERLMCP_MCP_RULES_FILE"])
        wait_until(lambda: can_i(node, "bob", "vault_read")[0] == 1, 60)
        for handshake, *listed, completion in replays():
            assert [
                [item[member] for items in response["result"].values() for item in items]
                for response, member in zip(listed, lists.values())
            ] == [
                ["files_b", "files_c"],
                ["files_open"],
                ["file:///pub/a"],
                ["file:///pub/{+path}"],
            ], listed
            assert (
                "vault" not in json.dumps(handshake) and "capabilities" in handshake["result"]
            ), handshake
            assert "Access denied" in error(completion)[1]
