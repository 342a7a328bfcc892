"""One seed of test/drills/random_faults.py."""

import pytest

import random_faults

pytestmark = pytest.mark.default_timeouts


def test_calls_end_once():
    """every call ends once, in time and with its own result, under pairs of random faults"""
    random_faults.run(seed=1, rounds=6)
