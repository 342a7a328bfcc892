"""The options in every command line that the docs, scripts and messages show are accepted."""

import pathlib
import re
import shlex
import subprocess

from gateway import ERLMCP
from lab import TOP

SOURCES = ["README.md", "doc", "deploy", "examples", "scripts", "src"]
SUFFIXES = {"", ".c", ".h", ".j2", ".md", ".service", ".sh", ".tpl", ".txt", ".yaml", ".yml"}
# A command ends with its line, at a shell operator or comment, or where its quotes close. In
# `docker exec erlmcp`, the word is a container's name.
COMMAND = re.compile(
    r"(?<![\w.@-])(?<!docker exec )erlmcp(-admin)?"
    r"""((?: +(?:'[^'\n]*'|"[^"\n]*"|[^\s'"`|;&<>()#\[\]])+)+)"""
)
REFUSAL = re.compile(r"unknown option|takes no value|must (follow|precede) the command")


def text_files(top):
    for source in SOURCES:
        path = pathlib.Path(top, source)
        for file in path.rglob("*") if path.is_dir() else [path]:
            if file.is_file() and file.suffix in SUFFIXES and "node_modules" not in file.parts:
                yield file


def command_lines(files):
    """Return a file that has it for each distinct command line with an option."""
    found = {}
    for file in files:
        text = re.sub(r"\\\n", " ", file.read_text(errors="replace"))
        if file.suffix in (".c", ".h"):
            text = re.sub(r'"\s+"', "", text).replace("\\n", "\n").replace('"', "\n")
        for admin, rest in COMMAND.findall(text):
            words = shlex.split(rest.replace("\\", ""))
            # printf() completes the option "--%s".
            if any(word.startswith("-") for word in words) and "--%s" not in words:
                found.setdefault((admin, *words), file)
    return found


def parse_only(program, words, missing):
    """Run a command, but make it stop once it has parsed its arguments.

    It stops because its directory is missing. `init` reads none, but refuses any setting.
    """
    words = [re.sub(r"^--dir(=|$)", r"--log-dir\1", word) for word in words]
    return subprocess.run(
        [program, "--dir", missing, "--port", "1", *words],
        stdin=subprocess.DEVNULL,
        capture_output=True,
        text=True,
    )


def test_documented_options_are_accepted(tmp_path):
    """no command refuses an option that a page, a script or a message gives it"""
    missing = str(tmp_path / "missing")
    refused = []
    accepted = 0
    for (admin, *words), file in command_lines(text_files(TOP)).items():
        errors = parse_only(ERLMCP + admin, words, missing).stderr
        accepted += missing in errors
        if REFUSAL.search(errors):
            refused.append(f"{file}: {shlex.join(words)}: {errors}")
    assert not refused, "".join(refused)
    assert accepted > 100
