"""A repository with a new origin or on a new disk continues its project."""

from unittest.mock import Mock

import pytest

from cli.start.sharing.steps import Sharing, _change_lines, _erasure_line
from tests.support.hosts.team import Clone, come_to_rest

pytestmark = pytest.mark.integration

TRANSFER = {"origin": "1" * 16}
CHANGES = {
    "origin": ({}, TRANSFER | {"name": "store"}),
    "fresh clone": ({}, TRANSFER | {"path": "fresh"}),
    "disk": (
        {"origin": "", "history": "first", "inode": "a" * 16},
        {"path": "b", "inode": "b" * 16},
    ),
}


@pytest.fixture
def as_in_release_7(monkeypatch):
    """Until `undo`, a continued project keeps two entries."""
    with monkeypatch.context() as patch:
        patch.setattr("hive.api.admin.sharing.continued_by_binding", lambda *_: [])
        yield patch


@pytest.mark.parametrize("change", CHANGES)
def test_a_continued_project_offers_all_its_memories(team, change):
    @team
    async def scenario(world, ann, bob):
        before, after = CHANGES[change]
        ann.repository |= before
        await ann.store("before")
        old = await ann.call("project_status")
        ann.repository |= after
        await ann.store("meanwhile")
        planned = await ann.call("project_bind", namespace=old["namespace"], dry_run=True)
        assert f"continues the project {old['project']}" in _change_lines(planned, old)[0]
        await ann.call("project_bind", namespace=old["namespace"])
        await ann.store("later")
        await ann.share_with(bob)
        assert await ann.seen() == await bob.seen() == ["before", "later", "meanwhile"]


@pytest.mark.parametrize("upgrade", ["before the transfer", "before the stop", "after the stop"])
def test_a_withdrawal_after_a_transfer_leaves_the_private_memories(team, as_in_release_7, upgrade):
    async def reach(moment, world, node):
        if moment == upgrade:
            as_in_release_7.undo()
            await world.stop(node)
            await world.restart(node)
            await world.settle()

    @team
    async def scenario(world, ann, bob):
        await bob.store("private first")
        shared = await ann.share_with(bob)
        await bob.store("shared first")
        await reach("before the transfer", world, bob.node)
        bob.repository |= TRANSFER
        await bob.call("project_bind", namespace=shared)
        await reach("before the stop", world, bob.node)
        await bob.call("project_unshare")
        await reach("after the stop", world, bob.node)
        await world.stop(bob.node)
        await world.settle()
        await bob.call("forget_matching", prefix=shared, org=bob.org)
        await come_to_rest(world)
        old_clone = Clone(world, bob.node)
        assert await bob.seen() == await old_clone.seen() == ["private first", "shared first"]
        assert not await ann.texts()


def test_a_project_continues_after_two_transfers_and_resumes_in_a_fresh_clone(team):
    @team
    async def scenario(world, ann, bob):
        shared = await ann.share_with(bob)
        for digit in "12":
            bob.repository |= {"origin": digit * 16}
            await bob.store(digit)
        assert f"--namespace {shared}` continues with all" in (await bob.call("project"))["stall"]
        await bob.call("project_bind", namespace=shared)
        await bob.call("project_unshare")
        await bob.store("3")
        bob.repository |= {"origin": "3" * 16, "path": "fresh"}
        await bob.call("project_bind", namespace=shared)
        await world.settle()
        assert await ann.seen() == await bob.seen() == ["1", "2", "3"]


@pytest.mark.parametrize("is_off", [False, True])
def test_a_continued_project_is_off_unless_it_was_turned_on_after_the_transfer(team, is_off):
    @team
    async def scenario(world, ann, _):
        await ann.store("before")
        old = await ann.call("project_switch", is_off=True)
        await world.advance(1)
        ann.repository |= TRANSFER
        await ann.call("project_switch", is_off=is_off)
        assert (await ann.call("project_bind", namespace=old["namespace"]))["is_off"] == is_off


def test_a_transfer_does_not_offer_a_project_that_the_person_has_declined(team):
    @team
    async def scenario(_, ann, bob):
        template = await ann.share_with(bob)
        bob.repository |= TRANSFER
        await bob.store("for a client")
        client = (await bob.call("project_unshare"))["namespace"]
        bob.repository |= {"origin": "2" * 16}
        notice = (await bob.call("project"))["stall"]
        assert client in notice
        assert template not in notice


def test_a_doubled_project_shares_no_more_until_the_person_confirms(team, as_in_release_7):
    @team
    async def scenario(world, ann, bob):
        await ann.store("zqbefore")
        private = await ann.namespace()
        ann.repository |= TRANSFER
        await ann.call("project_bind", namespace=private)
        shared = await ann.share_with(bob)
        as_in_release_7.undo()
        old_clone = Clone(world, ann.node)
        old_clone.repository["path"] = "old"
        await old_clone.store("zqold clone")
        await come_to_rest(world)
        assert not await bob.texts()
        assert (await ann.call("project_status"))["private_count"] == 2
        await ann.call("project_bind", namespace=shared)
        await world.settle()
        assert await bob.texts() == ["zqbefore", "zqold clone"]


def said_by_stop(status):
    lines = []
    session = Mock(call=Mock(return_value=status), say=lines.append)
    Sharing(session, Mock(), is_dry_run=False, is_confirmed=True).stop()
    return "\n".join(lines)


def test_a_change_names_the_partners_and_the_other_projects_that_it_affects(team):
    @team
    async def scenario(world, ann, bob):
        shared = await ann.share_with(bob)
        status = await bob.call("project_status")
        assert "hive forget" in _erasure_line(status, shared)
        remote = status | {"has_other_nodes": True, "servers": ["hub"]}
        assert "let your other machines come online" in _erasure_line(remote, shared)
        assert "Do not erase" not in said_by_stop(status)
        assert "Do not erase" in said_by_stop(status | {"pending_count": 1})
        departed = said_by_stop(status | {"state": "paused_departed"})
        assert "`hive org forget`" in departed
        assert "hive forget" not in departed
        same = await bob.call("project_bind", namespace=shared, dry_run=True)
        assert not _change_lines(same, status)
        other = await bob.call("project_bind", namespace="commons/shop", dry_run=True)
        assert f"ends your sharing with acme in {shared}" in _change_lines(other, status)[0]

        await Clone(world, bob.node, "blog").call("project_bind", namespace=shared)
        line = _erasure_line(await bob.call("project_status"), shared)
        assert "You still share blog-" in line
        assert "hive forget" not in line
