"""The writer's side: collects storage receipts until they meet the durability classes.

More holders are asked than are needed, so that losing one costs no timeout. Each retry also asks
some that have not been asked yet. While receipts are slow, retries come later, because they would
add to the load that delays the receipts.

The first request goes to two more holders than are needed, spread over regions and zones. It
omits deltas that were pushed on the same link, so that a healthy link carries each delta once. A
retry, half a second or more later, includes them.
"""

from __future__ import annotations

from collections.abc import Callable, Iterable
from dataclasses import field
from typing import Final

from hive.batches import batched
from hive.lazy_dataclass import dataclass
from hive.memory.durability import LMDB, LOCAL, Copy, copies_needed, shortfall
from hive.memory.proofs.storage_receipts import PAGE_COUNT, SignedReceipt, StorageReceipt
from hive.policy.regions import admits
from hive.protocol.commands import Command
from hive.protocol.component import Component, Relay
from hive.protocol.core import Core, Effects
from hive.protocol.dissemination.disseminator import Disseminator
from hive.protocol.durability.commands import AwaitDurable, Durable, NotDurable
from hive.protocol.durability.placement import Placement, required_classes
from hive.protocol.durability.signing import ReceiptSigner, WantReceipt
from hive.protocol.events import Reply, RequestId
from hive.protocol.limits.backoff import Delays, RoundTrip
from hive.protocol.limits.bounded import BoundedMap
from hive.protocol.machine import Check, Token, earliest
from hive.protocol.messages import Deltas, WantRecords
from hive.protocol.pins import StreamPins
from hive.protocol.state.stalls import Work
from hive.trust.verification.chain import Chain
from hive.wire.clock import SECOND_US, MonotonicUs, Now
from hive.wire.ids import PeerId, peer_id
from hive.wire.schema import Record

SPARE_COUNT: Final = 2
RETRY_US: Final = SECOND_US // 2
RETRY_US_MAX: Final = 2 * SECOND_US
"""The longest retry interval, doubled if receipts are slow. It must stay below `WATCH_US`."""
_DELAYS: Final = Delays(RETRY_US, RETRY_US_MAX)
WAIT_COUNT_MAX: Final = 4_096
PIN_COUNT_MAX: Final = 32
PIN_US: Final = 300 * SECOND_US
DIRECT_COUNT_MAX: Final = 8
"""Deltas sent along with a request, unless gossip has just pushed them. Gap repair brings the
rest."""

Finished = Callable[[Durable | NotDurable], Effects]


@dataclass(slots=True)
class _Wait:
    command: AwaitDurable
    until_us: int
    finished: Finished
    pages: dict[WantReceipt, dict[Copy, SignedReceipt]]
    retry_at_us: int = 0
    attempts: int = 0
    targets: list[PeerId] = field(default_factory=list)


