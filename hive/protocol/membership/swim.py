"""SWIM with Lifeguard for one group (Das et al. 2002; Dadgar et al. 2017, arXiv 1707.00788).

Each member probes one other member per interval (`prober`). If its pings go unanswered, it asks
three helpers to ping the target (`relays`). A helper that gets no answer replies with a nack and
its own signed suspicion. A missing nack suggests that the prober itself is slow (`health`), so its
next probes wait longer.

A failed probe produces a suspicion: a statement about one incarnation of the subject, signed by the
accuser. Statements spread in gossip messages and on pings and acks (`gossip_queue`). A suspect
still counts as live. Pings to it carry the accusation (the buddy system), so it can refute it by
signing `alive` at the next incarnation. Each further accuser shortens the timeout (`suspicion`),
and the nacks of one probe are enough to reach the minimum. In case a refutation was lost, each node
rechecks the suspect twice before the timeout. It then declares the member dead itself; another
node's `dead` statement counts only as one more accusation.

Defences against malicious members (`statements`): each statement is verified by its own signature,
whoever forwards it. An accusation is valid only at the subject's last signed incarnation, so nobody
else can inflate that number. Accusers are rate limited and capped per organisation. Replies go to
the authenticated sender, never to an address in the message.

Lost statements are recovered in three ways. Pings and acks carry the receiver's incarnation as the
sender knows it. An accusation at an unknown incarnation makes the receiver pull the subject's
`alive`. And members periodically compare view digests (`digest_exchange`), also with dead members,
so that the end of a partition is noticed.

Members' keys come only from `Joined` events; any other peer is reported as `PeerUnknown`. A node
that misses a deadline postpones its timers rather than suspect other members.
"""

from __future__ import annotations

from typing import assert_never

from hive.errors import MalformedFrame
from hive.protocol.machine import Received, SignatureMade, Ticked, Verified, earliest
from hive.protocol.membership.author import Author
from hive.protocol.membership.cell import Cell, Tally
from hive.protocol.membership.digest_exchange import DigestExchange
from hive.protocol.membership.events import (
    Effect,
    Event,
    Introduction,
    Joined,
    LeaveRequested,
    MemberLeft,
    Retired,
)
from hive.protocol.membership.messages import (
    Ack,
    Buckets,
    DigestOffer,
    Gossip,
    Message,
    Nack,
    Ping,
    PingRequest,
    Pull,
    Standing,
    Summary,
    message_from_untrusted,
)
from hive.protocol.membership.prober import Prober
from hive.protocol.membership.relays import Relays
from hive.protocol.membership.statements import StatementHandler
from hive.protocol.membership.view import Member, View
from hive.protocol.settings.membership import SwimConfig
from hive.wire.clock import MonotonicUs, Now
from hive.wire.ids import PeerId


