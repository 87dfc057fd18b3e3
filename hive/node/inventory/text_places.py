"""Erases, searches and reports each place in which a node can hold a memory's text.

Forgets, subject requests, erasure passes, receipts, backups and restores work from `PLACES`,
through `hive.node.erasure.places`. A class here counts once `hive.node.inventory` names it.
"""

from __future__ import annotations

from collections.abc import Iterable, Iterator
from pathlib import Path
from typing import TYPE_CHECKING, Final, Protocol

import trio

from hive.errors import HiveError
from hive.graph.life_cycle.lives import ALL, LifeReader
from hive.memory.deltas.log import Held, State
from hive.memory.reissue import origins_of
from hive.node.approvals.held_review import HeldReview, Reviewing
from hive.node.captures import capture_history
from hive.node.coordination.claim_names import ClaimNames
from hive.node.erasure.places import Place, Places
from hive.node.erasure.remains import held_copies
from hive.node.home import Home
from hive.node.inventory.declarations import INVENTORY
from hive.node.inventory.items import Restore
from hive.node.inventory.stored import meta_that_is
from hive.node.outbox.families import Families
from hive.node.outbox.queue import Outbox
from hive.node.runtime.followers.graph_indexer import GraphIndexer
from hive.node.storage.pool_state import STATE_META, TABLE_FILE
from hive.node.storage.services import StorageServices
from hive.protocol.certified_log.restoring import governance_as_in
from hive.protocol.erasure.receipts import Progress, erasable
from hive.protocol.policy.queued_writes import outbox_as_in
from hive.protocol.policy.retirement import PURGED, tombstones
from hive.protocol.ports import CutOff, Write, all_cut_offs
from hive.store.backups.carried_over import cut_offs_as_in, logs_as_in
from hive.store.backups.previous_store import Note, erase_in
from hive.store.errors import fault_of
from hive.store.import_history import has_plain_names, marks_file, remove_plain_names
from hive.store.import_log import ImportLog
from hive.store.lmdb.erasure.rewrite import erased_count, is_scrubbed, unscrubbed_count
from hive.store.lmdb.folder import previous_stores
from hive.store.lmdb.reader import LmdbReader
from hive.store.lmdb.store import DATA_FILE
from hive.store.postgres.progress import erasure_backlog, is_attached
from hive.trust.capability import covers_namespace

if TYPE_CHECKING:
    from hive.node.pool.service import Pool


class Holding(Reviewing, Protocol):
    """The parts of a node that hold text."""

    claim_names: ClaimNames
    home: Home
    graph: GraphIndexer
    held_review: HeldReview
    outbox: Outbox
    pool: Pool | None
    storage: StorageServices


class _NodePlace(Place):
    def __init__(self, node: Holding) -> None:
        self._node, self._store = node, node.store


class Logs(_NodePlace):
    """The bodies in the store's logs, and the free pages of its file."""

    carried_over = staticmethod(logs_as_in)

    def namespaces(self) -> Iterable[str]:
        return self._store.namespaces()

    def pending_count(self) -> int:
        return unscrubbed_count(self._store)

    def has_remnants(self) -> bool:
        return super().has_remnants() or PURGED in tombstones(self._store).values()

    def progress(self, erased: Held) -> Progress:
        return Progress.ERASED if is_scrubbed(self._store, erased.row) else Progress.PENDING

    def handover_progress(self, namespace: str) -> Progress:
        return Progress.PENDING if self._store.heads(namespace, 1) else Progress.ERASED

    async def has_edits_of(self, erased: Held) -> bool:
        """An edit can arrive after the pass that erased its source.

        One whose body is dropped no longer shows which text it had, so this waits for every erased
        version of the memory.
        """
        graph, store = self._node.graph, self._store
        if not (await graph.forgotten_edits() or self.pending_count()):
            return False
        life = await graph.read_always(lambda index: LifeReader(index, 0).of(erased, ALL))
        ids = (each.id for each in life.versions if each.is_forgotten or not each.has_body)
        stored = filter(None, (erasable(store, id) for id in ids))
        return any(each.delta.body or not is_scrubbed(store, each.row) for each in stored)


class CutOffEntries(_NodePlace):
    """The peer erases them as it does the logs. Each gets a row then, which `Logs` tracks."""

    carried_over = staticmethod(cut_offs_as_in)

    def copies(self) -> Iterable[Held]:
        kept = all_cut_offs(self._store)
        return (Held(each.row, each.delta, State.LIVE) for each in kept if each.delta.body)

    def has_remnants(self) -> bool:
        return bool(self._store.cut_off_ids(b"", 1))

    async def has_edits_of(self, erased: Held) -> bool:
        """A held edit counts until it is restored, or its bytes have left the file."""
        store = self._store
        if not self.has_remnants():
            return False

        def is_settled(copy: CutOff) -> bool:
            if copy.delta.body:
                return bool(store.reissues_of(copy.delta.id))
            return not copy.row or is_scrubbed(store, copy.row)

        life = await self._node.graph.read_always(lambda x: LifeReader(x, 0).of(erased, ALL))
        return not all(map(is_settled, held_copies(store, life.versions)))


