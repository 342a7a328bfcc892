"""A sanitizer report from a node fails a lab test whose own assertions pass."""

import pytest

CASE = """
import os
from lab import Lab, wait_until

def test_case():
    with Lab(1, mode="loopback", DEFECT={!r}) as lab:
        node, = lab.nodes
        node.release = os.path.join(lab.build, "test", "harness", "defective_node")
        node.start()
        wait_until(lambda: node.log.grep("ready") or not node.running(), 60, "the node has started")
"""


def test_no_defect(run_pytest):
    """a node without a defect passes"""
    output, summary = run_pytest(CASE.format("none"))
    assert summary[-1] == "1 passed, 0 failed", output


@pytest.mark.parametrize("defect, text", [pytest.param("leak", "detected memory leaks", id="leak"),
                                          pytest.param("use-after-free", "heap-use-after-free", id="use_after_free"),
                                          pytest.param("overflow", "UndefinedBehaviorSanitizer", id="undefined_behavior")])
def test_defect(run_pytest, defect, text):
    """a leak in a node that still runs at the end, a crash that the test does not notice, and an overflow fail it"""
    output, summary = run_pytest(CASE.format(defect))
    assert summary[-1] == "0 passed, 1 failed" and "SanitizerError" in output and text in output, output
