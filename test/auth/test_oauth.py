"""OAuth: the official clients' login flow, key rotation and provider outages, against oidc-provider."""

import contextlib
import json
import os
import time
from concurrent.futures import ThreadPoolExecutor

import team
from balancer import Balancer
from gateway import Gateway
from http_upstream import HttpUpstream, make_certificate
from identity_provider import Provider, Script
from lab import WAIT_TIMEOUT_S, wait_until
from mcp import PORT

METADATA = "/.well-known/oauth-protected-resource"


def initialize(node, token, path="/mcp", **headers):
    user = team.User(node, "", key=token or "-")
    if not token:
        del user.headers["Authorization"]
    return user.send(
        "POST",
        user.hello(),
        path,
        headers,
    )


def get_alarm(node):
    return next(
        (
            alarm["text"]
            for alarm in node.status().get("alarms", [])
            if alarm["word"] == "oauth_keys"
        ),
        None,
    )


def test_login_flow():
    """official clients log in, call and refresh through three nodes while one is killed, until they are blocked"""
    with contextlib.ExitStack() as stack:
        web = stack.enter_context(HttpUpstream())
        lab = stack.enter_context(Gateway(3, web={"url": web.url, "prefix": "", "state": "user"}))
        balancer = Balancer(
            "127.0.0.1:0",
            [f"{lab.fabric.address(node.host)}:{PORT}" for node in lab.nodes],
            relaxed=True,
        ).start()
        url = f"http://127.0.0.1:{balancer.port}/mcp"
        urls = {"v1": url, "v2": f"{url}/web", "negotiating": url}
        clients = {
            name: stack.enter_context(Script("oauth_client.mjs", name, urls[name], name))
            for name in urls
        }
        provider = stack.enter_context(Provider(lab, url))
        lab.settings["ERLMCP_MCP_RULES_FILE"] = os.path.join(lab.directory, "rules.json")
        with open(lab.settings["ERLMCP_MCP_RULES_FILE"], "w", encoding="utf-8") as file:
            json.dump(
                {
                    "rules": [
                        {
                            "groups": ["dev"],
                            "scopes": ["mcp"],
                            "upstreams": ["web"],
                            "tools": ["remember"],
                        }
                    ]
                },
                file,
            )
        lab.serve("web")
        wait_until(
            lambda: all(server.up for server in balancer.servers),
            WAIT_TIMEOUT_S,
            "all nodes are ready",
        )
        for name, client in clients.items():
            request = client.send(browse=True)
            assert (
                request.get("resource") == urls[name] and request["code_challenge_method"] == "S256"
            ), request
            assert "mcp" in request["scope"].split()

        victim = lab.leader()
        wait_until(
            lambda: os.path.exists(os.path.join(victim.data, "oauth-keys.json")),
            WAIT_TIMEOUT_S,
            "the keys are saved",
        )
        victim.kill9()
        survivors = lab.others(victim)
        lab.leader_without(victim)
        lab.wait_serving(*survivors)
        wait_until(
            lambda: [server.up for server in balancer.servers]
            == [node != victim for node in lab.nodes],
            WAIT_TIMEOUT_S,
            "the balancer uses the survivors",
        )

        def call(client):
            result = client.send(name="remember", arguments={"word": "a"})
            assert "text" in result, result
            return result["token"]

        tokens = {}
        for name, client in clients.items():
            connected = client.send(connect=True)
            assert "error" not in connected and connected["session"], connected
            tokens[name] = call(client)

        outsider = team.User(survivors[0], "outsider", key=provider.token(sub="outsider"))
        assert outsider.request("tools/list")["result"]["tools"] == []

        # The refreshed tokens are signed with a key that no node has seen, and continue the same sessions.
        provider.send(rotate=True)
        for name, client in clients.items():
            expired = provider.token(sub=name, exp=time.time() - 60)
            client.send(replace=expired)
            assert call(client) not in (expired, tokens[name])
        grants = provider.send(down=True)["grants"]
        assert grants["authorization_code"] == 3 and grants["refresh_token"] >= 3, grants
        assert not any("authorization" in map(str.lower, headers) for _, headers in web.received)

        victim.start()
        lab.wait_serving()
        assert [initialize(node, tokens["v1"]).status for node in lab.nodes] == [200] * 3
        provider.send(down=False)
        survivors[0].admin("user", "block", "v1")
        assert [initialize(node, tokens["v1"]).status for node in lab.nodes] == [403] * 3
        assert "blocked" in clients["v1"].send(name="remember", arguments={"word": "a"})["error"]
        call(clients["v2"])


