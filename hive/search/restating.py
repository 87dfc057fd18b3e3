"""Compares two short texts: does the later one give a new value for the same fact?

The question says which fact is meant. The words that the earlier text shares with it are the
*topic*, and its other words hold the *value*: "Paris" in "Ann lives in Paris", for "Where does Ann
live?". A later text needs the topic's names and numbers. Everything else is evidence, for or
against, which `POINTS` weighs.

Single words are compared with the default model on every node, so the result does not depend on a
node's embedder. Whole texts are not: that model ignores word order.
"""

from __future__ import annotations

import re
from collections.abc import Iterator, Sequence
from functools import cache, cached_property, lru_cache
from itertools import product
from typing import Final

import numpy as np
from numpy.typing import NDArray

from hive.search.dates import names_present
from hive.search.embedders.static import StaticEmbedder
from hive.search.function_words import OF_WORDS, REVISING_WORDS
from hive.search.languages import ARABIC, ENGLISH, JAPANESE
from hive.search.scoring import UNIT
from hive.search.statements import BY_CHARACTER, Kind, Statement, share_root

POINTS: Final = {
    "same sentence": 5,  # only the value differs
    "same opening": 8,  # up to a number or a name
    "other predicate": -8,  # "Ann took the minutes"
    "whole topic": 5,
    "no other word": 4,  # it adds only a value
    "further word": -3,
    "similar word": 9,  # "price" for "cost"
    "shared root": 5,  # "supplier" for "supplies"
    "other verb": 4,  # the lacking word followed the subject
    "other subject": -6,  # "The ticket costs" for "The plan costs"
    "swapped word": -11,  # "closes at 6" for "opens at 8"
    "swapped noun": -12,  # "The idle timeout" for "The initial timeout"
    "swapped name": -16,
    "other type": -10,  # no number, day or name for the old one
    "old value": 13,  # "left Acme for Globex"
    "negation": 16,  # "Ann no longer lives in Paris"
    "other state": 11,  # "is shut" for "is open"
    "now": 16,
    "verb of change": 4,
    "changed value": 10,  # a verb of change, and a value of the same type
    "to": 6,  # "moved to Berlin"
    "to a quantity": 7,  # "rose to 35 euros"
    "perfect tense": 9,  # "has been diverted"
    "near number": 6,
    "far number": -11,  # "50 euros" for "3000 euros"
    "other unit": -9,  # "12 seats" for "200 dollars"
}
"""Fitted to the development facts of `hive bench quality`. A wrong promotion counted twice as much
as a missed one."""
POINTS_MIN: Final = 7
NUMBERS_MAX: Final = 8
NEAR_FACTOR: Final = 2
FAR_FACTOR: Final = 4
UNCOUNTED_WORDS_MAX: Final = 5
"""Each further word that only one of the texts has counts against a restatement."""
# Cosine similarities of single words, in per cent.
SYNONYM_PERCENT: Final = 30
CHANGE_PERCENT: Final = 25
WORDS_CACHED_MAX: Final = 1_024

_CHANGE_WORDS: Final = "moved changed switched migrated"
_ARTICLES: Final = ("a", "an", "the")
_COPULAS: Final = ("is", "are", "was", "has")
_PERFECT: Final = re.compile(r"\bha(?:s|ve) (?:\w+ed\b|been (?!\w+ing\b))")
_DIGITS: Final = re.compile(r"[0-9]{1,15}(?:[.,][0-9]{3}(?![0-9]))?")
_MODEL: Final = StaticEmbedder()

Evidence = Iterator[tuple[str, int]]


def restates(new: Statement, old: Statement, question: Statement) -> bool:
    """Whether `new` replaces the answer that `old` gives to the question."""
    found = evidence(new, old, question)
    return bool(found) and sum(POINTS[name] * count for name, count in found.items()) >= POINTS_MIN


def evidence(new: Statement, old: Statement, question: Statement) -> dict[str, int]:
    """How often each entry of `POINTS` applies. Empty if `new` is about another subject."""
    topic = question.content & old.content
    lacking = topic - new.content
    if not (old.places and new.places) or (lacking and lacking == topic):
        return {}
    for at in question.find(lacking):
        is_name = question.kinds[at] is Kind.NAME and at > 0 and question.language != "de"
        if is_name or question.kinds[at] is Kind.NUMBER:  # German capitalises every noun
            return {}
    pair = _Pair(new, old, question)
    if pair.is_narrowed() or (lacking and not pair.old_values and not pair.is_other_state):
        return {}
    return dict([*pair.wording(), *pair.subject(), *pair.value(), *pair.change()])


