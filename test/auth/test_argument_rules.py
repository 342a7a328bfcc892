"""Rules on arguments: doc/guides/argument-rules.md."""

import json
import pathlib
import re

import pytest

import guides
import sse
import large_arguments
import team
from audit import Audited
from catalog import upstream
from evasions import ESCAPING_PATHS, PLAIN_PATHS
from gateway import ERLMCP, NO_REVISION, REJECTED, Gateway
from http_upstream import Handler, HttpUpstream
from lab import wait_until
from mcp import CLIENTS, NODE, Client
from mcp_client import SESSIONLESS, sessionless_meta

FILESYSTEM = f"{CLIENTS}/node_modules/@modelcontextprotocol/server-filesystem/dist/index.js"
TASKS = {
    "io.modelcontextprotocol/clientCapabilities": {
        "extensions": {"io.modelcontextprotocol/tasks": {}}
    }
}
TAKES_REPO = {"type": "object", "properties": {"repo": {}}}
JOB = {
    "description": "Waits for a file.",
    "inputSchema": TAKES_REPO,
    "execution": {"taskSupport": "optional"},
    "command": [
        "sh",
        "-c",
        "echo '{\"progress\": 1}' >&2; until [ -e go ]; do sleep 0.05; done; echo payload",
    ],
}
GUIDE = "guides/argument-rules.md"
DENIED = "Access denied for these arguments: "
DOCS, PROD = {"repo": "docs"}, {"repo": "prod"}
FREE = {"users": ["bob"], "upstreams": ["*"], "tools": ["push", "job", "peek"]}


def confined(**properties):
    return {**FREE, "arguments": {"properties": properties, "required": list(properties)}}


ONLY_DOCS = confined(repo={"const": "docs"})


class Cluster(Audited, Gateway):
    def write(self, name, **document):
        path = pathlib.Path(self.directory, name)
        path.write_text(json.dumps(document), encoding="utf-8")
        return str(path)

    def apply(self, *rules, option="--force"):
        return self.nodes[0].run(
            "erlmcp-admin", "apply", option, "--rules", self.write("new.json", rules=rules)
        )

    def enforce(self, *rules):
        done = self.apply(*rules)
        assert done.returncode == 0, done

    def preview(self, *rules):
        done = self.apply(*rules, option="--dry-run")
        return done.stdout + done.stderr


@pytest.fixture(name="lab")
def serve_one_node():
    push = {"name": "push", "inputSchema": TAKES_REPO}
    with Cluster(git=upstream("git", [push, "log"], {"state": "cluster"})).enable_audit() as lab:
        tools = {"job": JOB, "peek": {**JOB, "annotations": {"readOnlyHint": True}}}
        lab.settings.update(
            team.SETTINGS, ERLMCP_MCP_TOOLS_FILE=lab.write("tools.json", tools=tools)
        )
        lab.serve("git").enforce(ONLY_DOCS)
        yield lab


def text_of(response):
    return (
        response["error"]["message"]
        if "error" in response
        else response["result"]["content"][0]["text"]
    )


def check_confined(call):
    assert json.loads(call(DOCS))["tool"] == "push"
    assert call(PROD).startswith(DENIED + '/repo: must equal "docs" (request ID')
    assert call(None).startswith(DENIED + "repo is missing")
    assert "only in case" in call({**DOCS, "Repo": "prod"})


