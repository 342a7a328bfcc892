"""How each supplied load balancer configuration marks and forwards requests, as seen by scripted nodes."""

import contextlib
import http.client
import http.server
import pathlib
import re
import select
import socket
import ssl
import threading
import types
from concurrent.futures import ThreadPoolExecutor

import pytest

import balancers
import fabric
from lab import WAIT_TIMEOUT_S, Lab, wait_until
from mcp import PORT

ALL = [*balancers.CONFIGURATIONS, "playbook"]
HAPROXY = [name for name in ALL if name != "nginx"]
MARK = "Erlmcp-Attempt"
KEY = {"Idempotency-Key": "mine"}
PROXIED = {"X-Forwarded-For": "192.0.2.1"}
REASON = "the node's reason"
HTTP2_PREFACE = b"PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n" + b"\0\0\0\4\0\0\0\0\0"  # with SETTINGS
CRASH, FENCED, HOLD = "crash", "fenced", "hold, then crash"  # any other step is a status


class Handler(http.server.BaseHTTPRequestHandler):
    def log_message(self, *_):
        pass

    def respond(self, status, text, dispatched=True):
        self.send_response(status)
        if not dispatched:
            self.send_header("Erlmcp-Dispatched", "no")
        if owner := self.server.scene.owner:
            self.send_header("Erlmcp-Forwarded", "no" if owner is self.server else "yes")
        if "Authorization" in self.headers:
            self.send_header("Erlmcp-Echo", self.headers["Authorization"])
        self.send_header("Content-Length", len(text))
        self.end_headers()
        self.wfile.write(text.encode())
        # Let the balancer close first. This server closes without TLS's close_notify, and that
        # error must not race with the response.
        self.rfile.read()

    def do_GET(self):
        if "/callback" in self.path:
            self.do_POST()
            return
        self.respond(404 if self.server.is_draining else 200, self.server.scene.health)

    def do_POST(self):
        scene = self.server.scene
        body = self.rfile.read(int(self.headers.get("Content-Length", 0)))
        scene.marks.append(",".join(self.headers.get_all(MARK, [])))
        scene.hosts.append(self.server.host)
        scene.copies.add((self.headers["Idempotency-Key"], body))
        step = self.server.always or scene.steps[min(len(scene.marks), len(scene.steps)) - 1]
        if step == HOLD:
            scene.released.wait(WAIT_TIMEOUT_S)
        elif step == FENCED:
            self.respond(503, REASON, dispatched=False)
        elif step != CRASH:
            self.respond(step, REASON)


class Node(http.server.ThreadingHTTPServer):
    request_queue_size = 128
    always = None  # a step that overrides the script
    is_draining = False

    def __init__(self, scene, host):
        super().__init__((scene.fabric.address(host), PORT), Handler)
        self.scene, self.host = scene, host
        if scene.name == "playbook":
            context = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
            context.load_cert_chain(*balancers.authority(scene).issue(self.server_address[0]))
            self.socket = context.wrap_socket(
                self.socket, server_side=True, do_handshake_on_connect=False
            )
        threading.Thread(target=self.serve_forever, args=(0.02,), daemon=True).start()

    def server_bind(self):
        """Omit the base class's DNS query."""
        self.socket.setsockopt(socket.SOL_SOCKET, socket.SO_REUSEADDR, 1)
        self.socket.bind(self.server_address)

    def handle_error(self, *_):
        """Health checks reset their connections."""

    def kill(self):
        self.shutdown()
        self.server_close()


