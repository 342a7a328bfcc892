"""Run a file's test_* functions and print TAP for Meson.

The first docstring line is the test's description. A test that cannot run raises Skip. Each `not
ok` is followed by the error, a traceback and the test's notes. These also go to standard error,
which Meson shows on failure. All failures are summarized at the end.
"""

import os
import sys
import time
import traceback

import sanitizers

LINE_MAX = 400
REPORT_LINES_MAX = 120
_notes = []
_running = []


class Skip(Exception):
    """The reason why a test cannot run on this machine."""


def note(text):
    """Record diagnostics to print if the current test fails."""
    if _running:
        _notes.extend(text.splitlines())
    else:
        print(text, flush=True)


def retried(name, error):
    """Record a retry for tools/tally.py, and discard the notes of the failed attempt."""
    print(f"# RETRY {name}: {' '.join(error.split())[:LINE_MAX]}", flush=True)
    _notes.clear()


def reason(error):
    """Format an exception as one line."""
    return " ".join(f"{type(error).__name__}: {error}".split())


def traceback_lines(error):
    """Format the traceback, preferring frames in the lab directory."""
    here = os.path.dirname(os.path.abspath(__file__))
    frames = [frame for frame in traceback.extract_tb((error.__cause__ or error).__traceback__)
              if os.path.dirname(frame.filename) == here and frame.filename != __file__]
    return [f"{os.path.basename(frame.filename)}:{frame.lineno} {frame.name}: {frame.line}"
            for frame in frames or traceback.extract_tb(error.__traceback__)]


def print_line(line):
    """Print to standard output, and to standard error if that is a different file."""
    print(line, flush=True)
    if not os.path.sameopenfile(1, 2):
        print(line, file=sys.stderr, flush=True)


def print_comments(lines):
    """Print lines as TAP comments."""
    for line in lines:
        print_line("# " + line)


def run(number, name, test):
    """Run one test. Return its exception if it failed, otherwise None."""
    since = time.monotonic()
    _notes.clear()
    _running.append(name)
    try:
        with sanitizers.checked():
            test()
        print(f"ok {number} - {name} ({time.monotonic() - since:.1f} s)", flush=True)
    except Skip as error:
        print(f"ok {number} - {name} # SKIP {' '.join(str(error).split())[:LINE_MAX]}", flush=True)
    except Exception as error:  # continue with the remaining tests
        print_line(f"not ok {number} - {name}")
        print_comments([line[:LINE_MAX] for line in
              [reason(error)[:4 * LINE_MAX], *traceback_lines(error), *str(error).splitlines()[1:20], *_notes]])
        if isinstance(error, sanitizers.SanitizerError):
            print_comments(error.report.splitlines()[:REPORT_LINES_MAX])
        return error
    finally:
        _running.clear()
    return None


def main(names):
    """Run the test functions of a module: tap.main(globals()); arguments select by name."""
    tests = [value for name, value in names.items()
             if name.startswith("test_") and callable(value)]
    if len(sys.argv) > 1:
        tests = [test for test in tests if any(word in test.__name__ for word in sys.argv[1:])]
    if not tests:
        sys.exit(f"no test matches {sys.argv[1:]}")
    print(f"1..{len(tests)}", flush=True)
    failed = []
    for number, test in enumerate(tests, 1):
        name = (test.__doc__ or test.__name__).strip().splitlines()[0].rstrip(".")
        error = run(number, name, test)
        if error is not None:
            failed.append(f"failed: {test.__name__} ({name}): {reason(error)[:LINE_MAX]}")
    print_comments(failed)
    sys.exit(1 if failed else 0)
