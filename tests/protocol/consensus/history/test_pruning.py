"""An upgraded log takes anchor roots, and only voters and archives keep its history."""

from dataclasses import replace

import pytest

from hive.errors import ProtocolViolation
from hive.protocol.commands import AdmitRecords
from hive.protocol.consensus.charter import RESET, VOTERS
from hive.protocol.consensus.final_past import finality
from hive.protocol.consensus.final_past.finality import Past
from hive.protocol.consensus.final_past.roots import reports
from hive.protocol.consensus.final_past.roots.branches import BranchHeads
from hive.protocol.consensus.final_past.roots.table import REPORT, Report, ScopeRoot
from hive.protocol.consensus.history import transfer
from hive.protocol.consensus.history.checkpoint import TrustedCheckpoint
from hive.protocol.consensus.service import Propose, RequestClose
from hive.protocol.consensus.upgrades import UPGRADE
from hive.trust.records import SealEntry
from hive.trust.seals.head_tree import HeadRoot
from hive.wire.version import NEW_FORMATS
from simulations.peers.governance.past import backdate
from tests.protocol.consensus.consensus_world import Governed


def upgraded(hive):
    assert hive.ask(hive.nodes[0], Propose(UPGRADE, bytes([NEW_FORMATS]))).outcome.ok
    hive.until(lambda: all(hive.anchoring(n).roots.table.has_closed for n in hive.nodes))
    return hive


def close(hive):
    """Returns the present time, once every running node has applied its close."""
    at_ms = hive.now_ms
    hive.run(6)
    hive.ask(hive.leader(), RequestClose(at_ms))
    hive.until(lambda: all(hive.anchoring(n).frontier_ms >= at_ms for n in hive.cluster.running))
    return at_ms


def grow(hive, count=12):
    for _ in range(count):
        assert hive.increment(hive.leader()).ok


def final(hive, node, at_ms):
    hive.until(lambda: hive.past(node, at_ms).final)
    return hive.past(node, at_ms).hidden


def late_write(hive, writer, namespace):
    backdate(hive.cluster, writer, namespace)
    return hive.until(lambda: writer.store.heads(namespace))[0].delta


def stored(hive, node, kind):
    numbers = range(1, hive.log(node).index + 1)
    return [n for n in numbers if node.store.meta(f"governance/{kind}/{n}")]


def test_final_answers_survive_the_upgrade_pruning_and_a_restart():
    hive = Governed(voters=1)
    voter, writer, reader = hive.nodes
    hive.write(writer, "before the upgrade")
    first_ms = close(hive)
    first = late_write(hive, writer, "commons/late-1")
    upgraded(hive).write(writer, "after the upgrade")
    second_ms = close(hive)
    second = late_write(hive, writer, "commons/late-2")
    for number in range(4):
        hive.write(writer, f"on time {number}")
        last_ms = close(hive)
    grow(hive)
    hive.run(4)
    hive.world.stop(reader)
    hive.start(reader)
    for node in hive.nodes:
        answers = [final(hive, node, at_ms) for at_ms in (first_ms, second_ms, last_ms)]
        assert answers == [{first, second}, {second}, set()]
    index = hive.log(voter).index
    assert stored(hive, voter, "entry") == list(range(1, index + 1))
    assert len(stored(hive, reader, "entry")) <= 1 + 2 * hive.log(reader).config.checkpoint_entries
    assert stored(hive, reader, "branch") == sorted(hive.anchoring(reader).roots.table.live())
    roots = hive.anchoring(reader).roots.index
    listings = [x for g in roots.groups.values() for y in g.values() for x in roots.listings(y)]
    assert [len(roots.spans(each).spans) for each in listings] == [1, 1, 1]


def test_a_returning_node_needs_an_archive_for_its_absence_until_it_becomes_a_voter(monkeypatch):
    monkeypatch.setattr(transfer, "CHUNK_BYTES", 256)
    hive = upgraded(Governed(voters=1))
    voter, writer, absent = hive.nodes
    hive.write(writer, "seen")
    before_ms = close(hive)
    assert final(hive, absent, before_ms) == set()
    hive.world.stop(absent)
    hive.write(writer, "missed")
    during_ms = close(hive)
    late = late_write(hive, writer, "commons/late")
    close(hive)
    grow(hive)
    hive.start(absent)
    after_ms = close(hive)
    assert (final(hive, absent, before_ms), final(hive, absent, after_ms)) == ({late}, set())
    assert hive.past(absent, during_ms) == Past(needs_archive=True)
    assert hive.submit(voter, VOTERS, [absent]).ok
    assert final(hive, absent, during_ms) == final(hive, voter, during_ms) == {late}
    hive.until(lambda: not hive.log(voter).pruner.keeps_history)
    assert hive.log(absent).ledger.position.first == 1
    grow(hive)
    assert hive.log(voter).ledger.position.first > 1


