"""Disposable hosts with a real systemd and SSH, and an operator's machine, on a private network.

    with SystemdHosts(3) as hosts:
        hosts.ssh(1, "systemctl status")             # as root on node1.example.com
        hosts.run("curl", "https://mcp.example.com") # on the operator's machine
        hosts.wipe(2)                                # power off, and boot with a new disk
        hosts.power_off(3); hosts.power_on(3)        # keeps the disk

Each host is an overlay on a minimal Debian from debian_roots.py, with its own namespaces and
cgroup. Odd hosts run Debian 12 and even hosts Debian 13. mcp.example.com has the addresses of the
first three. Needs root.
"""

import contextlib
import pathlib
import platform
import subprocess
import tempfile
import time
import warnings

import debian_roots

HOSTS_MAX = 9
BOOT_MAX_S = 120
SHUTDOWN_MAX_S = 400
# Commands for nft that separate the host with a number from the others, but not from the operator.
CUT = """add table bridge lab; add chain bridge lab cut {{ type filter hook forward priority 0; }};
add rule bridge lab cut ip saddr 192.0.2.{0} drop; add rule bridge lab cut ip daddr 192.0.2.{0} drop"""
REPAIR = "delete table bridge lab"

# Arguments: the directory. Holds the operator's namespaces until its standard input closes.
OPERATOR = r"""
ip link set lo up
ip link add switch address 02:00:00:00:00:01 up type bridge
ip address add 192.0.2.254/24 dev switch
mount --bind "$1/hosts" /etc/hosts
mount --bind "$1/ssh_config" /etc/ssh/ssh_config
mount -t tmpfs none "$1/disks"
echo ready
exec cat
"""

# Arguments: the directory, the host's number, the operator's PID, BOOT, the base of the overlay.
# Runs until its standard input closes.
POWER = r"""
disk=$1/disks/$2
umask 022
mkdir -p "$disk/upper" "$disk/work" "$disk/root" "$disk/groups"
# With xino, files and directories report the same device, as they do on a real disk.
mount -t overlay overlay -o "lowerdir=$5,upperdir=$disk/upper,workdir=$disk/work,xino=on" "$disk/root"
ip link set lo up
ip link add eth0 address "02:00:00:00:01:0$2" type veth peer name "host$$" netns "$3"
nsenter -t "$3" -n ip link set "host$$" master switch up
ip address add "192.0.2.$2/24" dev eth0
ip link set eth0 up
mount -t cgroup2 none "$disk/groups"
group=$disk/groups/erlmcp-host-$$
mkdir "$group"
(
    echo $BASHPID >"$group/cgroup.procs"
    exec unshare --cgroup --pid --uts --ipc --mount --fork --kill-child bash -ec "$4" boot "$1" "$2" "$5"
) &
set +e
cat
ip link delete eth0
{ kill -KILL $! && wait $!; } 2>/dev/null
for _ in $(seq 300); do
    find "$group" -depth -type d -exec rmdir {} + && break
    sleep 0.1
done 2>/dev/null
"""

BOOT = r"""
cd "$1/disks/$2/root"
mount -t proc proc proc
mount --bind proc/sys proc/sys
mount -o remount,bind,ro proc/sys
mount -t sysfs -o ro sysfs sys
mount -t cgroup2 none sys/fs/cgroup
for dir in run dev tmp; do mount -t tmpfs -o mode=755 none $dir; done
chmod 1777 tmp
for device in null zero full random urandom tty; do
    touch dev/$device
    mount --bind /dev/$device dev/$device
done
mkdir -p dev/shm dev/pts old run/sshd
mount -t devpts -o newinstance,ptmxmode=0666 devpts dev/pts
ln -s pts/ptmx dev/ptmx
ln -s /proc/self/fd dev/fd
if [ "$3" = / ]; then
    for dir in root home var/lib/apt/lists; do mount -t tmpfs -o mode=755 none $dir; done
fi
if [ ! -e etc/systemd/system/lab.service ]; then
    : >etc/fstab
    rm -f etc/resolv.conf
    chroot . systemd-id128 new >etc/machine-id
    echo "node$2" >etc/hostname
    cp "$1/hosts" "$1/key" "$1/key.pub" etc/
    chroot . useradd --password '*' ann
    echo 'root,ann ALL=(ALL) NOPASSWD: ALL' >etc/sudoers
    rm -rf usr/lib/systemd/system-generators etc/systemd/system etc/systemd/system-generators
    [ "$3" != / ] || find usr/lib/systemd/system -name '*.wants' -prune -exec rm -rf {} +
    mkdir etc/systemd/system
    for unit in binfmt modules-load sysctl; do  # the kernel is shared
        ln -s /dev/null etc/systemd/system/systemd-$unit.service
    done
fi
chroot . install -d -o ann home/ann
cat >etc/systemd/system/lab.service <<END
[Unit]
Wants=systemd-journald.service multi-user.target
[Service]
ExecStart=/usr/sbin/sshd -D -f /dev/null -h /etc/key -o AuthorizedKeysFile=/etc/key.pub -o StrictModes=no -o "Subsystem sftp internal-sftp"
END
pivot_root . old
umount -l /old
exec env -i container=erlmcp PATH=/usr/sbin:/usr/bin:/sbin:/bin /lib/systemd/systemd --system --unit=lab.service --show-status=0
"""

