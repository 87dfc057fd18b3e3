"""Keys and the expiry of one memory, between nodes in this process."""

from functools import partial

import pytest
import trio

from hive import initialise
from hive.errors import NotFound
from hive.node.facades.retention import Retention
from hive.node.home import Home
from hive.node.identity.records import compact
from hive.node.issuer.enrolment import join
from hive.protocol.ports import is_dropped
from hive.wire.ids import DeltaId
from tests.support.node.node_world import (
    HOUR_MS,
    address,
    federation,
    found,
    living,
    run,
    settled,
    until,
)

pytestmark = pytest.mark.virtual_time

SPACE = "commons/notes"


async def put(node, text, key="k", **fields):
    return (await node.call("remember", text=text, key=key, namespace=SPACE, **fields))["id"]


async def texts(node, verb, **arguments):
    return [each["text"] for each in (await node.call(verb, **arguments))["memories"]]


def is_gone(node, id):
    held = node.node.store.delta(DeltaId(bytes.fromhex(id)))
    return held is not None and is_dropped(node.node.store, held)


def is_on_disk(home, text):
    files = [file for file in home.path.rglob("*") if file.is_file()]
    return any(text.encode() in file.read_bytes() for file in files)


def test_concurrent_puts_converge_and_an_expiry_erases_every_version_everywhere(tmp_path):
    realm = found(tmp_path, ("acme", "bell"), threshold=1)
    homes = [realm.member("acme"), realm.member("bell")]
    key, ids = "secret-key-4711", []

    async def main():
        fields = {"if_absent": True, "metadata": {"m": "secret-m"}}
        async with living(homes[0]) as node:
            invite = (await node.call("invite", name="acme-2", writer=True))["invite"]
            await trio.to_thread.run_sync(partial(join, tmp_path / "two", invite, listen=address()))
        homes.insert(1, Home(tmp_path / "two"))
        async with living(homes[1]) as second:
            async with living(homes[0]) as first:
                await settled([first, second])
            ids.append(await put(second, "first secret", key, **fields))
        for home, text in ((homes[0], "second secret"), (homes[2], "bell's own")):
            async with living(home, is_online=False) as node:
                await until(lambda node=node: node.is_settled, "it may write")
                ids.append(await put(node, text, key, **fields))
        async with federation(*homes) as nodes:
            await settled(nodes)
            await until(lambda: all(n.holds(id) for n in nodes for id in ids), "they replicated")
            for node in nodes:
                acme = {"namespace": SPACE, "org": "acme"}
                assert await texts(node, "list", **acme) == ["second secret"]
                history = await texts(node, "history", key=key, **acme)
                assert history == ["second secret", "first secret"]
                every = {"include_superseded": True, **acme}
                listed = (await node.call("list", **every))["memories"]
                assert [each["state"] for each in listed] == ["current", "superseded"]
                hits = (await node.call("search", text="first", **every))["hits"]
                assert [each["state"] for each in hits] == ["superseded"]
                then = await node.call("list", as_of=listed[1]["hlc_ms"], **every)
                assert then["memories"][0]["state"] == "current"
            assert (await nodes[2].call("get", key=key, namespace=SPACE))["id"] == ids.pop()
            await nodes[2].call("forget", key=key, namespace=SPACE)
            ids.append(await put(nodes[0], "third secret", key, ttl_s=1))
            await until(lambda: all(is_gone(n, id) for n in nodes for id in ids), "they expired")
            for node in nodes:
                assert await texts(node, "list", include_superseded=True) == []
                await node.call("compact")

    run(main)
    assert not any(is_on_disk(home, "secret-") or is_on_disk(home, " secret") for home in homes)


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
    initialise(tmp_path / "home", listen="127.0.0.1:0", upgraded=True)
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
