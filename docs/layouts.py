"""Builds the layouts in reference/verification.md from the declarations that hive decodes with."""

from __future__ import annotations

import dataclasses
from collections.abc import Iterable, Iterator
from typing import Any, NotRequired, get_args, get_origin, get_type_hints, is_typeddict

from hive.api.erasure.certificates import Certificate
from hive.memory.deltas import bodies, delta, receipt
from hive.memory.proofs import bundle, fork
from hive.protocol.erasure.receipts import ErasureReceipt
from hive.trust import envelope
from hive.trust.records import TRUST_RECORDS, FreshnessRecord, PagedRevocation
from hive.trust.seals.paged_seals import SealPage
from hive.wire.codec import INTEGER_MAX, Array, Fields, Flag, Integer, Octets, Shape, Text
from hive.wire.schema import Part, Record

HEADING = "## Layouts"
NOTATION = """\
Fields are in their order of encoding. `uint` is an integer from 0 to 2^64 - 1. Sizes of `text` and
`bytes` are in bytes. `[T; ..n]` is an array of at most n values of the type T. A version
that *extends* another begins with all the fields of that one."""

CONTAINERS = {
    "Bundle": (bundle.BUNDLE_SHAPE, "records deltas forks"),
    "SignedRecord": (envelope.SIGNED_SHAPE, "body signatures"),
    "Delta": (delta.ENVELOPE_SHAPE, "header proof body receipt"),
    "ReceiptProof": (receipt.PROOF_SHAPE, "body signature index path"),
    "ForkProof": (fork.FORK_SHAPE, "first second"),
}
"""The arrays that are declared by their shape alone, with names for their fields."""
_BODIES = [body for kinds in bodies.BODIES_BY_VERSION.values() for body in kinds.values()]
RECORDS: dict[str, list[type[Record]]] = {
    "Trust record layouts": [
        *(each for each in TRUST_RECORDS if each is not FreshnessRecord),
        PagedRevocation,
        SealPage,
    ],
    "Headers and receipts": [delta.Header, delta.Batch, receipt.Receipt, ErasureReceipt],
    "Bodies": sorted(_BODIES, key=lambda each: (each.LABEL, each.VERSION)),
}


def paragraphs() -> Iterator[str]:
    records = [each for group in RECORDS.values() for each in group]
    parts = [envelope.Signature, delta.Proof, *dict.fromkeys(_nested_in(records))]
    names = {id(each.SHAPE): each.__name__ for each in parts}

    def layout(title: str, shape: Fields, fields: Iterable[str]) -> str:
        return _layout(title, zip(fields, (_type(x, names) for x in shape.fields), strict=True))

    yield from (NOTATION, "### Structures")
    containers = (layout(name, shape, x.split()) for name, (shape, x) in CONTAINERS.items())
    yield _block([*containers, *(layout(x.__name__, x.SHAPE, _fields(x)) for x in parts)])
    for heading, group in RECORDS.items():
        yield f"### {heading}"
        yield _block(_record_layouts(group, names))
    yield "### Certificate objects"
    yield _block(map(_json_layout, (Certificate, *_nested_in([Certificate]))))


def _record_layouts(records: list[type[Record]], names: dict[int, str]) -> Iterator[str]:
    """A version that only appends fields to the one before it lists only those."""
    previous: dict[tuple[str, int], list[tuple[str, str]]] = {}
    for record in records:
        types = (_type(shape, names) for shape in record.SHAPE.fields)
        rows = list(zip(_fields(record), types, strict=True))
        previous[record.LABEL, record.VERSION] = rows
        base = previous.get((record.LABEL, record.VERSION - 1))
        if base and rows[: len(base)] == base:
            yield _layout(
                f"{_title(record)}, extends version {record.VERSION - 1}", rows[len(base) :]
            )
        else:
            yield _layout(_title(record), rows)


def _nested_in(classes: Iterable[Any]) -> Iterator[Any]:
    """The parts or JSON objects in the fields of these classes, at any depth."""
    for hint in (hint for each in classes for hint in get_type_hints(each).values()):
        inner = get_args(hint)[0] if get_origin(hint) in (tuple, list) else hint
        if is_typeddict(inner) or (isinstance(inner, type) and issubclass(inner, Part)):
            yield from (inner, *_nested_in([inner]))


def _fields(cls: Any) -> list[str]:
    return [each.name for each in dataclasses.fields(cls)]


def _title(record: type[Record]) -> str:
    return f'"{record.LABEL}", version {record.VERSION}, at most {record.BODY_BYTES_MAX} bytes'


def _type(shape: Shape, names: dict[int, str]) -> str:
    match shape:
        case Integer(lowest, highest) if lowest >= 0 and highest == INTEGER_MAX:
            return f"uint from {lowest}" if lowest else "uint"
        case Integer(lowest, highest):
            return f"int {lowest:d}..{highest:d}"
        case Octets(least, most):
            return f"bytes {most}" if least == most else f"bytes {least}..{most}"
        case Text(most):
            return f"text 0..{most}"
        case Flag():
            return "bool"
        case Array(item, most):
            return f"[{_type(item, names)}; ..{most}]"
    return names[id(shape)]


def _json_layout(cls: Any) -> str:
    marked = get_type_hints(cls, include_extras=True)
    rows = (
        (name, _json_type(hint) + (", optional" if get_origin(marked[name]) is NotRequired else ""))
        for name, hint in get_type_hints(cls).items()
    )
    return _layout(cls.__name__, rows)


def _json_type(hint: Any) -> str:
    if container := {list: "array", dict: "object"}.get(get_origin(hint)):
        return f"{container} of {_json_type(get_args(hint)[-1])}"
    return {str: "string", int: "integer", bool: "boolean"}.get(hint, str(hint.__name__))


def _layout(title: str, rows: Iterable[tuple[str, str]]) -> str:
    return "\n".join([title, *(f"    {name:25} {kind}" for name, kind in rows)])


def _block(layouts: Iterable[str]) -> str:
    return "```text\n" + "\n\n".join(layouts) + "\n```"