class _Pair:
    """Two texts. The lists hold positions: in `old` if it has the word, and otherwise in `new`."""

    def __init__(self, new: Statement, old: Statement, question: Statement) -> None:
        self.new, self.old, self.question = new, old, question
        self.width = 2 if new.language in BY_CHARACTER else 1
        """Terms per word."""
        self.to, now, self.verbs = _revising_words(new.language)
        self.says_now = not now.difference(old.words).isdisjoint(new.words)

        self.topic = question.content & old.content
        self.shared = self.topic & new.content
        self.lacking = old.find(self.topic - new.content)
        rest = old.find(old.content - question.content)
        self.removed = [at for at in rest if old.order[at] not in new.content]
        fresh = new.find(new.content - old.content - question.content)
        self.added = [at for at in fresh if new.words[at] not in now]

        kinds = [old.kinds[at] for at in rest]
        self.kind = next((x for x in (Kind.NUMBER, Kind.DAY, Kind.NAME) if x in kinds), Kind.PLAIN)
        """The type of the value."""
        self.is_typed = self.kind is not Kind.PLAIN
        self.old_values = [at for at in rest if old.kinds[at] is self.kind]
        self.new_values = [at for at in self.added if new.kinds[at] is self.kind]
        self.others = [at for at in self.added if not (self.is_typed and at in self.new_values)]
        """The added words that are not known to be the value."""
        ends_differ = self.lacking == old.places[-1:] and self.added == new.places[-1:]
        self.is_other_state = ends_differ and not rest
        """The question has every word of `old`: "is open" and "is shut" for "Is the gate open?"."""
        self.start = _common_length(new.order, old.order)

    def is_narrowed(self) -> bool:
        """Whether `new` is about a part or a relative of the subject."""
        new, old, start = self.new, self.old, self.start
        # "Ann's sister" and "the cost of hosting", but not "Ann's new flat" or "Ann's home".
        for at in self.others if new.language == ENGLISH else ():
            is_joined = new.word(at - 1) in ("s", "of") and new.word(at - 1) not in old.words
            if is_joined and new.term(at - 2) in self.shared and at not in self.changes:
                is_verb = at + 1 in self.changes or new.term(at + 1) in self.shared
                if is_verb and not _are_similar(self._missing(), [new.words[at]]):
                    return True
                if new.word(at - 1) == "of" and self.lacking and self.is_typed:
                    return True
        if self._has_new_owner():
            return True
        # "The staging port" for "the port".
        if not (0 < start <= old.places[0] and old.term(start) in self.shared):
            return False
        inserted = range(start, new.order.index(old.order[start]))
        is_modifier = all(at in self.added and at not in self.changes for at in inserted)
        return is_modifier and 0 < len(inserted) <= 2 and not names_present(new.text)

    def _has_new_owner(self) -> bool:
        """Whether the old subject only qualifies the new one: "the sister of Jonas lives"."""
        new, old, first = self.new, self.old, self.old.places[0]
        if self.says_now or self.changes or old.order[first] not in self.shared:
            return False
        at = new.find([old.order[first]])[0]
        before = new.places[: new.places.index(at)]
        if (
            len(before) != 1
            or before[0] not in self.added
            or new.term(at + 1) != old.term(first + 1)
        ):
            return False
        if self.width > 1 or not OF_WORDS.isdisjoint(new.words[before[0] + 1 : at]):
            return not _are_similar(self._missing(), [new.words[before[0]]])
        return before[0] == at - 1 and new.words[at] != old.words[first]  # a genitive

    def wording(self) -> Evidence:
        """How alike the two sentences are."""
        new, old, start = self.new, self.old, self.start
        was, now = _skip_article(old, start), _skip_article(new, start)
        is_replaced = was in self.removed and new.term(now) not in old.content and not self.lacking
        is_same_slot = is_replaced and old.kinds[was] is new.kind(now)
        end = _common_length(new.order[start:][::-1], old.order[start:][::-1])
        is_one_gap = self.topic.isdisjoint(old.order[start : len(old.order) - end])
        is_same_sentence = (
            is_same_slot and is_one_gap and len(new.order) <= len(old.order) + self.width
        )
        has_same_opening = is_same_slot and start > 0 and old.kinds[was] is not Kind.PLAIN
        has_same_subject = old.order[old.places[0]] == new.order[new.places[0]]
        further = (len(self.removed) + len(self.added)) // self.width - UNCOUNTED_WORDS_MAX
        yield "same sentence", is_same_sentence
        yield "same opening", has_same_opening
        yield "other predicate", has_same_subject and not (is_same_sentence or has_same_opening)
        yield "whole topic", not self.lacking
        yield "no other word", not self.others
        yield "further word", 0 if self.kind is Kind.NUMBER else max(0, further)

    def subject(self) -> Evidence:
        """What became of the topic's words that `new` lacks."""
        new, old, swaps = self.new, self.old, list(self._swaps())
        is_new_subject = new.places[0] in self.added and new.places[0] not in self.changes
        is_unexplained = bool(swaps) and not (
            self.says_now or self.changes or self.is_other_state or self._has_both_values()
        )
        added = [new.words[at] for at in self.added]
        yield "similar word", _are_similar(self._missing(), added)
        yield "shared root", self._has_derived_word()
        yield "other verb", any(old.term(at - 1) in self.shared for at in self.lacking)
        yield "other subject", old.places[0] in self.lacking and is_new_subject
        yield (
            "swapped word",
            is_unexplained and len(self.others) <= len(self.lacking) + (not self.is_typed),
        )
        yield "swapped noun", any(_is_noun(old, at) for at, _ in swaps)
        yield "swapped name", any(new.kinds[at] is Kind.NAME for _, at in swaps)

    def value(self) -> Evidence:
        """Whether `new` has a value that could replace the old one."""
        new, old = self.new, self.old
        is_negated = _is_negated(new) != _is_negated(old) and not (self.lacking or self.removed)
        yield "other type", self.is_typed and not (self._has_typed_value() or is_negated)
        # "From Cork to Oslo" fits any journey or delivery, so there the verb must show a change.
        yield (
            "old value",
            self._has_both_values() and (bool(self.changes) or not self._follows_to()),
        )
        yield "negation", is_negated
        yield "other state", self.is_other_state
        pairs = list(product(self.old_values[:NUMBERS_MAX], self.new_values[:NUMBERS_MAX]))
        if self.kind is Kind.NUMBER and pairs:
            factors = [_factor(old.words[was], new.words[now]) for was, now in pairs]
            least = min(filter(None, factors), default=0)
            yield "near number", 0 < least <= NEAR_FACTOR
            yield "far number", least > FAR_FACTOR
            yield "other unit", not any(self._has_same_unit(was, now) for was, now in pairs)

    def change(self) -> Evidence:
        """Whether `new` says that something changed."""
        new, follows_to = self.new, self._follows_to()
        yield "now", self.says_now
        yield "verb of change", bool(self.changes)
        yield "changed value", bool(self.changes) and self._has_typed_value()
        yield "to", follows_to and (self.is_typed or bool(self.changes))
        yield "to a quantity", follows_to and self.kind in (Kind.NUMBER, Kind.DAY)
        yield "perfect tense", new.language == ENGLISH and bool(_PERFECT.search(new.text))

    @cached_property
    def changes(self) -> list[int]:
        """The words that report a change."""
        new = self.new
        fresh = new.find(new.content - self.old.content)
        if new.language != ENGLISH:
            skips = (0, 1) if new.language == ARABIC else (0,)  # a prefix marks the person
            return [
                at for at in fresh if any(new.words[at].startswith(self.verbs, x) for x in skips)
            ]
        plain = [at for at in fresh if new.kinds[at] is Kind.PLAIN]
        return [at for at in plain if _reports_change(new.words[at])]

    def _missing(self) -> list[str]:
        question = self.question
        return [question.words[at] for at in question.find(question.content - self.new.content)]

    def _has_derived_word(self) -> bool:
        """Whether a word of the topic has another ending, not only another last letter."""
        forms = {self.old.order[at]: self.old.words[at] for at in self.old.find(self.shared)}
        pairs = ((self.new.words[at], forms[self.new.order[at]]) for at in self.new.find(forms))
        return not self.lacking and any(x[:-1] not in y and y not in x for x, y in pairs)

    def _has_both_values(self) -> bool:
        repeated = [self.old.order[at] in self.new.content for at in self.old_values]
        return bool(self.new_values) and any(repeated) and (self.is_typed or all(repeated))

    def _has_typed_value(self) -> bool:
        kinds = {self.old.kinds[at] for at in (*self.removed, *self.old_values)} - {Kind.PLAIN}
        return any(self.new.kinds[at] in kinds for at in self.added)

    def _swaps(self) -> Iterator[tuple[int, int]]:
        """Each lacking word of the topic with an added word that has the same neighbours."""
        new, old, steps = self.new, self.old, range(1, 2 * self.width + 1)
        for was in self.lacking:
            before = next((old.term(was - x) for x in steps if was - x not in self.lacking), 0)
            after = next((was + x for x in steps if was + x not in self.lacking), was)
            for at in (at for at in self.added if new.term(at - 1) == before):
                values = self.new_values if after in self.old_values else ()
                if any(new.term(at + x) == old.term(after) or at + x in values for x in steps):
                    yield was, at

    def _has_same_unit(self, was: int, now: int) -> bool:
        """Whether two numbers have the same symbols or the same next word, or the new has none."""
        new, old = self.new, self.old
        if new.kind(now + 1) in (None, Kind.FUNCTION) or old.term(was + 1) == new.term(now + 1):
            return True
        if old.kind(was + 1) is None and new.term(now - 1) in self.topic:  # "on port 6432 since"
            return True
        symbols = re.sub(r"[\d.,]", "", old.words[was]), re.sub(r"[\d.,]", "", new.words[now])
        if symbols[0] == symbols[1] != "" or share_root(old.word(was + 1), new.word(now + 1)):
            return True
        return old.kind(was + 1) is new.kind(now + 1) is not Kind.PLAIN  # "3. Mai", "9. Juni"

    def _follows_to(self) -> bool:
        """Whether a value follows a new "to". If the old text has that word, it may mean "at"."""
        new, to = self.new, self.to.difference(self.old.words)
        steps = (1, 2) if new.language == JAPANESE else (-1,) if self.width > 1 else (-1, -2)
        return any(new.word(at + step) in to for at in self.new_values for step in steps)


