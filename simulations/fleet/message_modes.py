"""Lets a fleet skip decoding: the receiver of a message gets the sender's frozen record."""

from __future__ import annotations

from typing import Any, Final

from hive.wire.schema import Record

KEPT_MAX: Final = 8_192
"""The most bodies in one cache generation.

At about 600 B each, that is half a second of the traffic of 2,000 peers.
"""


class Objects:
    """A context in which decoding returns the cached record that was encoded to the same bytes.

    The context is re-entrant.
    """

    __slots__ = ("_decode", "_depth", "_encode", "_old", "_young", "saved_count")

    def __init__(self) -> None:
        self._young: dict[bytes, Record] = {}
        self._old: dict[bytes, Record] = {}
        self._encode: Any = Record.to_body
        self._decode: Any = Record.__dict__["from_body_untrusted"]
        self._depth = 0
        self.saved_count = 0

    def __enter__(self) -> Objects:
        self._depth += 1
        if self._depth > 1:
            return self
        encode, decode, remember = self._encode, self._decode.__func__, self._remember

        def to_body(record: Record) -> bytes:
            body: bytes = encode(record)
            remember(body, record)
            return body

        def from_body_untrusted(cls: type[Record], untrusted: bytes) -> Record:
            known = self._young.get(untrusted) or self._old.get(untrusted)
            if type(known) is cls:
                self.saved_count += 1
                return known
            record: Record = decode(cls, untrusted)
            remember(untrusted, record)
            return record

        vars_of_record: Any = Record
        vars_of_record.to_body = to_body
        vars_of_record.from_body_untrusted = classmethod(from_body_untrusted)
        return self

    def __exit__(self, *_: object) -> None:
        self._depth -= 1
        if self._depth:
            return
        vars_of_record: Any = Record
        vars_of_record.to_body = self._encode
        vars_of_record.from_body_untrusted = self._decode

    def _remember(self, body: bytes, record: Record) -> None:
        if len(self._young) >= KEPT_MAX:
            self._old, self._young = self._young, {}
        self._young[body] = record
