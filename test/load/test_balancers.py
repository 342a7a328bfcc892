"""Node failures behind the load balancers of deploy/balancers: a short run of kills.py with official clients."""

import json
import os
import re
from concurrent.futures import ThreadPoolExecutor

import pytest

import outcomes
import rolling
from balancers import balanced
from curl import WRITE, curl_status_and_body, sessionless_options
from kills import run
from mcp import Tools
from outcomes import Reply
from stalls import premise

pytestmark = pytest.mark.default_timeouts

KILLS = 4
CLIENTS = 8  # half of them with sessions, half without
UNAVAILABLE = ("502", "503")  # no node had a quorum
# Client errors for those statuses.
NOT_SERVED = re.compile(r"\b50[23]\b|fenced|Not connected")


def check_failover(balancer):
    counts = run(os.environ["LAB_BUILD"], balancer, KILLS, CLIENTS)
    assert counts["slow"] > CLIENTS and counts["write"] > 0, counts
    assert all(NOT_SERVED.search(error) for error in counts["errors"]), counts
    premise(not counts["errors"] and not counts["failed"], counts)


@pytest.mark.timing
@pytest.mark.retry_on_stall
def test_haproxy():
    """node failures behind HAProxy cause no client errors and no duplicate execution"""
    check_failover("haproxy")


@pytest.mark.timing
@pytest.mark.retry_on_stall
def test_nginx():
    """node failures behind nginx cause no client errors and no duplicate execution"""
    check_failover("nginx")


@pytest.mark.timing
def test_rolling_restart_behind_haproxy():
    """a rolling restart behind HAProxy causes no error, unknown outcome or duplicate execution"""
    calls, problems = rolling.run(restarts=1, seconds=1, clients=4)
    assert calls >= 4 and not problems, problems


def call_without_session(url, tool, **arguments):
    request = json.loads(WRITE)
    request["params"].update(name=tool, arguments=arguments)
    return curl_status_and_body(*sessionless_options(request), "-d", json.dumps(request), url)


@pytest.mark.retry_on_stall
def test_leader_dies_while_a_restarted_voter_abstains():
    """a call waits for an election that is delayed because a voter has just restarted"""
    with Tools() as lab, balanced(lab, "nginx") as url:
        leader = lab.leader()
        lab.others(leader)[0].restart()
        lab.wait_fully_connected()
        leader.kill9()
        status, body = call_without_session(url, "write", line="once", steps=0)
        outcomes.check(Reply.from_http(int(status), body), len(lab.written()))
        premise(status not in UNAVAILABLE, (status, body))
        assert status == "200" and lab.written() == ["once"], (status, body)


@pytest.mark.retry_on_stall
def test_call_outlasts_a_rolling_restart():
    """nginx returns to a restarted node when a read-only call has lost all three in turn"""
    with Tools() as lab, balanced(lab, "nginx") as url, ThreadPoolExecutor() as pool:
        call = pool.submit(call_without_session, url, "slow", steps=12)
        for _ in lab.nodes:
            lab.worker().restart()
            lab.wait_fully_connected()
        status, body = call.result()
        premise(status not in UNAVAILABLE, (status, body))
        assert status == "200" and "done" in body, (status, body)
