"""Rolling upgrades and rollbacks.

tools/release/release-before.sh builds the previous release from its commit. erlmcp-next simulates a future
release that supports one more state version (next_release.c).
"""

import collections
import html
import http.client
import itertools
import json
import re
import threading
import time

import pytest

import busy
import guides
import sse
import team
from busy import Caller
from gateway import Gateway, rewrite
from host import previous_release
from http_upstream import Handler, HttpUpstream
from lab import COOKIE, WAIT_TIMEOUT_S, server_path, wait_until
from login_client import Client
from mcp_client import SESSIONLESS
from members import Members
from oauth_servers import AuthorizationServer, ProtectedUpstream
from recovery import files_of
from sign_in_cluster import SignInCluster
from store import State

PREVIOUS, CURRENT, NEXT = 4, 5, 6  # the newest state version of each release
HOLD = "ERLMCP_STATE_VERSION_MAX"
RELEASES = {CURRENT: "erlmcp", NEXT: "../../test/lab/erlmcp-next"}


def version(c, node):
    return int(
        re.search(
            r"state_version => (\d+)", c.evaluate(node, "erlmcp_cluster_sync:get_sync_status()")
        ).group(1)
    )


def install(c, node, release):
    """Restart the node with the given release."""
    node.stop(timeout=60)
    node.release = RELEASES[release]
    node.start()
    c.wait_fully_connected(timeout=60)


def wait_version(c, wanted):
    wait_until(
        lambda: all(
            f"state_version => {wanted}"
            in " ".join(node.eval("erlmcp_cluster_sync:get_sync_status().").split())
            for node in c.nodes
        ),
        60,
        f"the cluster has state version {wanted}",
    )


def versions(lab):
    status = lab.nodes[0].eval_with_retries("erlmcp_cluster_sync:get_sync_status().")
    return {int(number) for number in re.findall(r"state_version => (\d+)", status)}


def check_downgrade(node):
    """Run the guide's check for a downgrade to the previous release."""
    on_hosts = guides.blocks("operations/upgrading.md", "sh", "Rolling back")[0]
    return node.run(*on_hosts.removeprefix("sudo -u erlmcp ").split())


def wait_adopted(c):
    wait_until(
        lambda: all(node.wait_status().get("revision") == 1 for node in c.nodes),
        60,
        "the files are adopted",
    )


def wait_consistent(c):
    """Wait until all members have the same state digest."""
    wait_until(
        lambda: "status => consistent"
        in c.nodes[0].eval("erlmcp_session_ha:validate_consistency()."),
        60,
        "all members are consistent",
    )


class TagHandler(Handler):
    """Offers `remember` and `read` with the results of busy_server.py, and records the effects."""

    def call(self, message):
        if message["method"] == "ping":  # sent by a node that takes over the session
            self.answer(message, {})
            return
        arguments = message["params"]["arguments"]
        if message["params"]["name"] == "remember":
            self.server.effects.append(arguments["tag"])
        time.sleep(arguments["ms"] / 1000)
        self.answer(message, {"content": [{"type": "text", "text": arguments["tag"]}]})


