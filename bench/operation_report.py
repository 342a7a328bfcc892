"""The operations that compare_gateways.py times one by one, their targets, and the table of ratios."""

import collections
import dataclasses
import statistics
from typing import Any

ERLMCP_PATHS = ("stdio, owner", "stdio, other node", "HTTP, owner", "HTTP, other node")
BRIDGE_PATH = "HTTP, owner"  # the column of the stdio bridge, whose server speaks HTTP
PEERS = ("supergateway", "mcp-proxy")
HAPROXY = "HAProxy"
SIZES = {1000: "1 kB", 1_000_000: "1 MB"}
COUNTS = (50, 5000)
UNREPLICATED = 0.5  # the target of an operation that replicates nothing


@dataclasses.dataclass(frozen=True)
class Operation:
    """A request, and its row of the table."""

    title: str
    target: float | None  # the highest ratio to the best peer
    method: str = "tools/call"
    tool: str = "read"
    arguments: dict[str, Any] = dataclasses.field(default_factory=dict)
    items: int = COUNTS[0]  # in each of the server's lists
    # A complete response has at least this many bytes, and contains the marker this many times.
    least_bytes: int = 0
    marker: bytes = b'"result"'
    occurrences: int = 1
    measure: str = "cpu_ms"  # or "delay_ms"
    beyond: str | None = None  # the title of an operation whose figure is subtracted
    through_bridge: bool = False
    calls_max: int = 500  # per measurement


def result_of(title: str, target: float | None, kind: str, size: int, **more: Any) -> Operation:
    arguments = {"kind": kind, "size": size}
    return Operation(title, target, arguments=arguments, least_bytes=size * 9 // 10, **more)


def list_of(title: str, kind: str, count: int, **more: Any) -> Operation:
    marker = b'"inputSchema"' if kind == "tools" else b'"uri"'
    more |= {"items": count, "marker": marker, "occurrences": count}
    return Operation(title, UNREPLICATED, f"{kind}/list", **more)


def arguments_of(title: str, target: float, size: int, **more: int) -> Operation:
    line = 'if (value == "name")\n\treturn index + buffer;\n'
    arguments = {"data": line * (size // (len(line) + 5))} | more
    return Operation(title, target, arguments=arguments, calls_max=500 if size < 10**5 else 6)


def burst_of(title: str, argument: str, method: str, count: int) -> list[Operation]:
    """The call has a journal, so only its delay has a target."""
    burst = Operation(
        f"{title}, {count:,}",
        None,
        arguments={argument: count},
        marker=f'"notifications/{method}"'.encode(),
        occurrences=count,
        calls_max=min(50, 10_000 // count),
    )
    delay = dataclasses.replace(burst, title=burst.title + ": delay", target=1, measure="delay_ms")
    return [burst, delay]


def list_operations() -> list[Operation]:
    found = []
    for title, kind in ("Text", "text"), ("Image", "image"), ("Structured result", "structured"):
        found += [result_of(f"{title}, {SIZES[size]}", UNREPLICATED, kind, size) for size in SIZES]
    for count in COUNTS:
        links = result_of(f"Resource links, {count:,}", UNREPLICATED, "links", count)
        found.append(dataclasses.replace(links, marker=b'"resource_link"', occurrences=count))
    for size, name in SIZES.items():
        title = f"`resources/read`, {name}"
        found.append(result_of(title, UNREPLICATED, "text", size, method="resources/read"))
    found += [arguments_of(f"Arguments, {SIZES[size]}", UNREPLICATED, size) for size in SIZES]
    found.append(arguments_of("Replicated arguments, 1 MB", 1.4, 1_000_000, delay_ms=30))
    for kind in "tools", "resources":
        found += [list_of(f"`{kind}/list`, {count:,}", kind, count) for count in COUNTS]
    found.append(Operation("`initialize`", 0.8, "initialize", calls_max=20))
    small = result_of("Mutating call, 1 kB", 1.5, "text", 1000, tool="write", calls_max=200)
    large: dict[str, Any] = {"tool": "write", "calls_max": 20}
    found += [
        small,
        result_of("What storing 240 kB adds", 0.8, "text", 240_000, beyond=small.title, **large),
        result_of("Mutating call, 1 MB", None, "text", 1_000_000, **large),
    ]
    for burst in ("Log messages", "logs", "message"), ("Progress", "progress", "progress"):
        found += [operation for count in COUNTS for operation in burst_of(*burst, count)]
    for size, name in SIZES.items():
        title = f"Bridge: text, {name}"
        found.append(result_of(title, UNREPLICATED, "text", size, through_bridge=True))
    for count in COUNTS:
        found.append(list_of(f"Bridge: {count:,} tools", "tools", count, through_bridge=True))
    return found


OPERATIONS = list_operations()


class Ratios:
    """Samples are objects with "operation", "path" and "value". Figures are their medians."""

    def __init__(self, samples: list[dict[str, Any]]) -> None:
        self.values: dict[tuple[str, str], list[float]] = collections.defaultdict(list)
        for sample in samples:
            self.values[sample["operation"], sample["path"]].append(sample["value"])

    def median(self, title: str, path: str) -> float | None:
        values = self.values.get((title, path))
        return statistics.median(values) if values else None

    def figure(self, operation: Operation, path: str) -> float | None:
        value = self.median(operation.title, path)
        base = self.median(operation.beyond, path) if operation.beyond else 0
        return None if value is None or base is None else value - base

    def best_peer(self, operation: Operation) -> float | None:
        figures = [self.figure(operation, peer) for peer in PEERS]
        return min((figure for figure in figures if figure and figure > 0), default=None)

    def is_complete(self) -> bool:
        return all(
            self.best_peer(operation) and self.figure(operation, path) is not None
            for operation in OPERATIONS
            for path in ([BRIDGE_PATH] if operation.through_bridge else ERLMCP_PATHS)
        )

    def cell(self, operation: Operation, path: str) -> str:
        figure, best = self.figure(operation, path), self.best_peer(operation)
        if figure is None or best is None:
            return ""
        ratio = figure / best
        is_missed = path != HAPROXY and operation.target is not None and ratio > operation.target
        return f"**{ratio:.2f}**" if is_missed else f"{ratio:.2f}"

    def lines(self) -> list[str]:
        header = ["Operation", "Best peer, ms", "Target", *ERLMCP_PATHS, HAPROXY]
        lines = ["| " + " | ".join(header) + " |", "|" + "---|" * len(header)]
        for operation in OPERATIONS:
            if not any(self.figure(operation, path) is not None for path in ERLMCP_PATHS):
                continue
            best = self.best_peer(operation)
            cells = [
                operation.title,
                "failed" if best is None else f"{best:.2f}",
                "" if operation.target is None else f"{operation.target:g}",
                *(self.cell(operation, path) for path in (*ERLMCP_PATHS, HAPROXY)),
            ]
            lines.append("| " + " | ".join(cells) + " |")
        return [*lines, ""]
