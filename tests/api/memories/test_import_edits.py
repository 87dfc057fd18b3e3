"""A batch of edits writes a prefix of its items, and never what a single call would refuse."""

from functools import partial

import pytest

from hive.errors import ConfigError, NotPermitted, Refused
from tests.api.memories.test_versions import set_policy

PLACE = {"namespace": "commons"}
LINKS = [{"subject": "pump", "relation": "has", "object": name} for name in "abc"]


async def stored(call, *texts, namespace="commons"):
    items = [{"text": text} for text in texts]
    return (await call("remember_many", items=items, namespace=namespace))["ids"]


async def texts_of(call, ids):
    return [(await call("get", id=id))["text"] for id in ids]


def edits(ids):
    return [{"id": id, "text": "new"} for id in ids]


@pytest.mark.parametrize(
    "obstacle", ["forgotten", "foreign", "unchanged", "repeated", "elsewhere", "expiring"]
)
def test_a_batch_of_updates_stops_before_an_item_that_needs_its_own_call(in_world, obstacle):
    @in_world
    async def _(world):
        acme = partial(world.call, "acme-1")
        ids = await stored(acme, "a", "b", "new" if obstacle == "unchanged" else "c", "d")
        items = edits(ids)
        if obstacle == "forgotten":
            await acme("forget", ids=[ids[2]])
        elif obstacle == "foreign":
            (items[2]["id"],) = await stored(partial(world.call, "bell-1"), "theirs")
            await world.advance(5)
            assert await texts_of(acme, [items[2]["id"]]) == ["theirs"]
        elif obstacle == "repeated":
            items[2] = {"id": ids[0], "text": "newer"}
        elif obstacle == "elsewhere":
            (items[2]["id"],) = await stored(acme, "private", namespace="acme/x")
        elif obstacle == "expiring":
            items[2]["ttl_s"] = 600
        written = (await acme("import_updates", items=items))["ids"]
        assert written == [(await acme("get", id=id))["id"] for id in ids[:2]]
        assert await texts_of(acme, [*ids[:2], ids[3]]) == ["new", "new", "d"]


def test_a_batch_of_invalidations_stops_before_another_organisations_link(in_world):
    @in_world
    async def _(world):
        acme = partial(world.call, "acme-1")
        own = (await acme("link_many", links=LINKS[:2], **PLACE))["ids"]
        theirs = (await world.call("bell-1", "link_many", links=LINKS[2:], **PLACE))["ids"]
        await world.advance(5)
        items = [{"id": id, "reason": "gone"} for id in (own[0], *theirs, own[1])]
        (written,) = (await acme("import_invalidations", items=items))["ids"]
        links = (await acme("kg_links", include_invalidated=True))["links"]
        ended = {link["object"]: link["invalidated_by"] for link in links}
        assert ended == {"a": written, "b": None, "c": None}


def test_an_agent_without_the_right_changes_nothing(in_world):
    @in_world
    async def _(world):
        acme = partial(world.call, "acme-1")
        ids = await stored(acme, "a", "b")
        links = (await acme("link_many", links=LINKS, **PLACE))["ids"]
        grants = [{"prefix": "commons", "actions": ["remember", "recall"]}]
        await acme("agent_issue", name="reader", capabilities=grants)
        with pytest.raises((NotPermitted, Refused)):
            await acme("import_updates", "reader", items=edits(ids))
        with pytest.raises((NotPermitted, Refused)):
            await acme("import_invalidations", "reader", items=[{"id": id} for id in links])
        assert await texts_of(acme, ids) == ["a", "b"]
        assert len((await acme("kg_links"))["links"]) == len(LINKS)


def test_a_batch_proposes_nothing_that_needs_approval(in_world):
    @in_world
    async def _(world):
        acme = partial(world.call, "acme-1")
        ids = await stored(acme, "a", "b", namespace="acme/x")
        await set_policy(world, '[approval]\napprovers = ["acme"]\nactions = ["write"]')
        with pytest.raises(ConfigError, match="nothing was written"):
            await acme("import_updates", items=edits(ids))
        assert (await acme("policy_pending"))["actions"] == []
        assert await texts_of(acme, ids) == ["a", "b"]