class Traffic:
    """Calls tools continuously during a block, with one thread per pair of client and upstream.

    Each thread alternates between nodes. Like the shipped load balancers, it adds an Idempotency-Key,
    and resends a call to the next node after a lost connection or a 503.
    """

    def __init__(self, lab, routes):
        self.lab = lab
        self.threads = [
            threading.Thread(target=self.run, args=(number, *route))
            for number, route in enumerate(routes)
        ]
        self.stopping = False
        self.failures = []
        self.acknowledged = []
        self.covered = set()

    def __enter__(self):
        for thread in self.threads:
            thread.start()
        return self

    def __exit__(self, *_):
        self.stopping = True
        for thread in self.threads:
            thread.join()

    def send(self, client, first, message, tag):
        for node in self.lab.nodes[first:] + self.lab.nodes[:first]:
            try:
                status, text = client.send(node, message, tag)
            except (OSError, http.client.HTTPException) as error:
                status, text = 503, repr(error)
            if status != 503:
                break
        return node, text

    def run(self, number, client, tools):
        for i in itertools.takewhile(lambda _: not self.stopping, itertools.count()):
            tag, mutating, covered = f"{number}-{i}", i % 2, self.covered
            message = client.message(
                "tools/call",
                name=tools[mutating],
                arguments={"tag": tag, "ms": (150, 0, 150, 150, 30)[i % 5]},
            )
            node, text = self.send(client, i % 3, message, tag)
            covered.add((number, node, mutating))
            if text != tag:
                self.failures.append(f"{client.version} {tools[mutating]} {tag} at {node}: {text}")
            elif mutating:
                self.acknowledged.append(tag)

    def cover(self):
        """Wait until every thread has made a new read-only and a new mutating call at every node."""
        self.covered = set()
        wait_until(
            lambda: self.failures
            or len(self.covered) == len(self.threads) * len(self.lab.nodes) * 2,
            WAIT_TIMEOUT_S,
            "all clients have called all nodes",
        )
        assert not self.failures, "\n".join(self.failures)


def open_clients(lab, key):
    """Return pairs of a client and the names of an upstream's read-only and mutating tools."""
    routes = []
    for node, protocol in zip(lab.nodes, ("2025-06-18", "2025-11-25")):
        client = Caller(node, protocol, key=key)
        routes += [(client, (f"{name}_read", f"{name}_write")) for name in ("session", "cluster")]
        routes.append((client, ("web_read", "web_remember")))
    return routes + [
        (Caller(None, SESSIONLESS, f"/mcp/{name}", key), ("read", "write"))
        for name in ("user", "shared")
    ]


def change_credentials(creator, changer, tag):
    """Create keys on one node, revoke and block on another, and return the HTTP status that each key must get."""
    revoked, blocked, unblocked = (
        team.create_key(creator, f"{name}{tag}") for name in ("revoked", "blocked", "unblocked")
    )
    changer.admin("key", "revoke", revoked)
    changer.admin("user", "block", f"blocked{tag}")
    creator.admin("user", "block", f"unblocked{tag}")
    changer.admin("user", "unblock", f"unblocked{tag}")
    return {revoked: 401, blocked: 403, unblocked: 200}


def check_keys(lab, statuses):
    """Check that every node responds to each key with its HTTP status, and lists the same keys and users."""
    for node, (key, status) in itertools.product(lab.nodes, statuses.items()):
        response = team.User(node, "holder", key).send_hello()
        assert response.status == status, (node, status)
    assert len({node.admin("key", "list", "--json").text for node in lab.nodes}) == 1
    assert (
        len(
            {
                frozenset(
                    row["user"]
                    for row in json.loads(node.admin("user", "list", "--json").text)
                    if row["blocked"]
                )
                for node in lab.nodes
            }
        )
        == 1
    )


def check_notifications(lab, key):
    """Check that resource updates from every node reach streams on every node."""
    for node in lab.nodes:
        client = busy.Subscriber(node, 5, path="/mcp/session", key=key)
        streams = [client.listen(other) for other in lab.nodes]
        client.update()
        client.wait_updated(*streams)


@pytest.fixture
def cluster():
    with State() as cluster:
        yield cluster


