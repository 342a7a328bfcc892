"""What a node answers to each attempt of a call: "Resent calls" in doc/guides/timeouts-and-retries.md.

Most tests play the load balancer, so that they choose each attempt's node and mark.
"""

import concurrent.futures
import contextlib
import itertools
import json
import pathlib

import pytest

import balancers
import outcomes
import sse
import team
from audit import Audited
from gateway import Gateway
from lab import Log, server_path, wait_until
from mcp import PORT
from mcp_client import SESSIONLESS

UNPRIMED, PRIMED, BATCHING = "2025-06-18", "2025-11-25", "2025-03-26"
VERSIONS = [UNPRIMED, PRIMED, SESSIONLESS]
WARNING = "An earlier attempt of this call may have taken effect"
BAD_KEY = {"Authorization": "Bearer expired"}
RULES = [
    {"groups": ["dev"], "upstreams": ["*"]},
    {"groups": ["readers"], "upstreams": ["*"], "tools": ["log"]},
    {
        "groups": ["docs"],
        "upstreams": ["*"],
        "tools": ["push"],
        "arguments": {"properties": {"repo": {"const": "docs"}}, "required": ["repo"]},
    },
]
NUMBERS = itertools.count()


class Cluster(Audited, Gateway):
    def user(self, version=UNPRIMED, groups="dev"):
        user = team.User(self.nodes[0], f"user{next(NUMBERS)}", groups=groups)
        return user if version == SESSIONLESS else user.initialize(version)

    def write_rules(self, name, rules):
        path = pathlib.Path(self.directory, name)
        path.write_text(json.dumps({"rules": rules}), encoding="utf-8")
        return str(path)


@contextlib.contextmanager
def serve(n_nodes, **settings):
    git = {
        "command": "python3",
        "args": [server_path("repository_server.py"), "${LAB}/runs"],
        "state": "user",
        "prefix": "",
    }
    with Cluster(n_nodes, git=git) as lab, concurrent.futures.ThreadPoolExecutor() as lab.pool:
        lab.settings.update(
            team.SETTINGS,
            **settings,
            ERLMCP_MCP_RULES_FILE=lab.write_rules("rules.json", RULES),
        )
        yield lab.enable_audit().serve("git")


@pytest.fixture(scope="module")
def site():
    with serve(3, ERLMCP_PRINCIPAL_CALLS_MAX="1") as lab:
        yield lab


class Call:
    """A tool call with an Idempotency-Key."""

    def __init__(self, user, tool="push", **arguments):
        self.user, self.lab = user, user.node.lab
        self.repo = f"repo{next(NUMBERS)}"
        self.gate = pathlib.Path(self.lab.directory, f"runs.{self.repo}")
        self.message = user.prepare(
            "tools/call", name=tool, arguments={"repo": self.repo, **arguments}
        )
        self.headers = {"Idempotency-Key": self.repo} | user.headers_for(self.message)
        self.response = None

    def runs(self):
        return len(Log(f"{self.lab.directory}/runs").grep(f"^{self.repo} "))

    def post(self, mark, headers=None, body=None, path="/mcp"):
        marked = {"Erlmcp-Attempt": mark} if mark else {}
        return self.user.send(
            "POST", body or self.message, path, self.headers | marked | (headers or {})
        )

    def read(self, response):
        self.response = response
        return outcomes.Reply.from_http(response.status, response.read(), self.message["id"])

    def send(self, mark, headers=None, **options):
        return self.read(self.post(mark, headers, **options))

    def run(self):
        assert self.send("first").ok
        return self

    @contextlib.contextmanager
    def held(self):
        """Keep the first attempt running, and yield the future of its HTTP response."""
        self.gate.touch()
        try:
            response = self.lab.pool.submit(self.post, "first")
            wait_until(self.runs, 60, "the call runs")
            yield response
        finally:
            self.gate.unlink()

    def assert_unknown(self, reply, cause, status=200):
        outcomes.check(reply, self.runs())
        assert reply.status == status, reply
        assert reply.text.startswith("Outcome unknown: "), reply
        assert cause in reply.text
        if status != 200:
            assert self.response.getheader("Erlmcp-Effect") == "unknown"

    def record(self):
        return self.lab.wait_record(request_id=self.response.getheader("X-Request-Id"))


