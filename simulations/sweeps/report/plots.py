"""Static SVG line charts and heat maps.

The palette is colour-blind safe (Okabe and Ito 2008). Theory is dashed. The legend is below the
plot, so that a chart stays legible on a narrow screen.

matplotlib is not used because its output varies by version, so a saved report could not be compared
with its data.
"""

from __future__ import annotations

import math
import textwrap
from collections.abc import Sequence
from dataclasses import dataclass, field, replace
from html import escape, unescape
from typing import Final

from ...engine.runs.statistics import number

WIDTH, HEIGHT = 480, 310
LEFT, RIGHT, TOP, BOTTOM = 68, 20, 44, 46
TITLE_CHARACTERS, LEGEND_LINE = 56, 16
COLOURS: Final = (
    *("#0072b2", "#d55e00", "#009e73", "#cc79a7", "#e69f00", "#56b4e9", "#7f7f7f", "#000000"),
)
BAR_HEIGHT, BARS_SHOWN_MAX = 9, 12
LINE, DASHED, DOTS = "line", "dashed", "dots"
ERROR_BARS, BLOCKS = "error bars", "blocks"
LANE_HEIGHT, CHARACTER_WIDTH, ERROR_BAR_GAP = 27, 7, 5
LOWEST_LOG: Final = 1e-6

Point = tuple[float, float]


@dataclass(frozen=True, slots=True, kw_only=True)
class Series:
    """One line of a chart. `band` has the lower and upper confidence bound of each point.

    In the style `BLOCKS`, it has the lower left and upper right corner of each rectangle instead.
    """

    name: str
    points: Sequence[Point]
    band: Sequence[tuple[Point, Point]] = ()
    style: str = LINE
    colour: int = 0


@dataclass(frozen=True, slots=True, kw_only=True)
class Chart:
    """A line chart. `bars` are named ranges of x, which are drawn below the plot."""

    title: str
    x_label: str
    y_label: str
    series: Sequence[Series]
    is_x_log: bool = False
    is_y_log: bool = False
    bars: Sequence[tuple[float, float, str]] = field(default=())
    x_max: float | None = None
    """The x axis reaches at least this far."""
    categories: Sequence[str] = ()
    """If x is not a number: the names of the positions 0, 1 and so on."""


@dataclass(frozen=True, slots=True, kw_only=True)
class Heat:
    """A heat map, with one value for each row and column."""

    title: str
    x_label: str
    y_label: str
    columns: Sequence[str]
    rows: Sequence[str]
    values: Sequence[Sequence[float | None]]


