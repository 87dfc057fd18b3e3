"""Automatic renewal, key rotation in a live federation, and revocation."""

from __future__ import annotations

import base64
from collections.abc import Callable
from pathlib import Path

import pytest
import trio

from hive.client.client import connect
from hive.errors import Refused
from hive.federation.file import founded_of
from hive.node import clocks
from hive.node.home import DATAGRAM, Home, datagram_key, initialise
from hive.node.issuer.enrolment import join
from hive.node.network.trust_lookup import TrustLookup
from hive.protocol.discovery.records import open_untrusted
from hive.protocol.peer_records import PeerRecord
from hive.trust.crypto.keys import verify
from hive.wire.ids import FederationId
from tests.support.node.node_processes import Process
from tests.support.node.node_world import (
    HOUR_MS,
    Living,
    Realm,
    Skew,
    address,
    eventually,
    federation,
    found,
    living,
    run,
    seconds,
    settled,
    until,
)

pytestmark = pytest.mark.virtual_time

REVOCATION_S = 60
TOLD_S = 3
SECRET = b"the backup's own passphrase"


async def remember(node: Living, text: str) -> str:
    return str((await node.call("remember", text=text, namespace="commons/notes"))["id"])


async def everywhere(nodes: list[Living], id: str) -> None:
    await until(lambda: all(node.holds(id) for node in nodes), "all hold it")


async def joined(realm: Realm, inviter: Living, name: str) -> Home:
    text = (await inviter.call("invite", name=name, region="us-east"))["invite"]
    home = Home(realm.folder / name)
    await trio.to_thread.run_sync(lambda: join(home.path, text, listen=address()))
    return home


@pytest.mark.parametrize("hours", [13, 25])
def test_a_laptop_renews_its_records_when_it_opens(tmp_path: Path, skew: Skew, hours: int) -> None:
    initialise(tmp_path / "home", listen="127.0.0.1:0")
    with connect(tmp_path / "home") as hive:
        before = hive.status()["node"]
        hive.remember("before")
    skew.ms = hours * HOUR_MS
    with connect(tmp_path / "home") as hive:
        after = hive.status()["node"]
        assert after["record_ends_ms"] > before["record_ends_ms"]
        assert after["peer"] == before["peer"]
        assert hive.remember("after")["sequence"] == 2


@pytest.mark.parametrize("days", [31, 91, 399, 401, 1_300])
def test_a_laptop_recovers_after_its_issuer_org_and_root_have_expired(
    tmp_path: Path, skew: Skew, days: int
) -> None:
    initialise(tmp_path / "home", listen="127.0.0.1:0")
    with connect(tmp_path / "home") as hive:
        before = hive.status()["node"]
        kept = hive.remember("otters hold hands")["id"]
    for sequence, jump in ((2, days), (3, 2 * days)):
        skew.ms = jump * 24 * HOUR_MS
        with connect(tmp_path / "home") as hive:
            assert hive.status()["node"]["peer"] == before["peer"]
            assert hive.remember("after")["sequence"] == sequence
            assert hive.call("show", id=kept)["state"] == "live"
            codes = [each["code"] for each in hive.call("doctor")["findings"]]
            assert not [code for code in codes if code.endswith("_ending")]


@pytest.mark.parametrize("days", [0.6, 17, 50, 201, 401])
def test_a_laptop_can_write_after_its_clock_was_ahead_and_is_corrected(
    tmp_path: Path, skew: Skew, days: float
) -> None:
    """Records renewed meanwhile start in the future, and the node must not wait for them."""
    initialise(tmp_path / "home", listen="127.0.0.1:0")
    for sequence, (ahead, later) in enumerate(((days, 0), (2 * days, 1)), 1):
        skew.ms = int(ahead * 24) * HOUR_MS
        with connect(tmp_path / "home") as hive:
            hive.status()
        skew.ms = later * 24 * HOUR_MS
        with connect(tmp_path / "home") as hive:
            assert hive.remember("it is right again")["sequence"] == sequence


@pytest.mark.parametrize("days", [0.6, 17, 201])
def test_a_running_node_can_write_after_its_clock_was_ahead_and_is_corrected(
    tmp_path: Path, skew: Skew, days: float
) -> None:
    """Its records were renewed meanwhile, and it is not restarted."""
    initialise(tmp_path / "home", listen="127.0.0.1:0")

    async def main() -> None:
        async with living(Home(tmp_path / "home"), is_online=False) as node:
            core = node.node.peer.core
            for ahead_ms in (int(days * 24) * HOUR_MS, HOUR_MS):
                skew.monotonic_ms += max(0, skew.ms - ahead_ms) + 60_000
                skew.ms = ahead_ms
                await node.node.renewer.renew_what_is_due()
                await until(lambda: core.freshness.is_fresh(clocks.read()), "it is fresh")
            assert (await node.call("remember", text="it is right again"))["sequence"] == 1

    run(main)


