"""The preview of a share says what happens to claims, and its advice works."""

import re
from unittest.mock import Mock

import pytest

from cli.start.sharing.steps import Sharing
from hive.errors import StateError

pytestmark = pytest.mark.integration


def test_claims_work_again_after_following_the_preview(team):
    @team
    async def scenario(world, ann, bob):
        await ann.call("claim", name="release", namespace=await ann.namespace())
        planned = await ann.call("project_invite", name=bob.org, dry_run=True)
        run = Sharing(Mock(), Mock(), is_dry_run=True, is_confirmed=False)
        advice = run.describe(planned["preview"], planned["namespace"], bob.org)[-1]
        assert advice.startswith("Claims do not move")
        shared = await ann.share_with(bob)
        with pytest.raises(StateError, match="coordinated"):
            await ann.call("claim", name="release", namespace=shared)
        source = "\n".join(re.findall("`([^`]* = [^`]*)`", advice))
        action = await ann.call("policy_propose", source=source, approve=True)
        await world.advance(30)
        await bob.call("policy_approve", id=action["id"])
        await world.advance(60)
        assert await bob.call("claim", name="release", namespace=shared)
