"""Puts a later statement of a fact before an earlier one.

The question says which fact is meant. A memory's other content words are its *value*: "Paris" in
"Ann lives in Paris", for "Where does Ann live?". A later memory restates the fact if it has the
same words of the question and a value of the same type (a number, a name, or plain words). Vectors
are not used: the default model finds "Berlin" hardly closer to "Paris" than "minutes".
"""

from __future__ import annotations

import re
from collections.abc import Callable, Collection, Sequence
from functools import cached_property
from typing import Final

from hive.memory.ranking import Candidate
from hive.search.analysis import STOP_TERMS, stem_terms, terms
from hive.search.backend import Query
from hive.search.dates import READ_CHARACTERS_MAX, Prefer, names_present, preference, read_dates
from hive.search.question import reference_ms
from hive.search.series import Terms, term_set

COMPARED_COUNT: Final = 30
LEADER_COUNT: Final = 3
"""The best hits, which a later statement may pass."""
PASSING_COUNT_MAX: Final = 4
"""Statements that may pass one hit, so that it stays on the page."""
SCORE_PERCENT_MIN: Final = 30
CHANGED_WORDS_MAX: Final = 7
"""Texts that differ in more content words must have at least as many in common."""

_CHANGE_TERMS: Final = frozenset(stem_terms("now new moved changed switched migrated instead took"))
_TO, _MOVED, _IN, _POSSESSIVE = stem_terms("to moved in s")
_CUE_TERMS: Final = _CHANGE_TERMS | {_TO}
_FUNCTION_TERMS: Final = STOP_TERMS | {_POSSESSIVE}
_VERB: Final = re.compile(
    r"[Ww]ho (?P<verb>[a-z]+s)\b|[WwHh]\w+ (?P<noun>(?:\w+ ){0,2})(?:do |does |(?:is|are) .+ed\W*$)"
)
_NUMBER: Final = re.compile(r"\b[A-Za-z]*+\d\w*", re.ASCII)


class _Statement:
    """The terms of a text in order, and those of its value."""

    def __init__(self, text: str, asked: Terms) -> None:
        self.text = text = text[:READ_CHARACTERS_MAX]
        self.order: list[int] = stem_terms(text) if text.isascii() else terms(text).tolist()
        self.terms = frozenset(self.order)
        self.content = [term for term in self.order if term not in _FUNCTION_TERMS]
        self.value = self.terms - asked - _FUNCTION_TERMS - _CHANGE_TERMS
        self.changes = (self.terms - asked) & _CHANGE_TERMS

    @cached_property
    def names(self) -> Terms:
        """The terms of capitalised words."""
        return frozenset(stem_terms(" ".join(x for x in self.text.split() if x[0].isupper())))

    @cached_property
    def numbers(self) -> Terms:
        """The terms of words with a digit."""
        return frozenset(stem_terms(" ".join(_NUMBER.findall(self.text))))

    def types(self, among: Collection[int]) -> set[str]:
        """The types of these terms. Plain words have none."""
        typed = {"number": self.numbers, "name": self.names}
        return {name for name, some in typed.items() if not some.isdisjoint(among)}


