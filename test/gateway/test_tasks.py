"""Tasks of upstreams in both forms, for clients of both forms: doc/reference/mcp.md, "Tasks"."""

import itertools
import json
import os
import sys
from concurrent.futures import ThreadPoolExecutor

import pytest

import sse
import team
from gateway import Gateway, WiredGateway, apply_edit
from lab import server_path, wait_until

META = "io.modelcontextprotocol/"
RELATED = META + "related-task"
ADA = {"action": "accept", "content": {"name": "Ada"}}
EVERYONE = {"users": ["*"], "upstreams": ["*"]}


def upstream(form, state, **settings):
    return {
        "command": sys.executable,
        "args": ["-B", server_path("task_server.py"), form],
        "state": state,
        **settings,
    }


UPSTREAMS = {
    "old": upstream("session", "user"),
    "new": upstream("extension", "cluster"),
    "own": upstream("session", "session"),
    "brief": upstream("session", "shared", timeout=3),
}


class Client(team.User):
    """A client with tasks in one form. It sends each request to the next of its nodes."""

    def __init__(self, lab, user, form):
        super().__init__(lab.nodes[0], user, lab.keys[user])
        self.nodes = itertools.cycle(lab.nodes)
        self.has_session = form == "session"
        if self.has_session:
            self.node = next(self.nodes)
            self.initialize(elicitation={})

    def post(self, method, /, **params):
        self.node = next(self.nodes)
        if not self.has_session:
            params.setdefault(
                "_meta",
                {
                    META
                    + "clientCapabilities": {"elicitation": {}, "extensions": {META + "tasks": {}}}
                },
            )
        return super().post(method, **params)

    def start(self, tool, **arguments):
        response = self.request(
            "tools/call",
            name=tool,
            arguments=arguments,
            **({"task": {}} if self.has_session else {}),
        )
        return (response["result"]["task"] if self.has_session else response["result"])["taskId"]

    def get(self, task):
        response = self.request("tasks/get", taskId=task)
        return response.get("result") or {"status": None, **response}

    def wait(self, task, status, **others):
        def reached():
            result = self.get(task)
            return {"status": status, **others}.items() <= result.items() and result

        return wait_until(reached, 30, f"the task is {status}")

    def finish(self, task):
        """Answer the task's input requests. Return their messages and the task's text."""
        asked = []
        while not self.has_session:
            status = wait_until(
                lambda: (s := self.get(task))["status"] != "working" and s, 30, "the task advances"
            )
            if status["status"] != "input_required":
                assert (
                    "_meta" not in status["result"] and status["result"]["resultType"] == "complete"
                ), status
                return asked, status["result"]["content"][0]["text"]
            for key, request in status["inputRequests"].items():
                asked.append(request["params"]["message"])
                assert "result" in self.request(
                    "tasks/update", taskId=task, inputResponses={key: ADA}
                )
        for message in stream(self.post("tasks/result", taskId=task)):
            assert message.get("params", message.get("result"))["_meta"] == {
                RELATED: {"taskId": task}
            }, message
            if "result" in message:
                assert message["id"] == next(self.ids) - 1
                return asked, message["result"]["content"][0]["text"]
            asked.append(message["params"]["message"])
            self.node = next(self.nodes)
            assert self.respond(message, ADA).status == 202
        raise AssertionError("tasks/result has no response")

    def listed(self):
        return {
            task["taskId"]: task["status"] for task in self.request("tasks/list")["result"]["tasks"]
        }


def stream(response):
    """Yield the messages of an SSE response, for at most two keep-alive comments."""
    comments = 0
    for event in sse.events(response):
        comments += sse.COMMENT in event
        assert comments <= 2, "the stream is idle"
        if event.get("data"):
            yield json.loads(event["data"])


