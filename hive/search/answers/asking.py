"""Finds the question in a long prompt, and recognises memories that only ask one."""

from __future__ import annotations

import re
from itertools import pairwise
from typing import Final

from hive.search.analysis import QUESTION_WORDS, STOP_TERMS, STOP_WORDS, stem_terms
from hive.search.answers.features import split

_DIRECT_QUESTION: Final = re.compile(r"(?:[^.!?;\n\u3002]|\.(?=\w))*[?\uff1f\u061f]\s*")
_SENTENCE_BREAK: Final = re.compile(
    r"(?<=[!?:])\s+|\n|(?<=[\u3002\uff01\uff1a\uff1f])"
    # Not after "Dr.", nor in "max. load".
    r"|(?:(?<=[\w)]{4}\.)|(?<=\b[a-z]{2}\.)|(?<=\b[a-z]{3}\.))\s+(?![a-z\d\s])"
)
_QUESTION_MARKS: Final = ("?", "\uff1f", "\u061f")
_ABBREVIATION: Final = re.compile(r"\b\w{1,4}\. ")
_ASKING_WORD: Final = re.compile(rf" ({'|'.join(sorted(QUESTION_WORDS))}|if|whether) ")
_CLAUSE_BREAK: Final = re.compile(r"[,.:;!?]\s+\S")


def question_in(prompt: str) -> str:
    """The prompt's only sentence that ends in a question mark, or else the whole prompt."""
    asking = [x for x in _SENTENCE_BREAK.split(prompt) if x.rstrip().endswith(_QUESTION_MARKS)]
    return asking[0].strip() if len(asking) == 1 else prompt


def has_name(text: str) -> bool:
    """Whether it has a digit, or a capital inside a sentence."""
    inner = (word for before, word in pairwise(text.split()) if before[-1] not in ".!?:")
    return any(map(str.isdigit, text)) or any(len(x) > 1 and x.istitle() for x in inner)


def only_asks(text: str, question: str) -> bool:
    """Whether the text is one question, or has the whole topic inside an indirect English one."""
    if text.rstrip().endswith(_QUESTION_MARKS):
        for abbreviation in _ABBREVIATION.findall(question):  # "Dr." ends no sentence
            text = text.replace(abbreviation, " ")
        return _DIRECT_QUESTION.fullmatch(text) is not None
    if not (asking := _ASKING_WORD.search(text)) or _CLAUSE_BREAK.search(text):
        return False
    opening, asked = split(text[: asking.start()]), split(question)
    # "Rome is where Ann lives", "Bo is the one who leads" and "Call Bo if it fails" all state.
    last = [word.lower() for word in opening[-2:]]
    if not last or last[-1] in STOP_WORDS or "the" in last or asking[1] in asked[1:]:
        return False
    if len(opening) > 1 and not opening[-1].islower():
        return False
    plain = set(stem_terms(" ".join(word for word in asked if not word[0].isupper()))) - STOP_TERMS
    topic = plain.intersection(stem_terms(text))
    return bool(topic) and topic.isdisjoint(stem_terms(" ".join(opening)))
