"""The playbook's decisions, without hosts."""

import itertools
import json
import os
import pathlib
import re
import shlex
import shutil
import subprocess
import sys
import tarfile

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


def check_current(ours, known, override=""):
    """`known` has the deployments on three nodes and then on balancers, or None if a host is down."""
    hosts = {host: {"deployment": each} for host, each in enumerate(known) if each is not None}
    return deployments.check_current(ours, hosts, range(3), override)


def test_only_files_that_record_the_latest_deployment_are_current():
    first = deployments.successor({})
    second, rival = deployments.successor(first), deployments.successor(first)
    for known in ({}, {}), (first, second):
        assert check_current(second, known) == second
    assert check_current(second, (first, first)) == first
    ahead = deployments.successor(rival)
    for ours, override in ({}, ""), (first, ""), (rival, ""), (ahead, ""), (first, 1):
        with pytest.raises(PlanError, match="outdated"):
            check_current(ours, (first, second), override)
    assert check_current(first, (first, second), 2) == second


def test_of_two_simultaneous_runs_only_one_with_a_majority_of_the_nodes_is_current():
    winner, loser = deployments.successor({}), deployments.successor({})
    for known in (loser, winner, winner), (loser, winner, winner, loser, loser):
        assert check_current(winner, known) == winner
        with pytest.raises(PlanError, match="outdated"):
            check_current(loser, known)
    undecided = loser, winner, None
    for ours in winner, loser:
        with pytest.raises(PlanError, match="outdated"):
            check_current(ours, undecided)
    assert check_current(winner, undecided, 1) == loser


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


def test_a_single_node_needs_seeds_before_hosts_are_added():
    names = {host: f"erlmcp@{host}" for host in "abc"}
    empty = {"has_data": False, "status": {}, "lacks_seeds": True}
    status = {"serving": True, "leader": True, "voters": 1}
    single = {"has_data": True, "status": status, "lacks_seeds": True}
    hosts = {"a": single, "b": empty, "c": empty}
    with pytest.raises(PlanError, match="ERLMCP_SEED_NODES=erlmcp@a,erlmcp@b,erlmcp@c"):
        members.check_seeds(hosts, names)

    hosts["a"].update(lacks_seeds=False, status={**status, "serving": False})
    hosts["a"]["growth_blockers"] = ["ERLMCP_QUORUM_SIZE"]
    with pytest.raises(PlanError, match="ERLMCP_QUORUM_SIZE"):
        members.check_seeds(hosts, names)

    hosts["a"]["growth_blockers"] = []
    members.check_seeds(hosts, names)
    members.check_data(hosts, len(names))


@pytest.mark.parametrize("name", ["erlmcp_node_name", "inventory_hostname", "group_names"])
def test_a_host_cannot_set_a_variable_that_selects_files(name):
    reported = {"discovered_interpreter_python": "/usr/bin/python3"}
    variables = {"groups": {"erlmcp": ["a"]}, "hostvars": {"a": {"ansible_facts": reported}}}
    facts.check(variables)
    reported[name] = "erlmcp@ca"
    with pytest.raises(PlanError, match="compromised"):
        facts.check(variables)


@pytest.mark.parametrize("host", ["ca", "CA", "secrets", "previous/ca"])
def test_a_host_name_cannot_select_another_secret(secrets, host):
    with pytest.raises(PlanError, match="another secret's file"):
        secrets.prepare_certificates({host}, NAME)


INJECTIONS = ["10.0.0.1'$(id)'", "10.0.0.1\n", "fe80::1%'$(id)'", "10.0.0.1,0.0.0.0/0"]


@pytest.mark.parametrize("host", [*INJECTIONS, "b", "B", "a@b", ""])
def test_node_names_must_be_plain_and_distinct(host):
    names = {"a": "erlmcp@node-1.example.com", "b": "erlmcp@b", "c": "erl_mcp3@fd00::3"}
    members.check_names(names)
    with pytest.raises(PlanError, match="erlmcp_node_name"):
        members.check_names({**names, "a": f"other@{host}"})


@pytest.mark.parametrize(
    "field, address",
    [*itertools.product(["sources", "proxies"], [*INJECTIONS, 1]), ("sources", "0.0.0.0/0")],
)
def test_a_host_cannot_add_text_to_the_settings_of_others(field, address):
    hosts = {"a": {"sources": ["10.0.0.1", "fd00::1"], "proxies": ["10.1.0.0/16"]}}
    assert members.find_proxies(hosts, hosts, False) == ["10.0.0.1", "fd00::1"]
    assert members.find_proxies(hosts, hosts, True) == ["10.0.0.1", "10.1.0.0/16", "fd00::1"]
    hosts["a"][field].append(address)
    with pytest.raises(PlanError, match="^a reports .* compromised"):
        members.find_proxies(hosts, hosts, True)


