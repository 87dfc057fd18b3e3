"""An agent and its credentials are the same on the first node and on its full standbys."""

import sqlite3
from contextlib import closing

import pytest

from hive.client.signing.key_file import AgentKey
from hive.errors import StateError
from hive.node.node import running
from hive.node.standbys import replica
from simulations.benchmarks.fixtures.softhsm import temporary_token
from simulations.nodes import operators
from tests.support.custody import key_stores
from tests.support.node.shared_agents_world import (
    FIRST,
    ORDINARY,
    PARTNER,
    STANDBY,
    agents,
    issue,
    token_of,
    with_outsiders,
    with_standby,
    works,
    write,
)
from tests.support.ssh_agents import ssh_agent

pytestmark = pytest.mark.integration
each_custody = pytest.mark.parametrize("custody", ["keyring", "derived"])


@each_custody
def test_an_agent_keeps_its_token_and_its_memories_when_its_node_is_replaced(custody):
    @with_standby
    async def scenario(world):
        token = await issue(world, STANDBY, "scribe", custody)
        assert await works(world, FIRST, token)
        task = (await world.call(STANDBY, "task_token", bearer=token, task="run"))["token"]
        stored = await write(world, STANDBY, token)
        await world.settle()
        await world.remove(STANDBY)
        await world.call(FIRST, "revoke", name=STANDBY, reason="retired", wait_s=1)
        assert await works(world, FIRST, task)

        await operators.enrol_standby(world.machines[FIRST], world.add("acme-4"), STANDBY)
        await world.settle()
        assert await works(world, "acme-4", task)
        assert await world.call("acme-4", "token_list") == await world.call(FIRST, "token_list")
        await world.remove(FIRST)
        await world.jump(3)
        await world.advance(10)
        await world.call("acme-4", "forget", bearer=token, ids=[stored])
        assert not (await world.call("acme-4", "list", bearer=token))["memories"]


@each_custody
def test_a_key_can_be_rotated_on_either_node_also_while_the_other_is_off(custody):
    @with_standby
    async def scenario(world):
        token = await issue(world, FIRST, "scribe", custody)
        await write(world, FIRST, token)
        await world.call(STANDBY, "rotate", name="scribe")
        await write(world, FIRST, token)
        await world.stop(STANDBY)
        for _ in range(3):
            await world.call(FIRST, "rotate", name="scribe")
        await world.settle()
        await write(world, STANDBY, token)
        await world.call(STANDBY, "rotate", name="scribe", custody="file")
        await write(world, FIRST, token)
        listed = (await agents(world, FIRST))["scribe"]
        assert (listed["generation"], listed["key"]) == (5, "keyring")


def test_an_agent_that_works_on_the_standby_is_not_listed_as_idle():
    @with_standby
    async def scenario(world):
        await write(world, STANDBY, await issue(world, FIRST, "scribe"))
        await world.advance(61)
        assert not (await world.call(FIRST, "agents", prefix="scribe", idle_for_s=3_600))["agents"]


def test_an_agent_with_its_own_key_is_known_on_the_standby(tmp_path):
    with AgentKey.create(tmp_path / "scribe.key") as key:
        public_key = key.public_key

    @with_standby
    async def scenario(world):
        await world.call(FIRST, "agent_issue", name="scribe", public_key=public_key)
        assert (await agents(world, STANDBY))["scribe"]["key"] == "client"
        assert await works(world, STANDBY, await token_of(world, FIRST, "scribe"))


def test_a_revocation_ends_a_token_and_its_tasks_on_the_standby_before_it_returns():
    @with_standby
    async def scenario(world):
        token = await issue(world, FIRST, "scribe")
        task = (await world.call(FIRST, "task_token", bearer=token, task="run"))["token"]
        assert await works(world, STANDBY, task)
        assert (await world.call(FIRST, "token_revoke", id=token))["unreached"] == []
        assert not await works(world, STANDBY, token)
        assert not await works(world, STANDBY, task)


def test_a_returning_or_reverted_standby_never_accepts_a_revoked_token():
    @with_standby
    async def scenario(world):
        token = await issue(world, FIRST, "scribe")
        await world.snapshot(STANDBY)
        await world.crash(STANDBY)
        revoked = await world.call(FIRST, "token_revoke", id=token)
        assert revoked["unreached"] == [STANDBY]
        assert STANDBY in revoked["warnings"][0]
        for come_back in (world.restart, world.revert):
            await come_back(STANDBY)
            assert not await works(world, STANDBY, token)
            await world.advance(5)
            assert not await works(world, FIRST, token)


