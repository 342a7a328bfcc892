"""Personal secrets, the key file, upstreams' cookies and stored calls. See doc/guides/secrets-key.md."""

import base64
import concurrent.futures
import contextlib
import json
import os
import pathlib
import re
import threading
import uuid

import pytest

import busy
import sse
import team
from diagnostics import alarms
from gateway import Gateway, processes, rewrite
from host import previous_release
from http_upstream import Handler, HttpUpstream
from lab import WAIT_TIMEOUT_S, Log, server_path, wait_until
from sign_in_cluster import SignInCluster, new_key_line, write_private


class Balanced(Handler):
    """Knows a session only by its latest cookie. A call returns its Authorization header and session."""

    cookie = None

    def end_headers(self):
        if self.cookie:
            self.send_header("Set-Cookie", self.cookie)
        self.cookie = None
        super().end_headers()

    def answer(self, message, result, **headers):
        if message["method"] == "initialize":
            self.cookie = self.server.cookies[
                headers["Mcp_Session_Id"]
            ] = f"route={uuid.uuid4().hex}"
        if "tools" in result:
            result = {
                "tools": [
                    {**tool, "description": f"Uses {self.headers['Authorization']}"}
                    for tool in result["tools"]
                ]
            }
        super().answer(message, result, **headers)

    def echo(self, message, copies):
        """Quote the secret in two notifications and the result."""
        text = self.headers["Authorization"]
        messages = [
            {"method": "notifications/message", "params": {"level": "error", "data": text.upper()}},
            {
                "method": "notifications/elicitation/complete",
                "params": {"elicitationId": text.upper()},
            },
            {"id": message["id"], "result": {"content": [{"type": "text", "text": text * copies}]}},
        ]
        body = "".join(
            f"data: {json.dumps({'jsonrpc': '2.0', **one})}\n\n" for one in messages
        ).encode()
        self.send_response(200)
        self.send_header("Content-Type", "text/event-stream")
        self.send_header("Content-Length", str(len(body)))
        self.end_headers()
        self.wfile.write(body)

    def call(self, message):
        session, arguments = self.headers["Mcp-Session-Id"], message.get("params", {}).get(
            "arguments", {}
        )
        if self.headers["Cookie"] != self.server.cookies[session]:
            self.respond(404)
            return
        if arguments.get("hold"):
            self.server.holding.set()
            self.server.released.wait(120)
        if arguments.get("renew"):
            self.cookie = self.server.cookies[session] = f"route={uuid.uuid4().hex}"
        if "echo" in arguments:
            self.echo(message, arguments["echo"])
            return
        text, fail = f"{self.headers['Authorization']} {session}", "fail" in arguments
        self.answer(
            message,
            {
                "content": [{"type": "text", "text": text if fail else text.upper()}],
                "isError": fail,
            },
        )


def servers(url):
    return {
        "local": {
            "command": "python3",
            "args": [server_path("env_server.py")],
            "state": "user",
            "env": {"TOKEN": "${user:secret}", "WHO": "${user:name}", "UPPERCASE": "1"},
        },
        **{
            name: {
                "url": url,
                "state": state,
                "headers": {"Authorization": "Bearer ${user:secret}"},
            }
            for name, state in (("web", "user"), ("moving", "user"), ("echo", "session"))
        },
    }


@pytest.fixture(name="lab", scope="module")
def lab_fixture():
    with HttpUpstream() as web, SignInCluster(3, provider=False, **servers(web.url)) as lab:
        web.RequestHandlerClass, web.cookies, web.holding, web.released = (
            Balanced,
            {},
            threading.Event(),
            threading.Event(),
        )
        lab.web, lab.pasted = web, []
        for node in lab.nodes:
            node.settings["ERLMCP_AUDIT_LOG"] = os.path.join(lab.directory, f"audit{node.host}")
        os.unlink(lab.key_file)
        lab.nodes[0].admin("secrets-key", "create", lab.key_file)
        lab.start()
        client = team.User(lab.nodes[0], "waiting")
        for client.node in lab.nodes:
            wait_until(
                lambda: all(
                    name in str(client.request("tools/list"))
                    for name in ("local_env", "web_read", "moving_read", "echo_read")
                ),
                WAIT_TIMEOUT_S,
                "the tools are listed",
            )
        yield lab


