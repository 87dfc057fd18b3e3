"""Edges in GraphML, as hive, networkx, Gephi, Neo4j and yEd write it."""

from __future__ import annotations

from collections.abc import Iterator
from dataclasses import dataclass, field
from typing import Final, NoReturn
from xml.parsers import expat

from hive.errors import ConfigError
from hive.importers.edges.columns import UNDIRECTED_NOTE, Findings, Row
from hive.importers.edges.nodes import Nodes, named_edge, node_names

DEPTH_MAX: Final = 1_000


@dataclass(slots=True)
class _Element:
    tag: str
    line: int
    attributes: dict[str, str]
    data: dict[str, str] = field(default_factory=dict)
    text: list[str] = field(default_factory=list)


def rows(name: str, text: str, findings: Findings) -> Iterator[Row]:
    reader = _Reader(name, findings)
    reader.parse(text)
    names = node_names(reader.nodes, findings)
    for edge in reader.edges:
        place = f"line {edge.line}"
        if edge.tag == "hyperedge":
            yield Row(place, ConfigError("a hyperedge is no link", hint="replace it with edges"))
            continue
        source = edge.attributes.get("source", "")
        target = edge.attributes.get("target", "")
        yield Row(place, named_edge(source, target, edge.data, names))


class _Reader:
    """Collects the nodes and edges of all graphs in a file, without building its tree."""

    def __init__(self, name: str, findings: Findings) -> None:
        self.nodes: Nodes = {}
        self.edges: list[_Element] = []
        self._name = name
        self._findings = findings
        self._key_names: dict[str, str] = {}
        self._defaults: dict[str, dict[str, str]] = {"node": {}, "edge": {}}
        self._open: list[_Element] = []
        self._owners = [_Element("graphml", 1, {})]
        """The open elements that can have data."""
        self._parser = expat.ParserCreate()
        self._parser.StartElementHandler = self._start
        self._parser.EndElementHandler = self._end
        self._parser.CharacterDataHandler = lambda text: self._open[-1].text.append(text)
        self._parser.EntityDeclHandler = self._refuse_entity

    def parse(self, text: str) -> None:
        try:
            self._parser.Parse(text.lstrip(), True)
        except expat.ExpatError as error:
            raise ConfigError(
                f"{self._name}, line {error.lineno}: invalid XML ({expat.ErrorString(error.code)})",
                hint="check that the file is complete, or export it again",
            ) from None

    def _refuse_entity(self, *_: object) -> NoReturn:
        """An entity can expand without bound, or name another file."""
        raise ConfigError(
            f"{self._name} declares an XML entity",
            hint="replace each entity with its text, and remove the DOCTYPE",
        )

    def _start(self, tag: str, attributes: dict[str, str]) -> None:
        element = _Element(tag.rpartition(":")[2], self._parser.CurrentLineNumber, attributes)
        if len(self._open) == DEPTH_MAX:
            raise ConfigError(
                f"{self._name}, line {element.line}: more than {DEPTH_MAX:,} levels of elements",
                hint="check that this is the right file, or export the graph without groups",
            )
        self._open.append(element)
        if element.tag in ("key", "graph", "node", "edge", "hyperedge"):
            element.data.update(self._defaults.get(element.tag, {}))
            if "label" in attributes:
                element.data["label"] = attributes["label"]
            self._owners.append(element)
        if attributes.get("edgedefault") == "undirected" or attributes.get("directed") == "false":
            self._findings.notes.add(UNDIRECTED_NOTE)

    def _end(self, _: str) -> None:
        element = self._open.pop()
        owner = self._owners.pop() if element is self._owners[-1] else self._owners[-1]
        text = "".join(element.text).strip()
        match element.tag:
            case "key":
                self._declare_key(element)
            case "node":
                self.nodes[element.attributes.get("id", "")] = element.data
            case "edge" | "hyperedge":
                self.edges.append(element)
            case "data" if text:
                key = element.attributes.get("key", "")
                owner.data[self._key_names.get(key, key)] = text
            case "default" if text:
                owner.data["default"] = text
            case "NodeLabel" | "EdgeLabel" if text:  # yEd
                owner.data.setdefault("label", text)

    def _declare_key(self, key: _Element) -> None:
        id = key.attributes.get("id", "")
        self._key_names[id] = key.attributes.get("attr.name", id)
        for kind, defaults in self._defaults.items():
            if "default" in key.data and key.attributes.get("for", "all") in (kind, "all"):
                defaults[self._key_names[id]] = key.data["default"]
