"""A restore yields one cluster, and that admits nobody until `key reinstate`."""

import time

import pytest

import team
from cookie_browser import CookieBrowser
from diagnostics import alarms
from gateway import Gateway
from lab import WAIT_TIMEOUT_S, wait_until
from sign_in_cluster import SignInCluster

TOKEN = "shared-token-of-this-test"


def status_of(node, key=None):
    response = team.NodeClient(node, key=key).post("tools/list")
    print(node, response.status, response.read()[:300])
    return response.status


def lose_and_restore(lab, backup):
    for node in lab.nodes:
        node.kill9()
    lab.nodes[0].wipe()
    return lab.nodes[0].admin("restore", backup).text


def wait_for_seeds(node, n_missing):
    wait_until(
        lambda: f"waiting for {n_missing} of these" in node.status().get("why", ""),
        WAIT_TIMEOUT_S,
        f"{node} waits for {n_missing} more seeds",
    )
    assert not node.serving()


def wait_alarm(lab, is_raised):
    wait_until(
        lambda: all(("restored" in alarms(node)) == is_raised for node in lab.nodes),
        WAIT_TIMEOUT_S,
        f"the alarm is {'raised' if is_raised else 'cleared'} on every node",
    )


@pytest.mark.parametrize("n_seeds, join", [(3, "no"), (5, "voter")])
def test_old_members_never_serve_beside_it(tmp_path, n_seeds, join):
    """a restored cluster serves only with a majority of its seeds, which the old members then lack"""
    backup = str(tmp_path / "backup")
    with Gateway(n_seeds) as lab:
        first = lab.serve().nodes[0]
        first.admin("backup", backup)
        lab.settings["ERLMCP_JOIN"] = join
        majority = n_seeds // 2 + 1
        *early, decisive = lab.nodes[:majority]
        old = lab.nodes[majority:]
        assert f"once {majority} of its {n_seeds} seeds" in lose_and_restore(lab, backup)

        for node in early:
            if node is not first:
                node.wipe()
            node.start()
        wait_for_seeds(first, 1)
        first.kill9()
        for node in first, decisive, *old:
            node.start()
        lab.wait_serving(decisive, *old)
        wait_for_seeds(first, 1)
        assert "ERLMCP_QUORUM_SIZE=1" in first.status()["why"]
        first.admin("user", "block", "bob", "--in-advance", code=1)
        assert status_of(first) == 503

        for node in decisive, *old:
            node.kill9()
        decisive.wipe()
        decisive.start()
        lab.wait_serving(*early, decisive)
        for node in old:
            node.start()
        for node in old:
            wait_until(lambda n=node: n.state() == "fenced", WAIT_TIMEOUT_S, f"{node} is fenced")
        assert [status_of(node) for node in lab.nodes] == [503] * n_seeds
        decisive.admin("key", "reinstate")
        assert [status_of(node) for node in lab.nodes] == [200] * majority + [503] * len(old)


def test_nobody_is_admitted_until_keys_are_reinstated(tmp_path):
    """every kind of credential gets 503, also after a restart, while operators repeat a block"""
    backup = str(tmp_path / "backup")
    with SignInCluster(2) as lab:
        lab.settings.update(
            ERLMCP_MCP_TOKEN=TOKEN,
            ERLMCP_OAUTH_ISSUER=lab.provider.issuer,
            ERLMCP_OAUTH_RESOURCE=lab.public_url + "/mcp",
            ERLMCP_OAUTH_REQUIRED_SCOPES="mcp",
            ERLMCP_OAUTH_KEEP_SIGN_IN="true",
        )
        first, second = lab.serve().nodes
        lab.wait_ready()
        claims = {"iss": lab.provider.issuer, "aud": lab.public_url + "/mcp"}
        claims |= {"exp": int(time.time()) + 3600, "scope": "mcp"}
        agent, intruder = (lab.provider.sign(claims | {"sub": name}) for name in ("agent", "eve"))
        credentials = [TOKEN, team.create_key(first, "ann"), agent, intruder, "wrong", None]

        def statuses(node):
            return [status_of(node, credential) for credential in credentials]

        wait_until(lambda: status_of(first, agent) != 503, WAIT_TIMEOUT_S, "the clocks agree")
        assert statuses(first) == [200, 200, 200, 200, 401, 401]
        first.admin("backup", backup)
        lose_and_restore(lab, backup)
        second.wipe()
        lab.start()
        first.restart()
        lab.wait_ready()

        browser = CookieBrowser(lab, "alice")
        wait_alarm(lab, True)
        assert "erlmcp-admin key reinstate" in alarms(second)["restored"]
        for node in lab.nodes:
            assert statuses(node) == [503] * len(credentials)
            assert browser.request("GET", "/sign-in", node=node).status == 503
            refusal = browser.post("/oauth/token", {"grant_type": "refresh_token"}, node)
            assert (refusal.status, refusal.json()["error"]) == (503, "temporarily_unavailable")
        assert b"key reinstate" in team.NodeClient(first, key=agent).post("tools/list").read()
        page = browser.request("GET", "/page/events", headers={"Authorization": f"Bearer {agent}"})
        assert page.status == 503
        first.admin("user", "block", "eve", "--in-advance")
        first.admin("key", "reinstate", "--except", "mistyped", code=1)
        assert status_of(first, agent) == 503

        assert "opened the restored cluster" in first.admin("key", "reinstate").text
        assert statuses(second) == [200, 200, 200, 403, 401, 401]
        lab.sign_in("alice")
        wait_alarm(lab, False)
        assert first.admin("key", "reinstate").text == "reinstated 0 keys"