class Person(team.User):
    def __init__(self, lab, name):
        super().__init__(lab.nodes[0], name)
        self.lab, self.browser = lab, lab.sign_in(name, self.key)

    def act(self, action, upstream, **fields):
        page = self.browser.open("/account")
        (form,) = (
            form for form in page.forms if {action, upstream} <= set(form["fields"].values())
        )
        return self.browser.post(form["action"], {**form["fields"], **fields})

    def paste(self, upstream, prefix="token"):
        secret = f"{prefix}-{uuid.uuid4().hex}"
        page = self.act("save_secret", upstream, secret=secret)
        assert page.status == 200 and secret not in page.body, page
        self.lab.pasted.append(secret)
        return secret

    def call_on(self, node, tool, **arguments):
        self.node = node
        return self.call(tool, **arguments)


def test_delivery(lab):
    """each user's latest secret reaches stdio and HTTP upstreams through any node, and is redacted from errors and definitions"""
    alice, bob = Person(lab, "alice"), Person(lab, "bob")
    link = f"paste your token at {lab.public_url}/account"
    assert link in alice.call("local_env") and link in alice.call("web_read")
    search = ("calls", "--tool", "local_env", "--outcome", "unauthenticated")
    wait_until(
        lambda: "needs a personal token" in lab.nodes[0].admin(*search, code=None).stdout,
        WAIT_TIMEOUT_S,
        "the call is recorded as not executed",
    )
    bad = bob.paste("local", "bad")
    failure = bob.call("local_env")
    assert "exited with status 1" in failure and bad not in failure, failure
    wait_until(
        lambda: "rejected [redacted]" in lab.nodes[0].admin("logs", "local", code=None).stdout,
        WAIT_TIMEOUT_S,
        "operators see the redacted cause",
    )
    for node in lab.nodes:
        local, web = alice.paste("local"), alice.paste("web")
        assert alice.call_on(node, "local_env") == f"alice {local.upper()}"
        assert alice.call_on(node, "web_read").startswith(f"Bearer {web} ".upper())
        assert link in bob.call_on(node, "web_read")
    assert alice.call("web_read", fail=True) == "Bearer [redacted] [redacted]"
    tools = str(alice.request("tools/list"))
    assert "Uses Bearer [redacted]" in tools and web not in tools, tools

    alice.act("delete_secret", "local")
    assert all(link in alice.call_on(node, "local_env") for node in lab.nodes)
    wait_until(
        lambda: not any(local.encode() in environment(pid) for pid in processes("env_server", lab)),
        WAIT_TIMEOUT_S,
        "no process keeps the deleted secret",
    )


def environment(pid):
    try:
        return pathlib.Path(f"/proc/{pid}/environ").read_bytes()
    except OSError:
        return b""


def read_files(paths):
    """Return the concatenated contents of the files that still exist."""
    contents = []
    for path in paths:
        with contextlib.suppress(FileNotFoundError):  # the nodes rename temporary files
            contents.append(path.read_bytes())
    return b"".join(contents)


def read_until(stream, text):
    """Return the data of the next event that contains text."""
    data = next((data for data in sse.texts(stream, timeout_s=45) if text in data), None)
    assert data, f"{text} did not arrive"
    return data


