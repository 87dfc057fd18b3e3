"""Cuts a text to a limit in bytes."""

from __future__ import annotations


def truncate_utf8(text: str, bytes_max: int) -> str:
    """The longest start of the text that fits this many bytes of UTF-8. No character is split.

    Raises `UnicodeEncodeError` for a lone surrogate.
    """
    return text.encode()[:bytes_max].decode(errors="ignore")
