"""Checks that P7 detects leaks, in constructed messages and in worlds with residency rules."""

from __future__ import annotations

from dataclasses import replace

import pytest

from hive.memory.deltas.log import State
from hive.protocol.messages import Deltas
from hive.protocol.ports import PutDelta, PutMeta
from simulations.peers.invariants.residency import Residency, law_of
from simulations.sweeps.scenario import load, with_settings
from simulations.sweeps.trial import case_of, run
from tests.support.protocol.reconciliation_world import chain_of, memory, pen_of

pytestmark = pytest.mark.slow

TABLE = {"commons": ("eu", "us"), "commons/bound": ("eu", "ap")}


def test_nested_prefixes_all_restrict_regions_as_in_the_product() -> None:
    residency, law = Residency(TABLE), law_of(TABLE)
    for name in ("commons", "commons/bound", "commons/bound/notes", "commons/boundless", "acme"):
        assert (residency.regions(name) or ()) == law.regions(name)
    assert residency.regions("commons/bound/notes") == ("eu",)
    assert residency.regions("acme") is None


def test_every_trace_of_a_restricted_delta_is_found_in_another_regions_traffic() -> None:
    residency = Residency({"acme": ("eu",)})
    (delta,) = chain_of(pen_of(1), [memory("secret")])
    assert not residency.is_at_stake("us")
    residency.learn(delta)
    frame = Deltas((delta.to_bytes(),)).to_body()
    header = delta.header
    for told in (frame, delta.id, header.chain, header.commitment, delta.body, b"acme/notes"):
        assert residency.leak("us", b"before " + told + b" behind")
        assert not residency.leak("eu", told)
    assert not residency.leak("us", b"nothing of it")
    assert residency.kept("us", PutDelta(delta, State.VOID))
    assert residency.kept("us", PutMeta("mark", delta.id))
    assert not residency.kept("eu", PutDelta(delta, State.LIVE))


def test_honest_peers_neither_store_nor_forward_what_liars_leak() -> None:
    scenario = load("residency")
    outcome = run(case_of(scenario, 2))
    assert outcome.violations == ()
    assert outcome.checked["P7"] > 1_000
    for situation in ("lie: residency breach", "fork of what is bound, carried out"):
        assert outcome.sometimes[situation]
    assert outcome.sometimes["refused: outside_residency"]


def test_a_world_without_residency_rules_never_exercises_p7() -> None:
    scenario = replace(load("two-orgs"), faults=())
    bound = with_settings(scenario, {"residency.commons/notes": '["eu"]'})
    assert run(case_of(bound, 1)).checked["P7"] > 0
    assert run(case_of(scenario, 1)).checked["P7"] == 0
