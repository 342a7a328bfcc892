"""Define the cells of the partition matrix, and format their results as Markdown and an SVG plot."""

import collections
import glob
import json
import math
import os
import statistics
import textwrap

import conditions
from gateway_report import number, replace_block, table
from plot import legend_entry, svg_header

DELAY_MS = 30  # in each direction, between nodes in different zones
LOSS = 0.05
LONG_HOLD_S = 12  # longer than mcp_partition_grace in Lab.short_waits
TRIALS_MIN = 10  # for publication

SHAPES = {
    "leader": "Leader isolated",
    "follower": "Follower isolated",
    "split": "Majority/minority split",
    "no_majority": "No majority",
    "bridge": "Bridge",
    "one_way": "One-way loss, leader",
    "one_way_link": "One-way loss, one link",
    "flapping": "Flapping",
    "second": "Second partition",
    "long": f"Leader isolated for {LONG_HOLD_S} s",
    "loss": f"{LOSS:.0%} packet loss",
}
PARTITIONS = [shape for shape in SHAPES if shape != "loss"]
PARTIAL = ["bridge", "one_way_link", "loss"]
TIMES = {"detect": "Detect", "fence": "Fence", "failover": "Fail over", "recover": "Recover"}


System = collections.namedtuple(
    "System", "label color shapes is_etcd delayed", defaults=(False, False)
)
SYSTEMS = {
    "erlmcp": System("erlmcp", "#0072b2", PARTITIONS),
    "etcd": System("etcd, default", "#d55e00", ["leader", "bridge"], is_etcd=True),
    "zones": System(f"{DELAY_MS} ms, default", "#009e73", ["leader", "loss"], delayed=True),
}
NETWORKS = {
    "erlmcp": "Local, default",
    "zones": f"{2 * DELAY_MS} ms round trip, default",
}


class Cell(collections.namedtuple("Cell", "shape system nodes")):
    @property
    def name(self):
        return f"{self.shape}.{self.system}.{self.nodes}"


def cells():
    return [
        Cell(shape, name, nodes)
        for shape in SHAPES
        for name, system in SYSTEMS.items()
        for nodes in (3, 5)
        if shape in system.shapes
    ]


def cell_of(result):
    return Cell(*(result[field] for field in Cell._fields))


def by_shape_and_size(result):
    return list(SHAPES).index(result["shape"]), result["nodes"]


def longest_gap(start, times, end):
    """The longest interval between start and end that contains none of the times."""
    points = [start, *sorted(time for time in times if start < time < end), end]
    return max(later - earlier for earlier, later in zip(points, points[1:]))


def values(results, name):
    return [
        trial[name] for result in results for trial in result["trials"] if trial[name] is not None
    ]


def spread(result, name):
    """Format "median / maximum", with the number of trials if the event did not occur in all."""
    found = values([result], name)
    if not found:
        return "-"
    return f"{number(statistics.median(found))} / {number(max(found))}" + (
        f" (n={len(found)})" if len(found) < len(result["trials"]) else ""
    )


def extent(found):
    return number(min(found)) + (f" to {number(max(found))}" if max(found) > min(found) else "")


def recovered(results):
    return len(values(results, "recover")), len(values(results, "trial"))


def audited(results, name):
    if any(result["audit"] is None for result in results):
        return "not checked"
    return number(sum(result["audit"][name] for result in results))


def paragraph(text):
    return [textwrap.fill(text, 100), ""]


