"""A reverted node is a restored node: what had ended since its snapshot stays ended."""

from dataclasses import replace

import pytest

from hive.errors import HiveError, NotPermitted, ResourceError, Unauthenticated
from hive.federation.requests import PENDING
from hive.memory.deltas.run import alone
from hive.node.credentials.tokens import token_hash
from hive.node.monitoring import health
from hive.policy.table import STALE_AFTER_MS
from hive.protocol.events import Admitted
from simulations.nodes import homes, operators
from simulations.nodes.retirements.templates import set_policy
from tests.node.standbys.kinds.helpers import newcomer
from tests.node.workloads.oidc_issuer import FileIssuer
from tests.support.hosts.fixtures import team  # noqa: F401
from tests.support.hosts.team import come_to_rest
from tests.support.node.shared_agents_world import (
    FIRST,
    PARTNER,
    STANDBY,
    issue,
    token_of,
    with_standby,
    works,
)

pytestmark = pytest.mark.integration

WRITER = "acme-2"
LATER = "Written after the snapshot"


@pytest.fixture
def with_writer(in_world):
    return lambda scenario: in_world(scenario, names=(FIRST, WRITER))


@pytest.fixture
def with_partner(in_world):
    return lambda scenario: in_world(scenario, names=(FIRST, PARTNER))


async def write_and_revert(world, node=FIRST):
    """Returns as soon as the node has its later memory back."""
    await world.call(node, "remember", text=LATER, namespace="commons")
    await world.settle()
    await world.revert(node)
    for _ in range(600):
        listed = await world.call(node, "list", prefix="commons")
        if LATER in [memory["text"] for memory in listed["memories"]]:
            return
        await world.advance(0.05)
    raise AssertionError(f"{node} did not get its memory back")


async def call_as(world, bearer, operation, node=FIRST, **arguments):
    """Like an HTTP request, it waits for missed revocations, and also accepts a workload's JWT."""

    async def run(api):
        return await api.call(operation, arguments, await api.sign_in(bearer))

    return await world.machines[node].serve(operation, run)


async def signs_in(world, bearer):
    try:
        await call_as(world, bearer, "list")
    except Unauthenticated:
        return False
    return True


async def join(world, invited):
    machine = await newcomer(world)
    await operators.join_node(machine, invited["invite"])
    await machine.stop()


async def ask_to_join(world, invited):
    return await operators.org_join(await newcomer(world), invited["invite"]).ask()


def revert_count(world, node=FIRST):
    return sum(line["event"] == "reverted" for line in world.log(node))


def codes(world, node=FIRST):
    return {finding["code"] for finding in health.findings(world.node(node))}


@pytest.mark.parametrize("node", [FIRST, WRITER])
def test_a_revoked_token_stays_revoked_and_the_others_work(with_writer, node):
    @with_writer
    async def scenario(world):
        revoked = await issue(world, node, "bot")
        kept = await token_of(world, node, "bot")
        task = (await world.call(node, "task_token", bearer=revoked, task="run"))["token"]
        await world.snapshot(node)
        assert (await world.call(node, "token_revoke", id=revoked))["unreached"] == []
        await write_and_revert(world, node)
        for token in (revoked, task):
            with pytest.raises(Unauthenticated):
                await call_as(world, token, "list", node)
        assert await works(world, node, kept)

        other = WRITER if node == FIRST else FIRST
        assert not world.files_containing(other, revoked)
        assert not world.files_containing(other, token_hash(kept))
        await world.advance(1)
        await world.stop(other)
        await world.crash(node)
        await world.restart(node)
        assert [await works(world, node, token) for token in (revoked, kept)] == [False, True]


def test_a_revocation_returns_even_if_nothing_shows_the_revert(with_writer):
    @with_writer
    async def scenario(world):
        token = await issue(world, FIRST, "bot")
        await world.snapshot(FIRST)
        await world.call(FIRST, "token_revoke", id=token)
        await world.revert(FIRST)
        await world.advance(5)
        assert revert_count(world) == 0
        assert not await works(world, FIRST, token)