class _Axis:
    """Maps values to pixel positions."""

    def __init__(self, values: Sequence[float], first: float, last: float, is_log: bool) -> None:
        self.is_log = is_log
        self._first, self._last = first, last
        kept = [value for value in values if value > 0] if is_log else list(values)
        low, high = min(kept, default=0.1 if is_log else 0.0), max(kept, default=1.0)
        if is_log:
            self.low = 10.0 ** math.floor(math.log10(max(low, LOWEST_LOG)))
            self.high = 10.0 ** math.ceil(math.log10(max(high, LOWEST_LOG * 10)))
            self.high = max(self.high, self.low * 10)
        else:
            self.low, self.high = min(0.0, low), high if high > min(0.0, low) else low + 1

    def at(self, value: float) -> float:
        """The pixel position of a value.

        On a log axis, values below the range are put at its start.
        """
        if self.is_log:
            span = math.log10(self.high / self.low)
            share = math.log10(max(value, self.low) / self.low) / span
        else:
            share = (value - self.low) / (self.high - self.low)
        return self._first + share * (self._last - self._first)

    def ticks(self) -> list[float]:
        """The round values at which the axis is labelled."""
        if self.is_log:
            first, last = round(math.log10(self.low)), round(math.log10(self.high))
            step = max(1, (last - first) // 6)
            return [10.0**power for power in range(first, last + 1, step)]
        raw = (self.high - self.low) / 5
        scale = 10.0 ** math.floor(math.log10(raw))
        step_size = next(scale * n for n in (1, 2, 5, 10) if scale * n >= raw * 0.999)
        first_tick = math.ceil(self.low / step_size)
        count = int((self.high * 1.0001) / step_size) - first_tick + 1
        return [(first_tick + n) * step_size for n in range(count)]


def plots_of(*plots: Chart | Heat) -> list[str]:
    """The SVG of each plot that has a measured value other than zero."""
    return [
        chart_svg(plot) if isinstance(plot, Chart) else heat_svg(plot)
        for plot in plots
        if _has_data(plot)
    ]


def _has_data(plot: Chart | Heat) -> bool:
    if isinstance(plot, Heat):
        return any(value for row in plot.values for value in row)
    return any(y for series in plot.series if series.style != DASHED for _, y in series.points)


def chart_svg(chart: Chart) -> str:
    """The chart as one SVG element."""
    return _svg(*_chart_parts(chart))


def stacked_svg(charts: Sequence[Chart]) -> str:
    """Several charts, one below the other, as one SVG element."""
    parts, top = _chart_parts(charts[0])
    for chart in charts[1:]:
        more, height = _chart_parts(chart)
        parts += [f'<g transform="translate(0 {top})">', *more, "</g>"]
        top += height
    return _svg(parts, top)


def title_of(svg: str) -> str:
    """The title of a plot that this module drew."""
    return unescape(svg.partition("<title>")[2].partition("</title>")[0])


def _chart_parts(chart: Chart) -> tuple[list[str], int]:
    """The chart's SVG elements, and its height."""
    shown = [series for series in chart.series if series.points]
    named = [series for series in shown if series.name]
    points = [point for series in shown for point in _all_points(series)]
    lanes = _lanes(chart.bars)
    legend_top = HEIGHT + len(lanes) * LANE_HEIGHT
    height = legend_top + len(named) * LEGEND_LINE + 6
    x = _x_axis(chart, points)
    y = _Axis([p[1] for p in points], HEIGHT - BOTTOM, TOP, chart.is_y_log)
    parts = _frame(chart.title, chart.x_label, chart.y_label, height)
    parts += _grid(x, y, chart.categories)
    for place, series in enumerate(shown):
        if series.style == ERROR_BARS:  # side by side, so that no interval hides another
            shift = (place - (len(shown) - 1) / 2) * ERROR_BAR_GAP
            drawn = _error_bars(series, x, y, is_joined=not chart.categories)
            parts += [f'<g transform="translate({shift} 0)">', *drawn, "</g>"]
        else:
            parts += _blocks(series, x, y) if series.style == BLOCKS else _drawn(series, x, y)
    for place, series in enumerate(named):
        parts += _legend(series, legend_top + 10 + place * LEGEND_LINE)
    return [*parts, *_bars(lanes, x)], height


def _x_axis(chart: Chart, points: Sequence[Point]) -> _Axis:
    values = [x for x, _ in points] + [edge for bar in chart.bars for edge in bar[:2]]
    if chart.x_max is not None:
        values.append(chart.x_max)
    if chart.categories:
        values += [-0.5, len(chart.categories) - 0.5]
    inset = ERROR_BAR_GAP * sum(series.style == ERROR_BARS for series in chart.series)
    return _Axis(values, LEFT + inset, WIDTH - RIGHT - inset, chart.is_x_log)


def _all_points(series: Series) -> list[Point]:
    return [*series.points, *(edge for pair in series.band for edge in pair)]


def _svg(parts: Sequence[str], height: int) -> str:
    head = (
        f'<svg xmlns="http://www.w3.org/2000/svg" viewBox="0 0 {WIDTH} {height}" '
        f'width="{WIDTH}" height="{height}" role="img" font-family="sans-serif" font-size="12">'
    )
    return "\n".join([head, *parts, "</svg>"])


def _text(x: float, y: float, text: str, more: str = "") -> str:
    return f'<text x="{x:.1f}" y="{y:.1f}" {more}>{escape(text)}</text>'


def _frame(title: str, x_label: str, y_label: str, height: int) -> list[str]:
    middle_x, middle_y = (LEFT + WIDTH - RIGHT) / 2, (TOP + HEIGHT - BOTTOM) / 2
    turned = f'text-anchor="middle" transform="rotate(-90 14 {middle_y:.0f})"'
    lines = textwrap.wrap(title, TITLE_CHARACTERS, max_lines=2, placeholder=" …")
    bold = 'font-weight="bold" font-size="13"'
    return [
        f"<title>{escape(title)}</title>",
        f'<rect width="{WIDTH}" height="{height}" fill="#fff"/>',
        *(_text(4, TOP - 12 - 16 * up, line, bold) for up, line in enumerate(reversed(lines))),
        _text(middle_x, HEIGHT - 10, x_label, 'text-anchor="middle"'),
        _text(14, middle_y, y_label, turned),
    ]


def _fitted(text: str, width: float) -> str:
    """An attribute that reduces the font size, if the text would be wider than `width`."""
    scale = width / (CHARACTER_WIDTH * max(1, len(text)))
    return f' font-size="{12 * scale:.1f}"' if scale < 1 else ""


def _grid(x: _Axis, y: _Axis, categories: Sequence[str]) -> list[str]:
    parts = []
    ticks: list[tuple[float, str]] = [(tick, _tick(tick)) for tick in x.ticks()]
    if categories:
        ticks = list(enumerate(categories))
    for tick, label in ticks:
        at, size = x.at(tick), _fitted(label, (WIDTH - LEFT - RIGHT) / len(ticks))
        parts.append(_line(at, TOP, at, HEIGHT - BOTTOM))
        parts.append(_text(at, HEIGHT - BOTTOM + 15, label, f'text-anchor="middle"{size}'))
    for tick in y.ticks():
        at = y.at(tick)
        parts.append(_line(LEFT, at, WIDTH - RIGHT, at))
        parts.append(_text(LEFT - 5, at + 4, _tick(tick), 'text-anchor="end"'))
    return parts


def _tick(value: float) -> str:
    for least, unit, suffix in ((1e6, 1e6, "M"), (1e4, 1e3, "k")):
        if value >= least:
            return f"{value / unit:g}{suffix}"
    return number(value)


def _line(x1: float, y1: float, x2: float, y2: float, more: str = 'stroke="#ddd"') -> str:
    return f'<line x1="{x1:.1f}" y1="{y1:.1f}" x2="{x2:.1f}" y2="{y2:.1f}" {more}/>'


def _drawn(series: Series, x: _Axis, y: _Axis) -> list[str]:
    colour = COLOURS[series.colour % len(COLOURS)]
    parts = []
    if series.band:
        edges = [low for low, _ in series.band] + [high for _, high in reversed(series.band)]
        corners = _path(edges, x, y)
        parts.append(f'<polygon points="{corners}" fill="{colour}" opacity="0.18"/>')
    if series.style == DOTS or len(series.points) == 1:
        parts += [
            f'<circle cx="{x.at(px):.1f}" cy="{y.at(py):.1f}" r="3.5" fill="{colour}"/>'
            for px, py in series.points
        ]
    elif series.points:
        dash = ' stroke-dasharray="6 4"' if series.style == DASHED else ""
        parts.append(
            f'<polyline points="{_path(series.points, x, y)}" fill="none" stroke="{colour}" '
            f'stroke-width="1.8"{dash}/>'
        )
    return parts


def _error_bars(series: Series, x: _Axis, y: _Axis, *, is_joined: bool) -> list[str]:
    stroke = f'stroke="{COLOURS[series.colour % len(COLOURS)]}"'
    parts = []
    for (at, low), (_, high) in series.band:
        middle, bottom, top = x.at(at), y.at(low), y.at(high)
        parts.append(_line(middle, bottom, middle, top, stroke))
        parts += [_line(middle - 3, end, middle + 3, end, stroke) for end in (bottom, top)]
    for style in (LINE, DOTS) if is_joined else (DOTS,):
        parts += _drawn(replace(series, band=(), style=style), x, y)
    return parts


def _blocks(series: Series, x: _Axis, y: _Axis) -> list[str]:
    colour = COLOURS[series.colour % len(COLOURS)]
    return [
        _rectangle(x.at(left), y.at(top), x.at(right), y.at(bottom), colour)
        for (left, bottom), (right, top) in series.band
    ]


def _rectangle(left: float, top: float, right: float, bottom: float, colour: str) -> str:
    return (
        f'<rect x="{left:.1f}" y="{top:.1f}" width="{right - left:.1f}" '
        f'height="{bottom - top:.1f}" fill="{colour}"/>'
    )


def _path(points: Sequence[Point], x: _Axis, y: _Axis) -> str:
    return " ".join(f"{x.at(px):.1f},{y.at(py):.1f}" for px, py in points)


def _legend(series: Series, y: int) -> list[str]:
    x = LEFT
    colour = COLOURS[series.colour % len(COLOURS)]
    dash = ' stroke-dasharray="4 3"' if series.style == DASHED else ""
    mark = _line(x, y, x + 18, y, f'stroke="{colour}" stroke-width="2"{dash}')
    if series.style == DOTS:
        mark = f'<circle cx="{x + 9}" cy="{y}" r="3.5" fill="{colour}"/>'
    elif series.style == BLOCKS:
        mark = _rectangle(x + 4, y - 5, x + 14, y + 5, colour)
    return [mark, _text(x + 23, y + 4, series.name, _fitted(series.name, WIDTH - x - 23))]


def _lanes(bars: Sequence[tuple[float, float, str]]) -> dict[str, list[tuple[float, float]]]:
    """The bars by name. Names beyond `BARS_SHOWN_MAX` share a last lane."""
    lanes: dict[str, list[tuple[float, float]]] = {}
    for start, end, name in bars:
        has_room = name in lanes or len(lanes) < BARS_SHOWN_MAX
        lanes.setdefault(name if has_room else "others", []).append((start, end))
    return lanes


def _bars(lanes: dict[str, list[tuple[float, float]]], x: _Axis) -> list[str]:
    parts = []
    for place, (name, spans) in enumerate(lanes.items()):
        top = HEIGHT + place * LANE_HEIGHT + 12
        bottom = top + BAR_HEIGHT
        parts.append(_text(LEFT, top - 3, name, 'font-size="11"'))
        parts.append(_rectangle(LEFT, top, WIDTH - RIGHT, bottom, "#eee"))
        for start, end in spans:
            right = max(x.at(end), x.at(start) + 2)
            parts.append(_rectangle(x.at(start), top, right, bottom, "#555"))
    return parts


def heat_svg(heat: Heat) -> str:
    """The heat map as one SVG element. Higher values are darker, and every cell is labelled."""
    known = [value for row in heat.values for value in row if value is not None]
    highest = max(known, default=0.0) or 1.0
    names_width = CHARACTER_WIDTH * max(map(len, heat.rows), default=0)
    margin = min(max(LEFT, names_width + 26), WIDTH // 3)
    wide = (WIDTH - margin - RIGHT) / max(1, len(heat.columns))
    high = (HEIGHT - TOP - BOTTOM) / max(1, len(heat.rows))
    parts = _frame(heat.title, heat.x_label, heat.y_label, HEIGHT)
    for row, values in enumerate(heat.values):
        for column, value in enumerate(values):
            left, top = margin + column * wide, TOP + row * high
            share = 0.0 if value is None else value / highest
            fill = "#f4f4f4" if value is None else _shade(share)
            parts.append(
                f'<rect x="{left:.1f}" y="{top:.1f}" width="{wide:.1f}" height="{high:.1f}" '
                f'fill="{fill}" stroke="#fff"/>'
            )
            said = "not run" if value is None else number(value)
            ink = "#fff" if share > 0.6 else "#000"
            centre = f'text-anchor="middle" fill="{ink}"{_fitted(said, wide)}'
            parts.append(_text(left + wide / 2, top + high / 2 + 4, said, centre))
    for column, name in enumerate(heat.columns):
        at = margin + (column + 0.5) * wide
        parts.append(
            _text(at, HEIGHT - BOTTOM + 15, name, f'text-anchor="middle"{_fitted(name, wide)}')
        )
    for row, name in enumerate(heat.rows):
        at = TOP + (row + 0.5) * high + 4
        parts.append(_text(margin - 5, at, name, f'text-anchor="end"{_fitted(name, margin - 26)}'))
    return _svg(parts, HEIGHT)


def _shade(share: float) -> str:
    """From nearly white to dark blue."""
    light, dark = (238, 244, 250), (8, 64, 120)
    return "#" + "".join(
        f"{round(a + (b - a) * share):02x}" for a, b in zip(light, dark, strict=True)
    )
