"""Tracks which of this node's logs may lack a second copy, without rescanning the whole store.

A log is added when the store gets a new row of it. Logs from before the process started are added a
page at a time, or all at once for a namespace whose lag must be exact. The lag monitor removes what
is confirmed. A saved mark replaces that scan: only its pending logs and the later rows are added.
"""

from __future__ import annotations

from collections import OrderedDict
from collections.abc import Callable, Iterable, Iterator
from itertools import islice
from typing import Final

from hive.memory.deltas.log import Head
from hive.protocol.core import Core
from hive.protocol.limits.bounded import BoundedMap
from hive.protocol.ports import PutMeta, Row
from hive.protocol.state.marks import Marker
from hive.wire.ids import Digest

MARK_META: Final = "marks/replicated"
PAGE_COUNT: Final = 256
BACKLOG_COUNT_MAX: Final = 16_384
"""With more new rows than this, the heads are scanned instead."""
NAMESPACE_COUNT_MAX: Final = 4_096


class OwnLogs:
    """Log digests by namespace; those that were looked at longest ago come first."""

    def __init__(self, core: Core, inputs: Callable[[], object]) -> None:
        """`inputs` returns everything that decides which copies count."""
        self._core, self._inputs = core, inputs
        self._marker: Marker
        self._resumed_row = 0
        self._resumed_pending: frozenset[Digest] = frozenset()
        self._logs: OrderedDict[str, OrderedDict[Digest, None]] = OrderedDict()
        self._row = Row(0)
        self._epoch: object = None
        self._scan_after: str | None = ""
        """Where the scan of stored logs continues; None when it is complete."""
        self._completed: BoundedMap[str, None] = BoundedMap(NAMESPACE_COUNT_MAX)

    def follow(self, epoch: object) -> None:
        """Adds the logs with new rows. If `epoch` has changed, the scan restarts."""
        reader, own = self._core.reader, self._core.own.inception
        last = reader.last_row()
        if epoch != self._epoch:
            self._marker, self._resumed_row = Marker(reader, own, self._inputs()), 0
            self._restart_scan(last)
            if self._epoch is None:
                self._resume()
            self._epoch = epoch
        if last - self._row > BACKLOG_COUNT_MAX:
            self._restart_scan(last)
        if self._row < last:
            self._add_rows(last)

    def _add_rows(self, last: Row) -> None:
        """Decodes one delta for each of this node's logs, and none of other writers."""
        reader = self._core.reader
        own = self._core.own.inception
        added: dict[tuple[str, bytes], None] = {}
        for span in reader.row_spans(self._row, last):
            if span.writer != own or (span.namespace, span.leaf) in added:
                continue
            for held in reader.rows_after(Row(span.rows[0] - 1), 1, with_proof=False):
                if held.row in span.rows:  # a damaged row is skipped
                    self._add(span.namespace, held.delta.header.chain)
                    added[span.namespace, span.leaf] = None
        self._row = last

    def _restart_scan(self, last: Row) -> None:
        self._row, self._scan_after = last, ""
        self._completed.clear()

    def _resume(self) -> None:
        if mark := self._marker.load(MARK_META):
            self._row, self._scan_after = Row(mark.row), None
            self._resumed_row, self._resumed_pending = mark.row, frozenset(mark.pending)
            for head in filter(None, map(self._core.reader.head, mark.pending)):
                self._add(head.namespace, head.chain)

    def was_confirmed(self, head: Head) -> bool:
        """Whether an earlier run found a second copy of this head."""
        if not self._resumed_row or head.chain in self._resumed_pending:
            return False
        return 0 < (self._core.reader.row_of(head.delta) or 0) <= self._resumed_row

    def mark_writes(self) -> tuple[PutMeta, ...]:
        """The write of the next mark, if one is due. Call `follow` first."""
        logs, marker = self._logs.values(), self._marker
        if self._scan_after is not None or not marker.is_due(self._row, len(logs)):
            return ()
        pending = [chain for chains in logs for chain in chains]
        if not marker.is_due(self._row, len(pending)):
            return ()
        return (PutMeta(MARK_META, marker.make(self._row, pending).to_body()),)

    def scan_some(self) -> None:
        """Adds the stored logs of the next namespaces, unless many are already waiting."""
        if self._scan_after is not None and len(self._logs) < NAMESPACE_COUNT_MAX:
            names = self._core.reader.namespaces("", self._scan_after, PAGE_COUNT)
            self._scan_after = names[-1] if len(names) == PAGE_COUNT else None
            for name in names:
                self._scan(name)

    def complete(self, namespace: str) -> None:
        """Adds the stored logs of one namespace, once."""
        if namespace not in self._completed:
            self._completed.put(namespace, None)
            self._scan(namespace)

    def _scan(self, namespace: str) -> None:
        for head in self._core.reader.heads(namespace):
            if head.writer == self._core.own.inception:
                self._add(namespace, head.chain)

    def _add(self, namespace: str, chain: Digest) -> None:
        self._logs.setdefault(namespace, OrderedDict())[chain] = None

    def namespaces(self, count_max: int) -> list[str]:
        return list(islice(self._logs, count_max))

    def take(self, namespace: str) -> Iterator[Digest]:
        """Removes a namespace's logs as they are iterated. Call `put_back` afterwards."""
        logs = self._logs.get(namespace)
        while logs:
            yield logs.popitem(last=False)[0]

    def put_back(self, namespace: str, chains: Iterable[Digest]) -> None:
        """Queues logs that are still at risk behind the others."""
        logs = self._logs.pop(namespace, OrderedDict())
        logs.update(dict.fromkeys(chains))
        if logs:
            self._logs[namespace] = logs
