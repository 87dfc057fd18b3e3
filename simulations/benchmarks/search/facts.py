"""Short facts, their updates and their look-alikes. Written and labelled by a model.

Each group in the files has three lines: a question and its answer; later statements that replace
the answer; and later statements about something else. Do not tune a rule on the held-out file.
"""

from __future__ import annotations

from pathlib import Path
from typing import NamedTuple


class Fact(NamedTuple):
    """Each of `updates` should pass `answer`, and none of `others`."""

    question: str
    answer: str
    updates: list[str]
    others: list[str]


def facts(*, is_held_out: bool = False) -> list[Fact]:
    """The development set, or the held-out set."""
    name = "facts_held_out.txt" if is_held_out else "facts_development.txt"
    text = Path(__file__).with_name(name).read_text(encoding="utf-8")
    groups = ([line.split(" | ") for line in each.splitlines()] for each in text.split("\n\n"))
    return [Fact(first[0], first[1], updates, others) for first, updates, others in groups]
