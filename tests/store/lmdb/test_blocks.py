"""One delta of a block is read without decoding the others, and a split changes none of them."""

from unittest.mock import patch

import pytest

from hive.errors import StoreDamaged
from hive.memory.deltas.run import joined
from hive.store.lmdb import audit_paths, blocks
from hive.wire import merkle

pytestmark = pytest.mark.integration


def from_the_whole_run(place):
    return place.run.delta_at(place.nth, with_proof=False)


async def write(world, count):
    items = [{"text": f"Pump {number} of {count} leaks"} for number in range(count)]
    written = await world.call("acme-1", "remember_many", items=items, namespace="acme/notes")
    return list(map(bytes.fromhex, written["ids"]))


def test_a_delta_to_show_is_the_stored_one_without_its_proof(in_world):
    @in_world
    async def _(world):
        ids = [id for count in (3, 1, 70, 2) for id in await write(world, count)]
        store = world.node("acme-1").store
        with patch.object(blocks.Place, "delta_without_proof", from_the_whole_run):
            expected = list(map(store.delta_to_show, ids))
        assert [held.delta.id for held in expected] == ids
        with patch.object(blocks, "run_in", side_effect=AssertionError):
            assert list(map(store.delta_to_show, ids)) == expected


def test_a_damaged_block_gives_the_intact_delta_or_what_decoding_all_of_it_gives(in_world):
    def outcome(read, place):
        try:
            return read(place)
        except StoreDamaged:
            return None

    @in_world
    async def _(world):
        store = world.node("acme-1").store
        value = blocks.pack_block(joined([store.delta(id).delta for id in await write(world, 3)]))
        intact = from_the_whole_run(blocks.Place(1, value, 1))
        for at in range(1, len(value)):
            for flipped in (0x01, 0x10, 0x40):
                damaged = value[:at] + bytes([value[at] ^ flipped]) + value[at + 1 :]
                place = blocks.Place(1, damaged, 1)
                found = outcome(blocks.Place.delta_without_proof, place)
                assert found in (intact, outcome(from_the_whole_run, place)), at


def test_a_forget_leaves_the_other_deltas_of_its_block_as_they_were(in_world):
    @in_world
    async def _(world):
        store = world.node("acme-1").store
        for count in (2, 3, 7, 64):
            forgotten, *others = await write(world, count)
            expected = list(map(store.delta, others))
            await world.call("acme-1", "forget", ids=[forgotten.hex()])
            assert list(map(store.delta, others)) == expected
            assert not store.delta(forgotten).delta.body


def test_a_whole_tree_is_stored_as_its_audit_paths_are():
    for count in range(2, 65):
        tree = merkle.levels([bytes([leaf]) for leaf in range(count)])
        grove = bytearray()
        for leaf in range(count):
            assert audit_paths.plant(grove, leaf, count, merkle.path(tree, leaf))
        assert audit_paths.whole_grove(tree) == grove
