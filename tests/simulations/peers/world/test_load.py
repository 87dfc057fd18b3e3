"""Whole peers under more writes than they can take, and behind relays that withhold writes."""

from collections import Counter

import pytest

from hive.errors import ConfigError
from hive.memory.deltas.log import State
from hive.protocol import events as ev
from hive.protocol.dissemination.messages import Credit, Sent
from hive.protocol.messages import Push
from hive.wire.clock import SECOND_US
from hive.wire.schema import label_of_untrusted
from simulations.peers.world.traffic import delta_ids_in
from simulations.peers.world.workload import ForgetOwn, Remember, RememberAsNewAgent, Revoke
from simulations.peers.world.wrapped import Wrapped
from simulations.sweeps.scenario import parse
from simulations.sweeps.trial import Trial, case_of

CELLS = 'level = "fleet"\nnodes = 10\nregions = ["eu-west"]\nclusters = 3'
REGIONS = 'level = "fleet"\nnodes = 12\nregions = ["eu-west", "us-east", "ap-south"]\nclusters = 3'
MESH = 'nodes = 3\nnetwork = "lan"\nregions = ["eu-west"]\nclusters = 1'


class Network:
    """A started world that records frames, refusals and when each node admits each delta."""

    def __init__(self, settings, alter=None):
        trial = Trial(
            case_of(parse(f"[world]\nroot_holders = 16\n{settings}", "load"), 1), alter=alter
        )
        self.world = trial.world
        self.nodes = trial.world.nodes
        trial._start()
        self.run(12)
        self.world.watchers[:] = self.world.listeners[:] = [self]
        self.world.sometimes.clear()
        self.frames = Counter()
        self.copies = Counter()
        self.refusals = Counter()
        self.admitted_us = {}
        self.write_count = 0

    @property
    def root(self):
        return max(
            self.nodes, key=lambda node: node.unwrapped.replication.disseminator.rank(node.id)
        )

    def run(self, seconds):
        self.world.run(self.world.now_us + int(seconds * SECOND_US))

    def write(self, authors, count, rate, action=Remember):
        for turn in range(count):
            node = authors[turn % len(authors)]
            self.write_count += 1
            action(at_us=0, node=node.number, number=self.write_count).do(self.world, node)
            self.run(1 / rate)

    def longest_delay_s(self, nodes):
        """Fails if one of the nodes lacks a write."""
        assert len(self.admitted_us) == self.write_count
        writes = self.admitted_us.values()
        return (
            max(at[node.number] - min(at.values()) for at in writes for node in nodes) / SECOND_US
        )

    def delivered(self, node, sender, payload):
        self.frames[node.number, label_of_untrusted(payload)] += 1
        self.copies[node.number] += len(delta_ids_in(payload))

    def told(self, node, news):
        assert not (isinstance(news, ev.MemberNews) and news.state == "dead")
        if isinstance(news, ev.RefusedNews):
            self.refusals[news.refusal.reason.code] += 1
        for run in news.runs if isinstance(news, ev.Admitted) else ():
            for id in run.ids:
                self.admitted_us.setdefault(id, {})[node.number] = self.world.now_us

    def failed(self, node, event, error):
        raise error

    def committed(self, *_):
        pass

    answered = committed


@pytest.mark.integration
def test_a_burst_above_every_nodes_capacity_arrives_once_and_in_batches():
    network = Network(f"{CELLS}\nframe_cost_us = 8000\ndelta_cost_us = 25000")
    network.write(network.nodes, 120, 40, RememberAsNewAgent)
    network.run(12)
    assert network.longest_delay_s(network.nodes) > 3
    assert network.copies.total() <= 1.1 * 120 * 9
    assert sum(network.frames[number, Push.LABEL] for number in range(10)) < 0.8 * 120 * 9
    assert not network.refusals["chain_unknown"]
    assert not {"stream broken", "stream closed"} & set(network.world.sometimes)


