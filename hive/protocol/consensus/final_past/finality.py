"""Decides which deltas an as-of answer includes, and whether this node holds them all (P10).

A time T is *closed* once the frontier has passed it. The answer as of T then consists of the deltas
that are stamped at or before T and were anchored before T was closed. A delta that was anchored
later is kept like any other, but is hidden from that answer. So neither backdating nor a healed
partition changes the answer, and no write is ever refused for being late. Revocations and forks can
still remove deltas.

Limits:

- A modified node can sign two admission receipts for one delta, one of which voids it. A node that
  got the voiding receipt first counts the delta only from the time when the valid one arrived. That
  node's final answers never grow, but they can differ from another node's by that delta.
- The index keeps the last 1,024 late anchors of a log, and the last 8 anchors of one that the node
  does not store. Older times are not final under that log's namespace.
- When a node departs, another owner of its namespaces must anchor its writes again. If none is
  running, those writes are missing from the as-of answers for the times until one returns.

Late writes are accepted because refusing them would lose acknowledged writes, and waiting for every
writer would let one sleeping laptop stop the frontier.
"""

from __future__ import annotations

from collections.abc import Callable, Iterator
from typing import Final

from hive.memory.deltas.log import Head
from hive.memory.deltas.receipt import parse_receipt_untrusted
from hive.protocol.certified_log.anchors.index import (
    Anchor,
    AnchoredHead,
    AnchorIndex,
    AuthorLog,
    Listing,
    LogCatalogue,
    Row,
    blinded,
    path_of,
    tag_of,
)
from hive.protocol.certified_log.anchors.table import OPEN
from hive.protocol.certified_log.members import Members
from hive.protocol.consensus.final_past.roots.application import AnchorRoots
from hive.protocol.consensus.final_past.stored_names import StoredNames
from hive.protocol.core import Core
from hive.protocol.state.past import Past
from hive.protocol.state.revivals import revived_at_ms
from hive.trust.capability import covers_namespace
from hive.trust.records import RevocationRecord, chain_digest
from hive.trust.revocation import COMPROMISED
from hive.trust.verdicts import Sealed, Undecided
from hive.trust.verification.chain import Chain
from hive.wire.clock import hlc_wall_ms
from hive.wire.ids import DeltaId, Digest, RecordId

WANTED_COUNT_MAX: Final = 256
MISSING_BODY_COUNT_MAX: Final = 1_024
PAGE_COUNT: Final = 256
PATIENT_ATTEMPTS: Final = 5
"""Requests for a missing branch before a node anchors the logs that it may contain."""


