"""Fixtures and options of all Python tests. See doc/internals/testing.md."""

import os
import random

import pytest

import fabric
from lab import THOROUGH, build_directory


def pytest_addoption(parser, pluginmanager):
    for name in ("selection_plugin", "sanitizer_plugin", "stall_plugin", "report_plugin"):
        pluginmanager.import_plugin(name)
    parser.addoption(
        "--short",
        action="store_true",
        help="Kubernetes: only the cases marked short, on three nodes",
    )
    parser.addoption(
        "--relaxed", action="store_true", help="Kubernetes: longer timeouts (implied by --short)"
    )
    parser.addoption(
        "--write",
        action="store_true",
        help="clients, popular: rewrite the table of results in doc/",
    )


def pytest_configure():
    os.environ["LAB_BUILD"] = build_directory()  # absolute, for child processes
    os.environ["PYTHONDONTWRITEBYTECODE"] = "1"  # they would write it beside the sources


def pytest_report_header():
    return f"LAB_BUILD: {build_directory()}"


def pytest_collection_modifyitems(config, items):
    if config.getoption("short"):
        items[:] = [item for item in items if item.get_closest_marker("short")]


def pytest_collection_finish(session):
    if any(item.get_closest_marker("partitions") for item in session.items):
        fabric.use_user_namespace()  # now, before a test has started a thread


def pytest_runtest_setup(item):
    """Skip before the test starts clients, which a skip at its first partition would leave running."""
    if item.get_closest_marker("partitions") and (reason := fabric.why_no_namespaces()):
        pytest.skip(reason)


@pytest.fixture(autouse=True)
def fixed_seed(request):
    """Make the same random choices in every run, except in the long forms."""
    random.seed(None if THOROUGH else request.node.name)
