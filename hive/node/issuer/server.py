"""Serves enrolment and renewal requests on streams, persisting the result before replying."""

from __future__ import annotations

from collections.abc import Awaitable, Callable, Sequence
from typing import Final, Protocol

import trio

from hive.errors import MalformedFrame
from hive.node.concurrency.committing import commit_in_order
from hive.node.facades.all import Facades
from hive.node.issuer.cosigning import countersigned, extend_seal, member_to_seal, revocation_in
from hive.node.issuer.head_collector import HeadCollector
from hive.node.issuer.messages import (
    HAND_OVER,
    PAGES_WANTED,
    EnrolmentLetter,
    EnrolmentReply,
    PagesTaken,
    PageUpload,
    RenewalLetter,
    RenewalReply,
    RenewalWithChain,
    RotationLetter,
)
from hive.node.issuer.service import IssuerService
from hive.node.issuer.standby_keys import StandbyKeys
from hive.node.reporting.logs import Log
from hive.node.trust import signing
from hive.node.trust.seals import sized
from hive.protocol.limits.bounded import BoundedMap
from hive.store.lmdb.store import LmdbStore
from hive.transport.frames import FrameStream
from hive.trust.envelope import page_envelopes, parse_untrusted
from hive.trust.identity.invite import named_invite
from hive.trust.records import PagedRevocation
from hive.trust.revocation import ROTATED
from hive.trust.seals.head_tree import HeadPage, PagedHeads
from hive.trust.seals.paged_seals import root_of
from hive.wire.schema import label_of_untrusted

COLLECT_S: Final = 2
"""How long a rotation request waits for the holders to report their log heads."""
COLLECT_S_MAX: Final = 30
"""The same for a large seal, within the life of an anonymous stream."""
UPLOAD_COUNT_MAX: Final = 4
PEER_WAIT_S: Final = 3
"""How long an invite waits at an issuer that has met no peer since it started."""


class SharedInvites(Protocol):
    """Keeps an invite from being used at two standbys."""

    async def refusal_for(self, untrusted_request: bytes) -> EnrolmentReply | None: ...

    async def deliver(self) -> None: ...


