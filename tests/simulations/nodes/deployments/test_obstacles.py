"""Drawn seeds find the faults of 0.10 in which a forget or a revocation missed a connected node."""

from dataclasses import replace

import pytest
import trio

from hive.node.credentials.tokens import TokenTable
from hive.node.standbys.replica import Replica
from simulations.nodes.script import ADDED_OPTIONS, CHOICES
from simulations.sweeps.scenario import load, with_settings
from simulations.sweeps.trial import case_of, run

SCENARIO = load("life-cycle")
REVOKED_TOKENS = "hive.node.standbys.revoked_tokens"
NO_HIDING = {"hive.protocol.ingress.early_forgets.EarlyForgets.add": lambda *_: None}
SERVED = "forgotten text behind an obstacle"
ACCEPTED = "a revoked token"


def saved_revocations(table, revoked=TokenTable.revoked):
    return (sha256 for sha256 in revoked(table) if sha256 not in table._unsaved)


async def never_save(table):
    await trio.sleep_forever()


MUTANTS = {
    "a forget waits for a full disk": (NO_HIDING, 759, SERVED),
    "a forget waits for a hung disk": (NO_HIDING, 117, SERVED),
    "a forget waits behind a backlog": (NO_HIDING, 469, SERVED),
    "a forget waits behind a quota": (NO_HIDING, 1289, SERVED),
    "a forget misses a narrowed interest": (NO_HIDING, 674, SERVED),
    "a revocation that a full disk refused is never stored": (
        {"hive.node.credentials.tokens.TokenTable.keep_saving": never_save},
        886,
        ACCEPTED,
    ),
    "a revocation is sent only once it is stored": (
        {
            "hive.node.credentials.tokens.TokenTable.revoked": saved_revocations,
            "hive.node.credentials.tokens.TokenTable.is_revoked": (
                lambda table, sha256: sha256 in saved_revocations(table)
            ),
        },
        303,
        ACCEPTED,
    ),
    "a restored standby without the rotated key gets no revocation": (
        {
            f"{REVOKED_TOKENS}.RevocationReplica.require_peer": Replica.require_standby,
            f"{REVOKED_TOKENS}.RevocationExchange.obstacle": lambda _: None,
        },
        707,
        ACCEPTED,
    ),
}
"""Each undoes one fix. It has a seed that finds it, and the check that fails."""


@pytest.mark.integration
def test_every_obstacle_is_drawn_for_forgets_and_for_revocations():
    steps = [step for seed in range(50) for step in case_of(SCENARIO, seed).script]
    drawn = {(step.verb, step.options["obstacle"]) for step in steps if "obstacle" in step.options}
    assert len(drawn) == 2 * len(CHOICES["obstacle"])
    assert {name for step in steps for name in step.options} >= set(ADDED_OPTIONS)


def test_a_script_that_leaves_out_a_feature_has_no_obstacles():
    scenario = with_settings(SCENARIO, {"clients.without": '["full-disk"]'})
    steps = [step for seed in range(5) for step in case_of(scenario, seed).script]
    assert not [step for step in steps if "obstacle" in step.options]


@pytest.mark.integration
@pytest.mark.release
@pytest.mark.parametrize("name", MUTANTS)
def test_a_drawn_script_finds_that(monkeypatch, name):
    patches, seed, check = MUTANTS[name]
    case = case_of(SCENARIO, seed)
    with monkeypatch.context() as patch:
        for target, mutant in patches.items():
            patch.setattr(target, mutant)
        outcome = run(case)
    (violation,) = outcome.violations
    assert violation.text.startswith(check)
    until_violation = case.script[: outcome.sometimes["steps"]]
    assert run(replace(case, script=until_violation)).violations == ()
