"""A sanitizer report from a node fails a lab test whose own assertions pass."""

import os

from lab import Lab, wait_until
from test_harness import run_case

import tap


def run_node(defect):
    def case():
        with Lab(1, mode="loopback", DEFECT=defect) as lab:
            node, = lab.nodes
            node.release = os.path.join(lab.build, "test", "harness", "defective_node")
            node.start()
            wait_until(lambda: node.log.grep("ready") or not node.running(), 60, "the node has started")
    return run_case(case)


def assert_reported(defect, text):
    output = run_node(defect)
    assert output.startswith("not ok") and "SanitizerError" in output and text in output, output


def test_no_defect():
    """a node without a defect passes"""
    output = run_node("none")
    assert output.startswith("ok"), output


def test_leak():
    """a leak in a node that is still running at the end fails the test"""
    assert_reported("leak", "detected memory leaks")


def test_use_after_free():
    """a crash that the test does not notice fails it"""
    assert_reported("use-after-free", "heap-use-after-free")


def test_undefined_behavior():
    """undefined behavior fails the test"""
    assert_reported("overflow", "UndefinedBehaviorSanitizer")


if __name__ == "__main__":
    tap.main(globals())
