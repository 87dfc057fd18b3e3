"""One node's part in replicating a table: as orderer, as backup, or as candidate for the lease.

This is primary-backup replication with the governance log as configuration master, as in Vertical
Paxos. The orderer answers only after *every* replica of its lease has stored the batch, and that
includes reads. So any replica has all acknowledged changes, and any replica can end a term by not
answering. No clock is involved in that.

To take over, or to replace a backup, a replica probes for live holders, leaves the old session,
copies its table to them, and proposes the next lease. The log accepts one successor for each term.

A holder whose interest leaves the prefix out does not become a replica. If it is one already, the
orderer replaces it, but until then it plays its part, because its table may be needed.

Slowness must not end a term. A replica that still hears the orderer refuses a backup's probe, like
Raft's pre-vote. A backup that holds up the others is left out, and stays out for a while.
A node whose own write hangs answers no probe, so that the others replace it.

The orderer must be reachable, which only the other holders can tell. One without a link to it sends
a *handover request* to another holder. If that one has links to all replicas, it passes the request
on to the orderer and takes over; the orderer first makes it a backup if necessary. The role comes
to rest at a node that all can reach, because then nobody asks.

A node cannot tell a restart from a revert of its disk. It is *intact* only if it joined the lease's
session in this process. A candidate that is not needs another replica of the lease to confirm that
its table is not behind.
"""

from __future__ import annotations

from collections.abc import Iterable, Mapping
from dataclasses import replace
from typing import Final, NamedTuple, Protocol

from hive.protocol.coordination.leases import REPLICA_COUNT, Lease, OrdererLeases
from hive.protocol.coordination.liveness import Liveness
from hive.protocol.coordination.messages import (
    ANY_REVISION,
    OrderRequest,
    Replicate,
    Replicated,
    Step,
    Verb,
    handover_request,
)
from hive.protocol.coordination.orderer import LOCK_GRACE_US, Batch, Orderer
from hive.protocol.coordination.table import PAGE_COUNT, SOLO, Position, Table
from hive.protocol.coordination.transfer import Transfer
from hive.protocol.core import Core
from hive.protocol.limits.bounded import BoundedMap
from hive.protocol.machine import earliest
from hive.protocol.ports import DropMeta, PutMeta
from hive.wire.clock import SECOND_US, Now
from hive.wire.ids import PeerId
from hive.wire.schema import Record

HEARTBEAT_US: Final = SECOND_US
SILENCE_US: Final = 3 * SECOND_US
"""A backup campaigns after this long without a frame from the orderer, plus up to a second."""
HEARD_US: Final = 2 * SECOND_US
"""An orderer that was heard within this time is alive, and has this long to refuse a probe."""
PROBE_US: Final = SECOND_US // 2
PROBE_COUNT_MAX: Final = 8
DISK_PAUSE_US: Final = 10 * SECOND_US
"""How long a node stays out after a failed write, so that the others replace it."""
HANDOVER_PAUSE_US: Final = 30 * SECOND_US
"""A node that handed over does not take the role back on request for this long. So a third node
gets its turn, and the role moves rarely if no node can be reached by all."""
RECRUIT_PAUSE_US: Final = 5 * SECOND_US
"""A backup that was added for a handover has this long to take over before another is added."""
_EMPTY: Final = dict.fromkeys(range(PAGE_COUNT), b"")


class Host(Protocol):
    core: Core
    leases: OrdererLeases
    liveness: Liveness

    def storing(self, prefix: str) -> list[PeerId]:
        """The holders, without those whose interest is known to leave out the whole prefix."""

    def post(self, peer: PeerId, prefix: str, message: Record) -> None:
        """Sends a frame, perhaps to this node."""

    def store(self, prefix: str, writes: tuple[PutMeta | DropMeta, ...]) -> None:
        """Leads to `Replica.stored` or `Replica.store_failed`."""

    def propose(self, lease: Lease, now: Now) -> None:
        """Submits a lease to the governance log."""


class _Write(NamedTuple):
    position: Position
    pages: Mapping[int, bytes]
    cause: tuple[PeerId, Replicate] | None


