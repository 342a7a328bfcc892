"""Container test fixture: a deployment of one of the Compose files.

    with ComposeDeployment("rb-008", ["erlmcp", "erlmcp-node2", "erlmcp-node3"], "erlmcp-network") as boxes:
        boxes.expect("docker exec erlmcp epmd -names", "name erlmcp at port")
"""

import json
import os
import re

from engine import Engine, NoEngine
from lab import NOT_SERVED, build_directory, wait_until

COOKIE = "container-cookie"
VERSION = "test"
TIMEOUT_S = 90  # allows for a heavily loaded machine
# These commands run once. All others are treated as read-only and may be retried.
MUTATING_COMMAND = re.compile(
    r"docker (compose|network (dis)?connect|run|start|stop|rm|rmi)\b|\btc qdisc|" r"init:stop"
)


def make_image(engine, variant=""):
    """Build the image as `make image` does, with a test tag. Return the root file system archive."""
    done = engine.run(f"tools/release/image.sh '{build_directory()}' {VERSION} {variant}")
    if done.returncode != 0 and "is not installed" in done.stderr:
        raise NoEngine(done.stderr.strip())
    assert done.returncode == 0, f"no image: {done.stdout}{done.stderr}"
    return os.path.join(build_directory(), "image", "base.tar")


