"""Authorisation and budget safety between whole peers."""

from dataclasses import replace

import pytest

from hive.policy.actions import PROPOSE
from hive.privacy.table import RecordTable
from hive.protocol.aggregates import budgets
from hive.protocol.aggregates.budgets import CHARGE
from hive.protocol.certified_log.charter import RESET
from hive.protocol.consensus.service import SubmitCharter
from simulations.peers.governance.charters import charter
from tests.support.privacy.privacy_world import Private, grant


@pytest.fixture
def world():
    world = Private()
    world.enact("acme/x", grant())
    return world


def reasons(responses):
    return sorted(each.reason for each in responses)


def test_concurrent_queries_to_two_holders_stop_at_the_budget(world):
    responses = world.put(*((node, world.request()) for node in (world.eu, world.us) * 3))
    assert reasons(responses) == [""] * 3 + ["budget_spent"] * 3
    assert sum(len(each.figures) for each in responses) == world.spent() == 3


def test_a_voucher_buys_one_draw_across_holders_and_restarts(world):
    request = world.request(rho=100)
    first = world.put((world.eu, request), (world.us, request))
    assert reasons(first) == ["", "already_charged"]
    assert set(world.put((world.eu, request), (world.us, request))) == set(first)
    restarted = world.restart(world.eu)
    world.join_all(world.bell, restarted)
    world.run(5)
    assert reasons(world.put((restarted, request))) == ["already_charged"]
    assert restarted.peer.aggregates.budgets.spent(world.org, "acme/x").rho == 100


def test_a_voucher_stays_used_after_pruning_and_a_snapshot(world, monkeypatch):
    monkeypatch.setattr(budgets, "USED_COUNT_MAX", 2)
    requests = []
    for _ in range(4):
        requests.append(world.request(rho=100))
        assert reasons(world.put((world.eu, requests[-1]))) == [""]
    restored = budgets.PrivacyBudgets(world.eu.peer.core.policies)
    restored.restore(world.budgets.snapshot())
    assert {restored.refusal(each.charge.voucher) for each in requests} == {"already_charged"}
    assert restored.spent(world.org, "acme/x").rho == 400


def test_a_holder_without_a_quorum_sends_no_figures(world):
    world.isolate(world.eu)
    assert reasons(world.put((world.us, world.request()))) == ["no_quorum"]


def test_changing_or_moving_a_grant_refunds_nothing(world):
    assert world.aggregate(rho=3).counts
    overlapping = world.proposal("acme/x/y", grant()).to_body()
    assert "two aggregate grants" in world.submit(world.eu, PROPOSE, overlapping)
    for before, after in (("acme/x", "acme/x/y"), ("acme/x/y", "acme"), ("acme", "acme/x")):
        world.enact(before)
        world.enact(after, grant())
        assert world.aggregate(after) == "budget_spent"
    earlier = world.request()
    world.enact("acme/x", grant(4))
    assert reasons(world.put((world.eu, earlier))) == ["policy_changed"]
    assert world.aggregate().counts
    assert world.aggregate() == "budget_spent"


def test_a_reset_that_loses_charges_counts_the_budget_as_spent(world):
    world.isolate(world.us)
    assert reasons(world.put((world.eu, world.request()))) == [""]
    core, last = world.us.peer.core, world.us.peer.governance.log.ledger.last
    signed = charter(world.federation, RESET, last, [core.trust.signed(core.own.record)])
    assert world.answer(world.us, world.ask(world.us, SubmitCharter(signed.to_body()))).outcome.ok
    world.heal()
    world.until(lambda: all(n.peer.governance.log.generation == 2 for n in world.nodes.values()))
    assert world.aggregate() == "budget_spent"
    world.enact("acme/x", grant(4))
    assert world.aggregate().counts


