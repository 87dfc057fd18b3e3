"""Carries requests and votes between the node that collects the votes and the root holders.

Nothing is gossiped: a root holder's node asks its contacts when its operator runs a command.
A former member gets its own revocation as the answer to anything that it asks.
"""

from __future__ import annotations

from collections.abc import Awaitable, Callable, Sequence
from dataclasses import replace
from typing import Final

import trio

from hive.custody.signer import Signer
from hive.errors import HiveError, MalformedFrame, NotPermitted, TransportError
from hive.federation.file import newest, what_rests_under
from hive.federation.requests import CLOCK_SKEW_MS_MAX, Request, Vote
from hive.lazy_dataclass import dataclass
from hive.node.facades.all import Facades
from hive.node.issuer.client import exchange
from hive.node.issuer.messages import EnrolmentReply
from hive.node.orgs.addresses import MemberAddresses
from hive.node.orgs.ledger import RequestLedger, now_ms
from hive.node.orgs.messages import (
    OPEN_COUNT_MAX,
    Departed,
    JoinMessage,
    Listing,
    MemberMessage,
    RenewalAnswer,
    RenewalQuery,
    message_subject,
)
from hive.node.reporting.logs import Log
from hive.transport.addresses import format_address
from hive.transport.tls.proxy import Proxy
from hive.trust.crypto.keys import verify
from hive.trust.envelope import parse_untrusted
from hive.trust.identity.departures import Departure, departures
from hive.trust.records import NodeRecord
from hive.trust.verification.chain import Chain
from hive.wire.ids import RecordId
from hive.wire.schema import label_of_untrusted

ASKED_AT_ONCE_MAX: Final = 32
SURVEY_DEADLINE_S: Final = 15
_UNSIGNED: Final = "the message was not recently signed by a node of this federation"


@dataclass(frozen=True, slots=True)
class Located:
    """A request, the organisation that sponsors it, and its node's address ("" for this node)."""

    request: Request
    sponsor: str
    address: str = ""