def credential_for(user, groups):
    return {"Authorization": "Bearer " + team.create_key(user.node, user.name, groups=groups)}


def delete_session(user):
    assert user.send("DELETE").status == 200


def block(user):
    user.node.admin("user", "block", user.name)


def first_event_id(response):
    return next(sse.ids(response))


@pytest.mark.parametrize("version", VERSIONS)
def test_resend_joins_before_limits(site, version):
    """a resend gets its result although its user is at a limit, but no mark starts a new call"""
    user = site.user(version)
    finished, new = Call(user).run(), Call(user)
    with Call(user).held():
        for mark in "again", None:
            assert finished.send(mark).text == f"done: {finished.repo}"
        new.assert_unknown(new.send("again"), "principal_calls_max")
        assert new.record()["outcome"] == "unknown"
        for mark in "first", None:
            reply = new.send(mark)
            outcomes.check(reply, new.runs(), outcomes.DENIED if mark else outcomes.UNMARKED)
            assert reply.status == 429
            assert (WARNING in reply.text) == (mark is None)
            assert ("did not run" in reply.text) == (mark == "first")
        assert Call(user, "log").send("again").status == 429
    assert finished.runs() == 1
    assert new.runs() == 0


def test_resend_does_not_count_against_itself(site):
    """every node joins a resend to its running first attempt, which fills the limit"""
    call, resends = Call(site.user(PRIMED)), []
    with call.held():
        for call.user.node in site.nodes:
            resends.append(call.post("again"))
    for response in resends:
        assert call.read(response).ok
    assert call.runs() == 1


def test_rate_limit():
    """resends get their result at the rate limit, also in a batch, whose other messages stay limited"""
    with serve(1, ERLMCP_PRINCIPAL_RATE_MAX="1", ERLMCP_PRINCIPAL_BURST_MAX="2") as lab:
        call = Call(lab.user(BATCHING)).run()
        for _ in range(10):
            assert call.send("again").ok

        def is_limited():
            new = Call(call.user)
            replies = {
                message["id"]: outcomes.Reply.from_message(message)
                for message in json.load(call.post("again", body=[call.message, new.message]))
            }
            assert replies[call.message["id"]].ok
            return "principal_rate_max" in replies[new.message["id"]].text and new.runs() == 0

        wait_until(is_limited, 60, "the new call is limited")
        assert call.runs() == 1


@pytest.mark.parametrize("version", VERSIONS)
def test_lost_credential(site, version):
    """only a marked resend of a tool call loses its 401"""
    call = Call(site.user(version)).run()
    for mark in "again", "node2":
        call.assert_unknown(call.send(mark, BAD_KEY), "Authentication failed")
    assert call.record()["outcome"] == "unknown"
    assert call.record()["rejected"] == "unauthenticated"
    result = sse.last_message(call.post("again", BAD_KEY))["result"]
    assert ("resultType" in result) == (version == SESSIONLESS)
    for mark in "first", "unknown", None:
        reply = call.send(mark, BAD_KEY)
        assert reply.status == 401
        assert "invalid_token" in call.response.getheader("WWW-Authenticate")
        assert (WARNING in reply.text) == (mark != "first")
    assert call.send("again", {"Origin": "https://evil.example"}).status == 403
    for method in "initialize", "tools/list":
        reply = call.send("again", BAD_KEY, body=call.user.message(method))
        assert reply.status == 401
        assert not reply.admits()


