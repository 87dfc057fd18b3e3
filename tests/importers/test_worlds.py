"""Syncs on whole nodes: random edits and faults, a reverted disk and a move."""

from contextlib import suppress
from functools import partial
from types import SimpleNamespace

import pytest
import trio

from hive.errors import TransportError
from hive.importers.earlier import Marks
from hive.importers.files import read
from hive.importers.links import LinkFile
from hive.importers.scope import Scope
from hive.importers.writing import Importer
from hive.wire.randomness import Stream
from tests.moving.test_moving import LAPTOP, OFFICE, follow, move

pytestmark = pytest.mark.integration
WRITER = "acme-1"
PARTNER = "bell-1"


async def sync(world, node, folder, rows, namespace="commons", call_count_max=10**6):
    """Syncs a table and a graph that both say `rows`, as a client without a home does."""
    calls = []

    def call(verb, **arguments):
        calls.append(verb)
        if len(calls) > call_count_max:
            raise TransportError("killed")
        return trio.from_thread.run(world.machines[node].call, verb, None, arguments)

    def work():
        table = folder / "parts.csv"
        table.write_text("id,text\n" + "".join(f"{key},{key} {x}\n" for key, x in rows.items()))
        lines = [f"pump,has,{key},{2100 + value}\n" for key, value in rows.items()]
        graph = LinkFile("l", "".join(["subject,relation,object,valid_until\n", *lines]).encode())
        importer = partial(Importer, SimpleNamespace(call=call), namespace=namespace, sync=True)
        report = importer(Marks(None), [read(table, table.name)]).run()
        importer(Marks(None), [graph.document(table, "l")], scope=Scope(has_only_links=True)).run()
        return report

    return await trio.to_thread.run_sync(work)


async def stored(world, node, prefix="commons", **filters):
    """The key, value and id of each memory, and of each link."""
    memories = (await world.call(node, "list", prefix=prefix, count=100, **filters))["memories"]
    links = (await world.call(node, "kg_links", prefix=prefix, **filters))["links"]
    return (
        sorted((x["text"].split()[0], int(x["text"].split()[1]), x["id"]) for x in memories),
        sorted((x["object"], int(x["valid_until"][:4]) - 2100, x["id"]) for x in links),
    )


async def assert_holds(world, node, rows, erased=(), **filters):
    expected = sorted(row for row in rows.items() if row[0] not in erased)
    for entries in await stored(world, node, **filters):
        assert [entry[:2] for entry in entries] == expected


def edited(chance, rows):
    rows = dict(rows)
    for _ in range(chance.below(6)):
        key = f"zq{chance.below(10)}x"
        if chance.below(3):
            rows[key] = chance.below(3)
        else:
            rows.pop(key, None)
    return dict(chance.sample(list(rows.items()), len(rows)))


@pytest.mark.parametrize(
    "seed", [0, *(pytest.param(n, marks=pytest.mark.release) for n in (1, 2, 3))]
)
def test_the_present_and_the_past_equal_the_files_after_random_changes(in_world, tmp_path, seed):
    async def scenario(world):
        chance = Stream(bytes([seed]), "syncs")
        rows = {}
        past = []
        erased = set()
        first_ids = {}
        for _ in range(20):
            fault = chance.below(8)
            if fault < 3:
                with suppress(TransportError):
                    killed = edited(chance, rows)
                    await sync(world, WRITER, tmp_path, killed, call_count_max=chance.below(45))
            if fault == 0:
                await world.crash(WRITER)
                await world.settle()
            elif fault == 3:
                world.partition(PARTNER)
            elif fault == 4 and rows.keys() - erased:
                erased.add(key := min(rows.keys() - erased))
                await world.call(WRITER, "subject_erase", term=key, allow_broad=True)
            rows = past[chance.below(len(past))][1] if fault == 5 and past else edited(chance, rows)
            await sync(world, WRITER, tmp_path, rows)
            await assert_holds(world, WRITER, rows, erased)
            for key, _, id in (await stored(world, WRITER))[0]:
                assert (await world.call(WRITER, "get", id=first_ids.setdefault(key, id)))[
                    "id"
                ] == id
            await world.advance(1)
            past.append((world.now_ms, rows))
            await world.advance(1)
        await world.settle()
        for at_ms, then in past:
            await assert_holds(world, PARTNER, then, erased, as_of=at_ms)

    in_world(scenario, seed, names=(WRITER, PARTNER))


def test_a_sync_continues_after_a_revert_of_the_whole_disk(in_world, tmp_path):
    async def scenario(world):
        await sync(world, WRITER, tmp_path, {"a": 1, "b": 1, "c": 1})
        await world.snapshot(WRITER)
        await world.settle()
        await sync(world, WRITER, tmp_path, {"a": 2, "b": 1, "d": 1})
        await world.settle()
        await world.revert(WRITER)
        await world.settle()
        for rows in ({"a": 2, "c": 1, "d": 1}, {"a": 1, "b": 1}):
            await sync(world, WRITER, tmp_path, rows)
            await assert_holds(world, WRITER, rows)

    in_world(scenario, names=(WRITER, PARTNER))


def test_a_new_source_warns_where_another_organisation_writes(in_world, tmp_path):
    async def scenario(world):
        assert (await sync(world, WRITER, tmp_path, {"a": 1})).warnings == []
        await world.settle()
        (warning,) = (await sync(world, PARTNER, tmp_path, {"a": 1})).warnings
        assert "--url" in warning
        assert (await sync(world, PARTNER, tmp_path, {"a": 2})).warnings == []

    in_world(scenario, names=(WRITER, PARTNER))


def test_a_sync_continues_after_a_move(in_world, tmp_path):
    async def scenario(world):
        load = partial(sync, world, LAPTOP, tmp_path, namespace="acme")
        await load({"a": 1, "b": 1, "c": 1, "d": 1, "orla": 1})
        await load({"a": 2, "b": 1, "d": 1, "orla": 1})
        await world.call(LAPTOP, "subject_erase", term="orla", allow_broad=True)
        await world.settle()
        await move(world)
        await follow(world)
        await load(rows := {"a": 3, "c": 1, "d": 1, "orla": 2})
        await assert_holds(world, LAPTOP, rows, {"orla"}, prefix="acme")

    in_world(scenario, names=(OFFICE, LAPTOP, PARTNER))
