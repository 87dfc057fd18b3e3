"""Organisation records and the root renew themselves, also late and with several root holders."""

from dataclasses import replace

import pytest

from hive.errors import HiveError, NotPermitted, TransportError
from hive.federation.requests import GRANT, RENEW, ROOT
from hive.federation.rights import Rights
from hive.node.orgs.messages import RenewalQuery
from hive.node.orgs.renewal import MembershipRenewal
from hive.trust.records import DAY_MS, RootRecord

pytestmark = pytest.mark.integration
NAMES = ("acme-1", "bell-1", "cora-1")


async def share_root(world, holders, threshold):
    for org in (*holders[1:], holders[0]):
        await world.call(f"{org}-1", "org_holders", holders=holders, threshold=threshold)
    await world.settle()
    assert (await world.call("cora-1", "org_list"))["holders"] == holders


async def days_left(world, node):
    orgs = (await world.call(node, "org_list"))["organisations"]
    return {each["name"]: round((each["expires_ms"] - world.now_ms) / DAY_MS) for each in orgs}


async def all_share(world):
    await world.settle()
    for node in world.members:
        await world.call(node, "remember", text="on", namespace="commons", durability="quorum:2")


async def skip(world, days):
    await world.jump(days)
    await world.advance(70)


def root_numbers(world, node):
    return [each.record.number for each in world.node(node).trust.records_of(RootRecord)]


def test_a_sole_root_holder_renews_its_partners_at_half_their_lifetime(in_world):
    @in_world
    async def scenario(world):
        await world.call("acme-1", "org_expel", name="cora")
        await skip(world, 44)
        assert await days_left(world, "bell-1") == {"acme": 46, "bell": 46, "cora": 46}
        await skip(world, 2)
        assert await days_left(world, "acme-1") == {"acme": 90, "bell": 90, "cora": 44}


@pytest.mark.parametrize("threshold", [0, 1, 2])
def test_a_federation_returns_after_every_record_has_expired(in_world, threshold):
    async def scenario(world):
        if threshold:
            await share_root(world, ["acme", "bell"], threshold)
        await skip(world, 1)
        backed_up = set(world.node("bell-1").keyring.material("root"))
        for _ in range(2):
            for node in NAMES:
                await world.stop(node)
            await world.jump(450)
            await all_share(world)
        # A sole holder makes up the renewals that it missed, one for every 200 days.
        assert root_numbers(world, "cora-1") == list(range(4 if threshold else 5))
        assert set(world.node("bell-1").keyring.material("root")) == backed_up

    in_world(scenario, names=NAMES)


@pytest.mark.parametrize("days", [210, 450])
def test_a_root_holder_reverted_to_before_a_renewal_signs_the_same_root(in_world, days):
    async def scenario(world):
        await world.jump(days)
        await world.settle()
        roots = root_numbers(world, "cora-1")
        await world.call("bell-1", "remember", text="kept", namespace="commons")
        await world.settle()
        await world.revert("acme-1")
        await world.settle()
        for node in NAMES:
            assert root_numbers(world, node) == roots
            memories = (await world.call(node, "list", prefix="commons"))["memories"]
            assert [each["text"] for each in memories] == ["kept"]

    in_world(scenario, names=NAMES)


@pytest.mark.release
def test_two_of_three_root_holders_renew_without_the_founder(in_world):
    async def scenario(world):
        await share_root(world, ["acme", "bell", "cora"], 2)
        world.partition("acme-1")
        await skip(world, 410)
        assert set((await days_left(world, "cora-1")).values()) == {90}
        assert root_numbers(world, "acme-1") == [0, 1]
        await all_share(world)
        world.partition("bell-1")
        await skip(world, 210)
        await all_share(world)
        assert root_numbers(world, "bell-1") == [0, 1, 2, 3]

    in_world(scenario, names=NAMES)


def test_one_of_two_root_holders_renews_organisations_but_not_the_root(in_world):
    async def scenario(world):
        await share_root(world, ["acme", "bell"], 1)
        world.partition("acme-1")
        await skip(world, 210)
        assert (await days_left(world, "cora-1"))["cora"] == 90
        assert [root_numbers(world, node) for node in NAMES] == [[0, 1]] * 3
        await all_share(world)

    in_world(scenario, names=NAMES)


