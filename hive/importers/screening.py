"""Looks for credentials in an import, before any batch is written."""

from __future__ import annotations

from collections.abc import Iterable, Iterator, Mapping
from dataclasses import replace
from typing import Any

from hive.errors import NotPermitted
from hive.importers.model import Document, Item
from hive.memory.credentials import credential_in, secret_in
from hive.node.memories.screening import credential_warning
from hive.store.import_digests import canonical


def screen(where: Mapping[str, Any], texts: Iterable[tuple[str, Iterable[object]]]) -> list[str]:
    """Returns warnings about (place, fields), or raises `NotPermitted`.

    `where` is the result of `destination`.
    """
    findings = [f"{kind} in {place}" for place, each in texts if (kind := secret_in(_joined(each)))]
    if not findings:
        return []
    refuses = where.get("refuses_credentials", False)
    try:
        return [credential_warning(where["namespace"], findings, refuses=refuses)]
    except NotPermitted as error:
        hint = f"{error.hint}. `--skip-invalid` leaves out such rows of tables and JSON files"
        raise NotPermitted(str(error), hint=hint) from None


def fields_of(item: Item) -> tuple[str, ...]:
    return item.text, item.title, item.source, item.kind, item.metadata, *item.tags


def without_credentials(document: Document) -> Document:
    """With `--skip-invalid`, a copy in which the rows with a credential count as invalid.

    A note keeps its paragraphs, because a key may continue in one that cannot be recognised.
    """
    if document.paragraphs or not document.reading.skips_invalid:
        return document
    kept = replace(
        document,
        left_out=document.left_out.copy(),
        invalid_rows=document.invalid_rows.copy(),
        invalid_triples=document.invalid_triples.copy(),
    )
    return kept.part(_skip_rows(kept), list(_skip_links(kept)))


def _skip_links(document: Document) -> Iterator[bool]:
    """Reports the links with a credential, and yields for each link whether it stays."""
    for fact, place in zip(document.links, document.link_places, strict=True):
        if kind := credential_in(_joined(fact)):
            document.skip(place, f"it has what looks like {kind}")
            document.invalid_triples.add(tuple(map(canonical, fact[:3])))
        yield not kind


def _skip_rows(document: Document) -> list[bool]:
    """Reports the rows with a credential, and returns for each item whether it stays."""
    records = {at: record for record in document.records for at in record.positions}
    stays = [True] * len(document.items)
    for at, (item, place) in enumerate(zip(document.items, document.item_places(), strict=True)):
        if stays[at] and (kind := credential_in(_joined(fields_of(item)))):
            record = records.get(at)
            for position in record.positions if record else [at]:
                stays[position] = False
            document.invalid_rows.append(record.cells if record else {})
            is_secret = credential_in(place.encode())  # a place may be the item's own source
            document.skip(document.name if is_secret else place, f"it has what looks like {kind}")
    return stays


def _joined(fields: Iterable[object]) -> bytes:
    return "\0".join(map(str, fields)).encode()
