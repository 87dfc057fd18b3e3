"""`org_holders` and its siblings can be repeated, and equal requests do not split the votes."""

import pytest

from hive.errors import StateError
from hive.node.orgs.ledger import RequestLedger

pytestmark = pytest.mark.integration
NAMES = ("acme-1", "bell-1", "cora-1")
ORGS = ["acme", "bell", "cora"]


async def ask(world, node, threshold=2, **options):
    return await world.call(node, "org_holders", holders=ORGS, threshold=threshold, **options)


async def share_root(world, threshold):
    for node in reversed(NAMES):
        await ask(world, node, threshold)
    await world.settle()
    return roots(world)


def roots(world):
    return {world.node(name).trust.root.id for name in NAMES}


async def sponsors(world):
    return sorted(x["sponsor"] for x in (await world.call("cora-1", "org_requests"))["requests"])


async def open_twice(world, operation, **terms):
    """bell repeats acme's request while acme's node is stopped."""
    await world.call("acme-1", operation, **terms)
    await world.stop("acme-1")
    await world.call("bell-1", operation, **terms)
    await world.restart("acme-1")
    await world.settle()
    assert await sponsors(world) == ["acme", "bell"]


def test_repeating_the_set_up_changes_no_key_until_a_renewal_is_asked_for(in_world):
    async def scenario(world):
        shared = await share_root(world, 2)
        for node in NAMES:
            repeated = await ask(world, node)
            assert (repeated["state"], repeated["changed"]) == ("approved", False)
        assert (roots(world), await sponsors(world)) == (shared, [])

        assert (await ask(world, "acme-1", renew=True))["changed"]
        assert not (await ask(world, "acme-1", renew=True))["changed"]
        with pytest.raises(StateError, match="pending at acme") as refused:
            await ask(world, "bell-1")
        assert "`hive org holders acme bell cora --threshold 2 --renew`" in refused.value.hint
        await ask(world, "bell-1", renew=True)
        assert (await ask(world, "acme-1", renew=True))["state"] == "approved"
        await world.settle()
        assert len(roots(world) - shared) == 1

    in_world(scenario, names=NAMES)


def test_a_request_opened_while_the_collector_was_stopped_does_not_split_the_votes(in_world):
    async def scenario(world):
        await share_root(world, 3)
        await open_twice(world, "org_grant", name="cora", nodes=100)
        request, _ = (await world.call("cora-1", "org_requests"))["requests"]
        for node in ("cora-1", "bell-1"):
            done = await world.call(
                node, "org_approve", name="cora", fingerprint=request["fingerprint"]
            )
        assert done["state"] == "approved"
        await world.settle()

        await open_twice(world, "org_holders", holders=ORGS, threshold=2)
        for node in ("bell-1", "cora-1", "acme-1") * 2:
            await ask(world, node)
        await world.settle()
        assert (await world.call("cora-1", "org_list"))["threshold"] == 2
        assert (len(roots(world)), await sponsors(world)) == (1, [])

    in_world(scenario, names=NAMES)


@pytest.mark.parametrize("is_noticed", [True, False])
def test_a_collector_cannot_sit_on_a_request(in_world, monkeypatch, is_noticed):
    async def scenario(world):
        await ask(world, "cora-1")
        sitting = world.node("cora-1").identity.org_requests.ledger

        async def drop_vote(request, vote, entries):
            """Unnoticed, it shows each voter its own vote, and stores none."""
            if not is_noticed:
                shown.append(sitting._tally(request).with_vote(vote, world.now_ms))
            return request

        async def vote(vote, sender):
            request = await RequestLedger.vote(sitting, vote, sender)
            return shown.pop() if shown else request

        shown = []
        monkeypatch.setattr(sitting, "_approve", drop_vote)
        monkeypatch.setattr(sitting, "vote", vote)
        opened = await ask(world, "bell-1", collect=not is_noticed)
        assert opened["sponsor"] == "bell"
        assert ("cora does not act" in str(opened.get("warnings"))) == is_noticed
        for node in ("cora-1", "acme-1"):
            done = await ask(world, node)
        assert (done["state"], done["sponsor"]) == ("approved", "bell")

    in_world(scenario, names=NAMES)
