"""The API reaches the node's projects and its outbox only through their two interfaces.

The import contracts `projects` and `outbox` say which modules may do more. They cannot see
`call.node.relocator`, which needs no import, so this scan applies their exemptions to attributes.
"""

import ast
from fnmatch import fnmatchcase

import pytest

from tests.support.architecture.source_tree import CONTRACTS, Source, sources

# Each of these has a flag `outbox`, which is not the node's part.
WITH_FLAG = ("settings", "found", "operation")
FURTHER_USERS = {
    "projects": {"hive.api.outbox.reading"},  # a queued write can be a project's copy
    "outbox": set(),
}


def part_names(feature):
    """The attributes of a node that are declared with a class from the feature's package."""
    (parts,) = (x for x in sources("hive/node/assembly") if x.name.endswith("/parts.py"))
    classes = {
        alias.name
        for node in parts.nodes
        if isinstance(node, ast.ImportFrom) and node.module.startswith(f"hive.node.{feature}.")
        for alias in node.names
    }
    declared = (node for node in parts.nodes if isinstance(node, ast.AnnAssign))
    return {node.target.id for node in declared if ast.unparse(node.annotation) in classes}


def uses(source, names):
    """The lines that take one of these attributes from anything, whatever it is called there."""
    found = set()
    for node in source.nodes:
        if isinstance(node, ast.Attribute) and node.attr in names:
            owner = ast.unparse(node.value).rpartition(".")[2]
            is_operation = owner == "self" and source.name == "hive/api/calls/operation.py"
            if not (node.attr == "outbox" and (owner in WITH_FLAG or is_operation)):
                found.add(node.lineno)
    return sorted(found)


def is_exempt(source, feature):
    module = source.name.removesuffix(".py").removesuffix("/__init__").replace("/", ".")
    importers = (rule.partition(" -> ")[0] for rule in CONTRACTS[feature]["ignored_imports"])
    return module in FURTHER_USERS[feature] or any(fnmatchcase(module, x) for x in importers)


@pytest.mark.parametrize(("feature", "part"), [("projects", "relocator"), ("outbox", "outbox")])
def test_only_a_features_own_modules_use_its_parts_of_the_node(feature, part):
    names = part_names(feature)
    assert part in names
    candidates = [x for x in sources("hive/api") if any(f".{name}" in x.text for name in names)]
    users = {source: lines for source in candidates if (lines := uses(source, names))}
    assert any(source.name.startswith(f"hive/api/{feature}/") for source in users)
    found = {
        source.name: lines for source, lines in users.items() if not is_exempt(source, feature)
    }
    assert not found, f"use hive.api.{feature}"


def test_the_scan_finds_each_way_in_and_ignores_flags():
    lines = [
        "call.node.relocator.layouts",
        "self._node.outbox.entries",
        "renamed.outbox",
        "node.kinds.projects",
        "node.settings.outbox, found.outbox, outbox.is_queued(node, id), projects.find(call, id)",
    ]
    source = Source("hive/api/memories/reading.py", "\n".join(lines))
    assert uses(source, {"relocator", "outbox", "projects"}) == [1, 2, 3, 4]
    assert not is_exempt(source, "projects")
    assert not is_exempt(source, "outbox")
