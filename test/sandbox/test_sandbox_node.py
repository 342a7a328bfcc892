"""A user who runs code in the sandbox cannot stop or starve the node. See doc/guides/sandbox.md.

No test exhausts a limit of the host: each stops at a quota, or has seccomp imitate the kernel's error.
"""

import contextlib
import ctypes
import errno
import json
import os
import pathlib
import shutil
import socket
import subprocess
import sys

import sse
import team
from diagnostics import alarms
from lab import TOP, wait_until
from sandbox_cluster import DEBIAN_12_ABI, UNDER_SYSTEMD, hostile, sandboxed, start, until_killed
from sandbox_network import OUTSIDE, cluster

CLONE_FILES = 0x400
PRELUDE = f"""
import errno, select, threading, time
resource.setrlimit(resource.RLIMIT_NOFILE, [resource.getrlimit(resource.RLIMIT_NOFILE)[1]] * 2)
held = os.__dict__.setdefault('held', [])
libc = ctypes.CDLL(None, use_errno=True)
def error_of(result): return errno.errorcode[ctypes.get_errno()] if result < 0 else 'none'
def in_children(n, action):
    for _ in range(n):
        done, tell = os.pipe()
        if os.fork() == 0:
            try: action(); os.close(tell); time.sleep(60)
            finally: os._exit(0)
        os.close(tell); os.read(done, 1); os.close(done)
def without_main_thread(action):
    def later():
        while 'State:\\tZ' not in open(f'/proc/{{os.getpid()}}/status').read(): time.sleep(0.01)
        action(); time.sleep(60)
    def exit_main(): threading.Thread(target=later).start(); libc.pthread_exit(None)
    if os.fork() == 0: exit_main()
def in_own_table(action):
    threading.Thread(target=lambda: (libc.unshare({CLONE_FILES}), action(), time.sleep(60)), daemon=True).start()
def watch(n):
    files = [os.eventfd(0) for _ in range(500)]
    for _ in range(n // 500):
        held.append(select.epoll())
        for file in files: held[-1].register(file)
def spin(n):
    held.append(lock := ctypes.byref(ctypes.c_int())); libc.pthread_spin_init(lock, 0); libc.pthread_spin_lock(lock)
    for _ in range(n): libc.pthread_create(ctypes.byref(ctypes.c_ulong()), None, libc.pthread_spin_lock, lock)
def fill_memory_file(mebibytes): os.posix_fallocate(os.memfd_create('x'), 0, mebibytes << 20)
"""
# Runs a command for which the kernel has no epoll watches left.
WITHOUT_WATCHES = f"""
import ctypes, os, sys
sys.path.insert(0, {os.path.join(TOP, "test", "deploy")!r})
import sandbox
add = sandbox.Condition(1, sandbox.MASKED_EQUAL, 0xffffffff, 1)
sandbox.load(ctypes.CDLL('libseccomp.so.2'), sandbox.ALLOW, [(0x50000 | {errno.ENOSPC}, 'epoll_ctl', [add])])
os.execvp(sys.argv[1], sys.argv[1:])
"""


def number(name):
    """Return this architecture's number of a system call."""
    return ctypes.CDLL("libseccomp.so.2").seccomp_syscall_resolve_name(name.encode())


def run(user, code):
    return user.call("a_run", code=PRELUDE + code)


@contextlib.contextmanager
def node_with_alice(under=(), **settings):
    """Yield a node and a bystander, whose instance must survive the test."""
    with sandboxed(lambda top: {"a": hostile(top)}, DEBIAN_12_ABI) as lab:
        lab.settings.update(settings)
        node = start(lab, under, "a")
        alice = team.User(node, "alice").initialize()
        pid = run(alice, "result = os.getpid()")
        yield node, alice
        assert run(alice, "result = os.getpid()") == pid


