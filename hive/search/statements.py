"""Compares two short texts: does the later one give a new value for the same fact?

The question says which fact is meant. A text's other content words are its *value*: "Paris" in
"Ann lives in Paris", for "Where does Ann live?". A restatement has a value of the same type (a
number, a name, or plain words). If it lacks a word of the question, it needs further evidence,
which `POINTS` weighs.

Word order, quantities and shared roots are evidence in any language. Synonyms and verbs of change
count only in English. A quantity with the same unit is not enough: "charges 18", "refunded 15".

Single words are compared with the default model on every node, so the result does not depend on a
node's embedder. Whole texts are not: that model ignores word order.
"""

from __future__ import annotations

import re
from collections.abc import Collection, Sequence
from functools import cache, cached_property
from itertools import pairwise
from typing import Final

import numpy as np

from hive.search.analysis import QUESTION_WORDS, STOP_TERMS, stem_terms, terms, word_terms
from hive.search.dates import READ_CHARACTERS_MAX, names_present
from hive.search.embedders.static import StaticEmbedder
from hive.search.function_words import REVISING_WORDS, UNSPACED_WORDS
from hive.search.languages import ENGLISH, JAPANESE, detect, is_function_word
from hive.search.scoring import UNIT
from hive.search.series import Terms

BY_CHARACTER: Final = ("zh", "ja")
CHANGED_WORDS_MAX: Final = 7
"""Texts that differ in more content words must have at least as many in common."""
LOOSE_WORDS_MIN: Final = 6
FACTOR_MAX: Final = 4
POINTS: Final = {
    "same unit": 2,  # "30 euros", "35 euros"
    "to": 1,  # "moved to Berlin"
    "to a quantity": 5,  # "rose to 35 euros"
    "now": 5,
    "old value": 3,  # "left Acme for Globex"
    "shared root": 6,  # "supplier" for "supplies"
    "similar word": 4,  # "price" for "cost"
    "verb of change": 5,
    "same place": 1,  # the value follows the same word
    "plain value": -3,  # nothing shows that it is of the same type
    "further word": -1,
    "swapped word": -5,  # "closes at 6" for "opens at 8"
    "other subject": -6,  # "The ticket costs" for "The plan costs"
    "other object": -6,  # "moved the meeting to Friday"
    "direct object": -3,  # "now speaks French"
    "other magnitude": -5,  # "50 euros" for "3000 euros"
}
"""The evidence for and against a rewording. The points follow a logistic regression on the
development facts of `hive bench quality`."""
POINTS_MIN: Final = 3
UNCOUNTED_WORDS_MAX: Final = 4
"""Each further word that only one of the texts has counts against a rewording."""
ROOT_LETTERS_MIN: Final = 4
ENDING_LETTERS_MAX: Final = 3
# Cosine similarities of single words, in per cent.
SYNONYM_PERCENT: Final = 30
CHANGE_PERCENT: Final = 25

_CHANGE_WORDS: Final = "moved changed switched migrated"
_CHANGE_TERMS: Final = frozenset(stem_terms(f"now instead took {_CHANGE_WORDS}"))
_THE, _OF, _IS, _ARE, _POSSESSIVE = stem_terms("the of is are s")
_FUNCTION_TERMS: Final = STOP_TERMS | {_POSSESSIVE}
_NUMBER: Final = re.compile(r"\b[A-Za-z]*+\d\w*", re.ASCII)
_DIGITS: Final = re.compile("[0-9]{1,18}")
_HAN_OR_KANA: Final = "[\u3041-\u30ff\u4e00-\u9fff]"
_DIRECT_QUESTION: Final = re.compile(r"(?:[^.!?;\n\u3002]|\.(?=\w))*[?\uff1f\u061f]\s*")
_ASKING_TERMS: Final = frozenset(stem_terms(" ".join([*QUESTION_WORDS, "if", "whether"])))
_CLAUSE_BREAK: Final = re.compile(r"[,.:;!?]\s+\S")
_MODEL: Final = StaticEmbedder()


