"""Checks when the floating address of doc/guides/load-balancers.md moves, and when it stays.

The cases share one deployment. deploy/test_keepalived.py runs the same configuration under systemd.
"""

import contextlib
import time

import pytest

from floating_hosts import FloatingHosts
from init_hosts import REQUEST_ERRORS
from lab import WAIT_TIMEOUT_S, wait_until
from stalls import premise

pytestmark = [pytest.mark.default_timeouts, pytest.mark.retry_on_stall]

FAILOVER_MAX_S = 10
STALL_S = 2
LAST_CHECKS_S = 2  # a check that was running when a fault ended, and the next one


@pytest.fixture(scope="module", name="deployment")
def fixture_deployment():
    with FloatingHosts() as lab, lab.on_bridge():
        # Like a router, the client keeps an ARP entry until it is told otherwise.
        lab.fabric.on(0, *"ip ntable change name arp_cache dev br0 base_reachable 3600000".split())
        lab.serve()
        yield lab


@pytest.fixture(name="lab")
def fixture_lab(deployment):
    yield deployment
    deployment.heal()


class Transitions:
    """What each host's keepalived does from now on."""

    def __init__(self, lab):
        self.marks = {node: len(node.vrrp_states()) for node in lab.nodes}

    def of(self, node):
        return node.vrrp_states()[self.marks[node] :]

    def __str__(self):
        return str({node: self.of(node) for node in self.marks})


def wait_check_fails(*nodes):
    wait_until(
        lambda: all(node.vrrp_state() == "FAULT" and not node.has_address() for node in nodes),
        WAIT_TIMEOUT_S,
        f"{nodes} fail the check, and do not have the address",
        0.1,
    )


def expect_address_stayed(lab, holder, transitions):
    lab.wait_ready()
    lab.wait_served()
    lab.pass_time(LAST_CHECKS_S)
    premise(not transitions.of(holder), f"{holder} gave up the address: {transitions}")
    for node in lab.others(holder):
        premise("MASTER" not in transitions.of(node), f"{node} claimed the address: {transitions}")


def test_holder_is_cut_off(lab):
    """clients leave a host that has lost its peers, which neither refuses them nor takes the address back"""
    holder = lab.wait_settled()
    lab.make_leader(holder)
    transitions = Transitions(lab)
    lab.isolate(holder)
    wait_check_fails(holder)
    lab.wait_served()
    assert not holder.has_address()
    premise(not holder.refuses_clients(), "the port closed although keepalived checks it")

    lab.heal()
    lab.wait_settled()
    premise("MASTER" not in transitions.of(holder), f"the address returned: {transitions}")


def test_another_host_is_cut_off(lab):
    """a host that hears no other host never claims the address, and the holder outlasts the election"""
    holder = lab.wait_settled()
    other = lab.others(holder)[0]
    lab.make_leader(other)
    transitions = Transitions(lab)
    lab.isolate(other)
    wait_check_fails(other)
    lab.wait_served()
    lab.heal()
    expect_address_stayed(lab, holder, transitions)


def count_resets(lab, requests):
    """Return how often a client that keeps its connection loses it, at four requests a second."""
    resets = 0
    with contextlib.closing(lab.client.open_connection()) as connection:
        for _ in range(requests):
            try:
                connection.request("GET", "/readyz")
                connection.getresponse().read()
            except REQUEST_ERRORS:
                resets += 1
                connection.close()
            lab.pass_time(0.25)
    return resets


def test_one_link_is_cut(lab):
    """while two hosts have the address, connections last, and clients follow the one that keeps it"""
    holder, lowest = lab.wait_settled(), lab.nodes[0]
    if holder is lowest:  # the higher address wins, and only the loser has the clients
        lab.isolate(holder)
        wait_check_fails(holder)
        lab.heal()
        holder = lab.wait_settled()
    lab.cut(holder, lowest)
    wait_until(lambda: len(lab.holders()) == 2, WAIT_TIMEOUT_S, "two hosts have the address", 0.1)
    lab.wait_served()
    resets = count_resets(lab, 40)
    premise(resets <= 2, f"the connection was reset {resets} times")  # each host announces once

    lab.heal()
    lab.wait_settled()


def test_nodes_restart(lab):
    """the address stays while the leader restarts, on the holder and on another host"""
    holder = lab.wait_settled()
    transitions = Transitions(lab)
    for node in (holder, lab.others(holder)[0]):
        lab.make_leader(node)
        assert node.stop() == 0
        node.start()
        lab.wait_ready()
    expect_address_stayed(lab, holder, transitions)


def test_all_nodes_stall(lab):
    """the address stays while all nodes stall for two seconds"""
    holder = lab.wait_settled()
    transitions = Transitions(lab)
    for node in lab.nodes:
        node.pause()
    lab.pass_time(STALL_S)
    for node in lab.nodes:
        node.cont()
    expect_address_stayed(lab, holder, transitions)


def test_no_quorum(lab):
    """without a quorum no host has the address, and it returns with the quorum"""
    lab.wait_settled()
    for node in lab.nodes[:2]:
        lab.isolate(node)
    wait_check_fails(*lab.nodes)
    with pytest.raises(OSError):
        lab.client.send("GET", path="/readyz")

    lab.heal()
    lab.wait_settled()


@pytest.mark.timing
@pytest.mark.parametrize("holder_leads", [True, False], ids=["leader", "follower"])
def test_failover_time(lab, holder_leads):
    """a client is served again within ten seconds after the holder has lost its peers"""
    holder = lab.wait_settled()
    lab.make_leader(holder if holder_leads else lab.others(holder)[0])
    cut_at = time.monotonic()
    lab.isolate(holder)
    wait_check_fails(holder)
    lab.wait_served()
    elapsed_s = time.monotonic() - cut_at
    premise(elapsed_s < FAILOVER_MAX_S, f"served again after {elapsed_s:.1f} s")
