"""Test harness that runs clusters of real nodes and injects network faults.

    with Lab(3) as lab:                          # or Lab(3, mode="wire", seed=7)
        lab.start()
        leader = lab.leader()
        lab.isolate(leader)
        lab.wait_until(lambda: leader.state() == "fenced", 5, "the old leader is fenced")
        lab.heal()
        lab.wait_serving()

See fabric.py for the network topologies. Wait for conditions with a timeout instead of sleeping.
A wait that times out fails with the description of its condition. It fails at once if a node has
crashed, or if its condition queries a node that has exited unexpectedly.
"""

import contextlib
import contextvars
import functools
import http.client
import itertools
import json
import os
import pathlib
import re
import resource
import shlex
import shutil
import signal
import subprocess
import sys
import tempfile
import threading
import time
from unittest import SkipTest

import certificates
import control
import fabric
import sanitizers

TOP = os.path.dirname(os.path.dirname(os.path.dirname(os.path.abspath(__file__))))
THOROUGH = bool(os.environ.get("LAB_THOROUGH"))  # selects the long forms of tests
COOKIE = "lab-cookie-7f3a9c1e5b"  # a short one would raise an alarm
# tools/test.sh sets another port if a server on the host has taken the default.
HTTP_PORT = int(os.environ.get("LAB_HTTP_PORT", 8080))
POLL_S = 0.01
POLL_MAX_S = 0.2
STARTUP_POLL_S = 0.05  # a startup takes up to seconds
POLL_BACKOFF = 0.05  # the polling interval, as a share of the time waited so far
WAIT_TIMEOUT_S = 90  # default timeout, generous enough for a heavily loaded machine
POLL_REST_FACTOR = 4  # the pause after a poll, as a multiple of its CPU time
POLL_NODE_CPU_S = 0.005  # what a poll is assumed to cost each node that it asks for its status
STATUS_TIMEOUT_S = 5
LONG_S = 20  # longer waits are logged
NOT_SERVED = re.compile(r"\{error,\s*\{(fenced|no_leader|refused|unknown),")
# The statuses of sysexits.h, with which a node exits deliberately, and a kill by another program.
NOT_CRASHES = {0, *range(os.EX_USAGE, os.EX_CONFIG + 1), -signal.SIGKILL, -signal.SIGTERM}
EXIT_LOG_LINES = 20

open_labs = []
discarded_exits = []
status_requests = threading.local()  # `count`: how many this thread has sent to control sockets
queried_nodes = contextvars.ContextVar(
    "the nodes that the condition of the innermost wait has queried"
)


class NoResponse(RuntimeError):
    """A command failed because the node is starting, stopping or busy."""


class NodeExited(AssertionError):
    """A wait was abandoned, because a node that it depends on has exited."""

    def __init__(self, node, what):
        log = node.log.text().splitlines()[-EXIT_LOG_LINES:]
        super().__init__(
            "\n".join(
                [f"{node} exited with {node.process.returncode} while waiting until: {what}", *log]
            )
        )


def keep_discarded_exit(unraisable):
    """Python discards the exception of a signal that arrives during fork(). The next wait raises it."""
    if unraisable.exc_type is SystemExit:
        discarded_exits.append(unraisable.exc_value)
    else:
        sys.__unraisablehook__(unraisable)


def unexpected_exits():
    """Return the nodes of all labs that have failed without the test stopping them or waiting for it."""
    return [
        node
        for lab in list(open_labs)
        for node in lab.nodes
        if node.has_failed() and not node.exit_expected
    ]


def check_exits(exited, what, queried=()):
    """Raise NodeExited if one of the exited nodes has crashed or is among the queried ones.

    A test may provoke any other exit, and wait for the remaining nodes before it checks the status.
    """
    for node in exited:
        if node.has_failed() and (node in queried or node.process.returncode not in NOT_CRASHES):
            raise NodeExited(node, what)


def boottime():
    """Return CLOCK_BOOTTIME in seconds. All nodes share it, and it runs while they are paused."""
    return time.clock_gettime(time.CLOCK_BOOTTIME)


