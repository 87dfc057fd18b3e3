"""The peer's component for coordination: sends requests to orderers, and hosts replicas.

When coordination ends, the table is *closed*. Every acknowledged change is on every replica, and a
replica that knows of the end confirms no more. So any one of them answers reads by itself.
"""

from __future__ import annotations

from collections.abc import Callable
from dataclasses import field
from typing import Final

from hive.lazy_dataclass import dataclass
from hive.policy.table import overlaps
from hive.protocol.commands import Answer, BackgroundCommand, Command
from hive.protocol.component import Component, Cost
from hive.protocol.consensus.service import Governance
from hive.protocol.coordination.leases import LEASE, Lease, OrdererLeases
from hive.protocol.coordination.liveness import ROUND_TRIP_US_MAX, Liveness
from hive.protocol.coordination.messages import (
    ANY_REVISION,
    Change,
    OrderReply,
    OrderRequest,
    Replicate,
    Replicated,
    Status,
    Verb,
    handover_request,
)
from hive.protocol.coordination.replica import Replica
from hive.protocol.coordination.table import SOLO, Entry, Table, pack, unpack
from hive.protocol.core import Effects
from hive.protocol.events import Reply, RequestId, Store
from hive.protocol.limits.backoff import Delays, Retry, RoundTrip
from hive.protocol.machine import Token, earliest
from hive.protocol.pins import StreamPins
from hive.protocol.ports import DropMeta, PutMeta
from hive.protocol.refusals import Refusal
from hive.protocol.state.stalls import Work
from hive.wire.clock import SECOND_US, MonotonicUs, Now
from hive.wire.ids import PeerId
from hive.wire.schema import Record

