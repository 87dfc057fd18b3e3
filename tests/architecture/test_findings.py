"""Every finding of `hive doctor` is declared once, and a test produces it.

This reads the tests and does not run them. The refusals, which can be findings too, have their own
complete list of cases in `tests/protocol/ingress/refusal_cases.py`.
"""

from __future__ import annotations

import ast
import re
from collections.abc import Iterator
from pathlib import Path

from hive.node.reporting.findings import Code

ROOT = Path(__file__).resolve().parents[2]
READS_FINDINGS = re.compile(r"doctor|findings|outages|readyz|diagnose")
LABELS = {code.label for code in Code}
NEGATIONS = (ast.Not, ast.NotIn, ast.NotEq)


def expected_labels(node: ast.AST) -> Iterator[str]:
    """The labels that a piece of code names, except where it expects their absence."""
    operators = getattr(node, "ops", [getattr(node, "op", None)])
    if any(isinstance(operator, NEGATIONS) for operator in operators):
        return
    if isinstance(node, ast.Constant) and node.value in LABELS:
        yield node.value
    for child in ast.iter_child_nodes(node):
        yield from expected_labels(child)


def test_only_an_expected_label_counts():
    source = 'assert "alone" in found and "behind" not in found and not has("defect")'
    assert list(expected_labels(ast.parse(source))) == ["alone"]


def test_a_test_expects_each_finding_from_a_node():
    """A test that builds the finding itself, with `Code.NAME.finding`, does not count."""
    missing = set(LABELS)
    for path in sorted(ROOT.glob("tests/**/test_*.py")):
        text = path.read_text(encoding="utf-8")
        is_relevant = READS_FINDINGS.search(text) and any(f'"{x}"' in text for x in missing)
        if is_relevant and path.parent.name != "architecture" and ".finding(" not in text:
            missing -= set(expected_labels(ast.parse(text)))
    assert sorted(missing) == []


def test_no_finding_is_built_outside_the_table():
    files = (path for folder in ("hive", "cli") for path in (ROOT / folder).rglob("*.py"))
    built = re.compile(r"\bFinding\(\s*code=")
    builders = [path.name for path in files if built.search(path.read_text(encoding="utf-8"))]
    assert builders == ["findings.py"]
    assert len(LABELS) == len(Code.__members__)
