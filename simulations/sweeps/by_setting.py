"""Summarises sweep rows for each combination of settings, for the terminal and the report."""

from __future__ import annotations

import math
from collections import Counter
from collections.abc import Iterable, Mapping, Sequence
from dataclasses import dataclass, field
from typing import Any, Final

from ..engine.measurement_text import sample_text
from ..engine.runs.figures import Figure, Record, busiest_nodes, by_topic, figures_in
from ..engine.runs.rows import converged_us_of
from ..engine.runs.statistics import Interval, number, percentile, rounded

COLUMNS: Final = (
    *("seeds", "failed", "converged p50 s", "converged max s"),
    *("traffic kB/s", "CPU s per seed"),
)
SIDE_BY_SIDE_MAX: Final = 4
"""Up to this many combinations are the columns of one table."""
COMPARED: Final = (
    *("writes_refused", "never_delivered", "delivery_to_most_p50_ms", "delivery_max_ms"),
    *("catch_up_p50_s", "catch_up_p90_s", "catch_up_max_s", "false_deaths", "converged_s"),
    *("busiest_link_percent", "mean_sent_per_s", "peak_sent_per_s"),
)
"""The figures by which a summary compares the combinations."""
SIMILAR_RATIO: Final = 0.9


@dataclass(slots=True)
class SettingSummary:
    """The seeds of one combination. A repeated run counts only if it fails or differs."""

    settings: dict[str, str]
    seeds: set[int] = field(default_factory=set)
    failed: set[int] = field(default_factory=set)
    _digests: dict[tuple[str, int], str] = field(default_factory=dict)
    _converged_us: list[int] = field(default_factory=list)
    _cpu_s: list[float] = field(default_factory=list)
    _sent_bytes: int = 0
    _virtual_us: int = 0
    """The total duration of the runs that measured their traffic."""
    records: dict[int, Record] = field(default_factory=dict)
    """The measurements of each seed."""
    sample: str = ""
    """What the latest seed ran, if it left nodes out."""

    def add(self, row: Mapping[str, Any]) -> None:
        """Counts a row. A seed fails on a violation, a dead worker or two different histories."""
        seed = row["seed"]
        self.seeds.add(seed)
        if "died" in row:
            self.failed.add(seed)
            return
        first = self._digests.setdefault((row.get("world", ""), seed), row["digest"])
        if row["violations"] or first != row["digest"]:
            self.failed.add(seed)
        if row.get("turn"):
            return
        if (converged_us := converged_us_of(row)) is not None:
            self._converged_us.append(converged_us)
        self._cpu_s.append(row["cpu_s"])
        self.sample = sample_text(row.get("shape", {}))
        if row.get("traffic"):
            self._sent_bytes += sum(row["traffic"].values())
            self._virtual_us += row["virtual_us"]
        if "measurements" in row:
            self.records[seed] = row["measurements"]
        elif row["converged_us"] is not None:  # rows of earlier releases have only this
            self.records[seed] = {"converged_s": row["converged_us"] / 1e6}

    def means(self, figures: Iterable[Figure]) -> dict[str, dict[str, float]]:
        """Each measured figure's `mean` and count of `seeds`; from two seeds, `low` and `high`."""
        means = {}
        for figure in figures:
            if value := figure.over(self.records.values()):
                bounds = {"low": value.low, "high": value.high} if value.is_known else {}
                means[figure.key] = {"mean": value.mean, **bounds, "seeds": value.count}
        return means

    def text_of(self, figure: Figure) -> str:
        """A figure's mean, its interval if the seeds differ, and a note if some seeds lack it."""
        value = figure.over(self.records.values())
        if value is None:
            return "–"
        value = self._supported(figure, value)
        text = value.text() if value.low < value.high else number(value.mean)
        is_partial = value.count < len(self.seeds)
        return f"{text} ({value.count} of {len(self.seeds)} seeds)" if is_partial else text

    def _supported(self, figure: Figure, value: Interval) -> Interval:
        """Rounds a percentile to the digits that its samples support."""
        errors = [error for x in self.records.values() if (error := figure.error_of(x)) is not None]
        if not errors:
            return value
        error = math.hypot(*errors) / len(errors)
        mean, low, high = (rounded(each, error) for each in (value.mean, value.low, value.high))
        return Interval(mean, low, high, value.count)

    def figure_lines(self, figures: Iterable[Figure]) -> list[list[str]]:
        """A table with a heading row, a line for each figure, and the busiest nodes."""
        label = ", ".join(f"{key} {value}" for key, value in self.settings.items())
        lines = [[label or "figure", "mean [95% interval]" if len(self.seeds) > 1 else "one seed"]]
        lines += [[each.heading, self.text_of(each)] for each in figures]
        for measure, counts in self._busiest().items():
            ((node, count),) = counts.most_common(1)
            seeds = f" in {count} of {counts.total()} seeds" if len(counts) > 1 else ""
            lines.append([f"most {measure.replace('_', ' ')}", f"{node}{seeds}"])
        return lines

    def _busiest(self) -> dict[str, Counter[str]]:
        """For each measure, in how many seeds each node was the busiest."""
        counts: dict[str, Counter[str]] = {}
        for _, record in sorted(self.records.items()):
            for measure, node in busiest_nodes(record).items():
                counts.setdefault(measure, Counter())[node] += 1
        return counts

    def to_plain(self) -> dict[str, Any]:
        """For JSON. A figure that no seed has is None, or absent from `measurements`."""
        times, cpu_s = self._converged_us, self._cpu_s
        return {
            "settings": self.settings,
            "seeds": len(self.seeds),
            "failed": len(self.failed),
            "converged_p50_s": percentile(times, 50) / 1e6 if times else None,
            "converged_max_s": max(times) / 1e6 if times else None,
            "bytes_per_s": round(self._sent_bytes * 1e6 / self._virtual_us)
            if self._virtual_us
            else None,
            "cpu_s_per_seed": round(sum(cpu_s) / len(cpu_s), 3) if cpu_s else None,
            "measurements": self.means(figures_in(self.records.values())),
            "busiest": self._busiest(),
        }

    def cells(self) -> list[str]:
        """The figures as text, in the order of `COLUMNS`."""
        plain = self.to_plain()
        units = {
            "converged_p50_s": 1,
            "converged_max_s": 1,
            "bytes_per_s": 1e3,
            "cpu_s_per_seed": 1,
        }
        figures = ["–" if plain[key] is None else number(plain[key] / units[key]) for key in units]
        return [str(plain["seeds"]), str(plain["failed"]), *figures]


