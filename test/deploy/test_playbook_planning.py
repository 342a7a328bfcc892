"""The playbook's decisions, without Ansible or hosts."""

import itertools
import pathlib
import shutil
import subprocess
import sys

import pytest

from lab import TOP

sys.path.append(str(pathlib.Path(TOP, "deploy/ansible/roles/erlmcp")))
from erlmcp_planning import PlanError, certificates, deployments, facts, members  # noqa: E402
from erlmcp_planning.secrets_directory import SecretsDirectory, parse_rotations  # noqa: E402

ALL = parse_rotations("all")
NAME = "mcp.example.com"


def install(secrets):
    """Give three nodes the directory's current secrets."""
    for host in "abc":
        secrets.nodes[host] = {
            "fingerprints": {name: secrets.current(name) for name in ALL},
            "active": True,
            "checksum": "ready",
            "status": {},
        }


@pytest.fixture
def secrets(tmp_path):
    directory = SecretsDirectory(tmp_path / "secrets", pathlib.Path("secrets"), {})
    directory.create()
    directory.prepare_certificates({NAME}, NAME)
    install(directory)
    return directory


def copy_of(secrets):
    path = shutil.copytree(secrets.path, secrets.path.with_name("copy"))
    return SecretsDirectory(path, secrets.original, secrets.nodes)


@pytest.mark.parametrize("name", ["cookie", "ca.pem"])
def test_a_rotation_resumes_from_every_state(secrets, name):
    old = secrets.current(name)
    secrets.rotate([name], NAME)
    new = secrets.current(name)
    assert new != old
    for before, after in (old, new + old), (new + old, new):
        for state in itertools.product((before, after), repeat=2):
            for found, installed in zip(secrets.nodes.values(), (before, *state)):
                found["fingerprints"][name] = installed
            secrets.check(bootstrap=False)
            secrets.rotate([name], NAME)
            assert secrets.current(name) == new
            assert secrets.needs_overlap(name, nodes_are_missing=False) == (before == old)
            assert secrets.needs_overlap(name, nodes_are_missing=True) == (new not in state)


@pytest.mark.parametrize("name", ALL)
def test_an_outdated_copy_cannot_undo_a_rotation(secrets, name):
    outdated = copy_of(secrets)
    secrets.rotate([name], NAME)
    install(secrets)
    with pytest.raises(PlanError, match=f"{name} differs"):
        outdated.check(bootstrap=False)


def test_clients_of_earlier_cas_accept_new_certificates_but_not_the_reverse(secrets):
    first = copy_of(secrets).path
    for _ in range(3):
        secrets.rotate(["ca.pem"], NAME)
        secrets.prepare_certificates({NAME}, NAME)
        install(secrets)
        for authority in first / "ca.pem", secrets.path / "ca.pem":
            certificates.check_public(secrets.path / f"{NAME}.pem", "new", NAME, [authority])
    with pytest.raises(PlanError, match="issuer"):
        certificates.check_public(first / f"{NAME}.pem", "old", NAME, [secrets.path / "ca.pem"])


def report_keys(secrets, text):
    for found in secrets.nodes.values():
        found["status"]["key_rotation"] = text


def test_old_keys_are_deleted_only_when_no_node_needs_them(secrets):
    unused = (
        "all secrets use key k. You can delete the older keys after {}-01-01T00:00:00.000Z, when"
    )
    old = secrets.read("secrets.key")
    secrets.rotate(["secrets.key"], NAME)
    with pytest.raises(PlanError, match="before all nodes have the new one"):
        secrets.delete_old_keys(immediately=True)
    install(secrets)
    outdated = copy_of(secrets)
    report_keys(secrets, "keep the older keys in secrets_key_file: logins still use them")
    with pytest.raises(PlanError, match="logins still use them"):
        secrets.delete_old_keys(immediately=True)
    report_keys(secrets, unused.format(2999))
    with pytest.raises(PlanError, match="2999"):
        secrets.delete_old_keys(immediately=False)

    report_keys(secrets, unused.format(2020))
    secrets.delete_old_keys(immediately=False)
    assert old not in secrets.read("secrets.key")
    assert secrets.read("previous/secrets.key") == old
    secrets.check(bootstrap=False)
    install(secrets)
    with pytest.raises(PlanError, match="differs"):
        outdated.check(bootstrap=False)
    outdated.check(bootstrap=False, allow_old_keys=True)


