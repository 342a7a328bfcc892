"""What apply and validate say about a change: doc/operations/revisions.md."""

import json
import tempfile
from concurrent.futures import ThreadPoolExecutor

import pytest

import team
from apply_cluster import Cluster
from catalog import upstream
from gateway import Gateway
from host import previous_release
from identity_provider import Provider
from lab import WAIT_TIMEOUT_S, wait_until
from sign_in_cluster import SignInCluster

DEV = {"groups": ["dev"], "upstreams": ["notes"]}


def save(lab, document):
    with tempfile.NamedTemporaryFile("w", dir=lab.directory, suffix=".json", delete=False) as file:
        json.dump(document, file)
    return file.name


def apply(lab, rules, *options, servers=None, code=0, **top_level):
    if servers is not None:
        options += "--servers", save(lab, {"mcpServers": servers})
    return (
        lab.nodes[-1]
        .admin("apply", "--rules", save(lab, {"rules": rules, **top_level}), *options, code=code)
        .output
    )


def only(*users):
    return [{"users": list(users), "upstreams": ["notes"]}]


def wait_active(lab, count):
    wait_until(
        lambda: f"{count} of {count} users"
        in apply(lab, only("nobody"), "--dry-run", "--allow-lockout"),
        WAIT_TIMEOUT_S,
        "every use is recorded",
    )


def test_lockout_of_keys_and_jwts():
    """locking out three users and a majority needs consent, on a node that they have never used"""
    with Gateway(3, notes=upstream("notes")) as lab, Provider(
        lab, "https://gw.example/mcp"
    ) as provider:
        lab.settings.update(team.SETTINGS)
        node = lab.serve("notes").nodes[0]
        apply(lab, [DEV])
        team.User(node, "idle", groups="dev")
        for name in "abc":
            team.User(node, name, groups="dev").request("tools/list")
        for name in "def":
            team.User(
                node, name, key=provider.token(sub=name, realm_access={"roles": ["dev"]})
            ).request("tools/list")
        wait_active(lab, 6)
        for mistake in (
            {"groups": ["dve"]},
            {"upstreams": ["wiki"]},
            {"tools": []},
            {"scopes": ["other"]},
        ):
            assert "6 would have no grant" in apply(lab, [{**DEV, **mistake}], code=1)
        assert "locks out" not in apply(
            lab, [DEV], "--dry-run", "--force", servers={"notes": {"command": "false"}}
        )
        assert "--allow-lockout" in apply(lab, only(*"ab"), "--dry-run", code=1)
        assert "locks out 3 of 6" in apply(lab, only(*"abc"))
        assert "locks out 2 of 3" in apply(lab, only("a"), "--dry-run")
        assert "locks out 3 of 3" in apply(lab, only("z"), "--dry-run", "--force")
        assert "locks out 3 of 3" in apply(lab, only("z"), "--allow-lockout")
        assert "locks out" not in apply(lab, [DEV])
        lab.nodes[-1].admin("user", "block", "a")
        assert "warning: the change locks out 5 of 5" in lab.nodes[-1].admin("rollback").output


def test_lockout_of_sign_in():
    """a mistyped signIn is rejected, and local groups and oidc_allow count"""
    with SignInCluster(1, notes=upstream("notes")).serve("notes") as lab:
        for name in "ann", "bob", "eve":
            lab.sign_in(name)
        wait_active(lab, 3)
        assert "3 could not sign in" in apply(lab, only("*"), signIn=["domain:example.con"], code=1)
        assert "locks out" not in apply(
            lab, only("*"), signIn=["group:all"], groups={"all": ["*@example.com"]}
        )
        assert "3 could not sign in" in apply(lab, only("*"), signIn=["group:all"], code=1)
        output = apply(lab, only("*"), "--dry-run")
        assert (
            'sign-in withdrawn from: ["group:all"]\nsign-in granted to: those in oidc_allow'
            in output
            and "locks out" not in output
        )