@cache
def _revising_words(language: str) -> tuple[frozenset[str], frozenset[str], tuple[str, ...]]:
    to, now, verbs = (each.split() for each in REVISING_WORDS.get(language, "||").split("|"))
    return frozenset(to), frozenset(now), tuple(verbs)


def _are_similar(some: Sequence[str], others: Sequence[str]) -> bool:
    """Whether any pair is. The model finds all words of another script similar, so they are not."""
    one, other = ([_vector(x) for x in each if x.isascii()] for each in (some, others))
    return any(100 * int(x.dot(y)) >= SYNONYM_PERCENT * UNIT for x, y in product(one, other))


@lru_cache(maxsize=4 * WORDS_CACHED_MAX)
def _reports_change(word: str) -> bool:
    similarity = int(_vector(word).dot(_vector(_CHANGE_WORDS)))
    return word.isascii() and 100 * similarity >= CHANGE_PERCENT * UNIT


@lru_cache(maxsize=WORDS_CACHED_MAX)
def _vector(word: str) -> NDArray[np.float32]:
    """Floats multiply faster, and are exact for these small integers."""
    vector: NDArray[np.float32] = _MODEL.embed([word])[0].astype(np.float32)
    return vector


def _factor(one: str, other: str) -> int:
    """By how many times two numbers differ, rounded up. 0 if one is not written in digits."""
    found = [_DIGITS.search(each) for each in (one, other)]
    numbers = sorted(max(1, int(re.sub("[.,]", "", each[0]))) for each in found if each)
    return -(-numbers[1] // numbers[0]) if len(numbers) == len(found) else 0


def _is_noun(text: Statement, at: int) -> bool:
    """A guess from the English function words around it."""
    return text.word(at + 1) in _COPULAS or text.word(at - 1) in (*_ARTICLES, "s", "of")


def _is_negated(text: Statement) -> bool:
    return any(word in ("no", "not", "t") for word in text.words)


def _skip_article(text: Statement, at: int) -> int:
    """Outside English, any function word may be one."""
    is_article = text.kind(at) is Kind.FUNCTION and text.language != ENGLISH
    return at + (is_article or text.word(at) in _ARTICLES)


def _common_length(one: Sequence[int], other: Sequence[int]) -> int:
    """The length of the common prefix."""
    differing = (at for at, (a, b) in enumerate(zip(one, other, strict=False)) if a != b)
    return next(differing, min(len(one), len(other)))
