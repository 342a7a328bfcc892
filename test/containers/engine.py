"""Container engine for the tests: the host's engine if one is running, otherwise a private Podman.

    with Engine() as engine:
        engine.run("docker ps | grep erlmcp")          # runs in a shell

The private Podman runs in its own namespaces:

    unshare (exits with this process, and kills its descendants)
    `- tini, PID 1 of the new PID namespace
       `- podman system service  <- socket <- docker, docker compose (a PATH directory below build)
          `- conmon - runc - the containers, on bridges in the private network namespace

Its storage, state and networks are on a tmpfs in the private mount namespace, so it does not
change the host and leaves nothing behind. It serves the Docker API, which the docker command
(if installed) and docker-compose use.

    engine.py [COMMAND...]      runs a command (default: a shell) where docker is this engine
"""

import json
import os
import re
import resource
import shutil
import signal
import subprocess
import sys
import tempfile
import threading
import time

TOP = os.path.dirname(os.path.dirname(os.path.dirname(os.path.abspath(__file__))))
sys.path.insert(0, os.path.join(TOP, "test", "lab"))

from fabric import die_with_parent  # noqa: E402 (needs sys.path)

PACKAGES = "tools/deps/ensure.sh tools/deps/packages-containers.txt installs what is missing"
START_MAX_S = 90
# runc cannot raise a limit where CAP_SYS_RESOURCE is missing; these are enough for the tests.
FILES_MAX = min(20000, resource.getrlimit(resource.RLIMIT_NOFILE)[1])
PROCESSES_MAX = 1000

# Documentation address (RFC 5737) for the DNS server of the private namespace; see nxdomain.py.
DNS_ADDRESS = "192.0.2.53"
INSIDE = """\
set -e
mount -t tmpfs -o mode=755 tmpfs /run
mkdir -p /run/lock /run/storage
# Hide the host's /etc/hosts and DNS servers from the containers.
printf '127.0.0.1 localhost\\n' >/run/hosts
printf 'nameserver {names}\\n' >/run/resolv.conf
mount --bind /run/hosts /etc/hosts
mount --bind /run/resolv.conf "$(readlink -f /etc/resolv.conf)"
ip link set lo up
ip address add {names}/32 dev lo
python3 "$2/nxdomain.py" {names} &
exec tini -- podman system service --time 0 "unix://$1"
"""
CONTAINERS_CONF = """\
[containers]
default_ulimits = ["nofile={files}:{files}", "nproc={processes}:{processes}"]
[engine]
runtime = "runc"
cgroup_manager = "cgroupfs"
events_logger = "file"
static_dir = "/run/storage/libpod"
tmp_dir = "/run/libpod"
volume_path = "/run/storage/volumes"
[network]
network_config_dir = "/run/networks"
network_backend = "netavark"
"""
STORAGE_CONF = """\
[storage]
driver = "overlay"
graphroot = "/run/storage"
runroot = "/run/containers"
"""
# Wrapper for `docker`. Falls back to podman, which accepts the same subcommands except compose.
DOCKER = """\
#!/bin/sh
export DOCKER_HOST='{host}' DOCKER_CONFIG='{config}' DOCKER_BUILDKIT=0
export COMPOSE_DOCKER_CLI_BUILD=0
if [ -n '{docker}' ]; then
	exec '{docker}' "$@"
fi
if [ "$1" = compose ]; then
	exec '{config}/cli-plugins/docker-compose' "$@"
fi
exec podman --url "$DOCKER_HOST" "$@"
"""
PLUGIN = """\
#!/bin/sh
# Implements `docker compose` with docker-compose.
if [ "$1" = docker-cli-plugin-metadata ]; then
	echo '{"SchemaVersion":"0.1.0","Vendor":"Debian","Version":"1","ShortDescription":"Compose"}'
	exit
fi
[ "$1" != compose ] || shift
# With this variable set, Compose 2 would run in plugin mode.
unset DOCKER_CLI_PLUGIN_ORIGINAL_CLI_COMMAND
exec docker-compose "$@"
"""
# Podman adds network options and drops the driver options. Compose 1.29 treats that as a
# configuration change and refuses to reuse the network, so declare it external.
PODMANS_PLUGIN = """\
#!/bin/sh
# Implements `docker compose` with docker-compose for Podman, reusing existing networks.
if [ "$1" = docker-cli-plugin-metadata ]; then
	echo '{"SchemaVersion":"0.1.0","Vendor":"Debian","Version":"1","ShortDescription":"Compose"}'
	exit
fi
[ "$1" != compose ] || shift
file=${COMPOSE_FILE:-docker-compose.yml}
name=$(sed -n '/^networks:/,/^[a-z]/s/^    name: *//p' "$file" 2>/dev/null)
if [ -z "$name" ] || ! docker network inspect "$name" >/dev/null 2>&1; then
	exec docker-compose "$@"
fi
place=$(realpath "$(dirname "$file")")
copy=$(mktemp)
awk '/^[a-z]/ { inside = /^networks:/ }
	!inside || /^networks:/ || /^  [a-z]/ || /^    name:/ { print }
	inside && /^    name:/ { print "    external: true" }' "$file" >"$copy"
unset COMPOSE_FILE
docker-compose -f "$copy" --project-directory "$place" -p "$(basename "$place")" "$@"
code=$?
rm -f "$copy"
exit $code
"""


