"""Short runs of `make drill` and `make drill-matrix`."""

import pytest

from lab import run_script

pytestmark = [pytest.mark.default_timeouts, pytest.mark.timing]


def test_drill(tmp_path):
    """partitions and a kill under load leave a linearizable history"""
    run_script(
        "test/drills/drill.py",
        "--cuts",
        "4",
        "--kills",
        "1",
        "--history",
        tmp_path / "history.jsonl",
    )


def test_partition_matrix(tmp_path):
    """one trial of the partition matrix passes"""
    run_script(
        "bench/matrix.py",
        "--shapes",
        "follower",
        "--nodes",
        "3",
        "--trials",
        "1",
        "--out",
        tmp_path / "matrix",
    )
