"""The workloads of compare_gateways.py, and their results as Markdown tables and an SVG plot."""

import collections
import itertools
import operator
import os
import re
import statistics
import sys

import conditions
import plot
from operation_report import Ratios

Path = collections.namedtuple("Path", "title transports color")
BOTH = ("stdio", "http")
# "encrypted", "secured" and "baseline" use round robin. supergateway and mcp-proxy cannot serve an HTTP upstream
# over HTTP. A path without transports is not part of the instant suite.
PATHS = {
    "direct": Path("direct", BOTH, "#999999"),
    "haproxy": Path("HAProxy", ("http",), "#3a9a5c"),
    "supergateway": Path("supergateway", ("stdio",), "#c0504d"),
    "mcp-proxy": Path("mcp-proxy", ("stdio",), "#e6a23c"),
    "baseline": Path("baseline erlmcp", BOTH, "#b07cc6"),
    "owner": Path("erlmcp, owner", BOTH, "#7fb2e5"),
    "forwarded": Path("erlmcp, forwarded", BOTH, "#111133"),
    "round-robin": Path("erlmcp, round robin", BOTH, "#1f6fd0"),
    "encrypted": Path("erlmcp, encrypted", (), "#16a0a0"),
    "secured": Path("erlmcp, secured", ("stdio",), "#16a0a0"),
}
ROUTES = ("owner", "forwarded", "round-robin")
TRANSPORTS = {"stdio": "stdio", "http": "HTTP"}
TOOLS = {"read": "read-only", "write": "mutating"}
SIZE_TITLES = {100: "100 B", 100_000: "100 kB", 1_000_000: "1 MB"}
SIZES = tuple(SIZE_TITLES)
CLIENTS = (1, 64)

# rate is in calls per second, or 0 for as many as possible. size is that of the result.
Cell = collections.namedtuple(
    "Cell", "transport path tool size clients delay_ms rate", defaults=(0, 0)
)
TYPICAL = Cell("stdio", "round-robin", "read", 100, clients=200, delay_ms=150, rate=500)
TYPICAL_INSTANT = TYPICAL._replace(delay_ms=0)
TYPICAL_MUTATING = TYPICAL._replace(tool="write", size=4000, rate=200)
HEAVY_MUTATING = TYPICAL._replace(path="encrypted", tool="write", size=20_000)
SLOW_CPU_RATIO_MAX = 1.5
# Light loads, whose calls only a busy machine delays by milliseconds.
CONTROLS = [
    TYPICAL_INSTANT,
    *(Cell(transport, "direct", tool, 100, 1) for transport in TRANSPORTS for tool in TOOLS),
]
SUITES = {
    "typical": [
        *(
            cell._replace(path=path)
            for path in ("round-robin", "baseline")
            for cell in (TYPICAL_INSTANT, TYPICAL)
        ),
        *(TYPICAL_MUTATING._replace(path=path) for path in ("round-robin", "baseline")),
        *(HEAVY_MUTATING._replace(path=path) for path in ("encrypted", "baseline")),
    ],
    "instant": [
        Cell(transport, path, tool, size, clients)
        for transport, tool, clients, size, path in itertools.product(
            TRANSPORTS, TOOLS, CLIENTS, SIZES, PATHS
        )
        if transport in PATHS[path].transports
    ],
}


def number(value, digits=0):
    return "" if value is None else f"{value:,.{digits}f}"


def ms(us):
    return number(None if us is None else us / 1000, 2)


def table(header, rows):
    return [
        "| " + " | ".join(header) + " |",
        "|" + "---|" * len(header),
        *("| " + " | ".join(row) + " |" for row in rows),
        "",
    ]


def replace_block(path, name, text):
    """Replace the lines between the name:begin and name:end comments of a Markdown file."""
    with open(path, encoding="utf-8") as file:
        content, count = re.subn(
            f"(<!-- {name}:begin -->\n).*(<!-- {name}:end -->)",
            lambda found: found[1] + text.strip() + "\n" + found[2],
            file.read(),
            flags=re.S,
        )
    if count != 1:
        sys.exit(f"bench: {path} has no {name}:begin and {name}:end comments")
    with open(path, "w", encoding="utf-8") as file:
        file.write(content)


