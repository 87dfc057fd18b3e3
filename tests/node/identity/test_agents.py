"""Agents with derived keys: issued in batches, loaded on use, renewed, rotated and revoked."""

import json

import pytest
import trio

from hive import (
    ConfigError,
    NotPermitted,
    Refused,
    StateError,
    Unauthenticated,
)
from hive.api.admin import agents as admin
from hive.api.service import Api
from hive.node.credentials.tokens import token_hash
from hive.node.identity import agents
from hive.trust.records import AgentRecord
from hive.trust.verification import org_records as shelf
from tests.api.admin.test_agents import joined
from tests.node.identity.agents_helpers import items, names, on_node, writes
from tests.support.node.node_world import HOUR_MS, federation, found, living, run, settled, until

pytestmark = pytest.mark.virtual_time


def test_single_agents_get_derived_keys_once_the_keyring_is_large(home, monkeypatch):
    monkeypatch.setattr(admin, "KEY_FILE_COUNT", 7)

    async def issue(one):
        made = [await one.call("agent_issue", **each) for each in items(3)]
        assert [each["key"] for each in made] == ["keyring", "derived", "derived"]
        for each in made:
            await writes(one, each["name"])
            with pytest.raises(StateError, match="already exists"):
                await one.call("agent_issue", name=each["name"], custody="file")

    on_node(home, issue)


@pytest.mark.parametrize(
    ("bad", "error"),
    [
        ({"name": "me"}, StateError),
        ({"name": "u000"}, ConfigError),
        ({"name": "a/b"}, ConfigError),
        ({"name": "x", "capabilities": [{"prefix": "far", "actions": ["recall"]}]}, NotPermitted),
    ],
)
def test_one_invalid_item_refuses_the_whole_batch(home, bad, error):
    async def issue(one):
        with pytest.raises(error):
            await one.call("agent_issue_many", items=[*items(120), bad])
        assert await names(one) == ["me"]

    on_node(home, issue)


def test_the_least_recently_used_agent_is_unloaded_and_loaded_again(home, monkeypatch, skew):
    monkeypatch.setattr(agents, "ACTIVE_COUNT_MAX", 2)
    evict = shelf.Shelf.evict
    monkeypatch.setattr(shelf.Shelf, "evict", lambda self, _, *rest: evict(self, 2, *rest))

    async def use(one):
        await one.call("agent_issue_many", items=items(12))
        for each in (*items(12), *items(2)):
            await writes(one, each["name"])
        assert one.node.agents.active_count == 2
        assert len(one.node.peer.core.trust.records_of(AgentRecord)) <= 7
        skew.ms += agents.IDLE_AFTER_MS + 1
        await one.node.renewer.renew_what_is_due()
        assert one.node.agents.active_count == 0

    on_node(home, use)


def test_only_the_agent_that_calls_is_renewed(home, skew):
    on_node(home, lambda one: one.call("agent_issue_many", items=items(2)))
    skew.ms += 9 * 24 * HOUR_MS

    async def use(one):
        granted = one.node.metrics.counts["renewals_granted"]
        async with trio.open_nursery() as nursery:
            for _ in range(3):
                nursery.start_soon(writes, one, "u001")
        assert one.node.metrics.counts["renewals_granted"] == granted + 1
        listed = (await one.call("agents", prefix="u"))["agents"]
        assert [each["valid"] for each in listed] == [False, True]
        assert await one.call("token_create", agent="u000")

    on_node(home, use)


