"""The recoveries are drawn, and each of their checks fails without the mechanism that it guards."""

import pytest

from hive.moving.erasures import Erasures
from hive.policy.table import UNGOVERNED
from simulations.nodes.runner import run_script
from simulations.nodes.script import RECOVERY_VERBS, parse_script
from simulations.sweeps.scenario import load
from simulations.sweeps.trial import case_of

pytestmark = pytest.mark.integration

LONE = "deploy shape=lone"
WRITER = f"{LONE} writer=yes"
COPY = LONE, "copy-home"
REMOUNT = LONE, "copy-home copy=remount"
FORK = WRITER, "fork-log count=30"
PREVIOUS_STORE = LONE, "forget-after-restore"
IMPORT_GAP = f"{LONE} partners=follow", "import-after-restore"
OLDER_FIRST = LONE, "import-backup"
NEWER_FIRST = LONE, "remember in=acme/eu/notes", "import-backup first=newest"
PASS = "hive.store.backups.previous_store"


def nothing(*_):
    return None


async def nothing_async(*_):
    return None


async def nothing_missed(erasures, missed=Erasures.missed):
    found = await missed(erasures)
    return type(found)(*(type(part)() for part in found))


MUTANTS = {
    "a copy trusts its older tokens": (
        COPY,
        {"hive.node.standbys.revocation_state.RevocationState.refuse_older": nothing},
        "a copy accepts a revoked token",
    ),
    "a confirmation leaves the tokens in doubt": (
        COPY,
        {"hive.node.standbys.revocation_state.RevocationState.confirm": nothing_async},
        "a token after the confirmation",
    ),
    "a confirmation leaves a lone copy without a vote": (
        COPY,
        {"hive.api.admin.confirmation._take_over_vote": nothing_async},
        "a lone copy writes under a policy",
    ),
    "a remounted volume counts as a copy": (
        REMOUNT,
        {"hive.node.home.Home.has_same_file": lambda *_: False},
        "a token on a volume that is mounted anew",
    ),
    "the other branch restricts no read": (
        FORK,
        {"hive.policy.table.PolicyTable.of_other_branch": lambda *_: UNGOVERNED},
        "a read that the other branch forbids",
    ),
    "a restart loses the other branch": (
        FORK,
        {"hive.protocol.consensus.forks.Forks.recover": nothing},
        "a read that the other branch forbids",
    ),
    "a reset drops a policy in silence": (
        FORK,
        {"hive.api.admin.governance._policies_of_other_branch": lambda _: []},
        "a reset names the policy that it drops",
    ),
    "a forget misses the previous store": (
        PREVIOUS_STORE,
        {"hive.node.inventory.text_places.erase_in": nothing},
        "forgotten text after a restore",
    ),
    "a forget misses a later version in the previous store": (
        PREVIOUS_STORE,
        {f"{PASS}.predecessors": lambda _: ()},
        "forgotten text after a restore",
    ),
    "the previous store loses other writes": (
        PREVIOUS_STORE,
        {f"{PASS}._Pass._has_ended": lambda *_: True},
        "the previous store keeps its other writes",
    ),
    "an import ignores forgets without digests": (
        IMPORT_GAP,
        {"hive.api.erasure.import_check.has_lost_digests": lambda *_: False},
        "an import after a restore returns a row",
    ),
    "an import asks again after the decision": (
        IMPORT_GAP,
        {"hive.importers.rows.history.History.note_reviewed": nothing},
        "rows of the imports after a restore",
    ),
    "a newer backup's forgets are not imported": (
        OLDER_FIRST,
        {"hive.moving.erasures.Erasures.carry": nothing_async},
        "erased texts after the import of a backup",
    ),
    "an older backup returns what the home knows to be erased": (
        NEWER_FIRST,
        {"hive.moving.erasures.Erasures.missed": nothing_missed},
        "erased texts after the import of a backup",
    ),
    "the import of a backup copies nothing": (
        OLDER_FIRST,
        {"hive.moving.copying.Copier.run": nothing_async},
        "texts lost in the import of a backup",
    ),
    "a regional backup is imported anywhere": (
        NEWER_FIRST,
        {"hive.moving.from_backup._require_same_limits": nothing},
        "a regional backup is refused",
    ),
}
"""Each undoes one fix. It has a script that finds it, and the check that fails."""


def run(steps):
    lines = [f"{number} acme-1 {step}" for number, step in enumerate(steps)]
    return run_script(1, parse_script(lines))


def test_every_recovery_is_drawn():
    scenario = load("life-cycle")
    last_steps = [case_of(scenario, seed).script[-1] for seed in range(60)]
    assert {step.verb for step in last_steps} >= set(RECOVERY_VERBS)


@pytest.mark.parametrize(
    "steps", dict.fromkeys(steps for steps, _, _ in MUTANTS.values()), ids=lambda steps: steps[-1]
)
def test_restrictions_outlive(steps):
    report = run(steps)
    assert report.violations == []
    assert report.faults[steps[-1].split()[0]] == 1


@pytest.mark.release
@pytest.mark.parametrize("name", MUTANTS)
def test_a_check_finds_that(monkeypatch, name):
    steps, patches, check = MUTANTS[name]
    for target, mutant in patches.items():
        monkeypatch.setattr(target, mutant)
    (violation,) = run(steps).violations
    assert violation.text.startswith(check)
