"""Calls with unique tags, a cluster to send them to, and a checker of their outcomes.

    with TaggedCluster(up=stdio("session")) as lab, lab.on_bridge():
        session = Session(lab.ready(), "alice")
        call = session.start("up", "write", entry=lab.nodes[0], seconds=1)
        ...
        call.wait()
        lab.check()

The upstream (tagged_server.py) appends the tag of every call that it runs to a file, so the checker
does not depend on what the nodes report.
"""

import collections
import dataclasses
import http.client
import itertools
import json
import os
import random
import sys
import threading
import time

import outcomes
import sse
import team
from gateway import apply_edit
from lab import WAIT_TIMEOUT_S, Lab, server_path, wait_until
from mcp import PORT
from mcp_client import SESSION, SESSIONLESS, Attempts, ClientState
from outcomes import Reply

SERVER = [sys.executable, "-S", server_path("tagged_server.py")]
SOCKET_TIMEOUT_S = 600  # a client must not rescue a call that hangs
ATTEMPTS_MAX = 5000
RETRY_MIN_S = 0.05
AWAY_S = SOCKET_TIMEOUT_S  # a retry_s that lasts until the call is hurried
RETRY_STATUSES = (429, 502, 503)

OK, UNKNOWN, NOT_RUN = "ok", "unknown", "not run"


@dataclasses.dataclass
class Record:
    """What a client saw of one call. A tag starts with the name of its session and a dot."""

    tag: str
    mutating: bool
    request_id: int = 0
    response: dict = None  # the final JSON-RPC message
    posts: int = 0  # how often the request may have reached a node
    progress: set = dataclasses.field(default_factory=set)  # the tags in its progress notifications
    questions: set = dataclasses.field(
        default_factory=set
    )  # the tags in the elicitations on its stream
    status: int = 200  # of the HTTP request that got the response

    def text(self):
        if "error" in self.response:
            return self.response["error"]["message"]
        return self.response["result"]["content"][0]["text"]

    def reply(self):
        if self.response is None:
            return Reply(status=outcomes.NO_RESPONSE)
        return Reply.from_message(self.response, self.request_id, self.status)

    def outcome(self):
        if self.reply().ok:
            return OK
        return NOT_RUN if self.mutating and self.reply().denies() else UNKNOWN


def violations_of(record, runs):
    """Yield the promises that were broken for a call that the upstream ran `runs` times."""
    session = record.tag.partition(".")[0]
    if record.mutating and (kind := outcomes.violation(record.reply(), runs)):
        yield outcomes.describe(kind, record.reply(), runs)
    if record.progress - {record.tag}:
        yield f"received the progress of {record.progress - {record.tag}}"
    # On stdio, an elicitation does not name its call, so any call of the same session may carry it.
    if foreign := {tag for tag in record.questions if tag.partition(".")[0] != session}:
        yield f"received the elicitation of {foreign}"
    if record.response is None:
        yield "did not end"
        return
    if record.response.get("id") not in (record.request_id, None):
        yield f"received the response to request {record.response['id']}"
    if record.outcome() == OK and record.text().partition(" ")[0] != record.tag:
        yield f"received a result that is not its own: {record.text()}"
    if record.outcome() == OK and runs == 0 and not record.mutating:
        yield "succeeded without running"


def violations(records, effects):
    """Compare the records of all calls with the tags that the upstream wrote. Returns a line per violation."""
    runs = collections.Counter(effects)
    found = [
        f"{record.tag} {what}"
        for record in records
        for what in violations_of(record, runs[record.tag])
    ]
    return found + [
        f"{tag} ran, but was never sent" for tag in runs.keys() - {record.tag for record in records}
    ]