@pytest.mark.parametrize("is_completed", [True, False])
@pytest.mark.release
def test_no_rival_root_is_signed_while_a_collector_is_cut_off(in_world, is_completed):
    async def scenario(world):
        await share_root(world, ["acme", "bell", "cora"], 2)
        collectors = []

        def interrupt(node):
            ledger = world.node(node).identity.org_requests.ledger
            enact = ledger.enact

            async def interrupted(tally):
                if tally.request.kind == ROOT and not collectors:
                    collectors.append(node)
                    world.partition(node)
                    if not is_completed:
                        raise TransportError("the attempt failed")
                await enact(tally)

            ledger.enact = interrupted

        for node in NAMES:
            interrupt(node)
        await skip(world, 210)
        others = [node for node in NAMES if node != collectors[0]]
        for node in others:
            await world.crash(node)
            await world.restart(node)
        await world.advance(70)
        assert [root_numbers(world, node) for node in others] == [[0, 1]] * 2
        await all_share(world)
        await world.advance(70)
        assert [root_numbers(world, node) for node in NAMES] == [[0, 1, 2]] * 3

    in_world(scenario, names=NAMES)


@pytest.fixture
def no_collector(monkeypatch):
    """Nodes exchange records and answer requests, but start no renewal."""
    monkeypatch.setattr(MembershipRenewal, "_due", lambda self: {})
    monkeypatch.setattr(MembershipRenewal, "_is_root_due", lambda self: False)


def test_a_root_holder_signs_only_due_and_unchanged_records_unattended(in_world, no_collector):
    async def scenario(world):
        async def refusal(kind, name, sender="bell-1", **terms):
            exchange = world.node(sender).identity.org_requests
            request = replace(exchange.ledger.draft(kind, name), **terms)
            query = RenewalQuery((), (), request.to_body())
            _, answer = await exchange.ask_renewal(world.machines["acme-1"].listen, query)
            assert bool(answer.vote) != bool(answer.refusal)
            return answer.refusal

        both = ("acme", "bell")
        await share_root(world, list(both), 2)
        assert "is due" in await refusal(RENEW, "cora")
        assert "is due" in await refusal(ROOT, ROOT, holders=both, threshold=2)
        await skip(world, 210)
        assert not await refusal(RENEW, "cora")
        assert not await refusal(ROOT, ROOT, holders=both, threshold=2)
        assert "is due" in await refusal(ROOT, ROOT, holders=both, threshold=1)
        assert "is due" in await refusal(ROOT, ROOT, holders=(*both, "cora"), threshold=2)
        assert "is due" in await refusal(GRANT, "cora", card=Rights(("x=1",), (), 0).to_body())
        assert "only a root holder" in await refusal(RENEW, "cora", sender="cora-1")
        for off_ms in (-120_000, 60_000):
            assert "misdated" in await refusal(RENEW, "cora", at_ms=world.now_ms + off_ms)

    in_world(scenario, names=NAMES)


def test_expired_root_holders_renew_by_hand_over_the_network(in_world, no_collector):
    async def scenario(world):
        await share_root(world, ["acme", "bell"], 2)
        await world.advance(5)
        await skip(world, 100)
        with pytest.raises(HiveError):
            await world.call("bell-1", "remember", text="late", namespace="commons")
        for org in ("acme", "bell", "cora"):
            assert (await world.call("acme-1", "org_extend", name=org))["state"] == "pending"
            assert (await world.call("bell-1", "org_extend", name=org))["state"] == "approved"
        await all_share(world)

    in_world(scenario, names=NAMES)


def test_a_revoked_node_gets_no_records(in_world):
    @in_world
    async def scenario(world):
        ask, query = (
            world.node("acme-2").identity.org_requests.ask_renewal,
            RenewalQuery((), (), b""),
        )
        assert (await ask(world.machines["bell-1"].listen, query))[1].records
        await world.revoke_node("acme-2")
        await world.advance(2)
        with pytest.raises(NotPermitted, match="was revoked"):
            await ask(world.machines["bell-1"].listen, query)


@pytest.mark.release
def test_no_partner_is_renewed_until_another_organisation_confirms_the_time(in_world):
    @in_world
    async def scenario(world):
        world.partition("acme-1", "acme-2")
        await skip(world, 70)
        assert (await days_left(world, "acme-1"))["bell"] == 20
        assert "has confirmed the time" in str(await world.call("acme-1", "doctor"))
        world.heal()
        world.partition("bell-1")
        await world.advance(70)
        assert (await days_left(world, "acme-1"))["bell"] == 90
