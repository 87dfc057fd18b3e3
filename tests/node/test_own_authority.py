"""P19 on whole nodes: `bell` uses its private namespace while the founder, `acme`, is away."""

import json
from functools import partial

import pytest

from hive.errors import HiveError
from hive.memory.own_authority import is_valid_in
from hive.trust.records import FreshnessRecord
from simulations.nodes import operators
from simulations.nodes.disk import SimulatedHome
from simulations.nodes.machine import Machine

NAMES = ("acme-1", "bell-1", "bell-2")
BELL = NAMES[1:]
KEEP = "keep_without_voters = true"

pytestmark = pytest.mark.integration


@pytest.fixture
def run(in_world):
    return partial(in_world, names=NAMES)


async def write(world, node, text, namespace="bell", **options):
    return (await world.call(node, "remember", text=text, namespace=namespace, **options))["id"]


async def texts(world, node, prefix="bell"):
    found = await world.call(node, "recall", text="note", prefix=prefix, count=50)
    return {hit["text"] for hit in found["hits"]}


async def refusal(call):
    with pytest.raises(HiveError) as caught:
        await call
    return getattr(caught.value, "reason", str(caught.value))


def configure(world, node, **settings):
    path = world.machines[node].home.config_file
    kept = [line for line in path.read_text().splitlines() if line.split(" ")[0] not in settings]
    path.write_text("\n".join([*(f"{k} = {json.dumps(v)}" for k, v in settings.items()), *kept]))


async def skip_days(world, days):
    """Moves the clocks, and gives the nodes time to renew their records and reconnect."""
    await world.jump(days)
    await world.advance(150)


async def use_private_memory(world, label):
    """Each node writes two replicated notes, and the other forgets one. Returns those kept."""
    for writer, other in (BELL, BELL[::-1]):
        await write(world, writer, f"note {label} by {writer}", durability="quorum:2")
        id = await write(world, writer, "note to forget", durability="quorum:2")
        await world.call(other, "forget", ids=[id])
    await world.advance(2)
    kept = {f"note {label} by {writer}" for writer in BELL}
    for node in BELL:
        found = await texts(world, node)
        assert kept <= found
        assert "note to forget" not in found
    return kept


def test_the_own_issuer_keeps_only_private_namespaces_fresh(run):
    @run
    async def scenario(world):
        await world.advance(25)
        assert len(world.node("acme-1").trust.records_of(FreshnessRecord)) == 1
        await world.stop("acme-1")
        await world.advance(60)
        await use_private_memory(world, "after a minute")
        for node in BELL:
            assert await refusal(write(world, node, "note", "commons")) == "not_fresh"
        world.partition("bell-2")
        await world.advance(45)
        assert await refusal(write(world, "bell-2", "note")) == "not_fresh"
        with pytest.raises(HiveError, match="the issuer node of bell is enough"):
            await write(world, "bell-2", "note")
        assert "the issuer node of bell is enough" in str(await world.call("bell-2", "doctor"))


def test_private_memory_outlives_the_organisation_record_and_the_root(run):
    @run
    async def scenario(world):
        await world.stop("acme-1")
        kept = set()
        for days in (91, 700):
            await skip_days(world, days)
            kept |= await use_private_memory(world, f"after {days} days")
            assert await refusal(write(world, "bell-1", "note", "commons"))
            report = await world.call("bell-2", "doctor")
            assert not report["refuses_writes"]
            assert "hive init --move" in report["findings"][0]["remedy"]
        for node in BELL:
            await world.crash(node)
            await world.restart(node)
        await world.advance(30)
        kept |= await use_private_memory(world, "after a restart")
        await world.restart("acme-1")
        await world.advance(5)
        await world.settle()
        await write(world, "bell-2", "note for all", "commons", durability="quorum:3")
        for node in BELL:
            assert await texts(world, node) == kept
        await set_policy(world, 'holders = ["acme"]\nreaders = ["acme"]')
        await world.settle()
        assert await texts(world, "acme-1") == kept


async def set_policy(world, settings, namespace="bell"):
    source = f'namespace = "{namespace}"\n{settings}\n'
    return await world.call("bell-1", "policy_propose", source=source, approve=True)