def polling_cpu_s():
    """Return the CPU time of this thread, of the finished children, and of its status requests."""
    usage = resource.getrusage(resource.RUSAGE_CHILDREN)
    nodes_s = getattr(status_requests, "count", 0) * POLL_NODE_CPU_S
    return time.thread_time() + usage.ru_utime + usage.ru_stime + nodes_s


def wait_until(condition, timeout, what="the condition", poll_s=POLL_S):
    """Poll a condition and return its first true value. On timeout, fail with `what`.

    An unresponsive node counts as the condition being false. Polling would take a processor from
    the nodes, so the interval grows with the condition's cost and with the time waited. `poll_s` is
    the shortest pause between two polls.
    """
    since = time.monotonic()
    end = since + timeout
    while True:
        last = ""
        polled, cpu_before_s = time.monotonic(), polling_cpu_s()
        exited, queried = (
            unexpected_exits(),
            set(),
        )  # first, because the condition may be the exit itself
        outer = queried_nodes.set(queried)
        try:
            value = condition()
            if value:
                if time.monotonic() > since + LONG_S:
                    print(f"# after {time.monotonic() - since:.0f} s: {what}", flush=True)
                return value
        except (NoResponse, subprocess.TimeoutExpired) as reason:
            last = f" ({reason})"
        finally:
            queried_nodes.reset(outer)
            if discarded_exits:
                raise discarded_exits.pop()
        check_exits(exited, what, queried)
        if time.monotonic() > end:
            raise AssertionError(f"timed out after {timeout} s waiting until: {what}{last}")
        interval = min((polled - since) * POLL_BACKOFF, POLL_MAX_S)
        rest_s = min((polling_cpu_s() - cpu_before_s) * POLL_REST_FACTOR, POLL_MAX_S)
        time.sleep(max(poll_s, rest_s, polled + interval - time.monotonic()))


def build_directory(build=None):
    """Return the build directory: the argument, LAB_BUILD or build/release."""
    return os.path.abspath(
        build or os.environ.get("LAB_BUILD") or os.path.join(TOP, "build", "release")
    )


def logs_directory(build=None):
    """Return the directory for the logs of failures: LAB_LOGS, or build/results/logs."""
    default = os.path.join(os.path.dirname(build_directory(build)), "results", "logs")
    return os.environ.get("LAB_LOGS", default)


def server_path(name):
    """Return the path of a fake server."""
    return os.path.join(TOP, "test", "support", "servers", name)


def server_source(name):
    """Return the source of a fake stdio server with its loop included, to install as one file."""
    loop = pathlib.Path(server_path("stdio_loop.py")).read_text("utf-8")
    source = pathlib.Path(server_path(name)).read_text("utf-8")
    return re.sub(r"from stdio_loop import (\([^)]*\)|.*)", lambda _: loop, source)


def run_script(path, *arguments):
    """Run a Python program, given relative to the top directory, and fail if it does."""
    subprocess.run([sys.executable, os.path.join(TOP, path), *arguments], check=True)


@functools.cache
def has_hold_points(program):
    """Whether a program was built with the Meson option hold_points."""
    return b"LAB_HOLD_POINTS" in pathlib.Path(program).read_bytes()


def make_directory():
    """Create a lab directory, and remove those left behind by killed labs."""
    for name in os.listdir(tempfile.gettempdir()):
        owner = re.match(r"erlmcp-lab-(\d+)-", name)
        if owner and not os.path.exists(f"/proc/{owner.group(1)}"):
            shutil.rmtree(os.path.join(tempfile.gettempdir(), name), ignore_errors=True)
    return tempfile.mkdtemp(prefix=f"erlmcp-lab-{os.getpid()}-")


class AdminResult(subprocess.CompletedProcess):
    """What Node.admin() returns."""

    @property
    def text(self):
        """The standard output, without surrounding white space."""
        return self.stdout.strip()

    @property
    def output(self):
        """The standard output, followed by the standard error."""
        return self.stdout + self.stderr


