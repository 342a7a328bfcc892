"""HTTPS and mutual TLS between nodes. With LAB_THOROUGH=1, 5,000 clients reconnect instead of 100."""

import contextlib
import json
import os
import pathlib
import resource
import select
import selectors
import shutil
import signal
import socket
import ssl
import subprocess
import threading
import time

import pytest

import certificates
import scrape
from diagnostics import examine
from forwarding import SERVER
from gateway import ERLMCP, Gateway
from lab import COOKIE, THOROUGH, WAIT_TIMEOUT_S, Lab, wait_until
from mcp import PORT
from roaming_client import RoamingClient
from stdio_client import StdioClient


class SeparateHosts(Gateway):
    mode = "bridge"


def address(node):
    return node.lab.fabric.address(node.host)


def fetch(node, path):
    with contextlib.closing(node.lab.connect(address(node), PORT)) as connection:
        connection.request("GET", path)
        response = connection.getresponse()
        return response.status, response.read().decode()


def metric(node, name, **labels):
    return scrape.parse(fetch(node, "/metrics")[1])[name][tuple(sorted(labels.items()))]


def dial(node, port=PORT):
    return socket.create_connection((address(node), port), timeout=WAIT_TIMEOUT_S)


def read_all(sock):
    return b"".join(iter(lambda: sock.recv(65536), b""))


def logs(node, pattern, since=0):
    wait_until(lambda: node.log.grep(pattern, since), WAIT_TIMEOUT_S, f"{node} logs {pattern}")


def dist_port(node):
    return int(node.log.grep("distribution port")[-1].split("distribution port ")[1].split(",")[0])


def check_https(node):
    with dial(node) as sock:
        sock.sendall(b"GET /livez HTTP/1.1\r\nHost: localhost\r\n\r\n")
        response = read_all(sock)
    assert response.startswith(b"HTTP/1.1 400") and b"use https://" in response, response

    # More requests than fit the header buffer, so some wait inside the TLS library.
    request = b"GET /livez HTTP/1.1\r\nHost: localhost\r\nX-Padding: " + b"x" * 900 + b"\r\n"
    for version in (ssl.TLSVersion.TLSv1_2, ssl.TLSVersion.TLSv1_3):
        context, session = node.lab.authority.client_context(), None
        context.maximum_version = version
        for resumed in (False, True):
            with context.wrap_socket(
                dial(node),
                server_hostname=address(node),
                session=session,
                suppress_ragged_eofs=False,
            ) as sock:
                sock.sendall((request + b"\r\n") * 49 + request + b"Connection: close\r\n\r\n")
                assert read_all(sock).count(b"HTTP/1.1 ") == 50
                assert sock.session_reused == resumed, (version, resumed)
                session = sock.session


def check_large_messages(lab):
    client = RoamingClient(lab)
    for node in range(3):
        response = client.listen(
            node,
            client.request(
                node,
                "tools/call",
                name="read",
                arguments={"name": "x", "size": 1 << 20, "padding": "p" * 300000},
            ),
        )
        assert response["result"]["content"][0]["text"] == "X" * (1 << 20), str(response)[:200]


def check_tools(node, peer):
    done = node.run("erlmcp-admin", "timeline")
    assert done.returncode == 0 and not done.stderr, done
    done = node.run("erlmcp-admin", "doctor")
    assert f"{peer} responds on port" in " ".join(done.stdout.split()), done.stdout[600:]
    ping = (
        "erl",
        "-noshell",
        "-name",
        f"probe@{address(node)}",
        "-setcookie",
        COOKIE,
        "-eval",
        f"io:format(\"~p\", [net_adm:ping('{peer}')]), halt().",
    )
    assert node.shell(*ping).stdout == "pong"
    done = node.shell(*ping, "-proto_dist", "inet_tcp")
    assert done.stdout == "pang" and "the peer uses TLS" in done.stderr, done
    logs(peer, "this node requires TLS")


