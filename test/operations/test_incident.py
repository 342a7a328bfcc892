"""The diagnostic commands explain, timeline and doctor, run against real nodes."""

import json
import re
import time

import pytest

from diagnostics import LONG_COUNTDOWN, WIDTH, examine
from lab import Lab, boottime, wait_until

PAUSE_S = 0.5
ERROR_MAX_US = 10000  # clock error bound, below the safety margin of a lease


def screen(node, *arguments, code=0):
    """Run erlmcp-admin on the node, check the exit code and line width, and return the output."""
    done = node.admin(*arguments, code=code)
    for line in done.stdout.splitlines():
        assert "--json" in arguments or len(line) <= WIDTH, f"too wide: {line}"
    return done.stdout


def admin_json(node, *arguments):
    """Run erlmcp-admin with --json and return the parsed output."""
    return json.loads(screen(node, *arguments, "--json"))


def read_timeline(node, *arguments):
    """Return the parsed timeline. The command must fail exactly if a node did not respond."""
    done = node.admin("timeline", *arguments, "--json", code=None)
    timeline = json.loads(done.stdout)
    assert done.returncode == int(any(one["source"] == "silent" for one in timeline["nodes"]))
    return timeline


def wait_healthy_leader(lab):
    """Wait for a healthy cluster and return its leader and the leader's `explain` report."""

    def healthy_leader():
        leader = lab.leader()
        report = admin_json(leader, "explain")
        precise = all(clock["error_us"] < 100000 for clock in report["clock"]["others"])
        healthy = report["rule"]["word"] == "all_here" and report["role"] == "leader"
        return healthy and precise and report["lease_left_ms"] > 0 and (leader, report)

    return lab.wait_until(healthy_leader, 60, "the leader reaches all members")


@pytest.fixture
def lab():
    with Lab(3, **LONG_COUNTDOWN) as lab:
        yield lab


def test_explain_a_fence(lab):
    """`explain` on a fenced node reports its votes, lease, rule, runbook and remedy"""
    lab.start()
    leader, report = wait_healthy_leader(lab)
    assert report["counted"] == 3 and len(report["clock"]["others"]) == 2, report
    for clock in report["clock"]["others"]:
        # All lab hosts share a clock, so the true offset is zero.
        assert abs(clock["offset_us"]) <= clock["error_us"] < 100000, clock
    assert report["disk"]["free_bytes"] > 0 and not report["disk"]["full"], report
    lab.isolate(leader)
    lab.wait_until(
        lambda: admin_json(leader, "explain")["rule"]["word"] == "minority",
        60,
        f"{leader} reports that it is in a minority",
    )
    # The lease ends lease_guard_ms before the last promise, which counts until then.
    lab.wait_until(lambda: admin_json(leader, "explain")["counted"] == 1, 60, "all promises expire")
    report = admin_json(leader, "explain")
    assert report["state"] == "fenced" and report["counted"] == 1 and report["needed"] == 2, report
    assert report["lease_left_ms"] < 0 and report["countdown_left_ms"] > 0, report
    assert report["decision"]["state"] == "fenced", report
    assert report["decision"]["from"] in ("degraded", "serving"), report
    assert True in [vote["in_sight"] for vote in report["decision"]["votes"]], report
    text = screen(leader, "explain")
    assert "RB-008, Step 1: Verify Partition Status" in text, text
    # Remote nodes are queried over Erlang distribution, which fails for an isolated node.
    other, third = lab.others(leader)
    lab.wait_serving(other, third, timeout=60)
    assert admin_json(other, "explain", third.name)["node"] == third.name
    assert admin_json(other, "explain", third.name.split("@")[1])["node"] == third.name
    screen(other, "explain", leader.name, code=2)
    lab.wait_until(
        lambda: "some_away" in other.eval("erlmcp_split_brain_detector:explain()."),
        60,
        f"{other} reports {leader} as unreachable",
    )


def event_indexes(report, event, **fields):
    """Return the indexes of the matching events in a timeline."""
    return [
        i
        for i, e in enumerate(report["events"])
        if e["event"] == event
        and all(e["record"].get(key) == value for key, value in fields.items())
    ]


def check_order(report):
    """Check that the events are sorted by time, and that each node's events keep their order."""
    times = [e["at_us"] for e in report["events"]]
    assert times == sorted(times), times
    for node in report["nodes"]:
        boots = [e["record"]["boot_us"] for e in report["events"] if e["node"] == node["name"]]
        assert boots == sorted(boots), f"the events of {node} are out of order"


def node_entry(report, node):
    return next(entry for entry in report["nodes"] if entry["name"] == node.name)


def wait_complete_timeline(node, *arguments):
    """Wait for a timeline that includes every node, with small clock errors."""

    def report():
        timeline = read_timeline(node, *arguments)
        precise = all(e["error_us"] < ERROR_MAX_US for e in timeline["events"])
        return precise and all(one["source"] == "live" for one in timeline["nodes"]) and timeline

    return wait_until(report, 60, f"all nodes answer {node}")


