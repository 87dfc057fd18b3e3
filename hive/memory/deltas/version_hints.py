"""What an update says about its memory in the first half of its salt.

A node may lack the version that an update replaces, or may have erased its text. The hints tell it
all the same which memory the update belongs to, and whether its text is new. They are in the salt
so that nodes and signing clients that do not know them see an ordinary update. The other 128 bits
stay random.

The hints are `hv/`, one byte (49 plus the number of concurrent versions that the writer knew), the
first 8 bytes of the id of the memory's first version, and the first 4 bytes of the id of the
version that introduced its text, or zeros for a new text. An update that expires also names the
first version as replaced.

A stored update may have a wholly random salt, without hints. Such an update keeps a text if the two
texts are equal or, once the earlier one is erased, if its `created_at_ms` is the time at which an
earlier version was signed.

In the salt, the hints need neither a new body version nor further parents.
"""

from __future__ import annotations

from typing import Final, NamedTuple

FIRST_BYTES: Final = 8
TEXT_BYTES: Final = 4
_LABEL: Final = b"hv/"
_COUNT_ZERO: Final = ord("1")
_FIRST_AT: Final = len(_LABEL) + 1
_TEXT_AT: Final = _FIRST_AT + FIRST_BYTES
_END: Final = _TEXT_AT + TEXT_BYTES


class Hints(NamedTuple):
    """Id prefixes. Both are empty for a delta without hints."""

    first: bytes = b""
    """A prefix of the id of the memory's first version."""
    text: bytes = b""
    """A prefix of the id of the version that introduced the text; empty if the text is new."""
    conflict_count: int = 0
    """The concurrent versions that the writer knew. `get` no longer reports those."""


NO_HINTS: Final = Hints()


def hints_in(salt: bytes) -> Hints:
    if not salt.startswith(_LABEL):
        return NO_HINTS
    text = salt[_TEXT_AT:_END]
    count = max(0, salt[len(_LABEL)] - _COUNT_ZERO)
    return Hints(salt[_FIRST_AT:_TEXT_AT], text if any(text) else b"", count)


def with_hints(salt: bytes, hints: Hints) -> bytes:
    if not hints.first:
        return salt
    count = bytes([min(255, _COUNT_ZERO + hints.conflict_count)])
    return _LABEL + count + hints.first + hints.text.ljust(TEXT_BYTES, b"\0") + salt[_END:]
