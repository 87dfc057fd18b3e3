"""This node's side of each exchange of rows, with the checks of who may have which."""

from __future__ import annotations

from collections import defaultdict
from collections.abc import Awaitable, Callable, Collection, Iterable, Sequence
from functools import partial
from typing import Final, TypeAlias

import trio

from hive.batches import batched
from hive.errors import HiveError, NotPermitted
from hive.node.facades.all import Facades
from hive.node.reporting.logs import Log
from hive.node.standbys.channel import Admit, Session
from hive.node.standbys.index import Index, bucket_of
from hive.node.standbys.kind import Kind, Row
from hive.node.standbys.messages import (
    HASH_BYTES,
    ITEM_COUNT_MAX,
    Compare,
    Differences,
    Fetch,
    Rows,
)
from hive.protocol.state.confirmation import CONFIRM_HINT
from hive.trust.identity.standbys import is_full_standby
from hive.trust.verification.chain import Chain
from hive.trust.verification.state import TrustState
from hive.wire.ids import RecordId, digest
from hive.wire.schema import Record

PAGE_BYTES: Final = 96 * 1_024
"""A message takes no further row beyond this size. The largest row then still fits."""
ROW_OVERHEAD_BYTES: Final = 16
BUCKETS_PER_FETCH: Final = 32
RECORDS_PER_COMMIT: Final = 100

Ask: TypeAlias = Callable[[Record], Awaitable[bytes]]


class Replica:
    """A kind that fails is logged and left out, so that it cannot hold up a revocation."""

    def __init__(self, facades: Facades, admit: Admit, log: Log) -> None:
        self._facades = facades
        self._admit = admit
        self._log = log
        self.kinds: dict[str, Kind] = {}
        self.errors: dict[str, str] = {}
        """By kind, why it could not be read or merged."""
        self._indexes: dict[str, Index] = {}
        self.merging: defaultdict[str, trio.Lock] = defaultdict(trio.Lock)

    def invalidate(self, kind: str, keys: Iterable[bytes]) -> None:
        if index := self._indexes.get(kind):
            index.invalidate(keys)

    def drop_indexes(self) -> None:
        self._indexes = {}
        self.errors.clear()

    # Access.

    def require_peer(self, peer: Chain) -> None:
        """Raises `NotPermitted` unless this node may exchange these kinds with the peer."""
        self.require_standby(peer)

    def require_standby(self, peer: Chain) -> None:
        """Raises `NotPermitted` unless both this node and the peer are full standbys."""
        trust = self._facades.trust
        own = self._facades.own
        for name, node in ((own.name, own.inception), (peer.name, peer.identity)):
            if not is_full_standby(trust, own.org, node):
                raise NotPermitted(f"{name} is not a full standby under the current issuer key")
        if self._facades.access.confirmation.withholds_from(peer):
            message = f"this node was restored, and may lack a revocation of {peer.name}"
            raise NotPermitted(message, hint=CONFIRM_HINT)

    def is_known_to(self, peer: Chain, kind: str) -> bool:
        """False if the peer would refuse a push of this kind."""
        return True

    def may_be_unknown(self, kind: str) -> bool:
        """Whether a peer that does not store a push may only lack this kind."""
        return self.kinds[kind].is_optional

    def _may_exchange(self, peer: Chain, namespaces: Collection[str]) -> bool:
        return self._may_be_in((self._facades.own.region, peer.region), namespaces)

    def _may_be_in(self, regions: tuple[str, ...], namespaces: Collection[str]) -> bool:
        access = self._facades.access
        if namespaces and access.policies.is_incomplete():
            return False
        if any(map(access.policies.is_unreadable, namespaces)):
            return False
        return all(access.may_be_in(regions, namespace) for namespace in namespaces)

    # Comparing.

    async def _index(self, kind: str, peer: Chain) -> tuple[Index, set[bytes]]:
        """The kind's current index, and the keys of which the peer must not learn."""
        if kind not in self._indexes:
            self._indexes[kind] = Index(self.kinds[kind])
        index = self._indexes[kind]
        await index.update()
        return index, index.hidden(partial(self._may_exchange, peer))

    async def _checksums(self, peer: Chain, kinds: Iterable[str]) -> dict[str, tuple[bytes, ...]]:
        found = {}
        for kind in kinds:
            try:
                index, hidden = await self._index(kind, peer)
                found[kind] = index.checksums(hidden)
            except (HiveError, OSError) as error:
                self._note_failure(kind, error)
        return found

    async def differences(self, peer: Chain, request: Compare) -> Differences:
        asked = dict(request.checksums)
        own = await self._checksums(peer, [kind for kind in self.kinds if kind in asked])
        return Differences(
            tuple(
                (kind, own[kind])
                for kind, checksum in request.checksums
                if kind in own and _total(own[kind]) != checksum
            )
        )

    # Sending.

    async def fetched(self, session: Session, request: Fetch) -> Rows:
        if request.kind not in self.kinds:
            return Rows(request.kind, (), ())
        index, hidden = await self._index(request.kind, session.peer)
        known = set(request.known)
        keys = sorted(
            key
            for number in request.buckets
            for key, row_hash in index.buckets[number].items()
            if key >= request.start and row_hash not in known and key not in hidden
        )
        page, count = self.page(session, request.kind, keys)
        return Rows(page.kind, page.rows, page.records, keys[count] if count < len(keys) else b"")

    async def rows_to_hand_over(
        self, kind: str, peer: Chain, is_gone: Callable[[str], bool]
    ) -> dict[bytes, bytes]:
        """The hashes of the rows that the peer may hold, and of which a namespace `is_gone`."""
        index, _ = await self._index(kind, peer)
        keys = index.hidden(
            lambda names: not (any(map(is_gone, names)) and self._may_be_in((peer.region,), names))
        )
        return {key: index.buckets[bucket_of(key)][key] for key in sorted(keys)}

    def page(
        self, session: Session, name: str, keys: Iterable[bytes], *, is_handover: bool = False
    ) -> tuple[Rows, int]:
        """A message with the rows of the first keys, and how many keys it covers."""
        kind = self.kinds[name]
        regions = (session.peer.region, *(() if is_handover else (self._facades.own.region,)))
        rows = []
        records = RecordBundle(self._facades.trust, session.known_records)
        size = 0
        count = 0
        for key in keys:
            count += 1
            row = kind.read(key)
            if row is not None and self._may_be_in(regions, row.namespaces):
                rows.append((row.key, row.value, row.namespaces))
                records.add(kind.records(key))
                size += ROW_OVERHEAD_BYTES + len(key) + len(row.value)
                size += sum(map(len, row.namespaces))
            if size + records.size >= PAGE_BYTES:
                break
        return Rows(name, tuple(rows), tuple(records.envelopes)), count

    # Receiving.

    async def pull(self, peer: Chain, ask: Ask) -> bool:
        """Merges the peer's rows that differ from this node's. False if some were not stored."""
        await self._pull_kinds(peer, ask, self.kinds)
        return not self.errors

    async def _pull_kinds(self, peer: Chain, ask: Ask, kinds: Iterable[str]) -> None:
        own = await self._checksums(peer, kinds)
        request = Compare(tuple((kind, _total(checksums)) for kind, checksums in own.items()))
        differing = dict(Differences.from_body_untrusted(await ask(request)).kinds)
        for kind in own:
            if kind not in differing or await self._pull_kind(peer, ask, kind, differing[kind]):
                self.errors.pop(kind, None)

    async def _pull_kind(self, peer: Chain, ask: Ask, kind: str, theirs: Sequence[bytes]) -> bool:
        # Pulls from different peers start at different buckets, so that they share the work.
        numbers = [number for number, checksum in enumerate(theirs) if any(checksum)]
        numbers.sort(key=lambda number: number ^ peer.identity[0])
        is_stored = True
        while True:
            index, hidden = await self._index(kind, peer)
            own = index.checksums(hidden)
            numbers = [number for number in numbers if own[number] != theirs[number]]
            if not numbers:
                return is_stored
            buckets, known = _next_buckets(index, hidden, numbers)
            del numbers[: len(buckets)]
            start = b""
            while True:
                page = Rows.from_body_untrusted(await ask(Fetch(kind, buckets, known, start)))
                is_stored &= await self.merge(peer, page)
                if page.next <= start:
                    break
                start = page.next

    async def merge(self, peer: Chain, page: Rows) -> bool:
        """Stores a peer's rows. False if that failed."""
        rows = [Row(*fields) for fields in page.rows]
        rows = [row for row in rows if self._may_exchange(peer, row.namespaces)]
        return await self._store(peer, page, rows)

    async def accept_handover(self, peer: Chain, page: Rows) -> bool:
        """Stores all the rows or none, whatever the peer's region. False if it stored none."""
        rows = [Row(*fields) for fields in page.rows]
        regions = (self._facades.own.region,)
        is_permitted = all(self._may_be_in(regions, row.namespaces) for row in rows)
        is_current = not self._facades.access.policies.is_syncing()
        return is_permitted and is_current and await self._store(peer, page, rows)

    async def _store(self, peer: Chain, page: Rows, rows: list[Row]) -> bool:
        self.require_peer(peer)
        if (kind := self.kinds.get(page.kind)) is None:
            return False
        async with self.merging[kind.name]:
            try:
                rows = await kind.admitted(peer, rows)
                await admit_all(self._admit, page.records)
                if rows:
                    await kind.merge(rows)
            except (HiveError, OSError) as error:
                self._note_failure(kind.name, error)
                return False
            finally:
                self.invalidate(kind.name, (row.key for row in rows))
        return True

    def _note_failure(self, kind: str, error: Exception) -> None:
        if self.errors.get(kind) != str(error):
            self._log.write("error", "standby_state_failed", kind=kind, reason=str(error))
        self.errors[kind] = str(error)