class NoEngine(Exception):
    """No container engine is available. The message gives the reason."""


def write(path, text, mode=0o644):
    os.makedirs(os.path.dirname(path), exist_ok=True)
    with open(path, "w", encoding="utf-8") as file:
        file.write(text)
    os.chmod(path, mode)


def succeeds(*words, **settings):
    """Return whether a command exits with 0 within 60 seconds."""
    try:
        return (
            subprocess.run(
                words,
                stdout=subprocess.DEVNULL,
                stderr=subprocess.DEVNULL,
                timeout=60,
                check=False,
                **settings,
            ).returncode
            == 0
        )
    except (OSError, subprocess.TimeoutExpired):
        return False


def why_no_podman():
    """Return the reason a private Podman cannot start, or None."""
    if os.geteuid() != 0:
        return "no engine is running, and podman for the tests needs root"
    for program in ("podman", "runc", "tini", "docker-compose", "unshare", "iptables"):
        if not shutil.which(program):
            return f"no engine is running, and {program} is not installed: {PACKAGES}"
    if not succeeds("unshare", "--net", "--mount", "--pid", "--fork", "true"):
        return "no engine is running, and namespaces are not allowed here"
    return None


def make_directory():
    """Create an engine directory and remove those left by killed runs.

    It is outside the build directory because Unix socket paths are limited in length."""
    for name in os.listdir(tempfile.gettempdir()):
        owner = re.match(r"erlmcp-engine-(\d+)-", name)
        if owner and not os.path.exists(f"/proc/{owner.group(1)}"):
            shutil.rmtree(os.path.join(tempfile.gettempdir(), name), ignore_errors=True)
    return tempfile.mkdtemp(prefix=f"erlmcp-engine-{os.getpid()}-")


class HealthCheckTimer(threading.Thread):
    """Runs periodic health checks, which Podman normally schedules through systemd."""

    def __init__(self, engine):
        super().__init__(daemon=True)
        self.engine = engine
        self.ended = threading.Event()
        self.due = {}

    def run(self):
        while not self.ended.wait(0.5):
            for box in self.engine.inspect_running():
                period = box["Config"].get("Healthcheck", {}).get("Interval", 0) / 1e9
                key = (box["Id"], box["State"]["StartedAt"])
                now = time.monotonic()
                if period and now >= self.due.setdefault(key, now + period):
                    self.due[key] = now + period
                    self.engine.check_health(box["Id"])

    def close(self):
        self.ended.set()
        self.join()


