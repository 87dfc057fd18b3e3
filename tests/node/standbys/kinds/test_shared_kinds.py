"""Invites, cases, rules, histories and projects at a first node and its standby."""

import json
from functools import partial

import pytest

from hive.errors import HiveError, MalformedFrame, NotFound, NotPermitted
from hive.node.erasure.case_notes import CaseNotes
from hive.node.erasure.former_holders import record_former_holders
from hive.node.standbys.kind import Row
from hive.protocol.ports import PutMeta
from hive.store.import_log import Block, ImportLog
from simulations.nodes import homes, operators
from simulations.nodes.deployments.setup import add_standby
from simulations.nodes.session import Report, Session
from simulations.nodes.standbys.topics import Captures, Projects, Rules
from tests.support.hosts.team import Clone

pytestmark = pytest.mark.integration
FIRST = "acme-1"
STANDBY = "acme-2"


@pytest.fixture
def in_pair(in_world):
    return partial(in_world, setup=add_standby, names=(FIRST, STANDBY), is_upgraded=False)


async def meet(world):
    await world.settle()
    await world.advance(1)
    for name in world.names * 2:
        assert await world.node(name).standbys.catch_up() == []


async def newcomer(world):
    machine = world.add(f"new-{len(world.machines)}")
    await world.remove(machine.name)
    return machine


async def join(world, invited):
    machine = await newcomer(world)
    await operators.join_node(machine, invited["invite"])
    await machine.stop()


async def open_invites(world, node):
    return [invite["name"] for invite in (await world.call(node, "invite_list"))["invites"]]


async def erase(world, node, term="Bruno"):
    return (await world.call(node, "subject_erase", term=term, allow_broad=True))["case"]


async def certify(world, node, case):
    return await world.call(node, "subject_certificate", case=case)


async def destroy_first(world):
    await world.crash(FIRST)
    await world.remove(FIRST)
    await world.call(STANDBY, "revoke", name=FIRST, reason="retired", wait_s=1)


def test_an_invite_works_once_while_its_maker_is_down(in_pair):
    @in_pair
    async def scenario(world):
        await meet(world)
        invited = await world.call(FIRST, "invite", name="pod")
        await world.crash(FIRST)
        await join(world, invited)
        await world.restart(FIRST)
        with pytest.raises(NotPermitted, match="used up"):
            await join(world, invited)


def test_a_standby_leaves_an_invite_to_its_reachable_maker(in_pair):
    @in_pair
    async def scenario(world):
        await meet(world)
        for maker, other in ((FIRST, STANDBY), (STANDBY, FIRST)):
            for node in (maker, other):
                makers = world.node(node).identity.org_requests.ledger.makers
                assert await makers.should_answer(maker) == (node == maker)


def test_a_standby_that_was_off_accepts_no_invite_that_may_have_ended(in_pair):
    @in_pair
    async def scenario(world):
        invited = await world.call(FIRST, "invite", name="pod")
        org = await world.call(FIRST, "org_invite", name="pod")
        await world.stop(STANDBY)
        (warning,) = (await world.call(FIRST, "invite_cancel", name="pod"))["warnings"]
        assert STANDBY in warning
        await world.stop(FIRST)
        await world.restart(STANDBY)
        with pytest.raises(HiveError, match="start acme-1, or ask for a new invite"):
            await join(world, invited)
        attempt = operators.org_join(await newcomer(world), org["invite"])
        assert "start acme-1" in (await attempt.ask()).detail
        await meet(world)
        assert await open_invites(world, STANDBY) == []


@pytest.mark.parametrize(
    ("restore", "kept"), [(homes.restore_original, ["open"]), (homes.lose_disk, [])]
)
def test_a_restore_revives_no_invite_from_a_stale_standby(in_pair, restore, kept):
    @in_pair
    async def scenario(world):
        await world.call(FIRST, "invite", name="open")
        await world.call(FIRST, "invite", name="pod")
        await world.call(FIRST, "org_invite", name="pod")
        await homes.back_up(world.machines[FIRST])
        await world.stop(STANDBY)
        await world.call(FIRST, "invite_cancel", name="pod")
        await restore(world.machines[FIRST])
        await world.settle()
        await world.advance(35)
        assert [await open_invites(world, node) for node in world.names] == [kept, kept]


