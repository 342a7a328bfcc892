"""What the audit log can answer: changes, reasons, groups and usage. See doc/operations/audit-log.md."""

import glob
import json
import os
import shutil

import team
from audit import Audited
from forwarding import SERVER
from gateway import Gateway, apply_edit
from identity_provider import Provider
from lab import COOKIE, Log, wait_until

RULES = [
    {"groups": ["dev"], "upstreams": ["*"]},
    {"users": ["*"], "upstreams": ["work"], "tools": ["read"]},
]


class Team(Audited, Gateway):
    def __init__(self, n_nodes, **settings):
        super().__init__(
            n_nodes, work={"command": "python3", "args": [SERVER], "prefix": "", "state": "user"}
        )
        self.rules = os.path.join(self.directory, "rules.json")
        self.write_rules(RULES)
        self.enable_audit(ERLMCP_MCP_RULES_FILE=self.rules, **team.SETTINGS, **settings)

    def write_rules(self, rules):
        with open(self.rules + ".new", "w", encoding="utf-8") as file:
            json.dump({"rules": rules}, file)
        os.rename(self.rules + ".new", self.rules)
        apply_edit(self.nodes, "rules", self.rules)

    def usage(self, *options):
        return json.loads(output(self.nodes[0], "usage", "--json", *options))


def output(node, *arguments):
    """Return the output of a command that queries all nodes, once they respond in time and it succeeds."""

    def attempt():
        done = node.run("erlmcp-admin", *arguments)
        return done.returncode == 0 and done.stdout

    return wait_until(attempt, 60, f"{arguments} succeeds")


def call(user, tool, **arguments):
    """Return the request ID of a call."""
    response = user.post("tools/call", name=tool, arguments={"name": "x", **arguments})
    response.read()
    return response.getheader("X-Request-Id")


def counts(rows, *columns):
    return {
        tuple(row[column] for column in columns): (row["calls"], row["errors"], row["denied"])
        for row in rows
    }


def read_until(user, padding, condition, what):
    """Make read-only calls until a condition holds: only a later write rotates a full file."""

    def holds_or_read():
        if condition():
            return True
        call(user, "read", padding=padding)
        return False

    wait_until(holds_or_read, 30, what)


def check_changes(lab, bob):
    first, second, _ = lab.nodes
    key_id = bob.key.split("_")[1]
    assert (
        lab.wait_record(tool="erlmcp_auth:create_key", detail=f"key {key_id}, bob")["via"]
        == "control socket"
    )
    first.admin("key", "revoke", bob.key)
    assert (
        key_id
        in lab.wait_record(method="(ADMIN)", tool="erlmcp_auth:revoke_key", outcome="ok")["detail"]
    )
    # Bob's node may learn of the revocation only while it confirms the first request.
    for possible_users in (("bob", None), (None,)):
        record = lab.wait_record(request_id=call(bob, "read"))
        assert record["outcome"] == "unauthenticated", record
        assert "revoked" in record["reason"], record
        assert record["key_id"] == key_id, record
        assert record["user"] in possible_users, record
    assert bob.key.split("_")[2] not in json.dumps(lab.records())

    shell = f"shell@{lab.fabric.address(first.host)}"
    block = f"io:format(\"~p\", [rpc:call('{second.name}', erlang, apply, [erlmcp_auth, block_in_advance, [dave]])]), halt()."
    wait_until(
        lambda: "blocked user"
        in first.run(
            "erl", "-noshell", "-name", shell, "-setcookie", COOKIE, "-eval", block
        ).stdout,
        60,
        "an Erlang node blocks a user",
    )
    assert first.run("erlmcp-admin", "user", "unblock", "erin").returncode == 1
    assert (
        lab.wait_record(tool="erlmcp_auth:unblock_user", outcome="error")["reason"]
        == "user erin is not blocked"
    )
    lab.wait_record(
        tool="erlmcp_auth:block_in_advance",
        detail="dave",
        node=second.name,
        via=f"Erlang node {shell}",
    )
    first.run("erlmcp-admin", "cluster", "leave", "erlmcp@nowhere")
    lab.wait_record(
        tool="erlmcp_cluster_membership:leave", detail="erlmcp@nowhere", outcome="error"
    )
    second.admin("drain", "--cancel")
    lab.wait_record(tool="cancel_drain", node=second.name)
    lab.wait_adopted()
    lab.write_rules(RULES + RULES)
    wait_until(
        lambda: len({r["detail"] for r in lab.records(tool="load_rules")}) == 2, 60, "new rules"
    )
    servers = json.loads(Log(lab.file).text())["mcpServers"]
    with open(lab.file + ".new", "w", encoding="utf-8") as file:
        json.dump(
            {"mcpServers": {**servers, "extra": {**servers["work"], "prefix": "extra_"}}}, file
        )
    os.rename(lab.file + ".new", lab.file)
    apply_edit(lab.nodes, "servers", lab.file)
    lab.wait_record(tool="add_upstream", detail="extra", via="revision")
    assert lab.records(tool="apply", via="file")
    assert {r["method"] for r in lab.calls("--admin")["calls"]} == {"(ADMIN)"}


