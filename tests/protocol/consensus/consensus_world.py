"""Complete simulated peers with a governance log, driven step by step."""

from dataclasses import replace

from hive.protocol.certified_log.charter import ENABLE
from hive.protocol.consensus.service import Propose
from hive.protocol.settings.governance import GovernanceConfig
from simulations.engine.link_faults import Cut
from simulations.peers.faults.catalogue import start_again
from simulations.peers.governance.counter import INCREMENT
from simulations.peers.governance.past import write
from simulations.sweeps.scenario import SCENARIOS, of_plain
from simulations.sweeps.trial import Trial, case_of


class Governed:
    def __init__(self, nodes=3, voters=3, faults=0, shipped_timers=False, **world):
        world = {"nodes": nodes, "network": "lan", "root_holders": 16, **world}
        data = {"world": world, "governance": {"voters": 1}}
        self.trial = Trial(case_of(of_plain(data, "test", SCENARIOS), 1))
        self.world, self.cluster = self.trial.world, self.trial.governance.cluster
        if shipped_timers:
            self.world._config = replace(self.world._config, governance=GovernanceConfig())
        self.nodes, self.log, self.tokens = self.world.nodes, self.cluster.log, 0
        for node in self.nodes:
            self.start(node)
        self.run(2)
        if voters:
            assert self.submit(self.nodes[0], ENABLE, self.nodes[:voters], faults).ok
            self.until(lambda: all(len(self.log(n).members.nodes) == nodes for n in self.nodes))

    def start(self, node):
        start_again(self.world, node)

    def run(self, seconds):
        self.world.run(self.world.now_us + int(seconds * 1e6))
        assert not self.trial.promises.violations, self.trial.promises.violations

    def until(self, condition, seconds=90):
        for _ in range(seconds * 20):
            if value := condition():
                return value
            self.run(0.05)
        raise AssertionError(f"not true after {seconds} virtual seconds")

    def ask(self, node, command):
        request = self.world.ask(node, command)
        return self.until(lambda: node.answers.get(request))

    def submit(self, node, *charter):
        request = self.cluster.submit(node, *charter)
        return self.until(lambda: node.answers.get(request)).outcome

    def increment(self, node):
        self.tokens += 1
        return self.ask(node, Propose(INCREMENT, self.tokens.to_bytes(4, "big"))).outcome

    def count(self, node):
        return len(self.cluster.counters[node.number].tokens)

    def leader(self):
        return self.until(lambda: [n for n in self.cluster.running if self.log(n).is_leader])[0]

    def write(self, node, text, namespace="commons/notes"):
        return self.ask(node, write(node, namespace, text)).ids[0]

    def isolate(self, *nodes):
        ones = tuple(node.number for node in nodes)
        others = tuple(node.number for node in self.nodes if node.number not in ones)
        self.world.network.begin("cut", Cut(sources=ones, destinations=others), 10**12)

    def heal(self):
        self.world.network.end("cut")

    @property
    def now_ms(self):
        return self.world.now(self.nodes[0]).wall_us // 1_000

    def anchoring(self, node):
        return self.cluster.peers[node.number].governance.anchoring

    def past(self, node, at_ms, prefix="commons"):
        return self.anchoring(node).finality.past(prefix, at_ms, lambda namespace: True)