def test_upgrade_from_previous_release():
    """a rolling upgrade from the previous release keeps sessions, keys and blocks, fails no call, and raises the state version last"""
    release = previous_release()
    servers = {
        state: busy.upstream(state=state, prefix=f"{state}_")
        for state in ("session", "user", "shared", "cluster")
    }
    with HttpUpstream() as web, Gateway(
        3, web={"url": web.url, "prefix": "web_"}, **servers
    ) as lab:
        web.RequestHandlerClass, web.effects = TagHandler, []
        lab.settings.update(team.SETTINGS)
        for node in lab.nodes:
            node.release = release
        lab.serve("web", *servers)
        key = team.create_key(lab.nodes[0], "alice")
        routes = open_clients(lab, key)
        first, _, last = lab.nodes
        statuses = {}
        with Traffic(lab, routes) as traffic:
            for step, node in enumerate(lab.nodes):
                # The first node is upgraded first, so old and new nodes change each other's keys.
                statuses.update(change_credentials(first, last, f"a{step}"))
                statuses.update(change_credentials(last, first, f"b{step}"))
                traffic.cover()
                check_keys(lab, statuses)
                assert versions(lab) == {PREVIOUS}
                install(lab, node, CURRENT)
                check_notifications(lab, key)
            wait_version(lab, CURRENT)
            wait_adopted(lab)
            traffic.cover()
        assert not traffic.failures, "\n".join(traffic.failures)
        check_keys(lab, statuses)
        executions = busy.effects(lab) + collections.Counter(web.effects)
        assert executions == collections.Counter(traffic.acknowledged), executions.most_common(3)
        wait_consistent(lab)


def test_too_late_to_downgrade():
    """even without a quorum, the guide's check and restart refuse an earlier state version, and restart works otherwise"""
    with Gateway(2) as lab:
        first = lab.serve().nodes[0]
        logs = f"{lab.directory}/log"
        wait_version(lab, CURRENT)
        lab.nodes[1].kill9()
        lab.wait_states([first], ("fenced",))
        refused = check_downgrade(first)
        assert refused.returncode == 78
        assert f"the cluster state has version {CURRENT}" in refused.stdout
        try:
            refused = first.shell("erlmcp", "restart", **{HOLD: str(PREVIOUS)}, ERLMCP_LOG_DIR=logs)
            assert f"the cluster state has version {CURRENT}" in refused.stderr
            refused = first.shell("erlmcp", "restart", "--audit-log", lab.directory)
            assert "audit_log is a directory" in refused.stderr
            assert first.running()
            first.exit_expected = True
            restarted = first.shell("erlmcp", "restart", "--now", ERLMCP_LOG_DIR=logs)
            assert restarted.returncode == 0, restarted
        finally:
            first.run("erlmcp", "stop", "--now")
        unanswered = check_downgrade(first)
        assert unanswered.returncode == 78
        assert "cannot check the state version: no node responds" in unanswered.stdout


class Account:
    """A user with a browser login, an MCP client's login and session, a personal secret and a connected account."""

    def __init__(self, lab, name):
        self.lab, self.name, self.secret = lab, name, f"secret-of-{name}"
        self.browser = lab.sign_in(name)
        self.client = Client(lab, name).redeem()
        self.user = self.client.user(lab.nodes[0]).initialize()
        (form,) = (
            form
            for form in self.browser.open("/account").forms
            if {"save_secret", "tracker"} <= set(form["fields"].values())
        )
        assert (
            self.browser.post(form["action"], {**form["fields"], "secret": self.secret}).status
            == 200
        )
        # Once the upstream's tools are known from the first user, they replace notes_connect.
        tool = wait_until(
            lambda: re.search("notes_(connect|whoami)", str(self.user.request("tools/list"))),
            WAIT_TIMEOUT_S,
        )[0]
        link = re.search(r"then retry: (\S+)", self.user.call(tool))[1]
        assert re.search("is connected|Connected .* through", self.browser.open(link).text)

    def check(self):
        """Use all of them on every node, with the current access token and then with a refreshed one."""
        for node in self.lab.nodes:
            self.user.node = node
            assert self.user.call("tracker_env") == f"{self.name}@example.com {self.secret}", node
            assert self.user.call("notes_whoami") == self.name, node
            page = self.browser.open("/account", node, follow=False)
            assert page.status == 200 and f"{self.name}@example.com" in page.text, (node, page)
            self.client.keep(self.client.try_refresh(node))
            self.user.headers["Authorization"] = f"Bearer {self.client.tokens['access_token']}"