class Statement:
    """The terms of a text in order, and those of its value. It is read in the question's language.

    Chinese and Japanese are read by character, because an inserted word changes the pairs.
    """

    def __init__(self, text: str, question: Statement | None = None) -> None:
        self.text = text = text[:READ_CHARACTERS_MAX]
        self.language: str = question.language if question else detect(text).code
        self.is_by_character = self.language in BY_CHARACTER
        self.terms_per_word = 2 if self.is_by_character else 1
        if self.is_by_character:
            text = re.sub(_HAN_OR_KANA, r" \g<0> ", re.sub(UNSPACED_WORDS, " ", text))
        is_spaced = text.isascii() or self.is_by_character
        self.order: list[int] = stem_terms(text) if is_spaced else terms(text).tolist()
        self.terms: Terms = frozenset(self.order)
        ignored, asked = _FUNCTION_TERMS, question.terms if question else frozenset()
        if self.language != ENGLISH and not self.is_by_character:
            own = [
                x for x in text.lower().split() if is_function_word(x.lstrip("¿"), self.language)
            ]
            ignored = ignored.union(stem_terms(" ".join(own)))
        self.content = [term for term in self.order if term not in ignored]
        self.value = self.terms - asked - ignored - _CHANGE_TERMS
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

    def words(self, among: Collection[int]) -> list[str]:
        """These terms as they are written."""
        return [word for word, term in word_terms(self.text) if term in among]

    def after(self, among: Collection[int]) -> set[int]:
        """The terms that directly follow one of these."""
        return {second for first, second in pairwise(self.order) if first in among}

    def before(self, among: Collection[int]) -> set[int]:
        """The terms that directly precede one of these."""
        return {first for first, second in pairwise(self.order) if second in among}


def only_asks(text: Statement, question: Statement) -> bool:
    """Whether the text is one question, or has the whole topic inside an indirect one."""
    if _DIRECT_QUESTION.fullmatch(text.text):
        return True
    if text.terms.isdisjoint(_ASKING_TERMS) or _CLAUSE_BREAK.search(text.text):
        return False
    at = next(at for at, term in enumerate(text.order) if term in _ASKING_TERMS)
    opening, marker = text.order[:at], text.order[at]
    # "Rome is where Ann lives", "Bo is the one who leads" and "Call Bo if it fails" all state.
    if not opening or opening[-1] in _FUNCTION_TERMS or _THE in opening[-2:]:
        return False
    if marker in question.order[1:] or text.types(opening[1:][-1:]):
        return False
    topic = text.terms.intersection(question.content) - question.names
    return bool(topic) and topic.isdisjoint(opening)


def restates(new: Statement, old: Statement, question: Statement, *, lacks_terms: bool) -> bool:
    """`lacks_terms` says that `old` matches a term of the question which `new` does not."""
    removed, added, kept = old.value - new.terms, new.value - old.terms, old.value & new.value
    if max(len(removed), len(added)) > max(CHANGED_WORDS_MAX * new.terms_per_word, len(kept)):
        return False
    if not (old.content and new.content):
        return False
    asked = frozenset(question.content)
    if lacks_terms and not (new.is_by_character and asked & old.terms <= new.terms):
        return _is_reworded(new, old, question)
    topic = asked & old.terms & new.terms  # empty if both match only through tags
    if _has_other_subject(new, old, asked):
        return False
    # "Ann" alone does not show that two memories are both about Ann's job.
    if 2 * len(topic) <= len(asked) and not kept and topic <= question.names:
        return False
    if not removed:  # "Ann no longer lives in Paris"
        has_same_ends = (old.content[0], old.content[-1]) == (new.content[0], new.content[-1])
        is_replaced = bool(old.types(kept) & new.types(added))
        return bool(new.changes or is_replaced or (added and has_same_ends))
    if old.is_by_character and removed & old.numbers:
        return _has_same_unit(new, old)
    start = _common_length(new.order, old.order)
    has_same_opening = old.order[start] in removed
    before, values = _values(new, old)
    has_same_place = not new.before(values).isdisjoint(old.before(before))
    if _is_loose(removed, added, kept, new.terms_per_word) and not new.changes:
        is_replaced = has_same_place or _is_target(new, old, values)
        return _has_same_unit(new, old) or (is_replaced and bool(old.types(before & removed)))
    if types := old.types(removed):  # but "at 9:00" may become "at noon"
        if has_same_opening and len(new.order) == start + 1:
            return True
        is_typed = bool(types & new.types(added))
        return is_typed and (has_same_place or not _is_other_predicate(new, old, values))
    if new.changes or kept or has_same_opening:
        return True
    # "Bo forgot the wifi password" mentions the topic, and gives it no value.
    return len(topic) > 1 and (old.content[0] == new.content[0] or new.content[-1] in added)


