"""Keeps a run from undoing a later one.

A deployment is a run that changes something: {"number", "id", "parent", "time", "by"}, or {} before
the first. The hosts and the operator's erlmcp_revision_file each hold the latest that they know of.

A run writes it first to the operator's file, and then to each host, provided that the host's has not
changed since the plan. It reveals an outdated checkout, which a record on the hosts alone would take
for a new change. It is also the fencing token of each later step; a lock would have to be broken by
hand after each interrupted run.
"""

import getpass
import io
import json
import re
import secrets
import tarfile
import time

from . import PlanError, require
from .certificates import format_time


def read_record(path):
    try:
        return json.loads(path.read_text()) if path.exists() else {}
    except ValueError:
        raise PlanError(
            f"{path} is not valid JSON. After a merge, keep the later version."
        ) from None


def update_record(path, changes):
    record = read_record(path)
    if {**record, **changes} != record:
        temporary = path.resolve().with_suffix(".new")
        # One line, so that Git never merges two records into one.
        temporary.write_text(json.dumps({**record, **changes}, sort_keys=True) + "\n")
        temporary.replace(path.resolve())


def number(deployment):
    return deployment.get("number", 0)


def check_current(ours, hosts, nodes, override):
    """Require that no host has seen a deployment that the operator's files do not know.

    `hosts` are the reachable ones, `nodes` names all of the inventory's nodes, and `override` is
    erlmcp_if_deployment. Returns the deployment that this run continues.
    """
    known = [found["deployment"] for found in hosts.values()]
    on_nodes = [found["deployment"] for host, found in hosts.items() if host in nodes]

    def rank(deployment):
        # Of two runs with the same number, only one that claimed a majority of the nodes went on.
        # If that cannot be seen, assume that it was the other one.
        has_majority = on_nodes.count(deployment) > len(nodes) / 2
        return number(deployment), has_majority, deployment != ours

    latest = max(known, key=rank)
    if not latest or ours == latest:
        return ours
    if ours.get("parent") == latest["id"]:  # our last run stopped before it reached a host
        return latest
    require(
        str(override) == str(number(latest)),
        f"Your files are outdated, so nothing was changed. They do not record deployment {latest['number']}, "
        f"which {latest['by']} made on {latest['time']}.\n"
        "Get that run's files, for example with `git pull`.\n"
        f"To replace that deployment with yours, add -e erlmcp_if_deployment={latest['number']}, "
        "at first with --check.",
    )
    return latest


def successor(deployment):
    return {
        "number": number(deployment) + 1,
        "id": secrets.token_hex(8),
        "parent": deployment.get("id"),
        "time": format_time(time.time()),
        "by": getpass.getuser(),
    }


def debian_control(path):
    """Return a package's control file (deb(5)). The operator's machine may not have dpkg."""
    with open(path, "rb") as package:
        package.seek(len("!<arch>\n"))
        for _ in "debian-binary", "control.tar":
            member = package.read(int(package.read(60)[48:58]))
    with tarfile.open(fileobj=io.BytesIO(member)) as archive:
        return archive.extractfile("./control").read().decode()


def package_version(path):
    """Return the version inside a package or archive, whatever the file's name."""
    match = None
    try:
        if path.suffix == ".deb":
            match = re.match(r"Package: erlmcp\nVersion: (\S+)", debian_control(path))
        else:
            with tarfile.open(path) as archive:
                names = "\n".join(archive.getnames())
            match = re.search(r"^erlmcp-([^/]+)/install\.sh$", names, re.MULTILINE)
    except (ValueError, KeyError, EOFError, tarfile.TarError):
        pass
    require(match, f"{path} is neither erlmcp's Debian package nor its archive for Linux.")
    return match[1]


def release_of(version):
    return [int(part) for part in re.findall(r"\d+", version)[:3]]


def check_no_downgrade(version, nodes):
    for host, found in nodes.items():
        require(
            release_of(found["version"]) <= release_of(version),
            f"{host} has erlmcp {found['version']}, but erlmcp_package is {version}. "
            "To downgrade, read doc/operations/upgrading.md and add -e erlmcp_allow_downgrade=true.",
        )
