"""The previous release's Helm values with this chart. test/kubernetes/test_upgrade.py runs a real upgrade."""

import json
import os
import re
import shutil
import subprocess

import pytest
import yaml

import manifests
from host import previous_tree
from rendered_chart import (
    chart as current_chart,
    environment,
    find_object,
    helm_template,
    helm_upgrade,
    objects_of,
)

CHART = os.path.join("deploy", "helm", "erlmcp")
CREDENTIAL = {"auth": {"apiKeys": True}}

pytestmark = pytest.mark.needs("third-party program")


def render(chart, *values_files):
    tools = os.environ.get("KUBERNETES_TOOLS") or os.path.join(
        os.environ["LAB_BUILD"], "..", "kubernetes"
    )
    helm = shutil.which(
        "helm", path=os.pathsep.join([os.path.join(tools, "bin"), os.environ["PATH"]])
    )
    if not helm:
        pytest.skip("helm is not installed: tools/deps/kubernetes.sh")
    done = subprocess.run(
        [
            helm,
            "template",
            "erlmcp",
            chart,
            "--kube-version",
            "1.34.0",
            "--values",
            "-",
            *(f"--values={file}" for file in values_files),
        ],
        input=json.dumps(CREDENTIAL),
        capture_output=True,
        text=True,
        check=False,
    )
    assert done.returncode == 0, done.stderr
    return {
        (one["kind"], one["metadata"]["name"]): one
        for one in yaml.safe_load_all(done.stdout)
        if one
    }


def test_reused_values(tmp_path):
    """with the previous release's defaults, which --reuse-values substitutes, the members are the same"""
    current = os.path.join(manifests.TOP, CHART)
    shutil.copytree(current, tmp_path / "chart")
    shutil.copy(previous_tree() / CHART / "values.yaml", tmp_path / "chart")
    reused, previous = render(tmp_path / "chart"), render(previous_tree() / CHART)
    expected = render(current)
    for key in ("StatefulSet", "erlmcp"), ("Service", "erlmcp"), ("Service", "erlmcp-direct"):
        assert reused[key] == expected[key]
    assert {key for key in previous if key[0] != "Job"} <= reused.keys()
    assert "Job" in {kind for kind, _ in reused}  # its name differs in each rendering
    for field in (
        "selector",
        "serviceName",
        "podManagementPolicy",
        "volumeClaimTemplates",
    ):  # immutable
        assert (
            expected["StatefulSet", "erlmcp"]["spec"][field]
            == previous["StatefulSet", "erlmcp"]["spec"][field]
        )


def test_reused_values_without_a_credential(tmp_path):
    """the previous release's defaults do not count as a choice of anonymous access"""
    chart = shutil.copytree(os.path.join(manifests.TOP, CHART), tmp_path / "chart")
    shutil.copy(previous_tree() / CHART / "values.yaml", chart)
    assert "auth.allowAnonymous=true" in helm_template({}, directory=chart, anonymous=False).stderr
    assert "ERLMCP_MCP_ALLOW_ANONYMOUS" in helm_template({}, directory=chart).stdout


def safeguards(objects):
    """Return the settings of the audit log, the names of the backup's objects, and the notes."""
    variables = environment(find_object("StatefulSet", "gw-erlmcp", objects))
    return (
        {name: value for name, value in variables.items() if "AUDIT" in name},
        {one["kind"] for one in objects if one["metadata"]["name"] == "gw-erlmcp-backup"},
        find_object("Notes", "notes", objects)["text"],
    )


def test_new_installation_keeps_its_defaults():
    """it has an audit log and backups, also after upgrades and during a restore, unless they are turned off"""
    installed = objects_of(helm_upgrade({}, []))
    audit, backup, notes = safeguards(installed)
    assert audit["ERLMCP_AUDIT_LOG"] == "/opt/erlmcp/data/audit.log"
    assert "StatefulSet" in backup
    assert "there is no audit log" not in notes
    assert "there are no backups" not in notes
    upgraded = objects_of(helm_upgrade({}, installed))
    assert safeguards(upgraded) == safeguards(installed)
    restoring = [one for one in upgraded if one["kind"] != "StatefulSet"]
    assert safeguards(objects_of(helm_upgrade({}, restoring))) == safeguards(installed)

    off = {"backup": {"enabled": False}, "settings": {"ERLMCP_AUDIT_LOG": ""}}
    audit, backup, _ = safeguards(objects_of(helm_upgrade(off, upgraded)))
    assert not audit
    assert not backup


def test_existing_release_keeps_its_values():
    """it gets neither an audit log nor backups in any upgrade, until it follows the notes"""
    live = objects_of(helm_template({}, directory=previous_tree() / CHART))
    for _ in range(2):
        live = objects_of(helm_upgrade({"backup": {"serviceAccount": {"create": True}}}, live))
        audit, backup, notes = safeguards(live)
        assert not audit
        assert not backup
        assert "Set settings.ERLMCP_AUDIT_LOG=" in notes
        assert "Set backup.enabled=true" in notes
    on = {"backup": {"enabled": True}, "settings": {"ERLMCP_AUDIT_LOG": "stdout"}}
    audit, backup, _ = safeguards(objects_of(helm_upgrade(on, live)))
    assert audit == {"ERLMCP_AUDIT_LOG": "stdout"}
    assert "StatefulSet" in backup


def test_changed_backup_volume():
    """a change that Kubernetes would reject is refused with its fix, but another spelling of the size is not"""
    live = current_chart({"backup": {"size": "1536Mi"}})
    assert helm_upgrade({"backup": {"size": "1.5Gi"}}, live).returncode == 0
    for change in {"size": "2Gi"}, {"size": "1536Mi", "storageClass": "remote"}:
        done = helm_upgrade({"backup": change}, live)
        assert "delete statefulset,pvc -l app=gw-erlmcp-backup" in done.stderr


def test_documented_values(tmp_path):
    """the values in the previous release's Kubernetes guides still work"""
    examples = [
        text
        for page in previous_tree().glob("doc/operations/kubernetes*.md")
        for text in re.findall(r"```yaml\n(.*?)```", page.read_text(), re.S)
    ]
    assert examples
    for number, text in enumerate(examples):
        (tmp_path / f"{number}.yaml").write_text(text)
    render(os.path.join(manifests.TOP, CHART), *tmp_path.iterdir())
