"""The upgrade notes' rollbacks to releases 0.9 to 0.12. Each home is then upgraded again."""

import shutil

import pytest

from tests.compatibility.installation import from_0_9, from_0_10, from_0_11, from_0_12
from tests.compatibility.pool_states import remember
from tests.compatibility.release import CURRENT, eventually
from tests.compatibility.test_project_repairs import (
    LAPTOP,
    Project,
    capture_in_diary,
    copy_diary_to_a_new_laptop,
)

pytestmark = [pytest.mark.slow, pytest.mark.release]


@from_0_9
def test_a_lone_node_keeps_its_data_but_not_its_new_idempotency_keys(site, release):
    def order(key):
        return remember(site.addresses["ann/http"], token, key, key).json()["id"]

    site.create("ann", "init --upgraded")
    token = site.run("token create")["token"]
    before = order("Before")
    site.install()
    since = order("Since")
    site.write("notes.md", "The gate closes at nine.\n", "Ann Weller owes money.")
    site.run("import notes.md")
    site.run("kg link Pump made_by Acme")
    site.run("subject erase 'Ann Weller' --yes")

    site.install(release)
    assert site.texts() == ["Before", "Since", "The gate closes at nine."]
    assert "nine" in str(site.run("recall gate"))
    assert site.run("kg query Pump")["links"]
    assert order("Before") == before
    assert order("Since") != since
    meanwhile = order("Meanwhile")

    site.install()
    assert order("Meanwhile") == meanwhile
    site.write("notes.md", "The gate closes at ten.\n", "Ann Weller owes money.")
    site.run("import notes.md")
    assert site.texts() == ["Before", "Meanwhile", "Since", "Since", "The gate closes at ten."]


@from_0_9
def test_a_project_stays_shared_and_one_without_an_origin_can_be_turned_off(site, release):
    for home in ("ann", "bob"):
        site.create(home, LAPTOP)
    site.install()
    shop = Project(site, "shop")
    shop.store("ann", "Before")
    shop.share_with_bob()
    copy_diary_to_a_new_laptop(site)
    assert not capture_in_diary(site, "Dear diary")

    site.install(release)
    site.run("mcp off", "new", cwd="copy/diary")
    assert not capture_in_diary(site, "Another day")
    shop.store("new", "Meanwhile")
    eventually(lambda: all(shop.seen(home) == ["Before", "Meanwhile"] for home in site.running))

    site.install()
    assert not capture_in_diary(site, "A third day")
    shop.share("ann", "--undo")
    assert shop.seen("ann") == ["Before", "Meanwhile"]


@from_0_10
def test_memories_erasures_and_revoked_tokens_survive_a_rollback_to_0_10(site, release):
    def sync(*items):
        site.write("notes.md", "The gate closes at nine.\n", *(f"- {item}" for item in items))
        site.run("import notes.md --sync")

    site.create("ann", "init --upgraded")
    kept, revoked = (site.run("token create")["token"] for _ in range(2))
    sync("Ann Weller owes money")
    site.install()
    site.run(f"token revoke {revoked}")
    site.run("subject erase 'Ann Weller' --yes")
    sync("Ann Weller owes money")

    site.install(release)
    assert remember(site.addresses["ann/http"], revoked, "Refused").status_code == 401
    assert remember(site.addresses["ann/http"], kept, "Meanwhile").status_code == 200
    sync("Ann Weller owes money")
    assert site.texts() == ["Meanwhile", "The gate closes at nine."]

    site.install()
    sync("Ann Weller owes money", "Bo keeps bees")
    assert "Weller" not in str(site.texts())
    assert "The gate closes at nine." in site.texts()


@from_0_11
def test_synced_rows_and_links_survive_a_rollback_to_0_11(site, release):
    def sync(maker, *rows):
        site.write("pumps.csv", "id,text", *rows)
        site.write("links.csv", "subject,relation,object", f"Pump,made_by,{maker}")
        site.run("import pumps.csv --sync --yes")
        site.run("kg import links.csv --sync --yes")

    def makers():
        return [link["object"] for link in site.run("kg query Pump")["links"]]

    site.create("ann", "init --upgraded")
    sync("Acme", "1,Pump one runs", "2,Pump two runs", "3,Pump three runs")
    site.install()
    sync("Bell", "1,Pump one leaks", "2,Pump two hums")

    site.install(release)
    assert site.texts() == ["Pump one leaks", "Pump two hums"]
    assert site.run("recall leaks")["hits"][0]["text"] == "Pump one leaks"
    assert makers() == ["Bell"]
    sync("Kestrel", "1,Pump one is dry", "2,Pump two hums")

    site.install()
    sync("Kestrel", "1,Pump one is dry", "2,Pump two stalls")
    assert site.texts() == ["Pump one is dry", "Pump two stalls"]
    assert makers() == ["Kestrel"]


@from_0_12
def test_a_packed_store_rolls_back_to_0_12_through_a_backup(site, release):
    def forget_all_but_one(name):
        items = [{"text": f"{name} {number}"} for number in range(100)]
        ids = site.call("ann", "remember_many", items=items)["ids"]
        site.call("ann", "forget", ids=ids[1:])
        site.run("compact")
        return ids

    site.create("ann", "init --upgraded")
    token = site.run("token create")["token"]
    forget_all_but_one("Before")
    site.install()
    forgotten = forget_all_but_one("Since")[1]
    site.stop("ann")
    site.build = release
    with pytest.raises(AssertionError, match="the store has schema 4"):
        site.run("list")

    site.build = CURRENT
    site.run(f"backup {site.folder / 'plain'}")
    shutil.copyfile(site.folder / "plain/data.mdb", site.home("ann") / "store/data.mdb")
    site.build = release
    site.up("ann")
    assert site.texts() == ["Before 0", "Since 0"]
    assert site.run("recall Since")["hits"][0]["text"] == "Since 0"
    states = site.call("ann", "import_states", versions=[forgotten])
    assert states["forgotten"] == [forgotten]
    assert remember(site.addresses["ann/http"], token, "Meanwhile").status_code == 200

    site.install()
    site.run("compact")
    assert site.texts() == ["Before 0", "Meanwhile", "Since 0"]
