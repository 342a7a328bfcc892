"""Tests the package and the archive under a real systemd, as PID 1 of a disposable copy of the host.

The copy is an overlay on / with private namespaces and its own cgroup. No host units are started:
a test target runs only the journal and a script, and systemd exits when the script does.
"""

import os
import subprocess
import tempfile

import pytest

from debian_package import SERVERS, overlay_skip_reason, package, relocatable_archive

TIMEOUT_S = 400

# Units that systemd starts.
TARGET = """\
[Unit]
DefaultDependencies=no
Wants=systemd-journald.service scenario.service
"""
SCENARIO_UNIT = f"""\
[Unit]
DefaultDependencies=no
After=systemd-journald.service
SuccessAction=exit-force
FailureAction=exit-force
[Service]
Type=oneshot
ExecStart=/bin/bash -e -o pipefail /scenario/script
StandardOutput=append:/scenario/output
StandardError=append:/scenario/output
TimeoutStartSec={TIMEOUT_S}
"""

# Runs outside the container: creates the overlay and a temporary cgroup.
OUTSIDE = r"""
set -e
mount --make-rprivate /
mount -t tmpfs none "$1"
mkdir "$1/upper" "$1/work" "$1/root" "$1/groups"
mount -t cgroup2 none "$1/groups"
group=$1/groups/erlmcp-pid1-$$
mkdir "$group"
mount -t overlay overlay -o "lowerdir=/,upperdir=$1/upper,workdir=$1/work" "$1/root"
ip link set lo up
code=0
(
    echo $BASHPID >"$group/cgroup.procs"
    exec timeout -k 5 "$3" unshare --cgroup --pid --uts --ipc --mount --fork --kill-child \
        bash -c "$4" inside "$1/root" "$2"
) || code=$?
for _ in $(seq 50); do
    find "$group" -depth -type d -exec rmdir {} + 2>/dev/null && break
    sleep 0.1
done
exit $code
"""

# Runs inside the container: creates the mounts systemd needs, with host settings read-only.
INSIDE = r"""
set -e
cd "$1"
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
mkdir dev/shm dev/pts old scenario
mount -t devpts -o newinstance,ptmxmode=0666 devpts dev/pts
ln -s pts/ptmx dev/ptmx
ln -s /proc/self/fd dev/fd
mount --bind "$2" scenario
: >etc/fstab
rm -rf usr/lib/systemd/system-generators etc/systemd/system etc/systemd/system-generators
find usr/lib/systemd/system -name '*.wants' -prune -exec rm -rf {} +
mkdir -p etc/systemd/system
cp scenario/scenario.target scenario/scenario.service etc/systemd/system
chroot . sh -e /scenario/install >scenario/output 2>&1
pivot_root . old
umount -l /old
exec env -i container=erlmcp PATH=/usr/sbin:/usr/bin:/sbin:/bin \
    /lib/systemd/systemd --system --unit=scenario.target --show-status=0
"""

