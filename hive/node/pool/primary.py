"""The duties of the node that Raft has elected: taking over, acknowledging and handing over."""

from __future__ import annotations

from collections.abc import Iterator, Mapping
from contextlib import contextmanager
from dataclasses import replace
from functools import partial
from typing import Final

import trio

from hive.errors import HiveError, QuorumNotMet, StoreError
from hive.node import clocks
from hive.node.pool import claims, succession
from hive.node.pool.fetcher import Fetcher
from hive.node.pool.host import PoolHost
from hive.node.pool.source import Progress, Source
from hive.node.pool.staging import Staging
from hive.node.pool.succession import CURSOR_SECRET
from hive.node.pool.table import FOR_EVER_MS, PoolTable, Term
from hive.node.pool.voting import HEARTBEAT_S, Voting, now_us
from hive.node.storage.pool_state import STATE_META
from hive.protocol.authoring import FENCED, UNSTAGED
from hive.protocol.commands import Answer, Author, Authored, Declined
from hive.protocol.pool.election import DRIFT_US, Election
from hive.protocol.pool.messages import Phase
from hive.protocol.refusals import NO_LEASE, Refusal
from hive.trust.crypto.secrets_at_rest import KEY_BYTES
from hive.trust.records import chain_digest
from hive.wire.ids import DeltaId, PeerId

CONFIRM_S: Final = 30
"""How long a write waits for a majority that answers heartbeats, but does not store it."""
FINISH_S: Final = 10
"""How long a handover waits for the calls in progress."""
TRANSFER_S: Final = 3
CHECK_S: Final = 0.25
UNFINISHED: Final = Refusal(NO_LEASE, "a write of the pool's previous primary is not admitted yet")


def unknown_outcome(pool: str) -> QuorumNotMet:
    return QuorumNotMet(
        f"pool {pool} lost its primary or its majority during the call, which may have taken "
        "effect",
        hint="read whether it did, or repeat it if it has `once`, a key or an Idempotency-Key",
        is_retryable=False,
    )


