"""The policy hook, with a scripted engine: doc/guides/policy-hook.md."""

import concurrent.futures
import http.server
import json
import pathlib
import threading

import pytest

import large_arguments
import sse
import team
from audit import Audited
from diagnostics import alarms
from gateway import REJECTED, Gateway
from http_upstream import Handler, HttpUpstream
from lab import Log, server_path, wait_until
from mcp_client import SESSIONLESS

DENIED, BLOCKED = "Denied by policy", "The call ran, but its result was blocked by policy"
PERMIT = b'{"decision": true}'
FAILURES = {
    "status": (500, PERMIT),
    "empty": (200, b""),
    "quoted": (200, b'{"decision": "true"}'),
    "redirect": (307, PERMIT),
    "twice": (200, b'{"decision": false, "decision": true}'),
    "large": (200, PERMIT + b" " * 70000),
}


class Engine(http.server.BaseHTTPRequestHandler):
    """Denies requests that contain one of server.denied, and holds those that contain all of server.held."""

    def do_POST(self):
        text = self.rfile.read(int(self.headers["Content-Length"])).decode()
        self.server.requests.append({**json.loads(text), "id": self.headers["X-Request-ID"]})
        if self.server.held and all(word in text for word in self.server.held):
            self.rfile.read(1)  # until the node gives up
            return
        permitted = self.headers["Authorization"] == "Bearer engine-token" and not any(
            word in text for word in self.server.denied
        )
        body = json.dumps(
            {"decision": permitted, "context": {"reason": "rule 7 " + "é" * 600 * ("long" in text)}}
        ).encode()
        status, body = FAILURES.get(
            json.loads(text)["resource"]["properties"]["arguments"].get("repo"), (200, body)
        )
        self.wfile.write(
            b"HTTP/1.0 %d X\r\nContent-Length: %d\r\n\r\n%s" % (status, len(body), body)
        )


class Cluster(Audited, Gateway):
    def runs(self, repo):
        """Return the PID of the node for each execution."""
        return [int(line.split()[1]) for line in Log(f"{self.directory}/runs").grep(f"^{repo} ")]

    def asked(self, repo):
        return [
            request["action"]["name"]
            for request in self.engine.requests
            if request["resource"]["properties"]["arguments"].get("repo") == repo
        ]

    def user(self, node=0, version="2025-11-25"):
        user = team.User(self.nodes[node], "alice", self.key)
        return user if version == SESSIONLESS else user.initialize(version)

    def write_servers(self, path, policy):
        git = {
            "command": "python3",
            "args": [server_path("repository_server.py"), "${LAB}/runs"],
            "state": "user",
            "policy": policy,
        }
        renamed = {
            "upstreams": {"git": {"tools": ["push"], "overrides": {"push": {"name": "publish"}}}}
        }
        pathlib.Path(path).write_text(
            json.dumps({"mcpServers": {"git": git}, "toolSets": {"set": renamed}}), encoding="utf-8"
        )


@pytest.fixture(scope="module")
def site():
    with Cluster(3) as lab, http.server.ThreadingHTTPServer(("127.0.0.1", 0), Engine) as lab.engine:
        lab.engine.requests, lab.engine.held, lab.engine.denied = [], [], ["prod", "CONFIDENTIAL"]
        threading.Thread(target=lab.engine.serve_forever, daemon=True).start()
        lab.settings.update(team.SETTINGS, ENGINE_TOKEN="engine-token")
        lab.write_servers(
            lab.file,
            {
                "url": f"http://127.0.0.1:{lab.engine.server_port}/",
                "results": True,
                "headers": {"Authorization": "Bearer ${ENGINE_TOKEN}"},
            },
        )
        lab.enable_audit().serve("git")
        lab.key = team.create_key(lab.nodes[0], "alice", groups="dev")
        yield lab
        lab.engine.shutdown()


def check_decisions(send):
    """send(repo) makes a request, and returns its response."""
    for repo, expected in (
        ("open", "done: "),
        ("prod", DENIED),
        ("secret", BLOCKED),
        ("secret-error", BLOCKED),
    ):
        text = json.dumps(send(repo))
        assert (
            expected in text
            and "CONFIDENTIAL" not in text
            and ("rule 7" in text) == (repo != "open")
        ), text


def push(user, repo, name="git_push", **arguments):
    return user.message("tools/call", name=name, arguments={"repo": repo, **arguments})


