"""Input requests that are lost or left open: "Unanswered input requests" in doc/guides/timeouts-and-retries.md."""

import concurrent.futures
import contextlib
import json
import sys

import pytest

import sse
from audit import Audited
from gateway import Gateway
from http_upstream import free_port, running
from isolation import Application, serve
from lab import server_path, wait_until
from mcp_client import SESSION, SESSIONLESS
from scrape import Metrics

SERVER = server_path("prompt_server.py")
SSE = "2024-11-05"
CAPABILITIES = {"elicitation": {}, "sampling": {}, "roots": {}}
ANSWER = {"action": "accept", "content": {"name": "yes"}}


class Client(Application):
    """A client of any protocol version. Its sockets time out long before a call with the default timeout."""

    def __init__(self, url, version):
        super().__init__(url, version, CAPABILITIES)
        self.headers["Connection"] = "close"
        self.events = None
        if version == SSE:
            self.events = self.send("GET", path="/sse")
            self.path, _ = sse.endpoint(self.events)
            self.send_hello()
            next_message(self.events)
        elif version != SESSIONLESS:
            self.initialize()

    def post(self, method, /, **params):
        """Return the stream on which the response arrives."""
        response = super().post(method, **params)
        return self.events or response

    def call(self, tool, **arguments):
        return text_of(next_message(self.post("tools/call", name=tool, arguments=arguments)))


class Prompt:
    """A call that has got as far as its own input request."""

    def __init__(self, client, tool, name, **arguments):
        self.client, self.params = client, {"name": tool, "arguments": {"name": name, **arguments}}
        self.stream = client.post("tools/call", **self.params)
        self.number = client.last_request_id
        self.message = next_message(self.stream)
        requests = self.message.get("result", {}).get("inputRequests", {"": self.message})
        assert [request.get("params", {}).get("message") for request in requests.values()] == [
            name
        ], self.message

    def lose(self):
        self.stream.close()
        return self

    def cancel(self):
        self.client.cancel(self.number).close()
        self.stream.read()

    def answer(self):
        if self.client.version == SESSIONLESS:
            result = self.message["result"]
            self.stream = self.client.post(
                "tools/call",
                **self.params,
                requestState=result["requestState"],
                inputResponses=dict.fromkeys(result["inputRequests"], ANSWER),
            )
        else:
            self.client.respond(self.message, ANSWER).close()
        return self.outcome()

    def outcome(self):
        return text_of(next_message(self.stream))


def next_message(stream):
    for message in sse.messages(stream):
        if message.get("method") != "ping":
            return message
    raise AssertionError("the stream ended")


def text_of(message):
    assert "content" in message.get("result", {}), message
    return " ".join(part["text"] for part in message["result"]["content"])


def serve_prompts(mode, state, *options):
    return serve("--state", state, *options, "--", sys.executable, SERVER, mode)


@pytest.mark.parametrize(
    "version, state, mode, method",
    [
        (SESSION, "session", "serial", "elicitation/create"),
        ("2025-03-26", "user", "serial", "sampling/createMessage"),
        (SESSIONLESS, "user", "serial", "roots/list"),
        (SSE, "user", "serial", "elicitation/create"),
        (SESSION, "user", "locked", "elicitation/create"),
    ],
)
def test_retry_after_a_lost_prompt(version, state, mode, method):
    """a retry gets its own prompt, although the server insists on an answer to the lost one"""
    with serve_prompts(mode, state) as url:
        client = Client(url, version)
        Prompt(client, "write", "a", method=method, tries=2).lose()
        client = Client(url, version) if version == SSE else client
        assert Prompt(client, "write", "a", method=method, tries=2).answer() == "a: yes"
        assert client.call("runs") == "a a"


def test_retry_after_an_abandoned_task():
    """a task whose prompt nobody fetches gives way, and keeps its own result"""
    with serve_prompts("serial", "session") as url:
        client = Client(url, SESSION)
        task = next_message(
            client.post("tools/call", name="write", arguments={"name": "a"}, task={})
        )["result"]["task"]["taskId"]
        wait_until(
            lambda: next_message(client.post("tasks/get", taskId=task))["result"]["status"]
            == "input_required",
            30,
            "the task asks for input",
        )
        assert Prompt(client, "write", "a").answer() == "a: yes"
        assert text_of(next_message(client.post("tasks/result", taskId=task))).startswith(
            "a: rejected Note:"
        )


