"""Captured conversations stay in their organisation, and erased messages stay erased."""

import shutil
from dataclasses import replace

import pytest

from hive.errors import NotPermitted
from hive.federation.requests import GRANT
from hive.federation.rights import CoOwnership
from hive.importers.marks import Marks, marks_file
from hive.importers.model import Item, destination
from hive.node.inventory.restoring import stage_backup, swap_in_staged

NAMES = ("acme-1", "acme-2", "bell-1")


async def capture(world, *texts, node="acme-1", project="shop"):
    items = [{"text": each, "tags": ["user"]} for each in texts]
    return await world.call(node, "capture", items=items, project=project)


def sharing(namespace, role="holders"):
    return f'namespace = "{namespace}"\n{role} = ["bell"]\n'


@pytest.mark.parametrize("role", ["holders", "readers"])
def test_a_policy_warns_of_conversations_and_then_ends_capture(in_world, role):
    async def scenario(world):
        async def warned(namespace):
            found = await world.call("acme-1", "policy_diff", source=sharing(namespace, role))
            return " ".join(each for each in found["warnings"] if "conversations" in each)

        assert "any conversations" in await warned("acme")  # a laptop may have some
        await capture(world, "Draft my resignation")
        assert "acme/conversations/shop" in await warned("acme")
        assert not await warned("acme/shop")
        action = await world.call("acme-1", "policy_propose", source=sharing("acme", role))
        approved = await world.call("acme-1", "policy_approve", id=action["id"])
        assert "bell will get the captured conversations" in approved["warnings"][0]
        with pytest.raises(NotPermitted, match="other organisations"):
            await capture(world, "And a second letter")

    in_world(scenario, names=NAMES)


def test_an_offline_capture_is_queued_and_sent_only_while_it_is_private(in_world):
    async def scenario(world):
        await world.stop("acme-2")
        world.partition("acme-2")
        await world.restart("acme-2")
        for name in ("shop", "diary"):
            assert (await capture(world, f"zq{name}", node="acme-2", project=name))["queued"]
        assert not (await capture(world, "zqshop", node="acme-2"))["ids"]
        source = sharing("acme/conversations/diary")
        await world.call("acme-1", "policy_propose", source=source, approve=True)
        await world.settle()
        await world.advance(20)
        stored = (await world.call("acme-1", "list", prefix="acme"))["memories"]
        assert [each["text"] for each in stored] == ["zqshop"]
        assert (await world.call("acme-2", "outbox_list"))["counts"] == {"refused": 1}
        assert not world.files_containing("bell-1", "zqdiary")
        assert not (await capture(world, "zqshop", node="acme-2"))["ids"]

    in_world(scenario, names=NAMES)


def test_a_restore_lets_a_lost_message_return_and_no_erased_one(in_world, tmp_path):
    async def scenario(world):
        await world.call("acme-1", "backup", path=str(tmp_path / "backup"))
        await capture(world, "Anna is ill", "Go on", project="")
        await world.call("acme-1", "subject_erase", term="Anna")
        assert len((await capture(world, "Anna is ill", "Go on"))["ids"]) == 1
        await world.stop("acme-1")
        stage_backup(home := world.machines["acme-1"].home.path, tmp_path / "backup", print)
        shutil.rmtree(swap_in_staged(home))
        await world.settle()
        (id,) = (await capture(world, "Anna is ill", "Go on"))["ids"]
        assert (await world.call("acme-1", "get", id=id))["text"] == "Go on"

    in_world(scenario, names=("acme-1",))


def test_what_release_0_5_captured_is_not_repeated_and_stays_erased(in_world):
    async def scenario(world):
        place = {"namespace": "acme/conversations/shop", "kind": "message", "tags": ["user"]}
        for text in (texts := ("DB_PASS=unmasked", "Anna is ill")):
            made = await world.call("acme-1", "remember", text=text, **place)
        author = (await world.call("acme-1", "destination"))["author"]
        where = destination(place["namespace"], author)
        with Marks(marks_file(world.machines["acme-1"].home.path)) as marks:
            marks.take(Item(each, tags=("user",)).digest(where) for each in texts)
        await world.call("acme-1", "forget", ids=[made["id"]])
        assert not (await capture(world, *texts))["ids"]
        (id,) = (await capture(world, *texts, project="blog"))["ids"]
        assert (await world.call("acme-1", "get", id=id))["text"] == "DB_PASS=***"

    in_world(scenario, names=("acme-1",))


def test_a_capture_reads_only_the_rows_that_it_adds(in_world, monkeypatch):
    async def scenario(world):
        def counted(self, *arguments):
            rows.extend(found := read(self, *arguments))
            return found

        await capture(world, *(f"Message {n}" for n in range(200)))
        await world.advance(5)
        rows, read = [], (store := type(world.node("acme-1").store)).chain_slice
        monkeypatch.setattr(store, "chain_slice", counted)
        assert len((await capture(world, "Message 7", "A new one"))["ids"]) == 1
        assert 1 <= len(rows) <= 3

    in_world(scenario, names=("acme-1",))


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