def test_large_documents_reach_the_engine(site):
    """the engine decides on the whole of a table or page of 80 kB"""
    user = site.user()
    for name, items in large_arguments.DOCUMENTS.items():
        assert "done: " in user.call("git_push", repo=name, items=items)
        assert site.engine.requests[-1]["resource"]["properties"]["arguments"]["items"] == items


@pytest.mark.parametrize(
    "version", ["2024-11-05", "2025-03-26", "2025-06-18", "2025-11-25", SESSIONLESS]
)
def test_every_version_and_node(site, version):
    """tools, prompts and resources are permitted, denied and blocked through every node"""
    for user in (site.user(node, version) for node in range(3)):
        for method, name in (
            ("tools/call", "git_push"),
            ("tools/call", "git_log"),
            ("prompts/get", "git_review"),
        ):
            check_decisions(lambda repo: user.request(method, name=name, arguments={"repo": repo}))
            assert site.engine.requests[-1]["subject"] == {
                "type": "user",
                "id": "alice",
                "properties": {"groups": ["dev"]},
            }
        for prefix in "", "erlmcp://git/":
            check_decisions(
                lambda repo: user.request("resources/read", uri=f"{prefix}git://{repo}")
            )
            assert site.engine.requests[-1]["resource"]["id"] == "git://secret-error"
    assert site.runs("open") and not site.runs("prod")
    site.wait_record(
        outcome="forbidden",
        user="alice",
        tool="push",
        reason=f"{DENIED}: rule 7 . The call did not run",
    )
    site.wait_record(outcome="tool_error", tool="push", reason=f"{BLOCKED}: rule 7 ")
    assert "CONFIDENTIAL" not in json.dumps(site.records())


def test_batches_tasks_and_legacy_transport(site):
    """batches, tasks and HTTP+SSE are covered, and no blocked result reaches a disk"""
    user = site.user(1, "2025-03-26")
    check_decisions(
        lambda repo: user.send("POST", [user.message("ping"), push(user, repo)]).read().decode()
    )
    user = site.user(2)
    check_decisions(
        lambda repo: user.request(
            "tasks/result",
            taskId=user.request("tools/call", name="git_build", arguments={"repo": repo}, task={})[
                "result"
            ]["task"]["taskId"],
        )
    )
    user = site.user(0, SESSIONLESS)
    with user.send("GET", path="/sse") as stream:
        path, _ = sse.endpoint(stream)

        def exchange(message):
            assert user.send("POST", message, path).status == 202
            return next(reply for reply in sse.messages(stream) if "id" in reply)

        exchange(user.hello("2024-11-05"))
        check_decisions(lambda repo: exchange(push(user, repo)))
    stored = b"".join(
        path.read_bytes() for path in pathlib.Path(site.directory).rglob("*") if path.is_file()
    )
    assert b"done: open" in stored and b"CONFIDENTIAL" not in stored


def test_other_names(site):
    """the engine sees the upstream's own names, and other spellings are rejected"""
    for path, name in ("/mcp/set", "publish"), ("/mcp/git", "push"):
        user = site.user(0, SESSIONLESS)
        hello = user.send("POST", user.hello(), path)
        user.headers["Mcp-Session-Id"] = hello.getheader("Mcp-Session-Id")
        check_decisions(
            lambda repo: sse.last_message(user.send("POST", push(user, repo, name), path))
        )
        assert site.engine.requests[-1]["resource"]["id"] == "push"
        assert b"Unknown tool" in user.send("POST", push(user, "open", "Push"), path).read()
    assert DENIED.encode() in user.send("POST", user.message("git/erase", repo="prod"), path).read()
    user, before = site.user(), len(site.engine.requests)
    for method, name in ("tools/call", "git_push"), ("prompts/get", "git_review"):
        for arguments in {"repo": "open", "Repo": "x"}, {"Repo": "x"}, {"repo": "x\0"}:
            assert DENIED in json.dumps(user.request(method, name=name, arguments=arguments))
    assert len(site.engine.requests) == before
    assert "éé. The call did not run (request ID" in user.call("git_push", repo="prod-long")


@pytest.mark.parametrize("repo, evaluations", [("prod", 1), ("secret", 2)])
def test_request_id_and_form_of_denials(site, repo, evaluations):
    """the engine and the model get the call's request ID, and only a tool call gets a tool error"""
    for user in map(site.user, range(3)):
        response = user.send("POST", push(user, repo))
        request_id = response.getheader("X-Request-Id")
        result = sse.last_message(response)["result"]
        assert result["isError"]
        assert request_id in result["content"][0]["text"]
        assert [request["id"] for request in site.engine.requests].count(request_id) == evaluations
        assert user.request("resources/read", uri=f"git://{repo}")["error"]["code"] == -32000


