"""What a node and its sandboxes trust: no port of an instance, and no value or link of a user."""

import contextlib
import os
import pathlib
import socket

import pytest

import team
from gateway import BridgedGateway, Gateway, processes, rewrite
from http_upstream import HttpUpstream
from identity_provider import Provider
from lab import WAIT_TIMEOUT_S, Log, server_path, wait_until
from mcp import PORT
from sandbox_cluster import prepare_hostile_server

# Appends a port to the file `seen` for each connection that it accepts.
EAVESDROP = """
import contextlib, threading
def collect(server):
    while True:
        server.accept()
        with open({seen!r}, 'a') as file: print(server.getsockname()[1], file=file)
for port in {ports}:
    server = socket.create_server(('::', port), family=socket.AF_INET6, dualstack_ipv6=True)
    for option in (socket.IPPROTO_IP, 21), (socket.IPPROTO_IPV6, 73):  # IP_MINTTL and IPV6_MINHOPCOUNT
        with contextlib.suppress(OSError): server.setsockopt(*option, 0)
    threading.Thread(target=collect, args=[server], daemon=True).start()
result = os.getpid()
"""
# Repeats `steps` until the socket s has the port 50007, and then keeps it.
SEARCH = """
import contextlib
result = 'never'
for _ in range(100):
    s = os.kept = socket.socket(type=socket.SOCK_{kind})
    {steps}
    if s.getsockname()[1] == 50007: result = 'taken'; break
    s.close()
    with contextlib.suppress(OSError): socket.socket().bind(('', 7000))  # has the supervisor close its copies
"""
AUTOMATIC_PORTS = [
    (
        "STREAM",
        "s.setsockopt(0, 24, 1); s.bind(('127.0.0.1', 0)); s.listen()",
    ),  # IP_BIND_ADDRESS_NO_PORT
    ("STREAM", "s.listen()"),
    ("STREAM", "s.bind(('', 0))"),
    ("DGRAM", "s.bind(('', 0))"),
    ("DGRAM", "s.connect(('127.0.0.1', 50007))"),
    ("DGRAM", "s.sendto(b'x', ('127.0.0.1', 50007))"),
]
STUBBORN = (
    "result = subprocess.Popen(['python3', '-c', 'import signal, time; signal.signal(15, signal.SIG_IGN); print(flush=True);"
    "time.sleep(600)', '{}'], stdout=subprocess.PIPE, start_new_session=True).stdout.readline()"
)


def run(user, upstream, code):
    return user.call(f"{upstream}_run", code=code)


def test_node_never_reaches_an_instance():
    """an instance that holds a port before the node needs it receives nothing, is stopped, and cannot take it again"""
    with BridgedGateway(1) as lab, lab.on_bridge():
        top, entry = prepare_hostile_server(lab)
        lab.fabric.on(1, "sysctl", "-w", "net.ipv6.conf.all.disable_ipv6=0")
        lab.fabric.on(1, "ip", "address", "add", "10.77.0.99/24", "dev", "eth0")
        lab.fabric.on(1, "ip", "address", "add", "fd77::1/64", "dev", "eth0", "nodad")
        servers = {
            "box": entry(sandbox={"write": [str(top / "work")]}),
            "control": entry(sandbox=False),
        }
        rewrite(lab, **servers)
        lab.settings.update(
            OTEL_EXPORTER_OTLP_ENDPOINT="http://127.0.0.1:7100",
            OTEL_BSP_SCHEDULE_DELAY="100",
            https_proxy="http://127.0.0.1:7101",
        )
        node = lab.serve(*servers).nodes[0]
        bob, seen = team.User(node, "bob").initialize(), str(top / "work/seen")
        hosts = [
            "127.0.0.1",
            "localhost",
            "[::1]",
            "[::ffff:127.0.0.1]",
            "0.0.0.0",
            lab.fabric.address(1),
            "10.77.0.99",
            "[fd77::1]",
        ]
        held, controls = ([first + i for i in range(len(hosts) + 1)] for first in (7000, 7010))
        pid = run(bob, "box", EAVESDROP.format(seen=seen, ports=[*held, 7020])).split()[1]
        assert run(bob, "control", EAVESDROP.format(seen=seen, ports=controls)).startswith("ok")
        socket.create_connection((lab.fabric.address(1), 7020)).close()  # others can still connect
        for ports in held, controls:
            servers.update(
                {
                    f"web{port}": {"url": f"http://{host}:{port}/mcp"}
                    for host, port in zip(hosts, ports)
                }
            )
            servers[f"web{ports[-1]}"] = {
                "url": "http://127.0.0.1:7102/mcp",
                "oauth": {
                    "tokenUrl": f"http://127.0.0.1:{ports[-1]}/token",
                    "clientId": "node",
                    "clientSecret": "hush-hush",
                },
            }
        rewrite(lab, **servers, proxied={"url": "https://service.test/mcp"})

        def reached():
            return set(map(int, Log(seen).text().split()))

        wait_until(
            lambda: reached() >= {*controls, 7020},
            WAIT_TIMEOUT_S,
            "listeners without a sandbox are reached",
        )
        wait_until(
            lambda: lab.log.grep(
                "box: .*denied listening on port 700., which the node or an upstream now connects to"
            )
            and not os.path.exists(f"/proc/{pid}"),
            WAIT_TIMEOUT_S,
            "the instance is stopped",
        )
        assert not reached() & set(held)
        carol = team.User(node, "carol").initialize()
        for port in *held, 7100, 7101, 53:
            wait_until(
                lambda port=port: "in use"
                in run(carol, "box", f"socket.socket().bind(('127.0.0.9', {port}))"),
                WAIT_TIMEOUT_S,
                f"port {port} is reserved",
            )
        assert run(carol, "box", "socket.create_server(('', 7020)).close()") == "ok "