def test_upgrade_keeps_accounts():
    """keys, logins, secrets and connections from before and during an upgrade work on every node, also after a downgrade"""
    release = previous_release()
    tracker = {
        "command": "python3",
        "args": [server_path("env_server.py")],
        "state": "user",
        "env": {"TOKEN": "${user:secret}", "WHO": "${user:name}"},
    }
    with ProtectedUpstream() as notes, SignInCluster(
        3, notes={"url": notes.url}, tracker=tracker
    ) as lab:
        for node in lab.nodes:
            node.release, node.settings[HOLD] = release, str(PREVIOUS)
        lab.serve()
        accounts, statuses = [], {}
        for node, program in [
            *((node, RELEASES[CURRENT]) for node in lab.nodes),
            (lab.nodes[-1], release),
        ]:
            lab.wait_logins_known(1)
            accounts.append(Account(lab, f"user{len(accounts)}"))
            node.stop(timeout=60)
            node.release = program
            node.start()
            lab.wait_fully_connected(timeout=60)
            wait_until(
                lambda: accounts[0].client.statuses() == {200},
                WAIT_TIMEOUT_S,
                f"{node} serves clients",
            )
            for account in accounts:
                account.check()
            if not statuses:
                statuses = change_credentials(lab.nodes[0], lab.nodes[-1], "mixed")
            check_keys(lab, statuses)
        for node in lab.nodes[:-1]:
            done = check_downgrade(node)
            assert done.returncode == 0, done
            node.stop(timeout=60)
            node.release = release
            node.start()
            lab.wait_ready()
        assert versions(lab) == {PREVIOUS}
        check_keys(lab, statuses)
        wait_consistent(lab)
        wait_adopted(lab)
        wait_until(
            lambda: accounts[0].client.statuses() == {200},
            WAIT_TIMEOUT_S,
            "all nodes serve clients",
        )
        for account in accounts:
            account.check()
        wait_consistent(lab)


def test_upgrade_keeps_connections_at_another_host():
    """connections refresh during and after an upgrade, and survive rotating a client secret"""
    with ProtectedUpstream(
        host="127.0.0.2"
    ) as notes, AuthorizationServer() as server, SignInCluster(3, provider=False) as lab:
        notes.resource_metadata["authorization_servers"], notes.user_of = [
            server.issuer
        ], server.user_of
        server.add_client("app", "first-secret", lab.public_url + "/connect/callback/manual")
        client = {"issuer": server.issuer, "clientId": "app", "clientSecret": "first-secret"}
        entries = {
            "automatic": {"url": notes.url, "oauth": {"issuer": server.issuer}},
            "manual": {"url": notes.url, "oauth": client},
        }
        rewrite(lab, **entries)
        lab.sites.append(server.issuer)
        for node in lab.nodes:
            node.release = previous_release()
        first = lab.serve().nodes[0]
        key = team.create_key(first, "alice")

        def wait_logged(pattern):
            wait_until(
                lambda: all(node.log.grep(pattern) for node in lab.nodes), WAIT_TIMEOUT_S, pattern
            )

        def connect(browser, name):
            link = re.search(
                rf'href="([^"]*/connect\?upstream={name}&[^"]*)', browser.open("/account").body
            )[1]
            return browser.open(html.unescape(link))

        def check_refreshes():
            for node, name in itertools.product(lab.nodes, entries):
                user = team.User(node, "alice", key).initialize()
                wait_until(
                    lambda u=user, n=name: f"{n}_whoami" in str(u.request("tools/list")),
                    WAIT_TIMEOUT_S,
                    "the tools are listed",
                )
                server.expire_access_tokens()
                assert user.call(f"{name}_whoami") == "alice", (node, name)

        for name in entries:
            wait_logged(f"{name}: 1 tool")
            assert "is connected" in connect(lab.sign_in("alice", key), name).text
            wait_logged(f"{name}: 3 tools")
        check_refreshes()
        for node in lab.nodes:
            install(lab, node, CURRENT)
            lab.wait_serving()
            check_refreshes()
        wait_version(lab, CURRENT)
        wait_adopted(lab)
        bob = lab.sign_in("bob")

        client["clientSecret"] = server.clients["app"]["client_secret"] = "second-secret"
        rewrite(lab, **entries)
        wait_logged("manual: configuration changed")
        check_refreshes()
        assert "is connected" in connect(bob, "automatic").text