def test_every_transport_checks_arguments(lab):
    """every protocol version, endpoint and transport lists the tool and confines its calls"""
    node = lab.nodes[0]
    key = team.create_key(node, "bob")
    for version in None, "2025-03-26", "2025-06-18", "2025-11-25":
        bob = team.User(node, "bob", key)
        if version:
            bob.initialize(version)
        assert "git_push" in [tool["name"] for tool in bob.request("tools/list")["result"]["tools"]]
        check_confined(
            lambda arguments: text_of(
                bob.request("tools/call", name="git_push", arguments=arguments)
            )
        )
        assert DENIED in text_of(bob.request("tools/call", name="git_push", Arguments=DOCS))
        assert DENIED in text_of(
            bob.request("tools/call", name="job", arguments=PROD, task={}, _meta=TASKS)
        )
    assert (
        "these arguments" in lab.wait_record(user="bob", tool="push", outcome="forbidden")["reason"]
    )

    bob = team.User(node, "bob", key)
    with bob.send("GET", path="/sse") as stream:
        path, _ = sse.endpoint(stream)

        def over_sse(method, **params):
            assert bob.send("POST", bob.message(method, **params), path).status == 202
            return next(message for message in sse.messages(stream) if "id" in message)

        over_sse("initialize", protocolVersion="2024-11-05", capabilities={})
        check_confined(
            lambda arguments: text_of(over_sse("tools/call", name="git_push", arguments=arguments))
        )

    def in_batch(arguments, name="push", method="tools/call"):
        response = sse.last_message(
            bob.send("POST", [bob.message(method, name=name, arguments=arguments)], "/mcp/git")
        )
        return text_of(response[0] if isinstance(response, list) else response)

    hello = bob.hello("2025-03-26")
    bob.headers["Mcp-Session-Id"] = bob.send("POST", hello, "/mcp/git").getheader("Mcp-Session-Id")
    lab.enforce({**ONLY_DOCS, "tools": ["*"]}, {**FREE, "tools": ["!push"]})
    check_confined(in_batch)
    assert "Unknown tool" in in_batch(PROD, name="PUSH")
    assert "Method not found" in in_batch(PROD, method="Tools/Call")


def test_evasions_are_denied(lab):
    """a value or key that a server could read differently does not satisfy a constraint"""
    bob = team.User(lab.nodes[0], "bob")
    lab.enforce(
        {
            **FREE,
            "arguments": {
                "properties": {
                    "repo": {"pattern": r"^team-\d+$"},
                    "path": {"not": {"pattern": "^.*secret"}},
                    "count": {"maximum": 5},
                    "skip_checks": False,
                }
            },
        }
    )
    assert DENIED not in bob.call(
        "git_push", repo="team-1", path="a", count=5, message="two\nlines"
    )
    for arguments, reason in [
        ({"repo": "team-1\n"}, "must match"),
        ({"repo": "team-\u0661"}, "must match"),
        ({"repo": ["prod"]}, "/repo: must be a string"),
        ({"count": "9"}, "/count: must be a number"),
        ({"path": "a\n/../secret"}, "line break"),
        ({"REPO": "prod"}, 'read as "repo"'),
        ({"\u017fkipChecks": True}, 'read as "skip_checks"'),
        ({"path": "a\0"}, "NUL"),
        ({"rows": [1] * 50000}, "too many JSON values to check"),
        ({"a" + "\xe9" * 99: 1, "A" + "\xe9" * 99: 2}, "only in case"),
    ]:
        assert reason in bob.call("git_push", **arguments), arguments


def test_large_documents_are_accepted(lab):
    """tables and pages of 80 kB pass a rule that constrains each of their items"""
    bob = team.User(lab.nodes[0], "bob")
    item = {"not": {"const": "secret"}}
    lab.enforce(confined(repo={"const": "docs"}, items={"type": "array", "items": item}))
    for name, items in large_arguments.DOCUMENTS.items():
        assert DENIED not in bob.call("git_push", **DOCS, items=items), name
        assert DENIED in bob.call("git_push", **DOCS, items=[*items, "secret"]), name


def test_prototypes_and_unicode_spaces_are_denied(lab):
    """a call cannot hide a property in a prototype, or a second word behind a Unicode space"""
    bob = team.User(lab.nodes[0], "bob")
    lab.enforce(
        {
            **FREE,
            "arguments": {
                "properties": {
                    "force": False,
                    "repo": {"const": "docs"},
                    "ref": {"pattern": r"^\S+$"},
                    "tag": {"not": {"pattern": r"\s"}},
                    "text": {"pattern": r"^[\s\S]*$"},
                }
            },
        }
    )
    assert DENIED not in bob.call("git_push", ref="caf\xe9", tag="v1", text="a\xa0b")
    evasions = [{"__proto__": {"force": True}}, {"options": [{"__proto__": {}}]}]
    evasions += [
        {key: f"main{space}--force"}
        for key in ("ref", "tag")
        for space in " \x1f\x85\xa0\u2003\u2028\ufeff"
    ]
    assert [
        arguments for arguments in evasions if DENIED not in bob.call("git_push", **arguments)
    ] == []


