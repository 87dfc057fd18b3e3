"""A holder that is not ready for reads answers no aggregate, and charges nothing."""

import pytest

from hive.errors import HiveError
from hive.node.monitoring import currency
from hive.node.reporting.findings import READS, Code, stopping
from hive.node.runtime.queries.aggregator import has_opendp
from tests.node.coordination.test_coordination import JOBS, set_policy
from tests.support.privacy.privacy_world import grant

pytestmark = [
    pytest.mark.integration,
    pytest.mark.skipif(not has_opendp(), reason="needs the extra `privacy`"),
]


def test_it_declines_before_the_charge(in_world, monkeypatch):
    @in_world
    async def _(world):
        await set_policy(world, JOBS, grant(1000))
        await world.call("acme-1", "remember", namespace=JOBS, text="otter")
        await world.settle()
        before = (await world.call("bell-1", "aggregate_budget"))["budgets"]

        doubt = stopping(Code.STOPPING.finding("It is stopping.", "Wait."), READS)
        with monkeypatch.context() as patch:
            patch.setattr(
                currency, "_node_findings", lambda node, *_: [doubt] * ("acme" in node.own.name)
            )
            with pytest.raises(HiveError, match="is not ready for reads"):
                await world.call("bell-1", "aggregate", namespace=JOBS, text="otter")
        assert (await world.call("bell-1", "aggregate_budget"))["budgets"] == before

        answer = await world.call("bell-1", "aggregate", namespace=JOBS, text="otter")
        assert [figure["count"] for figure in answer["figures"]] == [1]
