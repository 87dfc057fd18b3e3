"""Helpers for the tests of bounds."""

from __future__ import annotations

from hive.memory.deltas.delta import Delta
from hive.protocol.machine import Received, Send
from hive.protocol.messages import WantDeltas
from hive.protocol.reconciliation.events import PeerConnected
from hive.protocol.reconciliation.messages import (
    Buckets,
    ChainRange,
    CodedSymbols,
    Done,
    Found,
    HeadEntry,
    Heads,
    Ids,
    LaidOut,
    Message,
    NameRange,
    Probe,
    Pull,
    Root,
    Roots,
    Same,
    Served,
    SkipRoots,
    Slots,
    WantChains,
    WantIds,
    WantRoots,
    WantSymbols,
)
from hive.protocol.reconciliation.replica import ALL_SLOTS
from hive.protocol.settings.reconciliation import ReconciliationConfig
from hive.wire.codec import INTEGER_MAX
from hive.wire.ids import PeerId
from tests.support.protocol.reconciliation_world import (
    Replica,
    World,
    chain_of,
    memory,
    peer,
    pen_of,
)

NOTES = "acme/notes"
STRANGER = peer(9)
FAR_HEAD = HeadEntry(b"c" * 32, INTEGER_MAX, b"i" * 32)
ONE_OF_EACH: tuple[Message, ...] = (
    Probe(b"s" * 8, b"r" * 32),
    Same(b"s" * 8, True),
    Roots(b"s" * 8, b"t" * 8, "", False, (Root(NOTES, b"h" * 8, b"s" * 8),)),
    WantRoots(b"s" * 8, "zzz"),
    SkipRoots(b"s" * 8, "", (NameRange(NOTES, b"d" * 8),)),
    Slots(b"s" * 8, NOTES, b"d" * 1_024),
    Heads(b"s" * 8, NOTES, ALL_SLOTS, False, True, True, False, (FAR_HEAD,)),
    Buckets(b"s" * 8, NOTES, 1, (3,), (96, 1), (INTEGER_MAX, 7), b"d" * 8),
    Ids(b"s" * 8, NOTES, 2, (1, 2), True, b"i" * 16),
    WantIds(b"s" * 8, NOTES, 0, (INTEGER_MAX, INTEGER_MAX)),
    CodedSymbols(b"s" * 8, NOTES, 3, (5, 1), 0, b"y" * 24),
    WantSymbols(b"s" * 8, NOTES, INTEGER_MAX),
    Found(b"s" * 8, NOTES, INTEGER_MAX, b"u" * 16, b"\xff"),
    LaidOut(b"s" * 8, NOTES, INTEGER_MAX),
    Pull(2, b"s" * 8, NOTES, INTEGER_MAX, INTEGER_MAX),
    Done(b"s" * 8),
    WantChains(3, (ChainRange(b"c" * 32, INTEGER_MAX, 1, b""),)),
    Served(1, INTEGER_MAX, INTEGER_MAX),
    WantDeltas((b"i" * 32,)),
)


def chain(number: int = 1, length: int = 8, namespace: str = NOTES) -> list[Delta]:
    return chain_of(pen_of(number, namespace), [memory(f"{number}/{i}") for i in range(length)])


def served_to(replica: Replica, world: World, sender: PeerId, message: Message) -> list[Send]:
    effects = replica.machine.handle(Received(sender, message.to_body()), world.now())
    return [effect for effect in effects if isinstance(effect, Send)]


def alone(config: ReconciliationConfig | None = None) -> tuple[World, Replica]:
    """One replica, with a connected peer whose messages the test supplies."""
    replica = Replica(peer(1), config=config or ReconciliationConfig())
    world = World(replica)
    world.feed(replica, PeerConnected(STRANGER))
    return world, replica
