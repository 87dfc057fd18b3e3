"""Signs this node's membership statements, with one signature per gossip interval.

The first statement after an idle interval is signed immediately. Under load, up to `BATCH_MAX`
statements share one signed Merkle root (RFC 6962), and each is sent with its own inclusion path. A
nack cannot wait for the next interval, so it triggers signing immediately.
"""

from __future__ import annotations

from hive.lazy_dataclass import dataclass
from hive.protocol.limits.token_bucket import TokenBuckets
from hive.protocol.machine import Sign, Token
from hive.protocol.membership.cell import Cell
from hive.protocol.membership.events import Introduction
from hive.protocol.membership.messages import (
    BATCH_MAX,
    SIGNED_LABEL,
    Nack,
    Signed,
    Standing,
    Statement,
)
from hive.protocol.membership.view import Member
from hive.wire import merkle
from hive.wire.clock import MonotonicUs
from hive.wire.ids import PeerId


@dataclass(frozen=True, slots=True)
class _PendingStatement:
    """A statement to sign. If `nack_to` is set, it is sent only to that requester, in a nack."""

    statement: Statement
    nack_to: tuple[PeerId, int] | None = None


class Author:
    """Queues this node's statements and tracks their outstanding signature requests."""

    def __init__(self, cell: Cell) -> None:
        self._cell = cell
        self._queued: list[_PendingStatement] = []
        self._signing: dict[Token, tuple[_PendingStatement, ...]] = {}
        self._signs_at = 0
        self._is_urgent = False

    @property
    def deadline(self) -> MonotonicUs | None:
        """When the queued statements will be signed."""
        return MonotonicUs(self._signs_at) if self._queued else None

    def announce_alive(self) -> None:
        """Queues an `alive` statement at the current incarnation."""
        self._enqueue(_PendingStatement(self._own_statement(Standing.ALIVE)))

    def rotate_key(self, own: Introduction) -> None:
        """Switches to a new signing key and announces a new incarnation.

        Peers that join later know only the new key, so they could not verify the old `alive`.
        """
        cell = self._cell
        if own == cell.own:
            return
        cell.own = own
        if not cell.is_leaving:
            cell.incarnation += 1
            self.announce_alive()

    def announce_left(self) -> None:
        """Queues a `left` statement. The node refutes no accusations after this."""
        self._cell.is_leaving = True
        self._enqueue(_PendingStatement(self._own_statement(Standing.LEFT)))

    def accuse(self, subject: PeerId) -> None:
        """Queues a `suspect` statement, unless it is a repeat or the rate limit is exhausted."""
        cell = self._cell
        if (statement := self._suspicion(subject, cell.accusers, cell.own.peer)) is not None:
            self._enqueue(_PendingStatement(statement))

    def nack(self, requester: PeerId, sequence: int, subject: PeerId) -> None:
        """Reports a failed indirect ping, with a signed suspicion if the limits allow one."""
        statement = self._suspicion(subject, self._cell.nacks, requester)
        if statement is None or not self._enqueue(
            _PendingStatement(statement, (requester, sequence))
        ):
            self._cell.send(requester, Nack(sequence, subject, ()))
        else:
            self._is_urgent = True

    def declare_dead(self, member: Member) -> None:
        """Queues a `dead` statement, as evidence for members that missed the accusations."""
        self._enqueue(
            _PendingStatement(self._statement(member.peer, Standing.DEAD, member.incarnation))
        )

    def sign(self) -> None:
        """Requests a signature over the next batch, if one is due."""
        cell = self._cell
        if not self._queued or (cell.now_us < self._signs_at and not self._is_urgent):
            return
        self._is_urgent = False
        self._queued.sort(key=lambda signing: signing.nack_to is None)
        batch, self._queued = tuple(self._queued[:BATCH_MAX]), self._queued[BATCH_MAX:]
        self._signs_at = cell.now_us + cell.config.gossip_interval_us
        token = cell.next_token()
        self._signing[token] = batch
        root = merkle.root([signing.statement.to_body() for signing in batch])
        cell.emit(Sign(token, SIGNED_LABEL, root))

    def signed(self, token: Token, signature: bytes) -> list[Signed]:
        """Completes a batch: sends its nacks and returns the other statements for publishing."""
        batch = self._signing.pop(token, ())
        _, paths = merkle.proofs([signing.statement.to_body() for signing in batch])
        published = []
        for index, (signing, path) in enumerate(zip(batch, paths, strict=True)):
            own = Signed.of(signing.statement, signature, index, len(batch), path)
            if signing.nack_to is None:
                published.append(own)
            else:
                requester, sequence = signing.nack_to
                self._cell.send(requester, Nack(sequence, own.subject, (own,)))
        return published

    def _statement(self, subject: PeerId, standing: Standing, incarnation: int) -> Statement:
        cell = self._cell
        return Statement.of(cell.scope, cell.own.peer, subject, standing, incarnation)

    def _own_statement(self, standing: Standing) -> Statement:
        return self._statement(self._cell.own.peer, standing, self._cell.incarnation)

    def _suspicion(
        self, subject: PeerId, budget: TokenBuckets[PeerId], payer: PeerId
    ) -> Statement | None:
        cell, member = self._cell, self._cell.view.get(subject)
        own = cell.own.peer
        if member is None or member.proof is None or not member.is_live or cell.is_leaving:
            return None
        if any(held.author == own for held in member.accusations):
            return None
        if not budget.take(payer, cell.now_us):
            cell.tally.over_budget += 1
            return None
        return self._statement(subject, Standing.SUSPECT, member.incarnation)

    def _enqueue(self, signing: _PendingStatement) -> bool:
        """Queues a statement, or returns False if the queue is full.

        A statement about this node replaces the previous one, goes first and is never refused.
        """
        cell = self._cell
        if signing.statement.subject == cell.own.peer:
            self._queued = [
                each for each in self._queued if each.statement.subject != cell.own.peer
            ]
            self._queued.insert(0, signing)
            return True
        waiting = len(self._queued) + sum(len(batch) for batch in self._signing.values())
        if waiting >= cell.config.signatures_max:
            cell.tally.over_capacity += 1
            return False
        self._queued.append(signing)
        return True