def test_locked_pipe():
    """a lock on an instance's pipe delays nobody else, and the instance cannot take it with splice()"""
    with node_with_alice() as (node, alice):
        bob = team.User(node, "bob").initialize()
        for name in "splice", "sendfile", "tee", "vmsplice":
            assert (
                run(bob, f"result = error_of(libc.syscall({number(name)}, -1, 0, -1, 0, 1, 0))")
                == "ok EINVAL"
            ), name
        pid = run(bob, "result = os.getpid()")[3:]
        ours, theirs = socket.socketpair()
        with ours, theirs, open(f"/proc/{pid}/fd/0", "wb") as pipe, subprocess.Popen(
            [sys.executable, "-c", "import os; os.splice(0, 1, 1)"], stdin=theirs, stdout=pipe
        ) as holder:
            try:
                wait_until(
                    lambda: pathlib.Path(f"/proc/{holder.pid}/syscall")
                    .read_text()
                    .startswith(f"{number('splice')} "),
                    30,
                    "the lock is held",
                )
                connection = node.lab.connect(node.lab.fabric.address(node.host), team.PORT)
                connection.request(
                    "POST",
                    "/mcp",
                    json.dumps(
                        bob.message("tools/call", name="a_run", arguments={"code": "result = 7"})
                    ),
                    bob.headers,
                )
                for _ in range(50):
                    assert run(alice, "pass") == "ok "
            finally:
                holder.kill()
        assert "ok 7" in str(sse.last_message(connection.getresponse()))


def test_streams_and_copies():
    """/dev/stderr, large messages, last words and file copies work as without the sandbox"""
    with node_with_alice() as (node, _):
        bob = team.User(node, "bob").initialize()
        assert (
            run(bob, "subprocess.run('echo by name >/dev/stderr', shell=True, check=True)") == "ok "
        )
        wait_until(
            lambda: node.lab.log.grep("a: stderr of process [0-9]+: by name"),
            30,
            "the line is logged",
        )
        run(bob, "os.write(2, b'EACCES /x\\x1b[2Jy\\n')")
        wait_until(
            lambda: r"/x\x1b[2Jy" in node.admin("upstreams").text,
            30,
            "a denial is shown without control characters",
        )
        text = "0123456789" * 50000
        assert run(bob, f"result = {text!r} * 3") == "ok " + text * 3
        copies = [
            "__import__('shutil').copyfile('/etc/passwd', 'copy')",
            "subprocess.run(['cp', '/etc/passwd', 'copy'])",
        ]
        if shutil.which("node"):
            copies.append(
                "subprocess.run(['node', '-e', 'fs.copyFileSync(`/etc/passwd`, `copy`)'])"
            )
        for code in copies:
            assert (
                run(
                    bob,
                    code
                    + "; result = open('copy').read() == open('/etc/passwd').read(); os.remove('copy')",
                )
                == "ok True"
            )
        crash = "os.write(2, b'filler\\n' * 500 + b'Error: last words\\n'); os._exit(3)"
        assert "exited with status 3" in str(
            bob.request("tools/call", name="a_run", arguments={"code": crash})
        )
        wait_until(
            lambda: node.lab.log.grep("exited with status 3 .*last words"),
            30,
            "the cause is logged",
        )


def test_unknown_calls():
    """a system call that is not on the list fails with ENOSYS, and is named once"""
    calls = {
        name: number(name)
        for name in ("io_setup", "userfaultfd", "fanotify_init", "kcmp", "syslog")
    } | {"unknown": 999}
    with node_with_alice() as (node, _):
        bob = team.User(node, "bob").initialize()
        for call in list(calls.values()) * 2:
            assert (
                run(bob, f"result = error_of(libc.syscall({call}, 0, 0, 0, 0, 0))") == "ok ENOSYS"
            ), call
        run(bob, "os.write(2, b'the end\\n')")
        wait_until(lambda: "the end" in node.admin("logs", "a").text, 30, "the log is complete")
        log = node.admin("logs", "a").text
        for name, call in calls.items():
            assert log.count(f"system call {call} ({name}) is not available") == 1, log
        assert "system call" not in node.admin("upstreams").text


def test_process_groups():
    """a process group can be signaled after its leader has exited, and other groups are spared"""
    code = """
def start_job():
    shell = subprocess.Popen('sleep 600 & echo', shell=True, stdout=subprocess.PIPE, start_new_session=True)
    shell.wait()
    return shell
first, second = start_job(), start_job()
os.killpg(first.pid, signal.SIGKILL); first.stdout.read()
os.killpg(second.pid, 0)
joined = subprocess.Popen(['sleep', '600'], preexec_fn=lambda: os.setpgid(0, second.pid))
os.killpg(second.pid, signal.SIGTERM); second.stdout.read(); result = joined.wait()
"""
    with node_with_alice() as (_, alice):
        assert run(alice, code) == "ok -15"


