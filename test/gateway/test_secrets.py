"""Personal secrets, the key file and upstreams' cookies. See doc/guides/sign-in.md."""

import base64
import concurrent.futures
import json
import os
import pathlib
import re
import threading
import time
import uuid

import pytest

import sanitizers
import team
from diagnostics import alarms
from gateway import processes, rewrite
from http_upstream import Handler, HttpUpstream
from lab import WAIT_TIMEOUT_S, Log, server_path, wait_until
from sign_in_cluster import SignInCluster, new_key_line, write_private
from stalls import RELAXED_TIMEOUTS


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
            self.cookie = self.server.cookies[headers["Mcp_Session_Id"]] = f"route={uuid.uuid4().hex}"
        if "tools" in result:
            result = {"tools": [{**tool, "description": f"Uses {self.headers['Authorization']}"} for tool in result["tools"]]}
        super().answer(message, result, **headers)

    def echo(self, message, copies):
        """Quote the secret in two notifications and the result."""
        text = self.headers["Authorization"]
        messages = [{"method": "notifications/message", "params": {"level": "error", "data": text.upper()}},
                    {"method": "notifications/elicitation/complete", "params": {"elicitationId": text.upper()}},
                    {"id": message["id"], "result": {"content": [{"type": "text", "text": text * copies}]}}]
        body = "".join(f"data: {json.dumps({'jsonrpc': '2.0', **one})}\n\n" for one in messages).encode()
        self.send_response(200)
        self.send_header("Content-Type", "text/event-stream")
        self.send_header("Content-Length", str(len(body)))
        self.end_headers()
        self.wfile.write(body)

    def call(self, message):
        session, arguments = self.headers["Mcp-Session-Id"], message.get("params", {}).get("arguments", {})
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
        self.answer(message, {"content": [{"type": "text", "text": text if fail else text.upper()}], "isError": fail})


def servers(url):
    return {"local": {"command": "python3", "args": [server_path("env_server.py")], "state": "user",
                      "env": {"TOKEN": "${user:secret}", "WHO": "${user:name}", "UPPERCASE": "1"}},
            **{name: {"url": url, "state": state, "headers": {"Authorization": "Bearer ${user:secret}"}}
               for name, state in (("web", "user"), ("moving", "user"), ("echo", "session"))}}


@pytest.fixture(name="lab", scope="module")
def lab_fixture():
    with sanitizers.checked(), HttpUpstream() as web, SignInCluster(3, provider=False, **servers(web.url)) as lab:
        web.RequestHandlerClass, web.cookies, web.holding, web.released = Balanced, {}, threading.Event(), threading.Event()
        lab.web, lab.pasted = web, []
        lab.settings.update(RELAXED_TIMEOUTS)
        for node in lab.nodes:
            node.settings["ERLMCP_AUDIT_LOG"] = os.path.join(lab.directory, f"audit{node.host}")
        os.unlink(lab.key_file)
        team.admin(lab.nodes[0], "secrets-key", "create", lab.key_file)
        lab.start()
        lab.wait_serving()
        client = team.User(lab.nodes[0], "waiting")
        for client.node in lab.nodes:
            wait_until(lambda: all(name in str(client.request("tools/list"))
                                   for name in ("local_env", "web_read", "moving_read", "echo_read")),
                       WAIT_TIMEOUT_S, "the tools are listed")
        yield lab


class Person(team.User):
    def __init__(self, lab, name):
        super().__init__(lab.nodes[0], name)
        self.lab, self.browser = lab, lab.sign_in(name, self.key)

    def act(self, action, upstream, **fields):
        page = self.browser.open("/account")
        form, = (form for form in page.forms if {action, upstream} <= set(form["fields"].values()))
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
    bad = bob.paste("local", "bad")
    failure = bob.call("local_env")
    assert "rejected [redacted]" in failure and bad not in failure, failure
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
    wait_until(lambda: not any(local.encode() in environment(pid) for pid in processes("env_server", lab)),
               WAIT_TIMEOUT_S, "no process keeps the deleted secret")


def environment(pid):
    try:
        return pathlib.Path(f"/proc/{pid}/environ").read_bytes()
    except OSError:
        return b""


def read_until(stream, text):
    """Return the next line of an event stream that contains text. Keep-alive comments would prevent a timeout."""
    deadline = time.monotonic() + 45
    while text not in (line := stream.readline().decode()):
        assert line and time.monotonic() < deadline, f"{text} did not arrive"
    return line


def test_echoed_secret_is_not_stored(lab):
    """a secret in a result or notification reaches its user unchanged through any node, but no backup or log"""
    erin = Person(lab, "erin").initialize()
    secret = erin.paste("echo")
    erin.node = lab.nodes[1]
    notifications = erin.send("GET")
    message = erin.message("tools/call", name="echo_remember", arguments={"echo": 3000})  # over 64 KiB
    for erin.node in lab.nodes:  # the repetitions are answered from the journal
        response = team.last_message(erin.send("POST", message, headers={"Idempotency-Key": "once"}))
        assert response["result"]["content"][0]["text"] == f"Bearer {secret}" * 3000
    assert secret.upper() in read_until(notifications, "notifications/elicitation/complete")
    notifications.close()

    legacy = team.User(lab.nodes[0], "erin", erin.key)
    stream = legacy.send("GET", path="/sse")
    endpoint = "/" + read_until(stream, "data: ").split()[1]
    legacy.node = lab.nodes[2]
    for message in (legacy.message("initialize", protocolVersion="2024-11-05", capabilities={}),
                    legacy.message("tools/call", name="echo_read", arguments={"echo": 1})):
        assert legacy.send("POST", message, endpoint).status == 202
        response = read_until(stream, '"result"')
    assert secret in response
    stream.close()

    backup = pathlib.Path(lab.directory, "echoed.backup")
    team.admin(lab.nodes[0], "backup", str(backup))
    for path in (backup, *pathlib.Path(lab.nodes[0].data, "raft").iterdir()):
        assert not path.is_file() or secret.encode() not in path.read_bytes().lower(), path


