"""Drawn seeds find the faults in which a forget or a revocation missed a node or a surface."""

from dataclasses import replace

import pytest
import trio

from hive.node.credentials.tokens import TokenTable
from hive.node.later_catch_up import State
from hive.node.standbys.replica import Replica
from hive.protocol.state.holding import Holding
from simulations.nodes.script import ADDED_OPTIONS, CHOICES
from simulations.sweeps.scenario import load, with_settings
from simulations.sweeps.trial import case_of, run

SCENARIO = load("life-cycle")
STANDBYS = "hive.node.standbys"
GATE = "hive.api.read_gate.ReadGate"
HOLDING = "hive.protocol.state.holding.Holding"
CATCH_UP = "hive.node.later_catch_up.LaterCatchUp"
NO_HIDING = {"hive.protocol.ingress.early_forgets.EarlyForgets.add": lambda *_, **__: None}
SERVED = "forgotten text behind an obstacle"
ACCEPTED = "a revoked token"


def saved_revocations(table, revoked=TokenTable.revoked):
    return (sha256 for sha256 in revoked(table) if sha256 not in table._unsaved)


async def never_save(table):
    await trio.sleep_forever()


def is_lost_by_policy(holding, namespace, is_lost=Holding.is_lost):
    return bool(holding._access.policies.of(namespace)) and is_lost(holding, namespace)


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
            f"{STANDBYS}.digests.DigestReplica.require_peer": Replica.require_standby,
            f"{STANDBYS}.revocation_state.RevocationState.obstacle": lambda _: None,
        },
        707,
        ACCEPTED,
    ),
    "an agent that is revoked during a read gets the answer": (
        {f"{GATE}.require_caller": lambda _: None},
        103,
        "text in a slow answer: agent",
    ),
    "an answer has text that was forgotten during the read": (
        {f"{GATE}._lost_sources": lambda *_: set()},
        1413,
        "text in a slow answer: text",
    ),
    "a new backup has hidden text": (
        {"hive.node.facades.retention.Retention.hidden_ids": lambda _: frozenset()},
        759,
        f"{SERVED}: found ['backup']",
    ),
    "a node keeps what its own residency setting excludes": (
        {f"{HOLDING}.is_lost": is_lost_by_policy},
        1125,
        "text on the disk of a node that lost its namespace",
    ),
    "a node that its peers exclude gets no forget": (
        {f"{HOLDING}.is_owed": lambda *_: False},
        1028,
        "forgotten text in a lost namespace",
    ),
    "a returning holder forks its read log": (
        {f"{HOLDING}.lacks_end": lambda *_: False},
        1310,
        "forks after a namespace returned",
    ),
    "a reverted node beside a writer accepts a revoked token": (
        {
            f"{STANDBYS}.digests.DigestExchange.members": lambda exchange: exchange._standbys(),
            "hive.node.reverts.RevertWatch.notice": lambda *_: None,
        },
        548,
        ACCEPTED,
    ),
    "a freed disk is ready before the node has caught up": (
        {
            f"{CATCH_UP}.is_recovering_from_disk": lambda _: False,
            f"{CATCH_UP}._state": lambda *_: State.CURRENT,
        },
        15,
        "outdated data without a warning: freed-disk",
    ),
    "a pool member answers in silence without a namespace": (
        {"hive.node.monitoring.missing_writes._residency_findings": lambda *_: []},
        4,
        "outdated data without a warning: mistyped-rule",
    ),
    "a reverted node is ready although it refuses its tokens": (
        {"hive.node.credentials.tokens.TokenTable.has_doubted_token": lambda _: False},
        10,
        "a ready node refuses a",
    ),
}
"""Each undoes one fix. It has a seed that finds it, and the check that fails."""


@pytest.mark.integration
def test_every_obstacle_is_drawn_for_forgets_and_for_revocations():
    steps = [step for seed in range(50) for step in case_of(SCENARIO, seed).script]
    drawn = {(step.verb, step.options["obstacle"]) for step in steps if "obstacle" in step.options}
    assert len(drawn) == 2 * len(CHOICES["obstacle"])
    assert {name for step in steps for name in step.options} >= set(ADDED_OPTIONS)


@pytest.mark.integration
def test_every_variant_of_the_last_steps_is_drawn():
    steps = [step for seed in range(100) for step in case_of(SCENARIO, seed).script]
    for option in ("end", "way", "state"):
        assert {step.options.get(option) for step in steps} == {None, *CHOICES[option]}


def test_a_script_that_leaves_out_a_feature_has_no_obstacles():
    scenario = with_settings(SCENARIO, {"clients.without": '["full-disk"]'})
    steps = [step for seed in range(5) for step in case_of(scenario, seed).script]
    assert not [step for step in steps if "obstacle" in step.options]


@pytest.mark.integration
@pytest.mark.release
@pytest.mark.parametrize("name", MUTANTS)
def test_a_drawn_script_finds_that(monkeypatch, name):
    patches, seed, check = MUTANTS[name]
    monkeypatch.setattr("simulations.nodes.generator.add_late_edits", lambda _, script: script)
    case = case_of(SCENARIO, seed)
    with monkeypatch.context() as patch:
        for target, mutant in patches.items():
            patch.setattr(target, mutant)
        outcome = run(case)
    (violation,) = outcome.violations
    assert violation.text.startswith(check)
    until_violation = case.script[: outcome.sometimes["steps"]]
    assert run(replace(case, script=until_violation)).violations == ()
