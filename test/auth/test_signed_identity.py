"""${user:jwt}, verified by a server of the official SDK with jose. See doc/guides/signed-identity.md."""

import base64
import concurrent.futures
import contextlib
import http.client
import json
import os
import pathlib
import subprocess

import pytest

import team
from balancer import Balancer
from gateway import Gateway, python, rewrite
from http_upstream import HttpUpstream, free_port, running
from lab import wait_until
from mcp import CLIENTS, NODE, PORT
from sign_in_cluster import SignInCluster, write_private

JWKS = "/.well-known/jwks.json"
SIGNED = {"Authorization": "Bearer ${user:jwt}"}
SHARED_TOKEN = "shared-token-for-everybody"
TOKEN_START = "eyJhbGci"
UPSTREAMS = {"mcp": "http", "sessionless": "http", "sse": "sse"}


@pytest.fixture(name="lab", scope="module")
def lab_fixture():
    if not os.path.exists(NODE):
        pytest.skip("the official packages are not installed: tools/deps/node.sh")
    with SignInCluster(3, provider=False, good=python("good", state="shared")) as lab:
        rules = {"groups": {"admins": ["alice"]}, "rules": [{"users": ["*"], "upstreams": ["*"]}]}
        lab.settings.update(
            ERLMCP_MCP_RULES_FILE=write_private(
                os.path.join(lab.directory, "rules"), json.dumps(rules)
            ),
        )
        lab.serve("good")
        lab.port = free_port()
        balancer = Balancer(
            "127.0.0.1:0",
            [f"{lab.fabric.address(node.host)}:{PORT}" for node in lab.nodes],
            relaxed=True,
        ).start()
        wait_until(lambda: all(server.up for server in balancer.servers), 30, "all nodes are ready")
        with running(
            [
                NODE,
                os.path.join(CLIENTS, "verifying_server.mjs"),
                str(lab.port),
                lab.public_url,
                f"http://127.0.0.1:{balancer.port}{JWKS}",
            ],
            lab.port,
        ):
            rewrite(
                lab,
                **{
                    name: {
                        "url": f"http://127.0.0.1:{lab.port}/{name}",
                        "type": kind,
                        "state": "user",
                        "headers": SIGNED,
                    }
                    for name, kind in UPSTREAMS.items()
                },
            )
            for node in lab.nodes:
                user = team.User(node, "carol")
                wait_until(
                    lambda user=user: str(user.request("tools/list")).count("_whoami") == 3,
                    60,
                    "the tools are listed",
                )
            yield lab


def whoami(user, upstream="mcp"):
    text = user.call(f"{upstream}_whoami")
    assert text.startswith("{"), text
    return json.loads(text)


def whoami_with_official_client(user):
    url = f"http://{user.node.lab.fabric.address(user.node.host)}:{PORT}/mcp/mcp"
    return json.loads(
        subprocess.check_output(
            [NODE, "one_call.mjs", url, user.key, "whoami"], cwd=CLIENTS, env={}, timeout=60
        )
    )


def ask_server(lab, path, token=""):
    with contextlib.closing(
        http.client.HTTPConnection("127.0.0.1", lab.port, timeout=30)
    ) as connection:
        connection.request("GET", path, headers={"Authorization": f"Bearer {token}"})
        response = connection.getresponse()
        return response.status, response.read()


def published(node):
    return [
        key["kid"]
        for key in json.load(team.User(node, "", key="unused").send("GET", path=JWKS))["keys"]
    ]


def test_without_a_key_or_user():
    """nothing is sent unless the node can sign and the caller is a user, and validate and apply say what to set"""
    with HttpUpstream() as web, Gateway(good=python("good")) as lab:
        lab.settings.update(team.SETTINGS, ERLMCP_MCP_TOKEN=SHARED_TOKEN)
        node = lab.serve("good").nodes[0]
        entry = {
            "url": web.url,
            "headers": {"X-Who": "${user:jwt}"},
            "discovery": {"X-Who": "${LAB}"},
        }
        assert "set secrets_key_file" in apply_error(lab, entry)
        rewrite(lab, web=entry)
        done = node.run("erlmcp", "validate")
        assert done.returncode != 0 and "needs a signing key" in done.stdout + done.stderr
        wait_until(lambda: lab.log.grep("MCP server web: [0-9]+ tool"), 30, "web is up")
        assert "set secrets_key_file" in team.User(node, "alice").initialize().call(
            "web_remember", word="a"
        )
        assert "personal API key" in team.User(node, "", key=SHARED_TOKEN).initialize().call(
            "web_remember", word="a"
        )
        assert {headers["X-Who"] for _, headers in web.received} == {lab.directory}


@pytest.mark.parametrize("upstream", UPSTREAMS)
def test_each_call_names_its_caller(lab, upstream):
    """concurrent calls have their own groups, even those of one user on one instance, in every protocol version"""
    callers = [
        (team.User(lab.nodes[0], "alice", groups="dev").initialize(), ["dev", "admins"]),
        (team.User(lab.nodes[1], "alice", groups="ops"), ["ops", "admins"]),
        (team.User(lab.nodes[2], "bob").initialize("2025-03-26"), []),
    ] * 4
    with concurrent.futures.ThreadPoolExecutor(len(callers)) as pool:
        seen = list(pool.map(lambda caller: whoami(caller[0], upstream), callers))
    assert [(claims["sub"], claims["groups"]) for claims in seen] == [
        (user.name, groups) for user, groups in callers
    ]
    assert {claims["exp"] - claims["iat"] for claims in seen} == {300}
    assert len({claims["jti"] for claims in seen}) == len(seen)
    bob = callers[2][0]
    batch = [bob.message("tools/call", name=f"{upstream}_whoami", arguments={}) for _ in range(2)]
    assert bob.send("POST", batch).read().count(rb"\"sub\":\"bob\"") == 2