def check_unknown_clients(node):
    untrusted_ca = certificates.Authority(os.path.join(node.lab.directory, "untrusted"))
    for files, reason in (
        (None, "did not return a certificate"),
        (untrusted_ca.issue(address(node)), "unable to get local issuer"),
    ):
        context = node.lab.authority.client_context()
        if files:
            context.load_cert_chain(*files)
        with contextlib.suppress(ssl.SSLError, ConnectionError):
            with context.wrap_socket(
                dial(node, dist_port(node)), server_hostname=address(node)
            ) as sock:
                assert sock.recv(1) == b""
        logs(node, f"TLS handshake failed: .*{reason}")


def connect_all(node, n_clients):
    """Open all connections at once. Return them when each has received a response over TLS."""
    context, selector, done = node.lab.authority.client_context(), selectors.DefaultSelector(), []
    context.set_ecdh_curve(
        "prime256v1"
    )  # the host's default may be too slow for one process to simulate all clients
    for _ in range(n_clients):
        sock = context.wrap_socket(
            dial(node), server_hostname=address(node), do_handshake_on_connect=False
        )
        sock.setblocking(False)
        selector.register(sock, selectors.EVENT_WRITE, "handshake")
    while len(done) < n_clients:
        ready = selector.select(WAIT_TIMEOUT_S)
        assert ready, f"only {len(done)} of {n_clients} clients were served"
        for key, _ in ready:
            sock = key.fileobj
            try:
                if key.data == "handshake":
                    sock.do_handshake()
                    sock.sendall(b"GET /livez HTTP/1.1\r\nHost: localhost\r\n\r\n")
                    selector.modify(sock, selectors.EVENT_READ, "response")
                else:
                    assert sock.recv(4096).startswith(b"HTTP/1.1 ")
                    done.append(selector.unregister(sock).fileobj)
            except ssl.SSLWantReadError:
                selector.modify(sock, selectors.EVENT_READ, key.data)
    selector.close()
    return done


def check_reconnecting(lab):
    """Clients reconnect to the leader while an established client keeps using it."""
    resource.setrlimit(resource.RLIMIT_NOFILE, (resource.getrlimit(resource.RLIMIT_NOFILE)[1],) * 2)
    leader, finished, delays = lab.leader(), threading.Event(), []
    term = leader.wait_status()["raft"]["term"]
    established = lab.connect(address(leader), PORT)
    established.connect()

    def send_requests():
        while not finished.wait(0.01):
            since = time.monotonic()
            established.request("GET", "/livez")
            established.getresponse().read()
            delays.append(time.monotonic() - since)

    thread = threading.Thread(target=send_requests, daemon=True)
    thread.start()
    for _ in range(3 if THOROUGH else 1):
        since = time.monotonic()
        clients = connect_all(leader, 5000 if THOROUGH else 100)
        print(
            f"# {len(clients)} clients in {time.monotonic() - since:.1f} s, {leader.rss_kib() >> 10} MiB, "
            f"slowest request of the established client {max(delays, default=0) * 1000:.0f} ms"
        )
        for sock in clients:
            sock.close()
    assert thread.is_alive(), "the established client was disconnected"
    finished.set()
    thread.join()
    if THOROUGH:  # a shared machine can cause an election by itself
        assert leader.wait_status()["raft"]["term"] == term, "there was an election"


