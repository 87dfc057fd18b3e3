"""No installed code can turn off an ingress check. The scans are tested on planted bypasses."""

from __future__ import annotations

import pytest

from hive.protocol.ingress import early_forgets
from tests.architecture.ingress_scan import (
    DEFINERS,
    cut_steps,
    environment_reads,
    suggests_bypass,
    suspicious_names,
    weak_ingresses,
)
from tests.support.architecture.source_tree import PRODUCT, Source, sources

PAGE = "the offset of the next page of a DHT lookup"
ROWS = "an import leaves out a file's invalid rows; nothing unchecked is stored"
HARMLESS: dict[str, str] = {
    "cli/memory/import_backup.py:--skip-invalid": ROWS,
    "cli/memory/import_job.py:--skip-invalid/--all-or-nothing": ROWS,
    "cli/memory/import_job.py:skip_invalid": ROWS,
    "hive/importers/model.py:skips_invalid": ROWS,
    "hive/importers/scope.py:skips_ignored": "an import does not read the files that git ignores",
    "cli/common/guesses.py:--skip": "not an option: it gets the hint `--offset`",
    "hive/api/graph/links.py:skipped": "part of a result, not a setting",
    "hive/api/calls/results.py:skipped": "part of a result, not a setting",
    "hive/client/shapes.py:skipped": "part of a result, not a setting",
    "hive/protocol/discovery/queries.py:skip_pointers": PAGE,
    "hive/protocol/discovery/queries.py:skip_records": PAGE,
    "hive/protocol/discovery/messages.py:skip": PAGE,
    "hive/protocol/discovery/messages.py:skip_pointers": PAGE,
    "hive/protocol/discovery/messages.py:skip_records": PAGE,
    "simulations/nodes/handshakes.py:_NO_CHECK_TIME": "simulator only; dates use virtual time",
}
"""file:name -> why the name does not turn off a check. An entry that matches nothing fails."""


@pytest.fixture(scope="module")
def shipped() -> list[Source]:
    return sources(*PRODUCT, "examples")


def planted(text: str, name: str = "hive/node/planted.py") -> Source:
    return Source(name, text)


def test_no_name_suggests_a_bypass(shipped) -> None:
    assert sorted({place for s in shipped for place in suspicious_names(s)}) == sorted(HARMLESS)


def test_the_environment_is_read_only_by_settings_code(shipped) -> None:
    assert [place for s in shipped for place in environment_reads(s)] == []


EARLY_FORGETS = "hive/protocol/ingress/early_forgets.py"
"""Checks a forget ahead of its log. That only hides its targets: nothing is stored or erased."""


def test_every_ingress_is_made_with_all_steps(shipped) -> None:
    """Threat (insider or accident): A setting or patch skips an ingress check.
    Defence: No such setting exists, and a test scans the source.
    """
    # There, `steps` are those of a traversal or a plan, unless the file names an ingress or a peer.
    others = [s for s in shipped if s.name.startswith(("hive/graph/", "hive/apply/"))]
    exempt = {s.name for s in others if "Ingress" not in s.text and "Peer" not in s.text}
    scanned = [s for s in shipped if s.name not in exempt]
    weak = [place.partition(":")[0] for s in scanned for place in weak_ingresses(s)]
    assert weak == [EARLY_FORGETS]


def test_an_early_forget_is_spared_only_the_checks_of_its_log_and_of_storage() -> None:
    assert {check.__name__ for check in early_forgets._LOG_CHECKS} == {
        "is_new",
        "residency_matches_policy",
        "log_is_current_for_forget",
        "log_is_open",
        "continues_log",
    }


def test_the_tuple_of_steps_is_whole_and_written_once(shipped) -> None:
    assert [place for s in shipped for place in cut_steps(s)] == []
    assert tuple(s.name for s in shipped if "\nSTEPS: Final" in s.text) == DEFINERS


def test_steps_0_to_13_run_in_order() -> None:
    from hive.protocol.ingress.checks import STEPS

    numbers = [step.number for step in STEPS]
    assert numbers == sorted(numbers)
    assert sorted(set(numbers)) == list(range(14))


@pytest.mark.parametrize(
    "name",
    ["--no-verify", "HIVE_INSECURE", "skip_signature", "trust_all", "force", "--unsafe-ingress"],
)
def test_a_bypass_name_is_flagged(name: str) -> None:
    assert suggests_bypass(name)


@pytest.mark.parametrize("name", ["verify_count", "enforced_at", "--json", "steps", "reinforce"])
def test_an_ordinary_name_is_accepted(name: str) -> None:
    assert not suggests_bypass(name)


@pytest.mark.parametrize(
    "text",
    [
        "def run(skip_checks): ...",
        "class Config:\n    verify: bool = True",
        "def run(*, strict: bool): ...",
        'click.option("--insecure")',
        'read("HIVE_DISABLE_INGRESS")',
    ],
)
def test_a_planted_setting_is_found(text: str) -> None:
    assert list(suspicious_names(planted(text))) != []


@pytest.mark.parametrize("text", ["import os\nos.environ['A']", "from os import getenv"])
def test_a_planted_read_of_the_environment_is_found(text: str) -> None:
    assert list(environment_reads(planted(text))) != []
    assert list(environment_reads(planted(text, "cli/planted.py"))) == []


@pytest.mark.parametrize(
    "text",
    [
        "Ingress(view, STEPS[:3])",
        "Ingress(view, steps)",
        "Ingress(view, steps=())",
        "Ingress(*arguments)",
        "ingress.Ingress(view, tuple(s for s in ingress.STEPS if s.number))",
        "class Open(Ingress): ...",
        "class Config:\n    steps: tuple[Step, ...] = STEPS",
        "Peer(config, steps=few)",
        "Peer(config, **options)",
        "def make(steps): return Ingress(view, steps)",
        "def make(steps=()): return Ingress(view, steps)",
        "def make(steps=STEPS):\n    steps = ()\n    return Ingress(view, steps)",
        "Alias = Ingress",
        "from hive.protocol.ingress.checks import Ingress as Alias",
    ],
)
def test_a_planted_weak_ingress_is_found(text: str) -> None:
    assert list(weak_ingresses(planted(text))) != []


@pytest.mark.parametrize(
    "text",
    [
        "Ingress(view, STEPS)",
        "ingress.Ingress(v, steps=STEPS)",
        "def make(*, steps=STEPS): return Ingress(view, steps)",
        "Peer(config)",
    ],
)
def test_a_full_ingress_is_accepted(text: str) -> None:
    assert list(weak_ingresses(planted(text))) == []


@pytest.mark.parametrize(
    "text",
    [
        "few = STEPS[1:]",
        "few = STEPS + ()",
        "ingress.STEPS = ()",
        "setattr(ingress, 'STEPS', ())",
        "few = tuple(STEPS)",
        "STEPS: Final = (one, *others)",
    ],
)
def test_a_planted_cut_of_the_steps_is_found(text: str) -> None:
    assert list(cut_steps(planted(text))) != []
