"""An always-on server joins a team whose laptops only dial out."""

import socket
from functools import partial
from types import SimpleNamespace

import pytest
import trio

from hive.errors import ConfigError, NotPermitted, TransportError
from hive.node import config
from hive.node.concurrency.passes import INTERVAL_S
from hive.node.issuer.client import exchange
from hive.node.issuer.messages import EnrolmentReply
from hive.node.orgs.messages import TO_JOINER, JoinMessage
from hive.node.orgs.server_joining import POLL
from hive.node.projects.decision_markers import DecisionMarkers
from hive.node.projects.deliveries import CONTACT_STEP_MS
from hive.policy.actions import VOTE, WITHDRAW
from hive.protocol.connections.handshake import KnownPeer
from hive.protocol.consensus.relaying import may_relay
from hive.trust.crypto.boxes import NONCE_BYTES
from hive.trust.identity.invite import SECRET_BYTES, seal_message
from hive.trust.records import DAY_MS
from simulations.nodes import operators
from tests.support.hosts.team import Clone, come_to_rest

pytestmark = pytest.mark.integration


@pytest.fixture
def with_founder(in_world):
    return partial(in_world, names=("acme-1",), is_governed=False)


async def add_server(inviter, name="hub"):
    world = inviter.world
    machine = world.add(f"{name}-1")
    made = await inviter.call("project_invite", name=name, at=machine.listen)
    await operators.accept_invite(world.machines["acme-1"], machine, made["invite"])
    return Clone(world, machine.name)


async def invite_again(inviter, invitee, *, stops=False):
    made = await inviter.call("project_invite", name=invitee.org)
    if stops:
        await inviter.world.stop(inviter.node)
    return await inviter.world.call(
        invitee.node,
        "project_reconnect",
        org=inviter.org,
        addresses=made["addresses"],
        namespace=made["namespace"],
    )


async def remote_team(world):
    """Two people start in one office. The colleague adds a server, and both go home."""
    ann = Clone(world, "acme-1")
    first = await ann.store("From the start")
    bob = await ann.add_colleague("bob")
    hub = await add_server(bob)
    await hub.gets("From the start")
    for person in (ann, bob):
        await world.stop(person.node)
        await world.hide(person.node)
    return ann, bob, hub, first


def test_laptops_that_are_never_on_together_exchange_memories_and_forgets(with_founder):
    @with_founder
    async def _(world):
        ann, bob, hub, first = await remote_team(world)
        await world.jump(1)
        await world.restart(bob.node)
        await bob.store("From bob")
        await hub.gets("From bob")
        await world.stop(bob.node)
        left_ms = world.now_ms
        await world.jump(2)
        await world.advance(12)
        assert world.node(hub.node).network.is_fresh()

        await world.restart(ann.node)
        await ann.gets("From bob")
        contact = (await ann.call("project_status"))["delivery"]["contacts"][0]
        assert left_ms - CONTACT_STEP_MS < contact["last_contact_ms"] <= left_ms
        await ann.call("forget", ids=[first])
        await world.advance(5)
        for holder in (ann, hub):
            assert not await holder.has_on_disk("From the start")
        assert not (await ann.call("forget_status", id=first))["certificate"]["is_complete"]
        await come_to_rest(world)
        assert not await bob.has_on_disk("From the start")
        assert (await ann.call("forget_status", id=first))["certificate"]["is_complete"]


@pytest.mark.release
def test_renewals_reach_a_colleague_who_never_meets_the_founder(with_founder):
    @with_founder
    async def _(world):
        ann, bob, hub, _ = await remote_team(world)
        for turn, person in enumerate((ann, bob) * 4):
            await world.jump(14)
            await world.restart(person.node)
            await world.advance(70)
            await person.store(f"Turn {turn}")
            await hub.gets(f"Turn {turn}")
            await world.stop(person.node)


