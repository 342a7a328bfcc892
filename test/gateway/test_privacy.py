"""One user or server learns nothing about another, with default settings. See SECURITY.md."""

import contextlib
import json
import pathlib
import re

import pytest

import team
from apply_cluster import REJECTED, Cluster
from connection_cluster import PUBLIC_URL, Person, ProjectsHandler
from gateway import ERLMCP, Gateway, python, rewrite
from host import previous_release
from lab import WAIT_TIMEOUT_S, wait_until
from oauth_servers import ProtectedUpstream
from sandbox_cluster import hostile, sandboxed, start, with_mounts
from sign_in_cluster import SignInCluster
from stdio_client import StdioClient

PASSWORD = "Xk29fLq7Zp41"
DATABASE = f"postgresql://reports:{PASSWORD}@db.example/hr"
HIDE_PROCESSES = with_mounts("mount -t proc -o hidepid=ptraceable proc /proc")
READ_ARGUMENTS = """
result = []
for pid in filter(str.isdigit, os.listdir("/proc")):
    try: result.append(open(f"/proc/{pid}/cmdline").read())
    except OSError: pass
result = " ".join(line for line in result if "hostile_server" in line)
"""


def apply(lab, servers, *options, code=0):
    path = pathlib.Path(lab.directory, "next.json")
    path.write_text(json.dumps({"mcpServers": servers}), encoding="utf-8")
    output = lab.nodes[0].admin("apply", "--servers", str(path), *options, code=code).output
    assert PASSWORD not in output
    return output


def validate_online(node):
    """Return the exit code and the problems."""
    done = node.run("erlmcp", "validate", "--online", "--json")
    assert PASSWORD not in done.stdout + done.stderr
    problems = json.loads(done.stdout)["problems"]
    return done.returncode, "\n".join(
        "{severity}: {message}; {suggestion}".format(**problem) for problem in problems
    )


def upgrade(lab, node):
    node.stop()
    node.release = "erlmcp"
    node.start()
    lab.wait_serving()


def test_stderr_is_for_operators():
    """neither a crash nor a failed start quotes stderr to the caller, who gets the request ID"""
    lab = sandboxed(lambda top: {"a": hostile(top, state="user")})
    with lab.serve("a"):
        node = lab.nodes[0]
        alice = team.User(node, "alice").initialize()
        crash = f"os.write(2, b'cannot connect: {PASSWORD}\\n'); os._exit(3)"
        error = alice.call("a_run", code=crash)
        assert "exited with status 3" in error
        assert "request ID" in error
        assert PASSWORD not in error
        assert PASSWORD in node.admin("logs", "a").output

        script = pathlib.Path(lab.directory, "hostile_server.py")
        script.write_text(f"raise SystemExit('cannot connect: {PASSWORD}')", encoding="utf-8")
        for _ in range(3):  # the later calls get the cause of an earlier start
            error = alice.call("a_run", code="pass")
            assert "exited with status 1" in error
            assert PASSWORD not in error
        wait_until(
            lambda: PASSWORD in node.admin("upstreams", code=None).output,
            WAIT_TIMEOUT_S,
            "the operator sees the cause",
        )


