"""The diagnostic commands explain, timeline and doctor, run against real nodes."""

import json
import os
import re

import tap

TURN_US = 50000  # src/cmd/admin/timeline/incident.h: INCIDENT_TURN_US
from lab import Lab, boottime, wait_until
from stalls import RELAXED_TIMEOUTS, premise, retry_on_stall

WIDTH = 80
# Keep machine stalls from looking like partitions, and the shutdown countdown from expiring.
LONG_TIMEOUTS = {**RELAXED_TIMEOUTS, "SHUTDOWN_DELAY": "300"}
ERROR_MAX_US = 10000  # clock error bound, below the safety margin of a lease


def admin(node, *arguments, code=0):
    """Run erlmcp-admin on the node, check the exit code and line width, and return the output."""
    done = node.run("erlmcp-admin", *arguments)
    assert done.returncode == code, (arguments, done.returncode, done.stdout, done.stderr)
    for line in done.stdout.splitlines():
        assert "--json" in arguments or len(line) <= WIDTH, f"too wide: {line}"
    return done.stdout


def admin_json(node, *arguments):
    """Run erlmcp-admin with --json and return the parsed output."""
    return json.loads(admin(node, *arguments, "--json"))


def wait_healthy_leader(lab):
    """Wait for a healthy cluster and return its leader and the leader's `explain` report."""
    def healthy_leader():
        leader = lab.leader()
        report = admin_json(leader, "explain")
        precise = all(clock["error_us"] < 100000 for clock in report["clock"]["others"])
        healthy = report["rule"]["word"] == "all_here" and report["role"] == "leader"
        return healthy and precise and report["lease_left_ms"] > 0 and (leader, report)
    return lab.wait_until(healthy_leader, 60, "the leader reaches all members")


def test_explain_a_fence():
    """`explain` on a fenced node reports its votes, lease, rule, runbook and remedy"""
    with Lab(3, **LONG_TIMEOUTS) as lab:
        lab.start()
        lab.wait_fully_connected(timeout=60)
        leader, report = wait_healthy_leader(lab)
        assert report["counted"] == 3 and len(report["clock"]["others"]) == 2, report
        for clock in report["clock"]["others"]:
            # All lab hosts share a clock, so the true offset is zero.
            assert abs(clock["offset_us"]) <= clock["error_us"] < 100000, clock
        assert report["disk"]["free_bytes"] > 0 and not report["disk"]["full"], report
        lab.isolate(leader)
        lab.wait_until(lambda: admin_json(leader, "explain")["rule"]["word"] == "minority", 60,
                       f"{leader} reports that it is in a minority")
        report = admin_json(leader, "explain")
        assert report["state"] == "fenced" and report["counted"] == 1 and report["needed"] == 2, report
        assert report["lease_left_ms"] < 0 and report["countdown_left_ms"] > 0, report
        assert report["decision"]["state"] == "fenced", report
        assert report["decision"]["from"] in ("degraded", "serving"), report
        assert True in [vote["in_sight"] for vote in report["decision"]["votes"]], report
        text = admin(leader, "explain")
        assert "RB-008, Step 1: Verify Partition Status" in text, text
        # Remote nodes are queried over Erlang distribution, which fails for an isolated node.
        other, third = lab.others(leader)
        lab.wait_serving(other, third, timeout=60)
        assert admin_json(other, "explain", third.name)["node"] == third.name
        assert admin_json(other, "explain", third.name.split("@")[1])["node"] == third.name
        admin(other, "explain", leader.name, code=2)
        lab.wait_until(lambda: "some_away" in other.eval("erlmcp_split_brain_detector:explain()."), 60,
                       f"{other} reports {leader} as unreachable")


def event_indexes(report, event, **fields):
    """Return the indexes of the matching events in a timeline."""
    return [i for i, e in enumerate(report["events"]) if e["event"] == event
            and all(e["record"].get(key) == value for key, value in fields.items())]


def check_causes(report):
    """Check that the timeline is in causal order."""
    events = report["events"]
    own = {}
    for i, e in enumerate(events):
        record = e["record"]
        if e["event"] == "leader" and record.get("peer") == e["node"]:
            own[record["peer"], record["term"]] = i
            votes = [j for j in event_indexes(report, "vote", peer=e["node"], term=record["term"])
                     if j < i and events[j]["node"] != e["node"]]
            assert votes, (f"nobody voted before {e}", report["nodes"], event_indexes(report, "vote"), i)
    for i, e in enumerate(events):
        record = e["record"]
        if e["event"] == "leader" and record.get("peer"):
            assert own.get((record["peer"], record["term"]), -1) <= i, e
        if e["event"] == "state" and record.get("leader"):
            assert own.get((record["leader"], record["leader_term"]), -1) <= i, e
        assert not e["contradicts_clocks"], e
    for name in {e["node"] for e in events}:
        boots = [e["record"]["boot_us"] for e in events if e["node"] == name]
        assert boots == sorted(boots), f"{name}'s events are out of their order"


