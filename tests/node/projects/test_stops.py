"""When a project leaves a namespace, nothing more reaches it unasked, and no text is lost."""

import pytest

from hive.errors import NotFound, Refused, StateError
from hive.node import config
from simulations.nodes import operators
from tests.support.hosts.team import come_to_rest

pytestmark = pytest.mark.integration

OTHER = "commons/shop"
STOPPED = "no longer shared"


async def history(person, id):
    return [memory["text"] for memory in (await person.read("history", id=id))["memories"]]


async def go_offline(world, person):
    """The machine then queues what it writes in a shared namespace."""
    await world.stop(person.node)
    config.amend(world.machines[person.node].home.config_file, outbox=True)
    world.partition(person.node)
    await world.restart(person.node)


async def queued_states(person):
    return [entry["state"] for entry in (await person.call("outbox_list"))["entries"]]


@pytest.mark.parametrize("has_new_partners", [False, True])
def test_only_a_write_that_names_the_left_namespace_reaches_it(team, has_new_partners):
    @team
    async def scenario(world, ann, bob):
        theirs = await ann.store("Prices are in euros")
        shared = await ann.share_with(bob)
        theirs = await bob.id_of("Prices are in euros")
        own = await bob.store("Deploy on Fridays")
        doomed = await bob.store("zqdoomed")
        rights = [{"prefix": shared, "actions": ["remember", "recall"]}]
        await bob.call("agent_issue", name="job", capabilities=rights)
        await bob.call("project_unshare")
        if has_new_partners:
            await bob.call("project_bind", namespace=OTHER)

        for operation in ("dispute", "confirm"):
            with pytest.raises(StateError, match=STOPPED) as caught:
                await bob.call(operation, id=theirs, because="zqsecret")
            assert caught.value.hint.endswith(await bob.namespace())
        with pytest.raises(StateError, match=STOPPED):
            await bob.call("remember", agent="job", text="zqsecret")
        await bob.call("dispute", id=own, because="zqown doubt")
        await bob.call("update", id=own, text="zqown edit")
        await bob.call("forget", ids=[doomed])
        named = await bob.call("dispute", id=theirs, because="zqfarewell", namespace=shared)
        assert "its holders receive this" in named["warnings"][0]
        await come_to_rest(world)
        assert await ann.texts(shared) == ["Deploy on Fridays", "Prices are in euros"]
        assert not await ann.has_on_disk("zqsecret")
        assert await ann.has_on_disk("zqown") == has_new_partners  # the commons reach her too
        assert await ann.has_on_disk("zqfarewell")


def test_an_id_that_the_caller_may_not_read_is_unknown_after_a_stop_too(team):
    @team
    async def scenario(world, ann, bob):
        await ann.store("Prices are in euros")
        await ann.share_with(bob)
        ids = [await bob.id_of("Prices are in euros"), await bob.store("Mine"), "ab" * 32]
        rights = [{"prefix": "bell/other", "actions": ["remember", "recall", "link", "supersede"]}]
        await bob.call("agent_issue", name="job", capabilities=rights)
        await bob.call("project_unshare")
        for operation, arguments in (("dispute", {"because": "No"}), ("update", {"text": "No"})):
            answers = set()
            for id in ids:
                with pytest.raises(NotFound) as caught:
                    await bob.call(operation, agent="job", id=id, **arguments)
                answers.add((str(caught.value).replace(id, "ID"), caught.value.hint))
            assert len(answers) == 1


def test_a_proposal_from_before_the_stop_is_not_carried_out(team):
    @team
    async def scenario(world, ann, bob):
        await operators.enable_governance(world.machines[ann.node])
        shared = await ann.share_with(bob)
        source = f'namespace = "{shared}"\n[approval]\napprovers = ["acme"]\nactions = ["remember"]'
        policy = await ann.call("policy_propose", source=source, approve=True)
        await world.settle()
        await bob.call("policy_approve", id=policy["id"])
        await world.advance(60)
        with pytest.raises(Refused, match="approval_required"):
            await bob.store("zqproposed")
        await world.settle()
        (action,) = (await ann.call("policy_pending"))["actions"]
        world.partition(bob.node)
        await ann.call("policy_approve", id=action["id"])
        await bob.call("project_unshare")
        await come_to_rest(world)
        assert not await ann.texts()
        assert STOPPED in str(await bob.call("policy_action", id=action["id"]))


