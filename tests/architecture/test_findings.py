"""Every finding of `hive doctor` is declared once, and its remedy is either run or manual.

`tests/support/node/remedy_commands.py` checks that a manual remedy names no command that fixes it.
"""

from __future__ import annotations

import re
import sys
from collections import Counter
from pathlib import Path

from hive.node.monitoring import doctor
from hive.node.reporting.findings import Code
from hive.node.reporting.manual_remedies import MANUAL_REMEDIES
from tests.support.node.remedy_commands import is_wrongly_manual

ROOT = Path(__file__).resolve().parents[2]
LABELS = {code.label for code in Code}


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
