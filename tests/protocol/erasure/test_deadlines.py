import pytest

from hive import initialise
from hive.errors import NotFound
from hive.node.facades.retention import Retention
from hive.node.home import Home
from hive.node.identity.records import compact
from tests.api.memories.helpers import SPACE, is_gone, is_on_disk, put, texts
from tests.support.node.node_world import HOUR_MS, found, living, run, until

pytestmark = pytest.mark.virtual_time


def test_a_late_joiner_asks_for_no_expired_body(tmp_path):
    realm = found(tmp_path, ("acme", "bell"), threshold=1)
    one, late = realm.member("acme"), realm.member("bell")

    async def main():
        async with living(one) as node:
            await until(lambda: node.is_settled, "it may write")
            ids = [await put(node, "old"), await put(node, "new", ttl_s=0.2)]
            items = [{"text": f"brief {n}", "ttl_s": 0.2} for n in range(5)] + [{"text": "stays"}]
            *brief, stays = (await node.call("remember_many", items=items, namespace=SPACE))["ids"]
            await until(lambda: all(is_gone(node, id) for id in ids + brief), "they expired")
            async with living(late) as joiner:
                await until(lambda: all(is_gone(joiner, id) for id in ids + brief), "it knows")
                await until(lambda: not joiner.node.store.missing_bodies(9), "none is missing")
                assert await texts(joiner, "list") == ["stays"]
                assert (await joiner.call("show", id=ids[1]))["parents"] == ids[:1]
                assert not is_gone(joiner, stays)

    run(main)


def test_expiry_times_survive_a_restart_and_follow_the_current_version(tmp_path, skew, monkeypatch):
    """Threat (malicious author): Erasing earlier versions by an update that expires.
    Defence: Holders require the right to forget them.
    """
    initialise(tmp_path / "home", listen="127.0.0.1:0")
    home, ids = Home(tmp_path / "home"), {}

    async def write():
        async with living(home, is_online=False) as node:
            await until(lambda: node.is_settled, "it may write")
            ids["brief"] = await put(node, "brief secret", "a", ttl_s=3_600)
            ids["early"] = await put(node, "early", "b", ttl_s=3_600)
            ids["renewed"] = await put(node, "renewed", "b", ttl_s=86_400)
            # Bypass the API's check of the right to forget, to test the check at expiry.
            grants = [{"prefix": "commons", "actions": ["remember", "recall", "supersede"]}]
            await node.call("agent_issue", name="editor", capabilities=grants)
            ids["kept"] = await put(node, "kept", "c")
            monkeypatch.setattr(Retention, "may_expire", lambda *arguments: True)
            ids["edit"] = await put(node, "edit", "c", ttl_s=3_600, agent="editor")

    async def read():
        async with living(home, is_online=False) as node:
            assert await texts(node, "list", count=1) != []
            with pytest.raises(NotFound):
                await node.call("get", key="a", namespace=SPACE)
            await until(lambda: is_gone(node, ids["brief"]), "it expired")
            gone = [name for name, id in ids.items() if is_gone(node, id)]
            assert gone == ["brief", "early", "edit"]
            assert await texts(node, "list") == ["renewed"]
            assert await texts(node, "list", include_superseded=True) == ["kept", "renewed"]
            assert (await node.call("get", id=ids["early"]))["id"] == ids["renewed"]

    run(write)
    skew.ms += 2 * HOUR_MS
    run(read)
    compact(home)
    assert not is_on_disk(home, "brief secret")