def test_rules_share_one_work_limit(lab):
    """many rules for a tool do not multiply the work that one call can cause"""
    bob = team.User(lab.nodes[0], "bob")
    lab.enforce(
        *[confined(path={"pattern": r"^(/\w[\w.-]*)+$"}, repo={"const": i}) for i in range(40)]
    )
    assert DENIED not in bob.call("git_push", path="/a", repo=39, content="x" * 500000)
    for path in (
        "/a" * 400000,
        "/" + "a" * 800000,
    ):  # too much for one rule, and only for all together
        assert bob.call("git_push", path=path, repo=39).count("work limit") == 1


def test_current_rules_govern_earlier_calls(lab):
    """retries, resumptions and task results are checked with the arguments that are still available"""
    sessionless = team.User(lab.nodes[0], "bob")
    bob = team.User(lab.nodes[0], "bob", sessionless.key).initialize()
    undelivered = bob.message("tools/call", name="job", arguments=DOCS, _meta={"progressToken": 2})
    with bob.send("POST", undelivered) as response:
        assert next(sse.messages(response))["method"] == "notifications/progress"
    large = {**DOCS, "text": "x" * 2000}  # so that the node remembers its verdict
    started = sessionless.request("tools/call", name="peek", arguments=large, _meta=TASKS)
    task = started["result"]["taskId"]
    events = []
    for padding in 0, 2000:  # with and without room for a restart ID
        with bob.post(
            "tools/call",
            name="peek",
            arguments=DOCS,
            _meta={"progressToken": 1, "x": "x" * padding},
        ) as response:
            events.append(next(sse.ids(response)))
    pathlib.Path(lab.directory, "go").touch()

    def results():
        return [
            str(sessionless.request("tasks/get", taskId=task, _meta=TASKS)),
            *(bob.resume(event).read().decode() for event in events),
        ]

    wait_until(lambda: all("payload" in result for result in results()), 60)
    lab.enforce(confined(repo={"const": "site"}))
    for result in results():
        assert "Access denied" in result or "task not found" in result, result
    assert "may have taken effect" in text_of(sse.last_message(bob.send("POST", undelivered)))


@pytest.mark.timing
def test_polls_are_not_checked_again(lab):
    """polling a task takes about the same CPU time with and without a rule on its arguments"""
    bob = team.User(lab.nodes[0], "bob")
    pathlib.Path(lab.directory, "go").touch()
    arguments = {**DOCS, "values": [0.1 + 0.2] * 10000}
    started = bob.request("tools/call", name="peek", arguments=arguments, _meta=TASKS)

    def has_result():
        return "payload" in str(
            bob.request("tasks/get", taskId=started["result"]["taskId"], _meta=TASKS)
        )

    def cpu_ticks():
        fields = pathlib.Path(f"/proc/{bob.node.pid()}/stat").read_text().split()
        return int(fields[13]) + int(fields[14])

    def cost_of_polls():
        wait_until(has_result, 60)
        before = cpu_ticks()
        assert all(has_result() for _ in range(100))
        return cpu_ticks() - before

    with_rule = cost_of_polls()
    lab.enforce(FREE)
    assert with_rule < 2.5 * cost_of_polls()


