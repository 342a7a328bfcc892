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
)


def check_output(text, partitions):
    assert ("packets are dropped" in text) == partitions, text
    assert ("partitions need network namespaces: run as root" in text) != partitions, text
    assert not re.search("checking_upstreams|reading_tools|not ready: (starting|bootstrapping)", text), text
    position = 0
    for step in STEPS:
        found = re.compile(step).search(text, position)
        assert found, f"no {step} after: {text[position:]}"
        position = found.end()
