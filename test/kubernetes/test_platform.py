"""Installs the chart with every value for platform requirements."""

from cluster import HERE, TOP, WAIT_S
from release import Clients, Release
from scenarios import wait_for_doctor


def test_platform_values(site, tmp_path):
    """with another user ID, init containers and sidecars, the Job completes, calls succeed and a backup is taken"""
    release = Release(site.cluster, "test-platform", site.settings)
    site.cluster.run(TOP / "scripts" / "make-certificates.sh", tmp_path, "mcp.example.com")
    release.kubectl(
        "create",
        "secret",
        "tls",
        "public-tls",
        f"--cert={tmp_path}/mcp.example.com.pem",
        f"--key={tmp_path}/mcp.example.com.key",
    )
    release.install("--wait", "-f", HERE / "platform-values.yaml")
    release.wait_ready()
    assert release.status()["revision"]
    for app, workload in (
        ("erlmcp", "members"),
        ("erlmcp-haproxy", "haproxy"),
        ("erlmcp-backup", "backup"),
    ):
        pod = min(release.pods(app))
        release.kubectl("wait", "--for=condition=Ready", f"pod/{pod}", f"--timeout={WAIT_S}s")
        seen = release.execute(
            pod, "sh", "-c", "grep ^Uid /proc/self/status; echo $WORKLOAD; cat /shared/state"
        ).stdout
        assert seen.split() == ["Uid:", *["1000680000"] * 4, workload, "prepared"]
        assert release.kubectl("logs", pod, "-c", "sidecar") == "prepared\n"
    key = release.execute(
        "erlmcp-0", "erlmcp-admin", "key", "create", "--user", "alice"
    ).stdout.strip()
    with Clients(site.cluster, "load", release.proxied, variables=[f"KEY={key}"]) as clients:
        clients.wait_served()
    assert not clients.check("platform values")
    release.execute("erlmcp-backup-0", "sh", "/etc/erlmcp-scripts/backup.sh", "now")
    wait_for_doctor(release)
    release.remove()
