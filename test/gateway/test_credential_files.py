"""Credential files that change. See "Rotating credentials" in doc/reference/servers.md."""

import pathlib
import tempfile
from concurrent.futures import ThreadPoolExecutor

import team
from gateway import Gateway
from http_upstream import HttpUpstream
from lab import server_path, wait_until

OLD, NEW = "first-credential", "second-credential"
STATES = ["session", "user", "shared", "cluster"]


def publish(volume, token):
    """Replace the files of a directory as Kubernetes does, by swapping one symbolic link."""
    snapshot = pathlib.Path(tempfile.mkdtemp(dir=volume))
    for name, contents in {"token": f"{token}\n", "env": f"TOKEN={token}\n"}.items():
        (snapshot / name).write_text(contents)
        if not (volume / name).is_symlink():
            (volume / name).symlink_to(f"..data/{name}")
    (volume / "..new").symlink_to(snapshot.name)
    (volume / "..new").replace(volume / "..data")


def server(**settings):
    args = [server_path("credential_server.py")]
    return {"command": "python3", "args": args, "sandbox": False, **settings}


def wait_logged(lab, pattern):
    wait_until(lambda: lab.log.grep(pattern), 60, f"the log has {pattern}")


def test_headers(tmp_path):
    """an HTTP session survives a rotation and an empty file, and both values are redacted"""
    publish(tmp_path, OLD)
    headers = {"Authorization": "Bearer ${file:%s/token}" % tmp_path}
    with HttpUpstream(secret="required") as web, Gateway(
        **{state: {"url": web.url, "headers": headers, "state": state} for state in STATES}
    ) as lab:
        web.tokens = {OLD}
        lab.settings.update(team.SETTINGS)
        alice = team.User(lab.serve(*STATES).nodes[0], "alice").initialize()

        def remember(word):
            return {alice.call(f"{state}_remember", word=word) for state in STATES}

        assert remember("a") == {"a"}
        publish(tmp_path, NEW)
        web.tokens = {NEW}
        assert remember("b") == {"a b"}

        publish(tmp_path, "")
        wait_logged(lab, "session: cannot reload a credential file: .*token is empty")
        assert remember("c") == {"a b c"}

        web.bad = "echo"
        echo = alice.request("tools/call", name="user_remember", arguments={"word": f"{OLD} {NEW}"})
        assert "[redacted] [redacted]" in str(echo)


def test_processes(tmp_path):
    """with every state, a call in flight finishes, and the next one gets the new value"""
    publish(tmp_path, OLD)
    reference = "${file:%s/token}" % tmp_path
    servers = {state: server(state=state, env={"TOKEN": reference}) for state in STATES}
    servers["spare"] = server(envFile=f"{tmp_path}/env")
    servers["mixed"] = server(env={"TOKEN": reference + "${user:name}"}, discovery={"TOKEN": "x"})
    markers = {state: tmp_path / state for state in STATES}
    with ThreadPoolExecutor(8) as pool, Gateway(**servers) as lab:
        lab.settings.update(team.SETTINGS)
        alice = team.User(lab.serve(*servers).nodes[0], "alice").initialize()

        def hold(state):
            call = pool.submit(alice.call, f"{state}_token", hold=str(markers[state]))
            wait_until(markers[state].exists, 60, "the call has started")
            return call

        def call_token(name):
            return str(alice.request("tools/call", name=f"{name}_token", arguments={}))

        assert alice.call("mixed_token") == OLD + "alice"
        held = [hold(state) for state in STATES]
        publish(tmp_path, NEW)
        for name in servers:
            wait_logged(lab, f"{name}: reloaded a changed credential file")
        waiting = pool.submit(call_token, "cluster")
        for name in "session", "user", "shared", "spare", "mixed":
            assert NEW in call_token(name), name
        assert not waiting.done()
        for marker in markers.values():
            marker.unlink()
        assert {call.result() for call in held} == {"finished with [redacted]"}
        assert NEW in waiting.result()


def test_without_calls(tmp_path):
    """a server that could not start recovers, and a subscription moves to the next process"""
    publish(tmp_path, "expired")
    subscribed = tmp_path / "subscribed"
    subscribed.touch()
    with Gateway(up=server(envFile=f"{tmp_path}/env", env={"SUBSCRIBED": str(subscribed)})) as lab:
        lab.following_files().start()
        wait_logged(lab, "up: exited with status 1")
        publish(tmp_path, OLD)
        lab.wait_listed("up")
        client = team.NodeClient(lab.nodes[0]).initialize()
        (resource,) = client.request("resources/list")["result"]["resources"]
        assert "result" in client.request("resources/subscribe", uri=resource["uri"])
        wait_until(lambda: subscribed.read_text() == OLD, 60, "the first process is subscribed")
        publish(tmp_path, NEW)
        wait_until(lambda: subscribed.read_text() == NEW, 60, "its successor is subscribed")
