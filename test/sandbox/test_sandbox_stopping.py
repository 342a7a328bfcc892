"""When a user's instances stop, and what they may use meanwhile. See "Losing access" in doc/guides/access-control.md."""

import json
import os
import time
from concurrent.futures import ThreadPoolExecutor

import team
from gateway import BridgedGateway, Gateway, apply_edit, rewrite
from identity_provider import Provider
from lab import WAIT_TIMEOUT_S, wait_until
from mcp import PORT
from oauth_servers import pkce_challenge, with_query
from sandbox_cluster import prepare_hostile_server
from sign_in_cluster import SignInCluster, write_private

CALLBACK, VERIFIER = "http://127.0.0.1:1/callback", "v" * 43


def set_rules(lab, *rules, **more):
    path = write_private(
        os.path.join(lab.directory, "rules.json"), json.dumps({"rules": rules, **more})
    )
    lab.settings["ERLMCP_MCP_RULES_FILE"] = path
    apply_edit(lab.nodes, "rules", path)


def start(node, key, upstream="a"):
    """Open a session, and return the directory of its instance in /proc."""
    path = (
        team.User(node, "", key)
        .initialize()
        .call(f"{upstream}_run", code="result = f'/proc/{os.getpid()}'")
        .removeprefix("ok ")
    )
    assert os.path.exists(path), path
    return path


def expect(stopped, running):
    wait_until(lambda: not any(map(os.path.exists, stopped)), WAIT_TIMEOUT_S, "the instances stop")
    time.sleep(2)  # instances are checked at different moments
    assert list(filter(os.path.exists, running)) == running


def test_keys_on_every_node():
    """a withdrawn rule or last key stops instances on every node, but rotation and fencing stop none"""
    with BridgedGateway(3) as lab, lab.on_bridge():
        _, entry = prepare_hostile_server(lab)
        rewrite(lab, a=entry(state="session"), b=entry(state="session"))
        set_rules(lab, {"groups": ["dev"], "upstreams": ["*"]})
        isolated = lab.serve("a", "b").follower()
        first = lab.others(isolated)[0]
        alice, bob, carol, dave = (
            team.create_key(first, name, groups="dev") for name in ("alice", "bob", "carol", "dave")
        )
        spared = [start(first, alice), start(isolated, alice), start(first, bob, "b")]
        of_bob = [start(node, bob) for node in lab.nodes]
        revoked = [start(first, carol), start(first, dave)]
        team.create_key(first, "alice", groups="dev")
        team.create_key(first, "dave", groups="sales")
        first.admin("key", "revoke", alice)
        set_rules(
            lab,
            {"groups": ["dev"], "users": ["!bob"], "upstreams": ["*"]},
            {"users": ["bob"], "upstreams": ["b"]},
        )
        expect(of_bob, spared + revoked)
        behind = start(isolated, carol)
        lab.isolate(isolated)
        wait_until(lambda: not isolated.serving(), WAIT_TIMEOUT_S, "the node is fenced")
        for key in carol, dave:
            first.admin("key", "revoke", key)
        expect(revoked, spared)
        lab.heal()
        expect([behind], spared)


def test_jwts_and_running_calls():
    """a running call ends before its instance stops, and a token that expires while its provider is down stops nothing"""
    with Gateway() as lab, ThreadPoolExecutor() as pool:
        top, entry = prepare_hostile_server(lab)
        work = top / "work"
        rewrite(lab, a=entry(state="user", timeout=120, sandbox={"write": [str(work)]}))
        set_rules(lab, {"users": ["*"], "upstreams": ["*"]})
        with Provider(lab, f"http://{lab.fabric.address(1)}:{PORT}/mcp") as provider:
            lab.settings["ERLMCP_OAUTH_CLOCK_SKEW"] = "0"
            node = lab.serve("a").nodes[0]
            bob = provider.token(sub="bob")
            busy, idle = start(node, bob), start(node, provider.token(sub="carol"))
            expiry = time.time() + 10
            spared = start(node, provider.token(sub="alice", exp=expiry))
        code = f"os.mkdir('{work}/hold')\nwhile os.path.exists('{work}/hold'): __import__('time').sleep(0.1)\nos.mkdir('{work}/done')"
        pool.submit(team.User(node, "bob", bob).initialize().call, "a_run", code=code)
        wait_until(
            lambda: (work / "hold").exists() and time.time() > expiry,
            WAIT_TIMEOUT_S,
            "the call runs",
        )
        set_rules(lab, {"users": ["alice"], "upstreams": ["*"]})
        try:
            expect([idle], [busy, spared])
        finally:
            (work / "hold").rmdir()
        expect([busy], [spared])
        assert (work / "done").exists()


