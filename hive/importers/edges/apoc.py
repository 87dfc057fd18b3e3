"""Edges in the JSON that Neo4j's APOC exports.

All its forms write a node or relationship as the same object, and differ in what surrounds it:
lines, an array, lists or maps under `nodes` and `rels`, or the columns and paths of a query.
"""

from __future__ import annotations

from collections.abc import Iterable, Iterator
from typing import Any

from hive.errors import ConfigError
from hive.importers.edges.columns import Findings, Row, edge_pairs
from hive.importers.edges.nodes import Nodes, node_names
from hive.importers.values import member


def is_element(value: object) -> bool:
    """Whether it is a node or a relationship."""
    if not (isinstance(value, dict) and "id" in value):
        return False
    return value.get("type") in ("node", "relationship")


def is_empty_graph(value: object) -> bool:
    return isinstance(value, dict) and "nodes" in value and value.get("rels") in ([], {})


def is_export(value: object) -> bool:
    """Whether it contains an element in APOC's shape. Other formats have a `type` too."""
    return any(
        isinstance(element.get("start"), dict) or isinstance(element.get("labels"), list)
        for element in _elements(value)
    )


def rows(records: Iterable[tuple[str, object]], findings: Findings) -> Iterator[Row]:
    """`records` are the file's values, each after its place."""
    nodes: Nodes = {}
    relationships: list[tuple[str, list[str], Any, dict[str, Any]]] = []
    for place, record in records:
        elements = list(_elements(record))
        if not (elements or is_empty_graph(record)):
            yield Row(place, ConfigError("this is no node or relationship", hint="export it again"))
        for element in elements:
            if element.get("type") == "node":
                _add_node(nodes, element)
                continue
            ends = [_add_node(nodes, member(element, end, dict)) for end in ("start", "end")]
            where = place if element is record else f"link {len(relationships) + 1}"
            properties = member(element, "properties", dict)
            relationships.append((where, ends, element.get("label") or "", properties))
    names = node_names(nodes, findings)
    for place, (start, end), label, properties in relationships:
        yield Row(place, edge_pairs(names.get(start), names.get(end), properties, label))


def _add_node(nodes: Nodes, node: dict[str, Any]) -> str:
    """Returns its id, or "". The end of a relationship may omit the node's properties."""
    if node.get("id") is None:
        return ""
    id = str(node["id"])
    labels = {"labels": ":".join(map(str, member(node, "labels", list)))}
    nodes[id] = {**labels, **nodes.get(id, {}), **member(node, "properties", dict)}
    return id


def _elements(value: object) -> Iterator[dict[str, Any]]:
    pending = [value]
    while pending:
        value = pending.pop()
        if isinstance(value, list):
            pending += reversed(value)
        elif isinstance(value, dict):
            if is_element(value) or _has_ends(value):
                yield value
            else:
                pending += reversed(value.values())


def _has_ends(value: dict[str, Any]) -> bool:
    ends = value.get("start"), value.get("end")
    return "label" in value and all(isinstance(end, dict) and "id" in end for end in ends)