def test_apply_rejects_constraints_without_effect(lab):
    """apply names the keyword that would be ignored, and the fix"""
    for rule, fix in [
        (confined(repo={"format": "uri"}), '"format" is not enforced'),
        (confined(repo={"anyOf": [{"patterm": "a"}]}), 'did you mean "pattern"'),
        (confined(repo="docs"), '{"const": VALUE}'),
        (confined(n={"maximum": "5"}), "must be a number"),
        (confined(n={"then": False}), 'add "if"'),
        (confined(n={"$ref": "#/required"}), "#/$defs/NAME"),
        (confined(n={"pattern": "("}), "parenthesis"),
        (confined(n={"propertyNames": {}}), "case of a key"),
        ({**FREE, "arguments": DOCS}, 'under "properties"'),
        ({**FREE, "arguments": False}, "must be a JSON Schema"),
        ({"users": ["bob"], "upstreams": ["git"], "arguments": {}}, 'needs "tools"'),
        ({**ONLY_DOCS, "tools": ["erlmcp_status"]}, "erlmcp_* tools"),
        ({**ONLY_DOCS, "prompts": ["*"]}, "rule of their own"),
    ]:
        done = lab.apply(rule)
        assert done.returncode == REJECTED and fix in done.stdout + done.stderr, done


def test_preview_warnings_and_can_i(lab):
    """operators see what a constraint allows before and after they apply it"""
    loosened = lab.preview(
        confined(repo={"pattern": "^(docs|site)$"}),
        {**FREE, "users": ["eve"]},
        {**FREE, "tools": ["log"]},
    )
    assert "git_push as limited by rule 1" in loosened.split("gains")[1].split("\n")[0]
    assert loosened.count("^(docs|site)$") == 1
    assert "warning" not in loosened.lower()
    several = lab.preview({**confined(repo={"const": "site"}), "tools": ["log", "push"]})
    assert "gains (git_log, git_push) as limited by rule 1\n" in several
    freed = lab.preview(FREE)
    assert "gains git_push with any arguments" in freed and "loses" not in freed
    assert "not anchored" in lab.preview(confined(repo={"pattern": "^docs|site$"}))
    assert '"repo" is not in "required"' in lab.preview(
        {**FREE, "arguments": {"properties": {"repo": {"const": "docs"}}}}
    )
    assert 'rule 1: rule 2 grants "push"' in lab.preview(
        ONLY_DOCS, {"users": ["*"], "upstreams": ["git"]}
    )
    assert 'rule 2 grants "p*h"' in lab.preview(
        {**ONLY_DOCS, "tools": ["p*"]}, {**FREE, "tools": ["*h"]}
    )
    for arguments, code, text in [
        (None, 0, "only with some arguments"),
        ('{"repo": "docs"}', 0, "grants it\n"),
        ('{"repo": "prod"}', 1, 'rejects the arguments: /repo: must equal "docs"'),
        ('{"repo": "prod", "repo": "docs"}', 1, "duplicate"),
    ]:
        done = lab.nodes[0].run(
            "erlmcp-admin",
            "can-i",
            "bob",
            "git_push",
            "--groups",
            "a",
            "--scopes",
            "b",
            *(["--arguments", arguments] if arguments else []),
        )
        assert done.returncode == code and text in done.stdout, done
    lab.enforce(FREE)
    tightened = lab.preview(ONLY_DOCS)
    assert "loses git_push with any arguments" in tightened and "gains" not in tightened


def check_grants(user, allowed, denied):
    """Check that of these arguments for git_push, exactly the allowed ones reach the server."""

    def runs(arguments):
        text = text_of(user.request("tools/call", name="git_push", arguments=arguments))
        return not text.startswith(DENIED) and json.loads(text)["tool"] == "push"

    assert [arguments for arguments in allowed + denied if runs(arguments)] == allowed


