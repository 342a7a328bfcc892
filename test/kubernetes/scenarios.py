"""Steps and checks that the Kubernetes tests share."""

import contextlib
import re

import guides
from cluster import TOP, WAIT_S, wait_for
from release import Clients
from stalls import premise

PAGES = [
    *sorted((guides.DOC / "operations").glob("kubernetes*.md")),
    guides.DOC / "operations" / "upgrading.md",
]


def guide_script(heading):
    """Return all commands under a heading, which exactly one of PAGES has, without the output that it shows."""
    (section,) = (
        section
        for page in PAGES
        for section in re.findall(
            rf"^#+ {re.escape(heading)}\n(.*?)(?=^##+ |\Z)",
            page.read_text("utf-8"),
            re.MULTILINE | re.DOTALL,
        )
    )
    script = "".join(
        block
        if language == "sh"
        else "".join(f"{command}\n" for command, _ in guides.exchanges(block))
        for language, block in re.findall(r"```(sh|console)\n(.*?)```", section, re.DOTALL)
    )
    assert script, f"there are no commands under {heading}"
    return script


def wait_for_doctor(release, pod="erlmcp-0"):
    """Wait until doctor passes. It may fail at first, while DNS caches predate a pod."""

    def passes():
        done = release.execute(pod, "erlmcp-admin", "doctor", check=False)
        print("\n".join(line for line in done.stdout.splitlines() if "fail" in line.lower()))
        return done.returncode == 0

    wait_for(passes, f"doctor passes in {pod}", 90)


def follow_guide(release, heading):
    """Run the commands under a heading of the guides, for this release's namespace.

    Returns the new working directory of the commands, and their output.
    """
    script = re.sub(r"\bmcp\b", release.namespace, guide_script(heading))
    directory = release.cluster.directory / f"{release.namespace}-{heading.replace(' ', '-')}"
    directory.mkdir()
    for name in "scripts", "deploy":
        (directory / name).symlink_to(TOP / name)
    return (
        directory,
        release.cluster.run(
            "bash", "-ec", f'cd "$1"\n{script}', "guide", directory, timeout=2 * WAIT_S
        ).stdout,
    )


@contextlib.contextmanager
def no_failed_call(site, scenario):
    """Call the staging release during the block, through HAProxy and directly through a Service."""
    site.staging.wait_ready()
    with Clients(site.cluster, "load", site.staging.proxied, site.staging.direct) as clients:
        clients.wait_served()
        yield clients
        site.staging.wait_ready()
        clients.wait_served()
    failed = clients.check(scenario)
    premise(not failed, failed)


@contextlib.contextmanager
def failover(site, scenario):
    """Call through HAProxy during the block. Yields the clients and a pod that is running a long call."""
    site.staging.wait_ready()
    with Clients(site.cluster, "load", site.staging.proxied) as clients:
        clients.wait_served()
        yield clients, clients.wait_busy()
        site.staging.wait_ready()
        clients.wait_served()
    assert clients.check(scenario), "the fault interrupted no call"
