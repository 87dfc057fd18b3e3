"""Compares two short texts: does the later one give a new value for the same fact?

The question says which fact is meant. A text's other content words are its *value*: "Paris" in
"Ann lives in Paris", for "Where does Ann live?". A restatement has a value of the same type (a
number, a name, or plain words). If it lacks a word of the question, it needs further evidence.

Word order, quantities and shared roots are evidence in any language. Synonyms and verbs of change
count only in English. A quantity with the same unit is not enough: "charges 18", "refunded 15".

Single words are compared with the default model on every node, so the result does not depend on a
node's embedder. Whole texts are not: that model ignores word order.
"""

from __future__ import annotations

import re
from collections.abc import Collection, Sequence
from functools import cached_property
from itertools import pairwise
from typing import Final

import numpy as np

from hive.search.analysis import QUESTION_WORDS, STOP_TERMS, stem_terms, terms, word_terms
from hive.search.dates import READ_CHARACTERS_MAX, names_present
from hive.search.embedders.static import StaticEmbedder
from hive.search.function_words import REVISING_WORDS, UNSPACED_WORDS
from hive.search.languages import ENGLISH, detect, is_function_word
from hive.search.scoring import UNIT
from hive.search.series import Terms

CHANGED_WORDS_MAX: Final = 7
"""Texts that differ in more content words must have at least as many in common."""
REWORDED_WORDS_MAX: Final = 3
"""The new plain words of a text that lacks a word of the question."""
ROOT_LETTERS_MIN: Final = 4
ENDING_LETTERS_MAX: Final = 3
# Cosine similarities of single words, in per cent.
SYNONYM_PERCENT: Final = 40
CHANGE_PERCENT: Final = 25
RELATED_PERCENT: Final = 15

_CHANGE_WORDS: Final = "moved changed switched migrated"
_CHANGE_TERMS: Final = frozenset(stem_terms(f"now instead took {_CHANGE_WORDS}"))
_TO, _FOR, _IN, _THE, _IS, _ARE, _POSSESSIVE = stem_terms("to for in the is are s")
_FUNCTION_TERMS: Final = STOP_TERMS | {_POSSESSIVE}
_VERB: Final = re.compile(
    r"[Ww]ho (?P<verb>[a-z]+s)\b|[WwHh]\w+ (?P<noun>(?:\w+ ){0,2})(?:do |does |(?:is|are) .+ed\W*$)"
)
_NUMBER: Final = re.compile(r"\b[A-Za-z]*+\d\w*", re.ASCII)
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
        self.is_by_character = self.language in ("zh", "ja")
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
    if max(len(removed), len(added)) > max(CHANGED_WORDS_MAX, len(kept)):
        return False
    asked = frozenset(question.content)
    if lacks_terms and not (new.is_by_character and asked <= new.terms):
        return _is_reworded(new, old, question)
    topic = asked & old.terms & new.terms  # empty if both match only through tags
    if not (old.content and new.content) or _has_other_subject(new, old, asked):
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
    if types := old.types(removed):  # but "at 9:00" may become "at noon"
        is_in_place = has_same_opening and len(new.order) == start + 1
        return is_in_place or bool(types & new.types(added))
    if new.changes or kept or has_same_opening:
        return True
    # "Bo forgot the wifi password" mentions the topic, and gives it no value.
    return len(topic) > 1 and (old.content[0] == new.content[0] or new.content[-1] in added)