@pytest.mark.integration
def test_busy_nodes_in_three_regions_keep_up_with_steady_writes_and_then_a_forget():
    network = Network(f"{REGIONS}\nframe_cost_us = 15000\ndelta_cost_us = 20000")
    network.write(network.nodes, 144, 12)
    ForgetOwn(at_us=0, node=6, number=0).do(network.world, network.nodes[6])
    network.write_count += 1
    network.run(5)
    assert network.longest_delay_s(network.nodes) < 5
    assert network.copies.total() <= 1.1 * 145 * 11
    for node in network.nodes:
        states = Counter(node.store.delta(id).state for id in network.admitted_us)
        assert states[State.FORGOTTEN] == 1


@pytest.mark.integration
def test_a_root_that_is_behind_holds_up_no_other_node():
    network = Network(CELLS)
    network.root.delta_cost_us = 100_000
    others = [node for node in network.nodes if node is not network.root]
    network.write(others, 120, 30)
    network.run(14)
    assert network.longest_delay_s(others) < 6 < 9 < network.longest_delay_s(network.nodes)
    assert network.copies.total() <= 1.3 * 120 * 9


@pytest.mark.integration
def test_a_backlog_is_not_reconciled_too_and_a_revocation_overtakes_it():
    network = Network(MESH)
    issuer, writer, slow = network.nodes
    slow.delta_cost_us = 15_000
    network.write([issuer], 400, 200, RememberAsNewAgent)
    Revoke(at_us=network.world.now_us, node=1, of=1).do(network.world, writer)
    network.run(1.5)
    assert slow.machine.core.trust.revocation_index == 1
    assert slow.unwrapped.replication.backlog_count(network.world.now(slow)) > 0
    network.run(20)
    assert network.longest_delay_s([writer]) < 1 < 8 < network.longest_delay_s([slow])
    assert network.copies[slow.number] == 400
    assert slow.unwrapped.replication.backlog_count(network.world.now(slow)) == 0


@pytest.mark.integration
def test_a_node_that_takes_ten_deltas_a_second_is_not_declared_dead():
    network = Network(MESH)
    *writers, slow = network.nodes
    slow.delta_cost_us = 100_000
    network.write(writers, 600, 60)
    network.run(65)
    assert network.longest_delay_s(writers) < 1 < 45 < network.longest_delay_s([slow])
    assert network.copies[slow.number] <= 1.1 * 600


class Withholder(Wrapped):
    """Passes on every third push. It may also claim to be busy, with much in flight."""

    push_count = 0
    claims_load = False

    def twist(self, effects):
        kept = []
        for effect in effects:
            if isinstance(effect, ev.SendFrame) and self.claims_load:
                claims = Credit(0, 60_000), Sent(0, 10**9 + self.push_count, 10**6)
                kept += [ev.SendFrame(effect.receiver, claim.to_body()) for claim in claims]
            is_push = isinstance(effect, ev.SendFrame) and bool(delta_ids_in(effect.payload))
            self.push_count += is_push
            if not is_push or self.push_count % 3 == 0:
                kept.append(effect)
        return kept


@pytest.mark.integration
@pytest.mark.parametrize("claims_load", [False, True])
def test_a_root_that_withholds_writes_delays_none_by_five_seconds(claims_load):
    """Threat (malicious peer): Withholding writes while claiming to be overloaded.
    Defence: A relay gains time only by delivering; overdue writes are pulled from others.
    """
    network = Network(CELLS)
    root = network.root
    root.peer = Withholder(root.unwrapped, root, network.world)
    root.peer.claims_load = claims_load
    others = [node for node in network.nodes if node is not root]
    network.write(others, 30, 2)
    network.run(5)
    assert 0.2 < network.longest_delay_s(others) < 5


def test_a_negative_cost_is_refused():
    with pytest.raises(ConfigError, match="line 2: delta_cost_us must be between 0 and"):
        parse("[world]\ndelta_cost_us = -1", "wrong")
