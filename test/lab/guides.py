"""Turns the shell blocks of a guide into a script that checks their output."""

import pathlib
import re
import shlex

DOC = pathlib.Path(__file__).resolve().parents[2] / "doc"
EXPECT = """expect() { output=$(cat); echo "$output"; case $output in *"$1"*) ;; *) echo "MISSING: $1"; return 1 ;; esac; }\n"""


def blocks(page, language, heading=None):
    """Return the code blocks of a page below doc/, or of one of its sections."""
    text = (DOC / page).read_text("utf-8")
    if heading:
        text = text.split(f"\n## {heading}\n")[1].split("\n## ")[0]
    return re.findall(rf"```{language}\n(.*?)```", text, re.DOTALL)


def with_checks(script):
    """Require each command that has a comment to print that text. The script needs EXPECT."""
    return re.sub(r"^(.*?) +# (.*)$", lambda line: f"{{ {line[1]}; }} | expect {shlex.quote(line[2])}", script,
                  flags=re.MULTILINE)


def daily_tasks(platform, before):
    """Return the commands of "Daily tasks" for Hosts or Helm, with checks.

    `before` maps the start of a block to the commands that precede it: what the page leaves to the
    reader, such as editing a file, and checks of earlier blocks.
    """
    chosen = [block.removeprefix(f"# {platform}\n") for block in blocks("operations/daily-tasks.md", "sh")]
    script = "".join("".join(before.pop(start) for start in list(before) if block.startswith(start)) + with_checks(block)
                     for block in chosen if not block.startswith("# "))
    assert not before, f"no block starts with {list(before)}"
    return script
