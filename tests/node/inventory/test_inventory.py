"""Everything in a home is declared, and a restore or a move says what it drops."""

import re
import runpy
import shutil
from collections import Counter
from pathlib import Path

from hive.api.erasure.names import ERASERS
from hive.node.inventory import text_places
from hive.node.inventory.declarations import INVENTORY
from hive.node.inventory.files import undeclared_files
from hive.node.inventory.items import Backup, Erasure, Restore, Retire, Scope
from hive.node.inventory.restoring import stage_backup, swap_in_staged
from hive.node.inventory.stored import is_declared_meta, undeclared_in
from hive.protocol.ports import PutMeta
from hive.store.lmdb.store import LmdbStore

ROOT = Path(__file__).parents[3]


def test_each_name_is_declared_once_and_all_text_has_a_place():
    for field in ("files", "tables", "meta"):
        counts = Counter(name for item in INVENTORY for name in getattr(item, field))
        assert [name for name, count in counts.items() if count > 1] == []
    for item in INVENTORY:
        assert bool(item.place) == (item.erasure in (Erasure.ERASED, Erasure.MANUAL)), item
        assert bool(item.name_eraser) == (item.erasure is Erasure.NAMES), item
    assert {item.name_eraser for item in INVENTORY} == {"", *ERASERS}
    assert set(text_places.PLACES) == set(text_places._NodePlace.__subclasses__())


def test_a_retirement_moves_each_shared_item_and_merges_what_a_restore_keeps():
    for item in INVENTORY:
        moves = item.retire in (Retire.HISTORY, Retire.AGENTS, Retire.STANDBYS)
        assert moves == (item.scope is Scope.SHARED), item
        if item.retire is Retire.HISTORY:
            assert item.backup is Backup.COPIED
            assert item.restore in (Restore.KEPT, Restore.MERGED)


def test_every_meta_name_in_the_source_is_declared():
    constant = re.compile(r'(?:^\w*META: Final = |PutMeta\(f?)"([^"{]+)', re.MULTILINE)
    names = [
        x for path in (ROOT / "hive").rglob("*.py") for x in constant.findall(path.read_text())
    ]
    assert "place" in names
    assert [name for name in names if not is_declared_meta(name)] == []


def test_every_meta_name_of_the_store_itself_is_declared():
    constant = re.compile(r'^\w+: Final = b"\\0([a-z][^"]*)"', re.MULTILINE)
    sources = (path.read_text() for path in (ROOT / "hive/store").rglob("*.py"))
    names = ["\0" + name for source in sources for name in constant.findall(source)]
    assert "\0schema" in names
    assert [name for name in names if not is_declared_meta(name)] == []


def test_an_undeclared_file_or_meta_value_is_found(tmp_path):
    (tmp_path / "mcp").mkdir()
    (tmp_path / "mcp" / "notes.txt").touch()
    with LmdbStore(tmp_path / "store") as store:
        store.apply([PutMeta("boot", b"1"), PutMeta("notes", b"1")])
        assert (undeclared_files(tmp_path), undeclared_in(store)) == (["mcp/notes.txt"], ["notes"])


def test_the_manual_has_the_current_inventory():
    page = (ROOT / "docs/reference/formats.md").read_text()
    with_inventory = runpy.run_path(str(ROOT / "docs/generate.py"))["with_inventory"]
    assert with_inventory(page) == page, "run: python docs/generate.py"


def test_a_restore_keeps_subject_cases_and_says_what_it_drops(in_world, tmp_path):
    async def scenario(world):
        await world.call("acme-1", "remember", text="Call Anna Schmidt")
        await world.call("bell-1", "remember", text="Anna Schmidt paid", namespace="commons")
        await world.settle()
        await world.call("acme-1", "backup", path=str(tmp_path / "monday"))
        case = (await world.call("acme-1", "subject_erase", term="Anna Schmidt"))["case"]
        await world.call("acme-1", "claim", name="task")
        await world.settle()
        await world.stop("acme-1")
        home, said = world.machines["acme-1"].home.path, []
        stage_backup(home, tmp_path / "monday", said.append)
        shutil.rmtree(swap_in_staged(home))
        assert all(each in said[0] for each in ("Subject requests", "Claims", "Memories"))
        assert not any(each in said[0] for each in ("Subject cases", "await approval"))

        await world.settle()
        (request,) = (await world.call("acme-1", "subject_requests"))["requests"]
        assert (request["case"], request["state"]) == (case, "open")
        made = await world.call("acme-1", "subject_certificate", case=case, wait_s=1)
        assert not made["certificate"]["is_complete"]

        for node, has_case in (("acme-1", True), ("bell-1", False)):
            dropped = " ".join((await world.call(node, "move_survey"))["dropped"])
            assert ("Subject cases" in dropped, "Subject requests" in dropped) == (has_case, True)

    in_world(scenario, names=("acme-1", "bell-1"))
