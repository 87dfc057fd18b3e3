"""Digests reach every node of an organisation, and no node of another."""

import pytest

from hive.errors import HiveError
from hive.node.credentials.tokens import token_hash
from hive.node.standbys import revoked_tokens
from hive.node.standbys.kind import Kind, Row
from hive.node.standbys.messages import Rows
from hive.node.standbys.remote import connect
from tests.support.node.shared_agents_world import FIRST, PARTNER, issue, works

pytestmark = pytest.mark.integration

WRITER = "acme-2"
OTHER_WRITER = "acme-3"


class Marks(Kind):
    name = "marks"

    def __init__(self):
        self.keys = set()

    def rows(self):
        return [Row(key, b"") for key in sorted(self.keys)]

    def read(self, key):
        return Row(key, b"") if key in self.keys else None

    async def merge(self, rows):
        self.keys.update(row.key for row in rows)


def add_marks(world, *names):
    marks = {name: Marks() for name in names}
    for name, kind in marks.items():
        world.node(name).standbys.digests.add(kind)
    return marks


async def publish(world, name, marks, key):
    marks[name].keys.add(key)
    world.node(name).standbys.digests.changed(Marks.name, [key])
    await world.advance(3)


async def send_revocation(world, sender, receiver, key):
    standbys = world.node(sender).standbys
    routes = standbys.routes_to(world.node(receiver).own.peer)[:1]
    session = await connect(standbys.channel, routes, lambda chain: True)
    await standbys.channel.ask(session, Rows("revoked-tokens", ((key, b"", ()),), ()))


def test_a_row_is_forwarded_within_the_organisation_only(in_world):
    async def scenario(world):
        world.cut(WRITER, OTHER_WRITER)
        await world.advance(5)
        marks = add_marks(world, *world.names)
        await publish(world, WRITER, marks, b"erased")
        assert [name for name in world.names if not marks[name].keys] == [PARTNER]

    in_world(scenario, names=(FIRST, WRITER, OTHER_WRITER, PARTNER))


def test_writers_that_have_no_link_to_their_issuer_exchange_rows_through_a_relay(in_world):
    async def scenario(world):
        await issue(world, WRITER, "bot")
        await world.hide(FIRST, WRITER)
        await world.advance(90)
        assert not world.node(FIRST).network.is_connected(world.node(WRITER).own.peer)
        marks = add_marks(world, FIRST, WRITER)
        await publish(world, WRITER, marks, b"from the writer")
        await publish(world, FIRST, marks, b"from the issuer")
        assert await world.node(WRITER).standbys.digests.catch_up() == []
        assert marks[FIRST].keys == marks[WRITER].keys == {b"from the writer", b"from the issuer"}

    in_world(scenario, names=(FIRST, WRITER, PARTNER))


def test_another_organisation_cannot_revoke_a_token_with_its_hash(in_world):
    async def scenario(world):
        token = await issue(world, FIRST, "bot")
        with pytest.raises(HiveError):
            await send_revocation(world, PARTNER, FIRST, bytes.fromhex(token_hash(token)))
        assert await works(world, FIRST, token)

    in_world(scenario, names=(FIRST, PARTNER))


def test_a_writer_adds_only_whole_hashes_and_only_up_to_a_limit(in_world, monkeypatch):
    async def scenario(world):
        before = set(world.node(FIRST).tokens.revoked())
        monkeypatch.setattr(revoked_tokens, "TOKEN_COUNT_MAX", len(before) + 1)
        token = await issue(world, FIRST, "bot")
        with pytest.raises(HiveError):
            await send_revocation(world, WRITER, FIRST, b"short")
        held = bytes.fromhex(token_hash(token))
        for key in (b"a" * 32, b"b" * 32, held):
            await send_revocation(world, WRITER, FIRST, key)
        assert set(world.node(FIRST).tokens.revoked()) == before | {"61" * 32, held.hex()}

    in_world(scenario, names=(FIRST, WRITER))


def test_a_writer_without_the_optional_kinds_still_exchanges_the_others(in_world):
    async def scenario(world):
        await world.advance(5)
        replica = world.node(WRITER).standbys.digests.replica
        replica.kinds = {name: kind for name, kind in replica.kinds.items() if not kind.is_optional}
        digests = world.node("acme-1").standbys.digests
        assert await digests.catch_up() == []
        await world.call("acme-1", "policy_retire", namespace="acme/old", dry_run=False)
        await world.advance(10)
        assert await digests.flush() == []
        assert digests.failures() == []

    in_world(scenario, names=("acme-1", "acme-2"))
