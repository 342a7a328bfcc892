"""Tables in the documentation that show the results of a test file."""

import re


def compare_or_write(pytestconfig, document, rows):
    """Assert that a Markdown file has this table, or with --write replace the table there.

    rows are lists of strings, and the first is the header. Its first two cells identify the table,
    except for a version number at the end of the second.
    """
    lines = [f"| {' | '.join(row)} |\n" for row in rows]
    table = "".join([lines[0], "|---" * len(rows[0]) + "|\n", *lines[1:]])
    start = f"| {rows[0][0]} | {rows[0][1].rstrip('0123456789.')}"
    text = document.read_text(encoding="utf-8")
    [published] = re.findall(rf"^{re.escape(start)}.*\n(?:\|.*\n)+", text, re.MULTILINE)
    if pytestconfig.getoption("write"):
        document.write_text(text.replace(published, table), encoding="utf-8")
    else:
        assert published == table, f"run this file with --write; the results are:\n{table}"