class Replica:
    """Call `advance` after every other method, and at `deadline`."""

    def __init__(self, host: Host, prefix: str) -> None:
        self._host, self._core, self._own = host, host.core, host.core.own.peer
        self.prefix, self.lease = prefix, Lease(prefix)
        self.table = Table(host.core.reader, prefix)
        self.orderer = Orderer(self.table, 0) if prefix == SOLO else None
        self.probed: list[PeerId] = []
        self._session = 0
        """The only session whose updates this node accepts."""
        self._joined: BoundedMap[int, None] = BoundedMap(64)
        self._timer_us: int | None = None
        """The orderer's next heartbeat, or another node's next step towards a campaign."""
        self._paused_until_us = self._led_until_us = 0
        self._takes_over_from_us = self._recruits_from_us = 0
        self._chosen_backups: list[PeerId] = []
        """If set, the next step is a campaign with these backups, without probes."""
        self._is_probing = False
        self._alive: dict[PeerId, None] = {}
        """Who has answered lately. An answer that is late for one campaign counts in the next."""
        self._transfer: Transfer | None = None
        self._purpose: Batch | Lease | None = None
        self._write: _Write | None = None
        self._write_began_us = 0
        self._incoming: tuple[int, int, dict[int, bytes]] = (0, 0, {})
        """A transfer, its next part and its pages so far."""

    @property
    def deadline(self) -> int | None:
        if self._write:
            return None
        if self._transfer:
            return self._transfer.deadline
        return earliest(self._timer_us, self.orderer.deadline if self.orderer else None)

    def is_intact(self) -> bool:
        return self.lease.session in self._joined

    def follow(self, lease: Lease, now: Now) -> None:
        """Takes the role that the log's current lease gives this node."""
        if lease.term == self.lease.term:
            return
        self.lease, self.probed, self._led_until_us = lease, [], 0
        self._stand_by(now)
        if lease.peers[:1] == [self._own] and lease.session == self._session:
            grace_us = LOCK_GRACE_US if lease.peers[1:] else 0
            self.orderer = Orderer(self.table, lease.term, now.monotonic_us + grace_us)
            self._timer_us = now.monotonic_us
        elif self._own not in lease.peers or len(lease.peers) == 1:
            self._timer_us = None  # until a request needs an orderer

    def needed(self, now: Now) -> None:
        """A request is waiting for an orderer."""
        if self._timer_us is None and not self.orderer:
            self._timer_us = now.monotonic_us

    def submit(self, sender: PeerId, request: OrderRequest, now: Now) -> None:
        self.needed(now)
        if request == handover_request(self.prefix, self.lease.term):
            if self.orderer:
                self._hand_over(sender, now)
            else:
                self._offer_to_take_over(request, now)
        elif self.orderer and request.term == self.lease.term:
            self.orderer.submit(sender, request)

    def advance(self, now: Now) -> None:
        while not self._write and self._step(now):
            pass
        for peer, message in self._transfer.take_due(now.monotonic_us) if self._transfer else ():
            self._host.post(peer, self.prefix, message)

    def _step(self, now: Now) -> bool:
        """Returns whether there may be more to do."""
        is_due = self._timer_us is not None and self._timer_us <= now.monotonic_us
        if transfer := self._transfer:
            if not transfer.awaited:
                self._transferred(now)
            elif transfer.fails_at_us <= now.monotonic_us:
                for peer in transfer.awaited:
                    self._host.liveness.stalled(peer, now.monotonic_us)
                self._transfer_failed(now, is_stalled=True)
            return self._transfer is None
        if self.orderer:
            return self._order(self.orderer, is_due, now)
        if self._chosen_backups:
            self.probed, self._alive = self._chosen_backups, dict.fromkeys(self._chosen_backups)
            self._campaign(now)
            return True
        if self._is_probing and (is_due or self._are_probes_answered(now)):
            self._campaign(now)
            return True
        if is_due:
            self._timer_us = None
            if self._may_succeed(self._own):
                self._is_probing = self._is_eligible()
                if self._is_probing:
                    self._timer_us = now.monotonic_us + self._probe_us(now)
                self._probe()
        return is_due

    def _stand_by(self, now: Now) -> None:
        """Stops ordering or campaigning. The senders of unanswered requests repeat them."""
        self.orderer = self._transfer = self._purpose = None
        self._is_probing, self._alive, self._chosen_backups = False, {}, []
        self._timer_us = now.monotonic_us + SILENCE_US + self._core.stream.bits(20)

    # The orderer.

    def backups(self) -> list[PeerId]:
        return [peer for peer in self.lease.peers if peer != self._own]

    def _order(self, orderer: Orderer, is_heartbeat: bool, now: Now) -> bool:
        recruits = [x for x in self._fast(self._alive, now) if x not in self.lease.peers]
        if recruits or (is_heartbeat and self._has_needless_backup()):
            self._reconfigure([*self.backups(), *recruits], now)
            return True
        if is_heartbeat:
            self._timer_us = now.monotonic_us + HEARTBEAT_US
            if len(self.lease.replicas) < REPLICA_COUNT:
                self._alive = {}
                self._probe()
        batch = orderer.decide(now, self._core.clock.confirmed_ms(now))
        if not (batch.replies or is_heartbeat):
            return False
        if batch.pages:
            self._store(_Write(batch.position, batch.pages, None), now)
        header, self._purpose = self._header(Step.UPDATE, batch.position), batch
        self._send(header, batch.pages, self.backups(), now)
        return True

    def _has_needless_backup(self) -> bool:
        """Whether a backup does not store the prefix, and a campaign would succeed without it."""
        storing = self._host.storing(self.prefix)
        kept = [each for each in self.backups() if each in storing]
        return kept != self.backups() and (bool(kept) or len(storing) <= 2)

    def _reconfigure(self, alive: Iterable[PeerId], now: Now) -> None:
        """Stops ordering, to campaign at once with other backups."""
        self._stand_by(now)
        self._timer_us, self._alive = now.monotonic_us, dict.fromkeys(alive)

    def _send(
        self, header: Replicate, pages: Mapping[int, bytes], peers: list[PeerId], now: Now
    ) -> None:
        round_trip_us = self._host.liveness.round_trip.mean_us
        self._transfer = Transfer(header, pages, peers, now.monotonic_us, round_trip_us)

    def _header(self, step: Step, position: Position) -> Replicate:
        number = 1 + self._core.stream.bits(62)
        return Replicate(self.prefix, self.lease.term, int(step), self._session, number, *position)

    def acknowledged(self, sender: PeerId, answer: Replicated, now: Now) -> None:
        transfer = self._transfer
        if answer.transfer == 0 and sender in self.probed:
            if not answer.is_refused:
                self._alive[sender] = None
            elif self._is_probing and sender in self.lease.peers:
                self._stand_by(now)
        elif (
            transfer and answer.transfer == transfer.header.transfer and sender in transfer.awaited
        ):
            if answer.is_refused:
                self._transfer_failed(now)
                return
            if not transfer.is_answered:
                self._host.liveness.round_trip.add(now.monotonic_us - transfer.began_at_us)
            transfer.acknowledged(sender, answer.next_part, now.monotonic_us)

    def _transferred(self, now: Now) -> None:
        purpose, self._transfer = self._purpose, None
        if isinstance(purpose, Batch):
            for peer, reply in purpose.replies:
                self._host.post(peer, self.prefix, reply)
        elif purpose:
            self._stand_by(now)
            self._host.propose(purpose, now)

    def _transfer_failed(self, now: Now, *, is_stalled: bool = False) -> None:
        """A candidate that was refused, or that nobody answered, lets the others campaign first."""
        assert self._transfer is not None
        confirmed = [x for x in self._transfer.peers if x not in self._transfer.awaited]
        if self.orderer or (is_stalled and confirmed):
            self._reconfigure(confirmed, now)
        else:
            self._stand_by(now)

    # A handover.

    def _offer_to_take_over(self, request: OrderRequest, now: Now) -> None:
        replicas, others = self.lease.peers, self.backups()
        is_paused = now.monotonic_us < max(self._takes_over_from_us, self._paused_until_us)
        if is_paused or not replicas or replicas[0] == self._own:
            return
        is_linked = all(each in self._core.connected for each in others)
        if not is_linked or self._own not in self._host.storing(self.prefix):
            return
        if self._own in replicas:
            if self._session != self.lease.session or self._transfer:
                return  # a campaign is already under way
            self._stand_by(now)
            self._chosen_backups = others
        self._host.post(replicas[0], self.prefix, request)

    def _hand_over(self, successor: PeerId, now: Now) -> None:
        """Stops ordering, and campaigns again if the successor does not take over."""
        if successor in self.lease.peers:
            self._takes_over_from_us = now.monotonic_us + HANDOVER_PAUSE_US
            self._stand_by(now)
        elif self._recruits_from_us <= now.monotonic_us:
            self._recruits_from_us = now.monotonic_us + RECRUIT_PAUSE_US
            self._stand_by(now)
            self._chosen_backups = [successor, *self.backups()]

    # A candidate.

    def _may_succeed(self, peer: PeerId) -> bool:
        leases = self._host.leases
        return peer in (leases.successors(self.lease) or leases.holders(self.prefix))

    def _is_eligible(self) -> bool:
        """If no holder stores the prefix, claims still need an orderer."""
        storing = self._host.storing(self.prefix)
        return not storing or self._own in (*storing, *self.lease.peers)

    def _fast(self, peers: Iterable[PeerId], now: Now) -> list[PeerId]:
        return [x for x in peers if not self._host.liveness.is_slow(x, now.monotonic_us)]

    def _are_probes_answered(self, now: Now) -> bool:
        """A slow backup is not waited for, unless there is no other. The orderer always is."""
        awaited = [x for x in self.lease.peers[:1] if x in self.probed]
        awaited += self._fast(self.probed, now) or self.probed
        return all(x in self._alive for x in awaited)

    def _probe_us(self, now: Now) -> int:
        liveness, since_us = self._host.liveness, now.monotonic_us - HEARD_US
        is_busy = any(liveness.was_heard(x, since_us) for x in self.lease.peers[:1])
        return HEARD_US if is_busy else PROBE_US + liveness.round_trip.mean_us

    def _probe(self) -> None:
        """Asks the replicas first, then connected holders, then others in a random order.

        A node that may not campaign sends them an empty request instead, so that one of them does.
        """
        core, replicas = self._core, self.lease.peers
        wanted = {*replicas, *self._host.storing(self.prefix)} - {self._own}
        others = [x for x in self._host.leases.holders(self.prefix) if x in wanted]
        others.sort(
            key=lambda x: (x not in replicas, x not in core.connected, core.stream.bits(16))
        )
        self.probed = others[:PROBE_COUNT_MAX]
        probe: Record = Replicate(self.prefix, self.lease.term, int(Step.PROBE))
        if not self._is_eligible():
            probe = OrderRequest(self.prefix, self.lease.term, 0, int(Verb.READ), ())
        for peer in self.probed:
            self._host.post(peer, self.prefix, probe)

    def _campaign(self, now: Now) -> None:
        lease, table, holders = self.lease, self.table, self._host.leases.holders(self.prefix)
        successors = self._host.leases.successors(lease)
        backups = [x for x in self.probed if x in self._alive and x in holders]
        is_unsure = len(successors) > 1 and not self.is_intact()
        storing = self._host.storing(self.prefix)
        backups = [x for x in backups if x in (successors if is_unsure else storing)]
        needs_backup = is_unsure or len(storing) > 2
        if (fast := self._fast(backups, now)) or not needs_backup:
            backups = fast
        del backups[REPLICA_COUNT - 1 :]
        self._stand_by(now)
        # A damaged table is given up only if every other replica confirms that it has no better.
        needs_all = is_unsure and table.is_damaged and len(backups) < len(successors) - 1
        if self._own not in holders or (needs_backup and not backups) or needs_all:
            self._timer_us = now.monotonic_us + HEARTBEAT_US
            return
        is_new = bool(lease.term) and (not successors or table.is_damaged)
        position, pages = (Position(), _EMPTY) if is_new else (table.position, table.pages)
        if is_new and not table.is_damaged:
            self._store(_Write(position, pages, None), now)
        self._session = 1 + self._core.stream.bits(62)
        self._joined.put(self._session, None)
        self._purpose = replace(
            lease,
            session=self._session,
            emptied_ms=int(is_new),
            replicas=tuple(holders[peer] for peer in (self._own, *backups)),
        )
        header = self._header(Step.OFFER_AFTER_RESTART if is_unsure else Step.OFFER, position)
        self._send(header, pages, backups, now)

    # A backup.

    def replicate(self, sender: PeerId, untrusted: Replicate, now: Now) -> None:
        """A frame that cannot be handled now is dropped; its sender repeats it."""
        if untrusted.term != self.lease.term or now.monotonic_us < self._paused_until_us:
            return
        if untrusted.step == Step.PROBE:
            is_hung = self.is_writing and now.monotonic_us - self._write_began_us >= SILENCE_US
            if self._is_eligible() and not is_hung:
                is_led = self._has_other_orderer(sender, now)
                self._host.post(sender, self.prefix, Replicated(self.prefix, 0, is_refused=is_led))
        elif self._write:
            return
        elif self._accepts(sender, untrusted):
            self._stand_by(now)
            self._session = untrusted.session
            if untrusted.step == Step.UPDATE:
                self._led_until_us = now.monotonic_us + HEARD_US
            self._receive(sender, untrusted, now)
        else:
            refusal = Replicated(self.prefix, untrusted.transfer, is_refused=True)
            self._host.post(sender, self.prefix, refusal)

    def _has_other_orderer(self, candidate: PeerId, now: Now) -> bool:
        is_led = self.orderer is not None or now.monotonic_us < self._led_until_us
        return is_led and any(x != candidate and self._may_succeed(x) for x in self.lease.peers[:1])

    def _accepts(self, sender: PeerId, message: Replicate) -> bool:
        lease, is_behind = self.lease, message.position < self.table.position
        if message.table_revision >= ANY_REVISION:
            return False
        if message.step == Step.UPDATE:
            is_current = message.session == self._session == lease.session and self.is_intact()
            return is_current and lease.peers[:1] == [sender] and not is_behind
        is_log_behind = self.table.position.term > lease.term
        if is_behind and (message.step == Step.OFFER_AFTER_RESTART or is_log_behind):
            return False
        if self._transfer and not self.orderer:  # one of two candidates gives way
            own = self._transfer.header
            if (message.position, message.session) < (own.position, own.session):
                return False
        return self._may_succeed(sender)

    def _receive(self, sender: PeerId, message: Replicate, now: Now) -> None:
        if message.position == self.table.position:
            self._confirm(sender, message)
            return
        transfer, next_part, pages = self._incoming
        if transfer != message.transfer:
            next_part, pages = 0, {}
        if message.part == next_part:
            pages |= {each.number: each.entries for each in message.pages}
            next_part += 1
            if message.is_last:
                self._incoming = 0, 0, {}
                self._store(_Write(message.position, pages, (sender, message)), now)
                return
        if next_part:
            self._incoming = message.transfer, next_part, pages
            answer = Replicated(self.prefix, message.transfer, next_part)
            self._host.post(sender, self.prefix, answer)

    def _confirm(self, sender: PeerId, message: Replicate) -> None:
        self._joined.put(message.session, None)
        self._host.post(sender, self.prefix, Replicated(self.prefix, message.transfer))

    # The disk.

    def _store(self, write: _Write, now: Now) -> None:
        self._write = write
        self._write_began_us = now.monotonic_us
        self._host.store(self.prefix, self.table.writes(write.position, write.pages))

    @property
    def is_writing(self) -> bool:
        return self._write is not None

    def stored(self, now: Now) -> None:
        assert self._write is not None
        (position, pages, cause), self._write = self._write, None
        self.table.apply(position, pages)
        if cause:
            self._confirm(*cause)
        elif self._transfer and not self._transfer.is_answered:
            self._transfer.start_clock(now.monotonic_us)

    def store_failed(self, now: Now) -> None:
        self._stand_by(now)
        self._write, self._session = None, 0
        self._timer_us = self._paused_until_us = now.monotonic_us + DISK_PAUSE_US
        if self.prefix == SOLO:
            self.orderer, self._timer_us = Orderer(self.table, 0), None
