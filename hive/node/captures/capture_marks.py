"""Captured messages that were erased before they had an entry in `capture_history`.

Each has only a mark: a digest of the text and its destination, which is a namespace and an author.
A migration writes them, and standbys share them.
"""

from __future__ import annotations

import hashlib
import json
from collections.abc import Sequence
from typing import Final

from hive.protocol.ports import StoreReader

DESTINATIONS_META: Final = "captured-marks"
MARK_META: Final = "captured-marks/"


def was_erased(store: StoreReader, text: str, tags: Sequence[str]) -> bool:
    destinations = json.loads(store.meta(DESTINATIONS_META) or b"[]")
    return any(store.meta(MARK_META + mark_of(each, text, tags)) for each in destinations)


def mark_of(destination: str, text: str, tags: Sequence[str]) -> str:
    parts = destination, text, *tags
    is_plain = not any("\0" in each for each in parts[1:])
    return hashlib.sha256(
        ("\0".join(parts) if is_plain else json.dumps(parts)).encode()
    ).hexdigest()
