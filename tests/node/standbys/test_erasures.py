"""An erasure reaches every node of the organisation that could import its source, and no other."""

from dataclasses import replace
from types import SimpleNamespace

import pytest
import trio

from hive.errors import MalformedFrame
from hive.importers.earlier import Marks
from hive.importers.files import read
from hive.importers.writing import Importer
from hive.node.standbys.kind import Row
from hive.store.import_history import named_location
from hive.store.import_log import RECHECK, Block, ImportLog, ImportLogEntry
from tests.support.node.shared_agents_world import FIRST, PARTNER, STANDBY, with_standby

pytestmark = pytest.mark.integration
WRITER = "acme-2"
GUESTS = "id,name,city\n1,Ida Berg,Graz\n2,Dora Vogel,Linz\n3,Max Roth,Wels\n"


async def sync(world, node, folder, table=GUESTS):
    """Returns the places that it withheld."""

    def call(verb, **arguments):
        return trio.from_thread.run(world.machines[node].call, verb, None, arguments)

    def work():
        (path := folder / "guests.csv").write_text(table)
        documents = [replace(read(path, path.name), named_location=named_location("guests"))]
        client = SimpleNamespace(call=call)
        return Importer(client, Marks(None), documents, namespace="commons", sync=True).run()

    report = await trio.to_thread.run_sync(work)
    await world.advance(1)
    return report.withheld


async def versions(world, node, part="Dora"):
    listed = await world.call(node, "list", prefix="commons", include_superseded=True)
    return [memory["id"] for memory in listed["memories"] if part in memory["text"]]


async def erase(world, node=FIRST):
    await world.call(node, "forget", ids=await versions(world, node))


@pytest.mark.parametrize("is_offline", [False, True])
def test_a_writer_withholds_the_row_and_a_partner_gets_no_digest(in_world, tmp_path, is_offline):
    async def scenario(world):
        await sync(world, FIRST, tmp_path)
        if is_offline:
            await world.stop(WRITER)
        await erase(world)
        await world.settle()
        assert await sync(world, WRITER, tmp_path) == ["guests.csv:3"]
        assert not await versions(world, WRITER)
        assert not ImportLog(world.node(PARTNER).home.path).size_bytes()

    in_world(scenario, names=(FIRST, WRITER, PARTNER))


@pytest.mark.parametrize(
    ("way", "row"),
    [
        ("forget", "2,Dora Vogel,Steyr"),
        ("forget", "7,Dora Vogel,Linz"),
        ("subject", "7,Dora Vogel,Steyr"),
    ],
    ids=["same id", "same cells", "subject"],
)
def test_a_writer_withholds_the_changed_row_and_imports_her_neighbour(in_world, tmp_path, way, row):
    async def scenario(world):
        await sync(world, FIRST, tmp_path)
        if way == "subject":
            await world.call(FIRST, "subject_erase", term="Dora Vogel")
        else:
            await erase(world)
        await world.settle()
        table = GUESTS.replace("2,Dora Vogel,Linz", row) + "4,Uwe Vogel,Linz\n"
        assert await sync(world, WRITER, tmp_path, table) == ["guests.csv:3"]
        assert await versions(world, WRITER, "Uwe")

    in_world(scenario, names=(FIRST, WRITER))


def test_a_node_gets_the_erasure_back_with_an_older_disk(in_world, tmp_path):
    async def scenario(world):
        await world.snapshot(FIRST)
        await world.settle()
        await sync(world, FIRST, tmp_path)
        await erase(world)
        await world.settle()
        await world.revert(FIRST)
        await world.settle()
        assert await sync(world, FIRST, tmp_path) == ["guests.csv:3"]

    in_world(scenario, names=(FIRST, WRITER, PARTNER))


@pytest.mark.parametrize("edit", ["another city", "most cells", "by an agent"])
def test_a_row_that_an_offline_standby_edited_is_erased(tmp_path, edit):
    table = GUESTS.replace("Linz" if edit == "another city" else "Vogel,Linz", "Steyr")

    async def scenario(world):
        await sync(world, FIRST, tmp_path)
        await world.settle()
        world.partition(STANDBY)
        if edit == "by an agent":
            (id,) = await versions(world, STANDBY)
            await world.call(STANDBY, "update", id=id, text="Dora Vogel, Linz, has left")
        else:
            await sync(world, STANDBY, tmp_path, table)
        await erase(world)
        await world.settle()
        await world.advance(10)
        for node in (FIRST, STANDBY):
            assert not await versions(world, node)
            assert await sync(world, node, tmp_path, table) == ["guests.csv:3"]

    with_standby(scenario)


def test_another_text_that_an_agent_wrote_meanwhile_goes_too(tmp_path):
    async def scenario(world):
        await sync(world, FIRST, tmp_path)
        await world.settle()
        world.partition(STANDBY)
        (id,) = await versions(world, STANDBY)
        await world.call(STANDBY, "update", id=id, text="The room is free", metadata={})
        await erase(world)
        await world.settle()
        await world.advance(10)
        assert not await versions(world, FIRST, "room is free")

    with_standby(scenario)


def test_only_erasures_are_taken_from_another_node(in_world):
    async def scenario(world):
        entries = (
            ImportLogEntry.of(0, RECHECK),
            ImportLogEntry.of(0, "erasure", "k", {"x": []}),
        )
        contents = [entry.contents()[0] for entry in entries]
        key = ImportLogEntry.of(0, "erasure-key", "00" * 32).contents()[0]
        contents.append(f"@ab:1:supersede {key}")  # as an agent would add it
        for block in (Block("commons", content) for content in contents):
            row = Row(block.digest.encode(), " ".join(block).encode())
            with pytest.raises(MalformedFrame):
                await world.node(FIRST).kinds.erasures.merge([row])

    in_world(scenario, names=(FIRST, PARTNER))
