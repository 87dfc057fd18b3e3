"""Works out which stored deltas a revocation removes.

Each affected log is cut at the first position that the revocation excludes, so that nodes agree
whether the deltas or the revocation arrived first (P9). Logs are read from the sealed position on.
The affected logs are an agent's, those written through a node, or, for an issuer or organisation,
all that may belong to it.
"""

from __future__ import annotations

from collections.abc import Callable, Iterator
from functools import cache
from typing import Final, TypeAlias

from hive.memory.delta import Delta
from hive.memory.log import Head
from hive.memory.receipt import parse_receipt_untrusted
from hive.protocol.core import Core
from hive.protocol.ports import Truncate, Write
from hive.trust.archive import RecordArchive
from hive.trust.envelope import Signed
from hive.trust.records import IssuerRecord, NodeRecord, RevocationRecord, RootRecord, SessionRecord
from hive.trust.verdicts import Sealed
from hive.wire.ids import Digest, Inception, RecordId
from hive.wire.schema import Record

_PAGE: Final = 256
_Heads: TypeAlias = Callable[[], list[Head]]
"""Lists the heads of all logs. It is costly, so it is called only when no index can be used."""


class Truncation:
    """Cuts the logs that a revocation's seal excludes."""

    def __init__(self, core: Core) -> None:
        self._core = core

    def after(self, signed: Signed[Record]) -> list[Write]:
        """The cuts that a newly admitted revocation requires. They hide the deltas immediately."""
        return self._after(signed, self._heads)

    def all_cuts(self) -> list[Write]:
        """The cuts that all known revocations require, for a store that may lack some of them."""
        revocations, heads = self._core.trust.records_of(RevocationRecord), cache(self._heads)
        return [cut for signed in revocations for cut in self._after(signed, heads)]

    def _after(self, signed: Signed[Record], heads: _Heads) -> list[Write]:
        record = signed.record
        if not isinstance(record, RevocationRecord):
            return []
        ends = {entry.chain: entry.last_sequence for entry in record.seal}
        cuts: list[Write] = []
        for head in self._logs_of(record, heads):
            if head.chain not in ends and self._is_spared(record, head):
                continue
            first = self._first_bad(head, record, ends.get(head.chain, 0))
            if first:
                cuts.append(Truncate(head.chain, first - 1))
                self._core.pending.truncate(head.chain, first - 1)
        return cuts

    def _is_spared(self, record: RevocationRecord, head: Head) -> bool:
        """Whether this is a private log of this organisation, and the root has expelled it.

        Such logs stay valid here. The root holders never held them (P15), so they could not list
        them in the seal.
        """
        core, signer = self._core, self._core.trust.signed(RecordId(record.signer_record))
        is_by_root = signer is not None and isinstance(signer.record, RootRecord)
        is_expelled = is_by_root and record.subject == core.own.org
        return is_expelled and not core.access.holders.is_shared(head.namespace)

    # Finding the affected logs.

    def _logs_of(self, record: RevocationRecord, heads: _Heads) -> list[Head]:
        subject = Inception(record.subject)
        session = self._core.trust.recalled(RecordId(subject))
        if session is not None and isinstance(session.record, SessionRecord):
            chain = self._core.trust.chain_of(session.id)
            return self._signed_by(chain.identity, heads) if chain else []
        if subject == record.org or self._is_issuer(subject):
            if self._is_by_online_key(record):
                return []
            return [head for head in heads() if self._may_be_of(head, Inception(record.org))]
        return self._signed_by(subject, heads)

    def _is_by_online_key(self, record: RevocationRecord) -> bool:
        """Whether an issuer or node signed it. These cannot revoke an organisation or an issuer."""
        signer = self._core.trust.signed(RecordId(record.signer_record))
        return signer is not None and isinstance(signer.record, IssuerRecord | NodeRecord)

    def _is_issuer(self, subject: Inception) -> bool:
        issuers = self._core.trust.records_of(IssuerRecord)
        return any(getattr(issuer.record, "inception", b"") == subject for issuer in issuers)

    def _signed_by(self, identity: Inception, heads: _Heads) -> list[Head]:
        """The logs that `identity` authored or, if it is a node, that were written through it."""
        undecided = self._core.pending.pending_heads()
        own = {head.chain: head for head in self._core.reader.heads_of(identity)}
        own |= {head.chain: head for head in undecided if identity in (head.author, head.writer)}
        stored = RecordArchive(self._core.reader)
        if self._core.trust.node_chain(identity) or stored.first_of_node(identity):
            own |= {head.chain: head for head in heads() if head.writer == identity}
        return list(own.values())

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

    # Finding the position of the cut.

    def _first_bad(self, head: Head, record: RevocationRecord, end: int) -> int:
        """The first position from `end` on that a revocation excludes, or 0 if there is none.

        Each (author record, node record) pair is resolved only once.
        """
        reached: dict[tuple[bytes, ...], bool] = {}
        org, expected = Inception(record.org), max(end, 1)
        for delta in self._deltas_of(head.chain, expected, _PAGE):
            unread = range(expected, delta.header.sequence)
            if first := self._first_unread(head, record, unread, delta.header.previous):
                return first
            expected = delta.header.sequence + 1
            records = _records_of(delta)
            if records not in reached:
                reached[records] = self._is_reached(records, org)
            if reached[records] and not self._is_good(delta, records, head.chain):
                return delta.header.sequence
        return self._first_unread(head, record, range(expected, head.sequence + 1), head.delta)

    def _first_unread(
        self, head: Head, record: RevocationRecord, unread: range, last_id: bytes
    ) -> int:
        """Like `_first_bad` for damaged entries, using the newest records of author and writer.

        Left in the log, they could never be repaired, because the other holders cut them off.
        """
        if not unread:
            return 0
        trust = self._core.trust
        named = trust.named(head.author.hex(), record.at_ms)[-1:]
        chains = [trust.node_chain(head.writer), *(trust.chain_of(each.id) for each in named)]
        sealed = {(each.chain, each.last_sequence): each.head for each in record.seal}
        for sequence in unread:
            id = last_id if sequence == unread[-1] else sealed.get((head.chain, sequence), b"")
            id = id if any(id) else b"unknown"
            standings = (trust.standing(each, head.chain, sequence, id) for each in chains if each)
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
            chain is not None and chain.org == org and self._core.trust.is_revoked(chain)
            for chain in chains
        )

    def _is_good(self, delta: Delta, records: tuple[bytes, ...], log: Digest) -> bool:
        for record in records:
            chain = self._core.trust.chain_of(RecordId(record))
            if chain is None:
                continue
            standing = self._core.trust.standing(chain, log, delta.header.sequence, delta.id)
            if isinstance(standing, Sealed):
                return False
        return True


def _records_of(delta: Delta | None) -> tuple[bytes, ...]:
    """The ids of the author's record and of the receipt's node record (empty if no receipt)."""
    if delta is None:
        return ()
    proof = parse_receipt_untrusted(delta.receipt) if delta.receipt else None
    return (delta.header.leaf, proof.receipt.node_record if proof else b"")