class Swim:
    """One node's SWIM state machine for one group.

    `incarnation` is the first one to sign. It must be at least 1 and higher than any used before a
    restart, so the caller derives it from a durable boot counter. `view` may hold known members.
    `scope` names the group; statements are valid only in the group in which they were signed.
    """

    def __init__(
        self,
        config: SwimConfig,
        own: Introduction,
        *,
        seed: bytes,
        incarnation: int,
        view: View | None = None,
        scope: str = "",
    ) -> None:
        view = View(own.peer) if view is None else view
        self._cell = Cell(config, own, seed, incarnation, view, scope)
        self._author = Author(self._cell)
        self._statements = StatementHandler(self._cell, self._author)
        self._prober = Prober(self._cell, self._statements, self._author)
        self._relays = Relays(self._cell, self._author)
        self._exchange = DigestExchange(self._cell, self._statements)
        self._first_incarnation = incarnation
        self._gossip_at: int | None = None
        self._is_started = False
        self._has_left = False
        self.deadline: MonotonicUs | None = None
        """When the next `Ticked` is due. None before the first event, which should come at once."""

    def _next_due(self) -> MonotonicUs | None:
        return earliest(
            self._gossip_at,
            self._author.deadline,
            self._prober.deadline,
            self._relays.deadline,
            self._exchange.deadline,
            self._cell.suspicions.deadline,
        )

    @property
    def view(self) -> View:
        """The known members. Read-only."""
        return self._cell.view

    @property
    def tally(self) -> Tally:
        """Counters of dropped input. Read-only."""
        return self._cell.tally

    @property
    def is_full(self) -> bool:
        """Whether the view has reached `members_max`."""
        return len(self._cell.view) >= self._cell.config.members_max

    @property
    def incarnation(self) -> int:
        """This node's current incarnation."""
        return self._cell.incarnation

    @property
    def health_score(self) -> int:
        """Lifeguard's local health score. 0 is healthy."""
        return self._cell.health.score

    @property
    def is_leaving(self) -> bool:
        """Whether this node was asked to leave."""
        return self._cell.is_leaving

    def is_suppressed(self, peer: PeerId) -> bool:
        """Whether flap damping suppresses the member, which also excludes it from elections."""
        return self._cell.damping.is_suppressed(peer)

    @property
    def live_version(self) -> tuple[int, int, int]:
        """A cache key for elections. It changes with the live members, their records or the
        suppressed set, and when the machine is replaced.
        """
        return self._first_incarnation, self._cell.view.live_version, self._cell.damping.version

    def handle(self, event: Event, now: Now) -> tuple[Effect, ...]:
        """Handles one event and returns its effects, which must be performed in order."""
        self._cell.now_us, self._cell.wall_us = now.monotonic_us, now.wall_us
        self._compensate_for_stall()
        self._start()
        match event:
            case Received(sender, untrusted_payload):
                self._receive(sender, untrusted_payload)
            case Ticked():
                self._tick()
            case Verified(token, verdicts):
                self._statements.verified(token, verdicts)
            case SignatureMade(token, signature):
                self._statements.signed(token, signature)
            case Joined(introduction):
                self._introduce(introduction)
            case LeaveRequested():
                if not self._cell.is_leaving:
                    self._author.announce_left()
            case Retired(peer):
                self._statements.forget(peer)
            case _:
                assert_never(event)
        self._probe_revived()
        self._author.sign()
        self._arm_gossip()
        self.deadline = self._next_due()
        return self._cell.take_outbox()

    # Lifecycle.

    def _start(self) -> None:
        """On the first event: adds this node to the view, signs `alive` and starts the timers."""
        if self._is_started:
            return
        self._is_started = True
        cell = self._cell
        if cell.own.peer not in cell.view:
            cell.view.put(Member.introduced(cell.own, cell.now_us))
        for member in cell.view:
            if member.peer != cell.own.peer:
                self._prober.insert(member.peer)
        self._exchange.start()
        self._author.announce_alive()

    def _compensate_for_stall(self) -> None:
        """Extends the timers if this node missed its deadline.

        Refutations that arrived during the stall must be read before any member is declared dead.
        """
        cell, due = self._cell, self.deadline
        late = 0 if due is None else cell.now_us - due
        if late < cell.config.gossip_interval_us // 2:
            return
        cell.suspicions.extend_until(cell.now_us + 2 * cell.config.gossip_interval_us)
        if late < cell.config.probe_interval_us:
            return
        cell.tally.stalls += 1
        cell.health.worsen()
        for part in (cell.suspicions, self._prober, self._relays, self._exchange):
            part.delay(late)
        if self._gossip_at is not None:
            self._gossip_at += late

    def _introduce(self, introduction: Introduction) -> None:
        cell, peer = self._cell, introduction.peer
        if peer == cell.own.peer:
            self._author.rotate_key(introduction)
            return
        is_alone = cell.view.live_count <= 1
        says_nothing_yet = self._statements.introduce(introduction)
        if peer not in cell.view:
            return
        self._prober.insert(peer)
        self._exchange.prioritise(peer)
        if says_nothing_yet:
            cell.send(peer, Ping(cell.next_token(), 0, ()))
        if is_alone:
            self._exchange.offer(peer)

    def _probe_revived(self) -> None:
        """Hands members that became alive during this event to the prober."""
        for peer in self._cell.revived:
            self._prober.insert(peer)
        self._cell.revived.clear()

    # Timers.

    def _tick(self) -> None:
        self._exchange.recheck_suspects()
        self._statements.expire()
        self._statements.release()
        self._prober.tick()
        self._relays.tick()
        self._exchange.tick()
        if self._gossip_at is not None and self._gossip_at <= self._cell.now_us:
            self._gossip()

    def _gossip(self) -> None:
        cell, config = self._cell, self._cell.config
        self._gossip_at = None
        for peer in cell.view.pick_live(cell.stream, config.gossip_fanout):
            member = cell.view.get(peer)
            if member is not None and (statements := cell.statements_for(member)):
                cell.send(peer, Gossip(statements))
        if cell.is_leaving:
            self._finish_leaving()

    def _finish_leaving(self) -> None:
        """Emits this node's `MemberLeft` once `left` is gossiped or no live member remains."""
        cell, own = self._cell, self._cell.view.get(self._cell.own.peer)
        if self._has_left or own is None or own.proof is None:
            return
        is_signed = own.standing == Standing.LEFT
        if is_signed and (not cell.queue.holds(own.proof) or cell.view.live_count == 0):
            self._has_left = True
            cell.emit(MemberLeft(own.peer, own.incarnation))

    def _arm_gossip(self) -> None:
        """Schedules the next round. A lone node keeps its statements queued for the first member.

        Its rounds send nothing, and only pace the peer's upkeep, so they are as rare as probes.
        """
        cell = self._cell
        if len(cell.queue) == 0 and not self._is_leave_pending:
            return
        is_alone = len(cell.view) == 1 and not cell.is_leaving
        interval_us = cell.config.probe_interval_us if is_alone else cell.config.gossip_interval_us
        self._gossip_at = earliest(self._gossip_at, cell.now_us + interval_us)

    @property
    def _is_leave_pending(self) -> bool:
        return self._cell.is_leaving and not self._has_left

    # Messages.

    def _receive(self, sender: PeerId, untrusted_payload: bytes) -> None:
        try:
            message = message_from_untrusted(untrusted_payload)
        except MalformedFrame:
            self._cell.tally.malformed_messages += 1
            return
        if sender == self._cell.own.peer:
            return
        member = self._cell.view.get(sender)
        if member is None:
            self._receive_from_unknown(sender, message)
        else:
            self._receive_from(member, message)

    def _receive_from_unknown(self, sender: PeerId, message: Message) -> None:
        """Reports an unknown sender and answers only its pings; the transport authenticated it."""
        self._statements.report_unknown(sender, sender)
        if isinstance(message, Ping):
            own = self._cell.own.peer
            self._cell.send(sender, Ack(message.sequence, own, 0, ()))

    def _receive_from(self, member: Member, message: Message) -> None:
        sender = member.peer
        self._cell.heard_at = self._cell.now_us
        match message:
            case Ping():
                self._answer_ping(member, message)
                self._statements.receive(sender, message.statements)
            case Ack():
                if not self._relays.acked(sender, message):
                    self._prober.acked(sender, message)
                self._catch_up(member, message.incarnation_known)
                self._statements.receive(sender, message.statements)
            case Nack():
                self._prober.nacked(sender, message)
            case PingRequest():
                self._relays.request(sender, message)
            case Gossip():
                self._statements.receive(sender, message.statements)
            case DigestOffer():
                self._exchange.on_offer(sender, message)
            case Buckets():
                self._exchange.on_buckets(sender, message)
            case Summary():
                self._exchange.on_summary(sender, message)
            case Pull():
                self._exchange.on_pull(sender, message)
            case _:
                assert_never(message)

    def _answer_ping(self, member: Member, ping: Ping) -> None:
        cell = self._cell
        is_behind = ping.incarnation_known < cell.incarnation
        statements = cell.statements_for(member, is_behind=is_behind, is_asked=True)
        cell.send(member.peer, Ack(ping.sequence, cell.own.peer, member.incarnation, statements))

    def _catch_up(self, member: Member, incarnation_known: int) -> None:
        """Sends this node's latest `alive` to a member that knows an older incarnation."""
        own = self._cell.view.get(self._cell.own.peer)
        if own is not None and own.proof is not None and incarnation_known < own.incarnation:
            self._cell.send(member.peer, Gossip((own.proof,)))