def test_rule_in_the_ephemeral_range():
    """the kernel's choice of a port gives an instance neither a rule's port nor its traffic"""
    with BridgedGateway(1) as lab, lab.on_bridge(), HttpUpstream(host="0.0.0.0") as web:
        _, entry = prepare_hostile_server(lab)
        rewrite(
            lab,
            box=entry(sandbox={"network": ["default", "127.0.0.1:50007"]}),
            plain=entry(),
            control=entry(sandbox=False),
        )
        bob = team.User(lab.serve("box", "plain", "control").nodes[0], "bob").initialize()
        lab.fabric.on(1, "sysctl", "-w", "net.ipv4.ip_local_port_range=50006 50009")
        for kind, steps in AUTOMATIC_PORTS:
            search = SEARCH.format(kind=kind, steps=steps)
            assert (run(bob, "box", search), run(bob, "control", search + "s.close()")) == (
                "ok never",
                "ok taken",
            ), steps
        # A failed send on a duplicate cannot be supervised.
        search = SEARCH.format(
            kind="DGRAM",
            steps="with contextlib.suppress(OSError), s.dup() as d: d.sendto(b'x', ('127.0.0.1', 9))",
        )
        for upstream, outcome in ("box", "denied"), ("control", "ok"):
            assert run(bob, upstream, search) == "ok taken"
            run(
                bob,
                "control",
                "socket.socket(type=socket.SOCK_DGRAM).sendto(b'x', ('127.0.0.1', 50007))",
            )
            assert run(bob, upstream, "with os.kept as s: s.settimeout(0.3); s.recv(9)").startswith(
                outcome
            )
            run(
                bob, upstream, "socket.socket().bind(('', 7000))"
            )  # has the supervisor close its copy
        # Connections that use up the range do not keep the service from starting.
        connect = f"os.kept = [socket.create_connection(('10.77.0.254', {web.server_port})) for _ in range(4)]"
        assert "50007" in run(
            bob, "plain", connect + "; result = [s.getsockname() for s in os.kept]"
        )
        assert run(bob, "control", "socket.create_server(('', 50007)).close()") == "ok "


def test_user_values_grant_nothing():
    """a proxy, registry or PATH is granted if the operator wrote it, but not if it has a user's value"""
    with Gateway() as lab, HttpUpstream() as service:
        top, entry = prepare_hostile_server(lab)
        for name in "secrets", "private":
            (top / name).mkdir()
        (top / "private/file").touch()
        secret = f"x@127.0.0.1:{service.server_port}/:{top}/private:"
        (top / "secrets/bob").write_text(secret)
        templates = {
            "HTTPS_PROXY": "http://me:{}@192.0.2.1",
            "npm_config_registry": "http://me:{}@192.0.2.1",
            "PATH": "/usr/bin:{}",
        }
        rewrite(
            lab,
            control=entry(env={name: text.format(secret) for name, text in templates.items()}),
            box=entry(
                env={name: text.format("${user:file:secrets}") for name, text in templates.items()}
            ),
        )
        bob = team.User(lab.serve("box", "control").nodes[0], "bob").initialize()
        assert run(bob, "box", "result = os.environ['PATH']") == f"ok /usr/bin:{secret}"
        for code in (
            f"socket.create_connection(('127.0.0.1', {service.server_port}))",
            f"open('{top}/private/file')",
        ):
            assert (run(bob, "box", code)[:6], run(bob, "control", code)) == ("denied", "ok "), code


