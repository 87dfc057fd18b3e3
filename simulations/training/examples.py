"""Draws training examples from a folder of facts, which a model wrote and labelled.

Each line has four fields between ` || `: queries, an answer, later statements that replace the
answer, and later statements that do not. The last may be missing. ` | ` separates the items of a
field.

The files in `typical` word changes as people usually do. Those in `hard` avoid the usual signals:
their updates often name no change, and their look-alikes do. In `subjects`, the lines between two
blank lines are different facts about one subject, so none answers the question of another.
`styles` has the same form, for terse notes, tickets, logs, reasons and instructions;
`everyday` for changes as people report them; and `profiles` for the most common facts of a person.
In `kinds`, questions ask for a list, a method or any fact, so the third field has further answers,
which replace nothing.
`frames.toml` has ways to ask that fit any subject or question.
"""

from __future__ import annotations

import tomllib
from collections import Counter, defaultdict
from collections.abc import Iterator, Sequence
from functools import cache, cached_property
from itertools import chain, starmap
from pathlib import Path
from typing import Final, NamedTuple, TypeVar

import numpy as np
from numpy.typing import NDArray

from hive.decoding import decode_text
from hive.errors import ConfigError
from hive.search.answers.features import Words, read_words, split
from hive.search.answers.topics import HIDDEN
from hive.search.text.languages import ENGLISH, detect

BY_SUBJECT: Final = ("subjects", "styles", "everyday", "profiles")
REPEATS: Final = {"common": 8, "styles": 3, "everyday": 2, "kinds": 3, "profiles": 8}
"""How often each file is repeated. `common.txt` has the usual changes and the manual's examples."""
LOWER_CASE_SHARE: Final = 0.08
OTHER_UPDATE_COUNT: Final = 3
"""Updates of other facts per example. In a real store, most later statements are such updates."""
CHECK_SHARE: Final = 0.07
"""The share of questions that ask whether the earlier statement is true, and so quote it."""
OPEN_STEP: Final = 12
"""A batch gets one open question for this many other questions."""
SHARED_HIDDEN_SHARE: Final = 0.7
"""The share of examples that hide the words that their texts share, as a recall does.

The other examples teach the network what those words mean.
"""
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


class Word(NamedTuple):
    """One row of `Words`."""

    term: int
    buckets: list[int]
    flags: list[bool]
    vector: NDArray[np.int8]
    is_content: bool


def read_word(written: str, language: str) -> Word:
    terms, buckets, flags, vectors, is_content = read_words([written], language)
    return Word(terms[0], buckets[0].tolist(), flags[0].tolist(), vectors[0], is_content[0])


def as_columns(words: Sequence[Word]) -> Words:
    """The words in the form that the shipped networks take."""
    terms, buckets, flags, vectors, is_content = zip(*words, strict=True)
    return Words(terms, np.array(buckets), np.array(flags), np.array(vectors), is_content)


class Example(NamedTuple):
    """A question, an earlier and a later text, and whether the later answers the question.

    The earlier text may be empty.
    """

    texts: tuple[Text, Text, Text]
    is_answer: bool
    is_english: bool = False


class Contrast(NamedTuple):
    """A batch for the topic network, in one language. Its texts may have `HIDDEN` words."""

    asked: list[tuple[Text, Text]]
    """Each question, with an earlier answer or an empty text. Open questions come last."""
    open_count: int
    stated: list[Text]
    """The answer to each of the other questions, then look-alikes."""
    is_english: bool


class Group(NamedTuple):
    """One line of a file."""

    queries: list[Text]
    answer: Text
    updates: list[Text]
    others: list[Text]
    subject: Text
    """The words of the question that most statements have."""
    terms: set[int]
    """The content words of the queries and the answer."""
    now: list[Text]
    frames: dict[str, list[tuple[Text, Text]]]
    """The words before and after the gap of each frame in its language, by kind."""
    related: list[Group]
    """All facts about its subject, if the file gives them."""
    has_one_answer: bool = True


def read_lines(file: Path) -> Iterator[list[list[str]]]:
    """The items of each field of each line. A blank line has no fields."""
    for number, line in enumerate(decode_text(file.read_bytes()).splitlines(), 1):
        fields = [each.split(" | ") for each in line.split(" || ")] if line.strip() else []
        has_words = all(any(map(str.isalnum, text)) for text in chain(*fields))
        if len(fields) not in (0, 3, 4) or not has_words:
            hint = "write: queries || answer || updates || look-alikes"
            raise ConfigError(f"{file.name}:{number} lacks a field or a text", hint=hint)
        yield [*fields, []] if len(fields) == 3 else fields


