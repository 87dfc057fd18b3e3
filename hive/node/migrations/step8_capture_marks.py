"""Keeps the messages that release 0.5 captured, and that were erased since, from returning.

That release kept only a mark in the import history. This step copies the marks that no stored
message explains. It waits for the first capture, which records the digests of the stored messages.
If it ran at the start, a message that is erased between the two would have neither.
"""

from __future__ import annotations

import json
from contextlib import suppress
from pathlib import Path
from typing import TYPE_CHECKING, Final

import trio

from hive.memory.conversations import is_conversations
from hive.node.captures.capture_marks import DESTINATIONS_META, MARK_META, mark_of
from hive.node.concurrency.committing import commit_in_order
from hive.node.presentation.views import content_in, log_of
from hive.protocol.ports import PutMeta, StoreReader
from hive.store.import_history import marks_file

if TYPE_CHECKING:
    from hive.node.assembly.parts import NodeParts

_MARK_LENGTH: Final = 64


async def run(node: NodeParts) -> None:
    if node.store.meta(DESTINATIONS_META) is None:
        writes = await trio.to_thread.run_sync(_copied_marks, node.store, node.home.path)
        await commit_in_order(node.store, writes)


def _copied_marks(store: StoreReader, home: Path) -> list[PutMeta]:
    marks, former = _read(marks_file(home))
    # A move leaves erased messages behind, so its logs show no gaps.
    with_gaps = {each for each in former.values() if is_conversations(each.partition("\0")[0])}
    for name in filter(is_conversations, store.namespaces() if marks else ()):
        for head in store.heads(name):
            where = f"{name}\0{head.author.hex()}"
            where = former.get(where, where)
            contents = filter(None, (content_in(each.delta) for each in log_of(store, head)))
            stored = [mark_of(where, each.text, each.tags) for each in contents]
            marks.difference_update(stored)
            if len(stored) < head.sequence:
                with_gaps.add(where)
    copied = [PutMeta(MARK_META + each, b"1") for each in sorted(marks)] if with_gaps else []
    return [*copied, PutMeta(DESTINATIONS_META, json.dumps(sorted(with_gaps)).encode())]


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
