"""Fixtures and options of all Python tests. See doc/internals/testing.md."""

import os

import pytest

import fabric
import sanitizers
import stalls
from lab import THOROUGH, build_directory


def pytest_addoption(parser, pluginmanager):
    pluginmanager.import_plugin("stall_plugin")
    pluginmanager.import_plugin("report_plugin")
    parser.addoption("--short", action="store_true", help="Kubernetes: only the cases marked short, on three nodes")
    parser.addoption("--relaxed", action="store_true", help="Kubernetes: longer timeouts (implied by --short)")
    parser.addoption("--write", action="store_true", help="clients, popular: rewrite the table of results in doc/")


def pytest_configure():
    os.environ["LAB_BUILD"] = build_directory()  # absolute, for child processes


def pytest_report_header():
    return f"LAB_BUILD: {build_directory()}"


def pytest_collection_modifyitems(config, items):
    if not THOROUGH:
        items[:] = [item for item in items if not item.get_closest_marker("thorough")]
    if config.getoption("short"):
        items[:] = [item for item in items if item.get_closest_marker("short")]


def pytest_collection_finish(session):
    if any(item.get_closest_marker("partitions") for item in session.items):
        fabric.use_user_namespace()  # now, before a test has started a thread


@pytest.fixture(autouse=True)
def sanitizer_reports():
    """Fail the test if a process that it started writes a sanitizer report."""
    with sanitizers.checked():
        yield


@pytest.fixture(autouse=True, scope="module")
def shared_sanitizer_reports():
    """The same for a cluster that a file's tests share, which starts before any of them."""
    with sanitizers.checked():
        yield


@pytest.fixture
def relaxed_timeouts():
    """For a test that is not about failure detection: a stall of the machine does not fence its nodes."""
    with stalls.relaxed_timeouts():
        yield