SHELL_HELPERS = r"""
set -E
trap 'systemctl status erlmcp || true; journalctl -q -o cat -n 20' ERR
await() { # a condition
    for _ in $(seq 900); do
        eval "$1" >/dev/null 2>&1 && return
        sleep 0.1
    done
    echo "timed out waiting for: $1"
    false
}
serving() { erlmcp-admin cluster status; }
property() { systemctl show erlmcp -p "$1" --value; }
restarts() { [ "$(property NRestarts)" -ge "$1" ]; }
report() { echo "$1: $(property ActiveState) $(property ExecMainStatus)"; }
"""
LIFECYCLE_SCRIPT = (
    SHELL_HELPERS
    + r"""
cat >>/etc/erlmcp/erlmcp.env <<END
ERLMCP_NODE_NAME=erlmcp@127.0.0.1
ERLANG_COOKIE="a secret with spaces"
END

systemctl start erlmcp
report started
await serving
await "property StatusText | grep 'serving: leader'"
erlmcp config 2>/dev/null | grep -o 'erlmcp.env ERLANG_COOKIE'
erlmcp eval 'erlmcp_session:create(#{client => me}).' | grep -o '^{ok'
process=$(property MainPID)
grep -E 'CapBnd|NoNewPrivs|^Seccomp:' "/proc/$process/status" | tr -s '\t\n' ' '
echo
cd "/proc/$process/root" # files as the node sees them
mkdir /var/backups/created-later
for dir in etc/erlmcp opt/erlmcp/bin var/backups/created-later; do bash -c "echo >$dir/written" 2>&1 || true; done
echo >var/lib/erlmcp/written
echo >var/log/erlmcp/written
cd /

kill -STOP "$process"
await 'restarts 1'
await serving
await "journalctl -q -u erlmcp -o cat | grep 'Watchdog timeout'"
echo "after the watchdog: $(erlmcp eval 'erlmcp_session:count().')"
systemctl kill --signal=KILL erlmcp
await 'restarts 2'
await serving
echo "after a kill: $(erlmcp eval 'erlmcp_session:count().')"

erlmcp stop
await '! systemctl is-active erlmcp'
sleep 2 # twice RestartSec
report "erlmcp stop"
systemctl start erlmcp
await serving
systemctl stop erlmcp
report "systemctl stop"
echo SHUTDOWN_DELAY=never >>/etc/erlmcp/erlmcp.env
systemctl start erlmcp || true
sleep 2
report misconfigured

sed -i /never/d /etc/erlmcp/erlmcp.env
install -D -t /etc/systemd/system/erlmcp.service.d /scenario/erlmcp-mcp-servers.conf
cat >/etc/erlmcp/servers.json <<'END'
{"mcpServers": {"probe": {"command": "sh", "args": ["-c",
  "cat /etc/erlmcp/erlmcp.env /var/lib/erlmcp/written; kill -URG $PPID; touch ~/file && echo at $HOME >&2; sleep 600"]}}}
END
cat >/etc/systemd/system/erlmcp.service.d/doctor.conf <<'END'
[Service]
ExecStartPre=-/bin/sh -c 'for _ in 1 2 3; do /opt/erlmcp/bin/erlmcp-admin doctor --json | grep -o "in the sandbox [^}]*" && break; done'
END
chmod 644 /etc/erlmcp/servers.json /var/lib/erlmcp/written
systemctl daemon-reload
systemctl enable --now erlmcp
await "journalctl -q -u erlmcp -o cat | grep 'probe: .*: at '"
journalctl -q -u erlmcp -o cat | grep -E 'MCP server probe|^in the sandbox'
"""
)
PURGE_SCRIPT = r"""
dpkg --no-triggers -P erlmcp
report purged
test ! -e /etc/systemd/system/multi-user.target.wants/erlmcp.service && echo not enabled
"""
INSTALL_ARCHIVE = """
umask 077
mkdir -p '/root/my downloads'
tar -xf /scenario/artifact --no-same-permissions -C '/root/my downloads'
'/root/my downloads'/erlmcp-*/install.sh
rm -r '/root/my downloads'
"""
UPGRADE_SCRIPT = r"""
echo '# edited' >>/etc/erlmcp/vm.args
echo '% edited' >>/etc/erlmcp/sys.config
sha256sum /etc/erlmcp/* >/tmp/settings
touch /opt/erlmcp/lib/erlmcp/obsolete.so
sh -e /scenario/install
ls /usr/share/doc/erlmcp/{erlmcp-mcp-servers.conf,runbooks/README.md}
sha256sum --check /tmp/settings
test ! -e /opt/erlmcp/lib/erlmcp/obsolete.so
systemctl restart erlmcp
await serving
echo "after the upgrade: $(erlmcp eval 'erlmcp_session:count().')"
grep libssl "/proc/$(property MainPID)/maps"
systemctl stop erlmcp
rm /opt/erlmcp/data
mkdir /opt/erlmcp/data
sh -e /scenario/install || echo refused
"""
SWITCH_SCRIPT = r"""
set -x
echo '# edited' >>/etc/erlmcp/erlmcp.env
systemctl enable erlmcp
dpkg --no-triggers -i /scenario/package 2>/tmp/refusal && exit 1
grep 'rm -r' /tmp/refusal | sh -e
dpkg --no-triggers --force-confold -i /scenario/package
grep edited /etc/erlmcp/erlmcp.env
systemctl show -p FragmentPath erlmcp | grep -v /usr/local
for action in --remove --purge; do
    sh -e /scenario/install && exit 1
    dpkg --no-triggers $action erlmcp
done
sh -e /scenario/install
"""
BACKUP_SCRIPT = (
    SHELL_HELPERS
    + r"""
metric() { curl -s http://127.0.0.1:8080/metrics | awk '/^erlmcp_last_backup_/ { printf "%.0f", $2 }'; }
backups=/var/backups/erlmcp
printf '%s\n' ERLMCP_NODE_NAME=erlmcp@127.0.0.1 ERLANG_COOKIE=a-cookie-for-this-test BACKUP_KEEP=2 >>/etc/erlmcp/erlmcp.env

echo "a backup of a stopped node fails, and is reported as 0"
systemctl start erlmcp-backup && false
test "$(property ActiveState)" = inactive
systemctl start erlmcp
await serving
await '[ "$(metric)" = 0 ]'
erlmcp eval 'erlmcp_session:create(#{client => me}).'

echo "the timer saves a backup, and its time survives a restart"
mkdir /etc/systemd/system/erlmcp-backup.timer.d
printf '[Timer]\nOnCalendar=\nOnActiveSec=1\nRandomizedDelaySec=0\nAccuracySec=1\n' >/etc/systemd/system/erlmcp-backup.timer.d/soon.conf
systemctl daemon-reload
systemctl enable --now erlmcp-backup.timer
await "ls $backups/*.backup && systemctl show erlmcp-backup | grep -x ActiveState=inactive"
first=$(ls $backups/*.backup)
test "$(stat -c %a $backups "$first" | xargs)" = "700 600"
cp -p "$first" /tmp/from-timer
systemctl restart erlmcp
await serving
await '[ "$(metric)" -ge "$(stat -c %Y "$first")" ]'

echo "retention spares other clusters, and the new backup after the clock was set back"
rm "$first"
touch $backups/{2001,2998,2999}0101T000000Z-"${first##*-}" $backups/20000101T000000Z-0123456789abcdef.backup
systemctl start erlmcp-backup
test "$(ls -A $backups | cut -c 1-4 | xargs)" = "2000 $(date -u +%Y) 2999"

echo "a backup in the unit's private /var/tmp would be lost"
echo BACKUP_DIRECTORY=/var/tmp/ >>/etc/erlmcp/erlmcp.env
systemctl start erlmcp-backup && false
await "journalctl -q -u erlmcp-backup | grep 'would be deleted'"
sed -i /BACKUP_DIRECTORY/d /etc/erlmcp/erlmcp.env

echo "the timer's backup restores"
systemctl stop erlmcp
rm -r /var/lib/erlmcp/*
systemctl start erlmcp-backup && false
runuser -u erlmcp erlmcp-admin restore /tmp/from-timer
systemctl start erlmcp
await '[ "$(erlmcp eval "erlmcp_session:count().")" = 1 ]'
"""
)
# How to build and install each artifact, the end of its script, and the output of that.
ARTIFACTS = {
    "package": (
        package,
        "dpkg --no-triggers -i /scenario/artifact",
        PURGE_SCRIPT,
        ("purged: inactive", "not enabled"),
    ),
    "archive": (
        relocatable_archive,
        INSTALL_ARCHIVE,
        UPGRADE_SCRIPT,
        (
            "after the upgrade: 1",
            "/opt/erlmcp/lib/erlmcp/libssl",
            "has its own data directory",
            "refused",
        ),
    ),
}
EXPECTED = (
    "started: active 0",
    "erlmcp.env ERLANG_COOKIE",
    "{ok",
    "CapBnd: 0000000000000000 NoNewPrivs: 1 Seccomp: 2",
    "etc/erlmcp/written: Read-only file system",
    "opt/erlmcp/bin/written: Read-only file system",
    "var/backups/created-later/written: Read-only file system",
    "after the watchdog: 1",
    "after a kill: 1",
    "erlmcp stop: inactive 0",
    "systemctl stop: inactive 0",
    "misconfigured: failed 78",
    "in the sandbox failed to read a file",
    "erlmcp.env: Permission denied",
    "written: Permission denied",
    "kill: Operation not permitted",
    ": at /var/cache/erlmcp/homes/",
)

