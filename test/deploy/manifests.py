"""Validates Kubernetes objects against the API schemas of Debian's python3-kubernetes."""

import os
import re

import kubernetes.client as models

TOP = os.path.dirname(os.path.dirname(os.path.dirname(os.path.abspath(__file__))))
DEPTH_MAX = 40
MODELS = {
    kind: "V1" + kind
    for kind in (
        "ConfigMap",
        "Deployment",
        "Ingress",
        "Job",
        "Namespace",
        "NetworkPolicy",
        "PodDisruptionBudget",
        "Role",
        "RoleBinding",
        "Secret",
        "Service",
        "ServiceAccount",
        "StatefulSet",
    )
}
# Fields that are newer than the schemas of Debian 12.
NEWER_FIELDS = {"podFailurePolicy", "restartPolicy", "unhealthyPodEvictionPolicy"}
SIMPLE = {"str": str, "int": int, "bool": bool, "float": (int, float), "datetime": str}


def schema_errors(value, model, where="", depth=0):
    """Validate a value against the named type and return a list of error messages."""
    if depth > DEPTH_MAX:
        return [f"{where}: nested too deeply"]
    if model == "object":
        return []
    if model in SIMPLE:
        good = isinstance(value, SIMPLE[model]) and not (
            model != "bool" and value in (True, False) and isinstance(value, bool)
        )
        return [] if good else [f"{where}: {value!r} is not of type {model}"]
    inner = re.match(r"(list|dict)(?:\[|\(str, )(.*)[\])]$", model)
    if inner:
        if not isinstance(value, list if inner.group(1) == "list" else dict):
            return [f"{where}: {value!r} is not of type {inner.group(1)}"]
        parts = enumerate(value) if inner.group(1) == "list" else value.items()
        return [
            one
            for key, part in parts
            for one in schema_errors(part, inner.group(2), f"{where}[{key}]", depth + 1)
        ]
    return faults_of_object(value, getattr(models, model), where, depth)


def faults_of_object(value, model, where, depth):
    if not isinstance(value, dict):
        return [f"{where}: {value!r} is not of type {model.__name__}"]
    names = {shown: name for name, shown in model.attribute_map.items()}
    found = [
        f"{where}.{key}: {model.__name__} has no such field"
        for key in value
        if key not in names and key not in NEWER_FIELDS
    ]
    for key in set(value) & set(names):
        found += schema_errors(
            value[key], model.openapi_types[names[key]], f"{where}.{key}", depth + 1
        )
    settings = {names[key]: value[key] for key in value if key in names}
    try:
        model(**settings)  # raises if a required field is missing
    except ValueError as why:
        found.append(f"{where}: {why}")
    return found
