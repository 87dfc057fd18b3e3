"""Measures how far replication trails this node's writes, and admits or refuses new ones.

A write is at risk until a holder in another region has confirmed it. If all holders share one
region, any second copy is enough. Logs are hash chains, so one sequence number for each log records
what is confirmed. Storage receipts advance it. So do periodic probes, which ask holders for their
log heads. A confirmation ends when its node is no longer a holder, and the others are asked again.

The node asks connected holders every 5 s while anything is unconfirmed, and again for each status.
`at_risk` also counts writes that are waiting or have timed out. Confirmations survive a restart
(`confirmations`). `max_lag_seconds` refuses a write after waiting 3 s for replication to catch up.
"""

from __future__ import annotations

from collections.abc import Callable, Iterable, Iterator
from functools import cache, partial
from itertools import islice
from typing import Annotated, Final, NamedTuple

from hive.memory.deltas.log import Head, Held
from hive.memory.durability import LMDB, Copy, shortfall
from hive.memory.proofs.storage_receipts import ID, PAGE_COUNT, Ids, StorageReceipt
from hive.protocol import refusals
from hive.protocol.commands import Command, Declined, Done
from hive.protocol.component import Component, Cost
from hive.protocol.core import Effects
from hive.protocol.durability.collecting import ReceiptCollector
from hive.protocol.durability.commands import CheckWrite, MeasureLag
from hive.protocol.durability.confirmations import LOG_COUNT_MAX, Confirmations
from hive.protocol.durability.own_logs import OwnLogs
from hive.protocol.durability.placement import lag_bound_s, required_classes
from hive.protocol.events import Reply, RequestId
from hive.protocol.limits.bounded import BoundedMap
from hive.protocol.machine import earliest
from hive.protocol.messages import IDS_PER_CHECK
from hive.protocol.ports import Write
from hive.protocol.refusals import Refusal
from hive.protocol.state.stalls import Work
from hive.wire.clock import MILLISECOND_US, SECOND_US, MonotonicUs, Now, hlc_wall_us
from hive.wire.codec import Array
from hive.wire.ids import Digest, Inception, PeerId
from hive.wire.schema import Record, record

SAMPLED_COUNT_MAX: Final = 4_096
"""Namespaces that one measurement looks at."""
PROBED_COUNT: Final = 3
"""Holders asked about one namespace."""
PROBE_US: Final = SECOND_US // 2
"""The interval between probes, and how long a measurement waits for their answers."""
CATCH_UP_US: Final = 3 * SECOND_US
"""How long a write waits for the lag to fall below the policy's bound."""


@record("want-log-heads", 1, bytes_max=16_384)
class WantLogHeads(Record):
    """Asks for the last synced delta of some of the sender's logs."""

    chains: Annotated[tuple[Digest, ...], Array(ID, PAGE_COUNT)]


@record("log-heads", 1, bytes_max=16_384)
class LogHeads(Record):
    """The answer to `WantLogHeads`: the head ids of those logs that the sender has."""

    ids: Ids


class Backlog(NamedTuple):
    """The writes at risk, and the age of the oldest."""

    at_risk: int
    lag_ms: int


