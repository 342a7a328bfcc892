"""Clusters that are accessed through the erlmcp_session functions."""

import re
import uuid
from unittest import SkipTest

import fabric
from lab import WAIT_TIMEOUT_S, Lab, wait_until

NAME = re.compile(r'<<"[^"]+">>')
FENCED = "{error,{fenced,"
# Match the functions that accept an options map, and a call's trailing options map.
WRITES = re.compile(r"erlmcp_session:(create|put|unset|claim|delete|append)\(")
OPTIONS = re.compile(r", #\{([^{}]*)\}\)$")


class Sessions:
    """Lab mixin that uses the keys of one session as registers."""

    session = ""
    writes = 0

    def make_session(self):
        self.session = NAME.search(
            self.nodes[0].eval_with_retries(
                f'erlmcp_session:create(lab, #{{request_id => <<"{uuid.uuid4().hex}">>}}).'
            )
        ).group(0)

    def put(self, node, value, key="k"):
        """Attempt one write and return "ok" or the error."""
        return self.node(node).eval(f"erlmcp_session:put({self.session}, {key}, {value}).")

    def get(self, node, key="k"):
        """Attempt one read and return the value or the error."""
        return self.value(self.node(node).eval(self.get_expression()), key)

    def wait_put(self, node, value, key="k"):
        """Retry a write until it is acknowledged, since a node can briefly lose its leader at any time.

        All attempts share a request ID, so the write is applied once."""
        self.writes += 1
        output = self.node(node).eval_with_retries(
            f"erlmcp_session:put({self.session}, {key}, {value}, "
            f'#{{request_id => <<"lab-{self.writes}">>}}).'
        )
        assert output == "ok", f"{node}: {output}"

    def read(self, node, key="k"):
        """Retry a read until it succeeds, and return the value."""
        return self.value(self.node(node).eval_with_retries(self.get_expression()), key)

    def get_expression(self):
        return f"erlmcp_session:get({self.session})."

    @staticmethod
    def value(text, key):
        found = re.search(rf'<<"{key}">>\s*=>\s*(\w+)', text)
        return int(found.group(1)) if found else text

    def wait_fenced(self, node):
        wait_until(lambda: node.state() == "fenced", WAIT_TIMEOUT_S, f"{node} is fenced")

    def wait_refused(self, *nodes):
        """Wait until these nodes reject reads and writes as fenced. No request may succeed."""
        for node in nodes:
            self.wait_fenced(node)
            for send_request in (lambda n=node: self.put(n, 666), lambda n=node: str(self.get(n))):
                wait_until(
                    lambda a=send_request: self.is_fenced(a()),
                    WAIT_TIMEOUT_S,
                    f"{node} rejects requests",
                )

    @staticmethod
    def is_fenced(answer):
        assert answer.startswith((FENCED, "{error,{no_leader,")), answer
        return answer.startswith(FENCED)


class Cluster(Sessions, Lab):
    """A running cluster with one session to write to."""

    def __init__(self, n_nodes=3, mode="bridge", **options):
        if mode != "loopback" and fabric.why_no_namespaces():
            raise SkipTest("network namespaces are not allowed here")
        super().__init__(n_nodes, mode=mode, **options)

    def __enter__(self):
        try:
            self.start()
            self.make_session()
        except BaseException:
            self.show_logs()
            self.close()
            raise
        return self

    def assert_value_on_all_nodes(self, value):
        """Wait for full connectivity, then check that every node returns this value."""
        self.wait_fully_connected()
        for node in self.nodes:
            actual = self.read(node)
            assert actual == value, f"{node} returned {actual}, expected {value}"


def with_request_id(call):
    """Add a request ID to a store write so that it can be retried safely."""
    if not WRITES.match(call):
        return call
    identity = f'request_id => <<"{uuid.uuid4().hex}">>'
    found = OPTIONS.search(call)
    if found is None:
        return f"{call[:-1]}, #{{{identity}}})"
    more = ", " + found.group(1) if found.group(1) else ""
    return f"{call[:found.start()]}, #{{{identity}{more}}})"


class State(Cluster):
    """A cluster with helpers for store calls."""

    def evaluate(self, node, call):
        """Retry the call until the node serves it. Return the result on one line."""
        return " ".join(self.node(node).eval_with_retries(with_request_id(call) + ".").split())

    def create_id(self, node, call):
        """Run the call and return the ID that it created."""
        return NAME.search(self.evaluate(node, call)).group(0)

    def wait_on_all_nodes(self, call, what):
        """Wait until the call's result contains `what` on every running node."""
        for node in self.nodes:
            if node.running():
                wait_until(
                    lambda n=node: what in self.evaluate(n, call), 60, f"{node}: {call}: {what}"
                )
