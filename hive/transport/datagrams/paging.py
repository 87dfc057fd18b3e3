"""Bounded stop-and-wait transfer of record chains that do not fit in one datagram."""

from __future__ import annotations

from collections.abc import Sequence
from typing import Final

from hive.batches import batched
from hive.errors import MalformedFrame
from hive.transport.datagrams.config import PAGE_COUNT_MAX
from hive.transport.datagrams.packets import CHUNK_BYTES_MAX
from hive.wire.codec import Array, Octets, decode_untrusted, encode

_RECORD_BYTES_MAX: Final = 16_384


def cut(records: Sequence[bytes]) -> tuple[bytes, ...]:
    """The pages of a chain of records, leaf first."""
    bundle = encode(tuple(records))
    return tuple(batched(bundle, CHUNK_BYTES_MAX))


class Fetch:
    """Collects pages in order; never holds more than `bytes_max`."""

    __slots__ = ("_buffer", "_bytes_max", "_count_max", "next_page")

    def __init__(self, bytes_max: int, count_max: int) -> None:
        self._buffer = bytearray()
        self._bytes_max = bytes_max
        self._count_max = count_max
        self.next_page = 0

    def take(self, number: int, count: int, untrusted: bytes) -> tuple[bytes, ...] | None:
        """Adds a page. Returns the records after the last page, and None until then.

        Ignores out-of-order pages, such as late duplicates. Raises `MalformedFrame`.
        """
        if number != self.next_page:
            return None
        if len(self._buffer) + len(untrusted) > self._bytes_max or count > PAGE_COUNT_MAX:
            raise MalformedFrame("more records than one chain may have")
        self._buffer += untrusted
        self.next_page += 1
        if self.next_page < count:
            return None
        shape = Array(Octets(1, _RECORD_BYTES_MAX), self._count_max)
        records: tuple[bytes, ...] = decode_untrusted(
            bytes(self._buffer), shape, bytes_max=self._bytes_max
        )
        return records