class ComposeDeployment:
    """Containers of a compose file, by their literal names."""

    def __init__(self, compose_dir, names, network):
        self.names = names
        self.network = network
        self.engine = Engine()
        self.archive = None
        self.sessions = []
        self.settings = {
            "COMPOSE_FILE": os.path.join("deploy", "docker", compose_dir, "docker-compose.yml"),
            "ERLANG_COOKIE": COOKIE,
            "ERLMCP_VERSION": VERSION,
            "COMPOSE_HTTP_TIMEOUT": "180",
        }

    def __enter__(self):
        self.engine.__enter__()
        try:
            if not self.engine.is_private():
                self.check_names_unused()
            self.archive = make_image(self.engine)
            self.check_can_run()
        except BaseException:
            self.engine.close()
            raise
        return self

    def __exit__(self, *_):
        if not self.engine.is_private():
            self.run("docker compose down -v")
            self.run(f"docker rmi erlmcp:{VERSION}")
        self.engine.close()

    def check_can_run(self):
        """Raise NoEngine if the private Podman started but cannot run containers."""
        done = self.engine.run(f"docker run --rm erlmcp:{VERSION} version")
        if done.returncode != 0 and self.engine.is_private():
            raise NoEngine(f"podman cannot run a container here: {done.stderr.strip()}")

    def check_names_unused(self):
        """Raise NoEngine if an existing deployment uses the same container or network names."""
        for name in self.names:
            if self.engine.docker("inspect", name).returncode == 0:
                raise NoEngine(f"the engine here has a container {name} already")
        if self.engine.docker("network", "inspect", self.network).returncode == 0:
            raise NoEngine(f"the engine here has a network {self.network} already")

    # Runbook commands

    def run(self, line, timeout=240, **settings):
        """Run a shell command and return its exit code and output."""
        done = self.engine.run(line, timeout, **{**self.settings, **settings})
        return done.returncode, done.stdout + done.stderr

    def expect(self, line, *words, **settings):
        """Assert that a command succeeds and prints all of `words`. Return its output.

        Read-only commands are retried, because load can cause a brief loss of a node or the leader.
        """
        return self.await_line(
            line, *words, timeout=0 if MUTATING_COMMAND.search(line) else TIMEOUT_S, **settings
        )

    def await_line(self, line, *words, timeout=TIMEOUT_S, **settings):
        """Retry a command until it succeeds and prints all of `words`. Return its output."""
        last = []

        def matches():
            last[:] = self.run(line, **settings)
            return last[0] == 0 and all(word in last[1] for word in words)

        try:
            wait_until(matches, timeout)
        except AssertionError:
            raise AssertionError(f"{line}: exit {last[0]}, not {words}: {last[1]}") from None
        return last[1]

    def await_name(self, client, name, address):
        """Wait until container `client` resolves `name` to `address`.

        Podman's DNS server sometimes misses an update. Starting another container refreshes it."""
        line = f"docker exec {client} timeout 8 ping -c 1 {name}"
        for _ in range(12):
            try:
                return self.await_line(line, address, timeout=3)
            except AssertionError:
                if not self.engine.is_podman():
                    raise
            self.expect(
                f"docker run --rm --network {self.network} --entrypoint true " f"erlmcp:{VERSION}"
            )
        return self.expect(line, address)

    # Queries

    def eval(self, name, expression):
        """Evaluate an expression on a node, retrying while the node is unavailable."""
        line = f"docker exec {name} /opt/erlmcp/bin/erlmcp eval '{expression}'"
        last = []

        def served():
            last[:] = [self.expect(line).strip()]
            return not NOT_SERVED.search(last[0])

        try:
            wait_until(served, TIMEOUT_S)
        except AssertionError:
            raise AssertionError(f"{line}: {last[0]}") from None
        return last[0]

    def status(self, name):
        """Return the node's cluster status, or {} if it does not respond."""
        done = self.engine.docker("exec", name, "erlmcp-admin", "cluster", "status", "--json")
        try:
            return json.loads(done.stdout)
        except json.JSONDecodeError:
            return {}

    def state(self, name):
        return self.status(name).get("state")

    def inspect(self, name):
        """Return the `docker inspect` data of a container. The engine occasionally fails to answer."""
        return wait_until(
            lambda: self.engine.inspect(name), TIMEOUT_S, f"the engine describes {name}"
        )[0]

    def address(self, name):
        networks = self.inspect(name)["NetworkSettings"].get("Networks") or {}
        return networks.get(self.network, {}).get("IPAddress", "")

    def started_at(self, name):
        """Return the container's start time, which changes with each restart."""
        return self.inspect(name)["State"]["StartedAt"]

    def down(self, name):
        """The exit code of a container that is down, or None."""
        state = self.inspect(name)["State"]
        return None if state["Running"] or state.get("Restarting") else state["ExitCode"]

    def health(self, name):
        return self.inspect(name)["State"]["Health"]["Status"]

    def await_health(self, name, wanted, timeout=180):
        """Wait for a health status. On the private Podman, trigger the checks immediately."""

        def has_health():
            if self.engine.is_private():
                self.engine.check_health(name)
            return self.health(name) == wanted

        wait_until(has_health, timeout, f"{name} is {wanted}")

    def lines(self, name, pattern):
        """Lines of a container's log."""
        log = self.engine.docker("logs", name).stdout
        return [line for line in log.splitlines() if re.search(pattern, line)]

    # The cluster

    def wait_serving(self, *names, timeout=TIMEOUT_S):
        """Wait until these containers (default: all) are serving and reach all members."""
        for name in names or self.names:
            wait_until(
                lambda name=name: self.state(name) == "serving",
                timeout,
                f"{name} serves with all members",
            )

    def in_sync(self):
        """Return whether all nodes are serving, have no alarms and report the same store state."""
        views = [self.status(name) for name in self.names]
        stores = [view.get("store") for view in views]
        healthy = all(view.get("state") == "serving" and not view.get("alarms") for view in views)
        return healthy and stores[0] and all(store == stores[0] for store in stores)

    def wait_in_sync(self, timeout=TIMEOUT_S):
        wait_until(self.in_sync, timeout, "all nodes are in sync, without alarms")
        self.await_line(
            f"docker exec {self.names[0]} /opt/erlmcp/bin/erlmcp eval "
            "'erlmcp_session_ha:validate_consistency().'",
            "status => consistent",
        )

    def create_session(self, name):
        """Create a session on a node and record it for expect_sessions()."""
        created = self.eval(name, "erlmcp_session:create(containers).")
        self.sessions.append(re.search(r'<<"[^"]*">>', created).group(0))

    def expect_sessions(self):
        """Assert that every acknowledged session exists on every node."""
        for name in self.names:
            for session in self.sessions:
                result = self.eval(name, f"erlmcp_session:get({session}).")
                assert result.startswith("{ok,"), f"{name}: {session}: {result}"

    def show_logs(self, lines=12):
        print("# " + self.engine.docker("ps", "-a").stdout.replace("\n", "\n# "))
        for name in self.names:
            text = self.engine.docker("logs", "--tail", str(lines), name)
            for line in (text.stdout + text.stderr).splitlines():
                print(f"# {name}: {line}")