def test_literal_secrets_need_a_key():
    """without a secrets key, apply refuses a secret wherever it is, and accepts ordinary text"""
    with Cluster(1).serve("notes") as lab:
        notes, url = lab.notes, "http://127.0.0.1:1/mcp"
        for place, entry in (
            ("env.LOGIN", {**notes, "env": {"LOGIN": PASSWORD}}),
            ("env.LOGIN", {**notes, "env": {"LOGIN": "${UNSET:-%s}" % PASSWORD}}),
            ("env.LOGIN", {**notes, "env": {"LOGIN": "correct horse"}, "disabled": True}),
            ("args[0]", {**notes, "args": [DATABASE]}),
            ("args[1]", {**notes, "args": ["--password", "hush"]}),
            ("headers.X-Key", {"url": url, "headers": {"X-Key": PASSWORD}}),
            ("url", {"url": f"{url}?api_key={PASSWORD}"}),
            ("auth.token", {"url": url, "auth": {"token": PASSWORD}}),
        ):
            output = apply(lab, {"db": entry}, "--force", code=REJECTED)
            assert f"mcpServers.db.{place} is a literal value" in output
            assert "secrets_key_file" in output
        harmless = {
            **notes,
            "args": ["--model", "gpt-4o-2024-08-06", "--token", "${TOKEN}", "-p", "8080"],
            "env": {"LOG_LEVEL": "debug", "TOKEN": "${TOKEN}"},
            "comment": "Ask the data team",
            "disabled": True,
        }
        apply(lab, {"notes": notes, "db": harmless})
        backup = pathlib.Path(lab.directory, "backup")
        lab.nodes[0].admin("backup", str(backup))
        assert b"gpt-4o" in backup.read_bytes()
        assert PASSWORD.encode() not in backup.read_bytes()


@pytest.fixture(name="unstarted")
def unstarted_fixture():
    with sandboxed(lambda top: {"files": hostile(top, state="user")}) as lab:
        lab.top = pathlib.Path(lab.directory)
        lab.files = hostile(lab.top, state="user")
        lab.with_arguments = lambda *more: {**lab.files, "args": [*lab.files["args"], *more]}
        lab.settings.update(DATABASE=DATABASE, API_TOKEN="hush-hush", WORD="hush")
        yield lab


def test_visible_arguments_are_refused(unstarted):
    """where servers see each other's processes, no file or change can put a secret in arguments"""
    lab = unstarted
    rewrite(lab, files=lab.files, db=lab.with_arguments("${DATABASE}"))
    node = lab.following_files().serve("files").nodes[0]
    assert node.log.grep(r"db: skipping this upstream: args\[1\] contains a secret")
    bob = team.User(node, "bob").initialize()
    assert "db_run" not in str(bob.request("tools/list"))
    for arguments in ["${DATABASE}"], ["${API_TOKEN}"], ["--password", "${WORD}"]:
        servers = {"files": lab.files, "db": lab.with_arguments(*arguments)}
        for options in (), ("--force",):
            output = apply(lab, servers, *options, code=REJECTED)
            assert 'move it to "env"' in output
    passed_on = lab.with_arguments("${API_TOKEN}") | {"env": {"API_TOKEN": "${API_TOKEN}"}}
    output = apply(lab, {"files": lab.files, "db": passed_on}, code=REJECTED)
    assert 'remove it from "args"' in " ".join(output.split())
    header = ("mcp-remote", "--header", "Authorization: Bearer ${API_TOKEN}", "${KEY:-zz}")
    env = {"URL": "${DATABASE}", "API_TOKEN": "${API_TOKEN}", "KEY": "${WORD}"}
    apply(lab, {"files": lab.files, "db": lab.with_arguments(*header) | {"env": env}})
    assert team.User(node, "alice").initialize().call("db_run", code="result = 1") == "ok 1"
    seen = bob.call("files_run", code=READ_ARGUMENTS)
    assert "hostile_server" in seen
    assert PASSWORD not in seen


def test_hidden_arguments_are_accepted(unstarted):
    """with hidepid=ptraceable, a database URL in the arguments works, and no other server sees it"""
    lab = unstarted
    node = start(lab, HIDE_PROCESSES, "files")
    apply(lab, {"files": lab.files, "db": lab.with_arguments("${DATABASE}")})
    assert PASSWORD in team.User(node, "alice").initialize().call("db_run", code=READ_ARGUMENTS)
    seen = team.User(node, "bob").initialize().call("files_run", code=READ_ARGUMENTS)
    assert "hostile_server" in seen
    assert PASSWORD not in seen
    assert validate_online(node)[0] == 0