def takeover(report, term):
    """Return the leadership change of this term."""
    return next(one for one in report["takeovers"] if one["term"] == term)


def wait_complete_timeline(node, *arguments):
    """Wait for a timeline that includes every node, with small clock errors."""
    def report():
        timeline = admin_json(node, "timeline", *arguments)
        precise = all(e["error_us"] < ERROR_MAX_US for e in timeline["events"])
        return precise and all(one["source"] == "live" for one in timeline["nodes"]) and timeline
    return wait_until(report, 60, f"all nodes answer {node}")


@retry_on_stall
def test_timeline_of_a_partition():
    """the timeline of a partition shows that the old leader was fenced before the new one was elected"""
    with Lab(3, **LONG_TIMEOUTS) as lab:
        lab.start()
        lab.wait_fully_connected(timeout=60)
        leader, _ = wait_healthy_leader(lab)
        cut_us = boottime() * 1e6
        lab.isolate(leader)
        lab.wait_until(lambda: leader.state() == "fenced", 60, f"{leader} is fenced")
        others = lab.others(leader)
        lab.wait_serving(*others, timeout=60)
        # During the partition, a node reports its own events and lists the unreachable peers.
        alone = admin_json(leader, "timeline")
        assert {e["node"] for e in alone["events"]} == {leader.name}, alone
        assert sorted(node["source"] for node in alone["nodes"]) == ["live", "silent", "silent"]
        lab.heal()
        lab.wait_fully_connected(timeout=60)
        report = wait_complete_timeline(others[0], "--since", "10m")
        check_causes(report)
        # The hosts share a clock, so the estimated times must match it. The exception is an effect recorded before
        # its cause, which another node recorded late in a busy loop iteration: it is moved to the time of the cause.
        for e in report["events"]:
            moved_us = e["at_us"] - e["record"]["boot_us"]
            if abs(moved_us) > e["error_us"] + 1000:
                assert 0 < moved_us <= e["error_us"] + TURN_US, e
                assert any(c["at_us"] == e["at_us"] and c["node"] != e["node"] for c in report["events"]), e
            assert e["error_us"] >= 0, e
        since = [e["record"]["boot_us"] >= cut_us for e in report["events"]]
        fence = [i for i in event_indexes(report, "state", to="fenced")
                 if since[i] and report["events"][i]["node"] == leader.name]
        taken = [i for i in event_indexes(report, "leader") if since[i] and
                 report["events"][i]["record"].get("peer") == report["events"][i]["node"] != leader.name]
        assert fence and taken and fence[0] < taken[0], (fence, taken)
        transition = takeover(report, report["events"][taken[0]]["record"]["term"])
        assert transition["before"] == leader.name and transition["fence_margin_us"] > transition["error_us"], transition
        assert re.search(r"which was fenced [0-9.]+ ms \(\+-[0-9.]+\) before",
                         admin(others[0], "timeline", "--all"))
        summary = " ".join(admin(others[0], "timeline").split())
        partitioned = re.search(rf"{leader.name} was partitioned; \S+ became leader [0-9.]+ m?s later;.* no data lost", summary)
        premise(partitioned or "was paused" not in summary, summary)
        assert partitioned, summary
        assert "LEADER" not in summary and f"[1] {lab.nodes[0].name}" in summary, summary

        # Events survive a restart, and the files of stopped nodes give the same timeline.
        others[1].restart()
        lab.wait_fully_connected(timeout=60)
        again = wait_complete_timeline(others[1])
        check_causes(again)
        assert takeover(again, transition["term"])["before"] == leader.name
        assert len(event_indexes(again, "start")) == 4, event_indexes(again, "start")
        for node in lab.nodes:
            node.stop(timeout=60)
        offline = admin_json(leader, "timeline", *[node.data for node in lab.nodes])
        check_causes(offline)
        assert len(offline["events"]) >= len(again["events"])
        same = takeover(offline, transition["term"])
        assert abs(same["fence_margin_us"] - transition["fence_margin_us"]) <= \
            same["error_us"] + transition["error_us"], (same, transition)
        one = admin_json(leader, "timeline", "--node", others[0].name, *[n.data for n in lab.nodes])
        assert {e["node"] for e in one["events"]} == {others[0].name}, one
        assert {one["name"]: one["source"] for one in admin_json(leader, "timeline")["nodes"]}[leader.name] == "file"
        last = admin(leader, "explain", code=2)
        assert "SIGTERM" in last and "before the node stopped" in last, last

        # Check the data of the HTML page. test_dashboard.py covers rendering.
        page = os.path.join(lab.directory, "timeline.html")
        admin(leader, "timeline", "--html", page, *[node.data for node in lab.nodes])
        with open(page, encoding="utf-8") as file:
            html = file.read()
        timeline = json.loads(re.search(r'id="data">(.*?)</script>', html, re.DOTALL).group(1))
        shown = [(e["at_us"], e["node"]) for e in timeline["events"] if e["event"] != "seen"]
        assert shown == [(e["at_us"], e["node"]) for e in offline["events"]]
        assert {e["record"]["to"] for e in timeline["events"] if e["event"] == "seen"} >= {"serving", "degraded"}
        assert "default-src 'none'" in html and "SELF-CONTAINED" not in html, "the page is not self-contained"