def test_an_invite_that_was_cancelled_replaced_or_used_stays_ended(with_writer):
    @with_writer
    async def scenario(world):
        names = "cancelled", "replaced", "used", "kept"
        *ended, kept = [await world.call(FIRST, "invite", name=name) for name in names]
        org = await world.call(FIRST, "org_invite", name="carol")
        kept_org = await world.call(FIRST, "org_invite", name="dora")
        await world.snapshot(FIRST)
        await world.call(FIRST, "invite_cancel", name="cancelled")
        await world.call(FIRST, "invite_cancel", name="carol")
        await world.call(FIRST, "invite", name="replaced")
        await join(world, ended[2])
        await world.advance(1)
        await world.revert(FIRST)
        for invited in ended:
            with pytest.raises(NotPermitted, match="cancelled, or is used up"):
                await join(world, invited)
        with pytest.raises(NotPermitted, match="cancelled"):
            await ask_to_join(world, org)
        listed = (await world.call(FIRST, "invite_list"))["invites"]
        assert {invite["name"] for invite in listed} == {"kept", "dora"}
        await join(world, kept)
        assert (await ask_to_join(world, kept_org)).state == PENDING


@pytest.mark.parametrize("is_restored", [False, True])
def test_a_removed_workload_rule_stays_removed_and_can_be_added_again(
    with_writer, tmp_path, is_restored
):
    @with_writer
    async def scenario(world):
        issuer = FileIssuer(tmp_path)
        rule = issuer.rule("ci", "acme")
        await world.call(FIRST, "workload_add", **rule)
        assert await signs_in(world, issuer.token("job:one"))
        await homes.back_up(world.machines[FIRST])
        await world.snapshot(FIRST)
        await world.call(FIRST, "workload_remove", name="ci")
        await world.advance(1)
        if is_restored:
            await homes.lose_disk(world.machines[FIRST])
            await world.restart(FIRST)
            await world.advance(20)
        else:
            await write_and_revert(world)
        await world.call(FIRST, "confirm_revocations")
        assert not await signs_in(world, issuer.token("job:one"))
        assert (await world.call(FIRST, "workload_list"))["rules"] == []
        await world.call(FIRST, "workload_add", **rule)
        assert await signs_in(world, issuer.token("job:two"))


def test_the_removal_of_a_rule_with_16_audiences_outlives_a_revert(with_writer, tmp_path):
    @with_writer
    async def scenario(world):
        issuer = FileIssuer(tmp_path)
        audiences = ["hive", *(f"other-{number}" for number in range(15))]
        rule = issuer.rule("ci", "acme", audiences=audiences)
        await world.call(FIRST, "workload_add", **rule)
        await world.snapshot(FIRST)
        await world.call(FIRST, "workload_remove", name="ci")
        await world.advance(1)
        await write_and_revert(world)
        await world.call(FIRST, "confirm_revocations")
        assert not await signs_in(world, issuer.token("job:one"))
        with pytest.raises(HiveError, match="at most 15"):
            await world.call(FIRST, "workload_add", **rule)
        await world.call(FIRST, "workload_add", **rule | {"audiences": audiences[:15]})
        assert await signs_in(world, issuer.token("job:two"))


def test_a_rule_that_a_revert_lost_with_its_removal_can_be_added_again(with_writer, tmp_path):
    @with_writer
    async def scenario(world):
        issuer = FileIssuer(tmp_path)
        await world.call(FIRST, "workload_add", **issuer.rule("other", "acme", subject="x:*"))
        await world.snapshot(FIRST)
        await world.call(FIRST, "workload_add", **issuer.rule("ci", "acme"))
        await world.call(FIRST, "workload_remove", name="ci")
        await world.advance(1)
        await world.revert(FIRST)
        await world.advance(5)
        await world.call(FIRST, "workload_add", **issuer.rule("ci", "acme"))
        assert await signs_in(world, issuer.token("job:one"))


