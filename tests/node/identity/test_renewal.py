"""A node outlives its issuer's first record. An adjustable clock makes the days pass."""

from __future__ import annotations

import re
import sys
from pathlib import Path

import pytest

from hive.errors import NotPermitted
from hive.node import clocks, listener
from hive.node.home import Home, initialise
from hive.node.monitoring.prometheus import exposition
from hive.trust.crypto.keys import Ed25519Key
from hive.trust.envelope import parse_untrusted
from hive.trust.records import IssuerRecord
from hive.trust.verification.state import TrustConfig
from hive.wire.ids import Digest, RecordId
from tests.node.identity.helpers import DAY_MS, renew
from tests.support.node.node_world import (
    HOUR_MS,
    Living,
    Skew,
    federation,
    found,
    living,
    run,
    seconds,
    settled,
    until,
)

pytestmark = pytest.mark.virtual_time
LATE_S = 20
"""The remaining life of the certificates in real time."""


def test_a_running_node_logs_and_exports_the_records_that_need_manual_renewal(
    tmp_path: Path, skew: Skew
) -> None:
    home = found(tmp_path, ("acme",)).member("acme")

    async def main(days_left: int, logged: list[int]) -> None:
        async with living(home) as node:
            await until(lambda: node.is_settled, "it may write")
            left = re.search(r'trust_left_seconds{record="issuer"} (\d+)', exposition(node.node))
            assert left
            assert int(left[1]) * 1_000 // DAY_MS == days_left
            await until(lambda: len(node.logged("issuer_ending")) == len(logged), "it is logged")
            assert [line["days_left"] for line in node.logged("issuer_ending")] == logged

    run(main, 29, [])
    skew.ms = 23 * DAY_MS
    run(main, 6, [6])


@pytest.mark.parametrize(
    ("verb", "arguments"),
    [
        ("agent_issue", {"name": "scribe"}),
        ("agent_renew", {"name": "me"}),
        ("rotate", {"name": "me"}),
        ("revoke", {"name": "me"}),
    ],
)
def test_an_expired_issuer_does_not_redirect_requests_to_another_node(
    tmp_path: Path, skew: Skew, verb: str, arguments: dict[str, str]
) -> None:
    home = found(tmp_path, ("acme",)).member("acme")

    async def main() -> None:
        async with living(home, is_online=False) as node:
            with pytest.raises(NotPermitted, match="is not currently valid") as caught:
                await node.call(verb, **arguments)
            assert "hive doctor" in caught.value.hint
            assert node.logged("renewal_unanswered")

    skew.ms = 31 * DAY_MS
    run(main)


def test_an_issuer_renewed_with_a_future_date_is_renewed_again(tmp_path: Path, skew: Skew) -> None:
    realm = found(tmp_path, ("acme",))
    home = realm.member("acme")

    async def main() -> None:
        async with living(home, is_online=False) as node:
            await renew(node, realm)

    for days in (50, 25, 40):
        skew.ms = days * DAY_MS
        run(main)


def test_renewing_an_expiring_issuer_also_extends_the_validity_of_its_node(
    tmp_path: Path, skew: Skew
) -> None:
    realm = found(tmp_path, ("acme",))
    home = realm.member("acme")

    async def last_hour() -> None:
        async with living(home, is_online=False) as node:
            trust, own = node.node.peer.core.trust, node.node.peer.core.own
            before = trust.chain_of(own.record)
            await renew(node, realm)
            after = trust.chain_of(own.record)
            assert before is not None
            assert after is not None
            assert after.not_after_ms > before.not_after_ms

    skew.ms = 30 * DAY_MS - HOUR_MS
    run(last_hour)


def newest_issuer(node: Living, of: Living) -> RecordId:
    """The newest record of the issuer above `of`, as `node` knows it."""
    chain = of.node.peer.core.trust.chain_of(of.node.peer.core.own.record)
    assert chain is not None
    found = [
        (signed.record.not_before_ms, signed.id)
        for signed in node.node.peer.core.trust.records_of(IssuerRecord)
        if isinstance(signed.record, IssuerRecord) and signed.record.inception == chain.issuer
    ]
    return max(found)[1]


def test_a_renewed_issuer_is_gossiped_to_other_organisations_and_stored(
    tmp_path: Path, skew: Skew
) -> None:
    realm = found(tmp_path, ("acme", "bell"))
    homes = [realm.member(org) for org in ("acme", "bell")]

    async def main() -> None:
        async with federation(*homes) as (acme, bell):
            before = newest_issuer(acme, of=acme)
            await renew(acme, realm)
            after = newest_issuer(acme, of=acme)
            assert after != before
            await until(lambda: newest_issuer(bell, of=acme) == after, "bell hears of it")
            kept = bell.node.store.records
            await until(lambda: _has(list(kept()), after), "bell keeps it")
            say = {"text": "under the renewed issuer", "namespace": "commons/notes"}
            told = await acme.call("remember", **say)
            await until(lambda: bell.holds(told["id"]), "bell takes what rests on it")

    run(main)


