"""The Raft machine alone, with the test as its network and disk."""

from dataclasses import replace

import pytest

from hive.protocol.certified_log.entries import Entry
from hive.protocol.certified_log.quorum import Configuration, quorum_size
from hive.protocol.consensus.messages import Accepted, Append, RequestVote, Slot
from hive.protocol.consensus.raft import TERM_STEP_MAX, HardState, Raft, Role
from hive.protocol.settings.governance import GovernanceConfig
from hive.wire.randomness import Stream

BASE = Entry(1, 1, 0, bytes(32), 0, 0)
A, B, C, D, E = PEERS = tuple(bytes([n]) * 20 for n in range(5))


class Group:
    def __init__(self, count=3, seed=0, **options):
        self.configuration = Configuration(PEERS[:count], **options)
        self.stream, self.now = Stream(str(seed).encode(), "raft"), 10**7
        self.disks = dict.fromkeys(self.configuration.members, HardState(1))
        self.rafts, self.network, self.cut = {}, [], ()
        for peer in self.disks:
            self.restart(peer)

    def restart(self, peer):
        log = BASE, self.configuration, self.disks[peer], lambda slot, previous: True
        self.rafts[peer] = Raft(peer, GovernanceConfig(), self.stream, *log, self.now)

    def flush(self, raft):
        if raft.is_dirty:
            self.disks[raft.own], raft.is_dirty = raft.hard_state, False
        sent, raft.outbox = raft.outbox, []
        self.network += [(raft.own, *each) for each in sent]
        return [message for _, message in sent]

    def deliver(self, sender, receiver, message):
        if (sender in self.cut) == (receiver in self.cut):
            self.rafts[receiver].step(sender, message, self.now)
        return self.flush(self.rafts[receiver])

    def run(self, seconds):
        for _ in range(int(seconds * 20)):
            self.now += 50_000
            for raft in self.rafts.values():
                raft.tick(self.now)
                self.flush(raft)
            while self.network:
                self.deliver(*self.network.pop(0))
        return next((raft for raft in self.rafts.values() if raft.role is Role.LEADER), None)


@pytest.mark.parametrize(("count", "faults", "size"), [(1, 0, 1), (3, 0, 2), (5, 0, 3), (9, 1, 6)])
def test_quorum_sizes(count, faults, size):
    assert quorum_size(count, faults) == size


def test_pre_vote_keeps_a_returning_follower_from_disrupting_the_leader():
    group = Group()
    leader = group.run(4)
    term, group.cut = leader.term, [A if leader.own != A else B]
    group.run(10)
    group.cut = ()
    assert group.run(3) is leader
    assert {raft.term for raft in group.rafts.values()} == {term}


def test_a_leader_without_a_quorum_steps_down():
    group = Group()
    leader = group.run(4)
    group.cut = [leader.own]
    assert group.run(4) not in (None, leader)
    assert leader.role is not Role.LEADER


def test_a_vote_survives_a_restart():
    group, request = Group(), RequestVote(1, 1, 0, 1, False, False)
    assert group.deliver(B, A, request)[0].is_granted
    group.restart(A)
    assert not group.deliver(C, A, request)[0].is_granted


def test_leadership_is_transferred_without_an_election_timeout():
    group = Group()
    leader = group.run(4)
    target = A if leader.own != A else B
    leader.transfer(target, group.now)
    assert group.run(0.05).own == target


def test_learners_replicate_but_do_not_count():
    group = Group(learners=(D, E))
    leader = group.run(4)
    assert group.rafts[D].last == leader.last
    group.cut = [leader.own, D, E]
    leader.append(Slot(leader.last.successor(leader.term)), group.now)
    group.run(0.5)
    assert group.rafts[D].last.index == leader.commit + 1


def test_a_joint_configuration_needs_both_quorums():
    group = Group(outgoing=(C, D, E))
    group.cut = [A, B]
    assert group.run(6) is None
    group.cut = [A, E]
    assert group.run(6).own in (B, C, D)


def test_an_entry_of_an_earlier_term_is_not_committed_by_counting_replicas():
    group, old = Group(), BASE.successor(1)
    group.deliver(B, A, Append(1, 3, 1, BASE.hash, 1, (Slot(old),)))
    group.deliver(C, A, Accepted(1, 3, 2, old.hash))
    assert (group.rafts[A].last, group.rafts[A].commit) == (old, 1)


def test_a_lying_leader_neither_commits_alone_nor_overwrites_a_commit():
    group, entry = Group(4, faults=1), BASE.successor(1)
    group.deliver(B, A, Append(1, 1, 1, BASE.hash, 2, (Slot(entry),)))
    group.deliver(C, A, Accepted(1, 1, 2, replace(entry, at_ms=1).hash))
    assert group.rafts[A].commit == 1
    group.deliver(D, A, Accepted(1, 1, 2, entry.hash))
    group.restart(A)
    group.deliver(B, A, Append(1, 2, 1, BASE.hash, 2, (Slot(BASE.successor(2)),)))
    assert (group.rafts[A].last, group.rafts[A].commit) == (entry, 2)


def test_one_message_cannot_raise_the_term_to_its_maximum():
    group = Group()
    group.deliver(B, A, Accepted(1, 2**63 - 1, 1, BASE.hash))
    assert group.rafts[A].term == TERM_STEP_MAX
    assert group.run(6).commit > 1


def test_random_schedules_keep_one_leader_per_term_and_one_entry_per_index():
    commits = 0
    for seed in range(40):
        group, leaders, committed = Group(3 + 2 * (seed % 2), seed), {}, {}
        below = group.stream.below
        for _ in range(800):
            raft, draw = group.rafts[PEERS[below(len(group.rafts))]], below(100)
            if draw < 85 and group.network:
                position = below(len(group.network))
                group.deliver(
                    *(group.network[position] if draw < 5 else group.network.pop(position))
                )
            elif draw == 99:
                group.restart(raft.own)
            elif draw == 98:
                group.cut = group.stream.sample(PEERS, below(3))
            else:
                group.now += 150_000
                raft.tick(group.now)
                if raft.role is Role.LEADER and draw % 2:
                    raft.append(Slot(raft.last.successor(raft.term)), group.now)
                group.flush(raft)
            for each in group.rafts.values():
                if each.role is Role.LEADER:
                    assert leaders.setdefault(each.term, each.own) == each.own, seed
            for entry in map(raft.entry, range(2, raft.commit + 1)):
                assert committed.setdefault(entry.index, entry.hash) == entry.hash, seed
        commits += len(committed)
    assert commits > 200
