import shutil

from hive.node.inventory.restoring import stage_backup, swap_in_staged
from tests.api.hosts.helpers import capture


def test_a_restore_lets_a_lost_message_return_and_no_erased_one(in_world, tmp_path):
    async def scenario(world):
        await world.call("acme-1", "backup", path=str(tmp_path / "backup"))
        await capture(world, "Anna is ill", "Go on", project="")
        await world.call("acme-1", "subject_erase", term="Anna")
        assert len((await capture(world, "Anna is ill", "Go on"))["ids"]) == 1
        await world.stop("acme-1")
        stage_backup(home := world.machines["acme-1"].home.path, tmp_path / "backup", print)
        shutil.rmtree(swap_in_staged(home))
        await world.settle()
        (id,) = (await capture(world, "Anna is ill", "Go on"))["ids"]
        assert (await world.call("acme-1", "get", id=id))["text"] == "Go on"

    in_world(scenario, names=("acme-1",))


def test_a_capture_reads_only_the_rows_that_it_adds(in_world, monkeypatch):
    async def scenario(world):
        def counted(self, *arguments):
            rows.extend(found := read(self, *arguments))
            return found

        await capture(world, *(f"Message {n}" for n in range(200)))
        await world.advance(5)
        rows, read = [], (store := type(world.node("acme-1").store)).chain_slice
        monkeypatch.setattr(store, "chain_slice", counted)
        assert len((await capture(world, "Message 7", "A new one"))["ids"]) == 1
        assert 1 <= len(rows) <= 3

    in_world(scenario, names=("acme-1",))
