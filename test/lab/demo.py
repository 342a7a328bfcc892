"""What the output of `make run` must show, with or without real partitions."""

import re

STEPS = (
    r"MINORITY PARTITION DETECTED",
    r"greeting, lost\)\.'\s+\{error,\s*\{fenced",
    r"The majority continues to serve",
    r"greeting, during\)\.'\s+\{?ok",
    '"greeting">> => during',
    r"Shutting down minority partition\.\.\.",
    r"exited with code 76",
    r"greeting, while_down\)\.'\s+\{?ok",
    r"Node '.*' connected",
    r"3 reachable, 2 needed",
    '"greeting">> => while_down',
    r"Stockholm: sun for 4 days",
    r"Your turn",
    r"The runbooks' targets, and what this run measured",
)
TIME = r"\d+\.\d\d s"


def check_output(text, partitions):
    assert ("packets are dropped" in text) == partitions, text
    assert ("partitions need network namespaces: run as root" in text) != partitions, text
    assert not re.search(
        "checking_upstreams|reading_tools|not ready: (starting|bootstrapping)", text
    ), text
    position = 0
    for step in STEPS:
        found = re.compile(step).search(text, position)
        assert found, f"no {step} after: {text[position:]}"
        position = found.end()
    check_summary(text[position:], partitions)


def check_summary(text, partitions):
    """A busy machine may miss the targets that are times, but not the others."""
    rows = (
        rf"RB-010 +Detecting a partition +under 30 s +{TIME} +(met|MISSED)",
        rf"RB-010 +Recovering automatically +over 95% of cases +1 of 1, in {TIME} +met",
        rf"RB-010 +Recovering by a restart +under 5 min +{TIME} +(met|MISSED)",
        r"RB-008 +The isolated node +accepts no writes +rejected a write +met",
        rf"RB-008 +The other two nodes +continue to serve +{f'resumed in {TIME}' if partitions else 'accepted writes'} +met",
        rf"RB-008 +Shutdown, if enabled +after a 3 s delay +after {TIME} +(met|MISSED)",
        r"RB-008 +A node that rejoins +catches up +has 2 of 2 writes +met",
    )
    for row in rows:
        assert re.search(row, text), f"no {row} in: {text}"
    assert ("was not measured" in text) != partitions, text