def test_without_a_node_of_its_organisation_older_credentials_await_the_operator(
    with_partner, tmp_path
):
    @with_partner
    async def scenario(world):
        issuer = FileIssuer(tmp_path)
        await world.call(FIRST, "workload_add", **issuer.rule("ci", "acme"))
        token = await issue(world, FIRST, "bot")
        older = [token, issuer.token("job:one")]
        for parent in list(older):
            older.append((await call_as(world, parent, "task_token", task="t"))["token"])
        invited = await world.call(FIRST, "invite", name="pod")
        org = await world.call(FIRST, "org_invite", name="carol")
        await world.snapshot(FIRST)
        await write_and_revert(world)
        await world.advance(1)
        await world.crash(FIRST)
        await world.restart(FIRST)
        await world.advance(5)
        for bearer in older:
            with pytest.raises(ResourceError, match="was reverted"):
                await call_as(world, bearer, "list")
        with pytest.raises(HiveError, match="was reverted"):
            await join(world, invited)
        assert "was reverted" in (await ask_to_join(world, org)).detail
        assert "`hive revoke`, `hive org expel`" in str(await world.call(FIRST, "doctor"))
        assert "revocations_unconfirmed" in codes(world)
        assert await works(world, FIRST, await token_of(world, FIRST, "bot"))

        assert (await world.call(FIRST, "confirm_revocations"))["was_unconfirmed"]
        await world.crash(FIRST)
        await world.restart(FIRST)
        assert [await signs_in(world, bearer) for bearer in older] == [True] * 4
        await join(world, invited)
        assert "revocations_unconfirmed" not in codes(world)


def test_a_node_that_joins_after_the_revert_confirms_nothing(with_partner):
    @with_partner
    async def scenario(world):
        token = await issue(world, FIRST, "bot")
        await world.snapshot(FIRST)
        await world.call(FIRST, "token_revoke", id=token)
        await write_and_revert(world)
        await world.advance(1)
        invited = await world.call(FIRST, "invite", name=WRITER, writer=True)
        machine = await newcomer(world)
        await operators.join_node(machine, invited["invite"])
        await world.advance(10)
        assert world.node(FIRST).standbys.digests.has_heard_from_any()
        with pytest.raises(ResourceError, match="was reverted"):
            await call_as(world, token, "list")


def test_a_reverted_issuer_doubts_its_revocations_as_a_restored_one_does(with_writer):
    @with_writer
    async def scenario(world):
        await world.snapshot(FIRST)
        await write_and_revert(world)
        await world.advance(1)
        assert "revocations_unconfirmed" in codes(world)
        assert (await world.call(FIRST, "confirm_revocations"))["nodes"] == [WRITER]
        assert "revocations_unconfirmed" not in codes(world)


def test_a_revert_counts_once_although_its_entries_arrive_later(in_world):
    async def scenario(world):
        await world.snapshot(FIRST)
        await world.call(FIRST, "remember", text="Only the writer has it", namespace="acme")
        await world.settle()
        await world.stop(WRITER)
        await world.call(FIRST, "remember", text=LATER, namespace="commons")
        await world.advance(5)
        await world.revert(FIRST)
        await world.advance(15)
        assert revert_count(world) == 1
        await world.settle()
        assert len((await world.call(FIRST, "list"))["memories"]) == 2
        assert revert_count(world) == 1

    in_world(scenario, names=(FIRST, WRITER, PARTNER))


def test_a_revert_is_noticed_if_the_node_forks_its_log_first(with_partner):
    @with_partner
    async def scenario(world):
        await world.snapshot(FIRST)
        await world.call(FIRST, "remember", text=LATER, namespace="commons")
        await world.settle()
        world.partition(PARTNER)
        await world.revert(FIRST)
        await world.call(FIRST, "remember", text="Written after the revert", namespace="commons")
        assert revert_count(world) == 0
        world.heal()
        await world.advance(90)
        assert revert_count(world) == 1


def test_a_restart_or_a_crash_is_no_revert(with_partner):
    @with_partner
    async def scenario(world):
        token = await issue(world, FIRST, "bot")
        for end in (world.stop, world.crash):
            await world.call(FIRST, "remember", text=LATER, namespace="commons")
            await end(FIRST)
            await world.restart(FIRST)
            await world.settle()
        assert revert_count(world) == 0
        assert await works(world, FIRST, token)


