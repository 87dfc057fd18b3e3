"""Decides which column or key of an edge holds which field of a link.

A name can have several meanings. `source` is the subject in `source,target,label`, and is ignored
in `subject,relation,object,source`. So the names are ranked, and all of a row's names decide.
"""

from __future__ import annotations

import json
import re
from collections.abc import Mapping, Sequence
from functools import lru_cache
from typing import Final, NamedTuple

from hive.errors import ConfigError
from hive.importers.model import Header, LastRow

REQUIRED: Final = ("subject", "relation", "object")
DEFAULT_RELATION: Final = "related_to"
FIELDS_HINT: Final = (
    "each link needs subject, relation and object, and may have valid_from, valid_until and "
    "observed_by; a table names them in its first row, also as source, type and target"
)
UNDIRECTED_NOTE: Final = "An undirected edge becomes one link, from its source to its target."

_OWN_NAMES: Final = {
    "subject": "subject",
    "relation": "relation",
    "predicate": "relation",
    "object": "object",
    "validfrom": "valid_from",
    "validuntil": "valid_until",
    "validto": "valid_until",
    "observedby": "observed_by",
    # The rest are in the output of `hive kg export`.
    "subjectentity": "subject_entity",
    "objectentity": "object_entity",
    "invalidatedby": "invalidated_by",
}
_ATTRIBUTE_NAMES: Final = {
    name: field for name, field in _OWN_NAMES.items() if field not in ("subject", "object")
}
_END_STEMS: Final = (
    ("subject", "object"),
    ("source", "target"),
    ("source", "destination"),
    ("src", "dst"),
    ("head", "tail"),
    ("node1", "node2"),
    ("entity1", "entity2"),
    ("s", "o"),
    (":start", ":end"),
    ("from", "to"),
    ("start", "end"),
)
_END_NAMES: Final = (
    ("subject", "object"),
    *(
        (start + suffix, end + suffix)
        for start, end in _END_STEMS
        for suffix in ("name", "", "node", "entity", "id")
    ),
)
_RELATION_NAMES: Final = (
    "relationship",
    "relationtype",
    "relationshiptype",
    "reltype",
    "edgetype",
    "rel",
    "edge",
    "property",
    "interaction",
    ":type",
    "edgelabel",
    "label",
    "labele",
    "type",
    "kind",
    "name",
    "p",
    "key",
)
_NOT_A_RELATION: Final = {
    "type": re.compile("directed|undirected|mixed|mutual", re.IGNORECASE),  # Gephi
    "key": re.compile(r"\d+"),  # networkx numbers parallel edges
}
_NEO4J_ROLE: Final = re.compile(r"(:(?:start_id|end_id|type))(?:\(.*\))?$")
_NEO4J_TYPE: Final = re.compile(r":(?:string|int|long|date|(?:local)?datetime)$")

Pairs = Sequence[tuple[str, object]]


class Row(NamedTuple):
    """Where an edge is in its file, and its keys and values or why it has none."""

    place: str
    pairs: Pairs | ConfigError


class Findings:
    """What the readers left out or assumed, for the user."""

    def __init__(self) -> None:
        self.ignored_fields: set[str] = set()
        self.notes: set[str] = set()
        self.last_row: LastRow | None = None
        self.header: Header | None = None
        self.doubt: ConfigError | None = None


@lru_cache(maxsize=2**16)
def normalised_key(key: str) -> str:
    """The name without case, separators and the annotations of a Neo4j header."""
    name = key.strip().lower()
    role = _NEO4J_ROLE.search(name)
    return re.sub(r"[\s_.~-]", "", role[1] if role else _NEO4J_TYPE.sub("", name))


@lru_cache(maxsize=256)
def end_names(keys: tuple[str, ...]) -> tuple[str, str] | None:
    """The normalised names of the keys that hold the subject and the object."""
    names = set(map(normalised_key, keys))
    return next((ends for ends in _END_NAMES if names.issuperset(ends)), None)


def has_own_names(keys: Sequence[str]) -> bool:
    return {_OWN_NAMES.get(normalised_key(key)) for key in keys}.issuperset(REQUIRED)


@lru_cache(maxsize=256)
def is_end_name(key: str) -> bool:
    return any(normalised_key(key) in ends for ends in _END_NAMES)


def is_header(cells: Sequence[str]) -> bool:
    """Whether a row has two known column names. A single letter is as likely an entity."""
    names = {name for name in map(normalised_key, cells) if len(name) > 1}
    return sum(is_end_name(x) or x in _OWN_NAMES or x in _RELATION_NAMES for x in names) > 1


def edge_pairs(
    source: object, target: object, attributes: Mapping[str, object], relation: object = None
) -> Pairs:
    """An edge whose format gives its ends, and perhaps its relation, apart from its attributes.

    An attribute that could be taken for one of those, such as a mail's `subject`, is renamed.
    """
    pairs = [("source", source), ("target", target)]
    if relation is not None:
        pairs.append(("relation", relation))
    for key, value in attributes.items():
        is_relation = relation is not None and _OWN_NAMES.get(normalised_key(key)) == "relation"
        pairs.append((f"edge.{key}" if is_relation or is_end_name(key) else key, value))
    return pairs


def fields_of(pairs: Pairs, findings: Findings) -> dict[str, str]:
    """An edge's values by hive's field names. Raises `ConfigError` if it lacks a required one."""
    ends = end_names(tuple(key for key, _ in pairs)) or _END_NAMES[0]
    names = _ATTRIBUTE_NAMES | {ends[0]: "subject", ends[1]: "object"}
    fields: dict[str, str] = {}
    others: dict[str, object] = {}
    for key, value in pairs:
        if (field := names.get(normalised_key(key))) is None:
            others[key] = value
        elif field in fields:
            raise ConfigError(f"{field} is given twice", hint="keep one of them")
        elif isinstance(value, str):
            fields[field] = value.strip()
        elif isinstance(value, bool) and field == "object":
            fields[field] = json.dumps(value)
        elif value is not None:
            raise ConfigError(f"{field} must be text", hint=FIELDS_HINT)
    if "relation" not in fields:
        if relation := _pop_relation(others):
            fields["relation"] = relation
        elif ends != _END_NAMES[0]:
            fields["relation"] = DEFAULT_RELATION
            findings.notes.add(f"An edge without a relation gets `{DEFAULT_RELATION}`.")
    findings.ignored_fields.update(others)
    if missing := [field for field in REQUIRED if field not in fields]:
        raise ConfigError(f"{missing[0]} is missing", hint=FIELDS_HINT)
    if others.get("Type") == "Undirected":
        findings.notes.add(UNDIRECTED_NOTE)
    if (fields["subject"] + fields["object"]).isdecimal():
        findings.notes.add("Some entities are named by numbers. If those are ids, export names.")
    return fields


def _pop_relation(values: dict[str, object]) -> str:
    keys = {normalised_key(key): key for key in values}
    for name in filter(keys.__contains__, _RELATION_NAMES):
        value = values[keys[name]]
        text = value.strip() if isinstance(value, str) else ""
        if text and not (name in _NOT_A_RELATION and _NOT_A_RELATION[name].fullmatch(text)):
            del values[keys[name]]
            return text
    return ""
