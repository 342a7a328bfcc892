"""Select the cases of a tier (doc/internals/testing.md).

Every case is in CI unless it has one of these markers:

    @pytest.mark.needs("virtual machine")      one of FACILITIES
    @pytest.mark.timing                        it needs an idle machine, or waits for over a minute

LAB_CASES=ci selects the cases without them, and LAB_CASES=timing those that need only time. Without
that variable, all cases run.
"""

import collections
import os

import pytest

from lab import THOROUGH

# What CI lacks.
FACILITIES = (
    "virtual machine",
    "container engine",
    "third-party program",  # one that `make deps-system` does not install
)


def facilities(item):
    names = [marker.args[0] for marker in item.iter_markers("needs")]
    if unknown := set(names) - set(FACILITIES):
        raise pytest.UsageError(
            f"{item.nodeid} needs {unknown.pop()!r}, which is not one of {FACILITIES}"
        )
    return names


def exclusion(item, tier):
    """Return why a case is not in a tier, or None if it is."""
    needed = facilities(item)
    is_timing = item.get_closest_marker("timing") is not None
    if item.get_closest_marker("thorough") and not THOROUGH:
        return "thorough"
    if tier and needed:
        return needed[0]
    if tier == "ci" and is_timing:
        return "timing"
    if tier == "timing" and not is_timing:
        return "ci"
    return None


def pytest_collection_modifyitems(config, items):
    tier = os.environ.get("LAB_CASES", "")
    if tier not in ("", "ci", "timing"):
        raise pytest.UsageError(f"LAB_CASES is {tier!r}; it must be ci, timing or empty")
    reasons = {item: exclusion(item, tier) for item in items}
    items[:] = [item for item in items if reasons[item] is None]
    config.excluded = collections.Counter(filter(None, reasons.values()))


def pytest_report_collectionfinish(config):
    """tools/tally.py adds up these lines."""
    return [
        f"# EXCLUDED {count} {reason}"
        for reason, count in config.excluded.items()
        if reason != "ci"
    ]


def pytest_sessionfinish(session):
    if session.exitstatus == pytest.ExitCode.NO_TESTS_COLLECTED and getattr(
        session.config, "excluded", None
    ):
        session.exitstatus = pytest.ExitCode.OK
        print("\n1..0")
