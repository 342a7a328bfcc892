"""A cluster whose sandboxed servers have various network grants, and checks of what they can do."""

import contextlib
import os
import pathlib
import shutil
from unittest import SkipTest

import team
from gateway import BridgedGateway, rewrite
from host import KERNEL_ABI
from lab import server_path
from mcp import PORT

OUTSIDE = "10.77.0.254"  # this process
PRELUDE = """
import struct, threading, time
keep = os.__dict__.setdefault('kept', {})
def tcp(host, port): socket.create_connection((host, port), 20).close()
def udp(host='127.0.0.1'): return socket.socket(socket.AF_INET6 if ':' in host else socket.AF_INET, socket.SOCK_DGRAM)
def unix(name): socket.socket(socket.AF_UNIX).connect(name)
def sendmmsg(s, host, port):
    name, data = struct.pack('=H', socket.AF_INET) + struct.pack('>H', port) + socket.inet_aton(host) + bytes(8), b'x'
    at = lambda value: ctypes.cast(value, ctypes.c_void_p).value
    vector = struct.pack('PN', at(data), 1)
    header = ctypes.create_string_buffer(struct.pack('PIPNPNi', at(name), 16, at(vector), 1, 0, 0, 0), 64)
    if ctypes.CDLL(None).sendmmsg(s.fileno(), header, 1, 0) != 1 or header.raw[56] != 1: raise OSError('sendmmsg')
def passed(s):
    a, b = socket.socketpair()
    socket.send_fds(a, [b'x'], [s.fileno()])
    return socket.socket(fileno=socket.recv_fds(b, 1, 1)[1][0])
"""
GRANTS = {
    "default": {},
    "offline": {"network": False},
    "listed": {"network": [f"{OUTSIDE}:7100-7101"]},
    "wide": {"network": ["0.0.0.0/0"]},
    "ranges": {
        "network": ["10.77.0.128/25:7102", "[fd77::/64]:7100", "[::1]:7001", "127.0.0.1:7003"]
    },
    "mapped": {"network": ["[::ffff:10.77.0.128/121]:7100"]},
    "exact": {"network": ["default", f"10.77.0.2:{PORT}"]},
}


def run(user, code, upstream="default"):
    return user.call(f"{upstream}_run", code=PRELUDE + code)


def check(user, upstream, allowed=(), denied=()):
    for expected, cases in ("ok", allowed), ("denied", denied):
        for code in cases:
            result = run(user, code, upstream)
            assert result.startswith(expected), (upstream, code, result)


@contextlib.contextmanager
def cluster(n_nodes, *names):
    """Start a cluster in namespaces that have no route to anywhere else."""
    if KERNEL_ABI < 2:
        raise SkipTest("this kernel has no Landlock ABI 2")
    with BridgedGateway(n_nodes) as lab, lab.on_bridge():
        base = {
            "command": "python3",
            "args": [shutil.copy(server_path("hostile_server.py"), lab.directory)],
            "state": "shared" if n_nodes > 1 else "user",
            "env": {"LAB": lab.directory},
        }
        servers = {name: {**base, "sandbox": grants} for name, grants in GRANTS.items()}
        servers["control"] = {
            **base,
            "sandbox": False,
            "cwd": lab.directory,
            "env": {"TMPDIR": lab.directory},
        }
        servers["proxied"] = {**base, "env": {"https_proxy": "http://user:word@localhost:7001/"}}
        lab.servers = {name: servers[name] for name in names}
        rewrite(lab, **lab.servers)
        mounted = pathlib.Path("/etc/netns", lab.fabric.namespace(1))  # by `ip netns exec`
        mounted.mkdir(parents=True, exist_ok=True)
        (mounted / "resolv.conf").write_text("nameserver 127.0.0.53\n")
        lab.settings.update(
            team.SETTINGS,
            ERLMCP_UPSTREAM_SANDBOX="auto",
            ERLMCP_UPSTREAM_SANDBOX_ABI_MAX="2",
            HOME=os.path.join(lab.directory, "user"),
        )
        os.mkdir(lab.settings["HOME"])
        yield lab.serve(*names)