# Satisfies the plan as the result of both erlmcp_inspect and erlmcp_compare.
EMPTY_HOST = {
    **dict.fromkeys(["has_data", "active", "restart"], False),
    **dict.fromkeys(["node_name", "version", "package", "http_port"], ""),
    **dict.fromkeys(["manual_settings", "missing_packages", "paths"], []),
    **dict.fromkeys(["status", "deployment"], {}),
    "fingerprints": dict.fromkeys(ALL, []),
}
DERIVED_NAMES = """
erlmcp:
  hosts: {a: {label: a}, b: {label: b}, c: {label: c}}
  vars:
    erlmcp_node_name: erlmcp@{{ ansible_local.label | default(label) }}
    erlmcp_settings: {ZONE: "{{ ansible_local.zone | default('west') }}"}
    erlmcp_public_name: mcp.example.com
    erlmcp_package: erlmcp.tar
    erlmcp_bootstrap: true
"""
SHOW_FILES = """
- hosts: erlmcp
  connection: local
  gather_facts: false
  tasks:
    - import_role: {name: erlmcp, tasks_from: plan}
    - debug:
        msg: "{{ inventory_hostname }} gets {{ erlmcp_key_files | map(attribute='src') | map('basename') | join(' ') }}"
    - debug:
        msg: "{{ erlmcp_join_settings | combine(erlmcp_node_settings) | erlmcp_environment }}"
"""


def plan_with_facts(tmp_path, hostile_module, reported, more_tasks="", **environment):
    """Run the role's plan, in which one module returns the facts `reported`. Returns the output."""
    if not shutil.which("ansible-playbook"):
        pytest.skip("not installed: ansible-playbook")
    site = shutil.copytree(pathlib.Path(TOP, "deploy"), tmp_path / "deploy") / "ansible"
    shutil.copytree(site / "example", site, dirs_exist_ok=True)
    (tmp_path / "scripts").symlink_to(pathlib.Path(TOP, "scripts"))
    (site / "inventory.yml").write_text(DERIVED_NAMES)
    (site / "show.yml").write_text(SHOW_FILES + more_tasks)
    with tarfile.open(site / "erlmcp.tar", "w") as package:
        package.addfile(tarfile.TarInfo("erlmcp-1.0.0/install.sh"))
    for module in "erlmcp_inspect", "erlmcp_compare":
        module_facts = reported if module == hostile_module else {}
        reply = json.dumps({**EMPTY_HOST, "ansible_facts": module_facts})
        script = f"#!/bin/sh\n# WANT_JSON\necho {shlex.quote(reply)}\n"
        (site / f"roles/erlmcp/library/{module}.py").write_text(script)

    result = subprocess.run(
        ["ansible-playbook", "show.yml"],
        cwd=site,
        env={
            "PATH": os.environ["PATH"],
            "HOME": tmp_path,
            "LC_ALL": "C.UTF-8",
            "ANSIBLE_REMOTE_TMP": tmp_path,
            **environment,
        },
        input="",
        capture_output=True,
        text=True,
        timeout=120,
    )
    return result.stdout + result.stderr


@pytest.mark.needs("third-party program")
@pytest.mark.parametrize(
    "module, reported",
    [
        pytest.param("erlmcp_inspect", {"label": "b"}, id="before the plan"),
        pytest.param("erlmcp_compare", {"ansible_local": {"label": "ca"}}, id="after the plan"),
    ],
)
def test_a_host_cannot_choose_its_key_with_a_fact(tmp_path, module, reported):
    output = plan_with_facts(tmp_path, module, reported)
    assert re.findall(r"\ba gets (.*)", output) == ["secrets.key a.pem a.key"], output
    assert set(re.findall(r"erlmcp@(\w+)", output)) == {"a", "b", "c"}, output


@pytest.mark.needs("third-party program")
def test_a_host_cannot_add_a_command_with_a_fact(tmp_path):
    output = plan_with_facts(tmp_path, "erlmcp_compare", {"ansible_local": {"zone": "'$(id)'"}})
    assert "ZONE must be one line of text" in " ".join(output.split())
    assert "$(id)" not in output


@pytest.mark.needs("third-party program")
def test_facts_must_not_become_variables(tmp_path):
    output = plan_with_facts(tmp_path, "erlmcp_inspect", {}, ANSIBLE_INJECT_FACT_VARS="1")
    assert "inject_facts_as_vars = false" in output
    assert "Inspect the hosts" not in output


SHOW_CHECKSUMS = """
    - debug: {msg: "{{ inventory_hostname }} has checksum {{ erlmcp_checksum }}"}
      vars: {erlmcp_settings: "{{ item }}", erlmcp_drop_in: ""}
      loop: [{}, {ERLMCP_HTTP_TRUSTED_PROXIES: 192.0.2.9}, {ERLMCP_LOG_LEVEL: debug}]
"""


@pytest.mark.needs("third-party program")
def test_new_proxies_need_no_restart(tmp_path):
    output = plan_with_facts(tmp_path, "", {}, SHOW_CHECKSUMS)
    plain, with_proxy, with_other_setting = re.findall(r"\ba has checksum (\w+)", output)
    assert with_proxy == plain
    assert with_other_setting != plain
