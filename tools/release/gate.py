#!/usr/bin/python3
"""Run the release tests that are due, and record their results (doc/internals/testing.md).

The steps are in gate.ini. Each result is appended to gate-results.txt when its step ends, so an
interrupted run continues with the step that it was in. Exits with 1 while a selected step is due.
"""

import argparse
import collections
import configparser
import contextlib
import datetime
import fcntl
import os
import pathlib
import re
import signal
import subprocess
import sys
import time

TOP = pathlib.Path(__file__).resolve().parents[2]
TABLE = "tools/release/gate.ini"
RECORD = "tools/release/gate-results.txt"
# What users get, and what packages it, as Git pathspecs. A pass outlasts this many changed lines there.
SHIPPED = """
    src subprojects deploy scripts meson.build meson_options.txt Makefile Dockerfile compose.yaml
    tools/install.sh tools/deps tools/release :!tools/release/gate*
""".split()
LATE_LINES_MAX = 100
STAGE_MINUTES_MAX = 40
STEP_HANGS_AFTER_S = 2 * 3600
STOP_GRACE_S = 60
POLL_S = 0.05
SEEDS_PER_COMMIT = 10_000
TAIL_LINES = 30
# The only variables of the caller that reach a step. Others could change what it builds or checks.
INHERITED = re.compile(
    r"HOME|USER|LOGNAME|SUDO_UID|TERM|TMPDIR|XDG_\w+|BUILD|JOBS|WERROR|\w*CCACHE\w*"
    r"|DOCKER_HOST|\w+_PROXY|SSL_CERT_\w+|\w+_CA_(BUNDLE|CERTS)|(NPM_CONFIG|CONDA|MAMBA)_\w+",
    re.IGNORECASE,
)
RESULT_LINE = re.compile(r"\S+ +\S+ +[0-9a-f]{12,} +(passed|FAILED) +\d+ +\d{4}-\d\d-\d\d")

Result = collections.namedtuple("Result", "version step commit outcome seconds date")


def git(*arguments):
    """Return the output of a Git command, or None if it fails, as it does for an unknown commit."""
    done = subprocess.run(["git", *arguments], cwd=TOP, capture_output=True, text=True, check=False)
    return done.stdout if done.returncode == 0 else None


def parse_table(text):
    """Return the settings of each step, by its name."""
    table = configparser.ConfigParser(interpolation=None)
    table.read_string(text)
    return {name: dict(table[name]) for name in table.sections()}


def current_version():
    return re.search(r"^  version: '(.*)',$", (TOP / "meson.build").read_text(), re.M)[1]


def results_of(step):
    """Return the results of a step for the current version, oldest first."""
    results = []
    for number, line in enumerate((TOP / RECORD).read_text().splitlines(), 1):
        if RESULT_LINE.fullmatch(line):
            results.append(Result(*line.split()))
        elif not line.startswith("#"):
            sys.exit(
                f"gate: {RECORD}:{number} is not a result. Delete the line, or restore the file"
            )
    version = current_version()
    return [result for result in results if (result.version, result.step) == (version, step)]


def changed_lines(commit, paths):
    """Count the lines that differ between a commit and HEAD. A binary file exceeds every limit."""
    rows = git("diff", "--numstat", "--no-renames", commit, "HEAD", "--", *paths).splitlines()
    counts = [count for row in rows for count in row.split()[:2]]
    return sum(LATE_LINES_MAX + 1 if count == "-" else int(count) for count in counts)


def why_due(step, settings):
    """Return why a step has to run, or None if its last pass still counts."""
    results = results_of(step)
    if not results:
        return f"it has not run for {current_version()}"
    commit = results[-1].commit
    if results[-1].outcome != "passed":
        return f"it failed on {commit}"
    tested_table = git("show", f"{commit}:{TABLE}")
    if tested_table is None:
        return f"it passed on {commit}, which is not in this repository"
    if parse_table(tested_table).get(step, {}).get("run") != settings["run"]:
        return f"its command has changed since {commit}"
    for path in settings.get("watch", "").split():
        if changed_lines(commit, [path]):
            return f"{path} has changed since {commit}"
    if changed_lines(commit, SHIPPED) > LATE_LINES_MAX:
        return f"more than {LATE_LINES_MAX} shipped lines have changed since {commit}"
    return None


def clean_commit():
    """Return the commit that the files belong to. A result for any others would name the wrong code."""
    changes = git("status", "--porcelain", "--", ".", f":!{RECORD}")
    if changes is None:
        sys.exit("gate: cannot record results outside a Git checkout")
    if changes:
        sys.exit(
            f"gate: cannot record results until these changes are committed:\n{changes.rstrip()}"
        )
    return git("rev-parse", "--short=12", "HEAD").strip()


def first_seeds(step, commit):
    """Derive a range of seeds from this commit, and from each on which the step has just failed.

    Without the latter, any new commit would hide a failing seed.
    """
    commits = [commit]
    for result in reversed(results_of(step)):
        if result.outcome == "passed":
            break
        commits.append(result.commit)
    return sorted({(int(one[:5], 16) + 1) * SEEDS_PER_COMMIT for one in commits})


