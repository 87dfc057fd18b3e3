"""The import record follows a home through moves and restores."""

import shutil
from functools import partial
from types import SimpleNamespace

import trio

from hive.importers.earlier import Marks, marks_file
from hive.importers.files import read
from hive.importers.writing import Importer
from tests.moving.test_moving import LAPTOP, OFFICE, follow, move
from tests.support.importers.spaces import run, write
from tests.support.node.offline import texts


def notes(day):
    return f"Use tabs\n\nDeploy on {day}\n\nAnna owes money"


async def load(world, path, day):
    def call(verb, **arguments):
        return trio.from_thread.run(world.machines[LAPTOP].call, verb, None, arguments)

    def work():
        with Marks(marks_file(world.machines[LAPTOP].home.path)) as marks:
            return Importer(SimpleNamespace(call=call), marks, [read(path, path.name)]).run()

    path.write_text(notes(day))
    return await trio.to_thread.run_sync(work)


def test_a_following_node_edits_what_the_first_node_reissued(in_world, tmp_path):
    async def scenario(world):
        laptop = partial(world.call, LAPTOP)
        await load(world, tmp_path / "notes.md", "Tuesday")
        await laptop("forget_matching", prefix="acme", contains="Anna")
        await world.settle()
        await move(world)
        await follow(world)
        report = await load(world, tmp_path / "notes.md", "Friday")
        assert (report.imported, report.updated, report.forgotten) == (1, 1, 1)
        assert sorted(await texts(laptop)) == ["Deploy on Friday", "Use tabs"]

    in_world(scenario, names=(OFFICE, LAPTOP, "bell-1"))


def test_a_restore_of_a_lost_store_repeats_edits_but_keeps_erased_text_out(tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)
    run("home", "init")
    write("notes.md", notes("Monday"))
    run("home", "import", "notes.md")
    run("home", "subject", "erase", "Anna", "--yes")
    run("home", "backup", "monday")
    write("notes.md", notes("Friday"))
    run("home", "import", "notes.md")
    shutil.rmtree("home/store")
    run("home", "restore", "monday")
    run("home", "import", "notes.md")
    stored = sorted(memory["text"] for memory in run("home", "list")["memories"])
    assert stored == ["Deploy on Friday", "Use tabs"]
