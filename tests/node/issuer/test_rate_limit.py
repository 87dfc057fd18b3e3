"""A stolen key can be renewed only a limited number of times. The requests go to a live issuer."""

from __future__ import annotations

from pathlib import Path

import pytest

from hive.errors import NotPermitted
from hive.node.home import Home, initialise
from hive.node.identity.records import FreshKeys, agent_renewal, new_identity_request
from hive.node.issuer.rate_limit import IssuanceLimit, IssuanceLimitConfig
from hive.node.node import Node
from hive.trust.envelope import parse_untrusted
from hive.wire.ids import RecordId
from tests.support.node.node_world import HOUR_MS, Living, Skew, living, run

ENDLESS = IssuanceLimitConfig(identity_count_max=10_000, rebirth_count_max=10_000)
DAY_MS = 24 * HOUR_MS


def laptop(tmp_path: Path) -> Home:
    initialise(tmp_path / "home", listen="127.0.0.1:0")
    return Home(tmp_path / "home")


def bounded(node: Node, **bounds: int) -> None:
    """Changes the issuer's limits."""
    node.identity.issuer_service.allowance = IssuanceLimit(
        node.peer.core.trust, IssuanceLimitConfig(**bounds)
    )


async def renewed(node: Node, name: str, times: int) -> tuple[int, str]:
    """How many renewals a stolen agent key gets, and the reason for the first refusal."""
    newest = node.identity.renewal.agents()[name].id
    for granted in range(times):
        letter = agent_renewal(node.signers.named(f"agent-{name}"), newest)
        reply, record = node.identity.issuer_service.renew(letter)
        if not record:
            return granted, reply.refusal
        await node.admit([record])
        newest = RecordId(parse_untrusted(record).id)
    return times, ""


async def copied(node: Node, times: int) -> tuple[int, str]:
    """How many new identities a stolen node key gets, and the reason for the first refusal."""
    own = node.peer.core.own.record
    for granted in range(times):
        reply, record = node.identity.issuer_service.renew(
            new_identity_request(node.keyring, own, FreshKeys.draw())
        )
        if not record:
            return granted, reply.refusal
        await node.admit([record])
    return times, ""


def test_renewals_of_a_stolen_agent_key_are_limited_per_day(tmp_path: Path, skew: Skew) -> None:
    """Threat (key thief): Endless renewals.
    Defence: Daily limits per identity and organisation.
    """
    home = laptop(tmp_path)
    most = IssuanceLimitConfig().identity_count_max

    async def stolen() -> None:
        async with living(home, is_online=False) as one:
            await one.call("agent_issue", name="other")
            granted, why = await renewed(one.node, "me", most + 5)
            assert granted == most - 1  # its first record counts too
            assert "hive revoke me" in why
            assert one.node.metrics.counts["renewals_refused"] == 1
            assert (await renewed(one.node, "other", 1))[0] == 1
            with pytest.raises(NotPermitted, match=f"renewed {most} times within a day"):
                await one.call("agent_renew", name="me")

    async def after_a_restart() -> None:
        async with living(home, is_online=False) as one:
            assert (await renewed(one.node, "me", 1))[0] == 0

    async def next_day() -> None:
        async with living(home, is_online=False) as one:
            assert (await renewed(one.node, "me", 1))[0] == 1

    run(stolen)
    run(after_a_restart)
    skew.ms = DAY_MS
    run(next_day)


def test_without_the_limit_a_stolen_key_is_renewed_for_ever(tmp_path: Path) -> None:
    home = laptop(tmp_path)

    async def main() -> None:
        async with living(home, is_online=False) as one:
            one.node.identity.issuer_service.allowance = IssuanceLimit(
                one.node.peer.core.trust, ENDLESS
            )
            many = 2 * IssuanceLimitConfig().identity_count_max
            assert await renewed(one.node, "me", many) == (many, "")
            many = 4 * IssuanceLimitConfig().rebirth_count_max
            assert await copied(one.node, many) == (many, "")

    run(main)


def test_a_stolen_node_key_gets_only_a_limited_number_of_new_identities(tmp_path: Path) -> None:
    home = laptop(tmp_path)

    async def main() -> None:
        async with living(home, is_online=False) as one:
            granted, why = await copied(one.node, 40)
            assert granted == IssuanceLimitConfig().rebirth_count_max
            assert "hive revoke" in why

    run(main)


async def _spent(one: Living) -> None:
    for name in ("ann", "bob"):
        await one.call("agent_issue", name=name)
    bounded(one.node, org_count_max=6)  # the node, me, ann and bob have one each


def test_many_stolen_keys_together_are_limited_by_their_organisations_quota(
    tmp_path: Path,
) -> None:
    home = laptop(tmp_path)

    async def main() -> None:
        async with living(home, is_online=False) as one:
            await _spent(one)
            assert (await renewed(one.node, "ann", 1))[0] == 1
            assert (await renewed(one.node, "bob", 1))[0] == 1
            granted, why = await renewed(one.node, "me", 1)
            assert (granted, "organisation was issued 6 records" in why) == (0, True)
            assert "revoke any agents" in why
            bounded(one.node)
            assert (await renewed(one.node, "me", 1))[0] == 1

    run(main)
