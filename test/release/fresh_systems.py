"""`make run` and `make test` on fresh, minimal Debian systems, as a new user would run them.

Each case unpacks a root file system with only make, git and sudo, clones HEAD into a path with a
space, and allows 1,024 descriptors. Packages come from this machine's own mirror, and logs go to
BUILD/fresh. FRESH_CCACHE can name a directory for a shared compiler cache, which becomes writable by all.
"""

import contextlib
import json
import os
import pathlib
import re
import shlex
import shutil
import ssl
import subprocess
import tempfile

import pytest

import demo
from debian_roots import DIRECTORY, create, mirror
from lab import TOP

SUITES = {"debian12": "bookworm", "debian13": "trixie"}
CHECKOUT = "/srv/my projects/erlmcp"
USER = "newcomer"
COMMAND_MAX_S = 3600
DOCKER_CAPABILITIES = (
    "AUDIT_WRITE,CHOWN,DAC_OVERRIDE,FOWNER,FSETID,KILL,MKNOD,NET_BIND_SERVICE,NET_RAW,SETFCAP,SETGID,"
    "SETPCAP,SETUID,SYS_CHROOT"
)
# Before `make test` in the container: settings of the user, and servers on the ports that a node uses by default.
CLUTTER = """export http_proxy=http://127.0.0.1:9 ALL_PROXY=http://127.0.0.1:9 ERLMCP_MCP_TOKEN=mine FORCE_SHUTDOWN=true \\
    LC_ALL=tr_TR.UTF-8 TZ=Asia/Kathmandu; umask 077
    for port in 4369 8080 9100 10000 30000; do python3 -m http.server $port >/dev/null 2>&1 & done
"""
HOST_STATE = r"""
    find /etc/apt -type f -exec sha256sum {} + | sort
    find /etc/systemd -type l | sort
    find /etc/rc?.d -name 'S*' | sort
    find /usr/sbin -name policy-rc.d
"""

pytestmark = pytest.mark.skipif(os.geteuid() != 0, reason="creating a root file system needs root")


def base_archive(suite):
    """Return the archive of a minimal system, which is created once."""
    return create(
        DIRECTORY / f"{suite}.tar", suite, "--quiet", "--include=make,git,sudo,ca-certificates"
    )


def container_options(directory):
    """Return Podman's options for Docker's defaults, which deny user namespaces. Strict sandboxes also deny ptrace."""
    denied = ["unshare", "ptrace"]
    profile = json.loads(pathlib.Path("/usr/share/containers/seccomp.json").read_text())
    for rule in profile["syscalls"]:
        rule["names"] = [name for name in rule["names"] if name not in denied]
    profile["syscalls"].append({"names": denied, "action": "SCMP_ACT_ERRNO", "errnoRet": 1})
    (directory / "seccomp.json").write_text(json.dumps(profile))
    return [
        "--cap-drop=all",
        f"--cap-add={DOCKER_CAPABILITIES}",
        f"--security-opt=seccomp={directory}/seccomp.json",
    ]


class System:
    """A root file system with a checkout. `kind` is root, user or container."""

    def __init__(self, directory, suite, kind, log):
        self.directory, self.kind, self.log = directory, kind, log
        self.root = directory / "root"
        self.root.mkdir()
        subprocess.run(["tar", "-xf", base_archive(suite), "-C", self.root], check=True)
        subprocess.run(
            ["git", "clone", "-q", "--no-local", TOP, f"{self.root}{CHECKOUT}"], check=True
        )
        # npm must trust what this machine trusts, such as the certificate of a company's proxy.
        shutil.copy(ssl.get_default_verify_paths().cafile, self.root / "etc/host-certificates.pem")
        self.environment = {"NODE_EXTRA_CA_CERTS": "/etc/host-certificates.pem"}
        self.options = container_options(directory) if kind == "container" else ["--privileged"]
        self.network = ["--network=host"]
        if cache := os.environ.get("FRESH_CCACHE"):
            self.options.append(f"--volume={cache}:/var/cache/ccache")
            self.environment.update(
                CCACHE_DIR="/var/cache/ccache", CCACHE_UMASK="000", CCACHE_NOHASHDIR="1"
            )
            self.as_root(
                "apt-get -qq update && apt-get -qq install ccache && chmod -R a+rwX /var/cache/ccache"
            )
        if kind == "user":
            self.as_root(
                f"useradd -m {USER} && chown -R {USER}: . && echo '{USER} ALL=(ALL) NOPASSWD: ALL' >/etc/sudoers.d/{USER}"
            )

    def shell(self, user, script, code):
        """Run a script in the checkout, in a login shell. Check its exit code and return its output."""
        exports = "".join(f"export {name}={value}; " for name, value in self.environment.items())
        start = self.log.stat().st_size
        with self.log.open("a") as log:
            print(f"{user}$ {script}", file=log, flush=True)
            done = subprocess.run(
                [
                    "podman",
                    f"--root={self.directory}/storage",
                    f"--runroot={self.directory}/run",
                    "--storage-driver=vfs",
                    "--runtime=runc",
                    "--cgroup-manager=cgroupfs",
                    "--events-backend=none",
                    "--log-level=error",
                    "run",
                    "--rm",
                    *self.network,
                    f"--timeout={COMMAND_MAX_S}",
                    "--ulimit=nofile=1024:1024",
                    "--ulimit=nproc=8192:8192",
                    *self.options,
                    "--rootfs",
                    self.root,
                    "runuser",
                    "-l",
                    user,
                    "-c",
                    f"ulimit -n 1024; {exports}cd {shlex.quote(CHECKOUT)} && {script}",
                ],
                stdin=subprocess.DEVNULL,
                stdout=log,
                stderr=log,
                check=False,
            )
        text = (
            self.log.read_bytes()[start:]
            .decode(errors="replace")
            .removeprefix(f"{user}$ {script}\n")
        )
        assert (
            done.returncode == code
        ), f"{script}: exit code {done.returncode}, see {self.log}:\n{text[-4000:]}"
        return text

    @contextlib.contextmanager
    def without_network(self):
        """Run scripts with only 127.0.0.1, and a host name that does not resolve."""
        usual = self.network
        self.network = [
            "--network=none",
            "--sysctl=net.ipv6.conf.lo.disable_ipv6=1",
            "--no-hosts",
            "--hostname=unknown",
        ]
        try:
            yield
        finally:
            self.network = usual

    def as_root(self, script):
        return self.shell("root", script, 0)

    def run(self, script, code=0):
        return self.shell(USER if self.kind == "user" else "root", script, code)

    def host_state(self):
        """Return APT's configuration, the enabled services and the policy for starting them."""
        return self.as_root(HOST_STATE.strip())