class Scene:
    """Three nodes that follow one script: each attempt takes the next step, and the last step repeats."""

    fabric = types.SimpleNamespace(address=lambda host: f"127.0.0.1{host}")

    def __init__(self, name, directory, health):
        self.name, self.directory = name, directory
        self.health = health
        self.owner = None  # the node that has every client's instance
        self.released = threading.Event()
        self.expect()
        self.nodes = [Node(self, host) for host in (1, 2, 3)]

    def expect(self, *steps):
        self.steps, self.marks, self.hosts, self.copies = steps, [], [], set()

    def connect(self, source="127.0.0.1"):
        address = ("::1" if ":" in source else "127.0.0.1", balancers.BALANCER_PORT)
        options = {"timeout": WAIT_TIMEOUT_S, "source_address": (source, 0)}
        if self.name not in balancers.WITH_HTTPS:
            return contextlib.closing(http.client.HTTPConnection(*address, **options))
        context = ssl.create_default_context(cafile=balancers.authority(self).ca_file)
        return contextlib.closing(http.client.HTTPSConnection(*address, context=context, **options))

    def post(self, *steps, headers=None, body=b"{}"):
        """Return the status and text that the client receives."""
        self.expect(*steps)
        with self.connect() as connection:
            connection.request("POST", "/mcp", body, headers or {})
            response = connection.getresponse()
            assert len(self.copies) <= 1, "the attempts differ in their key or body"
            return response.status, response.read().decode()


@pytest.fixture(scope="module")
def lab():
    """Provides only a directory and a private network."""
    with Lab(1, mode="bridge") as lab, lab.on_bridge():
        yield lab


@contextlib.contextmanager
def behind(lab, name, edit=balancers.patient, health="ready", flags=()):
    scene = Scene(name, lab.directory, health)
    try:
        with balancers.balanced(scene, name, edit=edit, flags=flags):
            yield scene
    finally:
        for node in scene.nodes:
            node.kill()


@pytest.mark.parametrize("name", ALL)
def test_metrics_are_refused(lab, name):
    """no request target that a node takes for /metrics is forwarded"""
    with behind(lab, name) as scene:

        def status(method, target):
            with scene.connect() as connection:
                connection.request(method, target, headers={"Host": "gateway:8080"})
                return connection.getresponse().status

        for origin in "", "http://gateway:8080", "HTTPS://gateway:8080":
            assert status("GET", origin + "/mcp/metrics?/metrics") == 200
            for method in "GET", "HEAD":
                for path in "/metrics", "/metrics/", "/metrics?a=b", "/metrics/?/../../mcp":
                    assert status(method, origin + path) == 403, (method, origin, path)
                # Some versions of HAProxy reject all fragments.
                for path in "/metrics#", "/metrics/#/../../mcp":
                    assert status(method, origin + path) in (400, 403), (method, origin, path)


@pytest.mark.parametrize("name", ALL)
def test_long_headers(lab, name):
    """a token with many groups reaches the node, and a header as long returns"""
    token = "Bearer " + "x" * 15000
    with behind(lab, name) as scene, scene.connect() as connection:
        scene.expect(200)
        connection.request("POST", "/mcp", b"{}", {"Authorization": token})
        response = connection.getresponse()
        assert response.status == 200
        assert response.getheader("Erlmcp-Echo") == token


@pytest.mark.parametrize("name", ALL)
def test_marks(lab, name):
    """only an attempt that nothing can have preceded is marked as the first, and every resend is marked"""
    with behind(lab, name) as scene:
        for headers, mark in (
            ({}, "first"),
            (PROXIED, "first"),
            (KEY, "unknown"),
            ({MARK: "again"}, "again"),
            (KEY | {MARK: "first"}, "first"),
            (KEY | PROXIED | {MARK: "first"}, "first"),
            (KEY | {MARK: "direct"}, "first"),
            (KEY | PROXIED | {MARK: "direct"}, "unknown"),
            (KEY | {MARK: "unknown"}, "unknown"),
            (KEY | {MARK: "again"}, "again"),
            (KEY | {MARK: "other"}, "again"),
            (KEY | {MARK: "again, first"}, "again"),
        ):
            for steps in [401], [404], [CRASH, 200], [503, 200], [CRASH, FENCED, 503, CRASH, 200]:
                assert scene.post(*steps, headers=headers) == (steps[-1], REASON), (headers, steps)
                assert scene.marks == [mark] + ["again"] * (len(steps) - 1), (headers, steps)


