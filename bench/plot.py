"""The parts of the benchmarks' SVG plots."""

import math

WIDTH, HEIGHT, LEFT, TOP, GAP = 300, 190, 70, 60, 70


def axis(values):
    """Powers of ten around the values."""
    return (math.floor(math.log10(min(values))), math.ceil(math.log10(max(values))))


class Panel:
    """One drawing with logarithmic axes."""

    def __init__(self, column, row, clients, low, high):
        self.x0 = LEFT + column * (WIDTH + GAP)
        self.y0 = TOP + row * (HEIGHT + GAP)
        self.clients, self.low, self.high = clients, low, max(high, low + 1)

    def x(self, n):
        span = math.log(self.clients[-1] / self.clients[0]) or 1
        return self.x0 + WIDTH * math.log(n / self.clients[0]) / span

    def y(self, value):
        return self.y0 + HEIGHT * (self.high - math.log10(value)) / (self.high - self.low)

    def frame(self, title, unit, label=str):
        yield (f'<text x="{self.x0}" y="{self.y0 - 10}" class="title">{title}</text>')
        for power in range(self.low, self.high + 1):
            y = self.y(10**power)
            yield f'<path d="M{self.x0} {y:.1f}h{WIDTH}" class="grid"/>'
            yield (
                f'<text x="{self.x0 - 6}" y="{y + 4:.1f}" class="end">'
                f"{10 ** power:,}{unit}</text>"
                if power >= 0
                else f'<text x="{self.x0 - 6}" y="{y + 4:.1f}" class="end">{10 ** power:g}{unit}</text>'
            )
        for n in self.clients:
            yield (
                f'<text x="{self.x(n):.1f}" y="{self.y0 + HEIGHT + 16}" class="middle">{label(n)}'
                f"</text>"
            )

    def line(self, points, color):
        path = " ".join(f"{self.x(n):.1f},{self.y(value):.1f}" for n, value in points)
        yield f'<polyline points="{path}" fill="none" stroke="{color}" stroke-width="2"/>'
        for n, value in points:
            yield f'<circle cx="{self.x(n):.1f}" cy="{self.y(value):.1f}" r="3" fill="{color}"/>'


def svg_header(width, height):
    return [
        f'<svg xmlns="http://www.w3.org/2000/svg" width="{width}" height="{height}" '
        f'viewBox="0 0 {width} {height}" font-family="sans-serif" font-size="11">',
        "<style>.title{font-size:13px;font-weight:bold}.end{text-anchor:end}"
        ".middle{text-anchor:middle}.grid{stroke:#ddd}</style>",
        f'<rect width="{width}" height="{height}" fill="white"/>',
    ]


def legend_entry(x, label, color):
    return f'<rect x="{x}" y="12" width="12" height="12" fill="{color}"/><text x="{x + 18}" y="22">{label}</text>'