def test_a_server_restores_what_an_expulsion_cut_off_in_a_project_without_the_founder(with_founder):
    @with_founder
    async def _(world):
        ann = Clone(world, "acme-1")
        hub = await add_server(ann)
        cy = Clone(world, (await ann.add_colleague("cy")).node, "api")
        first = await cy.store("zqport 8")
        made = await cy.call("project_invite", name="hub")
        await cy.call("update", id=first, text="zqport 9")
        await world.advance(3)
        await ann.call("org_approve", name="hub", fingerprint=made["fingerprint"])
        await hub.gets("zqport 9")
        await world.stop(cy.node)
        expel = partial(ann.call, "org_expel", name="cy", reason="compromised", wait_s=1)
        assert f"does not hold {made['namespace']}" in str((await expel(dry_run=True))["effects"])
        assert "cy" in (await ann.call("project_status"))["members"]
        await expel()
        await world.advance(12)
        assert not await hub.texts()
        listed = (await hub.call("cut_off_list"))["entries"]
        assert [entry["expelled_org"] for entry in listed] == ["cy", "cy"]
        assert not (await hub.call("cut_off_restore", all=True))["restored_count"]
        for count in (2, 0):
            assert (await hub.call("cut_off_restore", author="cy"))["restored_count"] == count
        (memory,) = (await hub.call("list", prefix=""))["memories"]
        assert memory["text"] == "zqport 9"
        assert not (await hub.call("cut_off_drop", all=True, local=True))["entries"]
        shown = await hub.call("cut_off_drop", author="cy", local=True, dry_run=True)
        assert len(shown["entries"]) == 2
        await hub.call("forget", ids=[memory["id"]])
        assert not await hub.has_on_disk("zqport")


def test_restoring_an_expelled_members_writes_changes_none_of_the_holders_own(in_world):
    async def scenario(world):
        ann, bob, cy = (Clone(world, node) for node in world.names)
        write = partial(cy.call, "remember", namespace="commons")
        sealed = (await write(text="sealed"))["id"]
        await bob.call("remember", text="own value", key="port", namespace="commons")
        await world.settle()
        world.partition(ann.node)
        await write(text="their value", key="port")
        await cy.call("update", id=sealed, text="late update")
        await cy.call("kg_invalidate", id=sealed)
        await world.advance(3)
        await ann.call("org_expel", name="cora", wait_s=1)
        await come_to_rest(world)
        done = await bob.call("cut_off_restore", author="cora")
        assert "your organisation has its own value" in done["skipped"][0]["reason"]
        await world.settle()
        assert await ann.texts() == ["late update", "own value", "sealed"]

    in_world(scenario, names=("acme-1", "bell-1", "cora-1"))


def test_a_team_forgets_a_former_members_rule_and_goes_on_without_the_founder(with_founder):
    @with_founder
    async def _(world):
        ann = Clone(world, "acme-1")
        hub = await add_server(ann)
        rule = await (await ann.add_colleague("bob")).store("Deploy on Fridays")
        await ann.gets("Deploy on Fridays")
        await ann.call("org_expel", name="bob", wait_s=1)
        forget = partial(ann.call, "org_forget", name="bob", ids=[rule])
        assert "governance log" in (await forget(dry_run=True))["warnings"][0]
        assert not world.node(ann.node).governance.is_enabled
        (action,) = (await forget())["actions"]
        await world.advance(12)
        await hub.call("policy_approve", id=action["id"])
        await world.advance(12)
        assert await ann.texts() == await hub.texts() == []
        namespace = await ann.namespace()
        await world.stop(ann.node)
        await world.advance(50)
        await hub.call("remember", text="Still writable", namespace=namespace)