class Report:
    """The results of any number of cells, as written by matrix.py."""

    def __init__(self, results):
        self.results = sorted(results, key=lambda result: cells().index(cell_of(result)))
        self.erlmcp = self.select(lambda cell: not SYSTEMS[cell.system].is_etcd)

    @classmethod
    def read(cls, directory):
        results = []
        for cell in cells():
            for path in glob.glob(os.path.join(glob.escape(directory), f"{cell.name}.json")):
                with open(path, encoding="utf-8") as file:
                    results.append(json.load(file))
        return cls(results)

    def select(self, wanted):
        return [result for result in self.results if wanted(cell_of(result))]

    def findings(self, results, name):
        return [
            f"{cell_of(result).name}, trial {trial['trial']}: {text}"
            for result in results
            for trial in result["trials"]
            for text in trial[name]
        ]

    def violations(self):
        return self.findings(self.erlmcp, "violations") + [
            f"{cell_of(result).name}: {text}"
            for result in self.erlmcp
            for text in result["violations"]
        ]

    def problems(self):
        return self.findings(self.erlmcp, "problems")

    def targets(self):
        results = [result for result in self.erlmcp if result["shape"] in PARTITIONS]
        if not results:
            return []
        good, total = recovered(results)
        detect = max(values(results, "detect"), default=math.inf)
        recover = max(values(results, "recover"), default=math.inf)
        undetected = total - len(values(results, "detect"))
        rows = [
            (
                "Partition detection time",
                "< 30 s",
                f"{number(detect)} ms at most"
                + (f"; not detected in {undetected} trials" if undetected else ""),
                detect < 30000 and not undetected,
            ),
            (
                "Automatic recovery",
                "> 95%",
                f"{good} of {total} trials ({good / total:.1%})",
                good > 0.95 * total,
            ),
            (
                "Manual recovery time",
                "< 5 min",
                f"Never needed; automatic in {number(recover)} ms at most"
                if good == total
                else f"Needed in {total - good} trials; not measured",
                good == total,
            ),
        ]
        return ["### RB-010 targets", ""] + table(
            ["Metric", "Target", "Measured", "Met"],
            [[*row[:3], "yes" if row[3] else "**no**"] for row in rows],
        )

    def totals(self):
        """The trials that targets() covers, which include the slow networks that times() omits."""

        def row(title, results):
            return [
                title,
                *(number(max(values(results, name), default=None)) or "-" for name in TIMES),
                "{} of {}".format(*recovered(results)),
                *(audited(results, name) for name in ("writes", "lost", "duplicated")),
            ]

        partitions = [result for result in self.erlmcp if result["shape"] in PARTITIONS]
        if not partitions:
            return []
        groups = {
            title: [result for result in partitions if result["system"] == system]
            for system, title in NETWORKS.items()
        }
        return [
            "### Totals and maxima",
            "",
            "Times are the longest of any trial, in milliseconds.",
            "",
        ] + table(
            ["Network and timeouts", *TIMES.values(), "Recovered", "Writes", "Lost", "Duplicated"],
            [
                *(row(title, results) for title, results in groups.items() if results),
                row("**All partitions**", partitions),
            ],
        )

    def times(self):
        return [
            "### Times",
            "",
            "Milliseconds, median / maximum, on a local network with default timeouts.",
            "",
        ] + table(
            ["Shape", "Nodes", *TIMES.values(), "Recovered", "Lost", "Duplicated"],
            [
                [
                    SHAPES[result["shape"]],
                    str(result["nodes"]),
                    *(spread(result, name) for name in TIMES),
                    "{} of {}".format(*recovered([result])),
                    audited([result], "lost"),
                    audited([result], "duplicated"),
                ]
                for result in self.select(lambda cell: cell.system == "erlmcp")
            ],
        )

    def safety(self):
        text = (
            f"In all {recovered(self.erlmcp)[1]} trials of erlmcp, including any with packet loss instead of a partition, "
            f"the clusters acknowledged {audited(self.erlmcp, 'writes')} writes, and the upstream recorded "
            f"{audited(self.erlmcp, 'effects')} side effects. Lost: {audited(self.erlmcp, 'lost')}. Duplicated: "
            f"{audited(self.erlmcp, 'duplicated')}. Stale reads: {audited(self.erlmcp, 'stale')}. Linearizable "
            f"histories: {audited(self.erlmcp, 'linearizable')} of {audited(self.erlmcp, 'histories')}."
        )
        if margins := values(self.erlmcp, "margin"):
            text += (
                f" The smallest margin between the fencing of a leader and the election of its successor was "
                f"{number(min(margins))} ms."
            )
        failures = self.violations() + self.findings(self.results, "problems")
        return (
            paragraph(text) + [f"- **Failed:** {line}" for line in failures] + [""] * bool(failures)
        )

    def clients(self):
        rows, messages = [], collections.Counter()
        for result in self.erlmcp:
            label = SHAPES[result["shape"]] + (
                f" ({SYSTEMS[result['system']].label})" * (result["system"] != "erlmcp")
            )
            rows.append([label, str(result["nodes"])])
            counts = {
                tool: [trial["mcp"][tool] for trial in result["trials"]]
                for tool in ("read", "write")
            }
            for name, combine in (("calls", sum), ("retried", sum), ("errors", sum), ("wait", max)):
                rows[-1].append(
                    " / ".join(
                        number(combine(count[name] for count in each)) for each in counts.values()
                    )
                )
            rows[-1].append(number(sum(count["unknown"] for count in counts["write"])))
            for count in counts["read"] + counts["write"]:
                messages.update(count["messages"])
        return (
            ["### What MCP clients saw", "", "Read-only / mutating calls, in all trials.", ""]
            + table(
                [
                    "Shape",
                    "Nodes",
                    "Calls",
                    "Retried",
                    "Errors",
                    "Longest wait, ms",
                    "Outcome unknown",
                ],
                rows,
            )
            + (
                table(
                    ["Calls", "Error"],
                    [[number(count), text] for text, count in messages.most_common()],
                )
                if messages
                else []
            )
        )

    def comparison(self, title, wanted):
        results = sorted(self.select(wanted), key=by_shape_and_size)
        return [f"### {title}", "", "Times are in milliseconds, median / maximum.", ""] + table(
            ["Shape", "Nodes", "System", *TIMES.values(), "Write outage", "Recovered", "Lost"],
            [
                [
                    SHAPES[result["shape"]],
                    str(result["nodes"]),
                    SYSTEMS[result["system"]].label,
                    *(spread(result, name) for name in (*TIMES, "outage")),
                    "{} of {}".format(*recovered([result])),
                    audited([result], "lost"),
                ]
                for result in results
            ],
        )

    def disruption(self):
        results = sorted(self.select(lambda cell: cell.shape in PARTIAL), key=by_shape_and_size)
        return [
            "### Disruption by partial faults",
            "",
            *paragraph(
                "In these shapes the leader can still reach a quorum. Writable nodes are counted just before the fault "
                "ends. Suspicions are the trials in which a node was considered unreachable. Fenced nodes and elections, "
                "including leadership transfers, are totals. Outages are in milliseconds, median / maximum."
            ),
        ] + table(
            [
                "Shape",
                "Nodes",
                "System",
                "Writable nodes",
                "Suspicions",
                "Fenced nodes",
                "Elections",
                "Write outage",
                "Node outage",
            ],
            [
                [
                    SHAPES[result["shape"]],
                    str(result["nodes"]),
                    SYSTEMS[result["system"]].label,
                    extent(values([result], "writable")),
                    str(len(values([result], "detect"))),
                    *(number(sum(values([result], name))) for name in ("fenced", "elections")),
                    spread(result, "outage"),
                    spread(result, "node_outage"),
                ]
                for result in results
            ],
        )

    def conditions(self):
        def distinct(pick):
            return " and ".join(sorted({str(pick(result)) for result in self.results}))

        stalled = [stalls for stalls in values(self.results, "stalls") if stalls]
        loads = values(self.results, "load")
        text = (
            "Measured on "
            + distinct(lambda result: result["date"])
            + " with "
            + distinct(
                lambda result: ("etcd " if SYSTEMS[result["system"]].is_etcd else "erlmcp ")
                + result["version"]
            )
            + " on one machine: "
            + distinct(lambda result: "{cpus} cores, {cpu}, Linux".format(**result["machine"]))
            + f". Clusters running at a time: {distinct(lambda result: result['jobs'])}, at nice level "
            f"{distinct(lambda result: result['nice'])}. The load average was "
            f"{min(loads)} to {max(loads)} (median {statistics.median(loads):.1f}). An independent probe saw the CPU "
            f"or the disk stall in {len(stalled)} of {len(loads)} trials"
            + (f", for up to {number(max(map(max, stalled)))} ms." if stalled else ".")
        )
        return ["### Conditions", ""] + paragraph(
            text + " The tool never repeats or discards a trial."
        )

    def markdown(self, detailed=True):
        """The results. The documentation has the short form, without the detailed tables."""
        lines = (
            self.targets()
            + self.totals()
            + ["![Every trial's times, by shape and system](partition-report.svg)", ""]
            + self.times()
            + self.safety()
        )
        if detailed:
            lines += (
                self.comparison(
                    "Comparison with etcd",
                    lambda cell: cell.shape in SYSTEMS["etcd"].shapes
                    and not SYSTEMS[cell.system].delayed,
                )
                + self.clients()
                + self.comparison(
                    f"With {DELAY_MS} ms between nodes",
                    lambda cell: cell.shape in PARTITIONS and SYSTEMS[cell.system].delayed,
                )
                + self.disruption()
            )
        return "\n".join(lines + self.conditions())

    def svg(self):
        """One panel per time, one row per cell, one dot per trial, on a logarithmic axis."""
        left, top, width, gap, step, decades = 315, 58, 175, 20, 15, 5
        rows, y, previous = [], top, None
        for result in self.select(lambda cell: cell.shape in PARTITIONS):
            y += step + 8 * (previous not in (None, result["shape"]))
            rows.append((result, y, previous != result["shape"]))
            previous = result["shape"]
        bottom = y + step
        out = svg_header(left + len(TIMES) * (width + gap), bottom + 46)
        out += [
            legend_entry(left + 150 * i, system.label, system.color)
            for i, system in enumerate(SYSTEMS.values())
        ]
        for result, y, first in rows:
            if first:
                out.append(
                    f'<path d="M8 {y - 11}H{left + len(TIMES) * (width + gap) - gap}" class="grid"/>'
                    f'<text x="8" y="{y + 4}">{SHAPES[result["shape"]]}</text>'
                )
            out.append(
                f'<text x="{left - 10}" y="{y + 4}" class="end">{SYSTEMS[result["system"]].label}, '
                f'{result["nodes"]} nodes</text>'
            )
        for column, (name, title) in enumerate(TIMES.items()):

            def x(ms, start=left + column * (width + gap)):
                return round(start + width * math.log10(max(ms, 1)) / decades, 1)

            out.append(f'<text x="{x(1)}" y="{top - 6}" class="title">{title}</text>')
            for power, label in enumerate(("1 ms", "10", "100", "1 s", "10 s")):
                out.append(
                    f'<path d="M{x(10 ** power)} {top + 4}V{bottom}" class="grid"/>'
                    f'<text x="{x(10 ** power)}" y="{bottom + 14}" class="middle">{label}</text>'
                )
            if name == "detect":
                out.append(
                    f'<path d="M{x(30000)} {top + 4}V{bottom}" stroke="#b00" stroke-dasharray="4 3"/>'
                    f'<text x="{x(30000) + 12}" y="{top - 6}" class="end" fill="#b00">RB-010: 30 s</text>'
                )
            for result, y, _ in rows:
                if found := values([result], name):
                    out.append(
                        f'<g fill="{SYSTEMS[result["system"]].color}" fill-opacity=".45">'
                        + "".join(f'<circle cx="{x(ms)}" cy="{y}" r="3.5"/>' for ms in found)
                        + f'</g><path d="M{x(statistics.median(found))} {y - 6}v12" stroke="black"/>'
                    )
        out.append(
            f'<text x="{left}" y="{bottom + 36}">One dot per trial; the bar is the median. Logarithmic axes. '
            "A row is empty where the event did not occur.</text>"
        )
        return "\n".join(out + ["</svg>", ""])

    def write_plot(self, directory):
        with open(os.path.join(directory, "partition-report.svg"), "w", encoding="utf-8") as file:
            file.write(self.svg())

    def write(self, directory):
        self.write_plot(directory)
        with open(os.path.join(directory, "partition-report.md"), "w", encoding="utf-8") as file:
            file.write(
                "# Partition report\n\nThe shapes and measurements are defined in "
                "doc/concepts/partition-report.md.\n\n## Results\n\n" + self.markdown()
            )

    def incomplete(self):
        """The names of the cells that are missing or have too few trials for publication."""
        complete = {
            cell_of(result) for result in self.results if len(result["trials"]) >= TRIALS_MIN
        }
        return [cell.name for cell in cells() if cell not in complete]

    def require_quiet_machine(self):
        """For a part of the matrix, refuse only what the remaining cells cannot make up for."""
        for result in self.results:
            conditions.require_idle(result["load_average"])
        stalls = values(self.results, "stalls")
        conditions.require_few_stalls(
            sum(map(bool, stalls)), max(len(stalls), TRIALS_MIN * len(cells()))
        )

    def publish(self, directory):
        if missing := self.incomplete():
            conditions.refuse(
                f"fewer than {TRIALS_MIN} trials of {', '.join(missing)}", "Measure these cells"
            )
        self.require_quiet_machine()
        self.write_plot(directory)
        replace_block(
            os.path.join(directory, "partition-report.md"), "results", self.markdown(detailed=False)
        )
