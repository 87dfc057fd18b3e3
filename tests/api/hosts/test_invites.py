from dataclasses import replace

from hive.federation.requests import GRANT
from hive.federation.rights import CoOwnership
from tests.api.hosts.helpers import NAMES, capture


def test_an_invite_warns_of_the_conversations_that_it_shares(in_world):
    async def scenario(world):
        await capture(world, "Draft my resignation")
        told = [
            (await world.call("acme-1", "org_invite", name=name, shared=[shared])).get("warnings")
            for name, shared in (("bell", "acme/shop"), ("cora", "acme/conversations"))
        ]
        assert told[0] is None
        assert "cora will get the captured conversations" in told[1][0]

    in_world(scenario, names=("acme-1",))


def test_an_approval_warns_of_conversations_captured_since_the_request(in_world):
    async def scenario(world):
        ledger = world.node("acme-1").identity.org_requests.ledger
        card = CoOwnership("acme/conversations").to_body()
        await ledger.open(replace(ledger.draft(GRANT, "bell"), card=card))
        await capture(world, "Draft my resignation")
        requests = (await world.call("acme-1", "org_requests"))["requests"]
        (fingerprint,) = (each["fingerprint"] for each in requests if each["state"] == "pending")
        done = await world.call("acme-1", "org_approve", name="bell", fingerprint=fingerprint)
        assert "bell will get the captured conversations" in done["warnings"][0]

    in_world(scenario, names=NAMES)


def test_a_project_invite_leaves_out_conversations_below_the_project_or_warns(in_world):
    shop = {"repository": {"name": "shop", "folder": "shop", "path": "ab", "inode": "cd"}}

    async def scenario(world):
        async def warnings(name, dry_run):
            done = await world.call("acme-1", "project_invite", name=name, dry_run=dry_run, **shop)
            return [each for each in done.get("warnings", ()) if "conversations" in each]

        await capture(world, "Draft my resignation")
        assert not await warnings("bell", dry_run=True)
        # Release 0.5 captured there for a host whose rights covered only the project.
        place = {"namespace": "acme/shop-cd/conversations/shop", "kind": "message"}
        await world.call("acme-1", "remember", text="And a second letter", **place)
        offered = (await world.call("acme-1", "project_invite", name="bell", **shop))["namespace"]
        assert offered.startswith("acme/shop-cd.")
        place["namespace"] = f"{offered}/conversations/shop"
        await world.call("acme-1", "remember", text="And a third letter", **place)
        for name in ("bell", "cora"):  # a member, and a new organisation
            for dry_run in (True, False):
                (warning,) = await warnings(name, dry_run)
                assert f"{name} will get the captured conversations" in warning

    in_world(scenario, names=NAMES)