class Log:
    """A node's log output, across restarts."""

    def __init__(self, path, node=None):
        self.path = path
        self.node = node

    def text(self):
        if self.node:
            self.node.note_query()
        try:
            with open(self.path, encoding="utf-8", errors="replace") as file:
                return file.read()
        except FileNotFoundError:
            return ""

    def mark(self):
        """Return the current end of the log, for grep(since=...)."""
        return len(self.text())

    def grep(self, pattern, since=0):
        """Lines that match a regular expression, from a mark on."""
        return [line for line in self.text()[since:].splitlines() if re.search(pattern, line)]


class Hold:
    """A hold point of a node, which is armed during a `with` block (src/lib/os/hold_point.h)."""

    def __init__(self, node, point):
        self.node = node
        self.file = pathlib.Path(node.hold_points, point)

    def __enter__(self):
        if not has_hold_points(self.node.lab.program(self.node.release)):
            raise SkipTest(
                "this build has no hold points: use build/asan, or configure it with -Dhold_points=true"
            )
        self.file.parent.mkdir(exist_ok=True)
        self.file.touch(exist_ok=False)
        return self

    def __exit__(self, *_):
        self.file.unlink()

    def wait_reached(self):
        def reached():
            self.node.note_query()
            return self.file.stat().st_size

        wait_until(reached, WAIT_TIMEOUT_S, f"{self.node} reaches {self.file.name}")