def test_questions():
    """changes, reasons, groups and usage can be queried on three nodes, for keys and tokens, after a restart"""
    with Team(3) as lab, Provider(lab, "https://gw.example/mcp") as provider:
        first, second, third = lab.serve("work").nodes
        alice, bob = team.User(first, "alice", groups="dev"), team.User(second, "bob")
        token = provider.token(sub="carol", realm_access={"roles": ["dev", "sre"]})
        carol = team.User(third, "carol", key=token)
        wait_until(
            lambda: carol.post("tools/list").status == 200, 60, "the provider's keys are loaded"
        )
        assert "in groups dev,sre with scopes mcp" in output(first, "can-i", "carol", "write")
        assert first.run("erlmcp-admin", "can-i", "dave", "write").returncode == 1

        ids = [
            call(alice, "write"),
            call(alice, "read"),
            call(carol, "write"),
            call(bob, "read"),
            call(bob, "write"),
        ]
        records = [lab.wait_record(request_id=request_id) for request_id in ids]
        assert records[2]["groups"] == ["dev", "sre"] and "reason" not in records[2], records
        assert "no access rule grants it" in records[4]["reason"], records
        assert "user=carol" in output(first, "logs", "work", "--user", "carol")
        assert (
            lab.wait_record(request_id=call(alice, "missing"), outcome="invalid")["reason"]
            == "Unknown tool"
        )
        for fail, outcome, reason in ("error", "error", "no route, token=[redacted]"), (
            "tool",
            "tool_error",
            "NO ROUTE",
        ):
            record = lab.wait_record(
                request_id=call(alice, "write", name="no route, token=hunter2", fail=fail)
            )
            assert record["outcome"] == outcome and reason in record["reason"], record

        usage = lab.usage("--by", "user")
        assert counts(usage["rows"], "user") == {
            ("alice",): (5, 3, 0),
            ("bob",): (2, 0, 1),
            ("carol",): (1, 0, 0),
        }, usage
        usage = lab.usage("--by", "tool")
        assert counts(usage["rows"], "upstream", "tool")["work", "read"] == (2, 0, 0), usage
        assert [node["oldest"] is not None for node in usage["nodes"]] == [True] * 3 and not usage[
            "unreachable"
        ]
        assert (
            lab.usage("--by", "user", "--since", "2019-01-01", "--until", "2020-01-01T00:00")[
                "rows"
            ]
            == []
        )
        check_changes(lab, bob)

        executor = next(node for node in lab.nodes if node.name == records[2]["node"])
        executor.kill9()
        survivor = lab.others(executor)[0]
        text = wait_until(
            lambda: (done := survivor.run("erlmcp-admin", "usage")).stdout and done,
            60,
            "a partial report",
        )
        assert text.returncode == 1 and f"{executor.name} did not respond" in text.stderr, text
        assert "USERS " in text.stdout and "records read back to" in text.stdout, text
        executor.start()
        lab.wait_serving()
        assert records[2] in lab.calls("--request-id", ids[2])["calls"]
        assert counts(
            lab.usage("--user", "carol", "--by", "user,tool")["rows"], "user", "tool"
        ) == {("carol", "write"): (1, 0, 0)}


