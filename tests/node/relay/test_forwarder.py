"""A relay can neither alter nor redeem a request, and nobody can make it work without bound."""

from dataclasses import replace

import pytest
import trio

from hive.errors import NotPermitted, TransportError
from hive.federation.invites import parse_invite
from hive.federation.requests import Vote
from hive.node.issuer import client
from hive.node.issuer.messages import EnrolmentReply
from hive.node.orgs.joining import OrgJoin
from hive.node.orgs.messages import TO_INVITER, JoinMessage, Listing, MemberMessage
from hive.node.relay import forwarder as limits
from hive.node.relay import polling
from hive.node.relay.messages import BUSY, NO_ANSWER, ForwardRefusal, ForwardRequest, RelayPoll
from hive.node.relay.routes import Route
from hive.protocol.connections import link_requests
from hive.protocol.connections.link_requests import AnswerOverLink, LinkAnswer, LinkRequest
from hive.trust.identity.invite import invite_id, seal_message
from simulations.nodes.relays import flows
from simulations.nodes.relays.runner import hide_all_but_relay

UNKNOWN_JOIN = JoinMessage(seal_message(bytes(32), TO_INVITER, b"request", bytes(24))).to_body()


@pytest.fixture
def in_three(in_world):
    return lambda scenario: in_world(scenario, names=("acme-1", "bell-1", "cora-1"))


def route_to(world, name):
    return str(Route.to_node(world.machines["bell-1"].listen, world.node(name).own.peer))


def request_for(world, name, payload=UNKNOWN_JOIN):
    return ForwardRequest(world.node(name).own.peer[:8], False, payload)


def intercept(world, handle):
    """Lets `handle(payload, pass_on)` answer in the relay's place."""
    relay = world.node("bell-1").identity.forwarder

    async def forward(request, subnet=b""):
        def pass_on(payload):
            return type(relay).forward(relay, replace(request, payload=payload), subnet)

        return await handle(request.payload, pass_on)

    relay.forward = forward


def stall(world, name):
    """The node takes relayed requests and never answers. Returns the list of them."""
    taken = []

    async def answer(request):
        taken.append(request)
        await trio.sleep_forever()

    world.node(name).identity.forwarder.answer = answer
    return taken


def test_a_relay_cannot_redeem_an_invite_or_forge_its_answer(in_three):
    """Threat (malicious peer): A relay redeems an invite or forges its answer.
    Defence: Both directions are encrypted with the secret, which the relay never gets.
    """

    @in_three
    async def scenario(world):
        await hide_all_but_relay(world)
        flow = flows.Join(world, 1)
        await flow.prepare()
        invite = parse_invite(flow.invited["invite"])
        honest = flow.joining
        thief = OrgJoin(
            honest._path.with_name("thief"),
            invite,
            honest._settings,
            honest._place,
            checkpoint=b"",
            passphrase=None,
            custody="",
        )
        guess = invite.secret[:12] + bytes(20)  # all that the route reveals

        async def redeem(payload, pass_on):
            assert invite.secret[12:] not in payload
            sealed = seal_message(guess, TO_INVITER, thief.request.to_body(), bytes(24))
            sealed = sealed.replace(invite_id(guess), invite_id(invite.secret))
            await pass_on(JoinMessage(sealed).to_body())
            await pass_on(payload[:-1] + bytes([payload[-1] ^ 1]))
            return EnrolmentReply(sealed, b"").to_body()

        intercept(world, redeem)
        with pytest.raises(TransportError, match="not sealed with this invite's secret"):
            await honest.ask()
        (unused,) = (await world.call("cora-1", "org_requests"))["requests"]
        assert unused["state"] == "invited"
        intercept(world, lambda payload, pass_on: pass_on(payload))
        assert (await honest.ask()).state == "pending"