class Report:
    """The cells of one run. Values are medians over the rounds."""

    def __init__(self, result):
        self.result = result
        self.ratios = Ratios(result.get("operations", []))
        self.rounds = collections.defaultdict(list)
        for values in result["cells"]:
            self.rounds[Cell(*(values[field] for field in Cell._fields))].append(values)

    def measured(self, suite):
        return [cell for cell in SUITES[suite] if cell in self.rounds]

    def median(self, cell, name):
        values = [one[name] for one in self.rounds.get(cell, ()) if name in one]
        return statistics.median(values) if values else None

    def errors(self, cell):
        """A round whose load generator failed counts as one error."""
        return sum(one.get("errors", 1) for one in self.rounds[cell])

    def setup_lines(self):
        result, host = self.result, self.result["machine"]
        versions = ", ".join(f"{name} {version}" for name, version in result["versions"].items())
        return [
            f"Measured on {host['cpus']} processors ({host['cpu']}) with {host['file_system']}, at an initial load "
            f"average of {result['load_average']:.1f}.",
            f"Rounds: {result['rounds']}. Versions: {versions}.",
            "",
        ]

    def cell_lines(self, suite):
        def row(cell):
            disk = self.median(cell, "disk_bytes")
            call = (
                f"{TOOLS[cell.tool]}, {SIZE_TITLES.get(cell.size, f'{cell.size // 1000} kB')}, "
                + (
                    f"{cell.delay_ms} ms"
                    if cell.rate
                    else f"{TRANSPORTS[cell.transport]}, {cell.clients} at a time"
                )
            )
            return [
                call.capitalize()[0] + call[1:],
                PATHS[cell.path].title,
                number(self.median(cell, "per_s")),
                ms(self.median(cell, "p50_us")),
                ms(self.median(cell, "p99_us")),
                number(self.median(cell, "cpu_us")),
                number(disk and disk / 1000, 1),
                str(self.errors(cell)),
            ]

        return table(
            [
                "Call",
                "Path",
                "Calls/s",
                "p50 ms",
                "p99 ms",
                "CPU µs/call",
                "Disk kB/call",
                "Errors",
            ],
            map(row, self.measured(suite)),
        )

    def target_row(self, title, limit, value_of, *measures):
        """Return a table row for value_of(the median of each (cell, name)), or None if one was not measured."""
        medians = [self.median(cell, name) for cell, name in measures]
        if None in medians:
            return None
        value = value_of(*medians)
        if limit is None:
            return [title, "", number(value, 2), ""]
        met = value <= limit and not any(self.errors(cell) for cell, _ in measures)
        return [title, str(limit), number(value, 2), "met" if met else "**missed**"]

    def target_lines(self):
        heavy = HEAVY_MUTATING
        rows = [
            self.target_row(
                "CPU of a slow read-only call, relative to an instant one",
                SLOW_CPU_RATIO_MAX,
                operator.truediv,
                (TYPICAL, "cpu_us"),
                (TYPICAL_INSTANT, "cpu_us"),
            ),
            self.target_row(
                "Writes to three disks, relative to results of 20 kB",
                None,
                lambda disk: disk / heavy.size,
                (heavy, "disk_bytes"),
            ),
            self.target_row(
                "p99 of those calls above the tool's time, ms",
                None,
                lambda p99_us: p99_us / 1000 - heavy.delay_ms,
                (heavy, "p99_us"),
            ),
        ]
        return (
            table(["Measure", "Target", "Measured", "Result"], filter(None, rows))
            if any(rows)
            else []
        )

    def typical_lines(self):
        return [*self.setup_lines(), *self.cell_lines("typical"), *self.target_lines()]

    def markdown(self):
        lines = (
            ["## The typical call", "", *self.typical_lines()]
            if self.measured("typical")
            else self.setup_lines()
        )
        if self.ratios.values:
            lines += ["## Single operations", "", *self.ratios.lines()]
        if self.measured("instant"):
            lines += [
                "## Instant calls",
                "",
                "![Latency, throughput and CPU time of each path](gateways.svg)",
                "",
                *self.cell_lines("instant"),
            ]
        return "\n".join(lines)

    # Plot: one row per upstream transport and tool, one column per measure.

    def panel(self, column, row, transport, tool):
        title, name, clients, scale = (
            ("p50 ms, 1 client", "p50_us", 1, 1000),
            ("calls/s, 64 clients", "per_s", 64, 1),
            ("CPU µs/call, 64 clients", "cpu_us", 64, 1),
        )[column]
        lines = {
            path: [
                (size, value / scale)
                for size in SIZES
                if (value := self.median(Cell(transport, path, tool, size, clients), name))
            ]
            for path in PATHS
        }
        values = [value for points in lines.values() for _, value in points]
        if not values:
            return
        panel = plot.Panel(column, row, SIZES, *plot.axis(values))
        yield from panel.frame(
            f"{TRANSPORTS[transport]}, {TOOLS[tool]}: {title}", "", SIZE_TITLES.get
        )
        for path, points in lines.items():
            yield from panel.line(points, PATHS[path].color) if points else ()

    def svg(self):
        rows = [
            row
            for row in itertools.product(TRANSPORTS, TOOLS)
            if any((cell.transport, cell.tool) == row for cell in self.measured("instant"))
        ]
        paths = [
            path for path in PATHS if any(cell.path == path for cell in self.measured("instant"))
        ]
        out = plot.svg_header(
            plot.LEFT + 3 * (plot.WIDTH + plot.GAP) - plot.GAP // 2,
            plot.TOP + len(rows) * (plot.HEIGHT + plot.GAP) - plot.GAP // 2,
        )
        x = plot.LEFT
        for path in paths:
            out.append(plot.legend_entry(x, PATHS[path].title, PATHS[path].color))
            x += 45 + 6 * len(PATHS[path].title)
        for (row, (transport, tool)), column in itertools.product(enumerate(rows), range(3)):
            out += self.panel(column, row, transport, tool)
        return "\n".join(out + ["</svg>", ""])

    # Output

    def write(self, directory):
        for name, text in (("gateways.md", self.markdown()), ("gateways.svg", self.svg())):
            with open(os.path.join(directory, name), "w", encoding="utf-8") as file:
                file.write(text)

    def require_steady_controls(self):
        for cell in CONTROLS:
            for values in self.rounds.get(cell, ()):
                if "failure" in values:
                    conditions.refuse(f"a control failed: {values['failure']}")
                conditions.require_steady(
                    f'the instant calls on the path "{PATHS[cell.path].title}"',
                    values["p50_us"] / 1000,
                    values["p99_us"] / 1000,
                )

    def publish(self, doc):
        """Update the documentation for each suite that was run."""
        page = os.path.join(doc, "internals", "gateway-performance")
        for suite in filter(self.measured, SUITES):
            if any(cell.path != "baseline" and cell not in self.rounds for cell in SUITES[suite]):
                conditions.refuse(f"the {suite} suite is incomplete", "Run it without --paths")
        if self.ratios.values and not self.ratios.is_complete():
            conditions.refuse("the operations suite is incomplete", "Run it without --only")
        conditions.require_idle(self.result["load_average"])
        self.require_steady_controls()
        if self.measured("typical"):
            replace_block(page + ".md", "typical", "\n".join(self.typical_lines()))
        if self.ratios.values:
            lines = [*self.setup_lines(), *self.ratios.lines()]
            replace_block(page + ".md", "operations", "\n".join(lines))
        if self.measured("instant"):
            with open(page + ".svg", "w", encoding="utf-8") as file:
                file.write(self.svg())
