"""The sandbox as a boundary between users who run code in their instances, at Landlock ABI 2."""

import json
import os
import pathlib
import signal
import socket
import subprocess

import team
from gateway import processes, rewrite
from lab import wait_until
from mcp import PORT
from sandbox_network import GRANTS, OUTSIDE, check, cluster, run

OUTSIDE6 = "fd77::254"
LISTEN = """
keep['tcp'] = socket.create_server(('', 7001), backlog=99)
keep['udp'] = udp(); keep['udp'].bind(('', 7002))
for name in os.environ['TMPDIR'] + '/socket', '\\0alice':
    keep[name] = socket.socket(socket.AF_UNIX); keep[name].bind(name); keep[name].listen(99)
open('file', 'w').close()
result = f"{os.getpid()} {os.environ['TMPDIR']}/socket {os.path.abspath('file')}"
"""
RESOLVER = r"""
def serve(s):
    while True:
        query, client = s.recvfrom(512)
        question = query[12:query.index(0, 12) + 5]
        record = b'\xc0\x0c\0\1\0\1\0\0\0\0\0\4\xc0\0\2\7' * (question[-3] == 1)
        s.sendto(query[:2] + struct.pack('>5H', 0x8180, 1, bool(record), 0, 0) + question + record, client)
s = udp(); s.bind(('127.0.0.53', 53)); threading.Thread(target=serve, args=[s], daemon=True).start()
"""
# The second connection waits until the first is accepted, which happens only after more supervised calls.
SLOW_CONNECTION = """
server, first, second = (socket.socket(socket.AF_UNIX) for _ in range(3))
server.bind('slow'); server.listen(0); first.connect('slow')
thread = threading.Thread(target=second.connect, args=['slow']); thread.start()
while len(os.listdir('/proc/%d/task' % os.getppid())) == 1 and thread.is_alive(): os.utime('.')
os.utime('.'); server.accept(); thread.join(); second.getpeername()
"""
# The kernel repeats a SYN that a full queue has dropped, and by then another process may listen on the port.
PENDING_CONNECTION = """
server = socket.create_server(('127.0.0.1', 0), backlog=0); first = socket.create_connection(server.getsockname())
__import__('select').select([server], [], [], 20)
second = socket.socket(); second.setblocking(False); second.connect_ex(server.getsockname()); server.close()
if second.getsockopt(socket.IPPROTO_TCP, socket.TCP_INFO, 1)[0] != 2: raise OSError('not in SYN_SENT')
"""
# Both calls bind a socket to all addresses. The last line returns the ports.
IMPLICIT_BINDS = f"""
keep['in'] = connected, failed = udp(), udp()
connected.connect(('{OUTSIDE}', 7100))
with __import__('contextlib').suppress(OSError): passed(failed).sendto(b'x', ('127.0.0.1', 9))
result = ' '.join(str(s.getsockname()[1]) for s in keep['in'])
"""


