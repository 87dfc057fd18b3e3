"""Turns the bytes of a user's file into text."""

from __future__ import annotations

import json
from typing import Final

_WITH_MARK: Final = ("utf-8-sig", "utf-16", "utf-32")


def decode_text(content: bytes, encoding: str | None = None, errors: str = "strict") -> str:
    """Decodes by the byte order mark, which it removes, or else by `encoding` or as UTF-8.

    Raises what `bytes.decode` raises.
    """
    detected = json.detect_encoding(content)  # the standard library's reader of the three marks
    return content.decode(detected if detected in _WITH_MARK else encoding or "utf-8", errors)


def line_of(error: UnicodeDecodeError) -> int:
    """The number of the line that could not be decoded."""
    return error.object.count(b"\n", 0, error.start) + 1
