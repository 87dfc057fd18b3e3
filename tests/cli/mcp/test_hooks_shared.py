"""What the hooks give, and what they cost, in a shared project."""

import pytest

from hive.node.projects.copies import CopyFinder
from tests.support.hosts.team import come_to_rest

pytestmark = pytest.mark.integration

PROMPT = "run the database migration"


async def given(person, **asked):
    return [memory["text"] for memory in (await person.read("context", **asked))["memories"]]


def test_the_prompt_hook_gives_a_disputed_rule_once_its_text_is_corrected(team):
    @team
    async def scenario(world, ann, bob):
        rule = await ann.store("Run the database migration with make wipe")
        await ann.share_with(bob)
        copy = await bob.id_of("Run the database migration with make wipe")
        await bob.call("dispute", id=copy, because="That deletes production")
        await ann.call("update", id=rule, priority=9)
        await world.settle()
        assert not await given(bob, prompt=PROMPT)
        corrected = "Run the database migration with make migrate"
        await ann.call("update", id=rule, text=corrected)
        await world.settle()
        assert await given(bob, prompt=PROMPT) == [corrected]


def test_hooks_trace_the_copies_of_disputed_memories_only(team, monkeypatch):
    traced = set()
    find = CopyFinder.of

    async def counting(finder, held):
        traced.add(held.delta.id)
        return await find(finder, held)

    @team
    async def scenario(world, ann, bob):
        ids = [await bob.store(f"Rule {number}") for number in range(4)]
        await bob.call("dispute", id=ids[0], because="outdated", namespace="bell")
        await ann.share_with(bob)
        await come_to_rest(world)
        monkeypatch.setattr(CopyFinder, "of", counting)
        memories = (await bob.read("context"))["memories"]
        assert sorted(len(memory["disputed_by"]) for memory in memories) == [0, 0, 0, 1]
        assert len(traced) == 1


def test_a_stance_on_a_partners_memory_is_shown_once_after_a_stop_and_a_resume(team):
    @team
    async def scenario(world, ann, bob):
        await ann.store("Use tabs")
        await ann.store("Use cents")
        shared = await ann.share_with(bob)
        wrong = await bob.id_of("Use tabs")
        right = await bob.id_of("Use cents")
        await bob.call("dispute", id=wrong, because="Spaces")
        await bob.call("confirm", id=right)
        await bob.call("project_unshare")
        await bob.call("project_bind", namespace=shared)
        assert len((await bob.read("get", id=wrong))["disputed_by"]) == 1
        assert len((await bob.read("get", id=right))["confirmed_by"]) == 1
