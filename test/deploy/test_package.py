"""Installs, runs, removes and purges the Debian package on a disposable copy of the host.

The copy is an overlay on / in private mount and network namespaces.
"""

import os
import re
import subprocess
import tempfile

import pytest

from debian_package import STEP_MAX_S, overlay_skip_reason, package, previous_package
from lab import THOROUGH, TOP

# Runs standard input as a script in a copy of / whose changes are kept in memory.
COPY = r"""
set -e
mount --make-rprivate /
mount -t tmpfs none "$1"
mkdir "$1/upper" "$1/work" "$1/root"
mount -t overlay overlay -o "lowerdir=/,upperdir=$1/upper,workdir=$1/work" "$1/root"
mount -t proc proc "$1/root/proc"
mount --rbind /dev "$1/root/dev"
mount -t tmpfs none "$1/root/tmp"
mount -t tmpfs none "$1/root/run"
cp "$2" "$1/root/tmp/erlmcp.deb"
[ -z "$3" ] || cp "$3" "$1/root/tmp/previous.deb"
ip link set lo up
exec chroot "$1/root" /bin/bash -e -o pipefail -s
"""


def in_copy(package, script, previous=""):
    """Output of a script that runs as root on the copy, where /tmp/erlmcp.deb is the package."""
    with tempfile.TemporaryDirectory(prefix="erlmcp-package-") as directory:
        done = subprocess.run(
            [
                "unshare",
                "--mount",
                "--net",
                "--pid",
                "--fork",
                "--kill-child",
                "bash",
                "-c",
                COPY,
                "copy",
                directory,
                package,
                previous,
            ],
            input=script,
            text=True,
            stdout=subprocess.PIPE,
            stderr=subprocess.STDOUT,
            timeout=STEP_MAX_S,
            check=False,
        )
    return done.returncode, done.stdout


INSTALL = """
export DEBIAN_FRONTEND=noninteractive
dpkg --no-triggers -i /tmp/erlmcp.deb
erlmcp version
erlmcp-admin --help >/dev/null
dpkg-deb -c /tmp/erlmcp.deb | grep -o "man/man1/erlmcp-admin.1.gz"
dpkg-deb -c /tmp/erlmcp.deb | grep -o "bash-completion/completions/erlmcp-admin"
stat -c '%U %a' /var/lib/erlmcp /etc/erlmcp/erlmcp.env
setpriv --reuid erlmcp --regid erlmcp --clear-groups env HOME=/tmp ERLANG_COOKIE=a-cookie-for-this-test \\
    ERLMCP_NODE_NAME=erlmcp@127.0.0.1 erlmcp start
for _ in $(seq 900); do erlmcp-admin cluster status >/dev/null && break; sleep 0.1; done
erlmcp eval 'erlmcp_session:count().'
erlmcp-admin cluster status | head -n 1
erlmcp stop
echo '# an operator' >>/etc/erlmcp/erlmcp.env
echo '-erlmcp log_files 7' >>/etc/erlmcp/vm.args
"""

REMOVE = """
dpkg --no-triggers -i --force-confold /tmp/erlmcp.deb >/dev/null
grep -c 'an operator' /etc/erlmcp/erlmcp.env
erlmcp config | grep 'log_files  *= 7' >/dev/null
dpkg -r erlmcp >/dev/null
test ! -e /opt/erlmcp/bin/erlmcp && test ! -e /usr/bin/erlmcp && echo programs are gone
test -s /etc/erlmcp/erlmcp.env && ls /var/lib/erlmcp/raft >/dev/null && echo settings and data stay
dpkg -P erlmcp
test ! -e /etc/erlmcp/erlmcp.env && test ! -e /var/log/erlmcp && test -d /var/lib/erlmcp/raft && echo data stay
"""


UPGRADE = """
export DEBIAN_FRONTEND=noninteractive
node() {{
    runuser -u erlmcp -- erlmcp start
    for _ in $(seq 900); do erlmcp-admin cluster status >/dev/null && break; sleep 0.1; done
}}
cd /tmp
dpkg --no-triggers -i previous.deb
printf '%s\\n' ERLANG_COOKIE=a-cookie-for-this-test ERLMCP_NODE_NAME=erlmcp@127.0.0.1 >>/etc/erlmcp/erlmcp.env
echo '-erlmcp liveness_stall_timeout 20' >>/etc/erlmcp/vm.args
echo '[{{erlmcp, [{{log_files, 7}}]}}].' >/etc/erlmcp/sys.config
node
erlmcp-admin key create --user alice >/dev/null
mv erlmcp.deb erlmcp_VERSION_test.deb
sudo() {{ runuser "$1" "$2" -- "${{@:3}}"; }} # the host may not have it
check() {{
{check}
}}
echo ERLMCP_QUORUM_SIZE=many >>/etc/erlmcp/erlmcp.env
check || echo "validate exited with $?"
sed -i /=many/d /etc/erlmcp/erlmcp.env
check
erlmcp stop
dpkg --no-triggers -i erlmcp_VERSION_test.deb </dev/null
node
erlmcp-admin key list
erlmcp config | grep 'log_files  *= 7' >/dev/null
erlmcp stop
"""