@pytest.mark.default_timeouts(THOROUGH)  # the long form checks that they cause no election
@pytest.mark.retry_on_stall
def test_cluster():
    """HTTPS, forwarding, the tools and crash detection work with TLS, and untrusted peers are rejected"""
    with SeparateHosts(
        3, large={"command": "python3", "args": [SERVER], "prefix": ""}
    ) as lab, lab.on_bridge():
        lab.settings.update(ERLMCP_MCP_ALLOW_ANONYMOUS="true")
        if not THOROUGH:
            lab.settings.update(ERLMCP_LOG_LEVEL="debug")
        lab.enable_tls()
        one, two, three = lab.serve("large").nodes
        lab.wait_fully_connected()
        check_https(one)
        check_large_messages(lab)
        check_tools(one, two)
        check_unknown_clients(three)
        check_reconnecting(lab)
        if THOROUGH:
            return

        three.kill9()
        wait_until(
            lambda: any(node.log.grep("the peer has exited") for node in (one, two)),
            WAIT_TIMEOUT_S,
            "the exit is detected through a liveness connection",
        )
        three.settings.update(lab.authority.settings(*lab.authority.issue("elsewhere.example")))
        three.wipe()
        three.settings.update(
            ERLMCP_NODE_NAME="erlmcp@elsewhere.example",
            ERLMCP_SEED_NODES="erlmcp@elsewhere.example",
        )
        three.start()
        wait_until(
            lambda: "address mismatch"
            in one.shell(
                "erl",
                "-noshell",
                "-name",
                f"probe@{address(one)}",
                "-setcookie",
                COOKIE,
                "-eval",
                f"net_adm:ping('{three}'), halt().",
            ).stderr,
            WAIT_TIMEOUT_S,
            "the host name is verified",
        )
        wait_until(
            lambda: "address mismatch" in str(one.status().get("link_errors")),
            WAIT_TIMEOUT_S,
            "the status has the cause",
        )


def test_certificate_without_node_name():
    """a certificate that peers would reject is refused on reload, by validate and at startup"""
    with Lab(2, mode="loopback", tls=True) as lab:
        peer, node = lab.nodes
        lab.start()
        for new, kind in zip(lab.authority.issue("mcp.example.com"), ("CERT", "KEY")):
            os.rename(new, node.settings[f"ERLMCP_DIST_TLS_{kind}_FILE"])
        refusal = f"would be rejected by peers that connect to {address(node)}"
        logs(node, "ALARM: certificate reload failed: the distribution")
        assert refusal in " ".join(node.run("erlmcp", "validate").stdout.split())
        wait_until(
            lambda: peer.admin("explain", node.name, code=None).stdout.startswith(node.name),
            WAIT_TIMEOUT_S,
            "a new connection gets the old certificate",
        )
        wait_until(
            lambda: examine(node, ERLMCP_DIST_TLS_KEY_FILE="/dev/null")[1]["epmd"] == {"ok"},
            WAIT_TIMEOUT_S,
            "doctor reaches EPMD without a certificate",
        )
        node.kill9()
        node.start()
        assert node.wait_exit() == os.EX_CONFIG
        assert node.log.grep(f"Cannot load the distribution certificate: .*{refusal}")


def test_intermediate_authority():
    """an intermediate can be the cluster's CA, which admits neither its siblings nor its root"""
    with Lab(1, mode="loopback", tls=True) as lab:
        node, root = lab.nodes[0], lab.authority
        own, sibling = root.delegate("own"), root.delegate("sibling")
        node.settings.update(own.settings(*own.issue(address(node))))
        node.start()
        lab.wait_serving()

        def is_admitted(authority):
            cert, key = authority.issue("client")
            with open(cert, "a", encoding="ascii") as chain:
                chain.write(pathlib.Path(authority.ca_file).read_text())
            # This client trusts the root, so only the node can refuse.
            done = node.shell(
                "erlmcp-admin",
                "explain",
                node.name,
                ERLMCP_NODE_NAME=f"client@{address(node)}",
                ERLMCP_DIST_TLS_CERT_FILE=cert,
                ERLMCP_DIST_TLS_KEY_FILE=key,
                ERLMCP_DIST_TLS_CA_FILE=root.ca_file,
            )
            return done.stdout.startswith(node.name)

        wait_until(lambda: is_admitted(own), WAIT_TIMEOUT_S, "the cluster's client is admitted")
        assert not is_admitted(sibling)
        assert not is_admitted(root)


