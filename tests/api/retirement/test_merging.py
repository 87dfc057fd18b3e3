"""What `retire --from` takes from a home, besides entries and histories."""

import base64
import json

import pytest

from hive.trust.crypto.keys import Ed25519Key
from tests.support.node.shared_agents_world import (
    FIRST,
    RIGHTS,
    STANDBY,
    issue,
    with_standby,
    works,
)


@pytest.mark.integration
def test_a_token_that_only_the_lost_standby_revoked_ends_with_its_home():
    async def scenario(world):
        tokens = [await issue(world, FIRST, name) for name in ("kept", "leaked")]
        world.partition(STANDBY)
        await world.call(STANDBY, "token_revoke", id=tokens[1])
        await world.remove(STANDBY)
        home = world.machines[STANDBY].home
        terms = {"name": STANDBY, "sources": [str(home.store)], "accept_losses": True}
        await world.call(FIRST, "retire", **terms)
        assert [await works(world, FIRST, token) for token in tokens] == [True, False]

        for file in home.path.glob("tokens.sqlite*"):
            file.write_bytes(b"damaged" * 100)
        assert "token revocations" in str((await world.call(FIRST, "retire", **terms))["warnings"])

    with_standby(scenario)


async def grant_access(world, node, name):
    """Adds a workload rule, and invites a node and an organisation."""
    public = base64.urlsafe_b64encode(Ed25519Key(bytes(32)).public.octets).decode()
    keys = {"keys": [{"kty": "OKP", "crv": "Ed25519", "x": public.rstrip("=")}]}
    (world.machines[node].home.path / "jwks.json").write_text(json.dumps(keys))
    rule = {"issuer": name, "audiences": ["hive"], "subject": "*", "keys": "jwks.json"}
    await world.call(node, "workload_add", name=name, capabilities=RIGHTS, **rule)
    await world.call(node, "invite", name=name)
    await world.call(node, "org_invite", name=name)


async def granted(world):
    invites = (await world.call(FIRST, "invite_list"))["invites"]
    rules = (await world.call(FIRST, "workload_list"))["rules"]
    return sorted(item["name"] for item in (*invites, *rules))


@pytest.mark.integration
def test_a_lost_standbys_cancellations_are_taken_but_not_its_grants():
    async def scenario(world):
        for name in ("kept", "leaked"):
            await grant_access(world, FIRST, name)
        await world.advance(3)
        world.partition(STANDBY)
        await world.call(STANDBY, "invite_cancel", name="leaked")
        await world.call(STANDBY, "workload_remove", name="leaked")
        await grant_access(world, STANDBY, "unsent")
        await world.remove(STANDBY)
        sources = [str(world.machines[STANDBY].home.store)]
        await world.call(FIRST, "retire", name=STANDBY, sources=sources, accept_losses=True)
        await world.stop(FIRST)
        await world.restart(FIRST)
        assert await granted(world) == ["kept"] * 3

        await grant_access(world, FIRST, "leaked")
        await world.call(FIRST, "retire", name=STANDBY, sources=sources)
        assert await granted(world) == ["kept"] * 3 + ["leaked"] * 3

    with_standby(scenario)
