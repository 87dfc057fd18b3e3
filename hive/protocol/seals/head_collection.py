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
cannot be verified. One report is enough for an agent: only the log's writer node can fill positions
that a false report leaves open, and revoking that node closes them. For other subjects two nodes
must report it, unless the key is known to be safe. When a root holder drafts an expulsion, nodes of
other organisations report such lengths too. Otherwise what the subject shared only with them would
be cut off.

Each request covers a range of chain digests, and the holder reads only a slice of its logs for it.
So neither a frame nor a pause grows with the number of logs. A request without a range is answered,
but never sent.

While holders keep answering, a collection may take up to 5 ms per log longer than its deadline. An
issuer that countersigns another node's rotation collects heads for about 30 s at most.

The revoked node, its clones and the nodes of an expelled organisation are not asked, except for a
running node that retires. The node that a revoked agent wrote through is asked like any other.
"""

from __future__ import annotations

from bisect import bisect_left, insort
from collections.abc import Callable, Iterable, Iterator
from dataclasses import field, replace
from typing import Annotated, Final, NamedTuple

from hive.errors import MalformedFrame
from hive.lazy_dataclass import dataclass
from hive.memory.deltas.delta import (
    DELTA_BYTES_MAX,
    HEADER_BYTES_MAX,
    Delta,
    Header,
    parse_delta_untrusted,
)
from hive.memory.deltas.log import Head, head_after
from hive.memory.deltas.receipt import parse_receipt_untrusted
from hive.memory.proofs.evidence import header_fault
from hive.protocol.commands import Answer, BackgroundCommand, Command
from hive.protocol.component import Component, Cost
from hive.protocol.core import Core, Effects
from hive.protocol.events import Reply, RequestId, SendFrame
from hive.protocol.limits.backoff import Delays
from hive.protocol.limits.requests import Pins, RequestTracker
from hive.protocol.machine import earliest
from hive.protocol.messages import WantRecords
from hive.protocol.roster.members import ListedNodes, Member
from hive.protocol.roster.nodes import NodeRoster
from hive.protocol.seals.issued_logs import IssuedLogs
from hive.trust.identity.clones import sources_of
from hive.trust.records import SEAL_ENTRY_COUNT_MAX, IssuerRecord, NodeRecord, OrgRecord
from hive.trust.seals.head_tree import ABOVE_ALL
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

HOLDER_COUNT_MAX: Final = 256
"""Nodes asked for one seal; the asker's own organisation comes first."""
COLLECTION_COUNT_MAX: Final = 16
PAGE_HEADER_COUNT: Final = 1_024
PAGE_LOG_COUNT: Final = 128
PAGE_BYTES_MAX: Final = 1 << 20
DELAYS: Final = Delays(SECOND_US // 2, SECOND_US)
SCAN_CHECKS: Final = 200
"""What a request costs its sender, in signature checks: the holder reads the heads of all logs."""
SLICE_LOG_COUNT: Final = 1_024
"""The logs that one request for a range lists or reads."""
LOG_WAIT_US: Final = 5 * MILLISECOND_US
"""Added to the timeout for each known log of the subject, while a holder keeps answering."""
LINGER_US: Final = 5 * SECOND_US
"""Streams stay open this long after the last answer about an agent. Agents are often revoked in
bulk, and each revocation would otherwise cost a TLS handshake with almost every node."""
WITHHELD_COUNT_MAX: Final = 250_000
_LOG_COUNT_MAX: Final = 2 * SEAL_ENTRY_COUNT_MAX
_LENGTH_MAX: Final = 2**63 - 1

_Lengths = Annotated[
    tuple[tuple[Digest, int], ...],
    Array(Fields((Octets(DIGEST_BYTES, DIGEST_BYTES), Integer(0, _LENGTH_MAX))), _LOG_COUNT_MAX),
]


@record("want-seal-heads", 1, bytes_max=FRAME_BYTES_MAX)
class WantSealHeads(Record):
    """Asks for the subject's logs beyond these lengths."""

    nonce: Annotated[int, Integer()]
    subject: Annotated[bytes, Octets(DIGEST_BYTES, DIGEST_BYTES)]
    is_agent: Annotated[bool, Flag()]
    known: _Lengths


@record("seal-heads", 1, bytes_max=FRAME_BYTES_MAX)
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


_Bound = Annotated[bytes, Octets(0, len(ABOVE_ALL))]


@record("want-seal-range", 1, bytes_max=FRAME_BYTES_MAX)
class WantSealRange(Record):
    """`request`, for the chains from `low` to below `high`."""

    request: WantSealHeads
    low: _Bound
    high: _Bound


@record("seal-range", 1, bytes_max=FRAME_BYTES_MAX)
class SealRange(Record):
    """`page`, and the chain at which the next request should begin."""

    page: SealHeads
    following: _Bound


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
    total_us_max: int = 3_600 * SECOND_US
    """The limit on extensions of the timeout for a subject with many logs."""
    asks_subject: bool = False
    """The subject is a running node that retires, so its own heads count too."""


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
    return list(filter(affected_by(core, subject), heads))


def affected_by(core: Core, subject: Inception) -> Callable[[Head], bool]:
    """Tells whether a revocation of the subject affects a log."""
    if is_authority(core, subject):
        return lambda head: rests_on(core, head, subject)
    issued = IssuedLogs(core.reader, subject)
    return lambda head: subject in (head.author, head.writer) or head in issued


def subject_slice(
    core: Core, subject: Inception, low: bytes, high: bytes = ABOVE_ALL, *, is_agent: bool
) -> tuple[list[Head], bytes]:
    """The subject's heads in one slice of a range of chains, and where the next slice begins."""
    if is_agent:
        heads = [head for head in core.reader.heads_of(subject) if head.chain >= low]
    else:
        heads = list(core.reader.heads_from(low, SLICE_LOG_COUNT + 1))
    if len(heads) > SLICE_LOG_COUNT:
        high = min(high, heads[SLICE_LOG_COUNT].chain)
    is_affected = affected_by(core, subject)
    return [head for head in heads if head.chain < high and is_affected(head)], high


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


def _records_of(delta: Delta) -> tuple[RecordId, RecordId]:
    receipt = parse_receipt_untrusted(delta.receipt).receipt
    return RecordId(delta.header.leaf), RecordId(receipt.node_record)


@dataclass(slots=True)
class _Holder:
    """The exchange with one node. `state` is empty until the exchange ends."""

    member: Member
    state: str = ""
    nonce: int = 0
    has_replied: bool = False
    has_invalid: bool = False
    is_partial: bool = False
    low: bytes = b""
    """The holder has answered for the chains below this."""
    high: bytes = ABOVE_ALL
    replied_at_us: int = 0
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
    holders: dict[PeerId, _Holder]
    own: dict[Digest, Head] = field(default_factory=dict)
    longest: dict[Digest, Head] = field(default_factory=dict)
    hidden: dict[Digest, None] = field(default_factory=dict)
    """Logs whose ids a seal must not show."""
    order: list[Digest] = field(default_factory=list)
    """The keys of `longest`, sorted."""
    unread: bytes = b""
    """This node has read its own logs below this chain. It asks nobody until it has read all."""
    read_count: int = 0

    def is_late(self, holder: _Holder, now_us: int) -> bool:
        """Whether the holder's time is up. One that keeps answering gets more for each log."""
        timeout_us = self.command.timeout_us
        is_silent = now_us - holder.replied_at_us > max(timeout_us, 2 * DELAYS.longest_us)
        if is_silent:
            return now_us >= self.ends_at_us
        extra_us = 2 * timeout_us + LOG_WAIT_US * (len(self.longest) + self.read_count // 8)
        is_extended = bool(holder.low) and holder.has_replied
        return now_us >= self.ends_at_us + min(extra_us, self.command.total_us_max) * is_extended

    def waiting(self) -> Iterator[tuple[PeerId, _Holder]]:
        return ((peer, holder) for peer, holder in self.holders.items() if not holder.state)


class HeadCollection(Component):
    """Collects log heads for `CollectHeads`, and answers such requests from other nodes."""

    frames = (WantSealHeads, SealHeads, WantSealRange, SealRange)
    commands = (CollectHeads,)

    def __init__(self, core: Core, members: ListedNodes, pins: Pins) -> None:
        super().__init__(core)
        self._roster = NodeRoster(core, members)
        self._requests = RequestTracker[RequestId](pins, DELAYS)
        self._collections: dict[RequestId, _Collection] = {}
        self._pins = pins
        self._lingering: dict[PeerId, None] = {}
        self._linger_until_us: int | None = None

    def cost(self, message: Record) -> Cost:
        if isinstance(message, WantSealRange):
            return SCAN_CHECKS // 4, 1
        message = message.page if isinstance(message, SealRange) else message
        return (2 * len(message.tails), 0) if isinstance(message, SealHeads) else (SCAN_CHECKS, 1)

    def received(self, message: Record, sender: PeerId, now: Now) -> Effects:
        if isinstance(message, WantSealHeads):
            heads = subject_heads(self.core, Inception(message.subject), is_agent=message.is_agent)
            return self.send(sender, self._page(message, heads, sender)[0])
        if isinstance(message, WantSealRange):
            return self.send(sender, self._range(message, sender))
        if not isinstance(message, SealRange):
            return []
        for collection in self._collections.values():
            holder = collection.holders.get(sender)
            if holder and not holder.state and holder.nonce == message.page.nonce:
                effects = self._take(collection, sender, message.page, message.following, now)
                if collection.command.is_agent:
                    self._linger(sender, now)
                return [*effects, *self.ticked(now)]
        return []

    def _linger(self, peer: PeerId, now: Now) -> None:
        self._linger_until_us = now.monotonic_us + LINGER_US
        if len(self._lingering) < HOLDER_COUNT_MAX:
            self._lingering[peer] = None
            self._pins.keep(self, self._lingering)

    # Answering.

    def _range(self, wanted: WantSealRange, asker: PeerId) -> SealRange:
        request, subject = wanted.request, Inception(wanted.request.subject)
        heads, high = subject_slice(
            self.core, subject, wanted.low, wanted.high, is_agent=request.is_agent
        )
        page, unfinished = self._page(request, heads, asker)
        return SealRange(page, unfinished or high)

    def _page(
        self, request: WantSealHeads, heads: Iterable[Head], asker: PeerId
    ) -> tuple[SealHeads, bytes]:
        """The reply, and the first log that did not fit into it, if any."""
        core, known = self.core, dict(request.known)
        tails: list[tuple[tuple[bytes, ...], bytes]] = []
        withheld: list[tuple[Digest, int]] = []
        room, bytes_room, unfinished = PAGE_HEADER_COUNT, PAGE_BYTES_MAX, b""
        for head in heads:
            if head.sequence <= (length := known.get(head.chain, 0)):
                continue
            if not core.access.may_hold(asker, head.namespace):
                if core.contacts.org_of(asker) == core.own.org or self._is_expelling(
                    asker, request
                ):
                    withheld.append((head.chain, head.sequence))
                continue
            if room <= 0 or bytes_room <= 0 or len(tails) == PAGE_LOG_COUNT:
                unfinished = unfinished or head.chain
                continue
            deltas = list(self._tail(head, length + 1, room, bytes_room, asker))
            if deltas:
                headers = tuple(each.header_bytes for each in deltas[:-1])
                tails.append((headers, replace(deltas[-1], body=b"").to_bytes()))
                room -= len(deltas)
                bytes_room -= sum(len(each.header_bytes) for each in deltas)
            if length + len(deltas) < head.sequence:
                unfinished = unfinished or head.chain
        lengths = tuple(withheld[:_LOG_COUNT_MAX])
        return SealHeads(request.nonce, tuple(tails), lengths, bool(unfinished)), unfinished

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
        ends_at_us = now.monotonic_us + command.timeout_us
        self._collections[request] = _Collection(command, ends_at_us, holders)
        return self.ticked(now)

    def _read_slice(self, collection: _Collection, now: Now) -> None:
        """Reads more of this node's own logs. The timeout begins after the last."""
        command = collection.command
        heads, collection.unread = subject_slice(
            self.core, command.subject, collection.unread, is_agent=command.is_agent
        )
        for head in heads:
            collection.own[head.chain] = collection.longest[head.chain] = head
            collection.order.append(head.chain)
        collection.read_count += SLICE_LOG_COUNT
        collection.ends_at_us = now.monotonic_us + command.timeout_us
        if collection.unread == ABOVE_ALL:
            for peer, _ in collection.waiting():
                self._requests.reset(peer)

    def _holders(self, command: CollectHeads) -> list[Member]:
        """The nodes to ask: any node may hold one of the logs, but the subject is not trusted."""
        core = self.core
        found = [
            each
            for each in self._roster.local_members()
            if each.node != core.own.inception and not self._is_subject(each, command)
        ]
        return sorted(
            found,
            key=lambda each: (each.org != core.own.org, -each.not_after_ms, each.node),
        )

    def _is_subject(self, member: Member, command: CollectHeads) -> bool:
        """True for the revoked node, its clones, and the nodes of an expelled organisation."""
        if member.node == command.subject:
            return not command.asks_subject
        if member.org == command.subject != self.core.own.org:
            return True
        signed = self.core.trust.recalled(RecordId(member.record))
        if signed is None or not isinstance(signed.record, NodeRecord):
            return False
        is_copy = any(each.inception == command.subject for each in sources_of(signed.record))
        return is_copy and member.node not in command.kept

    @property
    def deadline(self) -> MonotonicUs | None:
        if not self._collections and self._linger_until_us is None:
            return None
        now_us = self.core.now.monotonic_us if self.core.now else 0
        times = [each.ends_at_us for each in self._collections.values() if each.ends_at_us > now_us]
        times += [now_us + 1 for each in self._collections.values() if each.unread != ABOVE_ALL]
        return earliest(self._requests.deadline, self._linger_until_us, *times)

    def connected(self, peer: PeerId, now: Now) -> Effects:
        self._requests.reset(peer)
        for collection in self._collections.values():
            if peer not in collection.holders and len(collection.holders) < HOLDER_COUNT_MAX:
                members = self._holders(collection.command)
                found = (each for each in members if peer_id(each.node, each.org) == peer)
                collection.holders.update((peer, _Holder(each)) for each in found)
        return self.ticked(now)

    def ticked(self, now: Now) -> Effects:
        if self._linger_until_us is not None and now.monotonic_us >= self._linger_until_us:
            self._linger_until_us = None
            self._lingering.clear()
            self._pins.keep(self, ())
        if not self._collections:
            return []
        effects: Effects = []
        for request, collection in list(self._collections.items()):
            if collection.unread != ABOVE_ALL and any(collection.waiting()):
                self._read_slice(collection, now)
                if collection.unread != ABOVE_ALL:
                    continue
            for _, holder in collection.waiting():
                if collection.is_late(holder, now.monotonic_us):
                    holder.state = "incomplete" if holder.has_replied else "no_answer"
            if not any(collection.waiting()):
                del self._collections[request]
                effects.append(Reply(request, self._result(collection)))
        collections = self._collections
        self._requests.expect([(id, p) for id in collections for p, _ in collections[id].waiting()])
        for request, peer in self._requests.take_due(now.monotonic_us):
            if collections[request].unread == ABOVE_ALL:
                effects += self._request(collections[request], peer)
        return effects

    def _request(self, collection: _Collection, peer: PeerId) -> Effects:
        """A retry reuses the nonce, so a slow reply counts."""
        holder = collection.holders[peer]
        if peer not in self.core.connected:
            return []
        if not holder.nonce:
            chains, holder.high = _next_range(collection, holder)
            holder.nonce = 1 + self.core.stream.bits(62)
            longest = map(collection.longest.__getitem__, chains)
            shown = {head.chain: head for head in longest if self._may_know(holder, head)}
            holder.told = {chain: head for chain, head in (shown | holder.branches).items() if head}
        lengths = {chain: head.sequence for chain, head in holder.told.items()}
        known = tuple((lengths | dict.fromkeys(holder.rejected, _LENGTH_MAX)).items())[
            :_LOG_COUNT_MAX
        ]
        command = collection.command
        request = WantSealHeads(holder.nonce, command.subject, command.is_agent, known)
        return self.send(peer, WantSealRange(request, holder.low, holder.high))

    def _may_know(self, holder: _Holder, head: Head) -> bool:
        return self.core.access.may_hold(
            peer_id(holder.member.node, holder.member.org), head.namespace
        )

    def _take(
        self,
        collection: _Collection,
        peer: PeerId,
        page: SealHeads,
        following: bytes,
        now: Now,
    ) -> Effects:
        holder = collection.holders[peer]
        holder.has_replied, holder.replied_at_us = True, now.monotonic_us
        try:
            tails = [(headers, parse_delta_untrusted(last)) for headers, last in page.tails]
            cited = dict.fromkeys(id for _, last in tails for id in _records_of(last))
            if missing := tuple(id for id in cited if self.core.trust.chain_of(id) is None):
                return [SendFrame(peer, WantRecords(missing).to_body())]  # then ask for it again
            repeats = [self._take_tail(collection, holder, *tail, now) for tail in tails]
        except MalformedFrame:
            holder.state = "invalid"
            return []
        is_own_org = holder.member.org == self.core.own.org
        may_withhold = is_own_org or self._is_other_org(collection.command.subject)
        if may_withhold and len(holder.withheld) < WITHHELD_COUNT_MAX:
            holder.withheld.update(page.withheld)
        holder.nonce = 0
        self._requests.reset(peer)
        if len(holder.rejected) >= SEAL_ENTRY_COUNT_MAX - PAGE_LOG_COUNT:
            holder.state = "invalid"
        else:
            _move_on(holder, page, min(following, holder.high), must_repeat=any(repeats))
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
        if fault in ("forged_signature", "forged_receipt"):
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
        if best is None:
            insort(collection.order, chain)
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
            if head is not collection.own.get(chain)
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
            [command.subject, *(each.member.org for each in self._roster.entries())]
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
        needed = 1 if collection.command.is_key_safe or collection.command.is_agent else 2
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


def _next_range(collection: _Collection, holder: _Holder) -> tuple[Iterable[Digest], bytes]:
    """The known logs to list in the holder's next request, and the chain at which it ends."""
    first = bisect_left(collection.order, holder.low)
    chains = collection.order[first : first + SLICE_LOG_COUNT + 1]
    high = chains.pop() if len(chains) > SLICE_LOG_COUNT else ABOVE_ALL
    return chains, high


def _move_on(holder: _Holder, page: SealHeads, following: bytes, *, must_repeat: bool) -> None:
    """Advances past the range that a holder has answered for, and ends the exchange at the last."""
    if must_repeat:
        return
    if following <= holder.low and not page.tails:  # a log that the holder cannot read
        holder.is_partial = True
        following = holder.low + b"\0" if len(holder.low) == DIGEST_BYTES else ABOVE_ALL
    holder.low = max(holder.low, following)
    holder.branches = {chain: x for chain, x in holder.branches.items() if chain >= holder.low}
    if holder.low == ABOVE_ALL:
        answered = "incomplete" if holder.is_partial else "answered"
        holder.state = "invalid" if holder.has_invalid else answered


def _continues(before: Head | None, headers: Iterable[bytes], last: Delta) -> bool:
    """Whether hashes link every position from `before` to `last`. Raises `MalformedFrame`."""
    sequence, previous = (before.sequence, before.delta) if before else (0, ZERO_DIGEST)
    for untrusted in (*headers, last.header_bytes):
        header, sequence = Header.from_body_untrusted(untrusted), sequence + 1
        if (header.sequence, header.previous) != (sequence, previous):
            return False
        previous = Header.id_of(untrusted)
    return True