def test_certificate_files():
    """unusable files stop the start; swapped files are reloaded, and problems raise alarms"""
    with Lab(1, mode="loopback", tls=True) as lab:
        node, current = lab.nodes[0], os.path.join(lab.directory, "current")

        def publish(name, days, key=None):
            """Replace both files at once through a symbolic link, as Kubernetes does."""
            directory = os.path.join(lab.directory, name)
            os.mkdir(directory)
            files = lab.authority.issue(address(node))
            pathlib.Path(directory, "tls.crt").write_text(lab.authority.redate(files[0], 365, days))
            shutil.copy(key or files[1], os.path.join(directory, "tls.key"))
            os.symlink(directory, current + ".new")
            os.rename(current + ".new", current)

        def served_days():
            with lab.authority.client_context().wrap_socket(
                dial(node), server_hostname=address(node)
            ) as sock:
                return round(
                    (ssl.cert_time_to_seconds(sock.getpeercert()["notAfter"]) - time.time()) / 86400
                )

        other_key = lab.authority.issue("other")[1]
        node.settings.update(lab.authority.settings(current + "/tls.crt", current + "/tls.key"))
        publish("mismatched", 365, other_key)
        node.start()
        assert node.wait_exit() != 0 and node.log.grep(
            "tls.key is not the .*private key of the certificate"
        )

        publish("expiring", 2)
        node.start()
        logs(node, "ALARM: certificate expiring: the HTTPS certificate")
        publish("broken", 100, other_key)
        logs(node, "ALARM: certificate reload failed: the distribution certificate")
        assert served_days() == 2
        mark = node.log.mark()
        publish("renewed", 90)
        for alarm in ("expiring", "reload failed"):
            for port in ("HTTPS", "distribution"):
                logs(node, f"Alarm cleared: certificate {alarm}: the {port}", mark)
        assert served_days() == 90
        for port in ("http", "dist"):
            expiry = metric(node, f"erlmcp_{port}_certificate_expiry_timestamp_seconds")
            assert round((expiry - time.time()) / 86400) == 90


def check_stdio(node):
    token_file = os.path.join(node.lab.directory, "token")

    def set_token(token):
        with open(token_file, "w", encoding="ascii") as file:
            file.write(token + "\n")

    set_token("the-shared-token")
    client = StdioClient(
        ERLMCP,
        "stdio",
        "--connect",
        f"https://{address(node)}:{PORT}/mcp",
        "--ca-file",
        node.lab.authority.ca_file,
        "--token-file",
        token_file,
    )
    assert "result" in client.request("tools/list")
    set_token("an-expired-token")
    assert "401" in json.dumps(client.request("tools/list")["error"])
    set_token("the-shared-token")
    assert "result" in client.request("tools/list")
    client.close()


def check_stalled_handshakes(node):
    """Each announces a ClientHello of 128 KiB, which OpenSSL allocates at once."""
    with contextlib.ExitStack() as sockets:
        for _ in range(200):
            sockets.enter_context(dial(node)).sendall(
                b"\x16\x03\x01\x00\x06\x01\x02\x00\x00\x03\x03"
            )
        wait_until(
            lambda: metric(node, "erlmcp_limit_refusals_total", limit="http_buffer_bytes") > 0,
            WAIT_TIMEOUT_S,
            "stalled handshakes are evicted",
        )