def test_rules_of_the_guide_cannot_be_evaded(lab):
    """the guide's rules and each of its other constraints deny values that lead elsewhere, and unlisted arguments"""
    carol = team.User(lab.nodes[0], "carol", groups="contractors")
    rules, with_owner = guides.blocks(GUIDE, "json")[:2]
    lab.enforce(*json.loads(rules)["rules"])
    check_grants(
        carol,
        [{**DOCS, "branch": path} for path in PLAIN_PATHS],
        [
            *({**DOCS, "branch": path} for path in ESCAPING_PATHS),
            {"repo": "docs/../prod", "branch": "main"},
            {"branch": "main"},
            {**DOCS, "branch": "main", "owner": "other"},
        ],
    )

    rule = {"groups": ["contractors"], "upstreams": ["git"], "tools": ["push"]}
    acme = {**DOCS, "owner": "acme"}
    lab.enforce({**rule, **json.loads(f"{{{with_owner}}}")})
    check_grants(
        carol,
        [acme, {**acme, "message": "a"}],
        [DOCS, {**acme, "owner": "acme/../other"}, {**acme, "repos": ["prod"]}],
    )

    below = [f"/srv/docs/{path}" for path in ESCAPING_PATHS if isinstance(path, str)]
    values = {
        "Several repositories": (["docs", "website"], ["prod", "docs/../prod", ["docs"]]),
        "A family of names": (
            ["docs-a"],
            ["docs-a/../prod", "prod/docs-a", "docs-a\n", ["docs-a"]],
        ),
        "Files below a directory": (
            [f"/srv/docs/{path}" for path in PLAIN_PATHS],
            [*below, "/srv/docs-prod/a", "/a/srv/docs/a"],
        ),
        "A file within a repository": (PLAIN_PATHS, ESCAPING_PATHS),
        "A list of repositories": ([["docs"]], [[], ["docs", "prod"], [["prod"]], "prod"]),
    }
    rows = dict(
        re.findall(
            r'^\| (.+) \| `(".+)` \|$', guides.section(GUIDE, "Other constraints"), re.MULTILINE
        )
    )
    assert rows.keys() == values.keys()
    for purpose, (allowed, denied) in values.items():
        properties = json.loads(f"{{{rows[purpose]}}}")
        (name,) = properties
        lab.enforce(
            {
                **rule,
                "arguments": {
                    "properties": properties,
                    "required": [name],
                    "additionalProperties": False,
                },
            }
        )
        check_grants(
            carol,
            [{name: value} for value in allowed],
            [
                *({name: value} for value in denied),
                {},
                {name: allowed[0], "paths": ["/srv/prod/a"]},
            ],
        )


def test_owner_checks_arguments():
    """the owner denies arguments that only the entry node's rules allow"""
    with Cluster(3, git=upstream("git", ["push"], {"state": "cluster", **NO_REVISION})) as lab:
        lab.settings.update(team.SETTINGS)
        for i, node in enumerate(lab.nodes):
            node.settings["ERLMCP_MCP_RULES_FILE"] = lab.write(
                f"rules{i}.json", rules=[confined(repo={"const": i})]
            )
        key = team.create_key(lab.serve("git").nodes[0], "bob")
        texts = [
            text_of(
                team.User(node, "bob", key).request(
                    "tools/call", name="git_push", arguments={"repo": i}
                )
            )
            for i, node in enumerate(lab.nodes)
        ]
        assert sum("the node that would execute" in text for text in texts) == 2, texts


def test_tool_stays_in_one_repository(tmp_path):
    """with the official client and filesystem server, a rule confines writes before and after a node is killed"""
    for repository in "docs", "prod":
        (tmp_path / repository).mkdir()
    with Cluster(
        3, files={"command": NODE, "args": [FILESYSTEM, str(tmp_path)], "startupWait": 60}
    ) as lab:
        rule = {"anonymous": True, "upstreams": ["files"], "tools": ["write_file"]}
        schema = confined(path={"pattern": rf"^{tmp_path}/docs(/\w[\w.-]*)+$"})["arguments"]
        lab.serve("files").enforce({**rule, "arguments": schema})
        client = Client("v1", ERLMCP, "stdio", "--connect", lab.url)

        def write(path):
            return client.text(
                client.call("files_write_file", path=f"{tmp_path}/{path}", content="x")
            )

        def check(name):
            for path in f"prod/{name}", f"docs/../prod/{name}":
                assert DENIED + "/path: must match" in write(path)
            wait_until(lambda: write(f"docs/{name}") and (tmp_path / "docs" / name).exists(), 60)
            assert not list((tmp_path / "prod").iterdir())

        try:
            assert client.tools() == ["files_write_file"]
            check("before")
            for i, node in enumerate(lab.nodes):
                node.kill9()
                check(f"after{i}")
                node.start()
                lab.wait_serving()
            lab.enforce(rule)
            wait_until(
                lambda: write("docs/../prod/control") and (tmp_path / "prod" / "control").exists(),
                60,
            )
        finally:
            client.process.kill()