class RecordBundle:
    """Trust records, each after those that it depends on, without the `known` ones."""

    def __init__(self, trust: TrustState, known: Iterable[RecordId]) -> None:
        self._trust = trust
        self._seen = set(known)
        self.envelopes: list[bytes] = []
        self.size = 0

    def add(self, ids: Iterable[RecordId]) -> None:
        for id in ids:
            if id not in self._seen and (signed := self._trust.recalled(id)):
                self._seen.add(id)
                self.add(self._trust.dependencies_of(signed.record))
                self.envelopes.append(signed.to_bytes())
                self.size += len(self.envelopes[-1])


async def admit_all(admit: Admit, untrusted: Sequence[bytes]) -> None:
    """Submits records in groups, so that calls are served in between."""
    for batch in batched(untrusted, RECORDS_PER_COMMIT):
        await admit(batch)


def _total(checksums: Sequence[bytes]) -> bytes:
    return digest("hive/standby-checksum", b"".join(checksums))[:HASH_BYTES]


def _next_buckets(
    index: Index, hidden: Collection[bytes], numbers: Sequence[int]
) -> tuple[tuple[int, ...], tuple[bytes, ...]]:
    """The first buckets whose hashes fit into one request, and those hashes."""
    buckets = []
    known: list[bytes] = []
    for number in numbers[:BUCKETS_PER_FETCH]:
        buckets.append(number)
        known += (value for key, value in index.buckets[number].items() if key not in hidden)
        if len(known) * HASH_BYTES >= PAGE_BYTES:
            break
    return tuple(buckets), tuple(known[:ITEM_COUNT_MAX])