class Call(Record):
    """Sends a request in a thread of its own until it has a response. If its connection breaks, it
    waits retry_s and resumes the stream at a random node, or resends with the same Idempotency-Key.
    """

    def __init__(self, session, upstream, tool, entry=None, resumes=True, retry_s=0, **arguments):
        self.path, message = session.prepare_call(upstream, tool)
        number = message["id"]
        super().__init__(f"{session.name}.{number}", tool == "write", number)
        self.session, self.upstream, self.resumes, self.retry_s = (
            session,
            upstream,
            resumes,
            retry_s,
        )
        self.params = message["params"]
        self.params["arguments"] = {"tag": self.tag, **arguments}
        if not session.sessionless:
            self.params["_meta"] = {"progressToken": number}
        self.request = Attempts(session, message, self.tag)
        self.attempts = 0  # finished HTTP requests
        self.history = []
        self.hurried = threading.Event()  # set it to stop waiting retry_s
        self.thread = threading.Thread(target=self.run, args=(entry,), daemon=True)

    @property
    def last_event(self):
        return self.request.last_event

    def note(self, text):
        self.history.append(
            f"{time.strftime('%T', time.gmtime())}.{int(time.time() * 1000) % 1000:03} {text}"
        )

    def describe(self):
        history = (
            self.history
            if len(self.history) < 16
            else [*self.history[:8], "...", *self.history[-8:]]
        )
        return "\n    ".join([f"{self.upstream} {json.dumps(self.params)}", *history])

    def run(self, entry):
        lab = self.session.lab
        while self.response is None and not lab.closing and self.attempts < ATTEMPTS_MAX:
            try:
                self.attempt(entry or random.choice(lab.entries))
            except (OSError, http.client.HTTPException) as error:
                self.note(repr(error))
            self.attempts += 1
            entry = None
            if self.response is None:
                self.hurried.wait(self.retry_s)
                time.sleep(RETRY_MIN_S)

    def attempt(self, node):
        self.note(
            f"node {node.host}: {f'resuming after {self.last_event}' if self.last_event else 'sending'}"
        )
        connection = self.session.connect(node)
        try:
            verb, body, headers = self.request.next()
            self.posts = self.request.posts
            connection.request(verb, self.path if body else "/mcp", body or None, headers)
            response = connection.getresponse()
            if sse.is_stream(response):
                self.read_stream(response)
            else:
                body = response.read()
                self.note(f"{response.status} {body[:300].decode()}")
                if response.status not in RETRY_STATUSES:
                    self.status = response.status
                    self.response = json.loads(body)
        finally:
            connection.close()

    def read_stream(self, response):
        for fields in sse.events(response):
            if fields.get("data"):
                self.receive(json.loads(fields["data"]))
            if self.response is not None:
                return
            if self.resumes:
                self.request.advance(fields.get("id"))
        self.note("the stream ended")

    def receive(self, message):
        if message.get("method") == "notifications/progress":
            if "message" in message["params"]:  # the keepalives of a restarted call have none
                self.progress.add(message["params"]["message"])
        elif message.get("method") == "elicitation/create":
            self.note(f"asked {message['params']['message']} as {message['id']}")
            self.questions.add(message["params"]["message"])
            threading.Thread(target=self.answer, args=(message,), daemon=True).start()
        elif "method" not in message:
            self.note(json.dumps(message)[:400])
            self.response = message

    def answer(self, question):
        self.session.may_answer.wait(SOCKET_TIMEOUT_S)
        self.session.post(
            {
                "id": question["id"],
                "result": {"action": "accept", "content": {"tag": question["params"]["message"]}},
            }
        )

    def wait(self, timeout=WAIT_TIMEOUT_S):
        """Wait for the response and return the outcome."""
        self.thread.join(timeout)
        assert (
            self.response is not None
        ), f"{self.tag} did not end within {timeout} s: {self.describe()}"
        return self.outcome()

    def node(self):
        """Wait for the call to succeed, and return the node whose stdio process ran it."""
        assert self.wait() == OK, self.describe()
        return self.session.lab.node(int(self.text().split()[1]))


