"""Collects the log heads of an identity (the *subject*) from other nodes before it is revoked.

The revocation's seal lists the valid length of each log and cuts off the rest, and the signing node
may have seen only part of the subject's logs. It tells every known node how much of each log it
has. A holder that has more sends the headers that follow, a page at a time, and the last of each
page with its signatures.

A head counts only if it is signed by its author and writer, and linked by hashes to what the asker
had. So a holder cannot invent one, nor reserve future positions even with the subject's keys. The
longest verified log wins, so a holder that reports less takes nothing away.

Headers are sent only if `may_hold` allows it (P7, P15). For a log that the asker may not hold, a
node of the same organisation reports only the length, which the seal makes public anyway. A length
cannot be verified, so two nodes must report it unless the subject's key is known to be safe. When a
root holder drafts an expulsion, nodes of other organisations report such lengths too. Otherwise
what the subject shared only with them would be cut off.
"""

from __future__ import annotations

from collections.abc import Iterable, Iterator
from dataclasses import dataclass, field, replace
from typing import Annotated, Final, NamedTuple

from hive.errors import MalformedFrame
from hive.memory.delta import (
    DELTA_BYTES_MAX,
    HEADER_BYTES_MAX,
    Delta,
    Header,
    parse_delta_untrusted,
)
from hive.memory.evidence import header_fault
from hive.memory.log import Head, head_after
from hive.memory.receipt import parse_receipt_untrusted
from hive.protocol.commands import Answer, BackgroundCommand, Command
from hive.protocol.component import Component, Cost
from hive.protocol.consensus.members import Member, Members
from hive.protocol.core import Core, Effects
from hive.protocol.events import Reply, RequestId, SendFrame
from hive.protocol.machine import earliest
from hive.protocol.messages import WantRecords
from hive.protocol.persistence.erasure import Pins
from hive.trust.copies import sources_of
from hive.trust.records import SEAL_ENTRY_COUNT_MAX, IssuerRecord, NodeRecord, OrgRecord
from hive.wire.clock import MILLISECOND_US, SECOND_US, MonotonicUs, Now
from hive.wire.codec import Array, Fields, Flag, Integer, Octets
from hive.wire.framing import FRAME_BYTES_MAX
from hive.wire.ids import (
    DIGEST_BYTES,
    ZERO_DIGEST,
    DeltaId,
    Digest,
    Inception,
    PeerId,
    RecordId,
    peer_id,
)
from hive.wire.schema import Record, record
from hive.wire.version import RECOVERY

HOLDER_COUNT_MAX: Final = 256
"""Nodes asked for one seal; the asker's own organisation comes first."""
COLLECTION_COUNT_MAX: Final = 16
PAGE_HEADER_COUNT: Final = 1_024
PAGE_LOG_COUNT: Final = 128
PAGE_BYTES_MAX: Final = 1 << 20
RETRY_US: Final = SECOND_US // 2
SCAN_CHECKS: Final = 200
"""What a request costs its sender, in signature checks: the holder reads the heads of all logs."""
_LOG_COUNT_MAX: Final = 2 * SEAL_ENTRY_COUNT_MAX
_LENGTH_MAX: Final = 2**63 - 1

_Lengths = Annotated[
    tuple[tuple[Digest, int], ...],
    Array(Fields((Octets(DIGEST_BYTES, DIGEST_BYTES), Integer(0, _LENGTH_MAX))), _LOG_COUNT_MAX),
]


@record("want-seal-heads", 1, bytes_max=FRAME_BYTES_MAX)
@dataclass(frozen=True, slots=True)
class WantSealHeads(Record):
    """Asks for the subject's logs beyond these lengths."""

    nonce: Annotated[int, Integer()]
    subject: Annotated[bytes, Octets(DIGEST_BYTES, DIGEST_BYTES)]
    is_agent: Annotated[bool, Flag()]
    known: _Lengths


@record("seal-heads", 1, bytes_max=FRAME_BYTES_MAX)
@dataclass(frozen=True, slots=True)
class SealHeads(Record):
    """One page. Each tail is consecutive headers, then the next delta without its body."""

    nonce: Annotated[int, Integer()]
    tails: Annotated[
        tuple[tuple[tuple[bytes, ...], bytes], ...],
        Array(
            Fields(
                (Array(Octets(1, HEADER_BYTES_MAX), PAGE_HEADER_COUNT), Octets(1, DELTA_BYTES_MAX))
            ),
            PAGE_LOG_COUNT,
        ),
    ]
    withheld: _Lengths
    has_more: Annotated[bool, Flag()]