def test_late_answers_to_withdrawn_prompts():
    """a different call displaces a prompt; a mutating call then reports that, and a read-only one runs again"""
    with serve_prompts("serial", "user", "--nodes", "3") as url:
        client = Client(url, SESSIONLESS)
        write = Prompt(client, "write", "a")
        read = Prompt(client, "read", "b")
        assert Prompt(client, "read", "b").answer() == "b: yes"
        assert read.answer() == "b: yes"
        assert write.answer().startswith(
            "a: rejected Note: the server asked the client for input and got no answer"
        )
        assert client.call("runs") == "a b b b"


def test_open_prompts_are_kept():
    """a prompt stays open while its client is connected, or while the server works on other calls"""
    with contextlib.ExitStack() as stack:
        serial, parallel = (
            stack.enter_context(serve_prompts(mode, "user")) for mode in ("serial", "concurrent")
        )
        connected, detached = Prompt(Client(serial, SESSION), "write", "a"), Prompt(
            Client(parallel, SESSIONLESS), "write", "a"
        )
        queued = stack.enter_context(concurrent.futures.ThreadPoolExecutor()).submit(
            Client(serial, SESSION).call, "runs"
        )
        assert Client(parallel, SESSIONLESS).call("sleep", seconds=5) == "a"
        assert (connected.answer(), detached.answer(), queued.result()) == ("a: yes", "a: yes", "a")


@pytest.mark.parametrize("mode, state", [("concurrent", "user"), ("sessionless", "shared")])
def test_open_prompts_do_not_exclude_later_ones(mode, state):
    """any number of open prompts, and a canceled one, leave later calls their own"""
    with serve_prompts(mode, state) as url:
        Prompt(Client(url, SESSION), "write", "canceled").cancel()
        prompts = [Prompt(Client(url, SESSIONLESS), "write", str(number)) for number in range(20)]
        assert [prompt.answer() for prompt in reversed(prompts)] == [
            f"{number}: yes" for number in reversed(range(20))
        ]


@pytest.mark.parametrize("state", ["user", "session"])
def test_prompt_of_a_canceled_call_reaches_no_other(state):
    """a canceled call that asks again prompts neither a call in flight nor a retry, which gets its own prompt"""
    with serve_prompts("concurrent", state) as url, concurrent.futures.ThreadPoolExecutor() as pool:
        client = Client(url, SESSION)
        other = Client(url, SESSION) if state == "user" else client
        prompt = Prompt(client, "write", "a", tries=2)
        sleeping = pool.submit(other.call, "sleep", seconds=3, names=["b"])
        wait_until(
            lambda: other.last_request_id > 1 + (other is client), 30, "the other call has its ID"
        )
        wait_until(lambda: client.call("runs") == "a b", 30, "the other call runs")
        prompt.cancel()
        assert sleeping.result() == "a b"
        Prompt(client, "write", "c", tries=12, pause=0.1).cancel()
        assert Prompt(client, "write", "d").answer() == "d: yes"


@pytest.mark.parametrize("insistence", [{"tries": 20}, {"tries": 2, "pause": 3}])
def test_prompt_of_a_withdrawn_call_reaches_no_other(insistence):
    """a call that goes on asking after its withdrawal does not prompt the next one, which gets its own prompt"""
    with serve_prompts("serial", "user") as url:
        Prompt(Client(url, SESSION), "write", "a", **insistence).lose()
        assert Prompt(Client(url, SESSION), "write", "b").answer() == "b: yes"


class AuditedGateway(Audited, Gateway):
    pass


def test_unanswered_prompt_is_not_a_failure():
    """the error names who was waiting, and only a server that is silent by itself has a failure"""
    servers = {
        mode: {"command": "python3", "args": [SERVER, mode], "timeout": 3}
        for mode in ("serial", "concurrent", "sessionless")
    }
    with AuditedGateway(**servers).enable_audit().serve(*servers) as lab:
        node, client = lab.nodes[0], Client(lab.url, SESSION)
        for server in servers:  # starting them must not use up the first prompt's timeout
            wait_until(lambda: client.call(f"{server}_runs") == "", 60, f"{server} has started")
        prompts = [Prompt(client, f"{server}_write", "a") for server in servers]
        queued = client.post("tools/call", name="serial_sleep", arguments={"seconds": 3})
        assert Prompt(client, "concurrent_write", "b", wait=1).outcome() == "gave up"
        reason = "the server asked the user for input and got no answer within the timeout of 3 s"
        for server, prompt in zip(servers, prompts):
            assert prompt.outcome().startswith(f"{server}: {reason}")
            assert reason in lab.wait_record(upstream=server, outcome="unknown")["reason"]
        assert "waiting for the user or client" in text_of(next_message(queued))
        wait_until(lambda: lab.log.grep(reason), 30, "the reason is logged")
        assert "no response within 3 s" in client.call("concurrent_sleep", seconds=60)
        wait_until(
            lambda: Metrics(node).value("erlmcp_upstream_call_failures_total", server="concurrent"),
            30,
            "it is counted",
        )
        metrics = Metrics(node)
        assert [
            metrics.value("erlmcp_upstream_call_failures_total", server=server)
            for server in servers
        ] == [0, 1, 0]
        assert (
            metrics.value(
                "erlmcp_calls_total",
                server="sessionless",
                method="tools/call",
                tool="write",
                outcome="unanswered",
            )
            == 1
        )


