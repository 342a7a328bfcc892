"""Suspects of crashes, their quarantine, and starting without upstreams (RB-001).

The nodes have the defects of test/lab/programs/defects.c, and crash when they decode "POISON".
"""

import concurrent.futures
import contextlib
import http.client
import itertools
import json
import os
import pathlib
import re
import subprocess

import balancers
import team
from diagnostics import alarms, bug_report
from gateway import Gateway
from lab import server_path, wait_until
from team import User

TOKEN = "shared-token-0123456789"


class Cluster(Gateway):
    """Defective nodes with the upstream "notes". wait() restarts them, as systemd would."""

    def __init__(self, n_nodes, state="shared"):
        self.entry = {
            "command": "python3",
            "args": [server_path("faulty_server.py")],
            "state": state,
        }
        super().__init__(n_nodes, notes=self.entry)
        # AddressSanitizer would otherwise keep SIGSEGV for itself.
        options = os.environ.get("ASAN_OPTIONS", "") + ":handle_segv=0"
        self.settings.update(team.SETTINGS, ERLMCP_MCP_TOKEN=TOKEN, ASAN_OPTIONS=options)
        self.set_fault("")
        self.crashes = 0
        for node in self.nodes:
            node.release = "../../test/lab/erlmcp-defects"

    def set_fault(self, fault):
        pathlib.Path(self.directory, "fault").write_text(fault, "utf-8")

    def start_serving(self):
        self.serve("notes").seed_revision()
        for node in self.nodes:
            node.exit_expected = True
        return self.nodes[0]

    def wait(self, condition, what):
        def supervise():
            for node in self.nodes:
                if not node.running():
                    self.crashes += 1
                    node.start()
                    node.exit_expected = True
            return condition()

        return wait_until(supervise, 120, what)

    def lift(self, node, name):
        """An attempt that timed out may have had its effect, which leaves none for the next."""
        attempts = []

        def is_lifted():
            done = node.admin("lift-quarantine", name, code=None)
            attempts.append(done)
            return done.returncode == 0 or "not in quarantine on any member" in done.stderr

        self.wait(is_lifted, "lifted")
        assert "not in quarantine on any member" not in attempts[0].stderr

    def wait_served(self, user):
        self.wait(lambda: '"done"' in attempt(user), f"{user.name} is served")

    def wait_alarm(self, node, word, text):
        def is_raised():
            active = node.status().get("alarms", [])
            return any(alarm["word"] == word and text in alarm["text"] for alarm in active)

        self.wait(is_raised, f"the alarm {word} says: {text}")


class BalancedUser(User):
    def open_connection(self):
        return self.node.lab.connect("127.0.0.1", balancers.BALANCER_PORT)


def attempt(user, tool="notes_work", **arguments):
    """Call a tool, and return the status and body of the response, or "" if the node has died."""
    with contextlib.suppress(OSError, http.client.HTTPException):
        response = user.post("tools/call", name=tool, arguments=arguments)
        return f"{response.status} {response.read().decode()}"
    return ""


def restart_after_report(node):
    """The process that writes the report can outlive the node."""
    node.wait_exit()
    report = pathlib.Path(node.data, "crash-report.0")
    wait_until(lambda: report.exists() and report.stat().st_size, 60, "the report")
    node.lab.wait_alarm(node, "crashed", "")


def test_user_behind_haproxy():
    """a request that crashes every node ends up refused, and another user is served again unaided"""
    with Cluster(3) as lab:
        first = lab.start_serving()
        mallory, carol = BalancedUser(first, "mallory"), BalancedUser(first, "carol")
        with balancers.balanced(lab):
            lab.wait_served(carol)
            lab.wait(lambda: "in quarantine" in attempt(mallory, "POISON"), "mallory is refused")
            for node in lab.nodes:
                direct = User(node, "mallory", mallory.key)
                lab.wait(lambda user=direct: "in quarantine" in attempt(user, "POISON"), "refusal")
                lab.wait_alarm(node, "quarantine", "refuses user mallory")
            crashes = lab.crashes
            lab.wait(lambda: "in quarantine" in attempt(mallory, "POISON"), "mallory is refused")
            lab.wait_served(carol)
            assert lab.crashes == crashes
            lab.lift(first, "mallory")
            for node in lab.nodes:
                lab.wait_served(User(node, "mallory", mallory.key))


def test_refused_user():
    """the alarm names the user, the bug report only the request, and the refusal is truthful and durable"""
    with Cluster(1) as lab:
        node = lab.start_serving()
        mallory = User(node, "mallory")
        pathlib.Path(node.data, "crash-suspects").write_bytes(b'\xff\0{"user":')
        for _ in range(2):
            lab.wait_served(mallory)
            lab.wait(lambda: not attempt(mallory, "POISON"), "the crash")
            restart_after_report(node)
            assert "Suspect: user mallory; if it recurs, run" in alarms(node)["crashed"]
        files = bug_report(node)
        assert re.search(
            r"\nrequest [0-9a-f]+-\d+ method tools/call\n", files[f"{node}/crashes.txt"]
        )
        assert not [name for name, text in files.items() if re.search("mallory|POISON", text)]

        node.kill9()
        lab.wait(lambda: re.match("429 .*quarantine.*did not run", attempt(mallory)), "refusal")
        resender = User(node, "mallory", mallory.key)
        resender.headers.update({"Idempotency-Key": "key", "Erlmcp-Attempt": "resend"})
        lab.wait(
            lambda: re.match("409 Outcome unknown.*quarantine", attempt(resender, "POISON")),
            "refusal",
        )
        assert lab.crashes == 3

        lab.lift(node, "mallory")
        lab.wait(
            lambda: not os.path.exists(node.data + "/crash-suspects"), "the history is deleted"
        )
        lab.wait_served(mallory)


