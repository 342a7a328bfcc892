"""Format the results of compare_gateways.py as Markdown tables and an SVG plot, and check the targets."""

import collections
import itertools
import os
import re
import statistics
import sys

import report

Path = collections.namedtuple("Path", "title transports color")
BOTH = ("stdio", "http")
# supergateway and mcp-proxy cannot serve an HTTP upstream over HTTP.
PATHS = {"direct": Path("direct", BOTH, "#999999"),
         "haproxy": Path("HAProxy", ("http",), "#3a9a5c"),
         "supergateway": Path("supergateway", ("stdio",), "#c0504d"),
         "mcp-proxy": Path("mcp-proxy", ("stdio",), "#e6a23c"),
         "baseline": Path("baseline erlmcp, owner", BOTH, "#b07cc6"),
         "owner": Path("erlmcp, owner", BOTH, "#7fb2e5"),
         "forwarded": Path("erlmcp, forwarded", BOTH, "#111133"),
         "round-robin": Path("erlmcp, round robin", BOTH, "#1f6fd0"),
         "secured": Path("erlmcp, secured", ("stdio",), "#16a0a0")}
ROUTES = ("owner", "forwarded", "round-robin")
TRANSPORTS = {"stdio": "stdio", "http": "HTTP"}
TOOLS = {"read": "read-only", "write": "mutating"}
SIZE_TITLES = {100: "100 B", 100_000: "100 kB", 1_000_000: "1 MB"}
SIZES = tuple(SIZE_TITLES)
CLIENTS = (1, 64)
BASELINE_TOLERANCE = 1.1  # a smaller difference between two runs is noise
SECURED_SHARE_MIN = 0.75  # of the calls per CPU second without TLS, keys, rules and audit log
GENERATOR_CORES_MAX = 0.8  # the load generator has one thread

Key = collections.namedtuple("Key", "transport path tool size clients")


def number(value, digits=0):
    return "" if value is None else f"{value:,.{digits}f}"


def ms(us):
    return number(None if us is None else us / 1000, 2)


def clients_title(clients):
    return "1 client" if clients == 1 else f"{clients} clients"


def table(header, rows):
    return ["| " + " | ".join(header) + " |", "|" + "---|" * len(header), *("| " + " | ".join(row) + " |" for row in rows), ""]


def replace_block(path, name, text):
    """Replace the lines between the name:begin and name:end comments of a Markdown file."""
    with open(path, encoding="utf-8") as file:
        content, count = re.subn(f"(<!-- {name}:begin -->\n).*(<!-- {name}:end -->)",
                                 lambda found: found[1] + text.strip() + "\n" + found[2], file.read(), flags=re.S)
    if count != 1:
        sys.exit(f"bench: {path} has no {name}:begin and {name}:end comments")
    with open(path, "w", encoding="utf-8") as file:
        file.write(content)


class Unmeasured(Exception):
    """A target depends on a cell that was not selected or had errors."""


