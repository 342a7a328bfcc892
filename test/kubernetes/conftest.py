"""One real Kubernetes cluster (see cluster.py) for all tests in this directory.

--short runs the cases marked short on three nodes instead of all cases on five.
--relaxed, which --short implies, uses longer election timeouts, for an overloaded machine.
"""

import functools

import pytest

from cluster import WAIT_S, Cluster
from release import CHART, CLIENT_NAMESPACE, RELAXED_TIMING, Release, start_client_pod


class Site:
    """The cluster and its client pod. The releases `prod` and `staging` are installed on first use."""

    def __init__(self, short, relaxed):
        self.settings = RELAXED_TIMING if short or relaxed else {}
        self.cluster = Cluster(nodes=3, dns_ttl=2) if short else Cluster(nodes=5, dns_ttl=30)
        start_client_pod(self.cluster)
        self.cluster.kubectl(
            "-n",
            CLIENT_NAMESPACE,
            "wait",
            "--for=condition=Ready",
            "pod/clients",
            f"--timeout={WAIT_S}s",
        )

    @functools.cached_property
    def prod(self):
        release = Release(self.cluster, "erlmcp-prod", self.settings)
        release.install("-f", CHART / "values-rb-010.yaml")
        return release

    @functools.cached_property
    def staging(self):
        release = Release(self.cluster, "test-staging", self.settings)
        release.install()
        return release

    def show_logs(self):
        self.cluster.note_state()


@pytest.fixture(scope="session")
def site(pytestconfig):
    return Site(pytestconfig.getoption("short"), pytestconfig.getoption("relaxed"))