def _has(envelopes: list[bytes], record: RecordId) -> bool:
    return any(parse_untrusted(envelope).id == record for envelope in envelopes)


@pytest.mark.real_time  # TLS checks certificates against the real clock
def test_streams_reopen_under_renewed_records_without_loss(
    tmp_path: Path, skew: Skew, monkeypatch: pytest.MonkeyPatch
) -> None:
    """The clock starts a day ago and the nodes renew as they open, so the certificates expire soon
    afterwards in real time, which TLS uses."""
    monkeypatch.setattr(listener, "CHECK_INTERVAL_S", 0.5)
    skew.ms = -2 * DAY_MS
    realm = found(tmp_path, ("acme", "bell"))
    homes = [realm.member(org) for org in ("acme", "bell")]
    skew.ms = LATE_S * 1_000 - DAY_MS
    ends_at = seconds() + LATE_S

    async def main() -> None:
        async with federation(*homes) as nodes:
            ids = [await said(each, "before") for each in nodes]
            await until(lambda: all(n.holds(i) for n in nodes for i in ids), "all hold both")
            records = [each.node.peer.core.own.record for each in nodes]
            streams = [_streams(each) for each in nodes]
            await until(lambda: seconds() > ends_at + 5, "the leaves end by the real clock too")
            assert [_streams(each) for each in nodes] == streams
            skew.ms = 0
            for number, each in enumerate(nodes):
                own = each.node.peer.core.own
                await until(lambda own=own, n=number: own.record != records[n], "it is renewed")
            await until(
                lambda: all(_streams(n) and not set(_streams(n)) & set(records) for n in nodes),
                "the streams are those of the renewed records",
            )
            await settled(nodes)
            ids += [await said(each, "after") for each in nodes]
            await until(lambda: all(n.holds(i) for n in nodes for i in ids), "nothing is lost")

    run(main)


async def said(node: Living, text: str) -> str:
    return str((await node.call("remember", text=text, namespace="commons/notes"))["id"])


def _streams(node: Living) -> list[RecordId]:
    """The node records under which the open streams were made."""
    links = node.node.driver.links
    assert links is not None
    return [peer.node_record_id for peer in links.ends()]


def test_a_laptop_that_slept_for_a_day_writes_again_within_seconds(
    tmp_path: Path, skew: Skew
) -> None:
    """Its records expired meanwhile, and the regular renewal check runs only once a minute."""
    initialise(tmp_path / "home", listen="127.0.0.1:0")

    async def main() -> None:
        async with living(Home(tmp_path / "home")) as node:
            core, agents = node.node.peer.core, node.node.peer.record_sync.agents

            def is_renewed() -> bool:
                used = (core.own.record, *agents.values())
                return all(core.live_chain(record, clocks.read()) for record in used)

            for days in (2, 4):
                skew.ms = days * DAY_MS
                assert not is_renewed()
                await until(is_renewed, "node and agent are renewed", 20)
                await until(lambda: node.is_settled, "it may write")
                assert await node.call("remember", text=f"day {days}")

    run(main)


def test_renewal_does_not_scan_the_records_of_other_nodes(tmp_path: Path) -> None:
    """There are two more records per agent every day, and renewal runs every minute."""
    realm = found(tmp_path, ("acme", "bell"))
    home, other = realm.member("acme"), realm.member("bell")
    seen: list[str] = []

    async def main() -> None:
        async with living(other, is_online=False) as bell, living(home, is_online=False) as acme:
            before = looks(acme)
            for number in range(20):
                made = bell.node.identity.issuer_service.agent(
                    name=f"agent-{number}",
                    key=Ed25519Key(bytes([number]) * 32).public,
                    next_key_digest=Digest(bytes(32)),
                    custody_class="software",
                    capabilities=(),
                    hours=24,
                )
                seen.extend(await acme.node.admit([made.to_bytes()]))
            assert looks(acme) == before

    run(main)
    assert seen == ["admitted"] * 20


def looks(node: Living) -> int:
    """The number of calls needed to find the node's own agents."""
    calls = 0

    def count(frame: object, event: str, argument: object) -> None:
        nonlocal calls
        calls += event == "call"

    sys.setprofile(count)
    try:
        assert node.node.identity.renewal.agents()
    finally:
        sys.setprofile(None)
    return calls


def test_provenance_is_shown_after_its_record_was_evicted_from_memory(
    tmp_path: Path, skew: Skew
) -> None:
    home = found(tmp_path, ("acme",)).member("acme")

    async def main() -> None:
        async with living(home, is_online=False) as node:
            told = await node.call("remember", text="the first day", namespace="acme")
            trust = node.node.peer.core.trust
            trust._config = TrustConfig(leaf_count_max=4)
            for day in range(1, 5):
                skew.ms = day * DAY_MS
                await node.node.renewer.renew_what_is_due()
            shown = (await node.call("show", id=told["id"]))["chain"]
            assert trust.signed(RecordId(bytes.fromhex(shown[-1]["id"]))) is None
            assert [link["kind"] for link in shown] == ["root", "org", "issuer", "agent"]

    run(main)