class Primary:
    def __init__(
        self,
        node: PoolHost,
        voting: Voting,
        source: Source,
        table: PoolTable,
        fetchers: Mapping[PeerId, Fetcher],
    ) -> None:
        self._node = node
        self._voting = voting
        self._membership = voting.membership
        self._source = source
        self._table = table
        self._fetchers = fetchers
        self._served: Term | None = None
        """The last term in which this node took over."""
        self._ran_alone = node.store.meta(STATE_META) is None
        """Whether the node's previous run was outside any pool."""
        self._acknowledged = Progress()
        self._lease_ends_us: dict[PeerId, int] = {}
        self._call_count = 0
        self.is_handing_over = False
        self.stays_until_s = 0.0
        """A handover waits until then, for the second half of a client-signed write."""
        self.staging = Staging(node, table, self.replicate)

    @property
    def term(self) -> Term:
        return Term(self._membership.generation, self._membership.term)

    def has_lease(self, term: Term, at_us: int) -> bool:
        """Whether this node is certainly the only primary, and has every acknowledged write."""
        election = self._membership.election
        is_serving = term == self._served == self.term
        return election is not None and is_serving and at_us < election.lease_end_us(at_us)

    def leads(self, term: Term) -> bool:
        return term == self.term and self._membership.leader == self._membership.own

    @contextmanager
    def running_call(self) -> Iterator[None]:
        self._call_count += 1
        try:
            yield
        finally:
            self._call_count -= 1
            if self.is_handing_over:
                self._voting.changed.notify()

    async def author(self, command: Author, term: Term) -> Answer:
        """Writes only under the lease. If a busy pool renews it late, the write continues then."""
        if self.staging.is_deferred(command.namespace):
            return Declined(UNFINISHED)
        written: tuple[DeltaId, ...] = ()
        fence = partial(self.has_lease, term)
        own = self._node.own
        chain = chain_digest(command.agent, own.inception, command.namespace)
        if self._node.access.may_hold(own.peer, command.namespace):
            command = replace(command, stage=partial(self.staging.submit, term))
        while True:
            rest = replace(command, drafts=command.drafts[len(written) :], fence=fence)
            answer = await self._node.driver.ask(rest)
            if isinstance(answer, Authored):
                return Authored(written + answer.ids)
            assert isinstance(answer, Declined)
            written += answer.already
            is_in_doubt = self.staging.is_in_doubt(chain)
            if answer.refusal == UNSTAGED or (is_in_doubt and not await self.replicate(term)):
                raise unknown_outcome(self._membership.pool)
            if answer.refusal != FENCED or not await self._regains_lease(term):
                return Declined(answer.refusal, written)

    async def _regains_lease(self, term: Term) -> bool:
        deadline = trio.current_time() + CONFIRM_S
        while self.leads(term) and trio.current_time() < deadline:
            if self.has_lease(term, now_us()):
                return True
            await self._voting.changed.wait(deadline)
        return False

    async def replicate(self, term: Term) -> bool:
        """Waits until all that is stored here may be acknowledged. False if that never happens."""
        refused = [batch for batch in self.staging.clear_refused() if batch.term == term]
        try:
            await self._table.save()
        except StoreError:
            if self._membership.is_replaceable(now_us()):
                return False  # the watchdog reports it, and the successor may finish the write
            raise
        wanted = self._source.publish()
        deadline = trio.current_time() + CONFIRM_S
        while not self._is_replicated(term, wanted):
            if not self.leads(term) or trio.current_time() >= deadline:
                return False
            await self._source.confirmed.wait(trio.current_time() + CHECK_S)
        self._acknowledged = max(self._acknowledged, wanted)
        self.staging.end_doubt(refused)
        return True

    def _is_replicated(self, term: Term, wanted: Progress) -> bool:
        at_us = now_us()
        confirmed = [
            peer
            for peer, follower in self._source.followers.items()
            if follower.term == term and follower.confirmed.covers(wanted)
        ]
        readers = (peer for peer, end_us in self._lease_ends_us.items() if at_us < end_us)
        return (
            term == self.term
            and self._membership.is_quorum([self._membership.own, *confirmed])
            and all(peer in confirmed or self._has_stopped(peer) for peer in readers)
        )

    def _has_stopped(self, peer: PeerId) -> bool:
        heard = self._membership.heard.get(peer)
        return bool(heard and heard.hello and heard.hello.phase == Phase.STOPPED)

    def grant_lease(self, peer: PeerId, sent: Progress) -> int:
        election = self._membership.election
        at_us = now_us()
        if not (election and self.has_lease(self.term, at_us) and sent.covers(self._acknowledged)):
            return 0
        if self._has_stopped(peer) or not self._membership.fits(peer):
            return 0
        if self._membership.is_peer_sidelined(peer):  # writes would wait for its disk
            return 0
        election.advance(at_us)  # extends this node's promise
        end_us = election.lease_end_us(at_us)
        self._lease_ends_us[peer] = max(end_us + DRIFT_US, self._lease_ends_us.get(peer, 0))
        return end_us

    async def run(self) -> None:
        while True:
            await self._voting.changed.wait()
            election = self._membership.election
            if not (election and election.is_settled):
                continue
            try:
                if successor := self._wanted_successor():
                    await self._hand_over(election, successor)
                elif self._served != self.term:
                    await self._take_over(election)
                elif self._membership.next_change(now_us()):
                    await self._change_members(election)
            except HiveError as error:
                self._node.log.write("error", "pool_primary_failed", reason=str(error))
                await trio.sleep(2 * HEARTBEAT_S)

    async def _take_over(self, election: Election) -> None:
        term = self.term
        fetched = {
            peer: fetcher.promised_until_us
            for peer, fetcher in self._fetchers.items()
            if fetcher.complete_term == term
        }
        fetched[self._membership.own] = election.earlier_promise_us
        # A node that knows of this term has given up its lease, so nothing is left to wait for.
        has_all = all(peer in fetched for peer in self._membership.peers)
        released = [peer for peer, until_us in fetched.items() if has_all or until_us <= now_us()]
        if self._voting.saved_term != term.number or not self._membership.is_quorum(released):
            return
        self._prepare_table(term)
        self._lease_ends_us = {}
        if await self.staging.finish_inherited(term) and await self.replicate(term):
            self._served = term
            self._node.log.write("info", "pool_primary", term=term.number)
            self._source.answer_now()
            self._voting.changed.notify()

    def _prepare_table(self, term: Term) -> None:
        node = self._node
        table = self._table
        if is_new := not table.get(CURSOR_SECRET):
            table.put(term, CURSOR_SECRET, clocks.entropy(KEY_BYTES), FOR_EVER_MS)
        is_founder = self._served is None and len(self._membership.peers) == 1
        if is_new or (is_founder and self._ran_alone):
            succession.record_founder(table, term, node.own.inception, node.store)
            claims.carry_over(node.store, table, term)
        succession.record_primary(table, term, node.own.inception)

    async def _change_members(self, election: Election) -> None:
        """A majority of the present voters must have every write, since it overlaps the next."""
        if not (await self.replicate(self.term) and election.is_settled):
            return
        if change := self._membership.next_change(now_us()):
            role, member = change
            self._node.log.write("info", "pool_changed", member=member.name, role=role.value)
            election.propose(role, member, now_us())
            self._voting.wake()

    def _wanted_successor(self) -> PeerId | None:
        must_go = self._membership.phase >= Phase.STOPPING
        return self._membership.successor(now_us()) if must_go else None

    async def _hand_over(self, election: Election, successor: PeerId) -> None:
        changed = self._voting.changed
        self.is_handing_over = True
        try:
            await changed.until(self._is_idle, trio.current_time() + FINISH_S)
            election.raft.transfer(successor, now_us())
            self._voting.wake()
            await changed.until(lambda: not election.is_leader, trio.current_time() + TRANSFER_S)
        finally:
            self.is_handing_over = False

    def _is_idle(self) -> bool:
        return not self._call_count and trio.current_time() >= self.stays_until_s