@pytest.mark.parametrize("is_handed_in", [True, False])
def test_a_lost_machines_writes_are_restored_privately(team, is_handed_in):
    @team
    async def scenario(world, ann, bob, desk):
        edited = await ann.store("Deploy on Fridays")
        outdated = await ann.store("port 1", key="port")
        await ann.share_with(bob)
        await come_to_rest(world)
        world.partition(desk.node)
        await ann.call("project_unshare")
        late = await desk.store("zqdraft")
        await desk.call("update", id=late, text="zqcontract")
        await desk.call("dispute", id=late, because="zqdoubt")
        await desk.call("update", id=edited, text="zqnever on Fridays")
        await desk.store("zqport 2", key="port")
        await world.advance(1)
        await ann.store("port 3", key="port")
        await world.remove(desk.node)
        source = str(world.machines[desk.node].home.store)
        if is_handed_in:
            await ann.call("retire", name=desk.node, sources=[source], accept_losses=True)
        else:
            done = await ann.call("repair", backup=source, wait_s=1)
            assert f"unsent writes of {desk.node} were left out" in str(done["warnings"])
            await ann.call("revoke", name=desk.node, wait_s=1)
            await ann.call("repair", backup=source, wait_s=1)
        restored = await ann.call("cut_off_restore", all=True)
        assert restored["restored_count"] == (0 if is_handed_in else 5)
        await come_to_rest(world)

        assert await ann.seen() == ["port 3", "zqcontract", "zqnever on Fridays"]
        assert await history(ann, outdated) == ["port 3", "zqport 2", "port 1"]
        assert (await ann.read("get", id=late))["disputed_by"][0]["reason"] == "zqdoubt"
        assert not (await ann.call("cut_off_list"))["entries"]
        assert await bob.seen() == ["Deploy on Fridays", "port 1"]
        for text in ("zqdraft", "zqcontract", "zqdoubt", "zqnever", "zqport"):
            assert not world.files_containing(bob.node, text)
        await ann.call("forget", ids=[late])
        assert not await ann.has_on_disk("zqcontract")
        assert not await ann.has_on_disk("zqdraft")


@pytest.mark.parametrize("is_queued", [True, False])
def test_a_second_machines_notes_outlast_a_change_of_partners(team, is_queued):
    @team
    async def scenario(world, ann, bob, desk):
        first = await ann.store("Deploy on Fridays")
        shared = await ann.share_with(bob)
        await come_to_rest(world)
        if is_queued:
            await go_offline(world, desk)
        world.partition(desk.node)
        note = await desk.store("zqdraft")
        await desk.call("update", id=note, text="Prices are in cents")
        await desk.call("update", id=first, text="Never deploy on Fridays")
        assert await queued_states(desk) == ["queued"] * 3 * is_queued
        await ann.call("project_unshare")
        await ann.call("project_bind", namespace=OTHER)
        await come_to_rest(world)
        await ann.call("forget_matching", prefix=shared, org="acme")
        await come_to_rest(world)

        for machine in (ann, desk):
            assert await machine.seen() == ["Never deploy on Fridays", "Prices are in cents"]
            assert await history(machine, note) == ["Prices are in cents", "zqdraft"]
        assert not await queued_states(desk)
        assert await bob.texts() == ["Deploy on Fridays"]
        await ann.call("project_bind", namespace=OTHER)
        await come_to_rest(world)
        assert await bob.texts() == await desk.seen() == await ann.seen()


@pytest.mark.parametrize("is_queued", [True, False])
def test_the_older_of_two_concurrent_edits_joins_the_private_history(team, is_queued):
    @team
    async def scenario(world, ann, bob, desk):
        first = await ann.store("v1")
        shared = await ann.share_with(bob)
        await come_to_rest(world)
        if is_queued:
            await go_offline(world, desk)
        world.partition(desk.node)
        await ann.call("project_unshare")
        await desk.call("update", id=first, text="v2")
        await world.advance(1)
        newest = (await ann.call("update", id=first, text="v3"))["id"]
        await come_to_rest(world)
        await ann.call("forget_matching", prefix=shared, org="acme")
        await come_to_rest(world)
        for machine in (ann, desk):
            assert await machine.seen() == ["v3"]
            assert await history(machine, first) == ["v3", "v2", "v1"]
            assert (await machine.read("get", id=first))["id"] == newest
        assert not await queued_states(desk)