def test_timeline_arguments():
    """timeline rejects invalid times and node names, and suggests valid ones"""
    with Lab(1) as lab:
        node = lab.nodes[0]
        done = node.run("erlmcp-admin", "timeline", "--since", "yesterday")
        assert done.returncode == 64 and "yesterday" in done.stderr and "5m" in done.stderr, done.stderr
        done = node.run("erlmcp-admin", "timeline")
        assert done.returncode == 2 and "no node responded" in done.stderr, done.stderr
        lab.start()
        lab.wait_serving()
        done = node.run("erlmcp-admin", "timeline", "--node", "nobody")
        assert done.returncode == 64 and node.name in done.stderr, done.stderr
        assert admin_json(node, "timeline", "--since", "2100-01-01T00:00:00")["events"] == []
        assert "starts" in admin(node, "timeline", "--since", "1h", "--node", node.name)


def examine(node, **settings):
    """Run doctor and return its exit code, the levels for each check, and its output."""
    environment = {**node.environment(), **settings}
    words = [f"{key}={value}" for key, value in settings.items()]
    done = node.shell("env", *words, node.lab.program("erlmcp-admin"), "doctor", "--json",
                      timeout=60, **environment)
    report = json.loads(done.stdout)
    assert ["ok", "warning", "failure"][done.returncode] == report["verdict"], report
    for finding in report["findings"]:
        assert finding["level"] == "ok" or finding["remedy"], f"no remedy: {finding}"
    return done.returncode, {check: {f["level"] for f in report["findings"] if f["check"] == check}
                             for check in {f["check"] for f in report["findings"]}}, done.stdout


def doctor(target, code, settings=None, **wanted):
    """Retry doctor until it gives this exit code and these levels, since load causes transient findings."""
    last = []

    def found():
        last[:] = examine(target, **(settings or {}))
        return last[0] == code and all(last[1].get(check) == set(levels.split())
                                       for check, levels in wanted.items())
    try:
        wait_until(found, 60)
    except AssertionError:
        bad = [f["text"] for f in json.loads(last[2])["findings"] if f["level"] != "ok"]
        raise AssertionError(f"not {code}, {wanted} but {last[0]}: {bad}") from None
    return last[1], last[2]


def test_doctor():
    """doctor passes a healthy cluster and reports each fault with a remedy, even if the node is down"""
    with Lab(3, ERLANG_COOKIE="ABCDEFGHIJKLMNOPQRST", **LONG_TIMEOUTS) as lab:
        first, second, third = lab.nodes
        doctor(first, 2, node="warning", ports="ok", peers="failure", quorum="failure")
        lab.start()
        lab.wait_fully_connected(timeout=60)
        levels, _ = doctor(first, 0)
        assert all(level == {"ok"} for level in levels.values()), levels
        assert len(levels) == 13, levels
        wait_until(lambda: first.run("erlmcp-admin", "doctor").returncode == 0, 60, "without --json")
        # With a wrong cookie, only the local node responds, over the control socket.
        _, report = doctor(first, 2, {"ERLANG_COOKIE": "TSRQPONMLKJIHGFEDCBA"}, peers="failure")
        assert "compare the cookies" in report, report
        doctor(first, 2, {"ERLANG_COOKIE": "short"}, cookie="warning")
        # Loss of full-size packets must not be diagnosed as a wrong cookie.
        lab.fabric.drop_large(second.host, first.host)
        wait_until(lambda: "large packets from it are dropped" in examine(first)[2], 60, "doctor reports loss on the return path")
        lab.fabric.drop_large(first.host, second.host)
        wait_until(lambda: f"{second.name} responds to pings, but large packets are dropped: packets of 1400 bytes reach it, "
                           "those of 1500 do not" in examine(first)[2], 60, "doctor reports the packet size")
        assert "`ip link set dev eth0 mtu 1400`" in examine(first)[2]
        lab.fabric.accept()
        lab.wait_fully_connected(timeout=60)
        # A dead member causes a failure for that member and a quorum warning.
        second.kill9()
        lab.wait_until(lambda: first.state() == "degraded", 60, f"{first} reports {second} as unreachable")
        doctor(first, 2, peers="ok failure", quorum="warning")
        # A node in a minority partition.
        lab.isolate(third)
        lab.wait_until(lambda: third.state() == "fenced" and third.status().get("reachable") == 1, 60,
                       f"{third} is fenced and alone")
        doctor(third, 2, node="failure", quorum="failure")
        lab.heal()
        # An unresolvable host name, and a data directory that is a regular file.
        levels, report = doctor(third, 2, {"ERLMCP_SEED_NODES": "erlmcp@no-such-host.invalid"})
        assert "failure" in levels["names"], report
        levels, report = doctor(third, 2, {"ERLMCP_DATA_DIR": third.log.path})
        assert "failure" in levels["permissions"], report