@pytest.mark.retry_on_stall
def test_timeline_of_a_partition(lab):
    """the timeline of a partition shows the fence, the election and the downtime, and does not blame a brief pause"""
    lab.start()
    leader, _ = wait_healthy_leader(lab)
    cut_us = boottime() * 1e6
    lab.isolate(leader)
    lab.wait_until(lambda: leader.state() == "fenced", 60, f"{leader} is fenced")
    others = lab.others(leader)
    lab.wait_serving(*others, timeout=60)
    # During the partition, a node reports its own events and lists the unreachable peers.
    alone = read_timeline(leader)
    assert {e["node"] for e in alone["events"]} == {leader.name}, alone
    assert sorted(node["source"] for node in alone["nodes"]) == ["live", "silent", "silent"]
    assert (
        node_entry(alone, leader)["downtime_ongoing"]
        and node_entry(alone, others[0])["downtime_us"] is None
    ), alone

    def pause_is_recorded():
        leader.pause()
        time.sleep(PAUSE_S)
        leader.cont()
        return any(
            e["event"] == "paused" and e["record"]["boot_us"] > cut_us
            for e in read_timeline(leader)["events"]
        )

    wait_until(pause_is_recorded, 60, f"{leader} records a pause")
    healed_us = boottime() * 1e6
    lab.heal()
    lab.wait_fully_connected(timeout=60)
    report = wait_complete_timeline(others[0], "--since", "10m")
    check_order(report)
    # The hosts share a clock, so the estimated times must match it.
    for e in report["events"]:
        assert e["error_us"] >= 0 and abs(e["at_us"] - e["record"]["boot_us"]) <= ERROR_MAX_US, e
    since = [e["record"]["boot_us"] >= cut_us for e in report["events"]]
    fence = [
        i
        for i in event_indexes(report, "state", to="fenced")
        if since[i] and report["events"][i]["node"] == leader.name
    ]
    taken = [
        i
        for i in event_indexes(report, "leader")
        if since[i]
        and report["events"][i]["record"].get("peer") == report["events"][i]["node"] != leader.name
    ]
    assert fence and taken and fence[0] < taken[0], (fence, taken)
    downtime = node_entry(report, leader)
    assert (
        downtime["downtime_us"] >= healed_us - report["events"][fence[0]]["record"]["boot_us"]
    ), downtime
    assert not downtime["downtime_ongoing"], downtime
    events, _, totals = screen(others[0], "timeline").partition("\nDowntime\n")
    assert (
        f"CANNOT REACH {leader.name}" in " ".join(events.split()) and "was paused for" in events
    ), events
    assert re.search(rf"{leader.name} +[0-9.]+ m?s\n", totals) and "pause" not in totals, totals

    # Events survive a restart, and the files of stopped nodes give the same timeline.
    others[1].restart()
    lab.wait_fully_connected(timeout=60)
    again = wait_complete_timeline(others[1])
    check_order(again)
    assert event_indexes(again, "state", to="fenced"), again
    assert len(event_indexes(again, "start")) == 4, event_indexes(again, "start")
    for node in lab.nodes:
        node.stop(timeout=60)
    offline = read_timeline(leader, *[node.data for node in lab.nodes])
    check_order(offline)
    assert len(offline["events"]) >= len(again["events"])
    assert (
        node_entry(offline, leader)["downtime_us"]
        >= healed_us - report["events"][fence[0]]["record"]["boot_us"]
    )
    one = read_timeline(leader, "--node", others[0].name, *[n.data for n in lab.nodes])
    assert {e["node"] for e in one["events"]} == {others[0].name}, one
    assert {one["name"]: one["source"] for one in read_timeline(leader)["nodes"]}[
        leader.name
    ] == "file"
    last = screen(leader, "explain", code=2)
    assert "SIGTERM" in last and "before the node stopped" in last, last


def test_timeline_arguments():
    """timeline rejects invalid times and node names, and suggests valid ones"""
    with Lab(1) as lab:
        node = lab.nodes[0]
        done = node.run("erlmcp-admin", "timeline", "--since", "yesterday")
        assert (
            done.returncode == 64 and "yesterday" in done.stderr and "5m" in done.stderr
        ), done.stderr
        done = node.run("erlmcp-admin", "timeline")
        assert done.returncode == 2 and "no node responded" in done.stderr, done.stderr
        lab.start()
        done = node.run("erlmcp-admin", "timeline", "--node", "nobody")
        assert done.returncode == 64 and node.name in done.stderr, done.stderr
        assert read_timeline(node, "--since", "2100-01-01T00:00:00")["events"] == []
        assert "starts" in screen(node, "timeline", "--since", "1h", "--node", node.name)