class QueuedWrites(_NodePlace):
    """The outbox. `HeldDrafts` tracks the bytes that an erased write leaves in the file."""

    carried_over = staticmethod(outbox_as_in)

    def copies(self) -> Iterable[Held]:
        return [each.held for each in self._node.outbox.entries.values() if not each.is_forget]

    async def review(self) -> None:
        await self._node.outbox.review()

    def progress(self, erased: Held) -> Progress:
        is_queued = any(x.id in self._node.outbox.entries for x in origins_of(erased.delta.header))
        return Progress.PENDING if is_queued else Progress.ERASED

    async def has_edits_of(self, erased: Held) -> bool:
        node, name = self._node, erased.delta.header.namespace
        writes = [x for x in node.outbox.entries.values() if x.base and x.write.namespace == name]
        if not writes:
            return False
        family = await Families(node.lives, node.own.org, writes).of(erased)
        return not all(
            (base := family.base_of(each)) and family.whole.is_readable(base)
            for each in family.writes
        )


class HeldDrafts(_NodePlace):
    """Writes that await approval. They are searched on any node: see `hive.api.erasure.pending`."""

    def namespaces(self) -> Iterable[str]:
        return [name for _, name, bodies in self._node.approvals.held_writes() if bodies]

    async def review(self) -> None:
        await self._node.held_review.before_erasure()

    def pending_count(self) -> int:
        return self._node.approvals.drafts.unscrubbed_count

    def progress(self, erased: Held) -> Progress:
        has_copy = self._node.approvals.drafts.may_have_copy(erased)
        return Progress.PENDING if has_copy else Progress.ERASED


class Indexes(_NodePlace):
    """The search and graph indexes. They follow the logs, and a pass rewrites them before it marks
    a row as scrubbed, so `Logs` answers for them. A backup leaves them out."""


class IdempotencyCache(_NodePlace):
    """Saved HTTP responses. `hive.api.idempotency_keys` removes all text before it saves one."""


class StagedWrites(_NodePlace):
    """The batches that a pool's primary is about to store. A backup leaves them out."""

    async def review(self) -> None:
        node = self._node
        if node.pool:
            await node.pool.table.scrub(self._store)
        elif (node.home.path / TABLE_FILE).exists() and not self._store.is_read_only:
            from hive.node.pool.table import scrub_unused

            await scrub_unused(
                node.home.path, self._store, has_left=self._store.meta(STATE_META) is None
            )

    def has_remnants(self) -> bool:
        pool = self._node.pool
        return bool(pool and pool.table.staged) or self._may_have_abandoned_text()

    def _may_have_abandoned_text(self) -> bool:
        node = self._node
        if node.pool:
            return node.pool.may_have_abandoned_text()
        if self._store.meta(STATE_META) is None:
            return False
        from hive.node.pool.table import has_staged

        try:
            return has_staged(node.home.path)
        except HiveError:  # `review` reports it
            return True

    def progress(self, erased: Held) -> Progress:
        header = erased.delta.header
        remnant = self._node.pool.table.remnants.get(header.chain) if self._node.pool else None
        has_copy = remnant and remnant.first_sequence <= header.sequence
        return Progress.PENDING if has_copy or self._may_have_abandoned_text() else Progress.ERASED

    def handover_progress(self, namespace: str) -> Progress:
        remnants = self._node.pool.table.remnants if self._node.pool else {}
        has_copy = any(remnant.namespace == namespace for remnant in remnants.values())
        return Progress.PENDING if has_copy else Progress.ERASED


class Claims(_NodePlace):
    """The names of claims, which often repeat a memory's key. A backup leaves them out."""

    async def review(self) -> None:
        try:
            if not self._store.is_read_only:
                self._node.claim_names.drop_ended(self._node.retention.confirmed_ms())
        except OSError as error:
            raise fault_of(error) from None