def test_a_laptop_created_with_its_clock_ahead_works_once_that_time_is_reached(
    tmp_path: Path, skew: Skew
) -> None:
    """All its records start in the future, so it must not replace its root with an earlier one."""
    skew.ms = 400 * 24 * HOUR_MS
    initialise(tmp_path / "home", listen="127.0.0.1:0")
    skew.ms = 0
    for _ in range(2):
        with connect(tmp_path / "home") as hive, pytest.raises(Refused):
            hive.remember("too early")
    skew.ms = 401 * 24 * HOUR_MS
    with connect(tmp_path / "home") as hive:
        assert hive.remember("in time")["sequence"] == 1


def test_a_laptop_keeps_writing_when_it_reaches_the_date_that_its_wrong_clock_showed(
    tmp_path: Path, skew: Skew
) -> None:
    """Records renewed under the wrong clock descend from a replaced root and never become valid."""
    initialise(tmp_path / "home", listen="127.0.0.1:0")
    skew.ms = 365 * 24 * HOUR_MS
    with connect(tmp_path / "home") as hive:
        hive.status()
    for sequence, days in enumerate((1, 200, 364.9, 365.1, 380, 600), 1):
        skew.ms = int(days * 24 * HOUR_MS)
        with connect(tmp_path / "home") as hive:
            assert hive.remember(f"day {days}")["sequence"] == sequence
            assert not hive.call("doctor")["findings"]