class ReceiptCollector(Component):
    """Answers `AwaitDurable`."""

    frames = (SignedReceipt,)
    commands = (AwaitDurable,)

    def __init__(
        self,
        core: Core,
        placement: Placement,
        pins: StreamPins,
        gossip: Disseminator,
        copied: Callable[[StorageReceipt, Copy], None],
        relay: Relay,
        flush: Callable[[PeerId, Now], Effects],
    ) -> None:
        """`flush` sends the pushes that wait for a peer's next batch."""
        super().__init__(core)
        self._relay = relay
        self._flush = flush
        self.placement = placement
        self._pins = pins
        self._gossip = gossip
        self.signer = ReceiptSigner(core, placement, gossip.wants, self._count)
        self.copied = copied
        """Called with each valid receipt from a permitted holder."""
        self._waits: dict[Token, _Wait] = {}
        self._verifying: BoundedMap[Token, SignedReceipt] = BoundedMap(WAIT_COUNT_MAX)
        self._pinned: BoundedMap[PeerId, None] = BoundedMap(PIN_COUNT_MAX)
        self._unpin_at_us: int | None = None
        self._wait = RoundTrip(RETRY_US_MAX)

    @property
    def deadline(self) -> MonotonicUs | None:
        if self._unpin_at_us is None and not self._waits:
            return None
        return earliest(self._unpin_at_us, *[wait.retry_at_us for wait in self._waits.values()])

    def asked(self, request: RequestId, command: Command, now: Now) -> Effects:
        assert isinstance(command, AwaitDurable)
        return self.collect(command, now, lambda answer: [Reply(request, answer)])

    def collect(self, command: AwaitDurable, now: Now, finished: Finished) -> Effects:
        """Starts a wait. `finished` is called once, with its outcome."""
        assert command.ids
        if len(self._waits) >= WAIT_COUNT_MAX:
            return finished(NotDurable("too many writes are waiting for receipts"))
        wait = _Wait(command, now.monotonic_us + command.timeout_us, finished, {})
        self._waits[self.core.tokens.fresh()] = wait
        self.reschedule()
        for batch in batched(command.ids, PAGE_COUNT):
            wait.pages[WantReceipt(command.namespace, batch)] = {}
        return self._attempt(wait, now)

    def ticked(self, now: Now) -> Effects:
        effects: Effects = []
        for request, wait in list(self._waits.items()):
            if wait.retry_at_us <= now.monotonic_us:
                effects += self._conclude(request, now)
                if request in self._waits:
                    effects += self._attempt(wait, now)
        if self._unpin_at_us is not None and self._unpin_at_us <= now.monotonic_us:
            self._unpin_at_us = None
            self._pinned.clear()
            self._pins.keep(self, ())
        return effects

    def connected(self, peer: PeerId, now: Now) -> Effects:
        self.core.stalls.advanced(Work.RECEIPTS, peer)
        waits = [each for each in self._waits.values() if peer in each.targets]
        return [effect for each in waits for effect in self._request(each, [peer], now)]

    def pin(self, peers: Iterable[PeerId], now: Now) -> None:
        """Opens streams to holders, and keeps them for the writes that follow."""
        for peer in peers:
            self._pinned.put(peer, None)
        self._unpin_at_us = now.monotonic_us + PIN_US
        self.reschedule()
        self._pins.keep(self, sorted(peer for peer, _ in self._pinned.items()))

    def shares(self, peer: PeerId, namespace: str) -> bool:
        """Whether a connected peer has said that it subscribes to the namespace."""
        link = self._gossip.tree.links.get(peer)
        return link is not None and link.prefixes is not None and link.wants(namespace)

    def classes(self, command: AwaitDurable) -> tuple[str, ...]:
        """The durability classes that the write must meet now. Policies can change mid-wait."""
        return required_classes(self.core, command.namespace, command.requested) or (LOCAL,)

    def _attempt(self, wait: _Wait, now: Now) -> Effects:
        if others := max(map(copies_needed, self.classes(wait.command))) - 1:
            ranked, count = self.placement.ranked(wait.command.namespace, now), others + SPARE_COUNT
            wait.targets, rest = ranked[:count], ranked[count:]
            if wait.attempts and rest:
                start = (wait.attempts - 1) * count % len(rest)
                wait.targets += (rest[start:] + rest[:start])[:count]
            self.pin(wait.targets, now)
            if wait.attempts:
                self._note_waiting(wait, now)
        pause_us = max(_DELAYS.after(wait.attempts), 2 * self._wait.mean_us)
        wait.attempts += 1
        wait.retry_at_us = min(now.monotonic_us + pause_us, wait.until_us)
        return self._request(wait, [*wait.targets, self.core.own.peer], now)

    def _note_waiting(self, wait: _Wait, now: Now) -> None:
        """Names the holders that have not confirmed every page."""
        name, pages = wait.command.namespace, wait.pages.values()
        holders = self.placement.holders(name, now)
        for peer in wait.targets:
            node = holders[peer].node if peer in holders else None
            if node and any(all(x.node != node for x in copies) for copies in pages):
                what = f"storage receipts for {name}"
                self.core.stalls.waiting(Work.RECEIPTS, peer, what, (peer,), now.monotonic_us)

    def _request(self, wait: _Wait, peers: list[PeerId], now: Now) -> Effects:
        core, name, effects = self.core, wait.command.namespace, Effects()
        for page, copies in wait.pages.items():
            if not shortfall(self.classes(wait.command), copies):
                continue
            lacking = []
            for peer in peers:
                if peer == core.own.peer:
                    if self.signer.backends or all(c.node != core.own.inception for c in copies):
                        effects += self.signer.watch(peer, page, now)
                elif peer not in core.connected:
                    # During the first attempt, the link may just be opening.
                    effects += self._relay.ask(peer, page, now, may_search=wait.attempts > 1)
                elif core.access.may_hold(peer, name):
                    effects += self._flush(peer, now)
                    effects += self.send(peer, page)
                    is_first = wait.attempts == 1 and wait.command.is_new
                    is_sent = is_first and self._gossip.tree.pacer.has_pushed(peer, page.ids[-1])
                    if not is_sent and self.shares(peer, name):
                        lacking.append(peer)
            if lacking and (len(page.ids) <= DIRECT_COUNT_MAX or wait.attempts > 1):
                held = filter(None, map(core.pending.held, page.ids[-DIRECT_COUNT_MAX:]))
                shown = map(core.hidden.as_shown, held)
                if envelopes := tuple(x.delta.to_bytes() for x in shown if x.delta.body):
                    effects += [x for peer in lacking for x in self.send(peer, Deltas(envelopes))]
        return effects

    def _waiting_for(self, page: WantReceipt) -> list[Token]:
        name, waits = page.namespace, self._waits.items()
        return [token for token, x in waits if x.command.namespace == name and page in x.pages]

    def received(self, message: Record, sender: PeerId, now: Now) -> Effects:
        assert isinstance(message, SignedReceipt)
        passed_on = self._relay.answered(sender, message, now)
        return passed_on + self._check(message, sender)

    def relayed(self, signed: SignedReceipt, signer: Chain) -> Effects:
        """Takes a receipt that came through other nodes."""
        chain = self.core.trust.chain_of(signed.receipt.node_record)
        return self._verify(signed, chain) if chain and chain.identity == signer.identity else []

    def _check(self, message: SignedReceipt, sender: PeerId) -> Effects:
        core, receipt = self.core, message.receipt
        if not self._waiting_for(WantReceipt(receipt.namespace, receipt.ids)):
            return []
        chain = core.trust.chain_of(receipt.node_record)
        if chain is None:  # renewed since the handshake; the next attempt can use it
            return self.send(sender, WantRecords((receipt.node_record,)))
        is_senders = peer_id(chain.identity, chain.org) == sender
        if not is_senders or chain.region != core.contacts.regions.get(sender):
            return []
        return self._verify(message, chain)

    def _verify(self, message: SignedReceipt, chain: Chain) -> Effects:
        core, receipt = self.core, message.receipt
        token, key = core.tokens.fresh(), chain.key
        self._verifying.put(token, message)
        check = Check(key.algorithm, key.octets, receipt.LABEL, receipt.subject, message.signature)
        return [core.verify(self, token, (check,))]

    def verified(self, token: Token, verdicts: tuple[bool, ...], now: Now) -> Effects:
        signed = self._verifying.pop(token)
        return self._count(signed, now) if signed and all(verdicts) else []

    def _copy_of(self, receipt: StorageReceipt) -> Copy | None:
        core, name = self.core, receipt.namespace
        if (chain := receipt.signer(core.trust)) is None:
            return None
        peer = peer_id(chain.identity, chain.org)
        if peer == core.own.peer or core.contacts.speaks(peer, self.version):
            is_holder = core.access.may_hold(peer, name) and (
                chain.region == core.contacts.region_of(peer)
            )
        else:  # this node has never reached it, so only its records can say
            newest = core.trust.node_chain(chain.identity) or chain
            is_holder = (
                core.access.may_hold(core.own.peer, name)
                and chain.org in core.access.holders.of(name)
                and chain.region == newest.region
                and admits(core.access.rules.regions(name), chain.region)
            )
        return receipt.copy_at(chain) if is_holder else None

    def _count(self, signed: SignedReceipt, now: Now) -> Effects:
        receipt, effects = signed.receipt, Effects()
        if (copy := self._copy_of(receipt)) is None:
            return []
        self.copied(receipt, copy)
        if signer := self.core.trust.chain_of(receipt.node_record):
            self.core.stalls.advanced(Work.RECEIPTS, peer_id(signer.identity, signer.org))
        page = WantReceipt(receipt.namespace, receipt.ids)
        for request in self._waiting_for(page):
            copies = self._waits[request].pages[page]
            # A node counts for LMDB and one more backend, however many it claims.
            counted = [each.backend == LMDB for each in copies if each.node == copy.node]
            if (copy.backend == LMDB) not in counted:
                copies[copy] = signed
                effects += self._conclude(request, now)
        return effects

    def _conclude(self, request: Token, now: Now) -> Effects:
        """Ends the wait if its classes are met or its time is up."""
        wait = self._waits[request]
        command, classes, lacking = wait.command, self.classes(wait.command), ""
        for copies in wait.pages.values():
            for copy in [c for c, signed in copies.items() if not self._copy_of(signed.receipt)]:
                del copies[copy]  # revoked, or excluded by a policy, during the wait
            lacking = lacking or shortfall(classes, copies)
        if not lacking and command.is_new:
            lacking = self._policy_obstacle(command, now)
        if lacking and now.monotonic_us < wait.until_us:
            return []
        del self._waits[request]
        if lacking:
            self._note_waiting(wait, now)
        else:
            for peer in wait.targets:  # nothing waits for those that stayed silent
                self.core.stalls.advanced(Work.RECEIPTS, peer)
            self._wait.add(now.monotonic_us - wait.until_us + command.timeout_us)
        receipts = tuple(each for copies in wait.pages.values() for each in copies.values())
        return wait.finished(NotDurable(lacking) if lacking else Durable(classes, receipts))

    def _policy_obstacle(self, command: AwaitDurable, now: Now) -> str:
        core = self.core
        if not core.access.gate.has_lease(command.namespace, now):
            return "the policy lease ended during the wait"
        policy = core.policies.of(command.namespace)
        oldest = core.pending.held(command.ids[0]) if policy else None
        if oldest and not core.access.gate.is_current(oldest.delta.header):
            return "the policy changed during the wait"
        return ""
