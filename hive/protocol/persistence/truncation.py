"""Works out which stored deltas a revocation removes.

Each affected log is truncated at the first position that the revocation excludes, so that nodes
agree whether the deltas or the revocation arrived first (P9). Logs are read from the sealed
position on. The affected logs are those that the seal lists, and also an agent's, those written
through a node, or, for an issuer or organisation, all that may belong to it.

A few logs are truncated in the transaction that stores the revocation. Many are scanned in slices,
and that transaction notes the scan instead. A paged seal is applied page by page, so a log whose
page is missing is never truncated.

An organisation's exit truncates nothing on its own nodes, which keep all that it wrote.
"""

from __future__ import annotations

from collections import deque
from collections.abc import Callable, Iterator, Sequence
from functools import cache
from typing import Final, NamedTuple, TypeAlias, cast

from hive.batches import batched
from hive.memory.deltas.delta import Delta
from hive.memory.deltas.log import Head
from hive.memory.deltas.receipt import parse_receipt_untrusted
from hive.protocol.core import Core
from hive.protocol.ports import PutMeta, Truncate, Write
from hive.trust.envelope import Signed
from hive.trust.records import (
    IssuerRecord,
    NodeRecord,
    PagedRevocation,
    RevocationRecord,
    RootRecord,
    SealEntry,
    SessionRecord,
)
from hive.trust.seals.head_tree import ABOVE_ALL
from hive.trust.seals.paged_seals import SealPage
from hive.trust.verdicts import Sealed
from hive.trust.verification.archive import RecordArchive
from hive.wire.ids import DIGEST_BYTES, Digest, Inception, RecordId
from hive.wire.schema import Record

SLICE_LOG_COUNT: Final = 512
SLICE_DELTA_COUNT: Final = 256
"""A slice ends after so many logs, or after the log in which it has read so many deltas."""
SCANS_META: Final = "seal-scans"
_PAGE: Final = 256
_Heads: TypeAlias = Callable[[], list[Head]]
"""Lists the heads of all logs. It is costly, so it is called only when no index can be used."""


class _Scope(NamedTuple):
    """The logs that a revocation may affect. If they are one agent's, an index lists them."""

    agent: Inception | None
    includes: Callable[[Head], bool]


