"""Rotation and renewal on nodes without the issuer's key, which never revive a revoked identity.
The tests use invited nodes, and requests signed with stolen keys."""

from __future__ import annotations

import dataclasses
from pathlib import Path

import pytest
import trio

from hive.errors import NotPermitted, Refused, TransportError
from hive.node.home import Home
from hive.node.issuer.cosigning import LATE_MS_MAX
from hive.trust.capability import ALL_ACTIONS, FOREVER_MS, Capability
from hive.trust.crypto.keys import Ed25519Key
from tests.node.identity.helpers import SAY, Thief, invited
from tests.support.node.node_world import (
    found,
    living,
    run,
    settled,
    until,
)

pytestmark = pytest.mark.virtual_time


def test_an_invited_node_and_its_agent_rotate_and_renew_through_the_issuer(
    tmp_path: Path,
) -> None:
    async def main() -> None:
        async with invited(tmp_path) as (one, two, home):
            ids = [(await two.call("remember", text="before", **SAY))["id"]]
            identity = two.node.peer.core.own.inception
            for name in ("node", "scout"):
                assert (await two.call("rotate", name=name))["is_old_key_ended"]
                ids.append((await two.call("remember", text=f"{name} rotated", **SAY))["id"])
            before = (await two.call("agents"))["agents"][0]
            renewed = await two.call("agent_renew", name="scout")
            assert renewed["not_after_ms"] > before["not_after_ms"]
            assert renewed["generation"] == 1
            await until(lambda: all(one.holds(each) for each in ids), "the issuer's node has all")
            assert (await two.call("doctor"))["findings"] == []
        async with living(home) as two:
            assert two.node.peer.core.own.inception == identity
            told = await two.call("log")
            assert [entry["state"] for entry in told["entries"]] == ["live"] * 3

    run(main)


def test_a_peer_can_first_meet_a_node_after_its_rotation(tmp_path: Path) -> None:
    realm = found(tmp_path, ("acme", "bell"), threshold=1)
    acme, bell = realm.member("acme"), realm.member("bell")

    async def main() -> None:
        async with living(acme) as one:
            await one.call("rotate", name="node")
            await one.call("rotate", name="node")
            async with living(bell) as other:
                await settled([one, other])

    run(main)


def test_nothing_acknowledged_is_lost_while_keys_rotate(tmp_path: Path) -> None:
    async def main() -> None:
        async with invited(tmp_path) as (one, two, _):
            ids: list[str] = []
            is_over = False

            async def write() -> None:
                while not is_over:
                    ids.append((await two.call("remember", text=f"{len(ids)}", **SAY))["id"])

            async with trio.open_nursery() as nursery:
                for _ in range(4):
                    nursery.start_soon(write)
                for name in ("scout", "node", "scout"):
                    await two.call("rotate", name=name)
                is_over = True
            assert len(ids) > 10
            assert all(two.holds(each) for each in ids)
            await until(lambda: all(one.holds(each) for each in ids), "the issuer's node has all")

    run(main)


def test_without_the_issuer_a_rotation_changes_nothing_and_says_what_it_needs(
    tmp_path: Path,
) -> None:
    homes: list[Home] = []

    async def joined() -> None:
        async with invited(tmp_path) as (_, _, home):
            homes.append(home)

    async def alone() -> None:
        async with living(homes[0], is_online=False) as two:
            for name in ("node", "scout"):
                with pytest.raises(TransportError, match="issuer") as caught:
                    await two.call("rotate", name=name)
                assert "must be up" in caught.value.hint
            with pytest.raises(TransportError, match="not renewed"):
                await two.call("agent_renew", name="scout")
            assert [each["generation"] for each in (await two.call("agents"))["agents"]] == [0]

    run(joined)
    run(alone)


def test_a_revoked_agent_cannot_return_with_its_precommitted_key(tmp_path: Path) -> None:
    """Threat (key thief): Returning with a stolen successor key.
    Defence: The issuer refuses remote rotation of a revoked identity.
    """

    async def main() -> None:
        async with invited(tmp_path) as (one, two, _):
            thief = Thief(one, two)
            await one.call("revoke", name="scout")
            reply, made = thief.ask(thief.next())
            assert (reply.records, made) == ((), b"")
            assert "revoked" in reply.refusal
            with pytest.raises(NotPermitted, match="revoked"):
                await two.call("rotate", name="scout")

    run(main)


def test_a_remote_rotation_changes_only_the_keys(tmp_path: Path) -> None:
    async def main() -> None:
        async with invited(tmp_path) as (one, two, _):
            thief = Thief(one, two)
            fair = thief.next()
            wide = (Capability("commons", ALL_ACTIONS, (), (), FOREVER_MS),)
            stranger = Ed25519Key(b"7" * 32)
            attacks = {
                "a rotation may": dataclasses.replace(fair, capabilities=wide),
                "does not commit": dataclasses.replace(fair, key=stranger.public),
                "unknown to this node": dataclasses.replace(fair, previous=b"x" * 32),
                "in the past": thief.next(late_ms=LATE_MS_MAX + 60_000),
                "in the future": thief.next(late_ms=-60_000),
            }
            for why, record in attacks.items():
                key = stranger if record.key == stranger.public else None
                reply, made = thief.ask(record, key)
                assert (made, why in reply.refusal) == (b"", True), (why, reply.refusal)
            assert "does not commit" in thief.ask(fair, stranger)[0].refusal
            assert one.node.metrics.counts["renewals_refused"] == len(attacks) + 1
            reply, made = thief.ask(fair)
            assert made
            await one.node.admit([made])
            again, minted = thief.ask(thief.next())
            assert (again.records[-1], minted) == (made, b"")

    run(main)


def test_a_retired_agent_cannot_rotate(tmp_path: Path) -> None:
    async def main() -> None:
        async with invited(tmp_path) as (one, _, _):
            await one.call("rotate", name="me")
            await one.call("revoke", name="me", reason="retired")
            with pytest.raises(NotPermitted, match="permanently retired"):
                await one.call("rotate", name="me")
            with pytest.raises(Refused, match="revoked"):
                await one.call("remember", text="x", agent="me", namespace="commons/notes")

    run(main)