@dataclass(frozen=True, slots=True)
class CollectHeads(BackgroundCommand):
    """Collects the heads of an agent, node, issuer or organisation; answered by `CollectedHeads`.

    With a timeout of 0, it only lists the nodes that would be asked.
    """

    subject: Inception
    is_agent: bool
    timeout_us: int
    is_key_safe: bool = False
    """The subject is retired or rotated, not compromised."""
    kept: tuple[bytes, ...] = ()
    """Clones of the subject node that are not being revoked, and so are asked too."""


class Unanswered(NamedTuple):
    """A holder whose heads may be missing, and why."""

    member: Member
    state: str


@dataclass(frozen=True, slots=True)
class CollectedHeads(Answer):
    """The log heads that are ahead of this node's. The id is zero where a seal must omit it."""

    heads: tuple[Head, ...] = ()
    lengths: tuple[tuple[Digest, int], ...] = ()
    """The lengths of logs that this node may not hold, as reported by enough holders."""
    unconfirmed_count: int = 0
    """The number of logs for which a holder claimed a greater length than could be confirmed."""
    answered: tuple[Member, ...] = ()
    unanswered: tuple[Unanswered, ...] = ()
    unknown_orgs: tuple[str, ...] = ()
    """The organisations of which this node knows no node."""


def subject_heads(core: Core, subject: Inception, *, is_agent: bool) -> list[Head]:
    """The heads of the stored logs that a revocation of the subject affects."""
    reader = core.reader
    if is_agent:
        return list(reader.heads_of(subject))
    heads = (head for name in reader.namespaces() for head in reader.heads(name))
    if is_authority(core, subject):
        return [head for head in heads if rests_on(core, head, subject)]
    return [head for head in heads if head.writer == subject]


def is_authority(core: Core, subject: Inception) -> bool:
    """Whether the subject is an organisation or an issuer."""
    issuers = core.trust.records_of(IssuerRecord)
    is_issuer = any(getattr(each.record, "inception", b"") == subject for each in issuers)
    return is_issuer or core.trust.knows_org(subject)


def rests_on(core: Core, head: Head, authority: Inception) -> bool:
    """Whether a log's author or writer belongs, or may belong, to an issuer or organisation."""
    held = core.reader.delta(head.delta)
    leaf = core.trust.chain_of(RecordId(held.delta.header.leaf)) if held else None
    chains = (leaf, core.trust.node_chain(head.writer))
    if held is not None and chains[1] is None:
        chains = (leaf, core.trust.chain_of(_records_of(held.delta)[1]))
    return any(chain is None or authority in (chain.issuer, chain.org) for chain in chains)


def known_nodes(core: Core, members: Members) -> list[Member]:
    """Every node on the governance roster or in the trust state, by its newest record."""
    found: dict[Inception, Member] = dict(members.nodes)
    for signed in core.trust.records_of(NodeRecord):
        chain = core.trust.chain_of(signed.id)
        if chain and (member := Member.of(chain)).replaces(found.get(chain.identity)):
            found[member.node] = member
    return list(found.values())


def _records_of(delta: Delta) -> tuple[RecordId, RecordId]:
    receipt = parse_receipt_untrusted(delta.receipt).receipt
    return RecordId(delta.header.leaf), RecordId(receipt.node_record)


@dataclass(slots=True)
class _Holder:
    """The exchange with one node. `state` is empty until the exchange ends."""

    member: Member
    state: str = ""
    nonce: int = 0
    retry_at_us: int = 0
    has_replied: bool = False
    has_invalid: bool = False
    told: dict[Digest, Head] = field(default_factory=dict)
    """The heads in the last request, which the holder's next page must continue."""
    branches: dict[Digest, Head | None] = field(default_factory=dict)
    """The holder's own head for each log in which it differs from another holder."""
    rejected: dict[Digest, None] = field(default_factory=dict)
    withheld: dict[Digest, int] = field(default_factory=dict)


@dataclass(slots=True)
class _Collection:
    command: CollectHeads
    ends_at_us: int
    own: dict[Digest, Head]
    holders: dict[PeerId, _Holder]
    longest: dict[Digest, Head] = field(default_factory=dict)
    hidden: dict[Digest, None] = field(default_factory=dict)
    """Logs whose ids a seal must not show."""

    def waiting(self) -> Iterator[tuple[PeerId, _Holder]]:
        return ((peer, holder) for peer, holder in self.holders.items() if not holder.state)


