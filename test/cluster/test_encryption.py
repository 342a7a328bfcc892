"""Links without certificates use a key that is derived from the cookie. test_tls.py covers certificates."""

import contextlib
import socket
import subprocess
import threading
import uuid

import pytest

import fabric
from host import previous_release
from lab import COOKIE, WAIT_TIMEOUT_S, Lab, wait_until
from store import Cluster

ERLANG = "/usr/bin/erl"
ETH_P_ALL = 3
HOLD = "ERLMCP_STATE_VERSION_MAX"
REFUSAL = "the peer does not encrypt, but this cluster requires it"

pytestmark = pytest.mark.skipif(bool(fabric.why_no_namespaces()), reason="needs namespaces")


def is_readable(node, send):
    """Return whether the text that `send` is given shows in the packets of the node's host."""
    text, end, packets = uuid.uuid4().hex, uuid.uuid4().hex, []

    def capture():
        while end.encode() not in (packet := tap.recv(1 << 17)):
            packets.append(packet)

    with fabric.in_namespace(f"/run/netns/{node.lab.fabric.namespace(node.host)}"):
        tap = socket.socket(socket.AF_PACKET, socket.SOCK_RAW, socket.htons(ETH_P_ALL))
        sender = socket.socket(socket.AF_INET, socket.SOCK_DGRAM)
    with tap, sender:
        thread = threading.Thread(target=capture, daemon=True)
        thread.start()
        send(text)
        while thread.is_alive():
            sender.sendto(end.encode(), ("127.0.0.1", 9))
            thread.join(0.1)
    assert packets
    return any(text.encode() in packet for packet in packets)


def writes_are_readable(c, node):
    def write(text):
        c.wait_put(node, f'<<"{text}">>')
        assert text in c.read(node)

    return is_readable(node, write)


def run_erl(node, expression, program="erl", host=None):
    name = f"probe{uuid.uuid4().hex}@{host or node.name.partition('@')[2]}"
    printed = f'io:format("~p", [{expression}]), halt().'
    done = node.shell(program, "-noshell", "-name", name, "-setcookie", COOKIE, "-eval", printed)
    return done.stdout


def calls_are_readable(node, target, **options):
    def call(text):
        assert text in run_erl(node, f"rpc:call('{target}', erlang, hd, [['{text}']])", **options)

    return is_readable(node, call)


def explain(node, peer):
    """Run a command on one host that must ask a node on another."""
    return node.admin("explain", peer.name, code=None)


def wait_explained(node, peer):
    wait_until(
        lambda: explain(node, peer).stdout.startswith(peer.name),
        WAIT_TIMEOUT_S,
        f"a command reaches {peer}",
    )


def wait_logged(node, pattern, since=0):
    wait_until(lambda: node.log.grep(pattern, since), WAIT_TIMEOUT_S, f"{node} logs {pattern}")


def wait_link_error(node, error):
    wait_until(
        lambda: error in str(node.status().get("link_errors")),
        WAIT_TIMEOUT_S,
        f"{node} reports: {error}",
    )


def wait_version(lab, version):
    wait_until(
        lambda: lab.nodes[0]
        .eval("erlmcp_cluster_sync:get_sync_status().")
        .count(f"state_version => {version}")
        >= len(lab.nodes),
        WAIT_TIMEOUT_S,
        f"the cluster has state version {version}",
    )


def restart(node, release="erlmcp", **settings):
    node.kill9()
    node.release = release
    node.settings.update(settings)
    node.start()


@contextlib.contextmanager
def erlang_node(node):
    """Run an Erlang/OTP node on a node's host, and yield its name."""
    name = node.name.replace("erlmcp", "beam")
    command = node.lab.fabric.command(
        node.host, ERLANG, "-noshell", "-start_epmd", "false", "-name", name, "-setcookie", COOKIE
    )
    with subprocess.Popen(
        command, stdin=subprocess.DEVNULL, env=node.environment(), preexec_fn=fabric.die_with_parent
    ) as process:
        try:
            yield name
        finally:
            process.kill()


def test_default_cluster():
    """members and commands encrypt between hosts, while loopback and Erlang nodes use plain text"""
    with Cluster(2) as c:
        one, two = c.nodes
        assert not writes_are_readable(c, one)
        assert not calls_are_readable(one, two)
        assert calls_are_readable(one, "erlmcp@127.0.0.1", host="127.0.0.1")
        wait_version(c, 5)
        wait_explained(one, two)
        assert calls_are_readable(one, two, program=ERLANG)
        with erlang_node(two) as beam:
            wait_until(
                lambda: one.eval(f"net_adm:ping('{beam}').") == "pong",
                WAIT_TIMEOUT_S,
                "a node reaches an Erlang node",
            )
            assert run_erl(one, f"net_adm:ping('{beam}')") == "pong"
        for node in c.nodes:
            assert not node.log.grep("TLS|encrypt")


def test_cookie_rotation_and_certificates():
    """either cookie of a rotation yields a key, another is reported, and certificates exclude both"""
    new = COOKIE + "-rotated"
    with Cluster(2) as c:
        one, two = c.nodes
        restart(one, ERLANG_COOKIE=new, ERLMCP_PREVIOUS_COOKIE=COOKIE)
        c.wait_fully_connected()
        wait_explained(one, two)
        wait_explained(two, one)
        assert not writes_are_readable(c, one)

        mark = two.log.mark()
        restart(one, ERLMCP_PREVIOUS_COOKIE="")
        wait_logged(two, f"Refused a connection from '{one}' at .*: wrong cookie", mark)
        wait_link_error(one, "peer rejected this node: wrong cookie")

        c.enable_tls()
        restart(one, ERLANG_COOKIE=COOKIE)
        wait_logged(one, "TLS mismatch: this node requires TLS with certificates")
        wait_logged(two, "TLS mismatch: the peer uses TLS with certificates")
        assert not one.serving()
        restart(two)
        c.wait_fully_connected()
        assert not writes_are_readable(c, one)


def test_upgrade():
    """a cluster talks to the previous release in plain text until its state version rises"""
    previous = previous_release()
    c = Cluster(2)
    for node in c.nodes:
        node.release = previous
    with c:
        one, two = c.nodes
        for release in "erlmcp", previous, "erlmcp":
            restart(one, release)
            c.wait_fully_connected()
            assert writes_are_readable(c, one)
        wait_explained(one, two)
        restart(two, **{HOLD: "4"})
        c.wait_fully_connected()
        assert not writes_are_readable(c, one)
        restart(two, previous)
        c.wait_fully_connected()
        assert writes_are_readable(c, one)
        del two.settings[HOLD]
        restart(two)
        wait_version(c, 5)
        assert not writes_are_readable(c, one)
        for node in c.nodes:
            assert not node.log.grep("TLS|encrypt")


def test_no_fallback():
    """at state version 5, neither a member nor its commands accept plain text from another member"""
    with Lab(2) as lab:
        lab.start()
        one, two = lab.nodes

        def command_refuses():
            return REFUSAL in explain(one, two).stderr

        wait_version(lab, 5)
        one.wait_stored()
        two.kill9()
        two.wipe()
        for has_restarted in False, True:
            if has_restarted:
                restart(one)  # without a quorum, it cannot apply its log
            restart(two, previous_release())
            wait_link_error(one, REFUSAL)
            wait_link_error(two, "peer does not allow this node to connect")
            wait_until(command_refuses, WAIT_TIMEOUT_S, "a command refuses")
            two.kill9()
        two.start()
        one.pause()
        wait_until(command_refuses, WAIT_TIMEOUT_S, "a command refuses while its node hangs")
        one.cont()