def test_voters_accept_only_a_holders_charge_of_what_the_payer_signed(world):
    genuine = world.request().charge
    dearer = replace(genuine, voucher=replace(genuine.voucher, rho=2 * 10**6))
    world.put((world.eu, world.request(at_ms=1)))  # the holder learns the agent's record
    for node, charge, refusal in (
        (world.eu, world.request("acme-eu").charge, "not_permitted"),
        (world.eu, dearer, "not_permitted"),
        (world.bell, genuine, "not_held"),
        (world.eu, world.request(at_ms=1).charge, "clock_skew"),
        (world.eu, world.request(namespace="acme/x/fresh").charge, "policy_changed"),
    ):
        assert world.submit(node, CHARGE, charge.to_body()) == refusal
    assert world.spent() == 0


def test_bad_requests_cost_nothing(world):
    for request, reason in (
        (replace(world.request(), query=world.request().query), "not_permitted"),
        (world.request(asker=bytes(20)), "not_permitted"),
        (world.request(fields={"namespace": "acme/xy"}), "not_permitted"),
        (world.request(fields={"by": "tag"}), "unsupported"),
        (world.request(fields={"by": "tag"}, delta=1), "budget_spent"),
        (world.request(fields={"by": "tag", "labels": ("a", "a")}), "unsupported"),
        (world.request(fields={"edges_ms": ()}), "unsupported"),
        (replace(world.request(), wait_us=0), "timeout"),
    ):
        assert reasons(world.put((world.eu, request))) == [reason]
    assert world.spent() == 0


def test_a_query_meets_the_data_only_after_its_charge(world, monkeypatch):
    """Otherwise an asker could time the matching for free."""
    spent, matches = [], RecordTable.matches
    monkeypatch.setattr(
        RecordTable, "matches", lambda *given: spent.append(world.spent()) or matches(*given)
    )
    world.store("acme/x", ["one"])
    assert reasons(world.put((world.eu, replace(world.request(), wait_us=0)))) == ["timeout"]
    request = world.request()
    assert reasons(world.put((world.eu, request), (world.us, request))) == ["", "already_charged"]
    world.isolate(world.eu)
    assert reasons(world.put((world.us, world.request()))) == ["no_quorum"]
    assert spent == [1]
    assert [each.namespaces for each in world.computed if each.namespaces] == [("acme/x",)]


def test_a_holder_that_drops_the_namespace_after_the_charge_sends_no_false_zero(world, monkeypatch):
    monkeypatch.setattr(world.eu.peer.aggregates, "keeps", lambda prefix: not world.spent())
    assert reasons(world.put((world.eu, world.request()))) == ["policy_changed"]


def test_rules_narrow_silently_and_nothing_else_reaches_the_asker(world):
    rule = '@id("no") forbid (principal, action == Hive::Action::"aggregate", resource);'
    world.enact("acme/x", grant(1000))
    world.enact("acme/x/closed", f"rules = '{rule}'")
    for name in ("acme/x/burrow", "acme/x/closed", "acme/other"):
        world.store(name, ["one", "two"])
    found = world.aggregate(rho=100, text="otter")  # the noise is 0, except once in 10^43
    assert found.counts == (("", 2),)
    assert world.aggregate(rho=100, namespace="acme/x/burrow") == found
    assert world.aggregate(rho=100, namespace="acme/x/absent") == replace(found, counts=(("", 0),))
    assert world.aggregate(namespace="acme/x/closed") == "not_permitted"
    log = world.bell.peer.governance.log
    public = b"".join(log.entry(index + 1).to_body() for index in range(log.index))
    assert CHARGE.encode() in public
    assert not any(secret in public for secret in (b"otter", b"burrow", b"absent"))
    assert not world.bell.store.namespaces()


def test_a_grant_needs_an_upgraded_log(old_log):
    world = Private()
    for settings in (grant(), "aggregates = []", '[[tests]]\naction="aggregate"\nexpect="deny"'):
        proposal = world.proposal("acme/x", settings).to_body()
        assert "protocol 6" in world.submit(world.eu, PROPOSE, proposal)
