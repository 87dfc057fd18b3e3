"""The governance log stays small, and leases last, with many writers or a slow voter."""

from collections import Counter

import pytest

from hive.protocol.certified_log.anchors.index import ANCHOR
from hive.protocol.certified_log.anchors.table import REPORT, Report
from hive.protocol.certified_log.members import Roster
from hive.protocol.commands import Authored
from hive.protocol.consensus.service import Propose, RequestClose
from hive.protocol.state.past import Past
from hive.wire.clock import SECOND_US
from hive.wire.schema import label_of_untrusted
from simulations.engine.link_faults import Delay
from simulations.peers.governance.past import write
from simulations.peers.governance.policies import enact
from tests.protocol.consensus.consensus_world import Governed

NAMESPACE = "acme/notes"


def federation(count, *, has_policy=False):
    hive = Governed(nodes=count, voters=1, orgs=["acme"], regions=["eu"], shipped_timers=True)
    voter = hive.nodes[0]
    hive.until(lambda: hive.log(voter).ledger.is_upgraded)
    if has_policy:
        enact(hive.cluster, voter, 'namespace = "acme"\nrefuse_credentials = true\n')
        hive.until(lambda: all(n.machine.core.access.gate.lease_until_us for n in hive.nodes))
    hive.until(lambda: hive.anchoring(voter).frontier_ms)
    return hive


def entries_after(hive, index):
    log = hive.log(hive.nodes[0])
    return [log.entry(each) for each in range(index + 1, log.index + 1)]


def anchors_after(hive, index):
    commands = (each for x in entries_after(hive, index) for each in x.entry.commands)
    return [each for each in commands if each.kind in (ANCHOR, REPORT)]


def pause(hive, node, seconds):
    """As with SIGSTOP: what arrives meanwhile is handled afterwards."""
    node.free_us = hive.world.now_us + seconds * SECOND_US


