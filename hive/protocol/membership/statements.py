"""Validates and applies membership statements (SWIM section 4.2, with signatures).

`alive` is signed by its subject, needs a higher incarnation, and clears suspicion and death.
`suspect` is signed by an accuser and valid only at the subject's last signed incarnation; the first
starts the timer and further accusers shorten it. `dead` counts as `suspect`, because each node
decides deaths itself. `left` is signed by its subject at the known incarnation or above.

A node refutes an accusation, or a statement from before its restart, with a higher incarnation.
"""

from __future__ import annotations

from dataclasses import replace

from hive.protocol.machine import Token
from hive.protocol.membership.author import Author
from hive.protocol.membership.cell import Cell
from hive.protocol.membership.events import (
    Introduction,
    MemberAlive,
    MemberDied,
    MemberLeft,
    MemberReaped,
    MemberSuspected,
    SelfRefuted,
)
from hive.protocol.membership.messages import INCARNATION_MAX, Pull, Signed, Standing
from hive.protocol.membership.suspicion import confirmations_wanted, shortest_us
from hive.protocol.membership.unknown_peers import UnknownPeers
from hive.protocol.membership.verifier import Verifier
from hive.protocol.membership.view import Member
from hive.wire.ids import Inception, PeerId
from hive.wire.interning import interned

ACCUSATIONS_KEPT = 8
"""Accusations kept per member: enough for the confirmations and one `dead` statement."""
_GONE: dict[Standing, type[MemberDied | MemberLeft]] = {
    Standing.DEAD: MemberDied,
    Standing.LEFT: MemberLeft,
}