class Truncation:
    """Truncates the logs that a revocation's seal excludes."""

    def __init__(self, core: Core) -> None:
        self._core = core
        self._scans: dict[RecordId, deque[tuple[bytes, bytes]]] = {}
        """By revocation, the ranges of chains that are still to be scanned."""
        self._read_count = 0

    def after(self, signed: Signed[Record]) -> list[Write]:
        """The truncations that a newly admitted revocation or page requires, or the note of a scan.

        The truncations hide the deltas immediately.
        """
        if isinstance(signed.record, SealPage):
            revocation = RecordId(signed.record.revocation)
            writes = self._begin(revocation, *signed.record.page.chain_range(), self._heads)
        elif type(signed.record) is RevocationRecord:
            revocation, writes = signed.id, self._begin(signed.id, b"", ABOVE_ALL, self._heads)
        else:
            return []
        return [*writes, self.note()] if revocation in self._scans else writes

    def all_cuts(self) -> list[Write]:
        """The truncations that all known revocations require, for a store that may lack some of
        them."""
        revocations, heads = self._core.trust.records_of(RevocationRecord), cache(self._heads)
        cuts = [cut for each in revocations for cut in self._begin(each.id, b"", ABOVE_ALL, heads)]
        return [*cuts, self.note()] if self._scans else cuts

    def _begin(self, revocation: RecordId, low: bytes, high: bytes, heads: _Heads) -> list[Write]:
        """Truncates the logs in a range of chains now if there are few, and else queues a scan."""
        core, signed = self._core, self._core.trust.signed(revocation)
        assert signed is not None
        record = cast("RevocationRecord", signed.record)
        if revocation in core.trust.own_exits() or (scope := self._scope(record)) is None:
            return []
        is_paged = isinstance(record, PagedRevocation) and record.seal_count > SLICE_LOG_COUNT
        candidates = list(core.pending.pending_heads())
        stored: Sequence[Head] = ()
        if scope.agent and not is_paged:
            stored = core.reader.heads_of(scope.agent)
        elif revocation not in self._scans:
            stored = core.reader.heads_from(b"", SLICE_LOG_COUNT + 1)
        if revocation in self._scans or len(stored) > SLICE_LOG_COUNT:
            self._scans.setdefault(revocation, deque()).append((low, high))
        elif scope.agent or is_paged:
            candidates = list({head.chain: head for head in (*stored, *candidates)}.values())
        else:
            candidates = heads()
        found = (head for head in candidates if low <= head.chain < high)
        return [cut for head in found for cut in self._truncate(revocation, record, scope, head)]

    def _truncate(
        self, revocation: RecordId, record: RevocationRecord, scope: _Scope, head: Head
    ) -> list[Write]:
        end = self._core.trust.seal_entry(revocation, head.chain)
        if end is None:
            return []  # its page is missing, and starts another scan when it arrives
        if head.sequence < end.last_sequence or (head.sequence, head.delta) == (
            end.last_sequence,
            end.head,
        ):
            return []
        if not end.last_sequence and (not scope.includes(head) or self._is_spared(record, head)):
            return []
        self._read_count += 1 + head.sequence - end.last_sequence
        if not (first := self._first_bad(head, record, end)):
            return []
        self._core.pending.truncate(head.chain, first - 1)
        return [Truncate(head.chain, first - 1)]

    # Scanning a large store in slices.

    @property
    def is_scanning(self) -> bool:
        """Whether stored deltas may still be beyond a seal that this node has."""
        return bool(self._scans)

    def note(self) -> PutMeta:
        """The write that persists which revocations are being scanned for."""
        return PutMeta(SCANS_META, b"".join(self._scans))

    def resume(self) -> None:
        """After a restart, begins the unfinished scans again."""
        noted = self._core.reader.meta(SCANS_META) or b""
        for part in batched(noted, DIGEST_BYTES):
            signed = self._core.trust.signed(RecordId(part))
            if signed is not None and isinstance(signed.record, RevocationRecord):
                self._scans[signed.id] = deque([(b"", ABOVE_ALL)])

    def next_slice(self) -> list[Write]:
        """Continues one scan, each in turn. Returns its truncations, and the note if it has
        ended."""
        revocation = next(iter(self._scans))
        ranges, signed = self._scans.pop(revocation), self._core.trust.signed(revocation)
        assert signed is not None
        record = cast("RevocationRecord", signed.record)
        (low, high), scope = ranges.popleft(), self._scope(record)
        heads = self._core.reader.heads_from(low, SLICE_LOG_COUNT + 1)
        cuts: list[Write] = []
        self._read_count = 0
        for number, head in enumerate(heads):
            if head.chain >= high or scope is None:
                break
            if number == SLICE_LOG_COUNT or self._read_count >= SLICE_DELTA_COUNT:
                ranges.appendleft((head.chain, high))
                break
            cuts += self._truncate(revocation, record, scope, head)
        if not ranges:
            return [*cuts, self.note()]
        self._scans[revocation] = ranges
        return cuts

    def _is_spared(self, record: RevocationRecord, head: Head) -> bool:
        """Whether this is a private log of this organisation, and the root revoked former keys.

        Such logs stay valid here. The root holders never held them (P15), so they could not list
        them in the seal.
        """
        core, signer = self._core, self._core.trust.signed(RecordId(record.signer_record))
        is_by_root = signer is not None and isinstance(signer.record, RootRecord)
        is_of_own_keys = is_by_root and record.subject == core.own.org
        return is_of_own_keys and not core.access.holders.is_shared(head.namespace)

    # Finding the affected logs.

    def _scope(self, record: RevocationRecord) -> _Scope | None:
        subject = Inception(record.subject)
        session = self._core.trust.recalled(RecordId(subject))
        if session is not None and isinstance(session.record, SessionRecord):
            chain = self._core.trust.chain_of(session.id)
            return self._signed_by(chain.identity) if chain else None
        if subject == record.org or self._is_issuer(subject):
            if self._is_by_online_key(record):
                return None
            return _Scope(None, lambda head: self._may_be_of(head, Inception(record.org)))
        return self._signed_by(subject)

    def _is_by_online_key(self, record: RevocationRecord) -> bool:
        """Whether an issuer or node signed it. These cannot revoke an organisation or an issuer."""
        signer = self._core.trust.signed(RecordId(record.signer_record))
        return signer is not None and isinstance(signer.record, IssuerRecord | NodeRecord)

    def _is_issuer(self, subject: Inception) -> bool:
        issuers = self._core.trust.records_of(IssuerRecord)
        return any(getattr(issuer.record, "inception", b"") == subject for issuer in issuers)

    def _signed_by(self, identity: Inception) -> _Scope:
        """The logs that `identity` authored or, if it is a node, that were written through it."""
        stored = RecordArchive(self._core.reader)
        is_node = self._core.trust.node_chain(identity) or stored.first_of_node(identity)
        return _Scope(
            None if is_node else identity, lambda head: identity in (head.author, head.writer)
        )

    def _heads(self) -> list[Head]:
        heads = {
            head.chain: head
            for namespace in self._core.reader.namespaces()
            for head in self._core.reader.heads(namespace)
        }
        heads |= {head.chain: head for head in self._core.pending.pending_heads()}
        return list(heads.values())

    def _may_be_of(self, head: Head, org: Inception) -> bool:
        """Whether the log's author or writer belongs to `org`, judged by its first delta.

        If that delta is damaged or its records are unknown, the answer is True.
        """
        first = next(self._deltas_of(head.chain, 1, 1), None)
        chains = [self._core.trust.chain_of(RecordId(each)) for each in _records_of(first)]
        return first is None or any(chain is None or chain.org == org for chain in chains)

    # Finding the position of the truncation.

    def _first_bad(self, head: Head, record: RevocationRecord, end: SealEntry) -> int:
        """The first position from `end` on that a revocation excludes, or 0 if there is none.

        Each (author record, node record) pair is resolved only once.
        """
        reached: dict[tuple[bytes, ...], bool] = {}
        org, expected = Inception(record.org), max(end.last_sequence, 1)
        for delta in self._deltas_of(head.chain, expected, _PAGE):
            unread = range(expected, delta.header.sequence)
            if first := self._first_unread(head, record, end, unread, delta.header.previous):
                return first
            expected = delta.header.sequence + 1
            records = _records_of(delta)
            if records not in reached:
                reached[records] = self._is_reached(records, org)
            if reached[records] and not self._is_good(delta, records, head.chain):
                return delta.header.sequence
        return self._first_unread(head, record, end, range(expected, head.sequence + 1), head.delta)

    def _first_unread(
        self, head: Head, record: RevocationRecord, end: SealEntry, unread: range, last_id: bytes
    ) -> int:
        """Like `_first_bad` for damaged entries, using the newest records of author and writer.

        Left in the log, they could never be repaired, because the other holders cut them off.
        """
        if not unread:
            return 0
        trust = self._core.trust
        named = trust.named(head.author.hex(), record.at_ms)[-1:]
        chains = [trust.node_chain(head.writer), *(trust.chain_of(each.id) for each in named)]
        for sequence in unread:
            sealed = end.head if sequence == end.last_sequence else b""
            id = last_id if sequence == unread[-1] else sealed
            id = id if any(id) else b"unknown"
            standings = (
                trust.local_standing(each, head.chain, sequence, id) for each in chains if each
            )
            if any(isinstance(each, Sealed) for each in standings):
                return sequence
        return 0

    def _deltas_of(self, chain: Digest, first: int, count: int) -> Iterator[Delta]:
        while page := self._core.reader.chain_slice(chain, first, count):
            yield from (held.delta for held in page)
            first = page[-1].delta.header.sequence + 1
        yield from self._core.pending.pending_deltas(chain)

    def _is_reached(self, records: tuple[bytes, ...], org: Inception) -> bool:
        chains = [self._core.trust.chain_of(RecordId(record)) for record in records]
        return any(
            chain is not None and chain.org == org and self._core.trust.is_locally_revoked(chain)
            for chain in chains
        )

    def _is_good(self, delta: Delta, records: tuple[bytes, ...], log: Digest) -> bool:
        for record in records:
            chain = self._core.trust.chain_of(RecordId(record))
            if chain is None:
                continue
            standing = self._core.trust.local_standing(chain, log, delta.header.sequence, delta.id)
            if isinstance(standing, Sealed):
                return False
        return True


def _records_of(delta: Delta | None) -> tuple[bytes, ...]:
    """The ids of the author's record and of the receipt's node record (empty if no receipt)."""
    if delta is None:
        return ()
    proof = parse_receipt_untrusted(delta.receipt) if delta.receipt else None
    return (delta.header.leaf, proof.receipt.node_record if proof else b"")
