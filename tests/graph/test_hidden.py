"""The graph index looks for the edits of hidden memories only when their versions change."""

import pytest

from hive.graph.storage.hidden import HiddenIds

pytestmark = pytest.mark.integration


def test_only_a_new_version_of_a_hidden_memory_repeats_the_search_for_edits(in_world):
    @in_world
    async def _(world):
        async def write(operation, **arguments):
            written = await world.call("acme-1", operation, **arguments)
            await world.node("acme-1").graph.read_always(lambda index: None)
            return written["id"]

        secret = await write("remember", text="The code is 4711", namespace="acme/notes")
        targets = frozenset([bytes.fromhex(secret)])

        def beside(index):
            """It hides the memory for this test only, so the node still accepts an edit."""
            db = index.db
            db.execute("DROP TABLE hidden_ids")
            hidden = HiddenIds(db, index.versions)
            index.versions.on_change = hidden.note_change
            return hidden

        graph = world.node("acme-1").graph
        hidden = await graph.read_always(beside)
        await graph.read_always(lambda index: hidden.update(targets))
        for number in range(2):
            await write("remember", text=f"Pump {number}", key="pump", namespace="acme/notes")
            assert hidden.is_current(targets)
        edit = await write("update", id=secret, tags=["moved"])
        assert not hidden.is_current(targets)
        await graph.read_always(lambda index: hidden.update(targets))
        assert hidden.edits == {bytes.fromhex(edit)}