def _is_reworded(new: Statement, old: Statement, question: Statement) -> bool:
    """Whether `new` replaces the value although it lacks words of the question."""
    topic = old.terms.intersection(question.content)
    lacking, shared, added = topic - new.terms, topic & new.terms, new.value - old.terms
    if not (lacking and shared and added) or question.types(lacking):
        return False
    types, offered = old.types(old.value), new.types(added)
    if not (types & offered if types else not offered) or _is_narrowed(new, shared, added):
        return False
    plain = added - new.names - new.numbers
    values = added - plain if types else added
    verbs, attribute = _verb_and_attribute(question, old)
    verbs |= old.after([_IS, _ARE]).intersection(question.content[-1:])  # "is kept"
    is_quantity = _has_same_unit(new, old)
    is_target = not values.isdisjoint(new.after([_TO]))
    if not lacking <= verbs | attribute:
        # "The team grew to 9" omits a word. Any noun in its place would make it another fact.
        others = [x for x in new.words(plain - new.before([_TO])) if not x.endswith("ed")]
        return is_quantity and bool(is_target or new.changes) and not others
    if is_quantity and _is_revised(new, old, plain):
        return True
    if types and len(plain) <= 2 and _share_root(question.words(lacking & verbs), new.words(added)):
        return is_quantity or not old.value & old.numbers
    # "Carol took over from Bob", "Vic left Acme for Globex"
    is_exchange = _FOR in new.after(old.value) & new.before(values)
    if old.value and old.value <= new.terms and (new.changes or is_exchange):
        return True
    if types and attribute & new.terms:  # "Which port does the server use?"
        return True
    if len(plain) > REWORDED_WORDS_MAX:
        return False
    if is_quantity and (new.changes or is_target):
        return True
    # Opposites are similar too, so a word that simply takes the verb's place needs a change word.
    others = new.words(added if new.changes else added - new.after(old.before(lacking)))
    if (types or new.changes) and _are_similar(question.words(lacking), others, SYNONYM_PERCENT):
        return is_quantity or not old.value & old.numbers
    replaced = old.words(old.value) if new.changes and "number" not in types else []
    if _are_similar(replaced, new.words(values), RELATED_PERCENT):  # "coffee", "switched to tea"
        return True
    # "Ann moved to Berlin" changes a place, and "Ann moved the meeting to Friday" does not.
    rest = [term for term in new.order if term in added or term in new.changes or term == _TO]
    verb = new.words([rest[rest.index(_TO) - 1]]) if _TO in rest[1:] else []
    if shared <= question.names:  # "Ann switched to Linux" does not say what she changed
        is_place = "name" in types and _IN in old.terms
        return is_place and _are_similar(["moved"], verb, SYNONYM_PERCENT)
    return _reports_change(verb)


def _is_revised(new: Statement, old: Statement, plain: Terms) -> bool:
    """Whether `new` repeats the old quantity beside another, or has a new "to" or "now"."""
    if old.value & old.numbers <= new.terms:  # "went from 40 kg to 35 kg"
        return True
    if len(plain) > REWORDED_WORDS_MAX or not (words := REVISING_WORDS.get(new.language)):
        return False
    to, *now = stem_terms(words)
    is_target = to in new.before(new.numbers) - old.terms  # it can also mean "at"
    return is_target or not (new.terms - old.terms).isdisjoint(now)


def _share_root(verbs: Sequence[str], words: Sequence[str]) -> bool:
    """Whether a word derives from a verb, which stemmers miss: "supplies" and "supplier"."""
    long = (each for each in verbs if len(each) >= ROOT_LETTERS_MIN)
    roots = tuple(x[: max(ROOT_LETTERS_MIN, len(x) - ENDING_LETTERS_MAX)] for x in long)
    return any(word.lower().startswith(roots) for word in words)


def _verb_and_attribute(question: Statement, answer: Statement) -> tuple[set[int], set[int]]:
    """The terms of "use" and "port" in "Which port does the server use?". Either may be empty."""
    if question.language != ENGLISH:
        # The verb changes places with the subject ("Was kostet das Abo?", "Das Abo kostet 9 Euro"),
        # or follows the value as it follows the question word ("Wer leitet", "Petra leitet").
        asked = [term for term in question.content if term in answer.terms]
        is_inverted = max(asked, key=answer.order.index) == asked[0]
        follows_value = question.order[1:2] == answer.order[1:2] == asked[:1]
        is_verb = is_inverted or (follows_value and answer.order[0] in answer.value)
        return set(asked[:1] if is_verb else ()), set()
    if not (match := _VERB.match(question.text)):
        return set(), set()
    if match["verb"]:
        return set(stem_terms(match["verb"])), set()
    after_name = question.after(question.names - _FUNCTION_TERMS) & set(question.content[-2:])
    return after_name or set(question.content[-1:]), set(stem_terms(match["noun"]))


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
    if _POSSESSIVE in new.after(shared) and not new.numbers:  # "Ann's sister"
        heads |= new.after([_POSSESSIVE])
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
    is_narrower = starts_subject or inserted[0] == _POSSESSIVE
    return is_narrower and not (names_present(new.text) or _reports_change(new.words(inserted)))


def _common_length(one: Sequence[int], other: Sequence[int]) -> int:
    """The length of the common prefix."""
    differing = (at for at, (a, b) in enumerate(zip(one, other, strict=False)) if a != b)
    return next(differing, min(len(one), len(other)))