def check_erlang(node):
    """An Erlang node and the shipped erl call the node; the shipped erl also calls the Erlang node."""
    cert, key = (
        node.settings["ERLMCP_DIST_TLS_CERT_FILE"],
        node.settings["ERLMCP_DIST_TLS_KEY_FILE"],
    )
    common = f'{{certfile, "{cert}"}}, {{keyfile, "{key}"}}, {{cacertfile, "{node.lab.authority.ca_file}"}}, {{verify, verify_peer}}'
    options = os.path.join(node.lab.directory, "ssl_dist.conf")
    with open(options, "w", encoding="utf-8") as file:
        file.write(
            f"[{{server, [{common}, {{fail_if_no_peer_cert, true}}]}}, {{client, [{common}]}}].\n"
        )
    flags = (
        "-noshell",
        "-setcookie",
        COOKIE,
        "-proto_dist",
        "inet_tls",
        "-ssl_dist_optfile",
        options,
    )
    name = f"otp{os.getpid()}@{address(node)}"
    script = (
        f"R = rpc:call('{node}', erlang, node, []), erlang:disconnect_node('{node}'), "
        'io:format("~s~n", [R]), io:get_line(""), halt().'
    )
    environment = {**os.environ, **node.lab.fabric.settings}
    with subprocess.Popen(
        [shutil.which("erl"), *flags, "-start_epmd", "false", "-name", name, "-eval", script],
        stdin=subprocess.PIPE,
        stdout=subprocess.PIPE,
        text=True,
        env=environment,
    ) as erlang:
        try:
            assert erlang.stdout.readline().strip() == node.name
            assert node.eval(f"net_adm:ping('{name}').") == "pong"
            done = subprocess.run(
                [
                    node.lab.program("erl"),
                    *flags,
                    "-name",
                    f"probe@{address(node)}",
                    "-eval",
                    f"io:format(\"~p\", [byte_size(rpc:call('{name}', binary, copy, [<<1>>, 500000]))]).",
                ],
                capture_output=True,
                text=True,
                timeout=WAIT_TIMEOUT_S,
                check=False,
                env=environment,
            )
            assert done.stdout == "500000", done
        finally:
            erlang.send_signal(signal.SIGKILL)


def test_clients():
    """`erlmcp stdio` verifies the node and reloads its token; Erlang/OTP connects in both directions"""
    with Lab(
        1,
        mode="loopback",
        tls=True,
        ERLMCP_MCP_TOKEN="the-shared-token",
        ERLMCP_HTTP_BUFFER_BYTES_MAX="32M",
    ) as lab:
        lab.start()
        check_stdio(lab.nodes[0])
        check_stalled_handshakes(lab.nodes[0])
        if shutil.which("erl") is None:
            pytest.skip("Erlang/OTP is not installed")
        check_erlang(lab.nodes[0])


def client_hello(lab, protocols):
    context, output = lab.authority.client_context(), ssl.MemoryBIO()
    context.set_alpn_protocols(protocols)
    with contextlib.suppress(ssl.SSLWantReadError):
        context.wrap_bio(ssl.MemoryBIO(), output, server_hostname="localhost").do_handshake()
    return output.read()


def is_stopped(node):
    try:
        threads = pathlib.Path(f"/proc/{node.pid()}/task").iterdir()
        return all("(stopped)" in (thread / "status").read_text() for thread in threads)
    except OSError:  # a thread has just ended
        return False


def test_health_check_passes_waiting_handshakes():
    """the handshake of a balancer's check goes before those of its calls, which arrived earlier"""
    with Lab(1, tls=True) as lab, contextlib.ExitStack() as stack:
        lab.start()
        (node,) = lab.nodes
        lab.wait_serving(node)
        stack.enter_context(lab.on_bridge())
        responses = stack.enter_context(select.epoll())  # reports them in the order of arrival
        hellos = [client_hello(lab, ["http/1.1"])] * 100
        hellos.append(client_hello(lab, ["erlmcp-check", "http/1.1"]))
        node.pause()
        wait_until(lambda: is_stopped(node), WAIT_TIMEOUT_S, "all threads have stopped")
        sockets = [stack.enter_context(dial(node)) for _ in hellos]
        for sock, hello in zip(sockets, hellos):
            responses.register(sock, select.EPOLLIN | select.EPOLLONESHOT)
            sock.sendall(hello)
        node.cont()
        order = []

        def all_have_responded():
            order.extend(fd for fd, _ in responses.poll(0))
            return len(order) == len(sockets)

        wait_until(all_have_responded, WAIT_TIMEOUT_S, "all handshakes have begun")
        assert order.index(sockets[-1].fileno()) < len(sockets) / 2