def test_an_own_entry_shows_no_revert_if_it_is_a_repair_or_the_node_is_in_a_pool(with_partner):
    @with_partner
    async def scenario(world):
        id = (await world.call(FIRST, "remember", text=LATER, namespace="commons"))["id"]
        node = world.node(FIRST)
        runs = (alone(node.store.delta(bytes.fromhex(id)).delta),)
        sender = world.node(PARTNER).own.peer
        node.reverts.notice(Admitted(runs, sender, was_held=True))
        settings = node.settings
        node.settings = replace(settings, http_pool="web")
        node.reverts.notice(Admitted(runs, sender))
        node.settings = settings
        assert revert_count(world) == 0
        node.reverts.notice(Admitted(runs, sender))
        assert node.projects.restored_ms


def test_a_restored_standby_accepts_no_token_while_it_awaits_its_identity(monkeypatch):
    async def no_identity(node, letter, *, is_online):
        return None

    @with_standby
    async def scenario(world):
        revoked = await issue(world, FIRST, "bot")
        kept = await token_of(world, FIRST, "bot")
        await homes.back_up(world.machines[STANDBY])
        await homes.restore_original(world.machines[STANDBY])
        with monkeypatch.context() as patch:
            patch.setattr("hive.node.identity.restore._granted", no_identity)
            await world.restart(STANDBY)
            await world.call(FIRST, "token_revoke", id=revoked)
            with pytest.raises(ResourceError, match="until it has a new identity"):
                await world.call(STANDBY, "list", bearer=revoked)
            assert "token_revocations_blocked" in codes(world, STANDBY)
            await world.stop(STANDBY)
        await world.restart(STANDBY)
        await world.advance(15)
        assert [await works(world, STANDBY, token) for token in (revoked, kept)] == [False, True]


@pytest.mark.parametrize("is_founder", [True, False])
def test_a_reverted_laptop_pauses_its_sharing(team, is_founder):  # noqa: F811
    @team
    async def scenario(world, ann, bob):
        await ann.share_with(bob)
        person, partner = (ann, bob) if is_founder else (bob, ann)
        shared = await person.namespace()
        await come_to_rest(world)
        await world.snapshot(person.node)
        await person.store(LATER)
        await come_to_rest(world)
        await world.stop(partner.node)  # so that the stop is lost
        await person.call("project_unshare")
        await world.revert(person.node)
        await come_to_rest(world)
        assert "this home was restored" in (await person.call("project"))["notice"]
        await person.store("We are ending the contract")
        await come_to_rest(world)
        assert "We are ending the contract" in await person.seen()
        assert "We are ending the contract" not in await partner.texts()

        await person.call("project_bind", namespace=shared)
        await world.stop(person.node)
        await world.restart(person.node)
        await world.settle()
        await person.store("Shared again")
        await partner.gets("Shared again")


@pytest.mark.parametrize("is_founder", [True, False])
def test_a_stop_returns_to_a_reverted_laptop_that_wrote_nothing_else(team, is_founder):  # noqa: F811
    @team
    async def scenario(world, ann, bob):
        await ann.share_with(bob)
        person, partner = (ann, bob) if is_founder else (bob, ann)
        await come_to_rest(world)
        await world.snapshot(person.node)
        await person.call("project_unshare")
        await come_to_rest(world)
        await world.revert(person.node)
        await come_to_rest(world)
        await person.store("We are ending the contract")
        await come_to_rest(world)
        assert await person.seen() == ["We are ending the contract"]
        assert await partner.texts() == []