class Corpus:
    """The groups of a folder of LANGUAGE.txt files, and their words."""

    def __init__(self, folder: Path, seed: int) -> None:
        self.words = [read_word(".", ENGLISH)]
        """The first one stands for padding."""
        self.groups: dict[str, list[Group]] = defaultdict(list)
        self._numbers: dict[tuple[str, str], int] = {}
        self._random = np.random.default_rng(seed)
        self._frames = tomllib.loads((folder / "frames.toml").read_text(encoding="utf-8"))
        self._frames_in = cache(self._read_frames)
        for file in sorted(folder.rglob("*.txt")):
            related, folder_name = list[Group](), file.parent.name
            for fields in read_lines(file):
                if not fields or folder_name not in BY_SUBJECT:
                    related = []
                if fields:
                    group = self._group(fields, file.stem, related)
                    related.append(group := group._replace(has_one_answer=folder_name != "kinds"))
                    repeats = REPEATS.get(file.stem) or REPEATS.get(folder_name, 1)
                    self.groups[file.stem] += [group] * repeats
        self._mentions: dict[int, list[tuple[Group, Text]]] = defaultdict(list)
        for group in chain(*self.groups.values()):
            for text in (group.answer, *group.updates):
                for term in self._content(text):
                    self._mentions[term].append((group, text))

    def reseed(self, seed: int) -> None:
        """Gives a forked worker its own examples."""
        self._random = np.random.default_rng(seed)

    def batches(self, size: int) -> list[list[Example]]:
        """One epoch, with new variations. The texts of a batch have similar lengths."""
        found = [
            Example(texts, is_answer, language == ENGLISH)
            for language, peers in self.groups.items()
            for group in peers
            for texts, is_answer in (
                self._draw(group, peers) if group.has_one_answer else self._draw_alone(group)
            )
        ]
        lengths = np.array([list(map(len, each.texts)) for each in found])
        # The random term mixes the length classes. Otherwise a batch would often have only one
        # label or one language.
        classes = np.ceil(np.log1p(lengths) * 6 + self._random.random(lengths.shape))
        noise = self._random.random(len(found))
        order = np.lexsort((noise, *classes.T, lengths[:, 1] > 0)).tolist()
        starts = self._random.permutation(np.arange(0, len(found), size))
        return [[found[at] for at in order[start : start + size]] for start in starts]

    def contrasts(self, size: int) -> list[Contrast]:
        """One epoch for the topic network. The facts about one subject share a batch."""
        found = []
        for language, subjects in self._subjects.items():
            order = self._random.permutation(len(subjects))
            facts = [(group, subjects[at][1]) for at in order for group in subjects[at][0]]
            count = -(-len(facts) // size)
            for at in range(count):
                part = facts[at * len(facts) // count : (at + 1) * len(facts) // count]
                questions, earlier, answers, others = zip(*starmap(self._hidden, part), strict=True)
                asked = list(zip(questions, earlier, strict=True))
                stated = [*answers, *filter(None, others)]
                opened = [(x, Text()) for fact in part[::OPEN_STEP] for x in self._opened(*fact)]
                found.append(Contrast(asked + opened, len(opened), stated, language == ENGLISH))
        return [found[at] for at in self._random.permutation(len(found))]

    @cached_property
    def _subjects(self) -> dict[str, list[tuple[list[Group], set[int]]]]:
        """By language: the facts about each subject, and the terms that name it."""
        found = defaultdict(list)
        for language, groups in self.groups.items():
            for related in {id(each.related): each.related for each in groups}.values():
                texts = [text for each in related for text in (each.queries[0], each.answer)]
                counts = Counter(term for text in texts for term in self._content(text))
                terms = {term for term, count in counts.items() if 2 * count >= len(texts)}
                terms = terms if len(related) > 1 else self._content(related[0].subject)
                found[ENGLISH if language == "common" else language].append((related, terms))
        return found

    def _hidden(self, group: Group, subject: set[int]) -> list[Text]:
        """A query, an earlier answer, an answer and a look-alike. The second and last may be empty.

        The subject is always hidden, or it would give away the answer among other subjects' texts.
        """
        texts, query = [group.answer, *group.updates], self._pick(group.queries)
        answer = group.answer if self._chance(0.2) else self._pick(texts)
        earlier = self._pick(texts) if self._chance(0.5) else answer
        earlier = [] if earlier is answer else earlier
        query = [] if earlier and self._chance(0.25) else query  # it must use the earlier answer
        if self._chance(SHARED_HIDDEN_SHARE):
            subject = subject | self._content(query, earlier) & self._content(answer)
        if query and group.frames and self._chance(0.06):
            query = self._framed(query, group, "polite")
        elif query and group.frames and answer is not group.answer and self._chance(CHECK_SHARE):
            query = self._checking(group)
        return [
            [HIDDEN if self.words[x].term in subject else x for x in text]
            for text in (query, earlier, answer, self._pick(group.others or [[]]))
        ]

    def _opened(self, group: Group, subject: set[int]) -> Iterator[Text]:
        """An open question about the subject, whose name is hidden."""
        name = [HIDDEN for x in group.queries[0] if self.words[x].term in subject]
        if group.frames and name:
            yield self._framed(name, group, "open")

    def _group(self, fields: list[list[str]], code: str, related: list[Group]) -> Group:
        if self._chance(LOWER_CASE_SHARE):
            fields = [[text.lower() for text in each] for each in fields]
        language = detect(f"{fields[0][0]} {fields[1][0]}").code  # wrong at times, as in a recall
        queries, answers, updates, others, now = (
            [self._text(text, language) for text in each]
            for each in (*fields, NOW.get(code, "").replace(",", " ").split())
        )
        texts = answers + updates + others
        counts = Counter(term for text in texts for term in self._content(text))
        subject = [x for x in queries[0] if counts[self.words[x].term] >= 0.7 * len(texts)]
        terms = self._content(*queries, *answers)
        frames = self._frames_in(code, language)
        return Group(queries, answers[0], updates, others, subject, terms, now, frames, related)

    def _read_frames(self, code: str, language: str) -> dict[str, list[tuple[Text, Text]]]:
        parts = {
            kind: [frame.partition("{}") for frame in frames.split("|")]
            for kind, frames in self._frames.get(code, {}).items()
        }
        return {
            kind: [(self._text(start, language), self._text(end, language)) for start, _, end in x]
            for kind, x in parts.items()
        }

    def _text(self, text: str, language: str) -> Text:
        for word in (written := split(text)):
            if self._numbers.setdefault((word, language), len(self.words)) == len(self.words):
                self.words.append(read_word(word, language))
        return [self._numbers[word, language] for word in written]

    def _content(self, *texts: Text) -> set[int]:
        return {self.words[x].term for text in texts for x in text if self.words[x].is_content}

    def _draw(
        self, group: Group, peers: list[Group]
    ) -> Iterator[tuple[tuple[Text, Text, Text], bool]]:
        wrong = [
            *group.others,
            *self._crossed(group, self._pick(peers)),
            *self._unrelated(group),
            *self._related(group),
        ]
        pairs = []
        # A line that lists no wrong answers (`others`) gets only one negative pair in this loop.
        # Its main use is in the pairs below whose earlier text is empty.
        for is_answer, texts in (
            (True, group.updates),
            (False, wrong if group.others else wrong[-1:]),
        ):
            for text in texts:
                earlier = self._pick(group.updates) if self._chance(0.2) else text
                pairs.append((group.answer if earlier is text else earlier, text, is_answer))
        if self._chance(0.7):
            pairs.append((self._pick(group.updates), group.answer, True))
        if wrong and self._chance(
            0.3
        ):  # the earlier text may be a better match that gives no answer
            pairs.append((self._pick(wrong), self._pick([group.answer, *group.updates]), True))
        if len(wrong) > 1 and self._chance(0.4):
            pairs.append((wrong[0], self._pick(wrong[1:]), False))
        pairs += [([], group.answer, True), ([], self._pick(group.updates), True)]
        pairs += [([], self._pick(wrong), False)] if wrong else []
        for text in self._of_sibling(group, self._pick(peers)):
            pairs.append((self._pick([[], group.answer]), text, False))
        pairs += [([], text, False) for text in self._related(group)]
        if others := [each for each in group.related if each is not group]:
            pairs += [([], group.answer, True), *(([], x, False) for x in self._related(group))]
            for _ in range(OTHER_UPDATE_COUNT):
                pairs.append((group.answer, self._pick(self._pick(others).updates), False))
        for earlier, later, is_answer in pairs:
            query = group.queries[0 if self._chance(0.55) else -1]
            if group.frames and self._chance(0.06):
                query = self._framed(query, group, "polite")
            elif group.frames and earlier in ([], group.answer) and self._chance(CHECK_SHARE):
                query = self._checking(group)
            yield (query, earlier, self._vary_now(later, group, is_answer)), is_answer
        if group.frames and group.subject and len(group.related) > 1 and self._chance(0.3):
            query = self._framed(group.subject, group, "open")
            for text in (group.answer, *self._unrelated(group), self._pick(peers).answer):
                is_about = self._content(group.subject) <= self._content(text)
                if is_about or text is not group.answer:
                    yield (query, [], text), is_about

    def _draw_alone(self, group: Group) -> Iterator[tuple[tuple[Text, Text, Text], bool]]:
        """Examples without an earlier text."""
        wrong = [*group.others, *self._unrelated(group)]
        for is_answer, texts in ((True, [group.answer, *group.updates]), (False, wrong)):
            yield from (((self._pick(group.queries), [], text), is_answer) for text in texts)

    def _checking(self, group: Group) -> Text:
        """The answer as a question: "Is it true that Ida lives in Graz?"."""
        words = [x for x in group.answer if self.words[x].is_content or self._chance(0.85)]
        return self._framed(words, group, "check")

    def _framed(self, text: Text, group: Group, kind: str) -> Text:
        start, end = self._pick(group.frames[kind])
        return start + text + end

    def _of_sibling(self, group: Group, other: Group) -> Iterator[Text]:
        """An answer in which one word of the subject differs: "back door" for "front door"."""
        text = self._pick([group.answer, *group.updates])
        asked = set.intersection(*map(self._content, (*group.queries, group.answer, text)))
        places = [at for at, x in enumerate(text) if self.words[x].term in asked]
        if len(asked) > 1 and not group.terms & other.terms and self._chance(0.8):
            at = self._pick(places)
            kind = self.words[text[at]].flags[:4]  # a number replaces a number, and a name a name
            words = [x for x in other.queries[0] if self.words[x].is_content]
            if words := [x for x in words if self.words[x].flags[:4] == kind]:
                yield [*text[:at], self._pick(words), *text[at + 1 :]]

    def _related(self, group: Group) -> Iterator[Text]:
        """Another fact about the same subject, and an update of one."""
        if others := [each for each in group.related if each is not group]:
            yield self._pick(others).answer
            yield self._pick(self._pick(others).updates)

    def _unrelated(self, group: Group) -> Iterator[Text]:
        """Statements about other subjects that share a word with the question, as in any store."""
        terms = sorted(self._content(group.queries[0]) & self._content(group.answer))
        subject = self._content(group.subject) or set(terms)
        for _ in range(2 if terms else 0):
            other, text = self._pick(self._mentions[self._pick(terms)])
            if not subject <= self._content(text) | other.terms:
                yield text

    def _crossed(self, group: Group, other: Group) -> Iterator[Text]:
        """Another fact about the same subject, and an update of another or a narrower subject."""
        if group.terms & other.terms or not (group.subject and other.subject):
            return
        closest = min(group.updates, key=lambda each: len(set(each) ^ set(group.answer)))
        for chance, text, old, new in (
            (0.4, other.answer, other.subject, group.subject),
            (0.3, self._pick(other.updates), other.subject, group.subject),
            (0.5, self._pick(group.updates), group.subject, other.subject),
            (0.25, closest, group.subject, other.subject[:1] + group.subject),
        ):
            terms = self._content(old)
            places = [at for at, x in enumerate(text) if self.words[x].term in terms]
            if places and self._chance(chance):
                rest = [x for x in text[places[0] :] if self.words[x].term not in terms]
                yield text[: places[0]] + new + rest

    def _vary_now(self, text: Text, group: Group, is_answer: bool) -> Text:
        if not group.now:
            return text
        if (now := self._pick(group.now))[0] in text:
            is_removed = self._chance(0.1 if is_answer else 0.4)
            return [x for x in text if not (is_removed and x in now)] or text
        if not self._chance(0.12 if is_answer else 0.04):
            return text
        ends = [at + 1 for at, x in enumerate(text) if x in group.subject][-1:]
        at = self._pick([0, len(text), *(end + step for end in ends for step in (0, 0, 0, 1, 1))])
        return text[:at] + now + text[at:]

    def _chance(self, probability: float) -> bool:
        return self._random.random() < probability

    def _pick(self, items: Sequence[T]) -> T:
        return items[int(self._random.random() * len(items))]
