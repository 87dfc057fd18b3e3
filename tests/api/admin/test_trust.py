"""A revocation keeps its target out, or says how it can return."""

from functools import partial

import pytest
import trio

from hive.errors import NotPermitted, StateError
from hive.node.issuer.enrolment import join

ISSUER = "acme-1"


@pytest.fixture
def with_invite(in_world, tmp_path_factory):
    """Runs `scenario(world, join_as, revoke)`. Each join uses one invite and an empty home."""

    async def prepare(scenario, world):
        invite = (await world.call(ISSUER, "invite", name="web", writer=True, uses=9))["invite"]

        async def join_as(name):
            home = tmp_path_factory.mktemp("pod")
            attempt = partial(join, home, invite, name=name, run=trio.from_thread.run)
            return (await trio.to_thread.run_sync(attempt)).name

        async def revoke(name, reason, operation="revoke", **options):
            done = await world.call(
                ISSUER, operation, name=name, reason=reason, wait_s=1, **options
            )
            return " ".join(done["warnings"])

        await scenario(world, join_as, revoke)

    return lambda scenario: in_world(partial(prepare, scenario), names=(ISSUER,))


@pytest.mark.parametrize("was_retired", [False, True])
def test_a_compromised_node_cannot_join_again_with_its_invite(with_invite, was_retired):
    @with_invite
    async def scenario(world, join_as, revoke):
        await join_as("stolen")
        if was_retired:
            assert "web is still open" in await revoke("stolen", "retired")
        await revoke("stolen", "compromised", dry_run=True)
        await join_as("honest")
        said = await revoke("stolen", "compromised")
        assert "cancels the invite for web" in said
        assert ("already" in said) == was_retired
        await world.jump(days=0.9)
        await world.call(ISSUER, "compact")
        await world.crash(ISSUER)
        await world.settle()
        with pytest.raises(NotPermitted, match="cancelled"):
            await join_as("thief")
        assert (await world.call(ISSUER, "invite_list"))["invites"] == []


def test_revoking_a_replaced_pod_by_name_points_to_its_replacement(with_invite):
    @with_invite
    async def scenario(world, join_as, revoke):
        assert [await join_as("pod-0") for _ in range(2)] == ["pod-0", "pod-0-1"]
        assert "not revoked: pod-0-1" in await revoke("pod-0", "retired")
        for operation in ("revoke", "propose_revocation"):
            with pytest.raises(StateError, match="already retired, and pod-0-1") as refusal:
                await revoke("pod-0", "compromised", operation)
        assert "already" in await revoke(refusal.value.hint.split()[-1], "compromised")