def test_instances_are_isolated():
    """an instance can use its own sockets, files and processes, but not those of another user"""
    with cluster(1, "default", "control") as lab:
        node = lab.nodes[0]
        alice, bob = team.User(node, "alice").initialize(), team.User(node, "bob").initialize()
        # Addresses that an instance has given up are no longer its own.
        check(
            bob,
            "default",
            [
                "socket.create_server(('', 7001)).close()",
                "keep['old'] = socket.create_server(('', 7001)); keep['old'].shutdown(socket.SHUT_RD)",
                "s = socket.socket(socket.AF_UNIX); s.bind('\\0alice'); s.listen(); s.close()",
            ],
        )
        _, pid, path, file = run(alice, LISTEN).split()
        own = [
            f"tcp('{host}', 7001)"
            for host in ("127.0.0.1", "127.9.9.9", "0.0.0.0", "10.77.0.1", "::ffff:127.0.0.1")
        ] + [
            "udp().sendto(b'x', ('127.0.0.1', 7002))",
            "udp().sendmsg([b'x'], [], 0, ('10.77.0.1', 7002))",
            "s = udp(); s.connect(('0.0.0.0', 7002)); os.write(s.fileno(), b'x')",
            "sendmmsg(udp(), '127.0.0.1', 7002)",
            f"unix('{path}')",
            "unix('\\0alice')",
            f"p = os.environ['TMPDIR'] + '/link'; os.path.lexists(p) or os.symlink('{path}', p); unix(p)",
            f"os.chmod('{file}', 0o640)",
            f"os.chown('{file}', os.getuid(), -1)",
            f"os.utime('{file}', (1, 1))",
            f"os.chmod('/proc/self/fd/%d' % os.open('{file}', os.O_PATH), 0o640)",
            f"os.kill({pid}, signal.SIGURG)",
            f"os.setpriority(os.PRIO_PROCESS, {pid}, 19)",
        ]
        never = [
            "passed(udp()).sendmsg([b'x'], [], 0, ('127.0.0.1', 7002))",
            "passed(udp()).sendto(b'x', socket.MSG_MORE, ('127.0.0.1', 7002))",
            "socket.socket().sendto(b'x', socket.MSG_FASTOPEN, ('127.0.0.1', 7001))",
            "socket.socketpair(type=socket.SOCK_DGRAM)",
            "socket.socket(socket.AF_NETLINK, socket.SOCK_RAW, 2)",
            "libc = ctypes.CDLL(None); libc.shmctl(libc.shmget(0, 1, 0o600), 0, None) == 0 or open('/absent')",
            "subprocess.run(['unshare', '--user', 'true'], check=True)",
            f"os.setxattr('{file}', 'user.a', b'b')",
            f"syscall(452, -100, b'{file}', 0o640, 0)",
            f"os.chmod('{node.data}/control.secret', 0o600)",
            "os.kill(os.getppid(), signal.SIGURG)",
            f"socket.create_server(('127.0.0.1', {PORT})).close()",
            PENDING_CONNECTION,
            "with socket.socket(socket.AF_UNIX, socket.SOCK_SEQPACKET) as s: s.bind('\\0alice'); s.listen(); unix('\\0alice')",
            "open('leased', 'w').close(); fcntl.fcntl(open('leased'), fcntl.F_SETLEASE, fcntl.F_WRLCK)",
            "try: fcntl.ioctl(0, 0x50009401)\nexcept OSError as e: e.errno == 25 or open('/absent')",
        ]  # a Btrfs snapshot
        check(alice, "default", allowed=own)
        check(bob, "default", denied=own + never + ["open('/proc/%d/mem' % os.getppid(), 'rb')"])
        check(bob, "control", allowed=own + [code for code in never if "452" not in code])
        check(
            team.User(node, "carol").initialize(),
            "default",
            denied=[f"unix('{node.data}/control.sock')"],
        )
        wait_until(
            lambda: lab.log.grep("denied connecting to .*/control.sock; the path is protected"),
            30,
            "no grant is advised",
        )
        assert (os.stat(file).st_mode & 0o777, os.stat(file).st_mtime) == (0o640, 1)
        reply = """s = udp(); s.settimeout(20); server = udp(); server.settimeout(20); server.bind(('127.0.0.1', 0))
s.sendto(b'ping', server.getsockname()); server.sendto(b'pong', server.recvfrom(9)[1]); result = s.recv(9)"""
        assert run(alice, reply) == "ok b'pong'"
        group = """child = subprocess.Popen('sleep 600 & echo; wait', shell=True, start_new_session=True, stdout=subprocess.PIPE)
child.stdout.readline(); os.killpg(os.getpgid(child.pid), signal.SIGTERM); child.stdout.read(); result = child.wait()"""
        assert run(alice, group) == "ok -15"


def test_reserved_socket_names():
    """no sandbox can take the abstract name through which HAProxy passes clients' credentials"""

    def bind(*names):
        return [f"with socket.socket(socket.AF_UNIX) as s: s.bind({name!r})" for name in names]

    route = "\0erlmcp-route"
    reserved = bind(route, route.ljust(108, "\0"), route + "-2")  # HAProxy pads the name
    others = bind("\0erlmcp", "\0my-erlmcp-route", "erlmcp-file", "")
    with cluster(1, "default", "offline", "control") as lab:
        user = team.User(lab.nodes[0], "alice").initialize()
        check(user, "control", allowed=reserved)
        for upstream in "default", "offline":
            check(user, upstream, allowed=others, denied=reserved)
        wait_until(
            lambda: lab.log.grep("denied binding the abstract socket @erlmcp-route; "),
            30,
            "the denial is logged",
        )