def test_task_keeps_its_groups(lab):
    """the polls of a task have the groups of its call, although the user has since called with others"""

    def polls():
        return json.loads(ask_server(lab, "/polls")[1])

    frank = team.User(lab.nodes[0], "frank", groups="dev").initialize()
    task = frank.request("tools/call", name="mcp_endless", arguments={}, task={})["result"]["task"]
    wait_until(polls, 30, "the task is polled")
    assert whoami(team.User(lab.nodes[1], "frank", groups="ops"))["groups"] == ["ops"]
    earlier = len(polls())
    wait_until(lambda: len(polls()) > earlier + 1, 30, "the task is polled again")
    frank.request("tasks/cancel", taskId=task["taskId"])
    assert set(polls()) == {"dev"}


def test_tokens_stay_with_their_upstream(lab):
    """a token is redacted from errors, lists and logs, and neither erlmcp nor another upstream accepts it"""
    dave = team.User(lab.nodes[0], "dave")
    assert f"Listed with [redacted] for {lab.public_url}" in str(dave.request("tools/list"))
    assert json.loads(dave.call("mcp_leak"))["token"] == "[redacted]"
    assert TOKEN_START not in str(dave.request("tools/list"))
    token = whoami(dave)["token"]
    assert token.startswith(TOKEN_START) and not any(
        node.log.grep(TOKEN_START) for node in lab.nodes
    )
    assert team.User(lab.nodes[0], "dave", key=token).post("tools/list").status == 401
    assert ask_server(lab, "/rejected") == (200, b"[]")
    assert ask_server(lab, "/sse", token)[0] == 401


def test_failover_and_rotation(lab):
    """the upstream's session survives the loss of each node and a new key, which is published before it signs"""
    rejected = ask_server(lab, "/rejected")
    erin = team.User(lab.nodes[0], "erin").initialize()
    first = whoami(erin)

    def signing_key():
        for claims in whoami(erin), whoami_with_official_client(erin):
            assert (claims["sub"], claims["sessionId"]) == ("erin", first["sessionId"])
        return claims["kid"]

    lab.nodes[0].admin("secrets-key", "rotate", lab.key_file)
    wait_until(
        lambda: all(len(published(node)) == 2 for node in lab.nodes),
        30,
        "all nodes publish the new key",
    )
    old, new = published(lab.nodes[0])
    for node, survivor in zip(lab.nodes, lab.nodes[1:] + lab.nodes[:1]):
        node.kill9()
        erin.node = survivor
        wait_until(lambda: "result" in erin.request("tools/list"), 60, "the others serve")
        assert signing_key() == old
        node.start()
        lab.wait_serving()
    wait_until(
        lambda: "can delete the older keys" in lab.nodes[0].admin("status").text,
        60,
        "the new key seals",
    )
    assert signing_key() == old
    write_private(
        lab.key_file, pathlib.Path(lab.key_file).read_text(encoding="ascii").splitlines()[-1]
    )
    wait_until(
        lambda: all(published(node) == [new] for node in lab.nodes), 30, "the old key is withdrawn"
    )
    assert signing_key() == new
    assert ask_server(lab, "/rejected") == rejected


def apply_error(lab, entry):
    path = write_private(
        os.path.join(lab.directory, "proposed.json"), json.dumps({"mcpServers": {"web": entry}})
    )
    done = lab.nodes[0].run("erlmcp-admin", "apply", "--servers", path)
    assert done.returncode != 0, done
    return " ".join((done.stdout + done.stderr).split())


def test_invalid_entries(lab):
    """apply rejects each misuse with its fix"""
    web = {"url": f"http://127.0.0.1:{lab.port}/mcp", "headers": SIGNED}
    for entry, fix in [
        (python("good", env={"TOKEN": "${user:jwt}"}), "use ${user:name} in TOKEN"),
        ({**web, "state": "shared"}, 'set "state"'),
        ({**web, "headers": {"X-Who": "${user:name} ${user:jwt}"}}, "move the others out of X-Who"),
        ({**web, "headers": {"X-Who": "${user:jwt}\nX-Other: 1"}}, "invalid name or value"),
        ({**web, "headers": {"X-Who": "${user:jwt}"}, "forwardHeaders": ["x-who"]}, "also sets it"),
    ]:
        assert fix in apply_error(lab, entry)


def test_audience_has_no_credentials(lab):
    """whoever sees a token does not learn the password or the query of the upstream's URL"""
    with HttpUpstream() as web:
        entry = {
            "url": web.url.replace("//", "//name:password@") + "?key=a@secret",
            "headers": {"X-Who": "${user:jwt}"},
        }
        servers = json.loads(pathlib.Path(lab.file).read_text(encoding="utf-8"))
        servers["mcpServers"]["web"] = entry
        lab.nodes[0].admin(
            "apply", "--servers", write_private(lab.file + ".web", json.dumps(servers))
        )
        assert team.User(lab.nodes[0], "gina").initialize().call("web_remember", word="a") == "a"
        claims = [
            json.loads(base64.urlsafe_b64decode(headers["X-Who"].split(".")[1] + "=="))
            for _, headers in web.received
        ]
        assert {claim["aud"] for claim in claims} == {web.url}
