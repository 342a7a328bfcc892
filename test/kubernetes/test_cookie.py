"""Rotates the cookie of a Helm release with the commands of the guide."""

from cluster import TOP, wait_for
from release import CHART, Clients, Release
from scenarios import follow_guide, wait_for_doctor
from stalls import premise

SCRIPT = TOP / "deploy" / "kubernetes" / "rotate-cookie.sh"


def cookies(release):
    return {
        release.execute(
            pod, "sh", "-c", 'echo "$ERLANG_COOKIE$ERLMCP_PREVIOUS_COOKIE"'
        ).stdout.strip()
        for pod in release.pods()
    }


def ping(release, cookie):
    """Connect from pod 0 to pod 1 as RB-008 does."""
    script = (
        'host=${ERLMCP_NODE_NAME#*@}; erl -noshell -name "probe@$host" -setcookie "$1" '
        '-eval "io:format(\\"~p\\", [net_adm:ping(\'erlmcp@erlmcp-1.${host#*.}\')]), halt()."'
    )
    return release.execute("erlmcp-0", "sh", "-c", script, "sh", cookie).stdout


def test_cookie_rotation(site):
    """a rotation fails no call and keeps sessions, and a rollback does not restore the old cookie"""
    release = Release(site.cluster, "test-cookie", site.settings)
    release.install(minReadySeconds=2, backup={"enabled": True})
    release.wait_ready()
    site.cluster.run("helm", "upgrade", "erlmcp", CHART, "-n", release.namespace, "--reuse-values")
    (old,) = cookies(release)
    assert ping(release, old) == "pong"
    early = site.cluster.run(
        "env", f"ERLMCP_NAMESPACE={release.namespace}", SCRIPT, "finish", check=False
    )
    assert early.returncode == 1 and "no rotation has been started" in early.stderr, early
    # The v1 clients never open a second session, so they are served only if theirs survives.
    with Clients(site.cluster, "load", release.proxied) as clients:
        clients.wait_served()
        follow_guide(release, "Rotating the cookie")
        clients.wait_served()
    failed = clients.check("cookie rotation")
    (new,) = cookies(release)
    assert (ping(release, old), ping(release, new)) == ("pang", "pong")
    site.cluster.run("helm", "rollback", "erlmcp", "1", "-n", release.namespace)
    release.kubectl("delete", "pod", "erlmcp-1")
    release.wait_ready()
    assert cookies(release) == {new}
    wait_for_doctor(release)
    (backups,) = release.pods("erlmcp-backup")
    wait_for(
        lambda: release.execute(
            backups, "sh", "/etc/erlmcp-scripts/backup.sh", "now", check=False
        ).returncode
        == 0,
        "a backup succeeds with the new cookie",
    )
    release.remove()
    premise(not failed, failed)
