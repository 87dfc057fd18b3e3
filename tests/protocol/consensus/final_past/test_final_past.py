"""As-of answers become `final` once the governance log has closed their time (P10)."""

from unittest.mock import Mock

from hive.protocol.certified_log.anchors.index import (
    Anchor,
    AnchoredHead,
    Anchors,
    AuthorLog,
    blinded,
    path_of,
)
from hive.protocol.certified_log.charter import ENABLE
from hive.protocol.commands import AdmitRecords
from hive.protocol.consensus.final_past import anchoring, unanchored
from hive.protocol.consensus.service import Propose, RequestClose
from hive.protocol.state.past import Past
from hive.trust.records import chain_digest
from simulations.peers.governance.past import backdate
from tests.protocol.consensus.consensus_world import Governed


def close(hive, at_ms, nodes=None):
    hive.run(6)
    hive.ask(hive.nodes[0], RequestClose(at_ms))
    hive.until(lambda: all(hive.anchoring(n).frontier_ms >= at_ms for n in nodes or hive.nodes))


def test_a_backdated_write_is_kept_but_does_not_change_final_answers():
    """Threat (malicious peer): Backdating into the final past.
    Defence: Only writes anchored in time count.
    """
    hive = Governed(voters=1)
    reader, writer, _ = hive.nodes
    hive.write(writer, "on time")
    at_ms = hive.now_ms
    assert not hive.past(reader, at_ms).final
    close(hive, at_ms)
    assert hive.past(reader, at_ms) == Past(True)
    backdate(hive.cluster, writer, "commons/late")
    (head,) = hive.until(lambda: reader.store.heads("commons/late"))
    assert hive.past(reader, at_ms) == Past(True, {head.delta})
    close(hive, later_ms := hive.now_ms)
    hive.world.stop(reader)
    hive.start(reader)
    for node in hive.nodes:
        assert hive.past(node, at_ms) == Past(True, {head.delta})
        assert hive.past(node, later_ms) == Past(True)


def test_a_partitioned_writer_neither_delays_nor_changes_final_answers():
    hive = Governed(voters=1)
    *others, writer = hive.nodes
    close(hive, hive.now_ms)
    hive.isolate(writer)
    id, at_ms = hive.write(writer, "cut off"), hive.now_ms
    close(hive, at_ms, others)
    assert (hive.past(others[0], at_ms), hive.past(writer, at_ms)) == (Past(True), Past(False))
    hive.heal()
    hive.until(lambda: all(hive.past(n, at_ms) == Past(True, {id}) for n in hive.nodes))


def test_writes_from_before_governance_was_enabled_count_as_on_time_and_stay_private():
    hive = Governed(voters=0)
    acme, bell, _ = hive.nodes
    id, at_ms = hive.write(bell, "old", "bell/merger"), hive.now_ms
    hive.world.stop(bell)
    hive.submit(acme, ENABLE, [acme])
    hive.run(20)
    assert not hive.anchoring(acme).frontier_ms
    hive.start(bell)
    close(hive, at_ms)
    assert hive.past(bell, at_ms, "") == hive.past(acme, at_ms, "") == Past(True)
    log = hive.log(acme)
    everything = b"".join(log.entry(n + 1).to_body() for n in range(log.index))
    assert id not in everything
    assert b"merger" not in everything
    hive.run(15)
    index = log.index
    hive.run(30)
    assert log.index == index, "an idle log does not grow"


def test_an_anchor_for_missing_deltas_blocks_finality_until_their_author_is_revoked(old_log):
    hive = Governed(nodes=2, voters=1)
    reader, writer = hive.nodes
    agent, node = writer.identity.agents[0], writer.identity.record
    chain = chain_digest(agent.record.inception, node.record.inception, "commons/late")
    log = AuthorLog(
        blinded(chain), "commons", path_of(hive.world.federation.id, "commons/late"), ()
    )
    reserved = Anchors((Anchor(log, AnchoredHead(1, bytes(32), agent.id, node.id)),), True)
    assert hive.ask(writer, Propose("anchor", reserved.to_body())).outcome.ok
    close(hive, at_ms := hive.now_ms)
    assert not hive.past(reader, at_ms).final
    assert hive.past(reader, at_ms, "commons/notes").final
    backdate(hive.cluster, writer, "commons/late")
    hive.until(lambda: reader.store.heads("commons/late"))
    assert not hive.past(reader, at_ms).final
    revocation = hive.world.federation.orgs["bell"].revocation(agent, hive.world.now_us)
    hive.ask(writer, AdmitRecords((revocation,)))
    hive.until(lambda: hive.log(reader).members.revocations)
    assert hive.past(reader, at_ms) == Past(True)


def test_anchoring_works_in_pages_and_then_checks_only_logs_that_changed(monkeypatch):
    monkeypatch.setattr(unanchored, "CHECK_COUNT_MAX", 4)
    monkeypatch.setattr(anchoring, "NEW_HEAD_COUNT_MAX", 3)
    hive = Governed(nodes=2, voters=0)
    leader, writer = hive.nodes
    for number in range(14):
        hive.write(writer, "old", f"commons/topic-{number}")
    hive.submit(leader, ENABLE, [leader])
    close(hive, at_ms := hive.now_ms)
    assert hive.past(leader, at_ms) == Past(True)
    hive.run(12)
    finality = hive.anchoring(writer).finality
    monkeypatch.setattr(finality, "covered", spy := Mock(wraps=finality.covered))
    id = hive.write(writer, "new")
    close(hive, at_ms := hive.now_ms)
    assert {call.args[0].delta for call in spy.call_args_list} == {id}
    assert hive.past(leader, at_ms) == Past(True)


def test_foreign_anchors_are_indexed_only_once_the_namespace_may_be_held(old_log, monkeypatch):
    hive = Governed(nodes=2, voters=1)
    acme, bell = hive.nodes
    hive.write(bell, "private", "bell/plans")
    hive.write(bell, "shared")
    close(hive, at_ms := hive.now_ms)
    index, core = hive.anchoring(acme).index, acme.machine.core
    assert len(index.groups) == 1
    law, granted = type(hive.world.law), {"bell/plans": (core.own.org,)}
    hive.isolate(bell)
    monkeypatch.setattr(hive.trial.promises.ownership, "may_hold", lambda org, name: True)
    monkeypatch.setattr(law, "holder_prefixes", lambda self: tuple(granted))
    monkeypatch.setattr(law, "extra_holders", lambda self, name: granted.get(name, ()))
    assert not hive.past(acme, at_ms, "").final
    hive.until(lambda: len(index.groups) == 2)
    assert not hive.past(acme, at_ms, "").final
    hive.heal()
    hive.until(lambda: hive.past(acme, at_ms, "") == Past(True))
