from __future__ import annotations

import hashlib

import numpy as np
import pytest

from hive.wire.randomness import Stream
from simulations.engine.randomness import Draws
from simulations.kernels import streams
from simulations.kernels.membership import stream_key
from simulations.peers.components import membership_trace

# Compiling a kernel takes about a minute, so only the release tier does it. Every run of CI
# compares the kernel as plain Python with the real state machines.
pytestmark = pytest.mark.slow


# What the kernels are made of.


@pytest.mark.release
def test_streams_and_draws_are_the_shipped_ones() -> None:
    shipped, scratch = Stream(b"seed", "purpose", b"entity"), np.zeros(72, np.uint32)
    key = stream_key(b"seed", "purpose", b"entity")
    for counter in range(100):
        assert int(streams.stream_bits(key, counter, scratch)) == shipped.bits(64)
    draws = Draws(b"seed", "purpose")
    state = np.uint64(draws.state)
    for _ in range(100):
        state = np.uint64(streams.next_state(state))
        assert int(streams.wait_of(streams.bits31(state), 12_345)) == draws.waits(12_345)


@pytest.mark.release
def test_marks_are_folded_as_python_hashes_tuples() -> None:
    edges = [0, 1, -1, -2, 2**61 - 1, 2**61, -(2**61) + 1, -(2**61), 2**63 - 1, -(2**63)]
    for count in range(1, 9):
        block = hashlib.sha512(bytes([count])).digest()
        for values in (edges[count:], membership_trace.words_of(block)[:count]):
            folded = streams.fold_begin()
            for value in values:
                folded = streams.fold(np.uint64(folded), np.int64(value))
            assert int(streams.fold_end(np.uint64(folded), len(values))) == hash(tuple(values))
