"""An old governance log switches to the current formats by itself."""

from itertools import count

import pytest

from hive.protocol.certified_log.upgrades import UPGRADE
from hive.protocol.consensus.service import Propose
from hive.wire.version import OWN
from simulations.peers.governance.past import write
from simulations.peers.governance.policies import enact
from tests.protocol.consensus.consensus_world import Governed
from tests.protocol.consensus.history.helpers import close, final
from tests.support.protocol.old_log import keep_old_formats

GUARDED = 'namespace = "acme/x"\napproval = {approvers = ["acme"], actions = ["forget"]}'


def stopped_with_old_log(nodes, voters):
    """A federation with a policy and a final write, and the time up to which it is final."""
    with pytest.MonkeyPatch.context() as patch:
        keep_old_formats(patch)
        hive = Governed(nodes=nodes, voters=voters)
        enact(hive.cluster, hive.nodes[0], GUARDED)
        hive.until(lambda: all(policies(node).of("acme/x") for node in hive.nodes))
        hive.write(hive.nodes[-1], "before the switch")
        closed_ms = close(hive)
        hive.run(1)
        for node in hive.nodes:
            assert not hive.log(node).ledger.is_upgraded
            hive.world.stop(node)
    return hive, closed_ms


def policies(node):
    return node.machine.core.policies


def start(hive, nodes):
    for node in nodes:
        hive.start(node)


def has_switched(hive, node):
    """Whether the log is raised, the old policy has its watermark, and the frontier moves again."""
    watermarks = policies(node).watermarks.all.values()
    return (
        hive.log(node).ledger.protocol == OWN.floor
        and any(watermark.closed_index for watermark in watermarks)
        and hive.anchoring(node).roots.table.has_closed
    )


def write_when_fresh(hive, node, namespace):
    """A node that has just started declines writes until it has a freshness statement."""
    command = write(node, namespace, "during the switch")
    return hive.until(lambda: getattr(hive.ask(node, command), "ids", ()))[0]


def assert_switches(hive, closed_ms):
    write_when_fresh(hive, hive.nodes[-1], "commons/notes")
    hive.until(lambda: all(has_switched(hive, node) for node in hive.nodes))
    at_ms = close(hive)
    for node in hive.nodes:
        assert final(hive, node, closed_ms) == final(hive, node, at_ms) == set()
        assert [head.sequence for head in node.store.heads("commons/notes")] == [2]


def proposals(log):
    entries = (log.entry(index).entry for index in range(1, log.index + 1))
    return [command for entry in entries for command in entry.commands if command.kind == UPGRADE]


def test_several_voters_switch_with_one_proposal():
    hive, closed_ms = stopped_with_old_log(nodes=4, voters=3)
    start(hive, hive.nodes)
    assert_switches(hive, closed_ms)
    assert len(proposals(hive.log(hive.nodes[0]))) == 1


def test_a_node_that_does_not_vote_proposes_the_switch_to_older_voters(monkeypatch):
    hive, closed_ms = stopped_with_old_log(nodes=4, voters=3)
    *voters, replica = hive.nodes
    start(hive, hive.nodes)
    for voter in voters:
        monkeypatch.setattr(hive.log(voter).upgrades, "poll", lambda now: None)
    assert_switches(hive, closed_ms)
    (proposal,) = proposals(hive.log(voters[0]))
    assert proposal.node == replica.machine.core.own.inception


def test_the_switch_waits_for_a_quorum_while_writes_continue():
    hive, closed_ms = stopped_with_old_log(nodes=4, voters=4)
    first, second, third, fourth = hive.nodes
    start(hive, (first, second))
    hive.run(40)
    id = write_when_fresh(hive, second, "commons/other")
    hive.until(lambda: first.store.has(id))
    assert not any(hive.log(node).ledger.is_upgraded for node in (first, second))
    assert final(hive, second, closed_ms) == set()
    hive.start(third)
    hive.until(lambda: hive.log(first).ledger.is_upgraded)
    hive.start(fourth)
    assert_switches(hive, closed_ms)


@pytest.mark.integration
@pytest.mark.parametrize("survivors", [0, 1], ids=["write lost", "write kept"])
def test_a_crash_at_any_step_loses_nothing_and_the_next_start_finishes(survivors):
    """A step ends whenever the first voter begins to store something about the log."""
    for step_count in count(1):
        hive, closed_ms = stopped_with_old_log(nodes=2, voters=2)
        start(hive, hive.nodes)
        if not run_steps(hive, step_count):
            break
        for node in hive.nodes:
            hive.world.stop(node, survivors)
        start(hive, hive.nodes)
        assert_switches(hive, closed_ms)
    assert step_count > 8


def run_steps(hive, step_count):
    """Runs until that write has begun. Returns false if the switch is complete before."""
    node = hive.nodes[0]
    governance = hive.cluster.peers[node.number].governance
    writes = set()
    while len(writes - {None}) < step_count:
        if has_switched(hive, node):
            return False
        hive.run(0.0005)
        writes.add(governance._writing)
    return True


@pytest.mark.parametrize("payload", [b"", bytes([5]), bytes([OWN.newest + 1]), bytes([7, 7])])
def test_the_voters_refuse_an_unsupported_protocol(payload):
    hive = Governed(nodes=2, voters=1)
    assert "do not support" in hive.ask(hive.nodes[0], Propose(UPGRADE, payload)).outcome.refusal
