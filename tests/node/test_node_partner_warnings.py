"""The operator who must act for a partner is told in time, with the command."""

import pytest

pytestmark = pytest.mark.integration
NAMES = ("acme-1", "bell-1")


async def warnings(world, node):
    """Whether the doctor, the dashboard and the metrics ask for bell's renewal."""
    command = "Run `hive org extend bell`"
    rows = (await world.call(node, "dashboard_expiries"))["expiries"]
    return {
        command in str((await world.call(node, "doctor"))["findings"]),
        any(row["is_near"] and command in row["remedy"] for row in rows),
        "hive_trust_partners_expiring 1\n" in (await world.call(node, "exposition"))["text"],
    }


def test_the_founder_is_warned_30_days_before_a_partner_expires(in_world):
    async def scenario(world):
        await world.jump(59.9)
        await world.settle()
        assert await warnings(world, "acme-1") == {False}
        await world.jump(0.2)
        await world.settle()
        assert await warnings(world, "acme-1") == {True}
        assert await warnings(world, "bell-1") == {False}
        await world.call("acme-1", "org_extend", name="bell")
        assert await warnings(world, "acme-1") == {False}

    in_world(scenario, names=NAMES)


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