def test_a_new_archive_corrects_the_end_of_a_branch_that_it_is_still_fetching(monkeypatch):
    monkeypatch.setattr(finality, "PATIENT_ATTEMPTS", 99)  # only the writer anchors its log
    hive = upgraded(Governed(voters=1))
    voter, writer, absent = hive.nodes
    with monkeypatch.context() as patch:
        patch.setattr(hive.anchoring(absent).roots.branches, "receive", lambda *message: None)
        hive.write(writer, "seen")
        close(hive)
        hive.world.stop(absent)
        during_ms = close(hive)
        hive.write(writer, "replaces the branch")
        close(hive)
        grow(hive)
        hive.start(absent)
        roots = hive.anchoring(absent).roots
        patch.setattr(roots.branches, "receive", lambda *message: None)
        hive.until(lambda: roots.index.gaps)
        assert hive.submit(voter, VOTERS, [absent]).ok
        hive.until(lambda: not roots.index.gaps)
    assert final(hive, absent, during_ms) == final(hive, voter, during_ms) == set()


@pytest.mark.parametrize("is_forged", [False, True])
def test_a_newcomer_accepts_only_the_history_of_its_invite(is_forged):
    """Threat (malicious peer): Giving a newcomer another history with former voters' keys.
    Defence: Its invite names a checkpoint.
    """
    hive = Governed(voters=0)
    voter, _, newcomer = hive.nodes
    hive.world.stop(newcomer)
    hive.submit(voter, "enable", [voter])
    hive.until(lambda: hive.ask(voter, Propose(UPGRADE, bytes([NEW_FORMATS]))).outcome.ok)
    grow(hive)
    invited = TrustedCheckpoint.of(hive.log(voter).ledger)
    grow(hive)
    invited = replace(invited, voters_hash=bytes(32)) if is_forged else invited
    newcomer.disk.store.apply([invited.to_write()])
    hive.start(newcomer)
    log = hive.log(newcomer)
    if is_forged:
        hive.until(lambda: "invite's checkpoint" in log.sync.last_refusal)
        assert log.is_catching_up
        assert log.index == 1
    else:
        hive.until(lambda: log.index and not log.is_catching_up)
        assert log.ledger.position.first > invited.index
        assert hive.count(newcomer) == 24


def test_an_invite_refuses_an_older_or_another_checkpoint():
    hive = upgraded(Governed(nodes=2, voters=1))
    grow(hive)
    ledger = hive.log(hive.nodes[0]).ledger
    invited, entry = TrustedCheckpoint.of(ledger), ledger.load(ledger.position.checkpoint).entry
    invited.check([ledger.load(1)], entry)
    for other in (replace(entry, term=9), replace(entry, index=entry.index - 1)):
        with pytest.raises(ProtocolViolation):
            invited.check([ledger.load(1)], other)


