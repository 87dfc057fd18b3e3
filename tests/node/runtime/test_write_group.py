"""Concurrent writes share a receipt, a commit and a frame, on whole nodes in virtual time."""

from collections import Counter
from types import SimpleNamespace

import pytest
import trio
import trio.testing

from hive.errors import DeltaTooLarge, HiveError, Refused
from hive.memory.deltas.receipt import parse_receipt_untrusted
from hive.node.network.links import Links
from hive.node.runtime.write_group import (
    AGE_US_MAX,
    AGE_US_MIN,
    BESIDE_READS_COUNT_MAX,
    NEXT_CALL_US,
    WriteGroup,
)
from hive.protocol.messages import Deltas, Push, Records
from hive.protocol.ports import PutDelta, PutRun
from hive.wire.schema import label_of_untrusted
from simulations.nodes.disk import _Store
from simulations.nodes.retirements.templates import set_policy

pytestmark = pytest.mark.integration

WRITER, HOLDER, PARTNER = NAMES = ("acme-1", "acme-2", "bell-1")
AGENTS = [f"agent-{number}" for number in range(32)]
SHARED, RULED, PRIVATE = "commons/notes", "acme/ruled", "acme/notes"


async def issue(world, node=WRITER, names=AGENTS):
    actions = ["remember", "recall", "forget_own"]
    rights = [{"prefix": prefix, "actions": actions} for prefix in ("acme", "commons")]
    items = [{"name": name, "capabilities": rights} for name in names]
    await world.call(node, "agent_issue_many", items=items)


async def prepare(world):
    await issue(world)
    await set_policy(world, RULED, "")
    await write_all(world, [SHARED, RULED, PRIVATE])


@pytest.fixture
def in_federation(in_world):
    return lambda scenario: in_world(scenario, names=NAMES, setup=prepare)


@pytest.fixture
def counts(monkeypatch):
    """Commits of deltas by node, and the frames of deltas and of records by receiver."""
    counts = Counter()
    commit, send = _Store._commit_queued, Links.send

    def counted_commit(store):
        writes = [write for batch, _ in store._queued for write in batch]
        has_deltas = any(isinstance(write, PutDelta | PutRun) for write in writes)
        counts["commits", store._home.path.name] += has_deltas
        commit(store)

    def counted_send(links, receiver, payload, *rest):
        kinds = {Push.LABEL: "frames", Deltas.LABEL: "frames", Records.LABEL: "records"}
        counts[kinds.get(label_of_untrusted(payload)), receiver] += 1
        send(links, receiver, payload, *rest)

    monkeypatch.setattr(_Store, "_commit_queued", counted_commit)
    monkeypatch.setattr(Links, "send", counted_send)
    return counts


def start_writes(nursery, world, calls, node=WRITER):
    """`calls` has each agent's arguments. The result fills with each agent's answer or error."""
    outcomes = {}

    async def write(agent):
        arguments = {"text": f"A note of {agent}", "namespace": SHARED} | calls[agent]
        try:
            outcomes[agent] = await world.call(node, "remember", agent, **arguments)
        except HiveError as error:
            outcomes[agent] = error

    for agent in calls:
        nursery.start_soon(write, agent)
    return outcomes


async def write_together(world, calls, node=WRITER):
    async with trio.open_nursery() as nursery:
        return start_writes(nursery, world, calls, node)  # it is full when the nursery ends


async def write_all(world, namespaces):
    for namespace in namespaces:
        await write_together(world, {agent: {"namespace": namespace} for agent in AGENTS})


def delta_of(world, node, answer):
    held = world.node(node).store.delta(bytes.fromhex(answer["id"]))
    return held and held.delta


def receipts_of(world, node, answers):
    deltas = [delta_of(world, node, answer) for answer in answers]
    return {parse_receipt_untrusted(delta.receipt).receipt for delta in deltas}


async def until_group_waits(world):
    """Returns while the group is open. No virtual time passes."""
    await trio.testing.wait_all_tasks_blocked()
    assert world.node(WRITER).driver.peer.ingress.has_group


