"""A cluster whose membership a test changes."""

import re
import time
from unittest import SkipTest

import fabric
from lab import WAIT_TIMEOUT_S, Lab, wait_until
from store import Sessions

# Errors after which a valid command can be retried.
TRANSIENT_ERROR = re.compile(
    r"retry on a node that is serving|leadership|try again|repeat the command"
)


class Members(Sessions, Lab):
    """A bootstrapped cluster, plus newcomers that run only when a test starts them."""

    def __init__(self, initial_members=3, newcomers=0, **settings):
        if fabric.why_no_namespaces():
            raise SkipTest("network namespaces are not allowed here")
        super().__init__(initial_members + newcomers, **settings)
        names = [node.name for node in self.nodes]
        for node in self.nodes:
            known = names[:initial_members] if node.host <= initial_members else names[:2]
            node.settings = {
                "ERLMCP_SEED_NODES": ",".join(known),
                "ERLMCP_QUORUM_SIZE": str(initial_members),
            }
        self.initial_members = self.nodes[:initial_members]
        self.newcomers = self.nodes[initial_members:]

    def __enter__(self):
        try:
            for node in self.initial_members:
                node.start()
            self.wait_ready(*self.initial_members)
            self.make_session()
        except BaseException:
            self.show_logs()
            self.close()
            raise
        return self

    def wait_healthy(self, *nodes):
        """Wait until these nodes are serving and can reach every member."""
        self.wait_states(nodes, ("serving",))

    def has_value(self, node, value):
        return self.read(node) == value

    def cluster_command(self, node, *args):
        """Run `erlmcp-admin cluster` on the node. Return the exit code and output."""
        done = self.node(node).run("erlmcp-admin", "cluster", *args, timeout=2 * WAIT_TIMEOUT_S)
        return done.returncode, done.stdout + done.stderr

    def retry_command(self, node, *args):
        """Like cluster_command(), but retry transient errors."""
        end = time.monotonic() + WAIT_TIMEOUT_S
        while True:
            code, output = self.cluster_command(node, *args)
            if code != 1 or not TRANSIENT_ERROR.search(output) or time.monotonic() > end:
                return code, output
            print(f"# {' '.join(args)}: {output.strip()}", flush=True)

    def expect_success(self, node, *args):
        """Return the command's output once it succeeds. Retry, since a member may be briefly unreachable."""
        end = time.monotonic() + WAIT_TIMEOUT_S
        while True:
            code, output = self.retry_command(node, *args)
            if code == 0:
                return output
            assert code == 1 and time.monotonic() < end, f"{args}: {code}: {output}"
            print(f"# {' '.join(args)}: {output.strip()}", flush=True)

    def expect_rejection(self, node, reason, *args):
        """Repeat the command until it is rejected for this reason, and return its output. It must never succeed."""
        end = time.monotonic() + WAIT_TIMEOUT_S
        while True:
            code, output = self.retry_command(node, *args)
            assert code == 1, f"{args}: {code}: {output}"
            if reason in output:
                return output
            assert time.monotonic() < end, f"{args}: not {reason}: {output}"

    def start_newcomers(self, *nodes):
        """Start the nodes and wait until they are connected. They do not join."""
        for node in nodes:
            node.start()
        for node in nodes:
            for member in self.initial_members:
                if member.running():
                    self.wait_sees(member, node)

    @staticmethod
    def sees(member, node):
        return any(
            m["name"] == node.name and m["hears_us"] for m in member.status().get("members", [])
        )

    def wait_sees(self, member, node):
        wait_until(lambda: self.sees(member, node), WAIT_TIMEOUT_S, f"{member} sees {node}")

    @staticmethod
    def wait_peer_count(node, others):
        """Wait until the node reports this number of reachable peers."""
        wait_until(
            lambda: node.eval("length(nodes()).") == str(others),
            WAIT_TIMEOUT_S,
            f"{node} has {others} reachable peers",
        )

    @staticmethod
    def wait_alarm(node, text, raised=True):
        def matches():
            alarms = node.status().get("alarms")
            return alarms is not None and raised == any(text in a["text"] for a in alarms)

        wait_until(matches, WAIT_TIMEOUT_S, f"{node}: alarm {text}: {raised}")

    @staticmethod
    def wait_no_change(node):
        """Wait until no membership change is in progress."""
        wait_until(
            lambda: node.status().get("change", "?") is None, WAIT_TIMEOUT_S, f"{node}: no change"
        )

    def roles(self, node):
        """Return the host numbers of the voters and standbys known to the node."""
        members = self.node(node).wait_status().get("members", [])
        number = {n.name: n.host for n in self.nodes}
        return (
            sorted(number[m["name"]] for m in members if m["voter"]),
            sorted(number[m["name"]] for m in members if m["member"] and not m["voter"]),
        )

    def wait_roles(self, voters, standbys=(), among=None):
        for node in among or [n for n in self.nodes if n.running()]:
            wait_until(
                lambda n=node: self.roles(n) == (list(voters), list(standbys)),
                WAIT_TIMEOUT_S,
                f"{node} has voters {voters}, standbys {standbys}",
            )
