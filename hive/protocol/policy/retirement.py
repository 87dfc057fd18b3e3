"""Purges the namespaces that their owners retired, and keeps one tombstone for each prefix.

A policy with `retired = true` is the trigger. The tombstone is stored before anything is deleted,
and outlives the policy if a reset of the governance log loses that. Ingress refuses every delta
under a tombstone, so the namespace's forgets are no longer needed and go too. Fork proofs and
withdrawals stay: they have no text, and they are evidence about their authors.

The purge deletes the logs with their heads, the cut-off deltas, the forgets, the coordination
tables, and the entries in the search, graph and anchor indexes. The next erasure pass deletes the
receipts. A replica that returns, however late, learns the policy from the log and purges too;
nobody accepts its entries meanwhile.

What takes longer to go:

- The hashes of retired logs leave the governance log's state gradually. A node drops one group of
  them each time that it records new writes.
- A retirement's action loses its votes after 30 days, so that the records that they cite can go.
  The log's history keeps them.
"""

from __future__ import annotations

from itertools import islice
from typing import Final

from hive.protocol.component import Component
from hive.protocol.core import Core, Effects
from hive.protocol.gc.collection import Collector
from hive.protocol.machine import Token
from hive.protocol.persistence.write_queue import WriteQueue
from hive.protocol.ports import DropNamespaces, PutMeta, StoreReader, Truncate, Write
from hive.protocol.refusals import Refusal
from hive.protocol.state.namespace_scan import namespaces_under
from hive.protocol.state.table_storage import drop_table
from hive.trust.capability import covers_namespace
from hive.wire.clock import SECOND_US, MonotonicUs, Now

RETIRED_META: Final = "retired/"
PURGING, PURGED, SCRUBBED = b"purging", b"purged", b"scrubbed"
"""The states of a tombstone. The last means that an erasure pass has rewritten the files since."""
LOG_COUNT_MAX: Final = 128
STEP_US: Final = SECOND_US // 20
RETRY_US: Final = 5 * SECOND_US


def tombstones(reader: StoreReader) -> dict[str, bytes]:
    """The state of each retired prefix in a store."""
    found, name = {}, RETIRED_META
    while (entry := reader.meta_after(name)) and entry[0].startswith(RETIRED_META):
        name, found[entry[0].removeprefix(RETIRED_META)] = entry
    return found


def tombstone(prefix: str, state: bytes) -> PutMeta:
    """The write that stores a tombstone."""
    return PutMeta(RETIRED_META + prefix, state)


class Retirement(Component):
    """Purges one retired prefix at a time, with one write in flight."""

    def __init__(self, core: Core, write_queue: WriteQueue, collector: Collector) -> None:
        super().__init__(core)
        self._write_queue, self._collector = write_queue, collector
        self._done_count = 0
        """How many of `PolicyTable.retired`, which only grows, are purged."""
        self._writing: Token | None = None
        self._step_at_us = 0

    def load(self, now: Now) -> None:
        found = tombstones(self.core.reader)
        self.core.policies.retire(found)
        for prefix in self.core.policies.retired:
            if found.get(prefix, PURGING) == PURGING or self.core.reader.namespaces(prefix, "", 1):
                break
            self._done_count += 1

    @property
    def is_purging(self) -> bool:
        """Whether the store may still have something of a retired namespace."""
        return self._done_count < len(self.core.policies.retired)

    @property
    def deadline(self) -> MonotonicUs | None:
        return MonotonicUs(self._step_at_us) if self.is_purging and not self._writing else None

    def ticked(self, now: Now) -> Effects:
        if self.deadline is None or now.monotonic_us < self._step_at_us:
            return []
        self._step_at_us = now.monotonic_us + STEP_US
        if not (writes := self._next(list(self.core.policies.retired)[self._done_count])):
            return []
        self._writing = self.store_token()
        return [self._write_queue.store(self._writing, writes)]

    def _next(self, prefix: str) -> tuple[Write, ...]:
        core = self.core
        state = core.reader.meta(RETIRED_META + prefix)
        names = list(islice(namespaces_under(core.reader, (prefix,)), LOG_COUNT_MAX))
        if state != PURGING and (state is None or names):
            return (tombstone(prefix, PURGING),)
        if state != PURGING:
            self._done_count += 1
            return ()
        if not names:
            self._write_queue.cut_off.request_sweep()
            self._collector.request_pass()
            regions = core.access.rules.drop_signed_regions(prefix)
            below = [x for x in core.policies.prefixes if covers_namespace(prefix, x)]
            tables = [x for each in below for x in drop_table(core.reader, each)]
            return DropNamespaces(prefix), *regions, *tables, tombstone(prefix, PURGED)
        heads = (head for name in names for head in core.reader.heads(name, LOG_COUNT_MAX))
        chains = [each.chain for each in islice(heads, LOG_COUNT_MAX)]
        chains = [each for each in chains if core.pending.cuts.end_of(each) != 0]
        for chain in chains:
            core.pending.truncate(chain, 0)
        return tuple(Truncate(chain, 0) for chain in chains)

    def stored(self, token: Token, now: Now) -> Effects:
        if token == self._writing:
            self._writing = None
        return []

    def store_failed(self, token: Token, refusal: Refusal, now: Now) -> Effects:
        if token == self._writing:
            self._writing, self._step_at_us = None, now.monotonic_us + RETRY_US
        return []