def test_a_lapsed_organisation_enrols_rotates_and_revokes(run):
    @run
    async def scenario(world):
        await write(world, "bell-1", "note for all", "commons")
        await world.stop("acme-1")
        await skip_days(world, 500)
        kept = await use_private_memory(world, "before")
        assert await texts(world, "bell-1", "") == kept  # the window for `commons` has ended
        assert await refusal(write(world, "bell-1", "note", "commons")) in (
            "leaf_not_valid",
            "no_lease",
        )
        first = world.machines["bell-1"]
        home = SimulatedHome(first.home.path.with_name("bell-3"), world._environment)
        world.machines["bell-3"] = Machine(home, world._network, "127.9.0.1", first._nursery)
        await operators.enrol_node(first, world.machines["bell-3"])
        await world.call("bell-2", "rotate", name="node")
        await world.advance(30)
        assert await texts(world, "bell-3") == kept
        await write(world, "bell-2", "note with a new key", durability="quorum:3")
        await world.call("bell-3", "agent_issue", name="scribe")
        await write(world, "bell-3", "note by scribe", agent="scribe", durability="quorum:3")
        revoked = await world.revoke_agent("bell-3", "scribe")
        assert not [each for each in revoked["holders_unanswered"] if "bell" in each["name"]]
        await world.advance(2)
        assert await refusal(write(world, "bell-3", "note", agent="scribe")) == "revoked"
        assert "note by scribe" in await texts(world, "bell-2")


@pytest.mark.release
def test_a_policy_stays_in_force_without_the_voters_if_its_owner_chooses(run):
    rule = '@id("keep") forbid (principal, action == Hive::Action::"forget", resource);'
    no_forgets = f"rules = '{rule}'"

    @run
    async def scenario(world):
        diff = await world.call("bell-1", "policy_diff", source='namespace = "bell/leased"')
        assert "keep_without_voters = true" in " ".join(diff["warnings"])
        await set_policy(world, f"{KEEP}\naudit_reads = true")
        await set_policy(world, f"{KEEP}\n{no_forgets}", "bell/archive")
        await set_policy(world, "", "bell/leased")
        await set_policy(world, f'{KEEP}\nreaders = ["acme"]', "bell/shared")
        await world.stop("acme-1")
        await world.crash("bell-2")
        await world.restart("bell-2")
        await world.advance(15)
        for name in ("bell/leased", "bell/shared"):
            assert await refusal(write(world, "bell-2", "note", name)) == "no_lease"
        kept = await use_private_memory(world, "at once")
        await skip_days(world, 200)
        kept |= await use_private_memory(world, "later")
        id = await write(world, "bell-2", "note to archive", "bell/archive")
        assert await refusal(world.call("bell-2", "forget", ids=[id])) == "law_denied"
        await world.restart("acme-1")
        await world.advance(5)
        await world.settle()
        assert await texts(world, "bell-1") == {*kept, "note to archive"}


def test_a_change_to_a_kept_policy_waits_for_a_writer_that_is_cut_off(run):
    @run
    async def scenario(world):
        await set_policy(world, KEEP)
        world.partition("bell-2")
        await set_policy(world, "retention_days = 3650")
        await world.advance(15)
        policies = world.node("acme-1").access.policies
        assert len(policies.of("bell").epochs) == 2
        await world.settle()
        await world.advance(5)
        assert len(policies.of("bell").epochs) == 1


@pytest.mark.parametrize(("policy", "pending_s", "active_s"), [("", 9, 15), (KEEP, 86_000, 86_500)])
def test_a_change_waits_until_the_lease_or_the_record_of_a_cut_off_writer_has_ended(
    run, policy, pending_s, active_s
):
    @run
    async def scenario(world):
        async def epoch_count_after(seconds):
            if (left_s := seconds - (world.now_ms - began_ms) / 1_000) > 60:
                await world.jump((left_s - 60) / 86_400)
            await world.advance(seconds - (world.now_ms - began_ms) / 1_000)
            return len(world.node("acme-1").access.policies.of("bell").epochs)

        await set_policy(world, policy)
        world.partition("bell-2")
        began_ms = world.now_ms
        source = f'namespace = "bell"\n{policy}\nretention_days = 3650'
        await world.call("bell-1", "policy_propose", source=source, approve=True, wait_s=0)
        assert await epoch_count_after(pending_s) == 2
        assert await epoch_count_after(active_s) == 1