def test_floods():
    """one user's flood neither suppresses nor rotates away other records, and disk use stays bounded"""
    with Team(1, ERLMCP_AUDIT_LOG_FILE_BYTES="64K", ERLMCP_AUDIT_LOG_FILES="1").serve(
        "work"
    ) as lab:
        node = lab.nodes[0]
        path = node.settings["ERLMCP_AUDIT_LOG"]
        alice, bob = team.User(node, "alice"), team.User(node, "bob", groups="dev")
        mallory = team.User(node, "mallory")
        ids = [call(alice, "read"), call(bob, "write")]
        padding = ["\u2028" * 80] * 8
        for _ in range(100):  # more than twice what the main files can hold
            call(bob, "read", padding=padding)

        def denials_are_dropped():
            for _ in range(50):
                call(mallory, "x" * 250, padding=padding)
            metrics = mallory.send("GET", path="/metrics").read().decode().splitlines()
            return any(
                line.startswith("erlmcp_audit_records_dropped_total") and not line.endswith(" 0")
                for line in metrics
            )

        wait_until(denials_are_dropped, 120, "a flood of denials is limited")
        wait_until(
            lambda: "dropped records until" in node.admin("usage", code=None).stdout,
            30,
            "the report mentions the dropped records",
        )
        ids.append(call(alice, "write", padding=padding))
        wait_until(
            lambda: all(f'"{i}"' in Log(path).text() for i in ids),
            30,
            "the other records are in the main file",
        )
        files = {path + suffix for suffix in ("", ".overflow", ".overflow.1", ".overflow-mutating")}
        read_until(
            bob,
            padding,
            lambda: set(glob.glob(os.path.join(lab.directory, "audit*"))) == files,
            "only the overflow file has been rotated",
        )

        def mutating_call_overflows():
            request_id = call(bob, "write", padding=padding)
            lab.wait_record(request_id=request_id)
            return f'"{request_id}"' not in Log(path).text() and request_id

        last = wait_until(
            mutating_call_overflows, 60, "a mutating call is recorded in the overflow file"
        )
        assert node.stop() == 0
        node.start()
        lab.wait_serving()
        assert [r["outcome"] for r in lab.calls("--request-id", last)["calls"]] == ["ok"]


def test_own_record_cannot_be_rotated_away():
    """beyond their share, a user's reads do not displace their mutating calls, and those are rejected before they would"""
    with Team(1, ERLMCP_AUDIT_LOG_FILE_BYTES="64K", ERLMCP_AUDIT_LOG_FILES="1").serve(
        "work"
    ) as lab:
        path = lab.nodes[0].settings["ERLMCP_AUDIT_LOG"]
        alice, bob = (team.User(lab.nodes[0], name, groups="dev") for name in ("alice", "bob"))
        padding = ["\u2028" * 80] * 8
        executed = [call(bob, "write", padding=padding) for _ in range(8)]
        for _ in range(100):
            call(bob, "read", padding=padding)
            call(bob, "write", padding=padding)
        assert (
            "daily share of the audit log"
            in bob.request("tools/call", name="write", arguments={"name": "x"})["error"]["message"]
        )
        assert lab.wait_record(request_id=call(bob, "write"))["outcome"] == "limited"
        assert [
            lab.wait_record(request_id=call(*args))["outcome"]
            for args in ((bob, "read"), (alice, "write"))
        ] == ["ok"] * 2
        read_until(bob, padding, lambda: os.path.exists(path + ".overflow.1"), "rotation")
        assert executed[-1] + '"' not in Log(path).text()
        kept = Log(path).text() + Log(path + ".overflow-mutating").text()
        assert all(f'"{request_id}"' in kept for request_id in executed)


def test_revoked_key_during_flood():
    """a flood with a forged key from the same address does not displace the records of a revoked key"""
    with Team(1, ERLMCP_AUDIT_LOG_FILE_BYTES="64K").serve() as lab:
        node = lab.nodes[0]
        path = node.settings["ERLMCP_AUDIT_LOG"]
        bob = team.User(node, "bob")
        node.admin("key", "revoke", bob.key)
        forged = team.User(node, "mallory", key=bob.key[:-64] + "0" * 64)

        def flood_overflows():
            last = [call(forged, "read") for _ in range(30)][-1]
            lab.wait_record(request_id=last)
            return f'"{last}"' not in Log(path).text()

        wait_until(flood_overflows, 60, "the flood has used up its share")
        request_id = lab.wait_record(request_id=call(bob, "read"))["request_id"]
        assert f'"{request_id}"' in Log(path).text()


def test_restore():
    """a backup, a stop and a restore are recorded"""
    with Team(1).serve() as lab:
        node, backup = lab.nodes[0], os.path.join(lab.directory, "backup")
        node.admin("backup", backup)
        assert node.stop() == 0
        shutil.rmtree(node.data)
        node.admin("restore", backup)
        node.start()
        assert "of cluster" in lab.wait_record(tool="restore", via="data directory")["detail"]
        assert lab.records(tool="erlmcp_backup:create", detail=backup) and lab.records(
            tool="stop", via="SIGTERM"
        )
