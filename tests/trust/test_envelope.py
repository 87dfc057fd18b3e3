"""Parsed trust records are interned within a process."""

from __future__ import annotations

import weakref

import pytest

from hive.errors import MalformedFrame
from hive.trust.envelope import parse_untrusted
from tests.support.protocol.peer_federation import found


def test_a_parsed_envelope_is_shared_and_freed_with_its_last_reference() -> None:
    envelope = found("of-this-test-alone").records[0]
    one, other = parse_untrusted(envelope), parse_untrusted(bytes(bytearray(envelope)))
    assert one is other
    gone = weakref.ref(one)
    del one, other
    assert gone() is None


def test_an_altered_envelope_does_not_hit_the_cache() -> None:
    envelope = found("acme").records[0]
    known = parse_untrusted(envelope)
    changed = parse_untrusted(envelope[:-1] + bytes([envelope[-1] ^ 1]))
    assert changed.id == known.id
    assert changed.signatures != known.signatures
    for _ in range(2):
        with pytest.raises(MalformedFrame):
            parse_untrusted(envelope + b"\0")
