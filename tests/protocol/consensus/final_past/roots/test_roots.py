from dataclasses import replace

from hive.protocol.certified_log.anchors.branches import BranchHeads
from hive.protocol.certified_log.anchors.table import REPORT, Report, ScopeRoot
from hive.protocol.certified_log.charter import RESET, VOTERS
from hive.protocol.commands import AdmitRecords
from hive.protocol.consensus.final_past import finality
from hive.protocol.consensus.final_past.roots import reports
from hive.protocol.consensus.service import Propose
from hive.trust.records import SealEntry
from hive.trust.seals.head_tree import HeadRoot
from tests.protocol.consensus.consensus_world import Governed
from tests.protocol.consensus.history.helpers import close, final, grow, upgraded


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