class Login:
    """A client that a user has authorized."""

    def __init__(self, lab, account):
        self.browser = browser = lab.sign_in(account)
        self.client_id = browser.request(
            "POST",
            "/oauth/register",
            json.dumps({"redirect_uris": [CALLBACK]}),
            {"Content-Type": "application/json"},
        ).json()["client_id"]
        page = browser.submit(
            browser.open(
                with_query(
                    "/oauth/authorize",
                    client_id=self.client_id,
                    response_type="code",
                    redirect_uri=CALLBACK,
                    code_challenge=pkce_challenge(VERIFIER),
                    code_challenge_method="S256",
                    resource=lab.public_url + "/mcp",
                )
            ),
            "Allow",
        )
        self.tokens = self.post(
            "token",
            grant_type="authorization_code",
            code=page.query()["code"],
            code_verifier=VERIFIER,
            redirect_uri=CALLBACK,
        ).json()

    def post(self, endpoint, **form):
        return self.browser.post(f"/oauth/{endpoint}", {"client_id": self.client_id, **form})


def test_logins():
    """instances stop with a user's last login or their right to sign in, but outlast a refresh and a replaced login"""
    everyone = {"users": ["*"], "upstreams": ["*"]}
    with SignInCluster(1) as lab:
        _, entry = prepare_hostile_server(lab)
        rewrite(lab, a=entry(state="user"))
        set_rules(lab, everyone)
        node = lab.serve("a").nodes[0]
        logins = Login(lab, "alice"), Login(lab, "bob")
        of_alice, of_bob = (start(node, login.tokens["access_token"]) for login in logins)
        newer = Login(lab, "alice")
        assert (
            "access_token"
            in newer.post(
                "token", grant_type="refresh_token", refresh_token=newer.tokens["refresh_token"]
            ).json()
        )
        for login in logins:
            login.post("revoke", token=login.tokens["refresh_token"])
        expect([of_bob], [of_alice])
        of_bob = start(node, Login(lab, "bob").tokens["access_token"])
        set_rules(lab, everyone, signIn=["user:bob@example.com"])
        expect([of_alice], [of_bob])


# Allocates memory when its stdin closes, and creates a directory if it lives until SIGTERM.
LINGER = """import atexit, signal, time
signal.signal(signal.SIGTERM, lambda *_: os.mkdir('{marker}'))
atexit.register(lambda: (b'x' * ({mib} << 20), time.sleep(5)))
result = os.getpid()"""


def test_memory_of_a_stopping_instance():
    """an instance that outgrows the memory budget while it stops loses its grace period"""
    with Gateway() as lab:
        top, entry = prepare_hostile_server(lab)
        rewrite(lab, a=entry(idleTimeout=1, sandbox={"write": [str(top / "work")]}))
        lab.settings["ERLMCP_UPSTREAM_MEMORY_MAX"] = "160M"  # sanitizers enlarge the launcher
        node = lab.serve("a").nodes[0]

        def gets_sigterm(name, mib):
            marker = top / "work" / name
            pid = int(
                team.User(node, name)
                .call("a_run", code=LINGER.format(marker=marker, mib=mib))
                .removeprefix("ok ")
            )
            wait_until(
                lambda: not os.path.exists(f"/proc/{pid}"), WAIT_TIMEOUT_S, "the instance stops"
            )
            return marker.exists()

        # A busy host may take no sample within the grace period, or not run the handler.
        assert any(gets_sigterm(f"small{i}", 1) for i in range(10))
        assert not all(gets_sigterm(f"large{i}", 200) for i in range(10))