def test_changed_policy_and_access_rules(site):
    """a new policy restarts the upstream, and is not asked about lists or calls that the rules reject"""
    with Cluster(1) as lab:
        lab.settings.update(team.SETTINGS)
        policy = {"url": f"http://127.0.0.1:{site.engine.server_port}/"}
        lab.write_servers(lab.file, policy)
        node = lab.with_secrets_key().serve("git").nodes[0]
        user = team.User(node, "alice").initialize()
        assert DENIED in user.call("git_log", repo="no-token")

        before = len(site.engine.requests)
        assert "git_log" in str(user.request("tools/list"))
        servers, rules = lab.file + ".new", pathlib.Path(lab.directory, "only-log.json")
        lab.write_servers(servers, {**policy, "headers": {"Authorization": "Bearer engine-token"}})
        rule = {"users": ["alice"], "upstreams": ["git"], "tools": ["log"]}
        rules.write_text(json.dumps({"rules": [rule]}))
        report = node.admin("apply", "--servers", servers, "--rules", str(rules)).output
        assert "server git: restarts" in report
        assert "error" in user.request("tools/call", name="git_push", arguments={"repo": "open"})
        assert site.engine.requests[before:] == []
        allowed = user.request("tools/call", name="git_log", arguments={"repo": "secret"})
        assert "CONFIDENTIAL" in str(allowed)  # the policy has no "results"


def test_tool_of_one_user(site):
    """spellings are checked against the user's own definition, which only the entry node reads"""
    site.user().call("git_push", repo="enable")
    for user in map(site.user, range(3)):
        wait_until(
            lambda: "git_own" in json.dumps(user.request("tools/list")), 30, "the tool is listed"
        )
        assert user.call("git_own", repo="open") == "done: open"
        assert DENIED in json.dumps(
            user.request("tools/call", name="git_own", arguments={"Repo": "x"})
        )


def test_blocked_errors_stay_out_of_diagnostics(site):
    """the status of a failing upstream does not quote errors that the policy may block"""
    for user in site.user(), team.User(site.nodes[0], "bob"), team.User(site.nodes[0], "carol"):
        for _ in range(10):
            assert BLOCKED in user.call("git_push", repo="secret-error")

    def statuses():
        return json.dumps([node.status() for node in site.nodes])

    wait_until(lambda: "error -32603" in statuses(), 30, "the failures are reported")
    assert "CONFIDENTIAL" not in statuses()


def test_failures_deny(site):
    """anything but a permit in time denies, and raises the alarm"""
    user = site.user()
    assert not any("policy_hook" in alarms(node) for node in site.nodes)
    site.engine.held = ["silent"]
    for repo in *FAILURES, "silent":
        assert f"{DENIED}: the policy engine returned no decision" in user.call(
            "git_push", repo=repo
        ) and not site.runs(repo)
    wait_until(
        lambda: any(
            "HTTP status 500" in alarms(node).get("policy_hook", "") for node in site.nodes
        ),
        30,
        "the alarm is raised",
    )


@pytest.mark.parametrize("action", ["tools/call", "tools/call:result"])
def test_cancellation_during_evaluation(site, action):
    """a call can be canceled while the engine decides"""
    user, repo = site.user(), f"canceled{len(action)}"
    site.engine.held = [repo, action]
    message = push(user, repo)
    with concurrent.futures.ThreadPoolExecutor() as pool:
        response = pool.submit(lambda: user.send("POST", message).read())
        wait_until(lambda: action in site.asked(repo), 30, "the engine is asked")
        user.send(
            "POST",
            {
                "jsonrpc": "2.0",
                "method": "notifications/cancelled",
                "params": {"requestId": message["id"]},
            },
        )
        assert b"done" not in response.result()
    site.wait_record(outcome="canceled", arguments={"repo": repo})
    assert user.call("git_push", repo="open") == "done: open" and len(
        site.runs(repo)
    ) == action.endswith("result")


