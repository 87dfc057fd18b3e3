"""An idle link *rests*: it closes its stream, without affecting the protocol. The nodes use real
sockets and a short idle timeout."""

from __future__ import annotations

from collections.abc import Sequence
from contextlib import AsyncExitStack
from dataclasses import replace
from pathlib import Path

import pytest

from hive.node import clocks, listener
from hive.node.network.links import LinkConfig
from hive.node.peer_settings import peer_config
from hive.protocol.settings.reconciliation import ReconciliationConfig
from hive.wire.clock import HOUR_US, MILLISECOND_US
from tests.support.node.node_world import (
    Living,
    Skew,
    federation,
    found,
    living,
    run,
    settled,
    until,
)
from tests.support.transport.inspection import accepted_count

STEP_MS = 5_000
ROUND_COUNT = 2


@pytest.fixture(autouse=True)
def _links_rest_soon(monkeypatch: pytest.MonkeyPatch) -> None:
    config = LinkConfig(rest_after_us=400 * MILLISECOND_US, wake_interval_us=200 * MILLISECOND_US)
    monkeypatch.setattr(listener, "link_config", lambda settings: config)


def is_at_rest(nodes: Sequence[Living]) -> bool:
    """Whether all these nodes have links but no open stream."""
    links = [each.node.driver.links for each in nodes]
    return all(each is not None and 0 < len(each.peers) == each.resting_count for each in links)


async def until_at_rest(nodes: Sequence[Living]) -> None:
    await until(lambda: is_at_rest(nodes), "no stream is left")


def test_a_write_on_a_resting_link_is_delivered_at_once(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    """No periodic comparison is due during the test, so the write itself must wake the link."""
    hourly = ReconciliationConfig(round_interval_us=HOUR_US, round_rest_us=HOUR_US)
    monkeypatch.setattr(
        "hive.node.assembly.peer.peer_config",
        lambda settings: replace(peer_config(settings), reconciliation=hourly),
    )
    realm = found(tmp_path, ("acme", "bell"))

    async def main() -> None:
        async with federation(realm.member("acme"), realm.member("bell")) as nodes:
            for number, (writer, reader) in enumerate((nodes, nodes[::-1]) * ROUND_COUNT):
                await until_at_rest(nodes)
                assert all(each.is_settled for each in nodes)
                await until(
                    lambda: (
                        not any(
                            accepted_count(each.node.networking.listener.streams) for each in nodes
                        )
                    ),
                    "nobody has a stream open here",
                )
                told = await writer.call("remember", text=f"otter {number}", namespace="commons")
                await until(lambda: reader.holds(told["id"]), "it is there")  # noqa: B023

    run(main)


def test_two_nodes_stay_fresh_for_minutes_without_a_stream(tmp_path: Path, skew: Skew) -> None:
    realm = found(tmp_path, ("acme", "bell"))

    async def main() -> None:
        async with federation(realm.member("acme"), realm.member("bell")) as nodes:
            await until_at_rest(nodes)
            accepted = 0
            for _ in range(40):
                skew.ms += STEP_MS
                ages = [each.node.peer.core.freshness for each in nodes]
                await until(
                    lambda: all(age.age_us(clocks.read()) < 2 * STEP_MS * 1_000 for age in ages),  # noqa: B023
                    "the next statements are heard",
                )
                accepted += not is_at_rest(nodes)
            assert accepted <= 8, "only while replicas are still compared often"

    run(main)


def test_a_resting_link_to_a_restarted_node_is_reestablished(tmp_path: Path) -> None:
    realm = found(tmp_path, ("acme", "bell"))
    acme, bell = realm.member("acme"), realm.member("bell")

    async def main() -> None:
        async with AsyncExitStack() as stack:
            here = await stack.enter_async_context(living(acme))
            async with living(bell) as there:
                await settled([here, there])
                await until_at_rest([here, there])
            async with living(bell) as there:
                await settled([here, there])
                told = await here.call("remember", text="otters", namespace="commons")
                await until(lambda: there.holds(told["id"]), "it is there")

    run(main)


def test_a_revoked_node_learns_of_it_over_a_resting_link_and_is_disconnected(
    tmp_path: Path,
) -> None:
    realm = found(tmp_path, ("acme", "bell"))
    homes = realm.member("acme"), realm.member("bell"), realm.member("bell", "bell-2")

    async def main() -> None:
        async with federation(*homes) as nodes:
            acme, bell, revoked = nodes
            await until_at_rest(nodes)
            own = revoked.node.peer.core.own
            await bell.call("revoke", name="bell-2")
            for each in (acme, bell):
                links = each.node.driver.links
                assert links is not None
                await until(lambda: own.peer not in links.peers, "its link ended")  # noqa: B023
            await until(
                lambda: revoked.node.peer.core.live_chain(own.record, clocks.read()) is None,
                "it knows",
            )

    run(main)
