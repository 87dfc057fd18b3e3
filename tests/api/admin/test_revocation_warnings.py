"""A revocation names the ways back in that it cannot close."""

from functools import partial

import pytest
import trio

from hive.node.issuer.enrolment import join


@pytest.mark.parametrize("reason", ["compromised", "retired"])
def test_a_revocation_warns_of_a_closed_invite_and_of_no_key_that_the_node_lacks(
    in_world, tmp_path, reason
):
    @partial(in_world, names=("acme-1",))
    async def scenario(world):
        invite = (await world.call("acme-1", "invite", name="web", uses=2))["invite"]
        for home in ("stolen", "other"):
            attempt = partial(join, tmp_path / home, invite, run=trio.from_thread.run)
            await trio.to_thread.run_sync(attempt)
        done = await world.call("acme-1", "revoke", name="web-1", reason=reason, wait_s=1)
        for warning in ("with it, including web-2", "another issuer node"):
            assert (warning in str(done["warnings"])) == (reason == "compromised")
        assert "has these keys" not in str(done["warnings"])
