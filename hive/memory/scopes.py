"""Maps any user or session id to a namespace segment of its own.

| Id | Segment | Rule |
|---|---|---|
| `alice` | `alice` | A valid segment without a dot stays as it is |
| `ann@example.org` | `u.ann_40example.org` | `u.`, then UTF-8 with escapes such as `_40` |
| too long for that | `h.` and 32 characters | 160 bits of SHA-256; not reversible |

This module uses the standard library only.
"""

from __future__ import annotations

import base64
import hashlib
import re
from typing import Final

SEGMENT_LENGTH_MAX: Final = 64
RESERVED_IDS: Final = ("conversations", "subject-requests")
"""These are the segments of hive's own namespaces, so they name no user's scope."""

_PLAIN: Final = re.compile(r"[a-z0-9](?:[a-z0-9_-]{0,62}[a-z0-9])?")
_TO_ESCAPE: Final = re.compile(rb"[^a-z0-9.-]|[.-]\Z")
_ESCAPE: Final = re.compile(rb"_([0-9a-f]{2})")


def segment_of(id: str) -> str:
    """The segment of an id. Different ids get different segments; raises `ValueError` for ""."""
    if not id:
        raise ValueError("an id cannot be empty")
    if _PLAIN.fullmatch(id):
        return id
    start = id[:SEGMENT_LENGTH_MAX].encode()  # a longer id is hashed in any case
    escaped = "u." + _TO_ESCAPE.sub(lambda byte: b"_%02x" % byte[0][0], start).decode()
    if len(escaped) <= SEGMENT_LENGTH_MAX:
        return escaped
    return "h." + base64.b32encode(hashlib.sha256(id.encode()).digest()[:20]).decode().lower()


def id_of(segment: str) -> str | None:
    """The id that `segment_of` maps to this segment; None for a hash or any other segment."""
    id = segment
    if segment.startswith("u."):
        octets = _ESCAPE.sub(lambda escape: bytes([int(escape[1], 16)]), segment[2:].encode())
        id = octets.decode(errors="replace")
    return id if id and segment_of(id) == segment else None