def test_a_withheld_branch_delays_only_its_prefix_until_its_node_is_revoked():
    hive = upgraded(Governed(voters=1))
    voter, liar, reader = hive.nodes
    id = hive.write(liar, "valid")
    close(hive)
    hive.isolate(reader)
    vars(hive.anchoring(liar).roots.reports)["lost"] = lambda table: []
    after = hive.anchoring(liar).roots.table.newest(liar.identity.record.record.inception)
    root = HeadRoot(bytes(32), 1)
    foreign = Report(after, (ScopeRoot("acme", root),), (), True)
    assert "outside" in hive.ask(liar, Propose(REPORT, foreign.to_body())).outcome.refusal
    withheld = Report(after, (ScopeRoot("commons", root),), (), True)
    assert hive.ask(liar, Propose(REPORT, withheld.to_body())).outcome.ok
    hive.heal()
    at_ms = close(hive)
    branches = hive.anchoring(voter).branches
    (number,) = branches.wanted
    anchors = branches.anchors(hive.anchoring(voter).roots.table.live()[after])
    branches.receive(liar.id, BranchHeads(number, root, anchors))
    assert not hive.past(voter, at_ms).final
    assert hive.past(voter, at_ms, "acme").final
    hive.world.stop(liar)
    org = hive.world.federation.orgs["bell"]
    seal = [SealEntry(x.chain, x.sequence, x.delta) for x in liar.store.heads("commons/notes")]
    revocation = org.revocation(liar.identity.record, hive.world.now_us, seal)
    hive.ask(voter, AdmitRecords((revocation,)))
    hive.until(lambda: number not in hive.anchoring(voter).roots.table.live())
    at_ms = close(hive)
    assert final(hive, voter, at_ms) == final(hive, reader, at_ms) == set()
    assert reader.store.has(id)


def test_a_node_keeps_few_branches_however_often_it_writes(monkeypatch):
    monkeypatch.setattr(reports, "NEW_HEAD_COUNT_MAX", 4)
    monkeypatch.setattr(reports, "BRANCH_HEAD_COUNT_MAX", 8)
    hive = upgraded(Governed(nodes=2, voters=1))
    node = hive.nodes[0]
    for turn in range(24):
        for number in range(3):
            hive.write(node, "again", f"commons/topic-{(3 * turn + number) % 12}")
        hive.run(3)
    assert final(hive, node, close(hive)) == set()
    roots = hive.anchoring(node).roots
    assert roots.index.own_log_count == 12
    assert sum(each.root.count for each in roots.table.live().values()) <= 3 * 12


def test_a_node_on_an_abandoned_branch_follows_a_reset_that_its_peers_have_pruned():
    hive = upgraded(Governed(voters=1))
    voter, successor, follower = hive.nodes
    hive.write(successor, "kept")
    close(hive)
    hive.isolate(successor)
    grow(hive, 3)
    hive.run(2)
    hive.world.stop(voter)
    hive.world.stop(follower)
    hive.heal()
    assert hive.submit(successor, RESET, [successor]).ok
    grow(hive)
    hive.start(follower)
    assert final(hive, follower, close(hive)) == set()
    assert hive.count(follower) == hive.count(successor) == 12


def test_a_restart_does_not_verify_the_signers_of_anchored_logs_again(monkeypatch):
    hive = upgraded(Governed(nodes=2, voters=1))
    for node in hive.nodes:
        hive.write(node, "anchored before the restart")
    close(hive)
    writer = hive.nodes[1]
    hive.world.stop(writer)
    verified, signers = [], finality.Finality._signers
    with monkeypatch.context() as patch:
        patch.setattr(finality.Finality, "_signers", lambda *x: verified.append(x) or signers(*x))
        hive.start(writer)
        before = hive.anchoring(writer).roots.table.live()
        hive.run(12)
    assert not verified
    assert hive.anchoring(writer).roots.table.live() == before


def test_an_anchor_with_the_wrong_signer_does_not_cover_its_log():
    hive = upgraded(Governed(nodes=2, voters=1))
    reader, writer = hive.nodes
    lying = hive.anchoring(writer).finality
    describe = lying.describe

    def misattributed(head, scope):
        anchor = describe(head, scope)
        return replace(anchor, head=replace(anchor.head, leaf=reader.identity.agents[0].id))

    lying.describe = misattributed
    hive.write(writer, "anchored under another author", "commons/notes")
    (head,) = hive.until(lambda: reader.store.heads("commons/notes"))
    close(hive)
    assert hive.anchoring(reader).finality.covered(head) == (0, False)


def test_a_new_voter_reports_history_that_no_peer_has_until_an_archive_returns():
    hive = upgraded(Governed(voters=1))
    lost, successor, _ = hive.nodes
    grow(hive, 24)
    hive.run(4)
    hive.world.stop(lost)
    assert hive.submit(successor, RESET, [successor]).ok
    sync = hive.log(successor).sync
    assert sync.is_backfilling
    assert not sync.is_history_unavailable
    hive.until(lambda: sync.is_history_unavailable)
    hive.start(lost)
    hive.until(lambda: not sync.is_backfilling)
    assert not sync.is_history_unavailable