def restart_with_cookies(lab, node, cookie, previous=""):
    node.settings.update(ERLANG_COOKIE=cookie, ERLMCP_PREVIOUS_COOKIE=previous)
    install(lab, node, CURRENT)


def write_message(client, tool, tag):
    return client.message("tools/call", name=tool, arguments={"tag": tag})


def check_cookie(node, cookie, accepted):
    """Check whether the distribution accepts the cookie."""
    done = node.shell(
        "erl",
        "-noshell",
        "-name",
        node.name.replace("erlmcp", "probe"),
        "-setcookie",
        cookie,
        "-eval",
        f"io:format(\"~p\", [net_adm:ping('{node.name}')]), halt().",
    )
    assert done.stdout == ("pong" if accepted else "pang"), done


def test_cookie_rotation():
    """rotating the cookie after an upgrade fails no call, and keeps sessions and deduplication"""
    new_cookie = COOKIE + "-rotated"
    servers = {
        state: busy.upstream(state=state, prefix=f"{state}_")
        for state in ("session", "user", "cluster")
    }
    with Gateway(3, **servers) as lab:
        lab.settings.update(team.SETTINGS)
        first, second, last = lab.nodes
        for node in lab.nodes:
            node.release = previous_release()
        lab.serve(*servers)
        key = team.create_key(first, "alice")
        routes = [
            (Caller(first, "2025-11-25", key=key), ("cluster_read", "cluster_write")),
            (Caller(second, "2025-06-18", "/mcp/session", key), ("read", "write")),
            (Caller(None, SESSIONLESS, "/mcp/user", key), ("read", "write")),
        ]
        with team.User(first, "alice", key).send("GET", path="/sse") as stream:
            sse_event = next(sse.ids(stream))
        calls = []

        def resend_calls():
            """Make a new call with each client, and send all calls so far to all nodes."""
            for client, (_, tool) in routes:
                tag = f"resent-{len(calls)}"
                calls.append((client, write_message(client, tool, tag), tag))
            for (client, message, tag), node in itertools.product(calls, lab.nodes):
                assert client.send(node, message, tag) == (200, tag), node

        resend_calls()
        for node in lab.nodes:
            install(lab, node, CURRENT)
        with Traffic(lab, routes) as traffic:
            restart_with_cookies(lab, first, new_cookie, COOKIE)
            install(lab, last, CURRENT)  # an unplanned restart, still with the old cookie only
            assert (
                "status => consistent"
                in first.run("erlmcp", "eval", "erlmcp_session_ha:validate_consistency().").stdout
            )
            check_cookie(first, COOKIE, accepted=True)
            resend_calls()
            for node in second, last:
                restart_with_cookies(lab, node, new_cookie, COOKIE)
            restart_with_cookies(lab, first, new_cookie)
            resend_calls()
            for node in second, last:
                restart_with_cookies(lab, node, new_cookie)
            traffic.cover()
        resend_calls()
        assert not traffic.failures, "\n".join(traffic.failures)
        assert busy.effects(lab) == collections.Counter(
            traffic.acknowledged + [tag for _, _, tag in calls]
        )
        with team.User(last, "alice", key).resume(sse_event, "/sse") as stream:
            session = sse_event.split("_", 1)[1]
            assert session in sse.endpoint(stream)[0]
        for node in lab.nodes:
            check_cookie(node, COOKIE, accepted=False)
            assert not node.log.grep("ALARM: wrong cookie")
        check_cookie(last, new_cookie, accepted=True)