def check_upgrade():
    """The unpacked package validates the installed release's settings, and replaces it without a prompt."""
    with open(os.path.join(TOP, "doc", "operations", "upgrading.md"), encoding="utf-8") as file:
        check = re.search(r"```sh\n(.*?)```", file.read(), re.S)[1]
    with tempfile.TemporaryDirectory(prefix="erlmcp-deb-") as directory:
        previous = previous_package(f"{directory}/previous")
        code, text = in_copy(
            package(os.path.join(directory, "out")), UPGRADE.format(check=check), previous
        )
    assert code == 0, text
    for wanted in (
        "ERLMCP_QUORUM_SIZE",
        "validate exited with 78",
        "The configuration is valid",
        "alice",
    ):
        assert wanted in text, text


def test_package():
    """the package installs and runs as its own user; removal keeps settings and data, and purge keeps data"""
    reason = overlay_skip_reason()
    if reason:
        pytest.skip(reason)
    with tempfile.TemporaryDirectory(prefix="erlmcp-deb-") as directory:
        code, text = in_copy(package(os.path.join(directory, "out")), INSTALL + REMOVE)
    assert code == 0, text
    lines = iter(text.splitlines())
    for wanted in (
        "configure the cluster in /etc/erlmcp/erlmcp.env",
        "man1/erlmcp-admin.1.gz",
        "completions/erlmcp-admin",
        "erlmcp 750",
        "root 640",
        "0",
        "erlmcp@127.0.0.1: serving",
        "1",
        "programs are gone",
        "settings and data stay",
        "keeping the node's data in /var/lib/erlmcp",
        "data stay",
    ):
        assert any(wanted in line for line in lines), f"no {wanted!r} (in this order) in:\n{text}"
    if THOROUGH:
        check_upgrade()


@pytest.mark.parametrize(
    "denied, expected", [("nothing", ["stop", "start"]), ("stop", []), ("start", [])]
)
def test_policy(tmp_path, denied, expected):
    """an upgrade restarts a running node, also a disabled one, only if policy-rc.d allows all of that"""
    programs = {
        "policy-rc.d": f'[ "$2" != {denied} ] || exit 101',
        "systemctl": """case $1 in
            is-active) echo active ;;
            is-enabled) echo disabled; exit 1 ;;
            stop | start) echo "$1" >>actions ;;
            esac""",
    }
    for name, script in programs.items():
        (tmp_path / name).write_text(f"#!/bin/sh\n{script}\n")
        (tmp_path / name).chmod(0o755)
    (tmp_path / "systemd/system").mkdir(parents=True)
    (tmp_path / "actions").touch()
    # After an aborted upgrade, postinst only starts the node.
    for name, action in ("prerm", "upgrade"), ("postinst", "abort-upgrade"):
        with open(os.path.join(TOP, "deploy/debian", name), encoding="utf-8") as file:
            script = file.read().replace("/run/", "./").replace("/usr/sbin/", "./")
        subprocess.run(
            ["sh", "-c", script, name, action, "0.99.0"],
            cwd=tmp_path,
            env={"PATH": f"{tmp_path}:/usr/bin:/bin"},
            check=True,
        )
    assert (tmp_path / "actions").read_text().split() == expected


def test_install_over_older_version():
    """`make install` keeps the settings in etc/"""
    with tempfile.TemporaryDirectory(prefix="erlmcp-install-") as root:
        os.makedirs(f"{root}/etc")
        with open(f"{root}/etc/sys.config", "w", encoding="utf-8") as file:
            file.write("[{erlmcp, [{log_files, 7}]}].\n")
        for _ in range(2):
            subprocess.run(
                [os.path.join(TOP, "tools", "install.sh"), os.environ["LAB_BUILD"], "", root],
                check=True,
                capture_output=True,
                timeout=STEP_MAX_S,
            )
        shown = subprocess.run(
            [f"{root}/bin/erlmcp", "config"],
            env={"ERLANG_COOKIE": "secret"},
            text=True,
            capture_output=True,
            check=True,
        ).stdout
        assert re.search(r"log_files += 7 .*/etc/sys.config", shown), shown
        assert os.stat(f"{root}/data").st_mode & 0o777 == 0o700