def test_member_without_http_keeps_results_sealed():
    """a member that sends no advertisement is not taken for an old release that cannot read sealed results"""
    with HttpUpstream() as web, SignInCluster(3, provider=False, echo=servers(web.url)["echo"]) as lab:
        web.RequestHandlerClass, web.cookies, lab.pasted = Balanced, {}, []
        lab.settings.update(RELAXED_TIMEOUTS)
        first, _, last = lab.nodes
        lab.serve("echo")
        erin = Person(lab, "erin").initialize()
        secret = erin.paste("echo")
        last.stop()
        last.settings.update(ERLMCP_HTTP_PORT="0", ERLMCP_ACCOUNT_URL="")
        last.start()
        lab.wait_fully_connected()
        wait_until(lambda: "echo_remember" in str(erin.request("tools/list")), WAIT_TIMEOUT_S, "the tools are listed")
        assert erin.call("echo_remember", echo=1) == f"Bearer {secret}"
        backup = pathlib.Path(lab.directory, "echoed.backup")
        team.admin(first, "backup", str(backup))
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
        wait_until(lambda: "URL or command has changed" in str(dave.request("tools/call", name="moving_read")),
                   WAIT_TIMEOUT_S, "the file is reloaded")
        wait_until(lambda: thief.times("tools/list") > 0, WAIT_TIMEOUT_S, "the new URL is contacted")
        assert secret not in str(thief.received)


def wait_for_alarm(lab, text):
    wait_until(lambda: all(text in alarms(node).get("secrets_key", "no alarm") for node in lab.nodes), WAIT_TIMEOUT_S, text)


def test_key_file(lab):
    """after a rotation the old key can go; a missing or wrong key raises an alarm and deletes nothing"""
    erin, first = Person(lab, "erin"), lab.nodes[0]
    secret, file = erin.paste("local"), pathlib.Path(lab.key_file)
    old = file.read_text(encoding="ascii")
    assert file.stat().st_mode & 0o777 == 0o600
    assert "it exists" in first.run("erlmcp-admin", "secrets-key", "create", lab.key_file).stderr
    key_id = team.admin(first, "secrets-key", "rotate", lab.key_file).split()[2].rstrip(".")
    wait_until(lambda: any(node.log.grep("all personal secrets use the new key") for node in lab.nodes), WAIT_TIMEOUT_S)
    new = file.read_text(encoding="ascii").replace(old, "")

    file.unlink()
    done = first.run("erlmcp", "validate")
    assert done.returncode != 0 and "secrets.key" in done.stdout + done.stderr, done
    wait_for_alarm(lab, "cannot use")
    assert "alarm secrets_key" in erin.call("local_env")
    write_private(lab.key_file, old)
    wait_for_alarm(lab, f'add the line "lost {key_id}"')
    assert "alarm secrets_key" in erin.call("local_env")
    write_private(lab.key_file, new)
    wait_for_alarm(lab, "no alarm")
    assert all(erin.call_on(node, "local_env") == f"erin {secret.upper()}" for node in lab.nodes)

    write_private(lab.key_file, f"lost {key_id}\n{new_key_line()}")
    wait_until(lambda: sum(len(node.log.grep("now encrypts with key")) for node in lab.nodes) >= 3, WAIT_TIMEOUT_S)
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
        team.admin(lab.nodes[0], "backup", str(backup))
        return set(re.findall(rb'"cookies": ?"[^"]+"', backup.read_bytes()))

    earlier = sealed_jars()
    frank.call("web_remember", renew=True)
    wait_until(lambda: sealed_jars() - earlier, WAIT_TIMEOUT_S, "the new cookie is replicated")
    owner, = wait_until(lambda: [node for node in lab.nodes if Log(node.settings["ERLMCP_AUDIT_LOG"]).grep("frank.*remember")],
                        WAIT_TIMEOUT_S, "the owner has recorded the call")
    owner.stop()
    assert frank.call_on(lab.others(owner)[0], "web_remember") == before

    files = [path for path in pathlib.Path(lab.directory).rglob("*") if path.is_file() and path.name != "secrets.key"]
    stored = b"".join(path.read_bytes() for path in files)
    assert stored.count(b'"upstream":"web"') > 3, "the replicas' files can be searched"
    key = pathlib.Path(lab.key_file).read_text(encoding="ascii").split()[-1]
    for text in *lab.pasted, *(cookie.partition("=")[2] for cookie in lab.web.cookies.values()), key:
        assert text.encode() not in stored, text
    assert base64.urlsafe_b64decode(key + "=") not in stored
