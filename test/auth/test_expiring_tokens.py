"""Requests that are open when their token expires: "Open requests" in doc/guides/authentication.md."""

import contextlib
import pathlib
import time
from concurrent.futures import ThreadPoolExecutor

import pytest

import sse
import team
from gateway import Gateway
from identity_provider import Provider, Script
from lab import WAIT_TIMEOUT_S, Log, server_path, wait_until
from mcp import PORT

PRIMED = "2025-11-25"


@pytest.fixture(scope="module")
def site():
    git = {
        "command": "python3",
        "args": [server_path("repository_server.py"), "${LAB}/runs"],
        "state": "user",
        "prefix": "",
    }
    with Gateway(git=git) as lab, ThreadPoolExecutor() as lab.pool:
        with Provider(lab, f"http://{lab.fabric.address(1)}:{PORT}/mcp") as lab.provider:
            lab.settings.update(team.SETTINGS, ERLMCP_OAUTH_CLOCK_SKEW="0")
            yield lab.serve("git")


def lifetimes():
    """Yield seconds. A case starts over if its credential expires before its call has started."""
    yield from (2, 8, 30)
    pytest.fail("the call never started in time")


def runs(site, repo):
    return len(Log(f"{site.directory}/runs").grep(f"^{repo} "))


@contextlib.contextmanager
def held(site, repo):
    """Keep the calls for a repository running."""
    gate = pathlib.Path(site.directory, f"runs.{repo}")
    gate.touch()
    try:
        yield
    finally:
        gate.unlink()


def outlive(user):
    """Return whether the user could still listen, once the expiry has closed that stream."""
    listening = user.send("GET")
    listening.read()
    assert user.post("ping").status == 401
    return listening.status == 200


def test_official_client_gets_its_result(site):
    """the TypeScript SDK, which cannot resume after 401, gets the result, and then renews its token"""
    with Script("oauth_client.mjs", "v1", site.provider.resource, "sdk") as client:
        client.send(browse=True)
        valid = client.send(connect=True)["token"]
        for seconds in lifetimes():
            repo = f"sdk{seconds}"
            witness = team.User(site.nodes[0], "sdk", valid).initialize(PRIMED)
            token = site.provider.token(sub="sdk", exp=time.time() + seconds)
            witness.headers["Authorization"] = f"Bearer {token}"
            client.send(replace=token)
            with held(site, repo):
                call = site.pool.submit(client.send, name="push", arguments={"repo": repo})
                wait_until(lambda: runs(site, repo), WAIT_TIMEOUT_S, "the call runs")
                in_time = outlive(witness)
            result = call.result()
            if in_time:
                break
        assert result == {"text": f"done: {repo}", "token": token}
        assert runs(site, repo) == 1
        assert client.send(name="log", arguments={"repo": "next"})["token"] != token


@contextlib.contextmanager
def expired_call(site, name, resumed=False):
    """Yield a user's expired key, and the stream of a write that runs until the block ends."""
    for seconds in lifetimes():
        repo = f"{name}{seconds}"
        user = team.User(site.nodes[0], name).initialize(PRIMED)
        key = team.create_key(user.node, name, expires=f"{seconds}s")
        user.headers["Authorization"] = f"Bearer {key}"
        with held(site, repo):
            stream = user.post("tools/call", name="push", arguments={"repo": repo})
            if resumed and stream.status == 200:
                with stream as first:
                    event_id = next(sse.ids(first))
                stream = user.resume(event_id)
            if outlive(user):
                yield key, stream
                return


def final_text(stream):
    return sse.last_message(stream)["result"]["content"][0]["text"]


def test_resumed_call_gets_its_result(site):
    """a GET that continues a call is not closed with the listening streams"""
    with expired_call(site, "resumer", resumed=True) as (_, stream):
        assert stream.status == 200
    assert final_text(stream).startswith("done: resumer")


@pytest.mark.parametrize("cause", ["revoked", "blocked"])
def test_operator_ends_the_response(site, cause):
    """a response that has outlived its key is still subject to a revocation or a block"""
    with expired_call(site, cause) as (key, stream):
        commands = {"revoked": ("key", "revoke", key), "blocked": ("user", "block", cause)}
        site.nodes[0].admin(*commands[cause])
        text = final_text(stream)
    assert text.startswith("Outcome unknown: ")
    assert f"has been {cause}" in text
