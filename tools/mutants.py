"""Apply each patch in test/mutants to a copy of the tree and check that a test detects it.

  mutants.py check                     verify that all patches still apply
  mutants.py run [--build DIR] [--jobs N] [NAME...]

A patch starts with a description of the bug, followed by `field: value` lines:
  rule       the rule or guarantee that it violates
  caught-by  `sim CHECKER [or CHECKER]`, `TEST_PROGRAM: FAILING_CASE` or `PYTHON_FILE: FAILING_CASE`
  sim        simulator options that trigger the bug sooner
  seeds      the number of seeds to try (default 200)
A mutant is caught only if the named checker or test fails with the patch and passes without it.
"""

import argparse
import filecmp
import os
import pathlib
import queue
import re
import shutil
import subprocess
import sys
import threading
import time

ROOT = pathlib.Path(__file__).resolve().parent.parent
PATCHES = ROOT / "test" / "mutants"
SEEDS = 200
TEST_SECONDS = 300
SIM_SECONDS = 1800
FIELDS = ("rule", "caught-by", "sim", "seeds")
FAILURE = re.compile(r"^seed (\d+)(?:, \d+ nodes)?: ([a-z-]+): ?(.*)")
FAILED_CASE = re.compile(r"^not ok \d+ - (\w+)", re.MULTILINE)
FAILED_PYTHON_CASE = re.compile(r"^FAILED \S+?::(\w+)", re.MULTILINE)
PYTEST = [
    "/usr/bin/python3",
    "-B",
    "-m",
    "pytest",
    "-rf",
]  # Debian's modules require Debian's interpreter
LAB_PROGRAMS = ["src/cmd/erlmcp", "src/cmd/erlmcp-admin", "src/cmd/epmd", "src/cmd/erl"]


class Mutant:
    """A patch and the header fields."""

    def __init__(self, path):
        self.path = path
        self.name = path.stem
        head = path.read_text().split("\n--- ", 1)[0]
        fields = dict.fromkeys(FIELDS, "")
        text = []
        for line in head.splitlines():
            field, colon, value = line.partition(":")
            if colon and field in FIELDS:
                fields[field] = value.strip()
            elif line.strip():
                text.append(line.strip())
        self.bug = " ".join(text)
        self.rule = fields["rule"]
        self.options = fields["sim"].split()
        self.seeds = int(fields["seeds"] or SEEDS)
        self.first = self.plan_seed(path) if "--plan" in self.options else 1
        how, _, what = fields["caught-by"].partition(" ")
        self.in_sim = how == "sim"
        self.checkers = what.split(" or ") if self.in_sim else []
        self.test = "" if self.in_sim else how.rstrip(":")
        self.case = "" if self.in_sim else what
        if not (self.bug and self.rule and how and what):
            sys.exit(f"{path.name}: the header needs a description, rule: and caught-by:")

    def plan_seed(self, path):
        """Return the seed with which the regression schedule originally failed."""
        plan = path.parents[2] / self.options[self.options.index("--plan") + 1]
        return int(re.search(r"^seed (\d+)", plan.read_text(), re.M)[1])

    @property
    def in_lab(self):
        return self.test.endswith(".py")

    @property
    def targets(self):
        if self.in_lab:
            return LAB_PROGRAMS
        return ["sim/sim" if self.in_sim else self.test]

    @property
    def selection(self):
        """What is run: a whole C program, but only one case of a Python file."""
        return f"{self.test}::{self.case}" if self.in_lab else self.test


class Failure(Exception):
    """Why a mutant does not count as caught."""


def git_apply(tree, mutant, *options):
    """Run git apply without repository discovery, so that paths are relative to tree."""
    return subprocess.run(
        ["git", "apply", *options, str(mutant.path)],
        cwd=tree,
        capture_output=True,
        text=True,
        env={**os.environ, "GIT_CEILING_DIRECTORIES": str(tree.parent)},
        check=False,
    )


