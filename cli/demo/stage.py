"""The demo's progress output on stderr, and its measurements."""

from __future__ import annotations

import math
from collections.abc import Callable, Iterator, Sequence
from contextlib import contextmanager
from dataclasses import dataclass, field
from time import perf_counter
from typing import Final

from rich.console import Console
from rich.markup import escape
from rich.progress import BarColumn, MofNCompleteColumn, Progress, TextColumn, TimeElapsedColumn

from hive.testbed.member import DemoFailed

from ..common.output import plain

PATIENCE_S: Final = 180.0
"""The timeout of every wait. It is long enough for a busy machine."""


@dataclass(frozen=True, slots=True)
class Figure:
    """One measurement. `most` is its goal, an optional upper bound."""

    act: str
    name: str
    value: float | int | str
    unit: str = ""
    most: float | None = None

    @property
    def is_met(self) -> bool:
        """Whether the goal was reached; True where there is none."""
        return self.most is None or (not isinstance(self.value, str) and self.value <= self.most)


@dataclass(slots=True)
class Stage:
    """The console and measurements of one demo run."""

    console: Console = field(default_factory=lambda: Console(stderr=True, highlight=False))
    figures: list[Figure] = field(default_factory=list)
    act_name: str = ""
    titles: list[str] = field(default_factory=list, init=False)
    began_at: float = field(default_factory=perf_counter)

    @property
    def elapsed_s(self) -> float:
        """Seconds since the demo started."""
        return perf_counter() - self.began_at

    def act(self, number: int, name: str, title: str) -> None:
        """Starts a step and prints its heading."""
        self.act_name = name
        self.titles.append(title)
        self.console.print(
            f"\n[bold cyan]{number}  {escape(title)}[/]  [dim]{self.elapsed_s:.0f} s[/]",
            soft_wrap=True,
        )

    def say(self, text: str) -> None:
        """Prints a progress line."""
        self.console.print(f"   {escape(plain(text))}", soft_wrap=True)

    def good(self, text: str) -> None:
        """Prints a check that passed."""
        self.console.print(f"   [green]✓[/] {escape(plain(text))}", soft_wrap=True)

    def figure(
        self, name: str, value: float | int | str, unit: str = "", most: float | None = None
    ) -> Figure:
        """Keeps a measurement for the summary."""
        made = Figure(self.act_name, name, value, unit, most)
        self.figures.append(made)
        return made

    @contextmanager
    def busy(self, text: str) -> Iterator[None]:
        """Shows a spinner while the block runs."""
        with self.console.status(escape(text), spinner="dots"):
            yield

    @contextmanager
    def progress(self, title: str, total: int) -> Iterator[Callable[[int], None]]:
        """Shows a progress bar and yields a function that advances it."""
        columns = (
            TextColumn("   {task.description}"),
            BarColumn(),
            MofNCompleteColumn(),
            TimeElapsedColumn(),
        )
        with Progress(*columns, console=self.console, transient=True) as progress:
            task = progress.add_task(title, total=total)
            yield lambda count: progress.advance(task, count)


def percentile(values: Sequence[float], share: float) -> float:
    """The smallest value that at least this share of all values does not exceed."""
    ordered = sorted(values)
    return ordered[max(0, math.ceil(share * len(ordered)) - 1)]


def require(is_so: bool, otherwise: str, hint: str = "") -> None:
    """Raises `DemoFailed` unless the condition holds."""
    if not is_so:
        raise DemoFailed(otherwise, hint=hint)