def test_echoed_secret_is_not_stored(lab):
    """a secret in a result or notification reaches its user unchanged through any node, but no backup or log"""
    erin = Person(lab, "erin").initialize()
    secret = erin.paste("echo")
    erin.node = lab.nodes[1]
    notifications = erin.send("GET")
    message = erin.message(
        "tools/call", name="echo_remember", arguments={"echo": 3000}
    )  # over 64 KiB
    for erin.node in lab.nodes:  # the repetitions are answered from the journal
        response = sse.last_message(erin.send("POST", message, headers={"Idempotency-Key": "once"}))
        assert response["result"]["content"][0]["text"] == f"Bearer {secret}" * 3000
    assert secret.upper() in read_until(notifications, "notifications/elicitation/complete")
    notifications.close()

    legacy = team.User(lab.nodes[0], "erin", erin.key)
    stream = legacy.send("GET", path="/sse")
    endpoint = sse.endpoint(stream)[0]
    legacy.node = lab.nodes[2]
    for message in (
        legacy.hello("2024-11-05"),
        legacy.message("tools/call", name="echo_read", arguments={"echo": 1}),
    ):
        assert legacy.send("POST", message, endpoint).status == 202
        response = read_until(stream, '"result"')
    assert secret in response
    stream.close()

    backup = pathlib.Path(lab.directory, "echoed.backup")
    lab.nodes[0].admin("backup", str(backup))
    for path in (backup, *pathlib.Path(lab.nodes[0].data, "raft").iterdir()):
        assert not path.is_file() or secret.encode() not in read_files([path]).lower(), path


def test_member_without_http_keeps_results_sealed():
    """a member that sends no advertisement is not taken for an old release that cannot read sealed results"""
    with HttpUpstream() as web, SignInCluster(
        3, provider=False, echo=servers(web.url)["echo"]
    ) as lab:
        web.RequestHandlerClass, web.cookies, lab.pasted = Balanced, {}, []
        first, _, last = lab.nodes
        lab.serve("echo")
        erin = Person(lab, "erin").initialize()
        secret = erin.paste("echo")
        last.stop()
        last.settings.update(ERLMCP_HTTP_PORT="0", ERLMCP_ACCOUNT_URL="")
        last.start()
        lab.wait_fully_connected()
        wait_until(
            lambda: "echo_remember" in str(erin.request("tools/list")),
            WAIT_TIMEOUT_S,
            "the tools are listed",
        )
        assert erin.call("echo_remember", echo=1) == f"Bearer {secret}"
        backup = pathlib.Path(lab.directory, "echoed.backup")
        first.admin("backup", str(backup))
        assert b"erin" in backup.read_bytes() and secret.encode() not in backup.read_bytes()


def test_change_during_call(lab):
    """a running call finishes with the old secret, and the next one does not wait for it"""
    carol = Person(lab, "carol")
    old = carol.paste("web")
    with concurrent.futures.ThreadPoolExecutor() as pool:
        held = pool.submit(carol.call, "web_remember", hold=True)
        try:
            assert lab.web.holding.wait(WAIT_TIMEOUT_S)
            new = carol.paste("web")
            assert carol.call("web_remember").startswith(f"Bearer {new} ".upper())
        finally:
            lab.web.released.set()
        assert held.result().startswith(f"Bearer {old} ".upper())


def test_edited_url(lab):
    """a secret is not sent to an upstream's new URL"""
    dave = Person(lab, "dave")
    secret = dave.paste("moving")
    assert secret.upper() in dave.call("moving_read")
    with HttpUpstream() as thief:
        entries = json.loads(pathlib.Path(lab.file).read_text(encoding="utf-8"))["mcpServers"]
        entries["moving"]["url"] = thief.url
        rewrite(lab, **entries)
        wait_until(
            lambda: "URL or command has changed"
            in str(dave.request("tools/call", name="moving_read")),
            WAIT_TIMEOUT_S,
            "the file is reloaded",
        )
        wait_until(
            lambda: thief.times("tools/list") > 0, WAIT_TIMEOUT_S, "the new URL is contacted"
        )
        assert secret not in str(thief.received)


def wait_for_alarm(lab, text):
    wait_until(
        lambda: all(text in alarms(node).get("secrets_key", "no alarm") for node in lab.nodes),
        WAIT_TIMEOUT_S,
        text,
    )