class ImportHistory(_NodePlace):
    """The names of imported files, which `taken.marks` may have in plain text.

    It also removes the history of retired namespaces, which has their names.
    """

    def __init__(self, node: Holding) -> None:
        super().__init__(node)
        self._path = marks_file(node.home.path)
        self._clean_version: tuple[int, ...] = ()
        """The inode, size and time of the file when it was last found to have no names."""
        self._erased_prefixes: set[str] = set()

    def _has_names(self) -> bool:
        try:
            status = self._path.stat()
            version = status.st_ino, status.st_size, status.st_mtime_ns
            if version != self._clean_version and has_plain_names(self._path.read_bytes()):
                return True
        except FileNotFoundError, NotADirectoryError:
            return False
        except OSError:  # `review` reports it
            return True
        self._clean_version = version
        return False

    async def review(self) -> None:
        if self._store.is_read_only:
            return
        try:
            if self._has_names():
                await trio.to_thread.run_sync(remove_plain_names, self._path)
            await self._erase_retired()
        except (HiveError, OSError) as error:  # the pass goes on, and receipts wait
            self._node.log.write("error", "erasure_failed", reason=str(error))

    async def _erase_retired(self) -> None:
        prefixes = set(tombstones(self._store))
        if prefixes <= self._erased_prefixes:
            return

        def is_retired(namespace: str) -> bool:
            return any(covers_namespace(prefix, namespace) for prefix in prefixes)

        await trio.to_thread.run_sync(ImportLog(self._node.home.path).erase_namespaces, is_retired)
        self._erased_prefixes = prefixes

    def pending_count(self) -> int:
        """Keeps a pass due. An erasure that `Logs` counts does that already."""
        is_only_reason = erased_count(self._store) and not unscrubbed_count(self._store)
        return int(is_only_reason and self._has_names())

    def progress(self, erased: Held) -> Progress:
        return self.handover_progress(erased.delta.header.namespace)

    def handover_progress(self, namespace: str) -> Progress:
        return Progress.PENDING if self._has_names() else Progress.ERASED


class Postgres(_NodePlace):
    """The copy of the logs in a database, also while it is attached but not configured."""

    def pending_count(self) -> int:
        """Those that `Logs` does not count."""
        store, is_used = self._store, self._node.storage.postgres or is_attached(self._store)
        return max(0, erasure_backlog(store) - unscrubbed_count(store)) if is_used else 0

    def progress(self, erased: Held) -> Progress:
        return self.handover_progress(erased.delta.header.namespace)

    def handover_progress(self, namespace: str) -> Progress:
        follower = self._node.storage.postgres
        is_behind = self.pending_count() or (follower and not follower.has_last_pass)
        return Progress.PENDING if is_behind else Progress.ERASED


class OldStores(_NodePlace):
    """The stores that a restore or a repair moved aside, and the revoked authors' writes that a
    move saved (`Home.revoked_writes`). Only the operator deletes them, but each erasure
    also reaches the previous stores."""

    def _outdated(self) -> list[Path]:
        """The previous stores that have not had the latest erasures."""
        folders = previous_stores(self._node.home.store).values()
        stores = [folder for folder in folders if (folder / DATA_FILE).is_file()]
        is_expired = self._node.retention.may_erase
        return [folder for folder in stores if Note.of(folder).is_outdated(self._store, is_expired)]

    async def review(self) -> None:
        rules = self._node.trust.org_of, self._node.retention.may_erase
        checkpoint = trio.from_thread.check_cancelled
        for folder in () if self._store.is_read_only else self._outdated():
            try:
                await trio.to_thread.run_sync(erase_in, folder, self._store, *rules, checkpoint)
            except (HiveError, OSError) as error:  # the pass goes on, and receipts wait
                self._node.log.write("error", "erasure_failed", reason=f"{folder}: {error}")

    def pending_count(self) -> int:
        """Keeps a pass due. An erasure that `Logs` counts does that already."""
        return int(bool(self._outdated()) and not unscrubbed_count(self._store))

    def has_remnants(self) -> bool:
        return bool(self._node.home.replaced_stores)

    def progress(self, erased: Held) -> Progress:
        if self._outdated():
            return Progress.PENDING
        has_other_text = any(Note.of(x).has_other_text for x in self._node.home.replaced_stores)
        return Progress.OLD_STORE if has_other_text else Progress.ERASED

    def handover_progress(self, namespace: str) -> Progress:
        return Progress.OLD_STORE if self.has_remnants() else Progress.ERASED


_BY_NAME: Final = {place.__name__: place for place in _NodePlace.__subclasses__()}
PLACES: Final = tuple(dict.fromkeys(_BY_NAME[item.place] for item in INVENTORY if item.place))


def places_of(node: Holding) -> Places:
    return Places([place(node) for place in PLACES])


def carried_over(newer: LmdbReader, restored: LmdbReader) -> Iterator[Write]:
    """What a restore takes from the store that it replaces."""
    yield from meta_that_is(newer, Restore.KEPT)
    yield from capture_history.kept_in_restore(newer)
    yield from governance_as_in(newer, restored)
    for place in PLACES:
        yield from place.carried_over(newer, restored)
