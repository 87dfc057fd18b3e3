"""Follows a writer whose agents have moved here, until its retirement is finished.

After an interruption, the writer serves those agents again. Its revocation of one does not reach
the record that this node signed, and its revoked tokens reach no other node. So this node repeats
both, but only for the agents that it took from that writer. It also sends the writer the
revocations of tokens that are made here.
"""

from __future__ import annotations

import math
from collections.abc import Collection, Iterable
from typing import Final

import trio

from hive.batches import batched
from hive.errors import HiveError
from hive.node.concurrency.signal import Signal
from hive.node.retirement.holdings import SurveyingHost
from hive.node.retirement.messages import DIGEST_COUNT_MAX, RevokedTokens
from hive.node.standbys.agents.tokens import SharedTokens
from hive.node.standbys.channel import Session
from hive.trust.records import RevocationRecord
from hive.trust.revocation import ROTATED
from hive.wire.ids import DIGEST_BYTES, Inception

POLL_S: Final = 3
_NOTE: Final = "taken-from/"


class MovedAgents:
    def __init__(self, node: SurveyingHost) -> None:
        self._node = node
        self._added = Signal()
        node.standbys.channel.handlers[RevokedTokens.LABEL] = self._answer

    def taken_from(self, writer: bytes) -> set[bytes]:
        note = self._node.agents.table.note(_NOTE + writer.hex())
        return set(batched(note, DIGEST_BYTES))

    async def add(self, writer: bytes, agents: Iterable[bytes]) -> None:
        note = b"".join(sorted(self.taken_from(writer).union(agents)))
        await self._node.agents.table.set_note(_NOTE + writer.hex(), note)
        self._added.notify()

    async def run(self) -> None:
        while True:
            count = self._added.count
            try:
                has_writer = await self._follow_writers()
            except HiveError as error:
                self._node.log.write("warning", "retirement_step", step="follow", reason=str(error))
                await trio.sleep(20 * POLL_S)
                continue
            is_due = has_writer or self._added.count != count
            await self._added.wait(trio.current_time() + POLL_S if is_due else math.inf)

    async def _follow_writers(self) -> bool:
        """Returns whether one of them is still a member."""
        node = self._node
        has_writer = False
        for name in node.agents.table.note_names(_NOTE):
            writer = Inception(bytes.fromhex(name.removeprefix(_NOTE)))
            agents = self.taken_from(writer)
            entry = node.roster.find(writer)
            await self.repeat_revocations(agents)
            if agents and entry and not entry.is_removed:
                has_writer = True
                node.standbys.digests.include(writer)
                try:
                    await self._repeat_token_revocations(writer, agents)
                except HiveError as error:  # it is off
                    node.log.write("debug", "retirement_step", step="follow", reason=str(error))
        return has_writer

    async def repeat_revocations(self, agents: Collection[bytes]) -> None:
        """Revokes those of the agents that were revoked elsewhere, and are still valid here."""
        node = self._node
        watch = node.identity.clone_watch
        revocations = [
            revocation
            for signed in node.trust.records_of(RevocationRecord)
            if isinstance(revocation := signed.record, RevocationRecord)
            if revocation.subject in agents
            if revocation.org == node.own.org and revocation.reason != ROTATED
        ]
        for revocation in revocations:
            async with watch.lock:
                agent = node.agents.newest_record(Inception(revocation.subject))
                if agent is None or node.records.is_revoked(agent.id):
                    continue
                is_ours = node.agents.record_of(Inception(revocation.subject)) is not None
                if is_ours and agent.record.generation <= revocation.generation:
                    await watch.revoke_member(agent.record, revocation.reason, ())

    async def _repeat_token_revocations(self, writer: bytes, agents: Collection[bytes]) -> None:
        node = self._node
        session = await node.holdings.connect(writer)
        request = RevokedTokens()
        while True:
            reply = await node.standbys.channel.ask(session, request)
            hashes = RevokedTokens.from_body_untrusted(reply).hashes
            revoked = [
                sha256
                for sha256 in hashes
                if (token := node.tokens.get(sha256.hex()))
                if bytes.fromhex(token["inception"]) in agents
            ]
            if revoked:
                await node.tokens.revoke([sha256.hex() for sha256 in revoked])
                node.standbys.changed(SharedTokens.name, revoked)
            if len(hashes) < DIGEST_COUNT_MAX or hashes[-1:] <= request.hashes:
                return
            request = RevokedTokens(hashes[-1:])

    async def _answer(self, session: Session, untrusted: bytes) -> RevokedTokens:
        """Any node of the organisation may ask: the hash of a revoked token gives no access."""
        after = max(RevokedTokens.from_body_untrusted(untrusted).hashes, default=b"")
        hashes = map(bytes.fromhex, self._node.tokens.revoked())
        later = sorted(sha256 for sha256 in hashes if sha256 > after)
        return RevokedTokens(tuple(later[:DIGEST_COUNT_MAX]))