pytestmark = [pytest.mark.default_timeouts, pytest.mark.needs("third-party program")]


def write(path, text):
    with open(path, "w", encoding="utf-8") as file:
        file.write(text)


def read(path):
    with open(path, encoding="utf-8") as file:
        return file.read()


def skip_reason():
    reason = overlay_skip_reason()
    if not reason and not os.path.exists("/lib/systemd/systemd"):
        reason = "systemd is not installed"
    if not reason:
        with tempfile.TemporaryDirectory(prefix="erlmcp-pid1-") as directory:
            mounted = subprocess.run(
                ["unshare", "--mount", "--cgroup", "mount", "-t", "cgroup2", "none", directory],
                capture_output=True,
                text=True,
                check=False,
            )
        reason = mounted.stderr.strip() if mounted.returncode != 0 else None
    return reason


def run_scenario(builders, install, script):
    """Run a script with the named artifacts. Return the exit code of PID 1 and the script's output."""
    if reason := skip_reason():
        pytest.skip(reason)
    with tempfile.TemporaryDirectory(prefix="erlmcp-pid1-") as directory:
        scenario = os.path.join(directory, "scenario")
        os.makedirs(scenario)
        for name, build in builders.items():
            os.rename(build(os.path.join(directory, "out")), os.path.join(scenario, name))
        for name, text in (
            ("scenario.target", TARGET),
            ("scenario.service", SCENARIO_UNIT),
            ("install", install),
            ("script", script),
        ):
            write(os.path.join(scenario, name), text)
        write(os.path.join(scenario, "erlmcp-mcp-servers.conf"), read(SERVERS))
        copy = os.path.join(directory, "copy")
        os.makedirs(copy)
        done = subprocess.run(
            [
                "unshare",
                "--mount",
                "--net",
                "bash",
                "-c",
                OUTSIDE,
                "outside",
                copy,
                scenario,
                str(TIMEOUT_S),
                INSIDE,
            ],
            stdin=subprocess.DEVNULL,
            capture_output=True,
            text=True,
            check=False,
        )
        output = os.path.join(scenario, "output")
        text = read(output) if os.path.exists(output) else ""
    return done.returncode, text + done.stderr


@pytest.mark.parametrize("artifact", ARTIFACTS)
def test_lifecycle(artifact):
    """under systemd: readiness, sandboxing, watchdog, restart, stop, and purge or upgrade"""
    build, install, ending, last_lines = ARTIFACTS[artifact]
    code, text = run_scenario({"artifact": build}, install, LIFECYCLE_SCRIPT + ending)
    assert code == 0, text
    lines = iter(text.splitlines())
    for wanted in EXPECTED + last_lines:
        assert any(wanted in line for line in lines), f"no {wanted!r} (in this order) in:\n{text}"


@pytest.mark.parametrize("artifact", ARTIFACTS)
def test_backup_timer(artifact):
    """scheduled backups, their metric, retention and a restore"""
    build, install, _, _ = ARTIFACTS[artifact]
    code, text = run_scenario({"artifact": build}, install, BACKUP_SCRIPT)
    assert code == 0, text


def test_switching_artifacts():
    """neither the package nor the archive installs over the other, and their advice works"""
    code, text = run_scenario(
        {"artifact": relocatable_archive, "package": package}, INSTALL_ARCHIVE, SWITCH_SCRIPT
    )
    assert code == 0, text
