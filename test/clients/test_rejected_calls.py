"""Behind HAProxy, no rejection makes Claude Code, Codex or the TypeScript SDK repeat a call that ran.

Run with -s to see what each model receives.
"""

import pytest

from agents import Codex
from lab import WAIT_TIMEOUT_S, wait_until
from outcomes import check
from rejection_deployment import Sdk, SdkWithoutPriming, Site, Write

HANG_S = 180  # if they cannot resume a call, the SDK ends it after 60 s and Claude Code after 120 s
CHANGES = [Site.expire_tokens, Site.delete_sessions, Site.withdraw_rule, Site.block_users]

pytestmark = pytest.mark.needs("third-party program")


@pytest.fixture(scope="module")
def deployment():
    with Site().running() as running:
        yield running


@pytest.fixture
def site(deployment):
    deployment.restore()
    return deployment


def finish(calls):
    """Let the calls end, and check that what each model receives is true. Returns the calls."""
    for call in calls:
        call.release()
    try:
        wait_until(lambda: all(call.result() for call in calls), HANG_S, "every model has a result")
    finally:
        print("", *calls, sep="\n")
    for call in calls:
        check(call.reply(), call.runs())
    return calls


def expect_success(calls):
    assert [call for call in finish(calls) if not call.reply().ok] == []


def expect_unknown(calls):
    assert [call for call in finish(calls) if "Outcome unknown" not in call.result()] == []


@pytest.fixture
def working(site):
    """The site, with agents whose instances are on the owner."""
    site.send_requests_to([site.owner])
    site.start_agents()
    expect_success(site.start_writes())
    return site


def hold_writes(site):
    """Return calls through the entry node that have taken effect. Later requests go to the owner."""
    site.send_requests_to([site.entry])
    calls = site.start_writes(gate=True)
    wait_until(lambda: all(call.runs() for call in calls), WAIT_TIMEOUT_S, "the calls take effect")
    site.send_requests_to([site.owner])
    return calls


def fail_over(site, change, resent):
    """Make a change during calls, kill their entry node, and return the calls once they have reached the owner.

    With `resent`, even the first event is lost, so no client can resume.
    """
    if not resent:
        calls = hold_writes(site)
    with site.losing_responses():
        if resent:
            calls = hold_writes(site)
        change(site)
        before = site.requests_by_node()
        site.entry.kill9()
    wait_until(
        lambda: (site.requests_by_node() - before).total()
        >= sum(not call.result() for call in calls),
        WAIT_TIMEOUT_S,
        "the calls are resent or resumed",
    )
    return calls


@pytest.mark.parametrize("resent", [True, False], ids=["resent", "resumable"])
def test_limit(working, resent):
    """a call that fills its user's limit gets its result after its entry node is killed"""
    expect_success(fail_over(working, lambda _: None, resent))


@pytest.mark.parametrize("change", CHANGES)
def test_rejected_resend(working, change):
    """the model learns that the outcome of a rejected resend is unknown; its next call renews the token or session"""
    expect_unknown(fail_over(working, change, resent=True))
    if change is Site.expire_tokens:
        expect_success(working.start_writes())
    if change is Site.delete_sessions:  # the SDK leaves a new session to its application
        expect_success(
            [
                Write(working, agent)
                for agent in working.agents.values()
                if not isinstance(agent, Sdk)
            ]
        )


@pytest.mark.parametrize("change", CHANGES)
def test_resumable(working, change):
    """so does the model of a client that resumes, unless a new token lets the call continue"""
    calls = fail_over(working, change, resent=False)
    if change is Site.expire_tokens:
        finish(calls)
    else:
        expect_unknown(calls)


@pytest.mark.parametrize("change", [Site.delete_sessions, Site.block_users])
def test_access_ends_during_call(working, change):
    """without any failure, a call that loses its session or user ends with an unknown outcome"""
    calls = hold_writes(working)
    change(working)
    expect_unknown(calls)


def test_all_nodes_marked_down(working):
    """HAProxy's own error does not deny a call"""
    calls = hold_writes(working)
    working.send_requests_to(working.nodes)
    with working.dropping(""):
        working.wait_marked_down(*working.nodes)
        expect_unknown(
            [call for call in calls if isinstance(call.agent, (Codex, SdkWithoutPriming))]
        )
    finish(calls)


@pytest.mark.parametrize("fault", ["none", "dead", "fenced"])
def test_sign_in_and_refresh(site, fault):
    """clients log in, and refresh their tokens when a mutating call gets 401"""
    if fault == "dead":
        site.entry.kill9()
    if fault == "fenced":
        site.isolate(site.entry)
        site.wait_states([site.entry], ["fenced"])
    if fault != "none":
        site.leader_without(site.entry)
        site.wait_marked_down(site.entry)
    site.start_agents()
    expect_success(site.start_writes())
    mark = site.proxy_log.mark()
    site.expire_tokens()
    expect_success(site.start_writes())
    assert len(site.proxy_log.grep("POST /oauth/token 200", mark)) >= len(site.agents)
