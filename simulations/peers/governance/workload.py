"""Drives the governance log during a trial, and checks it.

G1: no two nodes apply different entries at one position, nothing is applied twice or without being
proposed, and the counter's history is linearizable. Once the faults end the log must commit again.
The root's holders reset it only if a voter lied or too many voters lost their disks.
"""

from __future__ import annotations

from collections.abc import Callable
from dataclasses import replace
from functools import partial
from typing import Final, TypeAlias

from hive.protocol.certified_log.charter import ENABLE, RESET, VOTERS
from hive.protocol.commands import Answer
from hive.protocol.config import PeerConfig
from hive.protocol.consensus.service import Decided, Propose, ReadIndex
from hive.protocol.core import Effects
from hive.protocol.peer import Peer
from hive.protocol.settings.governance import GovernanceConfig
from hive.wire.clock import SECOND_US, Now
from hive.wire.randomness import Stream

from ..invariants.guarantees import Guarantees
from ..world.federation import COMMONS
from ..world.nodes import Node
from ..world.simulation import World
from .aggregates import AggregateWorkload
from .backdating import Backdating
from .cluster import Cluster
from .counter import INCREMENT, TOKEN_BYTES, Operation, is_linearizable
from .lying_voter import LyingVoter
from .past import PastCheck, backdate
from .policies import PolicyRace, enact, race_of
from .reads import AuditWorkload
from .settings import GovernanceSettings

RESET_AFTER_US: Final = 20 * SECOND_US
LOOK_INTERVAL_US: Final = 3 * SECOND_US

Actions: TypeAlias = list[tuple[int, Callable[[], None]]]


def shortened(config: PeerConfig) -> PeerConfig:
    """Shortens the governance timers, so that a short trial reaches snapshots and final answers."""
    timers = GovernanceConfig(
        heartbeat_us=400_000, election_us=800_000, checkpoint_entries=4, grace_us=5 * SECOND_US
    )
    return replace(config, governance=timers)


