"""Carries requests and votes between the node that collects the votes and the root holders.

Nothing is gossiped: a root holder's node asks the other nodes when its operator runs a command.
A former member or a revoked node gets its own revocation as the answer to anything that it asks.
"""

from __future__ import annotations

from collections.abc import Awaitable, Callable, Collection, Sequence
from dataclasses import replace
from typing import Final

import trio

from hive.custody.signer import Signer
from hive.errors import HiveError, MalformedFrame, NotPermitted, TransportError
from hive.federation.file import what_rests_under
from hive.federation.requests import APPROVED, CLOCK_SKEW_MS_MAX, Request, Vote
from hive.node.clocks import now_ms
from hive.node.concurrency.waiting import until
from hive.node.facades.all import Facades
from hive.node.issuer.messages import EnrolmentReply
from hive.node.orgs.addresses import MemberAddresses
from hive.node.orgs.ledger import RequestLedger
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
from hive.node.orgs.relay_queries import RelayQueries
from hive.node.orgs.survey import RELAYED_AT_ONCE_MAX, Located, Survey
from hive.node.relay.dialling import Exchange
from hive.node.relay.messages import RelayQuery
from hive.node.relay.router import Router
from hive.node.relay.routes import Route
from hive.node.reporting.logs import Log
from hive.protocol.connections.handshake import KnownPeer
from hive.protocol.limits.bounded import SharedMap
from hive.trust.crypto.keys import verify
from hive.trust.envelope import parse_untrusted
from hive.trust.identity.departures import Departure, departures, removal_of
from hive.trust.records import NodeRecord
from hive.trust.verification.chain import Chain
from hive.wire.ids import PeerId, RecordId, peer_id
from hive.wire.schema import Record, label_of_untrusted

