"""Erasure certificates in a fleet whose nodes are retired, lost, replaced and rotated."""

import pytest

from hive.errors import Refused
from simulations.nodes.reference.policies import Policy
from tests.api.erasure.helpers import NAMESPACE, certify, erase, named, retire, write


@pytest.mark.parametrize("is_searched", [True, False])
def test_a_pending_write_of_a_retired_node_does_not_block_its_case(in_world, is_searched):
    @in_world
    async def scenario(world):
        source = Policy(approval="write").text("acme/shared")
        await world.call("acme-1", "policy_propose", source=source, approve=True)
        await world.settle()
        with pytest.raises(Refused, match="approv"):
            await world.call("acme-2", "remember", text="Call Anna", namespace="acme/shared")
        if not is_searched:
            await world.stop("acme-2")
        case = await erase(world)
        await retire(world)
        issued, report = await certify(world, case)
        assert named(report) == [("acme-2", "retired", 0)]
        assert [each["state"] for each in issued["entries"]] == ["only_on_retired_node"]


def test_retiring_a_namespace_warns_of_its_cases(in_world):
    @in_world
    async def scenario(world):
        await write(world)
        case = await erase(world)
        for namespace, is_warned in ((NAMESPACE, True), ("commons/other", False)):
            found = await world.call("acme-1", "policy_retire", namespace=namespace)
            assert any(case[:12] in each for each in found["warnings"]) == is_warned
