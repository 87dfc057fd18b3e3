"""Parses a pattern: a subject, a relation and an object, separated by white space.

An end is a `?variable`, a word or a JSON-quoted name. The relation is one or more names joined by
`|`, and may be followed by `+`, `*`, `{2}`, `{2,}` or `{1,3}`.
"""

from __future__ import annotations

import json
import re
from typing import Final, NamedTuple

from hive.errors import ConfigError, DeltaTooLarge
from hive.graph.model import checked_name

RELATION_COUNT_MAX: Final = 32
LENGTH_BOUND_MAX: Final = 1_000
"""The largest number in a repetition. `+` and `*` have no limit."""
EXAMPLE: Final = '?svc depends_on|bundles+ "Acme SDK"'
VARIABLE: Final = re.compile(r"\?\w{1,64}")

_SPACE: Final = re.compile(r"\s*")
_WORD: Final = re.compile(r"\S+")
_RELATION_WORD: Final = re.compile(r'[^\s|+*{}()"]+')
_REPETITION: Final = re.compile(r"\{([0-9]{1,9})\s*(?:(,)\s*([0-9]{0,9}))?\}")
_JSON: Final = json.JSONDecoder()
_ECHO_LENGTH: Final = 120


class Term(NamedTuple):
    """An end of a pattern. A variable's `text` includes its `?`."""

    text: str
    is_variable: bool


class Triple(NamedTuple):
    """It matches a chain of `length_min` to `length_max` links, each with one of the relations."""

    subject: Term
    relations: tuple[str, ...]
    object: Term
    length_min: int = 1
    length_max: int | None = 1


def parse_pattern(text: str, place: str) -> Triple:
    """Raises `ConfigError`, which names the `place` in the request, such as `match[0]`."""
    return _Parser(text, place).triple()


class _Parser:
    def __init__(self, text: str, place: str) -> None:
        self._text = text
        self._place = place
        self._at = 0

    def triple(self) -> Triple:
        subject = self._end("subject")
        relations = self._relations()
        length_min, length_max = self._repetition()
        self._require_separator("relation")
        object = self._end("object")
        self._take(_SPACE)
        if self._at < len(self._text):
            raise self._error(
                "there is more after the object",
                "put a name with spaces in double quotes, and give each pattern separately",
            )
        return Triple(subject, relations, object, length_min, length_max)

    def _end(self, role: str) -> Term:
        self._skip_to(role)
        start = self._at
        if self._is_at('"'):
            name = self._quoted(role)
            self._require_separator(role)
            return Term(name, is_variable=False)
        word = self._take(_WORD)
        if not word.startswith("?"):
            return Term(self._checked(word, role, start), is_variable=False)
        if not VARIABLE.fullmatch(word):
            raise self._error(
                "a variable is `?` and 1 to 64 letters, digits or underscores",
                "put a name that starts with `?` in double quotes",
                start,
            )
        return Term(word, is_variable=True)

    def _relations(self) -> tuple[str, ...]:
        self._skip_to("relation")
        start = self._at
        has_parentheses = self._accept("(")
        names = [self._relation()]
        while self._accept("|"):
            names.append(self._relation())
        if has_parentheses and not self._accept(")"):
            raise self._error("`)` is missing", "join relations with `|`, without spaces")
        if len(names) > RELATION_COUNT_MAX:
            cause = f"there are more than {RELATION_COUNT_MAX} relations"
            raise self._error(cause, "ask for them in several queries", start)
        return tuple(sorted(set(names)))

    def _relation(self) -> str:
        start = self._at
        if self._is_at('"'):
            return self._quoted("relation")
        if self._is_at("?"):
            advice = "name the relation; a graph query of an entity lists its relations"
            raise self._error("a relation cannot be a variable", advice)
        if self._is_at("^"):
            advice = "swap the subject and the object, or put the relation in double quotes"
            raise self._error("a relation cannot be reversed with `^`", advice)
        if not (word := self._take(_RELATION_WORD)):
            raise self._error("a relation is missing", "join relations with `|`, without spaces")
        return self._checked(word, "relation", start)

    def _repetition(self) -> tuple[int, int | None]:
        if self._accept("+"):
            return 1, None
        if self._accept("*"):
            return 0, None
        if not self._is_at("{"):
            return 1, 1
        advice = "write {2} for two links, {1,3} for one to three, or {2,} for two or more"
        if not (found := _REPETITION.match(self._text, self._at)):
            raise self._error("the repetition is not valid", advice)
        least = int(found[1])
        most = least if not found[2] else int(found[3]) if found[3] else None
        if most is not None and most < max(least, 1):
            raise self._error("the repetition allows no link", advice)
        if max(least, most or 0) > LENGTH_BOUND_MAX:
            raise self._error(f"a repetition is at most {LENGTH_BOUND_MAX}", "`+` has no limit")
        self._at = found.end()
        return least, most

    def _quoted(self, role: str) -> str:
        start = self._at
        try:
            name, self._at = _JSON.raw_decode(self._text, start)
        except ValueError:
            advice = 'close it with ", and write \\" for a quote and \\\\ for a backslash'
            raise self._error(f"the quoted {role} is not a JSON string", advice) from None
        return self._checked(name, role, start)

    def _checked(self, name: str, role: str, start: int) -> str:
        try:
            return checked_name(name, f"the {role}")
        except (ConfigError, DeltaTooLarge) as error:
            raise self._error(str(error), error.hint, start) from None

    def _skip_to(self, role: str) -> None:
        self._take(_SPACE)
        if self._at == len(self._text):
            raise self._error(f"the {role} is missing", "write a subject, a relation and an object")

    def _require_separator(self, role: str) -> None:
        if (following := self._text[self._at : self._at + 1]) and not following.isspace():
            advice = "put a name with special characters in double quotes"
            if following == "|":
                advice = "put the repetition after the last relation; it applies to all of them"
            raise self._error(f"a space must follow the {role}", advice)

    def _is_at(self, character: str) -> bool:
        return self._text.startswith(character, self._at)

    def _accept(self, character: str) -> bool:
        is_there = self._is_at(character)
        self._at += is_there
        return is_there

    def _take(self, pattern: re.Pattern[str]) -> str:
        found = pattern.match(self._text, self._at)
        self._at = found.end() if found else self._at
        return found[0] if found else ""

    def _error(self, cause: str, advice: str, at: int | None = None) -> ConfigError:
        position = (self._at if at is None else at) + 1
        return ConfigError(
            f"{self._place} {self._text[:_ECHO_LENGTH]!r}, character {position}: {cause}",
            hint=f"{advice}. Example: {EXAMPLE}",
        )