class IssuerServer:
    """Serves the issuer service on streams. `admit` submits trust records to the peer."""

    def __init__(
        self,
        service: IssuerService,
        store: LmdbStore,
        admit: Callable[[Sequence[bytes]], Awaitable[object]],
        log: Log,
        answer_other: Callable[[bytes], Awaitable[bytes]],
        heads: HeadCollector,
        facades: Facades,
        standby_keys: StandbyKeys,
        shared_invites: SharedInvites,
    ) -> None:
        self._shared_invites = shared_invites
        self._standby_keys = standby_keys
        self._facades = facades
        self._uploads: BoundedMap[bytes, PagedHeads] = BoundedMap(UPLOAD_COUNT_MAX)
        """The pages received for the rotations in progress, by the rotating identity."""
        self._heads = heads
        self._answer_other = answer_other
        self._issuer_service = service
        self._store = store
        self._admit = admit
        self._log = log
        self._enrolling = trio.Lock()
        """Held until a new record is admitted, so that concurrent joins keep to the node quota."""

    async def serve(self, stream: FrameStream, untrusted: bytes) -> bool:
        """Answers an issuer request on an anonymous stream. Returns False for any other frame."""
        if not stream.is_anonymous:
            return False
        try:
            if not (reply := await self.answer(untrusted)):
                return False
            await stream.send(reply)
        except MalformedFrame as error:
            self._log.write("info", "paperwork_malformed", reason=str(error))
        return True

    async def answer(self, untrusted: bytes) -> bytes:
        """The reply to a request from anybody; empty if there is none. Raises `MalformedFrame`."""
        service = self._issuer_service
        match label_of_untrusted(untrusted):
            case EnrolmentLetter.LABEL:
                return await self._enrol(EnrolmentLetter.from_body_untrusted(untrusted))
            case RenewalLetter.LABEL:
                renewal = RenewalLetter.from_body_untrusted(untrusted)
                if renewal.kind == HAND_OVER:
                    return await self._standby_keys.answer(renewal)
                return await self._reply(*await signing.run(service.renew, renewal, is_remote=True))
            case RenewalWithChain.LABEL:
                request = RenewalWithChain.from_body_untrusted(untrusted)
                renewal = RenewalLetter.from_body_untrusted(request.letter)
                if service.may_renew(renewal.kind):
                    await self._admit_chain(request.records)
                return await self._reply(*await signing.run(service.renew, renewal, is_remote=True))
            case RotationLetter.LABEL:
                rotation = RotationLetter.from_body_untrusted(untrusted)
                return await self._reply(*await self._countersign(rotation))
            case PageUpload.LABEL:
                count = await self._take_pages(PageUpload.from_body_untrusted(untrusted))
                return PagesTaken(count).to_body()
            case _:
                return await self._answer_other(untrusted)

    async def _countersign(
        self, letter: RotationLetter
    ) -> tuple[RenewalReply, bytes, Sequence[bytes]]:
        """Countersigns a rotation. Returns the reply, the new record and the pages of its seal.

        For a revocation it first collects log heads itself, because a requester with a stolen
        keyring could send an incomplete seal.
        """
        service, facades = self._issuer_service, self._facades
        subject = member_to_seal(service, letter)
        if subject is None:
            return *await signing.run(countersigned, service, letter, is_remote=True), ()
        asked = revocation_in(letter)
        seal = list(asked.seal)
        if isinstance(asked, PagedRevocation):
            upload = self._uploads.get(subject.inception)
            if upload is None or upload.root != root_of(asked) or not upload.is_complete:
                self._uploads.put(subject.inception, PagedHeads(root_of(asked)))
                return RenewalReply((), b"", PAGES_WANTED), b"", ()
            self._uploads.pop(subject.inception)
            seal = upload.entries()
        collected = await self._heads.collect(subject, ROTATED, COLLECT_S, wait_s_max=COLLECT_S_MAX)
        own = await facades.seals.make(subject, collected)
        count = len(seal) + len(own)
        extended, pages = await sized(
            count, lambda: facades.seals.fitted(extend_seal(asked, subject, seal, own))
        )
        reply, made = await signing.run(countersigned, service, letter, collected, extended)
        if not made:
            return reply, made, ()
        id = parse_untrusted(made).id
        return reply, made, await sized(count, lambda: page_envelopes(id, pages))

    async def _take_pages(self, upload: PageUpload) -> int:
        """Takes pages up to the first that is unexpected or invalid. Returns their number."""
        await self._admit_chain(upload.records)
        for count, page in enumerate(upload.pages):
            if not await self._take_page(page):
                return count
        return len(upload.pages)

    async def _take_page(self, page: HeadPage) -> bool:
        for _, upload in self._uploads.items():
            if upload.root == page.root and not upload.is_complete:
                return upload.add(page)
        revocations = self._issuer_service.trust.seal_pages.by_root.get(page.root, [])
        if not revocations or not page.is_valid():
            return False
        await self._admit([page_envelopes(id, [page])[0] for id in revocations[-4:]])
        # A node that the revocation ends could not pass the pages on.
        facades = self._facades
        return not facades.trust.is_signer_revoked(facades.own.record)

    async def _admit_chain(self, untrusted: Sequence[bytes]) -> None:
        """Admits records up to the first invalid one, to bound the work a stranger can cause."""
        for envelope in untrusted:
            id = parse_untrusted(envelope).id
            if self._issuer_service.trust.recalled(id) is None:
                await self._admit([envelope])
            if self._issuer_service.trust.recalled(id) is None:
                return

    async def _reply(
        self, reply: RenewalReply, record: bytes, pages: Sequence[bytes] = ()
    ) -> bytes:
        self._log_refusals("renewal_letter_refused")
        if record:
            await self._admit([record, *pages])  # in one transaction, so that no crash parts them
        return reply.to_body()

    async def _enrol(self, letter: EnrolmentLetter) -> bytes:
        service = self._issuer_service
        if service.invites.find(named_invite(letter.sealed)):
            # After a snapshot revert, only the peers know of the later uses and cancellations.
            await self._heads.await_peers(PEER_WAIT_S)
        if refusal := await self._shared_invites.refusal_for(letter.sealed):
            return refusal.to_body()
        async with self._enrolling:
            reply, ledger, record = await signing.run(service.enrol, letter)
            self._log_refusals("enrolment_refused")
            if ledger is not None:
                role = service.standby_role.stored
                writes = [ledger, role.write()] if role.invites else [ledger]
                await commit_in_order(self._store, writes)
            if record:
                await self._admit([record])
        if ledger is not None:
            await self._shared_invites.deliver()
        return reply.to_body()

    def _log_refusals(self, event: str) -> None:
        for refusal in self._issuer_service.refusals:
            self._log.write("warning", event, reason=refusal)
        self._issuer_service.refusals.clear()