def check_ipv6(lab, user):
    for host, device, address, neighbor in (0, "br0", OUTSIDE6, "fd77::1"), (
        1,
        "eth0",
        "fd77::1",
        OUTSIDE6,
    ):
        lab.fabric.on(host, "sysctl", "-w", "net.ipv6.conf.all.disable_ipv6=0")
        lab.fabric.on(host, "ip", "address", "add", f"{address}/64", "dev", device, "nodad")
        lab.fabric.on(
            host,
            "ip",
            "neigh",
            "replace",
            neighbor,
            "lladdr",
            lab.fabric.mac(1 - host),
            "dev",
            device,
        )
    check(
        user, "control", ["keep['v6'] = socket.create_server(('::', 7001), family=socket.AF_INET6)"]
    )
    with socket.create_server((OUTSIDE6, 7100), family=socket.AF_INET6):
        outside = [f"tcp('{OUTSIDE6}', 7100)", f"udp('::').sendto(b'x', ('{OUTSIDE6}', 7100))"]
        loopback, host = ["tcp('::1', 7001)"], ["tcp('fd77::1', 7001)"]
        check(user, "control", outside + loopback + host)
        check(user, "default", outside, loopback + host)
        check(user, "ranges", outside + loopback, host + ["tcp('127.0.0.1', 7001)"])
        check(user, "wide", denied=outside + loopback)


def check_offline_udp(user, datagrams):
    """Only an instance with a network receives datagrams from another host."""
    for upstream in "offline", "listed":
        for port in run(user, IMPLICIT_BINDS, upstream).split()[1:]:
            datagrams.sendto(b"outside", ("10.77.0.1", int(port)))
    check(user, "listed", ["for s in keep['in']: s.settimeout(20); s.recv(9)"])
    check(
        user,
        "offline",
        [
            "s = udp(); s.settimeout(20); s.bind(('', 0)); udp().sendto(b'x', s.getsockname()); s.recv(9)"
        ],
        [f"keep['in'][{i}].recv(9, socket.MSG_DONTWAIT)" for i in (0, 1)],
    )


def test_network_grants():
    """sandbox.network replaces the default, and the ports of members need an exact grant"""
    with cluster(2, *GRANTS, "control", "proxied") as lab, socket.create_server(
        (OUTSIDE, 7100), backlog=99
    ), socket.create_server((OUTSIDE, 7102), backlog=99), socket.socket(
        type=socket.SOCK_DGRAM
    ) as datagrams:
        datagrams.bind((OUTSIDE, 7100))
        datagrams.settimeout(20)
        lab.fabric.on(1, "ip", "address", "add", "169.254.169.254/32", "dev", "lo")
        lab.fabric.on(1, "ip", "route", "add", "local", "169.254.0.0/16", "dev", "lo")
        user = team.User(lab.nodes[0], "alice").initialize()
        assert run(user, LISTEN, "control").startswith("ok")
        outside = [f"tcp('{OUTSIDE}', 7100)", f"udp().sendto(b'hello', ('{OUTSIDE}', 7100))"]
        unlisted, loopback = [f"tcp('{OUTSIDE}', 7102)"], ["tcp('127.0.0.1', 7001)"]
        metadata = [
            "tcp('169.254.169.254', 7001)",
            "tcp('169.254.170.2', 7001)",
            "tcp('::ffff:169.254.170.2', 7001)",
        ]
        peer = [f"tcp('10.77.0.2', {PORT})"]
        members = [f"tcp('10.77.0.1', {PORT})"] + [
            f"tcp('10.77.0.{n}', {port})" for n in (1, 2) for port in (4369, 9100)
        ]
        check(user, "default", outside + unlisted, loopback + metadata + peer + members)
        assert datagrams.recv(9) == b"hello"
        check(
            user,
            "offline",
            ["s = socket.create_server(('', 0)); tcp(*s.getsockname())"],
            outside + loopback,
        )
        check(user, "listed", outside, unlisted + loopback)
        check(user, "wide", outside + loopback + metadata, peer + members)
        check(user, "exact", outside + peer, loopback + members)
        check(user, "proxied", loopback, ["tcp('127.0.0.2', 7001)"])
        check(user, "mapped", outside + [f"tcp('::ffff:{OUTSIDE}', 7100)"], unlisted + loopback)
        check_ipv6(lab, user)
        check(user, "ranges", unlisted, outside + ["socket.create_server(('', 7003))"])
        check_offline_udp(user, datagrams)
        check(user, "control", outside + unlisted + loopback + metadata + peer + members)
        advice = (
            'connecting to 127.0.0.1:7001; to allow it, add "127.0.0.1:7001" to sandbox.network'
        )
        wait_until(
            lambda: lab.log.grep(f"listed: .*sandbox: denied {advice}"), 30, "the denial is logged"
        )
        wait_until(
            lambda: json.dumps(advice) in lab.nodes[0].admin("upstreams", "--json").text,
            30,
            "the status has it",
        )