class Node:
    """One erlmcp on one host, with its own data directory and log."""

    is_seeded = False  # Gateway.seed_revision() has seen or created a revision on it

    def __init__(self, lab, host):
        self.lab = lab
        self.host = host
        self.name = lab.fabric.node_name(host)
        self.data = os.path.join(lab.directory, f"data{host}")
        self.log = Log(os.path.join(lab.directory, f"node{host}.log"), self)
        self.hold_points = os.path.join(lab.directory, f"hold{host}")
        self.settings = {}
        self.release = "erlmcp"  # executable name; change it to simulate an upgrade
        self.process = None
        self.exit_expected = False  # the test has stopped the process, or has waited for its exit
        self.paused = False

    def __repr__(self):
        return self.name

    def environment(self):
        """Return the node's environment variables."""
        names = [node.name for node in self.lab.nodes]
        return {
            **os.environ,
            "ERLMCP_NODE_NAME": self.name,
            "ERLANG_COOKIE": COOKIE,
            "ERLMCP_SEED_NODES": ",".join(names),
            "ERLMCP_QUORUM_SIZE": str(len(names)),
            "ERLMCP_DATA_DIR": self.data,
            # Test servers report through files next to the data directories, where a sandboxed
            # process cannot create any. A test turns the sandbox on in its settings.
            "ERLMCP_UPSTREAM_SANDBOX": "off",
            "ERLMCP_HTTP_INTERFACE": self.lab.fabric.address(self.host),
            "ERLMCP_DIST_INTERFACE": self.lab.fabric.address(self.host),
            "PATH": self.lab.programs + ":" + os.environ["PATH"],
            "LAB_HOLD_POINTS": self.hold_points,
            **({"ERLMCP_HTTP_PORT": str(HTTP_PORT)} if "LAB_HTTP_PORT" in os.environ else {}),
            **self.lab.short_waits,
            **self.lab.fabric.settings,
            **self.lab.settings,
            **self.settings,
        }

    # Process lifecycle

    def start(self, under=()):
        """Start the process, under another program if given; does not wait for it to serve."""
        assert not self.running(), f"{self} is already running"
        with open(self.log.path, "ab") as log:
            self.process = subprocess.Popen(
                self.lab.fabric.command(
                    self.host, *under, self.lab.program(self.release), "foreground"
                ),
                stdin=subprocess.DEVNULL,
                stdout=log,
                stderr=log,
                env=self.environment(),
                preexec_fn=fabric.die_with_parent,
            )
        self.paused = self.exit_expected = False

    def running(self):
        return self.process is not None and self.process.poll() is None

    def has_failed(self):
        """Whether the process has exited with an error or was killed."""
        return self.process is not None and self.process.poll() not in (None, 0)

    def note_query(self):
        """Record that the current wait, if there is one, depends on this node."""
        queried_nodes.get(set()).add(self)

    def hold(self, point):
        """Return a context in which calls wait at a hold point. Skips the test if the build has none."""
        return Hold(self, point)

    def pid(self):
        return self.process.pid

    def children(self):
        """Return the PIDs of the node's child processes, except the guard that every node has."""
        listed = subprocess.run(
            ["pgrep", "-l", "-P", str(self.pid())], stdout=subprocess.PIPE, text=True, check=False
        ).stdout
        return [
            line.split()[0] for line in listed.splitlines() if not line.endswith(" erlmcp-guard")
        ]

    def signal(self, number):
        if self.running():
            self.exit_expected |= number in (signal.SIGTERM, signal.SIGKILL)
            self.process.send_signal(number)

    def wait_exit(self, timeout=WAIT_TIMEOUT_S):
        """Return the exit code, or fail if the process is still running after the timeout."""
        if self.process is None:
            return None
        self.exit_expected = True
        try:
            return self.process.wait(timeout)
        except subprocess.TimeoutExpired:
            raise AssertionError(f"{self} did not exit within {timeout} s") from None

    def stop(self, timeout=WAIT_TIMEOUT_S, drain=True):
        """Ask the node to stop, as a service manager does; return its exit code.

        With drain=False, the node does not wait for its running calls.
        """
        mark = self.log.mark()
        self.cont()
        self.signal(signal.SIGTERM)
        if not drain:
            self.cut_drain_short(mark, timeout)
        return self.wait_exit(timeout)

    def cut_drain_short(self, mark, timeout=WAIT_TIMEOUT_S):
        """Send a second signal if the stopping node logs, after mark, that it waits for calls or load balancers."""
        wait_until(
            lambda: not self.running() or self.log.grep("Draining: (waiting|giving)", mark),
            timeout,
            f"{self} exits or waits for calls",
        )
        if not self.log.grep("Drained in|Not waiting for", mark):
            self.signal(signal.SIGTERM)

    def kill9(self):
        self.signal(signal.SIGKILL)
        return self.wait_exit()

    def pause(self):
        self.paused = True
        self.signal(signal.SIGSTOP)

    def cont(self):
        if self.paused:
            self.paused = False
            self.signal(signal.SIGCONT)

    def restart(self):
        """Kill without warning and start again on the same disk."""
        self.kill9()
        self.start()

    def wipe(self):
        """Delete the data directory of a stopped node."""
        self.is_seeded = False
        assert not self.running(), f"{self} is still running"
        shutil.rmtree(self.data, ignore_errors=True)

    # Commands and status

    def run(self, program, *arguments, timeout=WAIT_TIMEOUT_S):
        """Run an erlmcp program on this node's host and return the CompletedProcess."""
        self.note_query()
        return subprocess.run(
            self.lab.fabric.command(self.host, self.lab.program(program), *arguments),
            capture_output=True,
            text=True,
            timeout=timeout,
            env=self.environment(),
            check=False,
        )

    def admin(self, *arguments, code=0, timeout=WAIT_TIMEOUT_S):
        """Run erlmcp-admin on this node's host. It must exit with `code`, unless that is None."""
        done = self.run("erlmcp-admin", *arguments, timeout=timeout)
        assert code in (None, done.returncode), (
            arguments,
            done.returncode,
            done.stdout,
            done.stderr,
        )
        return AdminResult(done.args, done.returncode, done.stdout, done.stderr)

    def shell(self, *words, timeout=WAIT_TIMEOUT_S, **settings):
        """Run any command on this node's host, with the erlmcp programs in PATH."""
        self.note_query()
        return subprocess.run(
            self.lab.fabric.command(self.host, *words),
            capture_output=True,
            text=True,
            timeout=timeout,
            check=False,
            env={**self.environment(), **settings},
        )

    def eval(self, expression, timeout=WAIT_TIMEOUT_S):
        """Return the output of `erlmcp eval`. Raises NoResponse on failure."""
        done = self.run("erlmcp", "eval", expression, timeout=timeout)
        if done.returncode != 0:
            raise NoResponse(f"{self}: eval {expression}: {(done.stderr or done.stdout).strip()}")
        return done.stdout.strip()

    def eval_with_retries(self, expression, timeout=WAIT_TIMEOUT_S):
        """Evaluate an idempotent expression, retrying while the node has no confirmed leader."""
        output = [""]

        def answered():
            output[0] = self.eval(expression)
            return not NOT_SERVED.search(output[0])

        try:
            wait_until(answered, timeout, f"{self} evaluates {expression}")
        except NodeExited:
            raise
        except AssertionError as reason:
            raise AssertionError(f"{reason}; last output: {output[0]}") from None
        return output[0]

    def wait_status(self, timeout=WAIT_TIMEOUT_S):
        """Return the node's status, retrying until it responds."""
        return wait_until(self.status, timeout, f"{self} reports its status")

    def wait_stored(self):
        """Wait until the node's own disk has the entries that it has applied."""
        applied = self.wait_status()["raft"]["applied"]
        wait_until(
            lambda: self.wait_status()["raft"]["stored"] >= applied,
            WAIT_TIMEOUT_S,
            f"{self} stores its log",
        )

    def status(self, timeout=15):
        """erlmcp-admin cluster status --json; {} when the node gives none."""
        try:
            return json.loads(self.read_status(timeout))
        except (json.JSONDecodeError, subprocess.TimeoutExpired, control.NoReply):
            return {}

    def read_status(self, timeout):
        """Use the control socket if it is in the lab's directory, because that starts no program."""
        data = self.environment().get("ERLMCP_DATA_DIR", "")
        if os.path.dirname(data) != self.lab.directory:
            return self.run("erlmcp-admin", "cluster", "status", "--json", timeout=timeout).stdout
        self.note_query()
        status_requests.count = getattr(status_requests, "count", 0) + 1
        return control.call_once(data, "cluster-status", min(timeout, STATUS_TIMEOUT_S))[1]

    def state(self):
        """serving, degraded, fenced, ...; "" when the node does not answer."""
        status = self.status()
        return status.get("state") or ""

    def serving(self):
        return self.state() in ("serving", "degraded")

    def summary(self):
        """Describe the node's state in one line."""
        if not self.running():
            return f"{self}: " + (
                "was not started"
                if self.process is None
                else f"exited with {self.process.returncode}"
            )
        status = {} if self.paused else self.status(timeout=5)
        seen = [member["name"] for member in status.get("members", []) if member.get("hears_us")]
        return (
            f"{self}: {'paused' if self.paused else status.get('state', 'unresponsive')}, "
            f"leader {status.get('leader')}, reaches {' '.join(seen)}, {status.get('why')}, "
            f"health {status.get('health', {}).get('reason')}"
        )

    def rss_kib(self):
        """Resident memory."""
        with open(f"/proc/{self.pid()}/status", encoding="ascii") as file:
            return int(re.search(r"VmRSS:\s+(\d+)", file.read()).group(1))