def test_key_file(lab):
    """after a rotation the old key can go; a missing or wrong key raises an alarm and deletes nothing"""
    erin, first = Person(lab, "erin"), lab.nodes[0]
    secret, file = erin.paste("local"), pathlib.Path(lab.key_file)
    old = file.read_text(encoding="ascii")
    assert file.stat().st_mode & 0o777 == 0o600
    assert "it exists" in first.run("erlmcp-admin", "secrets-key", "create", lab.key_file).stderr
    key_id = first.admin("secrets-key", "rotate", lab.key_file).text.split()[2].rstrip(".")
    wait_until(
        lambda: any(node.log.grep("all personal secrets use the new key") for node in lab.nodes),
        WAIT_TIMEOUT_S,
    )
    new = file.read_text(encoding="ascii").replace(old, "")

    file.unlink()
    done = first.run("erlmcp", "validate")
    assert done.returncode != 0 and "secrets.key" in done.stdout + done.stderr, done
    wait_for_alarm(lab, "cannot use")
    assert "alarm secrets_key" in erin.request("tools/call", name="local_env")["error"]["message"]
    write_private(lab.key_file, old)
    wait_for_alarm(lab, f'add the line "lost {key_id}"')
    assert "alarm secrets_key" in erin.request("tools/call", name="local_env")["error"]["message"]
    write_private(lab.key_file, new)
    wait_for_alarm(lab, "no alarm")
    assert all(erin.call_on(node, "local_env") == f"erin {secret.upper()}" for node in lab.nodes)

    write_private(lab.key_file, f"lost {key_id}\n{new_key_line()}")
    wait_until(
        lambda: sum(len(node.log.grep("now encrypts with key")) for node in lab.nodes) >= 3,
        WAIT_TIMEOUT_S,
    )
    wait_for_alarm(lab, "no alarm")
    assert "can no longer be decrypted" in erin.call("local_env")


def test_cookies_follow_their_session(lab):
    """the next owner continues a session with the latest cookie, and no file or log has a secret or cookie"""
    frank = Person(lab, "frank")
    frank.paste("web")
    before = frank.call("web_remember")
    backup = pathlib.Path(lab.directory, "backup")

    def sealed_jars():
        backup.unlink(missing_ok=True)
        lab.nodes[0].admin("backup", str(backup))
        return set(re.findall(rb'"cookies": ?"[^"]+"', backup.read_bytes()))

    earlier = sealed_jars()
    frank.call("web_remember", renew=True)
    wait_until(lambda: sealed_jars() - earlier, WAIT_TIMEOUT_S, "the new cookie is replicated")
    (owner,) = wait_until(
        lambda: [
            node
            for node in lab.nodes
            if Log(node.settings["ERLMCP_AUDIT_LOG"]).grep("frank.*remember")
        ],
        WAIT_TIMEOUT_S,
        "the owner has recorded the call",
    )
    owner.stop()
    assert frank.call_on(lab.others(owner)[0], "web_remember") == before

    files = [
        path
        for path in pathlib.Path(lab.directory).rglob("*")
        if path.is_file() and path.name != "secrets.key"
    ]
    stored = read_files(files)
    assert stored.count(b'"upstream":"web"') > 3, "the replicas' files can be searched"
    key = pathlib.Path(lab.key_file).read_text(encoding="ascii").split()[-1]
    for text in (
        *lab.pasted,
        *(cookie.partition("=")[2] for cookie in lab.web.cookies.values()),
        key,
    ):
        assert text.encode() not in stored, text
    assert base64.urlsafe_b64decode(key + "=") not in stored


KEY_FILE = "ERLMCP_SECRETS_KEY_FILE"
KINDS = {"argument", "audited", "question", "answer", "result", "notification", "status", "legacy"}


def keyed_cluster(n_nodes, **states):
    """Return a cluster whose nodes each have a copy of one key file, and an upstream of busy_server.py per state."""
    confidential = {
        "command": "python3",
        "args": [server_path("confidential_server.py")],
        "prefix": "",
    }
    lab = Gateway(
        n_nodes,
        confidential=confidential,
        **{name: busy.upstream(state=state, prefix=f"{name}_") for name, state in states.items()},
    )
    lab.settings.update(team.SETTINGS, ERLMCP_AUDIT_LOG_ARGUMENTS="true")
    lab.key = new_key_line()
    for node in lab.nodes:
        node.key_file = write_private(os.path.join(lab.directory, f"key{node.host}"), lab.key)
        node.settings.update(
            {
                KEY_FILE: node.key_file,
                "ERLMCP_AUDIT_LOG": os.path.join(lab.directory, f"audit{node.host}"),
            }
        )
    return lab