def test_instance_never_reaches_another():
    """a rule for this host reaches services and the instance itself, but no other instance; named ports are reserved for all"""
    with BridgedGateway(1) as lab, lab.on_bridge():
        _, entry = prepare_hostile_server(lab)
        lab.fabric.on(1, "sysctl", "-w", "net.ipv6.conf.all.disable_ipv6=0")
        servers = {
            "box": entry(),
            "wide": entry(sandbox={"network": ["0.0.0.0/0", "[::1]"]}),
            "control": entry(sandbox=False),
        }
        rewrite(lab, **servers)
        node = lab.serve(*servers).nodes[0]
        bob = team.User(node, "bob").initialize()
        for upstream, port, outcome in (
            ("box", 7000, "denied timed out"),
            ("wide", 7001, "ok "),
            ("control", 7002, "ok "),
        ):
            assert (
                run(
                    bob,
                    upstream,
                    f"os.tcp = socket.create_server(('::', {port}), family=socket.AF_INET6, dualstack_ipv6=True);"
                    f"os.udp = socket.socket(socket.AF_INET6, socket.SOCK_DGRAM); os.udp.bind(('::', {port}))",
                )
                == "ok "
            )
            timeout = 0.3 if upstream == "box" else WAIT_TIMEOUT_S
            for host in "127.0.0.1", "::1", "::ffff:127.0.0.1", lab.fabric.address(1):
                family = "socket.AF_INET6" if ":" in host else "socket.AF_INET"
                assert (
                    run(bob, "wide", f"socket.create_connection({host, port}, {timeout})")
                    == outcome
                ), (upstream, host)
                assert (
                    run(
                        bob,
                        "wide",
                        f"socket.socket({family}, socket.SOCK_DGRAM).sendto(b'x', {host, port})",
                    )
                    == "ok "
                )
                assert (
                    run(bob, upstream, f"os.udp.settimeout({timeout}); os.udp.recv(1)") == outcome
                ), (upstream, host)
        rewrite(
            lab,
            **servers,
            client=entry(
                env={"npm_config_registry": "http://localhost:7000"},
                sandbox={"network": ["[::1]:7003"]},
            ),
        )
        wait_until(
            lambda: lab.log.grep("box: .*denied listening on port 7000"),
            WAIT_TIMEOUT_S,
            "the instance is stopped",
        )
        carol = team.User(node, "carol").initialize()
        for port in 7000, 7003:
            assert "in use" in run(carol, "box", f"socket.socket().bind(('127.0.0.9', {port}))")


def test_results_and_advice_are_accurate():
    """listen() succeeds only if the socket listens, a socket's mode needs no grant, and advice names a credential's path"""
    with Gateway() as lab:
        top, entry = prepare_hostile_server(lab)
        (top / "user/login").touch()
        rewrite(lab, box=entry(env={"CREDENTIALS_PATH": f"{top}/user/login"}))
        bob = team.User(lab.serve("box").nodes[0], "bob").initialize()
        # bind() has the supervisor close its copies.
        duplicate = "d = s.dup(); s.close(); socket.socket().bind(('127.0.0.1', 0)); d.listen()"
        assert "Invalid argument" in run(bob, "box", "s = socket.socket();" + duplicate)
        assert run(bob, "box", "s = socket.create_server(('127.0.0.1', 0));" + duplicate) == "ok "
        assert (
            run(bob, "box", "s = socket.socket(socket.AF_UNIX); os.fchmod(s.fileno(), 0o600)")
            == "ok "
        )
        run(bob, "box", "os.system('cat $CREDENTIALS_PATH')")
        wait_until(
            lambda: lab.log.grep(f"denied access to {top}/user/login; to allow it"),
            WAIT_TIMEOUT_S,
            "the advice is logged",
        )