def test_rejection_reveals_nothing(site):
    """a caller who may not use a tool learns neither whether it exists nor whether it is read-only"""
    user = site.user(groups="docs")
    for headers, mark in itertools.product([BAD_KEY, {}], ["again", "first", None]):
        replies = [Call(user, tool).send(mark, headers) for tool in ("log", "build", "missing")]
        assert (
            len({(reply.status, reply.text.split(" (request ID")[0]) for reply in replies}) == 1
        ), replies


def test_large_body_is_not_read_without_a_credential(site):
    """the rejection of a large resend does not wait for its body, and is not one that clients retry"""
    call = Call(site.user())
    connection = site.connect(site.fabric.address(site.nodes[0].host), PORT)
    connection.request(
        "POST",
        "/mcp",
        None,
        call.user.headers | BAD_KEY | {"Erlmcp-Attempt": "again", "Content-Length": 65537},
    )
    call.assert_unknown(call.read(connection.getresponse()), "Authentication failed", 409)


def test_resend_is_not_decoded_without_a_credential(site):
    """its rejection has the right ID and form, even if the decoder would refuse the rest"""
    call = Call(site.user())
    call.message["params"]["ref"] = json.loads("[" * 100 + "]" * 100)
    assert call.send("again").status == 400
    call.assert_unknown(call.send("again", BAD_KEY), "Authentication failed")
    call.message["params"]["task"] = {}
    reply = json.load(call.post("again", BAD_KEY))
    assert reply["id"] == call.message["id"]
    assert reply["error"]["message"].startswith("Outcome unknown: ")


def test_enclosed_calls(site):
    """a batch or an HTTP+SSE message cannot carry a result, so its resend gets 409"""
    call = Call(site.user(BATCHING)).run()
    call.assert_unknown(
        call.send("again", BAD_KEY, body=[call.message]), "Authentication failed", 409
    )
    assert call.send("again", BAD_KEY, body=[call.user.message("ping")]).status == 401
    with team.User(call.user.node, call.user.name, call.user.key).send(
        "GET", path="/sse"
    ) as stream:
        path, _ = sse.endpoint(stream)
        call.assert_unknown(call.send("again", BAD_KEY, path=path), "Authentication failed", 409)
        assert call.post("again", credential_for(call.user, "readers"), path=path).status == 202
        reply = next(message for message in sse.messages(stream) if "id" in message)
        call.assert_unknown(outcomes.Reply.from_message(reply, call.message["id"]), "Unknown tool")


@pytest.mark.parametrize("version", VERSIONS)
@pytest.mark.parametrize(
    "groups, cause", [("readers", "Unknown tool"), ("docs", "Access denied for these arguments")]
)
def test_lost_access(site, version, groups, cause):
    """a caller who has lost access gets no result, and a warning only if the call may have run"""
    call = Call(site.user(version)).run()
    narrow, new = credential_for(call.user, groups), Call(call.user)
    call.assert_unknown(call.send("again", narrow), cause)
    assert call.record()["outcome"] == "unknown"
    assert WARNING in call.send(None, narrow).text
    assert WARNING in call.record()["reason"]
    for mark in "first", None:
        reply = new.send(mark, narrow)
        outcomes.check(reply, new.runs(), outcomes.DENIED)
        assert reply.text.startswith(cause)
        assert new.record()["outcome"] == "forbidden"


def test_mark_hides_no_denial(site):
    """an operator finds a denied resend among both the denials and the unknown outcomes"""
    call = Call(site.user(groups="readers"))
    call.assert_unknown(call.send("again"), "Unknown tool")
    request_id = call.record()["request_id"]
    for outcome, is_listed in ("forbidden", True), ("unknown", True), ("limited", False):
        assert (
            request_id in str(site.calls("--user", call.user.name, "--outcome", outcome))
        ) == is_listed


def test_recent_change_of_rules():
    """without a mark, a denial warns while an attempt that the old rules admitted could still start"""
    with serve(1) as lab:
        call = Call(lab.user())
        lab.nodes[0].admin("apply", "--force", "--rules", lab.write_rules("new.json", RULES[1:]))
        assert WARNING in call.send(None).text
        outcomes.check(call.send("first"), call.runs(), outcomes.DENIED)


