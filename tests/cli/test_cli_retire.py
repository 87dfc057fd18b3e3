"""`hive policy retire` on a real home."""

from hive import connect
from hive.store.lmdb.consistency import check
from hive.store.lmdb.store import LmdbStore
from tests.cli.shell import Laptop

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
    assert "hive upgrade" in laptop.type("policy", "retire", OLD, "--yes").output
    laptop.ask("upgrade", "--yes")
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
