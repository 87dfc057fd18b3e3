"""The read log between whole peers, in virtual time."""

from copy import deepcopy
from dataclasses import replace
from unittest import mock

import pytest

from hive.memory.deltas.audit import ID_COUNT_MAX, Read, ReadsBody, is_read_log
from hive.memory.deltas.authoring import Draft
from hive.memory.deltas.bodies import ForgetBody, MemoryBody
from hive.memory.deltas.delta import Kind
from hive.memory.deltas.log import State
from hive.policy.document import parse
from hive.policy.grants import RHO_UNITS
from hive.policy.table import STALE_AFTER_MS
from hive.protocol.audit import GATHER_US, RecordReads
from hive.protocol.commands import Author, ReadsRecorded
from hive.store.errors import full
from hive.wire.version import RECOVERY
from tests.protocol.policy.helpers import FROZEN, revoke
from tests.protocol.reach.helpers import Reaching, outcomes
from tests.support.policy.policy_world import Governed
from tests.support.privacy.privacy_world import Private, grant

AUDITED = "audit_reads = true\n"
READ = Read(
    at_ms=1, operation="get", namespace="acme/x", org=b"", org_name="", node=b"", node_name=""
)


def records(node):
    heads = (head for name in node.store.namespaces() for head in node.store.heads(name))
    return [
        held
        for head in filter(is_read_log, heads)
        for held in node.store.chain_slice(head.chain, 1, 1_000)
    ]


def entries(node):
    bodies = (ReadsBody.from_body_untrusted(x.delta.body) for x in records(node) if x.delta.body)
    return [read for body in bodies for read in body.reads]


def record(world, node, *reads):
    return world.answer(node, world.ask(node, RecordReads(reads or (READ,))))


@pytest.fixture
def world():
    found = Governed()
    found.enact("acme/x", AUDITED)
    return found


def test_the_setting_needs_upgraded_nodes():
    assert parse(f'namespace = "a"\n{AUDITED}').protocol == RECOVERY


def test_concurrent_reads_share_a_record_and_large_answers_are_split(world):
    asked = [world.ask(world.eu, RecordReads((replace(READ, at_ms=n),))) for n in range(50)]
    assert {world.answer(world.eu, each) for each in asked} == {ReadsRecorded()}
    assert [each.at_ms for each in entries(world.eu)] == list(range(50))
    assert len(records(world.eu)) <= 2

    ids = tuple(n.to_bytes(32) for n in range(8 * ID_COUNT_MAX + 1))
    assert record(world, world.eu, replace(READ, ids=ids)) == ReadsRecorded()
    world.until(lambda: tuple(id for each in entries(world.us) for id in each.ids) == ids)
    assert not records(world.bell)


def test_a_write_waits_for_running_reads_only_while_that_pays(world):
    def spaced(count):
        """The number of new records for reads that arrive too far apart to meet at the disk."""
        before, asked = len(records(world.eu)), []
        for _ in range(count):
            asked.append(world.ask(world.eu, RecordReads((READ,), expects_more=True)))
            world.run(GATHER_US / 5e6)
        assert {world.answer(world.eu, each) for each in asked} == {ReadsRecorded()}
        return len(records(world.eu)) - before

    assert spaced(4) == 4
    burst = [world.ask(world.eu, RecordReads((READ,))) for _ in range(3)]
    assert all(world.answer(world.eu, each) for each in burst)
    assert [spaced(4), spaced(1), spaced(4)] == [1, 1, 4]


def test_retention_erases_the_memories_and_keeps_the_records(world):
    record(world, world.eu)
    (id,) = world.write(world.eu, "acme/x").ids
    world.until(lambda: world.us.store.has(id) and entries(world.us))
    world.enact("acme", "retention_days = 1")
    world.let_pass(25)
    for node in (world.eu, world.us):
        world.until(lambda: not node.store.delta(id).delta.body)  # noqa: B023
        assert entries(node) == [READ]


def test_records_stay_in_the_policys_regions():
    world = Governed()
    north = world.start("acme-north", "eu-north")
    world.run(5)
    world.enact("acme/x", AUDITED + 'regions = ["eu-*"]')
    record(world, world.eu)
    world.until(lambda: entries(north) == [READ])
    assert record(world, world.us).refusal
    assert not records(world.us)


def test_a_node_that_is_cut_off_records_without_a_lease_and_across_a_policy_change(world):
    world.isolate(world.us)
    world.enact("acme/x", FROZEN)
    world.run(STALE_AFTER_MS / 1_000 + 1)
    assert world.write(world.us, "acme/x").refusal
    assert record(world, world.us) == ReadsRecorded()
    world.heal()
    world.until(lambda: entries(world.eu) == [READ])
    world.run(10)
    assert [x.state for node in (world.eu, world.us) for x in records(node)] == [State.LIVE] * 2


