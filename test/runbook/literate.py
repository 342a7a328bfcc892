"""Parses the runbooks into executable command blocks and their expected output.

Each shell block in doc/runbooks is preceded by a directive:

    <!-- run RB-010.ping given=healthy -->          is run, and must end with exit code 0
    <!-- pods RB-010.kubectl-ping -->              the same, on Kubernetes: test/kubernetes
    <!-- covered RB-010.kubectl: why not here -->   cannot be run in the tests; the reason names the substitute test
    <!-- setup RB-008.variables -->                 sets the variables for the page's other blocks

    given=healthy            all nodes are serving and in sync (the test sets this up)
    given=cut:NODE[,NODE]    these nodes are disconnected, and the others have detected it
    given=stopped:NODE[...]  these containers are stopped
    given=shut-down:NODE     this node has shut itself down in a partition, which has since healed
    given=miscounted:NODE    this node is fenced because its ERLMCP_QUORUM_SIZE is too large
    given=as-left            the state left by the previous block
    exit=N                   the expected exit code
    within=SECONDS           the result is expected within this time on an idle machine; the
                             block is retried until it passes
    stop-after=SECONDS       time limit for a command that does not exit
    leader=shown             the output must name the same leader as the page
    prints=WORD              the output must contain this; for a block that shows no output because
                             the test does not create the fault that its section describes
    validates=recovery       the block must give another result while a node is cut off

On Kubernetes, given=cut isolates $POD, given=stopped keeps all pods from starting, and given=repaired
removes the cause without waiting for the recovery.

A following text block shows the output, with standard error; outputs.py compares it. Copy it from
the log of the test (pytest -s). Without a text block, only the exit code is checked.

A following line such as "On host 1: `COMMAND`" has the command for hosts with systemd, which
deploy/test_runbooks_on_hosts.py runs. "On hosts, ..." says what to do instead of one.
"""

import glob
import os
import re
import string

import outputs

TOP = os.path.dirname(os.path.dirname(os.path.dirname(os.path.abspath(__file__))))
RUNBOOKS = os.path.join(TOP, "doc", "runbooks")
SHELL_MAX = 400
# With these variables, the kubectl commands are those of RB-010's specification.
RB010_NAMES = {"NS": "erlmcp-prod", "SVC": "erlmcp-prod", "APP": "erlmcp", "POD": "erlmcp-0"}

COMMENT = re.compile(r"^<!-- (run|pods|covered|setup) ([A-Z0-9-]+\.[a-z0-9-]+)(?::)?(.*?) ?-->$")
SETTINGS = {"given", "exit", "within", "stop-after", "leader", "prints", "validates"}


class RunbookError(Exception):
    """A runbook syntax error. The message gives the location and the violated rule."""


class Block:
    """A shell script with its initial state and expected result."""

    def __init__(self, where, name):
        self.where = where
        self.name = name
        self.skip_reason = ""
        self.in_pods = False
        self.is_setup = False
        self.sections = []  # the anchors of the headings above the block, from the outermost
        self.settings = {}
        self.script = ""
        self.shown = None  # the output on the page
        self.on_hosts = None  # the line for hosts

    @property
    def given(self):
        return self.settings.get("given", "as-left")

    @property
    def exit_code(self):
        return int(self.settings.get("exit", "0"))

    @property
    def within(self):
        return float(self.settings.get("within", "0"))

    @property
    def stop_after(self):
        return float(self.settings.get("stop-after", "0"))

    @property
    def validates(self):
        return "validates" in self.settings

    def runs_in_containers(self):
        return not (self.skip_reason or self.in_pods or self.is_setup)

    def mismatch(self, code, output):
        """Describe how the result differs from the expected one, or return None if it matches."""
        if code != self.exit_code:
            return f"exit code {code}, not {self.exit_code}"
        if self.settings.get("prints", "") not in output:
            return f"the output does not contain {self.settings['prints']!r}"
        if self.shown is None:
            return None
        return outputs.difference(
            self.shown, output, compare_leader=self.settings.get("leader") == "shown"
        )