def check_challenges(node, provider):
    anonymous = team.User(node, "", key="-")
    for path, resource in (
        ("", "/mcp"),
        ("/mcp", "/mcp"),
        ("/mcp/any", "/mcp/any"),
        ("/sse", "/sse"),
    ):
        response = anonymous.send(
            "GET", path=METADATA + path, headers={"Origin": "https://other.example"}
        )
        assert response.getheader("Access-Control-Allow-Origin") == "*"
        metadata = json.load(response)
        assert (metadata["resource"], metadata["authorization_servers"]) == (
            f"https://gw.example{resource}",
            [provider.issuer],
        )
    assert anonymous.send("OPTIONS", path=METADATA).status == 204
    assert anonymous.send("GET", path=f"{METADATA}/other").status == 404
    response = initialize(node, None, "/mcp/web", Host="gw.example")
    assert (response.status, response.getheader("WWW-Authenticate")) == (
        401,
        f'Bearer resource_metadata="https://gw.example{METADATA}/mcp/web", scope="mcp"',
    )
    narrow = provider.token(aud=f"{provider.resource}/web")
    assert initialize(node, narrow, "/mcp/web").status == 200
    for token, status, error in [
        ("opaque", 401, "invalid_token"),
        (narrow, 401, "invalid_token"),
        ("a b", 400, "invalid_request"),
        (provider.token(scope="other"), 403, "insufficient_scope"),
    ]:
        response = initialize(node, token)
        assert response.status == status and f'error="{error}"' in response.getheader(
            "WWW-Authenticate"
        ), token
        assert json.load(response)["error_description"].endswith(
            f"(request ID: {response.getheader('X-Request-Id')})"
        )
    assert (
        team.User(node, "", key=provider.token(scope="other")).send("GET", path="/").status == 403
    )
    assert initialize(node, team.create_key(node, "robot")).status == 200

    alice = team.User(node, "alice", key=provider.token()).initialize()
    for claims, status in ({"jti": "another"}, 200), ({"sub": "bob"}, 404):
        alice.headers["Authorization"] = f"Bearer {provider.token(**claims)}"
        assert alice.post("ping").status == status


def test_keys_and_challenges():
    """keys are fetched over verified HTTPS at a limited rate, outlast an outage, and can be withdrawn"""
    with HttpUpstream() as web, Gateway(web={"url": web.url}) as lab:
        make_certificate(lab.directory, "localhost")
        certificate, key = (os.path.join(lab.directory, name) for name in ("cert.pem", "key.pem"))
        with Provider(lab, "https://gw.example/mcp", certificate, key) as provider:
            lab.settings.update(team.SETTINGS)
            node = lab.serve().nodes[0]
            token = provider.token()
            alarm = wait_until(
                lambda: get_alarm(node), WAIT_TIMEOUT_S, "the certificate is rejected"
            )
            assert "certificate" in alarm and "private CA" in alarm, alarm
            node.settings.update(
                ERLMCP_OAUTH_CA_FILE=certificate, ERLMCP_OAUTH_JWKS_REFRESH_INTERVAL="2s"
            )
            node.restart()
            lab.wait_serving()
            check_challenges(node, provider)

            unknown = [provider.token(kid=str(number)) for number in range(20)]
            started, requests = time.monotonic(), provider.send()["keyRequests"]
            with ThreadPoolExecutor(len(unknown)) as pool:
                assert set(pool.map(lambda forged: initialize(node, forged).status, unknown)) == {
                    401
                }
            assert (
                provider.send(down=True)["keyRequests"] - requests
                <= 2 + (time.monotonic() - started) / 2
            )

            response = initialize(node, unknown[0])
            assert (response.status, response.getheader("Retry-After")) == (503, "1")
            assert "cached keys still work" in wait_until(
                lambda: get_alarm(node), WAIT_TIMEOUT_S, "the outage is reported"
            )
            assert (
                initialize(node, token).status
                == initialize(node, provider.token(jti="new")).status
                == 200
            )
            provider.send(rotate=True, withdraw=True, down=False)
            wait_until(
                lambda: initialize(node, token).status == 401,
                WAIT_TIMEOUT_S,
                "the old key is rejected",
            )
            assert initialize(node, provider.token()).status == 200
            wait_until(lambda: not get_alarm(node), WAIT_TIMEOUT_S, "the alarm is cleared")
