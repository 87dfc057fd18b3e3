"""Which links a forget by filter lists, and which it takes."""

from functools import partial

import pytest

from hive.api.erasure.steps import matching
from hive.errors import ConfigError
from tests.api.erasure.erasure_world import EDITS, SECRET, scenario

pytestmark = pytest.mark.integration


def ids(entries):
    return {entry["id"] for entry in entries}


def test_only_the_links_of_the_period_and_author_go(in_world, monkeypatch):
    @in_world
    async def _(world):
        call = partial(world.call, "acme-1")
        forget = partial(call, "forget_matching", prefix="commons")

        async def link(name, node="acme-1", **more):
            await world.advance(1)
            fact = {"subject": name, "relation": "r", "object": "x", "namespace": "commons"}
            return await world.call(node, "link", **fact, **more)

        await call("agent_issue", name="loader")
        early = await link("early")
        first = await link("first")
        second = await link("second", agent="loader")
        foreign = await link("foreign", "bell-1")
        ending = await call("kg_invalidate", id=first["id"])
        kept_ending = await call("kg_invalidate", id=early["id"])
        late = await link("late")
        await world.settle()
        listed = await call("kg_links", include_invalidated=True)
        times = {entry["subject"]: entry["hlc_ms"] for entry in listed["links"]}
        period = {"since": times["first"], "until": times["late"] - 1}

        done = await forget(**period, links=False)
        assert not done["targets"]
        assert ids(done["left"]) == ids([first, second, foreign, ending, kept_ending])
        done = await forget(author="loader", links=True, dry_run=True)
        assert ids(done["targets"]) == ids([second])
        for other in ({"tags": ["t"]}, {"contains": "first"}):
            with pytest.raises(ConfigError, match="cannot select links"):
                await forget(**other, links=True)

        monkeypatch.setattr(matching, "ITEM_COUNT_MAX", 2)
        done = await forget(**period, links=True)
        assert (ids(done["targets"]), done["more"]) == (ids([first, second]), True)
        done = await forget(**period, links=True)
        assert ids(done["targets"]) == ids([ending])
        assert ids(done["left"]) == ids([foreign, kept_ending])
        await world.settle()
        assert ids((await world.call("bell-1", "kg_links"))["links"]) == ids([foreign, late])


def test_a_link_that_awaits_approval_goes_too():
    @scenario
    async def _(world, one, two):
        fact = {"subject": SECRET, "relation": "r", "object": "x"}
        action = await one.request("link", **fact, namespace=EDITS)
        forget = partial(one.forget_matching, prefix=EDITS, since="2020-01-01")
        assert "pending_writes" not in await forget()
        assert "pending_writes" not in await forget(until="2020-01-02", links=True)
        await forget(links=True)
        assert await one.state(action) == "withdrawn"
