"""The `revocations` scenario catches a mutant of each defence."""

from dataclasses import replace

import pytest

from hive.errors import ConfigError
from simulations.nodes.script import CHOICES, parse_script
from simulations.sweeps.scenario import load
from simulations.sweeps.trial import case_of, run

RESTORE = ("enrol", "back-up-issuer", "revoke-laptop", "lose-disk days={} confirm=peer")
CONFIRMATION = "hive.protocol.state.confirmation.Confirmation"
MUTANTS = {
    "renews after a restore": (
        [f"bell-1 {each.format(2)}" for each in RESTORE],
        f"{CONFIRMATION}.doubts",
        False,
        "P4",
    ),
    "sends data after a restore": (
        [f"bell-1 {each.format(0)}" for each in RESTORE],
        f"{CONFIRMATION}.withholds_from",
        False,
        "P4",
    ),
    "follows without the revocations": (
        [f"bell-1 {each}" for each in ("enrol", "revoke-laptop-agent", "move")],
        "hive.moving.revocations.CarriedRevocations.of",
        [],
        "P4",
    ),
    "covers no void record": (
        ["acme-1 remove-holder days=50"],
        "hive.trust.verification.void_records.VoidRecords.cover_of",
        None,
        "P9",
    ),
    "counts the window from its own records": (
        ["acme-1 expel-offline"],
        "hive.node.identity.last_contact.LastContact.has_window_ended",
        False,
        "P4",
    ),
    "keeps no sealed write of a backup": (
        ["acme-1 recover order=retire-restore-return lost=writer"],
        "hive.api.admin.repair.is_wanted",
        False,
        "P17",
    ),
    "certifies despite another region": (
        ["acme-1 erase-unseen cause=region"],
        "hive.api.erasure.selection.scope_gaps",
        [],
        "P11",
    ),
    "certifies despite a late entry": (
        ["acme-1 erase-unseen cause=outage"],
        "hive.api.erasure.late_entries._has_late_entry",
        False,
        "P11",
    ),
}


def test_the_seeds_of_the_ci_sweep_have_the_step_of_every_mutant():
    verbs = {step.verb for seed in (0, 1) for step in case_of(load("revocations"), seed).script}
    assert verbs >= {line.split()[1] for lines, *_ in MUTANTS.values() for line in lines}


@pytest.mark.parametrize(("line", "has_revocations"), [("move", False), ("crash", True)])
def test_a_verb_of_another_scenario_is_refused(line, has_revocations):
    with pytest.raises(ConfigError, match="this scenario has no"):
        parse_script([f"1 bell-1 {line}"], has_revocations=has_revocations)


@pytest.mark.parametrize("name", MUTANTS)
def test_a_mutant_is_caught(monkeypatch, name):
    lines, mutated, result, promise = MUTANTS[name]
    monkeypatch.setattr("simulations.nodes.revocations.runner.PATIENCE_S", 120)
    monkeypatch.setattr(mutated, lambda *_: result)
    steps = [f"{number} {line}" for number, line in enumerate(lines, 1)]
    case = replace(
        case_of(load("revocations"), 0), script=parse_script(steps, has_revocations=True)
    )
    assert [each.promise for each in run(case).violations] == [promise]


def test_a_node_follows_a_move_after_a_repeated_revocation():
    verbs = *RESTORE[:3], "lose-disk days=2 confirm=operator", "move"
    steps = [f"{number} bell-1 {verb}" for number, verb in enumerate(verbs, 1)]
    script = parse_script(steps, has_revocations=True)
    assert run(replace(case_of(load("revocations"), 91001), script=script)).violations == ()


@pytest.mark.integration
@pytest.mark.release
@pytest.mark.parametrize("lost", CHOICES["lost"])
@pytest.mark.parametrize("order", CHOICES["order"])
def test_a_recovery_loses_nothing_in_any_order(order, lost):
    script = parse_script([f"1 acme-1 recover order={order} lost={lost}"], has_revocations=True)
    assert run(replace(case_of(load("revocations"), 0), script=script)).violations == ()


@pytest.mark.integration
@pytest.mark.release
@pytest.mark.parametrize("method", CHOICES["method"])
@pytest.mark.parametrize("order", CHOICES["order"])
def test_a_reset_a_resume_and_a_revert_lose_nothing_in_any_order(order, method):
    line = f"1 acme-1 recover-by method={method} order={order}"
    script = parse_script([line], has_revocations=True)
    assert run(replace(case_of(load("revocations"), 0), script=script)).violations == ()


@pytest.mark.integration
def test_a_certificate_is_incomplete_after_a_partition_that_was_not_detected():
    script = parse_script(["1 acme-1 erase-unseen cause=outage"], has_revocations=True)
    assert run(replace(case_of(load("revocations"), 0), script=script)).violations == ()
