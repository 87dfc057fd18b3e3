"""Seeds draw every deployment, and find the faults of 0.9 that showed only where features met."""

import re
from unittest.mock import AsyncMock

import pytest

from simulations.nodes.deployment_shapes import Deployment
from simulations.nodes.script import CHOICES
from simulations.sweeps.scenario import load
from simulations.sweeps.trial import case_of, run

SCENARIO = load("life-cycle")


async def merge_outdated_batches_too(table, peer, entries, sequence):
    for entry in entries:
        table._merge(entry)
    if entries:
        await table.save()
    table._positions[peer] = sequence


MUTANTS = {
    "a pool has one voter": (
        {"hive.api.governance.first_voters": lambda node: ()},
        5,
        "writes resume in ten seconds: acme/eu/app, found .*no_lease",
    ),
    "a primary with a full disk keeps its role": (
        {"hive.node.pool.watchdog.Watchdog.must_step_aside": lambda self: False},
        1,
        "writes resume in ten seconds: acme/app, found .*store_failed",
    ),
    "a returning primary spreads staged text": (
        {
            "hive.node.pool.table.PoolTable.merge": merge_outdated_batches_too,
            "hive.node.pool.source.without_outdated": lambda entries, term: tuple(entries),
        },
        4493,
        "text on a disk after its receipt",
    ),
    "a retired node serves agents": (
        {"hive.node.identity.removal.RemovalWatch.require_member": lambda self: None},
        10,
        "a revoked token",
    ),
    "a retirement drops a region's import history": (
        {"hive.api.retirement.merging._merge_histories": AsyncMock(return_value=[])},
        323,
        "erased rows that a sync brought back",
    ),
    "sharing in place exposes a second machine": (
        {
            "hive.node.projects.projects.Projects.namespace_for_offer": (
                lambda _, personal, name: f"{personal}/{name}"
            )
        },
        112,
        "another person's private text",
    ),
}
"""Each undoes one fix. It has a seed that finds it, and a pattern for the check that fails."""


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
    """The planned endings are left out, so that only random steps can find the fault.

    So are the obstacles and the last steps, which these faults do not need.
    """
    patches, seed, check = MUTANTS[name]
    monkeypatch.setattr("simulations.nodes.generator.draw_ending", lambda *_: [])
    for name in ("add_obstacles", "add_late_edits", "add_last_steps", "add_recovery"):
        monkeypatch.setattr(f"simulations.nodes.generator.{name}", lambda _, script: script)
    case = case_of(SCENARIO, seed)
    assert run(case).violations == ()
    for target, mutant in patches.items():
        monkeypatch.setattr(target, mutant)
    (violation,) = run(case).violations
    assert re.match(check, violation.text)
