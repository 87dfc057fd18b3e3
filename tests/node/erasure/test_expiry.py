"""Expired text leaves the disk, and the log stays verifiable. The tests advance the clock, search
the store's file for the text, and let a node join after compaction."""

from __future__ import annotations

import base64
from pathlib import Path

import pytest

from hive.memory.deltas.log import State
from hive.node import config
from hive.node.home import Home
from hive.node.identity.records import compact
from hive.policy.rules import CapabilityRules
from hive.protocol.erasure.expiry import ExpiryConfig
from hive.protocol.ports import Row, is_dropped
from hive.protocol.state.rule_table import RuleTable
from hive.wire.clock import SECOND_US
from hive.wire.ids import DeltaId
from tests.support.node.node_world import (
    HOUR_MS,
    Living,
    Skew,
    federation,
    found,
    living,
    run,
    settled,
    until,
)

pytestmark = pytest.mark.virtual_time

SPACE = "commons/chat"
SECRET = "the aurora over Tromso is green"


@pytest.fixture
def prompt(monkeypatch: pytest.MonkeyPatch) -> None:
    """Sweeps each second, so that the test need not wait a minute."""
    made = ExpiryConfig.__init__
    monkeypatch.setattr(
        ExpiryConfig,
        "__init__",
        lambda self, **fields: made(self, **{"sweep_interval_us": SECOND_US, **fields}),
    )


def with_retention(home: Home, *rules: str) -> Home:
    config.write(home.config_file, home.settings(retention=rules))
    return home


async def recalled(node: Living, text: str) -> list[str]:
    """The namespaces of the hits."""
    return [hit["namespace"] for hit in (await node.call("recall", text=text))["hits"]]


def is_on_disk(home: Home, text: str) -> bool:
    files = [file for file in home.path.rglob("*") if file.is_file()]
    return any(text.encode() in file.read_bytes() for file in files)


def test_after_expiry_and_compaction_a_late_joiner_verifies_the_whole_log(
    tmp_path: Path, skew: Skew, prompt: None
) -> None:
    skew.ms = -25 * HOUR_MS  # TLS uses the real time, so the late joiner must join now
    realm = found(tmp_path, ("acme", "bell"), threshold=1)
    one = with_retention(realm.member("acme"), f"{SPACE}=1")
    late = with_retention(realm.member("bell"), f"{SPACE}=1")
    written: list[str] = []

    async def write_and_let_end() -> None:
        async with living(one, is_online=False) as node:
            await until(lambda: node.is_settled, "it may write")
            for number in range(4):
                text = f"{SECRET} {number}"
                written.append((await node.call("remember", text=text, namespace=SPACE))["id"])
            kept = await node.call("remember", text="this stays", namespace="commons/notes")
            written.append(kept["id"])
            assert (await node.call("show", id=written[0]))["state"] == "live"
        skew.ms += 23 * HOUR_MS
        async with living(one, is_online=False) as node:
            assert SPACE in await recalled(node, "aurora")
            assert node.node.store.erased_rows(Row(0), 9) == ()
        skew.ms += 2 * HOUR_MS
        async with living(one, is_online=False) as node:
            store = node.node.store
            await until(lambda: len(store.erased_rows(Row(0), 9)) == 4, "they ended, durably")
            shown = await node.call("show", id=written[0])
            assert (shown["state"], shown["body"]) == ("expired", {})
            assert await recalled(node, "aurora stays") == ["commons/notes"]
            told = (await node.call("status"))["store"]
            assert (told["retention_days"], told["bodies_ended"]) == ({SPACE: 1}, 4)

    async def join_late() -> None:
        async with federation(one, late) as (node, joiner):
            await settled([node, joiner])
            await until(lambda: all(joiner.holds(id) for id in written), "every header came")
            digests = [(await each.call("status"))["replica_digest"] for each in (node, joiner)]
            assert len(set(digests)) == 1
            held = joiner.node.store.rows_after(Row(0), 99)
            ended = [each for each in held if each.delta.header.namespace == SPACE]
            assert [each.state for each in ended] == [State.LIVE] * 4
            assert all(is_dropped(joiner.node.store, each) for each in ended)
            assert joiner.node.store.missing_bodies(9) == ()
            assert (await joiner.call("doctor"))["refuses_writes"] is False
            more = await node.call("remember", text="the log goes on", namespace=SPACE)
            assert (await node.call("show", id=more["id"]))["sequence"] == 5
            await until(lambda: joiner.holds(more["id"]), "and is continued there too")

    run(write_and_let_end)
    before, after = compact(one)
    assert 0 < after <= before
    assert not is_on_disk(one, SECRET)
    run(join_late)


def test_without_the_setting_nothing_expires(tmp_path: Path, skew: Skew, prompt: None) -> None:
    realm = found(tmp_path, ("acme",))
    home = realm.member("acme")

    async def main() -> None:
        async with living(home) as node:
            await until(lambda: node.is_settled, "it may write")
            id = (await node.call("remember", text=SECRET, namespace=SPACE))["id"]
            skew.ms += 12 * HOUR_MS
            await until(lambda: node.is_settled, "it is fresh again")
            assert (await node.call("show", id=id))["state"] == "live"
            assert (await node.call("recall", text="aurora"))["hits"]

    run(main)
    assert compact(home)[1] > 0
    assert is_on_disk(home, SECRET), "the twin: where nothing ended, the text is found"


def test_an_expired_memory_is_neither_shown_nor_exported_before_the_sweep(tmp_path: Path) -> None:
    home = found(tmp_path, ("acme",)).member("acme")

    async def main() -> None:
        async with federation(home) as (acme,):
            id = (await acme.call("remember", text=SECRET))["id"]
            made = await acme.call("bundle", ids=[id])
            assert SECRET.encode() in base64.b64decode(made["bundle"])
            core, settings = (
                acme.node.peer.core,
                CapabilityRules(lives_ms={"acme": 1, "commons": 1}),
            )
            core.access.rules = RuleTable(settings, core.policies)
            assert not await recalled(acme, SECRET)
            held = acme.node.store.delta(DeltaId(bytes.fromhex(id)))
            assert held is not None
            assert held.delta.body, "its sweep is still to come"
            (entry,) = (await acme.call("log"))["entries"]
            shown = await acme.call("show", id=id)
            assert (entry["state"], entry["text"]) == ("expired", "")
            assert (shown["state"], shown["body"]) == ("expired", {})
            made = await acme.call("bundle", ids=[id])
            assert SECRET.encode() not in base64.b64decode(made["bundle"])

    run(main)
