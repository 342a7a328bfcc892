"""Lab networks: a kernel bridge, a fault-injecting switch, or plain loopback addresses.

   Bridge                                         Wire

   lab-PID-1      lab-PID-2      lab-PID-3        lab-PID-1   lab-PID-2   lab-PID-3
    eth0           eth0           eth0             eth0 (TAP)  eth0 (TAP)  eth0 (TAP)
   10.77.0.1      10.77.0.2      10.77.0.3          |           |           |
      |              |              |               +----- process wire ----+
   ---p1-------------p2-------------p3---           | per direction: cut, loss, delay,
   |  br0 10.77.0.254   (the observer)  |           | jitter, duplicates, order, rate
   |  lab-PID-0                         |          eth0 (TAP) 10.77.0.254
   --------------------------------------          lab-PID-0  (the observer)

A bridge can also be IPv6-only or dual-stack (fd77::1 to fd77::3). Nodes then use host names.

A partition drops frames without a reset or ICMP error, and neighbor entries are permanent, so it
can only be detected by timeout. The observer can always reach every host. On the bridge,
partitions are port pairs in an nftables set on the forward hook, so one command changes any
number of them at once.

Without root, use_user_namespace() provides the privileges for all this where the host allows it.

Namespace names include the lab's process ID. Child processes exit with the lab, and each run
removes the namespaces left behind by killed runs.
"""

import atexit
import contextlib
import ctypes
import functools
import glob
import os
import re
import shutil
import signal
import socket
import subprocess
import sys
import time
from unittest import SkipTest

NET = "10.77.0."
NETS = {4: (NET, 24), 6: ("fd77::", 64)}
OBSERVER = 254
PR_SET_PDEATHSIG = 1
CLONE_NEWNS, CLONE_NEWUSER, CLONE_NEWNET = 0x20000, 0x10000000, 0x40000000
MS_BIND, MS_REC = 0x1000, 0x4000
HOW_TO_PARTITION = "run as root (sudo), or in a container with --privileged"
_libc = ctypes.CDLL(None, use_errno=True)

# An ordinary user's PATH lacks the directories of nft and sysctl.
os.environ["PATH"] += "".join(
    f":{path}" for path in ("/usr/sbin", "/sbin") if path not in os.environ["PATH"].split(":")
)


def confine_lab_traffic(event, arguments):
    """Block connections to lab addresses from outside the lab's namespaces, where they could reach real hosts."""
    if event != "socket.connect" or not isinstance(arguments[1], tuple):
        return
    host = str(arguments[1][0])
    if any(host.startswith(prefix) for prefix, _ in NETS.values()):
        current = os.stat("/proc/thread-self/ns/net")
        for path in glob.glob("/run/netns/lab-*"):
            with contextlib.suppress(FileNotFoundError):  # another lab has just removed it
                if os.path.samestat(current, os.stat(path)):
                    return
        raise RuntimeError(f"{host} is reachable only inside the lab: use Lab.on_bridge()")


sys.addaudithook(confine_lab_traffic)


def run(*args, check=True, stdin=None, timeout=90):
    """Run a command to completion and return its output."""
    done = subprocess.run(args, input=stdin, capture_output=True, text=True, timeout=timeout)
    if check and done.returncode != 0:
        raise RuntimeError(f"{' '.join(args)}: {(done.stderr or done.stdout).strip()}")
    return done.stdout


def die_with_parent():
    """For preexec_fn: the child is killed when this process dies, however it dies."""
    _libc.prctl(PR_SET_PDEATHSIG, signal.SIGKILL)


def namespaces():
    """Return the names of the network namespaces created by labs."""
    args = run("ip", "netns", "list", check=False).split()
    return [word for word in args if re.fullmatch(r"lab-\d+-\d+", word)]


def enter_namespace(path):
    """Switch this thread's network namespace. Sockets remain in the namespace where they were opened."""
    with open(path, "rb") as network:
        if _libc.setns(network.fileno(), 0) != 0:
            raise OSError(ctypes.get_errno(), f"cannot enter {path}")


@contextlib.contextmanager
def in_namespace(path):
    """Move this thread, and the threads and processes it starts, to a network namespace."""
    with open("/proc/thread-self/ns/net", "rb") as home:
        enter_namespace(path)
        try:
            yield
        finally:
            enter_namespace(f"/proc/self/fd/{home.fileno()}")


