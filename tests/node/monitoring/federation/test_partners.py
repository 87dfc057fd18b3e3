"""The operator who must act for a partner is told in time, with the command."""

from tests.node.monitoring.federation.helpers import NAMES, warnings


def test_the_doctor_names_a_sole_root_holder_and_voter_while_there_is_a_partner(in_world):
    async def scenario(world):
        for node in NAMES:
            advice = str((await world.call(node, "doctor"))["advice"])
            assert "acme is the only root holder" in advice
            assert "acme-1 is the only voter" in advice
        await world.call("acme-1", "org_expel", name="bell")
        await world.jump(61)
        assert not (await world.call("acme-1", "doctor"))["advice"]
        assert await warnings(world, "acme-1") == {False}

    in_world(scenario, names=NAMES)