def test_a_colleague_behind_nat_approves_a_forget_through_the_server(with_founder):
    @with_founder
    async def _(world):
        ann = Clone(world, "acme-1")
        hub = await add_server(ann)
        cy = await ann.add_colleague("cy")
        rule = await cy.store("Deploy on Fridays")
        bob = await ann.add_colleague("bob")
        await bob.gets("Deploy on Fridays")
        await ann.call("org_expel", name="cy", wait_s=1)
        await world.stop(cy.node)
        for person in (ann, bob):
            await world.stop(person.node)
            await world.hide(person.node)
        for person in (ann, bob):
            await world.restart(person.node)
        await world.advance(5)
        (action,) = (await ann.call("org_forget", name="cy", ids=[rule]))["actions"]
        await world.advance(5)
        assert "not connected" in world.node(bob.node).governance.describe_voters()
        for owner in (hub, bob):
            await owner.call("policy_approve", id=action["id"])
        await bob.store("Later")
        await world.advance(12)
        assert await ann.texts() == await bob.texts() == await hub.texts() == ["Later"]

        core = world.node(hub.node).driver.peer.governance.core
        vote = SimpleNamespace(kind=VOTE)
        assert not may_relay(core, world.node(bob.node).own.peer, vote)
        assert not may_relay(core, core.own.peer, SimpleNamespace(kind=WITHDRAW))


def test_a_server_gets_only_the_projects_that_it_is_given(with_founder):
    @with_founder
    async def _(world):
        ann, bob, hub, _ = await remote_team(world)
        await world.settle(full_mesh_wait_s=0)
        api = Clone(world, ann.node, "api")
        await api.store("Second project")
        await api.call("project_invite", name="bob")
        await ann.call("project_unshare")
        await ann.store("After the stop")
        await world.advance(12)
        await world.jump(4)
        await world.advance(45)
        status = await api.call("project_status")
        assert "`hive mcp share hub`" in status["stall"]
        assert (status["delivery"]["contacts"][0]["last_contact_ms"] or 0) < world.now_ms - DAY_MS
        assert await invite_again(api, bob) == {"reached": False, "relay_lacks_project": True}
        assert not await hub.has_on_disk("Second project")

        for _ in range(2):
            made = await api.call("project_invite", name="hub", at=world.machines[hub.node].listen)
            assert not made["invite"]
        await bob.gets("Second project")
        assert (await invite_again(api, bob))["reached"]
        assert not await hub.has_on_disk("After the stop")
        await ann.call("project_invite", name="hub")
        await hub.gets("After the stop")


def test_a_team_survives_lost_disks_and_replaces_its_server(with_founder):
    @with_founder
    async def _(world):
        ann, bob, hub, first = await remote_team(world)
        await world.settle(full_mesh_wait_s=0)
        await hub.back_up()
        await ann.back_up()
        await ann.call("forget", ids=[first])
        await world.settle(full_mesh_wait_s=0)
        for lost in (hub, ann):
            await world.stop(lost.node)
            world.machines[lost.node].home.peers.unlink()
            await lost.restore(lost_disk=True)
            await bob.store(f"After the restore of {lost.org}")
            await ann.gets(f"After the restore of {lost.org}")
            await world.advance(INTERVAL_S)  # the forget of the copy then reaches the original
            assert "From the start" not in await lost.texts()

        await ann.call("org_expel", name="hub", wait_s=1)
        assert (await ann.call("project_status"))["servers"] == []
        await world.advance(2)
        await bob.store("After the expulsion")
        await ann.store("For the new server")
        second = await add_server(ann, "depot")
        await second.gets("For the new server")
        addresses = (await ann.call("project_invite", name="bob"))["addresses"]
        await world.call(bob.node, "project_reconnect", org="acme", addresses=addresses)
        await ann.gets("After the expulsion")
        assert not await hub.has_on_disk("After the expulsion")


def test_a_restored_founder_behind_nat_finds_a_colleague_without_a_server(with_founder):
    @with_founder
    async def _(world):
        ann = Clone(world, "acme-1")
        bob = await ann.add_colleague("bob")
        await world.advance(12)
        await ann.back_up()
        await world.stop(ann.node)
        await world.hide(ann.node)
        home = world.machines[ann.node].home
        home.peers.unlink()
        config.amend(home.config_file, bootstrap=[])
        await ann.restore(lost_disk=True)
        await bob.store("After the backup", queue=True)
        await ann.gets("After the backup")


