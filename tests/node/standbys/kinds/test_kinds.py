"""Invites, cases, rules, histories and projects at a first node and its standby."""

import json

import pytest

from hive.errors import MalformedFrame, NotFound, StoreError
from hive.node.erasure.former_holders import record_former_holders
from hive.node.standbys.kind import Row
from hive.protocol.ports import PutMeta
from hive.store.import_log import Block, ImportLog
from simulations.nodes import operators
from simulations.nodes.session import Report, Session
from simulations.nodes.standbys.topics import Captures, Projects, Rules
from tests.node.standbys.kinds.helpers import (
    FIRST,
    STANDBY,
    certify,
    destroy_first,
    erase,
    meet,
    newcomer,
)

pytestmark = pytest.mark.integration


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


def test_a_removed_rule_ends_at_a_standby_with_a_full_disk(in_pair):
    @in_pair
    async def scenario(world):
        rules = Rules(Session(world, Report()))
        await rules.add(FIRST, "ci")
        await rules.add(FIRST, "web")
        await meet(world)
        world.fill_disk(STANDBY)
        await rules.end(FIRST, "ci")
        assert [await rules.is_live(STANDBY, name) for name in ("ci", "web")] == [False, True]
        world.repair_disk(STANDBY)
        await world.advance(35)
        assert await rules.listing(STANDBY) == await rules.listing(FIRST)


@pytest.mark.integration
def test_a_rule_removed_on_a_full_disk_ends_at_the_standby_and_is_stored_later(in_pair):
    @in_pair
    async def scenario(world):
        rules = Rules(Session(world, Report()))
        await rules.add(FIRST, "ci")
        await meet(world)
        world.fill_disk(FIRST)
        with pytest.raises(StoreError, match=f"Stored on: {STANDBY}"):
            await rules.end(FIRST, "ci")
        assert not await rules.is_live(STANDBY, "ci")
        await world.stop(STANDBY)
        world.repair_disk(FIRST)
        await world.advance(2)
        await world.crash(FIRST)
        await world.restart(FIRST)
        assert not await rules.is_live(FIRST, "ci")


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
        for kind in ("subject-cases", "erasure-receipts"):
            assert [row.namespaces for row in kinds[kind].rows()] == [("acme/any",)], kind
        history = list(kinds["imports"].rows())  # it also has the erased passages and their key
        assert [row.namespaces for row in history] == [("acme/any",)] * 3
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