def write_steadily(hive, seconds, *, every_s):
    """Every node writes, and each write must be accepted."""
    requests = []
    for turn in range(seconds // every_s):
        for node in hive.nodes:
            requests.append((node, hive.world.ask(node, write(node, NAMESPACE, f"turn {turn}"))))
            hive.run(every_s / len(hive.nodes))
    hive.until(lambda: all(request in node.answers for node, request in requests))
    assert not [n.answers[x] for n, x in requests if not isinstance(n.answers[x], Authored)]


def assert_final_within(hive, seconds):
    """The present becomes final on every running node, and no write is hidden as late."""
    at_ms, running = hive.now_ms, hive.cluster.running
    hive.run(seconds - 4)
    hive.ask(running[-1], RequestClose(at_ms))
    hive.until(lambda: all(hive.past(n, at_ms, "acme").final for n in running), seconds=4)
    assert {hive.past(n, at_ms, "acme") for n in running} == {Past(True)}


class Traffic:
    """Counts the governance frames that arrive, by label, and their bytes, by node."""

    def __init__(self, hive):
        self.frames, self.bytes = Counter(), Counter()
        hive.world.listeners.append(self)

    def delivered(self, node, sender, payload):
        if (label := label_of_untrusted(payload)).startswith("gov-"):
            self.frames[label] += 1
            self.bytes[node.number] += len(payload)


def work_per_node(count, seconds):
    hive = federation(count, has_policy=True)
    round_s = count // 4 * 3
    write_steadily(hive, round_s, every_s=round_s)
    index, traffic = hive.log(hive.nodes[0]).index, Traffic(hive)
    write_steadily(hive, seconds, every_s=round_s)
    entries = entries_after(hive, index)
    work = {
        "signatures on every node": sum(len(each.certificate) for each in entries),
        "signatures on the voter": sum(len(each.entry.commands) for each in entries),
        "bytes stored": sum(len(each.to_body()) for each in entries),
        "bytes received": traffic.bytes.total() / count,
    }
    assert_final_within(hive, round_s + 12)
    return work


@pytest.mark.parametrize(
    ("small", "large"),
    [pytest.param(8, 24, marks=pytest.mark.slow), pytest.param(20, 60, marks=pytest.mark.release)],
)
def test_work_for_the_log_does_not_grow_with_the_number_of_writers(small, large):
    few, many = (work_per_node(count, large // 4 * 3) for count in (small, large))
    assert all(0 < many[each] <= 1.5 * few[each] for each in few), (few, many)


def test_a_write_during_a_pause_of_the_voter_is_anchored_once():
    hive = federation(4)
    voter, writer, *_ = hive.nodes
    index = hive.log(voter).index
    pause(hive, voter, 25)
    hive.write(writer, "pump seven was replaced", NAMESPACE)
    assert_final_within(hive, 45)
    assert len(anchors_after(hive, index)) == 1


def test_one_node_stands_in_for_a_writer_that_stops_and_is_in_time():
    hive = federation(8)
    voter, *_, writer = hive.nodes
    hive.run(4)
    hive.run((hive.log(writer).schedule.turn_at_us - hive.world.now(writer).monotonic_us) / 1e6 + 1)
    index, id = hive.log(voter).index, hive.write(writer, "last words", NAMESPACE)
    hive.until(lambda: voter.store.has(id))
    hive.world.stop(writer)
    assert_final_within(hive, 18)
    hive.run(20)
    assert [each.node for each in anchors_after(hive, index)] == [voter.machine.core.own.inception]


def test_the_next_owner_stands_in_if_the_first_is_down():
    hive = Governed(nodes=8, voters=1, orgs=["acme", "bell"])
    voter, by_id = hive.nodes[0], {n.machine.core.own.inception: n for n in hive.nodes}
    hive.until(lambda: hive.anchoring(voter).frontier_ms)
    roster = map(by_id.get, hive.log(voter).members.nodes)
    first, second, third, writer = (n for n in roster if n.identity.org == "bell")
    hive.world.stop(first)
    index, id = hive.log(voter).index, hive.write(writer, "last words", "bell/notes")
    hive.until(lambda: second.store.has(id) and third.store.has(id))
    hive.world.stop(writer)
    hive.run(35)
    assert [by_id[each.node] for each in anchors_after(hive, index)] == [second]


def test_repeated_and_expired_proposals_add_no_entry():
    hive = federation(2)
    voter, node = hive.nodes
    hive.run(20)
    index, report = hive.log(voter).index, Propose(REPORT, Report(0, (), (), True).to_body())
    pause(hive, voter, 8)
    assert hive.increment(node).is_unavailable
    hive.run(5)
    listed = Roster((hive.log(node).members.nodes[node.machine.core.own.inception],))
    assert "already" in hive.ask(node, Propose("members", listed.to_body())).outcome.refusal
    assert hive.log(voter).index == index
    copies = [hive.world.ask(node, report) for _ in range(3)]
    hive.run(1)
    assert all(node.answers[each].outcome.ok for each in copies)
    assert len(anchors_after(hive, index)) == 1


def test_leases_last_while_the_voter_takes_six_seconds_to_answer():
    hive = federation(3, has_policy=True)
    slow = Delay(sources=(1, 2), destinations=(0,), delay_us=6 * SECOND_US)
    hive.world.network.begin("slow", slow, 10**12)
    traffic = Traffic(hive)
    write_steadily(hive, 20, every_s=2)
    assert traffic.frames["gov-read"] < 60


def test_twelve_nodes_that_are_short_of_cpu_keep_writing_under_a_policy():
    hive = federation(12, has_policy=True)
    index = hive.log(hive.nodes[0]).index
    for node in hive.nodes:
        node.cost_us = 12_000
    write_steadily(hive, 40, every_s=5)
    assert len(entries_after(hive, index)) < 25


def test_writes_work_soon_after_an_overload_that_outlasted_every_lease():
    hive = federation(8, has_policy=True)
    hive.nodes[0].cost_us = SECOND_US
    for turn in range(12):
        for node in hive.nodes:
            hive.world.ask(node, write(node, NAMESPACE, f"overloaded {turn}"))
        hive.run(5)
    hive.nodes[0].cost_us = 0
    hive.run(20)
    write_steadily(hive, 2, every_s=2)


@pytest.mark.integration
def test_new_entries_are_not_announced_back_to_the_leader_that_sent_them():
    hive = federation(2)
    index = hive.log(hive.nodes[0]).index
    traffic = Traffic(hive)
    write_steadily(hive, 30, every_s=1)
    entry_count = len(entries_after(hive, index))
    periodic_count = 2 * (30 // 10 + 1)
    assert entry_count > periodic_count
    assert traffic.frames["gov-update"] <= entry_count + periodic_count


def test_logs_that_move_to_a_merged_branch_are_not_looked_up_again(monkeypatch):
    hive = federation(3)
    _, writer, other = hive.nodes
    roots = hive.anchoring(other).roots
    looked_up = []
    monkeypatch.setattr(roots.index, "_stored_chain", lambda log, head: looked_up.append(log))
    for number in range(4):
        hive.ask(writer, write(writer, f"{NAMESPACE}/{number}", "a new log"))
        hive.run(4)
    assert 0 < len(roots.table.of(writer.machine.core.own.inception)) < 4
    assert not looked_up
    assert_final_within(hive, 15)
