"""Summarize test results: tally.py DIRECTORY...

Lists the CPU time of each part, the slowest and the costliest programs, and every retry, skip and
failure, and counts the cases that belong to another tier. The last line is
`N passed, N failed`, followed by `, N skipped` if anything was skipped.

A program that prints TAP counts once per case, any other program once. A program that crashed or
timed out without a failed case counts as one failure, as does a part that did not complete
(NAME.broken) and a directory without results. A failure is followed by the command that repeats it.

With LAB_NO_SKIPS=1 in the environment, every skip is a failure. With REQUIRE_INSTALLED=1, as in CI, so
is a skip for lack of something that the Makefile installs.
"""

import collections
import json
import os
import pathlib
import re
import shlex
import sys

SKIPPED = re.compile(r"^ok\b(?: \d+)?(?: -)? ?(.*?) ?# SKIP ?(.*)$", re.MULTILINE)
RETRIED = re.compile(r"^# RETRY (.*)$", re.MULTILINE)
EXCLUDED = re.compile(r"^# EXCLUDED (\d+) (.*)$", re.MULTILINE)  # from test/lab/selection_plugin.py
HINT = re.compile(r"# (LOGS|REPEAT) (.*)")  # from test/lab/report_plugin.py
CPU_TIME = re.compile(r"# CPU (\d+\.\d) (\d+\.\d)\n?\Z")  # from tools/timed.sh
NOT_INSTALLED = re.compile(r"not installed|not built|tools/deps/|make deps")
NO_CASES = re.compile(r"^1\.\.0$", re.MULTILINE)
CASE = re.compile(r"^(not )?ok\b(?!.*# SKIP)(?: \d+)?(?: - )?(.*)$")
PYTEST_DETAILS = re.compile(
    r"^=+ (?:ERRORS|FAILURES) =+$", re.MULTILINE
)  # they quote the output of tests
LONGEST_REASON = 400
SLOWEST = 10


def output_summary(test):
    """Summarize a program's output by its first error, or else its last two lines."""
    output = test["stdout"] + "\n" + (test.get("stderr") or "")
    lines = [line.strip() for line in output.splitlines() if line.strip()]
    errors = [line for line in lines if " error: " in line]
    return f"{test['result'].lower()}: " + " / ".join(errors[:1] or lines[-2:])


def parse_cases(test):
    """The number of passed cases, and the name, reason and hints of each failed one."""
    if test["result"] == "SKIP":
        return 0, []
    passed, failed, note, after_failure = 0, [], "", False
    for line in test["stdout"].splitlines():
        if failed and (hint := HINT.match(line)):
            failed[-1][2][hint[1].lower()] = hint[2]
            continue
        case = CASE.match(line)
        if case is None:
            note = line[1:].strip() if line.startswith("#") else note
            if after_failure and line.startswith("#"):
                failed[-1][1] = note  # prefer the diagnostic that follows a failed case
            after_failure = False
            continue
        if case[1]:
            failed.append([case[2], note, {}])
        else:
            passed += 1
        note, after_failure = "", bool(case[1])
    if test["result"] == "OK":
        prints_tap = passed or failed or skips(test) or NO_CASES.search(test["stdout"])
        return passed if prints_tap else 1, failed
    return passed, failed or [["the program", output_summary(test), {}]]


def skips(test):
    """The name and reason of each skipped case, or of the program if it was skipped as a whole."""
    cases = SKIPPED.findall(test["stdout"])
    return cases or ([("the program", output_summary(test))] if test["result"] == "SKIP" else [])


def read_test(line):
    """Parse a line of Meson's log, and move the CPU time from the output to the field "cpu"."""
    test = {"cpu": 0.0, **json.loads(line)}
    for stream in ("stdout", "stderr"):  # Meson merges them for some tests
        test[stream] = test.get(stream) or ""
        if found := CPU_TIME.search(test[stream]):
            test["cpu"] = float(found[1]) + float(found[2])
            test[stream] = test[stream][: found.start()]
    test["stdout"] = PYTEST_DETAILS.split(test["stdout"])[0]
    return test


def read_log(path):
    return list(map(read_test, path.read_text().splitlines()))


def print_times(times):
    """Print the summary of a list of (seconds, CPU seconds, part, program)."""
    parts = collections.Counter()
    for _, cpu, part, _ in times:
        parts[part] += cpu
    for part, cpu in parts.items():
        print(f"part: {cpu:5.0f} s of CPU time  {part}")
    for label, column in (("slowest", 0), ("costliest", 1)):
        for seconds, cpu, _, name in sorted(times, key=lambda row: -row[column])[:SLOWEST]:
            print(f"{label}: {seconds:5.0f} s, {cpu:4.0f} s of CPU time  {name}")


def program_name(test):
    return test["name"].split(" / ")[-1]


def program_hints(log, test):
    """Say how to examine a whole program. tools/test.sh records the build beside Meson's log."""
    build = log.with_suffix(".build")
    if not build.exists():
        return {}
    command = ["meson", "test", "-C", build.read_text().strip(), "-v", program_name(test)]
    return {"logs": log.with_suffix(".txt"), "repeat": shlex.join(command)}


def is_allowed(skip):
    if os.environ.get("LAB_NO_SKIPS") == "1":
        return False
    return not (os.environ.get("REQUIRE_INSTALLED") == "1" and NOT_INSTALLED.search(skip))


def report(directories):
    """Print the summary and return the exit code."""
    passed = 0
    retried, skipped, failures, times = [], [], [], []
    hints = {}
    excluded = collections.Counter()
    for directory in map(pathlib.Path, directories):
        tests = [
            (log, test)
            for log in sorted(directory.glob("testlog-*.json"))
            for test in read_log(log)
        ]
        for log, test in tests:
            part = log.stem.removeprefix("testlog-")
            program = f"{part}, {program_name(test)}"
            good, bad = parse_cases(test)
            passed += good
            times.append((test["duration"], test["cpu"], part, program))
            retried += [f"{program}: {text}" for text in RETRIED.findall(test["stdout"])]
            for count, reason in EXCLUDED.findall(test["stdout"]):
                excluded[reason] += int(count)
            skipped += [f"{program}: {name}: {reason}" for name, reason in skips(test)]
            for name, reason, case_hints in bad:
                failures.append(f"{program}: {name}: {reason or 'no reason given'}")
                hints[failures[-1]] = case_hints or program_hints(log, test)
        broken = sorted(directory.glob("*.broken"))
        failures += [
            f"{part.stem}: could not be built or run, see its output above" for part in broken
        ]
        if not tests and not broken:
            failures.append(f"{directory.name}: nothing was run")
    allowed = [skip for skip in skipped if is_allowed(skip)]
    failures += [f"skip not allowed: {skip}" for skip in skipped if skip not in allowed]
    skipped = allowed
    print_times(times)
    if excluded:
        print(
            "cases of other tiers: "
            + ", ".join(f"{count} {reason}" for reason, count in excluded.most_common())
        )
    for label, lines in (("retried", retried), ("skipped", skipped), ("failed", failures)):
        for line in lines:
            print(f"{label}: {line[:LONGEST_REASON]}")
            for kind, hint in hints.get(line, {}).items():
                print(f"  {kind}: {hint}")
    print(
        f"{passed} passed, {len(failures)} failed"
        + (f", {len(skipped)} skipped" if skipped else "")
    )
    return 1 if failures else 0


if __name__ == "__main__":
    sys.exit(report(sys.argv[1:]))
