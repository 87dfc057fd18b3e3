"""Recognises graph files by their content, including the formats that hive does not read."""

from __future__ import annotations

import re
from collections.abc import Sequence
from pathlib import PurePath
from typing import Final

from hive.errors import ConfigError
from hive.importers.edges.columns import end_names

_START_CHARACTERS: Final = 16_384
_RDF_TERM: Final = r"(?:<[a-z]+:[^\s<>]*>|_:\w+)"
_RDF: Final = {
    "RDF/XML": r"^[ \t]*(?:<\?xml[^>]*>)?<(?:rdf:RDF|Ontology)\b",
    "Turtle": r"^(?:@prefix|@base|PREFIX|BASE)\s[^<\n]*<",
    "N-Triples or Turtle": rf"^{_RDF_TERM}[ \t]+(?:{_RDF_TERM}|a)[ \t].*[.;,][ \t\r]*$",
}
_OTHER_GRAPHS: Final = {
    "GEXF": r"<gexf\b",
    "GML": r"^graph\s*\[",
    "Graphviz DOT": r"^(?:strict )?(?:di)?graph\b[^{\n]*\s?\{",
}


def is_graphml(text: str) -> bool:
    start = text[:_START_CHARACTERS].lstrip()
    return start.startswith("<") and bool(re.search(r"<(\w+:)?graphml\b", start))


def is_edge_header(columns: Sequence[str]) -> bool:
    """Whether the header is unmistakable. `from,to` and `start,end` also name senders and dates."""
    ends = end_names(tuple(columns))
    return ends is not None and ends[0] not in ("from", "start")


def refuse_binary_formats(name: str, content: bytes) -> None:
    is_zip = content.startswith(b"PK\3\4")
    is_workbook = is_zip and (
        PurePath(name).suffix.lower() in (".xlsx", ".xlsm", ".xlsb", ".ods", ".numbers")
        or b"xl/workbook" in content
        or b"opendocument.spreadsheet" in content
    )
    if is_workbook or content.startswith(b"\xd0\xcf\x11\xe0"):
        raise ConfigError(
            f"{name} is a workbook of Excel or another spreadsheet program",
            hint="save the sheet with the edges as CSV (UTF-8), and import that",
        )
    if is_zip or content.startswith((b"\x1f\x8b", b"\xfd7zXZ")):
        raise ConfigError(f"{name} is an archive", hint="unpack it, and import the file of edges")
    if content.startswith(b"PAR1") and content.endswith(b"PAR1"):
        raise ConfigError(f"{name} is a Parquet file", hint="convert it to CSV, and import that")


def refuse_text_formats(name: str, text: str) -> None:
    start = text[:_START_CHARACTERS]
    for syntax, pattern in _RDF.items():
        if re.search(pattern, start, re.MULTILINE):
            raise rdf_error(name, syntax)
    for format, pattern in _OTHER_GRAPHS.items():
        if re.search(pattern, start, re.MULTILINE):
            raise ConfigError(
                f"{name} is {format}, which hive does not read",
                hint="export the graph as GraphML, for example with Gephi or networkx",
            )


def rdf_error(name: str, syntax: str) -> ConfigError:
    return ConfigError(
        f"{name} is RDF ({syntax}), which hive does not read",
        hint="save the result of the SPARQL query "
        "`SELECT * WHERE { ?subject ?predicate ?object }` as CSV, and import that",
    )
