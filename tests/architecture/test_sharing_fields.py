"""Only `hive.memory.sharing` interprets the fields that record a project's decisions."""

import ast
import re

import pytest

from hive.memory.projects import Project
from hive.memory.sharing import Sharing
from tests.support.architecture.source_tree import Source, sources

OWNER = "hive/memory/sharing.py"
PLAIN_DATA = {"name", "other_names", "merged_names", "read_names", "founder", "changed_ms"}
DECISION_FIELDS = set(Sharing._fields) - PLAIN_DATA
HAS_RECORDS = re.compile(r"memory\.sharing|project_table|relocat|\.projects\b")


def uses_in(source):
    """A variable called `project` is the derived view, which has some of the same names."""
    for node in source.nodes:
        match node:
            case ast.Attribute(value=ast.Name("project"), attr=name) if name in Project._fields:
                continue
            case ast.Attribute(attr=name) | ast.keyword(arg=name) if name in DECISION_FIELDS:
                yield f"{source.name}:{node.lineno}: {name}"


def test_no_other_module_reads_or_sets_them():
    users = [
        source
        for source in sources("hive", "cli")
        if ".sharing" in source.text and HAS_RECORDS.search(source.text)
    ]
    assert "hive/node/standbys/kinds/projects.py" in {source.name for source in users}
    assert [use for source in users if source.name != OWNER for use in uses_in(source)] == []


@pytest.mark.parametrize(
    "code", ["entry.sharing.decision", "other.left", "record._replace(is_decided_here=False)"]
)
def test_the_scan_finds(code):
    assert list(uses_in(Source("example.py", code)))
