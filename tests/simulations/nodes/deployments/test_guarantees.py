"""Seeds draw every deployment, and find the faults of 0.9 that showed only where features met."""

from dataclasses import replace
from unittest.mock import AsyncMock

import pytest

from simulations.nodes.deployment_shapes import Deployment
from simulations.nodes.script import CHOICES, parse_script
from simulations.sweeps.scenario import load
from simulations.sweeps.trial import case_of, run

SCENARIO = load("life-cycle")
MUTANTS = {
    "a primary with a full disk keeps its role": (
        "hive.node.pool.watchdog.Watchdog._fail",
        lambda self, reason: None,
        150,
        "writes resume in ten seconds: acme/app",
    ),
    "a retired node serves agents": (
        "hive.node.identity.removal.RemovalWatch.require_member",
        lambda self: None,
        14,
        "a revoked token",
    ),
    "a retirement drops a region's import history": (
        "hive.api.retirement.merging._merge_histories",
        AsyncMock(return_value=[]),
        235,
        "erased rows that a sync brought back",
    ),
}
"""Each undoes one fix. It has a seed that finds it, and the check that fails."""


@pytest.mark.integration
def test_every_shape_is_drawn_with_and_without_a_writer():
    drawn = {Deployment.of(case_of(SCENARIO, seed).script) for seed in range(60)}
    assert {(deployment.shape, deployment.has_writer) for deployment in drawn} == {
        (shape, has_writer) for shape in CHOICES["shape"] for has_writer in (False, True)
    }


@pytest.mark.integration
@pytest.mark.release
@pytest.mark.parametrize("name", MUTANTS)
def test_a_drawn_script_finds_that(monkeypatch, name):
    target, mutant, seed, check = MUTANTS[name]
    case = case_of(SCENARIO, seed)
    assert run(case).violations == ()
    monkeypatch.setattr(target, mutant)
    (violation,) = run(case).violations
    assert violation.text.startswith(check)


@pytest.mark.integration
@pytest.mark.release
def test_the_last_failure_of_a_run_finds_a_pool_with_one_voter(monkeypatch):
    script = parse_script(["0 acme-1 deploy shape=pool", "1 acme-1 residency"])
    case = replace(case_of(SCENARIO, 26), script=script)  # this seed kills the first node
    assert run(case).violations == ()
    monkeypatch.setattr("hive.api.governance.first_voters", lambda node: ())
    (violation,) = run(case).violations
    assert violation.text.startswith("writes resume in ten seconds: acme/eu/app")
