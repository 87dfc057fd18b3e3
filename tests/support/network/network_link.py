"""The link: one process that carries packets between TUN devices, through seeded bad weather.

It is started with the open descriptors of all devices and a JSON description of the hosts; each
line on its standard input changes the weather or asks for counts, each is answered by one line.
Every packet on a directed pair of hosts draws from that pair's own stream, so the fate of the
n-th packet of a pair depends on the seed, the pair and n only. Packets of a pair keep their
order unless they are drawn to be reordered. A host behind a NAT has its packets translated here.
"""

from __future__ import annotations

import heapq
import ipaddress
import json
import os
import select
import sys
import time
from collections import Counter
from dataclasses import dataclass, field
from typing import Any

from hive.wire.randomness import Stream
from tests.support.network.network_nat import TCP, Nat

PACKET_BYTES_MAX = 2_048
PACKETS_PER_WAKE = 128
WAITING_COUNT_MAX = 100_000
QUEUE_US = 200_000
CONTROL = 0
UDP = 17


@dataclass(slots=True)
class Weather:
    """What happens to packets: delays by pair of regions, chances in thousandths."""

    delay_us: dict[str, int] = field(default_factory=dict)
    jitter_us: int = 0
    loss_permille: int = 0
    duplicate_permille: int = 0
    reorder_permille: int = 0
    cuts: list[list[int]] = field(default_factory=list)
    """Directed pairs of hosts between which nothing arrives."""
    udp_blocked: list[int] = field(default_factory=list)
    """Hosts that can neither send nor receive UDP."""
    kbit_per_s: dict[str, int] = field(default_factory=dict)
    """By host number, the rate of a slow line in each direction. Its queue holds `QUEUE_US`."""


@dataclass(slots=True)
class Pair:
    """One direction between two hosts."""

    stream: Stream
    delay_us: int
    is_cut: bool
    last_due_us: int = 0


