"""Cases that `tests/architecture/test_guards.py` cannot generate, such as outages and restores."""

from functools import partial

import pytest

from hive.errors import NotFound, NotPermitted, NotYetDurable, Refused
from tests.support.node.guarded import BASE, NAMES, NODE, PEER, forbid, set_policy


def test_a_repeated_forget_waits_for_the_receipts_of_the_first(in_world):
    async def scenario(world):
        call = partial(world.call, NODE, namespace=BASE)
        await set_policy(world, 'durability = "quorum:2"')
        await call("remember", text="a code", key="k")
        world.partition(PEER)
        for _ in range(2):
            with pytest.raises(NotYetDurable):
                await call("forget", key="k")
        await world.settle()
        assert (await call("forget", key="k"))["durability"][0]["classes"] == ["quorum:2"]

    in_world(scenario, names=NAMES)


def test_a_restore_keeps_an_earlier_expiry_and_its_retry_has_receipts(in_world):
    async def scenario(world):
        grants = [{"prefix": BASE, "actions": ["remember"]}]
        await world.call(PEER, "agent_issue", name="scribe", capabilities=grants)
        await world.call(PEER, "remember", "scribe", text="kept", namespace=BASE)
        await world.settle()
        world.partition(PEER)
        cut = await world.call(PEER, "remember", "scribe", text="cut", namespace=BASE, ttl_s=9_999)
        await world.revoke_agent(PEER, "scribe")
        await world.settle()
        await set_policy(world, f'durability = "quorum:2"\n{forbid("forget")}')
        for count, named in ((1, {"all": True}), (0, {"all": True}), (0, {"ids": [cut["id"]]})):
            done = await world.call(PEER, "cut_off_restore", **named)
            assert (done["restored_count"], len(done["durability"])) == (count, 1)
        await world.call(PEER, "update", id=cut["id"], tags=["restored"])
        assert (await world.call(PEER, "get", id=cut["id"]))["expires_at_ms"]
        with pytest.raises(NotPermitted, match="expiry"):
            await world.call(PEER, "update", id=cut["id"], ttl_s=5)

    in_world(scenario, names=NAMES)


def test_an_unchanged_write_needs_the_capability_but_no_new_approval(in_world):
    async def scenario(world):
        put = partial(world.call, NODE, "remember", text="tea", key="k", namespace=BASE)
        grants = [{"prefix": BASE, "actions": ["recall"]}]
        await world.call(NODE, "agent_issue", name="reader", capabilities=grants)
        first = await put()
        with pytest.raises(Refused, match="not_covered"):
            await put(agent="reader")
        await set_policy(world, '[approval]\napprovers = ["acme"]\nactions = ["write"]')
        assert (await put())["id"] == first["id"]

    in_world(scenario, names=NAMES)


def test_a_scoped_read_shows_evidence_from_outside_the_scopes_only(in_world):
    async def scenario(world):
        call, ann = partial(world.call, NODE), {"namespace": BASE, "scope_id": "ann"}
        id = (await call("remember", text="Ann drinks tea", **ann))["id"]
        shown = {BASE, f"{BASE}/ann/chat", "acme/zone"}
        for name in (*sorted(shown), *(f"{BASE}/user{n}" for n in range(20))):
            await call("dispute", id=id, because=name, namespace=name)
        for reach in ("local", "federation"):
            (hit,) = (await call("search", text="tea", reach=reach, **ann))["hits"]
            for memory in (hit, await call("get", id=id, reach=reach, **ann)):
                assert {each["reason"] for each in memory["disputed_by"]} == shown
            with pytest.raises(NotFound):
                await call("get", id=id, reach=reach, namespace="acme/zone")

    in_world(scenario, names=NAMES)
