"""The survey of which node holds which namespaces and keys."""

import pytest

from simulations.nodes import operators

pytestmark = pytest.mark.integration


def test_a_survey_names_other_regions_data_only_by_its_policy(in_world):
    async def scenario(world):
        await operators.enrol_standby(world.machines["acme-1"], world.add("acme-2"), "", "eu-west")
        await world.settle()
        source = 'namespace = "acme/eu"\nregions = ["eu-*"]'
        await world.call("acme-1", "policy_propose", source=source, approve=True)
        await world.advance(10)
        await world.call("acme-2", "remember", text="Lives in Linz", namespace="acme/eu/dora")
        await world.call("acme-1", "remember", text="Pump seven leaks", namespace="acme")

        survey = await world.node("acme-1").holdings.survey()
        assert survey.elsewhere() == ["acme/eu"]
        assert [member.name for member in survey.holders("acme/eu")] == ["acme-2"]
        assert [member.name for member in survey.key_holders("next issuer")] == ["acme-1"]
        assert len(survey.key_holders("issuer")) == 2

        await world.stop("acme-2")
        survey = await world.node("acme-1").holdings.survey()
        assert survey.holders("acme/eu") == []
        assert [member.name for member in survey.possible_holders("acme/eu")] == ["acme-2"]

    in_world(scenario, names=("acme-1",))