def update_copy(tree):
    """Sync the copy with the source tree. Unchanged files keep their mtime to avoid rebuilds."""
    listed = subprocess.run(
        [str(ROOT / "tools" / "files.sh")], capture_output=True, text=True, check=True
    ).stdout.split("\n")
    wanted = {name for name in listed if name and not name.startswith("test/fuzz/corpus/")}
    # The source of a library that has no package is not tracked, and Meson unpacks it in the copy.
    wanted |= {str(path.relative_to(ROOT)) for path in ROOT.glob("subprojects/packagecache/*.gz")}
    for name in wanted:
        source, copy = ROOT / name, tree / name
        if copy.exists() and filecmp.cmp(source, copy, shallow=False):
            continue
        copy.parent.mkdir(parents=True, exist_ok=True)
        shutil.copyfile(source, copy)
        shutil.copymode(source, copy)
    for path in tree.rglob("*"):
        name = str(path.relative_to(tree))
        if path.is_file() and name not in wanted and not name.startswith("subprojects/"):
            path.unlink()


class Workspace:
    """A copy of the tree and its build directory."""

    def __init__(self, directory):
        self.tree = directory / "tree"
        self.build = directory / "build"
        self.baseline = directory / "sound"
        self.tested = set()
        self.tree.mkdir(parents=True, exist_ok=True)

    def prepare(self, targets):
        update_copy(self.tree)
        if not (self.build / "build.ninja").exists():
            libraries = ROOT / os.environ.get("BUILD", "build")
            compiler = subprocess.check_output([ROOT / "tools/compiler.sh"], text=True).strip()
            subprocess.run(
                [
                    "meson",
                    "setup",
                    str(self.build),
                    str(self.tree),
                    "--buildtype=release",
                    f"-Dlibraries_dir={libraries}",
                ],
                check=True,
                env={**os.environ, "CC": compiler},
                stdout=subprocess.DEVNULL,
            )
        for target in targets:
            self.make(target)
        shutil.copy2(self.build / "sim" / "sim", self.baseline)

    def make(self, *targets):
        done = subprocess.run(
            ["nice", "ninja", "-C", str(self.build), "-j1", *targets],
            capture_output=True,
            text=True,
            check=False,
        )
        if done.returncode != 0:
            raise Failure("does not compile:\n" + "\n".join(done.stdout.splitlines()[-15:]))

    def simulate(self, program, mutant, first, seeds):
        """Return (seed, checker, message) for the first failing seed, or None."""
        command = [
            "nice",
            str(program),
            "--seed",
            str(first),
            "--seeds",
            str(seeds),
            *mutant.options,
        ]
        with subprocess.Popen(command, cwd=self.tree, stdout=subprocess.PIPE, text=True) as process:
            limit = threading.Timer(SIM_SECONDS, process.kill)
            limit.start()
            try:
                for line in process.stdout:
                    found = FAILURE.match(line)
                    if found:
                        return int(found[1]), found[2], found[3]
                if process.wait() != 0:
                    raise Failure("the simulator failed without reporting a seed")
            finally:
                limit.cancel()
                process.kill()
        return None

    def run_simulator(self, mutant):
        found = self.simulate(self.build / "sim" / "sim", mutant, mutant.first, mutant.seeds)
        if found is None:
            raise Failure(f"survives {mutant.seeds} seeds")
        seed, checker, text = found
        if checker not in mutant.checkers:
            raise Failure(f"caught by {checker} (seed {seed}), not {mutant.checkers}: {text}")
        if self.simulate(self.baseline, mutant, seed, 1) is not None:
            raise Failure(f"seed {seed} fails without the bug, too")
        if "--plan" in mutant.options:
            plan = pathlib.Path(mutant.options[mutant.options.index("--plan") + 1])
            return f"`{checker}`", f"{seed} of `{plan.stem}`", text
        return f"`{checker}`", str(seed), text

    def run_test(self, mutant):
        """Return the names of the failed cases, and whether the program failed."""
        if mutant.in_lab:
            command, failed_case = [*PYTEST, mutant.selection], FAILED_PYTHON_CASE
        else:
            command, failed_case = ["nice", str(self.build / mutant.test)], FAILED_CASE
        done = subprocess.run(
            command,
            cwd=self.tree,
            capture_output=True,
            text=True,
            timeout=TEST_SECONDS,
            env={**os.environ, "CMOCKA_MESSAGE_OUTPUT": "TAP", "LAB_BUILD": str(self.build)},
            check=False,
        )
        return failed_case.findall(done.stdout), done.returncode != 0

    def run_named_case(self, mutant):
        cases, failed = self.run_test(mutant)
        if not failed:
            raise Failure(f"{mutant.test} passes")
        if mutant.case not in cases:
            raise Failure(f"{mutant.test} fails in {cases}, not in {mutant.case}")
        name = pathlib.Path(mutant.test).name
        return f"{name}: {mutant.case.replace('_', ' ')}", "", mutant.case

    def try_mutant(self, mutant):
        """Return (detector, seeds, failure message), or raise Failure if the mutant is not caught."""
        if not mutant.in_sim and mutant.selection not in self.tested:
            self.make(*mutant.targets)
            if self.run_test(mutant)[1]:
                raise Failure(f"{mutant.selection} fails without the bug, too")
            self.tested.add(mutant.selection)
        applied = git_apply(self.tree, mutant)
        if applied.returncode != 0:
            raise Failure("does not apply: " + applied.stderr.strip())
        try:
            self.make(*mutant.targets)
            return self.run_simulator(mutant) if mutant.in_sim else self.run_named_case(mutant)
        finally:
            reverted = git_apply(self.tree, mutant, "-R")
            assert reverted.returncode == 0, reverted.stderr


