"""Plain text: decoding, and splitting into paragraphs that fit a memory."""

from __future__ import annotations

import re
import unicodedata
from collections.abc import Iterator
from itertools import groupby
from typing import Final

from hive.api.calls.bounds import MARK_RUN_MAX, has_unordered_marks
from hive.decoding import decode_text, line_of
from hive.errors import ConfigError
from hive.memory.deltas.bodies import TEXT_BYTES_MAX

PIECE_CHARACTERS: Final = 2_000
"""Text that has to be split is split into small parts, so that a hit fits in a prompt."""
ENCODING_HINT: Final = "name the file's encoding, for example `--encoding cp1252`"
EMBEDDED_DATA: Final = re.compile(
    r"((?i:data):(?:[\w.+-]{1,64}/[\w.+-]{1,128})?(?:;[\w=.-]{1,64}){0,4},)[^\s()\"'<>]{60,}+"
    r"(?:((?:\r?\n[ \t]*+[A-Za-z0-9+/]{60,}+=*+|\r?\n[ \t]*+[A-Za-z0-9+/]++=*+(?=[)\"]))++)(.*))?"
)
"""A data URL: its head, and if it is wrapped, the further lines and the rest of the last one."""
_LINE_END: Final = re.compile(r"\r\n?|\n")
PARAGRAPH_END: Final = re.compile(r"\S[^\S\r\n]*+(?:\r\n?+|\n)[^\S\r\n]*+[\r\n]")


def decode(
    name: str, content: bytes, encoding: str | None = None, *, keeps_damage: bool = False
) -> str:
    """Decodes by the byte order mark, else by `encoding`, else as UTF-8.

    With `keeps_damage`, null bytes stay, and bytes that are not UTF-8 become lone surrogates.
    """
    try:
        text = decode_text(content, encoding, "surrogateescape" if keeps_damage else "strict")
    except UnicodeDecodeError as error:
        expected = error.encoding.upper() if error.encoding.startswith("utf") else encoding
        message = f"{name}:{line_of(error)} is not {expected}"
        raise ConfigError(message, hint=ENCODING_HINT) from None
    except LookupError, UnicodeError:
        raise ConfigError(f"unknown encoding {encoding!r}", hint=ENCODING_HINT) from None
    if not keeps_damage and text.count("\0") > max(1, len(text) // 4):
        raise ConfigError(
            f"{name} is binary, or UTF-16 without a byte order mark",
            hint="if it is text, try `--encoding utf-16-le`",
        )
    return text


def lines_of(text: str) -> list[str]:
    """Lines as editors count them; `str.splitlines` also breaks at form feeds and U+2028."""
    lines = _LINE_END.split(text)
    return lines if lines[-1] else lines[:-1]


def lines_with_ends(text: str) -> Iterator[str]:
    """The same lines, one at a time and with their ends, for the `csv` module."""
    start = 0
    for end in _LINE_END.finditer(text):
        yield text[start : end.end()]
        start = end.end()
    if start < len(text):
        yield text[start:]


def unfenced(text: str) -> str:
    """Data without the Markdown code fence that a chat puts around it; line numbers are kept."""
    found = re.fullmatch(r"(?s)```\w*([\r\n].*[\r\n])```\s*", text)
    return found[1] if found else text


def paragraphs(text: str) -> Iterator[tuple[int, str]]:
    """Runs of non-blank lines, each with the number of its first line."""
    number = 1
    for has_text, group in groupby(map(str.rstrip, lines_with_ends(text)), bool):
        lines = list(group)
        if has_text:
            yield number, "\n".join(lines)
        number += len(lines)


def require_ordered_marks(text: str) -> None:
    """Call it before normalising a text, which would take quadratic time."""
    if has_unordered_marks(text):
        raise ConfigError(
            f"a text has more than {MARK_RUN_MAX} unordered combining marks in a row",
            hint="remove them, or normalise the file to NFKC first",
        )


def pieces(text: str, heading: str = "") -> Iterator[tuple[int, str]]:
    """The text under its heading, split at line ends or spaces if too long; with line offsets."""
    require_ordered_marks(heading + text)
    whole = unicodedata.normalize("NFC", heading + text)
    if len(whole.encode("utf-8", "replace")) <= TEXT_BYTES_MAX:
        yield 0, whole
        return
    if len(heading) > PIECE_CHARACTERS:
        text, heading = whole, ""
    start = offset = 0
    while start < len(text):
        end = start + PIECE_CHARACTERS
        if end < len(text):
            end = text.rfind("\n", start, end) + 1 or text.rfind(" ", start, end) + 1 or end
        if piece := text[start:end].rstrip():
            yield offset, heading + piece
        offset += text.count("\n", start, end)
        start = end
