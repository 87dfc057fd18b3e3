"""Logs nodes that enrol from a clone of another node's home, and revokes them with that node.

`hive revoke` revokes the clones that its node knows of. This module covers the rest: a clone that
enrolled at another issuer node, and an original that was revoked with the organisation's offline
keys.
"""

from __future__ import annotations

from collections.abc import Awaitable, Callable, Sequence
from functools import partial
from typing import Final

import trio

from hive.errors import HiveError, StateError
from hive.federation.file import remedy_of
from hive.node.concurrency.waiting import Failures, delays_s
from hive.node.facades.all import Facades
from hive.node.issuer.head_collector import HeadCollector
from hive.node.issuer.service import IssuerService
from hive.node.presentation.labels import full_label
from hive.node.reporting.logs import Log
from hive.node.trust import signing
from hive.node.trust.seals import sized
from hive.trust.envelope import page_envelopes, sign_record
from hive.trust.identity.clones import clones_in, keeping, kept_by, sources_of
from hive.trust.records import AgentRecord, NodeRecord, RevocationRecord
from hive.trust.revocation import make_revocation
from hive.wire.ids import Inception, RecordId

GATHER_S: Final = 1.0
RETRIES: Final = delays_s(15, 60)


class CloneWatch:
    """Watches for copied nodes. It runs on every node, but revokes only with the issuer key."""

    def __init__(
        self,
        facades: Facades,
        service: IssuerService,
        admit: Callable[[Sequence[bytes]], Awaitable[tuple[str, ...]]],
        log: Log,
        heads: HeadCollector,
        adopt_agents: Callable[[], Awaitable[None]],
    ) -> None:
        """`adopt_agents` re-signs this node's agents once its former identity is retired."""
        self._facades, self._issuer_service, self._admit, self._log = facades, service, admit, log
        self._heads, self._adopt_agents = heads, adopt_agents
        self._logged = {clone.inception for clone in clones_in(facades.trust, facades.own.org)}
        self._changed = trio.Event()
        self.lock = trio.Lock()
        """Held while clones are revoked, so that none is revoked twice."""

    def admitted(self, label: str) -> None:
        """Called after a trust record of the kind `label` was stored."""
        if label in (NodeRecord.LABEL, RevocationRecord.LABEL):
            self._changed.set()

    async def run(self) -> None:
        """Checks for clones at startup, and after each new node record or revocation."""
        failures = Failures()
        while True:
            self._changed = trio.Event()
            try:
                async with self.lock:
                    await self._check()
            except HiveError as error:
                self._log.write("error", "copy_not_revoked", reason=str(error), hint=error.hint)
                await failures.pause(RETRIES)
                continue
            failures.reset()
            await self._changed.wait()
            await trio.sleep(GATHER_S)

    def log_new(self) -> list[NodeRecord]:
        """Logs the clones that were not logged yet, and returns all that are not revoked."""
        clones = clones_in(self._facades.trust, self._facades.own.org)
        if new := [clone for clone in clones if clone.inception not in self._logged]:
            self._log.write(
                "warning",
                "enrolled_from_copy",
                identities=[full_label(each.name, each.inception) for each in new],
                sources=[full_label(each.name, sources_of(each)[-1].inception) for each in new],
                hint="run `hive doctor`",
            )
        self._logged = {clone.inception for clone in clones}
        return clones

    async def _check(self) -> None:
        self.log_new()
        for clone, cause in self._facades.records.clones_to_revoke():
            if self._issuer_service.is_open:
                await self.revoke_member(clone, cause.reason, kept_by(cause))
                label = full_label(clone.name, clone.inception)
                self._log.write("warning", "copy_revoked", identity=label)
        await self._adopt_agents()

    async def revoke_member(
        self, member: NodeRecord | AgentRecord, reason: str, kept: Sequence[bytes]
    ) -> RecordId:
        """Revokes a node or an agent without an operator here. The caller holds `lock`."""
        facades = self._facades
        service = self._issuer_service
        signer, key = service.signer_for(member) or service.require_issuer()
        collected = await self._heads.collect(member, reason, kept=kept)
        seal = await facades.seals.make(member, collected)
        draft = partial(
            make_revocation,
            federation=facades.federation,
            org=facades.own.org,
            signer_record=signer.id,
            subject=Inception(member.inception),
            generation=member.generation,
            reason=reason,
            at_ms=signing.record_time_ms(),
            seal=[*seal, *keeping(kept)],
        )
        revocation, pages = await sized(len(seal), lambda: facades.seals.fitted(draft()))
        signed = await signing.run(sign_record, revocation, key)
        carried = await sized(len(seal), lambda: page_envelopes(signed.id, pages))
        if (outcomes := (await self._admit([signed.to_bytes(), *carried]))[:1]) != ("admitted",):
            why = "".join(outcomes)
            raise StateError(f"the revocation was refused: {why}", hint=remedy_of(why))
        return signed.id
