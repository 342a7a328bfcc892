"""Upgrades from the previous release as an operator runs it, and failures while both releases run.

test/operations/test_upgrade.py has the short form, and test/kubernetes/test_upgrade.py the one for Helm.
--relaxed lengthens the timeouts of the nodes and of HAProxy, for an overloaded machine.
"""

import collections
import concurrent.futures
import contextlib
import json
import pathlib
import re
import subprocess
import time

import pytest

import busy
import team
from balancers import BALANCER_PORT, balanced
from gateway import Gateway
from host import KERNEL_ABI, previous_release, previous_tree
from http_upstream import Handler, HttpUpstream
from identity_provider import AuthRouter, Script
from lab import WAIT_TIMEOUT_S, wait_until
from mcp_client import SESSIONLESS
from note_takers import WRITERS, NoteTakers, notebook, print_notes
from official_clients import OfficialClients
from sign_in_cluster import CLIENT_ID, CLIENT_SECRET, SignInCluster
from signed_in_load import TOKEN_LIFETIME_S, SignedInLoad
from stalls import premise

STATES = ("session", "user", "shared", "cluster")
NEW = "erlmcp"
PUBLIC_URL = f"http://127.0.0.1:{BALANCER_PORT}"
RELAXED_TIMING = {
    "ERLMCP_HEARTBEAT_MS": "300",
    "ERLMCP_DETECTION_MS": "4000",
    "ERLMCP_PEER_IDLE_TIMEOUT_MS": "12000",
    "ERLMCP_ELECTION_MS": "4000",
    "ERLMCP_ELECTION_MAX_MS": "4000",
}


class WriteHandler(Handler):
    """Offers `write` as busy_server.py does."""

    def answer(self, message, result, *arguments, **options):
        if message["method"] == "tools/list":
            result = {"tools": [{"name": "write", "inputSchema": {"type": "object"}}]}
        super().answer(message, result, *arguments, **options)

    def call(self, message):
        if message["method"] == "ping":  # sent by a node that takes over the session
            self.answer(message, {})
            return
        arguments = message["params"]["arguments"]
        self.server.effects.append(arguments["tag"])
        time.sleep(arguments["ms"] / 1000)
        self.answer(message, {"content": [{"type": "text", "text": arguments["tag"]}]})


def start_previous(lab, *upstreams):
    for node in lab.nodes:
        node.release = previous_release()
    lab.serve(*upstreams)


def install(node, release):
    """The rolling upgrade of doc/operations/upgrading.md, for one node."""
    node.admin("may-stop", "--wait", "60")
    assert node.stop() == 0
    node.release = release
    node.start()
    node.lab.wait_fully_connected()
    wait_until(
        lambda: initialize_status(node, "none") == 401, WAIT_TIMEOUT_S, f"{node} serves clients"
    )


def initialize_status(node, key):
    with contextlib.suppress(OSError):
        return team.User(node, "holder", key).send_hello().status


def previous_haproxy(lab, relaxed):
    """Return a directory with the previous release's haproxy.cfg, which uses TLS to the nodes if they do."""
    text = (previous_tree() / "deploy/balancers/haproxy.cfg").read_text()
    if relaxed:
        text = re.sub(r"(timeout (check|connect)) \w+", r"\1 10s", text)
        text = re.sub(r"inter \w+ fastinter \w+", "inter 1s", text).replace("fall 2", "fall 5")
    if lab.authority:
        text = text.replace(
            "\ndefaults\n", f"\ndefaults\n\tdefault-server ssl ca-file {lab.authority.ca_file}\n"
        )
        text = re.sub(r"check inter \w+", "check inter 1s", text)  # as doc/guides/tls.md says
    pathlib.Path(lab.directory, "haproxy.cfg").write_text(text)
    return lab.directory


