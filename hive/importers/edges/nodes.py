"""Names the nodes of a file that lists them apart from its edges."""

from __future__ import annotations

import re
from collections import Counter
from collections.abc import Mapping
from typing import Final

from hive.importers.edges.columns import Findings, Pairs, end_names, normalised_key

_NAME_KEYS: Final = ("name", "title", "label")

Nodes = dict[str, Mapping[str, object]]
"""The attributes of each node, by its id."""


def node_names(nodes: Nodes, findings: Findings) -> dict[str, str]:
    """Each node's entity name. Nodes with equal names get their id appended, and stay distinct."""
    keys = _NAME_KEYS[:-1] if _labels_are_classes(nodes) else _NAME_KEYS
    names = {}
    for id, attributes in nodes.items():
        texts = _texts(attributes)
        used = next((key for key in keys if key in texts), "id")
        names[id] = texts.get(used, id)
        findings.ignored_fields.update(
            f"node.{key}" for key in attributes if normalised_key(key) not in (used, "id")
        )
        if names[id] != id:
            findings.notes.add(f"A node that has a `{used}` is named by it.")
    counts = Counter(names.values())
    if len(counts) < len(names):
        findings.notes.add("Nodes with equal names are imported as `NAME (ID)`.")
    return {id: name if counts[name] == 1 else f"{name} ({id})" for id, name in names.items()}


def with_names(pairs: Pairs, names: Mapping[str, str]) -> Pairs:
    """The edge, with names in place of the ids of its ends."""
    if not names:
        return pairs
    ends = end_names(tuple(key for key, _ in pairs)) or ()
    return [
        (key, names.get(str(value), value) if normalised_key(key) in ends else value)
        for key, value in pairs
    ]


def _labels_are_classes(nodes: Nodes) -> bool:
    """A label such as `Person` repeats, and then the ids are names rather than serial numbers."""
    labels = [texts["label"] for texts in map(_texts, nodes.values()) if "label" in texts]
    return len(set(labels)) < len(labels) and not all(re.search(r"\d", id) for id in nodes)


def _texts(attributes: Mapping[str, object]) -> dict[str, str]:
    return {
        normalised_key(key): value.strip()
        for key, value in attributes.items()
        if isinstance(value, str) and value.strip()
    }
