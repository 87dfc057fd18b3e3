"""The proof with which a node identifies itself to a relay."""

import pytest

from hive.errors import NotPermitted


@pytest.mark.integration
@pytest.mark.parametrize("flaw", ["old", "revoked"])
def test_an_old_proof_or_one_of_a_revoked_node_is_refused(in_world, flaw):
    async def scenario(world):
        relay = world.node("acme-1")
        proof = world.node("bell-1").identity.org_requests.prove_identity(relay.own.peer)
        verify = relay.identity.org_requests.verify_identity
        assert (await verify(proof)).org_name == "bell"
        if flaw == "old":
            await world.jump(days=1 / 24)
        else:
            await world.call("acme-1", "org_expel", name="bell", wait_s=1)
        with pytest.raises(NotPermitted):
            await verify(proof)

    in_world(scenario, names=("acme-1", "bell-1"))
