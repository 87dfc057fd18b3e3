"""An aggregate leaves out what has expired, also before its removal."""

import pytest

from hive.node.runtime.queries.aggregator import has_opendp
from tests.node.coordination.test_coordination import JOBS, set_policy
from tests.support.privacy.privacy_world import grant

pytestmark = [
    pytest.mark.integration,
    pytest.mark.skipif(not has_opendp(), reason="needs the extra `privacy`"),
]


def test_an_expired_memory_and_its_earlier_version_do_not_count(in_world, monkeypatch):
    @in_world
    async def _(world):
        await set_policy(world, JOBS, grant(1000))
        first = await world.call("acme-1", "remember", namespace=JOBS, text="otter one")
        await world.call("acme-1", "update", id=first["id"], text="otter two", ttl_s=60)
        await world.settle()
        monkeypatch.setattr("hive.protocol.erasure.expiry.Expiry.sweep_deadlines", lambda *_: ())
        await world.advance(61)

        answer = await world.call("bell-1", "aggregate", namespace=JOBS, text="otter")

        assert [figure["count"] for figure in answer["figures"]] == [0]