def test_a_relay_cannot_alter_answer_or_repeat_a_vote(in_three):
    """Threat (malicious peer): A relay alters, answers or repeats a vote.
    Defence: Votes and answers are signed, the named node must answer, and a message counts once.
    """

    @in_three
    async def scenario(world):
        await world.call("cora-1", "org_grant", name="cora", assertions=["auditor"])
        voter = world.node("acme-1").identity.org_requests
        route = route_to(world, "cora-1")
        (located,) = await voter.ask(route)
        rejection = Vote(request=located.request.id)

        async def alter(payload, pass_on):
            asked = MemberMessage.from_body_untrusted(payload)
            return await pass_on(replace(asked, body=rejection.to_body()).to_body())

        async def answer(payload, pass_on):
            asked = MemberMessage.from_body_untrusted(payload)
            listing = Listing((replace(located.request, state="rejected").to_body(),))
            relay = world.node("bell-1").identity.org_requests
            return relay._signed(listing.to_body(), asked.signature).to_body()

        async def repeat(payload, pass_on):
            await pass_on(payload)
            return await pass_on(payload)

        intercept(world, alter)
        with pytest.raises(TransportError):
            await voter.ask(route)
        assert await voter.ask(world.machines["cora-1"].listen)  # still pending
        intercept(world, answer)
        with pytest.raises(NotPermitted, match="another node answered"):
            await voter.vote(located, rejection)
        intercept(world, repeat)
        with pytest.raises(NotPermitted, match="already received"):
            await voter.vote(located, rejection)


def test_a_relay_passes_on_only_known_kinds_by_one_hop_at_a_limited_rate(in_three, monkeypatch):
    """Threat (unauthenticated sender): A flood through a relay.
    Defence: One hop, known kinds of request, and rate limits for each subnet and target.
    """

    monkeypatch.setattr(limits, "SUBNET_BURST", 4)
    monkeypatch.setattr(limits, "SUBNET_TOKENS_PER_S", 1)

    @in_three
    async def scenario(world):
        route = route_to(world, "cora-1")
        nested = request_for(world, "acme-1").to_body()
        with pytest.raises(TransportError, match="refused the request"):
            await client.exchange(route, nested)
        target = world.node("cora-1").identity.forwarder
        assert not (await target.answer(LinkRequest(1, False, nested))).payload
        with pytest.raises(TransportError, match="busy"):
            await client.exchange(route, UNKNOWN_JOIN + bytes(4 * limits.TOKEN_BYTES))
        for _ in range(4):
            await client.exchange(route, UNKNOWN_JOIN)
        with pytest.raises(TransportError, match="busy"):
            await client.exchange(route, UNKNOWN_JOIN)
        relay = world.node("bell-1").identity.forwarder
        request = request_for(world, "cora-1")
        replies = [await relay.forward(request, bytes([subnet])) for subnet in range(6)]
        assert replies.index(ForwardRefusal(BUSY).to_body()) == 4


def test_open_requests_are_bounded_at_the_relay_and_at_the_target(in_three, monkeypatch):
    monkeypatch.setattr(link_requests, "OPEN_COUNT_MAX", 3)
    monkeypatch.setattr(limits, "SERVED_PER_ORG_COUNT_MAX", 5)

    @in_three
    async def scenario(world):
        relay = world.node("bell-1")
        taken = stall(world, "cora-1")
        ended = []

        async def ask(subnet):
            reply = await relay.identity.forwarder.forward(request_for(world, "cora-1"), subnet)
            assert reply == ForwardRefusal(NO_ANSWER).to_body()
            ended.append(subnet)

        with trio.fail_after(65):
            async with trio.open_nursery() as nursery:
                for subnet in (b"honest", *[b"flood"] * 4):
                    nursery.start_soon(ask, subnet)
                    await world.advance(0.1)
                assert ended == [b"flood"] * 2
                await ask(b"flood")
                assert len(taken) == 5
                forged = LinkAnswer(taken[0].number, b"from a third node")
                await world.node("acme-1").driver.ask(AnswerOverLink(relay.own.peer, forged))


def test_only_a_member_polls_and_only_at_the_relay_that_it_named(in_three, monkeypatch):
    monkeypatch.setattr(polling, "POLLING_COUNT_MAX", 1)

    @in_three
    async def scenario(world):
        async def polling_after(sender, receiver):
            proof = world.node(sender).identity.org_requests.prove_identity(receiver.own.peer)
            with pytest.raises(TransportError):
                await client.exchange(address, RelayPoll(proof).to_body(), 1)
            return len(relay.identity.forwarder.polling.targets())

        relay = world.node("bell-1")
        address = world.machines["bell-1"].listen
        assert await polling_after("cora-1", world.node("acme-1")) == 0
        assert await polling_after("acme-1", relay) == 1
        assert await polling_after("cora-1", relay) == 1
        await world.call("acme-1", "org_expel", name="cora", wait_s=1)
        await world.advance(1)
        assert await polling_after("cora-1", relay) == 0