def test_revoking_a_stolen_standby_cancels_the_invites(in_pair):
    @in_pair
    async def scenario(world):
        await world.call(FIRST, "invite", name="pod")
        await world.call(STANDBY, "org_invite", name="bell")
        await world.call(FIRST, "revoke", name=STANDBY, dry_run=True)
        assert await open_invites(world, FIRST) == ["pod", "bell"]
        await world.call(FIRST, "revoke", name=STANDBY)
        assert await open_invites(world, FIRST) == []


def test_a_request_to_join_is_listed_once_and_outlives_its_node(in_pair):
    @in_pair
    async def scenario(world):
        invited = await world.call(STANDBY, "org_invite", name="bell")
        attempt = operators.org_join(await newcomer(world), invited["invite"])
        await attempt.ask()
        await world.advance(1)
        for node in world.names:
            assert len((await world.call(node, "org_requests"))["requests"]) == 1
        await world.crash(STANDBY)
        await world.call(FIRST, "org_approve", name="bell", fingerprint=attempt.fingerprint)
        assert (await attempt.ask()).state == "approved"


def test_a_case_gets_its_certificate_after_its_node_is_lost(in_pair):
    @in_pair
    async def scenario(world):
        for text in ("Bruno paid", "The pump leaks"):
            await world.call(FIRST, "remember", text=text)
        case = await erase(world, FIRST)
        await world.advance(1)
        await destroy_first(world)
        assert (await certify(world, STANDBY, case))["outstanding"] == []
        world.node(STANDBY).store.apply([CaseNotes(is_partial=True).to_write(0)])
        assert (await certify(world, STANDBY, case))["outstanding"]


def test_a_standby_certifies_nothing_that_the_search_did_not_see(in_pair):
    @in_pair
    async def scenario(world):
        await world.call(FIRST, "remember", text="Bruno paid")
        world.partition(STANDBY)
        await world.call(STANDBY, "remember", text="Bruno has asthma")
        await world.advance(1)
        case = await erase(world, FIRST)
        await meet(world)
        assert (await certify(world, STANDBY, case))["outstanding"]
        assert await erase(world, STANDBY) == case
        await world.settle()
        made = await certify(world, FIRST, case)
        assert (made["outstanding"], len(made["certificate"]["entries"])) == ([], 2)


def test_rules_changed_on_both_sides_of_a_partition_are_merged(in_pair):
    @in_pair
    async def scenario(world):
        rules = Rules(Session(world, Report()))
        world.partition(STANDBY)
        await rules.add(FIRST, "ci")
        await rules.add(STANDBY, "web")
        await meet(world)
        world.partition(STANDBY)
        await rules.end(FIRST, "ci")
        await rules.end(FIRST, "web")
        await rules.add(FIRST, "web")
        await rules.add(STANDBY, "later")
        await meet(world)
        listed = await rules.listing(FIRST)
        assert (sorted(dict(listed)), listed) == (["later", "web"], await rules.listing(STANDBY))


def test_an_erased_capture_and_a_stop_hold_at_a_standby_that_was_off(in_pair):
    @in_pair
    async def scenario(world):
        session = Session(world, Report())
        captures = Captures(session)
        projects = Projects(session)
        await projects.add(FIRST, "shop")
        await world.stop(STANDBY)
        await captures.add(FIRST, "Bruno")
        await captures.end(FIRST, "Bruno")
        await projects.end(FIRST, "shop")
        await meet(world)
        await destroy_first(world)
        assert not await captures.is_live(STANDBY, "Bruno")
        assert not await projects.is_live(STANDBY, "shop")


def test_a_stop_leaves_a_namespace_that_an_absent_standby_still_offers(in_pair):
    @in_pair
    async def scenario(world):
        repository = {"name": "shop", "folder": "shop", "path": "a" * 16, "origin": "b" * 16}
        offered = await world.call(FIRST, "project_invite", repository=repository, name="bell")
        await world.stop(STANDBY)
        stopped = await world.call(FIRST, "project_unshare", repository=repository)
        assert stopped["namespace"] != offered["namespace"]