def test_unanswered_prompt_of_an_http_upstream(tmp_path):
    """the call times out for lack of an answer, and the next one gets its own prompt"""
    port = free_port()
    entry = {"url": f"http://127.0.0.1:{port}/mcp", "prefix": "", "timeout": 3}
    with running(
        [sys.executable, server_path("isolation_server.py"), str(tmp_path), str(port)], port
    ), Gateway(web=entry).serve("web") as lab:
        client = Client(lab.url, SESSION)
        for gate in ("a", "b"):
            (tmp_path / gate).touch()
            stream = client.post("tools/call", name="hold", arguments={"gate": gate, "ask": True})
            while (message := next_message(stream)).get("method") == "notifications/message":
                pass
            assert message["params"]["message"] == gate
            assert "the server asked the user for input and got no answer" in text_of(
                next_message(stream)
            )


def test_prompt_of_an_upstream_task():
    """a call does not wait forever for a client that has left, although polling the task restarts its timeout"""
    entry = {
        "command": "python3",
        "args": [server_path("task_server.py"), "session"],
        "prefix": "",
        "timeout": 2,
    }
    with Gateway(tasks=entry) as lab:
        lab.settings["ERLMCP_MCP_PARTITION_GRACE"] = "1"
        client = Client(lab.serve("tasks").url, SESSION)
        # The short timeout also applies to the handshake.
        wait_until(lambda: client.call("log", name="a") == "", 60, "the instance has started")
        stream = client.post("tools/call", name="job", arguments={"name": "a", "ask": 1})
        assert (message := next_message(stream)).get("method") == "elicitation/create", message
        assert "the server asked the user for input and got no answer" in text_of(
            next_message(stream)
        )
        wait_until(
            lambda: "canceled" in client.call("log", name="a"),
            60,
            "the upstream's task is canceled",
        )


def test_lost_prompt_of_an_http_upstream(tmp_path):
    """the request is withdrawn although no call of its instance waits, because other instances use the same server"""
    port = free_port()
    entry = {"url": f"http://127.0.0.1:{port}/mcp", "prefix": ""}
    with running(
        [sys.executable, server_path("isolation_server.py"), str(tmp_path), str(port)], port
    ), Gateway(web=entry).serve("web") as lab:
        (tmp_path / "a").touch()
        with Client(lab.url, SESSION).post(
            "tools/call", name="hold", arguments={"gate": "a", "ask": True}
        ) as stream:
            while next_message(stream).get("method") == "notifications/message":
                pass
        wait_until(
            lambda: lab.nodes[0].log.grep("the request was withdrawn"),
            120,
            "the request is withdrawn",
        )


def test_answer_after_the_upstream_is_removed(tmp_path):
    """the error for a continued call does not suggest that the call never ran, unlike that for a new call"""
    entry = {"command": sys.executable, "args": [SERVER, "serial"], "prefix": "", "state": "user"}
    (servers := tmp_path / "servers.json").write_text(
        json.dumps({"mcpServers": {"prompts": entry}})
    )
    with serve("--config", servers) as url:
        client, lister = Client(url, SESSIONLESS), Client(url, SESSION)
        prompt = Prompt(client, "write", "a")

        def error(**params):
            return next_message(client.post("tools/call", **prompt.params, **params))["error"][
                "message"
            ]

        servers.write_text('{"mcpServers": {}}')
        wait_until(
            lambda: '"write"' not in json.dumps(next_message(lister.post("tools/list"))),
            30,
            "it is removed",
        )
        assert "may have taken effect" in error(
            requestState=prompt.message["result"]["requestState"]
        )
        assert error().startswith("Unknown tool (")
