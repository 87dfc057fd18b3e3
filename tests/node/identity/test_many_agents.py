"""A node's work, counted in records, depends on neither the number of agents nor their age."""

from collections import Counter
from dataclasses import replace

import pytest

from hive.errors import NotPermitted, StateError
from hive.node.clocks import now_ms
from hive.node.identity.records import agent_renewal
from hive.node.issuer import rate_limit
from hive.protocol.ports import PutRecord
from hive.store.lmdb.reader import LmdbReader
from hive.trust import envelope
from hive.trust.records import AgentRecord
from hive.trust.verification import checks
from hive.trust.verification.archive import RecordArchive
from simulations.benchmarks.fixtures.federation import key
from simulations.benchmarks.fixtures.homes import found_homes
from simulations.benchmarks.fixtures.population import populate
from tests.support.node.node_world import living, run

pytestmark = pytest.mark.virtual_time


def populated(folder, agent_count, day_count):
    folder.mkdir(exist_ok=True)
    (home,) = found_homes(folder, ("acme",))
    populate(home, "acme", agent_count, day_count)
    return home


def on_node(home, act):
    async def main():
        async with living(home, is_online=False) as one:
            await act(one)

    run(main)


def newest(store, name):
    stored = RecordArchive(store)
    return stored.current(next(stored.series_named(name)), now_ms())[-1]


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

    count(checks, "verify")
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


def test_a_stored_record_is_verified_before_it_is_loaded(tmp_path):
    async def act(one):
        store = one.node.store
        record = replace(newest(store, "agent-0").record, name="forged")
        forged = envelope.sign_record(record, key("not the issuer"))
        store.apply([PutRecord(forged.id, forged.to_bytes())])
        assert newest(store, "forged").id == forged.id
        assert one.node.peer.core.trust.load(forged.id, now_ms()) is None
        with pytest.raises(StateError, match="any identity named"):
            await one.call("revoke", name="forged")

    on_node(populated(tmp_path, 1, 1), act)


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


@pytest.mark.slow
@pytest.mark.parametrize("fixture", ["release", "previous_release"])
def test_records_that_an_earlier_release_adds_to_an_indexed_store_are_found(
    tmp_path, request, fixture
):
    home = populated(tmp_path, 2, 1)
    request.getfixturevalue(fixture).hive(f"agent issue later --home {home.path}")

    async def act(one):
        assert "later" in one.node.identity.renewal.agents()
        assert RecordArchive(one.node.store).usage(one.node.peer.core.own.org).member_count == 6

    on_node(home, act)
