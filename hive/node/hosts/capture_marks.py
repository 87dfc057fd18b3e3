"""The messages that release 0.5 captured and that were erased before this release first captured.

That release kept only a mark in the import history: a digest of the text and its destination, which
is a namespace and an author. The first capture copies the marks that no stored message explains.
"""

from __future__ import annotations

import hashlib
import json
from collections.abc import Sequence
from contextlib import suppress
from pathlib import Path
from typing import Final

from hive.memory.conversations import is_conversations
from hive.node.presentation.views import content_in, log_of
from hive.protocol.ports import PutMeta, StoreReader

DESTINATIONS_META: Final = "captured-marks"
MARK_META: Final = "captured-marks/"
_MARK_LENGTH: Final = 64


def migration(store: StoreReader, home: Path) -> list[PutMeta]:
    """The writes that copy the marks; none if that is done."""
    if store.meta(DESTINATIONS_META) is not None:
        return []
    marks, former = _read(home / "imports" / "taken.marks")
    # A move leaves erased messages behind, so its logs show no gaps.
    with_gaps = {each for each in former.values() if is_conversations(each.partition("\0")[0])}
    for name in filter(is_conversations, store.namespaces() if marks else ()):
        for head in store.heads(name):
            where = f"{name}\0{head.author.hex()}"
            where = former.get(where, where)
            contents = filter(None, (content_in(each.delta) for each in log_of(store, head)))
            stored = [_mark(where, each.text, each.tags) for each in contents]
            marks.difference_update(stored)
            if len(stored) < head.sequence:
                with_gaps.add(where)
    copied = [PutMeta(MARK_META + each, b"1") for each in sorted(marks)] if with_gaps else []
    return [*copied, PutMeta(DESTINATIONS_META, json.dumps(sorted(with_gaps)).encode())]


def was_erased(store: StoreReader, text: str, tags: Sequence[str]) -> bool:
    destinations = json.loads(store.meta(DESTINATIONS_META) or b"[]")
    return any(store.meta(MARK_META + _mark(each, text, tags)) for each in destinations)


def _mark(destination: str, text: str, tags: Sequence[str]) -> str:
    parts = destination, text, *tags
    is_plain = not any("\0" in each for each in parts[1:])
    return hashlib.sha256(
        ("\0".join(parts) if is_plain else json.dumps(parts)).encode()
    ).hexdigest()


def _read(path: Path) -> tuple[set[str], dict[str, str]]:
    """The acknowledged marks, and the former name of each moved destination."""
    marks, former = set[str](), dict[str, str]()
    for line in path.read_text("ascii", "replace").splitlines() if path.exists() else ():
        sign, _, value = line.partition(" ")
        if sign == "=" and len(value) == _MARK_LENGTH:
            marks.add(value)
        elif sign == "?":
            marks.discard(value)
        elif sign == ">":
            with suppress(ValueError, TypeError):  # the importer ignores a torn line too
                old, new = json.loads(value)
                former[new] = former.get(old, old)
    return marks, former
