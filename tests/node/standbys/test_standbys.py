"""Who may take part in the exchange between standbys, and which rows each node gets."""

from base64 import b64encode
from dataclasses import replace

import pytest
import trio

from hive.errors import HiveError, MalformedFrame, NotPermitted, TransportError
from hive.node.credentials.task_tokens import TaskClaims, TaskTokens
from hive.node.credentials.tokens import token_hash
from hive.node.relay.routes import Route
from hive.node.standbys.kind import Kind, Row
from hive.node.standbys.messages import Compare, Differences, Fetch, Hello, IssuerProof, Rows
from hive.protocol.state.access_policy import AccessPolicy
from hive.protocol.state.confirmation import Confirmation
from hive.trust.crypto.boxes import DatagramKey
from hive.wire.ids import DeltaId
from tests.support.node.shared_agents_world import (
    FIRST,
    ORDINARY,
    PARTNER,
    STANDBY,
    agents,
    issue,
    with_outsiders,
    with_standby,
    works,
)

pytestmark = pytest.mark.integration
ALL_BUCKETS = tuple(range(256))


class Notes(Kind):
    name = "notes"

    def __init__(self, *rows):
        self.stored = {row.key: row for row in rows}

    def rows(self):
        return list(self.stored.values())

    def read(self, key):
        return self.stored.get(key)

    async def merge(self, rows):
        self.stored |= {row.key: row for row in rows}


def route_to(world, node):
    return str(Route.to_node("", world.node(node).own.peer))


async def session_with_first(world, node):
    """A channel whose frames go straight to the first node, whatever became of the links."""

    async def send(route, payload, deadline_s):
        return await world.node(FIRST).standbys.channel.answer(payload)

    channel = world.node(node).standbys.channel
    channel._send = send
    return channel, await channel.open("")


def task_token_by(world, node, agent, expires_at_ms):
    signer = world.node(node)
    claims = TaskClaims(agent["inception"], "", "", expires_at_ms, "run", "acme", 255)
    return TaskTokens(signer.keyring, signer.trust, signer.own).seal(claims)


def test_ordinary_nodes_and_partners_can_neither_read_nor_change_the_state():
    @with_outsiders
    async def scenario(world):
        token = await issue(world, FIRST, "scribe")
        with pytest.raises(TransportError):
            await world.node(PARTNER).standbys.channel.open(route_to(world, FIRST))
        channel, session = await session_with_first(world, ORDINARY)
        revocation = Rows("tokens", ((bytes.fromhex(token_hash(token)), b"", ()),), ())
        for request in (Compare(()), Fetch("agent-keys", ALL_BUCKETS, (), b""), revocation):
            with pytest.raises(NotPermitted, match="not a full standby"):
                await channel.ask(session, request)
        scribe = (await agents(world, FIRST))["scribe"]
        for node in (STANDBY, ORDINARY, PARTNER):
            task = task_token_by(world, node, scribe, world.now_ms + 60_000)
            assert await works(world, FIRST, task) == (node == STANDBY)
            assert bool(world.files_containing(node, token_hash(token))) == (node == STANDBY)
        (reader,) = (await agents(world, ORDINARY)).values()
        task = task_token_by(world, FIRST, reader, world.now_ms + 60_000)
        assert not await works(world, ORDINARY, task)


def test_a_relay_cannot_change_a_hello_read_rows_or_repeat_a_reply():
    @with_standby
    async def scenario(world):
        first = world.node(FIRST).standbys
        first.add(Notes(Row(b"key", b"a secret value")))
        channel, session = await session_with_first(world, STANDBY)
        hello = channel._hello(DatagramKey(bytes(32)), None)
        swapped = replace(hello, exchange_key=DatagramKey(b"x" * 32).public)
        assert not await first.answer(swapped.to_body())
        with pytest.raises(NotPermitted):
            await channel._verify(
                Hello.from_body_untrusted(await first.answer(hello.to_body())), swapped
            )
        replies = []

        async def repeat_first_reply(route, payload, deadline_s):
            replies.append(await first.answer(payload))
            return replies[0]

        channel._send = repeat_first_reply
        fetch = Fetch("notes", ALL_BUCKETS, (), b"")
        assert b"a secret value" in await channel.ask(session, fetch)
        assert b"a secret value" not in replies[0]
        with pytest.raises(MalformedFrame):
            await channel.ask(session, fetch)


def test_a_stolen_standby_loses_its_session_its_task_tokens_and_all_new_keys():
    @with_standby
    async def scenario(world):
        await issue(world, FIRST, "before", "derived")
        before = (await agents(world, FIRST))["before"]
        task = task_token_by(world, STANDBY, before, world.now_ms + 60_000)
        assert await works(world, FIRST, task)
        channel, session = await session_with_first(world, STANDBY)
        await world.call(FIRST, "revoke", name=STANDBY, wait_s=1)
        with pytest.raises(NotPermitted, match="was revoked"):
            await channel.ask(session, Compare(()))
        assert not await works(world, FIRST, task)
        await issue(world, FIRST, "after", "derived")
        await world.advance(5)
        stolen = world.node(STANDBY).signers.derived
        for name in ("before", "after"):
            key = bytes.fromhex((await agents(world, FIRST))[name]["key_digests"][0])
            assert bool(stolen.find(name, 0, key)) == (name == "before")