def write_rules(lab, *rules):
    path = lab.settings["ERLMCP_MCP_RULES_FILE"]
    with open(path + ".new", "w", encoding="utf-8") as file:
        json.dump({"rules": rules}, file)
    os.rename(path + ".new", path)
    apply_edit(lab.nodes, "rules", path)


@pytest.fixture(scope="module")
def lab():
    with Gateway(3, **UPSTREAMS) as gateway:
        gateway.settings.update(
            team.SETTINGS, ERLMCP_MCP_RULES_FILE=os.path.join(gateway.directory, "rules.json")
        )
        write_rules(gateway, EVERYONE)
        gateway.serve(*UPSTREAMS)
        gateway.keys = {user: team.create_key(gateway.nodes[0], user) for user in ("alice", "bob")}
        yield gateway


def for_each_pair(lab, check):
    """Run check(client, prefix) for every combination of forms, in parallel."""
    pairs = [*itertools.product(("session", "extension"), ("old_", "new_")), ("session", "own_")]
    with ThreadPoolExecutor(len(pairs)) as pool:
        list(pool.map(lambda pair: check(Client(lab, "alice", pair[0]), pair[1]), pairs))


def test_task_is_polled_and_answered_at_any_node(lab):
    def check(client, prefix):
        one, other = f"{prefix}{client.has_session}-one", f"{prefix}{client.has_session}-other"
        task = client.start(prefix + "job", name=one, ask=2)
        held = client.start(prefix + "maybe", name=other, hold=True)
        client.wait(task, "input_required")
        client.wait(held, "working", statusMessage=f"holding {other}")
        assert client.finish(task) == ([f"{one} 0", f"{one} 1"], f"{one} Ada Ada")
        assert client.finish(task) == ([], f"{one} Ada Ada")
        if client.has_session:
            assert client.listed() == {task: "completed", held: "working"}
        client.call(prefix + "release", name=other)
        assert client.finish(held) == ([], other)
        assert client.call(prefix + "log", name=one).count("started") == 1

    for_each_pair(lab, check)


def test_only_its_caller_reaches_a_task_and_cancellation_reaches_the_upstream(lab):
    def check(client, prefix):
        name = f"{prefix}{client.has_session}-canceled"
        task = client.start(prefix + "job", name=name, hold=True)
        others = [
            Client(lab, "bob", "session"),
            Client(lab, "bob", "extension"),
            Client(lab, "alice", "session"),
        ]
        for other, method in itertools.product(others, ("tasks/get", "tasks/cancel")):
            assert other.request(method, taskId=task)["error"]["code"] == -32602
        assert others[2].request("tasks/result", taskId=task)["error"]["code"] == -32602
        assert others[0].listed() == others[2].listed() == {}
        client.wait(task, "working", statusMessage=f"holding {name}")
        result = client.request("tasks/cancel", taskId=task)["result"]
        assert client.get(task)["status"] == "cancelled"
        wait_until(
            lambda: "canceled" in client.call(prefix + "log", name=name),
            30,
            "the upstream cancels its task",
        )
        if client.has_session:
            assert result["status"] == "cancelled"
            assert client.request("tasks/cancel", taskId=task)["error"]["code"] == -32602
            assert "error" in client.request("tasks/result", taskId=task)

    for_each_pair(lab, check)


def test_client_without_tasks_gets_the_result(lab):
    plain = {META + "clientCapabilities": {}}
    session, sessionless = Client(lab, "alice", "session"), Client(lab, "alice", "extension")
    for prefix in "old_", "new_":
        assert session.call(prefix + "job", name="plain") == "plain"
        assert session.call(prefix + "maybe") == "not a task"
    response = sessionless.request(
        "tools/call", name="old_job", arguments={"name": "plain"}, _meta=plain
    )
    assert response["result"]["content"][0]["text"] == "plain"
    assert (
        sessionless.request("tools/call", name="new_job", _meta=plain)["error"]["code"] == -32021
    )  # as it would directly