class StatementHandler:
    """Turns verified statements into member states, timers, gossip and notifications."""

    def __init__(self, cell: Cell, author: Author) -> None:
        self._cell = cell
        self._author = author
        self._unknown_peers = UnknownPeers(cell)
        self._verifier = Verifier(cell)

    # Input.

    def receive(self, sender: PeerId, untrusted: tuple[Signed, ...]) -> None:
        """Verifies the statements that would change the view, and skips the others."""
        fresh: list[Signed] = []
        for signed in untrusted:
            if self._verifier.is_waiting(signed) or not self._is_introduced(sender, signed):
                continue
            if self._changes_view(signed) or _is_proven_by(fresh, signed):
                fresh.append(signed)
            elif signed.is_accusation:
                self._ask_for_proof(sender, signed)
        self._apply_verified(self._verifier.ask(tuple(fresh)))

    def verified(self, token: Token, verdicts: tuple[bool, ...]) -> None:
        """Applies the verified statements that would still change the view."""
        self._apply_verified(self._verifier.verified(token, verdicts))

    def signed(self, token: Token, signature: bytes) -> None:
        """Publishes this node's newly signed statements, except those that are now out of date."""
        for own in self._author.signed(token, signature):
            if own.subject == self._cell.own.peer:
                self._publish_self(own)
            elif self._changes_view(own):
                self._apply(own)
            else:
                self._publish_death(own)

    def introduce(self, introduction: Introduction) -> bool:
        """Adds or updates a peer. True if it was added and no statement from it was buffered."""
        cell, known = self._cell, self._cell.view.get(introduction.peer)
        if known is not None:
            cell.view.put(replace(known, introduction=introduction))
            return False
        if len(cell.view) >= cell.config.members_max and not self._make_room():
            cell.tally.over_capacity += 1
            return False
        cell.view.put(Member.introduced(introduction, cell.now_us))
        remembered = self._unknown_peers.take(introduction.peer)
        if remembered is not None:
            self._apply_verified(self._verifier.ask((remembered,)))
        return remembered is None

    def report_unknown(self, peer: PeerId, told_by: PeerId) -> None:
        """Reports a peer that was never introduced."""
        self._unknown_peers.report(peer, told_by)

    # Timers.

    def expire(self) -> None:
        """Declares members dead whose suspicion has timed out."""
        cell = self._cell
        for peer in cell.suspicions.take_due(cell.now_us):
            member = cell.view.get(peer)
            if member is None:
                continue
            dead = replace(member, standing=Standing.DEAD, changed_at=cell.now_us)
            cell.view.put(dead)
            cell.emit_change(MemberDied(peer, member.incarnation))
            if not any(held.standing == Standing.DEAD for held in member.accusations):
                self._author.declare_dead(dead)

    def release(self) -> None:
        """Reports the current state of members whose flap suppression has ended.

        Otherwise, a member that died while suppressed would remain an overlay neighbour forever.
        """
        cell = self._cell
        for peer in cell.damping.release(cell.now_us):
            member = cell.view.get(peer)
            if member is not None:
                news = _GONE.get(member.standing, MemberAlive)
                cell.emit(news(peer, member.incarnation))

    def reap(self) -> None:
        """Removes members that have not been live for `reap_after_us`."""
        cell = self._cell
        before = cell.now_us - cell.config.reap_after_us
        for member in [member for member in cell.view if not member.is_live]:
            if member.changed_at < before and member.peer != cell.own.peer:
                self.forget(member.peer)

    def forget(self, peer: PeerId) -> None:
        """Removes a member with its timer, penalty and queued statements."""
        cell = self._cell
        if peer == cell.own.peer or peer not in cell.view:
            return
        cell.view.remove(peer)
        cell.suspicions.cancel(peer)
        cell.damping.forget(peer)
        cell.queue.invalidate(peer)
        cell.emit(MemberReaped(peer))

    # Rules.

    def _is_introduced(self, sender: PeerId, signed: Signed) -> bool:
        view = self._cell.view
        if signed.subject not in view:
            self._unknown_peers.remember(signed, sender)
            return False
        if signed.author not in view:
            self._unknown_peers.report(signed.author, sender)
            return False
        return True

    def _ask_for_proof(self, sender: PeerId, signed: Signed) -> None:
        """Pulls the subject's `alive` if an accusation names an incarnation not yet verified."""
        cell = self._cell
        is_about_us = signed.subject == cell.own.peer
        if is_about_us or signed.incarnation <= cell.incarnation_known(signed.subject):
            return
        cell.tally.unproven_accusations += 1
        if cell.exchanges.take(sender, cell.now_us):
            cell.send(sender, Pull((signed.subject,)))

    def _changes_view(self, signed: Signed) -> bool:
        """Whether the statement would change the view if its signature were valid."""
        member = self._cell.view.get(signed.subject)
        if member is None or signed.is_accusation == (signed.author == signed.subject):
            return False
        if signed.subject == self._cell.own.peer:
            return self._needs_refutation(signed, published=member.incarnation)
        if signed.standing == Standing.ALIVE:
            return signed.incarnation > member.incarnation
        if signed.standing == Standing.LEFT:
            is_gone = member.standing == Standing.LEFT
            return signed.incarnation >= member.incarnation + is_gone
        return (
            signed.incarnation == member.incarnation
            and member.is_live
            and len(member.accusations) < ACCUSATIONS_KEPT
            and all(signed.author != held.author for held in member.accusations)
        )

    def _needs_refutation(self, signed: Signed, published: int) -> bool:
        """Whether this node must refute the statement.

        An accusation counts only at an incarnation that this node has already published, so an
        accuser cannot sign one in advance.
        """
        ours = self._cell.incarnation
        if self._cell.is_leaving:
            return False
        if signed.standing == Standing.ALIVE:
            return signed.incarnation > ours
        if signed.standing == Standing.LEFT:
            return signed.incarnation >= ours
        return signed.incarnation == ours == published

    def _apply_verified(self, genuine: tuple[Signed, ...]) -> None:
        """Applies verified statements, rechecking each because the view may have changed."""
        for signed in genuine:
            if signed.author in self._cell.view and self._changes_view(signed):
                self._apply_within_budget(signed)

    def _apply_within_budget(self, signed: Signed) -> None:
        cell = self._cell
        if signed.is_accusation and not cell.accusers.take(signed.author, cell.now_us):
            cell.tally.over_budget += 1
            return
        self._apply(signed)

    def _apply(self, signed: Signed) -> None:
        """Applies a statement that is verified and changes the view."""
        if signed.subject == self._cell.own.peer:
            self._refute(signed)
        elif signed.is_accusation:
            self._suspect(signed)
        else:
            self._apply_self_statement(signed)

    def _apply_self_statement(self, signed: Signed) -> None:
        """Applies a member's own `alive` or `left` statement."""
        cell, member = self._cell, self._cell.view.get(signed.subject)
        assert member is not None
        signed = interned(signed)
        standing = Standing(signed.standing)
        if member.standing in (Standing.DEAD, Standing.LEFT) and standing == Standing.ALIVE:
            cell.damping.flapped(signed.subject, cell.now_us)
        cell.view.put(
            Member(member.introduction, standing, signed.incarnation, signed, (), cell.now_us)
        )
        cell.suspicions.cancel(signed.subject)
        cell.queue.invalidate(signed.subject)
        cell.queue.push(signed)
        if standing == Standing.ALIVE:
            cell.revived.append(signed.subject)
            cell.emit_change(MemberAlive(signed.subject, signed.incarnation))
        else:
            cell.emit_change(MemberLeft(signed.subject, signed.incarnation))

    def _suspect(self, signed: Signed) -> None:
        cell, member = self._cell, self._cell.view.get(signed.subject)
        assert member is not None
        is_first_dead = signed.standing == Standing.DEAD and not any(
            held.standing == Standing.DEAD for held in member.accusations
        )
        accused = replace(member, accusations=(*member.accusations, signed))
        confirmed = self._accuser_count(accused) - 1
        if member.standing == Standing.ALIVE:
            accused = replace(accused, standing=Standing.SUSPECT, changed_at=cell.now_us)
            self._start_suspicion(signed)
        cell.view.put(accused)
        if is_first_dead or confirmed <= cell.suspicions.wanted(signed.subject):
            cell.queue.push(signed)
        cell.suspicions.confirm(signed.subject, confirmed)

    def _start_suspicion(self, signed: Signed) -> None:
        cell, config = self._cell, self._cell.config
        count = cell.view.live_count
        shortest = max(
            config.suspicion_floor_us,
            shortest_us(count, config.suspicion_multiplier_milli, config.probe_interval_us),
        )
        wanted = confirmations_wanted(count, config.confirmations)
        cell.suspicions.begin(
            signed.subject, cell.now_us, shortest, config.suspicion_maximum_factor, wanted
        )
        cell.emit_change(MemberSuspected(signed.subject, signed.incarnation, signed.author))

    def _accuser_count(self, member: Member) -> int:
        """The number of accusers that count, after the cap per organisation."""
        per_org: dict[Inception, int] = {}
        for held in member.accusations:
            if (accuser := self._cell.view.get(held.author)) is not None:
                org = accuser.introduction.org
                per_org[org] = per_org.get(org, 0) + 1
        config = self._cell.config
        even = -(-(config.confirmations + 1) // max(1, self._cell.view.org_count))
        share = max(config.accusers_per_org_max, even)
        return sum(min(count, share) for count in per_org.values())

    def _refute(self, signed: Signed) -> None:
        """Announces a higher incarnation. Being accused also worsens local health."""
        cell = self._cell
        if signed.incarnation >= INCARNATION_MAX:
            return
        cell.incarnation = signed.incarnation + 1
        if signed.is_accusation:
            cell.health.worsen()
        self._author.announce_alive()
        cell.emit(SelfRefuted(cell.incarnation))

    def _publish_self(self, own: Signed) -> None:
        cell = self._cell
        is_leaving = own.standing == Standing.LEFT
        if own.incarnation != cell.incarnation or is_leaving != cell.is_leaving:
            return
        standing = Standing(own.standing)
        cell.view.put(Member(cell.own, standing, own.incarnation, own, (), cell.now_us))
        cell.queue.invalidate(own.subject)
        cell.queue.push(own)

    def _publish_death(self, own: Signed) -> None:
        """Gossips this node's `dead` statement, unless the member's state has changed since."""
        cell, member = self._cell, self._cell.view.get(own.subject)
        if (
            member is None
            or member.standing != Standing.DEAD
            or own.standing != Standing.DEAD
            or member.incarnation != own.incarnation
        ):
            return
        cell.view.put(replace(member, accusations=(*member.accusations, own)))
        cell.queue.push(own)

    def _make_room(self) -> bool:
        """Evicts the member that died or left earliest. Returns False if there is none."""
        gone = [m for m in self._cell.view if m.standing in (Standing.DEAD, Standing.LEFT)]
        if not gone:
            return False
        self.forget(min(gone, key=lambda member: (member.changed_at, member.peer)).peer)
        return True


def _is_proven_by(fresh: list[Signed], accusation: Signed) -> bool:
    """Whether the same message holds an earlier `alive` for the accused incarnation."""
    return accusation.is_accusation and any(
        signed.subject == accusation.subject
        and signed.standing == Standing.ALIVE
        and signed.incarnation == accusation.incarnation
        for signed in fresh
    )
