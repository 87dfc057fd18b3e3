"""What a project's former names read and erase."""

import pytest

from hive.errors import ConfigError
from tests.support.hosts.team import PAIR, Clone

pytestmark = pytest.mark.integration


def test_a_former_private_name_reads_the_current_memories(in_world):
    async def scenario(world):
        ann, bob = (Clone(world, node) for node in PAIR)
        private = await ann.namespace()
        id = await ann.store("Deploy with make ship")
        await ann.store("Lint with ruff", tags=["lint"])
        shared = await ann.share_with(bob)
        old = {"namespace": private}
        cursor = (await ann.call("changes", **old))["cursor"]
        await ann.call("update", id=id, text="Deploy with make release")
        await ann.call("link", subject="Shop", relation="runs_on", object="Fly", namespace=shared)
        await ann.call("remember", text="Only here", **old)
        await ann.call("remember", text="Elsewhere", namespace=f"{private}-other")
        await world.settle()

        expected = ["Deploy with make release", "Lint with ruff", "Only here"]
        assert await ann.texts(private) == expected
        assert (await ann.call("taxonomy", **old))["total"] == 3
        for listed in (await ann.call("list", **old))["memories"]:
            assert (await ann.call("get", id=listed["id"], **old))["text"] == listed["text"]
        assert (await ann.call("get", id=id, **old))["text"] == expected[0]
        found = await ann.call("recall", text="How do we deploy what Shop runs on?", **old)
        assert [hit["text"] for hit in found["hits"] if "Deploy" in hit["text"]] == expected[:1]
        for links in (found["links"], (await ann.call("kg_links", **old))["links"]):
            assert [link["object"] for link in links] == ["Fly"]
        changes = (await ann.call("changes", cursor=cursor, **old))["changes"]
        assert expected[0] in [change["text"] for change in changes]

        for wanted in ({}, {"contains": "release"}):
            with pytest.raises(ConfigError, match="former name") as raised:
                await ann.call("forget_matching", **wanted, **old)
        assert shared in raised.value.hint
        assert await ann.texts(private) == expected
        await ann.call("forget_matching", tags=["lint"], **old)
        assert await ann.texts(private) == [expected[0], "Only here"]
        await bob.store("From bob")
        await world.settle()
        await ann.call("forget_matching", namespace=shared, links=True)
        await ann.call("forget_matching", **old)
        assert await ann.texts(private) == ["From bob"]

    in_world(scenario, names=PAIR)


def test_a_former_shared_name_reads_and_erases_only_the_shared_copies(in_world):
    async def scenario(world):
        ann, bob = (Clone(world, node) for node in PAIR)
        await ann.store("Shared")
        shared = await ann.share_with(bob)
        await ann.call("project_unshare")
        await world.settle()
        await ann.store("Private")
        assert await ann.texts(shared) == ["Shared"]
        await ann.call("forget_matching", namespace=shared)
        await world.settle()
        assert (await bob.seen(), await ann.seen()) == ([], ["Private", "Shared"])

    in_world(scenario, names=PAIR)