def test_records_survive_a_snapshot_revert_and_the_revocation_of_their_node(world):
    snapshot, reads = deepcopy(world.us.store), [replace(READ, at_ms=n) for n in range(3)]
    record(world, world.us, reads[0])
    world.until(lambda: entries(world.eu))
    world.stop(world.us)
    world.us.store = snapshot
    us = world.restart(world.us)
    world.isolate(us)
    record(world, us, reads[1])
    world.heal()
    world.until(lambda: len(entries(world.eu)) == len(entries(us)) == 2)
    assert us.peer.core.quarantine.withdrawn.by_id
    record(world, us, reads[2])
    world.until(lambda: len(entries(world.eu)) == 3)
    revoke(world, us, "compromised")
    world.run(2)
    assert sorted(entries(world.eu), key=lambda each: each.at_ms) == reads


def test_a_forget_does_not_erase_a_record(world):
    """Threat (malicious author): Forgetting the record of its reads.
    Defence: Forgets do not apply to the read log.
    """
    record(world, world.eu)
    id, agent = records(world.eu)[0].delta.id, world.agents["acme-eu"].record.inception
    forget = Draft(Kind.FORGET, ForgetBody(bytes(32), (id,), ""))
    (written,) = world.answer(world.eu, world.ask(world.eu, Author(agent, "acme/x", (forget,)))).ids
    world.until(lambda: world.us.store.has(written) and world.us.store.has(id))
    assert entries(world.eu) == entries(world.us) == [READ]


def test_only_a_node_signs_records_and_it_signs_nothing_else(world):
    node, agent = world.eu.peer.core.own.inception, world.agents["acme-eu"].record.inception
    reads = Draft(Kind.READS, ReadsBody(bytes(32), (READ,)))
    memory = Draft(Kind.MEMORY, MemoryBody(bytes(32), "otter", "", (), 0, 0))
    for author, namespace, draft, code in (
        (agent, "acme/x", reads, "not_covered"),
        (agent, "acme/other", reads, "not_covered"),
        (node, "acme/x", memory, "not_covered"),
        (node, "acme/other", reads, "law_changed"),
    ):
        answer = world.answer(world.eu, world.ask(world.eu, Author(author, namespace, (draft,))))
        assert answer.refusal.reason.code == code


def test_peers_void_a_record_in_a_namespace_that_was_never_audited(world):
    world.enact("acme/y")
    policy = world.us.peer.core.policies.of("acme/y")
    with mock.patch.object(policy, "was_audited", return_value=True):
        record(world, world.us, replace(READ, namespace="acme/y"))
    world.until(lambda: records(world.eu))
    assert [each.state for each in records(world.eu)] == [State.VOID]


def test_a_holder_records_answers_and_denials_and_declines_what_it_cannot_record():
    world = Reaching()
    world.enact("acme/x", AUDITED)
    assert outcomes(world.gather()) == {"acme-eu": "ok"}
    (read,) = entries(world.eu)
    assert (read.agent_name, read.node_name) == ("acme-thin-agent", "acme-thin")
    assert (read.namespace, set(read.ids), read.is_denied) == ("acme/x/deep", world.ids, False)

    assert world.put(world.bell, prefix="acme/x").reasons == (("acme/x", "not_permitted"),)
    world.put(world.bell, agent=world.us, prefix="acme/x")
    world.run(6)
    denied = [(x.org_name, x.agent_name) for x in entries(world.eu) if x.is_denied]
    assert denied == [("bell", "bell-eu-agent"), ("bell", "")]

    with mock.patch.object(type(world.eu.store), "apply", side_effect=full()):
        response = world.put(world.thin, prefix="acme/x")
    assert (response.reasons, response.envelopes) == ((("", "not_recorded"),), ())


def test_an_aggregate_is_recorded_before_it_is_charged():
    pytest.importorskip("opendp")
    world = Private()
    world.enact("acme/x", AUDITED + grant())
    world.store("acme/x", ["one"])
    assert world.put((world.eu, world.request()))[0].figures
    assert world.put((world.eu, world.request(rho=3 * RHO_UNITS)))[0].reason == "budget_spent"
    found = [(x.operation, x.agent_name, x.is_denied, x.ids) for x in entries(world.eu)]
    assert found == [("aggregate", "bell-eu-agent", denied, ()) for denied in (False, True)]

    with mock.patch.object(type(world.eu.store), "apply", side_effect=full()):
        assert world.put((world.eu, world.request()))[0].reason == "failed"
    assert world.spent() == 1
