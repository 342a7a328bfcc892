"""Reports over the records that each node keeps say when some are missing."""

import datetime
import glob
import json
import os
import re

import team
from audit import Audited
from lab import WAIT_TIMEOUT_S, server_path, wait_until
from sign_in_cluster import SignInCluster

NO_FAILURES = "None of your recent requests failed"


class Site(Audited, SignInCluster):
    def __init__(self, n_nodes):
        server = {"command": "python3", "args": [server_path("fragile_server.py")]}
        super().__init__(n_nodes, provider=False, wiki={**server, "state": "shared"})

    def report(self, command, *options):
        """Return the JSON output of a command on the first node, once all members respond in time."""

        def attempt():
            done = self.nodes[0].admin(command, "--json", *options, code=None)
            return "did not respond" not in done.stderr and done.stdout and done

        done = wait_until(attempt, WAIT_TIMEOUT_S, f"all members respond to {command}")
        return {**json.loads(done.stdout), "code": done.returncode, "stderr": done.stderr}

    def usage(self, *options):
        report = self.report("usage", *options)
        assert report["code"] == (0 if report["complete"] else 1), report
        return report["complete"], sum(row["calls"] for row in report["rows"])

    def wait_known(self):
        """Wait until the cluster has stored that each node keeps records."""

        def is_known(node):
            tables = {limit["name"]: limit["in_use"] for limit in node.wait_status()["limits"]}
            return tables.get("table_record_keepers_rows") == len(self.nodes)

        wait_until(lambda: all(map(is_known, self.nodes)), WAIT_TIMEOUT_S, "all nodes are known")
        return self

    def replace_disk(self, node):
        node.stop()
        node.wipe()
        for path in glob.glob(node.settings["ERLMCP_AUDIT_LOG"] + "*"):
            os.unlink(path)


def now():
    time = datetime.datetime.now(datetime.timezone.utc) + datetime.timedelta(milliseconds=1)
    return time.isoformat(timespec="milliseconds").replace("+00:00", "Z")


def fail(node, key):
    """Return the request ID of a call that fails."""
    response = team.User(node, "alice", key).post(
        "tools/call", name="wiki_quote", arguments={"text": "no"}
    )
    response.read()
    return response.getheader("X-Request-Id")


def await_account(lab, browser, condition, what):
    def matches():
        page = browser.open("/account", node=lab.nodes[0])
        return page.status == 200 and condition(page.text) and page.text

    return wait_until(matches, WAIT_TIMEOUT_S, what)


def check_all_is_known(lab):
    assert lab.usage() == (True, 3)
    assert lab.report("calls")["missing"] == []
    assert "missing" not in lab.report("timeline")["stderr"]


def check_loss_is_reported(lab, why):
    wait_until(lambda: why in str(lab.report("usage")["nodes"]), WAIT_TIMEOUT_S, why)
    assert lab.usage() == (False, 2)
    calls = lab.report("calls")
    assert f"some calls may be missing: {why}" in calls["stderr"]
    assert [text for text in calls["missing"] if text.startswith(why)]
    assert f"some events may be missing: {why}" in lab.report("timeline")["stderr"]


def test_restart_replaced_disk_and_removal():
    """a restart loses nothing, and each report says what a new disk or a removed member has taken"""
    with Site(3).enable_audit().serve("wiki").wait_known() as lab:
        first, _, third = lab.nodes
        key = team.create_key(first, "alice")
        alice, bob = lab.sign_in("alice", key), lab.sign_in("bob")
        ids = [fail(node, key) for node in lab.nodes]
        for request_id, node in zip(ids, lab.nodes):
            assert lab.wait_record(request_id=request_id)["node"] == node.name
        check_all_is_known(lab)

        third.kill9()
        text = await_account(lab, bob, lambda text: "did not reply" in text, "a warning")
        assert NO_FAILURES not in text
        third.start()
        lab.wait_serving()
        await_account(lab, alice, lambda text: ids[2] in text, "the earlier failure is shown")
        await_account(lab, bob, lambda text: NO_FAILURES in text, "nothing is missing")
        assert ids[2] in third.eval_with_retries(
            'erlmcp_calls:recent(<<"{\\"failures\\":true}">>).'
        )
        check_all_is_known(lab)

        lab.replace_disk(third)
        third.start()
        lab.wait_serving()
        check_loss_is_reported(lab, f"{third.name} has its records only since")
        text = await_account(lab, bob, lambda text: "Not all records" in text, "a warning")
        assert NO_FAILURES not in text
        (node,) = [node for node in lab.report("usage")["nodes"] if node["incomplete"]]
        since = datetime.datetime.fromisoformat(node["incomplete"].split()[-1].rstrip("Z"))
        shown = re.search(r"from before (?:<time>)?([-\d]+ [:\d]+)", text)[1]
        assert 0 <= (datetime.datetime.fromisoformat(shown) - since).total_seconds() < 1
        later = now()
        assert lab.usage("--since", later) == (True, 0)
        assert lab.report("calls", "--since", later)["missing"] == []
        lab.wait_record(request_id=fail(first, key))
        assert lab.report("calls", "--limit", "1")["missing"] == []

        third.stop()
        first.admin("cluster", "leave", third.name)
        why = f"{third.name} left the cluster with its records"
        wait_until(lambda: why in str(lab.report("usage")["nodes"]), WAIT_TIMEOUT_S, why)
        assert lab.usage("--since", later) == (False, 1)
        assert lab.report("calls")["stderr"].count(why) == 1
        assert why in lab.report("timeline")["stderr"]


def test_restore():
    """a cluster that is restored on a new disk knows that it had earlier records"""
    with Site(1).enable_audit().serve("wiki").wait_known() as lab:
        node, backup = lab.nodes[0], os.path.join(lab.directory, "backup")
        lab.wait_record(request_id=fail(node, team.create_key(node, "alice")))
        node.admin("backup", backup)
        assert lab.usage() == (True, 1)
        lab.replace_disk(node)
        node.admin("restore", backup)
        node.start()
        lab.wait_serving()
        assert lab.usage() == (False, 0)
        assert "has its records only since" in lab.report("timeline")["stderr"]


def test_restart_without_an_audit_log():
    """records that were only in memory are reported as missing"""
    with Site(1).serve("wiki") as lab:
        node = lab.nodes[0]
        key = team.create_key(node, "alice")
        alice = lab.sign_in("alice", key)
        assert NO_FAILURES in alice.open("/account").text
        fail(node, key)
        wait_until(lambda: lab.usage() == (True, 1), WAIT_TIMEOUT_S, "the call is counted")
        node.restart()
        lab.wait_serving()
        assert lab.usage() == (False, 0)
        text = await_account(lab, alice, lambda text: "Not all records" in text, "a warning")
        assert NO_FAILURES not in text
        assert "missing" not in lab.report("timeline")["stderr"]
