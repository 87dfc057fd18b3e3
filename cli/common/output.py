"""Command output: data on stdout, messages on stderr, errors with hints, and exit codes.

Text may come from other organisations, so terminal control characters are never printed raw.
"""

from __future__ import annotations

import json
import os
import re
import sys
import unicodedata
from collections.abc import Iterable, Mapping, Sequence
from io import TextIOWrapper
from typing import Any, Final

import click

from hive.errors import HiveError

OK, FAILED, USAGE, REFUSED, UNREACHABLE, STORE, KEY, NOT_DURABLE, WAITING, WORK_FOUND = range(10)

NAMED_COUNT_MAX: Final = 5
"""How many names of a list a message shows."""


_EXITS: Final[dict[str, int]] = {
    **dict.fromkeys(("WrongPassphrase", "MissingKey", "KeyExists", "ExposedKeys"), KEY),
    **dict.fromkeys(("CorruptKeyFile", "CustodyUnavailable", "MissingPassphrase"), KEY),
    **dict.fromkeys(("Refused", "NotPermitted"), REFUSED),
    **dict.fromkeys(("ConfigError", "DeltaTooLarge"), USAGE),
    **dict.fromkeys(("TransportError", "QuorumNotMet"), UNREACHABLE),
    **dict.fromkeys(("StoreError", "StoreInUse"), STORE),
    "NotYetDurable": NOT_DURABLE,
}
"""Keyed by class name, to avoid importing the modules that define the errors."""

_KEPT: Final = "\n\t"
_TERMINAL_CONTROL: Final = re.compile(
    "[\x7f-\x9f\u061c\u200e\u200f\u202a-\u202e\u2066-\u2069\ud800-\udfff]"
)
"""Control characters that JSON does not escape, bidirectional marks and lone surrogates."""

_WORD: Final = re.compile(r"[\w.@#+-]*")

_UNITS: Final = ("bytes", "KiB", "MiB", "GiB", "TiB")


def open_streams() -> None:
    """Opens `/dev/null` for each standard stream that the parent process closed.

    Otherwise the next file opened, possibly the store, would take that descriptor and receive
    whatever a library prints. Also makes characters that the locale lacks print as `?`.
    """
    for name, mode in (("stdin", "r"), ("stdout", "w"), ("stderr", "w")):
        stream = getattr(sys, name)
        if stream is None:
            setattr(sys, name, open(os.devnull, mode, encoding="utf-8"))  # noqa: SIM115 (stays open)
        elif mode == "w" and isinstance(stream, TextIOWrapper):
            stream.reconfigure(errors="replace")


class Failure(click.ClickException):
    """A `HiveError` wrapped for click to display, with its exit code."""

    def __init__(self, error: HiveError) -> None:
        super().__init__(explained(str(error)))
        self.hint = error.hint
        self.exit_code = exit_code_of(error)  # type: ignore[misc]

    def show(self, file: object = None) -> None:
        """`error: …`, then `hint: …`, on stderr."""
        click.echo(f"error: {plain(self.message)}", err=True)
        if self.hint:
            click.echo(f"hint: {plain(self.hint)}", err=True)


def explained(message: str) -> str:
    """An error's or a warning's text without the codes of refusals, which are for programs."""
    from hive.protocol.refusals import without_codes

    return without_codes(message)


def exit_code_of(error: BaseException) -> int:
    """The documented exit code of an error: that of the nearest class that has one."""
    for cls in type(error).__mro__:
        if cls.__name__ in _EXITS:
            return _EXITS[cls.__name__]
    return FAILED


def plain(text: str) -> str:
    """Replaces terminal control characters and bidirectional marks."""
    if text.isascii() and text.isprintable():
        return text
    return "".join(
        char if char in _KEPT or unicodedata.category(char) not in ("Cc", "Cf", "Cs") else "�"
        for char in text
    )


def unbroken(text: str) -> str:
    """Like `plain`, but also replaces newlines and tabs, so that a value cannot forge a line."""
    return plain(text).replace("\n", "�").replace("\t", "�")


def whose(name: str, org: str) -> str:
    """Formats "AUTHOR of ORG". A name of several words is quoted, so that an agent named "bot of
    acme" cannot appear to belong to acme."""
    return f"{quoted(name)} of {quoted(org)}"


def quoted(name: str) -> str:
    """Quotes a name unless it is one word, so that it cannot be read as part of the sentence."""
    return name if _WORD.fullmatch(name) else f'"{unbroken(name).replace(chr(34), "�")}"'


def line(text: str, width: int) -> str:
    """The text on one line of at most `width` characters."""
    flat = " ".join(plain(text).split())
    return flat if len(flat) <= width else flat[: max(width - 1, 0)] + "…"


def first_few(names: Sequence[str]) -> str:
    """Joins the first names with commas, and counts the rest: "a, b and 3 more"."""
    shown = ", ".join(map(unbroken, names[:NAMED_COUNT_MAX]))
    return (
        f"{shown} and {len(names) - NAMED_COUNT_MAX:,} more"
        if len(names) > NAMED_COUNT_MAX
        else shown
    )


def counted(count: int, singular: str, plural: str = "") -> str:
    """A number with its noun, as in "1 file" and "2,000 files"."""
    return f"{count:,} {singular if count == 1 else plural or singular + 's'}"


def as_json(data: Mapping[str, Any]) -> bytes:
    """One JSON document in UTF-8, whatever the locale, with terminal controls escaped."""
    return encode_json(json.dumps(data, ensure_ascii=False, indent=2))


def encode_json(document: str) -> bytes:
    """JSON or JSON Lines in UTF-8, with terminal controls written as JSON escapes."""
    return _TERMINAL_CONTROL.sub(lambda found: f"\\u{ord(found[0]):04x}", document).encode("utf-8")


def table(rows: Iterable[Sequence[object]]) -> str:
    """Columns side by side; the last one is not padded."""
    texts = [[unbroken(str(cell)) for cell in row] for row in rows]
    if not texts:
        return ""
    widths = [max(len(row[at]) for row in texts) for at in range(len(texts[0]))]
    return "\n".join(
        "  ".join(cell.ljust(width) for cell, width in zip(row, widths, strict=True)).rstrip()
        for row in texts
    )


def facts(rows: Iterable[tuple[str, object]]) -> str:
    """A table of labels and values, without the rows whose value is empty or None."""
    return table(row for row in rows if row[1] not in ("", None))


def indented(text: str) -> str:
    """A user's text of several lines, indented so that no line can pass for hive's own."""
    return "\n".join(f"    {row}" for row in plain(text).splitlines())


def joined(values: Iterable[object]) -> str:
    """The values on one line, separated by commas."""
    return ", ".join(unbroken(str(value)) for value in values)


def entries(count: int) -> str:
    """A number of log entries, which can be memories, links, updates or forgets."""
    return counted(count, "entry", "entries")


def size(byte_count: int) -> str:
    """For example "1.5 MiB"."""
    power = min(max(byte_count.bit_length() - 1, 0) // 10, len(_UNITS) - 1)
    return f"{byte_count / 1_024**power:.1f}".removesuffix(".0") + f" {_UNITS[power]}"


def refusal_cause(text: str) -> str:
    """Explains a result's "CODE" or "CODE: DETAIL". Any other text is returned as it is."""
    from hive.protocol.refusals import REASONS, Refusal

    code, _, detail = text.partition(": ")
    if (reason := REASONS.get(code)) is None:
        return explained(text)
    return Refusal(reason, "" if detail == reason.cause else detail).explanation