class LagMonitor(Component):
    """Answers `CheckWrite` and `MeasureLag`. It sends probes only after one of these commands."""

    frames = (WantLogHeads, LogHeads)
    commands = (CheckWrite, MeasureLag)

    def __init__(
        self,
        collector: ReceiptCollector,
        *,
        store_later: Callable[[Iterable[Write]], None],
    ) -> None:
        super().__init__(collector.core)
        self._collector, self._placement = collector, collector.placement
        self._logs = OwnLogs(
            self.core, lambda: (self._placement.inputs(), sorted(collector.signer.backends))
        )
        self._store_later = store_later
        self.confirmations = Confirmations(self.core)
        self.at_partners: BoundedMap[Digest, int] = BoundedMap(LOG_COUNT_MAX)
        """The length that another organisation has confirmed, for logs in `MeasureLag`."""
        self._waiting: dict[RequestId, tuple[str, int]] = {}
        """The namespace ("" for a measurement) and deadline of each unanswered command."""
        self._unanswered: dict[PeerId, None] = {}
        self._watched: dict[str, None] = {}
        """Namespaces with a lag bound that were written since the last probe."""
        self._probe_at_us = 0

    def own_heads(self, namespace: str = "") -> dict[str, list[Head]]:
        """The logs that this node writes, in one namespace or in all. Reads every head there."""
        reader, own = self.core.reader, self.core.own.inception
        names = (namespace,) if namespace else reader.namespaces()
        found = {name: [h for h in reader.heads(name) if h.writer == own] for name in names}
        return {name: heads for name, heads in found.items() if heads}

    def _open_heads(self, namespace: str, now: Now, count_max: int | None = None) -> list[Head]:
        """Up to `count_max` logs of a namespace that are at risk. Stops tracking confirmed ones."""
        heads = filter(None, map(self.core.reader.head, self._logs.take(namespace)))
        at_risk = [head for head, _ in islice(self._unconfirmed(heads, now), count_max)]
        self._logs.put_back(namespace, (head.chain for head in at_risk))
        return at_risk

    def _follow(self, now: Now) -> None:
        # With another set of holders, a copy that counted may no longer count.
        self._logs.follow((self._placement.revision(now), len(self.core.policies.versions)))

    def _at_risk(self, namespace: str, now: Now) -> list[Head]:
        self._follow(now)
        self._logs.complete(namespace)
        return self._open_heads(namespace, now)

    def _sampled(self, now: Now) -> dict[str, list[Head]]:
        """As many logs at risk as fit into one probe, taken round-robin."""
        self._follow(now)
        self._logs.scan_some()
        found, room = {}, PAGE_COUNT
        for name in self._logs.namespaces(SAMPLED_COUNT_MAX):
            found[name] = self._open_heads(name, now, room)
            self._note_progress(name, bool(found[name]), now)
            if (room := room - len(found[name])) <= 0:
                break
        self._store_later(self._logs.mark_writes())
        return found

    def _note_progress(self, namespace: str, is_at_risk: bool, now: Now) -> None:
        """Writes wait for the holders whose copy would count, unless these do not want them."""
        core, peers = self.core, list[PeerId]()
        if is_at_risk:
            remote = self._remote_holders(namespace, now)
            peers = [
                peer
                for peer in self._placement.ranked(namespace, now)
                if not remote or peer in remote
                if peer not in core.connected or self._collector.shares(peer, namespace)
            ]
        if peers:
            what = f"this node's writes to {namespace}"
            core.stalls.waiting(Work.REPLICATION, namespace, what, peers, now.monotonic_us)
        else:
            core.stalls.advanced(Work.REPLICATION, namespace)

    def backlog(self, heads: list[Head], now: Now) -> Backlog:
        """The unconfirmed writes in these logs, which must belong to one namespace."""
        count, oldest_us = 0, now.wall_us
        for head, confirmed in self._unconfirmed(heads, now):
            count += head.sequence - confirmed
            if head.sequence == confirmed + 1:
                oldest_us = min(oldest_us, hlc_wall_us(head.hlc))
                continue
            for held in self.core.reader.chain_slice(head.chain, confirmed + 1, 1):
                oldest_us = min(oldest_us, hlc_wall_us(held.delta.header.stamp))
        return Backlog(count, (now.wall_us - oldest_us) // MILLISECOND_US)

    def _remote_holders(self, namespace: str, now: Now) -> dict[PeerId, Copy]:
        copies = self._placement.holders(namespace, now).items()
        return {peer: copy for peer, copy in copies if copy.region != self.core.own.region}

    def _unconfirmed(self, heads: Iterable[Head], now: Now) -> Iterator[tuple[Head, int]]:
        """The logs of one namespace that are at risk, each with its confirmed length."""
        own, holders, is_remote = self.core.own, set[bytes](), False
        row = max((each.row for each in self._collector.signer.backends.values()), default=0)
        for head in heads:
            if not holders:
                copies = self._placement.holders(head.namespace, now).values()
                holders = {own.inception, *(copy.node for copy in copies)}
                is_remote = any(copy.region != own.region for copy in copies)
            if row and (held := self.core.pending.held(head.delta)) and held.row <= row:
                self._confirm(held, own.inception, own.org, own.region)
            confirmed = self.confirmations.length(head, holders, is_remote=is_remote)
            if confirmed < head.sequence and not self._logs.was_confirmed(head):
                yield head, confirmed

    def _confirm(self, held: Held | None, node: Inception, org: Inception, region: str) -> None:
        if held and self.confirmations.add(held, node, org, region):
            self.core.stalls.advanced(Work.REPLICATION, held.delta.header.namespace)
            self.reschedule()

    def receipt_counted(self, receipt: StorageReceipt, copy: Copy) -> None:
        signer = self.core.trust.chain_of(receipt.node_record)
        if signer and (copy.node, copy.backend) != (self.core.own.inception, LMDB):
            held = self.core.pending.held(receipt.ids[-1], with_proof=False)
            self._confirm(held, signer.identity, signer.org, copy.region)

    def asked(self, request: RequestId, command: Command, now: Now) -> Effects:
        if isinstance(command, MeasureLag):
            self._unanswered.clear()
            self._waiting[request] = "", now.monotonic_us + PROBE_US
            if command.at_partners:
                return [*self._probe_partners(command.at_partners, now), *self._replies(now)]
            return [*self._probe("", now, command.may_connect), *self._replies(now)]
        assert isinstance(command, CheckWrite)
        name = command.namespace
        if refusal := self._unattainable(command, now):
            return [Reply(request, Declined(refusal))]
        self._watch(name, now)
        if not self._excess(name, now):
            return [Reply(request, Done())]
        self._waiting[request] = name, now.monotonic_us + CATCH_UP_US
        return self._probe(name, now)

    def admits(self, command: CheckWrite, now: Now) -> bool:
        """`CheckWrite` without the wait, for a caller that asks again later."""
        self._watch(command.namespace, now)
        return self.refusal(command, now) is None

    def refusal(self, command: CheckWrite, now: Now) -> Refusal | None:
        """Why `CheckWrite` would be declined according to the last measurement, or None."""
        return self._unattainable(command, now) or self._excess(command.namespace, now)

    def _watch(self, namespace: str, now: Now) -> None:
        if lag_bound_s(self.core, namespace):
            if not self._watched:
                self._probe_at_us = now.monotonic_us + PROBE_US
            self._watched[namespace] = None
            self.reschedule()

    def _unattainable(self, command: CheckWrite, now: Now) -> Refusal | None:
        core, name = self.core, command.namespace
        if not core.access.may_hold(core.own.peer, name):
            return None  # ingress refuses it, with a better reason
        classes = required_classes(core, name, command.requested)
        if lacking := shortfall(classes, self._placement.possible_copies(name, now)):
            detail = f"the known holders of {name} provide only {lacking}; nothing was written"
            return Refusal(refusals.DURABILITY_NOT_MET, detail)
        return None

    def _excess(self, namespace: str, now: Now) -> Refusal | None:
        if bound_s := lag_bound_s(self.core, namespace):
            lag_s = self.backlog(self._at_risk(namespace, now), now).lag_ms / 1_000
            if lag_s > bound_s:
                detail = f"{namespace} lags by {lag_s:.1f} s and its policy allows {bound_s} s"
                return Refusal(refusals.REPLICATION_LAG, detail)
        return None

    @property
    def deadline(self) -> MonotonicUs | None:
        save_at_us = self.confirmations.save_at_us
        if save_at_us is None and not self._watched and not self._waiting:
            return None
        return earliest(save_at_us, self._probe_deadline())

    def _probe_deadline(self) -> MonotonicUs | None:
        probe_at_us = self._probe_at_us if self._watched else None
        return earliest(probe_at_us, *[until_us for _, until_us in self._waiting.values()])

    def ticked(self, now: Now) -> Effects:
        save_at_us = self.confirmations.save_at_us
        if save_at_us is not None and save_at_us <= now.monotonic_us:
            self._store_later(self.confirmations.save(now.monotonic_us))
        if (due_us := self._probe_deadline()) is None or now.monotonic_us < due_us:
            return []
        effects = [each for name in self._watched for each in self._probe(name, now)]
        self._watched = {name: None for name, _ in self._waiting.values() if name}
        self._probe_at_us = now.monotonic_us + PROBE_US
        return [*effects, *self._replies(now)]

    def _replies(self, now: Now) -> Effects:
        effects: Effects = []
        for request, (name, until_us) in list(self._waiting.items()):
            refusal = self._excess(name, now) if name else None
            if now.monotonic_us >= until_us or not (refusal if name else self._unanswered):
                del self._waiting[request]
                effects.append(Reply(request, Declined(refusal) if refusal else Done()))
        return effects

    def _probe(self, namespace: str, now: Now, may_connect: bool = True) -> Effects:
        wanted: dict[PeerId, list[Digest]] = {}
        logs = {namespace: self._at_risk(namespace, now)} if namespace else self._sampled(now)
        for name, heads in logs.items():
            chains = [head.chain for head in heads]
            for peer in self._witnesses(name, now, may_connect) if chains else ():
                wanted.setdefault(peer, []).extend(chains)
        return self._ask_for_heads(wanted)

    def _probe_partners(self, heads: tuple[Head, ...], now: Now) -> Effects:
        core, placement = self.core, self._placement
        logs: dict[str, list[Digest]] = {}
        for head in core.stream.sample(heads, PAGE_COUNT):
            logs.setdefault(head.namespace, []).append(head.chain)
            self.at_partners.put(head.chain, self.at_partners.get(head.chain) or 0)
        wanted: dict[PeerId, list[Digest]] = {}
        for name, chains in logs.items():
            partners = filter(self._is_partner, placement.ranked(name, now))
            live = list(filter(placement.is_reachable, partners))
            ready = [peer for peer in live if self._collector.shares(peer, name)]
            if not ready:
                self._collector.pin([p for p in live if p not in core.connected][:1], now)
            for peer in core.stream.sample(ready, PROBED_COUNT):
                wanted.setdefault(peer, []).extend(chains)
        return self._ask_for_heads(wanted)

    def _is_partner(self, peer: PeerId) -> bool:
        contact = self.core.contacts.get(peer)
        return contact is not None and contact.chain.org != self.core.own.org

    def _ask_for_heads(self, wanted: dict[PeerId, list[Digest]]) -> Effects:
        core, effects = self.core, Effects()
        for peer, chains in wanted.items():
            self._unanswered[peer] = None
            effects += self.send(peer, WantLogHeads(tuple(core.stream.sample(chains, PAGE_COUNT))))
        return effects

    def _witnesses(self, namespace: str, now: Now, may_connect: bool) -> list[PeerId]:
        """A few connected holders to probe, in other regions if there are holders there."""
        core, remote = self.core, self._remote_holders(namespace, now)
        ranked = [p for p in self._placement.ranked(namespace, now) if not remote or p in remote]
        live = [peer for peer in ranked if self._placement.is_reachable(peer)]
        ready = [
            p
            for p in live
            if core.access.may_hold(p, namespace) and self._collector.shares(p, namespace)
        ]
        if may_connect and not ready:
            useful = ranked if lag_bound_s(core, namespace) else live
            self._collector.pin([p for p in useful if p not in core.connected][:1], now)
        return list(core.stream.sample(ready, PROBED_COUNT))

    def cost(self, message: Record) -> Cost:
        return 1 + PAGE_COUNT // IDS_PER_CHECK, 0

    def received(self, message: Record, sender: PeerId, now: Now) -> Effects:
        core = self.core
        may_hold = cache(partial(core.access.may_hold, sender))
        if isinstance(message, WantLogHeads):
            heads = filter(None, map(core.reader.head, message.chains))
            ids = tuple(head.delta for head in heads if may_hold(head.namespace))
            return self.send(sender, LogHeads(ids))
        assert isinstance(message, LogHeads)
        self._unanswered.pop(sender, None)
        contact = core.contacts.get(sender)
        for held in filter(None, (core.pending.held(id, with_proof=False) for id in message.ids)):
            if contact and may_hold(held.delta.header.namespace):
                region = core.contacts.regions.get(sender) or core.own.region
                self._confirm(held, contact.chain.identity, contact.chain.org, region)
                header = held.delta.header
                known = self.at_partners.get(header.chain)
                if known is not None and self._is_partner(sender):
                    self.at_partners.put(header.chain, max(known, header.sequence))
        return self._replies(now)