def parse_directive(block, kind, rest):
    """Apply the arguments of a directive to its block."""
    if kind == "covered":
        block.skip_reason = rest.strip()
        if not block.skip_reason:
            raise RunbookError(f"{block.where}: missing reason why {block.name} is not run")
        return
    block.in_pods = kind == "pods"
    block.is_setup = kind == "setup"
    for word in rest.split():
        key, _, value = word.partition("=")
        if key not in SETTINGS or not value:
            raise RunbookError(f"{block.where}: {word!r} is not one of {sorted(SETTINGS)}")
        block.settings[key] = value


def read_code_block(lines, at, where):
    """Return the lines of the code block that starts at index `at`, and the index after it."""
    for end in range(at + 1, min(len(lines), at + SHELL_MAX)):
        if lines[end].rstrip() == "```":
            return lines[at + 1 : end], end + 1
    raise RunbookError(f"{where}: unterminated code block")


def blocks_of(path):
    """Return a runbook's blocks in order. Raises if a shell block has no directive."""
    with open(path, encoding="utf-8") as file:
        lines = file.read().splitlines()
    found, pending, at, sections = [], None, 0, []
    while at < len(lines):
        where = f"{os.path.relpath(path, TOP)}:{at + 1}"
        comment = COMMENT.match(lines[at])
        if heading := re.match(r"(#+) (.*)", lines[at]):
            sections = [*sections[: len(heading[1]) - 1], anchor_of(heading[2])]
            at += 1
        elif comment:
            pending = Block(where, comment.group(2))
            pending.sections = sections
            parse_directive(pending, comment.group(1), comment.group(3))
            at += 1
        elif lines[at].startswith("```bash"):
            if pending is None:
                raise RunbookError(
                    f"{where}: shell block without a run, pods, covered or setup directive"
                )
            body, at = read_code_block(lines, at, where)
            pending.script = "\n".join(body)
            found.append(pending)
            pending = None
        elif lines[at].startswith("```text") and found:
            body, at = read_code_block(lines, at, where)
            found[-1].shown = "\n".join(body)
        elif re.match(r"On (host \d:|each host:|hosts,) ", lines[at]) and found:
            found[-1].on_hosts = lines[at]
            at += 1
        elif lines[at].startswith("```"):
            _, at = read_code_block(lines, at, where)
        else:
            at += 1
    if pending is not None:
        raise RunbookError(f"{pending.where}: no commands follow")
    return found


def runbooks():
    """Return {file name: blocks} for all runbooks."""
    names = sorted(
        name for name in os.listdir(RUNBOOKS) if name.endswith(".md") and name != "README.md"
    )
    return {name: blocks_of(os.path.join(RUNBOOKS, name)) for name in names}


def names_top_directory(name):
    """Return whether a runbook tells its reader to work in the top directory."""
    with open(os.path.join(RUNBOOKS, name), encoding="utf-8") as file:
        return "top directory of the repository" in " ".join(file.read().split())


def alert_links():
    """Return {(path, anchor)} for the runbook annotations of all alerts. The anchor may be empty."""
    found = set()
    for path in glob.glob(f"{TOP}/deploy/prometheus/rules/*") + glob.glob(
        f"{TOP}/deploy/helm/erlmcp/templates/*"
    ):
        with open(path, encoding="utf-8") as file:
            found |= set(re.findall(r"^ +runbook: ([^#\s]+)#?(\S*)$", file.read(), re.M))
    return found


def pod_blocks():
    """Return {path: Kubernetes blocks} for the runbooks and the other pages that alerts link to."""
    paths = {f"doc/runbooks/{name}" for name in runbooks()} | {path for path, _ in alert_links()}
    return {
        path: [block for block in blocks_of(os.path.join(TOP, path)) if block.in_pods]
        for path in sorted(paths)
    }


def with_rb010_names(script):
    return string.Template(script).safe_substitute(RB010_NAMES)


def rb010_commands(name):
    """Return the commands of one of RB-010's Kubernetes blocks, with the names of the specification."""
    block = next(
        one
        for one in runbooks()["RB-010-network-partition-recovery.md"]
        if one.name == f"RB-010.{name}"
    )
    return commands_of(with_rb010_names(block.script))


def normalize(text):
    """Normalize a script to one line without comments, continuations or extra whitespace."""
    text = re.sub(r"\\\n", " ", text)
    kept = [line for line in text.splitlines() if not line.strip().startswith("#")]
    return " ".join(" ".join(kept).split())