def test_the_issuer_sets_the_offline_recall_window(run):
    @run
    async def scenario(world):
        await write(world, "bell-2", "note")
        for node, days in (("bell-1", 3), ("bell-2", 1000)):
            await world.stop(node)
            configure(world, node, offline_recall_days=days)
            await world.restart(node)
        await skip_days(world, 0.6)
        world.partition("bell-2")
        await world.jump(3)
        assert await texts(world, "bell-2") == {"note"}
        assert "hive agent renew" not in str(await world.call("bell-2", "doctor"))  # it would fail
        await world.jump(2)
        with pytest.raises(HiveError, match="leaf_not_valid") as caught:
            await texts(world, "bell-2")
        assert "`hive up`" in caught.value.hint


@pytest.mark.release
def test_a_policy_is_not_activated_while_its_only_owner_is_away(run):
    @run
    async def scenario(world):
        await world.stop("bell-2")
        await set_policy(world, KEEP)
        world.partition(*BELL)
        await skip_days(world, 130)
        policies = world.node("acme-1").access.policies
        assert len(policies.of("bell").epochs) == 2
        await write(world, "bell-1", "note")
        await world.settle()
        await world.advance(30)
        assert len(policies.of("bell").epochs) == 1
        assert await texts(world, "bell-2") == {"note"}


def test_a_policy_stops_waiting_for_a_node_that_is_retired(run):
    @run
    async def scenario(world):
        await world.stop("bell-2")
        await set_policy(world, KEEP)
        await world.advance(10)
        policies = world.node("acme-1").access.policies
        assert len(policies.of("bell").epochs) == 2
        await world.call("bell-1", "revoke", name="bell-2", reason="retired", wait_s=1)
        await world.advance(10)
        assert len(policies.of("bell").epochs) == 1


def test_a_node_with_a_strict_interest_queries_its_own_organisation(run):
    @run
    async def scenario(world):
        await world.stop("bell-2")
        for name in ("bell/large", "commons"):
            await write(world, "bell-1", f"note in {name}", name)
        await world.stop("acme-1")
        configure(world, "bell-2", interest=("bell/small",), strict_interest=True)
        await world.restart("bell-2")
        await world.advance(60)
        found = await world.call("bell-2", "recall", text="note", reach="federation")
        assert [hit["text"] for hit in found["hits"]] == ["note in bell/large"]
        await skip_days(world, 100)
        id = await write(world, "bell-1", "lapsed", "bell/large")
        found = await world.call("bell-2", "recall", text="lapsed", reach="federation")
        assert found["hits"][0]["id"] == id


@pytest.mark.parametrize("days", [100, 500])
@pytest.mark.release
def test_a_node_that_joins_late_knows_that_a_namespace_was_shared_during_a_lapse(run, days):
    @run
    async def scenario(world):
        await world.remove("bell-2")
        await world.remove("bell-1")
        founder = world.machines["acme-1"]
        await operators.enrol_org(founder, world.add("cora-1"), "cora", shared=["acme/joint"])
        await world.stop("acme-1")
        await skip_days(world, days)
        cora, at_ms = world.node("cora-1"), world.now_ms
        lapsed = cora.trust.chain_of(cora.own.record)
        await skip_days(world, 40)
        await world.restart("acme-1")
        await world.advance(150)
        await operators.enrol_node(world.machines["cora-1"], world.add("cora-2"))
        await world.advance(30)
        for _ in range(2):
            trust = world.node("cora-2").trust
            assert is_valid_in(trust, lapsed, "cora", at_ms)
            assert not is_valid_in(trust, lapsed, "acme/joint", at_ms)
            await world.call("cora-2", "compact")
            world.partition("cora-2")
            await world.stop("cora-2")
            await world.restart("cora-2")