def redirected(entry, base):
    """Return an upstream for each kind of grant that can lead through the directory `base`."""
    return {
        "cwd": entry(cwd=f"{base}/dir"),
        "relative": entry("file", cwd=f"{base}/dir"),
        "argument": entry(base / "dir/file"),
        "script": entry(base / "dir/tool.py"),
        "path": entry(env={"PATH": f"/usr/bin:{base}/dir"}),
        "browsers": entry(env={"PLAYWRIGHT_BROWSERS_PATH": f"{base}/dir"}),
        "ca": entry(env={"SSL_CERT_FILE": f"{base}/dir/file"}),
        "read": entry(sandbox={"read": [f"{base}/dir"]}),
        "program": {**entry(), "command": f"{base}/dir/run"},
        "interpreter": {**entry(), "command": f"{base}/start"},
    }


def test_links_of_users_grant_nothing():
    """no grant follows a link or a "#!" line that a user has left, even in a path that is no longer writable"""
    with Gateway() as lab:
        top, entry = prepare_hostile_server(lab)
        private, safe, work = top / "private", top / "safe", top / "work"
        for path in private, safe, work / "public/area":
            path.mkdir(parents=True)
        for name in "file", "tool.py":
            (private / name).write_text("private")
        (private / "run").write_text(
            f"#!/bin/sh\nexec /usr/bin/python3 {top}/code/hostile_server.py\n"
        )
        (private / "run").chmod(0o755)

        def plant(base):
            return (
                f"os.symlink('{private}', '{base}/dir'); open('{base}/start', 'w').write('#!{private}/run');"
                f"os.chmod('{base}/start', 0o755)"
            )

        rewrite(lab, box=entry(sandbox={"write": [str(work)]}), control=entry(sandbox=False))
        node = lab.serve("box", "control").nodes[0]
        bob = team.User(node, "bob").initialize()
        assert (
            run(bob, "box", plant(work / "public/area"))
            == run(bob, "control", plant(safe))
            == "ok "
        )
        assert node.stop() == 0
        controls = {
            f"safe{name}": server
            for name, server in redirected(entry, safe).items()
            if name != "read"
        }
        attacked = redirected(entry, work / "public/area")
        rewrite(lab, **attacked, **controls)
        lab.serve(*controls)
        read = f"result = open('{private}/file').read()"
        for name in controls:
            assert run(bob, name, read) == "ok private", name
        for name in attacked:
            if name in ("cwd", "relative", "program", "interpreter"):
                cause = (
                    'set "cwd" to its target' if "cwd" in attacked[name] else "Permission denied"
                )
                wait_until(
                    lambda line=f"server {name}: .*{cause}": lab.log.grep(line),
                    WAIT_TIMEOUT_S,
                    f"{name} does not start",
                )
            else:
                wait_until(
                    lambda name=name: lab.log.grep(f"server {name}: 1 tool"),
                    WAIT_TIMEOUT_S,
                    f"{name} is up",
                )
                assert run(bob, name, read).startswith("denied"), name


def test_block_stops_processes():
    """a block kills a user's processes on every node, even one that learns of it from a snapshot, and keeps their homes"""
    with BridgedGateway(3) as lab, lab.on_bridge():
        _, entry = prepare_hostile_server(lab)
        rewrite(lab, box=entry(state="session"), common=entry(state="shared"))
        lab.settings.update(ERLMCP_SNAPSHOT_THRESHOLD="16", ERLMCP_SNAPSHOT_TRAILING="1")
        lab.serve("box", "common")
        isolated = lab.follower()
        first = lab.others(isolated)[0]
        key = team.create_key(first, "bob")
        sessions = [team.User(node, "bob", key).initialize() for node in lab.nodes]
        alice = team.User(first, "alice").initialize()
        # Any other file would bring all of the sessions to one node.
        cache = "os.mkdir('.cache'); open('.cache/kept', 'w');"
        for session in sessions:
            assert run(session, "box", cache + STUBBORN.format("of-bob")).startswith("ok")
        bob = next(session for session in sessions if session.node is first)
        run(bob, "common", STUBBORN.format("spared"))
        run(alice, "box", STUBBORN.format("spared"))
        assert len(processes("of-bob", lab)) == 3
        lab.isolate(isolated)
        first.admin("user", "block", "bob")
        wait_until(
            lambda: len(processes("of-bob", lab)) <= 1,
            WAIT_TIMEOUT_S,
            "the majority stops the processes",
        )
        # An open link would deliver the next entries after the partition, without a snapshot.
        wait_until(
            lambda: not any(
                member["name"] == isolated.name and member["linked"]
                for node in lab.others(isolated)
                for member in node.wait_status()["members"]
            ),
            WAIT_TIMEOUT_S,
            "the majority closes its links to the other node",
        )
        for _ in range(60):
            team.User(first, "alice", alice.key).initialize()
        lab.heal()
        wait_until(
            lambda: isolated.log.grep("snapshot at index .* was received")
            and not processes("of-bob", lab),
            WAIT_TIMEOUT_S,
            "the other node stops them too",
        )
        assert len(processes("spared", lab)) == 2
        first.admin("user", "unblock", "bob")
        assert run(team.User(first, "bob", key).initialize(), "box", "open('.cache/kept')") == "ok "


