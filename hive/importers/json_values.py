"""Decodes a JSON or JSON Lines text one record at a time, in bounded memory."""

from __future__ import annotations

import json
import re
from collections.abc import Iterator
from typing import Any, Final, NamedTuple

DECODED_BYTES_MAX: Final = 1_500_000_000
WINDOW_CHARACTERS: Final = 16 * 1_024 * 1_024
"""The longest record in a file so dense that decoding it whole could exceed the limit above."""
DENSITY_MAX: Final = 16
"""Decoded bytes for each character. Nearly empty arrays and objects take more, and records less."""
DENSE_BYTES_MAX: Final = 400_000_000
"""What the denser parts of a text may take together."""
_PART_CHARACTERS: Final = 65_536
_DECODED_BYTES: Final = {"{": 200, "[": 64, ",": 40}
_SPACE: Final = re.compile(r"[\s\ufeff]*")


class InvalidJson(ValueError):
    """The text cannot be decoded from the value that starts on `line`."""

    def __init__(self, line: int, reason: str) -> None:
        super().__init__(reason)
        self.line = line


class OversizedJson(InvalidJson):
    """It may be JSON, but would take too much memory."""

    hint: Final = "split the file, or remove its largest values"


def decoded_size(text: str) -> int:
    """Estimates the bytes that decoding takes. Raises `OversizedJson` if the text is too dense."""
    total = 0
    dense = 0
    for start in range(0, len(text), _PART_CHARACTERS):
        end = start + _PART_CHARACTERS
        size = sum(text.count(mark, start, end) * each for mark, each in _DECODED_BYTES.items())
        total += size
        dense += size if size > DENSITY_MAX * _PART_CHARACTERS else 0
        if dense > DENSE_BYTES_MAX:
            reason = f"its many small arrays and objects would take over {DENSE_BYTES_MAX:,} bytes"
            raise OversizedJson(text.count("\n", 0, start) + 1, reason)
    return total


class Value(NamedTuple):
    """A top-level value with `position` 0, or an element of a top-level array, counted from 1."""

    value: Any
    line: int
    position: int


def values_of(text: str, decoder: json.JSONDecoder) -> Iterator[Value]:
    """Each top-level value, or each of its elements if it is an array."""
    cursor = _Cursor(text, decoder)
    while cursor.peek():
        if not cursor.take("["):
            yield Value(cursor.decode(), cursor.line, 0)
            continue
        position = 0
        while not cursor.take("]"):
            if position and not cursor.take(","):
                raise InvalidJson(cursor.line, "expected ',' or ']'")
            position += 1
            yield Value(cursor.decode(), cursor.line, position)


class _Cursor:
    def __init__(self, text: str, decoder: json.JSONDecoder) -> None:
        self._text, self._decoder = text, decoder
        self._at = self._counted = 0
        self.line = 1
        self._window = text[:WINDOW_CHARACTERS] if decoded_size(text) > DECODED_BYTES_MAX else text
        self._window_start = 0

    def peek(self) -> str:
        """Skips white space and returns the next character, or nothing at the end."""
        space = _SPACE.match(self._text, self._at)
        self._at = space.end() if space else self._at
        self.line += self._text.count("\n", self._counted, self._at)
        self._counted = self._at
        return self._text[self._at : self._at + 1]

    def take(self, mark: str) -> bool:
        is_next = self.peek() == mark
        self._at += is_next
        return is_next

    def decode(self) -> Any:
        self.peek()
        while True:
            offset = self._at - self._window_start
            is_truncated = self._window_start + len(self._window) < len(self._text)
            try:
                value, end = self._decoder.raw_decode(self._window, offset)
                if end < len(self._window) or not is_truncated:
                    self._at = self._window_start + end
                    return value
            except MemoryError:
                raise OversizedJson(self.line, "a value does not fit in memory") from None
            except (ValueError, RecursionError) as error:
                if not is_truncated:
                    raise InvalidJson(self.line, str(error)) from None
            if not offset:
                reason = f"no record ends within {WINDOW_CHARACTERS:,} characters"
                raise OversizedJson(self.line, reason)
            self._window_start = self._at
            self._window = self._text[self._at : self._at + WINDOW_CHARACTERS]
