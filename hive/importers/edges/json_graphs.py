"""Edges in JSON: records, arrays of triples, networkx's three layouts and Neo4j's APOC export."""

from __future__ import annotations

import json
from collections.abc import Iterator, Mapping
from itertools import chain
from typing import Any, Final

from hive.errors import ConfigError
from hive.importers.edges import apoc
from hive.importers.edges.columns import (
    FIELDS_HINT,
    REQUIRED,
    UNDIRECTED_NOTE,
    Findings,
    Row,
    end_names,
)
from hive.importers.edges.nodes import Nodes, named_edge, node_names, with_names
from hive.importers.edges.sniffing import rdf_error
from hive.importers.json_values import InvalidJson, OversizedJson, Value, values_of
from hive.importers.products import ai_memory, mcp_memory
from hive.importers.values import objects

_EDGE_LISTS: Final = ("links", "edges", "relationships", "relations", "triples", "rels")
_NESTED_ATTRIBUTES: Final = ("data", "attributes", "properties")


class MemoryExport(ConfigError):
    """The file is an ai-memory or MCP memory export, whose links come with memories."""


def rows(name: str, text: str, findings: Findings) -> Iterator[Row]:
    decoder = json.JSONDecoder(parse_int=str, parse_float=str, parse_constant=lambda _: None)
    values = values_of(text, decoder)
    try:
        for count, found in enumerate(values):
            value = found.value
            if not isinstance(value, Mapping) or _is_triple(value):
                yield _row(_place(found), value, {})
                continue
            if not count:
                _refuse_other_formats(name, value)
            if _is_apoc(value):
                records = ((_place(record), record.value) for record in chain([found], values))
                yield from apoc.rows(records, findings)
            elif not found.position and (graph := graph_in(value)):
                yield from _graph_rows(graph, findings)
            else:
                yield _row(_place(found), value, {})
    except OversizedJson as error:
        message = f"{name}, line {error.line} is too large: {error}"
        raise ConfigError(message, hint=error.hint) from None
    except InvalidJson as error:
        message = f"{name}, line {error.line}: invalid JSON ({error})"
        raise ConfigError(message, hint=FIELDS_HINT) from None


def _is_triple(record: Mapping[str, Any]) -> bool:
    return end_names(tuple(record)) == ("subject", "object")


def _is_apoc(record: Mapping[str, Any]) -> bool:
    if apoc.is_element(record) or apoc.is_empty_graph(record):
        return True
    if graph := graph_in(record):  # its nodes alone do not show how its edges are written
        return apoc.is_export([graph.get(key) for key in _EDGE_LISTS])
    return apoc.is_export(record)


def _refuse_other_formats(name: str, record: Mapping[str, Any]) -> None:
    if ai_memory.matches(record) or mcp_memory.matches(record):
        raise MemoryExport(
            f"{name} is an ai-memory or MCP memory export",
            hint="save it as a .json or .jsonl file and import that",
        )
    if record.keys() & {"@context", "@graph", "@id"} and not graph_in(record):
        raise rdf_error(name, "JSON-LD")


def _place(found: Value) -> str:
    return f"link {found.position}" if found.position else f"line {found.line}"


def _row(place: str, edge: object, names: Mapping[str, str]) -> Row:
    if isinstance(edge, list) and len(edge) == 3:
        return Row(place, list(zip(REQUIRED, edge, strict=True)))
    if not isinstance(edge, Mapping):
        return Row(place, ConfigError("a link must be a JSON object", hint=FIELDS_HINT))
    flat = _flattened(edge)
    if all(end in flat and str(flat[end]) in names for end in ("source", "target")):
        return Row(place, named_edge(str(flat.pop("source")), str(flat.pop("target")), flat, names))
    if _is_triple(edge):
        return Row(place, list(edge.items()))
    return Row(place, with_names(list(flat.items()), names))


def _flattened(record: Mapping[str, Any]) -> dict[str, Any]:
    flat = dict(record)
    for key in _NESTED_ATTRIBUTES:
        if isinstance(flat.get(key), dict):
            nested = flat.pop(key)
            flat = nested | flat
    return flat


def graph_in(record: Mapping[str, Any]) -> Mapping[str, Any] | None:
    """The object that lists the edges. Cytoscape nests it under `elements`."""
    for graph in (record, record.get("elements"), record.get("graph")):
        if isinstance(graph, Mapping) and any(
            isinstance(graph.get(key), list) for key in (*_EDGE_LISTS, "adjacency")
        ):
            return {**record, **graph}
    return None


def _graph_rows(graph: Mapping[str, Any], findings: Findings) -> Iterator[Row]:
    if graph.get("directed") is False:
        findings.notes.add(UNDIRECTED_NOTE)
    nodes = _nodes_of(graph.get("nodes"))
    names = node_names(nodes, findings)
    lists = [graph[key] for key in _EDGE_LISTS if isinstance(graph.get(key), list)]
    edges = lists[0] if lists else _adjacent_edges(graph, list(nodes))
    for number, edge in enumerate(edges, 1):
        yield _row(f"link {number}", edge, names)


def _nodes_of(listed: object) -> Nodes:
    """Edges refer to a node without an id by its position."""
    nodes: Nodes = {}
    for position, node in enumerate(listed) if isinstance(listed, list) else ():
        if isinstance(node, Mapping):
            attributes = _flattened(node)
            nodes[str(attributes.get("id", attributes.get("key", position)))] = attributes
    return nodes


def _adjacent_edges(graph: Mapping[str, Any], ids: list[str]) -> Iterator[dict[str, Any]]:
    if len(ids) != len(graph["adjacency"]):
        raise ConfigError("`adjacency` must have one list for each node", hint="export it again")
    done = set()
    for source, neighbours in zip(ids, graph["adjacency"], strict=True):
        for neighbour in objects({"adjacency": neighbours}, "adjacency"):
            target = neighbour.pop("id", None)
            if graph.get("directed") or str(target) not in done:  # else both ends list the edge
                yield neighbour | {"source": source, "target": target}
        done.add(source)