def test_a_key_that_was_deleted_by_hand_stays_on_the_hosts(secrets):
    secrets.rotate(["secrets.key"], NAME)
    install(secrets)
    secrets.write("secrets.key", secrets.read("secrets.key").split()[1])
    with pytest.raises(PlanError, match="differs"):
        secrets.check(bootstrap=False)


def test_unusable_certificates_are_rejected(secrets):
    chain, authority = secrets.path / f"{NAME}.pem", secrets.path / "ca.pem"
    assert certificates.key_problem(chain, secrets.path / "ca.key")
    with pytest.raises(PlanError, match="hostname mismatch"):
        certificates.check_public(chain, "public.pem", "other.example.com", [authority])
    signer = "-CA", authority, "-CAkey", secrets.path / "ca.key", "-copy_extensions", "copy"
    request = certificates.openssl(
        *("req", "-new", "-key", chain.with_suffix(".key"), "-subj", "/CN=expired"),
        *("-addext", f"subjectAltName=DNS:{NAME}"),
    ).stdout
    chain.write_text(
        certificates.openssl("x509", "-req", *signer, "-days", "0", stdin=request).stdout
    )
    with pytest.raises(PlanError, match="has expired"):
        certificates.check_public(chain, "public.pem", NAME, [authority])


def hosts_with(*known):
    return {index: {"deployment": deployment} for index, deployment in enumerate(known)}


def test_only_files_that_record_the_latest_deployment_are_current():
    first = deployments.successor({})
    second, rival = deployments.successor(first), deployments.successor(first)
    for known in ({}, {}), (first, second), (rival, second):
        assert deployments.check_current(second, hosts_with(*known), "") == second
    assert deployments.check_current(second, hosts_with(first, first), "") == first
    ahead = deployments.successor(rival)
    for ours, override in ({}, ""), (first, ""), (rival, ""), (ahead, ""), (first, 1):
        with pytest.raises(PlanError, match="outdated"):
            deployments.check_current(ours, hosts_with(first, second), override)
    assert deployments.check_current(first, hosts_with(first, second), 2) == second


def test_a_run_that_claimed_fewer_hosts_than_its_rival_is_outdated():
    winner, loser = deployments.successor({}), deployments.successor({})
    hosts = hosts_with(loser, winner, winner)
    assert deployments.check_current(winner, hosts, "") == winner
    with pytest.raises(PlanError, match="outdated"):
        deployments.check_current(loser, hosts, "")


def test_a_downgrade_is_found_whatever_the_files_name(tmp_path):
    (tmp_path / "erlmcp-0.9.0").mkdir()
    (tmp_path / "erlmcp-0.9.0/install.sh").touch()
    subprocess.run(["tar", "-czf", "erlmcp-2.0.0.tar.gz", "erlmcp-0.9.0"], cwd=tmp_path, check=True)
    version = deployments.package_version(tmp_path / "erlmcp-2.0.0.tar.gz")
    deployments.check_no_downgrade(version, {"a": {"version": ""}, "b": {"version": "0.9.0"}})
    with pytest.raises(PlanError, match="erlmcp_allow_downgrade"):
        deployments.check_no_downgrade(version, {"a": {"version": "0.10.0"}})


def test_an_unreachable_host_does_not_count_as_intact():
    intact, empty = ({"has_data": has_data, "status": {}} for has_data in (True, False))
    members.check_data({"a": intact, "b": intact}, 3)
    with pytest.raises(PlanError, match="others are unreachable"):
        members.check_data({"a": intact, "b": intact, "c": empty}, 5)


@pytest.mark.parametrize("name", ["erlmcp_node_name", "inventory_hostname", "group_names"])
def test_a_host_cannot_set_a_variable_that_selects_files(name):
    reported = {"discovered_interpreter_python": "/usr/bin/python3"}
    variables = {"groups": {"erlmcp": ["a"]}, "hostvars": {"a": {"ansible_facts": reported}}}
    facts.check(variables)
    reported[name] = "erlmcp@ca"
    with pytest.raises(PlanError, match="compromised"):
        facts.check(variables)
