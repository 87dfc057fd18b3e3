"""Helpers that several test files of this package use."""

from tests.protocol.consensus.consensus_world import Governed


def reverted_while_cut_off():
    hive = Governed(nodes=2, voters=1, orgs=["acme"])
    voter, other = hive.nodes
    snapshot = list(voter.disk.history)
    assert hive.increment(other).ok
    hive.write(voter, "before")
    hive.run(4)
    hive.world.stop(voter)
    voter.disk.put(snapshot)
    hive.trial.promises.truth.lost(voter.number)
    hive.isolate(voter)
    hive.start(voter)
    hive.run(1)
    return hive, voter, other


def is_level(hive):
    return len({hive.log(node).ledger.head for node in hive.nodes}) == 1