def test_state_about_a_namespace_stays_in_its_regions(in_world):
    async def scenario(world):
        for name in ("acme/near", "acme/conversations"):
            source = f'namespace = "{name}"\nregions = ["local"]'
            await world.call(FIRST, "policy_propose", source=source, approve=True)
        await world.settle()
        for term, namespace in (("Bruno", "acme/near"), ("Clara", "acme/any")):
            await world.call(FIRST, "remember", text=f"{term} paid", namespace=namespace)
            await certify(world, FIRST, await erase(world, FIRST, term))
            ImportLog(world.node(FIRST).home.path).append([Block(namespace, "digests")])
        await world.call(FIRST, "capture", items=[{"text": "Hello"}])
        world.node(FIRST).store.apply([PutMeta(f"erasure-receipts/{'ab' * 32}", b"{}")])
        await operators.enrol_standby(world.machines[FIRST], world.add("acme-3"), region="us")
        await world.advance(35)
        kinds = world.node("acme-3").standbys.kinds
        for kind in ("subject-cases", "erasure-receipts", "imports"):
            assert [row.namespaces for row in kinds[kind].rows()] == [("acme/any",)], kind
        assert list(kinds["captures"].rows()) == []

    in_world(scenario, names=(FIRST,))


def test_older_state_is_merged_and_invalid_rows_are_refused(in_pair):
    @in_pair
    async def scenario(world):
        await world.call(FIRST, "issuer_schedule", records=[])
        for name in world.names:
            places = PutMeta("captured-marks", json.dumps([f"acme/conversations\0{name}"]).encode())
            mark = PutMeta(f"captured-marks/{name}", b"1")
            world.node(name).store.apply([record_former_holders({}, [name]), places, mark])
            await world.stop(name)
        await meet(world)
        node = world.node(STANDBY)
        assert json.loads(node.store.meta("former-holders"))["others"] == [FIRST, STANDBY]
        assert len(json.loads(node.store.meta("captured-marks"))) == 2
        assert node.store.meta(f"captured-marks/{FIRST}")
        assert node.store.meta("issuer-schedule")
        for kind in ("captures", "subject-cases", "imports", "projects", "invites", "org-requests"):
            with pytest.raises(MalformedFrame):
                await node.standbys.kinds[kind].merge([Row(b"boot", b"[1]")])


def test_only_the_rotation_of_a_stolen_issuer_key_cancels_the_invites(in_pair):
    @in_pair
    async def scenario(world):
        await world.call(FIRST, "revoke", name=STANDBY)
        for kept in ([], ["pod"]):
            await world.advance(1)
            invited = await world.call(FIRST, "invite", name="pod")
            await world.call(FIRST, "org_rotate", key="issuer")
            assert await open_invites(world, FIRST) == kept
        await join(world, invited)


def test_a_theft_ends_an_invite_that_the_revoking_node_had_not_received(in_pair):
    @in_pair
    async def scenario(world):
        await operators.enrol_standby(world.machines[FIRST], world.add("acme-3"))
        await world.settle()
        world.partition(FIRST)
        invited = await world.call(STANDBY, "invite", name="pod")
        await world.remove("acme-3")
        await world.call(FIRST, "revoke", name="acme-3", wait_s=1)
        await meet(world)
        assert await open_invites(world, STANDBY) == []
        with pytest.raises(NotPermitted, match="a standby was stolen"):
            await join(world, invited)


def test_an_unknown_token_or_case_is_sought_at_the_standby(in_pair):
    @in_pair
    async def scenario(world):
        await world.call(STANDBY, "remember", text="Bruno paid")
        world.partition(STANDBY)
        token = await world.call(STANDBY, "token_create")
        case = await erase(world, STANDBY)
        with pytest.raises(NotFound, match=f"{STANDBY} was not reached"):
            await world.call(FIRST, "token_revoke", id=token["id"])
        with pytest.raises(NotFound, match=f"{STANDBY} was not reached"):
            await world.call(FIRST, "subject_certificate", case=case)


@pytest.mark.parametrize(("prefix", "has_gap"), [("", False), ("acme", True)])
def test_the_copies_of_a_stop_are_late_only_if_their_originals_were_not_searched(
    in_pair, prefix, has_gap
):
    @in_pair
    async def scenario(world):
        clone = Clone(world, FIRST)
        await clone.call("project_bind", namespace="commons/shop")
        await clone.store("Prices are in cents")
        await clone.call("remember", text="Bruno paid")
        await meet(world)
        erased = await clone.call("subject_erase", term="Bruno", prefix=prefix, allow_broad=True)
        await clone.call("project_unshare")
        await meet(world)
        for node in (STANDBY, FIRST):
            assert ("arrived_later" in str(await certify(world, node, erased["case"]))) == has_gap