def test_a_peer_that_never_saw_the_future_root_verifies_a_laptop_with_a_corrected_clock(
    tmp_path: Path, skew: Skew
) -> None:
    """The laptop's other nodes depend on this, because they reject records dated in the future."""
    initialise(tmp_path / "home", listen="127.0.0.1:0")
    for days in (365, 1, 100, 700, 300, 301):
        skew.ms = days * 24 * HOUR_MS
        with connect(tmp_path / "home") as hive:
            known = hive.call("org_records")
        if days in (1, 100, 300, 301):
            federation_id = FederationId(bytes.fromhex(known["federation"]))
            envelopes = [base64.b64decode(record) for record in known["records"]]
            assert founded_of(federation_id, envelopes, clocks.read().wall_us // 1_000)


def test_a_write_dated_in_the_future_blocks_only_its_own_log(tmp_path: Path, skew: Skew) -> None:
    initialise(tmp_path / "home", listen="127.0.0.1:0")
    skew.ms = 30 * 24 * HOUR_MS
    with connect(tmp_path / "home") as hive:
        hive.remember("ahead")
    skew.ms = 0
    with connect(tmp_path / "home") as hive:
        with pytest.raises(Refused, match="log_ahead") as caught:
            hive.remember("behind what was said ahead")
        assert "another namespace" in caught.value.hint
        assert hive.remember("elsewhere", namespace="commons")["sequence"] == 1
        hive.call("agent_issue", name="scribe")
        assert hive.remember("by another", agent="scribe")["sequence"] == 1
    skew.ms = 31 * 24 * HOUR_MS
    with connect(tmp_path / "home") as hive:
        assert hive.remember("its time has come")["sequence"] == 2


@pytest.mark.parametrize("days", [0.1, 400, 20_000])
def test_doctor_reports_a_slow_clock_and_not_its_consequences(
    tmp_path: Path, skew: Skew, days: float
) -> None:
    initialise(tmp_path / "home", listen="127.0.0.1:0")
    skew.ms = -int(days * 24 * HOUR_MS)
    with connect(tmp_path / "home") as hive:
        with pytest.raises(Refused, match="leaf_not_valid") as caught:
            hive.remember("too early")
        assert "hive doctor" in caught.value.hint
        found = hive.call("doctor")
        assert found["refuses_writes"]
        assert [each["code"] for each in found["findings"]] == ["clock_behind"]
    skew.ms = 0
    with connect(tmp_path / "home") as hive:
        assert hive.remember("in time")["sequence"] == 1
        assert not hive.call("doctor")["findings"]


def test_a_node_whose_clock_was_ahead_can_decrypt_datagrams_for_its_current_record(
    tmp_path: Path, skew: Skew
) -> None:
    """Each record has its own datagram key, and the previous key has been discarded."""
    initialise(tmp_path / "home", listen="127.0.0.1:0")

    async def main() -> None:
        async with living(Home(tmp_path / "home"), is_online=False) as node:
            own = node.node.peer.core.trust.signed(node.node.peer.core.own.record)
            held = datagram_key(node.node.keyring.signer(DATAGRAM)).public
            assert own is not None
            assert getattr(own.record, "datagram_key", b"") == held

    for hours in (0, 13, 0):
        skew.ms = hours * HOUR_MS
        run(main)


def test_a_laptop_recovers_from_a_crash_between_a_root_renewal_and_its_key_update(
    tmp_path: Path, skew: Skew
) -> None:
    """Restoring the previous key file gives the state that such a crash leaves."""
    initialise(tmp_path / "home", listen="127.0.0.1:0")
    file = tmp_path / "home" / "keys" / "root.key"
    skew.ms = 201 * 24 * HOUR_MS
    with connect(tmp_path / "home"):
        staged = file.read_bytes()
    with connect(tmp_path / "home"):
        assert file.read_bytes() != staged
    file.write_bytes(staged)
    for days in (402, 804):
        skew.ms = days * 24 * HOUR_MS
        with connect(tmp_path / "home") as hive:
            assert hive.remember(f"day {days}")["id"]


def test_an_agent_is_renewed_after_a_crash_in_the_middle_of_its_rotation(
    tmp_path: Path, skew: Skew
) -> None:
    """Restoring the previous key file gives the state of a crash just after the new record."""
    initialise(tmp_path / "home", listen="127.0.0.1:0")
    file = tmp_path / "home" / "keys" / "agent-me.key"

    async def main() -> None:
        async with living(Home(tmp_path / "home"), is_online=False) as node:
            node.node.keyring.stage("agent-me", bytes(range(32)))
            staged = file.read_bytes()
            await node.call("rotate", name="me")
            file.write_bytes(staged)

    run(main)
    for sequence, hours in enumerate((0, 13, 26), 1):
        skew.ms = hours * HOUR_MS
        with connect(tmp_path / "home") as hive:
            assert [each["generation"] for each in hive.call("agents")["agents"]] == [1]
            assert hive.remember("it goes on")["sequence"] == sequence
    with connect(tmp_path / "home") as hive:
        assert hive.call("rotate", name="me")["is_old_key_ended"]


def test_repeated_renewal_checks_renew_only_once(tmp_path: Path, skew: Skew) -> None:
    initialise(tmp_path / "home", listen="127.0.0.1:0")

    async def main() -> None:
        async with living(Home(tmp_path / "home"), is_online=False) as node:
            skew.ms = 401 * 24 * HOUR_MS
            await node.node.renewer.renew_what_is_due()
            count = len(list(node.node.store.records()))
            for _ in range(3):
                await node.node.renewer.renew_what_is_due()
            assert len(list(node.node.store.records())) == count

    run(main)


@pytest.mark.parametrize("hours", [13, 25])
def test_the_issuer_renews_a_member_even_after_its_record_expired(
    tmp_path: Path, skew: Skew, hours: int
) -> None:
    """The clock starts in the past, because TLS checks certificates against the real time."""
    skew.ms = -hours * HOUR_MS
    realm = found(tmp_path, ("acme",))
    acme = realm.member("acme")
    homes: list[Home] = []

    async def before() -> None:
        async with federation(acme) as (one,):
            homes.append(await joined(realm, one, "acme-2"))

    async def after() -> None:
        async with federation(acme) as (one,), living(homes[0]) as two:
            own = two.node.peer.core.own
            began = own.record
            await until(lambda: own.record != began, "the node's record is renewed")
            await settled([one, two])
            written = await remember(one, "to the renewed node")
            await everywhere([two], written)

    run(before)
    skew.ms = 0
    run(after)


def test_streams_and_logs_continue_after_a_node_key_rotation(tmp_path: Path) -> None:
    realm = found(tmp_path, ("acme", "bell"))
    homes = [realm.member(org) for org in ("acme", "bell")]

    async def main() -> None:
        async with federation(*homes) as (acme, bell):
            first = await remember(acme, "before")
            await everywhere([bell], first)
            identity = acme.node.peer.core.own.inception
            await acme.call("rotate", name="node")
            assert acme.node.peer.core.own.inception == identity
            second = await remember(acme, "after")
            assert (await acme.call("show", id=second))["sequence"] == 2
            await everywhere([bell], second)
            await until(lambda: _is_introduced(bell, acme), "its address under its new key")
            back = await remember(bell, "and the other way")
            await everywhere([acme], back)
            assert (await acme.call("log"))["forks"] == []
        async with federation(*homes) as (acme, bell):
            third = await remember(acme, "restarted")
            assert (await acme.call("show", id=third))["sequence"] == 3
            await everywhere([bell], third)

    run(main)


def _is_introduced(by: Living, other: Living) -> bool:
    """Whether `by` holds a peer record of `other` that is signed by its current key."""
    own = other.node.peer.core.own
    known = by.node.peer.handshakes.known.get(own.peer)
    if known is None or known.signed is None:
        return False
    opened = open_untrusted(known.signed)
    return verify(own.key, PeerRecord.LABEL, opened.digest, known.signed.signature)


def test_a_revoked_node_is_disconnected_everywhere_within_a_minute(tmp_path: Path) -> None:
    realm = found(tmp_path, ("acme", "bell"))
    acme_home, bell_home = realm.member("acme"), realm.member("bell")

    async def main() -> None:
        async with federation(acme_home, bell_home) as (acme, bell):
            home = await joined(realm, acme, "acme-2")
            _take_agent(acme_home, home)
            async with living(home) as out:
                nodes = [acme, bell, out]
                await settled(nodes)
                first = await remember(acme, "the agent's record goes round")
                await everywhere([bell, out], first)
                good = await remember(await _as_me(out), "before")
                await everywhere([acme, bell], good)
                peer, began = out.node.peer.core.own.peer, seconds()
                await acme.call("revoke", name="acme-2", reason="compromised")
                await until(lambda: _is_revoked(out), "it is told so itself", TOLD_S)
                with pytest.raises(Refused, match="revoked"):
                    await out.call("remember", text="nobody would take it", namespace="commons")
                assert (await out.call("doctor"))["refuses_writes"]
                await until(
                    lambda: all(peer not in n.node.peer.core.connected for n in (acme, bell)),
                    "its streams are closed",
                    REVOCATION_S,
                )
                assert seconds() - began < REVOCATION_S
                assert acme.holds(good)
                assert bell.holds(good)
                await until(
                    lambda: not any(n.node.peer.handshakes.known.get(peer) for n in nodes[:2]),
                    "it is nobody's contact",
                    REVOCATION_S,
                )
                written = await remember(acme, "without it")
                await everywhere([bell], written)
                assert not out.holds(written)

    run(main)


def _is_revoked(node: Living) -> bool:
    core = node.node.peer.core
    chain = core.trust.chain_of(core.own.record)
    return chain is not None and core.trust.is_revoked(chain)


async def _as_me(node: Living) -> Living:
    await until(lambda: node.node.peer.record_sync.agents, "the agent is known")
    object.__setattr__(node.node, "settings", node.node.home.settings(agent="me"))
    return node


def _take_agent(original: Home, other: Home) -> None:
    file = other.path.with_name("agent.keys")
    original.open_keyring(None).backup(file, SECRET, only=["agent-me"])
    other.open_keyring(None).recover(file, SECRET)


def test_a_revoked_agents_writes_are_refused_on_its_own_node_at_once(tmp_path: Path) -> None:
    initialise(tmp_path / "home", listen="127.0.0.1:0")
    with connect(tmp_path / "home") as hive:
        hive.call("agent_issue", name="scribe")
        kept = hive.remember("before", agent="scribe")["id"]
        hive.call("revoke", name="scribe")
        with pytest.raises(Refused) as caught:
            hive.remember("after", agent="scribe")
        assert caught.value.hint
        assert hive.call("show", id=kept)["state"] == "live"
        assert hive.remember("the other agent goes on")["sequence"] == 1


@pytest.mark.integration
def test_a_clock_ten_minutes_ahead_refuses_own_writes_and_names_the_clock(
    tmp_path: Path, start: Callable[..., Process]
) -> None:
    realm = found(tmp_path, ("acme", "bell"))
    acme, bell = (realm.member(org) for org in ("acme", "bell"))
    right, wrong = start(bell), start(acme, ahead_ms=600_000)
    with wrong.client() as hive, right.client() as other:
        eventually(lambda: hive.status()["freshness"]["is_clock_ahead"], "it notices", 60)
        with pytest.raises(Refused) as caught:
            hive.remember("from the future", namespace="commons/notes")
        assert caught.value.reason == "clock_ahead"
        assert "clock" in caught.value.hint
        assert "clock_ahead" in [each["code"] for each in hive.call("doctor")["findings"]]
        assert not other.status()["freshness"]["is_clock_ahead"]


def test_an_issuer_with_a_future_start_date_is_trusted_from_that_date(
    tmp_path: Path, skew: Skew
) -> None:
    initialise(tmp_path / "home", listen="127.0.0.1:0")

    async def main() -> None:
        async with living(Home(tmp_path / "home"), is_online=False) as one:
            book = TrustLookup(one.node.peer.core.trust)
            known = book.issuer_anchors()
            skew.ms = -60_000
            assert (len(known), book.issuer_anchors()) == (1, known)
            skew.ms = 31 * 24 * HOUR_MS
            assert not book.issuer_anchors()

    run(main)