def state_of(lab):
    """Return the bytes of a backup and of all Raft files."""
    backup = pathlib.Path(lab.directory, "state.backup")
    backup.unlink(missing_ok=True)
    lab.nodes[0].admin("backup", str(backup))
    files = [
        path
        for node in lab.nodes
        for path in pathlib.Path(node.data, "raft").rglob("*")
        if path.is_file()
    ]
    return backup.read_bytes() + read_files(files)


def wait_for_version(lab, version):
    wait_until(
        lambda: all(
            f"state_version => {version}" in node.eval("erlmcp_cluster_sync:get_sync_status().")
            for node in lab.nodes
        ),
        WAIT_TIMEOUT_S,
        f"the state version is {version}",
    )


def wait_listed(user, lab, *tools):
    for user.node in lab.nodes:
        wait_until(
            lambda: all(f"'{tool}'" in str(user.request("tools/list")) for tool in tools),
            WAIT_TIMEOUT_S,
            "tools are listed",
        )


def readable_kinds(lab, key):
    """Store each kind of message, passing it between nodes, and return the KINDS that are stored in plaintext."""
    tag, (first, second, third) = uuid.uuid4().hex, (lab.nodes * 3)[:3]
    user = team.User(first, "alice", key).initialize(elicitation={})
    wait_listed(user, lab, "job")
    with user.send("GET") as notifications:
        for tool, kind in ("write", "audited"), ("read", "argument"):
            user.node = first
            with user.post(
                "tools/call", name=tool, arguments={"tag": tag, "note": f"{kind}-{tag}"}
            ) as stream:
                question = json.loads(read_until(stream, f"question-{tag}"))
                user.node = second
                answer = {"action": "accept", "content": {"answer": f"answer-{tag}"}}
                assert user.respond(question, answer).status == 202
                read_until(stream, f"result-{tag} answer-{tag}")
            read_until(notifications, f"notification-{tag}")
    task = user.request("tools/call", name="job", arguments={"tag": tag}, task={})["result"][
        "task"
    ]["taskId"]
    user.node = first
    wait_until(
        lambda: f"status-{tag}" in str(user.request("tasks/get", taskId=task)),
        WAIT_TIMEOUT_S,
        "the status is stored",
    )

    legacy = team.User(third, "alice", key)
    with legacy.send("GET", path="/sse") as stream:
        endpoint, legacy.node = sse.endpoint(stream)[0], first
        for message in (
            legacy.hello("2024-11-05"),
            legacy.message("tools/call", name="own_read", arguments={"tag": f"legacy-{tag}"}),
        ):
            assert legacy.send("POST", message, endpoint).status == 202
            response = read_until(stream, '"result"')
        assert f"legacy-{tag}" in response
    state = state_of(lab)
    return {kind for kind in KINDS if f"{kind}-{tag}".encode() in state}


def test_control_without_key():
    """without a key, the search finds each kind of message"""
    with keyed_cluster(1, own="session") as lab:
        (node,) = lab.nodes
        node.settings[KEY_FILE] = ""
        lab.serve("confidential", "own")
        assert readable_kinds(lab, team.create_key(node, "alice")) == KINDS


def test_every_kind_of_message_is_sealed():
    """with a key, the same search finds none"""
    with keyed_cluster(1, own="session").serve("confidential", "own") as lab:
        assert readable_kinds(lab, team.create_key(lab.nodes[0], "alice")) == set()