def test_outage_behind_haproxy():
    """without a quorum, a new call did not run, and a resend is unknown, also in the audit log"""
    with serve(3) as lab, balancers.balanced(lab):
        call = Call(lab.user())
        call.user.open_connection = lambda: lab.connect("127.0.0.1", balancers.BALANCER_PORT)
        for node in lab.nodes[1:]:
            node.kill9()
        wait_until(lambda: "did not run" in call.send("first").text, 60, "the call is denied")
        assert call.response.getheader("Erlmcp-Effect") == "none"
        assert call.record()["outcome"] == "unavailable"
        wait_until(lambda: "fenced" in call.send("again").text, 60, "the node rejects a resend")
        assert call.record()["outcome"] == "unknown"
        assert call.send("again").text.startswith("Outcome unknown: ")
        assert call.runs() == 0


def test_resend_after_broken_stream(site):
    """a sessionless call that a broken stream has canceled is not reported as merely canceled"""
    call = Call(site.user(SESSIONLESS))
    with call.held() as pending:
        stream = pending.result()  # a silent call becomes a stream after 15 seconds
        stream.close()
        site.wait_record(request_id=stream.getheader("X-Request-Id"), outcome="canceled")
        call.assert_unknown(call.send("again"), "cancelled")


def test_deleted_session(site):
    """only a marked resend of a mutating call loses its 404"""
    call = Call(site.user()).run()
    delete_session(call.user)
    call.assert_unknown(call.send("again"), "Session not found")
    unmarked = call.send(None)
    assert unmarked.status == 404
    assert WARNING in unmarked.text
    for tool, mark in ("push", "first"), ("push", None), ("log", "again"):
        reply = Call(call.user, tool).send(mark)
        assert reply.status == 404
        assert not reply.admits()


@pytest.mark.parametrize("version", [UNPRIMED, PRIMED])
@pytest.mark.parametrize(
    "end, cause, status", [(delete_session, "Session not found", 404), (block, "blocked", 403)]
)
def test_ending_during_call(site, version, end, cause, status):
    """a call that loses its session or user ends with a response that has its ID, and so does the next"""
    call = Call(site.user(version))
    with call.held() as response:
        end(call.user)
        call.assert_unknown(call.read(response.result()), cause)
        if end is delete_session:
            assert call.record()["outcome"] == "unknown"
    following = Call(call.user)
    response = following.post("first")
    assert response.status == status
    assert json.load(response)["id"] == following.message["id"]


@pytest.mark.parametrize("end", [delete_session, block])
def test_ending_during_read_only_stream(site, end):
    """the stream of a read-only call ends with a plain error"""
    call = Call(site.user(PRIMED), "log")
    with call.held() as pending:
        response = pending.result()
        end(call.user)
        reply = call.read(response)
    assert reply.status == 200
    assert reply.id == "own"
    assert not reply.ok
    assert not reply.admits()


@pytest.mark.parametrize("end, cause", [(delete_session, "Session not found"), (block, "blocked")])
def test_resumption_after_ending(site, end, cause):
    """a node that has never seen a call can still end its resumption with a response"""
    call = Call(site.user(PRIMED))
    with call.held() as response:
        resumption = {"Last-Event-ID": first_event_id(response.result())}
        end(call.user)
    call.user.node = site.nodes[1]
    assert call.user.send("GET", headers=resumption | BAD_KEY).status == 401
    call.assert_unknown(call.read(call.user.send("GET", headers=resumption)), cause)


def test_resumption_without_journal(site):
    """that includes a call whose journal is gone, but not one whose client has its response"""
    call = Call(site.user(PRIMED))
    first, *_, last = sse.ids(call.post("first"))
    without_journal = site.user(PRIMED)
    call.assert_unknown(call.read(without_journal.resume(first)), "no longer stored")
    assert without_journal.resume(last).status == 405
