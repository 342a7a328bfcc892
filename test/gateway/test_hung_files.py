"""Files and programs that hang. See doc/concepts/limitations.md."""

import contextlib
import ctypes
import fcntl
import os
import pathlib
import signal
import ssl
import subprocess
from concurrent.futures import ThreadPoolExecutor

import pytest

import team
from diagnostics import alarms
from gateway import SERVER, Gateway, python, rewrite
from http_upstream import HttpUpstream, make_certificate
from lab import wait_until
from sandbox_cluster import DEBIAN_12_ABI, KERNEL_ABI, hostile, sandboxed

CLONE_NEWNS = 0x20000
MNT_DETACH = 2
NOT_RESPONDING = "the file system is not responding"
LIBC = ctypes.CDLL(None)


@pytest.fixture(name="mount")
def private_mount_point(tmp_path):
    if not os.access("/dev/fuse", os.W_OK) or LIBC.unshare(CLONE_NEWNS) != 0:
        pytest.skip("needs /dev/fuse and a mount namespace")
    subprocess.run(["mount", "--make-rslave", "/"], check=True)
    for name in "token", "key", "alice":
        (tmp_path / name).write_text("token-1")
    return tmp_path


@contextlib.contextmanager
def hung(directory):
    """Cover a directory with a FUSE mount that nobody serves, like NFS without its server."""
    with open("/dev/fuse", "r+b", buffering=0) as device:
        options = f"fd={device.fileno()},rootmode=40000,user_id=0,group_id=0"
        if LIBC.mount(b"hung", bytes(directory), b"fuse", 0, options.encode()) != 0:
            pytest.skip("cannot mount a FUSE file system")
        try:
            yield
        finally:
            LIBC.umount2(bytes(directory), MNT_DETACH)


def remember(user, upstream):
    """Return the whole response as text, because the tool may be unknown."""
    return str(user.request("tools/call", name=f"{upstream}_remember", arguments={"word": "zebra"}))


def wait_working(user, upstream):
    wait_until(lambda: "zebra" in remember(user, upstream), 60, f"{upstream} answers")


def wait_alarm(node, path):
    wait_until(lambda: str(path) in alarms(node).get("file_hangs", ""), 60, "the alarm")


def wait_reported(node, error):
    def unwrapped_status():
        return "".join(node.admin("upstreams", code=None).text.split())

    wait_until(lambda: error.replace(" ", "") in unwrapped_status(), 60, "the status has the error")


def assert_sandbox_refused(user, upstream, error):
    """Only the operator learns the path, because callers never see a process's stderr."""
    response = remember(user, upstream)
    assert "a file system that it needs does not respond" in response
    assert "The call did not run" in response
    assert NOT_RESPONDING not in response
    wait_reported(user.node, f"sandbox: cannot grant or hide {error}")


def test_program(tmp_path):
    """an unsandboxed program whose execve() hangs delays only its own upstream"""
    program = tmp_path / "server"
    program.write_text(f"#!/bin/sh\nexec python3 '{SERVER}' good\n")
    program.chmod(0o755)
    signal.signal(signal.SIGIO, signal.SIG_IGN)
    with HttpUpstream() as web, Gateway(web={"url": web.url}) as lab:
        lab.settings.update(team.SETTINGS)
        alice = team.User(lab.serve("web").nodes[0], "alice").initialize()
        with open(program, "rb") as lease:
            fcntl.fcntl(lease, fcntl.F_SETLEASE, fcntl.F_WRLCK)
            rewrite(lab, web={"url": web.url}, slow={"command": str(program), "sandbox": False})
            wait_until(
                lambda: fcntl.fcntl(lease, fcntl.F_GETLEASE) != fcntl.F_WRLCK, 30, "execve() waits"
            )
            wait_working(alice, "web")
            # The child has its thread's name until execve() returns.
            subprocess.run(["pgrep", "-P", str(alice.node.pid()), "erlmcp-path"], check=True)
        wait_working(alice, "slow")


def test_mount(mount):
    """a hung mount fails only what has no last value, raises an alarm, and needs no restart"""
    make_certificate(mount, "localhost")
    context = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
    context.load_cert_chain(mount / "cert.pem", mount / "key.pem")
    web = HttpUpstream(secret="required")
    web.socket = context.wrap_socket(web.socket, server_side=True)
    web.tokens.add("token-1")
    url = web.url.replace("http://127.0.0.1", "https://localhost")
    servers = {
        "token": {"url": url, "tokenFile": f"{mount}/token"},
        "key": {"url": url, "headers": {"Authorization": "Bearer ${file:%s/key:-none}" % mount}},
        "user": {
            "url": url,
            "discovery": {"Authorization": "Bearer token-1"},
            "headers": {"Authorization": "Bearer ${user:file:%s}" % mount},
        },
    }
    with web, Gateway(**servers) as lab:
        lab.settings.update(team.SETTINGS, SSL_CERT_FILE=f"{mount}/cert.pem")
        (node,) = lab.serve(*servers).nodes
        alice = team.User(node, "alice").initialize()
        with hung(mount):
            wait_until(lambda: NOT_RESPONDING in remember(alice, "user"), 60, "a call fails")
            rewrite(lab, **servers, added=servers["key"])
            wait_alarm(node, mount)
            assert lab.log.grep(f"added: skipping this upstream: .*{NOT_RESPONDING}")
            wait_working(alice, "token")
            wait_working(alice, "key")
        wait_working(alice, "user")
        wait_working(alice, "added")
        (mount / "key").write_text("token-2")
        web.tokens = {"token-2"}
        wait_working(alice, "key")
        wait_until(lambda: "file_hangs" not in alarms(node), 60, "the alarm clears")