GOSSIP_WAIT_S: Final = 3
POLL_S: Final = 0.1
SEEN_VOTE_COUNT_MAX: Final = 1_024
_UNSIGNED: Final = "the message was not recently signed by a node of this federation"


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
        router: Router,
    ) -> None:
        self.addresses = addresses
        self.ledger = ledger
        self._facades = facades
        self._trust = facades.trust
        self._own = facades.own
        self._key = key
        self._answer_renewal = answer_renewal
        self._log = log
        self._router = router
        self._send: Exchange = router.exchange
        self.relay_queries = RelayQueries(
            facades=facades, router=router, ask=self._ask_signed, admit=self.admit, log=log
        )
        self._seen_votes: SharedMap[bytes, bool] = SharedMap(SEEN_VOTE_COUNT_MAX, 1)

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
                    body = await self._answer_member(asked, signer)
                    return self._signed(body.to_body(), asked.signature).to_body()
        except HiveError as error:
            self._log.write("info", "org_request_refused", reason=str(error))
        return b""

    async def _answer_member(self, asked: MemberMessage, signer: Chain) -> Record:
        self._require_recent_and_unrevoked(signer, asked)
        match label_of_untrusted(asked.body):
            case RenewalQuery.LABEL:
                query = RenewalQuery.from_body_untrusted(asked.body)
                return await self._answer_renewal(query, signer)
            case RelayQuery.LABEL:
                return await self.relay_queries.answer(RelayQuery.from_body_untrusted(asked.body))
        sender = self._member(signer, asked)
        if asked.body:  # a relay could undo a voter's later vote by repeating an earlier one
            subject = message_subject(asked.at_ms, asked.body, signer.identity)
            if subject in self._seen_votes:
                return Listing((), "it has already received this message")
            self._seen_votes.put(signer.org, subject, True)
        return await self._listing(asked.body, sender)

    async def _listing(self, vote: bytes, sender: str) -> Listing:
        if not vote:
            entries = filter(self.ledger.is_responsible, await self.ledger.entries())
            pending = [entry.request for entry in entries if entry.request and entry.is_open]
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

    def prove_identity(self, receiver: PeerId) -> bytes:
        """A message that only `verify_identity` on that node accepts."""
        return self._signed(receiver).to_body()

    async def verify_identity(self, untrusted: bytes) -> Chain:
        """The node that recently made this proof for this one. Its records may have expired."""
        message = MemberMessage.from_body_untrusted(untrusted)
        if message.body != self._own.peer:
            raise NotPermitted("the proof of identity is for another node")
        signer = await self._signer(message)
        self._require_recent_and_unrevoked(signer, message)
        return signer

    async def _replier(self, route: str, reply: MemberMessage, asked: MemberMessage) -> Chain:
        """The node that signed a reply. A relay is a member too, and must not answer instead."""
        signer = await self._signer(reply, asked.signature)
        self._require_recent_and_unrevoked(signer, reply)
        if not peer_id(signer.identity, signer.org).startswith(Route.parse(route).target):
            raise NotPermitted(f"{route}: another node answered", hint="see `hive org requests`")
        return signer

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
        """The proof that the signer's organisation has departed, or else that it was removed.

        A node of that organisation proves no departure, so such a proof shows that a member knows.
        """
        trust = self._trust
        if signer.org != self._own.org and (departure := departures(trust).get(signer.org)):
            return self._proof(departure)
        if removal := removal_of(trust, signer):
            signers = what_rests_under(trust, trust.dependencies_of(removal.record))
            return *signers, removal.to_bytes()
        return ()

    def _proof(self, departure: Departure) -> tuple[bytes, ...]:
        signed = departure.revocation
        wanted = RecordId(signed.record.signer_record), departure.org_record
        return *what_rests_under(self._trust, wanted), signed.to_bytes()

    async def ask_renewal(self, address: str, query: RenewalQuery) -> tuple[Chain, RenewalAnswer]:
        """The answering node and its answer. If that is our revocation, admits it and raises."""
        asked = self._signed(query.to_body())
        untrusted = await self._send(address, asked.to_body())
        if label_of_untrusted(untrusted) == Departed.LABEL:
            await self.admit(Departed.from_body_untrusted(untrusted).records)
            raise NotPermitted(f"{address} says that this node or its organisation was revoked")
        reply = MemberMessage.from_body_untrusted(untrusted)
        signer = await self._replier(address, reply, asked)
        return signer, RenewalAnswer.from_body_untrusted(reply.body)

    async def knows_departure(self, address: str, own: Departure) -> bool:
        """Sends our organisation's revocation. True if a member confirms that it has it."""
        asked = self._signed(b"")
        *parents, node = asked.chain
        asked = replace(asked, chain=(*dict.fromkeys((*parents, *self._proof(own))), node))
        reply = await self._send(address, asked.to_body())
        if label_of_untrusted(reply) != Departed.LABEL:
            return False
        revocation = await self.admit(Departed.from_body_untrusted(reply).records)
        return revocation in self._trust.own_exits()

    async def ask(self, address: str, vote: Vote | None = None) -> list[Located]:
        """One node's pending requests, or the request as it stands after a vote."""
        return (await self.listing_at(address, vote))[1]

    async def listing_at(
        self, address: str, vote: Vote | None = None
    ) -> tuple[Chain, list[Located]]:
        """Like `ask`, with the node that answered."""
        asked = self._signed(vote.to_body() if vote else b"")
        try:
            untrusted = await self._send(address, asked.to_body())
            reply = MemberMessage.from_body_untrusted(untrusted)
        except TransportError as error:
            hint = "check that the node is running, upgraded and in this federation; then retry"
            raise TransportError(str(error), hint=error.hint or hint) from None
        signer = await self._replier(address, reply, asked)
        sponsor = self._member(signer, reply)
        listing = Listing.from_body_untrusted(reply.body)
        if listing.refusal:
            hint = "see `hive org requests`"
            raise NotPermitted(f"{sponsor} refused the vote: {listing.refusal}", hint=hint)
        requests = map(Request.from_body_untrusted, listing.requests)
        return signer, [Located(request, sponsor, address) for request in requests]

    async def vote(self, located: Located, vote: Vote) -> Located:
        """Delivers a vote to the node that has the request."""
        if not located.address:
            return Located(await self.ledger.vote(vote, located.sponsor), located.sponsor)
        try:
            listed = await self.ask(located.address, vote)
        except TransportError as error:
            # Only the answer may be lost, as when the vote expels the relay that carried it.
            request = located.request
            if await until(lambda: self.ledger.is_in_force(request), POLL_S, GOSSIP_WAIT_S):
                return replace(located, request=replace(request, state=APPROVED))
            hint = f"the vote may have counted: see `hive org list`. Otherwise, {error.hint}"
            raise TransportError(str(error), hint=hint) from None
        for after in listed:
            if after.request.id == vote.request:
                return after
        raise MalformedFrame(f"{located.address} answered about another request")

    async def survey(self) -> tuple[list[Located], list[str]]:
        """The pending requests at other nodes, and the names of those that did not answer."""
        return await Survey(self, self._facades, self._log).run()

    def route_to(self, contact: KnownPeer) -> str:
        return self._router.route_to(contact)

    async def relayed_routes(
        self, orgs: Collection[bytes] | None = None, *, with_unlinked: bool = False
    ) -> dict[PeerId, list[str]]:
        """Routes to the nodes that relays claim to reach, or only to those of `orgs`.

        `with_unlinked` also asks earlier relays, since expired organisations have no links.
        """
        return await self.relay_queries.routes(orgs, with_unlinked=with_unlinked)

    async def answers_through_relay(self, orgs: Collection[bytes]) -> bool:
        """Whether a node of `orgs` does. A relay still lists one that has recently stopped."""

        async def ask(route: str) -> None:
            try:
                signer, _ = await self.listing_at(route)
            except HiveError as error:
                self._log.write("debug", "org_requests_unanswered", reason=str(error))
                return
            if signer.org in orgs:
                nursery.cancel_scope.cancel()

        found = await self.relayed_routes(orgs)
        routes = [route for listed in found.values() for route in listed]
        async with trio.open_nursery() as nursery:
            for route in routes[:RELAYED_AT_ONCE_MAX]:
                nursery.start_soon(ask, route)
        return nursery.cancel_scope.cancel_called

    async def _ask_signed(self, route: str, body: bytes, send: Exchange) -> bytes:
        asked = self._signed(body)
        reply = MemberMessage.from_body_untrusted(await send(route, asked.to_body()))
        await self._replier(route, reply, asked)
        return reply.body
