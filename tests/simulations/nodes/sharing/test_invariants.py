"""With an invariant of sharing undone, a drawn script fails."""

import pytest

from simulations.nodes.script import SHARING_VERBS
from simulations.nodes.sharing.runner import run_sharing
from simulations.sweeps.scenario import load, with_settings
from simulations.sweeps.trial import case_of

LENGTH = 18
"""Room for an opening and an episode."""
RELOCATED = "hive.memory.relocation.Relocated"
RELOCATOR = "hive.node.projects.relocator"


async def always(*_):
    return True


MUTANTS = {
    "a write needs no open namespace": (
        {f"{RELOCATOR}.Relocator.closed_to": lambda *_: None},
        495,
        "another person's private text",
    ),
    "a shared project gets no private copies": (
        {"hive.node.projects.layouts.private_namespaces": lambda *_: []},
        630,
        "own memory is missing in list",
    ),
    "copies that two machines made both stay current": (
        {f"{RELOCATED}.outdated_in": lambda *_: []},
        1647,
        "partner's memory once",
    ),
    "a queued write is removed once its memory has a newer version elsewhere": (
        {f"{RELOCATOR}._has_copy": always, f"{RELOCATED}.earlier_only_in": lambda *_: []},
        119,
        "text lost from the outbox",
    ),
}
"""Each has a seed that finds it, and the check that fails."""


def drawn(seed):
    """The steps beyond `LENGTH` are obstacles, which these defects do not need."""
    scenario = with_settings(load("life-cycle"), {"clients.length": str(LENGTH)})
    return [step for step in case_of(scenario, seed).script if step.number <= LENGTH]


def test_episodes_have_all_their_steps():
    steps = [step for seed in range(200) for step in drawn(seed) if step.verb in SHARING_VERBS]
    apart = {step.verb for step in steps if "apart" in step.options}
    assert apart == {"host-update", "project-undo", "project-publish", "project-offer"}
    assert {step.verb for step in steps} >= {"second-machine", "second-lost", "home-move"}


@pytest.mark.integration
@pytest.mark.release
@pytest.mark.parametrize("defect", MUTANTS)
def test_a_drawn_script_finds_that(monkeypatch, defect):
    patches, seed, check = MUTANTS[defect]
    for target, mutant in patches.items():
        monkeypatch.setattr(target, mutant)
    (found,) = run_sharing(seed, drawn(seed)).violations
    assert found.text.startswith(f"{check}: ")
