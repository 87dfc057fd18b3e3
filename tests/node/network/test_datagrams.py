"""Replay of every recorded datagram after a restart changes nothing, on real nodes."""

from __future__ import annotations

from pathlib import Path

import pytest
import trio

from hive.addresses import Address
from hive.node import clocks
from hive.node.home import Home
from hive.protocol import events as ev
from hive.protocol.state.digests import replica_digest
from hive.transport.datagrams import packets
from hive.transport.datagrams.events import Arrived, Outgoing, Transmit
from hive.transport.datagrams.udp import UdpCarrier
from hive.trust.crypto.boxes import NONCE_BYTES
from tests.support.node.node_world import Living, federation, found, living, run, until
from tests.support.protocol.inspection import account_count

UNUSED_KIND = 200
Recorded = list[tuple[Address, Address, bytes]]
"""The source, destination and bytes of a datagram."""


def record(monkeypatch: pytest.MonkeyPatch) -> Recorded:
    """Records every datagram that any node of this process sends from now on."""
    tape: Recorded = []
    transmit = UdpCarrier.transmit

    def recorded(carrier: UdpCarrier, address: Address, datagram: bytes) -> None:
        tape.append((carrier.address, address, datagram))
        transmit(carrier, address, datagram)

    monkeypatch.setattr(UdpCarrier, "transmit", recorded)
    return tape


def state(each: Living) -> tuple[object, ...]:
    """What replay could change: replica, records, members, contacts, forks, faults."""
    peer = each.node.peer
    store = each.node.store
    datagrams = each.node.driver.datagrams
    assert datagrams is not None
    return (
        replica_digest(store, store.namespaces()),
        store.last_row(),
        peer.core.trust.version,
        sorted(
            (m.peer, m.standing, m.incarnation)
            for who, _ in peer.handshakes.known.items()
            if (m := peer.hierarchy.member(who)) is not None
        ),
        sorted(who for who, _ in peer.handshakes.known.items()),
        sorted(datagrams.machine._contacts.peers()),
        peer.core.quarantine.version,
        sorted(peer.core.connected),
        account_count(peer.core.budgets),
    )


async def _replay(tmp_path: Path, tape: Recorded) -> None:
    realm = found(tmp_path, ("acme", "bell", "corp"))
    homes = [realm.member(org) for org in ("acme", "bell", "corp")]
    async with federation(*homes) as nodes:
        for number, each in enumerate(nodes):
            made = await each.call("remember", text=f"otter {number}", namespace="commons/notes")
            await until(
                lambda made=made: all(one.holds(made["id"]) for one in nodes), "it is everywhere"
            )
        target = nodes[0].node.address
    kinds = {datagram[0] for _, address, datagram in tape if address == target}
    assert 8 in kinds  # encrypted datagrams
    assert kinds & {3, 4}  # and one side of each handshake
    async with living(homes[0]) as again:
        datagrams = again.node.driver.datagrams
        assert datagrams is not None
        before = state(again)
        boots = again.node.peer.core.own.boot
        for source, address, datagram in tuple(tape):
            if address != target:
                continue
            effects = datagrams.machine.handle(Arrived(source, datagram), clocks.read())
            assert all(isinstance(effect, Transmit) for effect in effects)
            assert sum(len(e.datagram) for e in effects) <= 3 * len(datagram)
        assert state(again) == before
        assert boots > 1


async def _answer(stranger: UdpCarrier, kind: int, name: bytes) -> bytes:
    with trio.fail_after(60):
        while True:
            for _, datagram in await stranger.receive():
                if datagram.startswith(bytes((kind,)) + name):
                    return datagram


async def _disturb(tape: Recorded, victim: Living, other: Living) -> None:
    """The datagrams that an eavesdropper can send to the port."""
    assert victim.node.driver.datagrams is not None
    assert other.node.driver.datagrams is not None
    target, shown = victim.node.address, other.node.driver.datagrams.machine._own
    assert target is not None
    stranger = UdpCarrier(("127.0.0.9", 0))
    for _, _, datagram in tape[-20:]:
        stranger.transmit(target, datagram)
        if datagram[0] == packets.SEALED:
            stranger.transmit(target, packets.reset(datagram[1 : 1 + NONCE_BYTES]))
            stranger.transmit(target, datagram[:-1] + bytes((datagram[-1] ^ 1,)))
    name = clocks.entropy(packets.CONVERSATION_BYTES)
    stranger.transmit(target, packets.hello(name))
    answer = await _answer(stranger, packets.COOKIE, name)
    cookie = packets.cookie_untrusted(answer)
    stranger.transmit(target, packets.claim(name, cookie, shown.boot, shown.record))
    await _answer(stranger, packets.WELCOME, name)
    junk = clocks.entropy(packets.CONFIRM_BYTES - 1 - len(name))
    stranger.transmit(target, packets.confirm(name, junk))
    stranger.close()


async def _converse(tape: Recorded, homes: tuple[Home, Home]) -> None:
    async with federation(*homes) as (victim, other):
        there, here = victim.node.driver.datagrams, other.node.driver.datagrams
        assert there is not None
        assert here is not None
        peer = other.node.peer.core.own.peer
        contact = there.machine._contacts.get(peer)
        assert contact is not None
        before, heard = (contact.keys, contact.address, contact.boot), list[bytes]()
        post = there._post

        def listen(event: ev.Event) -> None:
            if isinstance(event, ev.DatagramOpened) and event.kind == UNUSED_KIND:
                heard.append(event.untrusted_payload)
            post(event)

        there._post = listen
        said = [bytes((number,)) for number in range(40)]
        for payload in said:
            await _disturb(tape, victim, other)
            here.feed(Outgoing(victim.node.peer.core.own.peer, UNUSED_KIND, payload))
        await until(lambda: len(heard) >= len(said), "all that was said is heard")
        assert heard == said
        assert (contact.keys, contact.address, contact.boot) == before


def test_an_eavesdropper_who_reaches_the_port_cannot_disturb_a_session(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    realm = found(tmp_path, ("acme", "bell"))
    run(_converse, record(monkeypatch), (realm.member("acme"), realm.member("bell")))


def test_replay_of_every_recorded_datagram_after_a_restart_changes_nothing(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    run(_replay, tmp_path, record(monkeypatch))