class Link:
    """Reads every device, delays, drops, doubles, and writes."""

    def __init__(self, plan: dict[str, Any]) -> None:
        self._seed = plan["seed"].encode()
        self._fds: list[int] = plan["fds"]
        self._regions: list[str] = plan["regions"]
        self._hosts: dict[bytes, int] = {}
        self._nats: dict[int, Nat] = {}
        self._public: dict[str, str] = {}
        self._nat_life_us: int = plan["nat_life_us"]
        self._add_nats(dict(plan["nats"]), plan["addresses"])
        self._move(plan["addresses"])
        self._weather = Weather()
        self._pairs: dict[tuple[int, int], Pair] = {}
        self._waiting: list[tuple[int, int, int, bytes, bool]] = []
        """When it is due, its turn, its target, the packet, and whether it passed that line."""
        self._flows: dict[bytes, None] = {}
        self._forgotten: dict[bytes, None] = {}
        self._free_us: dict[tuple[int, bool], int] = {}
        self._count = 0
        self._buffer = b""
        self.counts: Counter[str] = Counter()

    def _add_nats(self, public: dict[str, str], addresses: list[list[str]]) -> None:
        """Puts each host whose address is a key of `public` behind a new NAT."""
        self._public |= public
        for host, (private, *_) in enumerate(addresses):
            if private in public:
                self._nats[host] = Nat(packed(private), packed(public[private]), self._nat_life_us)

    def _move(self, addresses: list[list[str]]) -> None:
        """Which addresses lead to which host, from now on."""
        for host, texts in enumerate(addresses):
            for gone in [known for known, of in self._hosts.items() if of == host]:
                del self._hosts[gone]
            self._hosts.update((packed(self._public.get(text, text)), host) for text in texts)

    # -- the loop

    def run(self) -> None:
        """Until standard input closes."""
        poll = select.epoll()
        poll.register(CONTROL, select.EPOLLIN)
        hosts = {fd: host for host, fd in enumerate(self._fds)}
        for fd in self._fds:
            os.set_blocking(fd, False)
            poll.register(fd, select.EPOLLIN)
        say({"ok": True})
        while True:
            for fd, _ in poll.poll(self._patience_s()):
                if fd != CONTROL:
                    self._drain(fd, hosts[fd])
                elif not self._obey():
                    return
            self._deliver()

    def _patience_s(self) -> float | None:
        if not self._waiting:
            return None
        return max(0, self._waiting[0][0] - now_us()) / 1e6

    def _drain(self, fd: int, source: int) -> None:
        for _ in range(PACKETS_PER_WAKE):
            try:
                packet = os.read(fd, PACKET_BYTES_MAX)
            except BlockingIOError:
                return
            self._take(source, packet)

    def _deliver(self) -> None:
        now = now_us()
        while self._waiting and self._waiting[0][0] <= now:
            due_us, _, target, packet, has_passed = heapq.heappop(self._waiting)
            if not has_passed:
                if passed_us := self._pass_line(target, len(packet), due_us, is_up=False):
                    self._queue(passed_us, target, packet, has_passed=True)
                else:
                    self.counts[f"bytes_to_{target}"] -= len(packet)
                continue
            try:
                os.write(self._fds[target], packet)
                self.counts["delivered"] += 1
            except OSError:
                self.counts["device_refused"] += 1

    # -- packets

    def _take(self, source: int, packet: bytes) -> None:
        if source in self._nats:
            packet = self._nats[source].outward(packet, now_us())
        target = self._hosts.get(target_of(packet))
        if target is None or target == source:
            self.counts["nowhere"] += 1
            return
        if protocol_of(packet) == UDP and {source, target} & set(self._weather.udp_blocked):
            self.counts["udp_blocked"] += 1
            return
        self._measure(packet)
        if self._is_forgotten(packet):
            self.counts["forgotten"] += 1
            return
        if target in self._nats:
            packet = self._nats[target].inward(packet, now_us())
            if not packet:
                self.counts["not_let_in"] += 1
                return
        left_us = self._pass_line(source, len(packet), now_us(), is_up=True)
        if left_us is None:
            return
        self.counts[f"bytes_from_{source}"] += len(packet)
        self.counts[f"bytes_to_{target}"] += len(packet)
        self._send(self._pair(source, target), target, packet, left_us)

    def _pass_line(self, host: int, size: int, at_us: int, *, is_up: bool) -> int | None:
        """When a packet has passed the host's line in one direction. None if its queue is full."""
        kbit = self._weather.kbit_per_s.get(str(host))
        if not kbit:
            return at_us
        begins_us = max(at_us, self._free_us.get((host, is_up), 0))
        if begins_us - at_us > QUEUE_US:
            self.counts["queue_full"] += 1
            return None
        self._free_us[host, is_up] = begins_us + size * 8_000 // kbit
        return self._free_us[host, is_up]

    def _is_forgotten(self, packet: bytes) -> bool:
        """Whether it belongs to a TCP connection that a firewall on the way knows no more."""
        if packet[0] >> 4 != 4 or packet[9] != TCP:
            return False
        begin = (packet[0] & 15) * 4
        flow = packet[12:20] + packet[begin : begin + 4]
        self._flows[flow] = None
        return flow in self._forgotten

    def _measure(self, packet: bytes) -> None:
        """The largest datagram, and fragments: nothing of ours should ever need them."""
        is_v4, protocol = packet[0] >> 4 == 4, protocol_of(packet)
        if protocol == UDP:
            length = len(packet) - (28 if is_v4 else 48)
            self.counts["udp_bytes_max"] = max(self.counts["udp_bytes_max"], length)
            self.counts["udp"] += 1
        is_part = is_v4 and int.from_bytes(packet[6:8], "big") & 0x3FFF
        if is_part or (not is_v4 and protocol == 44):
            self.counts["fragments"] += 1

    def _send(self, pair: Pair, target: int, packet: bytes, left_us: int) -> None:
        weather, drawn = self._weather, pair.stream.bits(64)
        loss, twice, late, jitter = (drawn >> shift & 0xFFFF for shift in (0, 16, 32, 48))
        if pair.is_cut:
            self.counts["cut"] += 1
            return
        if loss * 1_000 >> 16 < weather.loss_permille:
            self.counts["lost"] += 1
            return
        due_us = left_us + pair.delay_us + (jitter * weather.jitter_us >> 16)
        if late * 1_000 >> 16 < weather.reorder_permille:
            self.counts["reordered"] += 1
            due_us += pair.delay_us + 5_000
        else:
            due_us = pair.last_due_us = max(due_us, pair.last_due_us)
        self._queue(due_us, target, packet)
        if twice * 1_000 >> 16 < weather.duplicate_permille:
            self.counts["doubled"] += 1
            self._queue(due_us, target, packet)

    def _queue(self, due_us: int, target: int, packet: bytes, *, has_passed: bool = False) -> None:
        if len(self._waiting) >= WAITING_COUNT_MAX:
            self.counts["overflow"] += 1
            return
        self._count += 1
        heapq.heappush(self._waiting, (due_us, self._count, target, packet, has_passed))

    def _pair(self, source: int, target: int) -> Pair:
        pair = self._pairs.get((source, target))
        if pair is None:
            entity = bytes((source, target))
            pair = self._pairs[source, target] = Pair(Stream(self._seed, "pair", entity), 0, False)
            self._apply(source, target, pair)
        return pair

    def _apply(self, source: int, target: int, pair: Pair) -> None:
        between = "|".join(sorted((self._regions[source], self._regions[target])))
        pair.delay_us = self._weather.delay_us.get(between, 0)
        pair.is_cut = [source, target] in self._weather.cuts

    # -- control

    def _obey(self) -> bool:
        chunk = os.read(CONTROL, 65_536)
        *lines, self._buffer = (self._buffer + chunk).split(b"\n")
        for line in lines:
            wanted = json.loads(line)
            if "weather" in wanted:
                self._weather = Weather(**wanted["weather"])
                for (source, target), pair in self._pairs.items():
                    self._apply(source, target, pair)
            if "forget" in wanted:
                self._forgotten |= self._flows
            if "addresses" in wanted:
                self._add_nats(wanted.get("nats", {}), wanted["addresses"])
                self._move(wanted["addresses"])
            say(dict(self.counts))
        return bool(chunk)


def packed(text: str) -> bytes:
    """An address as it stands in a packet."""
    return ipaddress.ip_address(text).packed


def protocol_of(packet: bytes) -> int:
    return packet[9] if packet[0] >> 4 == 4 else packet[6]


def target_of(packet: bytes) -> bytes:
    """The destination of an IPv4 or IPv6 packet."""
    return packet[16:20] if packet[:1] and packet[0] >> 4 == 4 else packet[24:40]


def now_us() -> int:
    return time.perf_counter_ns() // 1_000


def say(plain: dict[str, Any]) -> None:
    os.write(1, json.dumps(plain).encode() + b"\n")


if __name__ == "__main__":
    Link(json.loads(sys.argv[1])).run()