@pytest.fixture
def create_system(request):
    DIRECTORY.mkdir(parents=True, exist_ok=True)
    log = DIRECTORY / (re.sub(r"\W+", "-", request.node.name).strip("-") + ".log")
    log.write_text("")
    with tempfile.TemporaryDirectory(
        prefix="erlmcp-fresh-"
    ) as directory:  # Podman rejects pytest's long paths
        yield lambda release, kind: System(pathlib.Path(directory), SUITES[release], kind, log)


@pytest.mark.parametrize(
    "release, kind",
    [
        ("debian12", "user"),
        ("debian12", "root"),
        ("debian13", "user"),
        ("debian13", "root"),
        ("debian12", "container"),
    ],
)
def test_commands(create_system, release, kind):
    """both commands pass and leave the host alone, and only a container skips tests, saying what it lacks"""
    system = create_system(release, kind)
    if (release, kind) == ("debian12", "user"):
        # Unlike the main source, this one has no signed-by option. APT rejects a duplicate that has one.
        system.as_root(
            f"echo 'deb {mirror()} bookworm-backports main' >/etc/apt/sources.list.d/my-backports.list"
        )
    before = system.host_state()
    output = system.run("make run")
    demo.check_output(output, partitions=kind != "container")
    assert "build: compiling" in output
    assert "Unpacking" not in output
    if kind == "container":
        system.run("make deps-test")
        with system.without_network():
            summary = system.run(CLUTTER + "make test")
    else:
        summary = system.run("make test")
    reasons = [
        re.search("namespace|IPv6|$", line)[0]
        for line in re.findall(r"^skipped: .*", summary, re.MULTILINE)
    ]
    assert set(reasons) == ({"namespace", "IPv6"} if kind == "container" else set()), summary[
        -4000:
    ]
    assert ("this host denies ptrace" in summary) == (kind == "container")
    assert system.host_state() == before
    assert system.run("ldd build/demo/src/cmd/erlmcp").count("libraft") == 0
    system.run("test -e build/llhttp/libllhttp.a")
    assert system.run("git status --short") == ""
    system.as_root("apt-get -qq update")


@pytest.mark.parametrize("release", SUITES)
def test_services(create_system, release):
    """packages leave no service enabled, even after an upgrade, and the host's own services stay enabled"""
    system = create_system(release, "user")
    fresh = system.host_state()
    system.as_root("apt-get -qq update && apt-get -qq install --no-install-recommends cron systemd")
    before = system.host_state()
    assert "cron.service" in before and "cron.service" not in fresh
    text = system.run(
        "printf 'erlang-base\\nredis-server\\n' >/tmp/list && tools/deps/ensure.sh /tmp/list"
    )
    assert text.startswith(
        "deps: installing these packages and their dependencies: erlang-base redis-server\n"
    ), text
    assert "disabling epmd.socket" in text and "disabling redis-server.service" in text, text
    assert system.host_state() == before
    system.as_root("apt-get -qq install --reinstall erlang-base redis-server")
    assert system.host_state() == before


def test_interrupted_installation(create_system):
    """a service is not left enabled when the reader of the output exits during the installation"""
    system = create_system("debian12", "user")
    before = system.host_state()
    system.as_root(
        "apt-get -qq update && tools/deps/install-packages.sh redis-server 2>&1 | grep -m 1 'Setting up redis-server'"
    )
    assert system.run("ls /etc/init.d").count("redis-server") == 1
    assert system.host_state() == before


def test_other_distributions(create_system):
    """without a libraft package, and without APT, the demo runs with libraft built from its archive"""
    system = create_system("debian12", "root")
    system.as_root("sed -i s/bookworm/unknown/ /usr/lib/os-release")  # which has no backports
    system.run("tools/deps/static-libraries.sh")
    system.run("test ! -e build/libraft")
    system.run("test -e subprojects/packagecache/raft-0.22.1.tar.gz")

    system.as_root("mv /usr/bin/apt-get /usr/bin/other-package-manager")
    missing = re.findall(r"^  (\S+) +\w+:", system.run("make run", code=2), re.MULTILINE)
    assert {"meson", "libcjose-dev", "libc6-dev"} <= set(missing) and "make" not in missing, missing
    system.as_root(f"other-package-manager -qq install --no-install-recommends {' '.join(missing)}")
    demo.check_output(system.run("make run"), partitions=True)
    assert system.run("git status --short") == ""