class Lab:
    """A network of hosts with one node each. As a context manager, it cleans up on exit."""

    # Spares cases the default waits for a lost node and for a stuck call. Set it to {} to test those.
    short_waits = {"ERLMCP_MCP_PARTITION_GRACE": "10", "ERLMCP_DRAIN_TIMEOUT": "30"}

    def __init__(
        self, n_nodes=3, mode="bridge", build=None, seed=1, keep=False, tls=False, **settings
    ):
        self.build = build_directory(build)
        self.programs = os.path.join(self.build, "src", "cmd")
        self.settings = settings
        self.keep = keep
        self.aborted = (
            False  # set by pytest, which does not pass a test's exception to its fixtures
        )
        self.handlers = {}
        self.directory = make_directory()
        self.fabric = self.make_fabric(n_nodes, mode, seed)
        self.nodes = [Node(self, host) for host in range(1, n_nodes + 1)]
        self.authority = None
        self.catch_signals()
        open_labs.append(self)
        if tls:
            self.enable_tls()

    def enable_tls(self):
        """Use HTTPS and mutual TLS on all nodes, with certificates from self.authority."""
        self.authority = certificates.Authority(os.path.join(self.directory, "tls"))
        for node in self.nodes:
            files = self.authority.issue(
                node.name.partition("@")[2], self.fabric.address(node.host)
            )
            node.settings.update(self.authority.settings(*files))

    def connect(self, address, port, timeout=WAIT_TIMEOUT_S):
        """Return an http.client connection to a node, with TLS if the lab uses it."""
        for node in self.nodes:
            if self.fabric.address(node.host) == address:
                node.note_query()
        if self.authority is None:
            return http.client.HTTPConnection(address, port, timeout=timeout)
        return http.client.HTTPSConnection(
            address, port, timeout=timeout, context=self.authority.client_context()
        )

    def make_fabric(self, n_nodes, mode, seed):
        if mode == "loopback":
            return fabric.Loopback(n_nodes, None, os.path.join(self.programs, "epmd"))
        if reason := fabric.why_no_namespaces():
            return fabric.Loopback(n_nodes, reason, self.program("epmd"))
        if mode == "wire":
            if not os.access("/dev/net/tun", os.R_OK | os.W_OK):
                raise SkipTest("this machine has no TAP devices")
            return fabric.Wire(n_nodes, os.path.join(self.build, "test", "lab", "wire"), seed)
        assert mode == "bridge", f"no such mode: {mode}"
        return fabric.Bridge(n_nodes)

    def catch_signals(self):
        """Turn termination signals into exceptions, so that an interrupted run cleans up."""

        def interrupted(number, _frame):
            raise SystemExit(128 + number)

        sys.unraisablehook = keep_discarded_exit
        for number in (signal.SIGTERM, signal.SIGHUP, signal.SIGINT):
            self.handlers[number] = signal.signal(number, interrupted)

    def program(self, name):
        return os.path.join(self.programs, name)

    def preloadable(self, name):
        """Return the path of a library of the lab for LD_PRELOAD, which cannot have a space."""
        link = os.path.join(self.directory, name)
        if not os.path.lexists(link):
            os.symlink(os.path.abspath(os.path.join(self.build, "test/lab", name)), link)
        return link

    def __enter__(self):
        return self

    def __exit__(self, kind, value, trace):
        try:
            if kind not in (None, SystemExit, KeyboardInterrupt, SkipTest):
                self.show_logs()
            elif (
                kind is None
                and not self.aborted
                and sanitizers.checks_leaks(self.program("erlmcp"))
            ):
                self.stop_gracefully()
        finally:
            self.close()

    def stop_gracefully(self):
        """Stop the running nodes with SIGTERM: LeakSanitizer only checks a process that exits."""
        nodes = [node for node in self.nodes if node.running()]
        marks = {node: node.log.mark() for node in nodes}
        for node in nodes:
            node.signal(signal.SIGCONT)
            node.signal(signal.SIGTERM)
        try:
            for node, mark in marks.items():
                node.cut_drain_short(mark)
            codes = {node: node.wait_exit() for node in nodes}
            # A node that was just started may not have installed its signal handler yet.
            assert set(codes.values()) <= {0, -signal.SIGTERM}, f"exit codes after SIGTERM: {codes}"
        except AssertionError:
            self.show_logs()
            raise

    def close(self):
        if self in open_labs:
            open_labs.remove(self)
            if "LAB_LOGS" in os.environ:  # the case can still fail (report_plugin.py)
                self.save_logs()
        for node in self.nodes:
            node.kill9()
        self.fabric.close()
        for number, handler in self.handlers.items():
            signal.signal(number, handler)
        self.handlers = {}
        if not self.keep:
            shutil.rmtree(self.directory, ignore_errors=True)

    def save_logs(self):
        """Copy the logs of the nodes and of their helpers, and return the directory of the copies.

        Other files are left alone, because a test may have made them block their readers.
        """
        target = pathlib.Path(logs_directory(self.build), os.path.basename(self.directory))
        logs = {path.name: path for path in pathlib.Path(self.directory).glob("*.log")}
        logs.update({f"node{node.host}.log": pathlib.Path(node.log.path) for node in self.nodes})
        for name, path in logs.items():
            try:
                if not path.is_symlink() and path.is_file():
                    target.mkdir(parents=True, exist_ok=True)
                    shutil.copyfile(path, target / name)
            except OSError as error:
                print(f"cannot keep {path}: {error}")
        return target

    def show_logs(self, lines=50):
        """Print each node's state and last log lines, and keep the complete logs."""
        saved = self.save_logs()
        for node in self.nodes:
            print(node.summary())
        for node in self.nodes:
            log = node.log.text().splitlines()
            # A crash report is long, and its most important lines come first.
            end = max(
                (i for i, line in enumerate(log) if "erlmcp crashed: " in line), default=len(log)
            )
            for line in log[max(0, end - lines) :]:
                # Omit the date and the default level for brevity.
                line = re.sub(r"^\d{4}-\d\d-\d\dT([0-9:.]+)Z (\[info\] )?", r"\1 ", line)
                print(f"{node.host}: {line}")
        print(f"The complete logs are in {saved}")

    def write_node_scripts(self, in_user_namespace=False):
        """Write a script per node that runs a command in its environment. Return the paths."""
        paths = []
        join = (
            f'nsenter --target {os.getpid()} --user --mount --preserve-credentials env -C "$PWD" '
        )
        for node in self.nodes:
            path = os.path.join(self.directory, f"node{node.host}")
            settings = shlex.join(
                f"{key}={value}"
                for key, value in node.environment().items()
                if key.startswith(("ERL", "PATH"))
            )
            enter = (join if in_user_namespace else "") + shlex.join(
                self.fabric.command(node.host, "env")
            )
            with open(path, "w", encoding="utf-8") as file:
                file.write(
                    f"#!/bin/sh\n# Runs a command on the host of {node}.\n"
                    f'exec {enter} {settings} "$@"\n'
                )
            os.chmod(path, 0o755)
            paths.append(path)
        return paths

    # The cluster

    def start(self, wait=True):
        """Start all nodes, and wait until they have finished starting.

        Pass wait=False only to test the startup itself, or if a node is not meant to become ready.
        """
        for node in self.nodes:
            node.start()
        if wait:
            self.wait_started()

    def node(self, which):
        """Look up a node by object, 1-based number or name."""
        if isinstance(which, Node):
            return which
        if isinstance(which, int):
            return self.nodes[which - 1]
        return next(node for node in self.nodes if node.name == which)

    def others(self, *nodes):
        excluded = [self.node(node) for node in nodes]
        return [node for node in self.nodes if node not in excluded]

    wait_until = staticmethod(wait_until)

    def wait_serving(self, *nodes, timeout=WAIT_TIMEOUT_S):
        """Wait until these nodes (default: all) are serving or degraded in the same poll."""
        self.wait_states(nodes, ("serving", "degraded"), timeout)

    def wait_fully_connected(self, timeout=WAIT_TIMEOUT_S):
        """Wait until every node is serving and can reach every member."""
        self.wait_states((), ("serving",), timeout)

    def wait_started(self):
        """Wait until every node is ready, or is held back because it lacks what another has.

        Whether such a node is held back depends on which of them started first.
        """
        self.wait_ready(or_reasons=("held_back", "upstream_missing"))

    def wait_ready(self, *nodes, timeout=WAIT_TIMEOUT_S, or_reasons=()):
        """Wait until these nodes (default: all) reach every member and are ready for clients.

        A node is in the state "serving" earlier, before it has a state version. This avoids
        /readyz, whose callers a stopping node would take for load balancers. A node whose health
        has one of or_reasons counts as ready.
        """
        nodes = [self.node(node) for node in nodes] or self.nodes

        def is_ready(node):
            status = node.status()
            if status.get("state") != "serving":
                return False
            return status["serving"] or status.get("health", {}).get("reason") in or_reasons

        wait_until(lambda: all(map(is_ready, nodes)), timeout, f"{nodes} are ready", STARTUP_POLL_S)

    def wait_listed(self, *upstreams):
        """Wait until every node has the tools of these upstreams.

        Readiness does not imply that, because a new cluster waits only briefly for a slow upstream.
        """
        for node, name in itertools.product(self.nodes, upstreams):
            wait_until(
                functools.partial(node.log.grep, f"MCP server {name}: [0-9]+ tool"),
                WAIT_TIMEOUT_S,
                f"{node} has the tools of {name}",
            )

    def wait_states(self, nodes, wanted, timeout=WAIT_TIMEOUT_S):
        """Wait until each of these nodes (default: all) is in one of these states."""
        nodes = [self.node(node) for node in nodes] or self.nodes
        what = f"{nodes} {' or '.join(wanted)}"
        states = {}

        def in_expected_states():
            for node in nodes:
                node.note_query()
            for node in nodes:
                states[node.name] = node.state()
                if states[node.name] not in wanted:
                    if not states[node.name] and node.exit_expected and not node.running():
                        raise NodeExited(
                            node, what
                        )  # the test has stopped the node that it waits for
                    return False
            return True

        try:
            wait_until(in_expected_states, timeout, what)
        except NodeExited:
            raise
        except AssertionError as reason:
            raise AssertionError(f"{reason}; last states: {states}") from None

    def leader(self, timeout=WAIT_TIMEOUT_S, among=None):
        """The leader on which these nodes (default: those that run) agree."""
        nodes = among or [node for node in self.nodes if node.running() and not node.paused]

        def agreed():
            names = {node.status().get("leader") for node in nodes}
            return names.pop() if len(names) == 1 else None

        return self.node(wait_until(agreed, timeout, "all agree on a leader"))

    def leader_without(self, failed):
        """Wait until the other nodes agree on a leader among themselves, and return it."""
        rest = self.others(failed)
        return wait_until(
            lambda: (leader := self.leader(among=rest)) in rest and leader,
            WAIT_TIMEOUT_S,
            f"a node other than {failed} leads",
        )

    def wait_failover(self, failed):
        """Wait until the other nodes serve under their own leader.

        A node can still close a stream for the election after it has learned who won.
        """
        self.leader_without(failed)
        self.wait_serving(*self.others(failed))

    def follower(self):
        """Return any node other than the leader."""
        return self.others(self.leader())[0]

    # Network faults. Packets are dropped silently unless stated otherwise.

    @contextlib.contextmanager
    def on_bridge(self):
        """Move this thread, and the processes it starts, to the namespace from which all nodes are reachable."""
        if not self.fabric.can_partition:
            raise SkipTest(self.fabric.reason)
        with self.fabric.as_observer():
            yield self

    def between(self, side_a, side_b):
        """Return the host pairs, in both directions, between two nodes or lists of nodes."""
        lists = [side if isinstance(side, (list, tuple)) else [side] for side in (side_a, side_b)]
        pairs = [(self.node(a).host, self.node(b).host) for a in lists[0] for b in lists[1]]
        return pairs + [(b, a) for a, b in pairs]

    def cut(self, side_a, side_b):
        """Partition two sides in both directions."""
        self.fabric.cut(self.between(side_a, side_b))

    def partition_oneway(self, sender, receiver):
        """Drop packets from sender to receiver only."""
        self.fabric.cut([(self.node(sender).host, self.node(receiver).host)])

    def isolate(self, *nodes):
        """Partition these nodes from the rest, keeping them connected to each other."""
        self.cut(list(nodes), self.others(*nodes))

    def heal(self):
        """Heal all partitions that drop packets. Use accept() to undo refuse()."""
        self.fabric.heal()

    def refuse(self, a, b):
        """Make two nodes reset each other's connections until accept() is called."""
        self.fabric.refuse(self.node(a).host, self.node(b).host)

    def accept(self):
        self.fabric.accept()

    def flap(self, node, times, period_s=1.0):
        """Alternately isolate a node and heal the partition, for half a period each."""
        for _ in range(times):
            self.isolate(node)
            self.pass_time(period_s / 2)
            self.heal()
            self.pass_time(period_s / 2)

    def shape(self, **faults):
        """Faults on all links (wire mode): loss, delay_ms, jitter_ms, duplicate, reorder."""
        hosts = self.fabric.hosts()
        self.fabric.shape([(a, b) for a in hosts for b in hosts if a != b], **faults)

    def limit_bandwidth(self, side_a, side_b, kbit, queue):
        """Limit the links between two sides to `kbit` kbit/s and `queue` bytes (wire mode)."""
        self.fabric.rate(self.between(side_a, side_b), kbit, queue)

    @staticmethod
    def pass_time(seconds):
        """Sleep. Use only when the duration is part of the scenario."""
        time.sleep(seconds)
