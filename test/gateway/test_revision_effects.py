"""What a change of the servers or of the secrets key does to a running cluster."""

import json
import pathlib
import sys

import sse
import team
from catalog import upstream
from gateway import Gateway
from lab import WAIT_TIMEOUT_S, server_path, wait_until
from sign_in_cluster import new_key_line, write_private

TASKS = {
    "io.modelcontextprotocol/clientCapabilities": {
        "extensions": {"io.modelcontextprotocol/tasks": {}}
    }
}


def cluster(**servers):
    lab = Gateway(3, **servers)
    lab.settings["ERLMCP_MCP_API_KEYS"] = "true"
    return lab


def apply(lab, servers, *options, code=0, **members):
    path = pathlib.Path(lab.directory, "applied.json")
    path.write_text(json.dumps({"mcpServers": servers, **members}), encoding="utf-8")
    done = lab.nodes[0].run("erlmcp-admin", "apply", "--servers", str(path), *options)
    assert done.returncode == code, done
    return done.stdout + done.stderr


def tools(user):
    return {tool["name"] for tool in user.request("tools/list")["result"]["tools"]}


def test_check_all():
    """--check-all finds a seeded server that never worked, on any member"""
    notes = upstream("notes")
    servers = {"notes": {**notes, "command": "${PROGRAM}"}}
    with cluster(**servers) as lab:
        for node, program in zip(lab.nodes, (sys.executable, sys.executable, "false")):
            node.settings["PROGRAM"] = program
        lab.serve()
        assert "unchanged" in apply(lab, servers)
        assert f"{lab.nodes[2].name}: upstream" in apply(lab, servers, "--check-all", code=1)
        assert "revision 2" in apply(lab, {"notes": notes}, "--check-all")


def test_input_default():
    """a changed default is tested and takes effect, and restarts only the servers that use it"""
    old, new, other = upstream("notes", ["old"]), upstream("notes", ["new"]), upstream("other")
    servers = {"notes": {**old, "args": [*old["args"][:-1], "${input:catalog}"]}, "other": other}
    with cluster(other=other).with_secrets_key() as lab:
        lab.serve()
        ann = team.User(lab.nodes[1], "ann")
        for entry, tool in (old, "notes_old"), (new, "notes_new"):
            apply(lab, servers, inputs=[{"id": "catalog", "default": entry["args"][-1]}])
            wait_until(lambda tool=tool: tools(ann) == {tool, "other_t"}, WAIT_TIMEOUT_S, tool)
        restarts = wait_until(
            lambda: ann.node.log.grep("configuration changed; restarting"),
            WAIT_TIMEOUT_S,
            "the restart is logged",
        )
        assert len(restarts) == 1
        apply(lab, servers, inputs=[{"id": "catalog", "default": "/nonexistent"}], code=1)
        assert "has no value" in apply(lab, servers, code=1)


def test_stored_results():
    """no node delivers a task or resumes a call once a filter or the server's removal has withdrawn its tool"""
    servers = {
        "notes": upstream("notes", ["t", "other"]),
        "jobs": {
            "command": sys.executable,
            "args": [server_path("confidential_server.py")],
            "state": "user",
        },
    }
    with cluster(**servers) as lab:
        lab.serve("notes", "jobs")
        session = team.User(lab.nodes[0], "ann").initialize()
        alone = team.User(lab.nodes[0], "ann", session.key)
        started = alone.request("tools/call", name="jobs_job", arguments={"tag": "a"}, _meta=TASKS)
        assert "result" in started, started
        task = started["result"]["taskId"]
        with session.post("tools/call", name="notes_t", _meta={"progressToken": 1}) as response:
            event, *_ = sse.ids(response)

        def deliveries():
            for node in lab.nodes:
                session.node = alone.node = node
                yield "result" in alone.request("tasks/get", taskId=task, _meta=TASKS)
                yield not sse.last_message(session.resume(event))["result"].get("isError")

        for change, delivered in (
            ({"tools": ["t", "job"]}, True),
            ({"tools": ["other"]}, False),
            ({}, True),
            ({"disabled": True}, False),
        ):
            apply(lab, {name: {**entry, **change} for name, entry in servers.items()}, "--force")
            assert list(deliveries()) == [delivered] * 6, change
        apply(lab, {}, "--force")
        assert not any(deliveries())


def test_literal_value_and_empty_list():
    """without a secrets key, a literal setting that is no secret can be applied, and an empty list names what it removes"""
    notes = upstream("notes")
    verbose = {**notes, "env": {"LOG_LEVEL": "info"}}
    with cluster(notes=notes) as lab:
        lab.serve("notes")
        assert "revision 2" in apply(lab, {"notes": verbose})
        assert "revision 3" in apply(lab, {"notes": verbose, "wiki": notes})
        output = apply(lab, {})
        assert "notes" in output and "wiki" in output


def test_key_rotation_status():
    """every node says when the old key can be deleted, but not before all have the new one"""
    old, new = new_key_line(), new_key_line()

    def install(node, text):
        write_private(
            node.settings.setdefault("ERLMCP_SECRETS_KEY_FILE", f"{lab.directory}/{node.name}.key"),
            text,
        )

    def wait_reported(node, text):
        wait_until(
            lambda: text in node.status().get("key_rotation", "no rotation"), WAIT_TIMEOUT_S, text
        )

    with cluster(notes=upstream("notes")) as lab:
        for node in lab.nodes:
            install(node, old)
        lab.serve("notes")
        first = lab.nodes[0]
        install(first, old + new)
        wait_reported(first, "lacks the newest one")
        for node in lab.nodes:
            install(node, old + new)
        for node in lab.nodes:
            wait_reported(node, "You can delete")
        assert "Keys     all secrets use key" in first.admin("status").text
        install(first, new)
        wait_reported(first, "no rotation")
        first.restart()
        lab.wait_serving()
        assert tools(team.User(first, "ann")) == {"notes_t"}
