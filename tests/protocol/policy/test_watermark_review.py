"""A replica that catches up across a watermark ends with the writes from before the policy."""

from simulations.nodes import disk

POLICY = """
namespace = "acme"
[approval]
approvers = ["acme"]
actions = ["write"]
"""


def test_deltas_are_released_although_the_review_ran_before_their_commit(in_world, monkeypatch):
    async def scenario(world):
        written = await world.call("acme-1", "remember", text="before the policy")
        await world.settle()
        await world.call("acme-1", "policy_propose", source=POLICY, approve=True)
        await world.settle()
        monkeypatch.setattr(disk, "TICK_US", 200_000)  # a commit outlasts a review
        await world.revert("acme-2")
        await world.settle()
        listed = await world.call("acme-2", "list")
        assert [each["id"] for each in listed["memories"]] == [written["id"]]

    in_world(scenario, names=("acme-1", "acme-2"))