class Finality:
    """Compares the anchors with this node's store."""

    def __init__(
        self, core: Core, index: AnchorIndex, members: Members, roots: AnchorRoots
    ) -> None:
        self._core, self._index, self._members, self._roots = core, index, members, roots
        self._names = StoredNames(core)
        self.wanted: dict[RecordId, None] = {}
        """Trust records whose absence kept an answer from being final."""

    def past(self, prefix: str, at_ms: int, may_read: Callable[[str], bool]) -> Past:
        """The `Past` at `at_ms` for the readable namespaces under a prefix that this
        node may hold.
        """
        if not 0 < at_ms <= self.frontier_ms:
            return Past()
        if unknown := self._unknown(prefix, at_ms):
            return unknown
        core, index = self._core, self._index_at(at_ms)
        held = {path_of(core.federation, name): name for name in core.reader.namespaces(prefix)}
        names = {n: None for n in held.values() if covers_namespace(prefix, n) and may_read(n)}
        is_final = self._holds_revocations() and self._holds_bodies(names, at_ms)
        is_final &= all(map(index.covers, (*names, *core.access.holders.prefixes(core.own.org))))
        is_final &= all(map(core.policies.are_watermarks_applied, names))
        names = dict.fromkeys(filter(index.covers, names))
        hidden: list[DeltaId] = []
        heads = {blinded(head.chain): head for name in names for head in core.reader.heads(name)}
        for head in heads.values():
            sequence, is_held = self._anchored(head, at_ms)
            is_final &= is_held
            if is_held:
                hidden += self._late(head, sequence + 1, at_ms)
            if revived_at_ms(core.reader, head.chain):  # rare, so the whole log may be scanned
                stamped = self._late(head, 1, at_ms)
                hidden += [id for id in stamped if revived_at_ms(core.reader, id) >= at_ms]
        tag = tag_of(core.federation, prefix) if prefix else b""
        for group in index.all_groups(tag) if is_final else ():
            name = held.get(group.log.path)
            if self._is_expected(group.log, prefix) if name is None else name in names:
                absent = (x for x in index.listings(group) if x.log.chain not in heads)
                if not all(self._resolve(each, name, at_ms)[1] for each in absent):
                    return Past(False, frozenset(hidden))
        return Past(is_final, frozenset(hidden))

    @property
    def frontier_ms(self) -> int:
        """The latest time for which `past` and `anchored` can answer."""
        table = self._roots.table
        return table.frontier_ms if table.is_started else self._index.cursor.frontier_ms

    def _roots_at(self, at_ms: int) -> AnchorRoots | None:
        """The anchor roots, if they decide this time."""
        roots = self._roots
        return roots if roots.table.is_started and at_ms > roots.table.start_ms else None

    def _index_at(self, at_ms: int) -> LogCatalogue:
        roots = self._roots_at(at_ms)
        return roots.index if roots else self._index

    def _unknown(self, prefix: str, at_ms: int) -> Past | None:
        """The `Past` to give if this node lacks anchors under a prefix for a closed time."""
        if roots := self._roots_at(at_ms):
            if roots.index.has_gap(prefix, at_ms):
                return Past(needs_archive=True)
            return Past() if roots.index.missing(prefix, at_ms) else None
        if self._index.cursor.frontier_ms < at_ms <= self.frontier_ms:
            return Past(needs_archive=self._index.is_stalled)
        return None

    def _is_expected(self, log: AuthorLog, prefix: str) -> bool:
        """Whether this node should hold an anchored log under `prefix`, although it has stored
        nothing of that log's namespace yet."""
        core = self._core
        if prefix and tag_of(core.federation, prefix) not in log.path:
            return False
        if not covers_namespace(log.scope, prefix) and not covers_namespace(prefix, log.scope):
            return False
        known = (log.scope, prefix, *core.access.rules.holder_prefixes(), *core.policies.retired)
        ancestors = [each for each in known if tag_of(core.federation, each) in log.path]
        return core.access.may_hold(
            core.own.peer, max(ancestors, key=len, default=""), log.residency
        )

    def anchored(self, head: Head, at_ms: int) -> tuple[int, bool]:
        """Returns the last sequence of a log that was anchored before `at_ms` was closed, and
        whether this node holds all that those anchors cover. If not, the sequence may be too
        low."""
        return (0, False) if self._unknown(head.namespace, at_ms) else self._anchored(head, at_ms)

    def covered(self, head: Head) -> tuple[int, bool]:
        """Like `anchored`, but for the anchors on which this node may rely in future.

        A node can drop its roots. So a writer relies only on its own, and nobody on those of a
        node that has departed.
        """
        roots, own = self._roots, self._core.own.inception
        path = path_of(self._core.federation, head.namespace)
        anchors = [
            (listing.log, span.head)
            for listing, span in roots.index.spans_of(path, blinded(head.chain))
            if span.until_ms == OPEN and covers_namespace(listing.log.scope, head.namespace)
            if span.node == own or (head.writer != own and span.node not in roots.departed)
        ]
        # Anchoring the same head again would add nothing, so its records need not be verified.
        latest = [each for _, each in anchors if each.sequence == head.sequence]
        if latest and (current := self.describe(head, "")) and current.head in latest:
            return head.sequence, True
        reached = [self._reached(log, each, head.namespace) for log, each in anchors]
        missing = roots.index.missing(head.namespace, OPEN)
        is_fetching = any(roots.branches.attempts(each) < PATIENT_ATTEMPTS for each in missing)
        return max(filter(None, reached), default=0), None not in reached and not is_fetching

    def describe(self, head: Head, scope: str) -> Anchor | None:
        """The anchor for a stored head, or None if its delta is missing."""
        held = self._core.reader.delta(head.delta)
        if held is None:
            return None
        header, receipt = held.delta.header, parse_receipt_untrusted(held.delta.receipt).receipt
        path = path_of(self._core.federation, head.namespace)
        signers = header.leaf, receipt.node_record
        return Anchor(
            AuthorLog(blinded(head.chain), scope, path, header.residency),
            AnchoredHead(head.sequence, blinded(head.delta), *signers),
        )

    def stored_chain(self, log: AuthorLog, head: AnchoredHead) -> Digest | None:
        """The id of an anchored log, if this node stores it."""
        namespace = self._names.find(log.path)
        signers = self._signers(log, head, namespace) if namespace is not None else None
        if namespace is None or signers is None:
            return None
        chain = chain_digest(signers[0].identity, signers[1].identity, namespace)
        return chain if self._core.reader.head(chain) else None

    def _anchored(self, head: Head, at_ms: int) -> tuple[int, bool]:
        index = self._index_at(at_ms)
        groups = index.groups_at(path_of(self._core.federation, head.namespace))
        listings = (index.find(group, blinded(head.chain)) for group in groups.values())
        results = [self._resolve(each, head.namespace, at_ms) for each in listings if each]
        return max((each[0] for each in results), default=0), all(each[1] for each in results)

    def _resolve(self, listing: Listing, namespace: str | None, at_ms: int) -> tuple[int, bool]:
        if namespace is not None and not covers_namespace(listing.log.scope, namespace):
            return 0, True
        log = listing.log
        rows = self._index_at(at_ms).rows(
            listing, at_ms, lambda x: self._is_void(x, namespace, log)
        )
        reached = [self._reached(log, row.head, namespace) for row in rows or ()]
        return max(filter(None, reached), default=0), rows is not None and None not in reached

    def _reached(self, log: AuthorLog, head: AnchoredHead, namespace: str | None) -> int | None:
        """The last sequence of an anchor that no fork or revocation has cut off. None if this node
        lacks the deltas or trust records to confirm it."""
        reader, signers = self._core.reader, self._signers(log, head, namespace)
        if signers is None:
            return None
        if namespace is None:
            return 0 if any(self._is_wholly_revoked(log, each) for each in signers) else None
        chain = chain_digest(signers[0].identity, signers[1].identity, namespace)
        fork = self._core.quarantine.begins(chain, signers[0].generation)
        ends = [self._sealed_at(each, chain, head.sequence) for each in signers]
        if None in ends:
            return None
        last = min(fork - 1, *(end or 0 for end in ends))
        held = reader.at(chain, last) if last else None
        if last < head.sequence:
            return last if held or not last else None
        if held and blinded(held) == head.commitment:
            return last
        withdrawn = self._core.quarantine.withdrawn.first_sequence(chain)
        return withdrawn - 1 if held and withdrawn and withdrawn <= last else None

    def _signers(
        self, log: AuthorLog, head: AnchoredHead, namespace: str | None
    ) -> tuple[Chain, Chain] | None:
        """The author and writer that an anchor names, if they are known and own that log."""
        author, writer = self._chain(head.leaf), self._chain(head.writer_record)
        if author is None or writer is None:
            return None
        chain = chain_digest(author.identity, writer.identity, namespace or "")
        return (author, writer) if namespace is None or blinded(chain) == log.chain else None

    def _is_void(self, row: Row, namespace: str | None, log: AuthorLog) -> bool:
        """Whether to ignore an anchor, because a compromised node reported it for another node's
        log. Anchors of the compromised node's own logs are limited by the revocation's seal."""
        trust = self._core.trust
        reporter = self._chain(row.reporter_record) if trust.revocation_index else None
        ended = trust.ended_by(reporter) if reporter else None
        if reporter is None or ended is None or ended.reason != COMPROMISED:
            return False
        signers = self._signers(log, row.head, namespace)
        return signers is None or signers[1].identity != reporter.identity

    def _is_wholly_revoked(self, log: AuthorLog, signer: Chain) -> bool:
        ended = self._core.trust.ended_by(signer)
        signed = self._core.trust.signed(ended.revocation) if ended else None
        if signed is None or not isinstance(signed.record, RevocationRecord):
            return False
        if signed.id in self._core.trust.seal_pages.roots:
            return False  # pages cannot be searched by the blinded name that an anchor has
        return all(blinded(each.chain) != log.chain for each in signed.record.seal)

    def _sealed_at(self, signer: Chain, chain: Digest, sequence: int) -> int | None:
        """The last sequence up to this one that the signer's revocations leave valid. None if a
        page of a seal is missing."""
        trust, position, tried = self._core.trust, (sequence, b""), []
        while position not in tried:
            tried.append(position)
            standing = trust.standing(signer, chain, *position)
            if isinstance(standing, Undecided):
                return None
            if isinstance(standing, Sealed) and (
                end := trust.seal_entry(standing.revocation, chain)
            ):
                position = end.last_sequence, end.head
        return position[0]

    def _chain(self, record: bytes) -> Chain | None:
        trust, id = self._core.trust, RecordId(record)
        if trust.signed(id) is None:
            trust.load(id, 0)  # an idle agent's record is only on disk
        chain = trust.chain_of(id)
        if chain is None and len(self.wanted) < WANTED_COUNT_MAX:
            self.wanted[RecordId(record)] = None
        return chain

    def _holds_revocations(self) -> bool:
        return all(self._core.trust.signed(each) for each in self._members.revocations)

    def _holds_bodies(self, names: dict[str, None], at_ms: int) -> bool:
        reader = self._core.reader
        missing = reader.missing_bodies(MISSING_BODY_COUNT_MAX)
        headers = [held.delta.header for held in map(reader.delta, missing) if held]
        is_awaited = any(
            each.namespace in names and hlc_wall_ms(each.hlc) <= at_ms for each in headers
        )
        return not is_awaited and len(missing) < MISSING_BODY_COUNT_MAX

    def _late(self, head: Head, first: int, at_ms: int) -> Iterator[DeltaId]:
        """The deltas from sequence `first` on that are stamped at or before `at_ms`. Stamps
        increase along a log, so the scan stops at the first later one."""
        count = 1
        while first <= head.sequence:
            for held in self._core.reader.chain_slice(head.chain, first, count):
                if hlc_wall_ms(held.delta.header.hlc) > at_ms:
                    return
                yield held.delta.id
            first, count = first + count, PAGE_COUNT