def doctor(target, code, settings=None, **wanted):
    """Retry doctor until it gives this exit code and these levels, since load causes transient findings."""
    last = []

    def found():
        last[:] = examine(target, **(settings or {}))
        return last[0] == code and all(
            last[1].get(check) == set(levels.split()) for check, levels in wanted.items()
        )

    try:
        wait_until(found, 60)
    except AssertionError:
        bad = [f["text"] for f in json.loads(last[2])["findings"] if f["level"] != "ok"]
        raise AssertionError(f"not {code}, {wanted} but {last[0]}: {bad}") from None
    return last[1], last[2]


def test_doctor():
    """doctor passes a healthy cluster and reports each fault with a remedy, even if the node is down"""
    with Lab(3, ERLANG_COOKIE="ABCDEFGHIJKLMNOPQRST", **LONG_COUNTDOWN) as lab:
        first, second, third = lab.nodes
        doctor(first, 2, node="warning", ports="ok", peers="failure", quorum="failure")
        lab.start()
        levels, _ = doctor(first, 0)
        assert all(level == {"ok"} for level in levels.values()), levels
        assert len(levels) == 14, levels
        wait_until(
            lambda: first.run("erlmcp-admin", "doctor").returncode == 0, 60, "without --json"
        )
        # A terminal that lacks the node's settings is no fault of the cluster.
        unset = dict.fromkeys(["ERLANG_COOKIE", "ERLMCP_SEED_NODES", "ERLMCP_QUORUM_SIZE"], "")
        _, report = doctor(first, 1, unset, peers="warning", quorum="ok")
        assert "cookie differs from the node's" in report, report
        assert "single-node" not in report, report
        # Without a local node to compare it with, a wrong cookie fails at the peers.
        no_node = {"ERLMCP_DATA_DIR": first.data + ".unused"}
        _, report = doctor(
            first, 2, {**no_node, "ERLANG_COOKIE": "TSRQPONMLKJIHGFEDCBA"}, peers="failure"
        )
        assert "compare the cookies" in report, report
        doctor(first, 2, {**no_node, "ERLANG_COOKIE": "short"}, cookie="warning")
        # Loss of full-size packets must not be diagnosed as a wrong cookie.
        lab.fabric.drop_large(second.host, first.host)
        wait_until(
            lambda: "large packets from it are dropped" in examine(first)[2],
            60,
            "doctor reports loss on the return path",
        )
        lab.fabric.drop_large(first.host, second.host)
        wait_until(
            lambda: f"{second.name} responds to pings, but large packets are dropped: packets of 1400 bytes reach it, "
            "those of 1500 do not" in examine(first)[2],
            60,
            "doctor reports the packet size",
        )
        assert "`ip link set dev eth0 mtu 1400`" in examine(first)[2]
        lab.fabric.accept()
        lab.wait_fully_connected(timeout=60)
        # A dead member causes a failure for that member and a quorum warning.
        second.kill9()
        lab.wait_until(
            lambda: first.state() == "degraded", 60, f"{first} reports {second} as unreachable"
        )
        doctor(first, 2, peers="ok failure", quorum="warning")
        # A node in a minority partition.
        lab.isolate(third)
        lab.wait_until(
            lambda: third.state() == "fenced" and third.status().get("reachable") == 1,
            60,
            f"{third} is fenced and alone",
        )
        doctor(third, 2, node="failure", quorum="failure")
        lab.heal()
        # An unresolvable host name, and a data directory that is a regular file.
        levels, report = doctor(third, 2, {"ERLMCP_SEED_NODES": "erlmcp@no-such-host.invalid"})
        assert "failure" in levels["names"], report
        levels, report = doctor(third, 2, {"ERLMCP_DATA_DIR": third.log.path})
        assert "failure" in levels["permissions"], report


def test_functions_of_the_cluster(lab):
    """a follower runs the session functions, and help() documents the cluster's"""
    lab.start()
    leader, _ = wait_healthy_leader(lab)
    other = lab.others(leader)[0]
    done = other.eval(
        "{ok, Id} = erlmcp_session:create(#{}), "
        "{ok, _} = erlmcp_session:get(Id), "
        "ok = erlmcp_session:touch(Id), "
        "{erlmcp_session:count(), "
        "length(erlmcp_session:list()), "
        "erlmcp_session:delete(Id)}."
    )
    assert done == "{1,1,ok}", done
    text = other.eval("help(erlmcp_cluster_sync).")
    assert "erlmcp_cluster_sync:trigger_full_sync(Node)" in text and text.endswith("ok"), text
    assert "Runbook: RB-010" in other.eval("help(erlmcp_cluster_sync, get_sync_status).")
    assert "erlmcp_session_ha" in other.eval("help().")
    assert "no such module or function" in other.eval("help(nobody).")
    assert "get_sync_status" in other.run("erlmcp", "functions", "erlmcp_cluster_sync").stdout
