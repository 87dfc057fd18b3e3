"""Checks that guarantees are judged by ground truth, and counted only when exercised.

The tests run small worlds with a planted defect, or with nothing to check.
"""

from __future__ import annotations

from dataclasses import replace

import pytest

from hive.protocol import events as ev
from hive.protocol.commands import AdmitRecords, Authored, Declined
from hive.protocol.core import Effects
from hive.protocol.ports import DropBody, PutDelta, PutRecord, PutRun
from hive.wire.clock import SECOND_US, Now
from simulations.peers.governance.past import write
from simulations.peers.invariants.guarantees import REVOKED_WITHIN_US
from simulations.peers.world.simulation import World
from simulations.peers.world.wrapped import Wrapped
from simulations.sweeps.scenario import parse
from simulations.sweeps.trial import Trial, case_of
from tests.simulations.peers.invariants.helpers import SMALL
from tests.support.simulations.mutants import TellsNoRevocations

HEALED_US = 20 * SECOND_US


class TellsLate(TellsNoRevocations):
    """Sends revocations only after their deadline."""

    def twist(self, effects: Effects) -> Effects:
        is_late = self.world.now_us > HEALED_US + REVOKED_WITHIN_US + 5 * SECOND_US
        return effects if is_late else super().twist(effects)


def make_late(world: World) -> None:
    for node in world.nodes:
        world.wraps[node.number] = lambda peer, node: TellsLate(peer, node, world)


def test_a_revocation_that_reaches_everybody_late_breaks_p4_though_the_world_converges() -> None:
    outcome = Trial(case_of(parse(SMALL, "small"), 1), alter=make_late).run()
    assert outcome.converged_us is not None
    assert {(each.promise, each.at_us) for each in outcome.violations} == {
        ("P4", HEALED_US + REVOKED_WITHIN_US)
    }


class HearsNoIssuer(Wrapped):
    """Ignores the revocations that its issuer gives it."""

    def handle(self, event: ev.Event, now: Now) -> Effects:
        match event:
            case ev.Asked(command=AdmitRecords(envelopes=(_,))):
                return []
            case _:
                return super().handle(event, now)


class AnswersFirst(Wrapped):
    """Acknowledges a write before it is stored."""

    def handle(self, event: ev.Event, now) -> Effects:
        effects = self.peer.handle(event, now)
        tokens = [effect.token for effect in effects if isinstance(effect, ev.Store)]
        replies = [reply for token in tokens for reply in self.peer.authoring.stored(token, now)]
        return [*replies, *effects]


class ErasesAll(Wrapped):
    """Keeps each header, but drops its body as if it had expired."""

    def twist(self, effects: Effects) -> Effects:
        return [_erased(effect) if isinstance(effect, ev.Store) else effect for effect in effects]


def _erased(store: ev.Store) -> ev.Store:
    ids = [write.delta.id for write in store.writes if isinstance(write, PutDelta)]
    ids += [id for write in store.writes if isinstance(write, PutRun) for id in write.run.ids]
    return replace(store, writes=(*store.writes, *map(DropBody, ids)))


def run_around(around: type[Wrapped]) -> Trial:
    def alter(world: World) -> None:
        for node in world.nodes:
            world.wraps[node.number] = lambda peer, node: around(peer, node, world)

    trial = Trial(case_of(parse(SMALL, "small"), 1), alter=alter)
    trial.run()
    return trial


def test_a_revocation_that_no_node_stored_does_not_count_as_exercised() -> None:
    assert run_around(Wrapped).world.sometimes["agent revoked"] == 1
    assert "agent revoked" not in run_around(HearsNoIssuer).world.sometimes


def test_a_revocation_that_all_have_lost_again_breaks_p4() -> None:
    trial = run_around(Wrapped)
    assert trial.promises.unconverged() == ""
    for node in trial.world.nodes:
        batches = node.disk.history
        node.disk.put([tuple(w for w in b if not isinstance(w, PutRecord)) for b in batches])
    assert "is missing a revocation" in trial.promises.unconverged()


@pytest.mark.parametrize(
    ("is_committing", "checks_freshness", "answer", "broken"),
    [
        (True, True, Declined, []),
        (False, True, Declined, []),
        (True, False, Authored, ["P4"]),
        (False, False, Authored, ["P4"]),
    ],
)
def test_freshness_is_judged_when_the_write_is_acknowledged(
    monkeypatch, is_committing, checks_freshness, answer, broken
) -> None:
    """A node that is cut off pauses for a minute, before or during the commit of a write."""
    trial = Trial(case_of(parse(SMALL.replace("revokes = 1", ""), "small"), 1))
    trial.run()
    world = trial.world
    *others, node = world.nodes
    for other in others:
        world.stop(other)
    if not checks_freshness:
        monkeypatch.setattr(type(node.machine.core.freshness), "is_fresh", lambda *_: True)
    request = world.ask(node, write(node, "commons", "otters"))
    while is_committing and not node.machine.authoring.in_flight() and request not in node.answers:
        world.run(world.now_us + 10)
    assert request not in node.answers
    node.free_us = world.now_us + 60 * SECOND_US
    world.run(node.free_us + 10 * SECOND_US)
    assert isinstance(node.answers[request], answer)
    assert [violation.promise for violation in trial.promises.violations] == broken


def test_acknowledging_before_the_sync_breaks_p8_without_a_power_loss() -> None:
    assert not run_around(Wrapped).promises.violations
    broken = run_around(AnswersFirst).promises.violations
    assert {each.promise for each in broken} == {"P8"}


def test_keeping_headers_without_bodies_breaks_p8_and_p9() -> None:
    broken = run_around(ErasesAll).promises.violations
    assert {each.promise for each in broken} == {"P8", "P9"}


def test_a_node_alone_is_compared_with_nobody() -> None:
    text = SMALL.replace("nodes = 4", "nodes = 1").replace('"acme", "bell"', '"acme"')
    text = text.replace("revokes = 1", "")
    checked = Trial(case_of(parse(text, "alone"), 1)).run().checked
    assert [checked[promise] for promise in ("P5", "P9", "M1")] == [0, 0, 0]
    assert checked["P8"] > 0
