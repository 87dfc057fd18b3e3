"""Lets a node fetch cut-off deltas: those of its forked logs, and its organisation's sealed ones.

After a fork, the writer keeps a delta only if it carries the writer's own receipt, which shows that
it passed ingress there before the revert. The delta stays hidden until `replay` puts it through
ingress again.

A holder that was away during a revocation may have the only copy of what the seal cut off. It sends
that organisation's nodes an empty page unasked, and they fetch the deltas, verify them and keep
them hidden for the operator. `KeepSealed` does the same for a backup or a Postgres copy, and
also takes a forked log's other branch from there. A write that a governance reset abandoned is
treated like a sealed one.

The held copy of a late edit (`hive.memory.held_edits`) spreads in the same way, because a node may
get the edit only after its erasure. It has no valid signature, so a node takes it only from its own
organisation, and only in a namespace that it stores.
"""

from __future__ import annotations

from collections.abc import Callable
from typing import Annotated, Final

from hive.errors import MalformedFrame
from hive.lazy_dataclass import dataclass
from hive.memory.deltas.delta import (
    DELTA_BYTES_MAX,
    Delta,
    Kind,
    commitment_of,
    parse_delta_untrusted,
)
from hive.memory.deltas.log import Held, State
from hive.memory.deltas.receipt import Receipt, parse_receipt_untrusted
from hive.memory.held_edits import is_held_copy
from hive.memory.proofs.evidence import header_fault
from hive.memory.reissue import drop_target
from hive.policy.regions import admits
from hive.protocol.commands import Command, Imported, KeepSealed
from hive.protocol.component import Component, Cost
from hive.protocol.core import Core, Effects
from hive.protocol.events import Reply, RequestId
from hive.protocol.limits.bounded import SharedMap
from hive.protocol.machine import Check, Token, earliest
from hive.protocol.messages import WantRecords
from hive.protocol.persistence.cut_off import was_dropped
from hive.protocol.persistence.write_queue import WriteQueue
from hive.protocol.ports import Position, PutCutOff
from hive.protocol.seals.sealed_forgets import seals_of
from hive.protocol.state.abandoned import is_abandoned
from hive.protocol.state.quarantine import NOWHERE
from hive.wire.clock import MILLISECOND_US, SECOND_US, MonotonicUs, Now
from hive.wire.codec import Array, Flag, Integer, Octets
from hive.wire.ids import DIGEST_BYTES, Digest, PeerId, RecordId
from hive.wire.schema import Record, record

PAGE_COUNT: Final = 128
PAGE_BYTES: Final = 256 * 1_024
ANSWER_US: Final = 3 * SECOND_US
"""How long healing waits for a peer that does not answer."""
PAUSE_US: Final = SECOND_US // 2
PAUSE_US_MAX: Final = 64 * SECOND_US
"""The longest pause between passes. They repeat because a peer may truncate its log only later."""
CHECKS_MAX: Final = 64
SEALED_BYTES_MAX: Final = 256 << 20
"""A node fetches no more sealed deltas than this, because a key thief can sign any number. A backup
that the operator hands in can have more."""

_START: Final[Position] = (0, b"")


@record("want-branches", 1, bytes_max=128)
class WantBranches(Record):
    """Asks for the cut-off deltas that the sender may fetch, after a position (hlc, id)."""

    hlc: Annotated[int, Integer()]
    id: Annotated[bytes, Octets(0, DIGEST_BYTES)]


@record("branches", 1, bytes_max=PAGE_BYTES + DELTA_BYTES_MAX + 4_096)
class Branches(Record):
    """One page, and the position at which the next one starts."""

    envelopes: Annotated[tuple[bytes, ...], Array(Octets(1, DELTA_BYTES_MAX), PAGE_COUNT)]
    hlc: Annotated[int, Integer()]
    id: Annotated[bytes, Octets(0, DIGEST_BYTES)]
    is_last: Annotated[bool, Flag()]


_OFFER: Final = Branches((), *_START, False)


