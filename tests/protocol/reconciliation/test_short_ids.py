from __future__ import annotations

import numpy as np
import pytest

from hive.protocol.reconciliation import elements
from hive.protocol.reconciliation.short_ids import Numbers, is_among, pack, rows_of, session_ids
from hive.protocol.reconciliation.short_ids import unpack_untrusted as unpack_ids_untrusted
from hive.protocol.settings.reconciliation import ReconciliationConfig
from hive.wire.clock import SECOND_US
from tests.protocol.reconciliation.helpers import chain, items
from tests.support.protocol.reconciliation_world import Replica, World, peer

KEY = bytes(range(16))


def siphash(key: bytes, message: bytes) -> int:
    """A scalar reference implementation of SipHash-2-4."""
    mask = (1 << 64) - 1
    k0, k1 = int.from_bytes(key[:8], "little"), int.from_bytes(key[8:], "little")
    a, b = k0 ^ 0x736F6D6570736575, k1 ^ 0x646F72616E646F6D
    c, d = k0 ^ 0x6C7967656E657261, k1 ^ 0x7465646279746573

    def turn(word: int, bits: int) -> int:
        return (word << bits | word >> (64 - bits)) & mask

    def rounds(count: int) -> None:
        nonlocal a, b, c, d
        for _ in range(count):
            a, c = (a + b) & mask, (c + d) & mask
            b, d = turn(b, 13) ^ a, turn(d, 16) ^ c
            a = turn(a, 32)
            a, c = (a + d) & mask, (c + b) & mask
            d, b = turn(d, 21) ^ a, turn(b, 17) ^ c
            c = turn(c, 32)

    padded = message + bytes(-(len(message) + 1) % 8) + bytes((len(message) & 0xFF,))
    for start in range(0, len(padded), 8):
        word = int.from_bytes(padded[start : start + 8], "little")
        d ^= word
        rounds(2)
        a ^= word
    c ^= 0xFF
    rounds(4)
    return a ^ b ^ c ^ d


def test_the_reference_siphash_matches_the_published_test_vector() -> None:
    assert siphash(bytes(range(16)), bytes(range(15))) == 0xA129CA6149BE45E5


def test_session_ids_are_siphash_of_id_and_state() -> None:
    lines = np.random.default_rng(3).bytes(41 * 20)
    expected = [siphash(KEY, lines[start + 8 : start + 41]) for start in range(0, len(lines), 41)]
    assert [int(each) for each in session_ids(KEY, rows_of(lines))] == expected


def test_another_session_key_gives_different_ids() -> None:
    rows = rows_of(np.random.default_rng(3).bytes(41 * 20))
    assert not np.isin(session_ids(KEY, rows), session_ids(bytes(16), rows)).any()


def test_the_id_membership_check_is_exact_and_packed_ids_round_trip() -> None:
    some = items(500)
    assert is_among(some, some[::2]).tolist() == [place % 2 == 0 for place in range(500)]
    assert not is_among(some, some[:0]).any()
    assert np.array_equal(unpack_ids_untrusted(pack(some) + b"rest"), some)


def test_a_session_id_collision_is_repaired_in_the_next_session(
    monkeypatch: pytest.MonkeyPatch,
) -> None:
    """The ids collide in the first session. The next has a new key and finds everything."""
    config = ReconciliationConfig(slots_from_heads=1, heads_listed_max=1)
    one, two = Replica(peer(1), config=config), Replica(peer(2), config=config)
    world = World(one, two)
    for number in range(6):
        deltas = chain(number)
        world.give(one, deltas[: 20 - number])
        world.give(two, deltas[: 14 + number])
    clashing: list[bytes] = []

    def clash(key: bytes, rows: Numbers) -> Numbers:
        clashing[:] = clashing or [key]
        honest = session_ids(key, rows)
        return honest & np.uint64(1) if key == clashing[0] else honest

    monkeypatch.setattr(elements, "session_ids", clash)
    world.connect()
    world.run(60 * SECOND_US)
    assert clashing
    assert one.digest() == two.digest()


def test_ids_chosen_for_one_session_key_are_random_under_another() -> None:
    """Knowing one session's key does not help to attack the next."""
    lines = np.random.default_rng(1).bytes(41 * 5_000)
    first, second = (session_ids(bytes([key]) * 16, rows_of(lines)) for key in (1, 2))
    chosen = np.argsort(first)[:50]
    low = np.sort(second[chosen])
    assert low[0] < np.uint64(1 << 61)
    assert low[-1] > np.uint64(3 << 62)