@contextlib.contextmanager
def private_loopback():
    """Move this thread, and the threads and processes it starts, to a new namespace with only loopback."""
    with open("/proc/thread-self/ns/net", "rb") as home:
        if _libc.unshare(CLONE_NEWNET) != 0:
            raise OSError(ctypes.get_errno(), "cannot create a network namespace")
        try:
            run("ip", "link", "set", "lo", "up")
            yield
        finally:
            enter_namespace(f"/proc/self/fd/{home.fileno()}")


def delete_namespace(name):
    """Kill the processes in a lab namespace and remove it."""
    for pid in run("ip", "netns", "pids", name, check=False).split():
        try:
            os.kill(int(pid), signal.SIGKILL)
        except ProcessLookupError:
            pass
    run("ip", "netns", "delete", name, check=False)
    shutil.rmtree(f"/etc/netns/{name}", ignore_errors=True)


def sweep():
    """Remove the namespaces of labs that are no longer running."""
    for name in namespaces():
        if not os.path.exists(f"/proc/{name.split('-')[1]}"):
            delete_namespace(name)


@functools.cache
def why_no_namespaces():
    """Return why this process cannot partition a network and how to change that, or None if it can.

    Hosts restrict different steps, so this tries them all. Call it before creating a network.
    """
    reason = "not root, and no user namespace"
    if os.geteuid() == 0:
        try:
            Bridge(1).close()
            return None
        except (RuntimeError, OSError) as error:
            reason = str(error).splitlines()[0]
            if shutil.which("ip"):
                for host in (0, 1):
                    delete_namespace(f"lab-{os.getpid()}-{host}")
    return f"partitions need network namespaces: {HOW_TO_PARTITION} ({reason})"


def checked(result, operation):
    if result != 0:
        raise OSError(ctypes.get_errno(), f"{operation}: {os.strerror(ctypes.get_errno())}")


def make_run_writable():
    """Replace /run, where `ip` keeps the namespaces, with a tmpfs that has the same directories."""
    original = os.open("/run", os.O_RDONLY)
    names = [entry.name for entry in os.scandir("/run") if entry.is_dir() and entry.name != "netns"]
    checked(_libc.mount(b"tmpfs", b"/run", b"tmpfs", ctypes.c_ulong(0), None), "mount /run")
    for name in names:
        os.mkdir(f"/run/{name}")
        _libc.mount(
            os.fsencode(f"/proc/self/fd/{original}/{name}"),
            os.fsencode(f"/run/{name}"),
            None,
            ctypes.c_ulong(MS_BIND | MS_REC),
            None,
        )
    os.close(original)


def enter_user_namespace():
    """Become root of a new user namespace, with private mounts and only a loopback interface."""
    maps = {"setgroups": "deny", "uid_map": f"0 {os.geteuid()} 1", "gid_map": f"0 {os.getegid()} 1"}
    checked(_libc.unshare(CLONE_NEWUSER | CLONE_NEWNS | CLONE_NEWNET), "unshare")
    for name, text in maps.items():
        with open(f"/proc/self/{name}", "w", encoding="ascii") as file:
            file.write(text)
    make_run_writable()
    run("ip", "link", "set", "lo", "up")
    why_no_namespaces.cache_clear()


def use_user_namespace():
    """Enter a user namespace if that is what allows partitions, and return whether it did.

    The process must have a single thread. It cannot return to the host's network, but sockets that
    it opened earlier stay there. Because entering cannot be undone, a child tries it first.
    """
    if why_no_namespaces() is None:
        return False
    child = os.fork()
    if child == 0:
        allowed = False
        try:
            enter_user_namespace()
            allowed = why_no_namespaces() is None
        finally:
            os._exit(0 if allowed else 1)
    if os.waitpid(child, 0)[1] != 0:
        return False
    enter_user_namespace()
    return True


