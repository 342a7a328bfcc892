"""Renders the Kubernetes manifests and validates them against the API schemas.

The renderer supports only the kustomize features in use and rejects all others. A test compares it
with kubectl, if installed. The schemas come from Debian's python3-kubernetes.
"""

import copy
import os
import re

import kubernetes.client as models
import yaml

TOP = os.path.dirname(os.path.dirname(os.path.dirname(os.path.abspath(__file__))))
KUBERNETES = os.path.join(TOP, "deploy", "kubernetes")
DEPTH_MAX = 40
KNOWN = {"apiVersion", "kind", "namespace", "resources", "configMapGenerator", "patches", "images"}
# Lists that Kubernetes merges by key. Other lists are replaced.
MERGE_KEYS = {"containers": "name", "env": "name", "volumes": "name", "volumeMounts": "mountPath"}
MODELS = {"NetworkPolicy": "V1NetworkPolicy", "StatefulSet": "V1StatefulSet",
          "Service": "V1Service", "Namespace": "V1Namespace", "ConfigMap": "V1ConfigMap",
          "ServiceAccount": "V1ServiceAccount", "PodDisruptionBudget": "V1PodDisruptionBudget"}
SIMPLE = {"str": str, "int": int, "bool": bool, "float": (int, float), "datetime": str}


def documents(path):
    with open(path, encoding="utf-8") as file:
        return [one for one in yaml.safe_load_all(file) if one]


def merge(base, patch):
    """A strategic merge: maps are merged, null removes, entries of a list are found by their names."""
    for key, value in patch.items():
        if value is None:
            base.pop(key, None)
        elif isinstance(value, dict) and isinstance(base.get(key), dict):
            merge(base[key], value)
        elif key in MERGE_KEYS:
            merge_list(base.setdefault(key, []), value, MERGE_KEYS[key])
        else:
            base[key] = value


def merge_list(base, patch, name):
    """Merge lists by key. New entries come first, as in kustomize."""
    known = {one[name]: one for one in base}
    for one in patch:
        if one[name] in known:
            merge(known[one[name]], one)
    base[:0] = [one for one in patch if one[name] not in known]


def config_map(generator, directory):
    data = dict(one.split("=", 1) for one in generator.get("literals", []))
    for name in generator.get("files", []):
        with open(os.path.join(directory, name), encoding="utf-8") as file:
            data[name] = file.read()
    return {"apiVersion": "v1", "kind": "ConfigMap", "metadata": {"name": generator["name"]}, "data": data}


def find(objects, wanted):
    return next(one for one in objects if one["kind"] == wanted["kind"]
                and one["metadata"]["name"] == wanted["metadata"]["name"])


def set_images(objects, images):
    """Override image names and tags in all pod templates."""
    for one in objects:
        for container in one.get("spec", {}).get("template", {}).get("spec", {}).get("containers", []):
            name, _, tag = container["image"].rpartition(":")
            for image in images:
                if image["name"] == name:
                    container["image"] = f"{image.get('newName', name)}:{image.get('newTag', tag)}"


def render(directory):
    """The objects of a kustomization."""
    custom = documents(os.path.join(directory, "kustomization.yaml"))[0]
    unknown = set(custom) - KNOWN
    if unknown:
        raise ValueError(f"{directory}: {unknown} is not supported")
    objects = []
    for name in custom["resources"]:
        path = os.path.normpath(os.path.join(directory, name))
        objects += render(path) if os.path.isdir(path) else documents(path)
    for generator in custom.get("configMapGenerator", []):
        made = config_map(generator, directory)
        if generator.get("behavior") == "merge":
            merge(find(objects, made), made)
        else:
            objects.append(made)
    for patch in custom.get("patches", []):
        for wanted in documents(os.path.join(directory, patch["path"])):
            merge(find(objects, wanted), copy.deepcopy(wanted))
    set_images(objects, custom.get("images", []))
    for one in objects:
        if one["kind"] != "Namespace":
            one["metadata"]["namespace"] = custom["namespace"]
    return objects


def schema_errors(value, model, where="", depth=0):
    """Validate a value against the named type and return a list of error messages."""
    if depth > DEPTH_MAX:
        return [f"{where}: nested too deeply"]
    if model == "object":
        return []
    if model in SIMPLE:
        good = isinstance(value, SIMPLE[model]) and not (model != "bool" and value in (True, False)
                                                         and isinstance(value, bool))
        return [] if good else [f"{where}: {value!r} is not of type {model}"]
    inner = re.match(r"(list|dict)(?:\[|\(str, )(.*)[\])]$", model)
    if inner:
        if not isinstance(value, list if inner.group(1) == "list" else dict):
            return [f"{where}: {value!r} is not of type {inner.group(1)}"]
        parts = enumerate(value) if inner.group(1) == "list" else value.items()
        return [one for key, part in parts
                for one in schema_errors(part, inner.group(2), f"{where}[{key}]", depth + 1)]
    return faults_of_object(value, getattr(models, model), where, depth)


def faults_of_object(value, model, where, depth):
    if not isinstance(value, dict):
        return [f"{where}: {value!r} is not of type {model.__name__}"]
    names = {shown: name for name, shown in model.attribute_map.items()}
    found = [f"{where}.{key}: {model.__name__} has no such field" for key in value
             if key not in names]
    for key in set(value) & set(names):
        found += schema_errors(value[key], model.openapi_types[names[key]], f"{where}.{key}", depth + 1)
    settings = {names[key]: value[key] for key in value if key in names}
    try:
        model(**settings)  # raises if a required field is missing
    except ValueError as why:
        found.append(f"{where}: {why}")
    return found
