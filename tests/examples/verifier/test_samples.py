"""`hive verify`, the specification and its sample files agree."""

import re
from pathlib import Path

import pytest

from hive.memory.proofs.evidence import CHECKS
from hive.trust.verification.chain import STEPS
from tests.examples.verifier.results import verified_by_hive
from tests.examples.verifier.samples import SAMPLES

PAGE = Path(__file__).parents[3] / "docs/reference/verification.md"
UNSPECIFIED = ("freshness_not_named", "signer_revoked", "quota_exceeded")
"""Two rules for freshness statements, which no file holds, and a bound on memory."""


@pytest.mark.parametrize("name", SAMPLES)
def test_hive_verify_gives_the_expected_result(samples, name):
    folder, index = samples
    code, result = verified_by_hive(folder / name, index[name]["root"])
    assert result == index[name]["expected"]
    assert (code == 0) == result.get("is_complete", result.get("is_valid", False))


@pytest.mark.parametrize(
    ("item", "reasons"),
    [
        ("record", [each.reason.value for each in STEPS if each.reason.value not in UNSPECIFIED]),
        ("delta", [reason for _, reason, _ in CHECKS]),
    ],
)
def test_every_check_is_specified_in_order_and_has_a_broken_file(samples, item, reasons):
    section = PAGE.read_text(encoding="utf-8").split(f"### Rules for a {item}")[1].split("###")[0]
    assert re.findall(r"(?m)^\| `(\w+)` \|", section) == reasons
    shown = {x for each in samples[1].values() for x in each["expected"].get(f"{item}s", ())}
    assert shown.issuperset(reasons)
