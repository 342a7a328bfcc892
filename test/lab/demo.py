"""What the output of `make run` must show, with or without real partitions."""

import re

TICKET = r'session \S+\s+ticket \d+: "call \d+"'
STEPS = (
    r"will serve the stdio MCP server examples/tickets\.py",
    r"status page at \S*http://127\.0\.0\.1:\d+/",
    rf"through the URL, {TICKET}",
    r"MINORITY PARTITION DETECTED",
    r"directly at .*\s+refused: ",
    r"MAJORITY PARTITION",
    rf"through the URL, {TICKET}",
    rf"directly at \S+ {TICKET}",
    r"Shutting down minority partition\.\.\.",
    r"exited with code 76",
    rf"through the URL, {TICKET}",
    r"Node '.*' connected",
    r"3 reachable, 2 needed",
    rf"directly at \S+ {TICKET}",
    r"kill -9 .*\s+Outcome unknown",
    r"the ledger already has:\s+ticket",
    rf"through the URL, {TICKET}",
    r"Your turn",
    r"compared with the runbooks' targets and the ledger",
)
TIME = r"\d+\.\d\d s"


def check_output(text, partitions):
    assert ("packets are dropped" in text) == partitions, text
    assert ("partitions need network namespaces: run as root" in text) != partitions, text
    assert not re.search(
        "checking_upstreams|reading_tools|not ready: (starting|bootstrapping)", text
    ), text
    assert "Traceback" not in text, text
    assert len(set(re.findall(r"^client> .*, session (\S+)", text, re.MULTILINE))) == 1, text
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
        r"RB-008 +A node that rejoins +catches up +served 2 of 2 times +met",
        r"Ledger +Calls that succeeded +all ran +([1-9]\d*) of \1 ran +met",
        r"Ledger +Calls that were refused +none ran +0 of [1-9]\d* ran +met",
        r"Ledger +Calls of unknown outcome +may have run +[1-9]\d* of \d+ ran +met",
        r"Ledger +Calls that ran twice +none +0 of \d+ +met",
    )
    for row in rows:
        assert re.search(row, text), f"no {row} in: {text}"
    assert ("was not measured" in text) != partitions, text