def test_functions_of_the_cluster():
    """the cluster's Erlang functions report a partition, and help() documents them"""
    with Lab(3, **LONG_TIMEOUTS) as lab:
        lab.start()
        lab.wait_fully_connected(timeout=60)
        leader, _ = wait_healthy_leader(lab)
        other, third = lab.others(leader)
        names = sorted(node.name for node in lab.nodes)
        assert other.eval("erlmcp_cluster_coordinator:get_leader().") == f"{{ok,'{leader.name}'}}"
        assert leader.eval("erlmcp_cluster_coordinator:is_leader().") == "true"
        assert other.eval("erlmcp_cluster_coordinator:get_state().") == "{ok,serving}"
        assert other.eval("erlmcp_cluster_coordinator:has_quorum().") == "true"
        assert other.eval("erlmcp_split_brain_detector:is_split().") == "false"
        assert other.eval("erlmcp_split_brain_detector:get_side().") == "{ok,majority}"
        assert other.eval(f"erlmcp_cluster_membership:is_member('{third.name}').") == "true"
        assert other.eval("erlmcp_cluster_membership:is_member('erlmcp@nobody').") == "false"
        voters = other.eval("erlmcp_cluster_membership:get_voters().")
        assert sorted(re.findall(r"'([^']+)'", voters)) == names, voters
        assert other.eval("erlmcp_cluster_membership:get_standbys().") == "{ok,[]}"
        assert "reachable => 3" in other.eval("erlmcp_cluster_membership:get_status().")
        lab.wait_until(lambda: other.eval("erlmcp_cluster_sync:is_in_sync().") == "true", 60,
                       "all members are in sync")
        assert "digest =>" in other.eval("erlmcp_session_ha:get_digest().")
        done = other.eval("{ok, Id} = erlmcp_session:create(#{}), "
                          "{ok, _} = erlmcp_session:get(Id), "
                          "ok = erlmcp_session:touch(Id), "
                          "{erlmcp_session:count(), "
                          "length(erlmcp_session:list()), "
                          "erlmcp_session:delete(Id)}.")
        assert done == "{1,1,ok}", done
        text = other.eval("help(erlmcp_cluster_sync).")
        assert "erlmcp_cluster_sync:trigger_full_sync(Node)" in text and text.endswith("ok"), text
        assert "Runbook: RB-010" in other.eval("help(erlmcp_cluster_sync, get_sync_status).")
        assert "erlmcp_session_ha" in other.eval("help().")
        assert "no such module or function" in other.eval("help(nobody).")
        lab.isolate(third)
        lab.wait_until(lambda: other.eval("erlmcp_split_brain_detector:is_split().") == "true", 60,
                       f"{other} sees the split")
        def is_partitioned():
            parts = other.eval("erlmcp_split_brain_detector:get_partitions().")
            return parts.count("[") == 3 and f"['{third.name}']" in parts
        lab.wait_until(is_partitioned, 60, f"{third} is in its own partition")
        lab.wait_until(lambda: third.eval("erlmcp_split_brain_detector:get_side().") ==
                       "{ok,minority}", 60, f"{third} reports that it is in a minority")
        assert "is_in_sync" in other.run("erlmcp", "functions", "erlmcp_cluster_sync").stdout


if __name__ == "__main__":
    tap.main(globals())
