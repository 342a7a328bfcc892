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
from rendered_chart import helm_template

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
