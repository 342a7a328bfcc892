"""Replicated tables under a wrong wall clock and a flood of writes."""

import concurrent.futures
import email.utils
import os
import urllib.parse

import pytest

import team
from cookie_browser import CookieBrowser
from gateway import python
from lab import WAIT_TIMEOUT_S, wait_until
from login_client import Client
from mcp import PORT
from scrape import Metrics
from sign_in_cluster import SignInCluster, write_private

DAY_S = 86400


class Cluster(SignInCluster):
    """The wall clock of the last node, and that of the others, can be changed at run time (wallclock.c)."""

    def __init__(self):
        super().__init__(3, words=python("words", state="user", env={"TOKEN": "${user:secret}"}))
        self.healthy, self.wrong = self.nodes[0], self.nodes[2]
        self.set_clock(0)
        for node in self.nodes:
            node.settings.update(
                LD_PRELOAD=self.preloadable("libwallclock.so"),
                WALLCLOCK=os.path.join(self.directory, "clock" if node is self.wrong else "clocks"),
            )

    def set_clock(self, seconds, others=0):
        write_private(os.path.join(self.directory, "clock"), str(seconds))
        write_private(os.path.join(self.directory, "clocks"), str(others))

    def rows(self, table):
        return Metrics(self.healthy).value("erlmcp_limit_in_use", limit=f"table_{table}_rows")


@pytest.fixture(name="cluster", scope="module")
def cluster_fixture():
    with Cluster() as cluster:
        yield cluster.serve()


@pytest.fixture(name="lab")
def lab_fixture(cluster):
    yield cluster
    cluster.set_clock(0)


def test_clock_ahead_deletes_nothing(lab):
    """a node that is a month ahead accepts logins and codes, and deletes and overwrites nobody's"""
    clients, browser = [Client(lab, f"user{i}").redeem() for i in range(3)], lab.sign_in("alice")
    other, leaver = CookieBrowser(lab, "alice"), Client(lab, "leaver").redeem()
    pending = Client(lab, "pending")
    lab.set_clock(31 * DAY_S)
    assert clients[0].user(lab.wrong).initialize() and clients[0].keep(
        clients[0].try_refresh(lab.wrong)
    )
    assert pending.try_redeem(lab.wrong).status == 200
    url = "/sign-in"
    for _ in range(
        3
    ):  # up to the callback, which writes the row of alice's browser sessions although it looks expired
        url = other.open(url, node=lab.wrong, follow=False).location
    wait_until(
        lambda: lab.rows("logins") >= len([*clients, leaver, pending]),
        WAIT_TIMEOUT_S,
        "the healthy node has every login",
    )
    before = lab.rows("logins")
    lab.wrong.admin("user", "remove", "leaver@example.com")
    wait_until(
        lambda: lab.rows("logins") == before - 1,
        WAIT_TIMEOUT_S,
        "the removed user's login is deleted",
    )
    lab.set_clock(0)
    assert [client.try_refresh(lab.healthy).status for client in (*clients, leaver)] == [
        200,
        200,
        200,
        400,
    ]
    assert all(
        each.open("/account", node=lab.healthy, follow=False).status == 200
        for each in (browser, other)
    )


@pytest.mark.parametrize("seconds", [2 * DAY_S, -31 * DAY_S])
def test_refresh_through_a_wrong_clock(lab, seconds):
    """a refresh and its repetition succeed at a node with a wrong clock, and the other nodes accept the tokens"""
    client = Client(lab, "bob").redeem()
    assert client.try_refresh(lab.healthy).status == 200  # this response is lost
    lab.set_clock(seconds)
    client.keep(client.try_refresh(lab.wrong))
    response = client.try_refresh(lab.wrong)  # and so is this one
    assert response.status == 200 and response.headers["Date"][:16] != email.utils.formatdate()[:16]
    client.keep(client.try_refresh(lab.healthy))
    assert client.user(lab.healthy).initialize() and client.try_refresh(lab.healthy).status == 200