def test_blocked_suspect():
    """blocking the suspect, as the alarm advises, prevents a second crash"""
    with Cluster(1) as lab:
        node = lab.start_serving()
        mallory = User(node, "mallory")
        lab.wait(lambda: not attempt(mallory, "POISON"), "the crash")
        restart_after_report(node)
        lab.wait_served(mallory)
        node.admin("user", "block", "mallory")
        lab.wait(lambda: attempt(mallory).startswith("403"), "the block")
        # The error is plain text, because the body is not even scanned for its ID.
        assert attempt(mallory, "POISON").startswith("403 this user has been blocked")


def test_shared_token():
    """holders of the shared token are named by their address, and never refused"""
    with Cluster(1) as lab:
        node = lab.start_serving()
        holder = User(node, "the token", TOKEN)
        for _ in range(2):
            lab.wait(lambda: not attempt(holder, "POISON"), "the crash")
            restart_after_report(node)
            assert "Suspect: address 127." in alarms(node)["crashed"]
            lab.wait_served(holder)


def test_no_suspect():
    """a user is not blamed for a later crash, for another thread's, or for an aborted hang"""
    with Cluster(1) as lab:
        node = lab.start_serving()
        carol = User(node, "carol")
        lab.wait_served(carol)
        os.makedirs(node.hold_points, exist_ok=True)
        os.symlink("null", os.path.join(node.hold_points, "http"))
        restart_after_report(node)
        assert "Suspect" not in alarms(node)["crashed"]

        for defect in ("OTHER-THREAD", "WATCHDOG"):
            lab.wait_served(carol)
            lab.wait(lambda defect=defect: not attempt(carol, defect), "the crash")
            restart_after_report(node)
            assert "Suspect" not in alarms(node)["crashed"]
        assert "such as a watchdog" in alarms(node)["crashed"]


def test_one_instance():
    """the output of one user's instance gets only that instance refused"""
    with Cluster(1, "user") as lab:
        node = lab.start_serving()
        mallory, carol = User(node, "mallory"), User(node, "carol")
        refusal = "this user's instance of the upstream is in quarantine"
        lab.wait(lambda: refusal in attempt(mallory, notify="NOSIOP"), "refusal")
        lab.wait_alarm(node, "quarantine", "the instance of upstream notes for user mallory")
        lab.wait_served(carol)
        lab.wait(lambda: "result" in mallory.request("tools/list"), "mallory can list tools")


def test_forwarded_call():
    """the owner blames and refuses the caller, although the entry node has never crashed"""
    with Cluster(3) as lab:
        entry = lab.nodes[0]
        entry.release = "erlmcp"
        # Its upstream finds no file there and fails, so it forwards all calls.
        entry.settings["LAB"] = os.path.join(lab.directory, "missing")
        mallory = User(lab.start_serving(), "mallory")
        lab.wait_served(mallory)
        mallory.ids = itertools.repeat(666)

        def is_refused():
            response = pool.submit(attempt, mallory)
            lab.wait(response.done, "the response")
            return "user's account is in quarantine" in response.result()

        with concurrent.futures.ThreadPoolExecutor() as pool:
            lab.wait(is_refused, "refusal")


def store_poisoned_catalog(node):
    """Run the node without its defects until it has stored the catalog. Return a user."""

    def is_stored():
        return subprocess.call(["grep", "-rqs", "POISON", node.data + "/raft"]) == 0

    defective, node.release = node.release, "erlmcp"
    node.lab.set_fault("poison")
    user = User(node.lab.start_serving(), "carol")
    wait_until(is_stored, 60, "the catalog is stored")
    node.lab.wait_served(user)
    node.kill9()
    node.release = defective
    return user


def test_stored_catalog():
    """a catalog that crashes the node is skipped, and replaced once the quarantine is lifted"""
    with Cluster(1) as lab:
        node = lab.nodes[0]
        carol = store_poisoned_catalog(node)
        lab.set_fault("crash")  # now only the stored catalog has the word
        lab.wait_alarm(node, "quarantine", "refuses upstream notes")
        lab.wait(lambda: "the upstream is in quarantine" in attempt(carol), "refusal")
        lab.wait(lambda: carol.send("GET", path="/readyz").status == 200, "the node is ready")
        crashes = lab.crashes
        lab.set_fault("")
        lab.lift(node, "notes")
        lab.wait_served(carol)
        assert lab.crashes == crashes


def test_upstreams_disabled():
    """a node without upstreams reads neither their output nor their catalogs, and applies changes"""
    with Cluster(1) as lab:
        node = lab.nodes[0]
        carol = store_poisoned_catalog(node)
        lab.settings["ERLMCP_UPSTREAMS_DISABLED"] = "true"
        node.start()
        lab.wait_alarm(node, "upstreams_disabled", "erlmcp-admin apply")
        lab.wait(lambda: "(upstreams_disabled)" in attempt(carol), "refusal")
        pathlib.Path(lab.file).write_text(json.dumps({"mcpServers": {"other": lab.entry}}), "utf-8")
        assert "not tested" in node.admin("apply", "--servers", lab.file).output
        assert lab.crashes == 0


def test_refusal_on_one_node():
    """a node that refuses an upstream becomes ready, although the upstream works on its peers"""
    with Cluster(3) as lab:
        node = lab.start_serving()
        carol = User(node, "carol")
        node.settings["ERLMCP_UPSTREAMS_DISABLED"] = "true"
        node.restart()
        lab.wait_alarm(node, "upstreams_disabled", "erlmcp-admin apply")
        lab.wait(lambda: "(upstreams_disabled)" in attempt(carol), "refusal")
        lab.wait(lambda: carol.send("GET", path="/readyz").status == 200, "the node is ready")
