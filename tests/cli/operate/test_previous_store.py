"""Erasures reach the store that a restore replaced, which keeps everything else."""

from tests.support.cli.shell import Laptop


def has_on_disk(laptop, text):
    files = (path for path in laptop.home.rglob("*") if path.is_file())
    return any(text.encode() in path.read_bytes() for path in files)


def states(laptop, id):
    report = laptop.ask("forget", "--status", id)
    return [row["state"] for row in (*report["confirmed"], *report["unconfirmed"])]


def test_a_forget_erases_later_versions_there_and_spares_other_writes(laptop: Laptop, tmp_path):
    first = laptop.ask("remember", "Dora lives in Linz", "--key", "dora")["id"]
    laptop.ask("backup", str(tmp_path / "monday"))
    laptop.ask("remember", "Dora lives in Graz", "--key", "dora")
    laptop.ask("remember", "Only the previous store has this")
    laptop.ask("restore", str(tmp_path / "monday"))
    laptop.ask("forget", first)
    assert not has_on_disk(laptop, "Dora lives")
    previous = str(laptop.home / "store.before-1")
    assert laptop.ask("compact")["as_is"] == [previous]
    assert "old_store" in states(laptop, first)
    laptop.type("repair", "--from", previous)
    listed = [memory["text"] for memory in laptop.ask("list")["memories"]]
    assert listed == ["Only the previous store has this"]


def test_a_previous_store_without_other_texts_holds_up_no_receipt(laptop: Laptop, tmp_path):
    id = laptop.ask("remember", "Dora lives in Linz")["id"]
    laptop.ask("backup", str(tmp_path / "monday"))
    laptop.ask("restore", str(tmp_path / "monday"))
    laptop.ask("forget", id)
    assert "erased" in states(laptop, id)
    assert (laptop.home / "store.before-1" / "data.mdb").exists()


def test_a_damaged_previous_store_stays_and_is_reported(laptop: Laptop):
    id = laptop.ask("remember", "Dora lives in Linz")["id"]
    (folder := laptop.home / "store.before-1").mkdir()
    (folder / "data.mdb").write_bytes(b"damaged" * 2_000)
    laptop.ask("forget", id)
    assert states(laptop, id) == ["old_store"]
    assert (folder / "data.mdb").read_bytes() == b"damaged" * 2_000