class Fabric:
    """Base class of the networks: one namespace per host, cleaned up at the end.

    Hosts are numbered from 1; 0 is the observer.
    """

    can_partition = True
    can_shape = False
    settings = {}  # environment variables that every Erlang node on this network needs

    def __init__(self, n_hosts, kinds=(4,)):
        self.n_hosts = n_hosts
        self.kinds = kinds
        self.closed = False
        sweep()
        atexit.register(self.close)

    def namespace(self, host):
        return f"lab-{os.getpid()}-{host}"

    def addresses(self, host):
        """Return (address, prefix length) for each IP version."""
        return [(NETS[kind][0] + str(host or OBSERVER), NETS[kind][1]) for kind in self.kinds]

    def address(self, host):
        return self.addresses(host)[0][0]

    def mac(self, host):
        return f"02:00:0a:4d:00:{host or self.n_hosts + 1:02x}"

    def node_name(self, host):
        return f"erlmcp@{self.address(host) if self.kinds == (4,) else self.host_name(host)}"

    def host_name(self, host):
        """Return the host name, which resolves only on networks with IPv6."""
        return f"host{host}.lab"

    def write_hosts_file(self, host):
        """Write the file that `ip netns exec` mounts as /etc/hosts."""
        directory = f"/etc/netns/{self.namespace(host)}"
        os.makedirs(directory, exist_ok=True)
        with open(f"{directory}/hosts", "w", encoding="ascii") as file:
            file.write("127.0.0.1 localhost\n::1 localhost\n")
            for other in self.hosts():
                file.writelines(
                    f"{address} {self.host_name(other)}\n" for address, _ in self.addresses(other)
                )

    def command(self, host, *args):
        """Return the command line that runs args on a host."""
        return ["ip", "netns", "exec", self.namespace(host), *args]

    def on(self, host, *args, **options):
        return run(*self.command(host, *args), **options)

    @contextlib.contextmanager
    def as_observer(self):
        """Move this thread, and the processes it starts, to the observer's namespace."""
        with in_namespace(os.path.join("/run/netns", self.namespace(0))):
            yield

    def hosts(self):
        return range(1, self.n_hosts + 1)

    def ip(self, host, *commands):
        """Run several commands of `ip` on a host, in one process."""
        run("ip", "-n", self.namespace(host), "-batch", "-", stdin="\n".join(commands) + "\n")

    def add_namespace(self, host):
        run("ip", "netns", "add", self.namespace(host))
        self.on(
            host, "sysctl", "-eqw", f"net.ipv6.conf.all.disable_ipv6={int(6 not in self.kinds)}"
        )
        if 6 in self.kinds:
            self.write_hosts_file(host)

    def set_up_device(self, host, device="eth0"):
        """Bring a host's devices up, with its addresses and permanent neighbor entries."""
        commands = ["link set lo up", f"link set {device} address {self.mac(host)} up"]
        for address, length in self.addresses(host):
            options = " nodad" if ":" in address else ""
            commands.append(f"address replace {address}/{length} dev {device}{options}")
        for other in range(self.n_hosts + 1):
            for address, _ in self.addresses(other) if other != host else []:
                commands.append(
                    f"neigh replace {address} lladdr {self.mac(other)} nud permanent dev {device}"
                )
        self.ip(host, *commands)

    def close(self):
        """Tear down the network. Idempotent."""
        if self.closed:
            return
        self.closed = True
        for host in range(self.n_hosts + 1):
            delete_namespace(self.namespace(host))

    # Partitions that drop packets, implemented by subclasses. Pairs are (source, destination).

    def cut(self, pairs):
        raise NotImplementedError

    def heal(self):
        raise NotImplementedError

    # Faults common to all networks.

    def refuse(self, a, b):
        """Make two hosts reject each other's TCP packets with resets."""
        for host, other in ((a, b), (b, a)):
            peer = self.address(other)
            self.on(
                host,
                "nft",
                "-f",
                "-",
                stdin=f"""
                add table inet lab
                add chain inet lab in {{ type filter hook input priority 0; }}
                add chain inet lab out {{ type filter hook output priority 0; }}
                add rule inet lab in ip saddr {peer} tcp flags & rst == 0 reject with tcp reset
                add rule inet lab out ip daddr {peer} tcp flags & rst == 0 reject with tcp reset
                """,
            )

    def drop_large(self, a, b):
        """Simulate an MTU black hole: drop full-size packets from a to b."""
        self.on(
            b,
            "nft",
            "-f",
            "-",
            stdin=f"""
            add table inet lab
            add chain inet lab in {{ type filter hook input priority 0; }}
            add rule inet lab in ip saddr {self.address(a)} meta length > 1400 drop
            """,
        )

    def drop_ip_version(self, kind):
        """Drop all incoming packets of one IP version (4 or 6) on every host."""
        for host in self.hosts():
            self.on(
                host,
                "nft",
                "-f",
                "-",
                stdin=f"""
                add table inet lab
                add chain inet lab in {{ type filter hook input priority 0; }}
                add rule inet lab in iifname eth0 meta nfproto ipv{kind} drop
                """,
            )

    def accept(self):
        """Undo all calls to refuse(), drop_large() and drop_ip_version()."""
        for host in self.hosts():
            self.on(host, "nft", "delete", "table", "inet", "lab", check=False)

    def interface(self, host, up):
        """Bring a host's interface down, or bring it up and restore its neighbor entries."""
        if up:
            self.set_up_device(host)
        else:
            self.on(host, "ip", "link", "set", "eth0", "down")

    def set_address(self, host, number):
        """Replace a host's address with 10.77.0.NUMBER, effective immediately."""
        self.on(host, "ip", "address", "flush", "dev", "eth0")
        self.on(host, "ip", "address", "add", f"{NET}{number}/24", "dev", "eth0")
        for other in range(self.n_hosts + 1):
            if other != host:
                device = "eth0" if other or self.can_shape else "br0"
                self.on(
                    other,
                    "ip",
                    "neigh",
                    "replace",
                    f"{NET}{number}",
                    "lladdr",
                    self.mac(host),
                    "nud",
                    "permanent",
                    "dev",
                    device,
                )


