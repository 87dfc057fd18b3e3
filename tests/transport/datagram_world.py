"""A simulated network for datagram machines. Each test creates its own."""

from __future__ import annotations

import re
from dataclasses import dataclass, field

from hive.addresses import Address
from hive.transport.datagrams.config import DatagramConfig
from hive.transport.datagrams.events import (
    Arrived,
    ContactAdmitted,
    ContactRefused,
    Dialled,
    Effect,
    Event,
    Greeted,
    Opened,
    Outgoing,
    OwnIdentity,
    PeerReached,
    PeerUnreachable,
    RecordsWanted,
    Transmit,
)
from hive.transport.datagrams.machine import DatagramMachine
from hive.trust.crypto.boxes import DatagramKey
from hive.wire.clock import MonotonicUs, Now, WallUs
from hive.wire.ids import Inception, PeerId, digest
from hive.wire.randomness import Stream
from simulations.engine.harness import LockstepHarness

KIND = 16


def now_at(at_us: int) -> Now:
    return Now(MonotonicUs(at_us), WallUs(at_us))


@dataclass
class Host:
    """A datagram machine with an address and a fake verifier of records."""

    name: str
    world: World
    boot: int = 1
    key_number: int = 0
    record_bytes: int = 0
    chain: tuple[bytes, ...] = (b"issuer", b"org")
    knows_chains: bool = True
    refuses: bool = False
    config: DatagramConfig = field(default_factory=DatagramConfig.for_lan)
    address: Address = ("", 0)
    news: list[Effect] = field(default_factory=list)

    def __post_init__(self) -> None:
        self.address = (f"10.0.{len(self.world.hosts)}.1", 7000)
        self.org = Inception(digest("org", self.name.encode()))
        self.peer_id = PeerId(digest("peer", self.name.encode())[:20])
        self.start(self.boot)

    @property
    def identity(self) -> OwnIdentity:
        key = DatagramKey(digest("key", f"{self.name}{self.key_number}".encode()))
        record = b"|".join((b"record", self.name.encode(), key.public.hex().encode()))
        record = record.ljust(self.record_bytes, b" ")
        return OwnIdentity(self.peer_id, key, record, self.chain, self.boot)

    def start(self, boot: int) -> None:
        """Simulates a restart, which keeps only the boot number."""
        self.boot = boot
        stream = Stream(self.name.encode(), "datagrams", boot.to_bytes(8, "big"))
        self.machine = DatagramMachine(self.config, self.identity, stream)

    def handle(self, event: Event) -> list[Effect]:
        return self.world.feed(self, event)

    def verdict(self, greeted: Greeted) -> ContactAdmitted | ContactRefused | RecordsWanted:
        read = re.fullmatch(rb"record\|(\w+)\|([0-9a-f]{64}) *", greeted.untrusted_records[0])
        if self.refuses or read is None:
            return ContactRefused(greeted.conversation)
        if not self.knows_chains and len(greeted.untrusted_records) == 1:
            return RecordsWanted(greeted.conversation)
        name, key = read.groups()
        orgs = {host.name.encode(): host.org for host in self.world.hosts}
        return ContactAdmitted(
            greeted.conversation,
            PeerId(digest("peer", name)[:20]),
            orgs.get(name, Inception(digest("org", name))),
            greeted.address,
            bytes.fromhex(key.decode()),
        )

    def knows(self, other: Host) -> ContactAdmitted:
        return ContactAdmitted(
            b"", other.peer_id, other.org, other.address, other.identity.key.public
        )

    def dial(self, other: Host) -> None:
        self.handle(Dialled(other.address))

    def say(self, other: Host, payload: bytes) -> None:
        self.handle(Outgoing(other.peer_id, KIND, payload))

    @property
    def heard(self) -> list[bytes]:
        return [news.untrusted_payload for news in self.news if isinstance(news, Opened)]

    @property
    def reached(self) -> list[PeerId]:
        return [news.peer_id for news in self.news if isinstance(news, PeerReached)]

    @property
    def unreachable(self) -> list[PeerUnreachable]:
        return [news for news in self.news if isinstance(news, PeerUnreachable)]


@dataclass
class World(LockstepHarness):
    """Hosts and the datagrams in flight. Tests drop datagrams by listing their numbers in
    `lost`."""

    hosts: list[Host] = field(default_factory=list)
    flight: list[tuple[Address, Transmit]] = field(default_factory=list)
    recorded: list[tuple[Address, Transmit]] = field(default_factory=list)
    lost: set[int] = field(default_factory=set)
    now_us: int = 1_000_000

    def host(self, name: str, **choices: object) -> Host:
        host = Host(name, self, **choices)  # type: ignore[arg-type]
        self.hosts.append(host)
        return host

    def feed(self, host: Host, event: Event) -> list[Effect]:
        """Returns this event's effects, without those of the verifier's replies."""
        self._batches = []
        self._feed(host, event)
        return self._batches[0]

    def _all_hosts(self):
        return self.hosts

    def _perform(self, host, effects):
        self._batches.append(effects)
        for effect in effects:
            if isinstance(effect, Transmit):
                self.send(host.address, effect)
            else:
                host.news.append(effect)
            if isinstance(effect, Greeted):
                self._answer(host, host.verdict(effect))

    def send(self, source: Address, transmit: Transmit) -> None:
        number = len(self.recorded)
        self.recorded.append((source, transmit))
        if number not in self.lost:
            self.flight.append((source, transmit))

    def deliver(self) -> None:
        """Delivers datagrams until none is in flight."""
        for _ in range(10_000):
            if not self.flight:
                return
            source, transmit = self.flight.pop(0)
            for host in self.hosts:
                if host.address == transmit.address:
                    host.handle(Arrived(source, transmit.datagram))
        raise AssertionError("the network never falls silent")

    def run(self, duration_us: int) -> None:
        """Delivers and ticks at the machines' own deadlines."""
        self._batches, self._tick_count = [], 0
        self.deliver()
        self._run_to(self.now_us + duration_us)

    def _tick_all(self):
        self._tick_count += 1
        assert self._tick_count < 10_000, "the deadlines never end"
        super()._tick_all()
        self.deliver()