@pytest.mark.parametrize("name", ALL)
def test_failures(lab, name):
    """a failure to connect is no attempt, the last 503 is the node's, and the balancer's own errors deny nothing"""
    with behind(lab, name) as scene:
        assert scene.post(503) == (503, REASON)
        assert scene.post(FENCED) == (503, REASON)
        assert scene.post(CRASH)[1].startswith("Outcome unknown: ")
        scene.nodes[1].kill()
        for _ in range(6):
            assert scene.post(401) == (401, REASON)
            assert scene.marks == ["first"], balancers.log(scene).text()
        for node in scene.nodes:
            node.kill()
        status, text = scene.post()
        assert status in (502, 503)
        assert text.startswith("Outcome unknown: ")


@pytest.mark.parametrize("name", ["haproxy", "chart"])
def test_resumption_without_nodes(lab, name):
    """a resuming client is told to wait, because it would give up after an error"""

    def resume(event, **headers):
        with scene.connect() as connection:
            connection.request("GET", "/mcp", headers={"Last-Event-ID": event, **headers})
            response = connection.getresponse()
            return response.status, response.read().decode()

    def delay_ms(event, **headers):
        status, text = resume(event, **headers)
        assert status == 200
        return int(re.fullmatch(rf"id: {re.escape(event)}\nretry: (\d+)\ndata: \n\n", text)[1])

    call, idle, session = "80000001-1_.c7", "00000000-0-17_9d", {"Mcp-Session-Id": "a"}
    with behind(lab, name) as scene:
        assert resume(call) == (200, scene.health)
        assert resume(idle, **session) == (200, scene.health)
        for node in scene.nodes:
            node.kill()
        wait_until(lambda: "retry: " in resume(call)[1], WAIT_TIMEOUT_S, "the client must wait")
        assert delay_ms(call, **session) == 1000
        assert delay_ms(idle) == 1000, "a stream of HTTP+SSE carries results"
        delays = {delay_ms(idle, **session) for _ in range(20)}
        assert len(delays) > 1
        assert min(delays) >= 10000
        assert max(delays) <= 25000


def test_request_too_large_to_resend(lab):
    """the status between HAProxy's stages does not reach the client"""
    with behind(lab, "haproxy") as scene:
        assert scene.post(503, body=b"x" * 200000) == (503, REASON)
        status, text = scene.post(CRASH, body=b"x" * 200000)
        assert status in (502, 503)
        assert text.startswith("Outcome unknown: ")


@pytest.mark.parametrize("name", ["haproxy", "nginx"])
def test_last_node_explains_the_outage(lab, name):
    """with two nodes dead, clients get the error of the third"""
    with behind(lab, name, edit=lambda text: text) as scene:
        scene.health = "not ready: no_majority"
        scene.nodes[0].kill()
        scene.nodes[2].kill()
        if name == "haproxy":
            wait_until(
                lambda: balancers.log(scene).grep("'?nodes'? has no server"),
                WAIT_TIMEOUT_S,
                "no node is ready",
            )
        wait_until(
            lambda: all(scene.post(FENCED) == (503, REASON) for _ in range(6)),
            WAIT_TIMEOUT_S,
            "the node explains",
        )


@pytest.mark.parametrize("name", ALL)
def test_outage(lab, name):
    """with no node ready, a request becomes a resend only if a node may have dispatched it"""

    def check_often(text):
        return balancers.patient(text).replace("check inter 60s", "check inter 300ms", 1)

    with behind(lab, name, edit=check_often, health="not ready: no_majority") as scene:
        if name != "nginx":
            wait_until(
                lambda: balancers.log(scene).grep("'?nodes'? has no server"),
                WAIT_TIMEOUT_S,
                "HAProxy notices the outage",
            )
        for headers, mark in ({}, "first"), (KEY, "unknown"), ({MARK: "again"}, "again"):
            assert scene.post(FENCED, headers=headers) == (503, REASON)
            assert set(scene.marks) == {mark}
        for step in CRASH, 503:
            assert scene.post(step, FENCED) == (503, REASON)
            assert set(scene.marks[1:]) == {"again"}