class Bridge(Fabric):
    """veth pairs on a kernel bridge. Supports partitions, but not loss or delay."""

    def __init__(self, n_hosts, kinds=(4,)):
        super().__init__(n_hosts, kinds)
        self.add_namespace(0)
        self.ip(0, "link add br0 type bridge")
        for host in self.hosts():
            self.add_namespace(host)
            self.ip(
                0,
                f"link add p{host} type veth peer name eth0 netns {self.namespace(host)}",
                f"link set p{host} master br0 up",
            )
            self.set_up_device(host)
        self.set_up_device(0, "br0")
        self.on(
            0,
            "nft",
            "-f",
            "-",
            stdin="""
            table bridge lab {
                set cut { type ifname . ifname; }
                chain forward {
                    type filter hook forward priority 0;
                    iifname . oifname @cut counter drop
                }
            }""",
        )

    def cut(self, pairs):
        elements = ", ".join(f'"p{a}" . "p{b}"' for a, b in pairs)
        self.on(0, "nft", "add", "element", "bridge", "lab", "cut", f"{{ {elements} }}")

    def join(self, pairs):
        elements = ", ".join(f'"p{a}" . "p{b}"' for a, b in pairs)
        self.on(0, "nft", "delete", "element", "bridge", "lab", "cut", f"{{ {elements} }}")

    def heal(self):
        self.on(0, "nft", "flush", "set", "bridge", "lab", "cut")

    def dropped(self):
        """Return the number of frames dropped by partitions."""
        rules = self.on(0, "nft", "list", "chain", "bridge", "lab", "forward")
        return int(re.search(r"counter packets (\d+)", rules).group(1))


