"""Collect sanitizer reports from every process that a test starts.

The options are passed in the environment, so they also reach processes that the test does not
manage, such as the nodes of `erlmcp serve`. They have no effect on a build without sanitizers.
"""

import contextlib
import functools
import os
import pathlib
import re
import tempfile

# With GCC, UBSan writes only its summary line to log_path. The details go to standard error.
# Some tests preload a library, which then precedes the ASan runtime.
OPTIONS = {"ASAN_OPTIONS": "detect_leaks=1:verify_asan_link_order=0", "UBSAN_OPTIONS": "print_summary=1:print_stacktrace=1",
           "TSAN_OPTIONS": "print_summary=1"}
REPORT_LINES_MAX = 120
REPORT = re.compile(r"ERROR: \w+Sanitizer|SUMMARY: |runtime error: |fatal error|CHECK failed")


class SanitizerError(AssertionError):
    """A process reported a memory error, a leak, undefined behavior or a data race."""

    def __init__(self, report):
        summaries = dict.fromkeys(re.findall(r"SUMMARY: (.*)", report))
        super().__init__("\n".join(["; ".join(summaries) or "incomplete report", *report.splitlines()[:REPORT_LINES_MAX]]))


@functools.cache
def checks_leaks(program):
    """Whether a program was built with AddressSanitizer, which checks for leaks at exit."""
    return b"__asan_init" in pathlib.Path(program).read_bytes()


def replaces_allocator(program):
    """Whether a program was built with a sanitizer that makes its resident memory meaningless."""
    return checks_leaks(program) or b"__tsan_init" in pathlib.Path(program).read_bytes()


@contextlib.contextmanager
def checked():
    """Raise SanitizerError if a process started in the block reports, however the block ends."""
    with tempfile.TemporaryDirectory(prefix="erlmcp-sanitizers-") as directory:
        options = {name: f"{os.environ.get(name, '')}:{value}:log_path={directory}/report"
                   for name, value in OPTIONS.items()}
        previous = {name: os.environ.get(name, "") for name in options}
        os.environ.update(options)
        try:
            yield
        finally:
            os.environ.update(previous)  # variables that the test itself set remain
            logs = [path.read_text(errors="replace") for path in sorted(pathlib.Path(directory).iterdir())]
            if reports := [log for log in logs if REPORT.search(log)]:
                raise SanitizerError("\n".join(reports))
