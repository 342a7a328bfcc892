"""The alerting rules that erlmcp ships."""

import glob
import os

import yaml

from lab import TOP

PROMETHEUS = os.path.join(TOP, "deploy", "prometheus")
RULES = sorted(glob.glob(os.path.join(PROMETHEUS, "rules", "*.yml")))


def rules():
    """{name of an alert: its rule}"""
    found = {}
    for path in RULES:
        with open(path, encoding="utf-8") as file:
            for group in yaml.safe_load(file)["groups"]:
                found.update({rule["alert"]: rule for rule in group["rules"]})
    return found