def test_nginx_finds_the_only_ready_node(lab):
    """no request is taken for one in an outage because concurrent ones have used up its turns"""

    def post(_):
        with scene.connect() as connection:
            connection.request("POST", "/mcp", b"{}")
            return connection.getresponse().status

    with behind(lab, "nginx") as scene, ThreadPoolExecutor(8) as pool:
        for ready in scene.nodes:
            for node in scene.nodes:
                node.always = 200 if node is ready else FENCED
            assert set(pool.map(post, range(40))) == {200}
        assert set(scene.marks) == {"first"}


def test_fenced_node_behind_nginx(lab):
    """a fenced node, which nginx never takes out of rotation, does not turn first attempts into resends"""
    with behind(lab, "nginx") as scene:
        scene.nodes[0].always = FENCED
        marks = []
        for _ in range(9):
            assert scene.post(401) == (401, REASON)
            marks += scene.marks
        assert len(marks) > 9
        assert set(marks) == {"first"}


@pytest.mark.parametrize("name", HAPROXY)
def test_stopping(lab, name):
    """a stopping HAProxy resends and marks both a request that was in flight and one that arrives later"""
    with behind(lab, name) as scene, scene.connect() as early, scene.connect() as late:
        scene.expect(HOLD, 200)
        early.request("POST", "/mcp", b"{}")
        wait_until(lambda: scene.marks, WAIT_TIMEOUT_S, "a node has the request")
        late.request("POST", "/mcp", headers={"Content-Length": 2, "Expect": "100-continue"})
        assert b" 100 " in late.sock.recv(100)
        balancers.begin_stop()
        scene.released.set()
        assert early.getresponse().status == 200
        assert scene.marks[0] == "first"
        assert scene.marks[1] not in ("", "first", "direct", "unknown")

        scene.expect(CRASH, 503, 200)
        late.send(b"{}")
        assert late.getresponse().status == 200
        assert scene.marks == ["again"] * 3


@pytest.mark.parametrize("name", ["haproxy", "chart", "playbook"])
def test_reload(lab, name):
    """SIGUSR2 to the master process keeps a call in flight, and the new process has both stages"""
    with behind(lab, name, flags=["-W"]) as scene, scene.connect() as early:
        scene.expect(HOLD, 200)
        early.request("POST", "/mcp", b"{}")
        wait_until(lambda: scene.marks, WAIT_TIMEOUT_S, "a node has the request")
        balancers.reload()
        assert scene.marks == ["first"]
        scene.released.set()
        assert early.getresponse().status == 200

        assert scene.post(200) == (200, REASON)
        assert scene.marks == ["first"]


def entry_hosts(scene, headers):
    """Return the hosts that receive three more requests, which is one round without stickiness."""
    hosts = set()
    for _ in range(3):
        assert scene.post(200, headers=headers) == (200, REASON)
        hosts.update(scene.hosts)
    return hosts


@pytest.mark.parametrize("name", HAPROXY)
def test_owner_is_learned(lab, name):
    """a client's first attempts follow its instance, and all other requests are spread"""
    session = {"Mcp-Session-Id": "one"}
    sessionless = {"Authorization": "Bearer two", "Mcp-Method": "tools/call"}
    with behind(lab, name) as scene:
        for headers in session, sessionless:
            scene.owner = None
            assert entry_hosts(scene, headers) == {1, 2, 3}
            for scene.owner in scene.nodes[:2]:
                for _ in range(2):
                    entry_hosts(scene, headers)
                assert entry_hosts(scene, headers) == {scene.owner.host}
        for headers in (
            session | {MARK: "again"},
            session | KEY,
            sessionless | {"Mcp-Method": "subscriptions/listen"},
            {},
        ):
            assert entry_hosts(scene, headers) == {1, 2, 3}, headers

        for _ in range(2):
            entry_hosts(scene, session)
        scene.owner.kill()
        assert entry_hosts(scene, session) == {1, 3}