class GovernanceWorkload:
    """The operators and clients of one trial's governance log."""

    def __init__(self, world: World, settings: GovernanceSettings, guarantees: Guarantees) -> None:
        self._world, self._settings, self._expect = world, settings, guarantees.expect
        self._stream = stream = Stream(world.seed, "governance")
        self.cluster = Cluster(world)
        self._past = PastCheck(self.cluster, guarantees)
        race = race_of(world.seed, settings.races) if settings.races else ""
        self._race = PolicyRace(self.cluster, guarantees, race) if race else None
        count = settings.aggregates
        self._aggregates = AggregateWorkload(self.cluster, guarantees, count) if count else None
        self._reads = None
        if settings.reads:
            self._reads = AuditWorkload(self.cluster, guarantees, settings.reads)
        liars = stream.sample(range(settings.voters), settings.liars)
        self._lies = {number: stream.sample(settings.lies, 1)[0] for number in liars}
        self._history: list[Operation] = []
        self._hashes: dict[tuple[int, int], bytes] = {}
        self._healed_us: int | None = None
        self._probed_us = 0
        self._recovered: tuple[int, int] | None = None
        is_attacked = settings.backdated_forgets
        self._backdating = Backdating(self.cluster, guarantees) if is_attacked else None
        world.on_start.append(self._started)

    def _started(self, peer: Peer, node: Node) -> None:
        log = peer.governance.log
        peer.governance.listeners.append(partial(self._applied, node))
        if lie := self._lies.get(node.number):
            key = node.custody.by_digest[peer.core.own.key.digest]
            vars(log)["make_voter"] = partial(LyingVoter, log, key, lie, self._world.note)

    def actions(self, first_us: int, last_us: int) -> Actions:
        """Schedules the enabling of the log, and then the operations of the inject phase."""
        settings, nodes = self._settings, self._world.nodes

        def draw(count: int, act: Callable[[Node], None]) -> Actions:
            times = [first_us + self._stream.below(last_us - first_us) for _ in range(count)]
            return [(at_us, partial(act, *self._stream.sample(nodes, 1))) for at_us in times]

        enable_us = len(nodes) * SECOND_US // 10
        return [
            (enable_us, self._enable),
            *([(enable_us + 4 * SECOND_US, self._govern)] if settings.commons_policy else ()),
            *(self._race.actions(first_us, last_us) if self._race else ()),
            *(self._aggregates.actions(first_us, last_us) if self._aggregates else ()),
            *(self._reads.actions(first_us, last_us) if self._reads else ()),
            *(self._backdating.actions(enable_us, last_us) if self._backdating else ()),
            *draw(settings.operations, self._increment),
            *draw(settings.voter_changes, self._change_voters),
            *draw(settings.backdated_writes, self._backdate),
            *((at_us, self._past.look) for at_us in range(first_us, last_us, LOOK_INTERVAL_US)),
        ]

    # Operators and clients.

    def _enable(self) -> None:
        voters = self._world.nodes[: self._settings.voters]
        for node in self.cluster.running:
            self.cluster.submit(node, ENABLE, voters, self._settings.faults)

    def _govern(self) -> None:
        source = f'namespace = "{COMMONS}"\ndescription = "writers need a lease"\n'
        enact(self.cluster, self._world.nodes[0], source, list(self._world.federation.orgs))

    def _change_voters(self, node: Node) -> None:
        if node.is_up:
            voters = self._stream.sample(self._world.nodes, self._settings.voters)
            self.cluster.submit(node, VOTERS, voters, self._settings.faults)

    def _backdate(self, node: Node) -> None:
        backdate(self.cluster, node, f"{COMMONS}/late-{self._world.now_us}")

    def _increment(self, node: Node) -> None:
        token = len(self._history).to_bytes(TOKEN_BYTES, "big")
        self._call(node, Propose(INCREMENT, token))

    def _call(self, node: Node, command: Propose | ReadIndex) -> None:
        operation = Operation(isinstance(command, Propose), self._world.now_us)
        self._history.append(operation)

        def done(answer: Answer) -> None:
            if not isinstance(answer, Decided) or not answer.outcome.ok:
                return
            tokens = self.cluster.counters[node.number].tokens
            operation.ended_us, operation.value = self._world.now_us, len(tokens)
            if isinstance(command, Propose):
                is_applied = command.payload in tokens
                operation.value = tokens.index(command.payload) + 1 if is_applied else 0
                if self._healed_us is not None:
                    self._recovered = self._position(node)
                for reader in self._stream.sample(self._world.nodes, 2):
                    self._call(reader, ReadIndex())

        self.cluster.ask(node, command, done)

    # Checks.

    def _position(self, node: Node) -> tuple[int, int]:
        log = self.cluster.log(node)
        return log.generation, log.index

    def _applied(self, node: Node, now: Now) -> Effects:
        ledger, note = self.cluster.log(node).ledger, self._world.note
        entry, position = ledger.last, self._position(node)
        if entry is not None and position not in self._hashes:
            note("voters changed", bool(entry.voters and entry.voters[0].configuration.outgoing))
            note("leader changed", entry.term > 1 and not entry.commands and not entry.voters)
        note("snapshot installed", 1 < ledger.position.first == ledger.position.checkpoint)
        note("log pruned", 1 < ledger.position.first < ledger.position.checkpoint)
        is_same = self._hashes.setdefault(position, ledger.head) == ledger.head
        self._expect("G1", is_same, node, f"nodes applied different entries at {ledger.index}")
        if self._race:
            self._race.applied(node)
        return []

    def recover(self) -> bool:
        """Called every second after the faults. True once every node has applied a new entry."""
        now_us, running = self._world.now_us, self.cluster.running
        self._healed_us = self._healed_us or now_us
        if self._recovered is not None:
            return all(self._position(node) >= self._recovered for node in running)
        if not running:
            return False
        longest = max(running, key=self._position)
        log = self.cluster.log(longest)
        has_quorum = log.ledger.voters.configuration.is_quorum([node.id for node in running])
        if not log.is_enabled:
            self._enable()
        elif not has_quorum or (self._lies and now_us - self._healed_us > RESET_AFTER_US):
            self._reset(longest)
        elif now_us - self._probed_us >= 2 * SECOND_US:
            self._probed_us = now_us
            self._increment(longest)
        return False

    def _reset(self, longest: Node) -> None:
        honest = [node for node in self.cluster.running if node.number not in self._lies]
        self.cluster.submit(longest, RESET, honest[:3])
        self._world.note("log reset")
        self._lies = {}
        if self._position(longest) < max(self._hashes):  # the newest entries were on lost disks
            self._check_history()
            for operation in self._history:
                operation.ended_us = None

    def _check_history(self) -> None:
        self._expect("G1", is_linearizable(self._history), None, "the history is not linearizable")

    def conclude(self) -> None:
        """Runs the final checks."""
        if self._reads:
            self._reads.conclude()
        self._expect("G1", self.recover(), None, "the log did not recover after the faults")
        self._check_history()
        for node in self.cluster.running:
            tokens = self.cluster.counters[node.number].tokens
            is_proposed = all(int.from_bytes(each, "big") < len(self._history) for each in tokens)
            self._expect("G1", is_proposed, node, "a forged command was applied")
            self._expect("G1", len(set(tokens)) == len(tokens), node, "a command was applied twice")
        if any(node.machine.core.policies.of(COMMONS) for node in self.cluster.running):
            self._world.note("commons governed")
        if self._backdating:
            self._backdating.conclude()
        self._past.look()
