"""Every finding of `hive doctor` is declared once, and its remedy is either run or manual.

`tests/support/node/remedy_commands.py` checks that a manual remedy names no command that fixes it.
"""

from __future__ import annotations

import importlib
import re
import sys
from collections import Counter
from pathlib import Path

import pytest

from docs.manual_remedies import MANUAL_REMEDIES
from hive.node.monitoring import doctor, writes
from hive.node.reporting.findings import Code
from hive.protocol import refusals
from tests.support.node.remedies import label_of
from tests.support.node.remedy_commands import MANUAL_LABELS, fixes_in, is_wrongly_manual

ROOT = Path(__file__).resolve().parents[2]
LABELS = {code.label for code in Code}


def remedy_marks():
    """The `remedy` marks of all test functions, whichever of them this session has selected."""
    for path in sorted(ROOT.glob("tests/**/test_*.py")):
        if not re.search(r"remedy(_of)?\(", path.read_text(encoding="utf-8")):
            continue  # importing every test would take many seconds
        module = importlib.import_module(".".join(path.relative_to(ROOT).with_suffix("").parts))
        for name, test in vars(module).items():
            marks = getattr(test, "pytestmark", ()) if name.startswith("test_") else ()
            yield from (mark for mark in marks if mark.name == "remedy")


@pytest.fixture(scope="module")
def run_labels():
    return {label_of(code) for mark in remedy_marks() for code in mark.args}


@pytest.mark.integration
def test_the_remedy_of_each_finding_is_either_run_or_manual(run_labels):
    assert sorted(LABELS - run_labels - MANUAL_LABELS) == []
    assert sorted(run_labels & MANUAL_LABELS) == []


@pytest.mark.integration
def test_the_remedy_of_each_refusal_is_run_if_it_names_a_fix(run_labels):
    own = (value for value in vars(writes).values() if isinstance(value, refusals.Reason))
    reasons = (*refusals.REASONS.values(), *own)
    assert sorted({reason.code for reason in reasons if fixes_in(reason.remedy)} - run_labels) == []


def test_a_manual_remedy_has_one_reason():
    counts = Counter(code for codes in MANUAL_REMEDIES.values() for code in codes)
    assert set(counts.values()) == {1}


def test_a_manual_remedy_that_names_a_fix_is_noticed(wrongly_manual_findings):
    Code.DISK_LOW.finding("The disk is nearly full.", "See `hive status`.")
    Code.INCONSISTENT.finding("A table is inconsistent.", "Run `hive repair`.")
    wrong = Code.DISK_LOW.finding("The disk is nearly full.", "Run `hive compact`.")
    assert wrongly_manual_findings == [wrong]
    wrongly_manual_findings.clear()


def test_no_constant_finding_with_a_manual_remedy_names_a_fix():
    """These are built on import, before the plugin can see them."""
    assert doctor.__name__ in sys.modules
    modules = [module for name, module in sys.modules.items() if name.startswith("hive.node.")]
    values = (value for module in modules for value in vars(module).values())
    constants = [value for value in values if isinstance(value, dict) and "remedy" in value]
    assert constants
    assert list(filter(is_wrongly_manual, constants)) == []


def test_no_finding_is_built_outside_the_table():
    files = (path for folder in ("hive", "cli") for path in (ROOT / folder).rglob("*.py"))
    built = re.compile(r"\bFinding\(\s*code=")
    builders = [path.name for path in files if built.search(path.read_text(encoding="utf-8"))]
    assert builders == ["findings.py"]
    assert len(LABELS) == len(Code.__members__)