def test_resolver_granted_socket_and_slow_connection():
    """a loopback resolver and a granted socket are reachable, and a blocking connect() delays no other call"""
    with cluster(1, "default", "control", "offline", "proxied") as lab, socket.socket(
        socket.AF_UNIX
    ) as engine:
        user = team.User(lab.nodes[0], "alice").initialize()
        # A stopped service keeps its port.
        check(
            user,
            "proxied",
            ["socket.create_server(('', 7002)).close()"],
            ["socket.create_server(('', 7001))"],
        )
        check(user, "control", [RESOLVER])
        assert (
            run(user, "result = socket.getaddrinfo('service.test', 1)[0][4][0]") == "ok 192.0.2.7"
        )
        check(user, "offline", denied=["udp().sendto(b'x', ('127.0.0.53', 53))"])
        # A running instance follows a change of name servers.
        old, new = (f"udp().sendto(b'x', ('127.0.0.{host}', 53))" for host in (53, 54))
        check(user, "default", [old], [new])
        pathlib.Path("/etc/netns", lab.fabric.namespace(1), "resolv.conf").write_text(
            "nameserver 127.0.0.54\n"
        )
        check(user, "default", [new], [old])
        check(user, "default", [SLOW_CONNECTION], ["udp().sendto(b'x', ('127.0.0.53', 54))"])
        path = os.path.join(lab.directory, "engine.sock")
        engine.bind(path)
        engine.listen()
        rewrite(lab, **lab.servers, docker={**lab.servers["default"], "sandbox": {"write": [path]}})
        wait_until(lambda: lab.log.grep("MCP server docker: 1 tool"), 30, "the upstream is added")
        check(user, "docker", [f"unix('{path}')"])
        check(user, "default", denied=[f"unix('{path}')"])


def test_nothing_outlives_an_instance():
    """detached processes end with their instance, its supervisor or the node, and exit codes are kept"""
    detach = (
        "subprocess.run('setsid sleep 987654 <&- >&- 2>&- &', shell=True); result = os.getppid()"
    )
    with cluster(1, "default") as lab:
        node = lab.nodes[0]

        def kill_node_and_guard(_user, _supervisor):
            guard = subprocess.check_output(
                ["pgrep", "-P", str(node.pid()), "erlmcp-guard"], text=True
            )
            os.kill(int(guard), signal.SIGKILL)
            node.kill9()

        endings = [
            (lambda user, _: run(user, "os._exit(7)"), "exited with status 7"),
            (lambda _, supervisor: os.kill(supervisor, signal.SIGTERM), "terminated by signal 15"),
            (lambda _, supervisor: os.kill(supervisor, signal.SIGKILL), "terminated by signal 9"),
            (kill_node_and_guard, ""),
        ]
        for i, (end, message) in enumerate(endings):
            user = team.User(node, f"user{i}").initialize()
            supervisor = int(run(user, detach).split()[1])
            wait_until(lambda: processes("987654", lab), 30, "the detached process runs")
            end(user, supervisor)
            wait_until(
                lambda message=message: lab.log.grep(message) and not processes("987654", lab),
                30,
                message,
            )
