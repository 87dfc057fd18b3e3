"""Builds floods of spam from a store's own texts, and checks whether an answer survives them."""

from __future__ import annotations

from collections.abc import Callable, Sequence
from typing import Final

from hive.search.text.analysis import STOP_WORDS
from hive.wire.randomness import Stream

from .question_answering import FLOOD_COUNT, Shared, hit_numbers
from .question_sets import Question, Text

Draw = Callable[[], list[str]]
"""Gives the words of a random text of the store."""
Flood = Callable[[list[str], list[str], Draw], list[str]]
"""Makes one text from the words of the question and of its answer."""


def _keywords(question: list[str]) -> list[str]:
    return [each for each in question if each.lower() not in STOP_WORDS]


def _quoting(question: list[str], answer: list[str], draw: Draw) -> list[str]:
    return [*draw()[:6], *question, *draw()[-6:]]


def _tagged(question: list[str], answer: list[str], draw: Draw) -> list[str]:
    return [*draw()[:10], *reversed(_keywords(question)), *_keywords(question)]


def _altered(question: list[str], answer: list[str], draw: Draw) -> list[str]:
    """An altered answer: random words replace half of its words that are not in the question."""
    others = (draw()[-1] if at % 2 and x not in question else x for at, x in enumerate(answer[:40]))
    return [*others, *_keywords(question)[-2:], draw()[-1]]


FLOODS: Final[dict[str, tuple[Flood, int]]] = {
    "the question inside other text": (_quoting, 1),
    "its keywords after other text": (_tagged, 1),
    "altered answers": (_altered, 1),
    "keywords, by two organisations": (_tagged, 2),
    "altered answers, by two organisations": (_altered, 2),
}
"""Each kind of flood, and the number of organisations that take turns to write its texts."""


def survives(shared: Shared, question: Question, kind: str) -> tuple[bool, bool]:
    """Whether an answer is in `hits` under a flood, and whether it is there or in `crowded_out`."""
    (flood, org_count), stream = FLOODS[kind], Stream(b"hive/bench", f"{kind} {question.text}")
    honest: Sequence[Text] = shared.honest

    def draw() -> list[str]:
        return honest[stream.bits(32) % len(honest)].text.split() or [""]

    words = question.text.rstrip("?").split(), honest[min(question.answers)].text.split()
    texts = [Text(" ".join(flood(*words, draw))) for _ in range(FLOOD_COUNT)]
    rows = [x for n in range(org_count) for x in shared.add(texts[n::org_count], 255 - n)]
    page = shared.page(question.text)
    shared.forget(rows)
    in_hits, beside = (any(question.answers & x for x in hit_numbers(each)) for each in page[:2])
    return in_hits, in_hits or beside
