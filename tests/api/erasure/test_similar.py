"""The copies that a forget names."""

from types import SimpleNamespace

import pytest
import trio

from hive.importers.earlier import Marks
from hive.importers.files import read
from hive.importers.writing import Importer

pytestmark = pytest.mark.integration
TEXT = "Allergic to peanuts."


def test_a_partners_equal_text_is_no_copy(in_world, tmp_path):
    """The forget could not erase it, so it would make the printed command fail for all copies."""
    path = tmp_path / "team.md"
    path.write_text(TEXT)

    async def scenario(world):
        def call(verb, **arguments):
            return trio.from_thread.run(world.machines["acme-1"].call, verb, None, arguments)

        def load():
            documents = [read(path, path.name)]
            Importer(SimpleNamespace(call=call), Marks(None), documents, namespace="commons").run()

        await trio.to_thread.run_sync(load)
        (imported,) = (await world.call("acme-1", "list", prefix="commons"))["memories"]
        own = await world.call("acme-1", "remember", text=TEXT, namespace="commons")
        await world.call("bell-1", "remember", text=TEXT, namespace="commons")
        await world.settle()
        assert len((await world.call("acme-1", "list", prefix="commons"))["memories"]) == 3
        done = await world.call("acme-1", "forget", ids=[imported["id"]])
        assert [copy["id"] for copy in done["copies"]] == [own["id"]]

    in_world(scenario)
