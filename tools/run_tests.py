"""Build and run one tier of tests (doc/internals/testing.md).

    run_tests.py check | test | system [AREA...] | release

A Meson test belongs to an area through the suite area-NAME. `test` runs every test that is not in
a known area or in the suite `release`, so a missing or misspelled area cannot drop a test.

A tier consists of parts, and a failed part does not stop the others. Each part leaves a Meson log
in build/results/TIER, or NAME.broken if it did not run to completion.
"""

import concurrent.futures
import dataclasses
import os
import pathlib
import shutil
import signal
import subprocess
import sys
import time

import tally

ROOT = pathlib.Path(__file__).resolve().parent.parent
BUILD = ROOT / os.environ.get("BUILD", "build")
JOBS = int(os.environ.get("JOBS", "2"))
IDLE = str(ROOT / "tools" / "idle.sh")
TSAN_OPTIONS = f"halt_on_error=1 ignore_noninstrumented_modules=1 suppressions={ROOT}/test/lab/threads.supp"

SANITIZED_AREAS = ["gateway", "interop"]
OPTIMIZED_AREAS = ["cluster", "storage", "operations", "load", "deploy", "containers", "clients"]
SUITE_AREAS = [*SANITIZED_AREAS, *OPTIMIZED_AREAS, "simulator", "analysis"]
AREAS = [*SUITE_AREAS, "clang", "threads", "fuzz"]  # the last three repeat tests on another build


@dataclasses.dataclass
class Part:
    name: str
    build: str  # a kind of tools/build.sh
    arguments: list  # for `meson test`
    jobs: int = JOBS
    background: bool = False  # does not depend on timing, so it runs while other parts wait


def include(areas):
    return [f"--suite=area-{area}" for area in areas]


def exclude(*suites):
    """Arguments that select the tests of `make test`, except for these suites."""
    return [f"--no-suite={suite}" for suite in (*(f"area-{area}" for area in SUITE_AREAS), "release", *suites)]


def system_parts(areas):
    # Areas on the same build share one Meson run, so that their parallel tests overlap.
    if selected := [area for area in SANITIZED_AREAS if area in areas]:
        yield Part("sanitized", "asan", include(selected), jobs=2)
    if "clang" in areas:
        yield Part("clang", "clang", exclude("area-core", "structure", "sim"))
        yield Part("clang-sim", "clang", ["--suite=sim"], background=True)
    if selected := [area for area in OPTIMIZED_AREAS if area in areas]:
        yield Part("optimized", "clang", include(selected), jobs=3)
    if "simulator" in areas:
        yield Part("simulator", "asan", include(["simulator"]), background=True)
    if "analysis" in areas:
        yield Part("analysis", "clang", include(["analysis"]), background=True)
    if "threads" in areas:
        yield Part("threads", "tsan", ["loop_thread", "lab events", "lab erlang"])
    if "fuzz" in areas:
        yield Part("fuzz", "fuzz", ["--suite=fuzz"])


def plan(tier, areas=()):
    """The parts of a tier, in order. Raises ValueError for an unknown tier or area."""
    if unknown := [area for area in areas if area not in AREAS]:
        raise ValueError(f"unknown area {unknown[0]}; the areas are: {' '.join(AREAS)}")
    tiers = {"check": [Part("check", "asan", exclude("area-core"))],
             "test": [Part("test", "asan", exclude())],
             "system": list(system_parts(areas or AREAS)),
             "release": [Part("release", "release", ["--suite=release", "--no-suite=deep-analysis", "--verbose"],
                              jobs=1),
                         Part("analysis", "clang", ["--suite=deep-analysis"], jobs=1)]}
    if tier not in tiers:
        raise ValueError(f"the first argument must be one of: {' '.join(tiers)}")
    return tiers[tier]


class Runner:
    """Runs parts in order, while one background worker builds ahead and runs background parts."""

    def __init__(self, results):
        self.results = results
        self.started = time.monotonic()
        self.processes = []

    def announce(self, text):
        minutes, seconds = divmod(int(time.monotonic() - self.started), 60)
        print(f"== [{minutes:2}:{seconds:02}] {text}", flush=True)

    def execute(self, *command):
        """Whether the command succeeded. Output is relayed by line, because parts share the terminal."""
        with subprocess.Popen(command, cwd=ROOT, start_new_session=True, text=True, errors="replace",
                              stdin=subprocess.DEVNULL, stdout=subprocess.PIPE, stderr=subprocess.STDOUT,
                              env={**os.environ, "TSAN_OPTIONS": TSAN_OPTIONS}) as process:
            self.processes.append(process)
            for line in process.stdout:
                print(line, end="", flush=True)
        return process.returncode == 0

    def interrupt(self, number, _frame):
        for process in self.processes:
            if process.poll() is None:
                os.killpg(process.pid, signal.SIGTERM)
        os._exit(128 + number)  # a normal exit would wait for the background queue

    def build(self, kind, background):
        self.announce(f"building {kind}")
        return self.execute(*([IDLE] if background else []), "tools/build.sh", kind)

    def run_part(self, part, build):
        if not build.result():
            self.announce(f"{part.name}: FAILED to build")
            return
        self.announce(f"{part.name}: running")
        log = BUILD / part.build / "meson-logs" / f"testlog-{part.name}{'-idle.sh' if part.background else ''}.json"
        log.unlink(missing_ok=True)
        passed = self.execute("meson", "test", "-C", BUILD / part.build, "--no-rebuild", "--print-errorlogs",
                              f"--num-processes={part.jobs}", "--timeout-multiplier=5",
                              f"--logbase=testlog-{part.name}", *part.arguments,
                              *(["--wrapper", IDLE] if part.background else []))
        if log.exists():
            shutil.copy(log, self.results / f"testlog-{part.name}.json")
            # Meson can also fail without logging a failed test, for example when it is killed.
            if passed or any(tally.parse_cases(test)[1] for test in tally.read_log(log)):
                (self.results / f"{part.name}.broken").unlink()
        self.announce(f"{part.name}: {'passed' if passed and log.exists() else 'FAILED'}")

    def run(self, parts):
        shutil.rmtree(self.results, ignore_errors=True)
        self.results.mkdir(parents=True)
        for part in parts:
            (self.results / f"{part.name}.broken").touch()
        with concurrent.futures.ThreadPoolExecutor(1) as worker:
            builds = {kind: worker.submit(self.build, kind, background=index > 0)
                      for index, kind in enumerate(dict.fromkeys(part.build for part in parts))}
            pending = [worker.submit(self.run_part, part, builds[part.build]) for part in parts if part.background]
            for part in parts:
                if not part.background:
                    self.run_part(part, builds[part.build])
            for future in pending:
                future.result()


def main(tier="", *areas):
    try:
        parts = plan(tier, areas)
    except ValueError as error:
        print(f"run_tests: {error}", file=sys.stderr)
        return os.EX_USAGE
    runner = Runner(BUILD / "results" / tier)
    for number in (signal.SIGINT, signal.SIGTERM, signal.SIGHUP):
        signal.signal(number, runner.interrupt)
    runner.run(parts)
    return tally.report([runner.results], allow_skips=tier != "release")


if __name__ == "__main__":
    sys.exit(main(*sys.argv[1:]))