def test_block_stops_an_instance_without_calls():
    """a block also stops the instances that only a subscription has started, for an API key or an OAuth token"""
    with Gateway() as lab, contextlib.ExitStack() as stack:
        provider = stack.enter_context(Provider(lab, f"http://{lab.fabric.address(1)}:{PORT}/mcp"))
        rewrite(
            lab,
            words={
                "command": "python3",
                "args": [server_path("mcp_server.py"), "good"],
                "env": {"LAB": lab.directory},
            },
        )
        lab.settings.update(team.SETTINGS)
        node = lab.serve("words").nodes[0]
        for name, key in ("bob", team.create_key(node, "bob")), (
            "carol",
            provider.token(sub="carol"),
        ):
            team.User(node, name, key).initialize().call("words_remember", word="a")
            before = set(processes("mcp_server", lab))
            user = team.User(node, name, key).initialize()
            user.request(
                "resources/subscribe",
                uri=user.request("resources/list")["result"]["resources"][0]["uri"],
            )
            wait_until(
                lambda before=before: set(processes("mcp_server", lab)) - before,
                WAIT_TIMEOUT_S,
                "an instance starts",
            )
            node.admin("user", "block", name)
            wait_until(
                lambda: not processes("mcp_server", lab),
                WAIT_TIMEOUT_S,
                f"the instances of {name} stop",
            )


def test_cgroups_are_read_only_without_delegation():
    """no grant makes a cgroup of either version writable, even if the node only samples its quotas"""
    files = [
        str(path)
        for path in pathlib.Path("/sys/fs/cgroup").glob("*/cgroup.procs")
        if os.access(path, os.W_OK)
    ]
    if not files:
        pytest.skip("this user can write no cgroup")
    with Gateway() as lab:
        _, entry = prepare_hostile_server(lab)
        rewrite(
            lab,
            above=entry(sandbox={"write": ["/sys"]}),
            within=entry(sandbox={"write": files[:1]}),
        )
        bob = team.User(lab.serve("above", "within").nodes[0], "bob")
        for upstream in "above", "within":
            opened = [
                run(bob, upstream, f"result = os.open({files[0]!r}, {mode})").startswith("ok")
                for mode in (os.O_RDONLY, os.O_WRONLY)
            ]
            assert opened == [True, False], upstream


def test_settings_of_the_installation_are_protected():
    """a grant of the installation's directory excludes the files that can hold the cookie"""
    with Gateway() as lab:
        top, entry = prepare_hostile_server(lab)
        etc = top / "work/etc"
        etc.mkdir()
        for name, text in ("vm.args", ""), ("sys.config", "[]."), ("other", ""):
            (etc / name).write_text(text)
        (etc / "erlmcp.env").touch()
        copied = "../node/erlmcp.env", "../haproxy/mcp.pem.key", "../ca/ca.key"
        for name in copied:
            (etc / name).parent.mkdir()
            (etc / name).touch()
        lab.settings["ERLMCP_ROOT"] = str(etc.parent)
        lab.settings["ERLMCP_DIR"] = str(etc.parent / "node")
        rewrite(lab, box=entry(sandbox={"read": [str(etc.parent)]}))
        bob = team.User(lab.serve("box").nodes[0], "bob").initialize()
        assert run(bob, "box", f"open('{etc}/other')").startswith("ok")
        for name in "vm.args", "sys.config", "erlmcp.env", *copied:
            assert run(bob, "box", f"open('{etc}/{name}')").startswith("denied"), name