def test_a_new_standby_knows_a_revoked_agent_before_its_first_link():
    @with_standby
    async def scenario(world):
        tokens = [await issue(world, FIRST, name) for name in ("scribe", "clerk")]
        await world.call(FIRST, "revoke", name="scribe")
        machine = world.add("acme-4")
        invited = await world.call(FIRST, "invite", name=machine.name, standby=True)
        start = machine.start

        async def start_alone():
            home = machine.home
            with machine.command():  # as `hive join` does
                async with running(home, home.settings(), None, is_online=False) as node:
                    await node.standbys.pull_from(invited["addresses"])
            world.partition(machine.name)
            await start()

        machine.start = start_alone
        await operators.join_node(machine, invited["invite"])
        assert [await works(world, machine.name, token) for token in tokens] == [False, True]


def test_a_revocation_wins_over_a_token_that_arrives_later():
    @with_standby
    async def scenario(world):
        token = await issue(world, FIRST, "scribe")
        kind = world.node(FIRST).standbys.kinds["tokens"]
        rows = list(kind.rows())
        await world.call(FIRST, "token_revoke", id=token)
        await kind.merge(rows)
        assert not await works(world, FIRST, token)


def test_changes_in_a_stopped_home_reach_the_standby():
    @with_standby
    async def scenario(world):
        first = world.machines[FIRST]
        token = await issue(world, FIRST, "scribe")
        other = await token_of(world, FIRST, "scribe")
        await world.stop(FIRST)
        assert (await first.call_stopped("token_revoke", None, {"id": token}))["unreached"] == []
        assert not await works(world, STANDBY, token)
        with closing(sqlite3.connect(first.home.path / "tokens.sqlite")) as table, table:
            table.execute("DELETE FROM tokens")  # as release 0.8 revokes, after a rollback
        await first.call_stopped("agent_issue", None, {"name": "clerk"})
        new = await first.call_stopped("token_create", None, {"agent": "clerk"})
        await world.restart(FIRST)
        await world.advance(1)
        assert await works(world, STANDBY, new["token"])
        assert not await works(world, STANDBY, other)


@each_custody
def test_namesakes_from_a_partition_both_work_everywhere(custody):
    @with_standby
    async def scenario(world):
        world.partition(STANDBY)
        tokens = [await issue(world, node, "scribe", custody) for node in world.names]
        own, other = [(await agents(world, node))["scribe"]["inception"] for node in world.names]
        await world.settle()
        await world.advance(10)
        for node in world.names:
            for token in tokens:
                await write(world, node, token)
        assert (await agents(world, FIRST))["scribe"]["inception"] == own
        alias = f"scribe-{other[:8]}"
        assert (await world.call(FIRST, "rotate", name=alias))["is_old_key_ended"]
        assert (await world.call(FIRST, "revoke", name=alias))["subject"] == other
        await world.advance(1)
        assert [await works(world, STANDBY, token) for token in tokens] == [True, False]


def test_the_agents_of_a_promoted_node_survive_its_retirement():
    @with_outsiders
    async def scenario(world):
        tokens = [await issue(world, ORDINARY, name, name) for name in ("keyring", "derived")]
        await operators.promote(world.machines[FIRST], world.machines[ORDINARY])
        await world.advance(5)
        await world.remove(ORDINARY)
        await world.call(FIRST, "revoke", name=ORDINARY, reason="retired", wait_s=1)
        await world.advance(1)
        for token in tokens:
            await write(world, FIRST, token)
            await write(world, STANDBY, token)


def test_standbys_behind_nats_share_through_a_partner():
    @with_outsiders
    async def scenario(world):
        await world.remove(ORDINARY)
        world.cut(FIRST, STANDBY)
        await world.hide(FIRST, STANDBY)
        await world.advance(10)
        token = await issue(world, FIRST, "scribe")
        assert await works(world, STANDBY, token)
        assert (await world.call(STANDBY, "token_revoke", id=token))["unreached"] == []
        assert not await works(world, FIRST, token)
        assert not world.files_containing(PARTNER, "scribe")


def test_a_returning_standby_gets_only_what_it_lacks_in_several_pages(monkeypatch):
    monkeypatch.setattr(replica, "PAGE_BYTES", 2_000)

    @with_standby
    async def scenario(world):
        sent = []
        for batch in "ab":
            sent.clear()
            await world.stop(STANDBY)
            items = [{"name": f"{batch}{number}"} for number in range(40)]
            await world.call(FIRST, "agent_issue_many", items=items, tokens=True)
            await world.stop(FIRST)  # which forgets what it has not pushed
            await world.restart(FIRST)
            kind = world.node(FIRST).standbys.kinds["agents"]
            kind.records = lambda key, records=kind.records: sent.append(key) or records(key)
            await world.restart(STANDBY)
            assert await world.node(STANDBY).standbys.catch_up() == []
            assert len(set(sent)) == len(items)
        assert world.node(STANDBY).agents.table.size() == 80
        assert await world.call(STANDBY, "token_list") == await world.call(FIRST, "token_list")


