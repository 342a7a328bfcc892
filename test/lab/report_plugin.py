"""Add the logs of a failed test's fixtures to its report, list retries, and report each case to tools/tally.py."""

import re

import pytest

from lab import Lab

LINE_MAX = 400
RETRY = re.compile(r"^# RETRY .*", re.MULTILINE)


def pytest_addoption(parser):
    parser.addoption("--tap", action="store_true", help="print a TAP line as each case ends")


def pytest_configure(config):
    config.pluginmanager.register(CaseLines(config))


@pytest.hookimpl(hookwrapper=True, trylast=True)  # innermost, so that its output is captured
def pytest_runtest_call(item):
    outcome = yield
    for value in item.funcargs.values() if outcome.excinfo else ():
        if isinstance(value, Lab):
            value.aborted = True
        if hasattr(value, "show_logs") and issubclass(outcome.excinfo[0], Exception):
            value.show_logs()


def pytest_exception_interact(node, call):
    if call.excinfo.errisinstance(SystemExit):  # a Lab raises it on SIGINT or SIGTERM
        node.session.shouldstop = "received a signal"


def failure_line(report):
    crash = getattr(report.longrepr, "reprcrash", None)
    text = (
        f"{crash.path.rpartition('/')[2]}:{crash.lineno}: {crash.message}"
        if crash
        else str(report.longrepr)
    )
    return "# " + " ".join(text.split())[:LINE_MAX]


class CaseLines:
    """Prints one result per case, whereas pytest reports setup, call and teardown separately."""

    def __init__(self, config):
        self.config = config
        self.reports = []

    def pytest_runtest_logreport(self, report):
        self.reports.append(report)

    def pytest_runtest_logfinish(self, nodeid):
        reports, self.reports = self.reports, []
        lines = [line for _, text in reports[-1].sections for line in RETRY.findall(text)]
        if self.config.getoption("tap"):
            name = nodeid.partition("::")[2]
            if failures := [failure_line(report) for report in reports if report.failed]:
                lines += [f"not ok - {name}", *failures]
            elif reasons := [
                report.longrepr[2].removeprefix("Skipped: ") for report in reports if report.skipped
            ]:
                lines.append(f"ok - {name} # SKIP {' '.join(reasons[0].split())}")
            else:
                lines.append(f"ok - {name} ({sum(report.duration for report in reports):.1f} s)")
        if lines:
            terminal = self.config.get_terminal_writer()
            terminal.line("\n" + "\n".join(lines))
            terminal.flush()