class Session(ClientState):
    """A client of a user. With the version SESSIONLESS it has no session, and uses /mcp/NAME."""

    def __init__(self, lab, user, version=SESSION):
        super().__init__(version, lab.key_of(user))
        self.lab = lab
        self.name = f"{user}{next(lab.session_numbers)}"
        self.sessionless = version == SESSIONLESS
        self.may_answer = threading.Event()  # clear it to delay the answers to elicitations
        self.may_answer.set()
        if not self.sessionless:
            response = self.post(self.hello(elicitation={}))
            assert response.status == 200, response.status
            self.join(response.headers)

    def connect(self, node):
        connection = self.lab.connect(self.lab.fabric.address(node.host), PORT, SOCKET_TIMEOUT_S)
        connection.connect()
        return connection

    def post(self, message):
        """Send a message to random nodes until one accepts or rejects it. Returns that response."""
        for _ in range(ATTEMPTS_MAX):
            if self.lab.closing:
                break
            try:
                connection = self.connect(random.choice(self.lab.entries))
                connection.request(
                    "POST", "/mcp", json.dumps({"jsonrpc": "2.0", **message}), self.headers
                )
                response = connection.getresponse()
                response.read()
                connection.close()
                if response.status not in RETRY_STATUSES:
                    return response
            except (OSError, http.client.HTTPException):
                pass
            time.sleep(RETRY_MIN_S)
        return None

    def prepare_call(self, upstream, tool):
        """Return the path and the message of a call, without its arguments."""
        if self.sessionless:
            return f"/mcp/{upstream}", self.prepare("tools/call", name=tool)
        return "/mcp", self.prepare("tools/call", name=f"{upstream}_{tool}")

    def start(self, upstream, tool, **options):
        """Start a Call. The options are those of its constructor and the arguments of the tool."""
        call = Call(self, upstream, tool, **options)
        self.lab.calls.append(call)
        call.thread.start()
        return call


def stdio(state, **settings):
    """Return the configuration entry of a tagged stdio upstream."""
    return {"command": SERVER[0], "args": SERVER[1:], "state": state, **settings}


class TaggedCluster(Lab):
    """Three nodes that can be partitioned, with API keys and the given upstreams."""

    def __init__(self, n_nodes=3, /, **servers):
        # Calls pile up during a fault, beyond the default limit of one user.
        super().__init__(n_nodes, **team.SETTINGS, ERLMCP_PRINCIPAL_CALLS_MAX="256")
        self.servers = servers
        self.entries = self.nodes  # where clients send requests
        self.calls, self.keys = [], {}
        self.session_numbers = itertools.count(1)
        self.closing = False
        self.effects_file = os.path.join(self.directory, "effects", "log")
        os.mkdir(os.path.dirname(self.effects_file))
        with open(self.effects_file, "w", encoding="utf-8"):
            pass
        self.settings["ERLMCP_MCP_SERVERS_FILE"] = os.path.join(self.directory, "servers.json")
        for node in self.nodes:
            node.settings["NODE"] = str(node.host)
        for server in servers.values():
            if "command" in server:
                server.setdefault("env", {}).update(
                    EFFECTS=self.effects_file, NODE="${NODE}", LAB=self.directory
                )

    def close(self):
        self.closing = True
        super().close()

    def write_servers(self):
        path = self.settings["ERLMCP_MCP_SERVERS_FILE"]
        with open(path + ".new", "w", encoding="utf-8") as file:
            json.dump({"mcpServers": self.servers}, file)
        os.rename(path + ".new", path)
        apply_edit(self.nodes, "servers", path)

    def ready(self):
        """Start the nodes and wait until each is ready, which includes having listed the tools."""
        self.write_servers()
        self.start()
        return self

    def key_of(self, user):
        if user not in self.keys:
            self.keys[user] = wait_until(
                lambda: self.nodes[0]
                .run("erlmcp-admin", "key", "create", "--user", user)
                .stdout.strip(),
                WAIT_TIMEOUT_S,
                f"{user} has a key",
            )
        return self.keys[user]

    def effects(self):
        with open(self.effects_file, encoding="utf-8") as file:
            return file.read().split()

    def wait_running(self, call):
        wait_until(lambda: call.tag in self.effects(), WAIT_TIMEOUT_S, f"{call.tag} runs")
        return call

    def open_gate(self, call):
        with open(f"{self.effects_file}-{call.tag}", "w", encoding="utf-8"):
            pass

    def check_nodes(self):
        exited = [node.summary() for node in self.nodes if not node.running()]
        assert not exited, exited

    def check(self):
        """Fail if a node has exited, or if a call has not ended or broke a promise."""
        self.check_nodes()
        found = violations(self.calls, self.effects())
        details = [
            call.describe()
            for call in self.calls
            if any(line.startswith(call.tag + " ") for line in found[:3])
        ]
        assert not found, "\n".join([f"{len(found)} violations: {'; '.join(found[:5])}", *details])