class Wire(Fabric):
    """TAP devices connected by wire.c, which injects loss, delay, duplication and reordering."""

    can_shape = True

    def __init__(self, n_hosts, program, seed=1):
        super().__init__(n_hosts)
        self.process = None
        order = [*self.hosts(), 0]
        for host in order:
            self.add_namespace(host)
        files = [f"/run/netns/{self.namespace(host)}" for host in order]
        self.process = subprocess.Popen(
            [program, str(seed), *files],
            stdin=subprocess.PIPE,
            stdout=subprocess.PIPE,
            text=True,
            bufsize=1,
            preexec_fn=die_with_parent,
        )
        if self.process.stdout.readline() != "ready\n":
            raise RuntimeError(f"{program} did not start")
        for host in order:
            self.set_up_device(host)

    def port(self, host):
        return host or self.n_hosts + 1

    def send_commands(self, commands):
        """Send commands in one write, so that they take effect together. Return the replies."""
        self.process.stdin.write("".join(command + "\n" for command in commands))
        self.process.stdin.flush()
        replies = [self.process.stdout.readline().strip() for _ in commands]
        for command, reply in zip(commands, replies):
            if not reply.startswith("ok"):
                raise RuntimeError(f"wire: {command}: {reply or 'exited'}")
        return replies

    def cut(self, pairs):
        self.send_commands([f"cut {self.port(a)} {self.port(b)}" for a, b in pairs])

    def join(self, pairs):
        self.send_commands([f"join {self.port(a)} {self.port(b)}" for a, b in pairs])

    def heal(self):
        self.join([(a, b) for a in self.hosts() for b in self.hosts() if a != b])

    def shape(self, pairs, loss=0.0, delay_ms=0, jitter_ms=0, duplicate=0.0, reorder=0.0):
        """Replace the faults on each (source, destination) pair. Probabilities range from 0 to 1."""
        values = (
            int(loss * 1e6),
            int(delay_ms * 1e3),
            int(jitter_ms * 1e3),
            int(duplicate * 1e6),
            int(reorder * 1e6),
        )
        text = " ".join(map(str, values))
        self.send_commands([f"shape {self.port(a)} {self.port(b)} {text}" for a, b in pairs])

    def rate(self, pairs, kbit, queue):
        """Limit each direction to `kbit` kbit/s with a queue of `queue` bytes."""
        self.send_commands([f"rate {self.port(a)} {self.port(b)} {kbit} {queue}" for a, b in pairs])

    def count(self, a, b):
        """Return the frame counters and delivered bytes from a to b."""
        args = self.send_commands([f"count {self.port(a)} {self.port(b)}"])[0].split()[1:]
        return dict(
            zip(("passed", "lost", "cut", "duplicated", "reordered", "bytes"), map(int, args))
        )

    def close(self):
        if not self.closed and self.process:
            self.process.stdin.close()
            self.process.wait(timeout=90)
        super().close()


class Loopback(Fabric):
    """No namespaces: addresses 127.0.NET.N on this host, one name each, and no faults.

    `reason` says why there are no namespaces, or is None if the test asked for loopback addresses.
    `epmd` is the path of that program.
    """

    can_partition = False

    def __init__(self, n_hosts, reason, epmd):
        self.n_hosts = n_hosts
        self.closed = False
        self.net, self.taken = self.reserve_subnet()
        self.reason = reason
        self.settings = {"ERL_EPMD_PORT": str(4370 + self.net)}
        self.epmd = self.start_epmd(epmd) if n_hosts > 1 else None

    def start_epmd(self, program):
        """Start the lab's EPMD, and return the process once it listens.

        Otherwise, the first node would serve the others' names. Killing or pausing it would hide
        them for a while, which cannot happen to nodes on separate hosts.
        """
        port = self.settings["ERL_EPMD_PORT"]
        process = subprocess.Popen([program, "-port", port], preexec_fn=die_with_parent)
        for _ in range(9000):
            with socket.socket() as probe:
                if probe.connect_ex(("127.0.0.1", int(port))) == 0:
                    return process
            if process.poll() is not None:
                break
            time.sleep(0.01)
        process.kill()
        raise RuntimeError(f"{program} does not listen on port {port}")

    @staticmethod
    def reserve_subnet():
        """Reserve the first free subnet by binding a socket in it."""
        for net in range(1, 255):
            taken = socket.socket()
            try:
                taken.bind((f"127.0.{net}.254", 4370))
                return net, taken
            except OSError:
                taken.close()
        raise RuntimeError("254 labs are running on this host")

    def address(self, host):
        return f"127.0.{self.net}.{host}" if host else "127.0.0.1"

    def node_name(self, host):
        # One EPMD serves all nodes, and identifies them by the part before the @.
        return f"erlmcp{host}@{self.address(host)}"

    def command(self, host, *args):
        return list(args)

    def cut(self, pairs):
        if self.reason:
            raise SkipTest(self.reason)
        raise RuntimeError("a lab in loopback mode cannot be partitioned")

    def heal(self):
        pass

    def close(self):
        self.closed = True
        if self.epmd:
            self.epmd.kill()
            self.epmd.wait()
        self.taken.close()
