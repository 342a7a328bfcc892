"""Fail if too many source files of a module call each other in a cycle.

    cycles.py BUILD_DIRECTORY [MODULE...]

A file depends on another if its object file refers to a function or variable that the other defines.
The output lists the largest cycle of each module. For the modules that are named, it also lists the
references inside every cycle.
"""

import collections
import json
import pathlib
import subprocess
import sys

FILES_MAX = 8
# Larger cycles that may shrink but not grow.
EXCEPTIONS = {"erlang/net": 9, "replication/replica": 19}


def read_symbols(build):
    """Return {symbol: the file that defines it} and {file: the symbols that it uses}, for src/."""
    commands = json.loads((build / "compile_commands.json").read_text())
    sources = {
        command["output"]: command["file"].rpartition("/src/")[2]
        for command in commands
        if command["output"].startswith("src/") and (build / command["output"]).exists()
    }
    listing = subprocess.run(
        ["nm", "--extern-only", "--portability", "--print-file-name", *sources],
        cwd=build,
        check=True,
        text=True,
        stdout=subprocess.PIPE,
    ).stdout
    definitions, uses = {}, collections.defaultdict(set)
    for line in listing.splitlines():
        output, symbol, kind = line.split()[:3]
        source = sources[output.removesuffix(":")]
        if kind == "U":
            uses[source].add(symbol)
        else:
            definitions[symbol] = source
    return definitions, uses


def reachable(graph, start):
    found, pending = {start}, [start]
    while pending:
        new = graph.get(pending.pop(), set()) - found
        found |= new
        pending += new
    return found


def find_cycles(graph):
    """Return the strongly connected components of more than one file, largest first."""
    closure = {source: reachable(graph, source) for source in graph}
    components = {
        tuple(sorted(other for other in closure[source] if source in closure.get(other, ())))
        for source in graph
    }
    return sorted(
        (files for files in components if len(files) > 1), key=lambda files: (-len(files), files)
    )


def main(build, *detailed):
    definitions, uses = read_symbols(pathlib.Path(build))
    graph = {
        source: {definitions[symbol] for symbol in symbols if symbol in definitions}
        for source, symbols in uses.items()
    }
    reported, failed = set(), not graph
    for files in find_cycles(graph):
        module = files[0].rpartition("/")[0]
        too_large = len(files) > EXCEPTIONS.get(module, FILES_MAX)
        failed |= too_large
        if too_large or module not in reported or module in detailed:
            print(
                f"{module}: {len(files)} files{', too many' if too_large else ''}: {' '.join(files)}"
            )
        reported.add(module)
        for source in files if module in detailed else ():
            for target in sorted(graph[source].intersection(files)):
                symbols = sorted(
                    symbol for symbol in uses[source] if definitions.get(symbol) == target
                )
                print(f"    {source} -> {target}: {' '.join(symbols)}")
    return int(failed)


if __name__ == "__main__":
    sys.exit(main(*sys.argv[1:]))
