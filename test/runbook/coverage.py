"""Checks that the runbooks contain every command specified for RB-008 and RB-010.

specification.json lists the commands. One that cannot be run as written names the block that
replaces it in "instead", and gives the reason in "why".
"""

import json
import os
import sys

import literate

SPECIFICATION = os.path.join(os.path.dirname(os.path.abspath(__file__)), "specification.json")


def load():
    with open(SPECIFICATION, encoding="utf-8") as file:
        return json.load(file)


def find_block(row, blocks):
    """Return the block that contains a specified command, or None."""
    if "instead" in row:
        return next((block for block in blocks if block.name == row["instead"]), None)
    wanted = literate.normalize(row["command"])
    return next(
        (
            block
            for block in blocks
            if block.name.startswith(row["at"].split("/")[0])
            and any(
                wanted == one or one.endswith(" " + wanted)
                for one in map(
                    literate.normalize,
                    literate.commands_of(literate.with_rb010_names(block.script)),
                )
            )
        ),
        None,
    )


def main():
    executed = [
        block
        for blocks in literate.runbooks().values()
        for block in blocks
        if not block.skip_reason
    ]
    missing = [row for row in load() if find_block(row, executed) is None]
    for row in missing:
        print(f"{row['at']}: no runbook executes this command: {row['command']}", file=sys.stderr)
    return 1 if missing else 0


if __name__ == "__main__":
    sys.exit(main())
