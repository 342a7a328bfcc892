"""Select the cases of a tier (doc/internals/testing.md).

Every case is in CI unless it has one of these markers:

    @pytest.mark.needs("virtual machine")      one of FACILITIES
    @pytest.mark.timing                        it needs an idle machine, or waits for over a minute
    @pytest.mark.old_formats                   it runs a release before the previous one
    @pytest.mark.thorough                      it runs only with LAB_THOROUGH=1

LAB_CASES=ci selects the cases without them. LAB_CASES=timing and LAB_CASES=thorough select those that
have that marker and need no facility. Without that variable, all cases run.

With LAB_NO_SKIPS=1, as in the release tests, a skipped case fails.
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
    markers = [
        name for name in ("thorough", "timing", "old_formats") if item.get_closest_marker(name)
    ]
    if "thorough" in markers and not THOROUGH:
        return "thorough"
    if not tier:
        return None
    if needed:
        return needed[0]
    own_tier = markers[0] if markers else "ci"
    return None if own_tier == tier else own_tier


def pytest_collection_modifyitems(config, items):
    tier = os.environ.get("LAB_CASES", "")
    if tier not in ("", "ci", "timing", "thorough"):
        raise pytest.UsageError(f"LAB_CASES is {tier!r}; it must be ci, timing, thorough or empty")
    reasons = {item: exclusion(item, tier) for item in items}
    items[:] = [item for item in items if reasons[item] is None]
    config.excluded = collections.Counter(filter(None, reasons.values()))


def reject_skip(report):
    if report.skipped and os.environ.get("LAB_NO_SKIPS") == "1":
        report.outcome = "failed"
        report.longrepr = f"skip not allowed: {report.longrepr[2]}"


@pytest.hookimpl(hookwrapper=True)
def pytest_runtest_makereport():
    reject_skip((yield).get_result())


@pytest.hookimpl(hookwrapper=True)
def pytest_make_collect_report():
    reject_skip((yield).get_result())


def pytest_report_collectionfinish(config):
    """tools/tally.py adds up these lines."""
    return [
        f"# EXCLUDED {count} {reason}"
        for reason, count in config.excluded.items()
        if reason != "ci"
    ]


def pytest_sessionfinish(session):
    """A tier may exclude a whole file. Any other selection without cases is a mistake."""
    is_excluded = os.environ.get("LAB_CASES") and getattr(session.config, "excluded", None)
    if session.exitstatus == pytest.ExitCode.NO_TESTS_COLLECTED and is_excluded:
        session.exitstatus = pytest.ExitCode.OK
        print("\n1..0")
