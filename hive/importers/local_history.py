"""Changes the import history of a stopped home, for a restore or a move."""

from __future__ import annotations

import json
from collections import defaultdict
from collections.abc import Iterable, Iterator
from contextlib import suppress
from pathlib import Path
from typing import TYPE_CHECKING, Any

from hive.importers.model import SharedLines
from hive.memory.deltas.log import State
from hive.store.import_log import (
    ERASED,
    IDS,
    MARKS,
    RECHECK,
    Block,
    ImportLog,
    ImportLogEntry,
    entries_in,
    is_id,
)
from hive.wire.ids import DeltaId

if TYPE_CHECKING:
    from hive.protocol.ports import StoreReader


class LocalHistory:
    """The entries of one namespace."""

    def __init__(self, log: ImportLog, namespace: str, entries: Iterable[ImportLogEntry]) -> None:
        self._log = log
        self.namespace = namespace
        self._entries = list(entries)

    def _last_values(self, kind: str) -> Iterator[tuple[ImportLogEntry, Any]]:
        for entry in self._entries:
            if entry.json_text.startswith(f'["{kind}",'):
                with suppress(ValueError, RecursionError):  # an agent can add any content
                    yield entry, json.loads(entry.json_text)[-1]

    @property
    def marks(self) -> list[SharedLines]:
        found = self._last_values(MARKS)
        return [SharedLines(entry.id, entry.stamp.agent, str(lines)) for entry, lines in found]

    def add(self, *values: object) -> str:
        entry = ImportLogEntry.of(self._entries[-1].clock + 1 if self._entries else 0, *values)
        self._append([entry])
        return entry.id

    def _append(self, entries: list[ImportLogEntry]) -> None:
        contents = (content for entry in entries for content in entry.contents())
        self._log.append(Block(self.namespace, content) for content in contents)
        self._entries += entries

    def keep_erasures(self, store: StoreReader) -> None:
        """Notes the erased ids of a store that is being replaced, so that they do not look lost."""
        lists = (ids for _, ids in self._last_values(IDS) if isinstance(ids, list))
        erased: dict[str, list[str]] = defaultdict(list)
        for text in (id for ids in lists for id in ids if is_id(id)):
            id = DeltaId(bytes.fromhex(text))
            found = filter(None, map(store.delta, (id, *store.reissues_of(id))))
            copies = [held for held in found if held.state is not State.VOID]
            if copies and not any(held.delta.body for held in copies):
                is_forgotten = any(held.state is State.FORGOTTEN for held in copies)
                erased["forgotten" if is_forgotten else "expired"].append(text)
        for loss, ids in erased.items():
            self.add(ERASED, loss, *ids)

    def copy_to(self, namespace: str) -> LocalHistory:
        """Continues under a new name."""
        if namespace == self.namespace:
            return self
        moved = LocalHistory(self._log, namespace, [])
        moved._append(self._entries)
        return moved


def local_histories(log: ImportLog) -> list[LocalHistory]:
    contents: dict[str, list[str]] = defaultdict(list)
    for block, _ in log.read():
        contents[block.namespace].append(block.content)
    return [LocalHistory(log, name, entries_in(blocks)) for name, blocks in contents.items()]


def request_recheck(home: Path) -> None:
    """For a history from a backup: peers may return later imports, which it does not list."""
    for history in local_histories(ImportLog(home)):
        history.add(RECHECK)
