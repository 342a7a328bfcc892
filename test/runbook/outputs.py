"""Compares the output that a page shows with the output of its commands.

A page shows real output. All of it must match, word for word, except for the values in VARIABLE and
LEADERSHIP, the width of columns and the wrapping of lines. A line with only "..." marks omitted lines.
"""

import re

OMITTED = re.compile(r"^ *\.\.\.$", re.M)
MEMBER_ROW = r"^( ?\d+[ *!]\S+) +"


def sort_lines(match):
    return "".join(sorted(match[0].splitlines(keepends=True)))


# What differs between two correct runs, as (pattern, replacement), in the order of application.
# Names of members, their states and their number must not be listed here.
VARIABLE = [
    (r"\x1b(\[[\d;?]*[A-Za-z]|\(B|>)", "\n"),  # watch draws a screen
    (r"\d{4}-\d\d-\d\dT[\d:.]+Z", "TIME"),
    (r"\b\d+\.\d+\.\d+\.\d+\b", "ADDRESS"),
    # docker ps, where engines differ in everything but the state and the name, and netstat
    (r"^[0-9a-f]{12} +erlmcp:.*? (Up|Exited \(\d+\)) .* (\S+) *$", r"CONTAINER \2 \1"),
    (r"(^CONTAINER .*\n)+", sort_lines),
    (r"^udp6? .*:53 +ESTABLISHED *\n", ""),  # a node is resolving a name
    (r"(^tcp6? .*:91\d\d .*ESTABLISHED *\n)+", "CONNECTIONS\n"),
    (r"^rtt min/avg/max/mdev = .*", "ROUND-TRIP"),
    # kubectl get
    (r"\b(\d+[hms])+(?= )|\b\d+ms$", "AGE"),
    (r"ADDRESS +\S+ +<none> +<none>", "ADDRESS HOST"),
    # Durations and identifiers
    (r"(?<![\w.-])\d+(\.\d+)?\s+(ms|s|min)\b", "DURATION"),
    (r"\b[0-9a-f]{16}(-\d+)?\b|(?<=session=)[0-9a-f]+", "ID"),
    (r"\b(term|index|stored|committed|applied)\s+\d+|(=> |pid=|\{ok,value,)\d+", r"\1\2 NUMBER"),
    # erlmcp-admin. The results of consistency checks appear a few seconds after a node has joined.
    (r"^(Checked  matches a majority at|Compared at) index .*\n", ""),
    (r"^Version  \S+$", "Version VERSION"),
    (MEMBER_ROW + r"(\w+ +(?:serving|fenced)) .*", r"\1 \2 FIGURES"),
    (r"^(\S+ +(?:leader|in_sync)) +\d.*", r"\1 FIGURES"),
    (r"^(  \S+ +up) +DURATION .*", r"\1 FIGURES"),
]
# Which node leads. With the directive leader=shown, this is compared too.
LEADERSHIP = [
    (r"^Leader +\S+@\S+,", "Leader NODE,"),
    (r"\bleader\s+\S+@\S+\s+in\s+term", "leader NODE in term"),
    (r"(: fenced for DURATION\n)[^;]*;", r"\1 HOW-THE-LEASE-ENDED;"),
    (MEMBER_ROW + r"(leader|follower|candidate|voter) ", r"\1 ROLE "),
    (r"\bleader( FIGURES|,\s*state_version)", r"in_sync\1"),
]


def normalize(text, rules):
    text += "\n"
    for pattern, replacement in rules:
        text = re.sub(pattern, replacement, text, flags=re.M)
    return text


def words_of(text):
    """Erlang terms are wrapped after any comma, so a comma also ends a word."""
    return text.replace(",", ", ").split()


def pattern_of(words):
    return (
        r"\s*"
        + "".join(re.escape(word) + ("\\s*" if word.endswith(",") else "\\s+") for word in words)[
            :-3
        ]
    )


def difference(shown, printed, compare_leader=False, variable=()):
    """Describe the first place where the printed output differs from the shown one, or return None.

    `variable` has further rules in the form of VARIABLE, which are applied first.
    """
    rules = [*variable, *VARIABLE, *([] if compare_leader else LEADERSHIP)]
    printed = normalize(printed, rules)
    parts = [words_of(normalize(part, rules)) for part in OMITTED.split(shown)]
    position = 0
    for number, words in enumerate(parts):
        if not words and len(parts) > 1:
            continue
        start = r"\A" if number == 0 else "^"
        end = r"\s*\Z" if number == len(parts) - 1 else r"[ \t\r]*$"
        found = re.compile(start + pattern_of(words) + end, re.M).search(printed, position)
        if not found:
            return describe(words, start, printed, position)
        position = found.end()
    return None


def describe(words, start, printed, position):
    """Say what follows the longest beginning of `words` that was printed."""
    for count in range(len(words), 0, -1):
        if found := re.compile(start + pattern_of(words[:count]), re.M).search(printed, position):
            return (
                f"after {' '.join(words[:count][-6:])!r}, the page shows {' '.join(words[count:][:6])!r}, "
                f"but the output has {' '.join(words_of(printed[found.end():])[:6])!r}"
            )
    return f"the page shows {' '.join(words[:6])!r}, which the output does not have at that place"
