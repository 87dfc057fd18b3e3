from __future__ import annotations

from collections.abc import Callable
from zlib import crc32

import pytest

from hive.errors import MalformedFrame
from hive.protocol.machine import Check
from hive.protocol.messages import Interest, StatementsWanted
from hive.wire.clock import SECOND_US
from hive.wire.ids import Digest
from hive.wire.schema import label_of_untrusted
from simulations.fleet.message_modes import Mode, Objects
from simulations.fleet.roster import FleetConfig
from simulations.fleet.simulation import Fleet
from tests.simulations.fleet.helpers import SMALL


def _shape_of(payload: bytes) -> int:
    return crc32(label_of_untrusted(payload).encode()) ^ len(payload)


def _history(mode: Mode, seconds: int, mark_of: Callable[[bytes], int]) -> tuple[str, int]:
    config = FleetConfig(peer_count=100, cell_size=50, author_every=25, for_all_every=4)
    fleet = Fleet(config, b"modes", mode=mode, mark_of=mark_of)
    fleet.run(seconds * SECOND_US)
    deliveries = fleet.deliveries
    return fleet.engine.digest(), deliveries.near_us.count + deliveries.far_us.count


@pytest.mark.slow
@pytest.mark.release
def test_objects_bytes_and_real_signatures_give_one_history() -> None:
    assert _history(Mode.OBJECTS, 8, crc32) == _history(Mode.BYTES, 8, crc32)
    histories = {_history(mode, 36, _shape_of) for mode in (Mode.OBJECTS, Mode.EARNEST)}
    assert [delivered for _, delivered in histories] == [4 * 49 + 50]


def test_a_forged_signature_holds_in_no_mode() -> None:
    for mode in Mode:
        fleet = Fleet(SMALL, b"forged", mode=mode)
        own = fleet.hosts[0].peer.core.own
        signed = fleet.hosts[0].keys.sign(own.key.digest, "statements", Digest(bytes(32)))
        genuine = Check(own.key.algorithm, own.key.octets, "statements", Digest(bytes(32)), signed)
        forged = genuine._replace(signature=signed[:-1] + bytes([signed[-1] ^ 1]))
        assert fleet.holds(genuine)
        assert not fleet.holds(forged)
        assert not fleet.holds(genuine._replace(label="else"))


def test_objects_are_the_very_records_and_what_is_no_record_stays_malformed() -> None:
    said = Interest(("commons",))
    with Objects() as objects:
        assert Interest.from_body_untrusted(said.to_body()) is said
        assert objects.saved_count == 1
        with pytest.raises(MalformedFrame):
            StatementsWanted.from_body_untrusted(said.to_body())
        with pytest.raises(MalformedFrame):
            Interest.from_body_untrusted(said.to_body() + b"\0")
    assert Interest.from_body_untrusted(said.to_body()) is not said
