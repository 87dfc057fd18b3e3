"""Records in the store which logs this node handed over and erased, without any delta ids.

A revocation or key rotation invalidates every log that its seal omits, so a seal made here must
still list them.
"""

from __future__ import annotations

from collections.abc import Iterable, Iterator
from typing import Final

from hive.memory.deltas.log import Head
from hive.protocol.ports import DropMeta, PutMeta, StoreReader, noted
from hive.trust.records import chain_digest
from hive.wire.clock import Hlc
from hive.wire.codec import Array, Fields, Integer, Octets, Text, decode_untrusted, encode
from hive.wire.ids import DIGEST_BYTES, NAMESPACE_BYTES_MAX, ZERO_DIGEST, DeltaId, digest

_META: Final = "handed-over"
_UNERASED_PREFIX: Final = "handed-over-unerased/"
_ID: Final = Octets(DIGEST_BYTES, DIGEST_BYTES)
_LOGS: Final = Array(Fields((Text(NAMESPACE_BYTES_MAX), _ID, _ID, Integer())), 2**20)
_UNKNOWN: Final = DeltaId(ZERO_DIGEST), Hlc(0)


def with_handed_over(reader: StoreReader, heads: Iterable[Head]) -> list[Head]:
    """These heads plus those of erased logs, with zero ids. For a log in both, the longer wins."""
    found = {head.chain: head for head in noted(reader, _META, _parse) or ()}
    for head in heads:
        if head.sequence >= found.get(head.chain, head).sequence:
            found[head.chain] = head
    return list(found.values())


class HandedOverNames:
    """The namespaces of the erased logs. It parses the note only after a change."""

    def __init__(self, reader: StoreReader) -> None:
        self._reader = reader
        self._note: bytes | None = None
        self._names: tuple[str, ...] = ()

    def current(self) -> tuple[str, ...]:
        if (note := self._reader.meta(_META)) != self._note:
            logs = with_handed_over(self._reader, ())
            self._names = tuple(sorted({log.namespace for log in logs}))
            self._note = note
        return self._names


def unsaved_note(reader: StoreReader, heads: Iterable[Head]) -> tuple[PutMeta, ...]:
    """The write that records these logs as handed over; empty if that is already stored."""
    logs = with_handed_over(reader, heads)
    value = encode(
        tuple((each.namespace, each.author, each.writer, each.sequence) for each in logs)
    )
    return () if reader.meta(_META) == value else (PutMeta(_META, value),)


def _parse(note: bytes) -> list[Head]:
    return [
        Head(chain_digest(author, writer, name), name, author, writer, sequence, *_UNKNOWN)
        for name, author, writer, sequence in decode_untrusted(note, _LOGS, bytes_max=len(note))
    ]


def unerased_note(namespace: str) -> PutMeta:
    """Store it with the truncation. It stays until the namespace has left the node's files."""
    return PutMeta(_unerased_meta(namespace), namespace.encode())


def drop_unerased_note(namespace: str) -> DropMeta:
    return DropMeta(_unerased_meta(namespace))


def unerased_namespaces(reader: StoreReader) -> Iterator[str]:
    """The namespaces that were handed over, and whose text may still be in the node's files."""
    name = _UNERASED_PREFIX
    while (found := reader.meta_after(name)) and (name := found[0]).startswith(_UNERASED_PREFIX):
        yield found[1].decode(errors="replace")


def _unerased_meta(namespace: str) -> str:
    return _UNERASED_PREFIX + digest("hive/handed-over", namespace.encode()).hex()