def test_rotating_the_issuer_key_replaces_the_seed_even_in_a_full_list():
    @with_standby
    async def scenario(world):
        token = await issue(world, FIRST, "before", "derived")
        for _ in range(17):
            await world.call(FIRST, "keys_reseed")
        earlier = world.node(FIRST).signers.derived
        await world.call(FIRST, "org_rotate", key="issuer")
        await world.advance(70)
        new_token = await issue(world, FIRST, "after", "derived")
        key = bytes.fromhex((await agents(world, FIRST))["after"]["key_digests"][0])
        assert not earlier.find("after", 0, key)
        assert earlier.seeds[0] in world.node(FIRST).signers.derived.of_standbys
        assert await works(world, STANDBY, token)
        assert await works(world, STANDBY, new_token)


def test_a_retired_standby_cannot_make_lasting_task_tokens():
    @with_standby
    async def scenario(world):
        agent = (await agents(world, FIRST))["me"]
        await world.call(FIRST, "revoke", name=STANDBY, reason="retired", wait_s=1)
        for expires_at_ms in (0, world.now_ms + 25 * 3_600_000):
            assert not await works(
                world, FIRST, task_token_by(world, STANDBY, agent, expires_at_ms)
            )


def test_a_restored_node_shares_nothing_with_a_standby_that_it_doubts(monkeypatch):
    @with_standby
    async def scenario(world):
        monkeypatch.setattr(Confirmation, "withholds_from", lambda self, node: node.name == STANDBY)
        token = await issue(world, FIRST, "scribe")
        assert await world.node(STANDBY).standbys.catch_up() == [FIRST]
        assert not await works(world, STANDBY, token)


def test_rows_follow_the_regions_of_their_namespaces(monkeypatch):
    @with_standby
    async def scenario(world):
        first = world.node(FIRST)
        standby = world.node(STANDBY)
        monkeypatch.setattr(
            AccessPolicy,
            "may_be_in",
            lambda self, regions, name: self is not first.access or name != "acme/eu",
        )
        bound = ("acme/all", "acme/eu")
        at_first = Notes(Row(b"free", b"", ("acme/all",)), Row(b"bound", b"", bound))
        at_standby = Notes()
        first.standbys.add(at_first)
        standby.standbys.add(at_standby)
        assert await first.standbys.deliver("notes", [b"bound"]) == []
        assert await standby.standbys.catch_up() == []
        assert list(at_standby.stored) == [b"free"]
        channel, session = await session_with_first(world, STANDBY)
        reply = await channel.ask(session, Compare((("notes", bytes(16)),)))
        assert sum(map(any, Differences.from_body_untrusted(reply).kinds[0][1])) == 1
        await channel.ask(session, Rows("notes", ((b"sent", b"", bound),), ()))
        assert b"sent" not in at_first.stored


def test_agents_are_reported_only_to_a_holder_of_the_issuer_key():
    async def pretend(session, untrusted):
        return IssuerProof(bytes(64))

    @with_outsiders
    async def scenario(world):
        world.node(STANDBY).standbys.channel.handlers[IssuerProof.LABEL] = pretend
        reports = world.node(ORDINARY).agent_reports
        assert await reports._connect(route_to(world, FIRST))
        with pytest.raises(HiveError, match="takes no reports"):
            await reports._connect(route_to(world, STANDBY))


def test_a_standby_with_only_the_issuer_key_gets_no_agents_and_no_reports():
    @with_outsiders
    async def scenario(world):
        key = b64encode(world.node(FIRST).keyring.material("issuer")[0]).decode()
        assert (await world.call(ORDINARY, "issuer_standby", key=key))["issues"]
        token = await issue(world, FIRST, "scribe")
        await issue(world, ORDINARY, "clerk")
        await world.advance(35)
        assert not await works(world, ORDINARY, token)
        assert not world.files_containing(ORDINARY, "scribe")
        assert "clerk" in await agents(world, FIRST, "other_agents")
        with pytest.raises(HiveError, match="takes no reports"):
            await world.node(FIRST).agent_reports._connect(route_to(world, ORDINARY))


def test_a_restarted_node_pushes_its_first_write_to_the_standby_that_dialled_it():
    """In some of these restarts, the stream opens before the standby's peer record arrives."""

    @with_standby
    async def scenario(world):
        for restarted, other in [(FIRST, STANDBY), (STANDBY, FIRST)] * 6:
            await world.crash(restarted)
            async with trio.open_nursery() as nursery:
                nursery.start_soon(world.node(other).standbys.catch_up)
                await world.restart(restarted)
            await world.settle()
            await world.node(restarted).standbys.catch_up()  # this pins the link
            written = await world.call(restarted, "remember", text="otters", namespace="commons")
            await world.advance(0.1)
            assert world.node(other).store.has(DeltaId(bytes.fromhex(written["id"])))
            await world.settle()