@dataclass(slots=True)
class _Pass:
    """The progress of reading one peer's pages."""

    ask_at_us: int | None
    after: Position = _START
    pause_us: int = PAUSE_US
    is_asked: bool = False
    has_news: bool = False
    is_offered: bool = False
    """Whether the peer has offered sealed deltas, and no pass has ended without news since."""


class BranchFetcher(Component):
    """Requests and serves cut-off deltas. `found` says whether to keep a verified new one."""

    frames = (WantBranches, Branches)
    commands = (KeepSealed,)
    has_upkeep = True
    sees_all_stores = True

    def __init__(
        self, core: Core, write_queue: WriteQueue, found: Callable[[Delta, Now], bool]
    ) -> None:
        super().__init__(core)
        self._write_queue, self._found = write_queue, found
        self._passes: dict[PeerId, _Pass] = {}
        self._checks: SharedMap[Token, list[tuple[Delta, Check]]] = SharedMap(CHECKS_MAX, 1)
        self._awaited: dict[PeerId, int] = {}
        """Peers whose first pass is incomplete, and until when they are waited for."""
        self._is_wanted = False
        self._keeping: Token | None = None
        self._offered: dict[PeerId, int] = {}
        """The size of the cut-off deltas of each peer's organisation at the last offer."""
        self._held_check = 0, False
        """The last argument and result of `_may_have_held`."""

    def start(self, now: Now) -> None:
        """Starts a new pass over every connected peer, and over each that connects later."""
        self._is_wanted = True
        for peer in self.core.connected:
            if self.core.contacts.speaks(peer, self.version):
                self._start_pass(peer, now)

    def is_busy(self, now: Now) -> bool:
        """Whether more deltas are likely to arrive soon."""
        return bool(self._checks) or any(now.monotonic_us < at for at in self._awaited.values())

    @property
    def is_fetching_offered(self) -> bool:
        """Whether a peer has offered sealed deltas that this node may still lack."""
        return any(x.is_offered and x.pause_us < PAUSE_US_MAX for x in self._passes.values())

    # The asker.

    def connected(self, peer: PeerId, now: Now) -> Effects:
        if self._is_wanted:
            self._start_pass(peer, now)
        return self._offer()

    def _start_pass(self, peer: PeerId, now: Now) -> None:
        self._passes[peer] = _Pass(now.monotonic_us)
        self.reschedule()
        self._awaited[peer] = now.monotonic_us + ANSWER_US

    def disconnected(self, peer: PeerId, now: Now) -> Effects:
        self._passes.pop(peer, None)
        self._offered.pop(peer, None)
        self._awaited.pop(peer, None)
        return []

    @property
    def deadline(self) -> MonotonicUs | None:
        if not self._passes:
            return None
        return earliest(*[fetch.ask_at_us for fetch in self._passes.values()])

    def ticked(self, now: Now) -> Effects:
        effects = self._offer()
        for peer, each in self._passes.items():
            if each.ask_at_us is not None and each.ask_at_us <= now.monotonic_us:
                each.pause_us = min(each.pause_us * (2 if each.is_asked else 1), PAUSE_US_MAX)
                each.ask_at_us, each.is_asked = now.monotonic_us + ANSWER_US + each.pause_us, True
                effects += self.send(peer, WantBranches(*each.after))
        return effects

    def _take(self, page: Branches, sender: PeerId, now: Now) -> Effects:
        each = self._passes.get(sender)
        if page == _OFFER and not (each and each.is_asked):
            self._passes[sender] = _Pass(now.monotonic_us + PAUSE_US, is_offered=True)
        elif page == _OFFER and each:  # the pass that is running may be beyond the new deltas
            each.is_offered = each.has_news = True
        if each is None or not each.is_asked:
            return []
        try:
            deltas = [parse_delta_untrusted(untrusted) for untrusted in page.envelopes]
            effects = self._verify([one for one in deltas if self._is_lacking(one)], sender)
            is_full = self.core.quotas.cut_off_bytes.get(self.core.own.org, 0) >= SEALED_BYTES_MAX
            sealed = [one for one in deltas if one.body and self._may_keep_sealed(one)]
            if sealed and not is_full:
                each.has_news = True
                effects += self._keep_sealed(sealed, sender, now)
        except MalformedFrame:
            self.core.budgets.blame(sender, now.monotonic_us)
            return []
        each.is_asked = False
        if not page.is_last:
            each.after, each.ask_at_us = (page.hlc, page.id), now.monotonic_us + PAUSE_US // 10
            return effects
        self._awaited.pop(sender, None)
        each.after, each.pause_us = _START, 2 * each.pause_us
        each.is_offered &= each.has_news
        repeats = (self._is_wanted or each.has_news) and each.pause_us <= PAUSE_US_MAX
        each.ask_at_us, each.has_news = now.monotonic_us + each.pause_us if repeats else None, False
        return effects

    def _may_keep_sealed(self, delta: Delta) -> bool:
        core, header = self.core, delta.header
        if core.reader.cut_off(delta.id):
            return False
        if is_abandoned(core.access, core.trust, delta):
            is_logged = core.pending.state(delta.id) not in (None, State.VOID)
            if is_logged or not admits(header.residency, core.own.region):
                return False
        elif core.reader.has(delta.id):
            return False
        may_hold = core.access.may_hold(core.own.peer, header.namespace, header.residency)
        return may_hold and not was_dropped(core.reader, header)

    def _keep_sealed(self, deltas: list[Delta], sender: PeerId, now: Now) -> Effects:
        """Keeps what would be valid but for a seal. Raises `MalformedFrame` for a bad receipt."""
        core, at_ms, missing = self.core, now.wall_us // MILLISECOND_US, dict[RecordId, None]()
        writes: list[PutCutOff] = []
        for delta in () if core.reader.usage().is_warning else deltas:
            leaf = RecordId(delta.header.leaf)
            writer = RecordId(parse_receipt_untrusted(delta.receipt).receipt.node_record)
            missing |= {id: None for id in (leaf, writer) if core.trust.chain_of(id) is None}
            if self._is_valid_but_sealed(delta, at_ms) or self._is_own_held_copy(delta, sender):
                writes.append(PutCutOff(delta, at_ms))
        effects = self.send(sender, WantRecords(tuple(missing)[:64])) if missing else []
        if writes:
            self._keeping = self.store_token()
            effects.append(self._write_queue.store(self._keeping, tuple(writes)))
        return effects

    def _is_valid_but_sealed(self, delta: Delta, at_ms: int) -> bool:
        return _is_sealed(self.core, delta) and self._is_genuine(delta, at_ms)

    def _is_own_held_copy(self, delta: Delta, sender: PeerId) -> bool:
        core = self.core
        header = delta.header
        orgs = {core.contacts.org_of(sender), core.trust.org_of(RecordId(header.leaf))}
        is_intact = header.kind == Kind.MEMORY and commitment_of(delta.body) == header.commitment
        if not (is_held_copy(header) and is_intact and orgs == {core.own.org}):
            return False
        is_dropped = core.reader.forgets_of(drop_target(delta.id))
        return not is_dropped and bool(core.reader.heads(header.namespace, 1))

    def _is_genuine(self, delta: Delta, at_ms: int) -> bool:
        core = self.core
        if core.trust.org_of(RecordId(delta.header.leaf)) != core.own.org:
            return False
        is_altered = delta.body and commitment_of(delta.body) != delta.header.commitment
        return not (is_altered or header_fault(core.trust, delta, at_ms, is_cut_off=True))

    def asked(self, request: RequestId, command: Command, now: Now) -> Effects:
        assert isinstance(command, KeepSealed)
        reader = self.core.reader
        at_ms = now.wall_us // MILLISECOND_US
        has_room = not reader.usage().is_warning
        writes = []
        settled_count = 0
        for untrusted in command.envelopes:
            try:
                delta = parse_delta_untrusted(untrusted)
                is_cut_off = _is_sealed(self.core, delta) or _has_forked(
                    self.core, delta.header.chain
                )
                if not is_cut_off or not self._is_genuine(delta, at_ms):
                    continue
            except MalformedFrame:
                continue  # it is not counted, so the caller reports it as refused
            if self._is_lacking(delta):  # the branch that a revert destroyed, for `replay`
                if has_room and self._found(delta, now):
                    writes.append(PutCutOff(delta, at_ms))
            elif has_room and self._is_worth_keeping(delta) and self._may_keep_sealed(delta):
                writes.append(PutCutOff(delta, at_ms))
            elif not delta.body or reader.cut_off(delta.id) or was_dropped(reader, delta.header):
                settled_count += 1
        self._keeping = self.store_token()
        store = self._write_queue.store(self._keeping, tuple(writes))
        self._write_queue.decline_on_failure(store.token, request)
        return [store, Reply(request, Imported(settled_count + len(writes)))]

    def _is_worth_keeping(self, delta: Delta) -> bool:
        """An erased write's header lets its cut-off forget be repeated.

        Without that forget, an import would take the memory for lost, and write it again.
        """
        core = self.core
        return bool(delta.body) or (not core.reader.has(delta.id) and _is_sealed(core, delta))

    def stored(self, token: Token, now: Now) -> Effects:
        if token == self._keeping:  # an expiry, or a forget of another version, may apply to them
            self._write_queue.cut_off.request_sweep()
        return self._offer()

    def _is_lacking(self, delta: Delta) -> bool:
        core, header = self.core, delta.header
        if header.writer != core.own.inception or not _has_forked(core, header.chain):
            return False
        if core.reader.has(delta.id) or not core.access.may_hold(core.own.peer, header.namespace):
            return False
        kept = core.reader.cut_off(delta.id)
        return kept is None or bool(delta.body and not kept.delta.body and not kept.row)

    def _verify(self, deltas: list[Delta], sender: PeerId) -> Effects:
        """Raises `MalformedFrame` for a receipt that does not decode."""
        core, missing, claims = self.core, dict[RecordId, None](), list[tuple[Delta, Check]]()
        for delta in deltas:
            proof = parse_receipt_untrusted(delta.receipt)
            records = RecordId(proof.receipt.node_record), RecordId(delta.header.leaf)
            missing |= {id: None for id in records if core.trust.chain_of(id) is None}
            writer, leaf = map(core.trust.chain_of, records)
            if not writer or not leaf or writer.identity != core.own.inception:
                continue
            fits = not delta.body or commitment_of(delta.body) == delta.header.commitment
            if fits and proof.covers(delta.id):
                key, subject = writer.key, proof.subject
                check = Check(key.algorithm, key.octets, Receipt.LABEL, subject, proof.signature)
                claims.append((delta, check))
        effects = self.send(sender, WantRecords(tuple(missing)[:64])) if missing else []
        if not claims:
            return effects
        token = core.tokens.fresh()
        self._checks.put(core.budgets.org_of(sender), token, claims)
        checks = tuple(dict.fromkeys(check for _, check in claims))
        return [*effects, core.verify(self, token, checks)]

    def verified(self, token: Token, verdicts: tuple[bool, ...], now: Now) -> Effects:
        claims = self._checks.pop(token) or []
        is_good = dict(zip(dict.fromkeys(check for _, check in claims), verdicts, strict=False))
        genuine = [delta for delta, check in claims if is_good[check] and self._is_lacking(delta)]
        at_ms = now.wall_us // MILLISECOND_US
        writes = tuple(PutCutOff(delta, at_ms) for delta in genuine if self._found(delta, now))
        if not writes:
            return []
        for peer in self._awaited:  # only genuine deltas prolong the wait
            self._awaited[peer] = now.monotonic_us + ANSWER_US
        return [self._write_queue.store(self.core.tokens.fresh(), writes)]

    # A holder.

    def ask_to_fetch(self, peer: PeerId) -> Effects:
        return self.send(peer, _OFFER)

    def _offer(self) -> Effects:
        """Tells each peer once that more of its organisation's deltas are cut off here.

        It does so at once, because the offer must reach a peer before this node's erasure receipts.
        That peer would otherwise certify an erasure without having searched these deltas.
        """
        core = self.core
        effects: Effects = []
        sizes: dict[bytes, int] = {}
        own_size = core.quotas.cut_off_bytes.get(core.own.org, 0)
        if core.trust.revocation_index or core.policies.last_reset():
            sizes = core.reader.cut_off_bytes()
        elif own_size and self._may_have_held(own_size):
            sizes[core.own.org] = own_size
        else:
            self._offered.clear()
        for peer in core.connected if sizes else ():
            if core.contacts.speaks(peer, self.version):
                size = sizes.get(core.contacts.org_of(peer) or b"", 0)
                effects += self.send(peer, _OFFER) if size > self._offered.get(peer, 0) else []
                self._offered[peer] = size
        return effects

    def _may_have_held(self, own_size: int) -> bool:
        """Whether any cut-off delta may be a held copy. It reads a page when the size changes."""
        if own_size != self._held_check[0]:
            page = self.core.reader.cut_offs(PAGE_COUNT)
            has_copy = any(is_held_copy(kept.delta.header) for kept in page)
            self._held_check = own_size, has_copy or len(page) == PAGE_COUNT
        return self._held_check[1]

    def cost(self, message: Record) -> Cost:
        return (1 + len(message.envelopes), 0) if isinstance(message, Branches) else (16, 1)

    def received(self, message: Record, sender: PeerId, now: Now) -> Effects:
        if isinstance(message, Branches):
            return self._take(message, sender, now)
        assert isinstance(message, WantBranches)
        return self.send(sender, self._page(sender, (message.hlc, message.id)))

    def _page(self, asker: PeerId, after: Position) -> Branches:
        """The next page. Its cursor reveals only delta ids of the asker's organisation."""
        core, contact = self.core, self.core.contacts.get(asker)
        page = core.reader.cut_offs(PAGE_COUNT, after)
        envelopes, size = list[bytes](), 0
        for kept in page:
            header = kept.delta.header
            is_askers = contact is not None and header.writer == contact.chain.identity
            is_orgs = core.trust.org_of(RecordId(header.leaf)) == core.contacts.org_of(asker)
            is_due = bool(contact and is_orgs and kept.delta.body) and _is_for_org(core, kept.delta)
            if not (is_askers or is_due) or not _may_receive(core, asker, kept.delta):
                after = (header.hlc, b"") if header.hlc > after[0] else after
                continue
            after = kept.position
            if is_due or _has_forked(core, header.chain):
                envelopes.append(
                    core.hidden.as_shown(Held(0, kept.delta, State.LIVE)).delta.to_bytes()
                )
                if (size := size + len(envelopes[-1])) >= PAGE_BYTES:
                    return Branches(tuple(envelopes), *after, False)
        if len(page) == PAGE_COUNT and page[0].position[0] == page[-1].position[0] and not size:
            after = (after[0] + 1, b"")  # a whole page of others' deltas with one stamp
        return Branches(tuple(envelopes), *after, len(page) < PAGE_COUNT and not core.pending.cuts)


def _may_receive(core: Core, peer: PeerId, delta: Delta) -> bool:
    """A dropped policy's regions still apply to the writes that were made under it."""
    header = delta.header
    is_dropped = core.policies.were_dropped(header.namespace, header.epochs)
    if is_dropped and not admits(header.residency, core.contacts.region_of(peer) or ""):
        return False
    return core.access.may_hold(peer, header.namespace, header.residency)


def _is_for_org(core: Core, delta: Delta) -> bool:
    """Whether the other nodes of its organisation may fetch a cut-off delta."""
    return is_held_copy(delta.header) or _is_sealed(core, delta)


def _is_sealed(core: Core, delta: Delta) -> bool:
    return bool(seals_of(core, delta)) or is_abandoned(core.access, core.trust, delta)


def _has_forked(core: Core, chain: Digest) -> bool:
    return chain in core.quarantine.withdrawn or core.quarantine.begins(chain, 0) != NOWHERE
