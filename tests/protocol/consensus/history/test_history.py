"""An upgraded log takes anchor roots, and only voters and archives keep its history."""

from hive.protocol.certified_log.charter import RESET, VOTERS
from hive.protocol.consensus.history import transfer
from hive.protocol.state.past import Past
from simulations.peers.governance.past import backdate
from tests.protocol.consensus.consensus_world import Governed
from tests.protocol.consensus.history.helpers import close, final, grow, upgraded


def late_write(hive, writer, namespace):
    backdate(hive.cluster, writer, namespace)
    return hive.until(lambda: writer.store.heads(namespace))[0].delta


def stored(hive, node, kind):
    numbers = range(1, hive.log(node).index + 1)
    return [n for n in numbers if node.store.meta(f"governance/{kind}/{n}")]


def test_final_answers_survive_the_upgrade_pruning_and_a_restart(old_log):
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