def test_preview():
    """the preview covers roles, resources, exclusions and members, and finds one change among 500 rules"""
    with Gateway(1, notes=upstream("notes")).serve("notes") as lab:
        tools = {**DEV, "tools": ["*"]}
        apply(lab, [tools])
        for change, expected in (
            ({"operator": True}, "group dev:\n  gains the operator role"),
            ({"resources": ["file:///*"]}, 'resources ["file:///*"] of notes'),
            ({"resources": ["*"], "prompts": ["*"]}, "full access to notes"),
            ({"users": ["!bob"]}, "user bob in group dev:\n  loses notes_t"),
            ({"anonymous": True}, "anonymous:\n  gains notes_t"),
            ({"name": "renamed"}, "nobody gains or loses"),
        ):
            output = apply(lab, [{**tools, **change}], "--dry-run").replace("\n    ", " ")
            assert (
                expected in output and f"rule 1 added: {json.dumps({**tools, **change})}" in output
            ), output
        assert 'members of dev added: ["ann"]\nuser ann:\n  gains notes_t' in apply(
            lab, [tools], "--dry-run", groups={"dev": ["ann"]}
        )

        rules = [{"groups": [f"g{i}"], "upstreams": ["*", f"!s{i % 100}"]} for i in range(500)]
        apply(
            lab,
            rules,
            "--force",
            servers={f"s{i}": {"url": "http://127.0.0.1:1/mcp"} for i in range(100)},
        )
        rules[-1]["upstreams"] = ["*"]
        output = apply(lab, rules, "--dry-run")
        assert (
            "group g499:\n  gains full access to s99\n" in output
            and "not compared" not in output
            and "g498" not in output
        ), output


def test_preview_of_lifted_exclusions():
    """the preview names a user who regains access through a rule's second group, or only with a scope"""
    with Gateway(1, notes=upstream("notes")).serve("notes") as lab:
        both = {**DEV, "groups": ["dev", "qa"]}
        apply(lab, [DEV, {**both, "users": ["!bob"]}])
        assert "\nuser bob in group qa:\n  gains notes_t" in apply(lab, [DEV, both])
        apply(lab, [DEV, {**DEV, "users": ["b*", "!bob"]}])
        assert "\nuser bob:\n  gains notes_t" in apply(lab, [DEV, {**DEV, "users": ["b*"]}])
        scoped = [{**DEV, "scopes": ["mcp"]}]
        apply(lab, scoped, groups={"dev": ["b*", "!bob"]})
        assert "\nuser bob with scope mcp:\n  gains notes_t" in apply(
            lab, scoped, groups={"dev": ["b*"]}
        )
        crowded = {
            **DEV,
            "groups": [f"g{i}" for i in range(100)],
            "users": [f"!u{i}" for i in range(100)],
        }
        assert "were not compared" in apply(lab, [crowded], "--dry-run")


def test_exclusion_with_prefix():
    """an exclusion hides and denies a tool whether or not it has the upstream's prefix"""
    with Gateway(1, notes=upstream("notes")) as lab:
        lab.settings.update(team.SETTINGS)
        alice = team.User(lab.serve("notes").nodes[0], "alice", groups="dev").initialize()
        for tools, allowed in (
            (["*"], True),
            (["!t"], False),
            (["!notes_t"], False),
            (["*", "!notes_t"], False),
        ):
            apply(lab, [{**DEV, "tools": tools}])
            assert bool(alice.request("tools/list")["result"]["tools"]) == allowed, tools
            assert (
                "result" in alice.request("tools/call", name="notes_t", arguments={})
            ) == allowed, tools


def test_upstreams_after_apply():
    """upstreams does not report a difference while the nodes load a new revision"""
    with Gateway(3, notes=upstream("notes")).serve("notes") as lab:
        for i in range(5):
            apply(
                lab,
                [DEV],
                "--force",
                servers={"notes": {**upstream("notes"), "title": f"Notes {i}"}},
            )
            assert "differs" not in lab.nodes[-1].admin("upstreams").output