SSH_CONFIG = """\
User ann
IdentityFile {0}/key
IdentitiesOnly yes
StrictHostKeyChecking no
UserKnownHostsFile /dev/null
KexAlgorithms curve25519-sha256
ConnectTimeout 30
LogLevel ERROR
ControlMaster auto
ControlPersist 300
ControlPath {0}/ssh-%h
"""


def name(number):
    return f"node{number}.example.com"


def base_root(number):
    """Return the directory on which a host's disk is based."""
    # A package that was built on a later system does not install on Debian 12.
    built_on_bookworm = platform.freedesktop_os_release().get("VERSION_CODENAME") == "bookworm"
    suite = "bookworm" if number % 2 and built_on_bookworm else "trixie"
    if debian_roots.host_path(suite).exists() or debian_roots.output_of("ip", "-o", "address"):
        return debian_roots.host_root(suite)
    warnings.warn("no network to create minimal roots, so the hosts have this machine's packages")
    return "/"


class SystemdHosts(contextlib.AbstractContextManager):
    def __init__(self, count):
        self.temporary = tempfile.TemporaryDirectory(prefix="erlmcp-hosts-")
        self.directory = pathlib.Path(self.temporary.name)
        self.machines = {}
        (self.directory / "disks").mkdir()
        (self.directory / "ssh_config").write_text(SSH_CONFIG.format(self.directory))
        (self.directory / "hosts").write_text(
            "127.0.0.1 localhost\n"
            + "".join(f"192.0.2.{n} {name(n)} node{n}\n" for n in range(1, HOSTS_MAX + 1))
            + "".join(f"192.0.2.{n} mcp.example.com\n" for n in (1, 2, 3))
        )
        subprocess.run(
            ["ssh-keygen", "-q", "-t", "ed25519", "-N", "", "-f", self.directory / "key"],
            check=True,
        )
        self.operator = self.start_isolated(OPERATOR, stdout=subprocess.PIPE)
        assert self.operator.stdout.readline() == b"ready\n"
        self.boot(*range(1, count + 1))

    def start_isolated(self, script, *arguments, prefix=(), **options):
        return subprocess.Popen(
            [
                *prefix,
                "unshare",
                "--net",
                "--mount",
                "bash",
                "-ec",
                script,
                "lab",
                self.directory,
                *map(str, arguments),
            ],
            stdin=subprocess.PIPE,
            start_new_session=True,
            **options,
        )

    def command(self, *words):
        """Return the arguments that run a command on the operator's machine, in self.directory."""
        return [
            "nsenter",
            "-t",
            str(self.operator.pid),
            "--net",
            "--mount",
            "env",
            "-i",
            "-C",
            str(self.directory),
            f"HOME={self.directory}",
            "PATH=/usr/bin:/usr/sbin",
            "LANG=C.UTF-8",
            "PYTHONDONTWRITEBYTECODE=1",
            f"ANSIBLE_SSH_ARGS=-F {self.directory}/ssh_config",
            *map(str, words),
        ]

    def run(self, *words, check=True, timeout=900, stdin=""):
        """Run a command on the operator's machine, and return its CompletedProcess."""
        result = subprocess.run(
            self.command(*words),
            input=stdin,
            capture_output=True,
            text=True,
            timeout=timeout,
            check=False,
        )
        assert not check or result.returncode == 0, result.stdout + result.stderr
        return result

    def ssh(self, number, script, check=True):
        """Run a shell script as root on a host, and return its standard output."""
        return self.run(
            "ssh", "-F", "ssh_config", name(number), "sudo -i sh -e", stdin=script, check=check
        ).stdout.strip()

    def power_on(self, *numbers):
        """Start hosts and their enabled units, and wait for SSH. A host without a disk gets a new one."""
        for number in numbers:
            assert number not in self.machines, f"{name(number)} is already running"
            self.machines[number] = self.start_isolated(
                POWER, number, self.operator.pid, BOOT, base_root(number), prefix=self.command()
            )
        deadline = time.monotonic() + BOOT_MAX_S
        for number in numbers:
            while self.ssh(number, "echo up", check=False) != "up":
                assert time.monotonic() < deadline, f"{name(number)} did not boot"
                time.sleep(0.5)

    boot = power_on

    def power_off(self, *numbers):
        """Kill the hosts' processes and remove them from `machines`. Their disks keep even unsynced writes."""
        for number in numbers:
            self.run("ssh", "-F", "ssh_config", "-O", "exit", name(number), check=False)
            self.machines.pop(number).communicate()

    def reboot(self, number):
        """Shut a host down in an orderly way, and start it again."""
        self.ssh(number, "systemctl reboot", check=False)
        pid = self.machines[number].pid
        children = pathlib.Path(f"/proc/{pid}/task/{pid}/children")
        deadline = time.monotonic() + SHUTDOWN_MAX_S
        while len(children.read_text().split()) > 1:  # the one that remains is POWER's cat
            assert time.monotonic() < deadline, f"{name(number)} did not shut down"
            time.sleep(0.5)
        self.power_off(number)
        self.power_on(number)

    def destroy(self, *numbers):
        """Delete hosts and their disks, whether or not they are running."""
        self.power_off(*(number for number in numbers if number in self.machines))
        self.run("rm", "-rf", *(f"disks/{number}" for number in numbers))

    def wipe(self, *numbers):
        self.destroy(*numbers)
        self.boot(*numbers)

    def __exit__(self, *_):
        self.power_off(*self.machines)
        self.operator.communicate()
        self.temporary.cleanup()