def _values(new: Statement, old: Statement) -> tuple[Terms, Terms]:
    """The old text's numbers, else its names, else its plain words; and new terms of that type."""
    added = new.value - old.terms
    if numbers := old.value & old.numbers:
        return numbers, added & new.numbers
    if names := old.value & old.names:
        return names, added & new.names
    return old.value, added - new.numbers - new.names


def _is_loose(removed: Terms, added: Terms, kept: Terms, terms_per_word: int) -> bool:
    """Whether both texts say much that the other does not, as two remarks on one topic do."""
    is_long = len(removed) + len(added) >= LOOSE_WORDS_MIN * terms_per_word
    return is_long and min(len(removed), len(added)) > max(terms_per_word, len(kept))


def _is_other_predicate(new: Statement, old: Statement, values: Terms) -> bool:
    """Whether the value has another unit, or is the object of a new verb: "visited Japan"."""
    if new.changes or _has_same_unit(new, old) or _is_target(new, old, values):
        return False
    fresh = new.before(values) - old.terms - values
    if values & new.numbers:
        return bool(fresh - {_IS, _ARE})
    return not (fresh & new.value).isdisjoint(new.after(old.content))


def _is_target(new: Statement, old: Statement, values: Terms) -> bool:
    """Whether a value follows a new "to". If the old text has that word too, it may mean "at"."""
    to = _revising_terms(new.language)[0] - old.terms
    order = new.order[::-1] if new.language == JAPANESE else new.order
    return any(
        x in to and not values.isdisjoint(order[at + 1 : at + 2 + new.terms_per_word])
        for at, x in enumerate(order)
    )


@cache
def _revising_terms(language: str) -> tuple[Terms, Terms]:
    to, _, now = REVISING_WORDS.get(language, "").partition("|")
    return frozenset(stem_terms(to)), frozenset(stem_terms(now))


def _is_reworded(new: Statement, old: Statement, question: Statement) -> bool:
    """Whether `new` replaces the value although it lacks words of the question."""
    found = _evidence(new, old, question)
    return sum(POINTS[name] * count for name, count in found.items()) >= POINTS_MIN


def _evidence(new: Statement, old: Statement, question: Statement) -> dict[str, int]:
    """How often each entry of `POINTS` applies. Empty if the subject or the type differs."""
    topic = old.terms.intersection(question.content)
    lacking, shared, added = topic - new.terms, topic & new.terms, new.value - old.terms
    before, values = _values(new, old)
    if not (lacking and shared and values) or lacking & question.numbers:
        return {}
    if question.language != "de" and lacking & question.names - {question.order[0]}:
        return {}  # German capitalises every noun
    types, width = old.types(before), new.terms_per_word
    is_quantity = _has_same_unit(new, old)
    others = added - values if types else added
    if (before & old.numbers and not is_quantity) or _is_narrowed(new, shared, others):
        return {}
    to, now = _revising_terms(new.language)
    is_target, is_now = _is_target(new, old, values), bool(now & new.terms - old.terms)
    if not (before or is_target or _takes_place(new, old, added, lacking)):
        return {}  # the query has all of `old`, so the lacking terms are its only value
    has_same_place = not new.before(values).isdisjoint(old.before(before))
    missing, offered = question.words(lacking), new.words(added)
    skeletons = [
        [0 if term in varied else term for term in text.order if term not in value]
        for text, value, varied in ((old, before, lacking), (new, values, others))
    ]
    has_root = _share_root(missing, offered)
    subject = next((term for term in new.content if term not in now), None)
    return {
        "same unit": is_quantity,
        "to": is_target,
        "to a quantity": is_target and is_quantity,
        "now": is_now,
        # "From Cork to Oslo" fits any journey or delivery, so there the verb must show a change.
        "old value": bool(before) and before <= new.terms and not is_target,
        "shared root": has_root,
        "similar word": _are_similar(missing, offered, SYNONYM_PERCENT),
        "verb of change": _reports_change(new.words(others | new.changes)),
        "same place": has_same_place,
        "plain value": not types and bool(before) and not (new.is_by_character and is_target),
        "further word": max(
            0, (len(old.value - new.terms) + len(added)) // width - UNCOUNTED_WORDS_MAX
        ),
        "swapped word": skeletons[0] == skeletons[1] and not has_root,
        "other subject": old.content[0] in lacking and subject in others and not is_target,
        "other object": bool(others & new.after([_THE]) & new.before(to)),
        "direct object": bool(types)
        and not is_quantity
        and bool(new.before(values) & others - now),
        "other magnitude": is_quantity and _differ_widely(old.text, new.text),
    }