def test_rolling_upgrade(cluster):
    """a mixed cluster serves with the old state version until the last member is upgraded"""
    cluster.wait_put(1, 1)
    for n, node in enumerate(cluster.nodes):
        assert version(cluster, node) == CURRENT
        install(cluster, node, NEXT)
        cluster.wait_put(node, n + 2)
        if n < 2:
            cluster.pass_time(
                5
            )  # long enough for the leader to learn each member's supported version
            assert {version(cluster, member) for member in cluster.nodes} == {CURRENT}
        cluster.assert_value_on_all_nodes(n + 2)
    for node in cluster.nodes:
        wait_until(lambda n=node: version(cluster, n) == NEXT, 60, f"{node} has the new version")
    wait_consistent(cluster)


def test_rollback(cluster):
    """members can roll back as long as one member still runs the old release"""
    first, second = cluster.others(cluster.leader())
    for node in (first, second):
        install(cluster, node, NEXT)
    cluster.wait_put(first, 2)
    for node in (first, second):
        install(cluster, node, CURRENT)
        cluster.assert_value_on_all_nodes(2)
    cluster.wait_put(second, 3)
    cluster.assert_value_on_all_nodes(3)
    wait_consistent(cluster)


def test_old_release_rejected(cluster):
    """after a state upgrade, a member on the old release exits with instructions and loses no data"""
    leader = cluster.leader()
    old = cluster.others(leader)[0]
    for node in cluster.nodes:
        install(cluster, node, NEXT)
    wait_until(lambda: version(cluster, old) == NEXT, 60, "the state is upgraded")
    old.stop(timeout=60)
    cluster.wait_put(cluster.others(old)[0], 5)
    old.release = RELEASES[CURRENT]
    old.start()
    assert old.wait_exit(90) == 78
    assert old.log.grep(
        rf"REFUSED: the cluster state has version {NEXT}, "
        rf"but {old.name} supports only up to {CURRENT}. Install the same release as the other members"
    )
    assert not files_of(old, prefix="raft.aside"), "its data was set aside"
    # The old release is also rejected with an empty data directory.
    old.wipe()
    mark = old.log.mark()
    old.start()
    words = (
        rf"ALARM.*{old.name}(: it)? supports state versions up to {CURRENT}, but this cluster uses "
        rf"version {NEXT}(: it is rejected|; upgrade that node)"
    )
    for node in cluster.others(old):
        wait_until(lambda n=node: n.log.grep(words), 60, f"{node} logs the rejected member")
    wait_until(
        lambda: old.log.grep(
            f"cannot join: .* this node supports only up to {CURRENT};", since=mark
        ),
        60,
        f"{old} logs why it is waiting",
    )
    assert wait_until(old.state, 60, f"{old} answers") == "forming"
    old.stop(timeout=60)
    old.release = RELEASES[NEXT]
    old.start()
    cluster.assert_value_on_all_nodes(5)
    wait_consistent(cluster)


def test_newcomer_rejected():
    """a node pinned to the old state version cannot join, and the command explains why"""
    with Members(3, 1) as c:
        (new,) = c.newcomers
        for node in c.initial_members:
            node.stop(timeout=60)
            node.release = RELEASES[NEXT]
            node.start()
            c.wait_healthy(*c.initial_members)
        new.release = RELEASES[NEXT]
        new.settings[HOLD] = str(CURRENT)
        wait_until(
            lambda: f"state_version => {NEXT}"
            in " ".join(c.nodes[0].eval("erlmcp_cluster_sync:get_sync_status().").split()),
            60,
            "the state is upgraded",
        )
        c.start_newcomers(new)
        output = c.expect_rejection(
            1,
            f"{new.name} supports state versions up to {CURRENT}, but this cluster uses "
            f"version {NEXT}",
            "join",
            new.name,
        )
        assert f"upgrade that node or unset {HOLD}" in output
        new.stop()
        del new.settings[HOLD]
        c.start_newcomers(new)
        c.expect_success(1, "join", new.name)