class RequestExchange:
    """Sends and answers messages about requests. `key` returns the node's current signing key."""

    def __init__(
        self,
        facades: Facades,
        addresses: MemberAddresses,
        ledger: RequestLedger,
        key: Callable[[], Signer],
        answer_renewal: Callable[[RenewalQuery, Chain], Awaitable[RenewalAnswer]],
        log: Log,
        proxy: Proxy | None = None,
    ) -> None:
        self._proxy, self.addresses, self._answer_renewal = proxy, addresses, answer_renewal
        self._trust, self._own, self._network = facades.trust, facades.own, facades.network
        self.ledger, self._key, self._log = ledger, key, log

    async def answer(self, untrusted: bytes) -> bytes:
        """The reply to a frame from an anonymous stream; empty to close the stream."""
        try:
            match label_of_untrusted(untrusted):
                case JoinMessage.LABEL:
                    sealed = JoinMessage.from_body_untrusted(untrusted).sealed
                    return EnrolmentReply(await self.ledger.answer_joiner(sealed), b"").to_body()
                case MemberMessage.LABEL:
                    asked = MemberMessage.from_body_untrusted(untrusted)
                    signer = await self._signer(asked)
                    if evidence := self._evidence_for(signer):
                        return Departed(evidence).to_body()
                    if asked.body and label_of_untrusted(asked.body) == RenewalQuery.LABEL:
                        self._require_recent_and_unrevoked(signer, asked)
                        query = RenewalQuery.from_body_untrusted(asked.body)
                        answer = await self._answer_renewal(query, signer)
                        return self._signed(answer.to_body(), asked.signature).to_body()
                    listing = await self._listing(asked.body, self._member(signer, asked))
                    return self._signed(listing.to_body(), asked.signature).to_body()
        except HiveError as error:
            self._log.write("info", "org_request_refused", reason=str(error))
        return b""

    async def _listing(self, vote: bytes, sender: str) -> Listing:
        if not vote:
            pending = [e.request for e in await self.ledger.entries() if e.request and e.is_open]
            return Listing(tuple(each.to_body() for each in pending[:OPEN_COUNT_MAX]))
        try:
            request = await self.ledger.vote(Vote.from_body_untrusted(vote), sender)
        except HiveError as error:
            return Listing((), str(error)[:512])
        return Listing((request.to_body(),))

    def _signed(self, body: bytes, question: bytes = b"") -> MemberMessage:
        at_ms = now_ms()
        signature = self._key().sign(MemberMessage.LABEL, message_subject(at_ms, body, question))
        return MemberMessage(
            what_rests_under(self._trust, [self._own.record]), at_ms, body, signature
        )

    async def _sender(self, message: MemberMessage, question: bytes = b"") -> str:
        """The sender's organisation. Raises unless a valid node signed the message recently."""
        return self._member(await self._signer(message, question), message)

    def _member(self, signer: Chain, message: MemberMessage) -> str:
        """The organisation's record may have expired: its renewal can need these messages."""
        self._require_recent_and_unrevoked(signer, message)
        if not signer.is_valid_within_org_at(now_ms()):
            raise NotPermitted(_UNSIGNED)
        return signer.org_name

    def _require_recent_and_unrevoked(self, signer: Chain, message: MemberMessage) -> None:
        if abs(now_ms() - message.at_ms) > CLOCK_SKEW_MS_MAX or self._trust.is_revoked(signer):
            raise NotPermitted(_UNSIGNED)

    async def admit(self, untrusted: Sequence[bytes]) -> RecordId | None:
        """Admits records up to the first invalid one. Returns the last id if all are valid."""
        trust, id = self._trust, None
        for envelope in untrusted:
            id = parse_untrusted(envelope).id
            if trust.recalled(id) is None:
                await self.ledger.admit([envelope])
            if trust.recalled(id) is None:
                return None
        return id

    async def _signer(self, message: MemberMessage, question: bytes = b"") -> Chain:
        """The node that signed a message. Its records may have expired or been revoked."""
        id = await self.admit(message.chain)
        chain = self._trust.chain_of(id) if id else None
        subject = message_subject(message.at_ms, message.body, question)
        if (
            chain is None
            or chain.kind != NodeRecord.LABEL
            or not verify(chain.key, MemberMessage.LABEL, subject, message.signature)
        ):
            raise NotPermitted(_UNSIGNED)
        return chain

    def _evidence_for(self, signer: Chain) -> tuple[bytes, ...]:
        """The proof that the signer's organisation has departed, if it has.

        A node of that organisation gives none, so the proof also shows that a member knows.
        """
        departure = departures(self._trust).get(signer.org) if signer.org != self._own.org else None
        return self._proof(departure) if departure else ()

    def _proof(self, departure: Departure) -> tuple[bytes, ...]:
        signed = departure.revocation
        wanted = RecordId(signed.record.signer_record), departure.org_record
        return *what_rests_under(self._trust, wanted), signed.to_bytes()

    async def ask_renewal(self, address: str, query: RenewalQuery) -> tuple[Chain, RenewalAnswer]:
        """The answering node and its answer. If that is our revocation, admits it and raises."""
        asked = self._signed(query.to_body())
        untrusted = await exchange(address, asked.to_body(), proxy=self._proxy)
        if label_of_untrusted(untrusted) == Departed.LABEL:
            await self.admit(Departed.from_body_untrusted(untrusted).records)
            raise NotPermitted(f"{address} says that this organisation has departed")
        reply = MemberMessage.from_body_untrusted(untrusted)
        signer = await self._signer(reply, asked.signature)
        self._require_recent_and_unrevoked(signer, reply)
        return signer, RenewalAnswer.from_body_untrusted(reply.body)

    async def knows_departure(self, address: str, own: Departure) -> bool:
        """Sends our organisation's revocation. True if a member confirms that it has it."""
        asked = self._signed(b"")
        *parents, node = asked.chain
        asked = replace(asked, chain=(*dict.fromkeys((*parents, *self._proof(own))), node))
        reply = await exchange(address, asked.to_body(), proxy=self._proxy)
        if label_of_untrusted(reply) != Departed.LABEL:
            return False
        is_valid = await self.admit(Departed.from_body_untrusted(reply).records) is not None
        return is_valid and self._own.org in departures(self._trust)

    async def ask(self, address: str, vote: Vote | None = None) -> list[Located]:
        """One node's pending requests, or the request as it stands after a vote."""
        asked = self._signed(vote.to_body() if vote else b"")
        try:
            untrusted = await exchange(address, asked.to_body(), proxy=self._proxy)
            reply = MemberMessage.from_body_untrusted(untrusted)
        except TransportError as error:
            hint = "check that the node is running, upgraded and in this federation; then retry"
            raise TransportError(str(error), hint=error.hint or hint) from None
        sponsor = await self._sender(reply, asked.signature)
        listing = Listing.from_body_untrusted(reply.body)
        if listing.refusal:
            hint = "see `hive org requests`"
            raise NotPermitted(f"{sponsor} refused the vote: {listing.refusal}", hint=hint)
        return [Located(Request.from_body_untrusted(r), sponsor, address) for r in listing.requests]

    async def vote(self, located: Located, vote: Vote) -> Located:
        """Delivers a vote to the node that has the request."""
        if not located.address:
            return Located(await self.ledger.vote(vote, located.sponsor), located.sponsor)
        for after in await self.ask(located.address, vote):
            if after.request.id == vote.request:
                return after
        raise MalformedFrame(f"{located.address} answered about another request")

    async def survey(self) -> tuple[list[Located], list[str]]:
        """The pending requests at this node's contacts, and the nodes that did not answer."""
        silent = {
            format_address((each.endpoint.host, each.record.addresses[0].tls_port)): each.chain
            for each in self._network.contacts()
            if each.record and not each.is_dead
        }
        orgs = newest(self.ledger.founded.orgs, now_ms())
        chains = filter(None, (self._trust.chain_of(each.id) for each in orgs))
        has_expired = any(
            x.not_after_ms < now_ms() and not self._trust.is_revoked(x) for x in chains
        )
        unlinked = self.addresses.saved() if has_expired else []
        found: list[Located] = []
        limit = trio.Semaphore(ASKED_AT_ONCE_MAX)

        async def ask(address: str) -> None:
            try:
                async with limit:
                    found.extend(await self.ask(address))
            except HiveError as error:
                self._log.write("debug", "org_requests_unanswered", reason=str(error))
            else:
                silent.pop(address, None)

        with trio.move_on_after(SURVEY_DEADLINE_S):
            async with trio.open_nursery() as nursery:
                for address in dict.fromkeys((*silent, *unlinked)):
                    nursery.start_soon(ask, address)
        found.sort(key=lambda each: each.request.expires_ms)
        return found, sorted(f"{chain.org_name}/{chain.name}" for chain in silent.values())