def is_complete(command):
    """Return whether the text has no unterminated quote, loop or here-document."""
    bare = re.sub(r"\\.", "", command)
    if bare.count('"') % 2 or re.sub(r'"[^"]*"', "", bare).count("'") % 2:
        return False
    if command.rstrip().endswith("\\"):
        return False
    if "<<EOF" in command and not command.rstrip().endswith("\nEOF"):
        return False
    return len(re.findall(r"\bfor\b .*; do$", command, re.M)) == len(
        re.findall(r"^done\b", command, re.M)
    )


def commands_of(script):
    """Split a shell block into verbatim commands, omitting comments."""
    found, pending = [], ""
    for line in script.splitlines():
        if not pending and (not line.strip() or line.startswith("#")):
            continue
        pending += line + "\n"
        if is_complete(pending):
            found.append(pending.rstrip("\n"))
            pending = ""
    if pending:
        raise RunbookError(f"unterminated command: {pending}")
    return found


def commands_of_specification(path):
    """Return [(runbook/line, section, command)] for all shell blocks in a specification."""
    with open(path, encoding="utf-8") as file:
        lines = file.read().splitlines()
    runbook = re.match(r"RB-\d+", os.path.basename(path)).group(0)
    found, section, at = [], "", 0
    while at < len(lines):
        if lines[at].startswith("#"):
            section = lines[at].lstrip("# ")
        if not lines[at].startswith("```"):
            at += 1
            continue
        body, end = read_code_block(lines, at, f"{path}:{at + 1}")
        if lines[at].startswith("```bash"):
            script = "\n".join(body)
            if script.startswith("#!"):
                found.append((f"{runbook}/{at + 1}", section, script))
            else:
                found += [(f"{runbook}/{at + 1}", section, one) for one in commands_of(script)]
        at = end
    return found


def anchor_of(heading):
    return re.sub(r"[^\w\- ]", "", heading.lower()).replace(" ", "-")


def anchors(path):
    """Return the link anchors of a document's headings."""
    with open(path, encoding="utf-8") as file:
        headings = re.findall(r"^#+ (.*)$", file.read(), re.M)
    return set(map(anchor_of, headings))


def named_sections():
    """Return {(runbook, section)} for references in the source, such as "RB-010, Health Checks"."""
    found = set()
    for where, _, names in os.walk(os.path.join(TOP, "src")):
        for name in names:
            if name.endswith((".c", ".h")):
                with open(os.path.join(where, name), encoding="utf-8") as file:
                    # Join adjacent string literals.
                    text = re.sub(r'"[\s\\]*"', "", file.read())
                found |= set(re.findall(r"(RB-\d{3}), ((?!RB-)[A-Z][A-Za-z0-9: -]*[A-Za-z])", text))
    return found


def missing_sections():
    """Return the referenced sections that are not a prefix of any heading in their runbook."""
    headings = {}
    for name in os.listdir(RUNBOOKS):
        with open(os.path.join(RUNBOOKS, name), encoding="utf-8") as file:
            found = re.findall(r"^#+ (.*)$", file.read(), flags=re.M)
            headings[found[0][:6]] = found
    return sorted(
        (book, section)
        for book, section in named_sections()
        if not any(line.startswith(section) for line in headings.get(book, []))
    )


def broken_links():
    """Return [(document, link)] for broken internal documentation links."""
    found = []
    documents = [
        os.path.join(where, name)
        for where, _, names in os.walk(os.path.join(TOP, "doc"))
        for name in names
        if name.endswith(".md")
    ]
    documents += [os.path.join(TOP, name) for name in os.listdir(TOP) if name.endswith(".md")]
    for document in documents:
        with open(document, encoding="utf-8") as file:
            text = re.sub(r"```.*?```", "", file.read(), flags=re.S)
        for link in re.findall(r"\]\(([^)\s]+)\)", text):
            if re.match(r"[a-z]+:", link):
                continue
            path, _, anchor = link.partition("#")
            target = (
                os.path.normpath(os.path.join(os.path.dirname(document), path))
                if path
                else document
            )
            if not os.path.exists(target) or (anchor and anchor not in anchors(target)):
                found.append((os.path.relpath(document, TOP), link))
    return found