def test_clock_behind_accepts_nothing_that_has_expired(lab):
    """credentials expire by the majority's clock, also at a node that is behind, and that deletes nothing"""
    client, browser = Client(lab, "dave").redeem(), lab.sign_in("dave")
    key = team.create_key(lab.healthy, "robot", expires="1d")

    def statuses():
        return [
            client.user(lab.wrong).post("tools/list").status,
            client.user(lab.wrong, key).post("tools/list").status,
            browser.open("/account", node=lab.wrong, follow=False).status,
        ]

    valid = statuses()
    assert 401 not in valid and valid[2] == 200
    lab.set_clock(0, others=31 * DAY_S)
    wait_until(lambda: statuses() == [401, 401, 303], WAIT_TIMEOUT_S, "the node refuses all three")
    assert client.try_refresh(lab.wrong).status == 400
    lab.set_clock(0)
    wait_until(lambda: statuses() == valid, WAIT_TIMEOUT_S, "the node accepts them again")


def test_split_clocks(lab):
    """with evenly split clocks, a node keeps the time that was last agreed, or is unready and responds with 503 if it has none"""
    client = Client(lab, "erin").redeem()
    lab.nodes[1].kill9()
    wait_until(
        lambda: Metrics(lab.wrong).value("erlmcp_reachable_members") == 2,
        WAIT_TIMEOUT_S,
        "two clocks are left",
    )
    lab.wait_serving(lab.healthy, lab.wrong)
    lab.set_clock(20 * DAY_S)
    client.keep(client.try_refresh(lab.wrong))
    lab.wrong.kill9()
    lab.wrong.start()
    lab.wait_serving(lab.healthy, lab.wrong)
    assert (
        client.try_refresh(lab.wrong).status == 503
        and client.user(lab.wrong).post("tools/list").status == 503
    )
    assert client.user(lab.healthy).initialize()

    def readyz(node):
        return client.user(node).send("GET", path="/readyz")

    wait_until(
        lambda: "not agreed on the time" in lab.wrong.status()["health"]["message"],
        WAIT_TIMEOUT_S,
        "the node is held back",
    )
    assert (readyz(lab.wrong).status, readyz(lab.healthy).status) == (503, 200)
    lab.nodes[1].start()
    lab.wait_serving()
    wait_until(lambda: readyz(lab.wrong).status == 200, WAIT_TIMEOUT_S, "the node is ready")
    lab.set_clock(7200, others=7200)
    wait_until(
        lambda: client.statuses() == {401},
        WAIT_TIMEOUT_S,
        "the access token has expired after two hours",
    )
    lab.set_clock(0)
    wait_until(
        lambda: not client.statuses() & {401, 503}, WAIT_TIMEOUT_S, "every node has the right time"
    )


def test_one_user_cannot_take_the_write_slots(lab):
    """a user's token is saved while another has more forms in flight than the table has slots"""
    alice, mallory, node = lab.sign_in("carol"), lab.sign_in("mallory"), lab.healthy
    page = alice.open("/account")
    form = urllib.parse.urlencode(
        {
            "csrf": mallory.open("/account").forms[0]["fields"]["csrf"],
            "action": "save_secret",
            "target": "words",
            "secret": "x" * 4000,
        }
    )
    headers = {
        "Host": urllib.parse.urlsplit(lab.public_url).netloc,
        "Origin": mallory.origin,
        "Cookie": "; ".join(map("=".join, mallory.cookies.items())),
        "Content-Type": "application/x-www-form-urlencoded",
    }
    connections = [lab.connect(lab.fabric.address(node.host), PORT) for _ in range(300)]
    for connection in connections:
        connection.connect()
    with concurrent.futures.ThreadPoolExecutor(1) as pool:
        node.pause()  # so that the forms arrive together
        for connection in connections:
            connection.request("POST", "/account", form, headers)
        saved = pool.submit(alice.submit, page, "Save", node=node, follow=False, secret="token")
        node.cont()
        statuses = {connection.getresponse().status for connection in connections}
    for connection in connections:
        connection.close()
    metrics = Metrics(node)
    assert saved.result().status == 303 and statuses == {303, 503}
    assert metrics.value("erlmcp_limit_refusals_total", limit="principal_table_writes") > 0
    assert metrics.value("erlmcp_limit_refusals_total", limit="table_writes") == 0
    wait_until(
        lambda: lab.rows("personal_secrets") == 2, WAIT_TIMEOUT_S, "the metrics count both tokens"
    )
    assert (
        4000
        < Metrics(node).value("erlmcp_limit_in_use", limit="table_personal_secrets_bytes")
        < 8000
    )