def records_of(groups: Iterable[SettingSummary]) -> list[Record]:
    """The measurements of all seeds of all groups."""
    return [record for group in groups for record in group.records.values()]


def measurement_tables(
    groups: Sequence[SettingSummary], *, with_details: bool = True
) -> list[list[list[str]]]:
    """Tables, each with its heading row, for groups that set the same keys.

    A few groups get a line for each figure. More get a table for each topic.
    """
    topics = by_topic(records_of(groups), with_details=with_details)
    figures = [figure for topic in topics for figure in topic]
    if not figures:
        return []
    if len(groups) == 1:
        return [groups[0].figure_lines(figures)]
    varied = _varied_keys(groups)
    if len(groups) <= SIDE_BY_SIDE_MAX:
        head = ["figure", *(_label(group, varied) for group in groups)]
        lines = [[each.heading, *(group.text_of(each) for group in groups)] for each in figures]
        return [[head, *lines]]
    return [
        [
            [*varied, *(figure.heading for figure in topic)],
            *(
                [*(group.settings[key] for key in varied), *map(group.text_of, topic)]
                for group in groups
            ),
        ]
        for topic in topics
    ]


def comparison(groups: Sequence[SettingSummary]) -> list[str]:
    """For each main figure that differs, the combinations with its lowest and highest mean.

    A difference is left out if it is small, or if the intervals over the seeds overlap.
    """
    if len(groups) < 2:
        return []
    figures = [figure for figure in figures_in(records_of(groups)) if figure.key in COMPARED]
    lines = [line for figure in figures if (line := _extremes(figure, groups))]
    if figures and not lines:
        return ["No main figure differs clearly between the settings"]
    return lines


def _extremes(figure: Figure, groups: Sequence[SettingSummary]) -> str:
    varied = _varied_keys(groups)
    values = [
        (value, _label(group, varied))
        for group in groups
        if (value := figure.over(group.records.values()))
    ]
    values.sort(key=lambda pair: pair[0].mean)
    (low, low_label), (high, high_label) = values[0], values[-1]
    if low.overlaps(high) or low.mean >= high.mean * SIMILAR_RATIO:
        return ""
    note = "" if low.is_known and high.is_known else " (one seed)"
    return (
        f"{figure.heading}: from {number(low.mean)} with {low_label} "
        f"to {number(high.mean)} with {high_label}{note}"
    )


def sample_notes(groups: Sequence[SettingSummary]) -> list[str]:
    """What was run and what was scaled up, for the groups that left nodes out."""
    if len({group.sample for group in groups}) == 1:
        return [groups[0].sample] if groups[0].sample else []
    varied = _varied_keys(groups)
    return [f"{_label(group, varied)}: {group.sample}" for group in groups if group.sample]


def link_notes(groups: Sequence[SettingSummary]) -> list[str]:
    """For each group with limited links, whether they carried the load."""
    notes = []
    has_passed = False
    for group in groups:
        label = _label(group, _varied_keys(groups))
        of_all = f"of {len(group.seeds)} seeds" + (label and f" with {label}")
        loads = [each["congestion"] for each in group.records.values() if "congestion" in each]
        if slow_count := sum(load["is_too_slow"] for load in loads):
            notes.append(f"The links were too slow for the load in {slow_count} {of_all}.")
        elif loads and group.sample:
            notes.append(
                f"No link was too slow in {len(loads)} {of_all}, but absent nodes would add load: "
                "only a whole run shows that a speed is enough."
            )
        elif loads and not group.failed:
            notes.append(f"The links carried the load in {len(loads)} {of_all}.")
            has_passed = True
    if has_passed:
        notes.append("Real nodes send more, so plan for twice the slowest speed that passes.")
    return notes


def _varied_keys(groups: Sequence[SettingSummary]) -> list[str]:
    return [key for key in groups[0].settings if len({each.settings[key] for each in groups}) > 1]


def _label(group: SettingSummary, keys: Iterable[str]) -> str:
    return " ".join(f"{key}={group.settings[key]}" for key in keys)
