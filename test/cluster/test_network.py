"""Tests of the lab's fault injection and cleanup.

The topology is described in fabric.py. The hosts run probe.py instead of erlmcp.
"""

import os
import select
import signal
import subprocess
import sys

import pytest

import fabric
import lab as lab_module
import probe
from lab import WAIT_TIMEOUT_S, Lab, wait_until

PROBE = probe.__file__
QUIET_S = 0.3  # longer than any link delay in these tests


class Probe:
    """A running probe.py process with line-based input and output."""

    def __init__(self, lab, host, *arguments):
        self.process = subprocess.Popen(
            lab.fabric.command(host, sys.executable, PROBE, *arguments),
            stdin=subprocess.PIPE,
            stdout=subprocess.PIPE,
            bufsize=0,
            preexec_fn=fabric.die_with_parent,
        )
        self.lines = []
        self.rest = b""

    def send_line(self, line):
        self.process.stdin.write(line.encode() + b"\n")

    def read(self, timeout):
        """Buffer the available output. Return False on timeout or end of file."""
        if not select.select([self.process.stdout], [], [], timeout)[0]:
            return False
        chunk = os.read(self.process.stdout.fileno(), 65536)
        self.rest += chunk
        *whole, self.rest = self.rest.split(b"\n")
        self.lines += [line.decode() for line in whole]
        return bool(chunk)

    def line(self, timeout=WAIT_TIMEOUT_S):
        """Return the next line, or None on timeout or end of file."""
        while not self.lines:
            if not self.read(timeout):
                return None
        return self.lines.pop(0)

    def wait(self):
        self.process.stdin.close()
        self.process.wait(WAIT_TIMEOUT_S)


def make_lab(mode, **options):
    lab = Lab(3, mode=mode, **options)
    if not lab.fabric.can_partition:
        lab.close()
        pytest.skip("network namespaces are not allowed here")
    return lab


def pings(lab, a, b):
    return "1 received" in lab.fabric.on(
        a, "ping", "-c", "1", "-W", "1", lab.fabric.address(b), check=False
    )


def wait_pings(lab, *pairs):
    for a, b in pairs:
        wait_until(lambda a=a, b=b: pings(lab, a, b), WAIT_TIMEOUT_S, f"{b} answers {a}")


def packets(lab, count, every_ms):
    """Send numbered packets from host 1 to host 2. Return [(number, delay in milliseconds)]."""
    sink = Probe(lab, 2, "sink", lab.fabric.address(2))
    assert sink.line() == "ready"
    Probe(lab, 1, "send", lab.fabric.address(2), str(count), str(every_ms)).wait()
    # Once traffic has drained, send an end marker from the observer, which reaches every host.
    while sink.read(QUIET_S):
        pass
    Probe(lab, 0, "end", lab.fabric.address(2)).wait()
    wait_until(
        lambda: sink.read(QUIET_S) and any(line.startswith(f"{probe.END} ") for line in sink.lines),
        WAIT_TIMEOUT_S,
        "the last packet arrives",
    )
    while sink.read(QUIET_S):
        pass
    sink.process.kill()
    sink.process.wait()
    arrived = [tuple(map(int, line.split())) for line in sink.lines]
    return [packet for packet in arrived if packet[0] != probe.END]


def check_partition_and_heal(mode):
    with make_lab(mode) as lab:
        all_pairs = [(a, b) for a in (1, 2, 3) for b in (1, 2, 3) if a != b]
        wait_pings(lab, *all_pairs)
        lab.isolate(1)
        assert not pings(lab, 1, 2) and not pings(lab, 3, 1)
        wait_pings(lab, (2, 3), (0, 1), (0, 2), (0, 3))  # the observer reaches every host
        lab.heal()
        wait_pings(lab, *all_pairs)
        lab.cut(1, 3)
        assert not pings(lab, 1, 3)
        wait_pings(lab, (1, 2), (3, 2))  # host 2 still reaches both


def check_silent_partition(mode):
    """Check that a partition stalls a connection without resetting it, until it heals."""
    with make_lab(mode) as lab:
        echo = Probe(lab, 2, "echo", lab.fabric.address(2))
        assert echo.line() == "ready"
        talk = Probe(lab, 1, "talk", lab.fabric.address(2))
        assert talk.line() == "connected"
        talk.send_line("before")
        assert talk.line() == "before"
        lab.isolate(2)
        talk.send_line("during")
        assert talk.line(timeout=1) is None, "expected neither a response nor an error"
        lab.heal()
        assert talk.line() == "during", "TCP retransmits the dropped data"


def test_bridge_partitions():
    """bridge mode can isolate a host, separate a pair and heal"""
    check_partition_and_heal("bridge")


def test_wire_partitions():
    """wire mode can isolate a host, separate a pair and heal"""
    check_partition_and_heal("wire")


def test_bridge_silent_partition():
    """a connection survives a silent partition in bridge mode"""
    check_silent_partition("bridge")


def test_wire_silent_partition():
    """a connection survives a silent partition in wire mode"""
    check_silent_partition("wire")


def one_way(mode):
    with make_lab(mode) as lab:
        lab.partition_oneway(2, 1)
        assert len(packets(lab, 20, 1)) == 20, "the other direction is unaffected"
        lab.heal()
        lab.partition_oneway(1, 2)
        assert packets(lab, 20, 1) == [], "the blocked direction delivers nothing"