class Recency:
    """The rule for one query."""

    def __init__(self, query: Query, text_of: Callable[[bytes], str]) -> None:
        self._text, self._text_of = query.text[:READ_CHARACTERS_MAX], text_of
        self._statements: dict[bytes, _Statement] = {}
        self._verb = _VERB.match(self._text)
        now_ms = reference_ms(query)
        self.names_past_period = any(x.until_ms < now_ms for x in read_dates(query.text, now_ms))

    def ordered(self, ranked: list[Candidate]) -> list[Candidate]:
        """Moves later statements in front of the best hits; earlier ones, if the question asks."""
        if self.names_past_period or not ranked:
            return ranked
        prefers = preference(self._text)
        if prefers is Prefer.OLDER:
            prefers = preference(self._text, self._statement(ranked[0]).text)
        head, placed = ranked[:COMPARED_COUNT], ranked[:0]
        while prefers and head and sum(not each.is_ended for each in placed) < LEADER_COUNT:
            leader = head.pop(0)
            if passing := self._passing(leader, head, prefers):
                head = [each for each in head if each not in passing]
            placed += [*(_as_strong_as(each, leader) for each in passing), leader]
        return [*placed, *head, *ranked[COMPARED_COUNT:]]

    def _passing(
        self, leader: Candidate, others: Sequence[Candidate], prefers: Prefer
    ) -> list[Candidate]:
        if leader.is_ended or not leader.is_strong:
            return []
        lacking_max = 1 if self._verb else 0
        rivals = [
            each
            for each in others
            if each.matched
            and (leader.matched & ~each.matched).bit_count() <= lacking_max
            and ((each.stated - leader.stated) * prefers > 0 or leader.is_upcoming)
            and 100 * each.score >= SCORE_PERCENT_MIN * leader.score
            and not (each.is_ended or each.is_upcoming)
        ]
        found: list[Candidate] = []
        own = term_set(leader.words if rivals else b"") - STOP_TERMS
        for each in sorted(rivals, key=lambda each: -prefers * each.stated):
            # A first test on the index's terms, which include tags, saves reading most texts.
            other = term_set(each.words) - STOP_TERMS
            if leader.matched & ~each.matched and term_set(each.words).isdisjoint(_CUE_TERMS):
                continue
            if max(len(own - other), len(other - own)) > CHANGED_WORDS_MAX + len(own & other):
                continue
            is_reversed = prefers is Prefer.OLDER and each.matched == leader.matched
            if self._restates(leader, each) if is_reversed else self._restates(each, leader):
                found.append(each)
            if len(found) == PASSING_COUNT_MAX:
                break
        return found

    @cached_property
    def _question(self) -> _Statement:
        return _Statement(self._text, frozenset())

    def _statement(self, hit: Candidate) -> _Statement:
        if (id := hit.delta_id) not in self._statements:
            self._statements[id] = _Statement(self._text_of(id), self._question.terms)
        return self._statements[id]

    def _restates(self, later: Candidate, earlier: Candidate) -> bool:
        if self._is_next_record(later, earlier):
            return True
        new, old = self._statement(later), self._statement(earlier)
        removed, added, kept = old.value - new.terms, new.value - old.terms, old.value & new.value
        if max(len(removed), len(added)) > max(CHANGED_WORDS_MAX, len(kept)):
            return False
        if earlier.matched & ~later.matched:
            return self._reports_change(new, old)
        asked = frozenset(self._question.content)
        topic = asked & old.terms & new.terms  # empty if both match only through tags
        if not (old.content and new.content) or _has_other_subject(new, old, asked):
            return False
        # "Ann" alone does not show that two memories are both about Ann's job.
        if 2 * len(topic) <= len(asked) and not kept and topic <= self._question.names:
            return False
        if not removed:  # "Ann no longer lives in Paris"
            has_same_ends = (old.content[0], old.content[-1]) == (new.content[0], new.content[-1])
            is_replaced = bool(old.types(kept) & new.types(added))
            return bool(new.changes or is_replaced or (added and has_same_ends))
        start = _common_length(new.order, old.order)
        has_same_opening = old.order[start] in removed
        if types := old.types(removed):  # but "at 9:00" may become "at noon"
            is_in_place = has_same_opening and len(new.order) == start + 1
            return is_in_place or bool(types & new.types(added))
        if new.changes or kept or has_same_opening:
            return True
        # "Bo forgot the wifi password" mentions the topic, and gives it no value.
        return len(topic) > 1 and (old.content[0] == new.content[0] or new.content[-1] in added)

    def _is_next_record(self, later: Candidate, earlier: Candidate) -> bool:
        """A shortcut that needs no text: one template, which differs only in a few values."""
        if len(later.words) != len(earlier.words) or earlier.matched.bit_count() < 2:
            return False
        new, old = (memoryview(each.words).cast("I") for each in (later, earlier))
        replaced = [one for one, other in zip(old, new, strict=True) if one != other]
        is_same_topic = later.matched == earlier.matched and self._question.terms.isdisjoint(
            replaced
        )
        return is_same_topic and 0 < 3 * len(replaced) <= len(old)

    def _reports_change(self, new: _Statement, old: _Statement) -> bool:
        """Whether `new` replaces the value although it lacks the question's verb."""
        question, match = self._question, self._verb
        if not match:
            return False
        verbs = stem_terms(match["verb"]) if match["verb"] else question.content[-2:]
        lacking = old.terms.intersection(question.content) - new.terms
        if not lacking.intersection(verbs) or question.types(lacking):
            return False
        added = new.value - old.terms
        types, offered = old.types(old.value), new.types(added)
        if not added or not (types & offered if types else not offered):
            return False
        if new.changes and old.value and old.value <= new.terms:  # "Carol took over from Bob"
            return True
        # The question may name the attribute: "Which port does the server use?"
        if types and not new.terms.isdisjoint(stem_terms(match["noun"] or "")):
            return True
        # "Ann moved to Berlin" changes a place, and "Ann moved the meeting to Friday" does not.
        rest = [term for term in new.order if term in added or term in new.changes or term == _TO]
        verb = rest[rest.index(_TO) - 1] if _TO in rest[1:] else None
        if verb == _MOVED and "name" in types and _IN in old.terms:
            return True
        # "Ann switched to Linux" does not say what she changed.
        return verb in new.changes and not question.names >= new.terms & set(question.content)


def _as_strong_as(update: Candidate, earlier: Candidate) -> Candidate:
    """A caller that wants strong hits only must not get the outdated statement alone."""
    return update if update.is_strong else update._replace(is_strong=earlier.is_strong)


def _has_other_subject(new: _Statement, old: _Statement, asked: Terms) -> bool:
    """Whether `new` is `old` with a narrower subject ("Ann's sister") or with swapped roles."""
    at = _common_length(new.order, old.order)
    if len(new.order) == len(old.order) and not at and new.types(asked) and not new.changes:
        return [x for x in new.order if x in asked] != [x for x in old.order if x in asked]
    if not 0 < at < len(old.order) or old.order[at] not in asked:
        return False
    if old.order[at] in old.numbers and new.types(new.order[at : at + 1]):  # "Pump 3 at 7 bar"
        return True
    if old.order[at] not in new.order[at + 1 : at + 5]:
        return False
    inserted = new.order[at : new.order.index(old.order[at], at)]
    if not new.value.issuperset(set(inserted) - {_POSSESSIVE}):
        return False
    # "The staging port", but not "the current port" or "the valve is not safe".
    starts_subject = _FUNCTION_TERMS.issuperset(old.order[:at])
    return (starts_subject or inserted[0] == _POSSESSIVE) and not names_present(new.text)


def _common_length(one: Sequence[int], other: Sequence[int]) -> int:
    """The length of the common prefix."""
    differing = (at for at, (a, b) in enumerate(zip(one, other, strict=False)) if a != b)
    return next(differing, min(len(one), len(other)))