TIMEOUT_US: Final = 15 * SECOND_US
DELAYS: Final = Delays(SECOND_US // 4, SECOND_US)
LINK_WAIT_US: Final = 4 * SECOND_US
"""How long a request waits for a link to the orderer before it asks for a handover."""
REQUEST_COUNT_MAX: Final = 1_024
CLOSED_TERM: Final = 0
"""The term of a read of a closed table. No orderer has it, and no other read can get its answer."""
REVIEW_US: Final = SECOND_US
"""How often all replicas are checked against the policies. An event advances only its own."""


@dataclass(frozen=True, slots=True)
class Order(BackgroundCommand):
    """Asks the orderer of a prefix, or its successor; answered by `Ordered`."""

    prefix: str
    verb: Verb
    nonce: int
    changes: tuple[Change, ...] = ()


@dataclass(frozen=True, slots=True)
class Ordered(Answer):
    status: Status
    entries: tuple[Entry, ...] = ()
    is_uncertain: bool = False
    """Whether an orderer that did not answer may have carried the request out."""
    is_orderer_silent: bool = False
    """Whether nothing at all came from the orderer's node during the request."""


@dataclass(slots=True)
class _Pending:
    id: RequestId
    order: Order
    ends_us: int
    retry: Retry
    asked: dict[int, PeerId]
    """The orderer of each term in which the request was sent."""
    asked_replicas: list[PeerId] = field(default_factory=list)
    """The replicas of a closed table that were asked. Any of them may answer late."""

    @property
    def recipients(self) -> list[PeerId]:
        return [*self.asked.values(), *self.asked_replicas]


class Coordination(Component):
    frames = (OrderRequest, OrderReply, Replicate, Replicated)
    commands = (Order,)

    def __init__(
        self,
        governance: Governance,
        pins: StreamPins,
        interest_of: Callable[[PeerId], tuple[str, ...]],
    ) -> None:
        super().__init__(governance.core)
        self._governance, self._pins, self._interest_of = governance, pins, interest_of
        self.leases = OrdererLeases(self.core, governance.members, self._leases_changed)
        governance.log.register(self.leases)
        self.liveness = Liveness(self.core.stream)
        self._answer_time = RoundTrip(ROUND_TRIP_US_MAX)
        self._replicas: dict[str, Replica] = {}
        self._due_us: dict[str, int] = {}
        """The deadline of each replica that has one."""
        self._review_at_us = 0
        self._pending: dict[tuple[int, int], _Pending] = {}
        self._writing: dict[Token, Replica] = {}
        self._effects: Effects = []
        self._deadline: MonotonicUs | None = None
        self._has_new_leases = False

    def _leases_changed(self) -> None:
        self._has_new_leases, self._deadline = True, MonotonicUs(0)

    @property
    def deadline(self) -> MonotonicUs | None:
        return self._deadline

    def cost(self, message: Record) -> Cost:
        return 1 + len(message.changes) // 4 if isinstance(message, OrderRequest) else 1, 0

    def ticked(self, now: Now) -> Effects:
        is_due = self._deadline is not None and self._deadline <= now.monotonic_us
        return self._advance(now) if is_due else []

    def asked(self, request: RequestId, command: Command, now: Now) -> Effects:
        assert isinstance(command, Order)
        retry = Retry(DELAYS.at_least(2 * self._answer_time.mean_us))
        pending = _Pending(request, command, now.monotonic_us + TIMEOUT_US, retry, {})
        if command.verb == Verb.UNLOCK:  # sent once, because a lock also times out
            if cancelled := self._pending.get((command.nonce, Verb.LOCK)):
                self._finish(cancelled, Ordered(Status.UNAVAILABLE))
            self._ask(pending, now)
            self._finish(pending, Ordered(Status.OK))
        elif len(self._pending) < REQUEST_COUNT_MAX:
            self._pending[command.nonce, command.verb] = pending
        else:
            self._finish(pending, Ordered(Status.UNAVAILABLE))
        return self._advance(now, command.prefix)

    def connected(self, peer: PeerId, now: Now) -> Effects:
        self.liveness.reconnected(peer)
        return []

    def received(self, message: Record, sender: PeerId, now: Now) -> Effects:
        self.liveness.heard(sender, now.monotonic_us)
        if isinstance(message, OrderReply):
            self._answered(sender, message)
            return self._advance(now)
        assert isinstance(message, OrderRequest | Replicate | Replicated)
        core, prefix = self.core, message.prefix
        may_hold = prefix in core.policies.prefixes and core.access.may_hold(sender, prefix)
        if may_hold and isinstance(message, OrderRequest) and self.leases.is_closed(prefix):
            self._read_closed(sender, message)
            return self._advance(now)
        if not may_hold or (replica := self._replica(prefix, now)) is None:
            return []
        if isinstance(message, Replicate):
            replica.replicate(sender, message, now)
        elif isinstance(message, Replicated):
            replica.acknowledged(sender, message, now)
        elif message.verb == Verb.READ or self._is_owner(sender, prefix):
            replica.submit(sender, message, now)
        return self._advance(now, prefix)

    def _read_closed(self, sender: PeerId, request: OrderRequest) -> None:
        is_replica = self.core.own.peer in self.leases.of(request.prefix).peers
        if not (is_replica and (request.verb, request.term) == (Verb.READ, CLOSED_TERM)):
            return
        if not (table := Table(self.core.reader, request.prefix)).is_damaged:
            entries = pack(table.entry(each.key) for each in request.changes)
            reply = OrderReply(request.nonce, request.verb, int(Status.OK), entries)
            self.post(sender, request.prefix, reply)

    def _is_owner(self, peer: PeerId, prefix: str) -> bool:
        return self.core.contacts.org_of(peer) in self.core.access.holders.owners(prefix)

    def stored(self, token: Token, now: Now) -> Effects:
        if (replica := self._writing.pop(token, None)) is None:
            return []
        replica.stored(now)
        return self._advance(now, replica.prefix)

    def store_failed(self, token: Token, refusal: Refusal, now: Now) -> Effects:
        if replica := self._writing.pop(token, None):
            replica.store_failed(now)
            self._due_us[replica.prefix] = 0
            self._deadline = MonotonicUs(0)
        return []

    def _replica(self, prefix: str, now: Now) -> Replica | None:
        """This node's replica, with the current lease; None if it may not have one."""
        core, replica = self.core, self._replicas.get(prefix)
        if prefix != SOLO and not (
            self.leases.is_coordinated(prefix) and core.access.may_hold(core.own.peer, prefix)
        ):
            if replica and not replica.is_writing:
                del self._replicas[prefix]
            return None
        if replica is None:
            replica = self._replicas[prefix] = Replica(self, prefix)
            self._review_at_us = 0
        replica.follow(self.leases.of(prefix), now)
        return replica

    def _advance(self, now: Now, *touched: str) -> Effects:
        """Advances the replicas that an event has touched, and those that are due."""
        self.reschedule()
        now_us, own = now.monotonic_us, self.core.own.peer
        prefixes = [*touched, *(x for x, due_us in self._due_us.items() if due_us <= now_us)]
        if self._has_new_leases:
            self._has_new_leases, self._review_at_us = False, 0
            prefixes += [x.prefix for x in self.leases.by_prefix.values() if own in x.peers]
            for pending in self._pending.values():
                pending.retry.reset()
        for pending in list(self._pending.values()):
            if pending.ends_us <= now_us:
                self._time_out(pending, now)
            elif pending.retry.due_us <= now_us:
                pending.retry.attempted(now_us)
                pending.retry.due_us = min(pending.retry.due_us, pending.ends_us)
                self._ask(pending, now)
                prefixes.append(pending.order.prefix)
        if needs_pins := self._review_at_us <= now_us:
            self._review_at_us = now_us + REVIEW_US
            prefixes += self._replicas
        for prefix in dict.fromkeys(prefixes):
            needs_pins |= self._advance_replica(prefix, now)
        if needs_pins:
            needed = {x for r in self._replicas.values() for x in (*r.lease.peers, *r.probed)}
            for prefix in filter(self.leases.is_closed, self._asked_prefixes()):
                needed.update(self.leases.of(prefix).peers)
            self._pins.keep(self, sorted(needed))
        self._deadline = earliest(
            min(self._due_us.values(), default=None),
            min([each.retry.due_us for each in self._pending.values()], default=None),
        )
        effects, self._effects = self._effects, []
        return effects

    def _advance_replica(self, prefix: str, now: Now) -> bool:
        """Returns whether the nodes that it needs streams to may have changed."""
        self._due_us.pop(prefix, None)
        if (replica := self._replica(prefix, now)) is None:
            return True
        probed = replica.probed
        replica.advance(now)
        if (due_us := replica.deadline) is not None:
            self._due_us[prefix] = due_us
        return replica.probed != probed

    # This node's requests.

    def _asked_prefixes(self) -> list[str]:
        return [each.order.prefix for each in self._pending.values()]

    def _ask_closed(self, pending: _Pending) -> None:
        """Asks each reachable replica in turn."""
        order, own = pending.order, self.core.own.peer
        replicas = self.leases.successors(self.leases.of(order.prefix))
        if not (reached := [x for x in replicas if x == own or x in self.core.connected]):
            return
        peer = reached[(pending.retry.attempt_count - 1) % len(reached)]
        if peer not in pending.asked_replicas:
            pending.asked_replicas.append(peer)
        request = OrderRequest(
            order.prefix, CLOSED_TERM, order.nonce, int(Verb.READ), order.changes
        )
        if peer == own:
            self._read_closed(own, request)
        else:
            self.post(peer, order.prefix, request)

    def _ask(self, pending: _Pending, now: Now) -> None:
        order, own = pending.order, self.core.own.peer
        if (replica := self._replica(order.prefix, now)) is None:
            if order.verb == Verb.READ and self.leases.is_closed(order.prefix):
                self._ask_closed(pending)
            return
        term, orderer = replica.lease.term, next(iter(replica.lease.peers), own)
        request = OrderRequest(order.prefix, term, order.nonce, int(order.verb), order.changes)
        if replica.orderer:
            pending.asked[term] = own
            replica.submit(own, request, now)
        elif orderer in self.core.connected:
            pending.asked[term] = orderer
            self.post(orderer, order.prefix, request)
        elif orderer != own:
            self._ask_for_handover(replica.lease, pending, now)
        if pending.retry.attempt_count > 1 or term not in pending.asked:
            replica.needed(now)

    def _ask_for_handover(self, lease: Lease, pending: _Pending, now: Now) -> None:
        """Asks a linked backup to become the orderer, or another holder if that does not help."""
        waited_us = now.monotonic_us - pending.ends_us + TIMEOUT_US
        if waited_us < LINK_WAIT_US:
            return
        linked = [x for x in self.storing(lease.prefix) if x in self.core.connected]
        backups = [x for x in linked if x in lease.peers]
        if candidates := backups if backups and waited_us < 2 * LINK_WAIT_US else linked:
            peer = candidates[self.core.stream.below(len(candidates))]
            self.post(peer, lease.prefix, handover_request(lease.prefix, lease.term))

    def _answered(self, sender: PeerId, reply: OrderReply) -> None:
        pending = self._pending.get((reply.nonce, reply.verb))
        if pending is None or sender not in pending.recipients:
            return
        entries = tuple(unpack(reply.entries))
        if any(each.revision >= ANY_REVISION for each in entries):
            return
        if [x.key for x in entries] == [x.key for x in pending.order.changes]:
            self.core.stalls.advanced(Work.CLAIMS, pending.order.prefix)
            is_uncertain = len(pending.recipients) > 1
            if self.core.now and not is_uncertain and reply.verb != Verb.LOCK:
                self._answer_time.add(self.core.now.monotonic_us - pending.ends_us + TIMEOUT_US)
            self._finish(pending, Ordered(Status(reply.status), entries, is_uncertain))

    def _time_out(self, pending: _Pending, now: Now) -> None:
        core, prefix = self.core, pending.order.prefix
        lease, began_us = self.leases.of(prefix), pending.ends_us - TIMEOUT_US
        others = [x for x in lease.peers or self.leases.holders(prefix) if x != core.own.peer]
        silent = [x for x in others if not self.liveness.was_heard(x, began_us)]
        is_orderer_silent = any(x in silent for x in lease.peers[:1])
        if prefix != SOLO and (silent or pending.order.verb != Verb.LOCK):  # a lock may be taken
            unlinked = [x for x in others if x not in core.connected]
            core.stalls.waiting(
                Work.CLAIMS,
                prefix,
                f"claims and keys in {prefix}",
                lease.peers[:1] if is_orderer_silent else silent or others,
                now.monotonic_us,
                waited_us=TIMEOUT_US,
                has_failed=True,
                is_waiting=lambda: (
                    self.leases.of(prefix) == lease
                    and not any(x in core.connected for x in unlinked)
                ),
            )
        self._finish(
            pending, Ordered(Status.UNAVAILABLE, (), bool(pending.recipients), is_orderer_silent)
        )

    def _finish(self, pending: _Pending, answer: Ordered) -> None:
        self._pending.pop((pending.order.nonce, pending.order.verb), None)
        self._effects.append(Reply(pending.id, answer))
        if pending.order.prefix not in self._replicas:  # release the streams to a closed table
            self._review_at_us = 0

    # `replica.Host`.

    def storing(self, prefix: str, namespace: str = "") -> list[PeerId]:
        wanted = namespace or prefix
        holders = self.leases.holders(prefix)
        return [x for x in holders if any(overlaps(wanted, each) for each in self._interest_of(x))]

    def post(self, peer: PeerId, prefix: str, message: Record) -> None:
        if peer == self.core.own.peer:
            assert isinstance(message, OrderReply)
            self._answered(peer, message)
        elif self.core.access.may_hold(peer, prefix):
            self._effects += self.send(peer, message)

    def store(self, prefix: str, writes: tuple[PutMeta | DropMeta, ...]) -> None:
        token = self.store_token()
        self._writing[token] = self._replicas[prefix]
        self._effects.append(Store(token, writes))

    def propose(self, lease: Lease, now: Now) -> None:
        log = self._governance.log
        if log.voter and self._pending:
            log.voter.has_client = True
        log.propose(LEASE, lease.to_body(), now)
        self._governance.wake()