def test_bridge_one_way():
    """a one-way partition in bridge mode blocks only one direction"""
    one_way("bridge")


def test_wire_one_way():
    """a one-way partition in wire mode blocks only one direction"""
    one_way("wire")


def test_bridge_counts_what_it_drops():
    """the bridge counts the frames dropped by a partition"""
    with make_lab("bridge") as lab:
        assert lab.fabric.dropped() == 0
        lab.partition_oneway(1, 2)
        packets(lab, 20, 1)
        assert lab.fabric.dropped() == 20


def test_rejecting_partition():
    """a rejecting partition resets connections immediately"""
    with make_lab("bridge") as lab:
        echo = Probe(lab, 2, "echo", lab.fabric.address(2))
        assert echo.line() == "ready"
        talk = Probe(lab, 1, "talk", lab.fabric.address(2))
        assert talk.line() == "connected"
        lab.refuse(1, 2)
        talk.send_line("anyone")
        answer = talk.line()
        assert answer is not None and ("reset" in answer or answer == "closed"), answer
        lab.accept()
        again = Probe(lab, 1, "talk", lab.fabric.address(2))
        assert again.line() == "connected"


def test_interface():
    """an interface can go down, come up and change its address"""
    for mode in ("bridge", "wire"):
        with make_lab(mode) as lab:
            lab.fabric.interface(1, up=False)
            assert not pings(lab, 2, 1)
            lab.fabric.interface(1, up=True)
            wait_pings(lab, (2, 1))
            lab.fabric.set_address(1, 101)
            assert not pings(lab, 2, 1), "the old address is gone"
            wait_until(
                lambda: "1 received"
                in lab.fabric.on(2, "ping", "-c", "1", "-W", "2", "10.77.0.101", check=False),
                WAIT_TIMEOUT_S,
                "the new address answers",
            )


def test_wire_delay_and_jitter():
    """wire mode applies the configured delay and jitter without reordering"""
    with make_lab("wire") as lab:
        lab.shape(delay_ms=40, jitter_ms=30)
        arrived = packets(lab, 100, 2)
        delays = [delay for _, delay in arrived]
        assert len(arrived) == 100
        assert min(delays) >= 40 and max(delays) - min(delays) >= 15, delays
        assert [number for number, _ in arrived] == list(range(100)), "in order"


def test_wire_loss_from_a_seed():
    """packet loss in wire mode is determined by the seed"""

    def numbers(seed):
        with make_lab("wire", seed=seed) as lab:
            lab.shape(loss=0.2)
            return [number for number, _ in packets(lab, 200, 1)]

    first, again, other = numbers(7), numbers(7), numbers(8)
    assert 120 < len(first) < 190, len(first)
    assert first == again and first != other


def test_wire_duplicates_and_reorders():
    """wire mode duplicates and reorders packets"""
    with make_lab("wire") as lab:
        lab.shape(duplicate=0.2, reorder=0.1)
        numbers = [number for number, _ in packets(lab, 200, 1)]
        assert set(numbers) == set(range(200)), "nothing is lost"
        assert 210 < len(numbers) < 280, "some packets are duplicated"
        count = lab.fabric.count(1, 2)
        assert count["duplicated"] == len(numbers) - 200 and count["reordered"] > 5, count
        first_seen = list(dict.fromkeys(numbers))
        assert first_seen != sorted(first_seen), "some packets are reordered"


def test_cleans_up():
    """namespaces are removed after a normal exit, SIGTERM and SIGKILL"""
    make_lab("bridge").close()
    mine = f"lab-{os.getpid()}-"
    assert not [name for name in fabric.namespaces() if name.startswith(mine)]
    for number in (signal.SIGTERM, signal.SIGKILL):
        code = (
            "import sys, time\nfrom lab import Lab\n"
            "with Lab(2, mode='wire', build=sys.argv[1]) as lab:\n"
            "    print('ready', flush=True)\n    time.sleep(60)\n"
        )
        child = subprocess.Popen(
            [sys.executable, "-c", code, lab_module.build_directory()],
            stdout=subprocess.PIPE,
            text=True,
            cwd=os.path.dirname(PROBE),
        )
        assert child.stdout.readline() == "ready\n"
        child.send_signal(number)
        child.wait(WAIT_TIMEOUT_S)
        if number == signal.SIGKILL:
            fabric.sweep()  # as the next run does
        left = [name for name in fabric.namespaces() if name.startswith(f"lab-{child.pid}-")]
        assert not left, left


def test_loopback():
    """loopback mode assigns loopback addresses and rejects partitions"""
    lab = Lab(3, mode="loopback")
    net = lab.fabric.address(1).rsplit(".", 1)[0]  # another lab may be using the first subnet
    assert [node.name.split("@")[1] for node in lab.nodes] == [
        f"{net}.{n}" for n in (1, 2, 3)
    ], lab.nodes[0].name
    assert net.startswith("127.0."), net
    try:
        lab.isolate(1)
        raise AssertionError("loopback mode did not reject a partition")
    except RuntimeError:
        pass
    lab.close()