def test_invalid_configuration(site):
    """apply rejects an invalid policy with the fix"""
    url = {"url": "http://127.0.0.1:1/"}
    for policy, fix in [
        (url["url"], "must be an object"),
        ({"url": "opa:8181"}, "must begin with http"),
        ({**url, "result": True}, "correct or remove result"),
        ({**url, "results": "true"}, "without quotes"),
        ({**url, "timeout": 5000}, "number of seconds"),
        ({**url, "headers": {"A": "${user:name}"}}, "subject"),
    ]:
        site.write_servers(site.file + ".bad", policy)
        done = site.nodes[0].run(
            "erlmcp-admin", "apply", "--force", "--servers", site.file + ".bad"
        )
        assert done.returncode == REJECTED and fix in done.stdout + done.stderr, done


def test_call_that_ran_is_never_denied(site):
    """retries and failovers do not ask again, even if the policy has changed"""
    user = site.user()

    def resend(node, message):
        user.node = node
        return user.send("POST", message, headers={"Idempotency-Key": str(message["id"])})

    finished, lost = push(user, "finished"), push(user, "lost")
    for node in site.nodes:
        assert b"done: finished" in resend(node, finished).read()
        site.engine.denied.append("finished")
    assert site.asked("finished") == ["tools/call", "tools/call:result"]
    assert DENIED in user.call("git_push", repo="finished")
    owner = next(node for node in site.nodes if node.process.pid == site.runs("finished")[0])
    first, second = site.others(owner)
    site.engine.held = ["lost", ":result"]
    with concurrent.futures.ThreadPoolExecutor() as pool:
        response = pool.submit(lambda: resend(first, lost).read())
        wait_until(lambda: len(site.asked("lost")) == 2, 30, "the result is held back")
        site.engine.denied.append("lost")
        owner.kill9()
        assert b"done" not in response.result() and DENIED.encode() not in response.result()
    wait_until(
        lambda: b"Outcome unknown" in resend(second, lost).read(), 60, "the retry gets the outcome"
    )
    assert len(site.asked("lost")) == 2 and len(site.runs("lost")) == 1
    owner.start()
    site.wait_serving()


class TwoRoundHandler(Handler):
    """A 2026-07-28 server that starts each call, asks for another round, and rejects that with HTTP 429."""

    def do_POST(self):
        message = json.loads(self.rfile.read(int(self.headers["Content-Length"])))
        if message["method"] == "server/discover":
            self.answer(
                message, {"supportedVersions": [SESSIONLESS], "capabilities": {"tools": {}}}
            )
        elif message["method"] == "tools/list":
            self.answer(message, {"tools": [{"name": "push", "inputSchema": {"type": "object"}}]})
        elif message["method"] != "tools/call":
            self.respond(
                400,
                {
                    "jsonrpc": "2.0",
                    "id": message.get("id"),
                    "error": {"code": -32601, "message": "unknown method"},
                },
            )
        elif (
            "requestState" in message["params"] or message["params"]["arguments"]["repo"] == "busy"
        ):
            self.respond(429)
        else:
            self.server.starts += 1
            self.answer(message, {"resultType": "input_required", "requestState": "started"})


def test_rejected_input_round(site):
    """a call has begun even if its second round is rejected, so it cannot be routed and evaluated again"""
    with HttpUpstream() as web:
        web.RequestHandlerClass, web.starts = TwoRoundHandler, 0
        servers = json.loads(pathlib.Path(site.file).read_text(encoding="utf-8"))
        servers["mcpServers"]["web"] = {
            "url": web.url,
            "policy": servers["mcpServers"]["git"]["policy"],
        }
        pathlib.Path(site.file + ".web").write_text(json.dumps(servers), encoding="utf-8")
        done = site.nodes[0].run("erlmcp-admin", "apply", "--servers", site.file + ".web")
        assert done.returncode == 0, done
        user = site.user()
        rejected = user.call("web_push", repo="busy")
        assert "429" in rejected and "Outcome unknown" not in rejected
        assert "Outcome unknown" in user.call("web_push", repo="rounds")
        assert web.starts == 1 and site.asked("rounds") == ["tools/call"]