@pytest.mark.retry_on_stall
@pytest.mark.parametrize(
    "leader_first, tls",
    [(False, False), (True, True)],
    ids=["leader_last", "leader_first_with_tls"],
)
@pytest.mark.default_timeouts
def test_under_load(pytestconfig, leader_first, tls):
    """upgrading and rolling back one node, and then all, and then upgrading for good fails no call, and keeps sessions,
    keys, blocks, logins, connected accounts and users' notes"""
    servers = {
        state: busy.upstream(state=state, sandbox=KERNEL_ABI > 0 and {"write": ["effects.txt"]})
        for state in STATES
    }
    with HttpUpstream() as web, AuthRouter(TOKEN_LIFETIME_S) as notes, Script(
        "sign_in_provider.mjs", CLIENT_ID, CLIENT_SECRET, PUBLIC_URL + "/sign-in/callback"
    ) as provider, SignInCluster(
        3,
        provider=False,
        public_url=PUBLIC_URL,
        web={"url": web.url},
        notes={"url": notes.url},
        notebook=notebook(),
        **servers,
    ) as lab:
        lab.use_provider(provider.read()["issuer"])
        web.RequestHandlerClass, web.effects = WriteHandler, []
        pathlib.Path(lab.directory, "effects.txt").touch()
        rules = pathlib.Path(lab.directory, "rules.json")
        rules.write_text(
            json.dumps(
                {
                    "rules": [
                        {"groups": ["dev"], "upstreams": ["*"]},
                        {"users": ["bob"], "upstreams": [*STATES, "web"]},
                    ]
                }
            )
        )
        lab.settings.update(
            team.SETTINGS, ERLMCP_MCP_RULES_FILE=str(rules), ERLMCP_STATE_VERSION_MAX="4"
        )
        if relaxed := pytestconfig.getoption("relaxed"):
            lab.settings.update(RELAXED_TIMING)
        if tls:
            lab.enable_tls()
        start_previous(lab, "web", "notes", "notebook", *STATES)
        alice, bob, blocked, revoked = (
            team.create_key(lab.nodes[0], name, groups=group)
            for name, group in (
                ("alice", "dev"),
                ("bob", "sales"),
                ("carol", "dev"),
                ("dave", "dev"),
            )
        )
        writer_keys = [team.create_key(lab.nodes[0], name, groups="dev") for name in WRITERS]
        lab.nodes[0].admin("user", "block", "carol")
        lab.nodes[0].admin("key", "revoke", revoked)

        folder = previous_haproxy(lab, relaxed)
        with balanced(lab, folder=folder) as url, OfficialClients(
            url, [*STATES, "web"], [alice, bob]
        ) as clients, SignedInLoad(
            Script("signed_in_load.mjs", url + "/notes").process
        ) as colleagues, NoteTakers.start(
            url + "/notebook", writer_keys
        ) as writers:

            def check_served():
                colleagues.add_user()
                colleagues.wait_refreshed()
                clients.wait_served()
                writers.wait_at_home()

            def replace(release, count):
                for _ in range(count):
                    leader = lab.leader()
                    remaining = [node for node in lab.nodes if node.release != release]
                    node = max(remaining, key=lambda node: (node is leader) == leader_first)
                    install(node, release)
                    print(
                        f"# {node} runs {release}: {sum('error' in call for call in clients.calls())} calls have failed"
                    )
                    check_served()
                    assert [initialize_status(node, key) for key in (bob, blocked, revoked)] == [
                        200,
                        403,
                        401,
                    ]

            check_served()
            for count in 1, 3:
                replace(NEW, count)
                replace(previous_release(), count)
            del lab.settings["ERLMCP_STATE_VERSION_MAX"]
            replace(NEW, 3)
            lab.wait_adopted()
            check_served()
        executions = busy.effects(lab) + collections.Counter(web.effects)
        failed = [call for call in clients.calls() if "error" in call]
        print(f"# {len(clients.calls())} calls, {len(failed)} failed")
        clients.check(executions)
        script = "; ".join(print_notes(f"{node.data}/homes") for node in lab.nodes)
        failed += writers.check(subprocess.check_output(["sh", "-c", script], text=True))
        failed += colleagues.failed()
        premise(not failed, failed)


def write(client, tag):
    return client.message("tools/call", name="write", arguments={"tag": tag})


def test_resend_and_crash():
    """a call that is resent to a node of the other release runs once, even if its first node was killed"""
    with Gateway(
        3, **{state: busy.upstream(state=state) for state in STATES}
    ) as lab, concurrent.futures.ThreadPoolExecutor(len(STATES)) as pool:
        lab.settings.update(team.SETTINGS)
        start_previous(lab, *STATES)
        key = team.create_key(lab.nodes[0], "alice")
        new, old, _ = lab.nodes
        install(new, NEW)
        hold = pathlib.Path(lab.directory, "hold")
        for first, second in (old, new), (new, old):
            clients = {
                f"{state}-{first.host}": busy.Caller(first, version, f"/mcp/{state}", key)
                for state, version in zip(
                    STATES, ("2025-11-25", "2025-06-18", SESSIONLESS, SESSIONLESS)
                )
            }
            for name, client in clients.items():
                message = write(client, f"done-{name}")
                assert [client.send(node, message, f"done-{name}") for node in (first, second)] == [
                    (200, f"done-{name}")
                ] * 2
            hold.touch()
            messages = {name: write(client, name) for name, client in clients.items()}
            for name, client in clients.items():
                pool.submit(client.send, first, messages[name], name)
            wait_until(
                lambda names=clients: set(names) <= set(busy.effects(lab)),
                WAIT_TIMEOUT_S,
                "the calls are running",
            )
            first.kill9()
            hold.unlink()
            lab.leader()
            lab.wait_serving(*lab.others(first))
            for name, client in clients.items():
                status, text = client.send(second, messages[name], name)
                assert status == 200 and (text == name or text.startswith("Outcome unknown")), (
                    name,
                    status,
                    text,
                )
                assert client.send(second, write(client, f"next-{name}")) == (200, f"next-{name}")
            first.start()
            lab.wait_fully_connected()
            wait_until(
                lambda node=first: initialize_status(node, key) == 200,
                WAIT_TIMEOUT_S,
                f"{first} serves clients",
            )
        assert set(busy.effects(lab).values()) == {1}
