"""Keeps doc/runbooks/specification.md complete and current."""

import json
import pathlib
import re

import pytest

import literate

PAGE = pathlib.Path(literate.RUNBOOKS, "specification.md").read_text(encoding="utf-8")
COMMANDS = json.loads(
    pathlib.Path(__file__).with_name("specification.json").read_text(encoding="utf-8")
)
# The original sections that need a row. Steps and scenarios stand for the section that contains them.
SECTIONS = {
    "RB-008": [
        "Overview",
        "Background",
        "Detection",
        "Step 1",
        "Step 2",
        "Step 3",
        "Step 4",
        "Configuration",
        "Troubleshooting",
        "Testing",
    ],
    "RB-010": [
        "Overview",
        "Symptoms",
        "Prerequisites",
        "Diagnosis",
        "Scenario 1",
        "Scenario 2",
        "Scenario 3",
        "Recovery Validation",
        "Prevention Measures",
        "Testing Procedures",
        "Escalation",
        "Runbook Metrics",
    ],
}


def page_errors(text):
    """Yield what is missing or outdated in the text of specification.md."""
    for runbook, sections in SECTIONS.items():
        table = text.partition(f"## Sections of {runbook}\n")[2].partition("\n## ")[0]
        mapped = {
            name for cell in re.findall(r"^\| (.+?) \|", table, re.M) for name in cell.split(", ")
        }
        yield from (
            f"{runbook}'s section {name} has no row" for name in sections if name not in mapped
        )
    deviations = text.partition("## Deviations\n")[2]
    for name in sorted({row["instead"] for row in COMMANDS if "instead" in row}):
        if f"<!-- {name} -->" not in deviations:
            yield f"no deviation is marked with <!-- {name} -->, which replaces a specified command"
    for path, test in re.findall(r"`((?:src|test|deploy|scripts)/[^`:]*)(?:::(\w+))?`", text):
        file = pathlib.Path(literate.TOP, path)
        if not file.exists():
            yield f"{path} does not exist"
        elif test and f"def {test}(" not in file.read_text(encoding="utf-8"):
            yield f"{path} has no {test}"


def test_page():
    """the page maps every section, explains every replaced command, and names only files and tests that exist"""
    assert not list(page_errors(PAGE))


@pytest.mark.parametrize(
    "old, new",
    [
        ("| Scenario 2 |", "| Other |"),
        ("<!-- RB-010.script -->", ""),
        ("replication/cluster/quorum.c", "cluster/renamed.c"),
        ("::test_chaos", "::test_renamed"),
    ],
)
def test_outdated_page(old, new):
    """a missing row or deviation, and a renamed file or test, are each reported"""
    assert len(list(page_errors(PAGE.replace(old, new)))) == 1


def test_each_docker_command_has_one_for_hosts():
    """nobody has to translate RB-008 or RB-010 at night"""
    blocks = [
        block
        for page, blocks in literate.runbooks().items()
        if page.startswith(("RB-008", "RB-010"))
        for block in blocks
        if block.runs_in_containers() and "docker " in block.script
    ]
    assert blocks
    assert [block.name for block in blocks if not block.on_hosts] == []
