"""Reads a TOML file into values that know their line, so that every error can name it."""

from __future__ import annotations

import re
import unicodedata
from collections import Counter
from collections.abc import Callable, Collection, Iterator, Mapping
from contextlib import contextmanager
from difflib import get_close_matches
from typing import Any, Final

import tomli

from hive.apply.desired import Line
from hive.errors import ConfigError
from hive.lazy_dataclass import dataclass

type KeyPath = tuple[str | int, ...]

_DOT_COUNT_MAX: Final = 128
"""Per line: `tomli` takes quadratic time and memory for a dotted key."""
_KEY_PART: Final = re.compile(r"""[\w-]+|"[^"\n]*"|'[^'\n]*'""")
_KEY: Final = rf"(?:{_KEY_PART.pattern})(?:[ \t]*\.[ \t]*(?:{_KEY_PART.pattern}))*"
_TOKEN: Final = re.compile(
    rf"""
      ^[ \t]*(?P<brackets>\[\[?)[ \t]*(?P<table>{_KEY})[ \t]*\]
    | ^[ \t]*(?P<key>{_KEY})[ \t]*=
    | \#[^\n]*
    | '{{3}}.*?'{{3,5}} | '[^']*'
    | "{{3}}(?:[^\\]|\\.)*?"{{3,5}} | "(?:[^"\\]|\\.)*"
    """,
    re.VERBOSE | re.DOTALL | re.MULTILINE,
)
"""A table's header or a key at the start of a line. Comments and strings match to be skipped."""


@dataclass(frozen=True, slots=True)
class Value:
    """A value of the file. Each method returns it as one type, or raises `ConfigError`."""

    raw: Any
    path: KeyPath
    file: str
    lines: Mapping[KeyPath, int]

    @property
    def line(self) -> Line:
        """The line of the value's key, or else of the nearest table or list around it."""
        outer = (self.path[:length] for length in range(len(self.path), 0, -1))
        return Line(self.file, next((self.lines[path] for path in outer if path in self.lines), 1))

    @property
    def key(self) -> str:
        return ".".join(part[:64] for part in self.path if isinstance(part, str))

    def invalid(self, expected: str) -> ConfigError:
        return self.line.error(f"invalid `{self.key}`", f"expected {expected}")

    @contextmanager
    def checking(self) -> Iterator[None]:
        """Adds this value's line to an error of the block."""
        try:
            yield
        except ConfigError as error:
            raise self.line.error(str(error), error.hint) from None

    def text(self, pattern: str = "(?s).*", expected: str = "text in quotes") -> str:
        if not isinstance(self.raw, str) or not re.fullmatch(pattern, self.raw):
            raise self.invalid(expected)
        return self.raw

    def checked_text(self, check: Callable[[str], object]) -> str:
        """A string for which `check` raises no `ConfigError`."""
        text = self.text()
        with self.checking():
            check(text)
        return text

    def integer(self, lowest: int, highest: int) -> int:
        if type(self.raw) is not int or not lowest <= self.raw <= highest:
            raise self.invalid(f"a whole number from {lowest} to {highest:,}")
        return self.raw

    def flag(self) -> bool:
        if not isinstance(self.raw, bool):
            raise self.invalid("true or false")
        return self.raw

    def items(self, count_max: int) -> list[Value]:
        if not isinstance(self.raw, list) or len(self.raw) > count_max:
            raise self.invalid(f"a list of at most {count_max:,} entries")
        return [self._child(index, raw) for index, raw in enumerate(self.raw)]

    def texts(self, count_max: int, check: Callable[[str], object]) -> tuple[str, ...]:
        """A list of distinct strings."""
        texts = tuple(item.checked_text(check) for item in self.items(count_max))
        if repeated := [text for text, count in Counter(texts).items() if count > 1]:
            raise self.line.error(f"`{self.key}` has {repeated[0]!r} twice", "remove one")
        return texts

    def named(self, check: Callable[[str], object]) -> dict[str, Value]:
        """A table whose keys are names."""
        if not isinstance(self.raw, dict):
            raise self.invalid("a table")
        found = {name: self._child(name, raw) for name, raw in self.raw.items()}
        for name, value in found.items():
            with value.checking():
                check(name)
        return found

    def table(self, keys: Collection[str], *required: str) -> dict[str, Value]:
        """A table that has no other keys than these."""

        def require_known(key: str) -> None:
            if key not in keys:
                similar = get_close_matches(key[:64], keys, 1)
                hint = f"did you mean `{similar[0]}`?" if similar else f"use {', '.join(keys)}"
                raise ConfigError(f"unknown key {key[:64]!r}", hint=hint)

        found = self.named(require_known)
        for key in required:
            if key not in found:
                missing = self._child(key, None).key
                raise self.line.error(f"`{missing}` is missing", f"add `{key} = ...`")
        return found

    def get(self, key: str, default: Any) -> Value:
        """An entry of this table, or the default in its place."""
        return self._child(key, self.raw.get(key, default))

    def _child(self, key: str | int, raw: Any) -> Value:
        return Value(raw, (*self.path, key), self.file, self.lines)


def is_invisible(character: str) -> bool:
    """Whether it could show a reviewer something other than what the file says."""
    is_control = unicodedata.category(character) in ("Cc", "Cf", "Cs", "Zl", "Zp")
    return is_control and character not in "\n\t"


def parse(text: str, file: str) -> Value:
    """The top-level table of a text with Unix line ends."""
    for number, line in enumerate(text.split("\n"), 1):
        if not line.isprintable() and (found := next(filter(is_invisible, line), "")):
            raise Line(file, number).error(f"control character {found!a}", "remove it")
        if line.count(".") > _DOT_COUNT_MAX:
            raise Line(file, number).error(f"more than {_DOT_COUNT_MAX} dots", "split the line")
    hint = "a set-up file is TOML: see docs/reference/apply.md"
    try:
        raw = tomli.loads(text)
    except RecursionError:
        raise Line(file, 1).error("values are nested too deeply", hint) from None
    except ValueError as error:
        problem, _, position = str(error).partition(" (at ")
        at = re.match(r"line (\d+)", position)
        number = int(at[1]) if at else text.rstrip().count("\n") + 1
        raise Line(file, number).error(problem[:200], hint) from None
    return Value(raw, (), file, _lines_of_keys(text))


def _lines_of_keys(text: str) -> dict[KeyPath, int]:
    """The first line that names each table and key. `tomli` reports no positions."""
    lines: dict[KeyPath, int] = {}
    counts = Counter[KeyPath]()
    table: KeyPath = ()
    number = 1
    position = 0
    for token in _TOKEN.finditer(text):
        if not (key := token["table"] or token["key"]):
            continue
        number += text.count("\n", position, token.start())
        position = token.start()
        path: KeyPath = tuple(part.strip("\"'") for part in _KEY_PART.findall(key))
        if token["brackets"] == "[[":
            counts[path] += 1
            path = (*path, counts[path] - 1)
        if token["table"]:
            table = path
        else:
            path = (*table, *path)
        for length in range(1, len(path) + 1):
            lines.setdefault(path[:length], number)
    return lines