def test_exclusion_before_its_server():
    """an exclusion may precede its server, even if the name resembles another"""
    servers = {"postgres-ro": upstream("ro")}
    with Gateway(1, **servers) as lab:
        lab.settings.update(team.SETTINGS)
        ann = team.User(lab.serve("postgres-ro").nodes[0], "ann", groups="dev")
        assert "no server matches" in apply(lab, [{**DEV, "upstreams": ["postgres-rw"]}], code=1)
        rules = [{**DEV, "upstreams": ["*", "!postgres-rw"]}]
        assert 'matches nothing; did you mean "!postgres-ro"?' in apply(lab, rules)
        apply(
            lab, rules, servers={**servers, "postgres-rw": upstream("rw"), "wiki": upstream("wiki")}
        )
        names = {tool["name"] for tool in ann.request("tools/list")["result"]["tools"]}
        assert {"postgres-ro_t", "wiki_t"} <= names and "postgres-rw_t" not in names


@pytest.mark.parametrize("release", ["current", "previous"])
def test_validate_revision(release):
    """validate --online has the warnings of apply about an encrypted revision, also before an upgrade"""
    with SignInCluster(1, notes=upstream("notes")) as lab:
        node = lab.nodes[0]
        if release == "previous":
            node.release = previous_release()
        lab.serve("notes")
        assert "revision in force:" not in node.run("erlmcp", "validate", "--online").stdout
        files = {"command": "cat", "args": ["/var/lib"], "sandbox": True, "maxProcesses": 1}
        applied = apply(lab, [DEV], servers={"files": files})
        problems = json.loads(node.run("erlmcp", "validate", "--online", "--json").stdout)[
            "problems"
        ]
        messages = [
            problem["message"]
            for problem in problems
            if str(problem["file"]).startswith("revision ")
        ]
        assert "/var/lib" in str(messages) and "matches nothing" in messages[-1], problems
        assert release == "previous" or all(message in applied for message in messages), applied
        assert "/var/lib" not in node.run("erlmcp", "validate").stdout
        unchecked = node.run("erlmcp", "validate", "--online", "--secrets-key-file", "/missing")
        assert "error: cannot check the revision in force: its key is not in" in unchecked.stdout
        node.stop()
        assert (
            "warning: cannot check the revision in force"
            in node.run("erlmcp", "validate", "--online").stdout
        )


def test_working_member_is_not_silent():
    """a member that answers pings may take longer than a silent one is given"""
    with Cluster(1).serve("notes") as lab, ThreadPoolExecutor() as pool:
        node = lab.nodes[0]
        with node.hold("in_user_search") as held:
            search = pool.submit(node.admin, "calls", "--user", "nobody", code=64)
            held.wait_reached()
            lab.pass_time(3)
        assert "unknown user" in search.result().stderr


def test_slow_commands_stall_no_loop():
    """a node serves, and can stop, while it searches its users or reviews a change"""
    with Gateway(notes=upstream("notes")) as lab, ThreadPoolExecutor() as pool:
        lab.settings.update(team.SETTINGS)
        node = lab.serve("notes").nodes[0]
        team.create_key(node, "bob")
        alice = team.User(node, "alice")
        for point, *command in (
            ("in_user_search", "key", "list"),
            ("in_user_search", "key", "create", "--user", "Eve@example.com"),
            ("in_user_search", "user", "list"),
            ("in_user_search", "user", "show", "bob"),
            ("in_user_search", "user", "remove", "bob"),
            ("in_change_review", "apply", "--rules", save(lab, {"rules": only("alice")})),
        ):
            with node.hold(point) as held:
                running = pool.submit(node.admin, *command)
                held.wait_reached()
                assert alice.request("tools/list")["result"]["tools"]
                team.create_key(node, "carol")
            running.result()

        with node.hold("in_user_search") as search, node.hold("in_change_review") as review:
            listing = pool.submit(node.admin, "key", "list", code=None)
            applying = pool.submit(apply, lab, [DEV], code=None)
            search.wait_reached()
            review.wait_reached()
            stopping = pool.submit(node.stop)
            assert listing.result().returncode != 0
            applying.result()
        assert stopping.result() == 0
