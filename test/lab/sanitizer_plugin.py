"""Fail a test if a process that it started writes a sanitizer report (sanitizers.py)."""

import os

import pytest

import sanitizers
from lab import build_directory, open_labs

shared_fixtures = set()


def is_sanitized():
    program = os.path.join(build_directory(), "src", "cmd", "erlmcp")
    return os.path.exists(program) and sanitizers.replaces_allocator(program)


def pytest_collection_finish(session):
    """Find the fixtures that outlive a test, other than those of pytest and of this file."""
    for item in session.items:
        for (
            name,
            definitions,
        ) in item._fixtureinfo.name2fixturedefs.items():  # pytest has no public equivalent
            package = definitions[-1].func.__module__.partition(".")[0]
            if definitions[-1].scope != "function" and package not in ("_pytest", __name__):
                shared_fixtures.add(name)


def close_abandoned_labs(earlier=()):
    """Close the labs that failed while they started, before a `with` statement could own them."""
    for lab in reversed([lab for lab in open_labs if lab not in earlier]):
        lab.close()


@pytest.fixture(autouse=True, scope="session")
def all_sanitizer_reports():
    with sanitizers.collected() as reports, reports.checked(wait=is_sanitized()):
        yield reports
        close_abandoned_labs()


@pytest.fixture(autouse=True)
def sanitizer_reports(request, all_sanitizer_reports):
    """A test may restart the nodes of a shared cluster, so its processes are then awaited after the last test."""
    shares_processes = bool(shared_fixtures.intersection(request.fixturenames))
    earlier = list(open_labs)
    with all_sanitizer_reports.checked(wait=is_sanitized() and not shares_processes):
        yield
        if not shares_processes:
            close_abandoned_labs(earlier)
