"""What a subject request selects beside the entries that contain the term."""

import pytest

pytestmark = pytest.mark.integration


def test_a_cut_off_match_takes_the_later_versions_of_its_memory(in_world):
    async def scenario(world):
        await world.call("acme-2", "agent_issue", name="temp")
        await world.call("acme-2", "remember", agent="temp", text="Unrelated")
        await world.settle()
        world.partition("acme-2")
        first = await world.call("acme-2", "remember", agent="temp", text="Ivor Lind is ill")
        await world.call("acme-2", "update", id=first["id"], text="He has asthma")
        await world.revoke_agent("acme-2", "temp")
        await world.settle()
        done = await world.call("acme-2", "subject_erase", term="Ivor Lind")
        assert [entry["state"] for entry in done["entries"]] == ["cut_off", "current"]
        await world.settle()
        listed = (await world.call("acme-1", "list"))["memories"]
        assert [memory["text"] for memory in listed] == ["Unrelated"]

    in_world(scenario)