def test_a_stop_takes_back_the_outbox_but_sends_what_is_named_afterwards(team):
    @team
    async def scenario(world, ann, bob):
        shared = await ann.share_with(bob)
        await go_offline(world, bob)
        await bob.store("zqunsent")
        await bob.call("project_unshare")
        await world.advance(1)
        assert (await bob.call("remember", text="Goodbye", namespace=shared))["queued"]
        await come_to_rest(world)
        assert await ann.seen() == ["Goodbye"]
        assert not world.files_containing(ann.node, "zqunsent")
        assert "zqunsent" in await bob.seen()
        assert not await queued_states(bob)


def test_a_queued_write_that_cannot_be_copied_stays_in_the_outbox(team, monkeypatch):
    @team
    async def scenario(world, ann, bob):
        await ann.share_with(bob)
        await go_offline(world, bob)
        id = await bob.store("zqunsent")
        monkeypatch.setattr("hive.node.projects.planning.why_it_stays", lambda *_: "notes")
        await bob.call("project_unshare")
        await come_to_rest(world)
        assert await queued_states(bob) == ["refused"]
        assert (await bob.call("get", id=id))["text"] == "zqunsent"
        await bob.call("outbox_retry")
        await come_to_rest(world)
        assert not world.files_containing(ann.node, "zqunsent")


def test_a_partners_copies_and_markers_make_a_node_copy_and_share_nothing(team):
    @team
    async def scenario(world, ann, bob):
        await ann.store("Shared")
        shared = await ann.share_with(bob)
        await ann.call("project_unshare")
        await ann.store("zqprivate")
        private = await ann.namespace()
        await bob.store("Bob's note")
        for namespace in (OTHER, shared):
            await bob.call("project_bind", namespace=namespace)
            await come_to_rest(world)
        assert await ann.namespace() == private
        assert await ann.seen() == await ann.texts(private) == ["Shared", "zqprivate"]
        assert not world.files_containing(bob.node, "zqprivate")


def test_partners_get_one_version_when_two_machines_share_different_ones(team):
    @team
    async def scenario(world, ann, bob, desk):
        first = await ann.store("v1")
        await come_to_rest(world)
        world.partition(desk.node, bob.node)
        await desk.call("project_bind", namespace=OTHER)
        outdated = await desk.id_of("v1")
        await ann.call("update", id=first, text="v2")
        await ann.call("project_bind", namespace=OTHER)
        await come_to_rest(world)
        for person in (ann, desk, bob):
            assert await person.texts() == ["v2"]
            assert (await person.call("get", id=outdated))["text"] == "v2"


def test_a_copy_finds_its_memory_although_a_restore_lost_the_versions_between(team):
    @team
    async def scenario(world, ann, bob):
        await bob.call("project_bind", namespace=OTHER)
        first = await bob.store("v1")
        await world.settle()
        await bob.back_up()
        await bob.call("project_unshare")
        await bob.call("update", id=first, text="v2")
        await bob.call("project_bind", namespace="commons/other")
        await world.settle()
        await bob.restore()
        await come_to_rest(world)
        await bob.call("project_bind", namespace="commons/other")
        assert await bob.seen() == ["v2"]
        assert (await bob.read("get", id=first))["text"] == "v2"


def test_a_queued_write_goes_to_the_new_partners_and_not_to_the_former_ones(team):
    @team
    async def scenario(world, ann, bob):
        await go_offline(world, bob)
        await bob.call("project_bind", namespace="commons/old")
        await bob.store("Queued")
        await bob.call("project_bind", namespace=OTHER)
        await come_to_rest(world)
        assert await ann.texts() == await ann.texts(OTHER) == await bob.seen() == ["Queued"]