@pytest.mark.parametrize("name", ["haproxy", "chart"])
def test_draining_owner_is_avoided(lab, name):
    """a draining node gets no requests, although it still has the client's instance"""
    session = {"Mcp-Session-Id": "one"}

    def with_checks(text):
        return re.sub(
            r"check inter 60s(.*) fall \d", r"check inter 1s\1 fall 60", balancers.patient(text)
        )

    with behind(lab, name, edit=with_checks) as scene:
        scene.owner = scene.nodes[1]
        wait_until(lambda: entry_hosts(scene, session) == {2}, WAIT_TIMEOUT_S, "it is sticky")
        scene.owner.is_draining = True
        wait_until(lambda: entry_hosts(scene, session) == {1, 3}, WAIT_TIMEOUT_S, "it is avoided")


def with_few_connections(text):
    """Scale the limit on clients down to 20, and its thresholds in proportion."""
    frontend = re.search(r"(?s)\nfrontend mcp\n.*?\nbackend ", text)[0]
    maxconn = int(re.search(r"maxconn (\d+)", frontend)[1])
    scaled = re.sub(
        r"(maxconn|conn_cur gt|fe_conn gt) (\d+)",
        lambda match: f"{match[1]} {int(match[2]) * 20 // maxconn}",
        frontend,
    )
    return balancers.patient(text.replace(frontend, scaled))


def check_share(connect, share, flooder, same_share, colleague):
    """`flooder` keeps `share` connections open. Then `same_share` gets none, but `colleague` does."""

    def is_admitted(source):
        connection = stack.enter_context(connect(source))
        try:
            connection.request("GET", "/readyz")
            connection.getresponse().read()
        except (ConnectionError, ssl.SSLError):
            return False
        return True

    with contextlib.ExitStack() as stack:
        for _ in range(share):
            wait_until(lambda: is_admitted(flooder), WAIT_TIMEOUT_S, "the address gets its share")
        assert not is_admitted(same_share)
        assert is_admitted(colleague)
        assert is_admitted(colleague)


@pytest.mark.parametrize("name", HAPROXY)
def test_one_address_cannot_fill_haproxy(lab, name):
    """one address gets four fifths of the connections, and cannot multiply them with HTTP/2"""
    with behind(lab, name, edit=with_few_connections) as scene:
        check_share(scene.connect, 16, "127.0.0.50", "127.0.0.50", "127.0.0.60")

        with scene.connect() as connection:
            connection.connect()
            connection.sock.sendall(HTTP2_PREFACE)
            assert connection.sock.recv(9) in (b"", b"HTTP/1.1 ")
        if name in balancers.WITH_HTTPS:
            url = f"https://127.0.0.1:{balancers.BALANCER_PORT}/readyz"
            output = fabric.run("curl", "-sk", "--http2", "-w", " HTTP/%{http_version}", url)
            assert output.startswith("ready HTTP/1")


def test_addresses_on_a_dual_stack_listener(lab):
    """an IPv6 /64 has one share, but the IPv4 clients of an IPv6 listener each have their own"""
    ipv6_sources = "fd00:1::1", "fd00:1::2", "fd00:2::1"
    lab.fabric.on(0, "sysctl", "-w", "net.ipv6.conf.lo.disable_ipv6=0")
    for address in ipv6_sources:
        lab.fabric.on(0, "ip", "address", "add", address, "dev", "lo", "nodad")

    def dual_stack(text):
        return with_few_connections(text).replace("bind 127.0.0.1:", "bind :::")

    with behind(lab, "chart", edit=dual_stack) as scene:
        check_share(scene.connect, 16, *ipv6_sources)
        check_share(scene.connect, 16, "127.0.0.50", "127.0.0.50", "127.0.0.60")


