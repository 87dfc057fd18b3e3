"""Reads texts that exist in English and in other languages: XQuAD, or gettext catalogues."""

from __future__ import annotations

import gettext
import json
import re
import struct
import zlib
from dataclasses import dataclass
from pathlib import Path

from hive.errors import ConfigError

LOCALES = ("de", "es", "fr", "pl", "tr", "vi", "ru", "el", "ar", "hi", "zh_CN", "ja", "ko", "th")
TEXT_COUNT_MIN, TEXT_COUNT_MAX = 40, 240
WORDS_MIN = 12
QUESTION_SHARE = 0.4
HINT = "give a directory with xquad.LANGUAGE.json files, or one like /usr/share/locale"

_MARKUP = re.compile(r"%[-\d$.*l]*\w|(?<!\w)--?[a-zA-Z][\w=-]*|<[^>]*>")


@dataclass(frozen=True, slots=True)
class Parallel:
    """Texts in one language, and the same in English."""

    code: str
    texts: list[str]
    english: list[str]
    topics: list[int]
    """The article or program that each text is from."""
    questions: list[tuple[str, int]]
    """Each with the index of the text that answers it."""
    has_real_questions: bool


def read_parallel(path: Path) -> list[Parallel]:
    """One set for each language in the directory."""
    try:
        found = [_xquad(file) for file in sorted(path.glob("xquad.*.json"))]
        found = found or [x for locale in LOCALES if (x := _catalogues(path / locale))]
    except (
        OSError,
        ValueError,
        LookupError,
        TypeError,
        AttributeError,
        RecursionError,
        struct.error,
    ) as error:
        message = f"cannot read {path}: {type(error).__name__} {str(error)[:120]}"
        raise ConfigError(message, hint=HINT) from None
    if not found:
        raise ConfigError(f"{path} has no translated texts", hint=HINT)
    return found


def _xquad(file: Path) -> Parallel:
    found = Parallel(file.suffixes[0][1:], [], [], [], [], has_real_questions=True)
    both = (json.loads(x.read_bytes())["data"] for x in (file, file.with_name("xquad.en.json")))
    for topic, (article, original) in enumerate(zip(*both, strict=True)):
        for own, english in zip(article["paragraphs"], original["paragraphs"], strict=True):
            found.questions.extend((x["question"].strip(), len(found.texts)) for x in own["qas"])
            found.texts.append(own["context"].strip())
            found.english.append(english["context"].strip())
            found.topics.append(topic)
    if not found.questions:
        raise ValueError(f"{file.name} has no questions")
    return found


def _catalogues(folder: Path) -> Parallel | None:
    """The start of a long message is the query, and the rest is the text that it should find."""
    messages: dict[str, tuple[str, str, int]] = {}
    for topic, file in enumerate(sorted(folder.glob("LC_MESSAGES/*.mo"))):
        with file.open("rb") as stream:
            try:
                catalogue = vars(gettext.GNUTranslations(stream))["_catalog"]
            except UnicodeDecodeError:
                continue  # gettext cannot read a header in a legacy encoding
        for key, text in catalogue.items():
            if isinstance(key, str) and key != text and len(key.split()) >= WORDS_MIN:
                english, own = (" ".join(_MARKUP.sub(" ", x).split()) for x in (key, text))
                if len(english.split()) >= WORDS_MIN:
                    messages[english[:24]] = english, own, topic  # one of each set of look-alikes
    if len(messages) < TEXT_COUNT_MIN:
        return None
    found = Parallel(folder.name[:2], [], [], [], [], has_real_questions=False)
    drawn = sorted(messages.values(), key=lambda each: zlib.crc32(each[0].encode()))
    for number, (english, own, topic) in enumerate(drawn[:TEXT_COUNT_MAX]):
        question, rest = _split(own)
        found.questions.append((question, number))
        found.texts.append(rest)
        found.english.append(_split(english)[1])
        found.topics.append(topic)
    return found


def _split(text: str) -> tuple[str, str]:
    at = int(len(text) * QUESTION_SHARE)
    at = max(at, text.find(" ", at, at + 16))
    return text[:at], text[at:].strip()