def test_an_agent_with_a_derived_key_can_be_rotated_moved_to_a_key_file_and_revoked(home):
    async def rotate(one):
        await one.call("agent_issue_many", items=items(3))
        first = await writes(one, "u000")
        await one.call("keys_reseed")
        for _ in range(2):
            assert (await one.call("rotate", name="u000"))["is_old_key_ended"]
        await writes(one, "u000")
        assert one.holds(first)
        signer = one.node.signers.named("agent-u000")
        assert signer.public == one.node.signers.derived.new("u000", 2).public
        await one.call("rotate", name="u001", custody="file")
        await one.call("revoke", name="u002")

    async def check(one):
        for name in ("u000", "u001"):
            await writes(one, name)
        with pytest.raises(Refused, match="revoked"):
            await writes(one, "u002")
        with pytest.raises(StateError, match="already exists"):
            await one.call("agent_issue_many", items=items(3)[2:])
        listed = (await one.call("agents", prefix="u"))["agents"]
        assert [(each["key"], each["generation"], each["revoked"]) for each in listed] == [
            ("derived", 2, False),
            ("keyring", 1, False),
            ("derived", 0, True),
        ]

    on_node(home, rotate)
    on_node(home, check)


def test_idle_agents_are_renewed_after_the_issuer_key_rotates(home):
    async def rotate(one):
        await one.call("agent_issue_many", items=items(2))
        await one.call("org_rotate", key="issuer")
        await one.node.renewer.renew_what_is_due()
        assert not one.node.agents.is_leaving_former_issuer
        for name in ("u000", "u001"):
            chain = one.node.peer.core.trust.chain_of(one.node.agents.signed(name).id)
            assert chain.subjects[1].generation == 1

    on_node(home, rotate)


def test_tokens_of_an_earlier_release_move_into_the_table(home):
    agent = on_node(home, lambda one: one.call("agents"))["agents"][0]
    row = {"agent": "me", "inception": agent["inception"], "created_at_ms": 1, "expires_at_ms": 0}
    rows = [{"sha256": token_hash(each), "label": "", **row} for each in ("hive_a", "hive_b")]
    (home.path / "tokens.json").write_text(json.dumps(rows))
    on_node(home, lambda one: one.call("token_revoke", id="hive_a"))

    async def check(one):
        assert Api(one.node).authenticate("hive_b").agent.hex() == agent["inception"]
        with pytest.raises(Unauthenticated):
            Api(one.node).authenticate("hive_a")

    on_node(home, check)


def test_a_node_with_issue_agent_renews_an_expiring_agent_on_use(tmp_path, skew):
    realm = found(tmp_path, ("acme",))
    deputy = [{"prefix": "acme", "actions": ["issue_agent", "remember", "recall"]}]

    async def main():
        async with federation(realm.member("acme")) as (one,):
            home = await joined(realm, one, "acme-2", capabilities=deputy)
            async with living(home) as two:
                await settled([one, two])
                await two.call("agent_issue_many", items=items(2, "acme"), hours=1)
                before = two.node.agents.signed("u000").id
                skew.ms += HOUR_MS - 60_000
                await settled([one, two])
                id = await writes(two, "u000", "acme")
                assert two.node.agents.signed("u000").id != before
                await until(lambda: one.holds(id), "the write is replicated")

    run(main)


def test_rotating_a_node_keeps_the_agents_that_it_issued(tmp_path, monkeypatch):
    monkeypatch.setattr(agents, "COMMIT_COUNT", 2)
    realm = found(tmp_path, ("acme",))

    async def main():
        async with federation(realm.member("acme")) as (one,):
            home = await joined(realm, one, "acme-2", writer=True)
            async with living(home) as two:
                await settled([one, two])
                await two.call("agent_issue_many", items=items(4, "acme"))
                ids = [await writes(two, "u000", "acme")]
                await two.call("revoke", name="u001")
                assert (await two.call("rotate", name="node"))["is_old_key_ended"]
                await settled([one, two])
                ids += [await writes(two, name, "acme") for name in ("u000", "u003")]
                ids.append((await two.call("remember", text="with a key file"))["id"])
                with pytest.raises(Refused, match="revoked"):
                    await writes(two, "u001", "acme")
                await until(lambda: all(map(one.holds, ids)), "the writes are replicated")

    run(main)