class HeadCollection(Component):
    """Collects log heads for `CollectHeads`, and answers such requests from other nodes."""

    frames = (WantSealHeads, SealHeads)
    commands = (CollectHeads,)
    version = RECOVERY

    def __init__(self, core: Core, members: Members, pins: Pins) -> None:
        super().__init__(core)
        self._members, self._pins = members, pins
        self._collections: dict[RequestId, _Collection] = {}

    def cost(self, message: Record) -> Cost:
        return (2 * len(message.tails), 0) if isinstance(message, SealHeads) else (SCAN_CHECKS, 1)

    def received(self, message: Record, sender: PeerId, now: Now) -> Effects:
        if isinstance(message, WantSealHeads):
            return self.send(sender, self._page(message, sender))
        assert isinstance(message, SealHeads)
        for collection in self._collections.values():
            holder = collection.holders.get(sender)
            if holder and not holder.state and holder.nonce == message.nonce:
                return [*self._take(collection, sender, message, now), *self.ticked(now)]
        return []

    # Answering.

    def _page(self, request: WantSealHeads, asker: PeerId) -> SealHeads:
        core, known = self.core, dict(request.known)
        tails: list[tuple[tuple[bytes, ...], bytes]] = []
        withheld: list[tuple[Digest, int]] = []
        room, bytes_room, has_more = PAGE_HEADER_COUNT, PAGE_BYTES_MAX, False
        for head in subject_heads(core, Inception(request.subject), is_agent=request.is_agent):
            if head.sequence <= (length := known.get(head.chain, 0)):
                continue
            if not core.access.may_hold(asker, head.namespace):
                if core.contacts.org_of(asker) == core.own.org or self._is_expelling(
                    asker, request
                ):
                    withheld.append((head.chain, head.sequence))
                continue
            if room <= 0 or bytes_room <= 0 or len(tails) == PAGE_LOG_COUNT:
                has_more = True
                continue
            deltas = list(self._tail(head, length + 1, room, bytes_room, asker))
            if deltas:
                headers = tuple(each.header_bytes for each in deltas[:-1])
                tails.append((headers, replace(deltas[-1], body=b"").to_bytes()))
                room -= len(deltas)
                bytes_room -= sum(len(each.header_bytes) for each in deltas)
            has_more |= length + len(deltas) < head.sequence
        return SealHeads(request.nonce, tuple(tails), tuple(withheld[:_LOG_COUNT_MAX]), has_more)

    def _is_expelling(self, asker: PeerId, request: WantSealHeads) -> bool:
        """Whether a root holder asks about a whole organisation other than this node's."""
        core, contact = self.core, self.core.contacts.get(asker)
        holders = [each.holder for each in core.trust.root.record.keys] if core.trust.root else []
        return self._is_other_org(request.subject) and bool(
            contact and contact.chain.org_name in holders
        )

    def _is_other_org(self, subject: bytes) -> bool:
        return subject != self.core.own.org and self.core.trust.knows_org(subject)

    def _tail(
        self, head: Head, first: int, count_max: int, bytes_max: int, asker: PeerId
    ) -> Iterator[Delta]:
        """Consecutive deltas, up to a damaged entry or one that the asker may not hold."""
        page = self.core.reader.chain_slice(head.chain, first, count_max)
        for sequence, held in enumerate(page, first):
            header = held.delta.header
            if header.sequence != sequence or bytes_max <= 0:
                return
            if header.residency and not self.core.access.may_hold(
                asker, head.namespace, header.residency
            ):
                return
            bytes_max -= len(held.delta.header_bytes)
            yield held.delta

    # Asking.

    def asked(self, request: RequestId, command: Command, now: Now) -> Effects:
        assert isinstance(command, CollectHeads)
        can_ask = command.timeout_us > 0 and len(self._collections) < COLLECTION_COUNT_MAX
        holders: dict[PeerId, _Holder] = {}
        for member in self._holders(command):
            state = "" if can_ask and len(holders) < HOLDER_COUNT_MAX else "not_asked"
            is_expired = member.not_after_ms < now.wall_us // MILLISECOND_US
            holders[peer_id(member.node, member.org)] = _Holder(
                member, "expired" if is_expired else state
            )
        heads = subject_heads(self.core, command.subject, is_agent=command.is_agent)
        own = {head.chain: head for head in heads[: SEAL_ENTRY_COUNT_MAX + 1]}
        ends_at_us = now.monotonic_us + command.timeout_us
        self._collections[request] = _Collection(command, ends_at_us, own, holders, dict(own))
        return self.ticked(now)

    def _holders(self, command: CollectHeads) -> list[Member]:
        """The nodes to ask: any node may hold one of the logs, but the subject is not trusted."""
        core = self.core
        found = [
            each
            for each in known_nodes(core, self._members)
            if each.node != core.own.inception and not self._is_subject(each, command)
            if not core.is_known_revoked(RecordId(each.record))
        ]
        return sorted(
            found,
            key=lambda each: (each.org != core.own.org, -each.not_after_ms, each.node),
        )

    def _is_subject(self, member: Member, command: CollectHeads) -> bool:
        """True for the revoked node, its copies, and the nodes of an expelled organisation."""
        if member.node == command.subject or member.org == command.subject != self.core.own.org:
            return True
        signed = self.core.trust.recalled(RecordId(member.record))
        if signed is None or not isinstance(signed.record, NodeRecord):
            return False
        is_copy = any(each.inception == command.subject for each in sources_of(signed.record))
        return is_copy and member.node not in command.kept

    @property
    def deadline(self) -> MonotonicUs | None:
        times = [each.ends_at_us for each in self._collections.values()]
        times += [h.retry_at_us for each in self._collections.values() for _, h in each.waiting()]
        return earliest(*times) if times else None

    def connected(self, peer: PeerId, now: Now) -> Effects:
        for collection in self._collections.values():
            if holder := collection.holders.get(peer):
                holder.retry_at_us = 0
            elif len(collection.holders) < HOLDER_COUNT_MAX:  # a node that was not known before
                members = self._holders(collection.command)
                found = (each for each in members if peer_id(each.node, each.org) == peer)
                collection.holders.update((peer, _Holder(each)) for each in found)
        return self.ticked(now)

    def ticked(self, now: Now) -> Effects:
        if not self._collections:
            return []
        effects: Effects = []
        for request, collection in list(self._collections.items()):
            for peer, holder in collection.waiting():
                effects += self._advance(collection, peer, holder, now)
            if not any(collection.waiting()):
                del self._collections[request]
                effects.append(Reply(request, self._result(collection)))
        waiting = (peer for each in self._collections.values() for peer, _ in each.waiting())
        self._pins.keep(self, dict.fromkeys(waiting))
        return effects

    def _advance(self, collection: _Collection, peer: PeerId, holder: _Holder, now: Now) -> Effects:
        """Sends the request if it is due. A retry reuses the nonce, so a slow reply counts."""
        contact = self.core.contacts.get(peer)
        if contact is not None and 0 < contact.version < self.version:
            holder.state = "old_protocol"
        elif now.monotonic_us >= collection.ends_at_us:
            holder.state = "incomplete" if holder.has_replied else "no_answer"
        if holder.state or now.monotonic_us < holder.retry_at_us:
            return []
        holder.retry_at_us = now.monotonic_us + RETRY_US
        if peer not in self.core.connected or not self.core.contacts.speaks(peer, self.version):
            return []
        if not holder.nonce:
            holder.nonce = 1 + self.core.stream.bits(62)
            longest = collection.longest.items()
            shown = {chain: head for chain, head in longest if self._may_know(holder, head)}
            holder.told = {chain: head for chain, head in (shown | holder.branches).items() if head}
        lengths = {chain: head.sequence for chain, head in holder.told.items()}
        known = tuple((lengths | dict.fromkeys(holder.rejected, _LENGTH_MAX)).items())
        command = collection.command
        return self.send(
            peer, WantSealHeads(holder.nonce, command.subject, command.is_agent, known)
        )

    def _may_know(self, holder: _Holder, head: Head) -> bool:
        return self.core.access.may_hold(
            peer_id(holder.member.node, holder.member.org), head.namespace
        )

    def _take(self, collection: _Collection, peer: PeerId, page: SealHeads, now: Now) -> Effects:
        holder = collection.holders[peer]
        holder.has_replied = True
        try:
            tails = [(headers, parse_delta_untrusted(last)) for headers, last in page.tails]
            cited = dict.fromkeys(id for _, last in tails for id in _records_of(last))
            if missing := tuple(id for id in cited if self.core.trust.chain_of(id) is None):
                return [SendFrame(peer, WantRecords(missing).to_body())]  # then ask for it again
            repeats = [self._take_tail(collection, holder, *tail, now) for tail in tails]
        except MalformedFrame:
            holder.state = "invalid"
            return []
        if holder.member.org == self.core.own.org or self._is_other_org(collection.command.subject):
            holder.withheld = dict(page.withheld)
        holder.nonce = holder.retry_at_us = 0
        if len(holder.rejected) >= SEAL_ENTRY_COUNT_MAX - PAGE_LOG_COUNT:
            holder.state = "invalid"
        elif len(collection.longest) > SEAL_ENTRY_COUNT_MAX or (page.has_more and not tails):
            holder.state = "incomplete"
        elif not page.has_more and not any(repeats):
            holder.state = "invalid" if holder.has_invalid else "answered"
        return []

    def _take_tail(
        self,
        collection: _Collection,
        holder: _Holder,
        headers: Iterable[bytes],
        last: Delta,
        now: Now,
    ) -> bool:
        """Verifies and records a holder's head of one log. Raises `MalformedFrame`.

        Returns whether the log must be requested again.
        """
        chain, head = last.header.chain, head_after(last)
        best = collection.longest.get(chain)
        if best == head and chain not in holder.branches and self._may_know(holder, head):
            return False  # another holder has proven the same
        if not _continues(holder.told.get(chain), headers, last):
            if chain not in holder.branches and holder.told.get(chain) != collection.own.get(chain):
                holder.branches[chain] = collection.own.get(chain)
                return True
            holder.rejected[chain], holder.has_invalid = None, True
            return False
        fault = header_fault(self.core.trust, last, now.wall_us // MILLISECOND_US)
        if fault.startswith("forged"):
            raise MalformedFrame(fault)
        if fault or not self._is_of(collection.command.subject, last):
            holder.rejected[chain] = None
            holder.has_invalid |= fault not in ("", "revoked")
            return False
        if chain in holder.branches or not self._may_know(holder, head):
            holder.branches[chain] = head
        if last.header.residency or (best and best.sequence == head.sequence and best != head):
            collection.hidden[chain] = None  # without an id, the seal leaves both branches valid
        if best is None or best.sequence < head.sequence:
            collection.longest[chain] = head
        return False

    def _is_of(self, subject: Inception, delta: Delta) -> bool:
        chains = filter(None, map(self.core.trust.chain_of, _records_of(delta)))
        return any(each.inception == subject for chain in chains for each in chain.subjects)

    def _result(self, collection: _Collection) -> CollectedHeads:
        heads = [
            head
            if chain not in collection.hidden and self.core.access.is_unrestricted(head.namespace)
            else replace(head, delta=DeltaId(ZERO_DIGEST))
            for chain, head in collection.longest.items()
            if head != collection.own.get(chain)
        ]
        holders = collection.holders.values()
        return CollectedHeads(
            tuple(heads),
            *self._witnessed(collection),
            tuple(each.member for each in holders if each.state == "answered"),
            tuple(
                Unanswered(each.member, each.state) for each in holders if each.state != "answered"
            ),
            self._unknown_orgs(collection.command),
        )

    def _unknown_orgs(self, command: CollectHeads) -> tuple[str, ...]:
        trust = self.core.trust
        known = dict.fromkeys(
            [command.subject, *(m.org for m in known_nodes(self.core, self._members))]
        )
        chains = filter(None, (trust.chain_of(each.id) for each in trust.records_of(OrgRecord)))
        names = (c.org_name for c in chains if c.org not in known and not trust.is_revoked(c))
        return tuple(sorted(dict.fromkeys(names)))

    def _witnessed(self, collection: _Collection) -> tuple[tuple[tuple[Digest, int], ...], int]:
        """The lengths that enough holders report, and the number of logs with higher claims."""
        claims: dict[Digest, list[int]] = {}
        for holder in collection.holders.values():
            for chain, length in holder.withheld.items():
                claims.setdefault(chain, []).append(min(length, _LENGTH_MAX - 1))
        needed = 1 if collection.command.is_key_safe else 2
        core, lengths, unconfirmed = self.core, dict[Digest, int](), 0
        is_excluded = self._is_other_org(collection.command.subject) or not all(
            core.access.may_hold(core.own.peer, p) for p in core.access.rules.region_prefixes()
        )
        for chain, claimed in sorted(claims.items(), key=lambda each: -len(each[1])):
            known = collection.longest.get(chain)
            is_foreign = (
                not core.access.may_hold(core.own.peer, known.namespace) if known else is_excluded
            )
            if is_foreign and len(claimed) >= needed:
                lengths[chain] = sorted(claimed)[-needed]
            unconfirmed += max(claimed) > lengths.get(chain, known.sequence if known else 0)
        return tuple(lengths.items()), unconfirmed


def _continues(before: Head | None, headers: Iterable[bytes], last: Delta) -> bool:
    """Whether hashes link every position from `before` to `last`. Raises `MalformedFrame`."""
    sequence, previous = (before.sequence, before.delta) if before else (0, ZERO_DIGEST)
    for untrusted in (*headers, last.header_bytes):
        header, sequence = Header.from_body_untrusted(untrusted), sequence + 1
        if (header.sequence, header.previous) != (sequence, previous):
            return False
        previous = Header.id_of(untrusted)
    return True