def test_unusable_result_fails_its_task(lab):
    client = Client(lab, "alice", "session")
    for tool in "old_job", "new_job":
        task = client.start(tool, outcome='"result":{"a":NaN}')
        assert "response rejected" in client.wait(task, "failed")["statusMessage"]


def test_task_outlives_the_timeout_and_uses_the_stream_of_its_session(lab):
    client = Client(lab, "alice", "session")
    client.nodes = itertools.repeat(lab.nodes[1])
    messages = stream(client.send("GET"))
    task = client.start("brief_job", name="long", hold=True)
    asking = client.start("new_job", name="polling", ask=1)  # its client never calls tasks/result
    # Polls are at least 100 ms apart.
    wait_until(
        lambda: client.call("brief_log", name="long").count("polled") > 32,
        60,
        "the timeout has passed",
    )
    client.call("brief_release", name="long")
    statuses = {task: [None], asking: [None]}
    while [seen[-1] for seen in statuses.values()] != ["completed"] * 2:
        message = next(messages)
        if message["method"] == "notifications/tasks/status":
            statuses[message["params"]["taskId"]].append(message["params"]["status"])
        elif message["method"] == "elicitation/create":
            assert message["params"]["_meta"] == {RELATED: {"taskId": asking}}
            client.respond(message, ADA)
    assert "working" in statuses[task] and "input_required" in statuses[asking]


def test_access_rules_apply_to_a_running_task(lab):
    client = Client(lab, "bob", "session")
    task = client.start("new_job", name="denied", hold=True)
    allowed = client.start("old_job", name="allowed", hold=True)
    write_rules(
        lab, {"users": ["alice"], "upstreams": ["*"]}, {"users": ["bob"], "upstreams": ["old"]}
    )
    try:
        wait_until(
            lambda: all(client.get(task)["status"] is None for _ in lab.nodes),
            30,
            "the rules are reloaded",
        )
        assert client.listed() == {allowed: "working"}
        assert client.request("tasks/result", taskId=task)["error"]["code"] == -32602
    finally:
        write_rules(lab, EVERYONE)


def test_mutating_task_of_a_failed_node_is_not_repeated(lab):
    """this case is the last, because it stops a node"""
    client = Client(lab, "alice", "session")
    client.nodes = itertools.repeat(lab.nodes[2])
    task = client.start("own_job", name="lost", hold=True)
    client.wait(task, "working", statusMessage="holding lost")
    lab.nodes[2].kill9()
    client.nodes = itertools.cycle(lab.nodes[:2])
    assert "Outcome unknown" in client.wait(task, "failed")["statusMessage"]
    assert client.call("own_log", name="lost") == ""


@pytest.mark.partitions
def test_task_that_ends_before_its_entry_node_knows_of_it():
    """if the owner's response overtakes the log, a session still gets its task, and a sessionless client the result"""
    with WiredGateway(3, own=upstream("session", "user")) as lab, lab.on_bridge():
        lab.settings.update(team.SETTINGS)
        leader = lab.serve("own").leader()
        owner, entry = lab.others(leader)
        lab.keys = {"alice": team.create_key(leader, "alice")}
        assert (
            team.User(owner, "alice", lab.keys["alice"]).call("own_release", name="") == "released"
        )
        session, sessionless = (Client(lab, "alice", form) for form in ("session", "extension"))
        session.nodes = sessionless.nodes = itertools.repeat(entry)
        lab.fabric.shape([(leader.host, entry.host)], delay_ms=300)
        assert session.finish(session.start("own_job", name="one")) == ([], "one")

        result = sessionless.request("tools/call", name="own_job", arguments={"name": "two"})[
            "result"
        ]
        if result["resultType"] == "task":  # the extension allows both
            result = sessionless.wait(result["taskId"], "completed")["result"]
        assert (result["resultType"], result["content"][0]["text"]) == ("complete", "two")
        assert "upstream-" not in str(result), "the upstream's own task ID is hidden"