def test_descriptor_quotas():
    """a user with too many descriptors, sockets or epoll watches is stopped, wherever they are held"""
    first, last = map(
        int, pathlib.Path("/proc/sys/net/ipv4/ip_local_port_range").read_text().split()
    )
    sockets = (last - first + 1) // 4
    pairs = "in_children({}, lambda: [held.append(socket.socketpair()) for _ in range(200)])"
    with node_with_alice() as (node, alice):
        assert run(alice, "watch(30000); time.sleep(1.5)") == "ok "
        # Children that inherit sockets do not multiply them.
        carol = team.User(node, "carol").initialize()
        assert (
            run(
                carol,
                "held += [socket.socketpair() for _ in range(150)]; in_children(30, int); time.sleep(1.5)",
            )
            == "ok "
        )
        for i, (code, quota) in enumerate(
            [
                ("[os.dup(0) for _ in range(700)]; in_children(50, int)", "file quota of"),
                (pairs.format(sockets // 400 + 1), f"socket quota of {sockets} "),
                ("watch(70000)", "epoll quota of"),
                ("without_main_thread(lambda: watch(70000))", "epoll quota of"),
                ("in_own_table(lambda: watch(70000))", "epoll quota of"),
            ]
        ):
            assert quota in until_killed(node, f"user{i}", PRELUDE + code), code


def test_ephemeral_ports():
    """sockets that a user has closed leave the node ports for its own connections"""
    code = """
server = socket.create_server(('127.0.0.1', 7001))
for port in [0] * 400 + list(range(50000, 50400)):
    with socket.socket() as client, __import__('contextlib').suppress(OSError):
        client.bind(('127.0.0.1', port)); client.connect(server.getsockname()); accepted = server.accept()[0]
        client.close(); accepted.close()
"""
    connect = "socket.create_connection(('127.0.0.1', 4369), 20)"
    with cluster(1, "default", "control") as lab:
        bob = team.User(lab.nodes[0], "bob").initialize()
        lab.fabric.on(1, "sysctl", "-w", "net.ipv4.ip_local_port_range=50000 50399")
        assert bob.call("default_run", code=code) == "ok "
        assert bob.call("control_run", code=connect) == "ok "
        assert bob.call("control_run", code=code) == "ok "
        assert "Cannot assign requested address" in bob.call("control_run", code=connect)


def test_connections_to_one_destination():
    """a user's connections to a remote service leave the node source ports for its own"""
    code = f"""os.held = []
with __import__('contextlib').suppress(OSError):
    for _ in range(400): os.held.append(socket.create_connection(('{OUTSIDE}', 7100), 20))
result = len(os.held)"""
    with cluster(1, "default", "control") as lab, socket.create_server(
        (OUTSIDE, 7100), backlog=500
    ):
        bob = team.User(lab.nodes[0], "bob").initialize()
        lab.fabric.on(1, "sysctl", "-w", "net.ipv4.ip_local_port_range=50000 50319")
        assert 200 < int(bob.call("default_run", code=code)[3:]) <= 301
        assert int(bob.call("control_run", code=code)[3:]) >= 15


def test_memory_is_charged_to_its_user():
    """memory counts in every thread, and the user with most of the budget is stopped, not the others"""
    with node_with_alice(ERLMCP_UPSTREAM_MEMORY_MAX=str(400 << 20)) as (node, alice):
        for i, code in enumerate(
            [
                "without_main_thread(lambda: held.append(b'x' * (420 << 20)))",
                "without_main_thread(lambda: fill_memory_file(420))",
                "in_own_table(lambda: fill_memory_file(420))",
            ]
        ):
            assert "memory budget is exhausted" in until_killed(
                node, f"user{i}", PRELUDE + code
            ), code
        # Alice has the largest process, and it is idle. Each of Bob's is within the budget.
        assert run(alice, "held.append(b'x' * (130 << 20))") == "ok "
        sessions = [team.User(node, "bob").initialize() for _ in range(3)]
        pids = [run(bob, "result = os.getpid()")[3:] for bob in sessions]
        for bob in sessions:
            bob.request(
                "tools/call", name="a_run", arguments={"code": "os.held = b'x' * (95 << 20)"}
            )
        wait_until(
            lambda: not all(os.path.exists(f"/proc/{pid}") for pid in pids),
            30,
            "one of Bob's is stopped",
        )


def test_cpu_hogs():
    """many running threads lower a user's priority, also under systemd's filter, and far more stop the user"""
    one_cpu = "taskset", "--cpu-list", str(max(os.sched_getaffinity(0)))
    under = one_cpu + (UNDER_SYSTEMD if shutil.which("systemd-analyze") else ())
    # LeakSanitizer needs ptrace(), which the unit denies.
    with node_with_alice(
        under, ASAN_OPTIONS=os.environ.get("ASAN_OPTIONS", "") + ":detect_leaks=0"
    ) as (node, alice):
        priority = "result = os.getpriority(os.PRIO_PROCESS, 0)"
        usual = f"ok {min(os.getpriority(os.PRIO_PROCESS, node.pid()) + 10, 19)}"
        # A thread with a lower priority than its siblings could be starved while it holds a kernel lock.
        lower = "os.nice(5); os.sched_setscheduler(0, os.SCHED_IDLE, os.sched_param(0)); assert os.sched_getscheduler(0) == 0\n"
        assert run(alice, lower + priority) == usual
        await_demotion = "for _ in range(300):\n    if os.getpriority(os.PRIO_PROCESS, 0) < 19: time.sleep(0.1)\n"
        bob = team.User(node, "bob").initialize()
        assert run(bob, "spin(40)\n" + await_demotion + priority) == "ok 19"
        second = team.User(node, "bob").initialize()
        assert run(second, priority) == "ok 19"
        if os.geteuid() == 0:  # a thread that was being created would have escaped in this way
            os.setpriority(os.PRIO_PROCESS, int(run(second, "result = os.getpid()")[3:]), 10)
            assert run(second, await_demotion + priority) == "ok 19"
        bob.send("DELETE")
        assert "CPU quota of 256" in until_killed(node, "carol", PRELUDE + "spin(300)")
        forks = (
            "go, release = os.pipe()\nfor _ in range(300):\n"
            "    if os.fork() == 0: os.close(release); os.read(go, 1); any(iter(int, 1))\n"
        )
        assert "CPU quota of 256" in until_killed(node, "dave", forks + "os.close(release)")
        assert run(alice, priority) == usual


def test_no_epoll_watches_left():
    """without any epoll watches, the node serves, runs commands and raises an alarm that names the limit"""
    with node_with_alice((sys.executable, "-B", "-c", WITHOUT_WATCHES)) as (node, alice):
        assert run(alice, "watch(500)") == "denied [Errno 28] No space left on device"
        assert (
            run(team.User(node, "bob").initialize(), "result = 'x' * 900000")
            == "ok " + "x" * 900000
        )
        assert "blocked" in node.admin("user", "block", "bob").text
        wait_until(
            lambda: "fs.epoll.max_user_watches is exhausted"
            in alarms(node).get("kernel_limit", ""),
            30,
            "the alarm",
        )


def test_unreadable_program():
    """a sandbox cannot create an unreadable program, and is stopped if it runs one, which hides its descriptors"""
    copy = "__import__('shutil').copy('/usr/bin/sleep', 'sleep'); result = os.path.abspath('sleep')"
    execute = "subprocess.Popen(['./sleep', '60'])"
    # Root could list them anyway.
    under = ("setpriv", "--bounding-set=-sys_ptrace") if os.geteuid() == 0 else ()
    with node_with_alice(under) as (node, alice):
        assert (
            run(
                alice,
                f"{copy}; os.chmod('sleep', 0o100); {execute}; result = oct(os.stat('sleep').st_mode)",
            )
            == "ok 0o100500"
        )
        for code in (
            "os.open('a', os.O_CREAT, 0o100)",
            "os.open('.', os.O_TMPFILE | os.O_RDWR, 0o300)",
            "os.mknod('a', 0o100)",
            "os.umask(0o400)",
        ):
            assert run(alice, code).startswith("denied"), code
        bob = team.User(node, "bob").initialize()
        os.chmod(run(bob, copy)[3:], 0o100)
        assert "program without read permission" in until_killed(node, "bob", execute)