def test_masked_secrets_stay_with_their_recipient():
    """show masks the engine's headers, and no sequence of edits sends a masked value to another engine"""
    with HttpUpstream() as web, Gateway(web={"url": web.url}).with_secrets_key().serve(
        "web"
    ) as lab:

        def apply(document):
            pathlib.Path(lab.file + ".new").write_text(json.dumps(document), encoding="utf-8")
            done = lab.nodes[0].run("erlmcp-admin", "apply", "--servers", lab.file + ".new")
            assert "hunter" not in done.stdout + done.stderr
            return (
                "applied" if done.returncode == 0 else " ".join((done.stdout + done.stderr).split())
            )

        def edit(**policy):
            shown = json.loads(lab.nodes[0].run("erlmcp-admin", "show", "--servers").stdout)
            assert "hunter" not in str(shown)
            shown["mcpServers"]["web"]["policy"] = policy
            return apply(shown)

        engine, other, kept = (
            "http://127.0.0.1:9/engine",
            "http://127.0.0.1:9/other",
            {"X-A": "<masked>"},
        )
        entry = {
            "url": web.url,
            "headers": {"X-B": "${input:key}"},
            "policy": {"url": engine, "headers": {"X-A": "hunter-engine"}},
        }
        assert (
            apply(
                {
                    "inputs": [{"id": "key", "default": "hunter-upstream"}],
                    "mcpServers": {"web": entry},
                }
            )
            == "applied"
        )
        assert edit(url=engine, headers=kept, timeout=2) == "applied"
        assert "cannot keep masked" in edit(url=other, headers=kept)
        assert "cannot keep masked" in edit(url=other + "/${input:key}")
        assert edit(url=other) == "applied"
        assert "cannot keep masked" in edit(url=other, headers={"X-A": "${input:key}"})


def test_late_outcomes(site):
    """an owner that rejoins logs no error that the policy has not seen, and sends no call that was still waiting"""
    script = f'while [ -e "$0/slow" ]; do sleep 0.1; done; exec python3 "{server_path("repository_server.py")}" "$0/runs"'
    policy = {
        "url": f"http://127.0.0.1:{site.engine.server_port}/",
        "results": True,
        "headers": {"Authorization": "Bearer engine-token"},
    }
    with Cluster(
        3, git={"command": "sh", "args": ["-c", script, "${LAB}"], "policy": policy}
    ) as lab:
        lab.settings.update(team.SETTINGS, ERLMCP_MCP_PARTITION_GRACE="1")
        owner, other, _ = lab.enable_audit().serve("git").nodes
        lab.key = team.create_key(owner, "alice")
        slow, gate = (pathlib.Path(lab.directory, name) for name in ("slow", "runs.secret-error"))
        sent, waiting = lab.user(), team.User(owner, "alice", lab.key).initialize(
            experimental={"suits no spare": {}}
        )
        gate.touch()
        requests = {sent: push(sent, "secret-error"), waiting: push(waiting, "unsent")}
        streams = {sent: sent.send("POST", requests[sent])}
        wait_until(lambda: lab.runs("secret-error"), 60, "the first call runs")
        slow.touch()
        streams[waiting] = waiting.send("POST", requests[waiting])
        wait_until(lambda: site.asked("unsent"), 60, "the second call is dispatched")

        owner.pause()
        lab.wait_failover(owner)
        for user, request in requests.items():
            user.node = other
            assert "Outcome unknown" in str(sse.last_message(user.send("POST", request)))
        owner.cont()
        lab.wait_record(
            request_id=streams[waiting].getheader("X-Request-Id"),
            node=owner.name,
            reason="the node stopped or lost its quorum during the call",
        )
        slow.unlink()
        gate.unlink()
        lab.wait_record(request_id=streams[sent].getheader("X-Request-Id"), outcome="error")
        assert "CONFIDENTIAL" not in json.dumps(lab.records())
        assert not lab.runs("unsent")


@pytest.mark.parametrize("logs_arguments", [True, False])
def test_rejected_arguments_in_the_audit_log(site, logs_arguments):
    """the reason for a rejection quotes arguments and URIs only with audit_log_arguments"""
    with Cluster(1).enable_audit() as lab:
        lab.settings.update(team.SETTINGS)
        lab.settings["ERLMCP_AUDIT_LOG_ARGUMENTS"] = str(logs_arguments).lower()
        engine = f"http://127.0.0.1:{site.engine.server_port}/"
        lab.write_servers(
            lab.file, {"url": engine, "headers": {"Authorization": "Bearer engine-token"}}
        )
        user = team.User(lab.serve("git").nodes[0], "alice").initialize()
        for method, params in (
            ("tools/call", {"name": "git_push", "arguments": {"a-salary": 1, "A-salary": 2}}),
            ("prompts/get", {"name": "git_review", "arguments": {"repo": "invalid-salary"}}),
            ("resources/read", {"uri": "git://invalid-salary"}),
        ):
            assert "salary" in str(user.request(method, **params))
            assert ("salary" in lab.wait_record(method=method)["reason"]) == logs_arguments
        assert "salary" not in lab.log.text()