class Engine:
    """Context manager that provides docker and docker compose, and stops any engine it started."""

    def __init__(self):
        self.directory = None
        self.process = None
        self.clock = None
        self.url = None
        self.environment = dict(os.environ)

    def __enter__(self):
        try:
            if succeeds("docker", "info"):
                self.use_host_engine()
            else:
                self.start_podman()
        except BaseException:
            self.close()
            raise
        return self

    def __exit__(self, *_):
        self.close()

    def is_private(self):
        """Return whether this is the private Podman."""
        return self.url is not None

    def is_podman(self):
        """Return whether the engine is Podman, whose output omits some Docker fields."""
        return self.is_private() or "conmon" in self.docker("version").stdout.lower()

    # Startup

    def use_host_engine(self):
        """Use the host's engine, adding a `docker compose` plugin if necessary."""
        if succeeds("docker", "compose", "version"):
            return
        if not shutil.which("docker-compose"):
            raise NoEngine(f"docker has no compose, nor is docker-compose installed: {PACKAGES}")
        self.directory = make_directory()
        config = os.path.join(self.directory, "config")
        user_config = os.environ.get("DOCKER_CONFIG", os.path.expanduser("~/.docker"))
        if os.path.isdir(user_config):
            shutil.copytree(user_config, config)
        write(os.path.join(config, "cli-plugins", "docker-compose"), PLUGIN, 0o755)
        self.environment["DOCKER_CONFIG"] = config

    def start_podman(self):
        why = why_no_podman()
        if why:
            raise NoEngine(why)
        self.directory = make_directory()
        socket = os.path.join(self.directory, "socket")
        self.url = "unix://" + socket
        self.write_settings()
        with open(os.path.join(self.directory, "log"), "wb") as log:
            self.process = subprocess.Popen(
                [
                    "unshare",
                    "--net",
                    "--mount",
                    "--pid",
                    "--fork",
                    "--mount-proc",
                    "--kill-child",
                    "sh",
                    "-c",
                    INSIDE.format(names=DNS_ADDRESS),
                    "podman",
                    socket,
                    os.path.dirname(os.path.abspath(__file__)),
                ],
                stdin=subprocess.DEVNULL,
                stdout=log,
                stderr=log,
                env={**os.environ, **self.podman_settings()},
                preexec_fn=die_with_parent,
            )
        end = time.monotonic() + START_MAX_S
        while not self.docker("version").returncode == 0:
            if self.process.poll() is not None or time.monotonic() > end:
                raise NoEngine(f"podman failed to start: {self.log_tail()}")
            time.sleep(0.1)
        self.clock = HealthCheckTimer(self)
        self.clock.start()

    def podman_settings(self):
        return {
            "CONTAINERS_CONF": os.path.join(self.directory, "containers.conf"),
            "CONTAINERS_STORAGE_CONF": os.path.join(self.directory, "storage.conf"),
            "DISABLE_HC_SYSTEMD": "true",
        }

    def write_settings(self):
        """Write the private Podman's configuration and the wrapper commands for child processes."""
        inside = self.directory
        write(
            os.path.join(inside, "containers.conf"),
            CONTAINERS_CONF.format(files=FILES_MAX, processes=PROCESSES_MAX),
        )
        write(os.path.join(inside, "storage.conf"), STORAGE_CONF)
        config = os.path.join(inside, "config")
        write(os.path.join(config, "config.json"), "{}\n")
        write(os.path.join(config, "cli-plugins", "docker-compose"), PODMANS_PLUGIN, 0o755)
        write(
            os.path.join(inside, "bin", "docker"),
            DOCKER.format(host=self.url, config=config, docker=shutil.which("docker") or ""),
            0o755,
        )
        self.environment.update(
            PATH=os.path.join(inside, "bin") + ":" + os.environ["PATH"], DOCKER_HOST=self.url
        )

    def log_tail(self):
        with open(os.path.join(self.directory, "log"), encoding="utf-8", errors="replace") as log:
            return " ".join(log.read().splitlines()[-3:]) or "no output"

    # Commands

    def docker(self, *words, timeout=240):
        """Run docker and return the CompletedProcess."""
        return subprocess.run(
            ["docker", *words],
            capture_output=True,
            text=True,
            timeout=timeout,
            check=False,
            env=self.environment,
        )

    def run(self, line, timeout=240, cwd=TOP, **settings):
        """Run a shell command against this engine and return the CompletedProcess."""
        return subprocess.run(
            ["sh", "-c", line],
            capture_output=True,
            text=True,
            timeout=timeout,
            check=False,
            cwd=cwd,
            env={**self.environment, **settings},
        )

    def on_host(self, line):
        """Wrap a command so that it runs in the network namespace that has the published ports."""
        return f"nsenter --net --target {self.process.pid} {line}" if self.is_private() else line

    def inspect(self, *names):
        done = self.docker("inspect", *names)
        return json.loads(done.stdout or "[]")

    def inspect_running(self):
        names = self.docker("ps", "-q").stdout.split()
        return self.inspect(*names) if names else []

    def check_health(self, name):
        """Let podman check a container's health now."""
        subprocess.run(
            ["podman", "--url", self.url, "healthcheck", "run", name],
            stdout=subprocess.DEVNULL,
            stderr=subprocess.DEVNULL,
            timeout=240,
            check=False,
        )

    # Shutdown

    def close(self):
        if self.clock:
            self.clock.close()
            self.clock = None
        if self.process:
            self.stop_podman()
        if self.directory:
            shutil.rmtree(self.directory, ignore_errors=True)
            self.directory = None

    def stop_podman(self):
        """Remove the containers first, to release their cgroups, then kill Podman."""
        done = self.docker("ps", "-aq", "--no-trunc")
        names = done.stdout.split()
        if names:
            self.docker("rm", "-f", *names)
        self.process.kill()
        self.process.wait()
        self.process = None
        remove_cgroups(names)


def remove_cgroups(names):
    """Remove the empty cgroups of containers that did not stop cleanly."""
    for directory, _, _ in list(os.walk("/sys/fs/cgroup", topdown=False)):
        base = os.path.basename(directory)
        ours = re.sub(r"^libpod-(conmon-)?", "", base) in names
        if ours or directory.endswith(("/libpod_parent", "/libpod_parent/conmon")):
            try:
                os.rmdir(directory)
            except OSError:
                pass  # still in use by another engine


def main(words):
    def interrupted(number, _frame):
        raise SystemExit(128 + number)

    for number in (signal.SIGTERM, signal.SIGHUP):
        signal.signal(number, interrupted)
    try:
        with Engine() as engine:
            print(
                "engine: private podman" if engine.is_private() else "engine: host", file=sys.stderr
            )
            words = words or [os.environ.get("SHELL", "/bin/sh")]
            sys.exit(subprocess.run(words, env=engine.environment, check=False).returncode)
    except NoEngine as why:
        sys.exit(f"engine: {why}")


if __name__ == "__main__":
    main(sys.argv[1:])
