"""Draws training examples from the files in `facts`, which a model wrote and labelled.

Each line has four fields between ` || `: queries, an answer, later statements that replace the
answer, and later statements that do not. ` | ` separates the items of a field.

The files in `typical` word changes as people usually do. Those in `hard` avoid the usual signals:
their updates often name no change, and their look-alikes do.
"""

from __future__ import annotations

from collections import Counter, defaultdict
from collections.abc import Iterator, Sequence
from itertools import chain
from pathlib import Path
from typing import Final, NamedTuple, TypeVar

import numpy as np

from hive.errors import ConfigError
from hive.search.languages import detect
from hive.search.updates.features import is_function, read_word, split

FACTS: Final = Path(__file__).with_name("facts")
COMMON_REPEATS: Final = 8
"""`common.txt` has the most usual changes, and the examples of the manual and the tests."""
TUNING_HARD_SHARE: Final = 0.2
NOW: Final = dict(
    each.split(":")
    for each in (  # noqa: SIM905
        "en:now de:jetzt,nun es:ahora fr:maintenant,désormais pt:agora it:ora,adesso nl:nu sv:nu "
        "pl:teraz ru:теперь tr:artık ar:الآن hi:अब zh:现在 ja:今は ko:이제 th:ตอนนี้ vi:giờ ro:acum "
        "id:sekarang el:τώρα,πλέον"
    ).split()
)
"""The hard files have these words mostly in look-alikes, and a model would learn that as a rule."""

Text = list[int]
"""Indices into `Corpus.words`."""
T = TypeVar("T")


class Example(NamedTuple):
    """A question, an earlier and a later text, and whether the later replaces the earlier."""

    texts: tuple[Text, Text, Text]
    is_update: bool


class Group(NamedTuple):
    """One line of a file."""

    queries: list[Text]
    answer: Text
    updates: list[Text]
    others: list[Text]
    subject: Text
    """The words of the question that most statements have."""
    now: list[Text]
    is_hard: bool