class Report:
    """The cells of one run. Figures are medians over the rounds."""

    def __init__(self, result):
        self.result = result
        self.rounds = collections.defaultdict(list)
        for cell in result["cells"]:
            self.rounds[Key(*(cell[field] for field in Key._fields))].append(cell)

    def median(self, key, figure):
        values = [cell[figure] for cell in self.rounds.get(key, ()) if figure in cell]
        return statistics.median(values) if values else None

    def errors(self, key):
        return sum(cell.get("errors", 1) for cell in self.rounds.get(key, ()))

    def added_us(self, key):
        own, direct = self.median(key, "p50_us"), self.median(key._replace(path="direct"), "p50_us")
        return None if None in (own, direct) or key.path == "direct" else own - direct

    # Targets. Each check returns the measured value, the limit and whether the target is met.

    def require(self, key, figure):
        if self.errors(key):
            raise Unmeasured("missed: calls failed" if key.path in (*ROUTES, "secured")
                             else f"not measured: {PATHS[key.path].title} failed")
        if key not in self.rounds:
            raise Unmeasured("not measured")
        return self.median(key, figure)

    def require_added_us(self, path, tool, size):
        return (self.require(Key("stdio", path, tool, size, 1), "p50_us")
                - self.require(Key("stdio", "direct", tool, size, 1), "p50_us"))

    def check_read_latency(self, size, share):
        ours, limit = self.require_added_us("round-robin", "read", size), self.require_added_us("supergateway", "read", size) * share
        return f"{ms(ours)} ms", f"{ms(limit)} ms", ours < limit

    def check_write_latency(self):
        ours = self.require_added_us("round-robin", "write", SIZES[0])
        limit = self.require_added_us("round-robin", "read", SIZES[0]) + 3 * statistics.median(self.result["store_write_us"])
        return f"{ms(ours)} ms", f"{ms(limit)} ms", ours <= limit

    def check_forwarding_cpu(self, size, clients):
        ours, owner = (self.require(Key("stdio", path, "read", size, clients), "cpu_us") for path in ("forwarded", "owner"))
        return f"{number(ours)} µs", f"{number(2 * owner)} µs", ours <= 2 * owner

    def check_efficiency(self, size):
        ours, theirs = (1e6 / self.require(Key("stdio", path, "read", size, CLIENTS[-1]), "cpu_us")
                        for path in ("round-robin", "supergateway"))
        return number(ours), number(5 * theirs), ours >= 5 * theirs

    def check_security_cost(self, tool, size):
        secured, plain = (1e6 / self.require(Key("stdio", path, tool, size, CLIENTS[-1]), "cpu_us")
                          for path in ("secured", "round-robin"))
        return f"{number(secured)} ({secured / plain - 1:+.0%})", number(SECURED_SHARE_MIN * plain), secured >= SECURED_SHARE_MIN * plain

    def check_disk(self):
        found = {tool: [cell["result_on_disk"] for cell in self.result["cells"] if cell["tool"] == tool and "result_on_disk" in cell]
                 for tool in TOOLS}
        if not any(found["read"]) and not (found["read"] and any(found["write"])):
            raise Unmeasured("not measured")
        return "some" if any(found["read"]) else "none", "none", not any(found["read"])

    def baseline_keys(self):
        return [key for key in self.rounds if key.path == "baseline"]

    def slowdown(self, key):
        """Time per call at the owner relative to the baseline: p50 with one client, otherwise by throughput."""
        figure = "p50_us" if key.clients == 1 else "per_s"
        ours, theirs = self.require(key._replace(path="owner"), figure), self.median(key, figure)
        if theirs is None:
            return None
        return ours / theirs if key.clients == 1 else theirs / ours

    def check_baseline(self):
        ratios = {key: ratio for key in self.baseline_keys() if (ratio := self.slowdown(key))}
        if not ratios:
            raise Unmeasured("not measured")
        key = max(ratios, key=ratios.get)
        where = f"{TRANSPORTS[key.transport]}, {TOOLS[key.tool]}, {SIZE_TITLES[key.size]}, {clients_title(key.clients)}"
        return f"{ratios[key]:.2f} ({where})", f"{BASELINE_TOLERANCE:.2f}", ratios[key] <= BASELINE_TOLERANCE

    def targets(self):
        """Yield the measure, the target, and the check with its arguments."""
        yield "Added p50 latency, read-only, 100 B", "below supergateway's", self.check_read_latency, SIZES[0], 1
        for size in SIZES[1:]:
            yield (f"Added p50 latency, read-only, {SIZE_TITLES[size]}", "at most half of supergateway's",
                   self.check_read_latency, size, 0.5)
        yield "Added p50 latency, mutating, 100 B", "at most read-only plus three store writes", self.check_write_latency
        for size, clients in itertools.product(SIZES, CLIENTS):
            yield (f"CPU of a forwarded read-only call, {SIZE_TITLES[size]}, {clients_title(clients)}",
                   "at most twice that at the owner", self.check_forwarding_cpu, size, clients)
        for size in SIZES:
            yield (f"Read-only calls per gateway CPU second, {SIZE_TITLES[size]}, 64 clients",
                   "at least 5 times supergateway's", self.check_efficiency, size)
        for tool, size in itertools.product(TOOLS, SIZES):
            yield (f"Calls per CPU second with TLS, keys, rules and audit log, {TOOLS[tool]}, {SIZE_TITLES[size]}, 64 clients",
                   "at most 25% fewer than without", self.check_security_cost, tool, size)
        yield "Read-only result bytes written to disk", "none", self.check_disk
        if self.baseline_keys():
            yield "Time per call at the owner, worst cell", "at most the baseline's, plus 10% for noise", self.check_baseline

    def target_lines(self):
        rows = []
        for measure, target, check, *arguments in self.targets():
            try:
                value, limit, met = check(*arguments)
                rows.append([measure, target, value, limit, "met" if met else "**missed**"])
            except Unmeasured as reason:
                rows.append([measure, target, "", "", str(reason)])
        return table(["Measure", "Target", "Measured", "Limit", "Result"], rows)

    # Tables

    def setup_lines(self):
        result, host = self.result, self.result["machine"]
        lines = [f"- Machine: {host['cpus']} processors ({host['cpu']}), Linux {host['kernel']}, {host['file_system']}, "
                 f"initial load average {result['load_average']:.1f}",
                 f"- Rounds: {result['rounds']}, each at least {result['seconds']:g} s per cell after {result['warm_up']:g} s of warm-up",
                 "- Versions: " + ", ".join(f"{name} {version}" for name, version in result["versions"].items())]
        if result["store_write_us"]:
            lines.append(f"- Single-client store write, p50: {ms(statistics.median(result['store_write_us']))} ms")
        return lines + [""]

    def cell_row(self, key):
        cores = self.median(key, "client_cores")
        return [SIZE_TITLES[key.size], PATHS[key.path].title, number(self.median(key, "per_s")), ms(self.median(key, "p50_us")),
                ms(self.added_us(key) if key.clients == 1 else None), ms(self.median(key, "p99_us")),
                number(self.median(key, "cpu_us")), number(self.median(key, "disk_bytes")),
                "" if cores is None else f"{cores:.0%}" + (" (limit)" if cores > GENERATOR_CORES_MAX else ""), str(self.errors(key))]

    def cell_lines(self):
        lines = []
        for transport, tool, clients in itertools.product(TRANSPORTS, TOOLS, CLIENTS):
            keys = (Key(transport, path, tool, size, clients) for size in SIZES for path in PATHS)
            rows = [self.cell_row(key) for key in keys if key in self.rounds]
            if rows:
                lines += [f"### {TRANSPORTS[transport]} upstream, {TOOLS[tool]}, {clients_title(clients)}", "",
                          *table(["Result", "Path", "Calls/s", "p50 ms", "Added ms", "p99 ms", "CPU µs/call", "Disk B/call",
                                  "Generator CPU", "Errors"], rows)]
        return lines

    def error_lines(self):
        rows = [[TRANSPORTS[key.transport], PATHS[key.path].title, TOOLS[key.tool], SIZE_TITLES[key.size], str(key.clients),
                 "; ".join(sorted({reason for cell in cells for reason in cell.get("reasons", [cell.get("failure")])}))]
                for key, cells in self.rounds.items() if self.errors(key)]
        return ["### Errors", "", *table(["Upstream", "Path", "Tool", "Result", "Clients", "Reason"], rows)] if rows else []

    def markdown(self, plot_name):
        return "\n".join([*self.setup_lines(), f"![Latency, throughput and CPU time of each path]({plot_name})", "",
                          "### Targets", "", *self.target_lines(), *self.cell_lines(), *self.error_lines()])

    def summary_lines(self):
        """Median latency of one client with a stdio upstream."""
        columns = list(itertools.product(TOOLS, SIZES))
        rows = [[PATHS[path].title, *(ms(self.median(Key("stdio", path, tool, size, 1), "p50_us")) for tool, size in columns)]
                for path in PATHS if path != "baseline" and "stdio" in PATHS[path].transports]
        return table(["p50 ms", *(f"{TOOLS[tool].capitalize()}, {SIZE_TITLES[size]}" for tool, size in columns)], rows)

    # Plot: one row per upstream transport and tool, one column per figure.

    def panel(self, column, row, transport, tool):
        title, figure, clients, scale = (("p50 ms, 1 client", "p50_us", 1, 1000), ("calls/s, 64 clients", "per_s", 64, 1),
                                         ("CPU µs/call, 64 clients", "cpu_us", 64, 1))[column]
        lines = {path: [(size, value / scale) for size in SIZES
                        if (value := self.median(Key(transport, path, tool, size, clients), figure))] for path in PATHS}
        values = [value for points in lines.values() for _, value in points]
        if not values:
            return
        panel = report.Panel(column, row, SIZES, *report.axis(values))
        yield from panel.frame(f"{TRANSPORTS[transport]}, {TOOLS[tool]}: {title}", "", SIZE_TITLES.get)
        for path, points in lines.items():
            yield from panel.line(points, PATHS[path].color) if points else ()

    def svg(self):
        rows = [row for row in itertools.product(TRANSPORTS, TOOLS) if any((key.transport, key.tool) == row for key in self.rounds)]
        paths = [path for path in PATHS if any(key.path == path for key in self.rounds)]
        out = report.svg_header(report.LEFT + 3 * (report.WIDTH + report.GAP) - report.GAP // 2,
                                report.TOP + len(rows) * (report.HEIGHT + report.GAP) - report.GAP // 2)
        x = report.LEFT
        for path in paths:
            out.append(report.legend_entry(x, PATHS[path].title, PATHS[path].color))
            x += 45 + 6 * len(PATHS[path].title)
        for (row, (transport, tool)), column in itertools.product(enumerate(rows), range(3)):
            out += self.panel(column, row, transport, tool)
        return "\n".join(out + ["</svg>", ""])

    # Output

    def write(self, directory):
        for name, text in (("gateways.md", self.markdown("gateways.svg")), ("gateways.svg", self.svg())):
            with open(os.path.join(directory, name), "w", encoding="utf-8") as file:
                file.write(text)

    def publish(self, doc):
        missing = [key for key in itertools.starmap(Key, itertools.product(TRANSPORTS, PATHS, TOOLS, SIZES, CLIENTS))
                   if key.path != "baseline" and key.transport in PATHS[key.path].transports and key not in self.rounds]
        if missing:
            sys.exit(f"bench: cannot publish: {len(missing)} cells were not measured; run the whole matrix")
        with open(os.path.join(doc, "internals", "gateway-performance.svg"), "w", encoding="utf-8") as file:
            file.write(self.svg())
        replace_block(os.path.join(doc, "internals", "gateway-performance.md"), "results", self.markdown("gateway-performance.svg"))
        replace_block(os.path.join(doc, "guides", "upstream-servers.md"), "latency", "\n".join(self.summary_lines()))