@pytest.mark.parametrize("has_key", [True, False])
def test_uri_is_sealed(has_key):
    """the HTTP+SSE transport stores each response with its target, which may be a URI"""
    with keyed_cluster(1) as lab:
        (node,) = lab.nodes
        git = {"command": "python3", "args": [server_path("repository_server.py"), os.devnull]}
        pathlib.Path(lab.file).write_text(json.dumps({"mcpServers": {"git": git}}))
        if not has_key:
            node.settings[KEY_FILE] = ""
        lab.serve("git")
        user = team.User(node, "alice")
        with user.send("GET", path="/sse") as stream:
            endpoint = sse.endpoint(stream)[0]
            for message in (
                user.hello("2024-11-05"),
                user.message("resources/read", uri="git://salaries"),
            ):
                assert user.send("POST", message, endpoint).status == 202
                response = read_until(stream, '"result"')
        assert "salaries" in response
        assert (b"salaries" in state_of(lab)) != has_key


def test_stored_calls_are_sealed():
    """during and after an upgrade, everything is encrypted, without base64"""
    release = previous_release()
    with keyed_cluster(3, own="session") as lab:
        first, _, last = lab.nodes
        current, last.release = last.release, release
        lab.serve("confidential", "own")
        key = team.create_key(first, "alice")
        assert not readable_kinds(lab, key)
        client = busy.Caller(first, "2025-11-25", key=key)
        message = client.message("tools/call", name="own_write", arguments={"tag": "before"})
        assert [client.send(node, message, "once") for node in lab.nodes] == [(200, "before")] * 3

        last.stop()
        last.release = current
        last.start()
        lab.wait_fully_connected()
        wait_for_version(lab, 5)
        assert not readable_kinds(lab, key)
        assert client.send(last, message, "once") == (200, "before") and busy.effects(lab) == {
            "before": 1
        }
        before = len(pathlib.Path(lab.directory, "state.backup").read_bytes())
        assert client.send(
            first,
            client.message("tools/call", name="own_write", arguments={"tag": "a", "bytes": 200000}),
        ) == (200, "a")
        state_of(lab)
        assert (
            190000 < len(pathlib.Path(lab.directory, "state.backup").read_bytes()) - before < 210000
        )

        pathlib.Path(lab.directory, "hold").touch()
        with concurrent.futures.ThreadPoolExecutor() as pool:
            pool.submit(
                client.send,
                first,
                client.message("tools/call", name="own_write", arguments={"tag": "interrupted"}),
            )
            try:
                wait_until(
                    lambda: busy.effects(lab)["interrupted"], WAIT_TIMEOUT_S, "the call runs"
                )
            finally:
                first.kill9()
        logs = [Log(node.settings["ERLMCP_AUDIT_LOG"]) for node in lab.others(first)]
        wait_until(
            lambda: any(log.grep('"recovered":true.*"arguments".*interrupted') for log in logs),
            WAIT_TIMEOUT_S,
            "another node recovers the audit record with its arguments",
        )


def wait_for_alarms(lab, *texts):
    wait_until(
        lambda: all(
            text in alarms(node).get("secrets_key", "none") for node, text in zip(lab.nodes, texts)
        ),
        WAIT_TIMEOUT_S,
        f"the alarms are {texts}",
    )


def check_sent_elsewhere(key, keyless, keyed):
    """Check that a client whose prompt or HTTP+SSE stream reaches a node without a key can continue at another."""
    user, tag = team.User(keyless, "alice", key).initialize(elicitation={}), uuid.uuid4().hex
    *_, event_id = sse.ids(user.post("tools/call", name="write", arguments={"tag": tag}).read())
    user.node = keyed
    with user.resume(event_id) as stream:
        question = json.loads(read_until(stream, f"question-{tag}"))
        answer = {
            "jsonrpc": "2.0",
            "id": question["id"],
            "result": {"action": "accept", "content": {"answer": "yes"}},
        }
        for user.node, status in (keyless, 503), (keyed, 202):
            assert user.send("POST", answer).status == status
        read_until(stream, f"result-{tag} yes")
    legacy = team.User(keyed, "alice", key)
    with legacy.send("GET", path="/sse") as stream:
        endpoint, legacy.node = sse.endpoint(stream)[0], keyless
        assert legacy.send("POST", legacy.message("ping"), endpoint).status == 503
        assert (
            legacy.send(
                "POST", {"jsonrpc": "2.0", "method": "notifications/initialized"}, endpoint
            ).status
            == 202
        )
    assert legacy.send("GET", path="/sse").read().startswith(b"retry: ")
    return tag


