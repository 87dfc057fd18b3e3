"""What an update says about its memory in the first half of its salt.

A node may lack the version that an update replaces, or may have erased its text. The hints tell it
all the same which memory the update belongs to, and whether its text is new. They are in the salt
so that nodes and signing clients that do not know them see an ordinary update. The other 128 bits
stay random.

The hints are `hv/`, one byte (49 plus the number of concurrent versions that the writer knew), the
first 8 bytes of the id of the memory's first version, and the first 4 bytes of the id of the
version that introduced its text, or zeros for a new text. An update that expires also names the
first version as replaced.

A version with a key is either a put or an update, which `update` or an adapter's edit writes. The
latter has 48 minus the number in that byte. A node that does not know this mark reads that as 0.

An update can return to the text of an earlier version. That text counts as new, so it inherits no
invalidation. But a forget must recognise it after the earlier version is erased. So the first 4
bytes of that version's id follow the hints, and 96 bits stay random. Nothing flags these bytes:
they count only if they match a version of the same memory.

A stored update may have a wholly random salt, without hints. Such an update keeps a text if the two
texts are equal or, once the earlier one is erased, if its `created_at_ms` is the time at which an
earlier version was signed.

In the salt, the hints need neither a new body version nor further parents.
"""

from __future__ import annotations

from typing import Final, NamedTuple

from hive.errors import MalformedFrame
from hive.memory.deltas.bodies import parse_body_untrusted
from hive.memory.deltas.delta import Delta

FIRST_BYTES: Final = 8
TEXT_BYTES: Final = 4
_LABEL: Final = b"hv/"
_COUNT_ZERO: Final = ord("1")
_FIRST_AT: Final = len(_LABEL) + 1
_TEXT_AT: Final = _FIRST_AT + FIRST_BYTES
_END: Final = _TEXT_AT + TEXT_BYTES
_REPEATED_END: Final = _END + TEXT_BYTES


class Hints(NamedTuple):
    """Id prefixes. Both are empty for a delta without hints."""

    first: bytes = b""
    """A prefix of the id of the memory's first version."""
    text: bytes = b""
    """A prefix of the id of the version that introduced the text; empty if the text is new."""
    conflict_count: int = 0
    """The concurrent versions that the writer knew. `get` no longer reports those."""
    is_update: bool = False
    """It has a key, and is no put. A concurrent forget erases it."""


NO_HINTS: Final = Hints()


def hints_in(salt: bytes) -> Hints:
    if not salt.startswith(_LABEL):
        return NO_HINTS
    text = salt[_TEXT_AT:_END]
    offset = salt[len(_LABEL)] - _COUNT_ZERO
    is_update = offset < 0
    count = -1 - offset if is_update else offset
    return Hints(salt[_FIRST_AT:_TEXT_AT], text if any(text) else b"", count, is_update)


def is_marked_update(delta: Delta) -> bool:
    """`Hints.is_update`; False for a delta without a valid body."""
    try:
        return hints_in(parse_body_untrusted(delta.header.kind, delta.body).salt).is_update
    except MalformedFrame:
        return False


def repeated_hint(salt: bytes) -> bytes:
    """A prefix of the id of the version whose text an update returns to, or else random bytes."""
    return salt[_END:_REPEATED_END]


def with_repeated_hint(salt: bytes, id: bytes) -> bytes:
    return salt[:_END] + id[:TEXT_BYTES] + salt[_REPEATED_END:]


def with_hints(salt: bytes, hints: Hints) -> bytes:
    if not hints.first:
        return salt
    offset = -1 - hints.conflict_count if hints.is_update else hints.conflict_count
    count = bytes([max(0, min(255, _COUNT_ZERO + offset))])
    return _LABEL + count + hints.first + hints.text.ljust(TEXT_BYTES, b"\0") + salt[_END:]
