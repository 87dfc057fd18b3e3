"""Writes links as a directed GraphML multigraph."""

from __future__ import annotations

import re
from collections.abc import Iterable, Iterator, Mapping
from typing import Any, Final
from xml.sax.saxutils import escape

EDGE_FIELDS: Final = (
    "subject",
    "relation",
    "object",
    "valid_from",
    "valid_until",
    "invalidated_by",
    "observed_by",
    "known_at",
    "namespace",
    "author_name",
    "org_name",
    "regions",
    "federation",
    "foreign",
)

_NOT_XML: Final = re.compile("[\x00-\x08\x0b\x0c\x0e-\x1f\ufffe\uffff]")
_TERMINAL_CONTROLS: Final = re.compile("[\r\x7f-\x9f\u202a-\u202e\u2066-\u2069]")


def graphml_lines(links: Iterable[Mapping[str, Any]]) -> Iterator[str]:
    """One node for each canonical name, which is its `label`, and one edge for each link."""
    yield '<?xml version="1.0" encoding="UTF-8"?>'
    yield '<graphml xmlns="http://graphml.graphdrawing.org/xmlns">'
    yield '<key id="label" for="node" attr.name="label" attr.type="string"/>'
    for field in EDGE_FIELDS:
        yield f'<key id="{field}" for="edge" attr.name="{field}" attr.type="string"/>'
    yield '<graph edgedefault="directed">'
    nodes: dict[str, str] = {}
    for link in links:
        ends = link["subject_entity"], link["object_entity"]
        for name in ends:
            if name not in nodes:
                nodes[name] = f"n{len(nodes)}"
                yield f'<node id="{nodes[name]}">{_data("label", name)}</node>'
        source, target = (nodes[name] for name in ends)
        values = {field: link[field] for field in EDGE_FIELDS if link.get(field)}
        data = "".join(_data(field, "true" if x is True else x) for field, x in values.items())
        yield f'<edge id="{link["id"]}" source="{source}" target="{target}">{data}</edge>'
    yield "</graph>"
    yield "</graphml>"


def _data(key: str, text: str) -> str:
    text = escape(_NOT_XML.sub("\ufffd", text))
    text = _TERMINAL_CONTROLS.sub(lambda found: f"&#{ord(found[0])};", text)
    return f'<data key="{key}">{text}</data>'
