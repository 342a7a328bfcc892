"""Runs the commands of a guide, and compares their output with what the page shows.

An `sh` block has commands that must succeed. A `console` block has commands that start with "$ ",
each followed by its standard output and standard error, which outputs.py compares.
"""

import pathlib
import re

import literate
import outputs

DOC = pathlib.Path(__file__).resolve().parents[2] / "doc"
EXPECT = """expect() { output=$(cat); echo "$output"; case $output in *"$1"*) ;; *) echo "MISSING: $1"; return 1 ;; esac; }\n"""


def section(page, heading=None):
    """Return the text of a page below doc/, or of one of its second-level sections."""
    text = (DOC / page).read_text("utf-8")
    return text.split(f"\n## {heading}\n")[1].split("\n## ")[0] if heading else text


def blocks(page, language, heading=None):
    """Return the code blocks of a page or of a section."""
    return re.findall(rf"```{language}\n(.*?)```", section(page, heading), re.DOTALL)


def commands(page, heading):
    """Return the blocks of commands in a section, in the form that Transcript.script() can skip."""
    return [block.removeprefix("$ ") for block in blocks(page, "(?:sh|console)", heading)]


def exchanges(console):
    """Return [(command, output)] for a console block."""
    found = []
    for part in re.split(r"^\$ ", console, flags=re.MULTILINE)[1:]:
        lines = part.splitlines(keepends=True)
        length = next(
            n for n in range(1, len(lines) + 1) if literate.is_complete("".join(lines[:n]))
        )
        found.append(("".join(lines[:length]).rstrip("\n"), "".join(lines[length:])))
    return found


class Transcript:
    """Turns guides into one or more shell scripts, and then checks what those printed.

    `variable` lists (pattern, replacement) for the values that differ between two correct runs, in
    addition to outputs.VARIABLE. Commands must succeed, unless they contain one of the words in
    `may_fail`, such as "can-i", whose exit status is an answer.
    """

    def __init__(self, variable=(), may_fail=()):
        self.variable = variable
        self.may_fail = set(may_fail)
        self.expected = []

    def script(self, page, heading=None, before=None, skip=()):
        """Return the commands of a page or of a section, for `bash -e`.

        `before` maps the start of a block to the commands that precede it: what the page leaves to
        the reader, such as editing a file. Blocks that start with one of `skip` are left out.
        """
        before, script = dict(before or {}), ""
        for language, block in re.findall(
            r"```(sh|console)\n(.*?)```", section(page, heading), re.DOTALL
        ):
            text = block.removeprefix("$ ")
            if not text.startswith(tuple(skip)):
                script += "".join(
                    before.pop(start) for start in list(before) if text.startswith(start)
                )
                script += (
                    block
                    if language == "sh"
                    else "".join(self.record(*one) for one in exchanges(block))
                )
        assert not before, f"no block of {page} starts with {list(before)}"
        return script

    def excerpt(self, page, heading, first, last):
        """Like script(), from the block that starts with `first` to the next that starts with `last`."""
        found = commands(page, heading)
        start = next(n for n, block in enumerate(found) if block.startswith(first))
        end = next(n for n, block in enumerate(found) if n >= start and block.startswith(last))
        return self.script(page, heading, skip=found[:start] + found[end + 1 :])

    def record(self, command, shown):
        """Return a script that marks the command's output."""
        number = len(self.expected)
        self.expected.append((command, shown))
        run = f"{{ {command}\n}} 2>&1" + (
            " || true" if self.may_fail & set(command.split()) else ""
        )
        return f"echo '--- begin {number}'\n{run}\necho; echo '--- end {number}'\n"

    def check(self, printed):
        """Fail unless every command of a console block has run, and printed what its page shows."""
        found = dict(re.findall(r"--- begin (\d+)\n(.*?)--- end \1\n", printed, re.DOTALL))
        problems = []
        for number, (command, shown) in enumerate(self.expected):
            output = found.get(str(number))
            problem = (
                "it did not run"
                if output is None
                else outputs.difference(shown, output, variable=self.variable)
            )
            if problem:
                problems.append(f"{command}: {problem}")
        assert not problems, "\n".join(problems)