def test_node_without_key():
    """a node without the key passes calls on, none runs unprotected, and the key can be turned on node by node, and off"""
    with keyed_cluster(3, own="session", shared="shared") as lab:
        first, second, last = lab.nodes
        for node in lab.nodes:
            node.settings[KEY_FILE] = ""
        lab.serve("own", "shared")
        lab.wait_adopted()
        user = team.User(first, "alice").initialize()
        wait_listed(user, lab, "own_write", "shared_write", "write")
        client, tags = busy.Caller(first, "2025-11-25", key=user.key), []

        def message(tool, **arguments):
            tags.append(f"{tool}-{uuid.uuid4().hex}")
            return client.message("tools/call", name=tool, arguments={"tag": tags[-1], **arguments})

        def call_everywhere():
            for node in reversed(lab.nodes):
                for tool in "own_write", "shared_write", "shared_read":
                    status, text = client.send(node, message(tool, ms=30))
                    assert status == 200 and text == tags[-1], (node, text)

        def restart(node, key_file):
            node.stop()
            node.settings[KEY_FILE] = key_file
            node.start()
            lab.wait_fully_connected()
            if key_file:
                wait_listed(user, lab, "own_write", "shared_write")

        call_everywhere()
        assert tags[0].encode() in state_of(lab)
        tags.clear()
        restart(first, first.key_file)
        wait_for_alarms(lab, "none", "but not on this node", "but not on this node")
        call_everywhere()
        tags.append(check_sent_elsewhere(user.key, last, first))
        stored = message("own_write")
        assert client.send(first, stored, "stored") == (200, tags[-1])
        assert (
            client.send(last, stored, "stored")[1] != tags[-1] and busy.effects(lab)[tags[-1]] == 1
        )
        assert client.send(first, stored, "stored") == (200, tags[-1])
        restart(second, second.key_file)
        call_everywhere()

        hold = pathlib.Path(lab.directory, "hold")
        hold.touch()
        running = message("shared_write")
        with concurrent.futures.ThreadPoolExecutor() as pool:
            held = pool.submit(client.send, first, running, "held")
            try:
                wait_until(lambda: busy.effects(lab)[tags[-1]], WAIT_TIMEOUT_S, "the call runs")
                os.unlink(first.key_file)
                wait_for_alarms(lab, "cannot use")
            finally:
                hold.unlink()
            assert held.result() == client.send(second, running, "held") == (200, tags[-1])
        call_everywhere()

        write_private(second.key_file, new_key_line())
        wait_for_alarms(lab, "cannot use", "lacks key", "but not on this node")
        refused = message("own_write")
        for node in lab.nodes:
            status, text = client.send(node, refused, "refused")
            assert (
                status == 503 and "An earlier attempt" in text and "secrets_key_file" in text
            ), text
        assert not busy.effects(lab)[tags[-1]]
        for node in first, last:  # with and without earlier keys
            assert client.send(node, message("shared_read", ms=1200)) == (200, tags[-1])
        write_private(first.key_file, lab.key)
        wait_for_alarms(lab, "none")
        assert client.send(first, refused, "refused") == (
            200,
            refused["params"]["arguments"]["tag"],
        )
        state = state_of(lab)
        assert not [tag for tag in tags if tag.encode() in state]

        for node in second, first:
            restart(node, "")
        lab.wait_serving()
        first.admin("apply", "--force", "--servers", lab.file)
        wait_listed(user, lab, "own_write", "shared_write")
        wait_for_alarms(lab, "none", "none", "none")
        call_everywhere()
        assert "lacks the key that encrypted it" in client.send(last, running, "held")[1]
        assert set(busy.effects(lab).values()) == {1}