@pytest.mark.timing  # no launcher may be running when the hang begins
@pytest.mark.skipif(KERNEL_ABI < DEBIAN_12_ABI, reason="this kernel has no Landlock ABI 2")
def test_sandbox_and_restart(mount):
    """while a token file hangs, sandboxed processes of other upstreams start, and so does the node"""
    with HttpUpstream() as web, Gateway(
        token={"url": web.url, "tokenFile": f"{mount}/token"},
        web={"url": web.url},
        boxed=python("good", state="user", sandbox={"read": [os.path.dirname(SERVER)]}),
    ) as lab:
        # LeakSanitizer would wait for the thread that hangs.
        lab.settings.update(team.SETTINGS, LSAN_OPTIONS="detect_leaks=0")
        (node,) = lab.serve("token", "web", "boxed").nodes
        alice = team.User(node, "alice").initialize()
        with hung(mount):
            lab.pass_time(1)  # for which the node trusts its last check
            wait_working(team.User(node, "bob").initialize(), "boxed")  # may get a spare
            wait_working(alice, "boxed")
            assert node.stop() == 0
            node.start()
            lab.wait_serving()
            carol = team.User(node, "carol").initialize()
            wait_working(carol, "web")
            # The new node cannot know whether the token file is a link into the granted directory.
            assert_sandbox_refused(carol, "boxed", f"{mount}/token: {NOT_RESPONDING}")
        wait_working(carol, "token")
        wait_working(carol, "boxed")


@pytest.mark.timing  # no launcher may be running when the hang begins
@pytest.mark.skipif(KERNEL_ABI < DEBIAN_12_ABI, reason="this kernel has no Landlock ABI 2")
@pytest.mark.parametrize("names", [["a"], ["a", "b"]], ids=["own", "shared"])
def test_sandbox_grant(mount, names):
    """a process whose grant hangs fails to start, and the status names the path"""
    entry = python("good", state="user", sandbox={"read": [os.path.dirname(SERVER), str(mount)]})
    error = f"{mount}: {NOT_RESPONDING}"
    with Gateway(**dict.fromkeys(names, entry)) as lab:
        lab.settings.update(team.SETTINGS)
        (node,) = lab.serve(*names).nodes
        alice = team.User(node, "alice").initialize()
        with hung(mount):
            lab.pass_time(1)  # for which the node trusts its last check
            remember(team.User(node, "bob").initialize(), "a")  # may get a spare
            assert_sandbox_refused(alice, "a", error)
        wait_working(alice, "a")


def test_backup_directory(mount):
    """a server without grants starts although BACKUP_DIRECTORY has hung since before the node"""
    with sandboxed(lambda top: {"a": hostile(top)}) as lab, hung(mount):
        # LeakSanitizer would wait for the thread that hangs.
        lab.settings.update(BACKUP_DIRECTORY=f"{mount}/backups", LSAN_OPTIONS="detect_leaks=0")
        alice = team.User(lab.serve("a").nodes[0], "alice").initialize()
        response = alice.request("tools/call", name="a_run", arguments={"code": "result = 1"})
        assert response["result"]["content"][0]["text"] == "ok 1"


def test_settings_file(mount):
    """a node serves while its erlmcp.env hangs"""
    (mount / "erlmcp.env").touch(0o600)
    with HttpUpstream() as web, Gateway(web={"url": web.url}) as lab:
        lab.settings.update(team.SETTINGS, ERLMCP_DIR=str(mount))
        (node,) = lab.serve("web").nodes
        del lab.settings["ERLMCP_DIR"]  # the commands would hang too
        with hung(mount):
            wait_alarm(node, "erlmcp.env")
            wait_working(team.User(node, "alice").initialize(), "web")


@pytest.mark.timing
def test_backup(mount):
    """a backup to a hung mount keeps the node neither from serving nor from stopping"""
    with Gateway() as lab, ThreadPoolExecutor() as pool, hung(mount):
        (node,) = lab.serve().nodes
        path = pathlib.Path(mount, "backup")
        pool.submit(node.run, "erlmcp", "eval", f'erlmcp_backup:create("{path}").')
        wait_alarm(node, path)
        assert node.stop() == 0