@pytest.mark.parametrize("case", ["plain", "policy", "durable", "first"])
def test_concurrent_writes_share_one_receipt_commit_and_frame(in_federation, counts, case):
    arguments = {"policy": {"namespace": RULED}, "durable": {"durability": "quorum:2"}}
    agents = [f"new-{agent}" for agent in AGENTS] if case == "first" else AGENTS

    @in_federation
    async def _(world):
        if case == "first":
            await issue(world, names=agents)
        await world.call(WRITER, "remember", text="It has a lease", namespace=RULED)
        await world.advance(0.2)
        counts.clear()
        answers = await write_together(world, dict.fromkeys(agents, arguments.get(case, {})))
        await world.advance(0.05)
        holder = world.node(HOLDER).own.peer
        assert len(receipts_of(world, HOLDER, answers.values())) == 1
        assert (counts["commits", WRITER], counts["commits", HOLDER]) == (1, 1)
        assert counts["frames", holder] == 1
        assert counts["records", holder] <= 1


def test_concurrent_writes_in_a_pool_share_one_receipt_and_commit(in_pool, counts):
    @in_pool
    async def _(world, primary, follower, other):
        await issue(world, primary)
        await world.advance(1)
        for node in (primary, follower):
            counts.clear()
            answers = await write_together(world, {agent: {} for agent in AGENTS}, node)
            assert len(receipts_of(world, other, answers.values())) <= 2
            assert max(counts["commits", name] for name in world.names) <= 4
            assert counts["frames", world.node(other).own.peer] <= 4


def test_only_writes_with_the_same_holders_share_a_receipt_or_reach_a_partner(in_federation):
    @in_federation
    async def _(world):
        calls = {x: {"namespace": (SHARED, PRIVATE)[at % 2]} for at, x in enumerate(AGENTS)}
        answers = await write_together(world, calls)
        await world.advance(0.1)
        shared, private = ([answers[x] for x in AGENTS[at::2]] for at in (0, 1))
        (receipt,) = receipts_of(world, PARTNER, shared)
        assert receipt.count == len(shared)
        assert len(receipts_of(world, HOLDER, private)) == 1
        assert not any(delta_of(world, PARTNER, answer) for answer in private)


def test_one_agents_concurrent_writes_keep_their_order(in_federation):
    @in_federation
    async def _(world):
        sequences = {}

        async def write(number):
            await trio.sleep(number / 10_000)
            where = {"text": f"Note {number}", "namespace": SHARED}
            sequences[number] = (await world.call(WRITER, "remember", AGENTS[0], **where))[
                "sequence"
            ]

        async with trio.open_nursery() as nursery:
            start_writes(nursery, world, {agent: {} for agent in AGENTS[1:]})
            for number in range(8):
                nursery.start_soon(write, number)
        assert [sequences[number] for number in range(8)] == list(range(2, 10))


def test_a_lone_write_a_forget_and_a_read_do_not_wait_for_a_group(in_federation):
    @in_federation
    async def _(world):
        async def timed(operation, **arguments):
            began_us = world.awake_us
            answer = await world.call(WRITER, operation, AGENTS[0], **arguments)
            return answer, world.awake_us - began_us

        await world.advance(0.2)
        note, lone_us = await timed("remember", text="A lone note", namespace=SHARED)
        assert lone_us <= 200  # one commit
        for operation, arguments, us_max in (
            ("get", {"id": note["id"]}, 0),
            ("remember", {"text": "Blue", "key": "door", "namespace": SHARED}, 400),
            ("forget", {"ids": [note["id"]]}, 600),
        ):
            async with trio.open_nursery() as nursery:
                start_writes(nursery, world, {x: {} for x in AGENTS[1:BESIDE_READS_COUNT_MAX]})
                await until_group_waits(world)
                assert (await timed(operation, **arguments))[1] <= us_max, operation


