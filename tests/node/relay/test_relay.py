"""Nodes that only dial out are full members. The scenario `relays` adds faults."""

import pytest
import trio

from hive.errors import ConfigError, NotFound, NotPermitted, TransportError
from hive.node.concurrency.waiting import until
from hive.node.inventory.restoring import stage_backup, swap_in_staged
from hive.node.relay.routes import InviteAddresses, Route, invite_routes
from simulations.nodes.relays import flows
from simulations.nodes.relays.runner import hide_all_but_relay, settle

THREE = ("acme-1", "bell-1", "cora-1")


def is_valid(world, name):
    node = world.node(name)
    return node.records.member_chain(node.own.record) is not None


async def share_root(world):
    flow = flows.Holders(world, 1)
    flow.threshold = 2
    await flow.prepare()
    await flow.attempt()
    await settle(world)
    assert await flow.is_done()


def test_an_invite_names_its_node_only_if_it_has_relays():
    entropy = bytes(range(32))
    direct = InviteAddresses(b"\xab" * 20, ("lan:1", "vpn:1"), ())
    assert direct.secret(entropy) == entropy
    assert invite_routes(direct.addresses, entropy) == ["lan:1", "vpn:1"]
    relayed = direct._replace(relays=("[::1]:2",))
    secret = relayed.secret(entropy)
    assert secret[12:] == entropy[12:]
    assert invite_routes(relayed.addresses, secret) == ["lan:1", "vpn:1", "[::1]:2/" + "ab" * 8]
    assert Route.parse("hub:1/" + "ab" * 20) == Route("hub:1", b"\xab" * 8)
    with pytest.raises(ConfigError, match="not a route"):
        Route.parse("hub:1/ann")


def test_a_member_invites_and_the_root_holder_approves_although_neither_can_be_dialled(in_world):
    async def scenario(world):
        await hide_all_but_relay(world)
        flow = flows.Join(world, 1)
        await flow.prepare()
        assert flow.invited["relays"][0] == world.machines["bell-1"].listen
        await flow.attempt()
        await settle(world)
        assert await flow.is_done()
        assert len((await world.call("guest1-1", "org_list"))["organisations"]) == 4
        addresses = flow.invited["addresses"]
        found = await world.call("guest1-1", "project_reconnect", org="cora", addresses=addresses)
        assert found["reached"]

    in_world(scenario, names=THREE)


def test_errors_name_the_node_that_is_off_and_a_waiting_joiner_continues(in_world):
    async def scenario(world):
        await hide_all_but_relay(world)
        await world.stop("bell-1")
        await world.crash("cora-1")
        await world.restart("cora-1")
        flow = flows.Join(world, 1)
        await flow.prepare()  # with a relay that it only remembers
        with pytest.raises(TransportError, match=world.machines["bell-1"].listen):
            await flow.joining.ask()
        await settle(world)
        pending = await flow.joining.ask()
        await world.stop("cora-1")
        with pytest.raises(TransportError, match=r"the node .* this relay"):
            await flow.joining.ask()
        which = {"name": flow.org, "fingerprint": flow.joining.fingerprint}
        with pytest.raises(NotFound, match="no answer from cora"):
            await world.call("acme-1", "org_approve", **which)
        async with trio.open_nursery() as nursery:
            nursery.start_soon(flow.joining.wait, pending, lambda detail: None)
            await world.advance(10)
            await settle(world)
            (request,) = (await world.call("acme-1", "org_requests"))["requests"]
            await world.call("acme-1", "org_approve", **which, at=request["at"])
        cancelled = flows.Join(world, 2)
        await cancelled.prepare()
        await world.call("cora-1", "invite_cancel", name=cancelled.org)
        with pytest.raises(NotPermitted, match="cancelled"):
            await cancelled.joining.ask()

    in_world(scenario, names=THREE)


def test_two_hidden_root_holders_expel_their_relay_and_no_invite_lists_it(in_world):
    async def scenario(world):
        await hide_all_but_relay(world)
        await share_root(world)
        asked = await world.call("cora-1", "org_expel", name="bell", wait_s=1)
        await world.call("acme-1", "org_approve", name="bell", fingerprint=asked["fingerprint"])
        await world.advance(70)
        for name in ("acme-1", "cora-1"):
            invited = await world.call(name, "org_invite", name="dana")
            assert world.machines["bell-1"].listen not in invited["addresses"]

    in_world(scenario, names=THREE)


@pytest.mark.parametrize("days", [75, 800])
def test_hidden_root_holders_renew_the_federation_also_after_it_expired(in_world, days):
    async def scenario(world):
        await hide_all_but_relay(world)
        await share_root(world)
        await world.jump(days)
        woke_ms = world.now_ms - 10_000

        def is_renewed(name):
            orgs = world.node(name).identity.org_requests.ledger.founded.orgs
            renewed = {org.record.name for org in orgs if org.record.not_before_ms > woke_ms}
            return len(renewed) == 3 and is_valid(world, name)

        assert await until(lambda: all(map(is_renewed, THREE)), 5, 600)

    in_world(scenario, names=THREE)


def test_a_reachable_node_that_expired_is_renewed_by_its_hidden_issuer(in_world):
    async def scenario(world):
        await world.hide("acme-1")
        await world.settle()
        await world.stop("acme-1")
        await world.jump(3)
        assert not is_valid(world, "acme-2")
        await world.restart("acme-1")
        assert await until(lambda: is_valid(world, "acme-2"), 1, 180)
        await world.settle()

    in_world(scenario, names=("acme-1", "acme-2"))


def test_a_node_whose_hidden_issuer_is_off_is_told_so_and_not_refused(in_world):
    async def scenario(world):
        await hide_all_but_relay(world)
        flow = flows.Enrol(world, 1)
        await flow.prepare()
        await flow.attempt()
        await settle(world)
        await world.stop("cora-1")
        with pytest.raises(TransportError, match="the issuer's node did not answer this relay"):
            await world.call("cora-2", "rotate", name="node")

    in_world(scenario, names=THREE)


def test_a_grant_that_was_signed_while_the_relay_was_off_reaches_a_member_that_is_on_later(
    in_world,
):
    async def scenario(world):
        await hide_all_but_relay(world)
        await world.stop("cora-1")
        await world.stop("bell-1")
        await world.call("acme-1", "org_grant", name="cora", assertions=["auditor"])
        await world.restart("bell-1")
        await world.advance(30)
        await world.stop("acme-1")
        await world.restart("cora-1")
        await world.advance(15)
        listed = (await world.call("cora-1", "org_list"))["organisations"]
        assert [org["assertions"] for org in listed if org["name"] == "cora"] == [["auditor"]]

    in_world(scenario, names=THREE)


def test_a_second_node_rotates_syncs_and_is_restored_through_a_relay(in_world):
    @in_world
    async def scenario(world):
        await hide_all_but_relay(world)
        await world.node("acme-2").workloads.exchange.sync()
        key = world.node("acme-2").own.key
        await world.call("acme-2", "rotate", name="node")
        assert world.node("acme-2").own.key != key
        identity = world.node("acme-2").own.inception
        home = world.machines["acme-2"].home.path
        await world.call("acme-2", "backup", path=str(home.with_name("backup")))
        await world.stop("acme-2")
        stage_backup(home, home.with_name("backup"), lambda message: None)
        swap_in_staged(home)
        await world.restart("acme-2")
        assert world.node("acme-2").own.inception != identity
