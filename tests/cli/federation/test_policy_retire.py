"""Retiring a namespace and collecting trust records in a real home."""

import shutil

import pytest

from hive import connect
from hive.node import clocks, config
from hive.node.home import Home
from hive.store.lmdb.consistency import check
from hive.store.lmdb.store import LmdbStore
from hive.trust.records import DAY_MS
from tests.support.cli.shell import Laptop
from tests.support.node.node_world import Skew
from tests.support.postgres.postgres_world import is_in_files, sql

OLD = "acme/chat-2027"


def test_a_retired_namespace_leaves_the_disk_and_its_bundle_revives_nothing(tmp_path):
    laptop, bundle = Laptop(tmp_path / "home"), str(tmp_path / "old.bundle")
    laptop.ask("init", "--org", "acme")
    with connect(laptop.home) as hive:
        items = [{"text": f"the otter is number {n}"} for n in range(300)]
        hive.remember_many(items, namespace=f"{OLD}/ann")
        hive.remember("a heron stays", namespace="acme/notes")
        first = hive.call("list", prefix=OLD)["memories"][0]["id"]
    laptop.ask("export", "-n", f"{OLD}/ann", "-o", bundle)
    with connect(laptop.home) as hive:
        hive.call("policy_propose", source=f'namespace = "{OLD}"\naudit_reads = true', approve=True)
        hive.call("forget", ids=[first])
        assert hive.call("recall", text="otter", prefix=OLD)["hits"]

    preview = laptop.ask("policy", "retire", OLD, "--dry-run")
    assert preview["deltas"][f"{OLD}/ann"] > 301
    assert "hive audit log" in preview["warnings"][1]
    assert "--yes" in laptop.type("policy", "retire", OLD).output
    assert laptop.ask("policy", "retire", OLD, "--yes")["action"]["state"] == "active"

    assert "retired" in laptop.type("remember", "an otter", "-n", f"{OLD}/bob").output
    assert laptop.type("verify", bundle).exit_code == 0
    assert "retired" in laptop.type("import", bundle).output
    assert [hit["text"] for hit in laptop.ask("recall", "otter heron")["hits"]] == ["a heron stays"]
    for file in filter(lambda each: each.is_file(), laptop.home.rglob("*")):
        assert not any(x in file.read_bytes() for x in (b"otter is", f"{OLD}/ann".encode())), file
    with LmdbStore(laptop.home / "store") as store, store.view() as (txn, tables):
        left = {
            name: txn.stat(getattr(tables, name))["entries"] for name in ("forgets", "receipts")
        }
        assert left == {"forgets": 0, "receipts": 0}
        assert store.namespaces() == ("acme/notes",)
    with LmdbStore(laptop.home / "store") as store:
        assert not check(store)


def test_an_older_backup_revives_a_retired_namespace_only_in_another_home(tmp_path):
    laptop, rescue, backup = Laptop(tmp_path / "home"), Laptop(tmp_path / "new"), tmp_path / "old"
    laptop.ask("init", "--org", "acme")
    secret = laptop.ask("remember", "the otter is secret", "-n", OLD)["id"]
    laptop.ask("remember", "a heron stays", "-n", "acme/notes")
    laptop.ask("backup", str(backup))
    shutil.copytree(laptop.home / "keys", tmp_path / "keys")
    laptop.ask("forget", secret, "--yes")
    laptop.ask("policy", "retire", OLD, "--yes")  # deletes the forget too

    laptop.ask("restore", str(backup))
    assert [each["text"] for each in laptop.ask("list")["memories"]] == ["a heron stays"]
    assert "retired" in laptop.type("remember", "an otter", "-n", OLD).output
    assert not any(b"otter is" in each.read_bytes() for each in (laptop.home / "store").iterdir())

    rescue.ask("restore", str(backup))
    shutil.copytree(tmp_path / "keys", rescue.home / "keys")
    rescue.ask("export", "-n", OLD, "-o", file := str(tmp_path / "old.jsonl"))
    laptop.ask("confirm-revocations", "--yes")
    laptop.ask("import", file, "-n", "acme/rescued")
    assert "the otter is secret" in laptop.type("list", "-n", "acme/rescued").output


@pytest.mark.slow
def test_a_retired_namespace_leaves_postgres(tmp_path, postgres_server, postgres_url):
    laptop = Laptop(tmp_path / "home")
    laptop.ask("init", "--org", "acme")
    home = Home(laptop.home)
    config.write(home.config_file, home.settings(postgres_url=postgres_url))
    with connect(laptop.home) as hive:
        ids = [hive.remember(f"otter {n}", namespace=f"{OLD}/ann")["id"] for n in range(2)]
        hive.call("forget", ids=ids[:1])
        hive.remember("a heron stays", namespace="acme/notes")
    assert len(sql(postgres_url, "SELECT id FROM hive.deltas")) == 4
    laptop.ask("policy", "retire", OLD, "--yes")
    assert sql(postgres_url, "SELECT namespace FROM hive.deltas") == [("acme/notes",)]
    assert not is_in_files(postgres_server, postgres_url, b"otter 1")


def test_compact_deletes_old_records_and_the_history_still_verifies(tmp_path, monkeypatch):
    def record_count():
        with LmdbStore(laptop.home / "store") as store:
            return len(list(store.records()))

    monkeypatch.setattr(clocks, "read", (skew := Skew()).read)
    laptop, bundle = Laptop(tmp_path / "home"), str(tmp_path / "all.bundle")
    laptop.ask("init", "--org", "acme")
    for day in (20, 40, 60, 120):
        skew.ms = day * DAY_MS
        with connect(laptop.home) as hive:
            hive.recall("otter")
            if day in (40, 120):
                hive.remember(f"an otter on day {day}", namespace="acme/notes")
    before = record_count()
    with connect(laptop.home) as hive:
        hive.remember("a heron", namespace="acme/notes")  # waits until the clock is confirmed
        assert "warnings" not in hive.call("compact")
    assert record_count() < before
    laptop.ask("export", "-n", "acme/notes", "-o", bundle)
    assert laptop.ask("verify", bundle)["totals"] == {"valid": 3}
    assert laptop.type("repair", "--dry-run").exit_code == 0


def test_history_verifies_after_a_collection_under_a_clock_that_was_years_ahead(
    tmp_path, monkeypatch
):
    monkeypatch.setattr(clocks, "read", (skew := Skew()).read)
    laptop, bundle = Laptop(tmp_path / "home"), str(tmp_path / "all.bundle")
    laptop.ask("init", "--org", "acme")
    skew.ms = 20 * DAY_MS
    laptop.ask("remember", "an otter", "-n", "acme/notes")
    skew.ms = 1_200 * DAY_MS
    with connect(laptop.home) as hive:
        hive.remember("a heron", namespace="acme/ahead")
        assert "warnings" not in hive.call("compact")
    skew.ms = 21 * DAY_MS
    laptop.ask("remember", "another otter", "-n", "acme/notes")
    laptop.ask("export", "-n", "acme/notes", "-o", bundle)
    assert laptop.ask("verify", bundle)["totals"] == {"valid": 2}