def _takes_place(new: Statement, old: Statement, added: Terms, lacking: Terms) -> bool:
    """Whether the added terms stand where the lacking ones stood: "is now shut" for "is open"."""
    now = _revising_terms(new.language)[1]
    is_short = len(added - now) <= len(lacking)
    return is_short and not new.before(added | now).isdisjoint(old.before(lacking))


def _differ_widely(earlier: str, later: str) -> bool:
    """Whether each earlier number differs from each later one by more than `FACTOR_MAX`."""
    one, other = ([int(x) for x in _DIGITS.findall(each)] for each in (earlier, later))
    return not any(max(x, y) <= FACTOR_MAX * min(x, y) for x in one for y in other)


def _share_root(verbs: Sequence[str], words: Sequence[str]) -> bool:
    """Whether a word derives from a verb, which stemmers miss: "supplies" and "supplier"."""
    long = (each for each in verbs if len(each) >= ROOT_LETTERS_MIN)
    roots = tuple(x[: max(ROOT_LETTERS_MIN, len(x) - ENDING_LETTERS_MAX)] for x in long)
    return any(word.lower().startswith(roots) for word in words)


def _has_same_unit(new: Statement, old: Statement) -> bool:
    """Whether both values are numbers, followed by the same word, by a name or by nothing."""
    before, now = old.value & old.numbers, (new.value & new.numbers) - old.terms
    if not (before and now):
        return False
    was, unit = (x.after(y) & x.value - x.numbers for x, y in ((old, before), (new, now)))
    return bool(was == unit or was & unit or (was & old.names and unit & new.names))


def _is_narrowed(new: Statement, shared: Terms, added: Terms) -> bool:
    """Whether a new word joins the subject: "the spare licence", "the licence discount is"."""
    modifiers = new.after([_THE]) & new.before(shared)
    heads = new.after(shared) & new.before([_IS])
    if _OF in new.after(shared):  # "the cost of hosting"
        heads |= new.after([_OF])
    if _POSSESSIVE in new.after(shared) and not new.numbers:  # "Ann's sister"
        heads |= new.after([_POSSESSIVE]) - new.before(shared)
    words = new.words(added & (modifiers | heads))
    return any(not _reports_change([word]) for word in words)


def _reports_change(words: Sequence[str]) -> bool:
    return _are_similar([_CHANGE_WORDS], words, CHANGE_PERCENT)


def _are_similar(some: Sequence[str], others: Sequence[str], percent: int) -> bool:
    """Whether any pair is. The model finds all words of another script similar, so they are not."""
    words = [*some, *others]
    if not (some and others and "".join(words).isascii()):
        return False
    vectors = _MODEL.embed([word.lower() for word in words]).astype(np.int32)
    return 100 * int((vectors[: len(some)] @ vectors[len(some) :].T).max()) >= percent * UNIT


def _has_other_subject(new: Statement, old: Statement, asked: Terms) -> bool:
    """Whether `new` is `old` with a narrower subject ("Ann's sister") or with swapped roles."""
    at = _common_length(new.order, old.order)
    if len(new.order) == len(old.order) and not at and new.types(asked) and not new.changes:
        return [x for x in new.order if x in asked] != [x for x in old.order if x in asked]
    if not 0 < at < len(old.order):
        return False
    if old.order[at] not in asked and new.order[at : at + 1] != [_POSSESSIVE]:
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
    is_narrower = starts_subject or inserted[0] == _POSSESSIVE
    return is_narrower and not (names_present(new.text) or _reports_change(new.words(inserted)))


def _common_length(one: Sequence[int], other: Sequence[int]) -> int:
    """The length of the common prefix."""
    differing = (at for at, (a, b) in enumerate(zip(one, other, strict=False)) if a != b)
    return next(differing, min(len(one), len(other)))
