"""Keys and the expiry of one memory, between nodes in this process."""

from functools import partial

import pytest
import trio

from hive.node.home import Home
from hive.node.issuer.enrolment import join
from tests.api.memories.helpers import SPACE, is_gone, is_on_disk, put, texts
from tests.support.node.node_world import (
    address,
    federation,
    found,
    living,
    run,
    settled,
    until,
)

pytestmark = pytest.mark.virtual_time


def test_concurrent_puts_converge_and_an_expiry_erases_every_version_everywhere(tmp_path):
    realm = found(tmp_path, ("acme", "bell"), threshold=1)
    homes = [realm.member("acme"), realm.member("bell")]
    key, ids = "secret-key-4711", []

    async def main():
        fields = {"if_absent": True, "check_locally": True, "metadata": {"m": "secret-m"}}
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