def test_a_revert_cancels_no_invite_or_request_that_a_standby_sends_back():
    @with_standby
    async def scenario(world):
        await world.call(FIRST, "invite", name="kept")
        await ask_to_join(world, await world.call(FIRST, "org_invite", name="dora"))
        await world.snapshot(FIRST)
        await world.call(FIRST, "invite", name="later")
        await world.advance(1)
        await write_and_revert(world)
        assert revert_count(world) == 1
        for _ in range(2):
            await world.advance(1)
            for name, kind in world.node(FIRST).standbys.kinds.items():
                if name in ("invites", "org-requests"):
                    await kind.merge(list(world.node(STANDBY).standbys.kinds[name].rows()))
            invites = (await world.call(FIRST, "invite_list"))["invites"]
            assert {"kept", "later"} <= {invite["name"] for invite in invites}
            (request,) = (await world.call(FIRST, "org_requests"))["requests"]
            assert request["state"] == PENDING
            await world.stop(FIRST)
            await world.restart(FIRST)
            assert world.node(FIRST).projects.restored_ms


def test_a_write_under_a_policy_that_the_revert_lost_is_cut_off_and_can_be_restored():
    @with_standby
    async def scenario(world):
        await world.snapshot(STANDBY)
        await set_policy(world, "acme/shared", "retention_days = 365")
        await world.advance(STALE_AFTER_MS / 1_000 + 1)
        await world.crash(STANDBY)
        world.partition(STANDBY)
        await world.revert(STANDBY)
        id = (await world.call(STANDBY, "remember", text=LATER, namespace="acme/shared"))["id"]
        await world.settle()
        (entry,) = (await world.call(STANDBY, "cut_off_list"))["entries"]
        assert (entry["id"], entry["cause"]) == (id, "policy")
        assert "writes_held" in codes(world, STANDBY)

        await world.call(STANDBY, "cut_off_restore", ids=[id])
        await world.settle()
        for node in (FIRST, STANDBY):
            listed = await world.call(node, "list", prefix="acme/shared")
            assert [memory["text"] for memory in listed["memories"]] == [LATER]
        assert "writes_held" not in codes(world, STANDBY)


async def save_and_revert(world):
    """Steps 1 and 2 of the manual on a lone node. Returns a token from before the snapshot."""
    token = await issue(world, FIRST, "bot")
    await world.snapshot(FIRST)
    await world.call(FIRST, "remember", text=LATER)
    await homes.back_up(world.machines[FIRST])
    await world.advance(1)  # a branch from this process's lifetime would count as equivocation
    await world.revert(FIRST)
    await world.advance(1)
    return token


async def add_saved_writes(world):
    saved = homes.backup_folder(world.machines[FIRST]) / "data"
    return await world.call(FIRST, "repair", backup=str(saved))


def test_adding_the_saved_writes_keeps_an_earlier_confirmation(in_world):
    async def scenario(world):
        token = await save_and_revert(world)
        await world.call(FIRST, "confirm_revocations")
        repaired = await add_saved_writes(world)
        assert (repaired["recovered"], repaired.get("warnings", [])) == (1, [])
        await world.advance(1)
        assert await works(world, FIRST, token)
        await world.crash(FIRST)
        await world.restart(FIRST)
        assert await works(world, FIRST, token)
        assert "revocations_unconfirmed" not in codes(world)

    in_world(scenario, names=(FIRST,))


def test_the_saved_writes_return_although_a_repeated_forget_forked_the_log(in_world):
    async def scenario(world):
        id = (await world.call(FIRST, "remember", text="Forgotten after the snapshot"))["id"]
        await save_and_revert(world)
        await world.call(FIRST, "forget", ids=[id])
        await world.call(FIRST, "confirm_revocations")
        repaired = await add_saved_writes(world)
        assert (repaired["recovered"], repaired.get("warnings", [])) == (1, [])
        listed = await world.call(FIRST, "list")
        assert [memory["text"] for memory in listed["memories"]] == [LATER]

    in_world(scenario, names=(FIRST,))


def test_a_confirmation_does_not_cover_a_later_revert(in_world):
    async def scenario(world):
        await world.call(FIRST, "confirm_revocations")
        token = await save_and_revert(world)
        (warning,) = (await add_saved_writes(world))["warnings"]
        assert "`hive confirm-revocations`" in warning
        assert not await works(world, FIRST, token)
        await world.advance(1)
        await world.call(FIRST, "confirm_revocations")
        assert await works(world, FIRST, token)

    in_world(scenario, names=(FIRST,))