def test_empty_schema_warning(lab):
    """a schema that allows everything is not mistaken for one that allows no arguments"""
    for schema in {}, {"type": "object", "properties": {}, "required": []}, {"description": "none"}:
        assert "allows any arguments" in lab.preview({**FREE, "arguments": schema})
    assert (
        "warning" not in lab.preview({**FREE, "arguments": {"additionalProperties": False}}).lower()
    )


class AskingHandler(Handler):
    """A 2026-07-28 server that asks a question in each call, and records the params in server.calls."""

    def do_POST(self):
        message = json.loads(self.rfile.read(int(self.headers["Content-Length"])))
        question = {
            "method": "elicitation/create",
            "params": {"message": "Sure?", "requestedSchema": {"type": "object", "properties": {}}},
        }
        if message["method"] == "server/discover":
            self.answer(
                message, {"supportedVersions": [SESSIONLESS], "capabilities": {"tools": {}}}
            )
        elif message["method"] == "tools/list":
            self.answer(
                message,
                {
                    "tools": [
                        {"name": name, "inputSchema": {"type": "object"}}
                        for name in ("push", "log")
                    ]
                },
            )
        elif message["method"] == "tools/call":
            self.server.calls.append(message["params"])
            self.answer(
                message,
                {"content": [{"type": "text", "text": "done"}]}
                if "requestState" in message["params"]
                else {
                    "resultType": "input_required",
                    "requestState": "asked",
                    "inputRequests": {"sure": question},
                },
            )
        else:
            self.respond(
                400,
                {
                    "jsonrpc": "2.0",
                    "id": message.get("id"),
                    "error": {"code": -32601, "message": "unknown method"},
                },
            )


def test_renamed_tools_and_continuations(lab):
    """neither a tool set's names, a requestState nor a prototype of the params carries other arguments"""
    bob = team.User(lab.nodes[0], "bob")
    meta = sessionless_meta({"elicitation": {}})

    def call(**params):
        return bob.at(path="/mcp/set").request("tools/call", name="log", _meta=meta, **params)

    def start():
        result = call(arguments=DOCS)["result"]
        return {
            "requestState": result["requestState"],
            "inputResponses": {
                key: {"action": "accept", "content": {}} for key in result["inputRequests"]
            },
        }

    with HttpUpstream() as web:
        web.RequestHandlerClass, web.calls = AskingHandler, []
        renamed = {
            "upstreams": {"git": {"tools": ["push"], "overrides": {"push": {"name": "log"}}}}
        }
        lab.nodes[0].admin(
            "apply",
            "--force",
            "--servers",
            lab.write("sets.json", mcpServers={"git": {"url": web.url}}, toolSets={"set": renamed}),
        )
        lab.enforce(ONLY_DOCS, {**FREE, "tools": ["log"]})
        wait_until(
            lambda: "state per session" not in str(call(arguments=PROD)),
            60,
            "the handshake shows that the new server is sessionless",
        )
        assert DENIED in text_of(call(arguments=PROD))
        answer = start()
        assert "Access denied" in text_of(call(arguments=PROD, **answer))
        assert text_of(call(arguments=DOCS, **answer)) == "done"
        answer = start()
        lab.enforce({**FREE, "arguments": {"properties": {"repo": {"const": "site"}}}})
        assert "may have taken effect" in text_of(call(arguments=DOCS, **answer))
        assert "another request" in text_of(call(arguments={"repo": "site"}, **answer))
        assert [params["arguments"] for params in web.calls] == [DOCS] * 3
        call(__proto__={"arguments": PROD})
        assert len(web.calls) == 4 and "prod" not in str(web.calls)