def test_a_team_follows_its_server_to_a_new_address_and_back(with_founder):
    @with_founder
    async def _(world):
        ann, bob, hub, _ = await remote_team(world)
        await world.settle(full_mesh_wait_s=0)
        machine = world.machines[hub.node]
        with pytest.raises(ConfigError, match="new address"):
            await ann.call("org_grant", name="hub", assertions=["hive.server=http://hub.test"])
        for host, port in (("127.30.0.1", ""), (machine.ip, ":7440")):
            await world.stop(hub.node)
            machine.ip = host
            config.amend(machine.home.config_file, listen=host)
            await world.restart(hub.node)
            await ann.call("org_grant", name="hub", assertions=[f"hive.server={host}{port}"])
            assert (await ann.call("project_invite", name="bob"))["relays"][0] == f"{host}:7440"
            assert (await invite_again(ann, bob))["reached"]
            await bob.store(host)
            await ann.gets(host)
        assert not (await invite_again(ann, bob, stops=True))["reached"]


def test_a_write_that_only_an_expelled_server_had_waits_again(with_founder, monkeypatch):
    @with_founder
    async def _(world):
        async def delivery():
            return (await ann.call("project_status"))["delivery"]

        ann, _, hub, _ = await remote_team(world)
        await world.restart(ann.node)
        await ann.store("Only on the server")
        await hub.gets("Only on the server")
        assert not (await delivery())["waiting_count"]
        with monkeypatch.context() as patch:  # as between two NATs that pass only datagrams
            patch.setattr(KnownPeer, "is_at_signed_address", False)
            node = world.node(ann.node)
            assert node.deliveries.reached_orgs()
            patch.setattr(type(node.network), "is_connected", lambda *_: False)
            assert not node.deliveries.reached_orgs()
        await ann.call("org_expel", name="hub", wait_s=1)
        assert (await delivery())["waiting_count"] == 2


def test_a_stall_names_a_full_server_and_outlasts_a_restart_and_an_expulsion(with_founder):
    @with_founder
    async def _(world):
        ann, _, hub, _ = await remote_team(world)
        await world.restart(ann.node)
        await world.advance(4)
        world.fill_disk(hub.node, "store")
        await ann.store("Unsent")
        await world.jump(4)
        await world.advance(45)
        assert "hub's node is in contact" in (await ann.call("project_status"))["stall"]
        await world.stop(ann.node)
        await world.restart(ann.node)
        assert "hub's node is in contact" in (await ann.call("project", wait_s=2))["stall"]
        await ann.call("org_expel", name="bob", wait_s=1)
        assert "for 4 days" in (await ann.call("project_status"))["stall"]


def test_an_invite_repairs_contact_through_a_name_that_only_it_gives(with_founder):
    @with_founder
    async def _(world):
        async def getaddrinfo(host, port, *_):
            assert host == b"hub.test"
            return [(socket.AF_INET, socket.SOCK_DGRAM, 0, "", (machine.ip, port))]

        _, bob, hub, _ = await remote_team(world)
        trio.socket.set_custom_hostname_resolver(SimpleNamespace(getaddrinfo=getaddrinfo))
        await world.stop(hub.node)
        machine = world.machines[hub.node]
        machine.ip = "127.30.0.1"
        config.amend(machine.home.config_file, listen=machine.ip)
        await world.restart(hub.node)
        await world.restart(bob.node)
        addresses = ["hub.test:7440"]
        found = await world.call(bob.node, "project_reconnect", org="hub", addresses=addresses)
        assert found["reached"]