def work(workspace, waiting, caught):
    while True:
        try:
            mutant = waiting.get_nowait()
        except queue.Empty:
            return
        begin = time.monotonic()
        try:
            by, seeds, text = workspace.try_mutant(mutant)
            print(
                f"{mutant.name}: {by}, {seeds or 'test'}, {time.monotonic() - begin:.0f} s: {text}",
                flush=True,
            )
            caught.append(mutant)
        except (Failure, subprocess.TimeoutExpired) as error:
            print(f"{mutant.name}: NOT CAUGHT: {error}", flush=True)


def run(options, mutants):
    begin = time.monotonic()
    waiting = queue.Queue()
    caught = []
    threads = []
    for mutant in mutants:
        waiting.put(mutant)
    workspaces = [
        Workspace(pathlib.Path(options.build).resolve() / str(i)) for i in range(options.jobs)
    ]
    for workspace in workspaces:
        workspace.prepare({"sim/sim"})
    for workspace in workspaces:
        threads.append(threading.Thread(target=work, args=(workspace, waiting, caught)))
        threads[-1].start()
    for thread in threads:
        thread.join()
    print(
        f"{len(caught)} of {len(mutants)} caught, in {(time.monotonic() - begin) / 60:.1f} minutes"
    )
    return 0 if len(caught) == len(mutants) else 1


def check(mutants):
    bad = 0
    for mutant in mutants:
        done = git_apply(ROOT, mutant, "--check")
        if done.returncode != 0:
            print(f"{mutant.path.name} does not apply: {done.stderr.strip()}")
            bad = 1
    print(f"{len(mutants)} mutants")
    return bad


def main():
    parser = argparse.ArgumentParser(description=__doc__.splitlines()[0])
    parser.add_argument("what", choices=["run", "check"])
    parser.add_argument("--build", default=str(ROOT / "build" / "mutants"))
    parser.add_argument("--jobs", type=int, default=1)
    parser.add_argument("names", nargs="*")
    options = parser.parse_intermixed_args()
    mutants = [Mutant(path) for path in sorted(PATCHES.glob("*.patch"))]
    if options.names:
        mutants = [m for m in mutants if any(m.name.startswith(n) for n in options.names)]
        if not mutants:
            parser.error(f"no mutant matches {' '.join(options.names)}")
    return check(mutants) if options.what == "check" else run(options, mutants)


if __name__ == "__main__":
    sys.exit(main())
