"""Session keys: software keys, valid for up to an hour, that sign for a slow agent key.

The agent's key signs only the session record. A session is renewed at half its lifetime under a new
key, and the old one signs until the new one is admitted. If renewal fails, the session is used
until it expires, and then the agent's key signs each delta itself.

A session key signs an agent's deltas and remote queries. Its successor is generated ahead, so a
stolen keyring can sign for 90 minutes.
"""

from __future__ import annotations

from collections.abc import Awaitable, Callable, Mapping, Sequence
from functools import partial

from hive.custody.file import FileKeyring
from hive.errors import CustodyUnavailable, StateError
from hive.node import clocks
from hive.node.home import AGENT_PREFIX, SESSION_PREFIX, make_pair
from hive.node.reporting.logs import Log
from hive.node.trust import signing
from hive.node.trust.signers import Signers
from hive.protocol.attestation.record_sync import RecordSync
from hive.protocol.core import Core
from hive.trust.crypto.keys import SEED_BYTES
from hive.trust.envelope import Signed
from hive.trust.identity.issuing import issue_session
from hive.trust.records import AgentRecord, SessionRecord
from hive.wire.ids import Inception


class Sessions:
    """The session keys of a node's agents."""

    def __init__(
        self,
        core: Core,
        kept: RecordSync,
        signers: Signers,
        keyring: FileKeyring,
        admits: Callable[[Sequence[bytes]], Awaitable[bool]],
        log: Log,
    ) -> None:
        """`admits` submits records to the peer and returns whether the last one is valid."""
        self._core = core
        self._kept = kept
        self._signers = signers
        self._keyring = keyring
        self._admits = admits
        self._log = log

    async def open(self, name: str, agent: Signed[AgentRecord]) -> Signed[SessionRecord]:
        """Replaces the agent's session. Raises `StateError` if the new one is refused."""
        key_name, parent = SESSION_PREFIX + name, self._signers.named(AGENT_PREFIX + name)
        if key_name not in self._keyring.names():
            make_pair(self._keyring, key_name)
            self._signers.refresh()
        make = partial(
            issue_session,
            agent,
            parent,
            key=self._keyring.next_signer(key_name).public,
            not_before_ms=clocks.read().wall_us // 1_000,
        )
        made = await signing.in_thread(make)
        if not await self._admits([made.to_bytes()]):
            hint = "check this machine's clock and disk, and try again"
            raise StateError(f"a session of {name!r} was refused", hint=hint)
        if self._keyring.next_signer(key_name).public == made.record.key:
            self._keyring.stage(key_name, clocks.entropy(SEED_BYTES))
            self._keyring.promote(key_name)
            self._signers.refresh()
        return made

    async def renew(self, agents: Mapping[str, Signed[AgentRecord]]) -> None:
        """Renews the sessions that are half over, for agents with external keys."""
        for name, agent in agents.items():
            if self._signers.is_fast(agent.record.key) or not self._is_due(agent):
                continue
            try:
                await self.open(name, agent)
            except (CustodyUnavailable, StateError) as error:
                self._log.write("warning", "session_not_renewed", agent=name, reason=str(error))

    def _is_due(self, agent: Signed[AgentRecord]) -> bool:
        now = clocks.read()
        if self._core.live_chain(agent.id, now) is None:
            return False
        last = self._kept.sessions.get(Inception(agent.record.inception))
        chain = self._core.live_chain(last, now) if last else None
        if chain is None:
            return True
        is_lapsed = self._core.member_chain(agent.id, now) is None
        end_ms = chain.own_not_after_ms if is_lapsed else chain.not_after_ms
        return now.wall_us // 1_000 * 2 >= chain.not_before_ms + end_ms