@pytest.mark.parametrize(
    "name, port",
    [("haproxy", balancers.BALANCER_PORT + balancers.METRICS_OFFSET), ("chart", 8081)],
    ids=["metrics", "probes"],
)
def test_one_address_cannot_fill_other_ports(lab, name, port):
    """idle connections to the ports for Prometheus and for probes leave room for other addresses"""

    def connect(source):
        return stack.enter_context(
            socket.create_connection(("127.0.0.1", port), WAIT_TIMEOUT_S, (source, 0))
        )

    def without_timeout(text):
        return balancers.patient(text).replace("timeout client 60s", "timeout client 1h")

    with behind(lab, name, edit=without_timeout), contextlib.ExitStack() as stack:
        flood = []
        for _ in range(20):
            with contextlib.suppress(ConnectionResetError):
                flood.append(connect("127.0.0.50"))
        wait_until(
            lambda: len(flood) - len(select.select(flood, [], [], 0)[0]) <= 8,
            WAIT_TIMEOUT_S,
            "HAProxy closes all but eight",
        )
        other = connect("127.0.0.60")
        other.sendall(b"GET /readyz HTTP/1.1\r\nHost: proxy\r\n\r\n")
        assert other.recv(9) == b"HTTP/1.1 "


def directives(text, ignored):
    lines = (line.strip() for line in text.splitlines())
    return [
        line for line in lines if line and not line.startswith("#") and not re.match(ignored, line)
    ]


def test_haproxy_configurations_agree():
    """the sources of HAProxy configurations differ only in addresses, TLS, sizes and timing"""
    plain, tls = (
        pathlib.Path(balancers.FOLDER, name).read_text()
        for name in ("haproxy.cfg", "haproxy-tls.cfg")
    )
    assert directives(tls, "bind :(8080|8443)") == directives(plain, "bind :(8080|8443)")

    hosts = pathlib.Path(balancers.FOLDER, "haproxy-hosts.cfg.in").read_text()
    hosts = hosts.replace("inter 1s check-alpn erlmcp-check,http/1.1", "inter 300ms")
    placement = r"bind [:@]|server \S+ \S+:8080|@[A-Z]+@"
    additions = (
        r"default-path|hard-stop-after|tune\.(maxaccept|runqueue|pool)|option idle-close|"
        r"\.if|default-server no-sni-auto|\.endif|"
        r"default-server ssl|timeout connect 10s|http-after-response set-header Erlmcp-Proxy-"
    )
    assert directives(hosts, f"{placement}|{additions}") == directives(plain, placement)

    chart = re.sub(
        r"(?m)^(resolvers cluster|frontend probes)\n(  .*\n)+", "", balancers.render_chart()
    )
    chart = chart.replace("sub(txn.in_rotation) le 1", "sub(txn.in_rotation) le 0")
    local = (
        r'bind [:"]|server \S+ \S+:8080|default-server (check|resolvers)|maxconn|nbthread|'
        r"timeout (connect|check|http-keep-alive)|option (http-server-close|idle-close-on-response)|"
        r"tcp-request connection reject .* fe_conn "
    )
    assert directives(chart, local) == directives(plain, local)


@pytest.mark.parametrize("name", ALL)
def test_callbacks(lab, name):
    """a callback that may have reached a provider is never sent as a first attempt again"""

    def marks_after(path, *steps):
        scene.expect(*steps)
        with scene.connect() as connection:
            connection.request("GET", path + "?code=once")
            assert connection.getresponse().status == steps[-1]
        return scene.marks

    with behind(lab, name) as scene:
        for path in "/sign-in/callback", "/connect/callback/notes":
            assert marks_after(path, 500) == ["first"]
            first, second = marks_after(path, CRASH, 303)
            assert first == "first"
            assert second not in ("first", "unknown", "direct", "")
        if name == "nginx":  # it has no health checks, so it keeps trying such nodes
            assert marks_after(path, FENCED, 303) == ["first", "first"]
        scene.nodes[0].kill()
        for _ in range(6):
            assert marks_after(path, 303) == ["first"]