def step_environment(step, commit):
    environment = {name: value for name, value in os.environ.items() if INHERITED.fullmatch(name)}
    build = environment.setdefault("BUILD", "build")
    environment.setdefault("JOBS", "2")
    return environment | {
        # The system's programs, not those of a version manager.
        "PATH": f"/usr/local/bin:/usr/bin:{os.environ['PATH']}",
        "LANG": "C.UTF-8",
        "LAB_BUILD": f"{build}/release",
        "LAB_NO_SKIPS": "1",
        "FIRST_SEEDS": " ".join(map(str, first_seeds(step, commit))),
    }


def stop_group(process):
    """Let a step remove its clusters, and then kill what remains of it."""
    with contextlib.suppress(ProcessLookupError):
        os.killpg(process.pid, signal.SIGTERM)
        deadline = time.monotonic() + STOP_GRACE_S
        while time.monotonic() < deadline:
            process.poll()
            os.killpg(process.pid, 0)
            time.sleep(POLL_S)
        os.killpg(process.pid, signal.SIGKILL)


def succeeds(command, environment, log):
    """Run a step to its end, unless it hangs or a signal arrives. After a signal, exit."""
    # A handler that raised an exception could interrupt Popen, and leave the step running.
    received = []
    handlers = {
        number: signal.signal(number, lambda number, _: received.append(number))
        for number in (signal.SIGINT, signal.SIGTERM, signal.SIGHUP)
    }
    process = subprocess.Popen(
        ["bash", "-e", "-o", "pipefail", "-c", command],
        cwd=TOP,
        env=environment,
        stdin=subprocess.DEVNULL,
        stdout=log,
        stderr=log,
        start_new_session=True,
    )
    deadline = time.monotonic() + STEP_HANGS_AFTER_S
    while process.poll() is None and not received and time.monotonic() < deadline:
        time.sleep(POLL_S)
    status = process.returncode
    if status is None:
        print("gate: stopping the step, which was interrupted or hangs", file=log, flush=True)
        stop_group(process)
    for number, handler in handlers.items():
        signal.signal(number, handler)
    if received:
        sys.exit(128 + received[0])
    return status == 0


def run_step(step, settings):
    commit = clean_commit()
    environment = step_environment(step, commit)
    log_path = pathlib.Path(
        environment["BUILD"], "results", "release", step.replace("/", "-") + ".log"
    )
    (TOP / log_path).parent.mkdir(parents=True, exist_ok=True)
    print(f"gate: {step}: running, with its output in {log_path}", flush=True)
    began = time.monotonic()
    with open(TOP / log_path, "w", encoding="utf-8") as log:
        command = f"{settings['prepare']}\n{settings['run']}"
        print(f"FIRST_SEEDS='{environment['FIRST_SEEDS']}'\n{command}\n", file=log, flush=True)
        passed = succeeds(command, environment, log)
    seconds = round(time.monotonic() - began)
    if clean_commit() != commit:
        sys.exit(f"gate: cannot record {step}, because the commit changed while it ran")
    outcome = "passed" if passed else "FAILED"
    result = Result(current_version(), step, commit, outcome, seconds, datetime.date.today())
    with open(TOP / RECORD, "a", encoding="utf-8") as record:
        print("{} {:<22} {} {} {:>5} {}".format(*result), file=record)
    if not passed:
        print(*(TOP / log_path).read_text(errors="replace").splitlines()[-TAIL_LINES:], sep="\n")
    print(f"gate: {step}: {outcome} after {seconds / 60:.1f} minutes", flush=True)


def run_due_steps(steps):
    with open(TOP / RECORD, encoding="utf-8") as lock:
        try:
            fcntl.flock(lock, fcntl.LOCK_EX | fcntl.LOCK_NB)
        except BlockingIOError:
            sys.exit("gate: the release tests are already running in this checkout")
        for step, settings in steps.items():
            if why_due(step, settings):
                run_step(step, settings)


def summarize(steps):
    """Print the state of each step and the duration of each stage. Return the number of due steps."""
    stage_minutes = collections.Counter()
    due = 0
    for step, settings in steps.items():
        if reason := why_due(step, settings):
            print(f"{step:<22} due: {reason}")
            due += 1
            continue
        result = results_of(step)[-1]
        minutes = int(result.seconds) / 60
        stage_minutes[step.partition("/")[0]] += minutes
        print(f"{step:<22} passed on {result.commit} in {minutes:.1f} minutes")
    for stage, minutes in stage_minutes.items():
        advice = (
            f"; split or shorten it to {STAGE_MINUTES_MAX}" if minutes > STAGE_MINUTES_MAX else ""
        )
        print(f"stage {stage}: {minutes:.0f} minutes{advice}")
    print(f"{len(steps) - due} passed in {stage_minutes.total():.0f} minutes, {due} due")
    return due


def main():
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--check", action="store_true", help="only list the state of the steps")
    parser.add_argument("names", nargs="*", metavar="STAGE[/STEP]", help="the default is all steps")
    options = parser.parse_args()
    table = parse_table((TOP / TABLE).read_text())
    steps = {} if options.names else table
    for name in options.names:
        matches = {step: table[step] for step in table if name in (step, step.partition("/")[0])}
        if not matches:
            parser.error(f"{name} is not a stage or step of {TABLE}")
        steps |= matches
    if not options.check:
        run_due_steps(steps)
    return 1 if summarize(steps) else 0


if __name__ == "__main__":
    sys.exit(main())