def test_a_standby_that_cannot_store_a_revocation_is_named_and_catches_up():
    @with_standby
    async def scenario(world):
        async def codes():
            return [
                finding["code"] for finding in (await world.call(STANDBY, "doctor"))["findings"]
            ]

        token = await issue(world, FIRST, "scribe")
        world.fill_disk(STANDBY, "tokens.sqlite")
        assert (await world.call(FIRST, "token_revoke", id=token))["unreached"] == [STANDBY]
        assert {"standby_state_failed", "token_revocations_unsaved"} <= {*await codes()}
        world.repair_disk(STANDBY)
        await world.advance(31)
        assert not await works(world, STANDBY, token)
        assert not {"standby_state_failed", "token_revocations_unsaved"} & {*await codes()}


@pytest.mark.parametrize("is_standby_off", [False, True])
def test_an_issuer_lists_and_revokes_another_nodes_reader(is_standby_off):
    @with_outsiders
    async def scenario(world):
        tokens = [await issue(world, ORDINARY, name, name) for name in ("keyring", "derived")]
        await world.advance(1)
        if is_standby_off:
            await world.stop(STANDBY)
        await world.call(ORDINARY, "rotate", name="node")
        await world.advance(5)
        if is_standby_off:
            await world.stop(FIRST)  # it loses its unsent changes
            await world.restart(FIRST)
            await world.advance(15)
            await world.settle()
            await world.advance(5)
        for issuer, name, token in zip(
            (FIRST, STANDBY), ("keyring", "derived"), tokens, strict=True
        ):
            listed = (await agents(world, issuer, "other_agents"))[name]
            assert (listed["node"], listed["revoked"]) == (ORDINARY, False)
            assert not await works(world, issuer, token)
            await world.call(issuer, "revoke", name=name)
            await world.advance(1)
            assert not await works(world, ORDINARY, token)

        await issue(world, ORDINARY, "me", "derived")
        whole = await world.call(FIRST, "agents")
        pages = [await world.call(FIRST, "agents", limit=1)]
        while after := pages[-1]["next"]:
            pages.append(await world.call(FIRST, "agents", limit=1, after=after))
        for key in ("agents", "other_agents"):
            assert [agent for page in pages for agent in page[key]] == whole[key]
        own = (await agents(world, FIRST))["me"]["inception"]
        with pytest.raises(StateError) as caught:
            await world.call(FIRST, "revoke", name="me", dry_run=True)
        assert f"me#{own[:8]} (this node's agent me)" in caught.value.hint


@pytest.mark.slow
def test_a_standby_gets_only_the_location_of_a_key_in_a_device(pytestconfig, tmp_path):
    key_stores.require(pytestconfig, "softhsm2-util")

    async def scenario(world):
        await world.call(FIRST, "agent_issue", name="scribe", custody=uri)
        token = await token_of(world, FIRST, "scribe")
        await write(world, STANDBY, token)
        assert [key.uri for key in world.node(STANDBY).keyring.material("agent-scribe")] == [
            uri,
            uri,
        ]
        await world.call(STANDBY, "rotate", name="scribe")
        await write(world, FIRST, token)

    with temporary_token(tmp_path) as uri:
        with_standby(scenario)


def test_an_agent_in_ssh_agent_writes_on_a_standby_that_has_its_key(monkeypatch, tmp_path_factory):
    async def scenario(world):
        await world.call(FIRST, "agent_issue", name="scribe", ssh_keys=["a", "b"])
        token = await token_of(world, FIRST, "scribe")
        await write(world, STANDBY, token)
        await world.call(STANDBY, "rotate", name="scribe", ssh_key="c")
        await write(world, FIRST, token)

    seeds = {name: name.encode() * 32 for name in "abc"}
    with ssh_agent(tmp_path_factory.mktemp("ssh"), seeds) as socket:
        monkeypatch.setenv("SSH_AUTH_SOCK", str(socket))
        with_standby(scenario)


@pytest.mark.parametrize("custody", ["keyring", "derived"])
def test_a_rotation_keeps_the_writes_of_an_absent_standby_and_then_ends_the_old_keys(custody):
    @with_standby
    async def scenario(world):
        token = await issue(world, FIRST, "scribe", custody)
        old = world.node(FIRST).agents.signed("scribe").id
        world.partition(STANDBY)
        written = {await write(world, STANDBY, token)}
        for _ in range(2):
            assert not (await world.call(FIRST, "rotate", name="scribe"))["is_old_key_ended"]
        await world.jump(3)
        await world.advance(12)
        written.add(await write(world, STANDBY, token))
        await world.settle()
        await world.advance(65)
        written.add(await write(world, STANDBY, token))
        await world.settle()
        for node in (FIRST, STANDBY):
            memories = (await world.call(node, "list"))["memories"]
            assert {memory["id"] for memory in memories} == written
            assert world.node(node).records.is_revoked(old)
