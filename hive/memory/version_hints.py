"""What an update says about its memory in the first half of its salt.

A node may lack the version that an update replaces, or may have erased its text. The hints tell it
all the same which memory the update belongs to, and whether its text is new. They are in the salt
so that nodes and signing clients that do not know them see an ordinary update. The other 128 bits
stay random.
"""

from __future__ import annotations

from typing import Final, NamedTuple

FIRST_BYTES: Final = 8
TEXT_BYTES: Final = 4
_LABEL: Final = b"hv/1"
_TEXT_AT: Final = len(_LABEL) + FIRST_BYTES
_END: Final = _TEXT_AT + TEXT_BYTES


class Hints(NamedTuple):
    """Id prefixes. Both are empty for a delta without hints."""

    first: bytes = b""
    """Of the memory's first version."""
    text: bytes = b""
    """Of the version that introduced the text; empty if the text is new."""


NO_HINTS: Final = Hints()


def hints_in(salt: bytes) -> Hints:
    if not salt.startswith(_LABEL):
        return NO_HINTS
    text = salt[_TEXT_AT:_END]
    return Hints(salt[len(_LABEL) : _TEXT_AT], text if any(text) else b"")


def with_hints(salt: bytes, hints: Hints) -> bytes:
    if not hints.first:
        return salt
    return _LABEL + hints.first + hints.text.ljust(TEXT_BYTES, b"\0") + salt[_END:]
