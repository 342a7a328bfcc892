"""The pytest markers default_timeouts and retry_on_stall. See stalls.py for when to use them."""

import os

from _pytest.runner import (
    runtestprotocol,
)  # pytest has no public way to repeat a test with new fixtures
import pytest

import stalls

ATTEMPTS = 5
# The caller can choose others, as test/release/arm64.py does for an emulated machine.
TIMEOUTS = {name: os.environ.get(name, value) for name, value in stalls.RELAXED_TIMEOUTS.items()}


@pytest.hookimpl(tryfirst=True)  # before fixtures of any scope start their nodes
def pytest_runtest_setup(item):
    """Pass the timeouts in the environment, so that they also reach nodes that no Lab starts."""
    os.environ.update(TIMEOUTS)
    marker = item.get_closest_marker("default_timeouts")
    if marker and all(marker.args):
        for name in TIMEOUTS:
            del os.environ[name]


@pytest.hookimpl(hookwrapper=True)
def pytest_runtest_makereport(call):
    report = (yield).get_result()
    if call.excinfo and call.excinfo.errisinstance(stalls.Premise):
        report.premise = str(call.excinfo.value)


def run_attempts(item, nextitem):
    """Return the reports of the last attempt."""
    retries = []
    for attempt in range(1, ATTEMPTS + 1):
        with stalls.Stalls() as probe:
            reports = runtestprotocol(item, log=False, nextitem=nextitem)
        failed = [report for report in reports if report.failed]
        only_premise = len(failed) == 1 and hasattr(failed[0], "premise")
        if not (only_premise and (probe.seen or probe.throttled)) or attempt == ATTEMPTS:
            break
        retries.append(stalls.retry_line(item.name, f"{probe}: {failed[0].premise}"))
        stalls.await_calm()
    for report in reports:
        if report.skipped and retries:
            report.outcome, report.longrepr = (
                "failed",
                f"skipped after a failed attempt: {report.longrepr[2]}",
            )
        if report.failed:
            report.sections.append(("stall probe", f"attempt {attempt}: {probe}"))
    reports[-1].sections.append(("retries", "\n".join(retries)))
    return reports


@pytest.hookimpl(tryfirst=True)
def pytest_runtest_protocol(item, nextitem):
    if not item.get_closest_marker("retry_on_stall"):
        return None
    item.ihook.pytest_runtest_logstart(nodeid=item.nodeid, location=item.location)
    for report in run_attempts(item, nextitem):
        item.ihook.pytest_runtest_logreport(report=report)
    item.ihook.pytest_runtest_logfinish(nodeid=item.nodeid, location=item.location)
    return True
