"""Serves enrolment and renewal requests on streams, persisting the result before replying."""

from __future__ import annotations

from collections.abc import Awaitable, Callable, Sequence
from typing import Final

import trio

from hive.errors import MalformedFrame
from hive.node import signing
from hive.node.issuer.cosigning import countersigned, member_to_seal
from hive.node.issuer.head_collector import HeadCollector
from hive.node.issuer.messages import (
    EnrolmentLetter,
    RenewalLetter,
    RenewalReply,
    RenewalWithChain,
    RotationLetter,
)
from hive.node.issuer.seals import NOT_COLLECTED
from hive.node.issuer.service import IssuerService
from hive.node.logs import Log
from hive.store.lmdb.store import LmdbStore
from hive.transport.frames import FrameStream
from hive.trust.envelope import parse_untrusted
from hive.trust.revocation import ROTATED
from hive.wire.schema import label_of_untrusted

COLLECT_S: Final = 2
"""How long a rotation request waits for the holders to report their log heads."""


class IssuerServer:
    """Serves the issuer service on streams. `admit` submits trust records to the peer."""

    def __init__(
        self,
        service: IssuerService,
        store: LmdbStore,
        admit: Callable[[Sequence[bytes]], Awaitable[object]],
        log: Log,
        answer_other: Callable[[bytes], Awaitable[bytes]] | None = None,
        heads: HeadCollector | None = None,
    ) -> None:
        self._heads = heads
        self._answer_other = answer_other
        self._issuer_service = service
        self._store = store
        self._admit = admit
        self._log = log

    async def serve(self, stream: FrameStream, untrusted: bytes) -> bool:
        """Answers an issuer request on an anonymous stream. Returns False for any other frame."""
        if not stream.is_anonymous:
            return False
        try:
            match label_of_untrusted(untrusted):
                case EnrolmentLetter.LABEL:
                    await self._enrol(stream, EnrolmentLetter.from_body_untrusted(untrusted))
                case RenewalLetter.LABEL:
                    renewal = RenewalLetter.from_body_untrusted(untrusted)
                    answer = await signing.run(
                        self._issuer_service.renew, renewal, may_be_legacy=True
                    )
                    await self._reply(stream, *answer)
                case RenewalWithChain.LABEL:
                    request = RenewalWithChain.from_body_untrusted(untrusted)
                    renewal = RenewalLetter.from_body_untrusted(request.letter)
                    if self._issuer_service.may_renew(renewal.kind):
                        await self._admit_chain(request.records)
                    await self._reply(
                        stream, *await signing.run(self._issuer_service.renew, renewal)
                    )
                case RotationLetter.LABEL:
                    rotation = RotationLetter.from_body_untrusted(untrusted)
                    answer = await self._countersign(rotation)
                    await self._reply(stream, *answer)
                case _:
                    reply = await self._answer_other(untrusted) if self._answer_other else b""
                    if not reply:
                        return False
                    await stream.send(reply)
        except MalformedFrame as error:
            self._log.write("info", "paperwork_malformed", reason=str(error))
        return True

    async def _countersign(self, letter: RotationLetter) -> tuple[RenewalReply, bytes]:
        """Countersigns a rotation. For a revocation it first collects log heads itself, because a
        requester with a stolen keyring could send an incomplete seal."""
        collected = NOT_COLLECTED
        if self._heads and (subject := member_to_seal(self._issuer_service, letter)):
            collected = await self._heads.collect(subject, ROTATED, COLLECT_S)
        return await signing.run(countersigned, self._issuer_service, letter, collected)

    async def _admit_chain(self, untrusted: Sequence[bytes]) -> None:
        """Admits records up to the first invalid one, to bound the work a stranger can cause."""
        for envelope in untrusted:
            id = parse_untrusted(envelope).id
            if self._issuer_service.trust.recalled(id) is None:
                await self._admit([envelope])
            if self._issuer_service.trust.recalled(id) is None:
                return

    async def _reply(self, stream: FrameStream, reply: RenewalReply, record: bytes) -> None:
        self._log_refusals("renewal_letter_refused")
        if record:
            await self._admit([record])
        await stream.send(reply.to_body())

    async def _enrol(self, stream: FrameStream, letter: EnrolmentLetter) -> None:
        reply, ledger, record = await signing.run(self._issuer_service.enrol, letter)
        self._log_refusals("enrolment_refused")
        if ledger is not None:
            await trio.to_thread.run_sync(self._store.apply, [ledger])
        if record:
            await self._admit([record])
        await stream.send(reply.to_body())

    def _log_refusals(self, event: str) -> None:
        for refusal in self._issuer_service.refusals:
            self._log.write("warning", event, reason=refusal)
        self._issuer_service.refusals.clear()