def test_an_approval_that_a_full_disk_refuses_has_no_effect_and_can_be_repeated(with_founder):
    @with_founder
    async def _(world):
        ann = Clone(world, "acme-1")
        bob = await ann.add_colleague("bob")
        machine = world.add("hub-1")
        made = await bob.call("project_invite", name="hub", at=machine.listen)
        attempt = operators.org_join(machine, made["invite"])
        await attempt.ask()
        approve = partial(ann.call, "org_approve", name="hub", fingerprint=attempt.fingerprint)
        volume = world.machines[bob.node].home.volume
        volume.size_bytes = 1
        with pytest.raises(NotPermitted, match="disk is full"):
            await approve()
        volume.size_bytes = None
        assert (await attempt.ask()).state == "pending"
        await approve()
        await world.advance(1)  # the record comes from the inviter's node
        assert (await ann.call("project_status"))["servers"] == ["hub"]


def test_a_second_machine_is_told_of_a_missed_start_and_of_expired_records(
    with_founder, monkeypatch
):
    monkeypatch.setattr(DecisionMarkers, "_due", lambda *_: ())  # release 0.7 writes no markers

    @with_founder
    async def _(world):
        async def stall_of(person):
            return (await person.call("project_status"))["stall"]

        _, bob, _, _ = await remote_team(world)
        await world.restart(bob.node)
        await world.advance(4)
        machine = world.add("bob-2")
        await world.hide(machine.name)
        await operators.enrol_node(world.machines[bob.node], machine)
        await world.advance(12)
        desk = Clone(world, machine.name)
        namespace = await bob.namespace()
        assert f"--namespace {namespace}" in await stall_of(desk)
        assert not (await desk.call("project_bind", namespace=namespace))["stall"]
        await world.advance(3)
        for person in (bob, desk):
            world.partition(person.node)
            await person.store("Unsent")
        await world.jump(4)
        assert "your first machine renews" in await stall_of(desk)
        await world.jump(100)
        await world.advance(3)
        assert "the founder's node renews" in await stall_of(bob)


def test_a_server_joins_although_the_inviter_is_killed_at_each_step(with_founder):
    @with_founder
    async def _(world):
        async def kill():
            await world.crash(ann.node)
            await world.restart(ann.node)

        ann = Clone(world, "acme-1")
        await world.hide(ann.node)
        await ann.store("From the start")
        machine = world.add("hub-1")
        invite = (await ann.call("project_invite", name="hub", at=machine.listen))["invite"]
        await kill()
        attempt = operators.org_join(machine, invite)
        assert (await attempt.ask()).state == "pending"
        await kill()
        await ann.call("org_approve", name="hub", fingerprint=attempt.fingerprint)
        await kill()
        attempt = operators.org_join(machine, invite)
        attempt.finish(await attempt.ask())
        await kill()
        await operators.first_start(machine)
        await Clone(world, machine.name).gets("From the start")


def test_a_waiting_server_ignores_strangers_and_hears_of_an_undo(with_founder):
    @with_founder
    async def _(world):
        ann = Clone(world, "acme-1")
        machine = world.add("hub-1")
        for address in ("0.0.0.0", "http://hub", "hub:0", "h" * 50 + ".example"):
            with pytest.raises(ConfigError):
                await ann.call("project_invite", name="hub", at=address)
        invite = (await ann.call("project_invite", name="hub", at=machine.listen))["invite"]
        attempt = operators.org_join(machine, invite)
        await world.stop(ann.node)
        seal = partial(seal_message, bytes(SECRET_BYTES), body=b"", nonce=bytes(NONCE_BYTES))
        async with trio.open_nursery() as nursery:
            nursery.start_soon(attempt.ask)
            await world.advance(1)
            for message in (JoinMessage(seal(POLL)), EnrolmentReply(seal(TO_JOINER), b"")):
                with pytest.raises(TransportError, match="closed"):
                    await exchange(machine.listen, message.to_body())
            await world.restart(ann.node)
        await ann.call("project_unshare")
        with pytest.raises(NotPermitted, match="rejected"):
            await attempt.ask()
        with pytest.raises(TransportError, match="did not connect"):
            await attempt.ask()