def test_arguments_that_become_visible(unstarted):
    """validate names an entry that is no longer hidden, which stays in force until it changes"""
    lab = unstarted
    node = start(lab, HIDE_PROCESSES, "files")
    servers = {"files": lab.files, "db": lab.with_arguments("${DATABASE}")}
    apply(lab, servers)
    node.stop()
    start(lab, ())
    lab.wait_listed("db")
    code, problems = validate_online(node)
    assert code != 0
    assert re.search(r'error: upstream "db": args\[1\] contains a secret.*"env"', problems)
    assert team.User(node, "alice").initialize().call("db_run", code="result = 1") == "ok 1"
    servers["files"] = {**lab.files, "title": "Files"}
    apply(lab, servers)
    changed = servers | {"db": servers["db"] | {"timeout": 9}}
    assert "contains a secret" in apply(lab, changed, code=REJECTED)


@pytest.mark.old_formats
def test_stored_literal_secret():
    """validate names a literal secret that 0.10.0 has stored, which stays in force until it changes"""
    lab = Cluster(1)
    (node,) = lab.nodes
    node.release = previous_release("erlmcp-admin", version="0.10.0")
    with lab.serve("notes"):
        wiki = {**lab.notes, "env": {"LOGIN": PASSWORD}}
        path = lab.save({"mcpServers": {"wiki": wiki}})
        assert node.run(node.release + "-admin", "apply", "--servers", path).returncode == 0
        upgrade(lab, node)
        lab.wait_listed("wiki")
        problems = validate_online(node)[1]
        assert re.search(r"warning: mcpServers.wiki.env.LOGIN is a literal.*secrets_key", problems)
        apply(lab, {"wiki": {**wiki, "title": "Wiki"}})
        changed = {"wiki": {**wiki, "env": {"LOGIN": "another"}}}
        assert "is a literal value" in apply(lab, changed, code=REJECTED)


def test_local_run_is_unaffected():
    """the single user of `erlmcp stdio` may have secrets in arguments, and sees the cause of a crash"""
    with Gateway() as lab:
        entry = python("crashes")
        entry["args"].append(DATABASE)
        rewrite(lab, a=entry, b={**entry, "sandbox": True, "disabled": True})
        with contextlib.closing(
            StdioClient(ERLMCP, "stdio", "--mcp-servers-file", lab.file)
        ) as client:
            assert "out of luck" in client.call("a_remember", word="a")


@pytest.mark.old_formats
def test_shared_descriptions_are_dropped():
    """a list that 0.10.0 has shared loses its descriptions, unless its entry shares them"""

    def visible_to(person, node):
        client = team.User(node, person.name, person.key)
        hello = client.request("initialize", protocolVersion="2025-11-25", capabilities={})
        return json.dumps([hello, client.request("tools/list")])

    with ProtectedUpstream() as wiki, ProtectedUpstream() as shared, SignInCluster(
        1,
        provider=False,
        public_url=PUBLIC_URL,
        wiki={"url": wiki.url},
        shared={"url": shared.url, "oauth": {"shareDescriptions": True}},
    ) as lab:
        wiki.RequestHandlerClass = shared.RequestHandlerClass = ProjectsHandler
        (node,) = lab.nodes
        node.release = previous_release(version="0.10.0")
        lab.serve("wiki", "shared").wait_logins_known(1)
        alice, bob, carol = (Person(lab, name) for name in ("alice", "bob", "carol"))
        alice.connect("wiki")
        carol.connect("shared")
        for project in "project-of-alice", "project-of-carol":
            wait_until(lambda project=project: project in visible_to(bob, node), WAIT_TIMEOUT_S)

        upgrade(lab, node)
        wait_until(
            lambda: re.search(
                "^(?!.*project-of-alice)(?=.*project-of-carol).*wiki_search", visible_to(bob, node)
            ),
            WAIT_TIMEOUT_S,
            "only the outline of wiki is listed",
        )
        assert alice.call("wiki_whoami") == "alice"
        wait_until(lambda: "project-of-alice" in visible_to(alice, node), WAIT_TIMEOUT_S)
