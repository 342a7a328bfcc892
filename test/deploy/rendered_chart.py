"""Renders the Helm chart, and finds objects in the result."""

import functools
import json
import os
import pathlib
import re
import shutil
import subprocess
import tempfile

import yaml

import manifests
from balancers import find_helm

CHART = os.path.join(manifests.TOP, "deploy", "helm", "erlmcp")
# A call of `lookup`, with the kind and the name.
LOOKUP = re.compile(r'lookup "[^"]+" ("\w+") \S+ (\$\w+|\((?:[^()]|\([^()]*\))*\))')
NOTES = """kind: Notes
metadata: {name: notes}
text: {{ tpl (.Files.Get "NOTES.txt") . | toJson }}
"""


def helm_template(
    values, namespace="staging", directory=CHART, anonymous=True, kubernetes="1.34.0"
):
    """Render release "gw", and return the completed process.

    If `anonymous` is true, auth.allowAnonymous is set unless the values contain it.
    """
    if anonymous:
        values = {**values, "auth": {"allowAnonymous": True, **values.get("auth", {})}}
    return subprocess.run(
        [
            find_helm(),
            "template",
            "gw",
            directory,
            "--namespace",
            namespace,
            "--kube-version",
            kubernetes,
            "--values",
            "-",
        ],
        input=json.dumps(values),
        capture_output=True,
        text=True,
        check=False,
    )


def helm_upgrade(values, live):
    """Like helm_template(), but the chart finds the objects `live` in the cluster.

    The output also has the notes, as the `text` of an object of the kind Notes.
    """
    by_kind = {}
    for one in live:
        by_kind.setdefault(one["kind"], {})[one["metadata"]["name"]] = one
    with tempfile.TemporaryDirectory(prefix="erlmcp-chart-") as name:
        directory = shutil.copytree(CHART, pathlib.Path(name, "chart"))
        (directory / "live.json").write_text(json.dumps(by_kind))
        (directory / "templates/NOTES.txt").rename(directory / "NOTES.txt")
        (directory / "templates/notes.yaml").write_text(NOTES)
        for template in (directory / "templates").iterdir():
            template.write_text(
                LOOKUP.sub(
                    r'dig \1 \2 dict ($.Files.Get "live.json" | fromJson)', template.read_text()
                )
            )
        return helm_template(values, directory=directory)


def objects_of(done):
    assert done.returncode == 0, done.stderr
    return [one for one in yaml.safe_load_all(done.stdout) if one]


def chart(values, namespace="staging"):
    return objects_of(helm_template(values, namespace))


@functools.cache
def rb010_chart():
    with open(os.path.join(CHART, "values-rb-010.yaml"), encoding="utf-8") as file:
        return chart(yaml.safe_load(file), "erlmcp-prod")


def find_object(kind, name, objects=None):
    return next(
        one
        for one in objects or rb010_chart()
        if one["kind"] == kind and one["metadata"]["name"] == name
    )


def container_of(workload):
    return workload["spec"]["template"]["spec"]["containers"][0]


def environment(workload):
    """Return the literal variables of the first pod, with $(NAME) expanded as the kubelet does."""
    fields = {
        "metadata.name": workload["metadata"]["name"] + "-0",
        "metadata.namespace": workload["metadata"]["namespace"],
    }
    found = {}
    for one in container_of(workload)["env"]:
        value = one.get("value") or fields.get(
            one.get("valueFrom", {}).get("fieldRef", {}).get("fieldPath")
        )
        if value:
            for name, earlier in found.items():
                value = value.replace(f"$({name})", earlier)
            found[one["name"]] = value
    return found


def assert_valid(objects):
    for one in objects:
        if not one["apiVersion"].startswith("monitoring.coreos.com/"):
            found = manifests.schema_errors(one, manifests.MODELS[one["kind"]], one["kind"])
            assert not found, found
