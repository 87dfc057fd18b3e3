"""A node's work, counted in records, depends on neither the number of agents nor their age."""

from collections import Counter

import pytest

from hive.errors import NotPermitted
from hive.node.clocks import now_ms
from hive.node.identity.records import agent_renewal
from hive.node.issuer import rate_limit
from hive.store.lmdb.reader import LmdbReader
from hive.trust.records import AgentRecord
from hive.trust.verification import state
from simulations.benchmarks.fixtures.federation import key
from tests.node.identity.helpers import newest, on_node, populated

pytestmark = pytest.mark.virtual_time


@pytest.fixture
def work(monkeypatch):
    """Counts signatures verified, records read, and scans of all records or all logs."""
    counts = Counter()

    def count(owner, name):
        real = getattr(owner, name)

        def counted(*arguments):
            counts[name] += arguments[1:2] != ("freshness",)
            return real(*arguments)

        monkeypatch.setattr(owner, name, counted)

    count(state, "verify")
    for name in ("record", "record_page", "heads"):
        count(LmdbReader, name)
    return counts


def test_start_renewal_and_revocation_cost_the_same_among_more_and_older_agents(tmp_path, work):
    costs = []

    async def act(one):
        node, started = one.node, (work["verify"], work["record_page"])
        assert len(node.peer.core.trust.records_of(AgentRecord)) == 1
        letter = agent_renewal(key("agent-1"), newest(node.store, "agent-1").id)
        work.clear()
        assert await node.admits([node.identity.issuer_service.renew(letter)[1]])
        assert (await one.call("revoke", name="agent-0"))["sealed_chains"] == 1
        costs.append((started, dict(work)))
        assert not work["heads"]

    for size in ((2, 2), (100, 6)):
        home = populated(tmp_path / str(size[0]), *size)
        work.clear()
        on_node(home, act)
    assert costs[0] == costs[1]
    assert 0 < costs[0][0][0] < 20


def test_an_agent_that_is_only_on_disk_is_found_and_stays_revoked(tmp_path):
    home = populated(tmp_path, 3, 2)

    async def act(one):
        (line,) = (await one.call("log", author="agent-2"))["entries"]
        assert line["author_name"] == "agent-2"
        letter = agent_renewal(key("agent-1"), newest(one.node.store, "agent-1").id)
        assert "revoked" in one.node.identity.issuer_service.renew(letter)[0].refusal

    on_node(home, lambda one: one.call("revoke", name="agent-1"))
    on_node(home, act)


def test_the_daily_issuance_limit_counts_stored_records_and_grows_with_members(
    tmp_path, monkeypatch
):
    async def act(one):
        config = rate_limit.IssuanceLimitConfig(org_count_max=16)
        limit = rate_limit.IssuanceLimit(one.node.peer.core.trust, config)
        agent = newest(one.node.store, "agent-0").record
        with pytest.raises(NotPermitted, match="issued 44 records"):
            limit.require(agent, now_ms(), is_rebirth=False)
        monkeypatch.setattr(rate_limit, "MEMBERS_PER_SHARE", 4)
        limit.require(agent, now_ms(), is_rebirth=False)

    on_node(populated(tmp_path, 20, 3), act)