def test_an_invalid_refused_or_oversized_write_fails_alone(in_federation):
    @in_federation
    async def _(world):
        bad = {
            AGENTS[3]: {"text": 7},
            AGENTS[9]: {"namespace": "bell/notes"},
            AGENTS[15]: {"text": "x" * 2_000_000},
        }
        async with trio.open_nursery() as nursery:
            outcomes = start_writes(nursery, world, {agent: {} for agent in AGENTS} | bad)
            await until_group_waits(world)
            # This one is signed already, so only ingress can refuse it.
            group = world.node(WRITER).driver.peer.ingress._own.group
            token, (run,) = group[5]
            damaged = run.envelope.replace(b"A note", b"A nose")
            group[5] = token, [SimpleNamespace(first=run.first, count=1, envelope=damaged)]
        errors = {x: error for x, error in outcomes.items() if isinstance(error, HiveError)}
        assert len(errors) == len(bad) + 1
        assert isinstance(errors[AGENTS[9]], Refused)
        assert isinstance(errors[AGENTS[15]], DeltaTooLarge)
        await world.advance(0.1)
        answers = [outcomes[agent] for agent in AGENTS if agent not in errors]
        (receipt,) = receipts_of(world, PARTNER, answers)
        assert receipt.count == len(answers)


@pytest.mark.parametrize(
    "moment", [pytest.param("waiting", marks=pytest.mark.release), "committing", "committed"]
)
@pytest.mark.parametrize("fault", ["full-disk", "kill"])
def test_a_fault_in_a_group_loses_no_acknowledged_write_and_forks_no_log(
    in_federation, fault, moment
):
    @in_federation
    async def _(world):
        calls = {agent: {} for agent in AGENTS}
        driver = world.node(WRITER).driver
        async with trio.open_nursery() as nursery:
            outcomes = start_writes(nursery, world, calls)
            await until_group_waits(world)
            while moment != "waiting" and not driver.peer.authoring.in_flight():
                await driver.progressed.wait()
            while moment == "committed" and driver.peer.authoring.in_flight():
                await driver.progressed.wait()
            if fault == "kill":
                await world.crash(WRITER)
            else:
                world.fill_disk(WRITER)
        answers = [each for each in outcomes.values() if not isinstance(each, HiveError)]
        assert moment == "committed" or not answers
        await world.settle()
        again = await write_together(world, calls)
        await world.settle()
        assert {each["sequence"] for each in again.values()} == {3 if moment == "committed" else 2}
        for node in NAMES:
            assert all(delta_of(world, node, each) for each in (*answers, *again.values()))
            assert not world.node(node).driver.peer.core.quarantine.version


def test_a_flood_of_calls_holds_a_group_open_only_for_a_bounded_time():
    group = WriteGroup(SimpleNamespace(starting_write_count=10_000, expects_reads=False))
    assert group.add(0, quiet_us=0, in_progress_count=1)
    assert group.due_us == NEXT_CALL_US
    group.postpone(AGE_US_MIN - 1)
    assert group.due_us == AGE_US_MIN
    assert not group.add(AGE_US_MIN, quiet_us=0, in_progress_count=2)
    group.postpone(AGE_US_MAX - 1)
    assert group.due_us == AGE_US_MAX


@pytest.mark.parametrize(("expects_reads", "count"), [(False, 64), (True, BESIDE_READS_COUNT_MAX)])
def test_a_group_is_due_at_once_when_it_is_full_or_no_write_follows(expects_reads, count):
    calls = SimpleNamespace(starting_write_count=1, expects_reads=expects_reads)
    group = WriteGroup(calls)
    wakes = [group.add(7, quiet_us=0, in_progress_count=64) for _ in range(count)]
    group.postpone(7)
    assert (wakes, group.due_us) == ([True, *[False] * (count - 2), True], 7)
    group.close(7)
    group.add(8, quiet_us=0, in_progress_count=1)
    calls.starting_write_count = 0
    assert group.add(9, quiet_us=0, in_progress_count=2)
    assert group.due_us == 9
