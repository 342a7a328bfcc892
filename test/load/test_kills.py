"""A short run of test/drills/kills.py."""

import pytest

from lab import run_script

pytestmark = [pytest.mark.default_timeouts, pytest.mark.timing]


def test_kill_with_upstream_servers():
    """official clients keep calling real upstream servers while a node is killed"""
    run_script("test/drills/kills.py", "--servers", "--kills", "1", "--clients", "4")