class Corpus:
    """The groups of a folder of LANGUAGE.txt files, and their words."""

    def __init__(self, folder: Path, seed: int) -> None:
        self.words = [read_word(".", "en")]
        """The first one pads a batch."""
        self.groups: dict[str, list[Group]] = defaultdict(list)
        self._numbers: dict[tuple[str, str], int] = {}
        self._is_content = [False]
        self._random = np.random.default_rng(seed)
        for file in sorted(folder.rglob("*.txt")):
            for number, line in enumerate(file.read_text(encoding="utf-8-sig").splitlines(), 1):
                fields = [each.split(" | ") for each in line.split(" || ")]
                if len(fields) == 4 and all(split(text) for each in fields for text in each):
                    repeats = COMMON_REPEATS if file.stem == "common" else 1
                    self.groups[file.stem] += [self._group(fields, file)] * repeats
                elif line.strip():
                    hint = "write: queries || answer || updates || look-alikes"
                    raise ConfigError(f"{file.name}:{number} lacks a field or a text", hint=hint)
        self._mentions: dict[int, list[tuple[Group, Text]]] = defaultdict(list)
        for group in chain(*self.groups.values()):
            for text in (group.answer, *group.updates):
                for term in self._content(text):
                    self._mentions[term].append((group, text))

    def batches(self, size: int, *, is_tuning: bool = False) -> list[list[Example]]:
        """One epoch, with new variations. The examples of a batch have similar lengths.

        An epoch of fine-tuning has few hard groups, and more of what a full store contains.
        """
        found: list[Example] = []
        for peers in self.groups.values():
            for group in peers:
                if not (is_tuning and group.is_hard) or self._chance(TUNING_HARD_SHARE):
                    found += self._draw(group, peers)
                    found += self._draw_usual(group, peers) if is_tuning else ()
        found.sort(key=lambda each: sum(map(len, each.texts)) + 4 * self._random.random())
        starts = self._random.permutation(np.arange(0, len(found), size))
        return [found[at : at + size] for at in starts]

    def _group(self, fields: list[list[str]], file: Path) -> Group:
        language = detect(f"{fields[0][0]} {fields[1][0]}").code  # wrong at times, as in a recall
        queries, answers, updates, others, now = (
            [self._text(text, language) for text in each]
            for each in (*fields, NOW.get(file.stem, "").replace(",", " ").split())
        )
        texts = answers + updates + others
        counts = Counter(term for text in texts for term in self._content(text))
        subject = [x for x in queries[0] if counts[self.words[x].term] >= 0.7 * len(texts)]
        return Group(queries, answers[0], updates, others, subject, now, file.parent.name == "hard")

    def _text(self, text: str, language: str) -> Text:
        for word in (written := split(text)):
            if self._numbers.setdefault((word, language), len(self.words)) == len(self.words):
                self.words.append(read_word(word, language))
                self._is_content.append(
                    word[0].isalnum() and not is_function(word.lower(), language)
                )
        return [self._numbers[word, language] for word in written]

    def _content(self, *texts: Text) -> set[int]:
        return {self.words[x].term for text in texts for x in text if self._is_content[x]}

    def _draw(self, group: Group, peers: list[Group]) -> Iterator[Example]:
        pairs = []
        for is_update, texts in ((True, group.updates), (False, group.others)):
            for text in texts:
                earlier = self._pick(group.updates) if self._chance(0.2) else text
                pairs.append((group.answer if earlier is text else earlier, text, is_update))
        if self._chance(0.7):
            pairs.append((self._pick(group.updates), group.answer, True))
        if self._chance(0.6):  # an answer also goes before a better match that gives none
            answer = group.answer if self._chance(0.7) else self._pick(group.updates)
            pairs.append((self._pick(group.others), answer, True))
        first, second = self._pick(group.others), self._pick(group.others)
        if first is not second and self._chance(0.6):
            pairs.append((first, second, False))
        pairs += [(group.answer, text, False) for text in self._crossed(group, self._pick(peers))]
        pairs += [(group.answer, text, False) for text in self._unrelated(group)]
        for earlier, later, is_update in pairs:
            query = group.queries[0 if self._chance(0.65) else -1]
            yield Example((query, earlier, self._vary_now(later, group, is_update)), is_update)

    def _draw_usual(self, group: Group, peers: list[Group]) -> Iterator[Example]:
        """A light rewording with "now", and updates of other facts about the same subject."""
        question, answer = group.queries[0], group.answer
        light = sorted(group.updates, key=lambda each: -len(set(each) & set(answer)))[:2]
        yield Example((question, answer, self._with_now(self._pick(light), group)), True)
        for other in (self._pick(peers) for _ in range(6 if len(group.subject) == 1 else 0)):
            one, two = (self._content(*each.queries, each.answer) for each in (group, other))
            text = self._pick(other.updates)
            if len(other.subject) == 1 and other.subject[0] in text and not one & two:
                text = [group.subject[0] if x == other.subject[0] else x for x in text]
                yield Example((question, answer, text), False)

    def _unrelated(self, group: Group) -> Iterator[Text]:
        """Statements about other subjects that share a word with the question, as in any store."""
        terms = sorted(self._content(group.queries[0]) & self._content(group.answer))
        subject = self._content(group.subject) or set(terms)
        for _ in range(2 if terms else 0):
            other, text = self._pick(self._mentions[self._pick(terms)])
            if not subject <= self._content(text, other.answer, *other.queries):
                yield text

    def _crossed(self, group: Group, other: Group) -> Iterator[Text]:
        """Another fact about the same subject, and an update of another or a narrower subject."""
        one, two = (self._content(*each.queries, each.answer) for each in (group, other))
        if one & two or not (group.subject and other.subject):
            return
        closest = min(group.updates, key=lambda each: len(set(each) ^ set(group.answer)))
        for chance, text, old, new in (
            (0.5, other.answer, other.subject, group.subject),
            (0.15, self._pick(other.updates), other.subject, group.subject),
            (0.5, self._pick(group.updates), group.subject, other.subject),
            (0.25, closest, group.subject, other.subject[:1] + group.subject),
        ):
            terms = self._content(old)
            places = [at for at, x in enumerate(text) if self.words[x].term in terms]
            if places and self._chance(chance):
                rest = [x for x in text[places[0] :] if self.words[x].term not in terms]
                yield text[: places[0]] + new + rest

    def _vary_now(self, text: Text, group: Group, is_update: bool) -> Text:
        if not group.now:
            return text
        if (now := self._pick(group.now))[0] in text:
            is_removed = self._chance(0.1 if is_update else 0.5)
            return [x for x in text if not (is_removed and x in now)] or text
        return self._with_now(text, group) if self._chance(0.15 if is_update else 0.04) else text

    def _with_now(self, text: Text, group: Group) -> Text:
        if not group.now or (now := self._pick(group.now))[0] in text:
            return text
        ends = [at + 1 for at, x in enumerate(text) if x in group.subject][-1:]
        at = self._pick([0, len(text), *(end + step for end in ends for step in (0, 0, 0, 1, 1))])
        return text[:at] + now + text[at:]

    def _chance(self, probability: float) -> bool:
        return self._random.random() < probability

    def _pick(self, items: Sequence[T]) -> T:
        return items[int(self._random.random() * len(items))]
